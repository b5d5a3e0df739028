//! One round of the daemon's `watch-router`: a lookup for each address, and at most one ping from it.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use nix::libc::NETLINK_ROUTE;
use standin_base::address_options::is_link_local;
use standin_cluster::{RouteFinding, RouteQuery};

use super::pings::{Fate, Ping, Pinger};
use super::routes::{Hop, Source, has_neighbours, vrf_of};
use crate::net::kernel_state::KernelState;
use crate::net::netlink::Netlink;
use crate::net::{Net, share_network};
use crate::os::thread_pool::spawn_blocking;

/// The time between two pings, since routers limit bursts. Twenty of them and the timeout fit into a round.
const SPACING: Duration = Duration::from_millis(50);
const TIMEOUT: Duration = Duration::from_secs(1);

/// What a round needs of the kernel's state. Listing that anew would be costly with thousands of addresses.
struct Snapshot {
    interfaces: BTreeMap<String, Interface>,
    /// All addresses of this host, if any query asks for a ping.
    local: BTreeSet<IpAddr>,
    /// Those that do not float, with their interface's index and prefix length, if any query compares.
    own: Vec<(u32, IpAddr, u8)>,
}

struct Interface {
    index: u32,
    has_neighbours: bool,
    vrf: Option<(u32, String)>,
}

/// A finding for each query. All addresses but the `floating` ones are the host's own.
pub(crate) async fn watch(
    net: Net,
    queries: Vec<RouteQuery>,
    floating: Arc<BTreeSet<IpAddr>>,
) -> Vec<RouteFinding> {
    let unknown = vec![RouteFinding::Unknown; queries.len()];
    let Ok(snapshot) = net.look_up(|state| Snapshot::new(state, &queries, &floating)).await else {
        return unknown;
    };
    let found = spawn_blocking(move || snapshot.run(&queries)).await.flatten();
    found.inspect_err(|error| tracing::debug!(%error, "cannot watch the routers")).unwrap_or(unknown)
}

impl Snapshot {
    fn new(state: &KernelState, queries: &[RouteQuery], floating: &BTreeSet<IpAddr>) -> Self {
        let interface = |name: &String| {
            let link = state.link(name)?;
            let vrf = vrf_of(link).and_then(|index| Some((index, state.links.get(&index)?.name.clone())));
            Some((name.clone(), Interface { index: link.index, has_neighbours: has_neighbours(link), vrf }))
        };
        let names = BTreeSet::from_iter(queries.iter().map(|query| &query.interface));
        let local = queries
            .iter()
            .any(|query| query.pings)
            .then(|| state.addresses.keys().map(|key| key.1).collect());
        let own = queries.iter().any(|query| query.compares).then(|| {
            let own =
                state.addresses.keys().filter(|key| !floating.contains(&key.1) && !is_link_local(key.1));
            own.map(|&(index, address, bits, _)| (index, address, bits)).collect()
        });
        Self {
            own: own.unwrap_or_default(),
            interfaces: names.into_iter().filter_map(interface).collect(),
            local: local.unwrap_or_default(),
        }
    }

    /// The own address that the router is most likely to answer.
    fn control(&self, floating: IpAddr, (index, router): Hop) -> Option<IpAddr> {
        let fitting = self.own.iter().filter(|own| own.0 == index && own.1.is_ipv6() == floating.is_ipv6());
        let best =
            fitting.min_by_key(|own| !router.is_some_and(|router| share_network(own.1, router, own.2)));
        best.map(|own| own.1)
    }

    fn run(self, queries: &[RouteQuery]) -> io::Result<Vec<RouteFinding>> {
        let mut netlink = Netlink::open(NETLINK_ROUTE)?;
        let (mut findings, mut pings) = (vec![RouteFinding::Unknown; queries.len()], Vec::new());
        let mut controls = BTreeMap::new();
        for (at, query) in queries.iter().enumerate() {
            let Some(interface) = self.interfaces.get(&query.interface) else { continue };
            let (address, vrf) = (query.address, interface.vrf.as_ref());
            let source = Source { address, vrf: vrf.map(|(index, _)| *index) };
            let route = source.route_to_others(&mut netlink)?;
            findings[at] = match route {
                None => RouteFinding::NoRoute,
                Some((index, _)) if interface.has_neighbours && index != interface.index => {
                    RouteFinding::RouteElsewhere
                }
                Some(_) => RouteFinding::Route,
            };
            if query.pings
                && let Some(route) = route
                && let Some((destination, hop)) = source.ping_destination(&mut netlink, route)?
            {
                let vrf = vrf.map(|(_, name)| name.as_str());
                let ping = Ping { source: address, destination, routed_as: address, vrf };
                // Without an own address there is nothing to compare with, and the silence counts.
                let control = self.control(address, hop).filter(|_| query.compares).map(|own| {
                    let number = controls.len();
                    controls.entry((own, hop)).or_insert((number, Ping { source: own, ..ping })).0
                });
                pings.push((at, hop.1, control, ping));
            }
        }
        let mut controls = Vec::from_iter(controls.into_values());
        controls.sort_by_key(|(number, _)| *number);
        let all = pings.iter().map(|(.., ping)| *ping).chain(controls.iter().map(|(_, ping)| *ping));
        // A ping that cannot be sent leaves what the lookup has found.
        let fates = send(&Vec::from_iter(all), self.local)
            .inspect_err(|error| tracing::debug!(%error, "cannot ping the routers"))
            .unwrap_or_default();
        let is_ignored = |control: usize| fates.get(pings.len() + control) <= Some(&Fate::Unanswered);
        for (&(at, router, control, _), fate) in pings.iter().zip(&fates) {
            findings[at] = match (fate, findings[at]) {
                (Fate::Translated | Fate::Answered, _) => RouteFinding::Answered(router),
                (Fate::NotSent, found) => found,
                (Fate::Unanswered, found) if control.is_some_and(is_ignored) => found,
                (Fate::Unanswered, RouteFinding::RouteElsewhere) => RouteFinding::SilentElsewhere(router),
                (Fate::Unanswered, _) => RouteFinding::Silent(router),
            };
        }
        Ok(findings)
    }
}

/// Opens no socket without a ping.
fn send(pings: &[Ping<'_>], local: BTreeSet<IpAddr>) -> io::Result<Vec<Fate>> {
    let mut pinger = Pinger::open(&Vec::from_iter(pings.iter().map(|ping| ping.source)), local)?;
    for ping in pings {
        if pinger.send(*ping)? + 1 < pings.len() {
            pinger.listen(SPACING, |_| false)?;
        }
    }
    let fates = |pinger: &Pinger| Vec::from_iter((0..pings.len()).map(|number| pinger.fate(number)));
    pinger.listen(TIMEOUT, |pinger| !fates(pinger).contains(&Fate::Unanswered))?;
    Ok(fates(&pinger))
}
