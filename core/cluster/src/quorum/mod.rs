//! This node's part in the lease protocol. [`Quorum`] connects two state machines of `standin_leases` to the cluster machine:
//!
//! - [`Leases`] obtains this node's *lease*, the time for which a majority of the voters lets it serve addresses. It also
//!   elects the leader, which assigns them.
//! - [`Membership`] agrees on the *node list*, which says who the voters are. A list's *name* is its digest, and every
//!   message carries it. Nodes with different lists do not grant each other's heartbeats.
//!
//! This file passes them their inputs, collects their effects and stores the node list. It decides nothing about addresses
//! itself. The rule against split brain is in the submodules:
//!
//! | module | job |
//! |---|---|
//! | `permits` | the rule: an address may answer only while a majority has reserved it for this node |
//! | `admission` | makes the leases obey that rule |
//! | `timing`, `grant_limit` | choose how long leases last, and make the start-up silence outlast all grants |
//! | `fence` | chooses what silences the addresses when a lease ends |
//! | `other_clusters` | tells whether a node with another list competes for this node's addresses |
//! | `lease_log` | logs each change of the lease and the leader once |
//! | `stalls`, `disk_stalls` | measure delays of this process and of its disk, for the operator |
//!
//! The callers are in `node/`. `receiving.rs` passes messages in, and `settle.rs` polls and calls `log_changes`. Most methods
//! only append to `effects`, which `sending.rs` takes and carries out before the input ends.
//!
//! `Context` has the time, logs notices and starts jobs. `Changed` tells the caller which reports are outdated. `Peers` is
//! what this node has heard from the others. The *file* is this node's configuration, whose `nodes` may differ from the list
//! in use. A *pair* is two voters of which either is a quorum; *beacons*, sent on the links of the addresses, show that a
//! node is serving.

mod admission;
pub(crate) mod disk_stalls;
mod fence;
mod grant_limit;
mod lease_log;
mod other_clusters;
mod permits;
mod stalls;
pub(crate) mod timing;

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::host::FileError;
use standin_base::time::{Duration, Instant};
use standin_leases::membership::{Advertisement, Incoming, Membership, Routing};
use standin_leases::message::Message;
use standin_leases::node_list::NodeList;
use standin_leases::timing::Timing;
use standin_leases::{Effect, ForeignMessage, Input, Leases, Member, Mode, Plant, Plants, node_list_file};

use self::admission::Admission;
use self::disk_stalls::WriteWatch;
pub(crate) use self::lease_log::Changes;
use self::lease_log::Logged;
use crate::api::config::Config;
use crate::api::host::Job;
use crate::api::notice::Notice;
use crate::changes::Changed;
use crate::context::{Context, Purpose};
use crate::transport::peers::Peers;

/// What [`Quorum::poll_membership`] has found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MembershipNews {
    Nothing,
    /// It has just found that another node's file keeps the list from following this node's.
    BlockedByOtherFile,
}

/// The parts of a [`Quorum`] that the leader borrows together to assign addresses.
pub(crate) struct PlacementParts<'a> {
    pub(crate) leases: &'a mut Leases,
    pub(crate) membership: &'a Membership,
    /// The queue for the effects of calls to `leases`.
    pub(crate) effects: &'a mut Vec<Effect>,
}

/// What a node needs to join the protocol.
pub(crate) struct Joining<'a> {
    /// This node's own address.
    pub(crate) own: IpAddr,
    /// Its configuration file.
    pub(crate) file: &'a Config,
    /// The node list on its disk.
    pub(crate) stored: Option<NodeList>,
    /// The nodes that `apply --no-start` has marked as a new cluster, which need not wait for each other.
    pub(crate) founders: &'a [IpAddr],
    pub(crate) timing: Timing,
    /// Higher than at any earlier start.
    pub(crate) incarnation: u64,
    /// Deliberate bugs that test the simulator's checkers. Empty in production.
    pub(crate) plants: Plants,
    /// Whether permits are required even with a planted bug. Only the simulator sets it.
    pub(crate) keeps_permits: bool,
}

/// The leases and the membership, with the effects that they have asked for.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Quorum {
    leases: Leases,
    membership: Membership,
    /// This node's number in its list.
    me: Member,
    /// The name of that list.
    list_name: u64,
    /// What the leases and the membership have requested. Always empty between inputs.
    #[cfg_attr(feature = "serde", serde(skip))]
    effects: Vec<Effect>,
    /// Notices a write of the node list that hangs.
    list_write: WriteWatch,
    /// The lease and the leader as of the last [`log_changes`](Self::log_changes).
    logged: Logged,
    /// An address of this node's file that the last heartbeat under another list has named. Only `other_clusters.rs` uses it.
    contested: Option<IpAddr>,
    /// The state of the permits. The methods that use it are in `admission.rs` and its submodules.
    #[cfg_attr(feature = "serde", serde(default))]
    admission: Admission,
}

/// True in production. The simulator switches permits off for most planted bugs, which they would hide.
fn plants_allow_permits(plants: Plants) -> bool {
    let has_no_plants = plants == Plants::default();
    // These two make the leader assign addresses at random, in order to test the permits themselves.
    let tests_permits = plants.has(Plant::RecklessLeader) || plants.has(Plant::LeaseOutlastsPermit);
    has_no_plants || tests_permits
}

impl Quorum {
    /// Joins with the stored list if that names this node, else with the file's nodes. None if neither names it.
    pub(crate) fn new(now: Instant, joining: Joining<'_>) -> Option<Self> {
        let Joining { own, file, stored, founders, timing, incarnation, plants, keeps_permits } = joining;

        let mut membership = Membership::new(own, &file.nodes, stored);
        // These two decide whether a node without a stored list may found a cluster, and whom it must hear first.
        membership.set_new_cluster(file.new_cluster);
        membership.set_founders(founders);
        // Without beacons, a node with a stored pair cannot see that a larger cluster has replaced the pair and is serving.
        if !file.beacons {
            membership.require_contact();
        }

        let mut leases = membership.start_leases(now, timing, incarnation, plants)?;
        // In a pair, an assigned address then waits until `beacons/partner.rs` admits it.
        leases.require_admission();

        if plants_allow_permits(plants) || keeps_permits {
            leases.require_permits();
        }

        let me = membership.list().find(own)?;
        let list_name = membership.list().name();
        Some(Self {
            leases,
            membership,
            me,
            list_name,
            effects: Vec::new(),
            list_write: WriteWatch::default(),
            logged: Logged::default(),
            contested: None,
            admission: Admission::default(),
        })
    }

    /// Passes an input to the leases.
    pub(crate) fn input(&mut self, now: Instant, input: Input) {
        self.leases.handle(now, input, &mut self.effects);
    }

    /// Runs the leases' timers, the end of the lease first.
    pub(crate) fn poll(&mut self, now: Instant) {
        if now >= self.leases.next_deadline() {
            self.input(now, Input::Wake);
        }
    }

    /// Moves the node list towards the `nodes` of the file.
    pub(crate) fn poll_membership(
        &mut self,
        cx: &mut Context<'_>,
        file: &Config,
        peers: &Peers,
    ) -> MembershipNews {
        if !self.membership.is_due(cx.now) {
            return MembershipNews::Nothing;
        }

        self.membership.set_configured(cx.now, &file.nodes);
        // A peer that still runs the commands that follow a release (its demotion) stays in the list. A removed node sends
        // no heartbeats, so nobody would wait for the rest of them.
        self.membership.set_retained(peers.demoting());
        self.membership.set_new_cluster(file.new_cluster);
        if file.beacons {
            // Beacons make the wait unnecessary that `require_contact` may have begun in `new`.
            self.membership.waive_contact();
        }

        self.membership.poll(cx.now, &mut self.leases, &mut self.effects);

        // Log whom a change waits for: nodes that a new cluster has not heard yet, or one whose file has other `nodes`.
        if let Some(nodes) = self.membership.take_missing_founders(cx.now, &self.leases) {
            cx.notice(Notice::FoundingWaits { nodes });
        }
        let Some(node) = self.membership.take_mismatch(cx.now) else { return MembershipNews::Nothing };
        cx.notice(Notice::NodesWait { at: node });
        MembershipNews::BlockedByOtherFile
    }

    /// What this node's heartbeats report to the membership of the others.
    pub(crate) fn advertisement(&self, now: Instant) -> Advertisement {
        let mut advertisement = self.membership.advertisement();
        // This node has a lease but is still in its start-up silence, which the membership cannot know.
        advertisement.silent = self.leases.lease_end().is_some() && !self.leases.is_active(now);
        advertisement
    }

    /// Passes a message to the membership, which decides whether the leases get it too.
    pub(crate) fn pass_to_membership(&mut self, now: Instant, incoming: Incoming<'_>) -> Routing {
        self.membership.receive(now, incoming, &mut self.leases, &mut self.effects)
    }
}

// Nodes that use another list. They share no majority with this node, so it must not serve while they may.
impl Quorum {
    /// Handles a message from a node that uses another list, and returns the reply.
    pub(crate) fn handle_foreign_message(
        &mut self,
        cx: &mut Context<'_>,
        sender: IpAddr,
        foreign: ForeignMessage<'_>,
    ) -> Option<Message> {
        let was_standing_back = self.is_standing_back(cx.now);
        let reply = self.leases.handle_foreign(cx.now, foreign, &mut self.effects);
        if !was_standing_back {
            self.log_wait(cx, sender);
        }
        reply
    }

    /// Leaves all addresses to another node for a moment. The caller repeats this for as long as that node may serve.
    pub(crate) fn stand_back(&mut self, cx: &mut Context<'_>, node: IpAddr) {
        let was_standing_back = self.is_standing_back(cx.now);
        self.leases.stand_back(cx.now, &mut self.effects);
        if !was_standing_back {
            self.log_wait(cx, node);
        }
    }

    /// Logs that this node has begun to leave the addresses to `node`, if it has.
    fn log_wait(&mut self, cx: &mut Context<'_>, node: IpAddr) {
        if self.is_standing_back(cx.now) {
            self.logged.log_wait(cx, node);
        }
    }

    /// Whether this node leaves all addresses to a node that uses another list. The log calls that waiting.
    pub(crate) fn is_standing_back(&self, now: Instant) -> bool {
        self.leases.defers_to_foreign_list(now)
    }

    /// Whether this node has begun to wait for nodes with another list, and has not logged that again.
    pub(crate) const fn has_begun_to_wait(&self) -> bool {
        self.logged.has_wait_to_repeat()
    }

    /// Logs once more that this node waits for nodes with another list, if it still does after `grace`.
    pub(crate) fn repeat_served_elsewhere(&mut self, cx: &mut Context<'_>, grace: Duration) {
        if let Some(node) = self.logged.take_wait_after(cx.now, grace)
            && self.is_standing_back(cx.now)
        {
            cx.notice(Notice::ServedElsewhere { at: node });
        }
    }
}

// The lease and the leader, as last logged.
impl Quorum {
    /// Whether this node has a lease, and has not just found the last one expired. In that case the fence has closed in between.
    pub(crate) fn has_unbroken_lease(&self, now: Instant) -> bool {
        self.leases.lease_end().is_some() && !self.logged.has_lost_lease_at(now)
    }

    /// Logs what has changed about the lease and the leader since the last call.
    pub(crate) fn log_changes(&mut self, cx: &mut Context<'_>) -> Changes {
        self.logged.log_changes(cx, &self.leases, self.membership.list())
    }

    /// The leader as of the last [`log_changes`](Self::log_changes). A node without a lease knows none.
    pub(crate) const fn leader(&self) -> Option<Member> {
        self.logged.leader()
    }
}

// The queue of effects.
impl Quorum {
    #[inline]
    pub(crate) const fn has_effects(&self) -> bool {
        !self.effects.is_empty()
    }

    /// Hands the effects to the caller, which carries them out and then calls [`recycle_effects`](Self::recycle_effects).
    pub(crate) fn take_effects(&mut self) -> Vec<Effect> {
        core::mem::take(&mut self.effects)
    }

    /// Takes back the emptied vector to save an allocation, once all effects have been carried out.
    ///
    /// It also forgets what the grants among those effects had to refuse, so it must not be called before they are sent.
    pub(crate) fn recycle_effects(&mut self, emptied: Vec<Effect>) {
        self.effects = emptied;
        self.forget_refusals();
    }

    /// What the leader needs to assign addresses.
    #[inline]
    pub(crate) const fn for_placement(&mut self) -> PlacementParts<'_> {
        PlacementParts { leases: &mut self.leases, membership: &self.membership, effects: &mut self.effects }
    }
}

// Changing and storing the node list.
impl Quorum {
    /// Takes this node's number and the list's name from the list that the membership now uses.
    pub(crate) fn adopt_list(&mut self, own: IpAddr) -> Changed {
        self.me = self.membership.list().find(own).expect("a node only uses lists that name it");
        self.list_name = self.membership.list().name();
        self.follow_voters();
        Changed::STATUS
    }

    /// Starts to write a node list to disk.
    pub(crate) fn store_list(&mut self, cx: &mut Context<'_>, list: &NodeList) {
        self.list_write.started(cx.now);
        cx.start(Purpose::WriteNodeList(list.name()), Job::WriteNodeList(node_list_file::write(list)));
    }

    /// Handles the result of writing the list with this name.
    pub(crate) fn list_stored(
        &mut self,
        cx: &mut Context<'_>,
        name: u64,
        result: Result<(), FileError>,
    ) -> Changed {
        self.list_write.finished();

        match result {
            Ok(()) => self.membership.stored(cx.now, name, &mut self.leases, &mut self.effects),
            Err(error) => {
                // Only the first of several failures in a row is logged: `store_failed` sets the flag afterwards.
                let has_failed_before = self.membership.advertisement().storage_failed;
                if !has_failed_before {
                    cx.notice(Notice::NodesNotStored { error });
                }
                self.membership.store_failed(cx.now, name, &mut self.leases, &mut self.effects);
            }
        }
        Changed::STATE
    }

    /// Logs a write of the node list that takes too long.
    #[inline]
    pub(crate) fn poll_list_write(&mut self, cx: &mut Context<'_>) {
        self.list_write.poll(cx);
    }

    /// Whether the list has changed since the last call.
    #[inline]
    pub(crate) fn take_list_changed(&mut self) -> bool {
        self.membership.take_changed()
    }

    /// Forces a quorum at the operator's command, who vouches that the missing voters are not serving.
    pub(crate) fn force_list(&mut self, now: Instant, unix_seconds: u64) {
        self.membership.force(now, unix_seconds, &mut self.leases, &mut self.effects);
    }
}

// Shutdown, checks and accessors.
impl Quorum {
    /// Gives up this node's assignment for good, because the daemon is about to exit.
    pub(crate) fn retire(&mut self, now: Instant) {
        self.leases.retire(now, &mut self.effects);
    }

    /// Steps down if this node is the leader, so that the others elect a new one at once.
    pub(crate) fn resign(&mut self) {
        self.leases.resign(&mut self.effects);
    }

    /// Fails with a sentence for the operator unless this node has a lease.
    pub(crate) fn check_has_quorum(&self, peers: &Peers) -> Result<(), String> {
        if self.leases.lease_end().is_some() {
            return Ok(());
        }
        if self.membership.is_removed() {
            return Err("this node has left the cluster".into());
        }

        let (up, all) = peers.counts();
        Err(format!("this node has no quorum: no majority answers it ({up} of {all} nodes are up)"))
    }

    /// Asserts the invariants that hold between inputs.
    pub(crate) fn check(&self) {
        self.leases.check();
        self.membership.check();
        assert!(self.effects.is_empty(), "the leases' effects are carried out within their input");
    }

    #[inline]
    pub(crate) const fn leases(&self) -> &Leases {
        &self.leases
    }

    #[inline]
    pub(crate) const fn mode(&self) -> Mode {
        self.leases.mode()
    }

    #[inline]
    pub(crate) const fn membership(&self) -> &Membership {
        &self.membership
    }

    #[inline]
    pub(crate) const fn leases_mut(&mut self) -> &mut Leases {
        &mut self.leases
    }

    #[inline]
    pub(crate) const fn me(&self) -> Member {
        self.me
    }

    #[inline]
    pub(crate) const fn list_name(&self) -> u64 {
        self.list_name
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::config::Fence;
    use crate::testing::{host, startup};

    impl Quorum {
        pub(crate) fn for_test() -> Self {
            let own = host(1);
            let config = startup().config;
            let plants = startup().plants;
            let timing = config.lease_timing(own, Fence::Packets);
            let joining = Joining {
                own,
                file: &config,
                stored: None,
                founders: &[],
                timing,
                incarnation: 1,
                plants,
                keeps_permits: false,
            };
            Self::new(Instant::START, joining).unwrap()
        }
    }

    #[test]
    fn a_node_without_a_lease_says_how_many_are_up() {
        let refusal = Quorum::for_test().check_has_quorum(&Peers::for_test()).unwrap_err();
        assert!(refusal.contains("1 of 3 nodes are up"), "{refusal}");
    }
}
