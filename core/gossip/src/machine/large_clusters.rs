//! What a member of a large cluster does otherwise than Redis does, so that the bus costs little.
//!
//! Redis' nodes tell of others drawn at random, and ping every node they have not heard of for half
//! the node timeout, all at once: at a thousand nodes most of what is said is known already. All of
//! this is within the rules that Redis' own nodes keep to, and they may be in the cluster.
//!
//! - Gossip carries the most recent news.
//! - Due pings are spread over two seconds.
//! - A suspected node is reported to the three masters whose IDs follow its own.
//! - The first ping on a new connection carries no gossip.

use alloc::vec::Vec;
use core::ops::Range;

use fixedbitset::FixedBitSet;
use standin_base::sorted::SortedMap;

use super::super::table::{Ix, Marks};
use super::super::types::{NodeFlags, NodeId};
use super::{Gossip, TICK};

/// Ticks over which the pings that are due are spread at most: the answers to the first make most of
/// the others needless.
const TURNS: u64 = 20;
/// And the part of the node timeout.
const TURNS_WITHIN: u64 = 4;
/// Masters that hear of a suspicion at once.
const COLLECTORS: usize = 3;

impl Gossip {
    /// Whether the cluster is large enough, and no node has joined for a node timeout: Redis' rules spread
    /// the word of a new node faster.
    pub(super) const fn is_sparing(&self) -> bool {
        let large = self.config.sparing_from != 0 && self.table.len() >= self.config.sparing_from as usize;
        large && self.ticks >= self.grows_until
    }

    /// The cluster has a node more.
    pub(super) const fn grew(&mut self) {
        self.grows_until = self.ticks + self.config.node_timeout.0 / TICK.0;
    }

    /// The places in the table that may be pinged at this tick: all, in a large cluster a part of them.
    pub(super) fn turn(&self) -> Range<usize> {
        let places = self.table.places_ever();
        if !self.is_sparing() {
            return 1..places;
        }
        // Place 0 is ours.
        let others = places - 1;
        let turns = (self.config.node_timeout.0 / TURNS_WITHIN / TICK.0).clamp(1, TURNS);
        let (turn, turns) = ((self.ticks % turns) as usize, turns as usize);
        1 + others * turn / turns..1 + others * (turn + 1) / turns
    }

    /// Fills a message up with the nodes we heard of last: what is news to us is news to most.
    pub(super) fn choose_news(&self, wanted: usize, named: &mut FixedBitSet, chosen: &mut Vec<Ix>) {
        let silent = NodeFlags::PFAIL | NodeFlags::FAIL | NodeFlags::HANDSHAKE | NodeFlags::NOADDR;
        for at in self.table.news() {
            if chosen.len() >= wanted {
                break;
            }
            let glance = self.table.glance(at);
            let linked = glance.marks.contains(Marks::LINKED);
            if !named.put(at.number()) && linked && !glance.flags.intersects(silent) {
                chosen.push(at);
            }
        }
    }

    /// The nodes suspected since this tick, by the masters that are told at once. Each is told again after every
    /// node timeout while it is suspected: the masters that were told may have failed with it, and reports count
    /// for two node timeouts only.
    ///
    /// All members of the cluster that gossip sparingly tell the same few masters, which therefore know
    /// of a majority as soon as there is one. By the messages that go round anyway it would take as long
    /// again as the suspicion did.
    pub(super) fn suspicions_due(&self) -> SortedMap<Ix, Vec<Ix>> {
        let every = self.config.node_timeout.0.div_ceil(TICK.0);
        let again = |at: Ix| (self.ticks + at.number() as u64).is_multiple_of(every);
        let suspects = self.suspects.iter().enumerate();
        let due = suspects.filter(|&(place, &at)| place >= self.suspects_seen || again(at));
        let due: Vec<Ix> = due.map(|(_, &at)| at).filter(|&at| self.table.get(at).is_gossipable()).collect();
        self.collectors(&due)
    }

    /// The nodes that hear first of these suspects, and of which: the masters whose names follow a suspect's, and work.
    fn collectors(&self, suspects: &[Ix]) -> SortedMap<Ix, Vec<Ix>> {
        let mut collectors = SortedMap::new();
        if suspects.is_empty() {
            return collectors;
        }
        let working = self.table.iter().filter(|(_, node)| node.is_owner() && !node.is_failing());
        let mut masters: Vec<(NodeId, Ix)> = working.map(|(at, node)| (node.id, at)).collect();
        masters.sort_unstable();
        for &suspect in suspects {
            let name = self.table.get(suspect).id;
            let (before, after) = masters.split_at(masters.partition_point(|(id, _)| *id <= name));
            for &(_, at) in after.iter().chain(before).take(COLLECTORS) {
                collectors.entry(at).or_insert_with(Vec::new).push(suspect);
            }
        }
        collectors
    }
}

#[cfg(test)]
mod tests {
    use core::net::Ipv4Addr;

    use standin_base::machine::LinkId;
    use standin_base::rng::Rng;
    use standin_base::time::Instant;

    use super::super::super::config::Config;
    use super::super::super::table::{Address, Node};
    use super::*;

    /// A member that knows so many others, a slot each, those with the lowest names first.
    fn member(others: u16, seed: u64) -> Gossip {
        let mut rng = Rng::new(seed, 0);
        let mut node = Gossip::new(Config::new(Ipv4Addr::LOCALHOST.into(), 7000), seed);
        let mut names: Vec<NodeId> = (0..others).map(|_| NodeId::random(&mut rng)).collect();
        names.sort_unstable();
        for (slot, id) in (0..).zip(names) {
            let known = Node::new(id, NodeFlags::MASTER, Address::default(), Instant::START);
            let at = node.table.add(known).unwrap();
            node.table.bind(slot, at);
        }
        node
    }

    #[test]
    fn every_node_has_a_ping_turn_within_two_seconds() {
        for others in [0, 1, 2, 9, 10, 11, 254, 255, 256, 1_000] {
            let mut node = member(others, 1);
            let turns = |node: &mut Gossip| {
                let of = |tick| {
                    node.ticks = tick;
                    node.turn()
                };
                (20..40).flat_map(of).collect::<Vec<_>>()
            };
            let all: Vec<usize> = (1..=usize::from(others)).collect();
            let sparing = others >= 255;
            assert_eq!(node.is_sparing(), sparing);
            assert_eq!(turns(&mut node).len(), all.len() * if sparing { 1 } else { 20 });
            node.config.sparing_from = 1;
            assert_eq!(turns(&mut node), all);
        }
    }

    #[test]
    fn suspicions_go_to_the_next_working_masters_by_id() {
        let mut node = member(300, 2);
        let numbers = |node: &Gossip, suspect| {
            let of = [Ix::at_number(suspect)];
            let collectors = node.collectors(&of);
            assert!(collectors.values().all(|suspects| *suspects == of));
            collectors.keys().map(|ix| ix.number()).collect::<Vec<_>>()
        };
        assert_eq!(numbers(&node, 7), [8, 9, 10]);
        assert_eq!(numbers(&node, 299), [1, 2, 300]);
        node.table.get_mut(Ix::at_number(9)).flags.insert(NodeFlags::PFAIL);
        node.table.unbind(9);
        assert_eq!(numbers(&node, 7), [8, 11, 12]);
    }

    #[test]
    fn gossip_tells_latest_answers_but_not_of_failed_nodes() {
        let mut node = member(300, 3);
        for number in 1..=300 {
            let at = Ix::at_number(number);
            node.table.get_mut(at).outbound = Some(LinkId(number as u64));
            node.table.answered(at, Instant(number as u64));
        }
        node.table.get_mut(Ix::at_number(299)).flags.insert(NodeFlags::FAIL);
        let (mut named, mut chosen) = (FixedBitSet::with_capacity(301), Vec::new());
        named.insert(300);
        node.choose_news(30, &mut named, &mut chosen);
        let told: Vec<usize> = chosen.into_iter().map(Ix::number).collect();
        assert_eq!(told, (269..299).rev().collect::<Vec<_>>());
    }
}
