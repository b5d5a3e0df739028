//! Asks the gateways on a link by ARP or neighbour discovery, to learn whether this host still reaches them.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::io;
use std::net::IpAddr;
use std::rc::Rc;
use std::time::Duration;

use netlink_packet_core::{NLM_F_DUMP, Parseable as _};
use netlink_packet_route::route::{RouteAddress, RouteAttribute, RouteMessage, RouteVia};
use netlink_sys::protocols::NETLINK_ROUTE;
use nix::libc;
use tokio::sync::oneshot;

use super::Net;
use super::holder_search::Search;
use super::kernel_state::KernelState;
use super::netlink::{Link, Message, Netlink, bytes};
use crate::os::thread_pool::spawn_blocking;

/// A link gets at most nine probes, and then the machine pauses for a second: ARP inspection disables a port at 15 a second.
const GATEWAYS_MAX: usize = 3;
const ROUNDS: usize = 3;
const ROUND: Duration = Duration::from_millis(150);
/// A router may have a million routes. After so many, only default routes are parsed.
const ROUTES_MAX: usize = 10_000;

/// An interface, and who waits for its gateway. The sender is dropped if none answers.
type Request<Interface> = (Interface, oneshot::Sender<()>);

/// The requests of one turn share a thread and its sockets, since a dead trunk port cuts off all its VLANs at once.
#[derive(Debug, Default)]
pub(crate) struct GatewayProbes(Rc<RefCell<Vec<Request<String>>>>);

impl GatewayProbes {
    /// Whether a gateway of a route on this interface answers.
    pub(crate) fn probe(&self, net: Net, interface: String) -> impl Future<Output = bool> + use<> {
        let ((sender, answer), waiting) = (oneshot::channel(), Rc::clone(&self.0));
        waiting.borrow_mut().push((interface, sender));
        async move {
            let prepare = |state: &KernelState| {
                let with_link = |(name, sender): Request<String>| Some((state.link(&name)?.clone(), sender));
                let requests: Vec<_> = waiting.take().into_iter().filter_map(with_link).collect();
                (!requests.is_empty()).then(|| (Search::new(state), requests))
            };
            match net.look_up(prepare).await {
                Ok(Some((search, requests))) => drop(spawn_blocking(move || {
                    run(search, requests)
                        .inspect_err(|error| tracing::debug!(%error, "cannot probe gateways"))
                })),
                Ok(None) => {}
                Err(_) => drop(waiting.take()),
            }
            answer.await.is_ok()
        }
    }
}

fn run(mut search: Search, mut requests: Vec<Request<Link>>) -> io::Result<()> {
    let all = gateways()?;
    requests.retain(|(link, _)| {
        let mut chosen = BTreeSet::new();
        let here = all.iter().filter(|(_, index, gateway)| *index == link.index && chosen.insert(*gateway));
        here.take(GATEWAYS_MAX).for_each(|(_, _, gateway)| search.add(*gateway, link));
        !chosen.is_empty()
    });
    let sockets = search.open()?;
    for _ in 0..ROUNDS {
        if requests.is_empty() {
            break;
        }
        // An interface that cannot send reaches no gateway.
        let _ = search.round(&sockets, ROUND);
        for (_, sender) in requests.extract_if(.., |(link, _)| search.was_answered_on(link.index)) {
            let _ = sender.send(());
        }
    }
    // Before the sockets, which are slow to close.
    drop(requests);
    Ok(())
}

/// The prefix length, interface and gateway of the routes in all tables, default routes first.
fn gateways() -> io::Result<BTreeSet<(u8, u32, IpAddr)>> {
    let count = Cell::new(0);
    let read = |message: &Message<'_>| {
        let is_early = count.replace(count.get() + 1) < ROUTES_MAX;
        let bits = *message.body.get(1).filter(|bits| is_early || **bits == 0)?;
        let route = RouteMessage::parse(message.body).ok()?;
        Some(next_hops(0, &route.attributes).into_iter().map(move |(index, gateway)| (bits, index, gateway)))
    };
    let request = bytes(&RouteMessage::default());
    Ok(Netlink::open(NETLINK_ROUTE)?
        .list(libc::RTM_GETROUTE, NLM_F_DUMP, &request, read)?
        .into_iter()
        .flatten()
        .collect())
}

fn next_hops(mut index: u32, attributes: &[RouteAttribute]) -> Vec<(u32, IpAddr)> {
    let mut gateway = None;
    for attribute in attributes {
        if let RouteAttribute::MultiPath(hops) = attribute {
            return hops.iter().flat_map(|hop| next_hops(hop.interface_index, &hop.attributes)).collect();
        } else if let RouteAttribute::Oif(interface) = attribute {
            index = *interface;
        } else if let RouteAttribute::Gateway(RouteAddress::Inet(address)) = attribute {
            gateway = Some(IpAddr::V4(*address));
        } else if let RouteAttribute::Gateway(RouteAddress::Inet6(address))
        | RouteAttribute::Via(RouteVia::Inet6(address)) = attribute
        {
            gateway = Some(IpAddr::V6(*address));
        }
    }
    gateway.map(|gateway| (index, gateway)).into_iter().collect()
}
