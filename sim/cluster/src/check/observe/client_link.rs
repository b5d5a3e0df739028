//! Between which hosts beacons pass, and since when, judged by their files and the faults of the clients' network.

use standin_base::time::Duration;
use standin_leases::addresses::link_problem::{LinkProblem, Verdict};
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::{HostId, Net};
use standin_sim_engine::world::time::Moment;

use super::observer::{Hosts, Link};
use super::timeline::Since;
use crate::beacons::Dropped;
use crate::daemon::Simulated;
use crate::settings::Layout;
use crate::{beacons, host, reach};

/// The longest delay that the manual allows for, at `timing = "normal"` and longer ones.
pub(crate) const NOTICE: Duration = Duration::from_millis(100);
/// The loss that must not look like a dead port.
const LOSS_PPM_MAX: u32 = 300_000;

/// How beacons pass between two hosts in the worse direction, from the best to the worst.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Passage {
    Clear,
    Lossy,
    /// Broadcasts are lost, and all others arrive.
    Unicast,
    /// They are late, or many are lost.
    Poor,
    #[default]
    Closed,
}

/// One host's end of the link.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Port {
    /// Its file has beacons on, and on some interface the network drops none.
    has_beacons: bool,
    /// It has a daemon and a carrier.
    is_present: bool,
    reaches_gateway: bool,
    /// An interface with a carrier lacks the host's own address.
    lacks_own_address: bool,
    lacks_own_ipv6_address: bool,
    lacks_default_route: bool,
    /// It may have no gateway on the link. That is no fault.
    is_routed_differently: bool,
    dropped: Dropped,
}

impl Port {
    const fn has_lost_route(self) -> bool {
        self.lacks_own_address || self.lacks_default_route
    }

    const fn can_probe(self) -> bool {
        !self.has_lost_route() && !self.is_routed_differently
    }
}

#[derive(Debug, Default)]
pub(crate) struct ClientLink {
    ports: Vec<Since<Port>>,
    /// Whether the gateway would answer each host, and whether its switch port forwards the client's packets.
    gateways: Vec<(Since<bool>, Since<bool>)>,
    /// A row for each host, with the hosts before it. Daemons and carriers do not count here.
    passages: Vec<Vec<Since<Passage>>>,
    /// The heartbeat paths on this link, with a full row for each host. Those of a host without beacons count as severed.
    paths: Vec<Vec<Link>>,
    network_revision: u64,
    /// For each host, by the position of the interface in the layout.
    carriers: Vec<[Since<bool>; 2]>,
    /// Which of its beacons are dropped, and whether it lacks an uplink.
    faults: Vec<Since<(Dropped, bool)>>,
    /// The delays between all hosts, when one last changed, and by when all frames with earlier delays had arrived.
    delays: Vec<Duration>,
    pub(crate) delays_since: Moment,
    drained: Moment,
}

impl ClientLink {
    pub(crate) fn new(hosts: usize) -> Self {
        let passages = (0..hosts).map(|row| vec![Since::default(); row]).collect();
        Self {
            ports: vec![Since::default(); hosts],
            passages,
            gateways: vec![Default::default(); hosts],
            paths: vec![vec![Link::Severed; hosts]; hosts],
            faults: vec![Since::default(); hosts],
            carriers: vec![Default::default(); hosts],
            ..Self::default()
        }
    }

    /// Returns whether anything may have changed.
    pub(crate) fn refresh(&mut self, layout: &Layout, hosts: &Hosts, world: &World<impl Simulated>) -> bool {
        let (now, network) = (world.now(), world.network());
        let mut differs =
            std::mem::replace(&mut self.network_revision, network.revision()) != network.revision();
        if differs {
            self.follow_delays(world);
        }
        for (host, known) in world.members().zip(&mut self.ports) {
            let (it, faults) = (hosts.get(host), host::faults(world, host));
            let interfaces = host::interfaces(layout, world, host);
            let is_on =
                it.file.beacons && !it.file.addresses.is_empty() && host::has_interface(layout, world, host);
            for (name, carrier) in interfaces.iter().zip(&mut self.carriers[host.index()]) {
                carrier.set(now, beacons::mac_of(world, host, name).is_some());
            }
            self.faults[host.index()].set(now, (faults.dropped_beacons, faults.lacks_uplink));
            let passes = |name: &String| faults.sends_beacons(name) && faults.receives_beacons(name);
            let port = Port {
                dropped: faults.dropped_beacons,
                has_beacons: is_on && interfaces.iter().any(passes),
                is_present: hosts.running.contains(host) && !it.eligibility.has_no_link(now),
                reaches_gateway: reach::reaches_gateway(layout, world, host),
                lacks_default_route: faults.lacks_default_route,
                is_routed_differently: layout.holder_route || layout.routed_elsewhere.contains(&host),
                lacks_own_ipv6_address: reach::lacks_own_ipv6_address(layout, world, host),
                lacks_own_address: interfaces
                    .iter()
                    .zip(&self.carriers[host.index()])
                    .any(|(name, carrier)| carrier.value && !reach::has_own_address(world, host, name)),
            };
            let (answers, forwards) = &mut self.gateways[host.index()];
            answers.set(now, port.reaches_gateway);
            forwards.set(now, port.reaches_gateway || reach::reaches_client(world, host));
            differs |= known.set(now, port);
            for (other, known) in world.members().zip(&mut self.paths[host.index()]) {
                let path = if is_on { hosts.path_on_client_link(host, other) } else { Link::Severed };
                differs |= std::mem::replace(known, path) != path;
            }
        }
        for (one, row) in world.members().zip(&mut self.passages).filter(|_| differs) {
            for (other, known) in world.members().zip(row) {
                let is_open = |from: HostId, to| {
                    self.ports[from.index()].value.has_beacons && network.open(Net::Public, from, to)
                };
                let drops_broadcasts =
                    [one, other].iter().any(|it| self.ports[it.index()].value.dropped == Dropped::Broadcasts);
                let passage = match network.weather(Net::Public, one, other).loss_ppm {
                    _ if !is_open(one, other) || !is_open(other, one) => Passage::Closed,
                    loss if loss > LOSS_PPM_MAX || delay(world, one, other) > NOTICE => Passage::Poor,
                    0 if drops_broadcasts => Passage::Unicast,
                    _ if drops_broadcasts => Passage::Poor,
                    0 => Passage::Clear,
                    _ => Passage::Lossy,
                };
                known.set(now, passage);
            }
        }
        differs
    }

    fn follow_delays(&mut self, world: &World<impl Simulated>) {
        let all =
            world.members().flat_map(|one| (0..one.0).map(move |other| delay(world, one, HostId(other))));
        let before = std::mem::replace(&mut self.delays, all.collect());
        if before != self.delays {
            self.delays_since = world.now();
            self.drained = self.drained.max(world.now() + before.into_iter().max().unwrap_or_default());
        }
    }

    /// Whether no frame that has arrived since `from` was delayed.
    pub(crate) fn is_prompt(&self, from: Moment) -> bool {
        self.drained <= from && self.delays.iter().all(|delay| *delay == Duration::ZERO)
    }

    pub(crate) fn has_carrier(&self, host: HostId, port: usize) -> bool {
        self.carriers[host.index()].get(port).is_some_and(|it| it.value)
    }

    pub(crate) fn carrier_since(&self, host: HostId, port: usize) -> Moment {
        self.carriers[host.index()][port].since
    }

    /// When a host's carriers or the faults of its beacons last changed.
    pub(crate) fn port_since(&self, host: HostId) -> Moment {
        self.carriers[host.index()]
            .iter()
            .map(|it| it.since)
            .fold(self.faults[host.index()].since, Moment::max)
    }

    pub(crate) fn passage(&self, one: HostId, other: HostId) -> Since<Passage> {
        let (low, high) = (one.index().min(other.index()), one.index().max(other.index()));
        self.passages[high].get(low).copied().unwrap_or_default()
    }

    /// Whether all beacons between two different hosts have arrived since `from`.
    pub(crate) fn connects(&self, one: HostId, other: HostId, from: Moment) -> bool {
        let ports = [one, other].map(|host| self.ports[host.index()]);
        self.passage(one, other).was(Passage::Clear, from)
            && ports.iter().all(|port| port.value.is_present && port.since <= from)
    }

    /// Whether all probes of a host have reached the gateway since `from`, or none.
    pub(crate) fn reaches_gateway(&self, host: HostId, from: Moment) -> Option<bool> {
        let Since { value, since } = self.ports[host.index()];
        let can_probe = value.is_present && value.can_probe();
        (can_probe && since.max(self.port_since(host)) <= from).then_some(value.reaches_gateway)
    }

    pub(crate) fn gateway_since(&self, host: HostId) -> Moment {
        self.gateways[host.index()].0.since
    }

    pub(crate) fn is_behind_dead_port(&self, host: HostId) -> bool {
        !self.forwards(host).value
    }

    /// Whether a host's switch port forwards the client's packets.
    pub(crate) fn forwards(&self, host: HostId) -> Since<bool> {
        self.gateways[host.index()].1
    }

    /// Whether a host has had a default gateway to ask since `from`.
    pub(crate) fn has_gateway(&self, layout: &Layout, host: HostId, from: Moment) -> bool {
        let is_unchanged = self.ports[host.index()].since.max(self.port_since(host)) <= from;
        !layout.lacks_gateway && self.ports[host.index()].value.can_probe() && is_unchanged
    }

    pub(crate) fn has_lost_route(&self, host: HostId) -> bool {
        self.ports[host.index()].value.has_lost_route()
    }

    pub(crate) fn lacks_own_address(&self, host: HostId) -> bool {
        let port = self.ports[host.index()].value;
        port.lacks_own_address || port.lacks_own_ipv6_address
    }

    /// Whether a host's gateway is silent, while another that it misses reaches that. Once it `has_been`, that lasts until
    /// it reaches the other again.
    pub(crate) fn may_be_outranked(&self, host: HostId, has_paths: bool, has_been: bool) -> bool {
        let own = self.ports[host.index()].value;
        let mut others = (0..).map(HostId).zip(&self.ports).filter(|(other, _)| *other != host);
        (!own.reaches_gateway || !own.can_probe())
            && others.any(|(other, Since { value: port, .. })| {
                let is_missed = own.has_lost_route()
                    || !port.is_present
                    || self.passage(host, other).value > Passage::Lossy
                    || has_paths && self.paths[host.index()][other.index()] != Link::Clear;
                is_missed && (has_been || port.is_present && port.reaches_gateway)
            })
    }

    /// Whether a host may count itself as cut off: it reaches no gateway, and has lost a host that may still reach a third.
    /// With `may_judge_alone` it is enough that it reaches nobody.
    pub(crate) fn may_be_cut_off(&self, host: HostId, may_judge_alone: impl FnOnce() -> bool) -> bool {
        let port = |host: HostId| self.ports[host.index()].value;
        let others =
            || (0..self.ports.len() as u32).map(HostId).filter(|it| *it != host && port(*it).is_present);
        let is_lost = |other: HostId| self.passage(host, other).value > Passage::Lossy;
        let has_company = |other: HostId| {
            // A host also counts those for its side that it reaches only by a heartbeat path.
            let path = |to: HostId| self.paths[other.index()][to.index()];
            others().any(|third| {
                self.passage(other, third).value < Passage::Closed
                    || path(third) < Link::Severed && path(host) != Link::Clear
            })
        };
        (!port(host).reaches_gateway || !port(host).can_probe())
            && (others().any(|other| is_lost(other) && has_company(other))
                || port(host).dropped == Dropped::FirstInterface
                || others().all(is_lost) && may_judge_alone())
    }
}

/// Whether a daemon counts itself as cut off. It pings once a second, and so may have missed a short recovery.
pub(crate) fn is_still_cut_off(world: &World<impl Simulated>, host: HostId) -> bool {
    let Some(status) = host::status(world, host) else { return false };
    let mut own =
        status.nodes.iter().filter(|it| it.number == status.this_node).flat_map(|it| &it.interfaces);
    own.any(|interface| interface.problem.as_ref().is_some_and(is_cut_off))
}

/// Whether a daemon has found that an interface does not reach its own network, or those behind the gateway.
pub(crate) fn is_cut_off(problem: &LinkProblem) -> bool {
    problem.verdict().is_some_and(Verdict::is_probed)
}

/// The longest time that a frame takes between two hosts, beyond that of the wire.
pub(crate) fn delay(world: &World<impl Simulated>, one: HostId, other: HostId) -> Duration {
    let weather = world.network().weather(Net::Public, one, other);
    weather.latency + weather.jitter
}
