//! Starts the node, and routes each input to the part that it concerns.

use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::machine::Input;
use standin_base::time::Instant;
use standin_leases::node_list::NodeList;

use super::{Clock, Node};
use crate::Cluster;
use crate::addresses::Addresses;
use crate::addresses::local::LocalAddresses;
use crate::api::config::Fence;
use crate::api::host::{Done, Fact, Order};
use crate::api::notice::Notice;
use crate::api::startup::Startup;
use crate::beacons::Beacons;
use crate::changes::ChangeTracker;
use crate::clients::Clients;
use crate::commands::Commands;
use crate::context::{Context, Purpose};
use crate::health::HealthChecks;
use crate::health::checks::FirstRuns;
use crate::history::Moves;
use crate::hooks::{Hooks, NodeEvent};
use crate::host_facts::HostFacts;
use crate::maintenance::MaintenanceState;
use crate::placement::assignment::Assignment;
use crate::placement::offers::OwnReport;
use crate::quorum::timing::Pace;
use crate::quorum::{Joining, Quorum};
use crate::report::Alerts;
use crate::router_watch::RouterWatch;
use crate::settings::Settings;
use crate::shutdown::Shutdown;
use crate::transport::Transport;
use crate::transport::listeners::Listeners;
use crate::transport::peer_histories::PeerHistories;
use crate::transport::peers::Peers;
use crate::transport::wire::Message;
use crate::verdict::Verdicts;

impl Node {
    /// Joins the cluster, knowing these `facts` of the host. None if this node is neither in the stored list nor in the file.
    pub(crate) fn start(
        cx: &mut Context<'_>,
        startup: &Startup,
        fence: Fence,
        stored: Option<NodeList>,
        facts: Vec<Fact>,
        listeners: Listeners,
    ) -> Option<Self> {
        let (now, own, config) = (cx.now, startup.address, &startup.config);
        let (mut host, mut local) = (HostFacts::default(), LocalAddresses::default());
        let mut changes = ChangeTracker::default();
        for fact in facts {
            if let Some(fact) = local.take_fact(cx, fact) {
                changes.record(host.note(cx, fact));
            }
        }
        let pace = Pace::new(startup, fence);
        let timing = *pace.timing();
        let incarnation = host.time_of_day.saturating_add_unsigned(now.0).unsigned_abs();
        let had_stored_list = stored.is_some();
        let joining = Joining {
            own,
            file: config,
            stored,
            founders: &startup.founders,
            timing,
            incarnation,
            plants: startup.plants,
            keeps_permits: startup.keeps_permits,
        };
        let quorum = Quorum::new(now, joining)?;
        let addresses = Addresses::new(cx, startup, local, had_stored_list, quorum.leases().voters().len());
        let mut node = Self {
            settings: Settings::new(startup),
            host,
            clock: Clock {
                last_input: now,
                last_housekeeping: now,
                peer_timeout: Instant::NEVER,
                grace_ends: now,
                lapse_ends: now,
            },
            changes,
            peers: Peers::default(),
            transport: Transport::new(listeners, startup.port, incarnation),
            quorum,
            pace,
            health: HealthChecks::default(),
            addresses,
            beacons: Beacons::new(startup, incarnation),
            clients: Clients::new(own, incarnation),
            maintenance: MaintenanceState::new(startup),
            assignment: Assignment::new(startup, had_stored_list),
            own: OwnReport::new(now),
            alerts: Alerts::default(),
            moves: Moves::resume(startup),
            commands: Commands::default(),
            hooks: Hooks::default(),
            router_watch: RouterWatch::default(),
            peer_histories: PeerHistories::default(),
            verdicts: Verdicts::default(),
            shutdown: Shutdown::Running,
            objections: None,
        };
        node.join(cx, startup);
        Some(node)
    }

    fn join(&mut self, cx: &mut Context<'_>, startup: &Startup) {
        cx.notice(Notice::Listening { node: self.quorum.me().0, address: startup.address });
        self.maintenance.start_drained(cx, startup, &self.host);
        self.changes.record(self.pace.follow_packet_fence(
            cx,
            &self.settings,
            &self.host,
            &self.peers,
            &mut self.quorum,
        ));
        self.changes.record(self.pace.follow_timing(cx, &self.settings, &self.peers, &mut self.quorum));
        self.apply_config(cx, &FirstRuns::new());
        self.addresses.resume_failed_starts();
        self.addresses.resume_sockets(cx.now, startup, &self.host);
        if self.settings.config.reset_clients {
            self.addresses.sockets().addresses().for_each(|address| self.clients.sockets_inherited(address));
        }
        // What an earlier run has left must go before this node reports that it has nothing.
        let left: Vec<IpAddr> = self
            .addresses
            .local()
            .guarded()
            .filter(|address| self.addresses.local().may_be_here(*address))
            .collect();
        self.quorum.leases_mut().release_leftovers(&left);
        self.hooks.node_event(
            cx,
            &self.settings.config.hooks,
            NodeEvent::Start,
            "the daemon has started".into(),
        );
        self.follow_node_list(cx);
        self.settle(cx);
    }

    /// Runs one input and settles its consequences; nothing once the node has exited.
    pub(crate) fn turn<R>(
        &mut self,
        cx: &mut Context<'_>,
        input: impl FnOnce(&mut Self, &mut Context<'_>) -> R,
    ) -> Option<R> {
        if self.shutdown.has_exited() {
            return None;
        }
        let due = self.quorum.leases().heartbeat_due().max(self.clock.last_input);
        self.pace.record_stall(cx.now, cx.now.since(due));
        let gap = cx.now.since(core::mem::replace(&mut self.clock.last_input, cx.now));
        self.beacons.record_stall(cx.now, cx.now.since(due), gap, &beacon_parts!(self));
        if gap > self.pace.timing().heartbeat.times(2) {
            self.clock.grace_ends = cx.now + self.pace.timing().heartbeat.times(2);
        }
        if self.quorum.leases().lease_end().is_some_and(|end| end <= cx.now) {
            self.changes.record(self.pace.lease_lapsed(cx, cx.now.since(due)));
            if self.pace.last_stall().is_some_and(|stall| stall.ended == cx.now.0) {
                self.changes.record(self.health.stalled(cx.now));
            }
            self.moves_lapsed(cx);
        }
        self.transport.clear_tunneled();
        self.beacons.confirm(cx.now, &mut self.quorum);
        self.quorum.expire_permits(cx.now);
        let result = input(self, cx);
        self.settle(cx);
        Some(result)
    }

    pub(crate) fn input(&mut self, cx: &mut Context<'_>, input: Input<'_, Cluster>) {
        match input {
            Input::Wake | Input::Port(_, Ok(_)) => {}
            Input::Port(port, Err(why)) => self.transport.listen_failed(cx, port, why),
            Input::Link(link, input) => {
                let mut events = Vec::new();
                self.transport.link_input(cx, link, input, &mut events);
                events.into_iter().for_each(|event| self.stream_event(cx, event));
            }
            Input::Job(_, Done::AnnouncementDropped(address)) => {
                self.addresses.announcement_dropped(cx, address, &self.settings, &self.quorum);
            }
            Input::Job(job, done) => {
                if let Some(purpose) = cx.jobs.finish(job) {
                    self.job_finished(cx, purpose, done);
                }
            }
            Input::Fact(Fact::ProcessExited(check)) => {
                self.health.process_exited(cx, &check);
                self.addresses.services_mut().process_exited(cx.now, &check);
            }
            Input::Fact(Fact::GuardedUnitsStopped) => self.addresses.services_mut().guard_acted(cx),
            Input::Fact(Fact::Connections { address, opened, closed }) => {
                self.clients.connections_changed(cx, address, (&opened, &closed), &mut self.transport);
            }
            Input::Fact(Fact::BeaconInterfaces(all)) => self.changes.record(self.beacons.opened(all)),
            Input::Fact(Fact::Beacons(all)) => {
                for beacon in &all {
                    self.beacons.receive(cx, beacon, &beacon_parts!(self), &self.quorum);
                }
            }
            Input::Fact(Fact::MacChanged(interface)) => {
                self.addresses.announce_all_on(cx, &interface);
                self.beacons.mac_changed(&interface);
            }
            Input::Fact(Fact::ProvisionalClaimed) => self.addresses.partner_answered(cx),
            Input::Fact(Fact::AddressCleanedUp(address)) => self.hooks.cleaned_up(address),
            Input::Fact(Fact::StateCleanedUp(address)) => self.hooks.state_cleaned_up(address),
            Input::Fact(
                fact @ (Fact::GuardMissing(_)
                | Fact::CannotRestart(_)
                | Fact::CannotStore(_)
                | Fact::RecorderStopped(_)
                | Fact::LocalRoutes(_)
                | Fact::Responders(_)
                | Fact::HistoryDigest(_)
                | Fact::EndpointFailure(_)
                | Fact::Files(_)
                | Fact::OtherVrfs(_)),
            ) => {
                self.note_fact(cx, fact);
            }
            Input::Fact(Fact::InterfacesChosen(all)) => self.interfaces_chosen(cx, all),
            Input::Fact(Fact::Retransmissions(all)) => self.transport.retransmissions_reported(all),
            Input::Fact(Fact::RoutesChanged) => self.addresses.mark_routes(),
            Input::Fact(fact @ (Fact::Host(_) | Fact::InterfaceProblems(_) | Fact::LogLinesDropped(_))) => {
                self.note_fact(cx, fact);
            }
            Input::Fact(fact @ (Fact::OtherHolders(_) | Fact::Key(_))) => {
                if let Fact::OtherHolders(now) = &fact {
                    self.addresses.other_holders_changed(cx, now, &self.host);
                }
                self.note_fact(cx, fact);
            }
            Input::Fact(fact @ Fact::PacketFence(_)) => {
                self.note_fact(cx, fact);
                self.changes.record(self.pace.follow_packet_fence(
                    cx,
                    &self.settings,
                    &self.host,
                    &self.peers,
                    &mut self.quorum,
                ));
            }
            Input::Order(Order::Stop) => self.stop(cx),
            Input::Order(Order::Reload) => self.commands.request_reload(cx, None, false),
            Input::Order(Order::Configure(config)) => self.reconfigure(cx, *config, &FirstRuns::new()),
            Input::Order(Order::Relay { to, bytes }) => {
                _ = self.transport.send(cx, to, &Message::Relay { bytes });
            }
            Input::Order(Order::Request(id, request)) => self.request(cx, id, request),
        }
    }

    fn note_fact(&mut self, cx: &mut Context<'_>, fact: Fact) {
        if let Some(fact) = self.addresses.take_fact(cx, fact) {
            self.changes.record(self.host.note(cx, fact));
        }
    }

    fn job_finished(&mut self, cx: &mut Context<'_>, purpose: Purpose, done: Done) {
        match (purpose, done) {
            (Purpose::WriteNodeList(name), Done::Written(result)) => {
                self.changes.record(self.quorum.list_stored(cx, name, result));
            }
            (Purpose::WriteSerial, Done::Written(result)) => self.addresses.serial_stored(cx, result),
            (Purpose::LoadConfig, Done::Config(result)) => self.config_loaded(cx, result),
            (Purpose::FindHolders(request), Done::Holders(found)) => self.decide_force(cx, request, found),
            (Purpose::AddAddress(address), Done::Address(result)) => {
                self.addresses.job_finished(cx, address, true, result);
            }
            (Purpose::RemoveAddress(address), Done::Address(result)) => {
                self.clients.removal_finished(address, result.is_ok());
                self.addresses.removal_finished(cx, address, result, &self.peers, &self.quorum);
            }
            (Purpose::DetachAddress(address), Done::Address(result)) => {
                self.clients.address_detached(address);
                self.addresses.removal_finished(cx, address, result, &self.peers, &self.quorum);
            }
            (Purpose::DestroyConnections(address), Done::Finished) => {
                if self.addresses.sockets_destroyed(address) {
                    self.clients.sockets_destroyed(cx, address, &self.peers, &self.addresses);
                }
            }
            (Purpose::RemoveCopy(address), Done::Address(result)) => {
                self.addresses.job_finished(cx, address, false, result);
            }
            (Purpose::StoreDrain, Done::Written(result)) => {
                self.changes.record(self.maintenance.drain_stored(
                    cx,
                    result,
                    self.settings.reader(),
                    &mut self.transport,
                    &mut self.quorum,
                ));
            }
            (Purpose::StoreFailedDrills, Done::Written(result)) => {
                self.addresses.failed_drills_mut().stored(cx, result, &self.settings, &mut self.transport);
            }
            (Purpose::StorePauseVersion, Done::Written(result)) => {
                self.maintenance.pause_version_stored(cx, result);
            }
            (Purpose::StoreGrantLimit, Done::Written(result)) => {
                self.changes.record(self.pace.limit_stored(
                    cx,
                    result,
                    &self.settings,
                    &self.peers,
                    &mut self.quorum,
                ));
            }
            (Purpose::Routes, Done::Routes(failures)) => {
                self.changes.record(self.addresses.routes_finished(cx, &failures));
            }
            (Purpose::Hook(address), Done::Command(end, output)) => {
                let role =
                    self.hooks.finished(cx, &self.settings.config.hooks, address, end.failure(&output));
                self.hook_ended(cx.now, role);
            }
            (Purpose::StateHook(address), Done::Command(end, output)) => {
                let role =
                    self.hooks.state_finished(cx, &self.settings.config.hooks, address, end.failure(&output));
                self.hook_ended(cx.now, role);
            }
            (Purpose::VerdictHook, Done::Command(end, output)) => {
                self.verdict_finished(cx, end.failure(&output));
            }
            (Purpose::Claim(address), Done::Command(end, line)) => {
                self.addresses.claim_finished(cx, address, (&end, &line), &self.settings, &self.peers);
            }
            (Purpose::Check(name), Done::Command(end, output)) => {
                self.changes.record(self.health.check_finished(cx, &name, &end, &output));
            }
            (Purpose::FirstRun(name), Done::Command(end, output)) => {
                self.commands.first_run_finished(name, &end, &output);
                self.poll_reload(cx);
            }
            (Purpose::Unit(unit), Done::Command(end, output)) => {
                self.addresses.services_mut().unit_job_finished(cx.now, &unit, end.failure(&output));
            }
            (Purpose::QueryUnits, Done::Units(states)) => {
                self.addresses.services_mut().units_observed(cx, states);
            }
            (Purpose::HolderCheck(name), Done::Command(end, output)) => {
                self.addresses.services_mut().check_finished(cx, name, &end, &output);
            }
            (Purpose::FlushBeacons, Done::Finished) => self.beacons.flushed(),
            (Purpose::ListRoutes(interface), Done::LinkRoutes(routes)) => {
                if let Some(routes) = routes {
                    self.addresses.routes_listed(cx, &interface, &routes);
                    self.beacons.routes_listed(cx.now, &interface, &routes, &beacon_parts!(self));
                }
            }
            (Purpose::ProbeGateway(interface), Done::LinkRoutes(routes)) => {
                self.beacons.ask_gateway(cx, interface, routes.as_deref(), &beacon_parts!(self));
            }
            (Purpose::ProbeGateway(interface), Done::GatewayProbed(result)) => {
                self.beacons.gateway_probed(cx.now, &interface, result, &beacon_parts!(self));
            }
            (Purpose::AwaitNeighbour, Done::NeighbourHeard(interface)) => {
                self.beacons.listening_ended(cx.now, interface.as_deref());
            }
            (Purpose::WatchRouters, Done::Routers(findings)) => {
                self.changes.record(self.router_watch.finished(cx, &findings));
            }
            (purpose, done) => panic!("the driver has answered a job for {purpose:?} with {done:?}"),
        }
    }
}
