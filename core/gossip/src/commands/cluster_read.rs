//! CLUSTER's commands that tell: NODES, INFO, SLOTS, SHARDS, LINKS.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::super::config::Preferred;
use super::super::machine::Gossip;
use super::super::nodes_conf::{Line, print_line};
use super::super::resp::ReplyWriter;
use super::super::slots::SLOTS;
use super::super::table::{Address, Ix, Node};
use super::super::types::{NodeFlags, NodeId};
use super::super::wire::Kind;
use super::redirection::{ClientKind, client_ip, ip_of};
use super::request::{Outcome, Request, refuse};

pub(super) fn myid(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    call.bulk(machine.id().bytes())
}

pub(super) fn nodes(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    let kind = machine.client_kind(call);
    let lines = machine.table.iter().map(|(at, node)| line(machine, kind, at, node) + "\n");
    call.verbatim(&lines.collect::<String>())
}

/// A node's line, as this client is told it.
fn line(machine: &Gossip, kind: ClientKind, at: Ix, node: &Node) -> String {
    print_line(&Line {
        ip: ip_of(node, kind),
        port: machine.port_of(node, kind),
        ..machine.describe(at, node)
    })
}

/// The node that a word of the request names.
pub(super) fn node_named(machine: &Gossip, call: &Request<'_>, at: usize) -> Option<Ix> {
    machine.table.find(&NodeId::new(call.word(at))?)
}

/// The node that the request is about; refused if there is none of that name.
pub(super) fn known_node(machine: &Gossip, call: &Request<'_>) -> Outcome<Ix> {
    Ok(node_named(machine, call, 2).ok_or_else(|| format!("Unknown node {}", call.text(2)))?)
}

pub(super) fn replicas(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    let master = known_node(machine, call)?;
    if !machine.table.get(master).is_master() {
        return refuse("The specified node is not a master");
    }
    let kind = machine.client_kind(call);
    let lines: Vec<String> =
        machine.table.replicas_of(master).map(|(at, node)| line(machine, kind, at, node)).collect();
    call.bulks(&lines)
}

pub(super) fn count_failure_reports(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    let at = known_node(machine, call)?;
    call.integer(machine.reports_on(call.now, at).into())
}

pub(super) fn info(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    let table = &machine.table;
    let (mut pfail, mut fail) = (0, 0);
    // Nodes, and those with a vote: Valkey 9.1 tells them.
    let (mut nodes_pfail, mut nodes_fail) = ([0, 0], [0, 0]);
    for (_, node) in table.iter() {
        let (slots, nodes) = if node.flags.contains(NodeFlags::FAIL) {
            (&mut fail, &mut nodes_fail)
        } else if node.flags.contains(NodeFlags::PFAIL) {
            (&mut pfail, &mut nodes_pfail)
        } else {
            continue;
        };
        *slots += node.slots().len();
        nodes[0] += 1;
        nodes[1] += u32::from(node.is_owner());
    }
    let my_epoch = table.get(machine.speaks_for()).epoch;
    let mut text = format!(
        "cluster_state:{}\r\ncluster_slots_assigned:{}\r\ncluster_slots_ok:{}\r\ncluster_slots_pfail:{pfail}\r\n\
         cluster_slots_fail:{fail}\r\ncluster_known_nodes:{}\r\ncluster_size:{}\r\n\
         cluster_current_epoch:{}\r\ncluster_my_epoch:{my_epoch}\r\n",
        if machine.state().is_ok() { "ok" } else { "fail" },
        table.assigned(),
        table.assigned() - pfail - fail,
        table.len(),
        machine.size(),
        machine.current_epoch(),
    );
    if !machine.keeps_data() {
        for (whose, [pfail, fail]) in
            [("nodes", [nodes_pfail[0], nodes_fail[0]]), ("voting_nodes", [nodes_pfail[1], nodes_fail[1]])]
        {
            text.push_str(&format!("cluster_{whose}_pfail:{pfail}\r\ncluster_{whose}_fail:{fail}\r\n"));
        }
    }
    let traffic = machine.traffic();
    for (way, counts) in [("sent", &traffic.sent), ("received", &traffic.received)] {
        for (kind, &count) in Kind::NAMES.iter().zip(counts) {
            if count > 0 {
                text.push_str(&format!("cluster_stats_messages_{kind}_{way}:{count}\r\n"));
            }
        }
        let all: u64 = counts.iter().sum();
        text.push_str(&format!("cluster_stats_messages_{way}:{all}\r\n"));
    }
    let overflowed = traffic.overflowed;
    text.push_str(&format!("total_cluster_links_buffer_limit_exceeded:{overflowed}\r\n"));
    call.verbatim(&text)
}

/// A row for each range of slots: first, last, the owner, its replicas that have data and did not
/// fail.
pub(super) fn slots(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    let rows = ranges(machine);
    let kind = machine.client_kind(call);
    let mut reply = call.reply();
    reply.array(rows.len());
    for (first, last, owner) in rows {
        let replicas: Vec<Ix> = machine
            .table
            .replicas_of(owner)
            .filter(|(at, node)| !node.flags.contains(NodeFlags::FAIL) && offset(machine, *at, node) != 0)
            .map(|(at, _)| at)
            .collect();
        reply.array(3 + replicas.len());
        reply.integer(first.into());
        reply.integer(last.into());
        for at in core::iter::once(owner).chain(replicas) {
            slot_node(machine, &mut reply, machine.table.get(at), kind);
        }
    }
    Ok(())
}

/// Ranges of slots with one owner, in order.
fn ranges(machine: &Gossip) -> Vec<(u16, u16, Ix)> {
    let mut rows: Vec<(u16, u16, Ix)> = Vec::new();
    for slot in 0..SLOTS {
        let Some(owner) = machine.table.owner(slot) else { continue };
        match rows.last_mut() {
            Some((_, last, of)) if *of == owner && *last + 1 == slot => *last = slot,
            _ => rows.push((slot, slot, owner)),
        }
    }
    rows
}

/// Endpoint, port, name, and by what else the node is known.
fn slot_node(machine: &Gossip, reply: &mut ReplyWriter<'_>, node: &Node, kind: ClientKind) {
    let preferred = machine.preferred_endpoint();
    reply.array(4);
    match machine.endpoint(node, kind) {
        Some(endpoint) => reply.bulk(endpoint),
        None => reply.null(),
    }
    reply.integer(machine.port_of(node, kind).into());
    reply.bulk(node.id.bytes());
    let hostname = node.hostname.as_deref().filter(|_| preferred != Preferred::Hostname);
    let other_ip = preferred != Preferred::Ip;
    reply.map(usize::from(other_ip) + usize::from(hostname.is_some()) + usize::from(node.zone.is_some()));
    if other_ip {
        reply.key("ip").bulk(client_ip(node, kind));
    }
    if let Some(hostname) = hostname {
        reply.key("hostname").bulk(hostname);
    }
    zone(reply, node);
}

fn zone(reply: &mut ReplyWriter<'_>, node: &Node) {
    if let Some(zone) = &node.zone {
        reply.key("availability-zone").bulk(zone.as_bytes());
    }
}

fn offset(machine: &Gossip, at: Ix, node: &Node) -> u64 {
    if at == Ix::ME { machine.replication_offset() } else { node.offset }
}

/// A map for each master: its slots, its nodes, and as Valkey has it since 9.1, the shard's id.
pub(super) fn shards(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    let kind = machine.client_kind(call);
    let masters: Vec<(Ix, &Node)> =
        machine.table.iter().filter(|(_, node)| !node.flags.contains(NodeFlags::REPLICA)).collect();
    let mut reply = call.reply();
    reply.array(masters.len());
    for (at, master) in masters {
        let shard_id = master.shard_id.as_deref().filter(|_| !machine.keeps_data());
        reply.map(2 + usize::from(shard_id.is_some()));
        reply.key("slots").array(2 * master.slots().ranges().len());
        for &(first, last) in master.slots().ranges() {
            reply.integer(first.into());
            reply.integer(last.into());
        }
        let replicas: Vec<(Ix, &Node)> = machine.table.replicas_of(at).collect();
        reply.key("nodes").array(1 + replicas.len());
        shard_node(machine, &mut reply, at, master, kind);
        replicas.iter().for_each(|&(at, node)| shard_node(machine, &mut reply, at, node, kind));
        if let Some(id) = shard_id {
            reply.key("id").bulk(id.bytes());
        }
    }
    Ok(())
}

fn shard_node(machine: &Gossip, reply: &mut ReplyWriter<'_>, at: Ix, node: &Node, kind: ClientKind) {
    let is_replica = node.flags.contains(NodeFlags::REPLICA);
    let offset = offset(machine, at, node);
    let health = if node.flags.contains(NodeFlags::FAIL) {
        "fail"
    } else if is_replica && offset == 0 {
        "loading"
    } else {
        "online"
    };
    let Address { port, plain_port, .. } = node.address;
    let [plain, tls] = if machine.config.is_tls_cluster() { [plain_port, port] } else { [port, plain_port] };
    let told = node.for_clients.as_deref().copied().unwrap_or_default();
    let ports = [("port", told.port, plain), ("tls-port", told.tls_port, tls)];
    let ports = ports.map(|(name, told, own)| (name, if told == 0 { own } else { told }));
    let ports = ports.into_iter().filter(|&(_, port)| port != 0);
    reply.map(
        6 + ports.clone().count() + usize::from(node.hostname.is_some()) + usize::from(node.zone.is_some()),
    );
    reply.key("id").bulk(node.id.bytes());
    for (name, port) in ports {
        reply.key(name).integer(port.into());
    }
    reply.key("ip").bulk(client_ip(node, kind));
    reply.key("endpoint").bulk(machine.endpoint(node, kind).unwrap_or_default());
    if let Some(hostname) = &node.hostname {
        reply.key("hostname").bulk(hostname.as_bytes());
    }
    reply.key("role").bulk(if is_replica { "replica" } else { "master" });
    reply.key("replication-offset").integer(i64::try_from(offset).unwrap_or(i64::MAX));
    reply.key("health").bulk(health);
    zone(reply, node);
}

/// A map for each stream of the bus whose node is known. How much waits in it, only the driver
/// knows: nothing is told.
pub(super) fn links(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    let known: Vec<_> = machine
        .links
        .sorted()
        .into_iter()
        .filter_map(|(_, link)| link.node.map(|node| (link, node)))
        .collect();
    let mut reply = call.reply();
    reply.array(known.len());
    for (link, node) in known {
        reply.map(6);
        reply.key("direction").bulk(if link.inbound { "from" } else { "to" });
        reply.key("node").bulk(machine.table.get(node).id.bytes());
        reply.key("create-time").integer(i64::try_from(machine.wall.millis(link.since)).unwrap_or_default());
        reply.key("events").bulk("r");
        reply.key("send-buffer-allocated").integer(0);
        reply.key("send-buffer-used").integer(0);
    }
    Ok(())
}
