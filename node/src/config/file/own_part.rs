//! The addresses and checks of a file that concern one host, and the interfaces that it uses for them.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use standin_base::address_syntax::PublicAddress;
use standin_core::address_options::is_link_local;

use super::finding::Finding;
use super::host::{Host, share_network};
use super::{Address, ClusterFile};
use crate::config::words::joined;

/// An address without `interface` that has none in its network, or several.
#[derive(Debug)]
pub(crate) struct NoChoice {
    pub(crate) address: IpAddr,
    pub(crate) finding: Finding,
}

/// One of a host's own addresses, after its interface and with its prefix length.
type Network<'a> = (&'a String, IpAddr, u8);

impl ClusterFile {
    /// Whether a node may serve an address. A host that is being removed is no node.
    pub(crate) fn permits(&self, node: Option<IpAddr>, address: &Address) -> bool {
        let is_in = |nodes: &[IpAddr]| node.is_some_and(|node| nodes.contains(&node));
        !is_in(&self.witnesses) && (address.nodes.is_empty() || is_in(&address.nodes))
    }

    /// The file without the addresses that a node may not serve, and the checks that it does not run.
    pub(crate) fn own_part(&self, node: Option<IpAddr>) -> Self {
        let mut own = self.clone();
        own.addresses.retain(|address| self.permits(node, address));
        if let Some(node) = node.filter(|_| own.addresses.len() < self.addresses.len()) {
            let config = self.to_config();
            let of_node = config.checks_for(node);
            let of_holder = config.addresses_for(node).flat_map(|one| &one.holder_checks);
            let runs: BTreeSet<_> = of_node.iter().map(|check| &check.name).chain(of_holder).collect();
            own.checks.retain(|check| runs.contains(&check.name));
        }
        own
    }

    /// The addresses whose interfaces depend on the host.
    pub(crate) fn host_specific(&self) -> impl Iterator<Item = &PublicAddress> {
        self.addresses
            .iter()
            .filter(|address| address.node_interfaces.is_some())
            .map(|address| &address.public)
    }

    /// Those of them that a node may serve, and for which the file names no interface there.
    pub(crate) fn left_to_choose(&self, node: IpAddr) -> impl Iterator<Item = &PublicAddress> {
        self.addresses
            .iter()
            .filter(move |address| {
                address.node_interfaces.as_ref().is_some_and(|by_node| !by_node.contains_key(&node))
            })
            .filter(move |address| self.permits(Some(node), address))
            .map(|address| &address.public)
    }

    /// Fills in the interfaces that depend on the host. Returns the first failure of each section.
    ///
    /// Floating addresses are no evidence: neither the file's, nor the `active` ones of a running daemon.
    pub(crate) fn choose_interfaces(
        &mut self,
        host: &Host,
        active: impl IntoIterator<Item = IpAddr>,
    ) -> Vec<NoChoice> {
        let Some(node) = self.role_of(host).node else { return Vec::new() };
        let floating: BTreeSet<_> =
            self.addresses.iter().map(|one| one.public.address).chain(active).collect();
        let networks: BTreeSet<Network<'_>> = host
            .addresses
            .iter()
            .filter(|(own, name)| !floating.contains(*own) && !is_link_local(**own) && *name != "lo")
            .filter_map(|(own, name)| Some((name, *own, *host.bits.get(own)?)))
            .collect();
        let mut failures = BTreeMap::new();
        for index in 0..self.addresses.len() {
            let address = &self.addresses[index];
            if let Some(by_node) = &address.node_interfaces
                && self.permits(Some(node), address)
            {
                match by_node.get(&node).cloned().map_or_else(|| choose(address, &networks), Ok) {
                    Ok(names) => self.addresses[index].public.interfaces = names,
                    Err(failure) => _ = failures.entry(address.line).or_insert(failure),
                }
            }
        }
        failures.into_values().collect()
    }

    /// Whether the `active` file lets a node serve an address too, and on the same interfaces.
    pub(crate) fn places_alike(&self, active: &Self, node: Option<IpAddr>, address: IpAddr) -> bool {
        let places = |file: &Self| -> Vec<_> {
            let sections = file.addresses.iter().filter(|section| section.public.address == address);
            sections.map(|section| (section.public.clone(), section.node_interfaces.is_some())).collect()
        };
        let first = active.addresses.iter().find(|section| section.public.address == address);
        first.is_some_and(|first| active.permits(node, first)) && places(self) == places(active)
    }

    /// Where no interface was chosen, uses the one so far: its network may be down, or this host is being removed.
    pub(crate) fn keep_interfaces(&mut self, active: &Self) {
        let mut known = BTreeMap::<_, Vec<_>>::new();
        for Address { public, .. } in active.addresses.iter().rev() {
            known.entry(public.address).or_default().push(&public.interfaces);
        }
        for Address { public, .. } in &mut self.addresses {
            if let Some(names) = known.get_mut(&public.address).and_then(Vec::pop)
                && public.interfaces.is_empty()
            {
                public.interfaces.clone_from(names);
            }
        }
    }
}

/// The one interface with a network that contains an address, or else with an address in the floating one's network.
fn choose(of: &Address, networks: &BTreeSet<Network<'_>>) -> Result<Vec<String>, NoChoice> {
    let (line, address, bits) = (of.line, of.public.address, of.public.bits);
    let family = || networks.iter().filter(|(_, own, _)| own.is_ipv4() == address.is_ipv4());
    let mut found: Vec<_> = family().filter(|(_, own, bits)| share_network(address, *own, *bits)).collect();
    if found.is_empty() {
        found.extend(family().filter(|(_, own, _)| share_network(address, *own, bits)));
    }
    found.dedup_by_key(|(name, ..)| *name);
    let describe = |(name, own, bits): &Network<'_>| format!("{name} ({own}/{bits})");
    let finding = match found[..] {
        [(name, ..)] => return Ok(vec![(*name).clone()]),
        [] => {
            let all = joined(family().map(describe), ", ");
            let all = if all.is_empty() { "no address of that family" } else { &all };
            Finding::new(
                line,
                format!("no interface is in the network of {address}/{bits}: this host has {all}"),
            )
            .expecting("`interface`, or `nodes` without this host")
        }
        _ => {
            let all = joined(found.iter().copied().map(describe), ", ");
            Finding::new(line, format!("several interfaces are in the network of {address}/{bits}: {all}"))
                .expecting("`interface` with one of them, or a list")
        }
    };
    Err(NoChoice { address, finding })
}

#[cfg(test)]
mod tests {
    use super::super::parse;
    use super::*;

    const HEAD: &str =
        "nodes = { a = '10.0.0.1', b = '10.0.0.2', w = '10.0.0.3' }\nwitnesses = 'w'\n[[address]]\n";

    #[test]
    fn the_interface_follows_from_the_hosts_own_networks() {
        let mut host = Host::default();
        for (name, address, bits) in [
            ("eth0", "10.0.0.1", 24),
            ("eth0", "10.0.0.77", 24),
            ("dummy0", "10.0.0.78", 32),
            ("eth1", "10.1.0.1", 24),
            ("eth2", "10.1.0.2", 16),
            ("eth3", "10.3.0.1", 32),
            ("eth4", "fd00::1", 64),
            ("eth5", "10.5.0.9", 24),
            ("eth6", "10.6.0.1", 24),
        ] {
            host.addresses.insert(address.parse().unwrap(), name.into());
            host.bits.insert(address.parse().unwrap(), bits);
        }
        for (address, options, expected) in [
            ("10.0.0.9/24", "", "[eth0]"),
            ("10.0.0.9/32", "", "[eth0]"),
            ("10.3.0.9/24", "", "[eth3]"),
            ("fd00::9/128", "interface = { b = 'lan' }", "[eth4]"),
            ("10.1.0.9/24", "interface = { a = ['x', 'y'] }", "[x y]"),
            ("10.1.0.9/24", "nodes = 'b'", "[]"),
            ("10.1.0.9/24", "", "10.1.0.9/24: eth1 (10.1.0.1/24), eth2 (10.1.0.2/16) ("),
            ("fd01::9/64", "", "this host has eth4 (fd00::1/64) ("),
            ("10.5.0.9/24", "", "3: no interface"),
            ("10.6.0.9/24", "", "3: no interface"),
        ] {
            let mut file = parse(&format!("{HEAD}address = '{address}'\n{options}")).unwrap();
            let failure = file.choose_interfaces(&host, [IpAddr::from([10, 6, 0, 1])]).pop();
            let found = failure.map_or_else(
                || format!("[{}]", file.addresses[0].public.interfaces.join(" ")),
                |it| it.finding.to_string(),
            );
            assert!(found.contains(expected), "{address}: {found}");
        }
    }

    #[test]
    fn wrong_nodes_and_interfaces_are_reported_with_their_line() {
        let next = |address| format!("[[address]]\naddress = '{address}/64'\n");
        for (options, expected) in [
            ("nodes = ['a', 'x']", "5:15: no node has the name `x`"),
            ("nodes = ['10.0.0.9']", "5:10: 10.0.0.9 is not one of the nodes"),
            ("nodes = ['a', '10.0.0.1']", "5:15: a (10.0.0.1) is listed twice"),
            ("nodes = 'w'", "5:9: w (10.0.0.3) is a witness"),
            ("nodes = []", "5:9: the list `nodes` is empty"),
            ("nodes = 'a'\nprefer = 'b'", "5:9: `nodes` lacks b (10.0.0.2), which `prefer` names"),
            (
                &format!("group = 'g'\nnodes = 'a'\n{}group = 'g'\nnodes = 'b'", next("fd00::1")),
                "10:9: the addresses of group g have no node in common",
            ),
            ("interface = { x = 'e' }", "5:15: no node has the name `x`"),
            ("interface = { a = [] }", "5:19: the list `interface` is empty"),
            ("interface = { 10.0.0.1 = 'e' }", "5:15: a key that contains a dot"),
            ("interface = { a = 'e' }", "3:1: fe80::1 has no `interface` for b"),
            (
                &format!("interface = {{ a = 'e', b = 'f' }}\n{}interface = 'f'", next("fe80::1")),
                "6:1: fe80::1 already has a section for f on b",
            ),
        ] {
            let text = format!("{HEAD}address = 'fe80::1/64'\n{options}");
            let found = parse(&text).unwrap_err().render("f", &text);
            assert!(found.contains(expected), "{found}");
        }
    }
}
