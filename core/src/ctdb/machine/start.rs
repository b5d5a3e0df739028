//! From the first event until the node serves: files, ports, the events `setup` and `startup`.

use alloc::string::String;
use alloc::vec::Vec;

use super::super::clients::{SOCKET, STATUS_SOCKET};
use super::super::context::{Cx, Wake, cx};
use super::super::events::{Ended, Event};
use super::super::files::node_list;
use super::super::files::nodes::Nodes;
use super::super::files::public_addresses::PublicAddresses;
use super::super::jobs::Purpose;
use super::super::keepalive::Keepalive;
use super::super::node_links::BUS;
use super::super::notice::{Notice, StartRefusal};
use super::super::public_addresses::Addresses;
use super::super::startup;
use super::super::types::{Generation, NodeFlags, RecoveryMode, RunState};
use super::super::wire::RequestData;
use super::event_start::After;
use super::{Daemon, EXIT_CONFIG, Out};
use crate::host::FileError;
use crate::machine::{Effect, Endpoint, PortId, Why};
use crate::time::{Duration, Instant};

/// How often a node looks whether it may start up.
const STARTUP_EVERY: Duration = Duration::from_secs(1);

/// When a failed `startup` event is tried again.
const STARTUP_AGAIN: Duration = Duration::from_secs(5);

/// How much longer than `RerecoveryTimeout` a node waits after its recovery.
const STARTUP_MARGIN: Duration = Duration::from_secs(3);

impl Daemon {
    /// The nodes file was read: who are we?
    pub(super) fn nodes_read(&mut self, now: Instant, out: Out<'_>, read: &Result<Vec<u8>, FileError>) {
        let step = match startup::nodes_of(read) {
            Ok(nodes) => {
                startup::nodes_known(&mut self.boot, &mut cx!(self, now, out), &mut self.state, nodes)
            }
            Err(refusal) => startup::Step::Refused(refusal),
        };
        self.boot_step(now, out, step);
    }

    /// The list was read that this node kept when it last ran.
    pub(super) fn kept_list_read(&mut self, now: Instant, out: Out<'_>, read: Result<Vec<u8>, FileError>) {
        let line = match read.as_deref().map(|text| node_list::parse(&String::from_utf8_lossy(text))) {
            Ok(Ok(list)) => {
                self.kept_list = Some(list);
                0
            }
            Ok(Err(problem)) => problem.line as u32,
            Err(FileError::Missing) => 0,
            Err(_) => 1,
        };
        if line > 0 {
            out.notice(Notice::StartRefused(StartRefusal::BadNodeList { line }));
            return self.exit(out, EXIT_CONFIG);
        }
        self.begin_as_node(now, out);
    }

    /// A node by `standin.toml` finds out who it is. What was in force counts, whatever the file says.
    pub(super) fn begin_as_node(&mut self, now: Instant, out: Out<'_>) {
        let Some(cluster) = &self.config.cluster else { return };
        let file = || Nodes::of(cluster.nodes.iter().copied().map(Some));
        let nodes = self.kept_list.as_ref().map_or_else(file, node_list::numbered);
        let step = startup::nodes_known(&mut self.boot, &mut cx!(self, now, out), &mut self.state, nodes);
        self.boot_step(now, out, step);
    }

    fn boot_step(&mut self, now: Instant, out: Out<'_>, step: startup::Step) {
        match step {
            startup::Step::Wait => {}
            startup::Step::Refused(StartRefusal::NoOwnAddress | StartRefusal::NotANode { .. })
                if self.kept_list.take().is_some() =>
            {
                // It has another address since.
                self.begin_as_node(now, out);
            }
            startup::Step::Refused(refusal) => {
                out.notice(Notice::StartRefused(refusal));
                self.exit(out, EXIT_CONFIG);
            }
            startup::Step::Up(pnn, address) => {
                self.state.me = Some(pnn);
                self.links.resize(self.state.nodes.len());
                self.keepalive.resize(self.state.nodes.len());
                let mut own = NodeFlags::UNHEALTHY;
                own.set(NodeFlags::STOPPED, self.config.start_as_stopped);
                own.set(NodeFlags::PERMANENTLY_DISABLED, self.config.start_as_disabled);
                if let Some(node) = self.state.node_mut(pnn) {
                    node.flags = own;
                }
                if let Some(time) = self.config.disabled_for {
                    self.timers.set(Wake::Enable, now + time);
                }
                out.notice(Notice::Listening { pnn, address });
                match &self.config.cluster {
                    Some(cluster) => self.addresses_read(now, out, Ok(cluster.addresses.clone())),
                    None => self.jobs.read_file(out, Purpose::Addresses, &self.config.public_addresses_file),
                }
            }
        }
    }

    /// The public addresses are known: hear clients, dial the nodes, run `setup`.
    pub(super) fn addresses_read(
        &mut self,
        now: Instant,
        out: Out<'_>,
        read: Result<PublicAddresses, StartRefusal>,
    ) {
        match read.and_then(|file| startup::placeable(file, &self.kernel)) {
            Ok(file) => {
                self.addresses = Addresses::load(&file);
                self.as_read.addresses = file;
            }
            Err(refusal) => {
                out.notice(Notice::StartRefused(refusal));
                return self.exit(out, EXIT_CONFIG);
            }
        }
        out.push(Effect::Listen { port: SOCKET, on: Endpoint::Unix(self.config.socket.clone()) });
        if let Some(socket) = &self.config.status_socket {
            out.push(Effect::Listen { port: STATUS_SOCKET, on: Endpoint::Unix(socket.clone()) });
        }
        for peer in self.state.all() {
            self.links.dial(&mut cx!(self, now, out), &self.state, peer);
        }
        self.reach(out, RunState::Setup);
        self.run_event(now, out, Event::Setup, After::Setup);
    }

    pub(super) fn port(&mut self, now: Instant, out: Out<'_>, port: PortId, answer: Result<Endpoint, Why>) {
        if port == BUS {
            let answer = answer.map(|_| ());
            let mut cx = cx!(self, now, out);
            let step = startup::port_answer(&mut self.boot, &mut cx, &self.state, &self.kernel, answer);
            self.boot_step(now, out, step);
        } else if let (Err(why), Some(address)) = (answer, self.state.address(self.state.own())) {
            out.notice(Notice::StartRefused(StartRefusal::CannotListen { address, why }));
            self.exit(out, EXIT_CONFIG);
        }
    }

    pub(super) fn reach(&mut self, out: Out<'_>, to: RunState) {
        self.state.runstate = to;
        out.notice(Notice::RunStateReached { to });
    }

    /// The `setup` event is over: keepalives and the recovery loop begin.
    pub(super) fn take_part(&mut self, now: Instant, out: Out<'_>) {
        self.reach(out, RunState::FirstRecovery);
        self.could_lead_since = self.state.time_of_day(now);
        self.timers.set(Wake::Keepalive, now + Keepalive::interval(&self.config));
        self.timers
            .set(Wake::Tickles, now + self.config.tunables.tickle_update_interval().max(STARTUP_EVERY));
        // By leases a node serves before the first recovery: no database of ours has to wait for it.
        let waits = if self.rules.are_leases() { Duration::ZERO } else { STARTUP_EVERY };
        self.timers.set(Wake::Startup, now + waits);
        if !self.elections_rest {
            self.timers.set(Wake::Round, now);
        }
    }

    /// Once a second until the `startup` event: may it run?
    pub(super) fn startup_due(&mut self, now: Instant, out: Out<'_>) {
        let pause = self.config.tunables.rerecovery_timeout() + STARTUP_MARGIN;
        let long_ago = |at: Instant| now.since(at) >= pause;
        // In test mode one need not be over.
        let rested = self.config.test_mode || self.state.recovery_finished.is_some_and(long_ago);
        let ready = self.state.generation != Generation::INVALID
            && self.state.recovery_mode == RecoveryMode::Normal
            && rested
            && self.state.runstate >= RunState::Startup;
        if ready || self.rules.are_leases() {
            self.run_event(now, out, Event::Startup, After::Startup);
        } else {
            self.timers.set(Wake::Startup, now + STARTUP_EVERY);
        }
    }

    /// The `startup` event has ended: the node serves from now on, or tries again.
    pub(super) fn startup_ended(&mut self, now: Instant, out: Out<'_>, ended: Ended) {
        if ended != Ended::Ok {
            return self.timers.set(Wake::Startup, now + STARTUP_AGAIN);
        }
        if self.state.runstate == RunState::Shutdown {
            return;
        }
        self.reach(out, RunState::Running);
        self.notify("startup", now, out);
        self.pass_on(now, out, &RequestData::Startup);
        self.monitor.restart();
        let wait = if self.rules.are_leases() { Duration::ZERO } else { self.monitor.wait() };
        self.timers.set(Wake::Monitor, now + wait);
    }
}
