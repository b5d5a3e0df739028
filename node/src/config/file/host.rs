//! What a file means on one host: which of the nodes that is, and which of the named interfaces it has.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::net::IpAddr;

use nix::ifaddrs::getifaddrs;
use nix::net::if_::InterfaceFlags;
use standin_base::address_syntax::PublicAddress;
use standin_core::address_options::is_link_local;

use super::finding::Finding;
use super::{Address, ClusterFile};
use crate::config::words::joined;
pub(crate) use crate::net::share_network;
use crate::os::instance;

/// The network of a host.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Host {
    /// Its interfaces: whether each is up and has a link.
    pub interfaces: BTreeMap<String, bool>,
    /// Its addresses, with the interface of each.
    pub addresses: BTreeMap<IpAddr, String>,
    /// How many bits the network of each address has.
    pub bits: BTreeMap<IpAddr, u8>,
    /// Where packets for other networks go.
    pub gateways: BTreeSet<IpAddr>,
    /// Its link-local addresses, with every interface that each is on.
    pub link_local: BTreeSet<(IpAddr, String)>,
    /// Its link-local gateways, each with its interface. They are not among `gateways`.
    pub link_local_gateways: BTreeSet<(IpAddr, String)>,
}

/// What a host is to do by a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Role<'a> {
    /// Which node it is; none if it has the address of none.
    pub node: Option<IpAddr>,
    /// Whether it only votes: it needs no interface then, and runs no check.
    pub is_witness: bool,
    /// Addresses that have no interface here, the first of each list of interfaces.
    pub unplaced: Vec<&'a Address>,
    /// Interfaces that are not here, of addresses that have another one: hosts may name theirs differently.
    pub absent: BTreeSet<&'a str>,
}

impl Host {
    /// The network of this host.
    ///
    /// # Errors
    /// If the system does not say.
    pub fn read() -> io::Result<Self> {
        let (link_local_gateways, others): (BTreeSet<_>, _) =
            gateways().into_iter().partition(|(at, _)| is_link_local(*at));
        let gateways = others.into_iter().map(|(gateway, _)| gateway).collect();
        let mut host = Self { gateways, link_local_gateways, ..Self::default() };
        for found in getifaddrs()? {
            let v4 = found.address.as_ref().and_then(|address| Some(address.as_sockaddr_in()?.ip().into()));
            let v6 =
                || found.address.as_ref().and_then(|address| Some(address.as_sockaddr_in6()?.ip().into()));
            if let Some(address) = v4.or_else(v6) {
                let mask = found.netmask.as_ref().and_then(|mask| match address {
                    IpAddr::V4(_) => Some(mask.as_sockaddr_in()?.ip().to_bits().count_ones()),
                    IpAddr::V6(_) => Some(mask.as_sockaddr_in6()?.ip().to_bits().count_ones()),
                });
                host.bits.extend(mask.map(|bits| (address, bits as u8)));
                // The name may be the address's label, `eth0:1`.
                let name = found.interface_name.split(':').next().unwrap_or_default();
                host.addresses.insert(address, name.into());
                host.link_local.extend(is_link_local(address).then(|| (address, name.into())));
            } else {
                let up = found.flags.contains(InterfaceFlags::IFF_UP | InterfaceFlags::IFF_RUNNING);
                host.interfaces.insert(found.interface_name, up);
            }
        }
        Ok(host)
    }

    /// The interface that has a floating address. A link-local one counts only on its own interfaces.
    pub(crate) fn interface_with<'a>(&'a self, public: &'a PublicAddress) -> Option<&'a String> {
        match is_link_local(public.address) {
            true => find_on(&self.link_local, public),
            false => self.addresses.get(&public.address),
        }
    }
}

/// The first interface of an address with which it is among `all`.
fn find_on<'a>(all: &BTreeSet<(IpAddr, String)>, public: &'a PublicAddress) -> Option<&'a String> {
    public.interfaces.iter().find(|name| all.contains(&(public.address, (*name).clone())))
}

/// The host's default gateways with their interfaces, as far as the system says.
fn gateways() -> Vec<(IpAddr, String)> {
    let read = |table: &str| fs::read_to_string(format!("/proc/net/{table}")).unwrap_or_default();
    // Interface, network, gateway; the bytes of an address as the machine has them.
    let v4 = |line: &str| {
        let words: Vec<_> = line.split_whitespace().collect();
        let gateway = u32::from_str_radix(words.get(2)?, 16).ok().filter(|_| words[1] == "00000000")?;
        Some((IpAddr::from(gateway.to_ne_bytes()), words[0].to_owned()))
    };
    // Network, its bits, source, its bits, gateway; the interface is last.
    let v6 = |line: &str| {
        let words: Vec<_> = line.split_whitespace().collect();
        let gateway = u128::from_str_radix(words.get(4)?, 16).ok().filter(|_| words[1] == "00")?;
        Some((IpAddr::from(gateway.to_be_bytes()), (*words.last()?).to_owned()))
    };
    let (route, ipv6_route) = (read("route"), read("ipv6_route"));
    let all = route.lines().filter_map(v4).chain(ipv6_route.lines().filter_map(v6));
    all.filter(|(gateway, _)| !gateway.is_unspecified()).collect()
}

impl Host {
    /// Whether a default route leads through this address.
    pub(crate) fn has_gateway(&self, public: &PublicAddress) -> bool {
        self.gateways.contains(&public.address) || find_on(&self.link_local_gateways, public).is_some()
    }
}

impl ClusterFile {
    /// Addresses that are this host's gateway, or have other network bits than its own in that network, one for each section.
    /// An address that is alone in its network (/32, /128) is not odd.
    #[must_use]
    pub fn gateway_and_prefix_warnings(&self, host: &Host) -> Vec<Finding> {
        let public: BTreeSet<IpAddr> = self.addresses.iter().map(|one| one.public.address).collect();
        let own: Vec<_> = host.bits.iter().filter(|(address, _)| !public.contains(*address)).collect();
        let odd = |one: &Address| {
            let (line, PublicAddress { address, bits, interfaces }) = (one.line, &one.public);
            if host.has_gateway(&one.public) {
                let finding = Finding::new(line, format!("{address} is the gateway of this host"));
                return Some(finding.expecting("an address that no other device has"));
            }
            let alone = if address.is_ipv4() { 32 } else { 128 };
            let (other, theirs) = own.iter().find(|(other, theirs)| {
                let is_there = host.addresses.get(*other).is_some_and(|name| interfaces.contains(name));
                is_there && share_network(*address, **other, (**theirs).min(*bits))
            })?;
            (*bits != alone && bits != *theirs).then(|| {
                Finding::new(line, format!("{address}/{bits} is in the network of {other}/{theirs}"))
                    .expecting(format!("{address}/{theirs}"))
            })
        };
        // One line for a whole range.
        self.addresses
            .chunk_by(|one, next| one.line == next.line)
            .filter_map(|all| all.iter().find_map(odd))
            .collect()
    }

    /// What keeps a heartbeat path of `node` from working on its host, or from being independent, a line each.
    pub(crate) fn path_warnings(&self, node: IpAddr, host: &Host) -> Vec<String> {
        let mut used = BTreeMap::new();
        let warning = |address: IpAddr| {
            let Some(interface) = host.addresses.get(&address) else {
                return Some(format!(
                    "{address} is on no interface here: its heartbeat path is down until it is"
                ));
            };
            if host.interfaces.get(interface) == Some(&false) {
                return Some(format!("{interface} has no link: the heartbeat path from {address} is down"));
            }
            let other = used.insert(interface, address)?;
            Some(format!(
                "{other} and {address} are both on {interface}: their heartbeat paths fail together"
            ))
        };
        let has_paths = self.additional_addresses.contains_key(&node);
        self.addresses_of_node(node)
            .filter(|one| has_paths && !one.is_loopback())
            .filter_map(warning)
            .collect()
    }

    /// What a host is to do.
    #[must_use]
    pub fn role_of(&self, host: &Host) -> Role<'_> {
        let is_own = |node: &&IpAddr| node.is_loopback() || host.addresses.contains_key(*node);
        // The first address may be missing while its link is down.
        let by_another =
            || self.nodes.iter().find(|node| self.addresses_of_node(**node).any(|one| is_own(&&one)));
        let node = self.nodes.iter().find(is_own).or_else(by_another).copied();
        let own = || self.addresses.iter().filter(|address| self.permits(node, address));
        let only_votes =
            |node| self.witnesses.contains(&node) || !self.addresses.is_empty() && own().next().is_none();
        let is_witness = node.map_or(instance::name().is_some(), only_votes);
        let mut role = Role { node, is_witness, unplaced: Vec::new(), absent: BTreeSet::new() };
        let mut seen = BTreeSet::new();
        let served = own().filter(|one| !is_witness && !one.public.interfaces.is_empty());
        for address in served.filter(|address| seen.insert(&address.public.interfaces)) {
            let names = address.public.interfaces.iter().map(String::as_str);
            let absent: Vec<_> = names.filter(|name| !host.interfaces.contains_key(*name)).collect();
            if absent.len() == address.public.interfaces.len() {
                role.unplaced.push(address);
            } else {
                role.absent.extend(absent);
            }
        }
        role
    }
}

impl Role<'_> {
    /// Why a named instance cannot have this role.
    pub(crate) fn instance_refusal(&self) -> Option<String> {
        let (name, node) = instance::name().zip(self.node).filter(|_| !self.is_witness)?;
        Some(format!(
            "the instance {name} would serve addresses, which only the daemon without `--instance` may: a host has one \
             packet fence and one set of routes (expected {node} in `witnesses`)"
        ))
    }

    /// Which interfaces the host lacks, once for each list of them.
    #[must_use]
    pub fn complaints(&self, host: &Host) -> Vec<Finding> {
        let all = joined(host.interfaces.keys(), ", ");
        let complaint = |address: &&Address| {
            let (line, names) = (address.line, address.public.interfaces.join(", "));
            Finding::new(line, format!("there is no interface {names} here"))
                .expecting(format!("one of {all}"))
        };
        self.unplaced.iter().map(complaint).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::super::parse;
    use super::*;

    fn host(address: &str, interfaces: &[&str]) -> Host {
        Host {
            interfaces: interfaces.iter().map(|name| ((*name).to_owned(), true)).collect(),
            addresses: [(address.parse().unwrap(), "eth0".to_owned())].into(),
            ..Host::default()
        }
    }

    #[test]
    fn an_address_needs_one_of_its_interfaces_and_a_witness_none() {
        let file = "nodes = ['10.0.0.1', '10.0.0.2', '10.0.0.3']\nwitnesses = '10.0.0.3'\n\
                    [[address]]\naddress = '192.0.2.10/24'\ninterface = ['eth0', 'eno1']\n\
                    [[address]]\naddress = '192.0.2.11/24'\ninterface = 'eth0'\n";
        let file = parse(file).unwrap();
        let node = |host: &Host| file.role_of(host).node.map(|node| node.to_string());

        let all = host("10.0.0.1", &["eth0", "lo"]);
        let role = file.role_of(&all);
        assert_eq!((node(&all).as_deref(), role.is_witness), (Some("10.0.0.1"), false));
        assert!(role.unplaced.is_empty() && role.absent.iter().eq(&["eno1"]));

        let one = host("10.0.0.2", &["eno1", "lo"]);
        let role = file.role_of(&one);
        assert!(role.absent.iter().eq(&["eth0"]));
        assert_eq!(
            joined(role.complaints(&one), "\n"),
            "6: there is no interface eth0 here (expected one of eno1, lo)"
        );

        let witness = host("10.0.0.3", &["lo"]);
        let role = file.role_of(&witness);
        assert!(role.is_witness && role.unplaced.is_empty() && role.absent.is_empty());
        assert_eq!(node(&host("10.0.0.4", &["eth0"])), None);
    }

    #[test]
    fn an_address_is_no_gateway_and_has_the_network_of_its_interface() {
        let file = "nodes = '10.0.0.1'\n[[address]]\naddress = '10.0.0.9/24'\ninterface = 'eth0'\n\
                    [[address]]\naddress = '10.0.0.8/16'\ninterface = 'eth0'\n\
                    [[address]]\naddress = '10.0.0.7/32'\ninterface = 'eth0'\n";
        let file = parse(file).unwrap();
        let own = IpAddr::from([10, 0, 0, 1]);
        let (bits, gateways) = ([(own, 24)].into(), [IpAddr::from([10, 0, 0, 9])].into());
        let host = Host { bits, gateways, ..host("10.0.0.1", &["eth0"]) };
        assert_eq!(
            file.gateway_and_prefix_warnings(&host).iter().map(ToString::to_string).collect::<Vec<_>>(),
            [
                "2: 10.0.0.9 is the gateway of this host (expected an address that no other device has)",
                "5: 10.0.0.8/16 is in the network of 10.0.0.1/24 (expected 10.0.0.8/24)",
            ]
        );
    }

    #[test]
    fn a_host_is_a_node_by_any_of_its_addresses() {
        let file = parse("nodes = [['10.0.0.1', '10.1.0.1'], ['10.0.0.2', '10.1.0.2']]").unwrap();
        let (mut host, node) = (host("10.1.0.2", &["eth0"]), file.nodes[1]);
        assert_eq!(file.role_of(&host).node, Some(node));
        let warnings = |host: &Host| file.path_warnings(node, host).join("\n");
        assert_eq!(
            warnings(&host),
            "10.0.0.2 is on no interface here: its heartbeat path is down until it is"
        );
        host.addresses.insert(node, "eth0".into());
        assert_eq!(
            warnings(&host),
            "10.0.0.2 and 10.1.0.2 are both on eth0: their heartbeat paths fail together"
        );
    }

    #[test]
    fn this_host_has_a_loopback_interface() {
        let host = Host::read().unwrap();
        assert!(host.interfaces.contains_key("lo"), "{host:?}");
    }
}
