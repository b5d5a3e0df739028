//! What one host's configuration says.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::Path;

use standin_core::time::Duration;

use super::super::notes::{Kind, Notes, Place, quoted};
use super::addresses::{Address, address, route, rule};
use super::blocks::{Statement, blocks};
use super::shell_lines::{command, word};
use super::source;
use super::tracking::{Check, Tracked};
use super::values::{number, seconds};

/// A host, as its file has it.
#[derive(Debug, Default)]
pub(in super::super) struct Host {
    pub(in super::super) instances: Vec<Instance>,
    /// What decides whether it serves.
    pub(in super::super) checks: Vec<Check>,
    /// Run when keepalived starts.
    pub(in super::super) startup: Option<String>,
}

impl Host {
    /// Each address with its instance.
    pub(in super::super) fn addresses(&self) -> impl Iterator<Item = (&Instance, &Address)> {
        self.instances.iter().flat_map(|one| one.addresses.iter().map(move |address| (one, address)))
    }
}

/// Addresses that are always on one host together, and the host that is to have them.
#[derive(Debug, Default)]
pub(in super::super) struct Instance {
    pub(in super::super) place: Place,
    pub(in super::super) name: String,
    /// Instances of one group are on one host.
    pub(in super::super) group: Option<String>,
    pub(in super::super) priority: i64,
    /// Whether it begins as the one that serves.
    pub(in super::super) is_master: bool,
    /// Whether it takes its addresses back from a host with a lower priority, and after how long.
    pub(in super::super) preempts: bool,
    pub(in super::super) preempt_delay: Duration,
    /// This host's address.
    pub(in super::super) own: Option<IpAddr>,
    /// The other hosts' addresses.
    pub(in super::super) peers: Vec<IpAddr>,
    pub(in super::super) addresses: Vec<Address>,
    pub(in super::super) routes: Vec<String>,
    pub(in super::super) rules: Vec<String>,
    pub(in super::super) notify: Notify,
}

/// Commands for what happens to an instance.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in super::super) struct Notify {
    pub(in super::super) master: Vec<String>,
    pub(in super::super) backup: Vec<String>,
    pub(in super::super) fault: Vec<String>,
}

/// Reads a file: each host that it speaks of.
///
/// # Errors
/// What cannot be read, or is beyond a limit.
pub(in super::super) fn hosts(path: &Path, notes: &mut Notes) -> Result<Vec<Host>, String> {
    let read = source::read(path, notes)?;
    Ok(read.into_iter().map(|tokens| host(&blocks(tokens, notes), notes)).collect())
}

fn host(blocks: &[Statement], notes: &mut Notes) -> Host {
    let mut host = Host::default();
    let mut tracked = Tracked::default();
    let mut groups: BTreeMap<String, String> = BTreeMap::new();
    let mut group_blocks = Vec::new();
    let mut default_interface = "eth0".to_owned();
    let mut names = BTreeSet::new();
    for block in blocks {
        match block.keyword() {
            "global_defs" => {
                for line in &block.block {
                    match line.keyword() {
                        "script_user" => tracked.user = Some(line.first().to_owned()),
                        "default_interface" => line.first().clone_into(&mut default_interface),
                        _ => host.startup = Some(line.value()),
                    }
                }
            }
            "vrrp_sync_group" => {
                let members = block.block.iter().filter(|line| line.keyword() == "group");
                let members: Vec<_> =
                    members.flat_map(|group| &group.block).flat_map(|line| &line.words).collect();
                if members.is_empty() {
                    let what = "the group names no instance in `group { … }`: keepalived ignores it";
                    notes.mistake(block.place, what);
                }
                groups.extend(members.into_iter().map(|member| (member.clone(), block.first().to_owned())));
                group_blocks.push(block);
            }
            "vrrp_instance" => {
                if block.first().is_empty() || !names.insert(block.first()) {
                    let is_known = names.contains(block.first());
                    let why =
                        if is_known { "an instance of this name already exists" } else { "it has no name" };
                    notes.mistake(block.place, format!("{why}: keepalived ignores this one"));
                    continue;
                }
                let in_group = groups.contains_key(block.first());
                let instance = instance(block, &default_interface, tracked.user.as_deref(), notes);
                tracked.by(block, in_group, notes);
                host.instances.push(instance);
            }
            _ => tracked.define(block, notes),
        }
    }
    host.instances.iter_mut().for_each(|instance| instance.group = groups.get(&instance.name).cloned());
    for (member, group) in groups.iter().filter(|(member, _)| !names.contains(member.as_str())) {
        let block = group_blocks.iter().find(|block| block.first() == group);
        let what =
            format!("there is no vrrp_instance {}: keepalived leaves it out of the group", quoted(member));
        notes.mistake(block.map_or_else(Place::default, |block| block.place), what);
    }
    for block in group_blocks {
        let notify = notify(block, "GROUP", tracked.user.as_deref(), notes);
        // A group's commands are run once: when the first of its instances changes.
        let first = host.instances.iter_mut().find(|one| one.group.as_deref() == Some(block.first()));
        if let Some(first) = first {
            tracked.by(block, false, notes);
            first.notify.master.extend(notify.master);
            first.notify.backup.extend(notify.backup);
            first.notify.fault.extend(notify.fault);
        }
    }
    would_not_start(&host.instances, blocks, notes);
    host.checks = tracked.checks(notes);
    host
}

fn instance(block: &Statement, default_interface: &str, user: Option<&str>, notes: &mut Notes) -> Instance {
    let mut instance = Instance {
        place: block.place,
        name: block.first().to_owned(),
        priority: 100,
        preempts: true,
        ..Instance::default()
    };
    let interface = block.last("interface").map_or(default_interface, Statement::first);
    for line in &block.block {
        match line.keyword() {
            "state" => {
                instance.is_master = line.first() == "MASTER";
                if !["MASTER", "BACKUP"].contains(&line.first()) {
                    let what = "is neither MASTER nor BACKUP: keepalived uses BACKUP";
                    notes.mistake(line.place, format!("{} {what}", quoted(line.first())));
                }
            }
            "priority" => instance.priority = number(line, 1..=255, 100, notes),
            "nopreempt" => instance.preempts = false,
            "preempt_delay" => instance.preempt_delay = seconds(line.first()).unwrap_or(Duration::ZERO),
            "unicast_src_ip" | "mcast_src_ip" => instance.own = line.first().parse().ok(),
            "unicast_peer" => {
                for line in &line.block {
                    match line.keyword().parse() {
                        Ok(peer) => instance.peers.push(peer),
                        Err(_) => {
                            let what = "is not an IP address: keepalived ignores this peer";
                            notes.mistake(line.place, format!("{} {what}", quoted(line.keyword())));
                        }
                    }
                }
            }
            "virtual_ipaddress" | "virtual_ipaddress_excluded" => {
                let is_excluded = line.keyword() != "virtual_ipaddress";
                for line in &line.block {
                    let Some(read) = address(line, interface, notes) else { continue };
                    // VRRP is spoken once for each family.
                    let family = instance.addresses.first().map(|first| first.address.is_ipv4());
                    if !is_excluded && family.is_some_and(|v4| v4 != read.address.is_ipv4()) {
                        let what = "an instance has either IPv4 or IPv6 addresses, and the others belong in \
                            virtual_ipaddress_excluded: keepalived ignores this one";
                        notes.mistake(line.place, what);
                    } else {
                        instance.addresses.push(read);
                    }
                }
            }
            "virtual_routes" => instance.routes.extend(line.block.iter().map(|line| route(line, notes))),
            "virtual_rules" => instance.rules.extend(line.block.iter().map(rule)),
            _ => {}
        }
    }
    if instance.is_master && (!instance.preempts || instance.preempt_delay > Duration::ZERO) {
        let line = block.last("nopreempt").or_else(|| block.last("preempt_delay")).unwrap_or(block);
        let what = format!("`{}` applies only with `state BACKUP`: keepalived ignores it", line.keyword());
        notes.mistake(line.place, what);
        (instance.preempts, instance.preempt_delay) = (true, Duration::ZERO);
    }
    instance.notify = notify(block, "INSTANCE", user, notes);
    instance
}

/// The commands of an instance or a group.
fn notify(block: &Statement, kind: &str, user: Option<&str>, notes: &mut Notes) -> Notify {
    let mut notify = Notify::default();
    for line in block.block.iter().filter(|line| line.keyword().starts_with("notify")) {
        let command = command(line, user, notes);
        let with = |state: &str| format!("{command} {kind} {} {state} 100", word(block.first()));
        match line.keyword() {
            "notify_master" => notify.master.push(command),
            "notify_backup" => notify.backup.push(command),
            "notify_fault" => notify.fault.push(command),
            "notify" => {
                notify.master.push(with("MASTER"));
                notify.backup.push(with("BACKUP"));
                notify.fault.push(with("FAULT"));
            }
            _ => {
                let what =
                    "`notify_stop`: a shutdown releases all addresses, and `address-down` is run for each";
                notes.add(Kind::Different, line.place, what);
            }
        }
    }
    notify
}

/// What keepalived ends for, right after its start.
fn would_not_start(instances: &[Instance], blocks: &[Statement], notes: &mut Notes) {
    let mut routers = BTreeSet::new();
    let blocks: BTreeMap<_, _> = blocks.iter().map(|block| ((block.place, block.first()), block)).collect();
    for instance in instances {
        let Some(block) = blocks.get(&(instance.place, instance.name.as_str())) else { continue };
        let value = |keyword: &str| block.last(keyword).map(Statement::first);
        let (interface, router) = (value("interface"), value("virtual_router_id"));
        let is_v4 = instance.addresses.first().is_none_or(|address| address.address.is_ipv4());
        let why = if router.is_none() {
            "has no `virtual_router_id`"
        } else if interface.is_none() && instance.peers.is_empty() {
            "has no `interface`"
        } else if instance.peers.is_empty() && !routers.insert((interface, router, is_v4)) {
            "has the `virtual_router_id` of another one on its interface"
        } else {
            continue;
        };
        let what = format!("the instance {why}: keepalived exits at startup and serves nothing");
        notes.mistake(instance.place, what);
    }
}
