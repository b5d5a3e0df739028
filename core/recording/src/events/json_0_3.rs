//! Reads what an account needs from the JSON of 0.3.0's snapshots and inputs.
//!
//! The names here are those of that release. They must not follow changes of the machine's types.

use std::collections::BTreeSet;
use std::net::IpAddr;

use serde::de::DeserializeOwned;
use serde_json::Value;
use standin_base::time::Duration;
use standin_cluster::{Config, TimingProfile};

use super::derive::Deriver;
use super::{Event, Outline};
use crate::player::inflate;

/// The events that describe a snapshot, beginning with the configuration.
pub(super) fn snapshot(state: &[u8], at: u64, deriver: &mut Deriver) -> Option<Vec<Event>> {
    let machine: Value = serde_json::from_slice(&inflate(state).ok()?).ok()?;
    let stage = &machine["cluster"]["stage"];
    let Some(node) = stage.get("Running") else {
        let outline = outline(&stage["Booting"]["startup"]["config"], deriver)?;
        return Some(vec![Event::Configured(outline.into()), Event::Starting(true)]);
    };
    let (quorum, local) = (&node["quorum"], &node["local"]);
    let mut events = vec![
        Event::Configured(outline(&node["config"], deriver)?.into()),
        Event::Lease(parsed(&quorum["logged"]["lease_end"])),
        Event::Leads(quorum["logged"]["leads"] == true),
    ];
    deriver.members.insert(parsed(&quorum["me"])?, deriver.node);
    for (address, places) in by_address(&local["kernel"]["addresses"]) {
        let interfaces = items(places).filter_map(|place| parsed(&place["interface"]));
        events.extend(interfaces.map(|interface| Event::Placed { address, interface, is_present: true }));
    }
    events.extend(by_address(&local["kept"]).map(|(address, _)| Event::Blocked(address, true)));
    let is_drained =
        |host: &Value| host["state"]["flags"].as_str().is_some_and(|flags| flags.contains("DISABLED"));
    events.extend(is_drained(&node["own"]).then_some(Event::WasDrained(deriver.node)));
    for (peer, known) in by_address(&node["peers"]) {
        deriver.members.extend(parsed::<u32>(&known["member"]).map(|number| (number, peer)));
        let list = |name: &str| parsed::<BTreeSet<IpAddr>>(&known["lists"][name]).unwrap_or_default();
        let served = &list("holds") - &list("coming");
        events.extend(served.iter().map(|&address| Event::Holder { address, node: Some(peer) }));
        deriver.served.insert(peer, served);
        events.extend(parsed::<u64>(&known["heard"]).map(|heard| Event::Heard(peer, heard.min(at))));
        events.extend(is_drained(known).then_some(Event::WasDrained(peer)));
    }
    for check in
        items(&node["checks"]["all"]).map(|check| &check["status"]).filter(|check| check["up"] == false)
    {
        events.extend(parsed(&check["name"]).map(Event::WasDown));
        events.extend((check["for_addresses"] != true).then_some(Event::Unhealthy(true)));
    }
    Some(events)
}

/// The event of an input or a job's result. `is_reloaded`: the daemon has activated a configuration in response.
pub(super) fn input(json: &str, is_reloaded: bool, deriver: &mut Deriver) -> Option<Event> {
    let input: Value = serde_json::from_str(json).ok()?;
    let (fact, order, closed) = (&input["Fact"]["Host"], &input["Order"], &input["Closed"]);
    if let Some(place) = fact.get("Appeared").or_else(|| fact.get("Vanished")) {
        let (address, interface) = (parsed(&place["address"])?, parsed(&place["interface"])?);
        Some(Event::Placed { address, interface, is_present: fact.get("Appeared").is_some() })
    } else if let Some(request) = order["Request"].get(1).filter(|request| request["command"] != "status") {
        let node = parsed::<u32>(&request["node"]).and_then(|number| deriver.members.get(&number).copied());
        Some(Event::Request { json: request.to_string(), node })
    } else if is_reloaded {
        let config = order.get("Configure").unwrap_or(&input["Config"]["Ok"]);
        Some(Event::Configured(outline(config, deriver)?.into()))
    } else if order == "Stop" {
        Some(Event::Stop)
    } else {
        let is_peer = closed[0].as_u64()?.is_multiple_of(2);
        (is_peer && (closed[1] == "Eof" || closed[1] == "Reset")).then_some(Event::Closed)
    }
}

fn outline(config: &Value, deriver: &mut Deriver) -> Option<Outline> {
    let mut addresses = Vec::new();
    for one in items(&config["addresses"]) {
        let address = parsed(&one["address"])?;
        items(&one["interfaces"]).filter_map(Value::as_str).for_each(|name| deriver.add_place(address, name));
        addresses.push(address);
    }
    // Only a scenario needs all of the configuration.
    if let Some(whole) = parsed::<Config>(config) {
        return Some(Outline::of(&whole, deriver.node));
    }
    let profile = match parsed::<u32>(&config["timing"]["failover"]) {
        Some(micros) => TimingProfile::Failover(Duration(micros.into())),
        None if config["timing"] == "fast" => TimingProfile::Fast,
        None => TimingProfile::Normal,
    };
    Some(Outline {
        nodes: parsed(&config["nodes"])?,
        names: parsed(&config["names"])?,
        additional_addresses: parsed(&config["additional_addresses"])?,
        addresses,
        checks: parsed(&config["checks"])?,
        heartbeat: profile.timing().heartbeat.0,
        lease: profile.timing().lease.0,
        scenario: Vec::new(),
    })
}

fn parsed<T: DeserializeOwned>(value: &Value) -> Option<T> {
    T::deserialize(value).ok()
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn by_address(map: &Value) -> impl Iterator<Item = (IpAddr, &Value)> {
    map.as_object().into_iter().flatten().filter_map(|(key, value)| Some((key.parse().ok()?, value)))
}
