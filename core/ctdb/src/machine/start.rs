//! From the first event until the node serves: files, ports, the events `setup` and `startup`.

use core::net::{IpAddr, SocketAddr};

use standin_base::host::FileError;
use standin_base::machine::{Effect, Endpoint, PortId, Why};
use standin_base::text::Problems;
use standin_base::time::{Duration, Instant};

use super::super::clients::SOCKET;
use super::super::context::{Cx, Wake, cx};
use super::super::events::{Ended, Event};
use super::super::files::nodes::Nodes;
use super::super::files::public_addresses::PublicAddresses;
use super::super::jobs::{FileRead, Purpose};
use super::super::keepalive::Keepalive;
use super::super::node_links::BUS;
use super::super::notice::{Notice, StartRefusal};
use super::super::plant;
use super::super::public_addresses::Addresses;
use super::super::types::{Generation, NodeFlags, Pnn, RecoveryMode, RunState};
use super::super::wire::RequestData;
use super::event_start::After;
use super::{Daemon, Out};

/// How often a node looks whether it may start up.
const STARTUP_EVERY: Duration = Duration::from_secs(1);

/// When a failed `startup` event is tried again.
const STARTUP_AGAIN: Duration = Duration::from_secs(5);

/// How much longer than `RerecoveryTimeout` a node waits after its recovery.
const STARTUP_MARGIN: Duration = Duration::from_secs(3);

/// The exit status of a wrong configuration (`EX_CONFIG`).
const EXIT_CONFIG: u8 = 78;

/// How far the search for our own number has come.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) enum Boot {
    /// Nothing has happened yet.
    #[default]
    Unborn,
    /// The nodes file is being read.
    Reading,
    /// Listening on this node's address was asked for.
    Trying(Pnn),
    /// We know who we are.
    Done,
}

/// How many problems a file has, and the line of the first.
fn summed_up(problems: &Problems) -> (u32, u32) {
    (problems.len() as u32, problems.iter().next().map_or(0, |problem| problem.line as u32))
}

impl Daemon {
    pub(super) fn refuse_start(&mut self, out: Out<'_>, refusal: StartRefusal) {
        out.notice(Notice::StartRefused(refusal));
        self.exit(out, EXIT_CONFIG);
    }

    /// The nodes file was read: who are we?
    pub(super) fn nodes_read(&mut self, out: Out<'_>, read: FileRead) {
        let Ok(text) = read else { return self.refuse_start(out, StartRefusal::NoNodesFile) };
        match Nodes::parse(&text).map_err(|problems| summed_up(&problems)) {
            Ok(nodes) => self.nodes_known(out, nodes),
            Err((problems, line)) => self.refuse_start(out, StartRefusal::BadNodesFile { problems, line }),
        }
    }

    /// The nodes are known: adopt them, and listen on the configured address or the first one.
    fn nodes_known(&mut self, out: Out<'_>, nodes: Nodes) {
        self.state.adopt(plant::read(self.config.plants, nodes));
        let Some(address) = self.config.listen else { return self.listen_from(out, Pnn(0)) };
        match self.state.find(address) {
            Some(pnn) => self.listen_from(out, pnn),
            None => self.refuse_start(out, StartRefusal::NotANode { address }),
        }
    }

    /// Tries to listen on the first address from a number on, in file order.
    fn listen_from(&mut self, out: Out<'_>, first: Pnn) {
        let mut left = self.state.all().skip(first.0 as usize);
        let Some((pnn, address)) = left.find_map(|pnn| Some((pnn, self.state.address(pnn)?))) else {
            return self.refuse_start(out, StartRefusal::NoOwnAddress);
        };
        self.boot = Boot::Trying(pnn);
        out.push(Effect::Listen { port: BUS, on: Endpoint::Tcp(SocketAddr::new(address, self.config.port)) });
    }

    /// The driver's answer to a wish to listen.
    pub(super) fn port(&mut self, out: Out<'_>, port: PortId, answer: Result<Endpoint, Why>) {
        let pnn = match self.boot {
            _ if port != BUS => self.state.own(),
            Boot::Trying(pnn) => pnn,
            Boot::Unborn | Boot::Reading | Boot::Done => return,
        };
        let Some(address) = self.state.address(pnn) else { return };
        let searches = port == BUS && self.config.listen.is_none();
        match answer {
            Ok(_) if port != BUS => {}
            // With `net.ipv4.ip_nonlocal_bind` every address can be listened on, other hosts' too.
            Ok(_) if searches && !self.kernel.is_local(address) => {
                out.push(Effect::Unlisten { port: BUS });
                self.listen_from(out, Pnn(pnn.0 + 1));
            }
            Ok(_) => self.listening(out, pnn, address),
            Err(_) if searches => self.listen_from(out, Pnn(pnn.0 + 1)),
            Err(why) => self.refuse_start(out, StartRefusal::CannotListen { address, why }),
        }
    }

    /// We are this node.
    fn listening(&mut self, out: Out<'_>, pnn: Pnn, address: IpAddr) {
        self.boot = Boot::Done;
        self.state.me = Some(pnn);
        self.links.resize(self.state.nodes.len());
        self.keepalive.resize(self.state.nodes.len());
        if let Some(node) = self.state.node_mut(pnn) {
            node.flags = NodeFlags::UNHEALTHY;
            node.flags.set(NodeFlags::STOPPED, self.config.start_as_stopped);
            node.flags.set(NodeFlags::PERMANENTLY_DISABLED, self.config.start_as_disabled);
        }
        out.notice(Notice::Listening { pnn, address });
        self.jobs.read_file(out, Purpose::Addresses, &self.config.public_addresses_file);
    }

    /// The public addresses file was read; no file means no addresses.
    pub(super) fn addresses_read(&mut self, now: Instant, out: Out<'_>, read: FileRead) {
        match read.map(|text| PublicAddresses::parse(&text).map_err(|problems| summed_up(&problems))) {
            Ok(Ok(file)) => self.addresses_known(now, out, file),
            Ok(Err((problems, line))) => {
                self.refuse_start(out, StartRefusal::BadAddressesFile { problems, line });
            }
            Err(FileError::Missing) => self.addresses_known(now, out, PublicAddresses::default()),
            Err(_) => self.refuse_start(out, StartRefusal::NoAddressesFile),
        }
    }

    /// The public addresses are known: if this host has their interfaces, hear clients, dial the nodes, run `setup`.
    fn addresses_known(&mut self, now: Instant, out: Out<'_>, file: PublicAddresses) {
        for entry in file.entries() {
            if !entry.interfaces.iter().all(|name| self.kernel.has_interface(name)) {
                return self.refuse_start(out, StartRefusal::NoInterface { address: entry.address });
            }
        }
        self.addresses = Addresses::load(&file);
        self.as_read.addresses = file;
        out.push(Effect::Listen { port: SOCKET, on: Endpoint::Unix(self.config.socket.clone()) });
        for peer in self.state.all() {
            self.links.dial(&mut cx!(self, now, out), &self.state, peer);
        }
        self.refresh_home_nodes(out);
        self.reach(out, RunState::Setup);
        self.run_event(now, out, Event::Setup, After::Setup);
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
        self.awaits_startup = true;
        self.timers.set(Wake::Startup, now + STARTUP_EVERY);
        self.timers.set(Wake::Round, now);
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
        if ready {
            self.start_up(now, out);
        } else {
            self.awaits_startup = true;
            self.timers.set(Wake::Startup, now + STARTUP_EVERY);
        }
    }

    /// Runs the `startup` event.
    pub(super) fn start_up(&mut self, now: Instant, out: Out<'_>) {
        self.awaits_startup = false;
        self.timers.cancel(Wake::Startup);
        self.run_event(now, out, Event::Startup, After::Startup);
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
