//! Public addresses by leases: who serves which is decided by a majority of nodes, ten times a second, not
//! by takeover runs. See [`crate::leases`].

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::net::{IpAddr, SocketAddr};

use super::super::super::context::{Cx, Wake, cx};
use super::super::super::jobs::Purpose;
use super::super::super::notice::{Notice, address_word};
use super::super::super::public_addresses::Entry;
use super::super::super::state::State;
use super::super::super::types::Pnn;
use super::super::shutdown::Leaving;
use super::super::start::Boot;
use super::super::{Ctdb, Daemon, Out};
use super::lease_notices::Seen;
use super::lease_paths::LeasePaths;
use super::one_leader::has_arrived;
use super::placement::member;
use super::which_rules::Rules;
use crate::host::Job;
use crate::leases::membership::Membership;
use crate::leases::message::{Addresses, Lists, Message, Report, Said, Term, VERSION};
use crate::leases::node_list::NodeList;
use crate::leases::timing::{LONGEST, OTHER_RULES_WAIT, Timing};
use crate::leases::{Config, Effect, Input, Leases, Member};
use crate::time::{Duration, Instant};

/// This node's part in the leases.
#[derive(Clone, Debug)]
pub(in super::super) struct Quorum {
    pub(super) leases: Leases,
    /// Which nodes belong to the cluster, where no nodes file of ctdbd's says so.
    pub(super) membership: Option<Membership>,
    /// Names the list of voters: what comes by another list does not count.
    pub(super) voters: u64,
    /// The same to nodes that know version 1 only.
    voters_1: u64,
    /// [`Leases::offers_changed`], [`Placement::changes`] and how many nodes were settled when addresses were last
    /// distributed; none while another leads.
    ///
    /// [`Placement::changes`]: super::placement::Placement::changes
    pub(super) distributed: Option<(u64, u64, usize)>,
    /// What was offered, by all that it depends on.
    offered: Option<[u64; 6]>,
    pub(in super::super) paths: LeasePaths,
    /// How many nodes the nodes file has.
    count: u32,
    /// They get or lose their vote one after the other.
    in_steps: bool,
    /// A list of nodes is being written, and this one is to be written next: two at once could end in either order.
    pub(super) keeping: Option<Option<Box<NodeList>>>,
    /// When this node last looked what follows from its leases.
    tended: Instant,
}

/// So often it does at least.
const TENDED_EVERY: Duration = Duration::from_millis(200);

/// Room for a heartbeat with short lists.
const USUAL_BYTES: usize = 320;

impl Quorum {
    /// Goes one step towards the nodes file, and says what is worth knowing of it: an even number of nodes, and
    /// several changes at once.
    fn follow(&mut self, now: Instant, out: Out<'_>, state: &State, wanted: &BTreeSet<Member>) {
        let count = wanted.len() as u32;
        if core::mem::replace(&mut self.count, count) != count && count > 3 && count.is_multiple_of(2) {
            out.notice(Notice::VotersEven { nodes: count });
        }
        let known: BTreeSet<Member> = self.leases.voters().iter().copied().collect();
        let changes = wanted.symmetric_difference(&known).count() as u32;
        if changes > 1 && self.leases.lease_end().is_some() && !core::mem::replace(&mut self.in_steps, true) {
            out.notice(Notice::VotersInSteps { changes });
        }
        if self.leases.follow(now, wanted) {
            self.name(state);
            self.in_steps &= !self.leases.voters().iter().eq(wanted);
        }
    }

    /// The list of voters is another one.
    pub(super) fn name(&mut self, state: &State) {
        self.voters_1 = name_of(state, self.leases.voters());
        self.voters = self.membership.as_ref().map_or(self.voters_1, |membership| membership.list().name());
    }

    /// What this node says, as it travels to nodes that know version 2.
    pub(in super::super) fn datagram(&self, me: Pnn, message: &Message) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(USUAL_BYTES);
        message.encode(member(me), self.voters, &mut bytes);
        bytes
    }

    /// The same to those that may not.
    pub(in super::super) fn old_datagram(&self, me: Pnn, message: &Message) -> Vec<u8> {
        let mut old = Vec::with_capacity(USUAL_BYTES);
        if let Message::Heartbeat { number, asks, term, report, shuns } = message
            && report.lists.is_none()
        {
            let report = Report { lists: Some(self.leases.lists()), ..report.clone() };
            let whole =
                Message::Heartbeat { number: *number, asks: *asks, term: *term, report, shuns: *shuns };
            whole.encode_version_1(member(me), self.voters_1, &mut old);
        } else {
            message.encode_version_1(member(me), self.voters_1, &mut old);
        }
        old
    }

    pub(in super::super) fn voter_count(&self) -> usize {
        self.leases.voters().len()
    }

    /// What a node has and could have, as it said last.
    pub(in super::super) fn lists_of(&self, pnn: Pnn, own: Pnn) -> Option<Arc<Lists>> {
        if pnn == own { Some(self.leases.lists()) } else { self.leases.report_of(member(pnn))?.lists.clone() }
    }

    /// For how long another node has said nothing.
    pub(in super::super) fn silence(&self, now: Instant, pnn: Pnn) -> Option<Duration> {
        self.leases.silence(now, member(pnn))
    }

    /// After so long without a heartbeat others no longer wait for a node.
    pub(in super::super) fn patience(&self) -> Duration {
        self.leases.patience()
    }
}

impl Ctdb {
    /// Where the heartbeats of other nodes come in: beside the port for packets.
    pub(in super::super) fn heartbeats_at(&self) -> Option<SocketAddr> {
        if self.quorum.is_none() && !self.is_of_two() {
            return None;
        }
        let own = self.daemon.state.address(self.daemon.state.own())?;
        Some(SocketAddr::new(own, self.daemon.config.port))
    }

    /// Leases last so from now on.
    pub(in super::super) fn set_lease_timing(&mut self, now: Instant, timing: Timing) {
        if self.daemon.rules.timing().is_some_and(|known| known != timing) {
            self.daemon.rules.set_timing(timing);
            if let Some(quorum) = &mut self.quorum {
                quorum.leases.set_timing(now, timing);
            }
        }
    }

    /// Until when this node may have public addresses on by its lease; for ever while CTDB's rules hold instead.
    #[must_use]
    pub fn lease_end(&self) -> Option<Instant> {
        if !self.daemon.rules.are_leases() {
            return self.daemon.rules.timing().map(|_| Instant::NEVER);
        }
        self.quorum.as_ref()?.leases.lease_end()
    }

    /// Whether this node's file has too few for a majority, and it goes by CTDB's rules for that.
    fn is_of_two(&self) -> bool {
        let two = |quorum: &Quorum| quorum.leases.voters().len() < 3;
        !self.daemon.rules.are_leases() && self.daemon.knows_leases() && self.quorum.as_ref().is_none_or(two)
    }

    /// # Panics
    /// If what is noted of the leases is not what they say.
    pub(in super::super) fn check_leased(&self) {
        if let (Some(lease), Some(quorum)) = (self.daemon.rules.lease(), &self.quorum) {
            let same = lease.serves.iter().copied().eq(quorum.leases.serving());
            assert!(same, "each address that the leases want here is noted, and no other");
        }
    }

    /// Which rules hold now; what this node has on stays on when they change. True for CTDB's.
    fn choose_rules(&mut self, now: Instant, out: Out<'_>) -> bool {
        let Some(quorum) = &mut self.quorum else { return true };
        let daemon = &mut self.daemon;
        if daemon.config.leases_only() {
            return false;
        }
        let was = !daemon.rules.are_leases();
        let leased = quorum.leases.lease_end().is_some_and(|end| now < end);
        let calm = was
            && quorum.leases.hears_majority(now)
            && !self.recovery.is_moving_addresses()
            && daemon.timers.at(Wake::TakeoverRunsOn).is_none()
            && !daemon.addresses.iter().any(Entry::is_changing);
        let by_ctdb = daemon.goes_by_ctdb(now, out, quorum.leases.voters(), leased, calm);
        if was || by_ctdb {
            let here = |entry: &&Entry| entry.is_held() || daemon.kernel.holds(entry.address());
            let has = daemon.addresses.iter().filter(here).map(Entry::address).collect();
            quorum.leases.set_other_rules(now, by_ctdb, has);
            if was && !by_ctdb {
                daemon.rules.set_all_leased(quorum.leases.serving());
                // What is here and is not to be has to go.
                daemon.addresses.iter().for_each(|entry| daemon.on_this_host.look_at(entry.address()));
            }
        }
        by_ctdb
    }

    /// What a node says of leases, by whichever way.
    pub(super) fn leases_heard(
        &mut self,
        now: Instant,
        out: Out<'_>,
        from: Option<Pnn>,
        peer: SocketAddr,
        said: Said,
    ) {
        if self.quorum.is_none() {
            return self.leases_heard_by_two(now, out, peer, &said.message);
        }
        if let Some(from) = from {
            self.daemon.heartbeat_heard(from);
        }
        let Some(quorum) = &self.quorum else { return };
        let voters = if said.version == VERSION { quorum.voters } else { quorum.voters_1 };
        let equal = (from.map(member), voters) == (Some(said.from), said.voters);
        let Some(from) = from.filter(|_| equal) else {
            if self.is_of_two() {
                return self.leases_heard_by_two(now, out, peer, &said.message);
            }
            return self.leases_heard_by_other_list(now, out, from, peer, (said.voters, &said.message));
        };
        let is_old = self.daemon.config.leases_version_1 && said.version == VERSION;
        if is_old || !self.quorum.as_mut().is_some_and(|quorum| quorum.paths.takes(from, &said)) {
            return;
        }
        let says = matches!(said.message, Message::Heartbeat { .. });
        self.lease_input(now, out, Input::Heard(said.from, said.message));
        // What it has is what the tools are told.
        let report = self.quorum.as_ref().and_then(|quorum| quorum.leases.report_of(said.from));
        if let Some(report) = report.filter(|_| says) {
            self.daemon.note_report(now, out, from, report);
        }
    }

    /// Nodes with a longer nodes file wait while two serve by CTDB's rules.
    fn leases_heard_by_two(&mut self, now: Instant, out: Out<'_>, peer: SocketAddr, message: &Message) {
        let Message::Heartbeat { report, asks, .. } = message else { return };
        let lists = report.lists();
        let known = |address: &IpAddr| self.daemon.addresses.get(*address).is_some();
        let is_ours = |all: &Addresses| all.is_empty() || all.iter().any(known);
        if !self.is_of_two() || *asks >= OTHER_RULES_WAIT || !is_ours(&lists.holds) || !is_ours(&lists.offers)
        {
            return;
        }
        self.yield_to_leases(now, out, peer.ip(), message);
        let Daemon { addresses, state, .. } = &self.daemon;
        let takes = addresses.could_serve(self.daemon.offers()).next().is_some();
        if addresses.iter().any(|entry| entry.is_held() || takes && entry.holder().is_some()) {
            let mut bytes = Vec::new();
            let said = Message::ServedElsewhere { by_sender: true };
            said.encode_version_1(member(state.own()), 0, &mut bytes);
            out.send_datagram(peer, bytes);
        }
    }

    /// This node goes by CTDB's rules, and nodes with another nodes file by leases: what those serve it gives up.
    fn yield_to_leases(&mut self, now: Instant, out: Out<'_>, at: IpAddr, message: &Message) {
        let Message::Heartbeat { report, asks, .. } = message else { return };
        let entry = |address: &IpAddr| self.daemon.addresses.get(*address);
        if *asks >= OTHER_RULES_WAIT || !report.lists().holds.iter().any(|address| entry(address).is_some()) {
            return;
        }
        let held = |address: &&IpAddr| {
            entry(address).is_some_and(Entry::is_held) && !self.daemon.addresses.is_releasing(**address)
        };
        let held: Vec<IpAddr> = report.lists().holds.iter().filter(held).copied().collect();
        if self.daemon.timers.at(Wake::ServedByLeases).is_none() {
            out.notice(Notice::ServedByLeases { at });
        }
        self.daemon.timers.set(Wake::ServedByLeases, now + (*asks).max(LONGEST));
        for address in held {
            self.take_off_by_ctdbs_rules(now, out, address);
        }
    }

    /// The same of who has another nodes file, and may be in none of ours.
    fn leases_heard_by_other_list(
        &mut self,
        now: Instant,
        out: Out<'_>,
        from: Option<Pnn>,
        peer: SocketAddr,
        (voters, message): (u64, &Message),
    ) {
        let Some(quorum) = &mut self.quorum else { return };
        let addresses = &self.daemon.addresses;
        if let Message::Heartbeat { report, .. } = message
            && !report.lists().holds.is_empty()
            && addresses.iter().next().is_some()
            && !report.lists().holds.iter().any(|address| addresses.get(*address).is_some())
        {
            // A cluster of its own, with an old line in its nodes file.
            return;
        }
        if !self.daemon.rules.are_leases() {
            return self.yield_to_leases(now, out, peer.ip(), message);
        }
        let waited = quorum.leases.waits_for_other_list(now);
        let (mut effects, first) = (Vec::new(), quorum.voters > voters);
        let said = (from.map(member), message);
        let before = Seen::of(&quorum.leases);
        let answer = quorum.leases.heard_by_other_list(now, said, first, &mut effects);
        Seen::of(&quorum.leases).tell_since(&before, out);
        if !waited && quorum.leases.waits_for_other_list(now) {
            out.notice(Notice::ServedElsewhere { at: peer.ip() });
        }
        match (answer, from) {
            (Some(answer), Some(from)) => self.send_leases(now, out, &answer, |pnn| pnn == from),
            (Some(answer), None) => {
                let me = self.daemon.state.own();
                out.send_datagram(peer, quorum.datagram(me, &answer));
                out.send_datagram(peer, quorum.old_datagram(me, &answer));
            }
            (None, _) => {}
        }
        self.lease_effects(now, out, effects);
    }

    /// What follows for the leases from any input. Bytes and datagrams change nothing that could not wait for
    /// the next heartbeat: `looks` is false for them.
    pub(in super::super) fn tend_leases(&mut self, now: Instant, out: Out<'_>, looks: bool) {
        let Some(timing) = self.daemon.rules.timing() else { return };
        let off = self.daemon.config.failover_disabled;
        if off || self.daemon.over || self.daemon.boot != Boot::Done || self.daemon.state.me.is_none() {
            return;
        }
        // Of two, either would lose all with the other; one has no others to ask. A later nodes file may have more.
        let voters = self.daemon.state.all().filter(|pnn| self.has_vote(*pnn)).count() as u32;
        let pairs = self.daemon.config.leases_only();
        if self.quorum.is_none() && voters < 3 && !pairs {
            if self.daemon.rules.are_leases() {
                self.daemon.rules = Rules::TakeoverRuns { leases: Some(timing) };
                out.notice(Notice::NoMajorityPossible { nodes: voters });
            }
            return;
        }
        let waits = self.daemon.timers.at(Wake::Lease).is_some_and(|at| now < at);
        let moves = |quorum: &Quorum| quorum.leases.is_leaving();
        let moves = self.daemon.leaving.is_some()
            || self.daemon.on_this_host.has_news()
            || self.quorum.as_ref().is_some_and(moves);
        // Heartbeats that follow those of others put off the timer each time. In CTDB's place its recovery daemon looks.
        let late = |quorum: &Quorum| pairs && now.since(quorum.tended) >= TENDED_EVERY;
        if waits && !looks && !moves && !self.quorum.as_ref().is_some_and(late) {
            return;
        }
        let all = || self.daemon.state.all().filter(|pnn| self.has_vote(*pnn)).map(member);
        let known =
            |quorum: &Quorum| quorum.membership.is_some() || quorum.leases.voters().iter().copied().eq(all());
        let voters: Option<BTreeSet<Member>> =
            (!self.quorum.as_ref().is_some_and(known)).then(|| all().collect());
        if let (None, Some(cluster)) = (&self.quorum, &self.daemon.config.cluster) {
            self.daemon.placement.prefer(cluster.placement.clone());
        }
        let quorum = self.quorum.get_or_insert_with(|| {
            let me = self.daemon.state.own();
            let life = self.daemon.state.time_of_day.saturating_add_unsigned(now.0).unsigned_abs();
            let own = self.daemon.state.address(me);
            let (cluster, kept) = (&self.daemon.config.cluster, self.daemon.kept_list.take());
            let file = cluster.as_ref().map(|cluster| &cluster.nodes);
            let membership = own.zip(file).map(|(own, file)| Membership::new(own, file, kept));
            let voters = match &membership {
                // A node that is to come has no vote yet.
                Some(membership) => membership.list().voters().collect(),
                None => voters.clone().unwrap_or_default(),
            };
            let config = Config {
                me: member(me),
                voters,
                timing,
                life,
                pairs,
                plants: self.daemon.config.lease_plants,
            };
            let mut leases = Leases::new(config, now);
            leases.begin_after(membership.as_ref().map_or_else(Term::default, |it| it.list().made.term));
            // What a former run left here goes before this node says that it has nothing.
            let held = |address: &IpAddr| self.daemon.kernel.holds(*address);
            let left: Vec<IpAddr> = self.daemon.addresses.iter().map(Entry::address).filter(held).collect();
            leases.take_off_first(&left);
            left.into_iter().for_each(|address| self.daemon.on_this_host.look_at(address));
            let mut quorum = Quorum {
                leases,
                membership,
                voters: 0,
                voters_1: 0,
                distributed: None,
                offered: None,
                paths: LeasePaths::default(),
                count: 0,
                in_steps: false,
                keeping: None,
                tended: now,
            };
            quorum.name(&self.daemon.state);
            quorum
        });
        if let Some(wanted) = voters.as_ref().filter(|_| quorum.membership.is_none()) {
            quorum.follow(now, out, &self.daemon.state, wanted);
        }
        quorum.tended = now;
        self.offer(now);
        if self.choose_rules(now, out) {
            self.daemon.on_this_host.look_at_none();
            // Tools that wait for a move by lease get their answer.
            self.daemon.end_late_moves(now, out);
            self.lease_input(now, out, Input::Wake);
            return self.look_for_silent(now, out);
        }
        self.daemon.end_late_moves(now, out);
        self.daemon.end_refusals(now);
        if let Some(Quorum { leases, .. }) = self.quorum.as_ref().filter(|_| !self.daemon.placement.started)
            && leases.lease_end().is_some()
        {
            self.daemon.note_start(now, leases.all_say(now, has_arrived));
        }
        self.lease_input(now, out, Input::Wake);
        self.attend_addresses(now, out);
        self.daemon.answer_once_empty(out);
        self.hand_over_leases(now, out);
        self.look_for_silent(now, out);
        self.lead_by_lease_alone(now, out);
    }

    /// Tells the leases what this node could serve, if that may have changed.
    fn offer(&mut self, now: Instant) {
        let (Some(quorum), daemon) = (&mut self.quorum, &mut self.daemon) else { return };
        let now_offered = [
            daemon.addresses.offers_changed(),
            daemon.addresses.link_changes(),
            daemon.on_this_host.changes(),
            daemon.placement.changes(),
            u64::from(daemon.offers()),
            u64::from(daemon.offers_last()),
        ];
        let before = quorum.offered.replace(now_offered);
        if before != Some(now_offered) {
            if before.is_none_or(|before| before[1] != now_offered[1])
                && let Some(lease) = daemon.rules.lease()
            {
                // They leave an interface without a link, if they can be on another.
                lease.serves.iter().for_each(|address| daemon.on_this_host.look_at(*address));
            }
            let could = daemon.could_serve();
            daemon.placement.want_only(&could.wants);
            quorum.leases.expect_addresses(daemon.placement.addresses_in_file());
            quorum.leases.offer(now, &could);
        }
        quorum.leases.set_word(now, daemon.own_word());
    }

    /// Brings each address that has changed to what the leases want.
    fn attend_addresses(&mut self, now: Instant, out: Out<'_>) {
        while let Some(address) = self.daemon.on_this_host.next() {
            let heard = self.daemon.attend(now, out, address);
            let Some(quorum) = &self.quorum else { return };
            if let Some(input) = heard.filter(|input| quorum.leases.wants_to_hear(input)) {
                self.lease_input(now, out, input);
            }
        }
    }

    fn has_vote(&self, pnn: Pnn) -> bool {
        self.daemon.state.node(pnn).is_some_and(|node| node.address.is_some())
    }

    fn lease_input(&mut self, now: Instant, out: Out<'_>, input: Input) {
        let Some(quorum) = &mut self.quorum else { return };
        let mut effects = Vec::new();
        let by_ctdb = !self.daemon.rules.are_leases();
        let before = Seen::of(&quorum.leases);
        quorum.leases.handle(now, input, &mut effects);
        if !by_ctdb {
            Seen::of(&quorum.leases).tell_since(&before, out);
        }
        if quorum.leases.leads() {
            self.distribute(now, &mut effects);
        } else {
            quorum.distributed = None;
            self.daemon.placement.forget_moves_of_others();
        }
        if let (Rules::Leases(lease), Some(Quorum { leases, .. })) = (&mut self.daemon.rules, &self.quorum) {
            lease.is_held = leases.lease_end().is_some();
            lease.leader = leases.leader().map(|leader| Pnn(leader.0));
        }
        self.lease_effects(now, out, effects);
        if let Some(quorum) = &self.quorum {
            let next = quorum.leases.next_deadline();
            let next = self.daemon.on_this_host.next_deadline().map_or(next, |refused| next.min(refused));
            // Never due again at once.
            self.daemon.timers.set(Wake::Lease, next.max(now + Duration::from_millis(1)));
        }
    }

    pub(super) fn lease_effects(&mut self, now: Instant, out: Out<'_>, effects: Vec<Effect>) {
        for effect in effects {
            match effect {
                Effect::Send(to, message) => self.send_leases(now, out, &message, |pnn| member(pnn) == to),
                Effect::SendAll(message) => self.send_leases(now, out, &message, |_| true),
                Effect::PutOn(address) | Effect::TakeOff(address) => {
                    self.daemon.rules.set_leased(address, matches!(effect, Effect::PutOn(_)));
                    self.daemon.on_this_host.look_at(address);
                }
                Effect::HoldUntil(_) => {}
                // Only the membership wants these.
                Effect::Tell(..) | Effect::Keep(_) => {}
            }
        }
    }

    /// Others serve an address by leases, and this node goes by CTDB's rules.
    fn take_off_by_ctdbs_rules(&mut self, now: Instant, out: Out<'_>, address: IpAddr) {
        while let Some((event, after, ended)) =
            self.daemon.events.cancel_take(&mut cx!(self.daemon, now, out), address)
        {
            self.daemon.event_ended(now, out, event, after, ended);
        }
        // From the interface first: scripts may take their time.
        for place in self.daemon.kernel.places_of(address) {
            self.daemon.jobs.start(out, Purpose::Fence, Job::DropAddress(place));
        }
        let _ = self.daemon.give_up(now, out, None, address, None);
    }

    /// The leader gives addresses out, if what the nodes could serve has changed.
    fn distribute(&mut self, now: Instant, effects: &mut Vec<Effect>) {
        let (Some(quorum), daemon) = (&mut self.quorum, &mut self.daemon) else { return };
        let state = (quorum.leases.offers_changed(), daemon.placement.changes(), daemon.settled(now));
        if !quorum.leases.all_by_lease(now) || quorum.distributed.replace(state) == Some(state) {
            return;
        }
        let mut reports = quorum.leases.reports(now);
        let list = quorum.membership.as_ref().map(Membership::list);
        let leaves = |member| list.and_then(|list| list.get(member)).is_some_and(|entry| !entry.stays);
        let leaving = reports.iter_mut().filter(|(member, _)| leaves(*member));
        leaving.for_each(|(_, report)| report.offer_as_last_resort(|_, _| true));
        quorum.leases.assign(now, daemon.lease_goal(now, reports), effects);
    }

    /// A node that is told to stop has given its addresses away once others have all there are: no takeover run says
    /// so. If it leads, another does from now on.
    fn hand_over_leases(&mut self, now: Instant, out: Out<'_>) {
        let me = self.daemon.state.own();
        let elsewhere = |entry: &Entry| entry.holder().is_some_and(|holder| holder != me);
        if self.daemon.leaving != Some(Leaving::Moving) || !self.daemon.addresses.iter().all(elsewhere) {
            return;
        }
        self.daemon.run_seen();
        let Some(quorum) = &mut self.quorum else { return };
        let mut effects = Vec::new();
        quorum.leases.resign(&mut effects);
        self.lease_effects(now, out, effects);
    }
}

/// A number that stands for a list of voters and their addresses: two files may give one number to two nodes.
fn name_of(state: &State, voters: &[Member]) -> u64 {
    let add = |sum: u64, word: u64| sum.wrapping_mul(1_000_003).wrapping_add(word);
    voters.iter().fold(voters.len() as u64, |sum, voter| {
        let address = state.address(Pnn(voter.0));
        add(add(sum, voter.0.into()), address.map_or(0, address_word))
    })
}
