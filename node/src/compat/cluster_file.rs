//! Released items from when a `standin.toml` cluster was a mode of the CTDB machine.
#![allow(deprecated, reason = "they are adapters to the deprecated items of core")]

use std::net::IpAddr;

use serde::{Deserialize, Serialize};
use standin_core::ctdb::config::{ClusterConfig, Preference};

use crate::cluster::last_reload::LastReload;
use crate::cluster::{Address, ClusterFile};
use crate::net::OtherHolder;
use crate::net::fence::{Fence, LeaseOptions};

/// What one host knows. Later versions may add to it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct HostState {
    /// The `standin.toml` that the daemon goes by, if there is one.
    pub file: Option<LastReload>,
    /// Devices that answer for addresses of this host.
    pub other_holders: Vec<OtherHolder>,
    /// The cluster lock, while an attempt to take it hangs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hanging_lock: Option<String>,
}

impl ClusterFile {
    /// How long leases last, and what fences them. Every node has to know how many addresses the others may have to take
    /// off, a witness too.
    #[must_use]
    pub fn leases(&self) -> LeaseOptions {
        LeaseOptions { timing: self.timing.timing().waiting_for(self.addresses.len()), fence: self.fence }
    }

    /// What a node acts on. A witness serves no address, and may have to say which node does.
    #[must_use]
    pub fn config(&self, witness: bool) -> ClusterConfig {
        let addresses = self.addresses.iter().filter(|_| !witness).map(|address| address.public.clone());
        let preference = |one: &Address| Preference {
            address: one.public.address,
            nodes: one.prefer.clone(),
            group: one.group.clone(),
        };
        ClusterConfig {
            nodes: self.nodes.clone(),
            addresses: addresses.collect(),
            placement: self.addresses.iter().map(preference).collect(),
            return_home: self.return_home,
            return_home_after: self.return_home_after,
        }
    }
}

#[doc(hidden)]
impl ClusterFile {
    /// Sets `fence`, and the field that it has replaced.
    pub(crate) fn set_fence(&mut self, fence: Fence) {
        (self.fence, self.kernel_fence) = (Some(fence), fence == Fence::Kernel);
    }

    /// What the file says, as the files of ctdbd by their names.
    #[deprecated(note = "the machine takes a `ClusterConfig`, and no files")]
    #[must_use]
    pub fn machine_files(&self, witness: bool) -> Vec<(&'static str, String)> {
        let addresses: &[Address] = if witness { &[] } else { &self.addresses };
        let failback = u8::from(!self.return_home);
        vec![
            ("nodes", self.nodes.iter().map(|node| format!("{node}\n")).collect()),
            ("public_addresses", addresses.iter().map(|address| format!("{}\n", address.public)).collect()),
            ("placement", addresses.iter().map(|address| placement(address, &self.nodes)).collect()),
            ("ctdb.conf", "[legacy]\n\tscript log level = DEBUG\n".into()),
            ("ctdb.tunables", format!("MonitorInterval=1\nNoIPFailback={failback}\n")),
            ("script.options", "CTDB_PARTIALLY_ONLINE_INTERFACES=yes\n".into()),
        ]
    }
}

/// `192.0.2.10 nodes=0,2 group=web`
fn placement(address: &Address, nodes: &[IpAddr]) -> String {
    let number = |node| Some(nodes.iter().position(|other| other == node)?.to_string());
    let numbers: Vec<String> = address.prefer.iter().filter_map(number).collect();
    let nodes = if numbers.is_empty() { String::new() } else { format!(" nodes={}", numbers.join(",")) };
    let group = address.group.as_ref().map_or_else(String::new, |group| format!(" group={group}"));
    format!("{}{nodes}{group}\n", address.public.address)
}

/// It never had public items.
pub mod base {}

pub(crate) mod start {
    pub use crate::compat::ctdb_tools::begin;
}

pub(crate) mod checks {
    use std::io;
    use std::path::Path;

    use serde::{Deserialize, Serialize};

    use crate::cluster::checks::STATES;
    use crate::runtime::jobs::files::read_json;
    use crate::runtime::private_files::{private_path, public_failure};

    #[deprecated(note = "read the JSON of the file `STATES` in that folder")]
    pub fn states(run: &Path) -> io::Result<Vec<CheckState>> {
        let mut states: Vec<CheckState> = read_json(&run.join(STATES))?;
        let private: Vec<CheckState> = read_json(&private_path(&run.join(STATES))).unwrap_or_default();
        for (state, full) in states.iter_mut().zip(private) {
            if state.name == full.name && state.failure == public_failure(&full.failure) {
                state.failure = full.failure;
            }
        }
        Ok(states)
    }

    /// What a node says of a check that is down and leaves it what no other node can serve.
    pub const SERVES_WHAT_IS_LEFT: &str = "so this node serves only what no other can";

    /// How a check went on this node.
    #[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
    pub struct CheckState {
        /// Its name.
        pub name: String,
        /// Whether it lets this node have addresses; unknown before its first end, which decides alone.
        pub up: Option<bool>,
        /// While it is down this node has those that no other can serve.
        #[serde(default)]
        pub serves_last: bool,
        /// How often it has failed in a row, counted up to `down-after`.
        pub failures: u32,
        /// How often it has succeeded in a row, counted up to `up-after`.
        pub successes: u32,
        /// Why it failed last, and the last line that it printed; empty after a success.
        pub failure: String,
    }
}

pub(crate) mod settings {
    use std::fs;
    use std::net::IpAddr;
    use std::path::Path;

    use standin_core::ctdb::config::ClusterConfig;
    use standin_core::ctdb::files::nodes::Nodes;
    use standin_core::ctdb::wire::DebugLevel;

    use crate::cluster::start::take_drained;
    use crate::ctdb::moves::lasting_folder;
    use crate::ctdb::paths::Paths;
    use crate::ctdb::settings::{Settings, below_base, environment, text_of};
    use crate::ctdb::{log_level, startup_checks};
    use crate::runtime::jobs::scripts::Setting;

    pub use crate::cluster::DRAINED;
    pub use crate::compat::ctdb_tools::STATUS_SOCKET;

    /// The settings of a daemon that goes by this file instead of ctdbd's, and has the address `own` of its nodes.
    ///
    /// # Errors
    /// If another daemon runs here.
    pub fn by_one_file(
        paths: &Paths,
        file: &Path,
        own: Option<IpAddr>,
        cluster: ClusterConfig,
    ) -> Result<Settings, String> {
        let mut config = below_base(paths);
        // What messages name.
        (config.nodes_file, config.public_addresses_file) = (text_of(file), text_of(file));
        let lasting = lasting_folder(&paths.socket);
        // What cannot be written there is told when it is tried.
        let _ = fs::create_dir_all(&lasting);
        config.node_list_file = Some(text_of(&lasting.join("nodes")));
        config.status_socket = Some(text_of(&paths.socket.with_file_name(STATUS_SOCKET)));
        config.adopts_version = true;
        let nodes = Nodes::of(cluster.nodes.iter().copied().map(Some));
        startup_checks::sockets(paths)?;
        startup_checks::own_address(paths, &config, &nodes, "").map_err(|(what, _)| what)?;
        config.listen = own;
        // A monitor event only asks how the checks went.
        let tunables = [("MonitorInterval", 1), ("NoIPFailback", u32::from(!cluster.return_home))];
        for (name, value) in tunables {
            config.tunables.set(name, value).expect("CTDB has these tunables");
        }
        config.cluster = Some(Box::new(cluster));
        if let Some(left) = take_drained(&paths.socket.with_file_name(DRAINED)) {
            config.start_as_disabled = true;
            config.disabled_for = left;
        }
        // Checks and commands log for themselves.
        let level = log_level(DebugLevel::DEBUG);
        let scripts =
            Setting { environment: environment(paths, None, config.debug_level), debug_script: None, level };
        Ok(Settings { config, log: None, scripts, realtime: true, warnings: Vec::new() })
    }
}
