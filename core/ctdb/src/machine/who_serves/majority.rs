//! Public addresses by leases: who serves which is decided by a majority of nodes, ten times a second, not
//! by takeover runs. See [`standin_leases`].

use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::net::{IpAddr, SocketAddr};

use standin_base::host::Job;
use standin_base::machine::Datagram;
use standin_base::time::{Duration, Instant};
use standin_leases::message::{Addresses, Envelope, Lists, Message, ObsoleteHeartbeat};
use standin_leases::timing::{EXTERNAL_GRANT, LONGEST, Timing};
use standin_leases::{Config, Effect, ForeignMessage, Input, Leases, Member};

use super::super::super::context::{Cx, Wake, cx};
use super::super::super::jobs::Purpose;
use super::super::super::notice::{Notice, address_word};
use super::super::super::public_addresses::Entry;
use super::super::super::state::State;
use super::super::super::types::Pnn;
use super::super::between_daemons::{Access, via};
use super::super::shutdown::Leaving;
use super::super::start::Boot;
use super::super::{Ctdb, Daemon, Out};
use super::lease_notices::Seen;
use super::lease_paths::LeasePaths;
use super::placement::member;
use super::releases::{PeerReleases, Releasing};
use super::reports::has_arrived;
use super::which_rules::Rules;

/// This node's part in the leases.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(in super::super) struct Quorum {
    pub(super) leases: Leases,
    /// Names the list of voters: what comes by another list does not count.
    pub(super) voters: u64,
    /// [`Leases::offers_changed`], [`Placement::changes`] and how many nodes were settled when addresses were last
    /// distributed; none while another leads.
    ///
    /// [`Placement::changes`]: super::placement::Placement::changes
    pub(super) distributed: Option<(u64, u64, usize)>,
    /// What was offered, by all that it depends on.
    offered: Option<[u64; 5]>,
    pub(in super::super) paths: LeasePaths,
    #[cfg_attr(feature = "serde", serde(default))]
    releases: PeerReleases,
    /// How many nodes the nodes file has.
    count: u32,
    /// Nodes get or lose their vote one after the other.
    in_steps: bool,
}

impl Quorum {
    /// This node begins to take part.
    fn new(daemon: &mut Daemon, now: Instant, timing: Timing) -> Self {
        let (me, voters) = (member(daemon.state.own()), voters_of(&daemon.state).collect());
        let life = daemon.state.time_of_day.saturating_add_unsigned(now.0).unsigned_abs();
        let plants = daemon.config.lease_plants;
        let mut leases =
            Leases::new(Config { me, voters, timing, incarnation: life, two_node_rule: false, plants }, now);
        // What a former run left here goes before this node says that it has nothing.
        let held = |address: &IpAddr| daemon.kernel.holds(*address);
        let left: Vec<IpAddr> = daemon.addresses.iter().map(Entry::address).filter(held).collect();
        leases.release_leftovers(&left);
        left.into_iter().for_each(|address| daemon.reconciler.mark(address));
        let mut quorum = Self {
            leases,
            voters: 0,
            distributed: None,
            offered: None,
            paths: LeasePaths::default(),
            releases: PeerReleases::default(),
            count: 0,
            in_steps: false,
        };
        quorum.name(&daemon.state);
        quorum
    }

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
        if self.leases.step_voters(now, wanted) {
            self.name(state);
            self.in_steps &= !self.leases.voters().iter().eq(wanted);
        }
    }

    /// Whether the present voters stay, because too few nodes of the new file run to renew this node's lease. Operators
    /// reload the file first, and start the new nodes afterwards.
    ///
    /// That is safe only if each of their majorities overlaps each majority of the new file, which other nodes may use.
    fn awaits_new_voters(&self, daemon: &Daemon) -> bool {
        if !daemon.rules.are_leases() || self.leases.lease_end().is_none() {
            return false;
        }

        let wanted: BTreeSet<Member> = voters_of(&daemon.state).collect();
        let majority = wanted.len() / 2 + 1;
        let connected = wanted.iter().filter(|voter| daemon.state.is_connected(Pnn(voter.0))).count();
        let all_stay = self.leases.voters().iter().all(|voter| wanted.contains(voter));
        connected < majority && all_stay && self.leases.quorum() + majority > wanted.len()
    }

    /// The list of voters is another one.
    fn name(&mut self, state: &State) {
        self.voters = name_of(state, self.leases.voters());
    }

    /// What a node has and could have, as it said last.
    pub(in super::super) fn lists_of(&self, pnn: Pnn, own: Pnn) -> Option<Arc<Lists>> {
        if pnn == own { Some(self.leases.lists()) } else { self.leases.report_of(member(pnn))?.lists.clone() }
    }

    /// For how long another node has said nothing.
    pub(in super::super) fn silence(&self, now: Instant, pnn: Pnn) -> Option<Duration> {
        self.leases.time_since_contact(now, member(pnn))
    }

    /// After so long without a heartbeat others no longer wait for a node.
    pub(in super::super) fn patience(&self) -> Duration {
        self.leases.peer_timeout()
    }
}

impl Ctdb {
    /// A lease message has arrived by UDP.
    pub(in super::super) fn lease_datagram(&mut self, now: Instant, out: Out<'_>, datagram: &Datagram) {
        let Ok(envelope) = Message::decode(&datagram.bytes) else {
            return self.undecodable_datagram(now, out, datagram);
        };
        let from = self.daemon.state.find(datagram.peer.ip());
        if let (Some(quorum), Some(from)) = (&mut self.quorum, from) {
            quorum.paths.heard(from);
        }
        self.leases_heard(now, out, from, datagram.peer, envelope, Releasing::decode(&datagram.bytes));
    }

    /// Reports a node that sends only obsolete heartbeats, and waits while it serves under another nodes file.
    #[cold]
    fn undecodable_datagram(&mut self, now: Instant, out: Out<'_>, datagram: &Datagram) {
        let Some(heartbeat) = ObsoleteHeartbeat::recognise(&datagram.bytes) else { return };
        let Some(from) = self.daemon.state.find(datagram.peer.ip()) else { return };
        let Some(quorum) = &mut self.quorum else { return };

        if quorum.paths.count_obsolete(from) {
            out.notice(Notice::ObsoleteVersion { at: datagram.peer.ip() });
        }
        if heartbeat.serves && heartbeat.voters != quorum.voters && quorum.paths.seems_obsolete(from) {
            let message = Message::ServedElsewhere { by_sender: true };
            let warning = Envelope { from: member(from), voters: heartbeat.voters, message };
            quorum.heard_by_other_list(via!(self, now, out), Some(from), datagram.peer, &warning);
        }
    }

    /// A lease message has arrived by TCP, after a byte that says whether its sender misses this node's datagrams.
    pub(in super::super) fn lease_message(&mut self, now: Instant, out: Out<'_>, from: Pnn, data: &[u8]) {
        let (Some(peer), [misses, datagram @ ..]) = (self.daemon.lease_peer(from), data) else { return };
        let Ok(envelope) = Message::decode(datagram) else { return };
        if let Some(quorum) = &mut self.quorum {
            quorum.paths.told(now, from, *misses != 0);
        }
        self.leases_heard(now, out, Some(from), peer, envelope, Releasing::decode(datagram));
    }

    /// Where the heartbeats of other nodes come in: beside the port for packets.
    pub(in super::super) fn heartbeats_at(&self) -> Option<SocketAddr> {
        if self.quorum.is_none() && !self.is_of_two() {
            return None;
        }
        let own = self.daemon.state.address(self.daemon.state.own())?;
        Some(SocketAddr::new(own, self.daemon.config.port))
    }

    /// The kernel has dropped an announcement. If that goes on, the address is left to other nodes.
    pub(in super::super) fn announcement_dropped(&mut self, now: Instant, out: Out<'_>, address: IpAddr) {
        let (daemon, quorum) = (&mut self.daemon, self.quorum.as_ref());
        if daemon.rules.are_leases()
            && quorum.is_some_and(|quorum| quorum.leases.serves(address))
            && daemon.reconciler.dropped.record(now, address)
            && daemon.reconciler.dropped.withheld().len() == 1
        {
            // The others may be affected too.
            daemon.addresses.announce_all_held(&mut cx!(daemon, now, out), |one| daemon.kernel.holds(one));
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
        let could_use_leases = self.daemon.knows_leases() && !self.daemon.config.exceeds_leases;
        !self.daemon.rules.are_leases() && could_use_leases && self.quorum.as_ref().is_none_or(two)
    }

    /// # Panics
    /// If what is noted of the leases is not what they say.
    pub(in super::super) fn check_leased(&self) {
        if let Some(quorum) = &self.quorum {
            quorum.leases.check();
        }
        if let (Some(lease), Some(quorum)) = (self.daemon.rules.lease(), &self.quorum) {
            let same = lease.serves.iter().copied().eq(quorum.leases.serving());
            assert!(same, "each address that the leases want here is noted, and no other");
        }
    }

    /// What a node says of leases, by whichever way.
    pub(super) fn leases_heard(
        &mut self,
        now: Instant,
        out: Out<'_>,
        from: Option<Pnn>,
        peer: SocketAddr,
        said: Envelope,
        releasing: Releasing,
    ) {
        if let (Some(from), Some(quorum)) = (from, &mut self.quorum) {
            quorum.paths.decoded(from);
            self.daemon.heartbeat_heard(from);
        }
        match (self.is_of_two(), &mut self.quorum, from) {
            (_, Some(quorum), Some(from)) if quorum.counts(from, &said) => {
                quorum.heard(via!(self, now, out), from, said, releasing);
            }
            (true, ..) => self.daemon.leases_heard_by_two(now, out, peer, &said.message),
            (false, Some(quorum), _) => quorum.heard_by_other_list(via!(self, now, out), from, peer, &said),
            (false, None, _) => {}
        }
    }

    /// What follows for the leases from any input. Bytes and datagrams change nothing that could not wait for
    /// the next heartbeat: `looks` is false for them.
    pub(in super::super) fn tend_leases(&mut self, now: Instant, out: Out<'_>, looks: bool) {
        if self.daemon.over || self.daemon.boot != Boot::Done || self.daemon.state.me.is_none() {
            return;
        }
        if self.daemon.knows_leases() && !self.fit_leases(now, out) {
            return self.daemon.end_waits_of_leases(now, out, &PeerReleases::default());
        }

        let daemon = &mut self.daemon;
        let Some(timing) = daemon.rules.timing() else { return };
        // Of two, either would lose all with the other; one has no others to ask. A later nodes file may have more.
        let is_new = self.quorum.is_none();
        if is_new && let nodes @ ..3 = voters_of(&daemon.state).count() as u32 {
            if daemon.rules.are_leases() {
                daemon.rules = Rules::TakeoverRuns { leases: Some(timing) };
                out.notice(Notice::NoMajorityPossible { nodes });
            }
            return;
        }
        let waits = daemon.timers.at(Wake::Lease).is_some_and(|at| now < at);
        let moves = daemon.leaving.is_some() || daemon.reconciler.has_work();
        let is_due = self.quorum.as_ref().is_some_and(|quorum| quorum.leases.is_releasing());
        if waits && !looks && !moves && !is_due {
            return;
        }
        let quorum = self.quorum.get_or_insert_with(|| Quorum::new(daemon, now, timing));
        let wanted = || voters_of(&daemon.state);
        let has_changed = !quorum.leases.voters().iter().copied().eq(wanted());
        if is_new || (has_changed && !quorum.awaits_new_voters(daemon)) {
            quorum.follow(now, out, &daemon.state, &wanted().collect());
        }
        let via = via!(self, now, out);
        if core::mem::take(&mut via.daemon.waiting_takes.release_ended) {
            quorum.leases.hasten_heartbeat(now);
        }
        quorum.offer(via);
        if quorum.choose_rules(via, self.recovery.is_moving_addresses()) {
            via.daemon.reconciler.reset();
            via.daemon.end_waits_of_leases(now, via.out, &quorum.releases);
            quorum.input(via, Input::Wake);
            return quorum.look_for_silent(via);
        }
        via.daemon.end_late_moves(now, via.out);
        via.daemon.reconciler.poll(now);
        if !via.daemon.placement.failback.has_started() && quorum.leases.lease_end().is_some() {
            via.daemon.placement.failback.poll_startup(now, quorum.leases.all_report(now, has_arrived));
        }
        quorum.input(via, Input::Wake);
        quorum.start_up_early(via);
        quorum.attend_addresses(via);
        // Thousands may wait, so not at each input.
        if !waits {
            via.daemon.poll_takes(now, via.out, &quorum.releases);
        }
        let daemon = &mut *via.daemon;
        for address in
            daemon.reconciler.dropped.poll(now).into_iter().filter(|one| quorum.leases.serves(*one))
        {
            daemon.addresses.announce_again(&mut cx!(daemon, now, via.out), address);
        }
        via.daemon.poll_reallocation(now, via.out);
        via.daemon.answer_once_empty(via.out);
        quorum.hand_over(via);
        quorum.look_for_silent(via);
    }
}

impl Quorum {
    /// Which rules hold now; what this node has on stays on when they change. True for CTDB's. `in_a_run`: this
    /// node leads a takeover run.
    fn choose_rules(&mut self, via: &mut Access<'_>, in_a_run: bool) -> bool {
        let (now, daemon) = (via.now, &mut *via.daemon);
        let was = !daemon.rules.are_leases();
        let leased = self.leases.lease_end().is_some_and(|end| now < end);
        let calm = was
            && self.leases.majority_is_live(now)
            && !in_a_run
            && !daemon
                .state
                .all()
                .any(|pnn| daemon.state.is_connected(pnn) && self.paths.seems_obsolete(pnn))
            && daemon.timers.at(Wake::TakeoverRunsOn).is_none()
            && !daemon.addresses.iter().any(Entry::is_changing);
        let by_ctdb = daemon.update_rules(now, via.out, self.leases.voters(), leased, calm);
        if was || by_ctdb {
            let here = |entry: &&Entry| entry.is_held() || daemon.kernel.holds(entry.address());
            let has = daemon.addresses.iter().filter(here).map(Entry::address).collect();
            self.leases.set_external(now, by_ctdb, has);
            if was && !by_ctdb {
                daemon.rules.set_all_leased(self.leases.serving());
                // What is here and is not to be has to go.
                daemon.addresses.iter().for_each(|entry| daemon.reconciler.mark(entry.address()));
            }
        }
        by_ctdb
    }

    /// Whether a node goes by the same list of voters, and by its own number in it.
    fn counts(&self, from: Pnn, said: &Envelope) -> bool {
        (member(from), self.voters) == (said.from, said.voters)
    }

    /// What such a node says.
    fn heard(&mut self, via: &mut Access<'_>, from: Pnn, said: Envelope, releasing: Releasing) {
        let says = matches!(said.message, Message::Heartbeat { .. });
        if says && let Some(timing) = via.daemon.rules.timing() {
            let known = self.leases.report_of(said.from);
            self.releases.record(via.now, from, &said.message, releasing, known, timing.lease);
            via.daemon.poll_takes(via.now, via.out, &self.releases);
        }
        if let Message::Heartbeat { requested: asks, .. } = said.message {
            via.daemon.lease_announcements.note_request(via.now, from, asks);
        }
        self.input(via, Input::Received(said.from, said.message));
        // What it has is what the tools are told.
        if let Some(report) = self.leases.report_of(said.from).filter(|_| says) {
            via.daemon.note_report(from, report);
        }
    }

    /// What a node says that has another nodes file, and may be in none of ours.
    fn heard_by_other_list(
        &mut self,
        via: &mut Access<'_>,
        from: Option<Pnn>,
        peer: SocketAddr,
        said: &Envelope,
    ) {
        let (now, addresses, message) = (via.now, &via.daemon.addresses, &said.message);
        if let Message::Heartbeat { report, .. } = message
            && !report.lists().holds.is_empty()
            && addresses.iter().next().is_some()
            && !report.lists().holds.iter().any(|address| addresses.get(*address).is_some())
        {
            // A cluster of its own, with an old line in its nodes file.
            return;
        }
        if !via.daemon.rules.are_leases() {
            return via.daemon.yield_to_leases(now, via.out, peer.ip(), message);
        }
        let waited = self.leases.defers_to_foreign_list(now);
        let mut effects = Vec::new();
        let own_list_prevails = self.voters > said.voters;
        let before = Seen::of(&self.leases);
        let foreign = ForeignMessage { from: from.map(member), message, own_list_prevails };
        let answer = self.leases.handle_foreign(now, foreign, &mut effects);
        Seen::of(&self.leases).tell_since(&before, via.out);
        if !waited && self.leases.defers_to_foreign_list(now) {
            via.out.notice(Notice::ServedElsewhere { at: peer.ip() });
        }
        match (answer, from) {
            (Some(answer), Some(from)) => self.send(via, &answer, |pnn| pnn == from),
            (Some(answer), None) => {
                let me = via.daemon.state.own();
                via.out.send_datagram(peer, self.datagram(me, &answer));
            }
            (None, _) => {}
        }
        self.carry_out(via, effects);
    }

    /// Tells the leases what this node could serve, if that may have changed.
    fn offer(&mut self, via: &mut Access<'_>) {
        let (now, daemon) = (via.now, &mut *via.daemon);
        let now_offered = [
            daemon.addresses.offers_changed(),
            daemon.addresses.link_changes(),
            daemon.reconciler.revision(),
            daemon.placement.changes(),
            u64::from(daemon.offers()),
        ];
        let before = self.offered.replace(now_offered);
        if before != Some(now_offered) {
            if before.is_none_or(|before| before[1] != now_offered[1])
                && let Some(lease) = daemon.rules.lease()
            {
                // They leave an interface without a link, if they can be on another.
                lease.serves.iter().for_each(|address| daemon.reconciler.mark(*address));
            }
            let could = daemon.could_serve();
            daemon.placement.want_only(&could.wants);
            self.leases.offer(now, &could);
        }
        self.leases.set_flags(now, daemon.own_word());
    }

    /// Brings each address that has changed to what the leases want.
    fn attend_addresses(&mut self, via: &mut Access<'_>) {
        while let Some(address) = via.daemon.reconciler.next_dirty() {
            let heard = via.daemon.attend(via.now, via.out, address);
            via.daemon.poll_take(via.now, via.out, &self.releases, address);
            if let Some(input) = heard.filter(|input| self.leases.is_relevant(input)) {
                self.input(via, input);
            }
        }
    }

    fn input(&mut self, via: &mut Access<'_>, input: Input) {
        let mut effects = Vec::new();
        let before = Seen::of(&self.leases);
        self.leases.handle(via.now, input, &mut effects);
        if via.daemon.rules.are_leases() {
            Seen::of(&self.leases).tell_since(&before, via.out);
        }
        if self.leases.leads() {
            self.distribute(via, &mut effects);
        } else {
            self.distributed = None;
            via.daemon.placement.forget_moves_of_others();
        }
        if let Rules::Leases(lease) = &mut via.daemon.rules {
            lease.is_held = self.leases.lease_end().is_some();
            lease.leader = self.leases.leader().map(|leader| Pnn(leader.0));
        }
        self.carry_out(via, effects);
        let next = self.leases.next_deadline();
        let next = via.daemon.reconciler.next_deadline().map_or(next, |refused| next.min(refused));
        // Never due again at once.
        via.daemon.timers.set(Wake::Lease, next.max(via.now + Duration::from_millis(1)));
    }

    pub(super) fn carry_out(&self, via: &mut Access<'_>, effects: Vec<Effect>) {
        for effect in effects {
            match effect {
                Effect::Send(to, message) => self.send(via, &message, |pnn| member(pnn) == to),
                Effect::SendAll(message) => self.send(via, &message, |_| true),
                Effect::Acquire(address) | Effect::Release(address) => {
                    via.daemon.rules.set_leased(address, matches!(effect, Effect::Acquire(_)));
                    via.daemon.reconciler.mark(address);
                }
                Effect::HoldUntil(_) => {}
                // Only a `Membership` has these, and the nodes file takes its place here.
                Effect::SendToAddress(..) | Effect::StoreList(_) => {}
            }
        }
    }

    /// The leader gives addresses out, if what the nodes could serve has changed.
    fn distribute(&mut self, via: &mut Access<'_>, effects: &mut Vec<Effect>) {
        let (now, daemon) = (via.now, &mut *via.daemon);
        let stable = daemon.placement.offering;
        let state = (self.leases.offers_changed(), daemon.placement.changes(), stable);
        if !self.leases.all_use_leases(now) || self.distributed.replace(state) == Some(state) {
            return;
        }
        let reports = self.leases.reports(now);
        self.leases.assign(now, daemon.lease_goal(reports), effects);
    }

    /// A node that is told to stop has given its addresses away once others have all there are: no takeover run says
    /// so. If it leads, another does from now on.
    fn hand_over(&mut self, via: &mut Access<'_>) {
        let me = via.daemon.state.own();
        let elsewhere = |entry: &Entry| entry.holder().is_some_and(|holder| holder != me);
        if via.daemon.leaving == Some(Leaving::Moving) && via.daemon.addresses.iter().all(elsewhere) {
            via.daemon.run_seen();
            let mut effects = Vec::new();
            self.leases.resign(&mut effects);
            self.carry_out(via, effects);
        }
    }
}

impl Daemon {
    /// CTDB's rules apply: tools, events and leaders that still wait for a move by leases get their turn.
    fn end_waits_of_leases(&mut self, now: Instant, out: Out<'_>, releases: &PeerReleases) {
        self.end_late_moves(now, out);
        self.poll_takes(now, out, releases);
        self.poll_leaders_requests(now, out);
    }

    /// This node is one of two that serve by CTDB's rules: nodes with a longer nodes file wait meanwhile.
    fn leases_heard_by_two(&mut self, now: Instant, out: Out<'_>, peer: SocketAddr, message: &Message) {
        let Message::Heartbeat { report, requested: asks, .. } = message else { return };
        let known = |address: &IpAddr| self.addresses.get(*address).is_some();
        let is_ours = |all: &Addresses| all.is_empty() || all.iter().any(known);
        if *asks >= EXTERNAL_GRANT || !is_ours(&report.lists().holds) || !is_ours(&report.lists().offers) {
            return;
        }
        self.yield_to_leases(now, out, peer.ip(), message);
        let takes = self.addresses.could_serve(self.offers()).next().is_some();
        if self.addresses.iter().any(|entry| entry.is_held() || takes && entry.holder().is_some()) {
            let mut bytes = Vec::new();
            let said = Message::ServedElsewhere { by_sender: true };
            said.encode(member(self.state.own()), 0, &mut bytes);
            out.send_datagram(peer, bytes);
        }
    }

    /// This node goes by CTDB's rules, and nodes with another nodes file by leases: what those serve it gives up.
    fn yield_to_leases(&mut self, now: Instant, out: Out<'_>, at: IpAddr, message: &Message) {
        let Message::Heartbeat { report, requested: asks, .. } = message else { return };
        let (holds, entry) = (&report.lists().holds, |address: &IpAddr| self.addresses.get(*address));
        if *asks >= EXTERNAL_GRANT || !holds.iter().any(|address| entry(address).is_some()) {
            return;
        }
        let held = holds.iter().copied().filter(|address| entry(address).is_some_and(Entry::is_held));
        let held: Vec<IpAddr> = held.filter(|address| !self.addresses.is_releasing(*address)).collect();
        if self.timers.at(Wake::ServedByLeases).is_none() {
            out.notice(Notice::ServedByLeases { at });
        }
        self.timers.set(Wake::ServedByLeases, now + (*asks).max(LONGEST));
        for address in held {
            while let Some((event, after, ended)) = self.events.cancel_take(&mut cx!(self, now, out), address)
            {
                self.event_ended(now, out, event, after, ended);
            }
            // From the interface first: scripts may take their time.
            for place in self.kernel.places_of(address) {
                self.jobs.start(out, Purpose::Fence, Job::DropAddress(place));
            }
            let _ = self.give_up(now, out, None, address, None);
        }
    }
}

/// The nodes of a nodes file that have a vote: all but the deleted.
pub(super) fn voters_of(state: &State) -> impl Iterator<Item = Member> {
    state.all().filter(|pnn| state.address(*pnn).is_some()).map(member)
}

/// A number that stands for a list of voters and their addresses: two files may give one number to two nodes.
fn name_of(state: &State, voters: &[Member]) -> u64 {
    let add = |sum: u64, word: u64| sum.wrapping_mul(1_000_003).wrapping_add(word);
    voters.iter().fold(voters.len() as u64, |sum, voter| {
        let address = state.address(Pnn(voter.0));
        add(add(sum, voter.0.into()), address.map_or(0, address_word))
    })
}
