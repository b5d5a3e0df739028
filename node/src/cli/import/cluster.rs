//! The files of all hosts → one cluster: each address once, with the nodes that had the highest priority for it;
//! scripts and their weights as checks.

use std::collections::BTreeMap;
use std::net::IpAddr;

use standin_core::leases::lists::exceeded_limit;
use standin_core::time::Duration;

use super::commands::commands;
use super::draft::{Draft, Section, duration, interfaces, list, name, quoted};
use super::keepalived::addresses::Address;
use super::keepalived::host::{Host, Instance};
use super::keepalived::tracking::Check;
use super::nodes::nodes;
use super::notes::{Kind, Notes, Place, quoted as shown};
use crate::cluster::Test;

/// An address as all hosts have it.
struct Shared<'a> {
    first: &'a Address,
    /// Of the first file that has it.
    instance: &'a Instance,
    interfaces: Vec<&'a str>,
    /// The nodes that have it, with its instance there.
    hosts: Vec<(IpAddr, &'a Instance)>,
}

/// Makes one cluster.
///
/// # Errors
/// If the files do not say which nodes there are.
pub(super) fn cluster(hosts: &[Host], named: &[IpAddr], notes: &mut Notes) -> Result<Draft, String> {
    let (nodes, owners) = nodes(hosts, named)?;
    if hosts.len() < nodes.len() {
        let what = "the files of the other hosts were not given: their priorities, interfaces and scripts are not known";
        notes.add(Kind::Missing, Place::default(), what);
    }
    let shared = shared(hosts, &owners, &nodes, notes);
    if let Some(expected) = exceeded_limit(&shared.iter().map(|one| one.first.address).collect()) {
        return Err(format!("{} addresses are too many for a cluster (expected {expected})", shared.len()));
    }
    let mut sections: Vec<Section> = Vec::new();
    let groups = groups(&shared);
    let mut instances_seen: Vec<&str> = Vec::new();
    for one in &shared {
        let first = one.first;
        // What belongs to the instance comes and goes with its first address.
        let is_first = !instances_seen.contains(&one.instance.name.as_str());
        instances_seen.push(&one.instance.name);
        let of_instance = |all: &[String]| (is_first && !all.is_empty()).then(|| list(all));
        let prefer = preferred(one, &nodes);
        let address = quoted(&format!("{}/{}", first.address, bits(first)));
        sections.push(
            Section::new("[[address]]", first.place)
                .required("address", address)
                .required("interface", interfaces(&one.interfaces))
                .optional("prefer", (!prefer.is_empty()).then(|| list(&prefer)))
                .optional("group", groups.get(group_of(one.instance)).map(|group| quoted(group)))
                .optional("label", first.label.as_deref().map(quoted))
                .optional("routes", of_instance(&one.instance.routes))
                .optional("rules", of_instance(&one.instance.rules)),
        );
    }
    sections.extend(placement(&shared, &nodes, notes));
    sections.extend(checks(hosts, notes));
    let first: Vec<_> = shared.iter().map(|one| (one.first.address, one.instance)).collect();
    sections.push(commands(hosts, &first, notes));
    Ok(Draft { nodes, sections })
}

fn shared<'a>(hosts: &'a [Host], owners: &[IpAddr], nodes: &[IpAddr], notes: &mut Notes) -> Vec<Shared<'a>> {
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
                shared.push(Shared { first: address, instance, interfaces: Vec::new(), hosts: Vec::new() });
            }
            let one = &mut shared[at];
            if !one.interfaces.contains(&address.interface.as_str()) {
                one.interfaces.push(&address.interface);
            }
            if one.hosts.iter().all(|(known, _)| known != owner) {
                one.hosts.push((*owner, instance));
            } else {
                notes.mistake(place, format!("{ip} is a duplicate: this line is omitted"));
            }
        }
    }
    for one in shared.iter().filter(|one| hosts.len() > 1 && one.hosts.len() < hosts.len()) {
        let what = format!(
            "{} is not in the files of all hosts: with Standin, any of them may serve it",
            one.first.address
        );
        notes.add(Kind::Different, one.first.place, what);
    }
    shared
}

/// keepalived takes the network itself, and its broadcast address, for a host's.
fn bits(address: &Address) -> u8 {
    let IpAddr::V4(v4) = address.address else { return if address.bits == 0 { 128 } else { address.bits } };
    let host = v4.to_bits().checked_shl(address.bits.into()).unwrap_or(0);
    let all = u32::MAX.checked_shl(address.bits.into()).unwrap_or(0);
    if address.bits == 0 || (address.bits < 31 && (host == 0 || host == all)) { 32 } else { address.bits }
}

/// What keeps addresses together: a group of instances, else the instance itself.
fn group_of(instance: &Instance) -> &str {
    instance.group.as_deref().unwrap_or(&instance.name)
}

/// The new names of groups that have more than one address.
fn groups<'a>(shared: &[Shared<'a>]) -> BTreeMap<&'a str, String> {
    let mut taken = Vec::new();
    let mut sizes: BTreeMap<&str, usize> = BTreeMap::new();
    shared.iter().for_each(|one| *sizes.entry(group_of(one.instance)).or_default() += 1);
    sizes.retain(|_, size| *size > 1);
    sizes.into_keys().map(|group| (group, name(group, &mut taken))).collect()
}

/// The nodes of an address by their priority, without those that have the least.
fn preferred(one: &Shared<'_>, nodes: &[IpAddr]) -> Vec<IpAddr> {
    if let [(owner, instance)] = one.hosts[..] {
        // The other hosts' priorities are not known.
        return if instance.is_master && nodes.len() > 1 { vec![owner] } else { Vec::new() };
    }
    let least = one.hosts.iter().map(|(_, instance)| instance.priority).min();
    let mut best: Vec<_> = one.hosts.iter().filter(|(_, instance)| Some(instance.priority) > least).collect();
    best.sort_by_key(|(_, instance)| -instance.priority);
    best.into_iter().map(|(owner, _)| *owner).collect()
}

/// Whether addresses go back to the host with the highest priority.
fn placement(shared: &[Shared<'_>], nodes: &[IpAddr], notes: &mut Notes) -> Option<Section> {
    let prefers = shared.iter().filter(|one| !preferred(one, nodes).is_empty());
    let best = prefers.filter_map(|one| one.hosts.iter().max_by_key(|(_, instance)| instance.priority));
    let best: Vec<_> = best.map(|(_, instance)| *instance).collect();
    let stays = best.iter().find(|instance| !instance.preempts);
    let returns: Vec<_> = best.iter().filter(|instance| instance.preempts).collect();
    if let (Some(_), Some(first)) = (stays, returns.first()) {
        let what =
            "`return-home` applies to all addresses: since one instance has `nopreempt`, none fails back";
        notes.add(Kind::Different, first.place, what);
    }
    let delay =
        returns.iter().map(|instance| instance.preempt_delay).max().filter(|delay| *delay > Duration::ZERO);
    let goes_home = !returns.is_empty() && stays.is_none();
    if goes_home && delay.is_none() {
        let what = "an address fails back once its host has been healthy for 40 s, not immediately: see \
                    `return-home-after`";
        notes.add(Kind::Different, returns[0].place, what);
    }
    goes_home.then(|| {
        Section::new("[placement]", returns[0].place)
            .optional("return-home", Some("true".to_owned()))
            .optional("return-home-after", delay.map(duration))
    })
}

fn checks(hosts: &[Host], notes: &mut Notes) -> Vec<Section> {
    let mut taken = Vec::new();
    let mut known: Vec<&Check> = Vec::new();
    let mut sections = Vec::new();
    let difference = difference(hosts);
    for check in hosts.iter().flat_map(|host| &host.checks) {
        let called = shown(&check.name);
        if let Some(same) = known.iter().find(|known| known.name == check.name) {
            if same.test != check.test {
                let what = format!("{called} differs between the hosts: the first file's is used");
                notes.add(Kind::Different, check.place, what);
            }
            continue;
        }
        known.push(check);
        let all = hosts.iter().map(|host| host.instances.len()).max().unwrap_or(0);
        if check.instances.len() < all && check.weight == 0 {
            let some = check.instances.join(", ");
            let what = format!("{called} applies to all addresses of a host, not only to those of {some}");
            notes.add(Kind::Different, check.place, what);
        }
        if check.weight != 0 && check.weight.abs() <= difference {
            let what = format!(
                "{called} has the weight {}, and the hosts' priorities differ by {difference}: with keepalived its \
                 failure alone causes no failover; with Standin it does",
                check.weight
            );
            notes.mistake(check.place, what);
        }
        let section =
            Section::new("[[check]]", check.place).required("name", quoted(&name(&check.name, &mut taken)));
        let section = match &check.test {
            Test::Command(command) => section.required("command", quoted(command)),
            Test::Process(process) => section.required("process", quoted(process)),
            Test::Other(_) => section,
        };
        let timeout = check.timeout.min(Duration::from_secs(60));
        sections.push(
            section
                .optional("every", Some(duration(check.every.min(Duration::from_secs(3_600)))))
                .optional("timeout", matches!(check.test, Test::Command(_)).then(|| duration(timeout)))
                .optional("down-after", Some(check.fall.min(1_000).to_string()))
                .optional("up-after", Some(check.rise.min(1_000).to_string()))
                .optional("if-down", (check.weight != 0).then(|| quoted("serve-last"))),
        );
    }
    sections
}

/// By how much the priorities of two hosts differ for the same address, at least.
fn difference(hosts: &[Host]) -> i64 {
    let priorities = |host: &Host| -> BTreeMap<IpAddr, i64> {
        host.addresses().map(|(instance, address)| (address.address, instance.priority)).collect()
    };
    let all: Vec<_> = hosts.iter().map(priorities).collect();
    let pairs = all.windows(2).flat_map(|pair| {
        pair[0].iter().filter_map(|(address, priority)| Some(priority - pair[1].get(address)?))
    });
    pairs.map(i64::abs).min().unwrap_or(0)
}
