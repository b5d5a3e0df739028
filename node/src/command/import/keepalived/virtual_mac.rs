//! Lines that name an interface which only keepalived creates, for `use_vmac` or `use_ipvlan`.

use std::collections::BTreeSet;

use super::super::notes::{Kind, Notes};
use super::blocks::Statement;

pub(super) const KEYWORDS: [&str; 2] = ["use_vmac", "use_ipvlan"];

/// Reports each such line, because its route, address or command would fail after the switch-over.
pub(super) fn report_uses(blocks: &[Statement], notes: &mut Notes) {
    let names = created_interfaces(blocks);
    let mut lines: Vec<&Statement> = blocks.iter().flat_map(|block| &block.block).collect();
    while let Some(line) = lines.pop() {
        // These have the names of instances and checks.
        if KEYWORDS.contains(&line.keyword()) || ["group", "track_script"].contains(&line.keyword()) {
            continue;
        }
        lines.extend(&line.block);
        let is_separator = |letter: char| !letter.is_alphanumeric() && !"._-".contains(letter);
        let mut words = line.words.iter().flat_map(|word| word.split(is_separator));
        if let Some(name) = words.find(|word| names.contains(*word)) {
            let what = format!(
                "only keepalived creates the interface `{name}`: name the host's own interface in the new file"
            );
            notes.add(Kind::Different, line.place, what);
        }
    }
}

/// The names of the interfaces that keepalived creates for a host's instances.
pub(super) fn created_interfaces(blocks: &[Statement]) -> BTreeSet<String> {
    blocks.iter().filter_map(created_interface).collect()
}

fn created_interface(instance: &Statement) -> Option<String> {
    let line = KEYWORDS.iter().find_map(|keyword| instance.last(keyword))?;
    // The line may also have a MAC address and options.
    let mut words = line.words[1..].iter().take_while(|word| *word != "group");
    let given =
        words.find(|word| !["name", "netlink_notify_msg"].contains(&word.as_str()) && !word.contains(':'));
    given.cloned().or_else(|| Some(format!("vrrp.{}", instance.last("virtual_router_id")?.first())))
}
