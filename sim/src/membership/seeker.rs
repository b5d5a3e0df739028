//! The classic ways to look one node up, each as small as it can be. A search is tried once.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::ENTRY;
use crate::peer::{Host, HostId, Peer};

/// How often a node renews its contacts; one that is silent for three times that is dropped.
const UPKEEP: Duration = Duration::from_secs(10);
/// Flooding: the neighbours that a node wants, and the hops that a search may take.
const NEIGHBOURS: usize = 4;
const TIME_TO_LIVE: u32 = 5;
/// The hash table: contacts in a bucket, and how many of the nearest are asked.
const BUCKET: usize = 8;
const ASKED: usize = 3;

/// The ways, as the setting names them.
pub const WAYS: &[&str] = &["central index", "supernodes", "flooding", "hash table", "gossip"];

#[derive(Clone, Copy, PartialEq)]
enum Way {
    /// All register with node 0, as in Napster.
    Index,
    /// Each registers with one of the first √n nodes, which ask each other, as in FastTrack.
    Supernodes,
    /// A search goes from neighbour to neighbour, as in Gnutella.
    Flooding,
    /// A search asks ever nearer nodes, as in Kademlia.
    HashTable,
    /// Each swaps all that it knows with one other, and searches nowhere.
    Gossip,
}

const HELLO: u32 = 0;
const CONTACTS: u32 = 1;
const QUERY: u32 = 2;
const FOUND: u32 = 3;

/// Kind, the search's number (0 for upkeep), the node that searches, its target, and hops left; nodes follow it.
type Head = [u32; 5];

/// A node.
pub(super) struct Seeker {
    way: Way,
    me: u32,
    /// Where this node registers, or joins.
    entry: u32,
    /// Contacts, and since when each owes a word.
    known: BTreeMap<u32, Option<Duration>>,
    passed_on: BTreeSet<u32>,
    /// By search and target: the nodes heard of, by distance, and whether each was asked.
    lookups: BTreeMap<(u32, u32), BTreeMap<u64, (u32, bool)>>,
    /// Its searches that succeeded.
    pub(super) found: BTreeSet<u32>,
    /// Bytes sent for upkeep, and for searches.
    pub(super) sent: [u64; 2],
}

fn distance(one: u32, other: u32) -> u64 {
    let key = |node: u32| u64::from(node).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    key(one) ^ key(other)
}

fn supernodes(host: &Host<'_, Seeker>) -> u32 {
    host.all().len().isqrt() as u32
}

impl Seeker {
    fn send(&mut self, to: u32, head: Head, nodes: &[u32], host: &mut Host<'_, Self>) {
        let entries = nodes.iter().flat_map(|node| [*node; ENTRY / 4]);
        let bytes: Vec<u8> = head.into_iter().chain(entries).flat_map(u32::to_le_bytes).collect();
        self.sent[usize::from(head[1] > 0)] += bytes.len() as u64;
        host.send(HostId(to), bytes);
    }

    fn contacts(&self) -> Vec<u32> {
        self.known.keys().copied().collect()
    }

    fn upkeep(&mut self, host: &mut Host<'_, Self>) {
        let (now, hello) = (host.now(), [HELLO, 0, 0, 0, 0]);
        host.after(UPKEEP, None);
        self.known.retain(|_, owed| owed.is_none_or(|since| now - since < 3 * UPKEEP));
        if self.way == Way::Supernodes && !self.known.contains_key(&self.entry) {
            let count = supernodes(host);
            self.entry = host.rng().below(count.into()) as u32;
        }
        let contacts = if self.known.is_empty() { vec![self.entry] } else { self.contacts() };
        match self.way {
            Way::Index | Way::Supernodes => self.send(self.entry, hello, &[], host),
            Way::Flooding => contacts.iter().for_each(|to| self.send(*to, hello, &[], host)),
            Way::Gossip => {
                self.send(contacts[host.rng().below(contacts.len() as u64) as usize], hello, &contacts, host);
            }
            Way::HashTable => {
                self.lookups.retain(|(search, _), _| *search > 0);
                for target in [self.me, host.rng().bits() as u32] {
                    self.look_up(0, target, &contacts, host);
                }
            }
        }
    }

    /// Asks the nearest nodes heard of that were not asked yet.
    fn look_up(&mut self, search: u32, target: u32, nodes: &[u32], host: &mut Host<'_, Self>) {
        let heard = self.lookups.entry((search, target)).or_default();
        for &node in nodes.iter().filter(|node| **node != self.me) {
            heard.entry(distance(node, target)).or_insert((node, false));
        }
        let nearest = heard.values_mut().take(ASKED);
        for to in Vec::from_iter(
            nearest.filter_map(|(node, asked)| (!std::mem::replace(asked, true)).then_some(*node)),
        ) {
            self.known.entry(to).and_modify(|owed| *owed = owed.or(Some(host.now())));
            self.send(to, [QUERY, search, self.me, target, 0], &[], host);
        }
    }

    fn query(&mut self, [_, search, origin, target, hops]: Head, host: &mut Host<'_, Self>) {
        if search > 0 && (target == self.me || self.known.contains_key(&target)) {
            self.send(origin, [FOUND, search, origin, target, 0], &[target], host);
        } else if self.way == Way::HashTable {
            let mut nearest = self.contacts();
            nearest.sort_by_key(|node| distance(*node, target));
            nearest.truncate(BUCKET);
            self.send(origin, [CONTACTS, search, origin, target, 0], &nearest, host);
        } else if hops > 0 && self.passed_on.insert(search) {
            let next =
                if self.way == Way::Flooding { self.contacts() } else { (0..supernodes(host)).collect() };
            next.into_iter()
                .for_each(|to| self.send(to, [QUERY, search, origin, target, hops - 1], &[], host));
        }
    }
}

impl Peer for Seeker {
    /// A search's number and target; none for upkeep.
    type Timer = Option<(u32, u32)>;
    type Event = ();
    const NAME: &'static str = "seeker";
    const SETTINGS: &'static [(&'static str, &'static [&'static str])] = &[("way", WAYS)];

    fn start(host: &mut Host<'_, Self>) -> Self {
        let place = WAYS.iter().position(|name| *name == host.setting("way")).unwrap_or_default();
        let way = [Way::Index, Way::Supernodes, Way::Flooding, Way::HashTable, Way::Gossip][place];
        let me = host.me().0;
        let entry = if way == Way::Index { 0 } else { host.rng().below(me.into()) as u32 };
        // One after the other, within half a second.
        host.after(Duration::from_millis(500) * me / host.all().len() as u32, None);
        let (known, passed_on, lookups, found, sent) = Default::default();
        Self { way, me, entry, known, passed_on, lookups, found, sent }
    }

    fn timer(&mut self, timer: Self::Timer, host: &mut Host<'_, Self>) {
        let Some((search, target)) = timer else { return self.upkeep(host) };
        let (me, way) = (self.me, self.way);
        let query = |hops| [QUERY, search, me, target, hops];
        match way {
            _ if self.known.contains_key(&target) => drop(self.found.insert(search)),
            Way::Index | Way::Supernodes => {
                self.send(self.entry, query((way == Way::Supernodes).into()), &[], host);
            }
            Way::Flooding => self.query(query(TIME_TO_LIVE), host),
            Way::HashTable => self.look_up(search, target, &self.contacts(), host),
            Way::Gossip => {}
        }
    }

    fn datagram(&mut self, from: Option<HostId>, bytes: &[u8], host: &mut Host<'_, Self>) {
        let words: Vec<u32> = bytes.as_chunks().0.iter().map(|word| u32::from_le_bytes(*word)).collect();
        let (Some(HostId(from)), Some((&head, entries))) = (from, words.split_first_chunk::<5>()) else {
            return;
        };
        let mut nodes: Vec<u32> = entries.iter().copied().step_by(ENTRY / 4).collect();
        let [kind, search, _, target, _] = head;
        let bucket = |node: u32| distance(node, self.me).leading_zeros();
        if self.way == Way::Gossip {
            self.known.extend(nodes.iter().chain([&from]).map(|node| (*node, None)));
        } else if self.way != Way::HashTable {
            self.known.extend((search == 0).then_some((from, Some(host.now()))));
        } else if self.known.keys().filter(|it| **it != from && bucket(**it) == bucket(from)).count() < BUCKET
        {
            self.known.insert(from, None);
        }
        match (kind, self.way) {
            (HELLO, Way::Index | Way::Supernodes) => self.send(from, [CONTACTS, 0, 0, 0, 0], &[], host),
            (HELLO, _) => self.send(from, [CONTACTS, 0, 0, 0, 0], &self.contacts(), host),
            (CONTACTS, Way::HashTable) => self.look_up(search, target, &nodes, host),
            (CONTACTS, Way::Flooding) if self.known.len() < NEIGHBOURS => {
                nodes.retain(|node| *node != self.me && !self.known.contains_key(node));
                if let Some(at) = host.rng().index(nodes.len()) {
                    self.send(nodes[at], [HELLO, 0, 0, 0, 0], &[], host);
                }
            }
            (QUERY, _) => self.query(head, host),
            (FOUND, _) => drop(self.found.insert(search)),
            _ => {}
        }
    }

    fn in_the_end(_: &[(HostId, &Self)]) -> Result<(), String> {
        Ok(())
    }
}
