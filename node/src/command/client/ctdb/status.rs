//! A [`Status`] put together from CTDB's controls. Each node is asked in turn, so it is not a snapshot.

use std::collections::BTreeMap;
use std::net::IpAddr;

use serde::Deserialize;
use standin_cluster::{
    AddressStatus, NodeStatus, OtherHolder, Private, Problem, Responders, ServiceFault, Status, Warning,
};
use standin_core::bytes::Wire as _;
use standin_ctdb::types::{ControlFlags, NodeFlags, Opcode, Pnn, RunState};
use standin_ctdb::wire::{NodeReport, PublicIp, ReplyData, RequestData};

use super::connection::Connection;
use crate::command::failure::{Failure, Outcome};

/// The event script that stands for all checks when a `standin.toml` cluster answers in CTDB's protocol. Its output names the check.
const BUILT_IN_SCRIPT: &[u8] = b"50.standin";

/// What a node says of itself.
struct NodeReplies {
    running: bool,
    flags: NodeFlags,
    /// The addresses of its configuration.
    known: Vec<PublicIp>,
    /// Those that it has an interface with a link for.
    available: Vec<PublicIp>,
    /// None from ctdbd.
    report: Option<NodeReport>,
    host: HostState,
}

/// The reply to [`Opcode::HOST_STATE`].
#[derive(Default, Deserialize)]
#[serde(default)]
struct HostState {
    other_holders: Vec<OtherHolder>,
    responders: Option<Responders>,
    hanging_lock: Option<String>,
    no_leases: Option<String>,
    scripts_with_records: Vec<String>,
}

impl HostState {
    /// What is wrong with the host, although its `monitor` event may succeed.
    fn fault(&self) -> Option<ServiceFault> {
        if let Some(lock) = &self.hanging_lock {
            return Some(other_fault(format!("the cluster lock {lock} does not answer")));
        }
        let script = self.scripts_with_records.first()?;
        Some(other_fault(format!(
            "the script {script} needs databases, which standind lacks, and prevents its next start"
        )))
    }
}

/// The number of the node on this host.
pub(super) fn this_node(connection: &mut Connection) -> Outcome<Pnn> {
    Ok(Pnn(connection.control(Pnn::CURRENT_NODE, &RequestData::GetPnn)?.status.cast_unsigned()))
}

/// Asks all connected nodes.
pub(super) fn read(connection: &mut Connection) -> Outcome<Status> {
    let mut status = Status { this_node: this_node(connection)?.0, ..Status::default() };
    let ReplyData::NodeMap(map) = connection.control(Pnn::CURRENT_NODE, &RequestData::GetNodemap)?.data
    else {
        return Err(Failure::refused("the daemon does not list its nodes"));
    };
    let own = report(connection, Pnn::CURRENT_NODE)?;
    status.majority = own.as_ref().and_then(|own| own.majority);
    let mut replies = BTreeMap::new();
    for entry in map.nodes.iter().filter(|entry| !entry.flags.contains(NodeFlags::DELETED)) {
        let mut node = NodeStatus::new(entry.pnn.0, entry.address.ip());
        node.up = !entry.flags.contains(NodeFlags::DISCONNECTED);
        let reply = if node.up { ask(connection, entry.pnn)? } else { None };
        // Other nodes may not know its latest flags yet.
        let flags = reply.as_ref().map_or(entry.flags, |reply| reply.flags);
        node.healthy = node.up.then_some(!flags.contains(NodeFlags::UNHEALTHY));
        node.witness = reply.as_ref().is_some_and(|reply| reply.known.is_empty());
        node.problems = match &reply {
            Some(reply) => reply.problems(),
            None if own.as_ref().is_some_and(|own| own.other_nodes.contains(&entry.pnn)) => {
                vec![Problem::OtherNodeList]
            }
            None if node.up => vec![Problem::NoAnswer],
            None => vec![Problem::Lost],
        };
        replies.extend(reply.map(|reply| (node.number, reply)));
        status.nodes.push(node);
    }
    let leader = own.and_then(|own| own.leader).map(|leader| leader.0);
    status.leader = leader.filter(|leader| status.node(*leader).is_some_and(|node| node.up));
    if status.majority.is_none() && status.nodes.len() > 1 {
        let reason = replies.get(&status.this_node).and_then(|own| own.host.no_leases.clone());
        status.no_leases =
            Some(reason.unwrap_or_else(|| "this node's daemon uses no majority leases".to_owned()));
    }
    status.addresses = addresses(&replies);
    status.warnings = warnings(&status, &replies);
    Ok(status)
}

fn report(connection: &mut Connection, node: Pnn) -> Outcome<Option<NodeReport>> {
    let bytes = connection.query_standind(node, Opcode::NODE_REPORT, Vec::new())?;
    Ok(bytes.and_then(|bytes| NodeReport::from_bytes(&bytes).ok()))
}

/// None if the node does not answer.
fn ask(connection: &mut Connection, node: Pnn) -> Outcome<Option<NodeReplies>> {
    let mut query = |data, flags| connection.query(node, &data, flags);
    let (all, available) = (ControlFlags::empty(), ControlFlags::AVAILABLE_ONLY);
    if let Some(ReplyData::RunState(state)) = query(RequestData::GetRunState, all)?
        && let Some(ReplyData::PublicIps(known)) = query(RequestData::GetPublicIps, all)?
        && let Some(ReplyData::PublicIps(available)) = query(RequestData::GetPublicIps, available)?
        && let Some(ReplyData::NodeMap(map)) = query(RequestData::GetNodemap, all)?
        && let Some(own) = map.nodes.iter().find(|entry| entry.pnn == node)
    {
        let report = report(connection, node)?;
        let host = match report {
            Some(_) => connection.query_standind(node, Opcode::HOST_STATE, Vec::new())?,
            None => None,
        };
        let host = host.and_then(|host| serde_json::from_slice(&host).ok()).unwrap_or_default();
        let (running, known, available) = (state == RunState::Running, known.ips, available.ips);
        return Ok(Some(NodeReplies { running, flags: own.flags, known, available, report, host }));
    }
    Ok(None)
}

impl NodeReplies {
    fn problems(&self) -> Vec<Problem> {
        let (report, has) = (self.report.as_ref(), |flag| self.flags.contains(flag));
        let drained = Problem::Drained { seconds_left: report.and_then(|report| report.drained_for) };
        let running = self.running;
        let fault = self.host.fault();
        let possible = [
            (!running, Problem::Starting),
            (
                running && has(NodeFlags::UNHEALTHY) || fault.is_some(),
                Problem::Unhealthy { reason: fault.or_else(|| report.and_then(why_unhealthy)) },
            ),
            (has(NodeFlags::PERMANENTLY_DISABLED), drained),
            (running && has(NodeFlags::STOPPED), Problem::Stopped),
            (running && has(NodeFlags::BANNED), Problem::Banned),
            (running && report.is_some_and(|report| report.majority == Some(false)), Problem::NoMajority),
        ];
        possible.into_iter().filter_map(|(applies, problem)| applies.then_some(problem)).collect()
    }
}

/// A fault that only CTDB's protocol reports. Nothing but its words is needed.
fn other_fault(text: impl Into<String>) -> ServiceFault {
    ServiceFault::Unknown(Private::new(text))
}

fn why_unhealthy(report: &NodeReport) -> Option<ServiceFault> {
    let Some(script) = &report.failed_check else {
        let interfaces: Vec<_> = report.links_down.iter().map(ToString::to_string).collect();
        return (!interfaces.is_empty()).then_some(ServiceFault::NoLink { interfaces });
    };
    Some(match (&report.check_output, script.as_bytes() == BUILT_IN_SCRIPT) {
        (Some(output), true) => ServiceFault::decode(&output.to_string()),
        (Some(output), false) => other_fault(format!("check {script} fails: {output}")),
        (None, true) => other_fault("a check fails"),
        (None, false) => other_fault(format!("check {script} fails")),
    })
}

/// Each node is believed only about itself: it may be wrong about what others hold.
fn addresses(replies: &BTreeMap<u32, NodeReplies>) -> Vec<AddressStatus> {
    let known = replies.values().flat_map(|reply| &reply.known).map(|ip| ip.address.ip());
    let mut all: BTreeMap<IpAddr, AddressStatus> = known.map(|ip| (ip, AddressStatus::new(ip))).collect();
    for (&node, reply) in replies {
        let moved = reply.report.as_ref().map_or(&[][..], |report| &report.moved.ips);
        for held in reply.known.iter().filter(|ip| ip.pnn.0 == node) {
            all.entry(held.address.ip()).and_modify(|one| {
                one.node = Some(node);
                one.moved_by_hand = moved.iter().any(|ip| ip.pnn.0 == node && ip.address.ip() == one.address);
            });
        }
        if reply.problems().is_empty() {
            for ip in &reply.available {
                all.entry(ip.address.ip()).and_modify(|one| one.eligible.push(node));
            }
        }
    }
    all.into_values().collect()
}

fn warnings(status: &Status, replies: &BTreeMap<u32, NodeReplies>) -> Vec<Warning> {
    let mut warnings = Vec::new();
    for (node, reply) in
        status.nodes.iter().filter_map(|node| Some((node.name(), replies.get(&node.number)?)))
    {
        let unheard = reply.report.iter().flat_map(|report| &report.unheard);
        let unheard = unheard.filter_map(|other| status.node(other.0));
        let port = crate::os::services::service_port().unwrap_or(standin_cluster::PORT);
        warnings.extend(unheard.map(|other| Warning::UdpBlocked { from: other.name(), to: node, port }));
        warnings.extend(Responders::warnings(
            reply.host.responders.as_ref(),
            &reply.host.other_holders,
            node,
        ));
    }
    warnings
}
