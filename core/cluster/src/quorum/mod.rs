//! This node's part in the lease protocol: the leases themselves, the agreed list of nodes, and its storage.
//! `timing` and `fence` choose how long leases last, and what silences the addresses when one ends.
//! `permits` has the voters check each address, and `admission` makes the leases obey that.

mod admission;
pub(crate) mod disk_stalls;
mod fence;
mod grant_limit;
mod other_clusters;
mod permits;
mod stalls;
pub(crate) mod timing;

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::host::FileError;
use standin_base::sorted::SortedSet;
use standin_base::time::{Duration, Instant};
use standin_leases::membership::{Advertisement, Membership};
use standin_leases::message::{Envelope, Message};
use standin_leases::node_list::NodeList;
use standin_leases::timing::Timing;
use standin_leases::{Effect, Input, Leases, Member, Mode, Plant, Plants, node_list_file};

use self::admission::Admission;
use self::disk_stalls::WriteWatch;
use crate::api::config::Config;
use crate::api::host::Job;
use crate::api::notice::Notice;
use crate::changes::Changed;
use crate::context::{Context, Purpose};
use crate::transport::peers::Peers;

/// What a node needs to join the protocol.
pub(crate) struct Joining<'a> {
    pub(crate) own: IpAddr,
    pub(crate) file: &'a Config,
    pub(crate) stored: Option<NodeList>,
    pub(crate) founders: &'a [IpAddr],
    pub(crate) timing: Timing,
    /// Higher than at any earlier start.
    pub(crate) incarnation: u64,
    pub(crate) plants: Plants,
    pub(crate) keeps_permits: bool,
}

/// The leases and the membership, with the effects that they have asked for.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Quorum {
    leases: Leases,
    membership: Membership,
    /// This node's number, and the name of its list, as its messages carry them.
    me: Member,
    list_name: u64,
    /// Always empty between inputs.
    #[cfg_attr(feature = "serde", serde(skip))]
    effects: Vec<Effect>,
    list_write: WriteWatch,
    logged: Logged,
    /// An address of this node's file that the last heartbeat under another list has named.
    contested: Option<IpAddr>,
    #[cfg_attr(feature = "serde", serde(default))]
    admission: Admission,
}

/// The state of the leases as it was last logged.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Logged {
    lease_end: Option<Instant>,
    #[cfg_attr(feature = "serde", serde(default))]
    lease_lost: Option<Instant>,
    leader: Option<Member>,
    leads: bool,
    /// The nodes whose lease has ended, as the leader knows.
    ended: SortedSet<Member>,
    /// The node with another list that this node last began to wait for, and when.
    served_elsewhere: Option<(IpAddr, Instant)>,
}

/// How the leases have changed since they were last logged.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Changes {
    /// When a lease has ended, if one has.
    pub(crate) ended: Option<Instant>,
    /// A new lease has begun.
    pub(crate) acquired: bool,
    /// The lease has begun or ended, or the leader is another.
    pub(crate) any: bool,
}

impl Quorum {
    /// Joins with the stored list if that names this node, else with the file's nodes. None if neither names it.
    pub(crate) fn new(now: Instant, joining: Joining<'_>) -> Option<Self> {
        let Joining { own, file, stored, founders, timing, incarnation, plants, keeps_permits } = joining;
        let mut membership = Membership::new(own, &file.nodes, stored);
        membership.set_new_cluster(file.new_cluster);
        membership.set_founders(founders);
        if !file.beacons {
            membership.require_contact();
        }
        let mut leases = membership.start_leases(now, timing, incarnation, plants)?;
        leases.require_admission();
        // Permits would hide the other planted bugs, which break the rules of the leases.
        let tests_permits = plants.has(Plant::RecklessLeader) || plants.has(Plant::LeaseOutlastsPermit);
        if keeps_permits || plants == Plants::default() || tests_permits {
            leases.require_permits();
        }
        let (me, list_name) = (membership.list().find(own)?, membership.list().name());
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

    pub(crate) fn input(&mut self, now: Instant, input: Input) {
        self.leases.handle(now, input, &mut self.effects);
    }

    /// Runs the leases' timers, the end of the lease first.
    pub(crate) fn poll(&mut self, now: Instant) {
        if now >= self.leases.next_deadline() {
            self.input(now, Input::Wake);
        }
    }

    /// Works towards the `nodes` of the file. Returns whether another node's file has turned out to hold that up.
    pub(crate) fn poll_membership(&mut self, cx: &mut Context<'_>, file: &Config, peers: &Peers) -> bool {
        if self.membership.is_due(cx.now) {
            self.membership.set_configured(cx.now, &file.nodes);
            // A removed node sends no heartbeats, so nobody would wait for the rest of its demotion.
            self.membership.set_retained(peers.demoting());
            self.membership.set_new_cluster(file.new_cluster);
            if file.beacons {
                self.membership.waive_contact();
            }
            self.membership.poll(cx.now, &mut self.leases, &mut self.effects);
            if let Some(nodes) = self.membership.take_missing_founders(cx.now, &self.leases) {
                cx.notice(Notice::FoundingWaits { nodes });
            }
            if let Some(at) = self.membership.take_mismatch(cx.now) {
                cx.notice(Notice::NodesWait { at });
                return true;
            }
        }
        false
    }

    /// What this node's heartbeats say to the others' membership.
    pub(crate) fn advertisement(&self, now: Instant) -> Advertisement {
        let mut says = self.membership.advertisement();
        says.silent = self.leases.lease_end().is_some() && !self.leases.is_active(now);
        says
    }

    /// Passes the membership what concerns it of a message. Returns whether that was all of it.
    pub(crate) fn membership_message(
        &mut self,
        now: Instant,
        from: IpAddr,
        envelope: &Envelope,
        says: Advertisement,
    ) -> bool {
        self.membership.receive(now, (from, envelope), says, &mut self.leases, &mut self.effects)
    }

    /// Handles a message from a node that uses another list, and returns the reply. If both serve an address, the node
    /// whose list does not `prevail` releases it.
    pub(crate) fn foreign_message(
        &mut self,
        cx: &mut Context<'_>,
        (at, member): (IpAddr, Option<Member>),
        message: &Message,
        prevail: bool,
    ) -> Option<Message> {
        let waited = self.leases.defers_to_foreign_list(cx.now);
        let reply = self.leases.handle_foreign(cx.now, (member, message), prevail, &mut self.effects);
        if !waited {
            self.log_wait(cx, at);
        }
        reply
    }

    /// Leaves all addresses to the node `at`, for a moment.
    pub(crate) fn stand_back(&mut self, cx: &mut Context<'_>, at: IpAddr) {
        let waited = self.leases.defers_to_foreign_list(cx.now);
        self.leases.stand_back(cx.now, &mut self.effects);
        if !waited {
            self.log_wait(cx, at);
        }
    }

    fn log_wait(&mut self, cx: &mut Context<'_>, at: IpAddr) {
        if self.leases.defers_to_foreign_list(cx.now) {
            cx.notice(Notice::ServedElsewhere { at });
            self.logged.served_elsewhere = Some((at, cx.now));
        }
    }

    /// Whether this node has begun to wait for nodes with another list, and has not logged that again.
    pub(crate) const fn has_begun_to_wait(&self) -> bool {
        self.logged.served_elsewhere.is_some()
    }

    /// Logs again that this node waits for nodes with another list, if it still does after `grace`.
    pub(crate) fn repeat_served_elsewhere(&mut self, cx: &mut Context<'_>, grace: Duration) {
        if let Some((at, _)) =
            self.logged.served_elsewhere.take_if(|(_, since)| cx.now.since(*since) >= grace)
            && self.leases.defers_to_foreign_list(cx.now)
        {
            cx.notice(Notice::ServedElsewhere { at });
        }
    }

    /// Has a list written.
    fn store(cx: &mut Context<'_>, list: &NodeList) {
        cx.start(Purpose::WriteNodeList(list.name()), Job::WriteNodeList(node_list_file::write(list)));
    }

    /// The write of the list with this name has ended. Of failures in a row the first is logged.
    fn stored(&mut self, cx: &mut Context<'_>, name: u64, result: Result<(), FileError>) {
        let Self { leases, membership, effects, .. } = self;
        let Err(error) = result else { return membership.stored(cx.now, name, leases, effects) };
        if !membership.advertisement().storage_failed {
            cx.notice(Notice::NodesNotStored { error });
        }
        membership.store_failed(cx.now, name, leases, effects);
    }

    /// Whether this node has a lease, and has not just found the last one expired: the fence has closed in between then.
    pub(crate) fn has_unbroken_lease(&self, now: Instant) -> bool {
        self.leases.lease_end().is_some() && self.logged.lease_lost != Some(now)
    }

    /// Logs what has changed about the lease and the leader.
    pub(crate) fn log_changes(&mut self, cx: &mut Context<'_>) -> Changes {
        let (leases, list, logged) = (&self.leases, self.membership.list(), &mut self.logged);
        let address_of = |member| list.get(member).map(|entry| entry.address);
        let end = leases.lease_end();
        let before = core::mem::replace(&mut logged.lease_end, end);
        // One node of a pair gets its next lease in the same input in which the last one ends.
        let lost = before.is_some_and(|before| end.is_none() || end != Some(before) && before <= cx.now);
        let acquired = end.is_some() && (before.is_none() || lost);
        if lost {
            logged.lease_lost = Some(cx.now);
            cx.notice(Notice::LeaseLost);
        }
        if acquired {
            cx.notice(Notice::LeaseAcquired);
        }
        if !core::mem::replace(&mut logged.leads, leases.leads()) && logged.leads {
            cx.notice(Notice::Elected);
        }
        let from = core::mem::replace(&mut logged.leader, end.and(leases.leader()));
        if from != logged.leader {
            let [from_number, to] = [from, logged.leader].map(|member| member.map(|member| member.0));
            cx.notice(Notice::LeaderChanged {
                from: from_number,
                to,
                at: logged.leader.and_then(address_of),
            });
        }
        logged.ended.retain(|member| leases.is_expired(*member));
        // A node that has never been heard has lost nothing.
        for member in leases.others().filter(|other| leases.is_expired(*other) && leases.has_seen(*other)) {
            if let (true, Some(at)) = (logged.ended.insert(member), address_of(member)) {
                cx.notice(Notice::LeaseEnded { node: member.0, at });
            }
        }
        let ended = before.filter(|_| lost).map(|end| end.min(cx.now));
        Changes { ended, acquired, any: lost || acquired || from != logged.leader }
    }

    /// The leader, as far as this node can know: without a lease it cannot.
    pub(crate) const fn leader(&self) -> Option<Member> {
        self.logged.leader
    }

    /// Takes this node's number and the list's name from the list that the membership now uses.
    pub(crate) fn adopt_list(&mut self, own: IpAddr) -> Changed {
        self.me = self.membership.list().find(own).expect("a node only uses lists that name it");
        self.list_name = self.membership.list().name();
        self.follow_voters();
        Changed::STATUS
    }

    #[inline]
    pub(crate) const fn has_effects(&self) -> bool {
        !self.effects.is_empty()
    }

    pub(crate) fn take_effects(&mut self) -> Vec<Effect> {
        core::mem::take(&mut self.effects)
    }

    /// Takes back the emptied vector, to save an allocation.
    pub(crate) fn recycle_effects(&mut self, emptied: Vec<Effect>) {
        self.effects = emptied;
        self.forget_refusals();
    }

    /// What the leader needs to assign addresses.
    #[inline]
    pub(crate) const fn for_placement(&mut self) -> (&mut Leases, &Membership, &mut Vec<Effect>) {
        (&mut self.leases, &self.membership, &mut self.effects)
    }

    pub(crate) fn store_list(&mut self, cx: &mut Context<'_>, list: &NodeList) {
        self.list_write.started(cx.now);
        Self::store(cx, list);
    }

    pub(crate) fn list_stored(
        &mut self,
        cx: &mut Context<'_>,
        name: u64,
        result: Result<(), FileError>,
    ) -> Changed {
        self.list_write.finished();
        self.stored(cx, name, result);
        Changed::STATE
    }

    pub(crate) fn force_list(&mut self, now: Instant, unix_seconds: u64) {
        self.membership.force(now, unix_seconds, &mut self.leases, &mut self.effects);
    }

    pub(crate) fn retire(&mut self, now: Instant) {
        self.leases.retire(now, &mut self.effects);
    }

    pub(crate) fn resign(&mut self) {
        self.leases.resign(&mut self.effects);
    }

    pub(crate) fn check_has_quorum(&self, peers: &Peers) -> Result<(), String> {
        let (up, all) = peers.counts();
        match self.leases.lease_end() {
            Some(_) => Ok(()),
            None if self.membership.is_removed() => Err("this node has left the cluster".into()),
            None => {
                Err(format!("this node has no quorum: no majority answers it ({up} of {all} nodes are up)"))
            }
        }
    }

    pub(crate) fn check(&self) {
        self.leases.check();
        self.membership.check();
        assert!(self.effects.is_empty(), "the leases' effects are carried out within their input");
    }

    #[inline]
    pub(crate) fn poll_list_write(&mut self, cx: &mut Context<'_>) {
        self.list_write.poll(cx);
    }

    /// Whether the list has changed since the last call.
    #[inline]
    pub(crate) fn take_list_changed(&mut self) -> bool {
        self.membership.take_changed()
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

impl Changes {
    pub(crate) const fn changed(self) -> Changed {
        Changed::STATUS.when(self.any)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::config::Fence;
    use crate::testing::{host, startup};

    impl Quorum {
        pub(crate) fn for_test() -> Self {
            let (own, config, plants) = (host(1), startup().config, startup().plants);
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
