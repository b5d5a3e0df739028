//! A link-local address with several sections: one floating address that is on each section's link.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use standin_cluster::AddressConfig;
use standin_core::address_options::is_link_local;
use standin_core::text::{Piece, Problem};

use super::Address;
use super::options::Parsed;

impl Address {
    /// Takes the options that belong to the address, and not to one of its links, from another of its sections.
    pub(super) fn take_shared_options(&mut self, other: &Self) {
        let Self { public, node_interfaces, prefer, group, label, routes, rules, line, .. } = self.clone();
        *self = Self { public, node_interfaces, prefer, group, label, routes, rules, line, ..other.clone() };
    }
}

/// Gives all sections of an address the shared options of its last one, in which the parser has collected them.
pub(super) fn share_options(sections: &mut [Address]) {
    let mut last_sections = BTreeMap::<IpAddr, &Address>::new();
    for section in sections.iter_mut().rev().filter(|section| is_link_local(section.public.address)) {
        match last_sections.get(&section.public.address) {
            Some(last) => section.take_shared_options(last),
            None => _ = last_sections.insert(section.public.address, section),
        }
    }
}

/// The addresses as the machine takes them: each once.
pub(super) fn merged(sections: &[Address]) -> Vec<AddressConfig> {
    let (mut all, mut places) = (Vec::<AddressConfig>::new(), BTreeMap::new());
    for section in sections {
        let place = *places.entry(section.public.address).or_insert(all.len());
        match all.get_mut(place) {
            Some(first) => {
                first.interfaces_differ |= section.node_interfaces.is_some();
                first.add_link(section.to_config());
            }
            None => all.push(section.to_config()),
        }
    }
    all
}

/// Sections of one address that share an interface, or would place it differently.
pub(super) fn conflicts(parsed: &Parsed) -> Vec<Problem> {
    let (mut seen, mut problems) = (BTreeMap::<_, Vec<&Address>>::new(), Vec::new());
    for section in parsed.file.addresses.iter().filter(|one| is_link_local(one.public.address)) {
        let earlier = seen.entry(section.public.address).or_default();
        let at = Piece { text: "", line: section.line, column: 1 };
        problems
            .extend(conflict(section, earlier, parsed).map(|(what, expected)| at.problem(what, expected)));
        earlier.push(section);
    }
    if problems.is_empty() && parsed.nodes_are_known && !seen.is_empty() {
        problems.extend(parsed.file.nodes.iter().find_map(|node| conflict_on(*node, parsed)));
    }
    problems
}

/// The first link-local section that has no interface on a node, or that of another section.
fn conflict_on(node: IpAddr, parsed: &Parsed) -> Option<Problem> {
    let file = &parsed.file;
    let mut used = BTreeSet::new();
    for section @ Address { public, node_interfaces, line, .. } in &file.addresses {
        let (address, at) = (public.address, Piece { text: "", line: *line, column: 1 });
        if !is_link_local(address) || !file.permits(Some(node), section) {
            continue;
        }
        let Some(names) =
            node_interfaces.as_ref().map_or(Some(&public.interfaces), |by_node| by_node.get(&node))
        else {
            let what = format!("{address} has no `interface` for {}", file.describe_node(node));
            return Some(
                at.problem(what, "one, because a link-local address is in the network of every interface"),
            );
        };
        if let Some(name) = names.iter().find(|name| !used.insert((address, *name))) {
            let what =
                format!("{address} {} for {name} on {}", parsed.repetition(), file.describe_node(node));
            return Some(at.problem(what, "another interface"));
        }
    }
    None
}

fn conflict(section: &Address, earlier: &[&Address], parsed: &Parsed) -> Option<(String, &'static str)> {
    let (first, address) = (earlier.first()?, section.public.address);
    let other_on = |name| Some((name, earlier.iter().find(|one| one.public.interfaces.contains(name))?));
    if let Some((name, other)) = section.public.interfaces.iter().find_map(other_on) {
        let what = format!("{address} {} for {name}{}", parsed.repetition(), parsed.see(other.line));
        return Some((what, "another interface"));
    }

    let is_unset = section.prefer.is_empty() && section.group.is_none();
    let is_same = section.prefer == first.prefer && section.group == first.group;
    (section.public.bits != first.public.bits || !(is_unset || is_same)).then(|| {
        (
            format!(
                "this section of {address} differs from its first, and one node serves both{}",
                parsed.see(first.line)
            ),
            "the same prefix length, and options such as `prefer` and `group` unset or the same",
        )
    })
}
