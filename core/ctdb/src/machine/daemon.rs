//! The daemon's own state, and what each part of it may ask of the whole.

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::machine::Effect;
use standin_base::sorted::SortedMap;
use standin_base::time::{Duration, Instant};
use standin_base::timers::Timers;
use standin_ctdb_wire::statistics::Counters;
use standin_leases::addresses::kernel::Kernel;
use standin_leases::addresses::reconcile::Reconciler;

use super::super::clients::Clients;
use super::super::config::{self, Config};
use super::super::context::Wake;
use super::super::database_stub::Databases;
use super::super::events::{Ended, Event, Events};
use super::super::jobs::Jobs;
use super::super::keepalive::Keepalive;
use super::super::monitor::Monitor;
use super::super::node_links::Links;
use super::super::pending_requests::{Asker, Requests};
use super::super::plant::Plant;
use super::super::public_addresses::{Addresses, Snapshot};
use super::super::reported_troubles::Told;
use super::super::self_messages::SelfMessages;
use super::super::simulated_databases::Store;
use super::super::state::State;
use super::super::subscribers::Subscribers;
use super::super::tunnels::Tunnels;
use super::super::types::{Capabilities, Generation, NodeFlags, Pnn, RecoveryMode, RunState};
use super::super::wire::TimeVal;
use super::Out;
use super::arp_and_tickle_controls::ArpRequest;
use super::capabilities::Roles;
use super::config_reload::{AsRead, Proposal};
use super::event_start::After;
use super::participation::Standing;
use super::shutdown::Leaving;
use super::start::Boot;
use super::who_serves::placement::Placement;
use super::who_serves::reallocation::Reallocation;
use super::who_serves::waiting_takes::WaitingTakes;
use super::who_serves::which_rules::{LeaseAnnouncements, Rules};

/// What ctdbd runs in its main process.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Daemon {
    pub(super) config: Config,
    pub(super) state: State,
    pub(super) boot: Boot,
    /// The `startup` event is next, as soon as it may run.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) awaits_startup: bool,
    pub(super) links: Links,
    pub(super) keepalive: Keepalive,
    pub(super) requests: Requests,
    pub(super) clients: Clients,
    pub(super) subscribers: Subscribers,
    pub(super) tunnels: Tunnels,
    pub(super) counters: Counters,
    pub(super) databases: Databases,
    pub(super) roles: Roles,
    pub(super) store: Store,
    pub(super) kernel: Kernel,
    pub(super) addresses: Addresses,
    pub(super) as_read: AsRead,
    pub(super) proposal: Option<Proposal>,
    pub(super) events: Events<After>,
    pub(super) monitor: Monitor,
    pub(super) standing: Standing,
    /// Senders of START_RECOVERY that wait for the name of the leader's cluster lock, by question.
    pub(super) lock_names: Vec<(u32, Option<Asker>)>,
    /// The interfaces as the last local check saw them.
    pub(super) interfaces_seen: Option<Snapshot>,
    /// Senders of a TAKEOVER_IP that made us ban ourselves: answered once the addresses are gone.
    pub(super) conflicts: Vec<Asker>,
    /// Deadline for the next monitor event, requested while one is running.
    pub(super) monitor_rerun_at: Option<Instant>,
    /// An interface lost its link, and no monitor event has looked since.
    pub(super) link_lost: bool,
    /// When we last asked for a run because of a node that we lost.
    pub(super) missed: SortedMap<Pnn, Instant>,
    /// When each address was last put back.
    pub(super) put_back: SortedMap<IpAddr, Instant>,
    /// Troubles that the log has already.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) told: Told,
    /// Takes that wait for a change that was under way.
    pub(super) takes: Vec<(IpAddr, Asker)>,
    /// Releases that wait for a change that was under way: the address, the asker, and the next holder.
    pub(super) releases: Vec<(IpAddr, Option<Asker>, Option<Pnn>)>,
    /// Announcements that operators asked for.
    pub(super) arp_requests: VecDeque<ArpRequest>,
    /// The generation whose addresses were last announced as kept.
    pub(super) announced: Generation,
    /// When a node that was lost was last connected again.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) rejoined: Option<Instant>,
    /// We were told to stop, and go on until others serve what we do.
    pub(super) leaving: Option<Leaving>,
    /// The daemon has begun to stop during this input.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) has_begun_to_stop: bool,
    /// The exit status, while the last event waits for another to end.
    pub(super) stopping: Option<u8>,
    /// Events that have ended, and what is to follow each: see [`Ctdb::settle`].
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) ended: VecDeque<(Event, After, Ended)>,
    /// What we say to ourselves.
    pub(super) self_messages: SelfMessages,
    /// Numbers the gatherings.
    pub(super) serial: u32,
    /// What the recovery daemon is to hear of, after this piece of an input: see [`Ctdb::settle`].
    /// The next round need not wait.
    pub(super) prompted: bool,
    /// Nodes came or went, or the leader changed, since the last takeover run.
    pub(super) changed: bool,
    /// Nodes that were lost.
    pub(super) lost: Vec<Pnn>,
    /// Nodes that are no more, and whose faults are forgotten.
    pub(super) forgiven: Vec<Pnn>,
    /// The daemon ends, with this status.
    pub(super) ending: Option<u8>,
    /// Since when we could lead: the oldest wins an election.
    pub(super) could_lead_since: TimeVal,
    pub(super) timers: Timers<Wake>,
    pub(super) jobs: Jobs,
    /// Which rules say who serves an address.
    pub(super) rules: Rules,
    /// What this node and the others have announced about their support for leases.
    #[cfg_attr(feature = "serde", serde(default, alias = "lease_words"))]
    pub(super) lease_announcements: LeaseAnnouncements,
    /// The revision of the list of public addresses that was last compared with the limits of leases.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) addresses_checked: u64,
    /// When `ipreallocated` follows moves by leases.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) reallocation: Reallocation,
    /// The `takeip` events that wait for another node's `releaseip`.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) waiting_takes: WaitingTakes,
    /// Addresses that go by leases, as this host has them.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) reconciler: Reconciler,
    /// Where addresses want to be that go by leases.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) placement: Placement,
    /// The machine has asked to end; nothing is heard any more.
    pub(super) over: bool,
}

impl Daemon {
    /// Whether a lost node has come back so lately that the recovery for it may still be waited for.
    pub(super) fn has_just_rejoined(&self, now: Instant) -> bool {
        self.rejoined.is_some_and(|at| {
            now.since(at) < self.config.tunables.rerecovery_timeout() + Duration::from_secs(2)
        })
    }

    /// A daemon that has not started yet.
    pub(super) fn new(mut config: Config) -> Self {
        if config.databases == config::Databases::Recovers {
            config.capabilities.remove(Capabilities::LMASTER);
        }
        let kernel = if config.test_mode { Kernel::blind() } else { Kernel::default() };
        let as_read = AsRead::born(config.tunables.clone());
        let rules = if config.failover_disabled { Rules::default() } else { Rules::new(config.quorum) };
        Self { config, kernel, as_read, rules, ..Self::default() }
    }

    pub(super) fn can_lead(&self) -> bool {
        self.config.capabilities.contains(Capabilities::LEADER) && !self.state.own_flags().is_inactive()
    }

    /// Whether this node may be given addresses at all.
    pub(super) fn offers(&self) -> bool {
        let mut flags = self.state.own_flags();
        if self.config.plants.has(Plant::UnhealthyOffers) {
            flags.remove(NodeFlags::UNHEALTHY);
        }
        let waits = self.config.fixes.offer_when_ready && !self.rules.are_leases();
        let ready = self.state.recovery_mode == RecoveryMode::Normal || !waits;
        ready
            && !self.gives_away()
            && self.state.runstate == RunState::Running
            && !flags.is_inactive()
            && !flags.is_disabled()
            && self.timers.at(Wake::ServedByLeases).is_none()
    }

    /// Whether this node could take an address now: by leases only while it has a lease.
    pub(super) fn could_take(&self) -> bool {
        self.offers() && self.rules.lease().is_none_or(|lease| lease.is_held)
    }

    /// Whether this node is to shut down, stop or be banned, and gives its addresses to others first.
    pub(super) const fn gives_away(&self) -> bool {
        !matches!(self.leaving, None | Some(Leaving::Serving)) || self.standing.handover.is_some()
    }

    /// Whether this node is changing a public address just now.
    pub(super) fn is_changing(&self, address: IpAddr) -> bool {
        self.reconciler.is_changing(address)
            || self.addresses.get(address).is_some_and(super::super::public_addresses::Entry::is_changing)
    }

    /// The askers of all takes that wait for an address; they wait no more.
    pub(super) fn end_takes(&mut self, address: IpAddr) -> Vec<Asker> {
        self.takes.extract_if(.., |(of, _)| *of == address).map(|(_, asker)| asker).collect()
    }

    /// How long a wait of at most `limit` has lasted.
    pub(super) fn waited(&self, wake: Wake, limit: Duration, now: Instant) -> Duration {
        let left = self.timers.at(wake).map_or(Duration::ZERO, |end| end.since(now));
        Duration::from_micros(limit.as_micros().saturating_sub(left.as_micros()))
    }

    /// The next round need not wait.
    pub(super) const fn prompt(&mut self) {
        self.prompted = true;
    }

    pub(super) fn exit(&mut self, out: Out<'_>, status: u8) {
        self.over = true;
        out.push(Effect::Exit { status });
    }

    #[inline(never)]
    pub(super) fn check_parts(&self) {
        self.links.check();
        self.addresses.check_invariants(self.state.me);
        let loose = !self.config.fixes.both_links || self.config.plants.has(Plant::OneDirectionEnough);
        for pnn in self.state.all().filter(|&pnn| !loose && self.state.is_peer(pnn)) {
            let links = self.links.has_both(pnn);
            assert!(links || !self.state.is_connected(pnn), "{pnn} counts as connected without both links");
        }
    }
}
