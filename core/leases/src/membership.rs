//! Adding and removing nodes while the cluster serves.
//!
//! Every heartbeat carries a digest of the nodes that its sender's configuration names. Once a majority agrees, the
//! leader moves towards those nodes through [lists](NodeList) that each change at most one vote. A node that starts
//! uses the committed list that it has stored, whatever its configuration says.
//!
//! # Terms
//!
//! - A *proposal* is a list that the leader wants to use next. It is *committed* once enough nodes have acknowledged it.
//! - A node's *promise* is the version of the latest proposal that it has accepted.
//! - The *name* of a list is its digest. Every message carries the name of the list that its sender uses.
//! - A node is *blank* while it has no committed list, and uses the nodes of its configuration instead.
//! - A node is *active* while it has a lease and its *start-up silence* is over: the time after a start in which it grants
//!   nothing, because it has forgotten its earlier grants. The code calls that its quarantine.
//! - A node *abstains* while it neither gives nor counts grants, because its list may not have the cluster's current voters.
//! - A *pair* is two voters under the two-node rule: either of them is a quorum.
//! - A `Plant` is a deliberate bug that the tests must find. In production `plants.has(..)` is always false.
//!
//! # Why a change cannot cause split brain
//!
//! Leases keep an address on one host only if any two majorities share a voter. No two lists with disjoint majorities
//! can be in use, by the argument of Schultz et al. (*Design and Analysis of a Logless Dynamic Reconfiguration
//! Protocol*, 2021):
//!
//! - A list is committed by majorities of both the old and the new voters.
//! - A node acknowledges a proposal only if it uses the proposer's list, and has stored that list together with the
//!   proposal's version. It acknowledges no earlier version afterwards.
//! - A leader's first list changes no vote, and so supersedes all that earlier leaders have proposed.
//! - The two-node rule lowers the quorum, so it begins with a list of its own.
//!
//! A proposal itself is never stored, so a restart cannot activate it. Only an operator can override all this (`force`).
//!
//! # Where things are
//!
//! The caller is `core/cluster/src/quorum/mod.rs`. It owns a `Membership` beside the node's `Leases`, the state machine for
//! grants and elections, and lends that to most calls. This file has the state, [`Membership::poll`], and the sending of
//! this node's list. Each submodule adds the methods for one subject:
//!
//! | module | subject |
//! |---|---|
//! | `receiving` | [`Membership::receive`], the entry point for messages |
//! | `heartbeats` | who runs, and with which list and configuration |
//! | `agreement` | whether the configurations agree on a change |
//! | `changes` | the leader proposes and commits the next list |
//! | `acceptance` | a node accepts and acknowledges a proposal |
//! | `adoption` | whether another list replaces this node's |
//! | `activation` | the switch to that list |
//! | `storage` | writing the list and the promise to disk |
//! | `founding` | whether a blank node votes |
//! | `two_nodes` | how a pair begins and ends |
//! | `contact` | a stored pair that others may have ended |
//! | `older_lists` | a stored list that may have been truncated |
//! | `other_lists` | the lists of nodes that get no heartbeats from this one |
//! | `rivals` | a second cluster for the same addresses |
//! | `force` | an operator's forced quorum |

mod acceptance;
mod activation;
mod adoption;
mod agreement;
mod changes;
mod contact;
mod force;
mod founding;
mod heartbeats;
mod older_lists;
mod other_lists;
mod receiving;
mod rivals;
mod storage;
mod two_nodes;

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::mem;
use core::net::IpAddr;

use standin_base::sorted::{SortedMap, SortedSet};
use standin_base::time::{Duration, Instant};

use self::acceptance::AcceptedProposal;
use self::adoption::Adoption;
pub use self::agreement::nodes_digest;
use self::changes::Proposal;
pub use self::force::Refusal;
use self::founding::Founding;
use self::heartbeats::Peer;
pub use self::other_lists::KnownList;
use self::other_lists::ReceivedList;
pub use self::receiving::{Incoming, Routing};
use self::storage::Storage;
use self::two_nodes::follows_two_node_rule;
use super::message::Message;
use super::node_list::{ListVersion, NODES_MAX, NodeList};
use super::timing::Timing;
use super::{Config, Effect, Leases, Plant, Plants};

/// A node without a heartbeat for this long counts as down.
const PEER_TIMEOUT: Duration = Duration::from_secs(1);
/// The interval of polls, and so of retransmissions of a list.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// What [`Advertisement::founded`] is for a list without an identity.
const NO_IDENTITY: u64 = 0;

/// One node's state in membership changes.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Membership {
    /// This node's address.
    me: IpAddr,
    /// The list that this node uses: the committed one, or the configured nodes while this node is blank.
    list: NodeList,
    /// The [name](NodeList::name) of `list`.
    name: u64,
    /// The latest version that this node has accepted. It accepts no earlier one.
    promised: ListVersion,
    /// The proposal of the promised version, until it is committed or this node restarts.
    accepted: Option<AcceptedProposal>,
    /// This node's own proposal, while it leads.
    proposal: Option<Proposal>,
    /// Whether `list` and `promised` are on disk.
    storage: Storage,
    /// Whether the two-node rule applies.
    is_pair: bool,
    /// Whether this node takes no lease until it hears another: see [`Membership::require_contact`]. The method of the same
    /// name also covers a list that is in doubt.
    #[cfg_attr(feature = "serde", serde(default))]
    awaits_contact: bool,
    /// Whether the stored list may have lost its last lines: see [`older_lists`].
    #[cfg_attr(feature = "serde", serde(default))]
    is_in_doubt: bool,
    /// The nodes that this node's configuration names.
    configured: Vec<IpAddr>,
    /// The [`nodes_digest`] of `configured`.
    configured_digest: u32,
    /// The last heartbeat of each running node that is listed or configured.
    peers: SortedMap<IpAddr, Peer>,
    /// The last heartbeat of each host that is neither listed nor configured.
    strangers: BTreeMap<IpAddr, Peer>,
    /// The list that each configured node has sent lately, if this node has not adopted it. `other_lists` maintains it.
    received: BTreeMap<IpAddr, ReceivedList>,
    /// When each known node last answered that it is active under another list. `receive` fills it, and `ask_for_lists`
    /// drops old entries.
    active_elsewhere: BTreeMap<IpAddr, Instant>,
    /// The nodes that have been sent the committed list since the last poll.
    informed: BTreeSet<IpAddr>,
    /// The nodes that were removed since this node started. They may not have learnt of their removal.
    removed_nodes: SortedSet<IpAddr>,
    /// Leaving nodes that the caller does not want removed yet: see [`Membership::set_retained`].
    #[cfg_attr(feature = "serde", serde(default))]
    retained: Vec<IpAddr>,
    /// A later committed list that omits this node. `list` then stays the last one that named it, and `latest_list` returns this.
    removed_by: Option<NodeList>,
    /// When this node last considered asking for the others' lists.
    asked_at: Instant,
    /// The option `new-cluster`, if it is set.
    new_cluster: Option<bool>,
    /// What permits this node to found a cluster while that option is unset.
    #[cfg_attr(feature = "serde", serde(default))]
    founding: Founding,
    /// When the configured nodes last changed.
    configured_at: Instant,
    /// Whether [`Membership::take_mismatch`] has returned a node since then.
    mismatch_reported: bool,
    /// Since when the other nodes have agreed on a different configuration.
    outvoted_since: Option<Instant>,
    /// When [`Membership::poll`] last ran. It is reset to make the next poll due at once.
    polled_at: Instant,
    /// Whether the list has changed since the caller last asked.
    changed: bool,
}

/// What a node's heartbeats must tell the others for membership changes. The caller chooses how it travels.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Advertisement {
    /// The [`nodes_digest`] of the node's configuration.
    #[cfg_attr(feature = "serde", serde(alias = "configured"))]
    pub configured_digest: u32,
    /// Whether the node's last attempt to store the list has failed.
    pub storage_failed: bool,
    /// When the node's cluster was founded, in the unit of incarnations; 0 if its list has no identity.
    pub founded: u64,
    /// Whether the node has a lease but [is not active](Leases::is_active) yet. [`Membership::advertisement`] leaves this
    /// to the caller.
    pub silent: bool,
    /// Whether the node gives no vote, because it is blank and [may not found a cluster](Membership::set_new_cluster),
    /// or not yet.
    pub abstains: bool,
}

impl Advertisement {
    /// Whether the node's list has an identity, which tells its cluster from others.
    const fn has_identity(self) -> bool {
        self.founded != NO_IDENTITY
    }
}

impl Membership {
    /// The state of the node with address `me`. A `stored` list takes precedence over the `configured` nodes if it
    /// names this node.
    #[must_use]
    pub fn new(me: IpAddr, configured: &[IpAddr], stored: Option<NodeList>) -> Self {
        let stored = stored.filter(|list| list.find(me).is_some());
        let mut list = stored.unwrap_or_else(|| NodeList::from_config(configured));

        // These two fields describe this node's file, and are no part of the list that the nodes agree on.
        let lacks_checksum = mem::take(&mut list.lacks_checksum);
        let promised = mem::take(&mut list.promised);

        let mut membership = Self {
            me,
            name: list.name(),
            promised,
            is_pair: follows_two_node_rule(&list, me, configured),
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

    /// The leases of this node as it starts; `None` if its list does not name it. `incarnation` tells this run
    /// from the node's earlier ones: see [`Config::incarnation`].
    #[must_use]
    pub fn start_leases(
        &self,
        now: Instant,
        timing: Timing,
        incarnation: u64,
        plants: Plants,
    ) -> Option<Leases> {
        let me = self.list.find(self.me)?;
        let voters = self.list.voters().collect();
        // This only enables the two-node rule. `configure_leases` suspends it unless this node is in a pair.
        let config = Config { me, voters, timing, incarnation, two_node_rule: true, plants };

        let mut leases = Leases::new(config, now);
        self.configure_leases(now, &mut leases);
        Some(leases)
    }

    /// Tells the leases whether this node votes, whether two voters are a pair, and the earliest term to use.
    ///
    /// It must follow every switch of lists. Each poll repeats it.
    fn configure_leases(&self, now: Instant, leases: &mut Leases) {
        // An active node keeps its vote, so that a reload takes no address from a cluster that is just being founded.
        let waits_for_list = self.is_blank() && !self.votes_while_blank(leases) && !leases.is_active(now);
        leases.voters.set_abstaining(waits_for_list || self.awaits_contact());
        leases.quarantine.set_blank(self.is_blank());
        leases.voters.set_pair(self.is_pair || leases.plants.has(Plant::AnyTwoVotersAreAPair));

        // A leader of an earlier term could propose no list that this node accepts.
        leases.skip_to_term(self.latest_version().term);
    }

    /// Checks the invariants. They hold between any two calls, whatever peers have sent.
    ///
    /// # Panics
    /// If one does not hold, which is a bug in this module.
    pub fn check(&self) {
        assert_eq!(self.configured_digest, nodes_digest(&self.configured), "the digest is up to date");
        assert_eq!(self.name, self.list.name(), "the list's name is up to date");
        assert!(self.is_blank() || self.list.find(self.me).is_some(), "the committed list names this node");
        assert!(
            self.removed_nodes.iter().all(|node| self.list.find(*node).is_none()),
            "removed nodes are not listed"
        );
        assert!(!self.is_pair || self.list.voters().count() == 2, "a pair has two voters");
        if let Some(accepted) = &self.accepted {
            assert_eq!(accepted.list.version, self.promised, "the accepted proposal is the latest");
        }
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
        let own_entry = self.list.find(self.me).and_then(|me| self.list.get(me));
        !self.is_removed() && own_entry.is_some_and(|entry| entry.stays)
    }

    /// Whether a later committed list omits this node.
    #[must_use]
    pub const fn is_removed(&self) -> bool {
        self.removed_by.is_some()
    }

    /// Whether the list has changed since the last call.
    pub const fn take_changed(&mut self) -> bool {
        mem::replace(&mut self.changed, false)
    }

    /// What this node's heartbeats must carry.
    #[must_use]
    pub fn advertisement(&self) -> Advertisement {
        Advertisement {
            configured_digest: self.configured_digest,
            storage_failed: self.storage.has_failed(),
            founded: self.founded(),
            silent: false,
            abstains: self.is_blank() && !self.may_found(),
        }
    }

    /// Sets the nodes that the configuration names, for example after a reload.
    pub fn set_configured(&mut self, now: Instant, nodes: &[IpAddr]) {
        if self.configured == nodes {
            return;
        }

        self.configured = nodes.to_vec();
        self.configured_digest = nodes_digest(nodes);
        self.configured_at = now;
        self.mismatch_reported = false;

        // If the list does not state the two-node rule, a configuration can begin it. Only another list ends it.
        if !self.is_removed() && follows_two_node_rule(&self.list, self.me, nodes) {
            self.is_pair = true;
        }
    }

    /// Sets the nodes that this one does not remove yet, although they have released their addresses.
    pub fn set_retained(&mut self, nodes: impl Iterator<Item = IpAddr>) {
        self.retained = nodes.collect();
    }

    /// Whether it is time to [`poll`](Self::poll).
    #[must_use]
    pub fn is_due(&self, now: Instant) -> bool {
        now.since(self.polled_at) >= POLL_INTERVAL
    }

    /// Retries a failed write, and on the leader moves the list towards the configured nodes.
    pub fn poll(&mut self, now: Instant, leases: &mut Leases, out: &mut Vec<Effect>) {
        if !self.is_due(now) {
            return;
        }

        self.polled_at = now;
        self.informed.clear();
        self.forget_old_heartbeats(now);

        // Each of these three can change whether this node votes, so the leases are told afterwards.
        self.poll_contact(now);
        self.poll_doubt(now);
        self.poll_founding(now);
        self.configure_leases(now, leases);

        self.store_if_due(now, leases, out);
        self.ask_for_lists(now, leases, out);

        // Only a leader with a lease changes the list. Any other node drops the state that it had as the leader.
        if leases.leads() && leases.lease_end().is_some() {
            self.poll_list_changes(now, leases, out);
            return;
        }

        self.proposal = None;
        self.outvoted_since = None;
        // A blank node follows edits of its configuration. Its lease was from other voters, so it starts over.
        if let Some(list) = self.list_of_edited_configuration(now, leases) {
            self.activate(now, list, Adoption::Foreign, leases, out);
        }
    }

    /// Sends the committed list to a host that uses another, unless that host has nothing to do with this cluster.
    fn send_list_if_related(&mut self, to: IpAddr, out: &mut Vec<Effect>) {
        // A blank node may be waiting to be added, so it must answer nodes that it has never heard of.
        if self.is_listed_or_configured(to) || self.removed_nodes.contains(&to) || self.is_blank() {
            self.send_list(to, out);
        }
    }

    /// Sends the latest committed list to a host, at most once per poll.
    fn send_list(&mut self, to: IpAddr, out: &mut Vec<Effect>) {
        // Unknown hosts get answers too, so the set needs a limit. It has room for a full list and as many other hosts.
        if self.informed.len() >= 2 * NODES_MAX {
            return;
        }

        let is_first_time = self.informed.insert(to);
        if is_first_time {
            // A removed node sends the list that removed it, because it may be the only node left that knows that list.
            let list = Box::new(self.latest_list().clone());
            out.push(Effect::SendToAddress(to, Message::NodeList { list, is_committed: true }));
        }
    }

    /// Whether a host is in a list or in the configuration.
    fn is_listed_or_configured(&self, host: IpAddr) -> bool {
        self.list.find(host).is_some()
            || self.latest_list().find(host).is_some()
            || self.configured.contains(&host)
    }

    /// The latest list of its cluster that this node knows. It differs from `list` only if this node has been removed.
    fn latest_list(&self) -> &NodeList {
        self.removed_by.as_ref().unwrap_or(&self.list)
    }

    /// The later of the list's version and the promised one.
    fn latest_version(&self) -> ListVersion {
        self.list.version.max(self.promised)
    }

    /// When this node's cluster was founded, as in [`Advertisement::founded`].
    fn founded(&self) -> u64 {
        self.list.identity.map_or(NO_IDENTITY, |identity| identity.founded)
    }

    /// Whether the list comes from the configuration alone. Other nodes may know a committed one.
    fn is_blank(&self) -> bool {
        !self.list.is_committed()
    }
}
