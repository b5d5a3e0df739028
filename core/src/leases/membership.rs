//! How a cluster changes its nodes while it serves.
//!
//! Every node says which nodes its file names. Once all that run say the same, the leader goes there by lists that each
//! differ from the last in one vote at most, so that any two majorities that may ever count share a node. Each list is on
//! the disks of a majority before it is in force, and a node that starts goes by the one on its disk, whatever its file
//! says. The first list that a leader makes changes no vote: it makes sure that no other leader's list can still win.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::net::IpAddr;

use super::lists::digest;
use super::message::Message;
use super::node_list::{Made, NodeList};
use super::{Effect, Leases, Member};
use crate::time::{Duration, Instant};

/// A node that was not heard for so long counts as away.
const AWAY: Duration = Duration::from_secs(1);
/// After this a list that may have been lost is sent again.
const AGAIN: Duration = Duration::from_millis(50);
/// So long files may differ until that is told: they are edited one after the other.
const PATIENCE: Duration = Duration::from_secs(3);
/// So long the leader waits for nodes whose disks are slow, once a majority has a list.
const SLOW_DISKS: Duration = Duration::from_secs(1);

/// One node's part.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Membership {
    /// This node's address.
    me: IpAddr,
    /// By which it goes.
    list: NodeList,
    /// A later one.
    next: Option<Next>,
    /// What its file says, and a number that stands for it; none if its nodes have no say.
    file: (Vec<IpAddr>, u32),
    /// When each node was last heard, and what its file says.
    heard: BTreeMap<IpAddr, (Instant, u32)>,
    /// Nodes that have lost their vote since this node started: they may not know.
    former: BTreeSet<IpAddr>,
    /// Others go by a later list, which does not name this node.
    is_out: bool,
    /// When the file was read, and whether it was told that another node's differs.
    read_at: Instant,
    told: bool,
    /// Since when another file prevails.
    outvoted: Option<Instant>,
    /// When this node last looked what is to be done.
    looked: Instant,
    /// The list is another one than before.
    news: bool,
}

#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Next {
    list: NodeList,
    /// The list is on this node's disk.
    kept: bool,
    /// Others go by it already.
    in_use: bool,
    /// The node that wants to know that it is kept; none if this node made it.
    by: Option<IpAddr>,
    /// On whose disks it is.
    kept_by: BTreeSet<Member>,
    since: Instant,
    sent: Instant,
}

impl Membership {
    /// Of the node with this address, whose file names these. What it has `kept` counts, if it names this node.
    #[must_use]
    pub fn new(me: IpAddr, file: &[IpAddr], kept: Option<NodeList>) -> Self {
        let kept = kept.filter(|list| list.find(me).is_some());
        Self {
            me,
            list: kept.unwrap_or_else(|| NodeList::of_file(file)),
            next: None,
            file: (file.to_vec(), stands_for(file)),
            heard: BTreeMap::new(),
            former: BTreeSet::new(),
            is_out: false,
            read_at: Instant::START,
            told: false,
            outvoted: None,
            looked: Instant::START,
            news: true,
        }
    }

    /// Checks the invariants. They hold between any two calls, whatever peers have sent.
    ///
    /// # Panics
    /// If one does not hold, which is a bug in this module.
    pub fn check(&self) {
        assert_eq!(self.file.1, stands_for(&self.file.0), "the digest is that of the configured nodes");
        assert!(self.is_new() || self.list.find(self.me).is_some(), "the committed list names this node");
        assert!(
            self.former.iter().all(|node| self.list.find(*node).is_none()),
            "removed nodes are not listed"
        );
        if let Some(next) = &self.next {
            assert!(next.list.find(self.me).is_some(), "the pending list names this node");
            assert!(!(next.kept && next.in_use), "a list that is stored and committed is no longer pending");
        }
    }

    /// The list by which this node goes.
    #[must_use]
    pub const fn list(&self) -> &NodeList {
        &self.list
    }

    /// Whether this node belongs to the cluster, and is to stay in it.
    #[must_use]
    pub fn stays(&self) -> bool {
        let own = self.list.find(self.me).and_then(|me| self.list.get(me));
        !self.is_out && own.is_some_and(|entry| entry.stays)
    }

    /// Whether this node goes by another list since this was last asked.
    pub const fn take_news(&mut self) -> bool {
        core::mem::replace(&mut self.news, false)
    }

    /// Whether it is time to [`tend`](Self::tend).
    #[must_use]
    pub fn is_due(&self, now: Instant) -> bool {
        now.since(self.looked) >= AGAIN
    }

    /// Whether others have a later list that does not name this node.
    #[must_use]
    pub const fn is_out(&self) -> bool {
        self.is_out
    }

    /// What the file says, which may have been read again.
    pub fn read_file(&mut self, now: Instant, nodes: &[IpAddr]) {
        if self.file.0 != nodes {
            self.file = (nodes.to_vec(), stands_for(nodes));
            (self.read_at, self.told) = (now, false);
        }
    }

    /// A node that runs with another file, and so keeps this one's nodes from being in force: once for each file, when
    /// that has lasted.
    pub fn take_obstacle(&mut self, now: Instant) -> Option<IpAddr> {
        if self.told || now.since(self.read_at) < PATIENCE || self.list.keeps(&self.file.0) {
            return None;
        }
        let others = || self.heard.iter().filter(|(_, (at, _))| now.since(*at) < AWAY);
        let (at, _) =
            others().find(|(address, (_, says))| *says != self.file.1 && self.file.0.contains(address))?;
        self.told = true;
        Some(*at)
    }

    /// A node has sent a heartbeat by whatever list, and says this of its file.
    pub fn heard_from(&mut self, now: Instant, from: IpAddr, says: u32) {
        // A new node says everything by the older version, too, which has no word for it.
        let says = if says == 0 { self.file_of(now, from).unwrap_or(0) } else { says };
        self.heard.insert(from, (now, says));
    }

    /// What a node's file says; none if the node is away.
    fn file_of(&self, now: Instant, node: IpAddr) -> Option<u32> {
        self.heard.get(&node).filter(|(at, _)| now.since(*at) < AWAY).map(|(_, says)| *says)
    }

    /// A node goes by another list, of that name. If it `asks` for a lease it is told of this node's.
    pub fn met_other_list(
        &mut self,
        now: Instant,
        (from, name): (IpAddr, u64),
        asks: bool,
        leases: &mut Leases,
        out: &mut Vec<Effect>,
    ) {
        if let Some(next) = self.next.as_mut().filter(|next| next.list.name() == name) {
            next.in_use = true;
            self.take_next(now, leases, out);
        } else if asks && (self.list.find(from).is_some() || self.former.contains(&from) || self.is_new()) {
            out.push(self.tells(from));
        }
    }

    /// Whether it knows nothing but its file. Others may know more.
    fn is_new(&self) -> bool {
        self.list.made == Made::default()
    }

    fn tells(&self, to: IpAddr) -> Effect {
        Effect::Tell(to, Message::Nodes { list: Box::new(self.list.clone()), in_use: true })
    }

    /// A node says which list it has, or that it has kept one.
    pub fn handle(
        &mut self,
        now: Instant,
        from: IpAddr,
        message: Message,
        leases: &mut Leases,
        out: &mut Vec<Effect>,
    ) {
        if let Message::Kept { made } = message {
            let by = self.list.find(from).or_else(|| self.next.as_ref()?.list.find(from));
            let next = self.next.as_mut().filter(|next| next.list.made == made);
            if let (Some(by), Some(next)) = (by, next) {
                next.kept_by.insert(by);
            }
        } else if let Message::Nodes { list, in_use } = message {
            self.told(now, from, (*list, in_use), leases, out);
        }
    }

    fn told(
        &mut self,
        now: Instant,
        from: IpAddr,
        (list, in_use): (NodeList, bool),
        leases: &mut Leases,
        out: &mut Vec<Effect>,
    ) {
        let knows = self.list.find(from).is_some();
        if knows && list.made < self.list.made {
            out.push(self.tells(from));
        }
        // A node of a cluster is no other's because a node of that other says so.
        let may_tell = knows || self.is_new() || self.file.0.contains(&from);
        if !may_tell || !self.is_behind(&list, leases) {
            return;
        }
        leases.hear_term(list.made.term);
        if list.find(self.me).is_none() {
            // A node that has never belonged to it waits to be taken in.
            if in_use && knows && !self.is_new() && !self.is_out {
                (self.next, self.is_out, self.news) = (None, true, true);
                // This node's number may be another node's by now.
                let me = leases.me;
                let voters = list.voters().filter(|voter| *voter != me).collect();
                leases.vote_by(now, (me, voters), false, out);
            }
            return;
        }
        match &mut self.next {
            Some(next) if next.list.made > list.made => {}
            Some(next) if next.list == list => {
                next.in_use |= in_use;
                next.by = Some(from);
                if next.kept {
                    out.push(Effect::Tell(from, Message::Kept { made: list.made }));
                    self.take_next(now, leases, out);
                }
            }
            _ => self.keep(now, (list, in_use), Some(from), out),
        }
    }

    /// Whether this node is to go by that list. Of files that name the same nodes in another order one has to win.
    fn is_behind(&self, list: &NodeList, leases: &Leases) -> bool {
        let is_file =
            list.made == Made::default() && leases.lease_end().is_none() && list.keeps(&self.file.0);
        list.made > self.list.made || list.made == self.list.made && is_file && list.name() < self.list.name()
    }

    fn keep(
        &mut self,
        now: Instant,
        (list, in_use): (NodeList, bool),
        by: Option<IpAddr>,
        out: &mut Vec<Effect>,
    ) {
        out.push(Effect::Keep(Box::new(list.clone())));
        let (kept_by, sent) = (BTreeSet::new(), Instant::START);
        self.next = Some(Next { list, kept: false, in_use, by, kept_by, since: now, sent });
    }

    /// The list of that name is on this node's disk.
    pub fn kept(&mut self, now: Instant, name: u64, leases: &mut Leases, out: &mut Vec<Effect>) {
        let Some(next) = self.next.as_mut().filter(|next| next.list.name() == name) else { return };
        next.kept = true;
        let made = next.list.made;
        if let Some(by) = next.by {
            out.push(Effect::Tell(by, Message::Kept { made }));
        }
        self.take_next(now, leases, out);
        self.tend(now, leases, out);
    }

    /// Goes by the next list, if it is kept and others do.
    fn take_next(&mut self, now: Instant, leases: &mut Leases, out: &mut Vec<Effect>) {
        let Some(Next { list, .. }) = self.next.take_if(|next| next.kept && next.in_use) else { return };
        let me = list.find(self.me).expect("only lists that name this node are kept");
        let anew = self.is_out || !list.numbers_as(&self.list);
        self.former.extend(self.list.iter().map(|(_, entry)| entry.address));
        self.former.retain(|address| list.find(*address).is_none());
        for (member, entry) in self.list.iter() {
            if list.get(member).is_none_or(|other| other.address != entry.address) {
                leases.forget(member);
            }
        }
        leases.vote_by(now, (me, list.voters().collect()), anew, out);
        leases.begin_after(list.made.term);
        (self.list, self.is_out, self.news) = (list, false, true);
    }

    /// The leader's part: brings the cluster towards what the files say.
    pub fn tend(&mut self, now: Instant, leases: &mut Leases, out: &mut Vec<Effect>) {
        if !self.is_due(now) {
            return;
        }
        self.looked = now;
        if !leases.leads() || leases.lease_end().is_none() {
            return;
        }
        if let Some(file) = self.outvoted_by(now) {
            // A node that has read the file leads on: this node may not even be in it.
            let has_read = |member: &Member| {
                self.list.get(*member).is_some_and(|entry| self.file_of(now, entry.address) == Some(file))
            };
            return leases.make_way_for(now, has_read, out);
        }
        let is_own = |next: &Next| next.by.is_none() && next.list.made.term == leases.term();
        if !self.next.as_ref().is_some_and(is_own) {
            if leases.is_settled(now)
                && self.all_can_say(now)
                && let Some(list) = self.following(now, leases, out)
            {
                self.keep(now, (list, false), None, out);
            }
            return;
        }
        let Some(next) = &mut self.next else { return };
        let others = next.list.iter().filter(|(member, entry)| {
            entry.address != self.me && !next.kept_by.contains(member) && now.since(next.sent) >= AGAIN
        });
        let message = || Message::Nodes { list: Box::new(next.list.clone()), in_use: false };
        let told = out.len();
        out.extend(others.map(|(_, entry)| Effect::Tell(entry.address, message())));
        if out.len() > told {
            next.sent = now;
        }
        let has = |voter: &Member| {
            next.kept_by.contains(voter)
                || next.list.get(*voter).is_some_and(|entry| entry.address == self.me)
        };
        let (count, having) = (next.list.voters().count(), next.list.voters().filter(has).count());
        // Of two nodes one goes on without the other here, too: it could not replace a dead one else.
        let needed = if leases.pairs && count == 2 { 1 } else { count / 2 + 1 };
        let waits = || next.list.voters().any(|voter| !has(&voter) && leases.hears(now, voter));
        if next.kept && having >= needed && (now.since(next.since) >= SLOW_DISKS || !waits()) {
            next.in_use = true;
            self.take_next(now, leases, out);
        }
    }

    /// Another file that all other nodes have had for a while. If this node's file asks for no change, a majority is
    /// enough: hosts that leave need not read the new one.
    fn outvoted_by(&mut self, now: Instant) -> Option<u32> {
        let others = self.list.iter().filter(|(_, entry)| entry.address != self.me);
        let files: Vec<u32> = others.filter_map(|(_, entry)| self.file_of(now, entry.address)).collect();
        let nodes = self.list.iter().count();
        let is_at_rest = nodes == self.file.0.len() && self.list.keeps(&self.file.0);
        let prevails = |file: &u32| {
            let count = files.iter().filter(|other| *other == file).count();
            count == files.len() || is_at_rest && count > nodes / 2
        };
        let differing = files.iter().copied().filter(|file| *file != 0 && *file != self.file.1);
        let file = differing.filter(|_| nodes >= 3).find(prevails);
        self.outvoted = file.and(self.outvoted.or(Some(now)));
        file.filter(|_| self.outvoted.is_some_and(|since| now.since(since) >= PATIENCE))
    }

    /// Whether every node that is heard knows of lists: 0.2.0 does not.
    fn all_can_say(&self, now: Instant) -> bool {
        self.heard.keys().all(|node| self.file_of(now, *node) != Some(0))
    }

    /// The list to follow the one in force; none if that is as it is to be.
    fn following(&self, now: Instant, leases: &mut Leases, out: &mut Vec<Effect>) -> Option<NodeList> {
        let mut list = self.list.clone();
        let (file, says) = &self.file;
        let agrees = |address: &IpAddr| {
            *address == self.me || self.file_of(now, *address).is_none_or(|other| other == *says)
        };
        if !list.keeps(file) && file.iter().all(agrees) {
            list.keep(file);
        }
        let term = leases.term();
        let is_own = self.list.made.term == term;
        list.made = Made { term, number: if is_own { self.list.made.number.saturating_add(1) } else { 0 } };
        if list.iter().ne(self.list.iter()) || self.list.made == Made::default() {
            return Some(list);
        }
        let step = self.step(now, leases, out)?;
        if is_own {
            match step {
                Step::GiveVote(member) => list.give_vote(member),
                Step::Remove(member) => list.remove(member),
            }
        }
        Some(list)
    }

    /// The next vote to change: the dead go first, the leader last.
    fn step(&self, now: Instant, leases: &mut Leases, out: &mut Vec<Effect>) -> Option<Step> {
        let leaving = || self.list.iter().filter(|(_, entry)| !entry.stays && entry.address != self.me);
        let is_away = |address: &IpAddr| self.file_of(now, *address).is_none();
        let dead = leaving()
            .find(|(member, entry)| !entry.votes || is_away(&entry.address) && leases.is_gone(*member));
        let comes =
            || self.list.iter().find(|(_, entry)| entry.stays && !entry.votes && !is_away(&entry.address));
        let empty = || leaving().find(|(member, _)| leases.has_nothing(*member));
        let next = dead.map(|(member, _)| Step::Remove(member));
        let next = next.or_else(|| comes().map(|(member, _)| Step::GiveVote(member)));
        let next = next.or_else(|| empty().map(|(member, _)| Step::Remove(member)));
        if next.is_none() && !self.stays() && leaving().next().is_none() {
            // Another leader removes this node.
            let staying =
                |member: &Member| self.list.get(*member).is_some_and(|entry| entry.stays && entry.votes);
            leases.make_way_for(now, staying, out);
        }
        next
    }
}

/// A change of one vote.
enum Step {
    GiveVote(Member),
    /// Of a node that has nothing any more.
    Remove(Member),
}

/// A number for these nodes in any order; never 0. It travels in 30 bits.
#[must_use]
pub fn stands_for(nodes: &[IpAddr]) -> u32 {
    let sorted: BTreeSet<&IpAddr> = nodes.iter().collect();
    let octets = |address: &&IpAddr| match address {
        IpAddr::V4(four) => four.to_ipv6_mapped().octets(),
        IpAddr::V6(six) => six.octets(),
    };
    let sum = digest(&sorted.iter().flat_map(octets).collect::<Vec<u8>>());
    ((sum >> 32 ^ sum) as u32 >> 2).max(1)
}
