//! Clusters of network namespaces on one machine: real daemons, real faults, what clients see.
//!
//! A [`Testbed`] is a switch, some nodes, a client and an observer, each in a network namespace of its
//! own; a node also has its own processes, mounts and host name, so that [`Testbed::power_off`] can
//! end all of it at once. Nodes run ctdbd, standind or keepalived ([`Program`]) over the same files. A
//! [`Client`] asks every public address all the time and knows how long each was silent; an
//! [`Observer`] knows which were answered by two nodes at once. A [`Cluster`] combines the three for tests
//! of `standin.toml` clusters.
//!
//! Linux, root, `ip`, `unshare` and `nsenter`; [`usable`] says what is missing. Addresses are IPv4
//! and the same in every testbed, which does no harm: none touches the machine's own network.
//!
//! Reading order: `options` and `testbed` (what there is), `node`, `program` and `daemon` (what runs),
//! `faults`, `client`, `responder`, `observer`, `prober`, `monitor`, `usage`; below them `switch`, `files`, `cleanup`,
//! `netns`, `shell`, `background`, `waiting`. [`samba`] adds clustered Samba, and [`bgp`] a router.
//! [`test_network`] is for tests of one host, and [`verdict`] says which
//! failures of a test may be retried.

use std::fmt;
use std::path::Path;

mod background;
pub mod bgp;
mod cleanup;
mod client;
mod cluster;
mod cluster_file;
mod connection;
mod daemon;
mod faults;
mod files;
mod idle_connections;
mod keepalived;
mod monitor;
mod netns;
mod node;
mod observer;
mod options;
mod prober;
mod program;
mod published;
mod recordings;
mod responder;
mod router;
pub mod samba;
mod shell;
pub mod status;
mod switch;
pub mod test_network;
mod testbed;
mod usage;
pub mod verdict;
mod waiting;

pub use client::{Client, Outage};
pub use cluster::Cluster;
pub use cluster_file::{CLUSTER_FILE, KEY_LINE};
pub use connection::Connection;
pub use idle_connections::{Damage, IdleConnections};
pub use keepalived::FAULT_FILE;
pub use monitor::Monitor;
pub use netns::{Namespace, enter_new};
pub use observer::{Observer, Sighting};
pub use options::Options;
pub use prober::{Prober, Replies};
pub use program::Program;
pub use published::Published;
pub use recordings::RECORDINGS;
pub use shell::CommandOutput;
pub use switch::Network;
pub use testbed::Testbed;
pub use usage::Usage;
pub use verdict::test_has;
pub use waiting::comes_true;

/// Something could not be done; a sentence for people.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error(String);

/// What most of this library returns.
pub type Result<T> = std::result::Result<T, Error>;

impl Error {
    /// An error that says `what`.
    pub fn new(what: impl Into<String>) -> Self {
        Self(what.into())
    }

    /// A timeout. A test that unwraps it may be retried: see [`verdict`].
    pub fn late(what: impl fmt::Display) -> Self {
        Self(format!("{}{what}", verdict::LATE))
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for Error {}

/// Whether beds can be made here.
///
/// # Errors
///
/// Not root, or one of the programs a bed is made with is missing; the error names it.
pub fn usable() -> Result<()> {
    if !nix::unistd::geteuid().is_root() {
        return Err(Error::new("namespaces are made by root only: run this as root"));
    }
    for tool in ["ip", "unshare", "nsenter", "timeout"] {
        if which::which(tool).is_err() {
            return Err(Error::new(format!("`{tool}` is not installed (iproute2, util-linux, coreutils)")));
        }
    }
    Ok(())
}

/// Whether the stock ctdb is installed, whose tool speaks to either program, and what its scripts
/// ask whether a link is up: Debian only recommends that, and without it a stock node is unhealthy.
///
/// # Errors
///
/// The program is missing; the error names the package.
pub fn has_ctdb() -> Result<()> {
    for file in ["/usr/sbin/ctdbd", "/usr/bin/ctdb", "/etc/ctdb/functions"] {
        if !Path::new(file).exists() {
            return Err(Error::new(format!("{file} is missing: install the package `ctdb`")));
        }
    }
    if which::which("ethtool").is_err() {
        return Err(Error::new(
            "`ethtool` is not installed: ctdb's scripts take every link for down without it",
        ));
    }
    Ok(())
}

/// Whether keepalived is installed.
///
/// # Errors
///
/// The program is missing; the error names the package.
pub fn has_keepalived() -> Result<()> {
    if Path::new("/usr/sbin/keepalived").exists() {
        return Ok(());
    }
    Err(Error::new("/usr/sbin/keepalived is missing: install the package `keepalived`"))
}

/// Whether Prometheus is installed.
///
/// # Errors
///
/// The program is missing; the error names the package.
pub fn has_prometheus() -> Result<()> {
    if which::which("promtool").is_ok() && which::which("prometheus").is_ok() {
        return Ok(());
    }
    Err(Error::new("`prometheus` or `promtool` is not installed: install the package `prometheus`"))
}
