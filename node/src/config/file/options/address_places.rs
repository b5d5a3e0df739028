//! Reads the options `interface` and `nodes` of `[[address]]`.

use std::collections::BTreeMap;
use std::net::IpAddr;

use standin_base::address_syntax;
use standin_core::address_options::is_link_local;

use super::super::option_values::{one_line, word};
use super::address_checks::entries;
use super::{Parsed, nodes};
use crate::config::toml_value::{InvalidValue, Value};
use crate::config::words::joined;

/// The nodes that the sections of each group, or of an address without one, have in common, and the last line that has
/// narrowed them.
pub(super) type CommonNodes = BTreeMap<Result<String, IpAddr>, (Vec<IpAddr>, usize)>;

pub(super) fn interface(value: &Value<'_>, parsed: &mut Parsed) -> Result<(), InvalidValue> {
    parsed.address().node_interfaces = None;
    if !value.value.is_table() {
        return names(value).map(|names| parsed.address().public.interfaces = names);
    }
    let (entries, mut by_node) = (entries(value)?, BTreeMap::new());
    if entries.is_empty() {
        return Err(InvalidValue::says("the table `interface` is empty"));
    }
    for (text, key, list) in entries {
        if let Some(node) = nodes::find(text, parsed).map_err(|wrong| wrong.at(&key))?
            && by_node.insert(node, names(&list)?).is_some()
        {
            return Err(listed_twice(node, parsed).at(&key));
        }
    }
    parsed.address().node_interfaces = Some(by_node);
    Ok(())
}

fn names(list: &Value<'_>) -> Result<Vec<String>, InvalidValue> {
    let mut all = Vec::new();
    for item in list.items() {
        for name in item.text().map_err(|wrong| wrong.at(&item))?.split(',') {
            let name = one_line(&item, name.trim()).and_then(|name| word(name, address_syntax::interface));
            let name = name.map_err(|wrong| wrong.at(&item))?.to_owned();
            if all.contains(&name) {
                return Err(InvalidValue::says(format!("`{name}` is listed twice")).at(&item));
            }
            all.push(name);
        }
    }
    if all.is_empty() { Err(InvalidValue::says("the list `interface` is empty").at(list)) } else { Ok(all) }
}

fn listed_twice(node: IpAddr, parsed: &Parsed) -> InvalidValue {
    InvalidValue::says(format!("{} is listed twice", parsed.file.describe_node(node)))
}

pub(super) fn limit(value: &Value<'_>, parsed: &mut Parsed) -> Result<(), InvalidValue> {
    if parsed.file.nodes.is_empty() {
        return Err(InvalidValue::says(
            "this option limits one address: the cluster's `nodes` belong before the first section",
        ));
    }
    let mut own = Vec::new();
    for item in value.items() {
        let node = nodes::reference(&item).and_then(|text| nodes::find_serving(text, parsed));
        let Some(node) = node.map_err(|wrong| wrong.at(&item))? else { return Ok(()) };
        if own.contains(&node) {
            return Err(listed_twice(node, parsed).at(&item));
        }
        own.push(node);
    }
    if own.is_empty() {
        return Err(InvalidValue::says("the list `nodes` is empty, so no node could serve the address"));
    }
    let (section, file) = (parsed.address().clone(), &parsed.file);
    let address = section.public.address;
    let ranked = section.priority.keys();
    let mut named = section.prefer.iter().map(|it| (it, "prefer")).chain(ranked.map(|it| (it, "priority")));
    if let Some((node, option)) = named.find(|(node, _)| !own.contains(node)) {
        return Err(InvalidValue::says(format!(
            "`nodes` lacks {}, which `{option}` names",
            file.describe_node(*node)
        )));
    }
    // Further sections of a link-local address need not repeat its group.
    let first =
        is_link_local(address).then(|| file.addresses.iter().find(|one| one.public.address == address));
    let key = first.flatten().unwrap_or(&section).group.clone().ok_or(address);
    if let Some((common, line)) = parsed.common_nodes.get(&key).filter(|_| !address.is_unspecified()) {
        own.retain(|node| common.contains(node));
        if own.is_empty() {
            let whole = key
                .map_or_else(|_| format!("sections of {address}"), |it| format!("addresses of group {it}"));
            let common = joined(common.iter().map(|node| file.describe_node(*node)), ", ");
            return Err(InvalidValue::says(format!(
                "the {whole} have no node in common: the earlier ones are limited to {common}{}",
                parsed.see(*line)
            )));
        }
    }
    parsed.common_nodes.insert(key, (own, parsed.line));
    Ok(())
}

impl Parsed {
    /// Gives each address the nodes that its group has in common, once all sections have been read.
    pub(crate) fn apply_node_limits(&mut self) {
        let mut groups = BTreeMap::new();
        for section in &mut self.file.addresses {
            // The first section of a link-local address decides its group.
            let address = section.public.address;
            let group = groups.entry(address).or_insert_with(|| section.group.clone());
            if let Some((nodes, _)) = self.common_nodes.get(&group.clone().ok_or(address)) {
                section.nodes.clone_from(nodes);
            }
        }
    }
}
