//! Routes inputs to the parts and acts on their results. The machine holds two values, the daemon and the recovery
//! daemon, just as ctdbd is two processes.
//!
//! | files, highest layer first | job |
//! |---|---|
//! | `mod.rs` `packets.rs` | receive each input and route it |
//! | `who_serves/` | which node serves a public address, by takeover runs or by leases |
//! | `graceful_stop.rs` `between_daemons.rs` | what involves both daemons: shutdown without downtime, and passing events between them |
//! | `recovery_daemon/` | elections, the recovery loop, recoveries and takeover runs; it reaches the daemon through `Access` |
//! | `client_requests.rs` | packets from local clients |
//! | `controls.rs` `event_end.rs` | dispatch tables: the handler of each control, and what follows each event |
//! | `kernel_events.rs` `health.rs` | the local address check, the kernel's reports, the `monitor` event |
//! | `recovery_controls.rs` | the controls that a leader sends during a recovery |
//! | `other_version.rs` `participation.rs` `node_liveness.rs` | peers of another version; this node's flags, bans and stops; which nodes are connected |
//! | `database_controls.rs` `client_registrations.rs` | controls for databases, which are not stored here; what clients have registered |
//! | `start.rs` `shutdown.rs` `config_reload.rs` `capabilities.rs` | start-up events; shutdown and its time limit; reloading files; this node's roles |
//! | `arp_and_tickle_controls.rs` | gratuitous ARP and tickle lists |
//! | `requests.rs` `messages.rs` `event_start.rs` `daemon_info.rs` | sending requests, replies and messages; starting events; counters |
//! | `home_nodes.rs` | the file that says where addresses are at home |
//! | `daemon.rs` | the daemon's state |
//! | `inspection.rs` | read-only access for traces and checkers |
//!
//! A file calls only files below it in this table. A lower file leaves anything that concerns a higher one in the state,
//! such as an event that finished immediately, a lost node or the daemon's exit. `between_daemons.rs` acts on it after
//! each step of an input.

mod arp_and_tickle_controls;
mod between_daemons;
mod capabilities;
mod client_registrations;
mod client_requests;
mod config_reload;
mod controls;
mod daemon;
mod daemon_info;
mod database_controls;
mod event_end;
mod event_start;
mod graceful_stop;
mod health;
mod home_nodes;
mod inspection;
mod kernel_events;
mod messages;
mod node_liveness;
mod other_version;
mod packets;
mod participation;
mod recovery_controls;
mod recovery_daemon;
mod requests;
mod shutdown;
mod start;
mod who_serves;

use core::net::SocketAddr;

use standin_base::host::{Done, Fact, Job, LockNews};
use standin_base::machine::{
    AddressLease, Datagram, Deadline, Depth, Input, JobId, LinkInput, Machine, Outbox,
};
use standin_base::time::Instant;

use self::between_daemons::{Access, via};
use self::daemon::Daemon;
pub use self::database_controls::{DatabaseView, RecordView};
use self::event_start::After;
pub(super) use self::inspection::Offer;
pub use self::inspection::PublicView;
use self::recovery_daemon::RecoveryDaemon;
use self::start::Boot;
use self::who_serves::majority::Quorum;
pub use self::who_serves::no_leases::NoLeases;
use super::config::{Config, Timing};
use super::context::{Cx, Wake, cx};
use super::control_answers::{self, Answer};
use super::events::Event;
use super::files::nodes::Nodes;
use super::jobs::Purpose;
use super::notice::{DropCause, FlagsCause, Notice, Stop, Unanswered};
use super::wire::ReplyData;

/// A node of a CTDB cluster: ctdbd's main process and its recovery daemon, in one value.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Ctdb {
    daemon: Daemon,
    recovery: RecoveryDaemon,
    quorum: Option<Quorum>,
}

/// What the operator's side can say outside the wire.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Order {
    /// Stop in order (SIGTERM).
    Stop,
    /// Read the nodes, the public addresses and the tunables file again, and take over how each
    /// differs from what it was (SIGHUP).
    Reload,
    /// Use this lease timing from now on.
    SetLeaseTiming(Timing),
    /// The host's own kernel has dropped an announcement of this address. By leases, an address for which that goes on is
    /// left to other nodes.
    AnnouncementDropped(core::net::IpAddr),
}

/// The exit status of a node that another version, or its nodes file, drives out.
const EXIT_FATAL: u8 = 1;

pub(super) type Out<'a> = &'a mut Outbox<Ctdb>;

impl Ctdb {
    /// A node that has not started yet. From the seed it draws the generations of its recoveries.
    #[must_use]
    pub fn new(config: Config, seed: u64) -> Self {
        Self { daemon: Daemon::new(config), recovery: RecoveryDaemon::new(seed), quorum: None }
    }

    /// Every input but bytes; apart from them, because they come a hundred times as often.
    #[inline(never)]
    fn handle_rare(&mut self, now: Instant, input: Input<'_, Self>, out: Out<'_>) {
        match input {
            Input::Link(link, input) => self.link(now, out, link, input),
            Input::Wake => self.woken(now, out),
            Input::Port(port, answer) => self.daemon.port(out, port, answer),
            Input::Job(job, done) => self.job_done(now, out, job, done),
            Input::Fact(fact) => self.daemon.fact(now, out, &fact),
            Input::Order(Order::Stop) => self.daemon.stop(now, out, Stop::Ordered),
            // A node that is still starting reads the files anyway.
            Input::Order(Order::Reload) if self.daemon.boot != Boot::Done => {}
            Input::Order(Order::Reload) => self.daemon.reload(out),
            Input::Order(Order::SetLeaseTiming(timing)) => self.set_lease_timing(now, timing),
            Input::Order(Order::AnnouncementDropped(address)) => self.announcement_dropped(now, out, address),
        }
    }

    fn woken(&mut self, now: Instant, out: Out<'_>) {
        if self.daemon.boot == Boot::Unborn {
            self.daemon.state.born = now;
            self.daemon.boot = Boot::Reading;
            return self.daemon.run_event(now, out, Event::Init, After::Init);
        }
        self.daemon.note_standstill(now);
        while let Some(wake) = self.daemon.timers.pop_due(now) {
            match wake {
                Wake::Keepalive => self.daemon.keepalive_tick(now, out),
                Wake::DialLimit(pnn) => {
                    let mut cx = cx!(self.daemon, now, out);
                    let event = self.daemon.links.dial_limit(&mut cx, &self.daemon.state, pnn);
                    self.daemon.link_event(now, out, event);
                }
                Wake::Redial(pnn) => {
                    self.daemon.links.dial(&mut cx!(self.daemon, now, out), &self.daemon.state, pnn);
                }
                Wake::Requests => {
                    for late in self.daemon.requests.take_late(&mut cx!(self.daemon, now, out)) {
                        self.daemon.unanswered(out, late, Unanswered::TimedOut);
                    }
                }
                Wake::Monitor => self.daemon.monitor_due(now, out),
                Wake::Startup => self.daemon.startup_due(now, out),
                Wake::Announce(address) => {
                    self.daemon.addresses.announce_due(&mut cx!(self.daemon, now, out), address);
                }
                Wake::ArpRequest => self.daemon.arp_requests_due(now, out),
                Wake::Tickles => self.daemon.tickles_due(now, out),
                Wake::DropAll => self.daemon.drop_all(now, out, DropCause::RecoveryTooLong, None),
                Wake::BanEnd => self.daemon.unban(out, FlagsCause::BanEnd),
                Wake::Round => self.recovery.round_due(via!(self, now, out)),
                Wake::Broadcast => self.recovery.broadcast_due(via!(self, now, out)),
                Wake::LeaderTimeout => self.recovery.leader_missed(via!(self, now, out)),
                Wake::Election => self.recovery.election_over(via!(self, now, out)),
                Wake::Vote => self.recovery.vote(via!(self, now, out)),
                Wake::LockTry => self.recovery.lock_late(via!(self, now, out)),
                Wake::LockCheck => self.daemon.lock_checked(now, out, LockNews::TimedOut),
                Wake::Leave => self.leave_due(now, out),
                Wake::HandOver => self.daemon.end_handover(now, out),
                Wake::LockSlow => self.recovery.lock_slow(via!(self, now, out)),
                Wake::Enable => self.daemon.enable_due(now, out),
                // Their absence is what counts.
                Wake::TakeoverRunsOn | Wake::RecoveriesOn | Wake::ServedByLeases => {}
                // Each input is followed by a look at them.
                Wake::Lease => {}
            }
            self.settle(now, out);
        }
    }

    fn job_done(&mut self, now: Instant, out: Out<'_>, job: JobId, done: Done) {
        let Some(purpose) = self.daemon.jobs.purpose(job).cloned() else { return };
        match (&purpose, &done) {
            (Purpose::Lock, Done::Lock(news)) => {
                return self.recovery.lock_news(via!(self, now, out), job, *news);
            }
            (Purpose::LockCheck, Done::Lock(news)) => return self.daemon.lock_checked(now, out, *news),
            _ => drop(self.daemon.jobs.ended(job)),
        }
        match (purpose, done) {
            (Purpose::Boot, Done::Read(read)) => self.daemon.nodes_read(out, read),
            (Purpose::Reload(reloader), Done::Read(read)) => {
                self.daemon.nodes_reread(now, out, reloader, read);
            }
            (Purpose::ShowNodes(asker), Done::Read(read)) => {
                let file = read.ok().and_then(|text| Nodes::parse(&text).ok());
                let answer = file
                    .map_or(Answer::REFUSED, |file| control_answers::shown(&file, self.daemon.config.port));
                self.daemon.reply_all(out, asker, &answer);
            }
            (Purpose::Addresses, Done::Read(read)) => self.daemon.addresses_read(now, out, read),
            (Purpose::ReloadAddresses(reloader), Done::Read(read)) => {
                self.daemon.addresses_reloaded(out, reloader, read);
            }
            (Purpose::HomeNodes(ticket), Done::Read(read)) => {
                self.recovery.homes_read(via!(self, now, out), ticket, read);
            }
            (Purpose::HomeNodesForLeases, Done::Read(read)) => self.daemon.home_nodes_read(out, read),
            (Purpose::Report(asker), Done::Read(read)) => {
                let check_output = read.ok().filter(|_| self.daemon.events.failed_check().is_some());
                let unheard = self.quorum.iter().flat_map(|quorum| quorum.paths.unheard()).collect();
                let report = self.daemon.node_report(now, check_output, unheard);
                self.daemon.reply_all(out, asker, &report);
            }
            (Purpose::HostTells(asker), Done::Read(read)) => {
                let answer = read.map_or(Answer::REFUSED, |told| Answer::data(ReplyData::Raw(told)));
                self.daemon.reply_all(out, asker, &answer);
            }
            (Purpose::ScriptOptions, Done::Read(read)) => self.daemon.script_options_read(now, out, read),
            (Purpose::ReloadTunables, Done::Read(read)) => self.daemon.tunables_reloaded(out, read),
            (Purpose::ChangeAddress(place, adds), Done::Address(done)) => {
                self.daemon.address_changed(now, (place, adds), done, out);
            }
            (Purpose::Event, done) => {
                let ended = self.daemon.events.done(&mut cx!(self.daemon, now, out), job, done);
                self.daemon.ended.extend(ended);
            }
            _ => {}
        }
    }
}

impl Machine for Ctdb {
    type Job = Job;
    type Done = Done;
    type Fact = Fact;
    type Order = Order;
    type Notice = Notice;

    fn handle(&mut self, now: Instant, input: Input<'_, Self>, out: &mut Outbox<Self>) {
        if self.daemon.over {
            return;
        }
        let is_bytes = matches!(input, Input::Link(_, LinkInput::Bytes(_)));
        if let Input::Link(link, LinkInput::Bytes(bytes)) = input {
            // Bytes are lent: to find out that nothing is to be dropped would take a call.
            core::mem::forget(input);
            self.bytes(now, out, link, bytes);
        } else {
            self.handle_rare(now, input, out);
        }
        self.settle(now, out);
        if self.daemon.leaving.is_some() {
            self.leave_on(now, out);
            self.settle(now, out);
        }
        if !self.daemon.self_messages.is_empty() {
            self.read_self_messages(now, out);
        }
        while !self.daemon.over
            && (self.daemon.standing.handover.is_some() || self.daemon.standing.steps_down)
        {
            self.step_down(now, out);
            self.settle(now, out);
            if self.daemon.self_messages.is_empty() {
                break;
            }
            self.read_self_messages(now, out);
        }
        if self.daemon.knows_leases() {
            if core::mem::take(&mut self.daemon.has_begun_to_stop) {
                self.warn_if_majority_ends(now, out);
            }
            self.tend_leases(now, out, !is_bytes);
            self.settle(now, out);
        }
    }

    fn datagrams_at(&self) -> Option<SocketAddr> {
        self.heartbeats_at()
    }

    fn datagram(&mut self, now: Instant, datagram: &Datagram, out: &mut Outbox<Self>) {
        if !self.daemon.over {
            self.lease_datagram(now, out, datagram);
            self.tend_leases(now, out, false);
            self.settle(now, out);
        }
    }

    fn address_lease(&self) -> Option<AddressLease> {
        let fence = self.daemon.rules.timing()?.fence;
        Some(AddressLease { end: self.lease_end()?, fence })
    }

    fn next_deadline(&self) -> Option<Deadline> {
        if self.daemon.over { None } else { self.daemon.timers.next() }
    }

    #[inline]
    fn check(&self, depth: Depth) {
        if let Some(me) = self.daemon.state.me {
            assert!(self.daemon.state.is_connected(me), "{me} counts itself as disconnected");
        }
        if depth == Depth::Whole && !self.daemon.over {
            self.check_leased();
            self.daemon.check_parts();
        }
    }
}
