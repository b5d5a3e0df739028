//! What stands behind a node's hostname in the state file: fields as Redis writes them since 7.2, and Valkey.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::ToString;
use alloc::vec::Vec;

use super::super::table::{Address, Node};
use super::super::types::NodeId;
use super::super::wire::ClientAddress;

/// A node's fields, in Redis' order. `speaks_tls`: whether the bus does.
pub(super) fn print(node: &Node, speaks_tls: bool) -> Vec<Box<str>> {
    let told = node.for_clients.as_deref().copied().unwrap_or_default();
    let port = |port: u16| (port != 0).then(|| port.to_string());
    let fields = [
        ("client-tls-port", port(told.tls_port)),
        ("client-tcp-port", port(told.port)),
        ("client-ipv6", told.ipv6.map(|ip| ip.to_string())),
        ("client-ipv4", told.ipv4.map(|ip| ip.to_string())),
        (if speaks_tls { "tcp-port" } else { "tls-port" }, port(node.address.plain_port)),
    ];
    let ours = fields.into_iter().filter_map(|(name, value)| Some(format!("{name}={}", value?).into()));
    let shard_id = node.shard_id.as_deref().map(|id| format!("shard-id={id}").into());
    ours.chain(node.aux.iter().cloned()).chain(shard_id).collect()
}

/// Takes a node's fields over, and keeps those that are not known as they are.
pub(super) fn read(node: &mut Node, speaks_tls: bool, fields: &[Box<str>]) {
    for field in fields {
        let known = field.split_once('=').and_then(|(name, value)| take(node, speaks_tls, name, value));
        if known.is_none() {
            node.aux.push(field.clone());
        }
    }
}

fn take(node: &mut Node, speaks_tls: bool, name: &str, value: &str) -> Option<()> {
    let mut told = node.for_clients.as_deref().copied().unwrap_or_default();
    match name {
        "shard-id" => node.shard_id = Some(NodeId::new(value.as_bytes())?.into()),
        "tls-port" => other_port(&mut node.address, !speaks_tls, value.parse().ok()?),
        "tcp-port" => other_port(&mut node.address, speaks_tls, value.parse().ok()?),
        "client-ipv4" => told.ipv4 = Some(value.parse().ok()?),
        "client-ipv6" => told.ipv6 = Some(value.parse().ok()?),
        "client-tcp-port" => told.port = value.parse().ok()?,
        "client-tls-port" => told.tls_port = value.parse().ok()?,
        _ => return None,
    }
    node.for_clients = (told != ClientAddress::default()).then(|| told.into());
    Some(())
}

/// The port for clients beside the first. If the bus did not speak then what it speaks today, the other one
/// is the first.
const fn other_port(address: &mut Address, same_bus: bool, port: u16) {
    if same_bus {
        address.plain_port = port;
    } else if port != 0 {
        address.plain_port = core::mem::replace(&mut address.port, port);
    }
}
