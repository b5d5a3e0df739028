//! A node that takes part in its cluster. Each input goes to the part that it concerns; [`Node::settle`] then carries
//! the consequences from part to part, in a fixed order.
//!
//! A file calls only those after it: `inputs`, `settle`, `receiving`, `requests`, `reconciling`, `sending`, `peer_events`,
//! and this one.

/// Borrows the fields of an [`Overview`](crate::report::Overview). Unlike a method, this leaves the others free to be changed.
macro_rules! overview {
    ($node:ident) => {
        $crate::report::Overview {
            settings: &$node.settings,
            host: &$node.host,
            peers: &$node.peers,
            quorum: &$node.quorum,
            pace: &$node.pace,
            health: &$node.health,
            addresses: &$node.addresses,
            beacons: &$node.beacons,
            maintenance: &$node.maintenance,
            own: &$node.own,
        }
    };
}

/// The same for the [`Parts`](crate::beacons::Parts) that beacons read.
macro_rules! beacon_parts {
    ($node:ident) => {
        $crate::beacons::Parts {
            settings: &$node.settings,
            peers: &$node.peers,
            transport: &$node.transport,
            pace: &$node.pace,
            local: $node.addresses.local(),
            addresses: &$node.addresses,
            criteria: $node.health.criteria(),
            is_paused: $node.maintenance.is_paused(),
            is_stopping: $node.shutdown.has_begun(),
            runs_hooks: !$node.hooks.is_idle(),
        }
    };
}

mod inputs;
mod peer_events;
mod promoting;
mod receiving;
mod reconciling;
mod requests;
mod sending;
mod settle;
mod verdict;

use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::net::{IpAddr, SocketAddr};

use standin_base::machine::{DatagramPath, Deadline, Level};
use standin_base::private::Private;
use standin_base::time::{Duration, Instant};
use standin_leases::lists;
use standin_leases::timing::Timing;

use crate::addresses::Addresses;
use crate::addresses::life_cycle::AddressState;
use crate::addresses::local::LocalAddresses;
use crate::api::config::{Config, Fence};
use crate::api::notice::Notice;
use crate::api::status::{CheckStatus, Status};
use crate::beacons::Beacons;
use crate::changes::ChangeTracker;
use crate::clients::Clients;
use crate::clients::resets::ConnectionCounts;
use crate::commands::Commands;
use crate::context::Context;
use crate::health::HealthChecks;
use crate::history::Moves;
use crate::hooks::Hooks;
use crate::host_facts::HostFacts;
use crate::maintenance::MaintenanceState;
use crate::placement::assignment::Assignment;
use crate::placement::offers::OwnReport;
use crate::quorum::Quorum;
use crate::quorum::timing::Pace;
use crate::report::Alerts;
use crate::report::holder_answer::HolderAnswer;
use crate::router_watch::{self, RouterWatch};
use crate::settings::Settings;
use crate::shutdown::Shutdown;
use crate::transport::Transport;
use crate::transport::peer_histories::PeerHistories;
use crate::transport::peers::Peers;
use crate::transport::wire::Message;
use crate::verdict::Verdicts;

/// The earliest next wake: a machine that is due again at once counts as spinning.
const TICK: Duration = Duration::from_millis(1);
/// How much later than this node's the other ports of a failing switch may lose their carriers.
const LINK_GRACE: Duration = Duration::from_millis(100);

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
    /// The same, if that stall has ended its lease.
    #[cfg_attr(feature = "serde", serde(default))]
    lapse_ends: Instant,
}

/// A running node.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Node {
    settings: Settings,
    host: HostFacts,
    clock: Clock,
    changes: ChangeTracker,
    peers: Peers,
    transport: Transport,
    quorum: Quorum,
    pace: Pace,
    health: HealthChecks,
    addresses: Addresses,
    #[cfg_attr(feature = "serde", serde(default))]
    beacons: Beacons,
    clients: Clients,
    maintenance: MaintenanceState,
    assignment: Assignment,
    own: OwnReport,
    alerts: Alerts,
    moves: Moves,
    commands: Commands,
    hooks: Hooks,
    #[cfg_attr(feature = "serde", serde(default))]
    router_watch: RouterWatch,
    #[cfg_attr(feature = "serde", serde(default))]
    peer_histories: PeerHistories,
    #[cfg_attr(feature = "serde", serde(default))]
    verdicts: Verdicts,
    shutdown: Shutdown,
    /// What the answer to the last heartbeat has to call taken, and that heartbeat's incarnation.
    #[cfg_attr(feature = "serde", serde(default))]
    objections: Option<(u64, lists::Addresses)>,
}

impl Node {
    pub(crate) fn next_deadline(&self) -> Option<Deadline> {
        let (mut at, mut why) = (self.quorum.leases().next_deadline(), "leases");
        let mut timer = |due: Option<Instant>, name| {
            if let Some(due) = due.filter(|due| *due < at) {
                (at, why) = (due, name);
            }
        };
        timer(self.has_news().then_some(Instant::START), "offers");
        timer(self.offers_wait_until(), "offers");
        timer(self.quorum.permits_due(), "permits");
        timer(Some(self.clock.peer_timeout), "peers");
        timer(Some(self.transport.streams().next_deadline()), "streams");
        timer(self.addresses.local().next_deadline(), "addresses");
        timer(Some(self.beacons.next_deadline()), "beacons");
        timer(Some(self.clients.resets().next_deadline()), "resets");
        timer(self.addresses.sockets().next_deadline(), "sockets");
        timer(self.assignment.next_deadline(), "placement");
        timer(self.health.checks().next_deadline(), "checks");
        timer(self.addresses.routes().next_deadline(), "routes");
        timer(self.addresses.claims().next_deadline(), "claims");
        timer(self.maintenance.drains().next_deadline(), "drain");
        timer(self.maintenance.pause_ends(), "pause");
        timer(self.shutdown.next_deadline(), "shutdown");
        timer(self.addresses.services().next_deadline(), "services");
        let at = if at > self.clock.last_input { at } else { self.clock.last_input + TICK };
        (!self.shutdown.has_exited()).then_some(Deadline { at, why })
    }

    fn has_news(&self) -> bool {
        self.changes.has_unreported() || self.own.offers_are_outdated() && self.offers_wait_until().is_none()
    }

    /// A holder with connections goes on offering its addresses for a moment after losing their link. If the switch has
    /// failed, the other nodes lose theirs meanwhile, and a move would only have broken the connections.
    fn offers_wait_until(&self) -> Option<Instant> {
        let until = self.addresses.local().link_lost()? + LINK_GRACE;
        let may_have_connections =
            || self.connection_counts().tracked > 0 || !self.settings.config.reset_clients;
        let keeps = || self.settings.config.keep_connections > Duration::ZERO && !self.shutdown.has_begun();
        (self.clock.last_input < until && may_have_connections() && keeps()).then_some(until)
    }

    /// # Panics
    /// If an invariant is broken.
    pub(crate) fn check(&self) {
        self.addresses.check();
        self.clients.check();
        self.quorum.check();
        assert!(self.peers.get(self.settings.endpoint.ip()).is_none(), "a node is not its own peer");
    }

    pub(crate) fn status(&self, now: Instant) -> Status {
        let mut status = overview!(self).status(now, &self.transport);
        let reports = overview!(self).reports();
        self.assignment.add_waits(now, &mut status, &reports, &self.settings.config, self.health.criteria());
        let inputs = (&self.settings.config, self.health.criteria(), self.addresses.last_holders());
        status.shared_failures = self.assignment.shared_failures(now, &status, &reports, inputs);
        self.moves.recent().add_to_status(now, &mut status, &self.host);
        self.moves.add_service_outages(now, &mut status, &overview!(self), &self.transport);
        overview!(self).add_pending_hooks(now, &mut status, &self.hooks);
        status.standby_checks = self.alerts.standby_checks.names().cloned().collect();
        router_watch::reports::add_to_status(now, &mut status, self.router_watch.encoded(), &self.peers);
        self.host.files.apply_to(&mut status);
        status
    }

    pub(crate) fn log_level(&self, notice: &Notice) -> Level {
        if self.alerts.is_expected(notice, &self.settings, &self.peers, &self.quorum) {
            Level::Info
        } else if self.moves.recent().is_failover(notice) {
            Level::Warn
        } else {
            notice.severity()
        }
    }

    fn details_message(&self, now: Instant) -> Message {
        Message::Details {
            details: overview!(self).details(now, &self.transport, self.router_watch.encoded()).into(),
        }
    }

    pub(crate) fn lease_end(&self) -> Option<Instant> {
        if let Some(closed_at) = self.quorum.fence_closed_at() {
            return Some(closed_at);
        }
        self.quorum.leases().lease_end().map(|end| self.beacons.fence_end(end).min(self.quorum.permits_end()))
    }

    pub(crate) const fn config(&self) -> &Config {
        &self.settings.config
    }

    pub(crate) const fn endpoint(&self) -> SocketAddr {
        self.settings.endpoint
    }

    pub(crate) const fn fence(&self) -> Fence {
        self.pace.fence()
    }

    pub(crate) fn fence_fallback(&self) -> Option<&Private> {
        self.pace.fallback_reason(&self.host, &self.settings)
    }

    pub(crate) const fn timing(&self) -> Timing {
        *self.pace.timing()
    }

    pub(crate) const fn quorum(&self) -> &Quorum {
        &self.quorum
    }

    pub(crate) const fn local(&self) -> &LocalAddresses {
        self.addresses.local()
    }

    pub(crate) const fn blocked(&self) -> &BTreeSet<IpAddr> {
        self.addresses.blocked()
    }

    pub(crate) const fn blocked_revision(&self) -> u64 {
        self.addresses.blocked_revision()
    }

    pub(crate) const fn provisional(&self) -> &BTreeSet<IpAddr> {
        self.addresses.provisional()
    }

    pub(crate) fn checks(&self) -> impl Iterator<Item = &CheckStatus> {
        self.health.checks().statuses()
    }

    pub(crate) const fn status_revision(&self) -> u64 {
        self.changes.revision() + self.addresses.local().held_revision() + self.moves.recent().revision()
    }

    pub(crate) const fn connection_counts(&self) -> ConnectionCounts {
        self.clients.resets().counts()
    }

    pub(crate) fn additional_paths(&self) -> &[DatagramPath] {
        self.transport.paths().additional()
    }

    pub(crate) fn last_heard(&self) -> impl Iterator<Item = (IpAddr, Instant)> {
        self.peers.iter().filter_map(|(address, peer)| Some((address, peer.heard?)))
    }

    pub(crate) fn is_paused(&self) -> bool {
        self.maintenance.is_paused()
    }

    pub(crate) const fn is_ready(&self) -> bool {
        self.own.ready()
    }

    pub(crate) fn address_state(&self, address: IpAddr) -> AddressState {
        self.addresses.state(address, &self.quorum)
    }

    pub(crate) fn holder_answer(&self, address: IpAddr) -> HolderAnswer {
        overview!(self).holder_answer(address)
    }

    pub(crate) const fn holder_revision(&self) -> u64 {
        self.status_revision()
            + self.blocked_revision()
            + self.addresses.local().presence_revision()
            + self.quorum.leases().changes()
    }

    pub(crate) fn renewed_addresses(&self) -> Vec<IpAddr> {
        self.addresses.renewed(&self.quorum)
    }

    pub(crate) fn keeps_sockets_of(&self, address: IpAddr) -> bool {
        self.addresses.sockets().has(address)
    }

    pub(crate) fn is_unwanted(&self, address: IpAddr) -> bool {
        self.addresses.is_unwanted(address, &self.quorum)
    }

    pub(crate) fn take_tunneled(&mut self) -> Vec<(IpAddr, Vec<u8>)> {
        self.transport.take_tunneled()
    }

    pub(crate) fn send_tunnel(&mut self, cx: &mut Context<'_>, to: IpAddr, bytes: Vec<u8>) -> bool {
        self.transport.send(cx, to, &Message::Tunnel { bytes })
    }
}
