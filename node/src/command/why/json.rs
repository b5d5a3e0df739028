//! `standin why --json`. The objects are written one address at a time, since thousands of addresses may each have
//! hundreds of moves.

use std::net::IpAddr;

use serde::{Serialize, Serializer};
use serde_json::{Value, json};
use standin_cluster::{AddressStatus, Attribution, CauseNode, HostName, UnixMicros};

use super::downtime::{self, Qualifiers};
use super::entry::{Entry, Selection};
use super::hosts::{Host, Hosts};
use super::known::Known;
use crate::command::table::{print_large_json, timestamp_of};
use crate::os::instance;

#[derive(Serialize)]
struct AllJson<'a> {
    addresses: AllAddresses<'a>,
}

struct AllAddresses<'a> {
    known: &'a Known,
    since: Option<UnixMicros>,
}

#[derive(Serialize)]
struct AddressJson {
    address: IpAddr,
    node: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    node_name: Option<HostName>,
    #[serde(skip_serializing_if = "Option::is_none")]
    claim: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    service_outage: Option<Value>,
    moves: Vec<MoveJson>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    unobserved: Vec<SpanJson>,
    #[serde(skip_serializing_if = "Option::is_none")]
    omitted: Option<usize>,
    #[serde(skip_serializing_if = "Option::is_none")]
    complete_since: Option<String>,
}

#[derive(Serialize)]
struct MoveJson {
    time: String,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    or_before: bool,
    address: IpAddr,
    from: Option<u32>,
    to: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    from_name: Option<HostName>,
    #[serde(skip_serializing_if = "Option::is_none")]
    to_name: Option<HostName>,
    #[serde(skip_serializing_if = "Option::is_none")]
    from_address: Option<IpAddr>,
    #[serde(skip_serializing_if = "Option::is_none")]
    to_address: Option<IpAddr>,
    why: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    by: Option<Attribution>,
    #[serde(skip_serializing_if = "Option::is_none")]
    down_seconds: Option<f64>,
    #[serde(flatten)]
    qualifiers: Qualifiers,
    #[serde(skip_serializing_if = "Option::is_none")]
    stage: Option<&'static str>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    local: bool,
}

#[derive(Serialize)]
struct SpanJson {
    time: String,
    until: String,
}

pub(super) fn print_one(known: &Known, address: IpAddr, since: Option<UnixMicros>) {
    let now = known.cluster().and_then(|cluster| cluster.address(address));
    print_large_json(&AddressJson::new(known, address, now, since));
}

pub(super) fn print_all(known: &Known, since: Option<UnixMicros>) {
    print_large_json(&AllJson { addresses: AllAddresses { known, since } });
}

/// The cluster's addresses, or without a daemon those of the history.
impl Serialize for AllAddresses<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Self { known, since } = *self;
        if let Some(cluster) = known.cluster() {
            let all = cluster.addresses.iter();
            serializer.collect_seq(all.map(|now| AddressJson::new(known, now.address, Some(now), since)))
        } else {
            let all = known.recorded_addresses().into_iter();
            serializer.collect_seq(all.map(|address| AddressJson::new(known, address, None, since)))
        }
    }
}

impl AddressJson {
    fn new(known: &Known, address: IpAddr, now: Option<&AddressStatus>, since: Option<UnixMicros>) -> Self {
        let Selection { entries, omitted, unobserved } = Selection::of_one(known, address, since);
        let node = now.and_then(|now| now.node);
        let unobserved = unobserved
            .iter()
            .map(|span| SpanJson { time: timestamp_of(span.start.0), until: timestamp_of(span.end.0) });

        Self {
            address,
            node,
            node_name: node.and_then(|number| known.hosts.name(Host::Number(number))),
            claim: now.and_then(|now| now.claim.as_ref()).map(|claim| json!(claim)),
            service_outage: now.and_then(|now| now.service_outage.as_ref()).map(|outage| json!(outage)),
            moves: entries.iter().map(|entry| MoveJson::new(entry, address, &known.hosts)).collect(),
            unobserved: unobserved.collect(),
            omitted: (omitted > 0).then_some(omitted),
            complete_since: known.complete_since.map(|time| timestamp_of(time.0)),
        }
    }
}

impl MoveJson {
    fn new(entry: &Entry<'_>, address: IpAddr, hosts: &Hosts) -> Self {
        let from = entry.former_holder();
        let to = entry.new_holder();
        let downtime = entry.event().map(|event| event.downtime);

        Self {
            time: timestamp_of(entry.began().0),
            or_before: entry.is_found(),
            address,
            from: from.and_then(|host| hosts.number(host).or_else(|| entry.event()?.from_number)),
            to: to.and_then(|host| hosts.number(host).or_else(|| entry.event()?.to_number)),
            from_name: from.and_then(|host| hosts.name(host)),
            to_name: to.and_then(|host| hosts.name(host)),
            from_address: from.and_then(Host::address),
            to_address: to.and_then(Host::address),
            why: entry.cause().describe_naming(
                instance::operator(),
                &CauseNode::to_string,
                &entry.author(hosts),
            ),
            by: entry.cause().attribution().cloned(),
            down_seconds: downtime.and_then(downtime::seconds),
            qualifiers: downtime.map_or_default(Qualifiers::from),
            stage: entry.is_holder_unknown().then_some("provisional"),
            local: entry.event().is_some_and(|event| event.is_local),
        }
    }
}
