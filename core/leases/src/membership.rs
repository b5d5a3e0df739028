//! Adding and removing nodes while the cluster serves.
//!
//! Every heartbeat carries a digest of the nodes that its sender's configuration names. Once a majority agrees, the
//! leader moves there through lists that each change at most one vote. A node that starts uses the
//! committed list that it has stored, whatever its configuration says.
//!
//! No two lists with disjoint majorities can be in use, by the argument of Schultz et al. (*Design and Analysis of a
//! Logless Dynamic Reconfiguration Protocol*, 2021):
//!
//! - A list is committed by majorities of both the old and the new voters.
//! - A node acknowledges a proposal only if it uses the proposer's list, and has stored that list together with the
//!   proposal's version. It acknowledges no earlier version afterwards.
//! - A leader's first list changes no vote, and so supersedes all that earlier leaders have proposed.
//! - The two-node rule lowers the quorum, so it begins with a list of its own.
//!
//! A proposal itself is never stored, so a restart cannot activate it. Only an operator can override all this (`force`).

mod activation;
mod adoption;
mod changes;
mod force;
mod founding;
mod heartbeats;
mod older_lists;
mod other_lists;
mod rivals;
mod storage;
mod two_nodes;

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::sorted::{SortedMap, SortedSet};
use standin_base::time::{Duration, Instant};

use self::adoption::Adoption;
use self::changes::Proposal;
pub use self::force::Refusal;
use self::founding::Founding;
use self::storage::Storage;
use self::two_nodes::is_in_pair;
use super::lists::digest;
use super::message::{Envelope, Message};
use super::node_list::{GENERATION_SHIFT, ListVersion, NODES_MAX, NodeList};
use super::timing::Timing;
use super::{Config, Effect, Leases, Plant, Plants};

/// A node without a heartbeat for this long counts as down.
const PEER_TIMEOUT: Duration = Duration::from_secs(1);
/// The interval of polls, and so of retransmissions of a list.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How long configurations may differ before that has consequences: they are edited one host at a time.
const MISMATCH_GRACE: Duration = Duration::from_secs(3);

/// One node's state in membership changes.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Membership {
    /// This node's address.
    me: IpAddr,
    /// The committed list, and its name.
    list: NodeList,
    name: u64,
    /// The latest version that this node has accepted. It accepts no earlier one.
    promised: ListVersion,
    /// The proposal of that version and its proposer, until it is committed or this node restarts.
    accepted: Option<(NodeList, IpAddr)>,
    /// This node's own proposal, while it leads.
    proposal: Option<Proposal>,
    storage: Storage,
    /// Whether the two-node rule applies.
    is_pair: bool,
    /// See [`Membership::require_contact`].
    #[cfg_attr(feature = "serde", serde(default))]
    awaits_contact: bool,
    /// The stored list may have been cut: see [`older_lists`].
    #[cfg_attr(feature = "serde", serde(default))]
    is_in_doubt: bool,
    /// The nodes that this node's configuration names.
    configured: Vec<IpAddr>,
    /// Their [`nodes_digest`].
    configured_digest: u32,
    /// The last heartbeat of each running node.
    peers: SortedMap<IpAddr, Peer>,
    /// The same for hosts that are neither listed nor configured.
    strangers: BTreeMap<IpAddr, Peer>,
    /// The list that each configured node has sent lately, and when.
    received: BTreeMap<IpAddr, (NodeList, Instant)>,
    /// When each known node last answered that it is active under another list.
    active_elsewhere: BTreeMap<IpAddr, Instant>,
    /// The nodes that have been sent the committed list since the last poll.
    informed: BTreeSet<IpAddr>,
    /// Nodes removed since this node started, which may not know it.
    removed_nodes: SortedSet<IpAddr>,
    /// See [`Membership::set_retained`].
    #[cfg_attr(feature = "serde", serde(default))]
    retained: Vec<IpAddr>,
    /// A later committed list that omits this node.
    removed_by: Option<NodeList>,
    /// When this node last considered asking for the others' lists.
    asked_at: Instant,
    /// The option `new-cluster`, if it is set.
    new_cluster: Option<bool>,
    #[cfg_attr(feature = "serde", serde(default))]
    founding: Founding,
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

/// What a node's heartbeats must tell the others for membership changes. The caller chooses how it travels.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Advertisement {
    /// The [`nodes_digest`] of its configuration.
    pub configured: u32,
    /// Whether its last attempt to store the list has failed.
    pub storage_failed: bool,
    /// When its cluster was founded, in the unit of incarnations; 0 if its list has no identity.
    pub founded: u64,
    /// Whether it has a lease but [is not active](Leases::is_active) yet. [`Membership::advertisement`] leaves this to the caller.
    pub silent: bool,
    /// Whether it gives no vote, because it has no committed list and [may not found a cluster](Membership::set_new_cluster), or not yet.
    pub abstains: bool,
}

/// A node's last heartbeat.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Peer {
    at: Instant,
    /// Its incarnation and number.
    sequence: (u64, u64),
    /// The name of its list, and whether it has a lease under that.
    list: u64,
    leased: bool,
    /// The generation of that list, and whether it receives this node's messages under it.
    generation: u64,
    hears_me: bool,
    says: Advertisement,
}

impl Peer {
    const fn is_active(&self) -> bool {
        self.leased && !self.says.silent
    }
}

impl Membership {
    /// The state of the node with address `me`. A `stored` list takes precedence over the `configured` nodes if it
    /// names this node.
    #[must_use]
    pub fn new(me: IpAddr, configured: &[IpAddr], stored: Option<NodeList>) -> Self {
        let stored = stored.filter(|list| list.find(me).is_some());
        let mut list = stored.unwrap_or_else(|| NodeList::from_config(configured));
        let lacks_checksum = core::mem::take(&mut list.lacks_checksum);
        let mut membership = Self {
            me,
            name: list.name(),
            promised: core::mem::take(&mut list.promised),
            is_pair: is_in_pair(&list, me, configured),
            awaits_contact: false,
            is_in_doubt: false,
            list,
            accepted: None,
            proposal: None,
            storage: Storage::default(),
            configured: configured.to_vec(),
            configured_digest: nodes_digest(configured),
            peers: SortedMap::new(),
            strangers: BTreeMap::new(),
            received: BTreeMap::new(),
            active_elsewhere: BTreeMap::new(),
            informed: BTreeSet::new(),
            removed_nodes: SortedSet::new(),
            retained: Vec::new(),
            removed_by: None,
            asked_at: Instant::START,
            new_cluster: Some(true),
            founding: Founding::default(),
            configured_at: Instant::START,
            mismatch_reported: false,
            outvoted_since: None,
            polled_at: Instant::START,
            changed: true,
        };
        if lacks_checksum {
            membership.resume_older_list();
        }
        membership
    }

    /// The leases of this node as it starts; `None` if its list does not name it. `incarnation` is [`Config::life`].
    #[must_use]
    pub fn start_leases(
        &self,
        now: Instant,
        timing: Timing,
        incarnation: u64,
        plants: Plants,
    ) -> Option<Leases> {
        let (me, voters) = (self.list.find(self.me)?, self.list.voters().collect());
        let mut leases =
            Leases::new(Config { me, voters, timing, life: incarnation, pairs: true, plants }, now);
        self.constrain(now, &mut leases);
        Some(leases)
    }

    /// Passes on to the leases whether this node votes, whether two voters are a pair, and the earliest term in which a list can be proposed.
    fn constrain(&self, now: Instant, leases: &mut Leases) {
        // A reload takes no address from a cluster that is just being founded.
        let waits = self.is_blank() && !self.votes_while_blank(leases) && !leases.is_active(now);
        leases.voters.set_abstaining(waits || self.awaits_contact());
        leases.quarantine.set_blank(self.is_blank());
        leases.voters.set_pair(self.is_pair || leases.plants.has(Plant::AnyTwoVotersAreAPair));
        leases.skip_to_term(self.list.made.max(self.promised).term);
    }

    /// Checks the invariants. They hold between any two calls, whatever peers have sent.
    ///
    /// # Panics
    /// If one does not hold, which is a bug in this module.
    pub fn check(&self) {
        assert_eq!(
            (self.configured_digest, self.name),
            (nodes_digest(&self.configured), self.list.name()),
            "the digests are up to date"
        );
        assert!(self.is_blank() || self.list.find(self.me).is_some(), "the committed list names this node");
        assert!(
            self.removed_nodes.iter().all(|node| self.list.find(*node).is_none()),
            "removed nodes are not listed"
        );
        assert!(!self.is_pair || self.list.voters().count() == 2, "a pair has two voters");
        assert!(
            self.accepted.as_ref().is_none_or(|(list, _)| list.made == self.promised),
            "the accepted proposal is the latest"
        );
    }

    /// The committed list that this node uses.
    #[must_use]
    pub const fn list(&self) -> &NodeList {
        &self.list
    }

    /// Whether the two-node rule applies: this node may serve while it hears no other.
    #[must_use]
    pub const fn is_pair(&self) -> bool {
        self.is_pair
    }

    /// Whether this node is a member and is not leaving.
    #[must_use]
    pub fn stays(&self) -> bool {
        let own = self.list.find(self.me).and_then(|me| self.list.get(me));
        !self.is_removed() && own.is_some_and(|entry| entry.stays)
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
        self.removed_by.is_some()
    }

    /// What this node's heartbeats must carry.
    #[must_use]
    pub fn advertisement(&self) -> Advertisement {
        Advertisement {
            configured: self.configured_digest,
            storage_failed: self.storage.has_failed(),
            founded: self.list.identity.map_or(0, |identity| identity.founded),
            silent: false,
            abstains: self.is_blank() && !self.may_found(),
        }
    }

    /// Sets the nodes that the configuration names, for example after a reload.
    pub fn set_configured(&mut self, now: Instant, nodes: &[IpAddr]) {
        if self.configured != nodes {
            (self.configured, self.configured_digest) = (nodes.to_vec(), nodes_digest(nodes));
            (self.configured_at, self.mismatch_reported) = (now, false);
            self.is_pair |= !self.is_removed() && is_in_pair(&self.list, self.me, nodes);
        }
    }

    /// Sets the nodes that this one does not remove yet, although they have released their addresses.
    pub fn set_retained(&mut self, nodes: impl Iterator<Item = IpAddr>) {
        self.retained = nodes.collect();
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
        let mut voters = self.list.voter_addresses().filter(|_| !self.majority_agrees(now));
        let differs =
            |node: &IpAddr| self.digest_of(now, *node).is_some_and(|its| its != self.configured_digest);
        let at = self.configured.iter().copied().find(differs).or_else(|| voters.find(differs));
        drop(voters);
        self.mismatch_reported = at.is_some();
        at
    }

    /// Handles a message from the host `from`, under whichever list. `says` is what came with a heartbeat. Returns
    /// whether the message was for the membership alone.
    pub fn receive(
        &mut self,
        now: Instant,
        (from, envelope): (IpAddr, &Envelope),
        says: Advertisement,
        leases: &mut Leases,
        out: &mut Vec<Effect>,
    ) -> bool {
        let (name, message) = (envelope.voters, &envelope.message);

        if let Message::Heartbeat { report, term, number, .. } = message {
            let (generation, hears_me) = (term.number >> GENERATION_SHIFT, report.hears.contains(leases.me));
            self.record(
                from,
                Peer {
                    at: now,
                    sequence: (report.life, *number),
                    list: name,
                    leased: report.leased,
                    generation,
                    hears_me,
                    says,
                },
            );
            if name != self.name && says.founded != 0 && says.founded == self.advertisement().founded {
                // Even to an unknown host: it may be the replaced node of a pair, which serves alone.
                self.send_list(from, out);
            } else if name == self.name && leases.leads() && self.is_non_voter(from) {
                // The leases ignore it, but it accepts no proposal of an earlier term than it has stored.
                leases.observe_term(*term);
            } else if name != self.name {
                self.answer_rival(now, (from, name, says.founded), report, leases, out);
            }
        }
        if self.ignores(now, from, message, leases) {
            return true;
        }
        if *message == (Message::ServedElsewhere { by_sender: true }) && self.is_known(from) {
            self.active_elsewhere.insert(from, now);
            if self.is_removed() {
                return true;
            }
        }
        if name != self.name || self.is_removed() {
            let is_heartbeat = matches!(message, Message::Heartbeat { .. });
            self.handle_foreign_list(now, (from, name), is_heartbeat, leases, out);
        }
        self.handle_lists(now, (from, name == self.name), message, leases, out)
    }

    /// Whether a host is in the list or in the configuration.
    fn is_known(&self, host: IpAddr) -> bool {
        self.list.find(host).is_some()
            || self.latest().find(host).is_some()
            || self.configured.contains(&host)
    }

    fn is_non_voter(&self, host: IpAddr) -> bool {
        self.list.iter().any(|(_, entry)| entry.address == host && !entry.votes)
    }

    /// The latest list of its cluster that this node knows.
    fn latest(&self) -> &NodeList {
        self.removed_by.as_ref().unwrap_or(&self.list)
    }

    /// Whether the list comes from the configuration alone. Other nodes may know a committed one.
    fn is_blank(&self) -> bool {
        !self.list.is_committed()
    }

    /// Handles a message whose header carries the [name](NodeList::name) of another list. That shows an accepted
    /// proposal of that name to be committed; otherwise a heartbeat is answered with this node's list.
    pub(crate) fn handle_foreign_list(
        &mut self,
        now: Instant,
        (from, name): (IpAddr, u64),
        is_heartbeat: bool,
        leases: &mut Leases,
        out: &mut Vec<Effect>,
    ) {
        if let Some((list, _)) = self.accepted.take_if(|(list, _)| list.name() == name) {
            self.activate(now, list, Adoption::Later, leases, out);
        } else if is_heartbeat {
            self.inform(from, out);
        }
    }

    /// Sends the committed list to a host that uses another, unless it has nothing to do with this cluster.
    fn inform(&mut self, to: IpAddr, out: &mut Vec<Effect>) {
        // A node that waits to be added must answer nodes that it has never heard of.
        if self.is_known(to) || self.removed_nodes.contains(&to) || self.is_blank() {
            self.send_list(to, out);
        }
    }

    /// Sends the latest committed list, at most once per poll. A removed node may be the only one left that knows it.
    fn send_list(&mut self, to: IpAddr, out: &mut Vec<Effect>) {
        if self.informed.len() < 2 * NODES_MAX && self.informed.insert(to) {
            let list = Box::new(self.latest().clone());
            out.push(Effect::Tell(to, Message::Nodes { list, in_use: true }));
        }
    }

    /// Handles [`Message::Nodes`] and [`Message::Kept`], and returns false for all other messages. `same_list`: their
    /// sender uses this node's list.
    #[expect(clippy::wildcard_enum_match_arm, reason = "all other messages are for the leases")]
    pub(crate) fn handle_lists(
        &mut self,
        now: Instant,
        (from, same_list): (IpAddr, bool),
        message: &Message,
        leases: &mut Leases,
        out: &mut Vec<Effect>,
    ) -> bool {
        match message {
            Message::Nodes { list, in_use: true } => {
                if let Some(adoption) = self.adoption(now, from, list, leases) {
                    self.activate(now, NodeList::clone(list), adoption, leases, out);
                } else {
                    self.list_refused(now, (from, list), leases, out);
                }
            }
            Message::Nodes { list, in_use: false } => {
                if same_list && self.list.find(from).is_some() {
                    self.accept(now, (list, from), leases, out);
                }
            }
            Message::Kept { made } => {
                if let Some(proposal) = self.proposal.as_mut().filter(|_| same_list) {
                    proposal.acknowledged(from, *made);
                    self.hasten_pair();
                }
            }
            _ => return false,
        }
        true
    }

    /// Accepts a proposal, this node's own too, unless it has accepted a later one.
    fn accept(
        &mut self,
        now: Instant,
        (list, proposer): (&NodeList, IpAddr),
        leases: &mut Leases,
        out: &mut Vec<Effect>,
    ) {
        if self.is_removed()
            || leases.voters.is_abstaining()
            || list.made <= self.list.made
            || list.made < self.promised
        {
            return;
        }
        leases.observe_term(list.made.term);
        if core::mem::replace(&mut self.promised, list.made) != list.made {
            self.storage.invalidate();
        }
        if self.is_blank() {
            // Should this node lead next, it founds no second cluster: the proposer may have committed this one.
            self.list.identity = list.identity;
        }
        self.accepted = Some((list.clone(), proposer));
        self.store(now, leases, out);
        self.acknowledge(now, leases, out);
    }

    /// Acknowledges the accepted proposal once its version is stored. A node that is still silent would be a voter
    /// that grants nothing, so it waits.
    fn acknowledge(&mut self, now: Instant, leases: &Leases, out: &mut Vec<Effect>) {
        let Some((_, proposer)) = self.accepted else { return };
        let is_silent = leases.is_quarantined(now) && !leases.plants.has(Plant::SilentNodeGetsAVote);
        if !self.storage.is_current() || is_silent {
            return;
        }
        if proposer != self.me {
            out.push(Effect::Tell(proposer, Message::Kept { made: self.promised }));
        } else if let Some(proposal) = &mut self.proposal {
            proposal.acknowledged(self.me, self.promised);
        }
    }

    /// Retries a failed write, and on the leader moves the list towards the configured nodes.
    pub fn poll(&mut self, now: Instant, leases: &mut Leases, out: &mut Vec<Effect>) {
        if !self.is_due(now) {
            return;
        }
        self.polled_at = now;
        self.informed.clear();
        self.peers.retain(|_, peer| now.since(peer.at) < PEER_TIMEOUT);
        self.strangers.retain(|_, peer| now.since(peer.at) < PEER_TIMEOUT);
        self.poll_contact(now);
        self.poll_doubt(now);
        self.poll_founding(now);
        self.constrain(now, leases);
        self.store(now, leases, out);
        self.ask_for_lists(now, leases, out);
        if leases.leads() && leases.lease_end().is_some() {
            return self.lead(now, leases, out);
        }
        (self.proposal, self.outvoted_since) = (None, None);
        if let Some(list) = self.list_of_changed_file(now, leases) {
            self.activate(now, list, Adoption::Foreign, leases, out);
        }
    }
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
