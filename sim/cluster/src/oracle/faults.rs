//! What the injected faults take from each host at one moment.
//!
//! This is read from the simulated hosts and not from the steps, because faults interact: a reboot ends a pause, and a host
//! without power cannot be drained.

use standin_cluster::Request;
use standin_sim_engine::world::World;
use standin_sim_engine::world::firewall::{Drops, IpProtocol};
use standin_sim_engine::world::ids::{HostId, Net};
use standin_sim_engine::world::network::Weather;

use crate::beacons::{Dropped, mac_of};
use crate::daemon::Simulated;
use crate::host::systemd::UnitEvent;
use crate::provider::{self, ProviderFault};
use crate::settings::Layout;
use crate::{host, reach};

bitflags::bitflags! {
    /// What is wrong with a host, or is being done to it.
    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
    pub(super) struct Trouble: u32 {
        /// Its daemon does not run, is stalled, or was ordered to stop.
        const DAEMON = 1;
        /// Its daemon has just started.
        const STARTING = 1 << 1;
        /// It has no link to the clients, and can see that.
        const LINK = 1 << 2;
        /// Its switch port is dead.
        const PORT = 1 << 3;
        /// It has no route to the client behind the gateway.
        const ROUTE = 1 << 4;
        /// The service behind a check has stopped.
        const SERVICE = 1 << 5;
        /// A unit has crashed, or cannot start.
        const UNIT = 1 << 6;
        /// Its kernel refuses new addresses.
        const REFUSAL = 1 << 7;
        const DRAINED = 1 << 8;
        /// A fault that need not cost clients anything, such as a few lost packets.
        const TOLERABLE = 1 << 9;
        /// At this moment, a crash or a power loss destroys its sockets.
        const SOCKETS = 1 << 10;
        /// At this moment, an operator asks to move an address there.
        const MOVE = 1 << 11;
        /// At this moment, it loses power.
        const REBOOT = 1 << 12;
        /// The first of its two interfaces has no carrier. What that means depends on the address.
        const FIRST_LINK = 1 << 13;
        /// It can serve the address, but it cannot serve its whole group, lacks its own address there, or its unit backs off.
        const WORSE = 1 << 14;
        /// The service behind a check that only has a weight has stopped.
        const WEIGHT = 1 << 15;
        /// It has lost its own address, but no route. It is also [`Self::WORSE`].
        const OWN_ADDRESS = 1 << 19;
        /// These are tolerable too, but lengthen a budget.
        const LOSS = 1 << 16;
        const NO_UDP = 1 << 17;
        const NO_TCP = 1 << 18;
        /// The provider routes an address elsewhere, and its calls cannot change that.
        const UNCLAIMABLE = 1 << 24;
        /// Its check hangs, or a run of it still does. That also counts as [`Self::SERVICE`].
        const HUNG = 1 << 25;
    }
}

const TOLERABLE: Trouble = Trouble::TOLERABLE
    .union(Trouble::HUNG)
    .union(Trouble::LOSS)
    .union(Trouble::NO_UDP)
    .union(Trouble::NO_TCP);
const MOMENTARY: Trouble = Trouble::SOCKETS.union(Trouble::MOVE).union(Trouble::REBOOT);

/// The steps that leave no other mark on a host.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Orders {
    /// The last daemon that was ordered to stop, by the number of its start.
    pub(crate) stopped: u32,
    pub(crate) moves: u32,
    pub(crate) unit_crashes: u32,
    pub(crate) failed_starts: u32,
}

/// The faults of all hosts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Faults {
    pub(super) hosts: Vec<Trouble>,
    /// From which host to which no heartbeat can pass.
    pub(super) cuts: Vec<(HostId, HostId)>,
}

impl Faults {
    /// The lasting ones.
    pub(super) fn of(layout: &Layout, world: &World<impl Simulated>) -> Self {
        let hosts = world.members().map(|host| trouble(layout, world, host)).collect();
        let ways = world.members().flat_map(|from| world.members().map(move |to| (from, to)));
        let cuts = ways.filter(|&(from, to)| from != to && !carries_heartbeats(layout, world, from, to));
        Self { hosts, cuts: cuts.collect() }
    }

    pub(super) fn of_one_host(hosts: usize, host: HostId, trouble: Trouble) -> Self {
        let mut faults = Self { hosts: vec![Trouble::empty(); hosts], cuts: Vec::new() };
        faults.hosts[host.index()] = trouble;
        faults
    }

    pub(super) fn add(&mut self, other: &Self) {
        self.hosts.resize(other.hosts.len(), Trouble::empty());
        for (own, trouble) in self.hosts.iter_mut().zip(&other.hosts) {
            *own |= *trouble;
        }
        self.cuts.extend(&other.cuts);
        self.cuts.sort_unstable();
        self.cuts.dedup();
    }

    /// Without the tolerable ones.
    pub(super) fn serious(&self) -> Self {
        self.without(TOLERABLE)
    }

    /// Those that need a repair.
    pub(super) fn lasting(&self) -> Self {
        self.without(MOMENTARY | Trouble::STARTING)
    }

    fn without(&self, some: Trouble) -> Self {
        Self { hosts: self.hosts.iter().map(|trouble| *trouble - some).collect(), cuts: self.cuts.clone() }
    }

    pub(super) fn has(&self, host: HostId, trouble: Trouble) -> bool {
        self.hosts[host.index()].intersects(trouble)
    }

    pub(super) fn any_has(&self, trouble: Trouble) -> bool {
        self.hosts.iter().any(|own| own.intersects(trouble))
    }

    pub(super) fn are_linked(&self, one: HostId, other: HostId) -> bool {
        !self.cuts.contains(&(one, other)) && !self.cuts.contains(&(other, one))
    }

    /// Whether any of a host's heartbeats cannot pass.
    pub(super) fn is_cut(&self, host: HostId) -> bool {
        self.cuts.iter().any(|(from, to)| host == *from || host == *to)
    }

    /// Whether some TCP connection between the nodes may have to be opened again.
    pub(super) fn could_break_a_stream(&self) -> bool {
        !self.cuts.is_empty() || self.any_has(Trouble::DAEMON | Trouble::NO_TCP)
    }

    /// Whether something has failed since `before`. A daemon's start and a `move` are no failures.
    pub(super) fn exceed(&self, before: &Self) -> bool {
        let mut hosts = self.hosts.iter().zip(&before.hosts);
        hosts.any(|(now, then)| !(*then | Trouble::STARTING | Trouble::MOVE).contains(*now))
            || self.cuts.iter().any(|cut| !before.cuts.contains(cut))
    }

    pub(super) fn are_repaired(&self) -> bool {
        self.cuts.is_empty() && !self.any_has(!Trouble::STARTING)
    }
}

fn trouble(layout: &Layout, world: &World<impl Simulated>, host: HostId) -> Trouble {
    let there = world.host(host);
    let faults = host::faults(world, host);
    let interfaces = host::interfaces(layout, world, host);
    let has_carrier = |name: &String| mac_of(world, host, name).is_some();
    let has_link = interfaces.iter().any(has_carrier) && !faults.lacks_uplink;
    let weather = [Net::Private, Net::Public].map(|net| world.network().weather(net, host, host));
    let blocks = |protocol| world.firewall(host).is_some_and(|rule| rule.only == Some(protocol));
    let has_route = layout.lacks_gateway || reach::can_have_default_route(layout, world, host);
    // `service-stop` can also name a unit, which no check watches.
    let lacks_service = faults.stopped.iter().any(|name| !faults.units.contains_key(name));
    let is_hung =
        host::activity(world, host).is_some_and(|activity| world.now() < activity.check_hangs_until);
    let is_tolerable = faults.is_ignored_by_gateway
        || faults.provider.is_some()
        || faults.dropped_beacons != Dropped::None
        || there.disk.full
        || there.datagram_fault().is_some()
        || world.firewall(host).is_some()
        || weather != [Weather::CALM; 2];

    let mut trouble = Trouble::empty();
    trouble.set(Trouble::DAEMON, !there.brisk() || host::orders(world, host).stopped == there.lives);
    trouble.set(Trouble::LINK, !has_link);
    trouble.set(Trouble::FIRST_LINK, has_link && !has_carrier(&interfaces[0]));
    trouble.set(Trouble::PORT, has_link && !reach::reaches_client(world, host));
    trouble.set(Trouble::ROUTE, has_link && !has_route);
    // The default route may remain on another interface.
    let lacks_own_address = has_route && !reach::has_own_address(world, host, &interfaces[0]);
    trouble.set(Trouble::WORSE | Trouble::OWN_ADDRESS, lacks_own_address);
    trouble.set(Trouble::SERVICE, lacks_service || is_hung || !faults.checks.is_empty());
    trouble.set(Trouble::HUNG, is_hung);
    trouble.set(Trouble::UNCLAIMABLE, is_unclaimable(layout, world, host));
    trouble.set(
        Trouble::UNIT,
        faults
            .units
            .values()
            .any(|fault| matches!(fault, UnitEvent::Broken | UnitEvent::Missing | UnitEvent::DiesAfter(_))),
    );
    trouble.set(Trouble::REFUSAL, there.kernel.refuses_addresses);
    trouble.set(Trouble::DRAINED, is_drained(world, host) || host::stored_drain(&there.disk).is_some());
    trouble.set(Trouble::TOLERABLE, is_tolerable);
    trouble.set(Trouble::LOSS, weather.iter().any(|it| it.loss_ppm > 0));
    trouble.set(Trouble::NO_UDP, blocks(IpProtocol::Udp));
    trouble.set(Trouble::NO_TCP, blocks(IpProtocol::Tcp));
    trouble
}

/// A call that hangs or is slow still takes effect, so only these two faults keep a host from serving.
fn is_unclaimable(layout: &Layout, world: &World<impl Simulated>, host: HostId) -> bool {
    let routes = host::provider(world);
    matches!(host::faults(world, host).provider, Some(ProviderFault::Refuses | ProviderFault::Throttles))
        && provider::claimed(&layout.files[0]).any(|address| routes.routes_to(address) != Some(host))
}

/// Whether the last `drain` or `undrain` that a host's daemon has not refused was a `drain`.
fn is_drained(world: &World<impl Simulated>, host: HostId) -> bool {
    let requests = host::activity(world, host).into_iter().flat_map(|activity| &activity.requests);
    let mut accepted = requests.filter(|(_, is_done)| *is_done != Some(false)).map(|(request, _)| request);
    let last = accepted.rfind(|request| matches!(request, Request::Drain { .. } | Request::Undrain { .. }));
    matches!(last, Some(Request::Drain { .. }))
}

fn carries_heartbeats(layout: &Layout, world: &World<impl Simulated>, from: HostId, to: HostId) -> bool {
    let drops = |host, direction, protocol| {
        let rule = world.firewall(host);
        rule.is_some_and(|rule| rule.drops == direction && rule.only.is_none_or(|only| only == protocol))
    };
    let passes =
        |from, to, protocol| !drops(from, Drops::Outgoing, protocol) && !drops(to, Drops::Incoming, protocol);
    let has_stream = passes(from, to, IpProtocol::Tcp) && passes(to, from, IpProtocol::Tcp);
    [from, to].iter().all(|host| world.host(*host).kernel.usable(layout.address(*host)))
        && world.network().open(Net::Private, from, to)
        && (passes(from, to, IpProtocol::Udp) || has_stream)
}
