//! A daemon of the previous release that uses `standin.toml`. It has no control socket, so part of its status comes
//! from its files, and it is reloaded by a signal.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::net::IpAddr;
use std::path::Path;
use std::thread::sleep;
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde::Deserialize;
use standin_cluster::{Config, Fence, KeyStatus, NodeStatus, PeerKey, Problem, Response, Status, Warning};

use super::status::NodeReplies;
use crate::cli::failure::{Failure, Outcome};
use crate::cli::nodes;
use crate::cli::read_timeout::read_within;
use crate::cluster::{self, RUN};
use crate::runtime::jobs::files::read_json;

/// How long the daemon may take to read its file.
const RELOAD_TIMEOUT: Duration = Duration::from_secs(10);

/// The daemon's `reload.json`.
#[derive(Deserialize)]
pub(super) struct ReloadRecord {
    file: String,
    count: u64,
    wrong: Vec<String>,
    needs_restart: Vec<String>,
    #[serde(default)]
    sections: BTreeMap<String, String>,
    fence: Option<Fence>,
}

/// The daemon's `keys.json`.
#[derive(Deserialize)]
struct KeyRecord {
    key_file: Option<String>,
    or_none: bool,
    peers: BTreeMap<IpAddr, PeerKey>,
}

/// Adds what only a cluster with a `standin.toml` has.
pub(super) fn complete(status: &mut Status, replies: &BTreeMap<u32, NodeReplies>) {
    // A witness has no addresses at all.
    let fewer = 1..status.addresses.len();
    for node in &mut status.nodes {
        if replies.get(&node.number).is_some_and(|reply| fewer.contains(&reply.known.len())) {
            node.problems.push(Problem::FewerAddresses);
        }
    }
    if let Ok(record) = read_json::<KeyRecord>(&Path::new(RUN).join("keys.json")) {
        let key = status.key.insert(KeyStatus::default());
        (key.file, key.accept_without_key, key.peers) = (record.key_file, record.or_none, record.peers);
    }
    let record_of = |node: u32| replies.get(&node)?.host.file.as_ref();
    let Some(here) = record_of(status.this_node) else { return };
    (status.config_file, status.configured_fence) = (Some(here.file.clone()), here.fence);
    if let Ok(Ok(file)) = read_within(Path::new(&here.file), cluster::read) {
        let warnings = compare_with_config(status, &file.to_config());
        status.warnings.extend(warnings);
    }
    for node in &status.nodes {
        let Some(there) = record_of(node.number).filter(|there| !there.sections.is_empty()) else { continue };
        let mut names: BTreeSet<&String> = here.sections.keys().chain(there.sections.keys()).collect();
        names.retain(|name| here.sections.get(*name) != there.sections.get(*name));
        if !names.is_empty() {
            let sections = names.into_iter().cloned().collect();
            status.warnings.push(Warning::ConfigDiffers { node: node.name(), sections });
        }
    }
}

fn compare_with_config(status: &Status, config: &Config) -> Vec<Warning> {
    let mut groups: BTreeMap<&String, BTreeSet<u32>> = BTreeMap::new();
    for one in &config.addresses {
        if let (Some(group), Some(node)) = (&one.group, status.holder(one.address)) {
            groups.entry(group).or_default().insert(node);
        }
    }
    let split = groups.into_iter().filter(|(_, holders)| holders.len() > 1).map(|(group, holders)| {
        let nodes = holders.into_iter().filter_map(|node| status.node(node)).map(NodeStatus::name).collect();
        Warning::GroupSplit { group: group.clone(), nodes }
    });
    let pending = (!nodes::are_exactly(status, &config.nodes)).then_some(Warning::NodesPending);
    pending.into_iter().chain(split).collect()
}

/// Sends SIGHUP, and waits until the daemon has recorded the result.
pub(super) fn reload() -> Outcome<Response> {
    let record = || read_json::<ReloadRecord>(&Path::new(RUN).join("reload.json"));
    let pid = fs::read_to_string(Path::new(RUN).join("standind.pid")).unwrap_or_default();
    let (Ok(before), Ok(pid @ 1..)) = (record(), pid.trim().parse()) else {
        return Err(Failure::no_daemon("the daemon on this host cannot be reloaded: restart it"));
    };
    kill(Pid::from_raw(pid), Signal::SIGHUP).map_err(|errno| Failure::no_daemon(errno.desc()))?;
    let start = Instant::now();
    while start.elapsed() < RELOAD_TIMEOUT {
        match record() {
            Ok(now) if now.count != before.count => {
                return Ok(Response::Reloaded { errors: now.wrong, needs_restart: now.needs_restart });
            }
            _ => sleep(Duration::from_millis(20)),
        }
    }
    Ok(Response::Refused { reason: "the daemon has not reported a result".into() })
}
