//! `/status.json`: the fields of `standin status --json` that may be public, and the verdict. Programs rely on these names.
//!
//! No field here may have a type that serialises private text.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::ops::Not;

use serde::Serialize;
use serde_json::{Value, json};
use standin_cluster::{
    AddressStatus, HostName, Level, NodeStatus, Problem, Risk, Status, UnixMicros, Warning,
};

use super::past::Past;
use super::timeline::Timeline;
use super::{Snapshot, rows, viewer};
use crate::report::verdict::Verdict;
use crate::report::{OnDisk, is_paused, next_steps, nodes, risks, times, warnings};

#[derive(Serialize)]
struct PublicStatus<'a> {
    addresses: Vec<PublicAddress>,
    #[serde(skip_serializing_if = "Not::not")]
    holders_unknown: bool,
    majority: Option<bool>,
    next_steps: Vec<String>,
    nodes: Vec<PublicNode<'a>>,
    paused: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    protected: Option<bool>,
    #[serde(skip_serializing_if = "Not::not")]
    quorum_lost: bool,
    risk_kinds: Vec<&'static str>,
    risks: Vec<String>,
    this_node: u32,
    trouble_kinds: Vec<&'static str>,
    troubles: Vec<String>,
    unavailable: Vec<IpAddr>,
    unserved: Vec<IpAddr>,
    verdict: PublicVerdict,
    well: bool,
}

#[derive(Serialize)]
struct PublicVerdict {
    level: Level,
    sentence: String,
}

#[derive(Serialize)]
struct PublicNode<'a> {
    address: IpAddr,
    drained: bool,
    healthy: Option<bool>,
    leads: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    name: Option<HostName>,
    number: u32,
    problem_kinds: Vec<&'static str>,
    problems: Vec<String>,
    up: bool,
    version: Option<&'a str>,
    witness: bool,
}

#[derive(Serialize)]
struct PublicAddress {
    address: IpAddr,
    eligible: Vec<u32>,
    #[serde(skip_serializing_if = "Not::not")]
    moved_by_hand: bool,
    node: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    node_name: Option<HostName>,
    recent_failovers: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    service_outage: Option<PublicOutage>,
    since: Option<String>,
}

#[derive(Serialize)]
struct PublicOutage {
    failed: bool,
    seconds: u32,
    why: String,
}

pub(super) fn build(snapshot: &Snapshot, Past { account, .. }: &Past) -> Value {
    let status = &snapshot.status;
    let on_disk = OnDisk { reload_error: None, renumbering: snapshot.renumbering };
    let Verdict { level, sentence, .. } = Verdict::of(status);
    let risks = risks::all(status, viewer());

    let mut since_by_class = BTreeMap::new();
    let addresses = status.addresses.iter().map(|address| {
        let present = rows::present(status, address);
        let since = since_by_class
            .entry((account.class_of(address.address), present))
            .or_insert_with(|| Timeline::new(account, address.address, present, snapshot).since);
        public_address(status, address, since.map(|since| since.time))
    });

    json!(PublicStatus {
        addresses: addresses.collect(),
        holders_unknown: !status.knows_holders(),
        majority: status.majority,
        next_steps: next_steps::sentences(status, viewer()),
        nodes: status.nodes.iter().map(|node| public_node(status, node)).collect(),
        paused: is_paused(status),
        protected: status.protected,
        quorum_lost: status.quorum_lost,
        risk_kinds: risks.iter().map(Risk::kind).collect(),
        risks: risks.iter().map(|risk| risk.describe(viewer())).collect(),
        this_node: status.this_node,
        trouble_kinds: status.warnings.iter().map(Warning::kind).collect(),
        troubles: warnings::sentences(status, &on_disk, viewer()),
        unavailable: status.unavailable().collect(),
        unserved: status.unserved().collect(),
        verdict: PublicVerdict { level, sentence },
        well: status.is_healthy(),
    })
}

fn public_node<'a>(status: &Status, node: &'a NodeStatus) -> PublicNode<'a> {
    PublicNode {
        address: node.address,
        drained: node.drained().is_some(),
        healthy: node.healthy,
        leads: status.leader == Some(node.number),
        name: node.host_name,
        number: node.number,
        problem_kinds: node.problems.iter().map(Problem::kind).collect(),
        problems: nodes::problems(status, node, viewer()),
        up: node.up,
        version: node.version.as_deref(),
        witness: node.witness,
    }
}

fn public_address(status: &Status, address: &AddressStatus, since: Option<UnixMicros>) -> PublicAddress {
    PublicAddress {
        address: address.address,
        eligible: address.eligible.clone(),
        moved_by_hand: address.moved_by_hand,
        node: address.node,
        node_name: address.node.and_then(|node| status.node(node)?.host_name),
        recent_failovers: address.recent_failovers,
        service_outage: address.service_outage.as_ref().map(|outage| PublicOutage {
            failed: outage.failed,
            seconds: outage.seconds,
            why: outage.why.to_string(),
        }),
        since: since.map(|time| times::timestamp_of(time.0)),
    }
}
