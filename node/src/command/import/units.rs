//! The addresses of all hosts' files, and which of them move together.

use std::collections::BTreeMap;
use std::net::IpAddr;

use super::draft::{Section, list, quoted, table};
use super::keepalived::addresses::Address;
use super::keepalived::host::{Host, Instance, OWNER};
use super::notes::{Kind, Notes};

/// An address as all hosts have it.
pub(super) struct Shared<'a> {
    /// As in the first file that has it.
    pub(super) first: &'a Address,
    /// Its interface on each node that has it.
    interfaces: BTreeMap<IpAddr, &'a str>,
    /// The same link-local address on further interfaces of the first host that has it.
    pub(super) repeats: Vec<&'a Address>,
    /// The nodes that have it, with its instance there. Never empty.
    pub(super) hosts: Vec<(IpAddr, &'a Instance)>,
    /// Its index among the units.
    pub(super) unit: usize,
}

/// Addresses that are always on one host: those of a sync group, or of an instance outside of one.
pub(super) struct Unit<'a> {
    pub(super) name: &'a str,
    /// How many addresses it has.
    pub(super) size: usize,
    /// The nodes that have it. Never empty.
    pub(super) hosts: Vec<Member<'a>>,
    /// The nodes that may serve it: those that have any of its addresses, and those whose files were not given.
    pub(super) nodes: Vec<IpAddr>,
}

impl Unit<'_> {
    /// Its instances on all hosts.
    pub(super) fn instances(&self) -> impl Iterator<Item = &Instance> {
        self.hosts.iter().flat_map(|host| host.instances.iter().copied())
    }
}

/// A unit on one host.
pub(super) struct Member<'a> {
    pub(super) node: IpAddr,
    /// The instance of the unit's first address.
    pub(super) first: &'a Instance,
    /// All its instances.
    pub(super) instances: Vec<&'a Instance>,
}

impl<'a> Shared<'a> {
    /// Its instance in the first file that has it.
    pub(super) fn instance(&self) -> &'a Instance {
        self.hosts[0].1
    }

    /// Its section for these nodes, with only the required options.
    pub(super) fn section(&self, nodes: &[IpAddr]) -> Section {
        let first = self.first.interface.as_str();
        let differs = self.repeats.is_empty() && self.interfaces.values().any(|name| *name != first);
        let of = |node: &IpAddr| (*node, quoted(self.interfaces.get(node).unwrap_or(&first)));
        section(self.first, table(&nodes.iter().filter(|_| differs).map(of).collect::<Vec<_>>()))
    }
}

/// The section of an address, with only the required options. A table `by_node` replaces its own interface.
pub(super) fn section(address: &Address, by_node: Option<String>) -> Section {
    Section::new("[[address]]", address.place)
        .required("address", quoted(&format!("{}/{}", address.address, prefix_length(address))))
        .required("interface", by_node.unwrap_or_else(|| quoted(&address.interface)))
}

/// Each address once. `owners` are the nodes of the files.
pub(super) fn shared<'a>(
    hosts: &'a [Host],
    owners: &[IpAddr],
    nodes: &[IpAddr],
    notes: &mut Notes,
) -> Vec<Shared<'a>> {
    let mut shared: Vec<Shared<'a>> = Vec::new();
    let mut places: BTreeMap<IpAddr, usize> = BTreeMap::new();
    for (host, owner) in hosts.iter().zip(owners) {
        for (instance, address) in host.addresses() {
            let (ip, place) = (address.address, address.place);
            if nodes.contains(&ip) {
                let what =
                    format!("{ip} is a node's own address, which never moves: give clients another one");
                notes.add(Kind::Missing, place, what);
                continue;
            }
            let at = *places.entry(ip).or_insert(shared.len());
            if at == shared.len() {
                shared.push(Shared {
                    first: address,
                    interfaces: BTreeMap::new(),
                    repeats: Vec::new(),
                    hosts: Vec::new(),
                    unit: 0,
                });
            }
            let one = &mut shared[at];
            if one.hosts.iter().any(|(known, _)| known == owner) {
                let is_link_local = matches!(ip, IpAddr::V6(six) if six.is_unicast_link_local());
                let is_same = |known: &Address| known.interface == address.interface;
                if !is_link_local || one.interfaces[owner] == address.interface {
                    notes.mistake(place, format!("{ip} is a duplicate: this line is omitted"));
                    continue;
                }
                let what = format!(
                    "{ip} is on several interfaces, named as in the first file: one host has it on all of them, chosen \
                     by the priorities and checks of its first instance"
                );
                notes.add(Kind::Minor, place, what);
                if one.hosts.len() == 1 && !one.repeats.iter().copied().any(is_same) {
                    one.repeats.push(address);
                }
                continue;
            }
            one.interfaces.insert(*owner, &address.interface);
            one.hosts.push((*owner, instance));
            if address.bits != one.first.bits {
                let what = "the prefix length differs between the hosts, and the first file's is used: check that it is \
                            the right one";
                notes.add(Kind::Different, place, what);
            } else if address.label != one.first.label {
                let what = "the label differs between the hosts: the first file's is used";
                notes.add(Kind::Minor, place, what);
            }
            report_failed_election(instance, one, notes);
        }
    }
    for one in &shared {
        let (Address { address, place, bits, .. }, length) = (one.first, prefix_length(one.first));
        if length != *bits {
            let what = format!(
                "{address}/{bits} is not a host's address in a network: it is imported with /{length}"
            );
            notes.add(Kind::Minor, *place, what);
        }
    }
    shared
}

/// Reports why keepalived has elected no lasting holder between a host's instance and those of the earlier files.
fn report_failed_election(instance: &Instance, shared: &Shared<'_>, notes: &mut Notes) {
    let owners = shared.hosts.iter().filter(|(_, one)| one.priority == OWNER).count();

    if let Some(setting) = instance.protocol.disagreement(&shared.instance().protocol) {
        let what = format!(
            "{setting} differs between the hosts: with keepalived they all serve the addresses, with Standin one does"
        );
        notes.mistake(instance.place, what);
    } else if instance.priority == OWNER && owners > 1 {
        let what = "several hosts have priority 255, which `state MASTER` without `priority` means too: with keepalived \
                    each takes the addresses when it starts, with Standin they stay";
        notes.mistake(instance.place, what);
    }
}

/// keepalived takes the network itself, and its broadcast address, for a host's.
fn prefix_length(address: &Address) -> u8 {
    let IpAddr::V4(v4) = address.address else { return if address.bits == 0 { 128 } else { address.bits } };
    let host = v4.to_bits().checked_shl(address.bits.into()).unwrap_or(0);
    let all = u32::MAX.checked_shl(address.bits.into()).unwrap_or(0);
    if address.bits == 0 || (address.bits < 31 && (host == 0 || host == all)) { 32 } else { address.bits }
}

/// The name of an instance's sync group, else its own; and which of the two it is.
fn key(instance: &Instance) -> (&str, bool) {
    (instance.group.as_deref().unwrap_or(&instance.name), instance.group.is_some())
}

/// Sorts the addresses into units, as the first file that has each does.
pub(super) fn units<'a>(
    hosts: &'a [Host],
    owners: &[IpAddr],
    nodes: &[IpAddr],
    shared: &mut [Shared<'a>],
    notes: &mut Notes,
) -> Vec<Unit<'a>> {
    let mut instances: BTreeMap<_, Vec<&Instance>> = BTreeMap::new();
    for (host, owner) in hosts.iter().zip(owners) {
        host.instances.iter().for_each(|one| instances.entry((*owner, key(one))).or_default().push(one));
    }
    let (mut units, mut indices) = (Vec::<Unit<'a>>::new(), BTreeMap::new());
    // The first address of each instance and of each unit, by host. The hosts must agree on them.
    let (mut of_instance, mut of_unit) = (BTreeMap::new(), BTreeMap::new());
    for one in &mut *shared {
        let mut expected = None;
        for (node, instance) in &one.hosts {
            let firsts = (
                *of_instance.entry((*node, &instance.name)).or_insert(one.first.address),
                *of_unit.entry((*node, key(instance))).or_insert(one.first.address),
            );
            if *expected.get_or_insert(firsts) != firsts {
                let what = "the hosts divide the addresses differently into instances or sync groups: the first \
                            file's division is used";
                notes.add(Kind::Different, instance.place, what);
            }
        }
        // The name may differ between the hosts, and the same name may stand for other addresses.
        one.unit = *indices.entry(expected.map(|(_, first)| first)).or_insert(units.len());
        if one.unit == units.len() {
            let member = |&(node, first): &(IpAddr, &'a Instance)| Member {
                node,
                first,
                instances: instances[&(node, key(first))].clone(),
            };
            units.push(Unit {
                name: key(one.instance()).0,
                size: 0,
                nodes: nodes[owners.len()..].to_vec(),
                hosts: one.hosts.iter().map(member).collect(),
            });
        }
        let unit = &mut units[one.unit];
        unit.size += 1;
        unit.nodes = nodes
            .iter()
            .copied()
            .filter(|node| unit.nodes.contains(node) || one.interfaces.contains_key(node))
            .collect();
    }
    for one in shared.iter().filter(|one| one.hosts.len() < hosts.len()) {
        let allowed = &units[one.unit].nodes;
        let result = match allowed[..] {
            [only] => format!(
                "only {only} serves it, so it never fails over. Remove its `nodes` unless that is meant"
            ),
            _ if allowed.len() < nodes.len() => format!("it has `nodes = {}`", list(allowed)),
            _ => "the others now serve it too, with the rest of its group".to_owned(),
        };
        let what = format!("{} is not in the files of all hosts: {result}", one.first.address);
        notes.add(if allowed.len() == 1 { Kind::Different } else { Kind::Minor }, one.first.place, what);
    }
    units
}
