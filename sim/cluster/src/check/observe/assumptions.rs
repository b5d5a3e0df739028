//! What the guarantee assumes, and on which hosts and for how long a fault has broken that.

use standin_base::sorted::SortedSet;
use standin_base::time::Duration;
use standin_cluster::Fence;
use standin_leases::timing::{KERNEL_FENCE, Timing};
use standin_sim_engine::world::World;
use standin_sim_engine::world::host::Clock;
use standin_sim_engine::world::ids::{HostId, Net};
use standin_sim_engine::world::network::Weather;
use standin_sim_engine::world::time::Moment;

use super::observer::{DRIFT_MAX, Daemon, Link, Observer};
use super::protection::Protection;
use super::timeline::{Lingering, Since, before};
use crate::daemon::Simulated;

/// The longest grant of the usual timings, and the election or expiry query that follows its end.
const GRANT: Duration = Duration::from_secs(1);
/// The time in which a daemon that runs finds its packet fence defeated.
const FENCE_CHECK: Duration = Duration::from_secs(1);
/// How long two nodes of a pair take to notice that both serve.
const REUNION: Duration = Duration::from_micros(333_334);

/// An assumption of `docs/reference/guarantees.md`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Assumption {
    Pair,
    Clocks,
    Fence,
    NodeList,
    ForcedQuorum,
    ManualAddress,
    Clone,
    PairNodes,
    PairTiming,
}

/// The name of each, and what breaks it.
pub(crate) const ASSUMPTIONS: &[(&str, &str)] = &[
    ("pair", "the two nodes of a pair exchanged neither heartbeats nor beacons"),
    ("clocks", "a voter's clock jumped or was more than 1% off"),
    ("fence", "a host's fence did not hold"),
    ("node-list", "hosts without the current node list formed a second cluster"),
    ("forced-quorum", "a quorum was forced"),
    ("manual-address", "an operator added an address to a host by hand"),
    ("clone", "two hosts ran with the same node address"),
    ("pair-nodes", "`nodes` was changed while a node of a pair received no heartbeats"),
    ("pair-timing", "a node of a pair stalled with a longer timing than its partner had heard of"),
];

impl Assumption {
    pub(crate) const fn clause(self) -> &'static str {
        ASSUMPTIONS[self as usize].1
    }
}

/// How the assumptions stand on one host.
#[derive(Clone, Debug, Default)]
pub(crate) struct HostState {
    clock: Clock,
    /// The sum of its clock's recent jumps, and the time of the last.
    jumped: (Duration, Moment),
    /// A jump may have ended even a grant that is being renewed.
    pub(crate) clock_jumped: Lingering,
    /// Its rate or a smaller jump exceeds the grants' margin.
    pub(crate) clock_drifts: Lingering,
    /// A stall or a link may have kept it from renewing its lease.
    pub(crate) misses_renewals: Lingering,
    /// Its addresses may outlast its lease.
    unfenced: Lingering,
    fence_defeated: Since<bool>,
    /// Its daemon has had time to notice that.
    knows_of_defeat: bool,
    /// It may have a lease whose grants count on the defeated fence.
    trusts_defeated_fence: Lingering,
    /// Its list, or that of its addresses, is a pair's, or was until just now.
    pub(crate) serves_in_pair: Lingering,
    /// For each other host, whether this one is cut off from it. Empty until it is in a pair.
    cut_off: Vec<Lingering>,
    protection: Vec<Protection>,
    /// It has a clone, which a peer may have taken for it.
    pub(crate) votes_twice: Lingering,
}

impl HostState {
    fn follow_fence(&mut self, seen: &Observer, host: HostId, is_defeated: bool) {
        let (now, it) = (seen.hosts.now, seen.hosts.get(host));
        self.knows_of_defeat &= !self.fence_defeated.set(now, is_defeated);
        if is_defeated || self.trusts_defeated_fence.applies(now) {
            self.knows_of_defeat |= before(now, FENCE_CHECK).is_some_and(|from| {
                self.fence_defeated.was(true, from) && it.daemon.was(Daemon::Running, from)
            });
            // It may be from an earlier file.
            let longest = Timing::NORMAL.requested() + seen.hosts.long_timing;
            let running_lease =
                it.file.lease_timing(seen.layout.address(host), Fence::Guard).requested().max(longest);
            self.trusts_defeated_fence.update(now, is_defeated && !self.knows_of_defeat, running_lease);
        }
    }

    fn follow_guard(&mut self, seen: &Observer, world: &World<impl Simulated>, host: HostId) {
        let (now, there) = (world.now(), world.host(host));
        let sleeps = there.suspended.is_some() && !there.has_packet_fence();
        let unguarded = world.is_guard_killed(host) && !there.has_kernel_fencing() && !there.brisk();
        if sleeps || unguarded || self.unfenced.applies(now) {
            let it = seen.hosts.get(host);
            let fence = if it.has_kernel_fence { Fence::Kernel } else { Fence::Guard };
            let late = it.file.lease_timing(seen.layout.address(host), fence).fence;
            self.unfenced.update(now, sleeps || unguarded, late + Duration::from_millis(1));
        }
    }

    fn follow_clock(
        &mut self,
        seen: &Observer,
        world: &World<impl Simulated>,
        host: HostId,
        grant: Duration,
    ) {
        let (now, there) = (world.now(), world.host(host));
        let before = std::mem::replace(&mut self.clock, there.clock);
        if before.jumps() != there.clock.jumps() && there.runs() {
            let earlier = if now.since(self.jumped.1) < grant { self.jumped.0 } else { Duration::ZERO };
            self.jumped = (earlier + there.clock.read(now).since(before.read(now)), now);
            // Of a grant's margin of 3 % and 1 ms, two drifting clocks may use 2 %.
            let lease =
                seen.hosts.running.iter().map(|any| seen.hosts.get(any).file.timing.timing().lease).min();
            let (jumped, lease) = (self.jumped.0.0, lease.unwrap_or_default().0);
            self.clock_drifts.update(now, jumped > 1_000 + lease / 100, grant);
            self.clock_jumped.update(now, jumped > lease / 2, grant);
            self.clock_jumped.update(now, false, grant);
        }
        self.clock_drifts.update(
            now,
            there.runs() && there.clock.drift_ppm().unsigned_abs() > DRIFT_MAX,
            grant,
        );
        let is_impaired = |other: HostId| other != host && seen.hosts.link(host, other).value != Link::Clear;
        let misses = !there.brisk() || !seen.hosts.are_well && world.members().any(is_impaired);
        self.misses_renewals.update(now, misses, grant);
    }

    fn follow_partner(&mut self, seen: &Observer, world: &World<impl Simulated>, host: HostId) {
        if seen.membership.pair(host).is_empty() && self.cut_off.is_empty() {
            return;
        }
        let now = seen.hosts.now;
        // A daemon that resumes may acquire an address and change its list between two observations.
        let lists = [seen.lists.served_under(host), seen.lists.of(host)];
        self.serves_in_pair.update(now, lists.iter().flatten().any(|known| known.list.is_pair()), REUNION);
        self.cut_off.resize(seen.layout.hosts.len(), Lingering::default());
        self.protection.resize(seen.layout.hosts.len(), Protection::default());
        for other in world.members().filter(|other| *other != host) {
            self.protection[other.index()].follow(seen, world, [host, other]);
        }
        for (other, cut_off) in (0..).map(HostId).zip(&mut self.cut_off) {
            let daemons = [host, other].map(|host| seen.hosts.get(host).daemon.value);
            // A daemon that has ended cannot be told to release what it had.
            let is_left_over = daemons.contains(&Daemon::Down) && cut_off.applies(now);
            let is_apart =
                seen.hosts.link(host, other).value != Link::Clear || daemons.contains(&Daemon::Unreliable);
            cut_off.update(now, is_apart || is_left_over, REUNION);
        }
    }

    /// Returns whether it runs beside a clone.
    fn follow_clone(&mut self, seen: &Observer, world: &World<impl Simulated>, host: HostId) -> bool {
        let clone = world.clone_of(host).filter(|clone| world.host(*clone).runs());
        let is_heard = |clone: HostId| {
            let mut peers = seen.hosts.running.without(host).without(clone).iter();
            peers.any(|peer| world.network().open(Net::Private, clone, peer))
        };
        if !clone.is_some_and(is_heard) {
            if self.votes_twice.applies(world.now()) {
                self.votes_twice.update(world.now(), false, seen.hosts.reaction());
            }
        } else if !is_heard_by_all(seen, world, host) {
            self.votes_twice.update(world.now(), true, Duration::ZERO);
        }
        clone.is_some() && world.host(host).runs()
    }

    /// Whether its clock may have cut a grant short since `from`.
    pub(crate) fn has_wrong_clock(&self, from: Moment) -> bool {
        self.clock_jumped.applies(from) || self.clock_drifts.applies(from)
    }

    /// Whether its addresses may have outlasted its lease since `from`.
    pub(crate) fn is_unfenced(&self, from: Moment) -> bool {
        self.unfenced.applies(from) || self.trusts_defeated_fence.applies(from)
    }

    /// The fault of the beacons that may have let this host, the first, serve beside the second from `since` until now.
    pub(crate) fn beacon_fault(
        &self,
        seen: &Observer,
        hosts: [HostId; 2],
        since: Moment,
    ) -> Option<&'static str> {
        self.protection.get(hosts[1].index())?.fault(seen, hosts, since)
    }

    /// Whether another host may have stalled since `from`, with a longer lease than this one could know of.
    pub(crate) fn lacks_timing_of(&self, other: HostId, from: Moment) -> bool {
        self.protection.get(other.index()).is_some_and(|it| it.lacks_timing.applies(from))
    }

    pub(crate) fn is_cut_off(&self, from: HostId, now: Moment) -> bool {
        self.cut_off.get(from.index()).is_none_or(|it| it.applies(now))
    }
}

/// Whether a node needs grants, and all other voters know its daemon and receive its heartbeats. They ignore a clone then.
fn is_heard_by_all(seen: &Observer, world: &World<impl Simulated>, host: HostId) -> bool {
    let Some((from, known)) = before(world.now(), GRANT).zip(seen.lists.of(host)) else { return false };
    let hears = |peer: HostId| {
        let (there, network) = (world.host(peer), world.network());
        seen.hosts.steady(from).contains(peer)
            && seen.lists.of(peer).is_some_and(|its| its.voters == known.voters)
            && there.kernel.usable(seen.layout.address(peer))
            && there.datagram_fault().is_none()
            && !there.drops_datagrams()
            && world.firewall(peer).is_none()
            && network.open(Net::Private, host, peer)
            && network.weather(Net::Private, host, peer) == Weather::CALM
    };
    known.voters.len() > 2 && (known.voters & seen.hosts.running).iter().all(hears)
}

#[derive(Debug, Default)]
pub(crate) struct Assumptions {
    hosts: Vec<HostState>,
    /// Those that have been broken so far.
    pub(crate) broken: SortedSet<Assumption>,
    /// Whether any is broken now.
    pub(crate) any_is_broken: bool,
    /// Whether an address was there by hand after the last step, and the number of that.
    manual: (bool, u64),
}

impl Assumptions {
    pub(crate) fn new(hosts: usize) -> Self {
        Self { hosts: vec![HostState::default(); hosts], ..Self::default() }
    }

    pub(crate) fn refresh(&mut self, seen: &Observer, world: &World<impl Simulated>) {
        let now = world.now();
        let has_kernel_fence = world.members().any(|host| seen.hosts.get(host).has_kernel_fence);
        let grant =
            GRANT + seen.hosts.long_timing + if has_kernel_fence { KERNEL_FENCE } else { Duration::ZERO };
        if self.manual.0 || self.manual.1 != seen.steps {
            let is_manual =
                |host: HostId| world.watched().iter().any(|address| world.is_added_by_hand(host, *address));
            self.manual = (world.members().any(is_manual), seen.steps);
        }
        self.broken.extend(seen.lists.breaches.iter().copied());
        self.any_is_broken = seen.membership.has_rival();
        for (host, state) in world.members().zip(&mut self.hosts) {
            state.follow_clock(seen, world, host, grant);
            state.follow_guard(seen, world, host);
            state.follow_fence(seen, host, world.host(host).fence_defeated);
            state.follow_partner(seen, world, host);
            self.broken.extend(state.follow_clone(seen, world, host).then_some(Assumption::Clone));
            let voters = seen.lists.of(host).map(|known| known.voters).unwrap_or_default();
            let partners = (voters & seen.membership.pair(host) & seen.hosts.running).without(host);
            let all = [
                (
                    Assumption::Pair,
                    voters.len() == 2
                        && partners.iter().any(|other| {
                            state.is_cut_off(other, now)
                                && state.beacon_fault(seen, [host, other], now).is_some()
                        }),
                ),
                (Assumption::Clocks, voters.contains(host) && state.has_wrong_clock(now)),
                (Assumption::Fence, seen.lists.served_under(host).is_some() && state.is_unfenced(now)),
                (Assumption::Clone, state.votes_twice.applies(now)),
                (Assumption::ManualAddress, self.manual.0),
            ];
            for (assumption, _) in all.into_iter().filter(|(_, is_broken)| *is_broken) {
                self.broken.insert(assumption);
                self.any_is_broken = true;
            }
        }
    }

    pub(crate) fn on(&self, host: HostId) -> &HostState {
        &self.hosts[host.index()]
    }
}
