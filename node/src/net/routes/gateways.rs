//! Lists the routes of a link, and asks its gateway by ARP or neighbour discovery whether this host still reaches it.

use std::collections::BTreeSet;
use std::io;
use std::net::IpAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use netlink_packet_route::address::AddressFlags;
use standin_cluster::{GatewayProbe, LinkRoutes};
use tokio::sync::oneshot;

use super::next_hops::NextHops;
use crate::net::Net;
use crate::net::kernel_state::KernelState;
use crate::net::neighbours::guests::Guests;
use crate::net::neighbours::holder_search::Search;
use crate::net::neighbours::{arp, ndp};
use crate::net::netlink::{Link, flags, is_usable};
use crate::os::mutex::lock;
use crate::os::thread_pool::spawn_blocking;

const TIMEOUT: Duration = Duration::from_millis(180);

/// Clones share the last listing of the routes.
#[derive(Clone, Debug, Default)]
pub(crate) struct RouteLister(Arc<Mutex<NextHops>>);

impl RouteLister {
    /// None if the interface does not exist, or the kernel does not answer.
    pub(crate) async fn list(
        self,
        net: Net,
        interface: String,
        floating: Arc<BTreeSet<IpAddr>>,
    ) -> Option<Box<LinkRoutes>> {
        let own = net.look_up(|state| own_addresses(state, &interface, &floating)).await;
        let (index, mut routes) = own.ok()??;
        let listed = spawn_blocking(move || {
            let mut next_hops = lock(&self.0);
            next_hops
                .refresh()
                .inspect_err(|error| tracing::debug!(%error, "cannot list the routes"))
                .ok()?;
            next_hops.add_to(&mut routes, index);
            Some(Box::new(routes))
        });
        listed.await.ok()?
    }
}

/// Whether the host has a default gateway on an interface, apart from those of the daemon's own routes. Blocks.
pub(crate) fn has_default_gateway(interface: &str) -> io::Result<bool> {
    let (mut next_hops, mut routes) = (NextHops::default(), LinkRoutes::default());
    next_hops.refresh()?;
    next_hops.add_to(&mut routes, nix::net::if_::if_nametoindex(interface)?);
    Ok(!routes.default_gateways.is_empty())
}

/// The index of an interface, and the host's own addresses there.
fn own_addresses(
    state: &KernelState,
    interface: &str,
    floating: &BTreeSet<IpAddr>,
) -> Option<(u32, LinkRoutes)> {
    let index = state.link(interface)?.index;
    let mut routes = LinkRoutes::default();
    for (&(_, address, bits, _), message) in state.on(index) {
        if floating.contains(&address) || !is_usable(message) {
            continue;
        }
        routes.addresses.insert(address, bits);
        if address.is_ipv6() && !flags(message).contains(AddressFlags::Permanent) {
            routes.autoconfigured.insert(address);
        }
    }
    Some((index, routes))
}

/// What a probe needs of the kernel's state.
struct Probe {
    link: Link,
    search: Search,
    guests: Guests,
}

/// Sends one packet, and waits for the answer.
pub(crate) async fn ask(
    net: Net,
    interface: String,
    gateway: IpAddr,
    source: Option<IpAddr>,
) -> GatewayProbe {
    let Ok(Some(probe)) = net.look_up(|state| Probe::new(state, &interface)).await else {
        return GatewayProbe::Absent;
    };
    let (sender, result) = oneshot::channel();
    drop(spawn_blocking(move || {
        probe
            .run(gateway, source, |found| _ = sender.send(found))
            .inspect_err(|error| tracing::debug!(%error, "cannot probe a gateway"))
    }));
    result.await.unwrap_or(GatewayProbe::Absent)
}

impl Probe {
    fn new(state: &KernelState, interface: &str) -> Option<Self> {
        let link = state.link(interface)?.clone();
        Some(Self { guests: Guests::new(state), search: Search::new(state), link })
    }

    /// Reports the result before it closes its sockets, which is slow.
    fn run(
        mut self,
        gateway: IpAddr,
        source: Option<IpAddr>,
        report: impl FnOnce(GatewayProbe),
    ) -> io::Result<()> {
        let mac = self.link.mac.ok_or(io::ErrorKind::Unsupported)?;
        let frame = match (source, gateway) {
            (Some(IpAddr::V4(source)), IpAddr::V4(target)) => arp::request(mac, source, target),
            (Some(IpAddr::V6(source)), IpAddr::V6(target)) => ndp::solicitation(mac, source, target),
            (_, IpAddr::V4(target)) => arp::probe(mac, target),
            (_, IpAddr::V6(target)) => ndp::probe(mac, target),
        };
        self.search.add(gateway, &self.link);
        let sockets = self.search.open()?;
        report(match self.search.ask(&sockets, self.link.index, frame, TIMEOUT) {
            Some(mac) if self.guests.have(mac)? => GatewayProbe::OtherReached,
            Some(_) => GatewayProbe::Reached,
            None => GatewayProbe::Silent,
        });
        Ok(())
    }
}
