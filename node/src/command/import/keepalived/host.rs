//! What one host's configuration says.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::Path;

use standin_core::time::Duration;

use super::super::notes::{Kind, Notes, Place, quoted};
use super::addresses::{Address, address, route, rule};
use super::blocks::{Statement, blocks};
use super::notify::{Notify, notify};
use super::protocol::Protocol;
use super::scripts::{self, Defaults};
use super::source::Token;
use super::tracking::{Entry, Track, Trackers, Unweighted, own_interface, tracks};
use super::values::seconds;
use super::{election, remainder, source, source_routes};

/// The priority of a host that owns the addresses: it ignores weights and always preempts.
pub(in super::super) const OWNER: i64 = 255;

/// The most instances that one host may have, and the most checks.
const DEFINITIONS_MAX: usize = 1_000;

/// A host, as its file has it.
#[derive(Debug, Default)]
pub(in super::super) struct Host {
    pub(in super::super) instances: Vec<Instance>,
    /// Shell lines that run when keepalived starts.
    pub(in super::super) startup: Vec<String>,
    /// The time between two announcements, for each family that the host has addresses of.
    pub(in super::super) announcement_intervals: Vec<(Place, Duration)>,
    pub(super) blocks: Vec<Statement>,
    pub(super) defaults: Defaults,
    /// Its file for a keepalived that stays.
    pub(super) without_vrrp: String,
}

impl Host {
    /// Whether no block was read, as from another program's file.
    pub(in super::super) fn is_empty(&self) -> bool {
        self.blocks.is_empty()
    }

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
    pub(in super::super) protocol: Protocol,
    pub(in super::super) priority: i64,
    /// Whether it has `state MASTER`, even if keepalived starts it as a backup.
    pub(in super::super) is_master: bool,
    /// Whether it takes its addresses back from a host with a lower priority, and after how long.
    pub(in super::super) preempts: bool,
    pub(in super::super) preempt_delay: Duration,
    /// The line of `nopreempt` or `preempt_delay`, else that of the instance.
    pub(in super::super) preempt_place: Place,
    /// This host's address.
    pub(in super::super) own: Option<IpAddr>,
    /// The other hosts' addresses.
    pub(in super::super) peers: Vec<IpAddr>,
    pub(in super::super) addresses: Vec<Address>,
    pub(in super::super) routes: Vec<(Place, String)>,
    pub(in super::super) rules: Vec<(Place, String)>,
    /// With those of its sync group.
    pub(in super::super) tracks: Vec<Track>,
    /// The first instance of a sync group that has addresses also has the group's.
    pub(in super::super) notify: Vec<Notify>,
}

impl Instance {
    /// Whether it speaks VRRP over IPv4.
    pub(super) fn is_ipv4(&self) -> bool {
        self.addresses.first().is_none_or(|first| first.address.is_ipv4())
    }
}

/// A `vrrp_sync_group`.
struct Group<'a> {
    block: &'a Statement,
    entries: Vec<Entry>,
    notify: Vec<Notify>,
}

/// Reads a file: each host that it speaks of.
///
/// # Errors
/// What cannot be read, or is beyond a limit.
pub(in super::super) fn hosts(path: &Path, notes: &mut Notes) -> Result<Vec<Host>, String> {
    let read = source::read(path, notes)?;
    read.iter().try_for_each(|tokens| check_limits(tokens, notes))?;
    let one = |tokens: Vec<_>| Host {
        without_vrrp: remainder::without_vrrp(&tokens),
        ..host(blocks(tokens, notes), notes)
    };
    Ok(read.into_iter().map(one).collect())
}

/// Comes before any block is read, because some steps compare each instance or check with all others.
fn check_limits(tokens: &[Token], notes: &Notes) -> Result<(), String> {
    const CHECKS: [&str; 4] = ["vrrp_script", "vrrp_track_process", "vrrp_track_file", "track_file"];
    for (what, keywords) in [("instances", &["vrrp_instance"][..]), ("checks", &CHECKS)] {
        let mut definitions = tokens.iter().filter_map(|token| {
            let Token::Line(place, words, _) = token else { return None };
            (words.len() > 1 && keywords.contains(&words[0].as_str())).then_some(*place)
        });
        if let Some(place) = definitions.nth(DEFINITIONS_MAX) {
            return Err(format!(
                "{}: there are too many {what} (expected at most {DEFINITIONS_MAX})",
                notes.shown(place)
            ));
        }
    }
    Ok(())
}

fn host(blocks: Vec<Statement>, notes: &mut Notes) -> Host {
    super::virtual_mac::report_uses(&blocks, notes);
    let mut host = Host::default();
    let (mut trackers, mut defaults) = (Trackers::default(), Defaults::default());
    let (mut instances, mut groups) = (Vec::new(), Vec::new());
    let mut default_interface = "eth0";
    let mut names = BTreeSet::new();
    let global_lines =
        blocks.iter().filter(|block| block.keyword() == "global_defs").flat_map(|block| &block.block);
    let globals = Statement {
        words: vec!["global_defs".to_owned()],
        block: global_lines.cloned().collect(),
        ..Statement::default()
    };
    for block in &blocks {
        match block.keyword() {
            "global_defs" => {
                let user = block.last("script_user").and_then(|line| scripts::user(&line.words[1..]));
                defaults.user = user.or(defaults.user);
                defaults.is_secure |= block.last("enable_script_security").is_some();
                default_interface =
                    block.last("default_interface").map_or(default_interface, Statement::first);
                host.startup.extend(block.find("startup_script").and_then(|line| defaults.hook(line, notes)));
                if let Some(line) = block.last("enable_script_security") {
                    let what = "`enable_script_security`: Standin always refuses a script for root that other users can modify";
                    notes.add(Kind::Needless, line.place, what);
                }
            }
            "vrrp_sync_group" => {
                let entries = trackers.entries(block, notes);
                groups.push(Group { block, entries, notify: notify(block, &defaults, notes) });
            }
            "vrrp_instance" => {
                if block.first().is_empty() || !names.insert(block.first()) {
                    let is_known = names.contains(block.first());
                    let why =
                        if is_known { "an instance of this name already exists" } else { "it has no name" };
                    notes.mistake(block.place, format!("{why}: keepalived ignores this one"));
                    continue;
                }
                let mut instance = instance(block, default_interface, notes);
                instance.notify = notify(block, &defaults, notes);
                instance.protocol = Protocol::read(block, &globals, &instance, notes);
                election::read(&mut instance, block, notes);
                let mut entries = trackers.entries(block, notes);
                if let Some(line) = block.last("interface") {
                    // Standin already requires the link of an address's own interface.
                    let has_address = instance.addresses.iter().any(|one| one.interface == line.first());
                    let untracked = block.last("dont_track_primary");
                    if let Some(line) = untracked.filter(|_| has_address) {
                        let what = "`dont_track_primary`: a host never serves an address whose interface has no link";
                        notes.add(Kind::Minor, line.place, what);
                    }
                    let required = (!has_address && untracked.is_none()).then_some(line.place);
                    own_interface(&mut entries, line.first(), required, notes);
                }
                instances.push((instance, entries));
            }
            other if other == "virtual_server" || remainder::STATIC.contains(&other) => {}
            _ => trackers.define(block, &defaults, notes),
        }
    }
    let members = members(&groups, &names, notes);
    for (mut instance, entries) in instances {
        let mut group = members.get(instance.name.as_str()).map(|at| &mut groups[*at]);
        let allows_weights = |group: &Group<'_>| {
            group.block.last("sync_group_tracking_weight").or(group.block.last("global_tracking")).is_some()
        };
        let unweighted = match &group {
            _ if instance.priority == OWNER => Some(Unweighted::Owner),
            Some(group) if !allows_weights(group) => Some(Unweighted::InGroup),
            _ => None,
        };
        let of_group = group.as_ref().map_or(&[][..], |group| &group.entries);
        instance.tracks = tracks(entries, of_group, unweighted, notes);
        instance.group = group.as_ref().map(|group| group.block.first().to_owned());
        if let Some(group) = group.as_mut().filter(|_| !instance.addresses.is_empty()) {
            instance.notify.append(&mut group.notify);
        }
        host.instances.push(instance);
    }
    for script in groups.iter().flat_map(|group| &group.notify) {
        notes.add(Kind::Missing, script.place, "the sync group has no address, so this script is never run");
    }
    would_not_start(&host.instances, &blocks, notes);
    host.startup.splice(..0, trackers.finish(notes));
    let announcement_intervals = announcement_intervals(&host, &blocks, notes);
    Host { announcement_intervals, blocks, defaults, ..host }
}

fn announcement_intervals(host: &Host, blocks: &[Statement], notes: &mut Notes) -> Vec<(Place, Duration)> {
    let mut all = Vec::new();
    for (keyword, is_v4) in [("vrrp_garp_interval", true), ("vrrp_gna_interval", false)] {
        let Some(line) = blocks.iter().rev().find_map(|block| block.last(keyword)) else { continue };
        let Some(interval) = seconds(line.first()) else {
            notes.mistake(
                line.place,
                format!("`{keyword}` takes seconds, not {}: keepalived ignores it", quoted(line.first())),
            );
            continue;
        };
        if host.addresses().any(|(_, one)| one.address.is_ipv4() == is_v4) {
            all.push((line.place, interval));
        }
    }
    all
}

/// The index of each instance's group, by the instance's name.
fn members<'a>(
    groups: &[Group<'a>],
    instances: &BTreeSet<&str>,
    notes: &mut Notes,
) -> BTreeMap<&'a str, usize> {
    let mut members = BTreeMap::new();
    for (at, Group { block, .. }) in groups.iter().enumerate() {
        let lists = block.block.iter().filter(|line| line.keyword() == "group");
        let names: Vec<_> = lists.flat_map(|list| &list.block).flat_map(|line| &line.words).collect();
        if names.is_empty() {
            notes.mistake(block.place, "the group names no instance in `group { … }`: keepalived ignores it");
        }
        for name in names {
            let why = if !instances.contains(name.as_str()) {
                format!("there is no vrrp_instance {}", quoted(name))
            } else if *members.entry(name.as_str()).or_insert(at) != at {
                format!("{} is already in another group", quoted(name))
            } else {
                continue;
            };
            notes.mistake(block.place, format!("{why}: keepalived leaves it out of the group"));
        }
    }
    members
}

fn instance(block: &Statement, default_interface: &str, notes: &mut Notes) -> Instance {
    let mut instance = Instance { place: block.place, name: block.first().to_owned(), ..Instance::default() };
    let interface = block.last("interface").map_or(default_interface, Statement::first);
    for line in &block.block {
        match line.keyword() {
            "unicast_src_ip" | "mcast_src_ip" => {
                instance.own = host_address(line, line.first(), "it", notes);
            }
            "unicast_peer" => {
                let peer = |line: &Statement| host_address(line, line.keyword(), "this peer", notes);
                instance.peers.extend(line.block.iter().filter_map(peer));
                for peer in &line.block {
                    let mut options = peer.words.iter().skip(1).step_by(2);
                    if let Some(option) =
                        options.find(|word| !["min_ttl", "max_ttl"].contains(&word.as_str()))
                    {
                        let what = "is not an option of a peer that the import knows (one address a line)";
                        notes.mistake(peer.place, format!("{} {what}", quoted(option)));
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
            _ => {}
        }
    }
    let is_v4 = instance.is_ipv4();
    let lines = |keyword| block.all(keyword).flat_map(|list| &list.block);
    for line in lines("virtual_routes") {
        let routes = source_routes::convert(route(line, is_v4, notes), line.place, notes);
        instance.routes.extend(routes.into_iter().map(|route| (line.place, route)));
    }
    instance.rules = lines("virtual_rules").map(|line| (line.place, rule(line, notes))).collect();
    instance
}

/// The address of a host. keepalived ignores a prefix length after it.
fn host_address(line: &Statement, text: &str, ignored: &str, notes: &mut Notes) -> Option<IpAddr> {
    let address = text.split('/').next().and_then(|address| address.parse().ok());
    if address.is_none() {
        notes.mistake(
            line.place,
            format!("{} is not an IP address: keepalived ignores {ignored}", quoted(text)),
        );
    }
    address
}

/// What keepalived ends for, right after its start.
fn would_not_start(instances: &[Instance], blocks: &[Statement], notes: &mut Notes) {
    let mut routers = BTreeSet::new();
    let blocks: BTreeMap<_, _> = blocks.iter().map(|block| ((block.place, block.first()), block)).collect();
    for instance in instances {
        let Some(block) = blocks.get(&(instance.place, instance.name.as_str())) else { continue };
        let interface = block.last("interface").map(Statement::first);
        let router = instance.protocol.router_id;
        let why = if router.is_none() {
            "has no `virtual_router_id` from 1 to 255"
        } else if interface.is_none() && instance.peers.is_empty() {
            "has no `interface`"
        } else if instance.peers.is_empty() && !routers.insert((interface, router, instance.is_ipv4())) {
            "has the `virtual_router_id` of another one on its interface"
        } else {
            continue;
        };
        let what = format!("the instance {why}: keepalived exits at startup and serves nothing");
        notes.mistake(instance.place, what);
    }
}
