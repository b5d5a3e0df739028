//! Where ssh logs in for each node: as a flag says, as it has worked before, or as ssh's own configuration suggests.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::{env, fs};

use serde::de::DeserializeOwned;

use super::protocol::HostState;
use super::session::parse_destination;
use crate::runtime::jobs::files::read_json;

/// A name that no entry is meant for.
const UNKNOWN_HOST: &str = "standin.invalid";

/// The destinations of each cluster.
const LOGINS: &str = "logins.json";
/// The format of 0.6.0, which is only read: one list for all clusters.
const SHARED_LOGINS: &str = "destinations.json";

pub(super) type Destinations = BTreeMap<IpAddr, String>;

/// The destinations that have worked for one cluster. They belong to the user, since a colleague logs in under another name.
pub(super) struct Remembered {
    /// The cluster's key in the file.
    cluster: String,
    /// Its key until it has been founded.
    unfounded: String,
}

fn file(name: &str) -> Option<PathBuf> {
    let given = env::var_os("XDG_STATE_HOME").map(PathBuf::from).filter(|path| path.is_absolute());
    let directory = given.or_else(|| Some(env::home_dir()?.join(".local/state")))?;
    Some(directory.join("standin").join(name))
}

fn read<T: DeserializeOwned + Default>(name: &str) -> T {
    file(name).and_then(|path| read_json(&path).ok()).unwrap_or_default()
}

impl Remembered {
    /// Those of this host's cluster.
    pub(super) fn of(local: &HostState) -> Self {
        let host = fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
        let unfounded = format!("{}:{}", host.trim(), local.config_file.display());
        Self {
            cluster: local.founded().map_or_else(|| unfounded.clone(), |time| time.to_string()),
            unfounded,
        }
    }

    /// A node's destination, and whether it may have been stored for another cluster.
    pub(super) fn get(&self, node: IpAddr) -> Option<(String, bool)> {
        let all: BTreeMap<String, Destinations> = read(LOGINS);
        let own =
            [&self.cluster, &self.unfounded].into_iter().find_map(|key| all.get(key)?.get(&node).cloned());
        let is_of_any_cluster = own.is_none();
        let found = own.or_else(|| read::<Destinations>(SHARED_LOGINS).remove(&node));
        Some((found.filter(|destination| parse_destination(destination).is_ok())?, is_of_any_cluster))
    }

    /// Without a writable home, the flags are needed each time.
    pub(super) fn store(&self, used: &Destinations) {
        let before: BTreeMap<String, Destinations> = read(LOGINS);
        let mut all = before.clone();
        let mut own = all.remove(&self.unfounded).unwrap_or_default();
        own.extend(all.remove(&self.cluster).unwrap_or_default());
        own.extend(used.clone());
        // A node's own address needs an entry only to override one of the shared list.
        let shared: Destinations = read(SHARED_LOGINS);
        own.retain(|node, destination| *destination != node.to_string() || shared.contains_key(node));
        if !own.is_empty() {
            all.insert(self.cluster.clone(), own);
        }
        if let Some(path) = file(LOGINS)
            && all != before
        {
            let _ = fs::create_dir_all(path.with_file_name(""));
            let _ = fs::write(path, format!("{:#}\n", serde_json::json!(all)));
        }
    }
}

/// The hosts to try for a node. Its name comes first if ssh has an entry for that, and none for its address.
pub(super) fn hosts(node: IpAddr, name: Option<&str>) -> Vec<String> {
    let address = node.to_string();
    let Some(name) = name.filter(|name| parse_destination(name).is_ok()) else { return vec![address] };
    let defaults = settings(UNKNOWN_HOST);
    if settings(name) == defaults {
        vec![address]
    } else if settings(&address) == defaults {
        vec![name.into(), address]
    } else {
        vec![address, name.into()]
    }
}

/// Whether ssh's configuration has a command of its own for a destination. ssh before 7.6 refuses the option that undoes it.
pub(super) fn has_remote_command(destination: &str) -> bool {
    settings(destination).iter().any(|line| line.starts_with("remotecommand "))
}

/// The lines of `ssh -G`, without those that merely repeat the destination.
fn settings(destination: &str) -> Vec<String> {
    let output = Command::new("ssh").args(["-G", "-T", "--", destination]).stdin(Stdio::null()).output();
    let text = output.map(|output| String::from_utf8_lossy(&output.stdout).into_owned()).unwrap_or_default();
    let repeats_it = |line: &&str| match line.split_once(' ') {
        Some(("host" | "controlpath", _)) => true,
        Some(("hostname", value)) => value.eq_ignore_ascii_case(destination),
        _ => false,
    };
    text.lines().filter(|line| !repeats_it(line)).map(String::from).collect()
}
