//! Adding and removing nodes while the cluster serves.
//!
//! Every heartbeat carries a digest of the nodes that its sender's configuration names. Once all running nodes agree,
//! the leader moves there through lists that each change at most one vote, so that the majorities of consecutive lists
//! intersect. A list is committed once a majority of its voters have stored it. A node that starts uses its stored
//! list, whatever its configuration says. A leader's first list changes no vote: it supersedes any uncommitted list of
//! an earlier leader.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::net::IpAddr;

use super::lists::digest;
use super::message::Message;
use super::node_list::{ListVersion, NodeList};
use super::{Effect, Leases, Member};
pub use crate::compat::leases::membership::*;
use crate::time::{Duration, Instant};

/// A node without a heartbeat for this long counts as down.
const PEER_TIMEOUT: Duration = Duration::from_secs(1);
/// The interval of polls, and so of retransmissions of a proposed list.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How long configurations may differ before that has consequences: they are edited one host at a time.
const MISMATCH_GRACE: Duration = Duration::from_secs(3);
/// How long the leader waits for the remaining live voters once a majority has stored a list.
const SLOW_DISK_WAIT: Duration = Duration::from_secs(1);

/// One node's state in membership changes.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Membership {
    /// This node's address.
    me: IpAddr,
    /// The committed list.
    list: NodeList,
    /// A later list that is not active here yet.
    pending: Option<Pending>,
    /// The nodes that this node's configuration names.
    configured: Vec<IpAddr>,
    /// Their [`nodes_digest`].
    configured_digest: u32,
    /// For each node, the time and the configuration digest of its last heartbeat.
    peers: BTreeMap<IpAddr, (Instant, u32)>,
    /// Nodes removed since this node started, which may not know it.
    removed_nodes: BTreeSet<IpAddr>,
    /// Whether a later committed list omits this node.
    is_removed: bool,
    /// When the configured nodes last changed.
    configured_at: Instant,
    mismatch_reported: bool,
    /// Since when the other nodes have agreed on a different configuration.
    outvoted_since: Option<Instant>,
    /// When [`Membership::poll`] last ran.
    polled_at: Instant,
    /// Whether the list has changed since the caller last asked.
    changed: bool,
}

#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Pending {
    list: NodeList,
    /// Whether this node has stored it.
    stored: bool,
    /// Whether it is known to be committed.
    committed: bool,
    /// The node that awaits the acknowledgement; `None` if this node proposed it.
    proposer: Option<IpAddr>,
    /// The other nodes that have acknowledged it.
    stored_by: BTreeSet<Member>,
    since: Instant,
    sent: Instant,
}

impl Membership {
    /// The state of the node with address `me`. A `stored` list takes precedence over the `configured` nodes if it
    /// names this node.
    #[must_use]
    pub fn new(me: IpAddr, configured: &[IpAddr], stored: Option<NodeList>) -> Self {
        let stored = stored.filter(|list| list.find(me).is_some());
        Self {
            me,
            list: stored.unwrap_or_else(|| NodeList::from_config(configured)),
            pending: None,
            configured: configured.to_vec(),
            configured_digest: nodes_digest(configured),
            peers: BTreeMap::new(),
            removed_nodes: BTreeSet::new(),
            is_removed: false,
            configured_at: Instant::START,
            mismatch_reported: false,
            outvoted_since: None,
            polled_at: Instant::START,
            changed: true,
        }
    }

    /// Checks the invariants. They hold between any two calls, whatever peers have sent.
    ///
    /// # Panics
    /// If one does not hold, which is a bug in this module.
    pub fn check(&self) {
        assert_eq!(
            self.configured_digest,
            nodes_digest(&self.configured),
            "the digest is that of the configured nodes"
        );
        assert!(
            self.is_unconfirmed() || self.list.find(self.me).is_some(),
            "the committed list names this node"
        );
        assert!(
            self.removed_nodes.iter().all(|node| self.list.find(*node).is_none()),
            "removed nodes are not listed"
        );
        if let Some(pending) = &self.pending {
            assert!(pending.list.find(self.me).is_some(), "the pending list names this node");
            assert!(
                !(pending.stored && pending.committed),
                "a list that is stored and committed is no longer pending"
            );
        }
    }

    /// The committed list that this node uses.
    #[must_use]
    pub const fn list(&self) -> &NodeList {
        &self.list
    }

    /// Whether this node is a member and is not leaving.
    #[must_use]
    pub fn stays(&self) -> bool {
        let own = self.list.find(self.me).and_then(|me| self.list.get(me));
        !self.is_removed && own.is_some_and(|entry| entry.stays)
    }

    /// Whether the list has changed since the last call.
    pub const fn take_changed(&mut self) -> bool {
        core::mem::replace(&mut self.changed, false)
    }

    /// Whether it is time to [`poll`](Self::poll).
    #[must_use]
    pub fn is_due(&self, now: Instant) -> bool {
        now.since(self.polled_at) >= POLL_INTERVAL
    }

    /// Whether a later committed list omits this node.
    #[must_use]
    pub const fn is_removed(&self) -> bool {
        self.is_removed
    }

    /// Sets the nodes that the configuration names, for example after a reload.
    pub fn set_configured(&mut self, now: Instant, nodes: &[IpAddr]) {
        if self.configured != nodes {
            (self.configured, self.configured_digest) = (nodes.to_vec(), nodes_digest(nodes));
            (self.configured_at, self.mismatch_reported) = (now, false);
        }
    }

    /// A running node whose different configuration has been blocking the change to this node's. It is returned once
    /// per configuration, after a grace period.
    pub fn take_mismatch(&mut self, now: Instant) -> Option<IpAddr> {
        if self.mismatch_reported
            || now.since(self.configured_at) < MISMATCH_GRACE
            || self.list.matches(&self.configured)
        {
            return None;
        }
        let others = || self.peers.iter().filter(|(_, (at, _))| now.since(*at) < PEER_TIMEOUT);
        let (at, _) = others().find(|(address, (_, digest))| {
            *digest != self.configured_digest && self.configured.contains(address)
        })?;
        self.mismatch_reported = true;
        Some(*at)
    }

    /// Records a heartbeat, under whichever list, with the [`nodes_digest`] of its sender's configuration.
    pub fn record_heartbeat(&mut self, now: Instant, from: IpAddr, digest: u32) {
        // A node that has just started also sends version 1, which carries no digest.
        let digest = if digest == 0 { self.digest_of(now, from).unwrap_or(0) } else { digest };
        self.peers.insert(from, (now, digest));
    }

    /// A node's configuration digest; `None` if the node is down.
    fn digest_of(&self, now: Instant, node: IpAddr) -> Option<u32> {
        self.peers.get(&node).filter(|(at, _)| now.since(*at) < PEER_TIMEOUT).map(|(_, digest)| *digest)
    }

    /// Handles a message whose header carries the [name](NodeList::name) of another list. That commits a pending list
    /// of that name; otherwise a heartbeat is answered with this node's list.
    pub fn handle_foreign_list(
        &mut self,
        now: Instant,
        (from, name): (IpAddr, u64),
        is_heartbeat: bool,
        leases: &mut Leases,
        out: &mut Vec<Effect>,
    ) {
        if let Some(pending) = self.pending.as_mut().filter(|pending| pending.list.name() == name) {
            pending.committed = true;
            self.activate_pending(now, leases, out);
        } else if is_heartbeat
            && (self.list.find(from).is_some() || self.removed_nodes.contains(&from) || self.is_unconfirmed())
        {
            out.push(self.send_committed(from));
        }
    }

    /// Whether the list comes from the configuration alone. Other nodes may know a committed one.
    fn is_unconfirmed(&self) -> bool {
        self.list.made == ListVersion::default()
    }

    fn send_committed(&self, to: IpAddr) -> Effect {
        Effect::Tell(to, Message::Nodes { list: Box::new(self.list.clone()), in_use: true })
    }

    /// Handles [`Message::Nodes`] and [`Message::Kept`], and ignores all other messages.
    pub fn handle(
        &mut self,
        now: Instant,
        from: IpAddr,
        message: Message,
        leases: &mut Leases,
        out: &mut Vec<Effect>,
    ) {
        if let Message::Kept { made } = message {
            let member = self.list.find(from).or_else(|| self.pending.as_ref()?.list.find(from));
            let pending = self.pending.as_mut().filter(|pending| pending.list.made == made);
            if let (Some(member), Some(pending)) = (member, pending) {
                pending.stored_by.insert(member);
            }
        } else if let Message::Nodes { list, in_use: committed } = message {
            self.on_list(now, from, (*list, committed), leases, out);
        }
    }

    fn on_list(
        &mut self,
        now: Instant,
        from: IpAddr,
        (list, committed): (NodeList, bool),
        leases: &mut Leases,
        out: &mut Vec<Effect>,
    ) {
        let is_member = self.list.find(from).is_some();
        if is_member && list.made < self.list.made {
            out.push(self.send_committed(from));
        }
        // A member of one cluster is not taken over by a stranger's list.
        let is_trusted = is_member || self.is_unconfirmed() || self.configured.contains(&from);
        if !is_trusted || !self.is_behind(&list, leases) {
            return;
        }
        leases.observe_term(list.made.term);
        if list.find(self.me).is_none() {
            // A node that was never a member waits to be added.
            if committed && is_member && !self.is_unconfirmed() && !self.is_removed {
                (self.pending, self.is_removed, self.changed) = (None, true, true);
                // This node's number may belong to another node by now.
                let me = leases.me;
                let voters = list.voters().filter(|voter| *voter != me).collect();
                leases.adopt_voters(now, (me, voters), false, out);
            }
            return;
        }
        match &mut self.pending {
            Some(pending) if pending.list.made > list.made => {}
            Some(pending) if pending.list == list => {
                pending.committed |= committed;
                pending.proposer = Some(from);
                if pending.stored {
                    out.push(Effect::Tell(from, Message::Kept { made: list.made }));
                    self.activate_pending(now, leases, out);
                }
            }
            _ => self.store(now, (list, committed), Some(from), out),
        }
    }

    /// Whether that list supersedes this node's. Between initial lists that order the same nodes differently, the lower
    /// name wins.
    fn is_behind(&self, list: &NodeList, leases: &Leases) -> bool {
        let is_initial = list.made == ListVersion::default()
            && leases.lease_end().is_none()
            && list.matches(&self.configured);
        list.made > self.list.made
            || list.made == self.list.made && is_initial && list.name() < self.list.name()
    }

    fn store(
        &mut self,
        now: Instant,
        (list, committed): (NodeList, bool),
        proposer: Option<IpAddr>,
        out: &mut Vec<Effect>,
    ) {
        out.push(Effect::Keep(Box::new(list.clone())));
        let (stored_by, sent) = (BTreeSet::new(), Instant::START);
        self.pending =
            Some(Pending { list, stored: false, committed, proposer, stored_by, since: now, sent });
    }

    /// Reports that an [`Effect::Keep`] has completed: the list with this name is stored.
    pub fn stored(&mut self, now: Instant, name: u64, leases: &mut Leases, out: &mut Vec<Effect>) {
        let Some(pending) = self.pending.as_mut().filter(|pending| pending.list.name() == name) else {
            return;
        };
        pending.stored = true;
        let made = pending.list.made;
        if let Some(proposer) = pending.proposer {
            out.push(Effect::Tell(proposer, Message::Kept { made }));
        }
        self.activate_pending(now, leases, out);
        self.poll(now, leases, out);
    }

    /// Switches to the pending list once it is both stored and committed.
    fn activate_pending(&mut self, now: Instant, leases: &mut Leases, out: &mut Vec<Effect>) {
        let Some(Pending { list, .. }) = self.pending.take_if(|pending| pending.stored && pending.committed)
        else {
            return;
        };
        let me = list.find(self.me).expect("only lists that name this node are stored");
        let renumbered = self.is_removed || !list.has_same_numbers(&self.list);
        self.removed_nodes.extend(self.list.iter().map(|(_, entry)| entry.address));
        self.removed_nodes.retain(|address| list.find(*address).is_none());
        for (member, entry) in self.list.iter() {
            if list.get(member).is_none_or(|other| other.address != entry.address) {
                leases.peers.forget(member);
            }
        }
        leases.adopt_voters(now, (me, list.voters().collect()), renumbered, out);
        leases.skip_to_term(list.made.term);
        (self.list, self.is_removed, self.changed) = (list, false, true);
    }

    /// On the leader, moves the list towards the configured nodes. Does nothing on other nodes.
    pub fn poll(&mut self, now: Instant, leases: &mut Leases, out: &mut Vec<Effect>) {
        if !self.is_due(now) {
            return;
        }
        self.polled_at = now;
        if !leases.leads() || leases.lease_end().is_none() {
            return;
        }
        if let Some(config) = self.outvoted_by(now) {
            // A node with the new configuration takes over: this node may not even be in it.
            let has_config = |member: &Member| {
                self.list.get(*member).is_some_and(|entry| self.digest_of(now, entry.address) == Some(config))
            };
            return leases.transfer_leadership_among(now, has_config, out);
        }
        let is_own =
            |pending: &Pending| pending.proposer.is_none() && pending.list.made.term == leases.term();
        if !self.pending.as_ref().is_some_and(is_own) {
            if leases.voters_are_settled(now)
                && self.all_support_lists(now)
                && let Some(list) = self.next_proposal(now, leases, out)
            {
                let changed = list.voters().collect::<BTreeSet<_>>();
                let changed = changed.symmetric_difference(&self.list.voters().collect()).count();
                assert!(changed <= 1, "a proposal changes at most one vote");
                self.store(now, (list, false), None, out);
            }
            return;
        }
        let Some(pending) = &mut self.pending else { return };
        let others = pending.list.iter().filter(|(member, entry)| {
            entry.address != self.me
                && !pending.stored_by.contains(member)
                && now.since(pending.sent) >= POLL_INTERVAL
        });
        let message = || Message::Nodes { list: Box::new(pending.list.clone()), in_use: false };
        let before = out.len();
        out.extend(others.map(|(_, entry)| Effect::Tell(entry.address, message())));
        if out.len() > before {
            pending.sent = now;
        }
        let has = |voter: &Member| {
            pending.stored_by.contains(voter)
                || pending.list.get(*voter).is_some_and(|entry| entry.address == self.me)
        };
        let (count, stored_count) =
            (pending.list.voters().count(), pending.list.voters().filter(has).count());
        // The two-node rule applies here too, or a survivor could not replace its dead partner.
        let needed = leases.voters.quorum_of(count);
        let is_waiting = || pending.list.voters().any(|voter| !has(&voter) && leases.is_live(now, voter));
        if pending.stored
            && stored_count >= needed
            && (now.since(pending.since) >= SLOW_DISK_WAIT || !is_waiting())
        {
            pending.committed = true;
            self.activate_pending(now, leases, out);
        }
    }

    /// A different configuration that all other running nodes have had for the grace period. A majority is enough if
    /// this node's own configuration asks for no change, since leaving hosts need not be reconfigured.
    fn outvoted_by(&mut self, now: Instant) -> Option<u32> {
        let others = self.list.iter().filter(|(_, entry)| entry.address != self.me);
        let configs: Vec<u32> = others.filter_map(|(_, entry)| self.digest_of(now, entry.address)).collect();
        let nodes = self.list.iter().count();
        let is_at_rest = nodes == self.configured.len() && self.list.matches(&self.configured);
        let prevails = |config: &u32| {
            let count = configs.iter().filter(|other| *other == config).count();
            count == configs.len() || is_at_rest && count > nodes / 2
        };
        let differing =
            configs.iter().copied().filter(|config| *config != 0 && *config != self.configured_digest);
        let config = differing.filter(|_| nodes >= 3).find(prevails);
        self.outvoted_since = config.and(self.outvoted_since.or(Some(now)));
        config.filter(|_| self.outvoted_since.is_some_and(|since| now.since(since) >= MISMATCH_GRACE))
    }

    /// Whether every running node supports node lists. Release 0.2.0 does not.
    fn all_support_lists(&self, now: Instant) -> bool {
        self.peers.keys().all(|node| self.digest_of(now, *node) != Some(0))
    }

    /// The next list to propose; `None` if the committed one needs no change.
    fn next_proposal(&self, now: Instant, leases: &mut Leases, out: &mut Vec<Effect>) -> Option<NodeList> {
        let mut list = self.list.clone();
        let (configured, digest) = (&self.configured, &self.configured_digest);
        let agrees = |address: &IpAddr| {
            *address == self.me || self.digest_of(now, *address).is_none_or(|other| other == *digest)
        };
        if !list.matches(configured) && configured.iter().all(agrees) {
            list.set_configured(configured);
        }
        let term = leases.term();
        let is_own = self.list.made.term == term;
        list.made =
            ListVersion { term, number: if is_own { self.list.made.number.saturating_add(1) } else { 0 } };
        if list.iter().ne(self.list.iter()) || self.list.made == ListVersion::default() {
            return Some(list);
        }
        let step = self.step(now, leases, out)?;
        if is_own {
            match step {
                Step::Promote(member) => list.promote(member),
                Step::Remove(member) => list.remove(member),
            }
        }
        Some(list)
    }

    /// The next change of a vote: dead nodes are removed first, and the leader last.
    fn step(&self, now: Instant, leases: &mut Leases, out: &mut Vec<Effect>) -> Option<Step> {
        let leaving = || self.list.iter().filter(|(_, entry)| !entry.stays && entry.address != self.me);
        let is_away = |address: &IpAddr| self.digest_of(now, *address).is_none();
        let dead = leaving()
            .find(|(member, entry)| !entry.votes || is_away(&entry.address) && leases.is_expired(*member));
        let joining =
            || self.list.iter().find(|(_, entry)| entry.stays && !entry.votes && !is_away(&entry.address));
        let drained = || leaving().find(|(member, _)| leases.is_drained(*member));
        let step = dead.map(|(member, _)| Step::Remove(member));
        let step = step.or_else(|| joining().map(|(member, _)| Step::Promote(member)));
        let step = step.or_else(|| drained().map(|(member, _)| Step::Remove(member)));
        if step.is_none() && !self.stays() && leaving().next().is_none() {
            // The next leader removes this node.
            let staying =
                |member: &Member| self.list.get(*member).is_some_and(|entry| entry.stays && entry.votes);
            leases.transfer_leadership_among(now, staying, out);
        }
        step
    }
}

/// A single-server change.
enum Step {
    Promote(Member),
    /// Removes a node that holds no address any more.
    Remove(Member),
}

/// A 30-bit digest of a set of nodes, independent of their order. Never 0.
#[must_use]
pub fn nodes_digest(nodes: &[IpAddr]) -> u32 {
    let sorted: BTreeSet<&IpAddr> = nodes.iter().collect();
    let octets = |address: &&IpAddr| match address {
        IpAddr::V4(four) => four.to_ipv6_mapped().octets(),
        IpAddr::V6(six) => six.octets(),
    };
    let sum = digest(&sorted.iter().flat_map(octets).collect::<Vec<u8>>());
    ((sum >> 32 ^ sum) as u32 >> 2).max(1)
}
