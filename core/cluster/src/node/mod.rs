//! A node that takes part in its cluster. Each input goes to the part that it concerns; [`Node::settle`] then carries
//! the consequences from part to part, in a fixed order.

mod address_checks;
mod claims;
mod clients;
mod commands;
mod death;
mod fence;
mod force;
mod lease_messages;
mod losses;
mod move_refusals;
mod moves;
mod numbering;
mod offers;
mod outages;
mod pair;
mod path_events;
mod pausing;
mod peer_events;
mod reachability;
mod reconciling;
mod records;
mod reload;
mod shutdown;
mod snapshot;
mod stalls;
mod stored_drain;
mod timing;
mod view;
mod warnings;

use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::{IpAddr, SocketAddr};

use standin_base::host;
use standin_base::machine::{Deadline, Input};
use standin_base::time::{Duration, Instant};
use standin_leases::node_list::NodeList;
use standin_leases::timing::Timing;
use standin_leases::{self as leases, Effect, Plants};

use self::address_checks::DownEverywhere;
use self::commands::Commands;
use self::force::Forcing;
use self::moves::Moves;
use self::offers::OwnReport;
use self::pausing::Pausing;
use self::reload::Reloads;
use self::shutdown::Shutdown;
use self::stalls::WriteWatch;
use self::stored_drain::StoredDrain;
use self::timing::Pace;
use self::warnings::Deferred;
use super::Cluster;
use super::assignment::Assignment;
use super::checks::Checks;
use super::claims::Claims;
use super::config::{Config, Fence, Startup};
use super::connections::Connections;
use super::context::{Context, Purpose};
use super::criteria::Criteria;
use super::drains::Drains;
use super::hooks::{Hooks, NodeEvent};
use super::host::{Done, Fact, Order};
use super::listeners::Listeners;
use super::local::LocalAddresses;
use super::notice::Notice;
use super::paths::Paths;
use super::peers::Peers;
use super::quorum::{Joining, Quorum};
use super::resets::Resets;
use super::routes::Routes;
use super::serial_file::SerialFile;
use super::serials::Serials;
use super::status::{CheckStatus, KeyStatus, OtherHolder};
use super::streams::Streams;

/// What is not urgent is checked at most this often. Heartbeats cause an input at least every 100 ms.
const HOUSEKEEPING_EVERY: Duration = Duration::from_millis(50);
/// The earliest next wake: a machine that is due again at once counts as spinning.
const TICK: Duration = Duration::from_millis(1);

/// What the host has reported beside its interfaces and addresses.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct HostFacts {
    /// Add this to the monotonic clock for microseconds since 1970.
    time_of_day: i64,
    other_holders: Vec<OtherHolder>,
    key: Option<KeyStatus>,
    log_lines_dropped: u64,
    /// Why the packet fence is not effective.
    fence_failure: Option<String>,
}

/// The times that belong to no part.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Clock {
    last_input: Instant,
    last_housekeeping: Instant,
    /// When the next peer counts as lost unless it is heard again.
    peer_timeout: Instant,
    /// After this node has stalled, no peer counts as lost before this: its heartbeats may be waiting to be read.
    grace_ends: Instant,
    /// When a provisional address was last acquired, or claimed by another host.
    contested: Instant,
    /// Until when the partner of a pair counts as serving, because it has answered for a provisional address.
    partner_serves_until: Instant,
}

/// A running node.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Node {
    endpoint: SocketAddr,
    /// The option `port` at the start.
    configured_port: Option<u16>,
    config: Config,
    /// The fence in use, and the option `fence` at the start.
    fence: (Fence, Option<Fence>),
    timing: Timing,
    pace: Pace,
    plants: Plants,
    host: HostFacts,
    clock: Clock,
    quorum: Quorum,
    assignment: Assignment,
    peers: Peers,
    paths: Paths,
    /// Grows whenever the list of nodes or the paths to them may have changed.
    paths_revision: u64,
    listeners: Listeners,
    streams: Streams,
    local: LocalAddresses,
    routes: Routes,
    claims: Claims,
    serials: Serials,
    serial_file: SerialFile,
    connections: Connections,
    resets: Resets,
    checks: Checks,
    criteria: Criteria,
    down_everywhere: DownEverywhere,
    hooks: Hooks,
    drains: Drains,
    stored_drain: StoredDrain,
    pausing: Pausing,
    own: OwnReport,
    commands: Commands,
    reloads: Reloads,
    forcing: Forcing,
    list_write: WriteWatch,
    moves: Moves,
    deferred: Deferred,
    shutdown: Shutdown,
    blocked: BTreeSet<IpAddr>,
    /// Grows whenever `blocked` changes.
    blocked_revision: u64,
    /// The held addresses that the partner of a pair may serve too.
    provisional: BTreeSet<IpAddr>,
    had_stored_list: bool,
    tunneled: Vec<(IpAddr, Vec<u8>)>,
    revision: u64,
}

impl Node {
    /// Joins the cluster, knowing these `facts` of the host. None if this node is neither in the stored list nor in the file.
    pub(super) fn start(
        cx: &mut Context<'_>,
        startup: &Startup,
        fence: Fence,
        stored: Option<NodeList>,
        facts: Vec<Fact>,
        listeners: Listeners,
    ) -> Option<Self> {
        let (now, own, config) = (cx.now, startup.address, &startup.config);
        let (mut host, mut local) = (HostFacts::default(), LocalAddresses::default());
        facts.into_iter().for_each(|fact| host.note(cx, &mut local, fact));
        let (timing, endpoint) = (config.lease_timing(own, fence), SocketAddr::new(own, startup.port));
        let incarnation = host.time_of_day.saturating_add_unsigned(now.0).unsigned_abs();
        let had_stored_list = stored.is_some();
        let joining =
            Joining { own, file: &config.nodes, stored, timing, incarnation, plants: startup.plants };
        let quorum = Quorum::new(now, joining)?;
        let (serial_file, voters) =
            (SerialFile::open(cx, &startup.stored_serial), quorum.leases.voters().len());
        let forgets = startup.plants.has(leases::Plant::LongGrantsAreForgotten);
        let mut node = Self {
            endpoint,
            configured_port: config.port,
            config: config.clone(),
            fence: (fence, config.fence),
            timing,
            pace: Pace::new(if forgets { Duration::ZERO } else { startup.grant_limit }, config.timing),
            plants: startup.plants,
            host,
            clock: Clock {
                last_input: now,
                last_housekeeping: now,
                peer_timeout: Instant::NEVER,
                grace_ends: now,
                contested: now,
                partner_serves_until: now,
            },
            quorum,
            assignment: Assignment::default(),
            peers: Peers::default(),
            paths: Paths::default(),
            paths_revision: 0,
            listeners,
            streams: Streams::new(startup.port, incarnation),
            local,
            routes: Routes::default(),
            claims: Claims::new(startup.plants),
            serials: Serials::new(now, serial_file.stored(), had_stored_list, voters, startup.plants),
            serial_file,
            connections: Connections::default(),
            resets: Resets::new(own, incarnation),
            checks: Checks::default(),
            criteria: Criteria::default(),
            down_everywhere: DownEverywhere::default(),
            hooks: Hooks::default(),
            drains: Drains::default(),
            stored_drain: StoredDrain::new(startup.drain_persists),
            pausing: Pausing::new(startup.pause_version),
            own: OwnReport::new(now),
            commands: Commands::default(),
            reloads: Reloads::default(),
            forcing: Forcing::default(),
            list_write: WriteWatch::default(),
            moves: Moves::resume(&startup.last_holders),
            deferred: Deferred::default(),
            shutdown: Shutdown::Running,
            blocked: BTreeSet::new(),
            blocked_revision: 0,
            provisional: BTreeSet::new(),
            had_stored_list,
            tunneled: Vec::new(),
            revision: 0,
        };
        cx.notice(Notice::Listening { node: node.quorum.me.0, address: own });
        node.start_drained(cx, startup);
        node.follow_packet_fence(cx);
        node.follow_timing(cx);
        node.apply_config(cx);
        // What an earlier run has left must go before this node reports that it has nothing.
        let left: Vec<IpAddr> =
            node.local.guarded().filter(|address| node.local.may_be_here(*address)).collect();
        node.quorum.leases.release_leftovers(&left);
        node.hooks.node_event(cx, &config.hooks, NodeEvent::Start, "the daemon has started".into());
        node.follow_node_list(cx);
        node.settle(cx);
        Some(node)
    }

    /// Runs one input and settles its consequences; nothing once the node has exited.
    pub(super) fn turn<R>(
        &mut self,
        cx: &mut Context<'_>,
        input: impl FnOnce(&mut Self, &mut Context<'_>) -> R,
    ) -> Option<R> {
        if self.shutdown.has_exited() {
            return None;
        }
        let due = self.quorum.leases.heartbeat_due().max(self.clock.last_input);
        self.pace.stalls.record(cx.now, cx.now.since(due));
        if cx.now.since(core::mem::replace(&mut self.clock.last_input, cx.now))
            > self.timing.heartbeat.times(2)
        {
            self.clock.grace_ends = cx.now + self.timing.heartbeat.times(2);
        }
        self.tunneled.clear();
        let result = input(self, cx);
        self.settle(cx);
        Some(result)
    }

    pub(super) fn input(&mut self, cx: &mut Context<'_>, input: Input<'_, Cluster>) {
        match input {
            Input::Wake | Input::Port(_, Ok(_)) => {}
            Input::Port(port, Err(why)) => self.listeners.failed(cx, port, why),
            Input::Link(link, input) => {
                let mut events = Vec::new();
                self.streams.link_input(cx, link, input, &mut events);
                events.into_iter().for_each(|event| self.stream_event(cx, event));
            }
            Input::Job(_, Done::AnnouncementDropped(address)) => self.announcement_dropped(cx, address),
            Input::Job(job, done) => {
                if let Some(purpose) = cx.jobs.finish(job) {
                    self.job_finished(cx, purpose, done);
                }
            }
            Input::Fact(Fact::ProcessExited(check)) => self.checks.process_exited(cx, &check),
            Input::Fact(Fact::Connections { address, opened, closed }) => {
                self.connections_changed(cx, address, (&opened, &closed));
            }
            Input::Fact(Fact::ProvisionalClaimed) => self.partner_answered(cx),
            Input::Fact(Fact::RoutesChanged) => self.routes.mark(),
            Input::Fact(fact @ (Fact::Host(_) | Fact::InterfaceProblems(_) | Fact::LogLinesDropped(_))) => {
                self.host.note(cx, &mut self.local, fact);
            }
            Input::Fact(fact @ (Fact::OtherHolders(_) | Fact::Key(_))) => {
                if let Fact::OtherHolders(now) = &fact {
                    self.other_holders_changed(cx, now);
                }
                self.host.note(cx, &mut self.local, fact);
                self.own.mark();
            }
            Input::Fact(fact @ Fact::PacketFence(_)) => {
                self.host.note(cx, &mut self.local, fact);
                self.follow_packet_fence(cx);
                self.own.mark();
            }
            Input::Order(Order::Stop) => self.stop(cx),
            Input::Order(Order::Reload) => self.reloads.request(cx, None),
            Input::Order(Order::Configure(config)) => self.reconfigure(cx, *config),
            Input::Order(Order::Relay { to, bytes }) => self.relay(cx, to, bytes),
            Input::Order(Order::Request(id, request)) => self.request(cx, id, request),
        }
    }

    fn job_finished(&mut self, cx: &mut Context<'_>, purpose: Purpose, done: Done) {
        match (purpose, done) {
            (Purpose::WriteNodeList(name), Done::Written(result)) => {
                self.list_write.finished();
                self.quorum.stored(cx, name, result);
                self.own.mark();
            }
            (Purpose::WriteSerial, Done::Written(result)) => self.serial_file.written(cx, result),
            (Purpose::LoadConfig, Done::Config(result)) => self.config_loaded(cx, result),
            (Purpose::FindHolders(request), Done::Holders(found)) => self.decide_force(cx, request, found),
            (Purpose::AddAddress(address), Done::Address(result)) => {
                self.local.job_finished(cx, address, true, result);
            }
            (Purpose::RemoveAddress(address), Done::Address(result)) => {
                self.resets.removal_finished(address, result.is_ok());
                self.local.job_finished(cx, address, false, result);
            }
            (Purpose::RemoveCopy(address), Done::Address(result)) => {
                self.local.job_finished(cx, address, false, result);
            }
            (Purpose::StoreDrain, Done::Written(result)) => self.drain_stored(cx, result),
            (Purpose::StorePauseVersion, Done::Written(result)) => self.pause_version_stored(cx, result),
            (Purpose::StoreGrantLimit, Done::Written(result)) => {
                self.pace.limit.written(cx, result);
                self.follow_timing(cx);
            }
            (Purpose::Routes, Done::Routes(failures)) => self.routes_finished(cx, &failures),
            (Purpose::Hook(address), Done::Command(end, output)) => {
                self.hooks.finished(cx, address, end.failure(&output));
            }
            (Purpose::Claim(address), Done::Command(end, line)) => {
                self.claim_finished(cx, address, &end, &line);
            }
            (Purpose::Check(name), Done::Command(end, output)) => {
                if self.checks.finished(cx, &name, &end, &output) {
                    self.own.mark();
                }
            }
            (purpose, done) => panic!("the driver has answered a job for {purpose:?} with {done:?}"),
        }
    }

    /// Carries out what follows from an input, and what has become due.
    fn settle(&mut self, cx: &mut Context<'_>) {
        self.checks.poll(cx);
        self.local.poll_retries(cx.now);
        self.poll_withheld_routes(cx.now);
        if self.drains.poll(cx.now) {
            self.own.mark();
        }
        self.poll_pause(cx);
        self.listeners.poll(cx);
        let mut events = Vec::new();
        self.streams.poll(cx, &mut events);
        events.into_iter().for_each(|event| self.stream_event(cx, event));
        if cx.now.since(self.clock.last_housekeeping) >= HOUSEKEEPING_EVERY
            || cx.now >= self.clock.peer_timeout
        {
            self.clock.last_housekeeping = cx.now;
            self.poll_peers(cx);
            self.poll_timing(cx);
            self.poll_commands(cx);
            self.poll_reload(cx);
            self.poll_forcing(cx);
            self.poll_check_alarms(cx);
            self.poll_deferred_warnings(cx);
            self.list_write.poll(cx);
            self.poll_ready(cx.now);
            self.confirm_holders(cx.now);
            self.record_moves(cx, false);
        }
        // The second pass sends what the first has changed: an assignment, an offer, a finished move.
        for _ in 0..2 {
            self.report_self(cx);
            let before = self.progress();
            // The lease is checked against the clock before any address is added or announced.
            self.quorum.poll(cx.now);
            self.follow_keeping();
            if self.quorum.poll_membership(cx, &self.config.nodes) {
                self.deferred.nodes_wait(cx.now);
            }
            self.apply_lease_effects(cx);
            self.assignment.poll(cx.now, &self.config, &self.criteria, &mut self.quorum);
            self.apply_lease_effects(cx);
            self.lease_changes(cx);
            self.reconcile(cx);
            self.poll_serials(cx);
            self.poll_claims(cx);
            self.poll_shutdown(cx);
            let is_due = self.own.is_dirty() || cx.now >= self.quorum.leases.next_deadline();
            if !is_due && self.progress() == before && !self.shutdown.has_begun() {
                break;
            }
        }
        self.poll_announcements(cx);
        self.poll_resets(cx);
        self.routes.poll(cx, || self.serials.with_metrics(self.local.routes()));
    }

    /// Changes whenever one part has something new for another.
    fn progress(&self) -> ([u64; 4], bool) {
        let leases = &self.quorum.leases;
        let revisions =
            [self.revision, self.local.offers_revision(), leases.changes(), leases.offers_changed()];
        (revisions, self.assignment.cluster_started())
    }

    /// Carries out what the leases and the membership have asked for, and follows a new list of nodes.
    fn apply_lease_effects(&mut self, cx: &mut Context<'_>) {
        if self.quorum.effects.is_empty() {
            return self.follow_node_list(cx);
        }
        let mut effects = core::mem::take(&mut self.quorum.effects);
        for effect in effects.drain(..) {
            match effect {
                Effect::Send(to, message) => self.send_lease(cx, &message, |_, peer| peer.member == to),
                Effect::SendAll(message) => {
                    self.send_lease(cx, &message, |_, _| true);
                    if let leases::message::Message::Gone { of, life, .. } = message
                        && message.as_death_notice().is_none()
                    {
                        self.revocation_seen(cx, of, life);
                    } else if let leases::message::Message::Heartbeat { number, .. } = message {
                        self.serials.heartbeat_sent(number);
                    }
                }
                Effect::Tell(to, message) => self.send_lease_to(cx, to, &message),
                Effect::PutOn(address) => {
                    self.serials.assigned(address, self.local.holds(address));
                    self.local.mark(address);
                }
                Effect::TakeOff(address) => {
                    self.own.unpin(address);
                    self.serials.unassigned(address);
                    self.local.mark(address);
                }
                Effect::Keep(list) => {
                    self.list_write.started(cx.now);
                    Quorum::store(cx, &list);
                }
                // The driver reads the end of the lease after each input.
                Effect::HoldUntil(_) => {}
            }
        }
        self.quorum.effects = effects;
        self.follow_node_list(cx);
    }

    /// Follows the beginning and the end of the lease.
    fn lease_changes(&mut self, cx: &mut Context<'_>) {
        let changes = self.quorum.log_changes(cx);
        self.revision += u64::from(changes.any);
        self.follow_quorum_gap(cx.now, changes);
        if changes.acquired {
            self.blocked = self.local.guarded().filter(|address| self.is_unwanted(*address)).collect();
            self.blocked_revision += 1;
            self.observe_all_holders(cx.now);
        }
        self.follow_fitness(cx);
    }

    pub(super) fn next_deadline(&self) -> Option<Deadline> {
        let timers = [
            (Some(self.quorum.leases.next_deadline()), "leases"),
            (self.own.is_dirty().then_some(Instant::START), "offers"),
            (Some(self.clock.peer_timeout), "peers"),
            (Some(self.streams.next_deadline()), "streams"),
            (self.local.next_deadline(), "addresses"),
            (Some(self.resets.next_deadline()), "resets"),
            (self.checks.next_deadline(), "checks"),
            (self.routes.next_deadline(), "routes"),
            (self.claims.next_deadline(), "claims"),
            (self.drains.next_deadline(), "drain"),
            (self.pausing.next_deadline(), "pause"),
            (self.shutdown.next_deadline(), "shutdown"),
        ];
        let (at, why) =
            timers.into_iter().filter_map(|(at, why)| Some((at?, why))).min_by_key(|(at, _)| *at)?;
        let at = if at > self.clock.last_input { at } else { self.clock.last_input + TICK };
        (!self.shutdown.has_exited()).then_some(Deadline { at, why })
    }

    /// # Panics
    /// If an invariant is broken.
    pub(super) fn check(&self) {
        self.local.check();
        self.resets.check();
        self.claims.check();
        self.quorum.leases.check();
        self.quorum.membership.check();
        assert!(self.quorum.effects.is_empty(), "the leases' effects are carried out within their input");
        assert!(self.peers.get(self.endpoint.ip()).is_none(), "a node is not its own peer");
    }

    pub(super) const fn config(&self) -> &Config {
        &self.config
    }

    pub(super) const fn endpoint(&self) -> SocketAddr {
        self.endpoint
    }

    pub(super) const fn fence(&self) -> Fence {
        self.fence.0
    }

    pub(super) const fn timing(&self) -> Timing {
        self.timing
    }

    pub(super) const fn quorum(&self) -> &Quorum {
        &self.quorum
    }

    pub(super) const fn local(&self) -> &LocalAddresses {
        &self.local
    }

    pub(super) const fn blocked(&self) -> &BTreeSet<IpAddr> {
        &self.blocked
    }

    pub(super) const fn blocked_revision(&self) -> u64 {
        self.blocked_revision
    }

    pub(super) fn checks(&self) -> impl Iterator<Item = &CheckStatus> {
        self.checks.statuses()
    }

    pub(super) const fn status_revision(&self) -> u64 {
        self.revision + self.local.held_revision()
    }

    pub(super) fn take_tunneled(&mut self) -> Vec<(IpAddr, Vec<u8>)> {
        core::mem::take(&mut self.tunneled)
    }
}

impl HostFacts {
    fn note(&mut self, cx: &mut Context<'_>, local: &mut LocalAddresses, fact: Fact) {
        match fact {
            Fact::Host(host::Fact::TimeOfDay { offset }) => self.time_of_day = offset,
            Fact::Host(host::Fact::Woke { slept }) => cx.notice(Notice::Woke { slept }),
            Fact::Host(fact) => local.kernel_changed(cx, &fact),
            Fact::InterfaceProblems(all) => local.set_problems(cx, all),
            Fact::OtherHolders(all) => self.other_holders = all,
            Fact::Key(key) => self.key = Some(key),
            Fact::LogLinesDropped(lines) => self.log_lines_dropped = lines,
            Fact::PacketFence(state) => self.fence_failure = state.err(),
            Fact::ProcessExited(_)
            | Fact::RoutesChanged
            | Fact::Connections { .. }
            | Fact::ProvisionalClaimed => {}
        }
    }
}
