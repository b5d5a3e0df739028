//! One round of the daemon's `watch-router`: a lookup for each address, and at most one ping.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::IpAddr;
use std::time::Duration;

use nix::libc::NETLINK_ROUTE;
use standin_cluster::{RouteFinding, RouteQuery};

use super::pings::{Fate, Ping, Pinger};
use super::routes::{Source, has_neighbours, vrf_of};
use crate::net::Net;
use crate::net::kernel_state::KernelState;
use crate::net::netlink::Netlink;
use crate::os::thread_pool::spawn_blocking;

/// The time between two pings, since routers limit bursts. Twenty of them and the timeout fit into a round.
const SPACING: Duration = Duration::from_millis(50);
const TIMEOUT: Duration = Duration::from_secs(1);

/// What a round needs of the kernel's state. Listing that anew would be costly with thousands of addresses.
struct Snapshot {
    interfaces: BTreeMap<String, Interface>,
    /// All addresses of this host, if any query asks for a ping.
    local: BTreeSet<IpAddr>,
}

struct Interface {
    index: u32,
    has_neighbours: bool,
    vrf: Option<(u32, String)>,
}

/// A finding for each query.
pub(crate) async fn watch(net: Net, queries: Vec<RouteQuery>) -> Vec<RouteFinding> {
    let unknown = vec![RouteFinding::Unknown; queries.len()];
    let Ok(snapshot) = net.look_up(|state| Snapshot::new(state, &queries)).await else { return unknown };
    let found = spawn_blocking(move || snapshot.run(&queries)).await.flatten();
    found.inspect_err(|error| tracing::debug!(%error, "cannot watch the routers")).unwrap_or(unknown)
}

impl Snapshot {
    fn new(state: &KernelState, queries: &[RouteQuery]) -> Self {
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
        Self {
            interfaces: names.into_iter().filter_map(interface).collect(),
            local: local.unwrap_or_default(),
        }
    }

    fn run(self, queries: &[RouteQuery]) -> io::Result<Vec<RouteFinding>> {
        let mut netlink = Netlink::open(NETLINK_ROUTE)?;
        let (mut findings, mut pings) = (vec![RouteFinding::Unknown; queries.len()], Vec::new());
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
                && let Some((destination, (_, router))) = source.ping_destination(&mut netlink, route)?
            {
                let vrf = vrf.map(|(_, name)| name.as_str());
                pings.push((at, router, Ping { source: address, destination, routed_as: address, vrf }));
            }
        }
        // A ping that cannot be sent leaves what the lookup has found.
        let fates = send(&Vec::from_iter(pings.iter().map(|(.., ping)| *ping)), self.local)
            .inspect_err(|error| tracing::debug!(%error, "cannot ping the routers"));
        for ((at, router, _), fate) in pings.into_iter().zip(fates.unwrap_or_default()) {
            match fate {
                Fate::NotSent => {}
                Fate::Unanswered => findings[at] = RouteFinding::Silent(router),
                Fate::Translated | Fate::Answered => findings[at] = RouteFinding::Answered(router),
            }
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
