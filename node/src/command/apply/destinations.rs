//! Where ssh logs in for each node: as a flag says, as it has worked before, or as ssh's own configuration suggests.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::PathBuf;
use std::{env, fs};

use serde::de::DeserializeOwned;

use super::protocol::HostState;
use crate::command::remote::Destination;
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
    /// Whether they are those of `--host`. A workstation may share its home directory with the nodes, but not their logins.
    is_remote: bool,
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
    /// Those of the local node's cluster.
    pub(super) fn of(local: &HostState) -> Self {
        let is_remote = local.remote_name.is_some();
        let prefix = if is_remote { "--host " } else { "" };
        let host = local.host_name.as_deref().unwrap_or_default();
        let unfounded = format!("{prefix}{host}:{}", local.config_file.display());
        Self {
            cluster: local.founded().map_or_else(|| unfounded.clone(), |time| format!("{prefix}{time}")),
            unfounded,
            is_remote,
        }
    }

    fn shared(&self) -> Destinations {
        if self.is_remote { Destinations::new() } else { read(SHARED_LOGINS) }
    }

    /// A node's destination, and whether it may have been stored for another cluster.
    pub(super) fn get(&self, node: IpAddr) -> Option<(String, bool)> {
        let all: BTreeMap<String, Destinations> = read(LOGINS);
        let own =
            [&self.cluster, &self.unfounded].into_iter().find_map(|key| all.get(key)?.get(&node).cloned());
        let is_of_any_cluster = own.is_none();
        let found = own.or_else(|| self.shared().remove(&node));
        Some((found.filter(|destination| Destination::parse(destination).is_ok())?, is_of_any_cluster))
    }

    /// Without a writable home, the flags are needed each time.
    ///
    /// The `defaults` have been reached without a flag or an entry. With `--host`, their logins depend on its user, which may be
    /// another next time.
    pub(super) fn store(&self, used: &Destinations, defaults: &BTreeSet<IpAddr>) {
        let before: BTreeMap<String, Destinations> = read(LOGINS);
        let mut all = before.clone();
        let mut own = all.remove(&self.unfounded).unwrap_or_default();
        own.extend(all.remove(&self.cluster).unwrap_or_default());
        own.extend(used.clone());
        if self.is_remote {
            own.retain(|node, _| !defaults.contains(node));
        } else {
            // A node's own address needs an entry only to override one of the shared list.
            let shared = self.shared();
            own.retain(|node, destination| *destination != node.to_string() || shared.contains_key(node));
        }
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
    let Some(name) = name.filter(|name| Destination::parse(name).is_ok()) else { return vec![address] };
    let defaults = settings(UNKNOWN_HOST);
    if settings(name) == defaults {
        vec![address]
    } else if settings(&address) == defaults {
        vec![name.into(), address]
    } else {
        vec![address, name.into()]
    }
}

/// The user that a destination names.
pub(super) fn user_of(destination: &Destination) -> Option<&str> {
    let (user, _) = destination.as_str().trim_prefix("ssh://").rsplit_once('@')?;
    Some(user)
}

fn settings(host: &str) -> Vec<String> {
    Destination::parse(host).map(|destination| destination.ssh_settings()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_user_is_all_before_the_host() {
        for (text, user) in [
            ("web1", None),
            ("ssh://web1:2222", None),
            ("admin@fd00::1", Some("admin")),
            ("ssh://admin@[fd00::1]:2222", Some("admin")),
            ("ada@example.com@web1", Some("ada@example.com")),
        ] {
            assert_eq!(user_of(&Destination::parse(text).unwrap()), user, "{text}");
        }
    }

    #[test]
    fn a_workstation_and_a_node_remember_their_logins_apart() {
        let node = HostState {
            host_name: Some("web1".into()),
            config_file: "/etc/standin/standin.toml".into(),
            ..HostState::default()
        };
        let from_workstation = HostState { remote_name: Some("web1".into()), ..node.clone() };

        assert_eq!(Remembered::of(&node).cluster, "web1:/etc/standin/standin.toml");
        assert_eq!(Remembered::of(&from_workstation).cluster, "--host web1:/etc/standin/standin.toml");
    }
}
