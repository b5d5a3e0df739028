//! Asks a link's gateway by ARP or neighbour discovery, to learn whether this host still reaches it.
//!
//! A probe is one packet. If a link has several gateways, in any table or family, it goes to the one that answered last, and
//! to the next after a failure.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::IpAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use netlink_packet_core::NLM_F_DUMP;
use netlink_sys::protocols::NETLINK_ROUTE;
use nix::libc;
use standin_core::cluster::GatewayProbe;
use tokio::sync::oneshot;

use super::addresses::share_network;
use super::holder_search::Search;
use super::kernel_state::KernelState;
use super::link_layers::{Kind, find};
use super::netlink::{Link, Message, Netlink, is_usable};
use super::next_hops::NextHops;
use super::{Net, arp, ndp};
use crate::os::mutex::lock;
use crate::os::thread_pool::spawn_blocking;

const GATEWAYS_MAX: usize = 3;
const TIMEOUT: Duration = Duration::from_millis(180);
/// The length of `struct ndmsg`.
const NEIGHBOUR_HEADER: usize = 12;

/// The cluster's addresses. None of them is a default gateway.
#[derive(Debug, Default)]
pub(crate) struct ClusterAddresses {
    pub(crate) floating: BTreeSet<IpAddr>,
    pub(crate) nodes: BTreeSet<IpAddr>,
    /// The interfaces on which this host may serve an IPv4 address.
    pub(crate) ipv4_interfaces: BTreeSet<String>,
}

#[derive(Debug, Default)]
pub(crate) struct GatewayProbes(Arc<Mutex<Memory>>);

#[derive(Debug, Default)]
struct Memory {
    next_hops: NextHops,
    /// How many probes have failed, by the interface's name.
    failures: BTreeMap<String, usize>,
}

/// What a probe needs of the kernel's state.
struct Probe {
    link: Link,
    search: Search,
    /// The host's own addresses on the link, with their prefix lengths.
    own: Vec<(IpAddr, u8)>,
    /// The bridge ports that lead to guests of this host.
    guest_ports: BTreeSet<u32>,
    cluster: Arc<ClusterAddresses>,
}

impl GatewayProbes {
    pub(crate) fn probe(
        &self,
        net: Net,
        interface: String,
        cluster: Arc<ClusterAddresses>,
    ) -> impl Future<Output = GatewayProbe> + use<> {
        let memory = Arc::clone(&self.0);
        async move {
            let Ok(Some(probe)) = net.look_up(|state| Probe::new(state, &interface, cluster)).await else {
                return GatewayProbe::Absent;
            };
            let (sender, result) = oneshot::channel();
            drop(spawn_blocking(move || {
                probe
                    .run(&memory, |found| _ = sender.send(found))
                    .inspect_err(|error| tracing::debug!(%error, "cannot probe a gateway"))
            }));
            result.await.unwrap_or(GatewayProbe::Absent)
        }
    }
}

impl Probe {
    fn new(state: &KernelState, interface: &str, cluster: Arc<ClusterAddresses>) -> Option<Self> {
        let link = state.link(interface)?.clone();
        let own = state
            .on(link.index)
            .filter(|(key, message)| !cluster.floating.contains(&key.1) && is_usable(message));
        let guests =
            state.links.values().filter(|it| it.layers.kind == Kind::Guest && it.layers.master.is_some());
        Some(Self {
            own: own.map(|(key, _)| (key.1, key.2)).collect(),
            guest_ports: guests.map(|port| port.index).collect(),
            search: Search::new(state),
            link,
            cluster,
        })
    }

    /// Reports the result before it closes its sockets, which is slow.
    fn run(mut self, memory: &Mutex<Memory>, report: impl FnOnce(GatewayProbe)) -> io::Result<()> {
        let mac = self.link.mac.ok_or(io::ErrorKind::Unsupported)?;
        let (target, has_default_route) = self.target(&mut lock(memory))?;
        let Some((target, is_default)) = target else {
            report(if has_default_route { GatewayProbe::Absent } else { GatewayProbe::NoDefaultRoute });
            return Ok(());
        };
        let source = self.source(target);
        let frame = match (source, target) {
            (Some(IpAddr::V4(source)), IpAddr::V4(target)) => arp::request(mac, source, target),
            (Some(IpAddr::V6(source)), IpAddr::V6(target)) => ndp::solicitation(mac, source, target),
            (_, IpAddr::V4(target)) => arp::probe(mac, target),
            (_, IpAddr::V6(target)) => ndp::probe(mac, target),
        };
        self.search.add(target, &self.link);
        let sockets = self.search.open()?;
        let answer = self.search.ask(&sockets, self.link.index, frame, TIMEOUT);
        let is_guest = answer.map_or(Ok(false), |mac| self.is_guest(mac))?;
        // A router among this host's guests answers behind a dead port too.
        let answer = answer.filter(|_| is_default || !is_guest);
        if answer.is_none() {
            *lock(memory).failures.entry(self.link.name.clone()).or_default() += 1;
        }
        let is_numbered = source.is_some() && self.is_numbered();
        report(match answer {
            Some(_) if is_default && is_numbered && !is_guest => GatewayProbe::Reached,
            Some(_) => GatewayProbe::OtherReached,
            None if is_default => GatewayProbe::Silent,
            None => GatewayProbe::OtherSilent,
        });
        Ok(())
    }

    /// The next hop to ask, with whether it is a default gateway; and whether the host has a default route of use.
    fn target(&self, memory: &mut Memory) -> io::Result<(Option<(IpAddr, bool)>, bool)> {
        memory.next_hops.refresh()?;
        // An IPv6 gateway is of no use to the clients of an IPv4 address.
        let lacks_ipv4_route = self.serves_ipv4() && !memory.next_hops.has_ipv4_default_route();
        if lacks_ipv4_route && !self.is_numbered() {
            return Ok((None, false));
        }
        let has_default_route = memory.next_hops.has_default_route() && !lacks_ipv4_route;
        let is_foreign = |hop| !self.cluster.floating.contains(&hop) && !self.cluster.nodes.contains(&hop);
        let hops = memory.next_hops.on(self.link.index).filter(|(hop, _)| hop.is_ipv4() || !lacks_ipv4_route);
        let mut hops: Vec<_> = hops.map(|(hop, is_default)| (hop, is_default && is_foreign(hop))).collect();
        if hops.iter().any(|(_, is_default)| *is_default) {
            hops.retain(|(_, is_default)| *is_default);
        }
        hops.truncate(GATEWAYS_MAX);
        let failures = memory.failures.get(&self.link.name).copied().unwrap_or(0);
        Ok((failures.checked_rem(hops.len()).map(|at| hops[at]), has_default_route))
    }

    fn serves_ipv4(&self) -> bool {
        self.cluster.ipv4_interfaces.contains(&self.link.name)
    }

    /// Whether the host has an address of its own on the link: one of IPv4, if it may serve such an address there.
    fn is_numbered(&self) -> bool {
        self.own.iter().any(|(own, _)| match own {
            IpAddr::V4(own) => !own.is_link_local(),
            IpAddr::V6(own) => !own.is_unicast_link_local() && !self.serves_ipv4(),
        })
    }

    /// The host's own address that is nearest to a gateway.
    fn source(&self, target: IpAddr) -> Option<IpAddr> {
        let of_family = self.own.iter().filter(|(own, _)| own.is_ipv4() == target.is_ipv4());
        of_family.max_by_key(|(own, bits)| share_network(*own, target, *bits)).map(|(own, _)| *own)
    }

    /// Whether a bridge of this host has learnt a hardware address on a guest's port.
    fn is_guest(&self, mac: [u8; 6]) -> io::Result<bool> {
        if self.guest_ports.is_empty() {
            return Ok(false);
        }
        let mut request = [0; NEIGHBOUR_HEADER];
        request[0] = libc::AF_BRIDGE as u8;
        let port = |message: &Message<'_>| {
            let (header, attributes) = message.body.split_first_chunk::<NEIGHBOUR_HEADER>()?;
            let index = u32::from_ne_bytes(*header[4..].first_chunk()?);
            (find(attributes, libc::NDA_LLADDR)? == mac).then_some(index)
        };
        let ports = Netlink::open(NETLINK_ROUTE)?.list(libc::RTM_GETNEIGH, NLM_F_DUMP, &request, port)?;
        Ok(ports.iter().any(|port| self.guest_ports.contains(port)))
    }
}
