//! Any bytes at all, for everything that reads what others wrote.
//!
//! A [`Target`] is an ordinary function of bytes that panics if a promise is broken. The program
//! beside it hands them to libFuzzer (`cargo xtask fuzz`), the workspace's tests hand it the
//! corpora, input by input. What was found stays there under a name that says what it was.
//!
//! Reading order: `unstructured` (how bytes become actions), then the families: `ctdb` and `gossip` (the
//! codecs), `leases`, `sealed_datagrams`, `files`, `cluster_file`, `recording`, `kernel` (what only a real host hears), and the
//! machines: `fuzzed_wire` (what happens to bytes between several of them), `cluster`, `beacons`, `ctdb_cluster`, `gossip_cluster`.

mod beacons;
mod cluster;
mod cluster_file;
mod ctdb;
mod ctdb_cluster;
mod files;
mod fuzzed_wire;
mod gossip;
mod gossip_cluster;
mod kernel;
mod leases;
mod recording;
mod sealed_datagrams;
mod unstructured;

use std::path::PathBuf;

/// A family of readers.
#[derive(Clone, Copy, Debug)]
pub struct Target {
    /// Its name, and its corpus': `nodes_file`.
    pub name: &'static str,
    /// What it reads.
    pub about: &'static str,
    /// Bytes a fuzzer tries at most.
    pub bytes_max: usize,
    /// Reads bytes; panics if a promise is broken.
    pub read: fn(&[u8]),
}

const fn target(name: &'static str, about: &'static str, bytes_max: usize, read: fn(&[u8])) -> Target {
    Target { name, about, bytes_max, read }
}

/// Every family.
pub const TARGETS: &[Target] = &[
    target("ctdb_stream", "CTDB's frames and packets, from nodes and from clients", 2_048, ctdb::stream),
    target("ctdb_payload", "what controls, answers and messages carry", 4_096, ctdb::payload),
    target("ctdb_eventd", "the event daemon's protocol", 1_024, ctdb::eventd),
    target(
        "ctdb_cluster",
        "three CTDB machines, their clients, and a fuzzer between them",
        2_048,
        ctdb_cluster::run,
    ),
    target("nodes_file", "ctdb's nodes", 1_024, files::nodes),
    target("public_addresses_file", "ctdb's public_addresses", 1_024, files::public_addresses),
    target("home_nodes_file", "ctdb's home_nodes", 1_024, files::home_nodes),
    target("tunables_file", "ctdb's tunables", 1_024, files::tunables),
    target("ctdb_conf", "ctdb.conf", 2_048, files::ctdb_conf),
    target("allocation_problem", "what `allocate` is asked", 2_048, files::allocation_problem),
    target("scenario", "a scenario of either protocol", 2_048, files::scenario),
    target("gossip_stream", "the bus of a Redis cluster", 6_144, gossip::stream),
    target("resp_requests", "what Redis' clients ask", 1_024, gossip::requests),
    target("resp_replies", "what Redis answers", 1_024, gossip::replies),
    target("nodes_conf", "the state file of a Redis node", 2_048, files::nodes_conf),
    target("gossip_options", "the witness' options, TOML", 1_024, files::gossip_options),
    target(
        "gossip_cluster",
        "four gossip machines, strangers, and a fuzzer between them",
        6_144,
        gossip_cluster::run,
    ),
    target(
        "gossip_commands",
        "clients of a gossip machine, command by command",
        2_048,
        gossip_cluster::commands,
    ),
    target("kernel_news", "netlink, ARP and the guard's socket", 1_024, kernel::news),
    target("lease_datagram", "a datagram of the lease protocol", 1_024, leases::datagram),
    target("node_list_file", "the committed node list, as stored on disk", 4_096, leases::node_list_file),
    target("sealed_datagrams", "three nodes with a key on a hostile network", 512, sealed_datagrams::run),
    target("cluster_file", "standin.toml", 2_048, cluster_file::read),
    target("cluster", "three cluster machines: datagrams, streams and local sockets", 2_048, cluster::run),
    target("beacons", "two or three cluster machines: frames on the clients' link", 2_048, beacons::run),
    target("recording", "the flight recorder's files and messages", 4_096, recording::read),
];

/// The target of this name.
#[must_use]
pub fn find(name: &str) -> Option<&'static Target> {
    TARGETS.iter().find(|target| target.name == name)
}

impl Target {
    /// Where its corpus is: the lines of this path with `.txt` behind it, and the files in a folder
    /// of this path, if there is one.
    #[must_use]
    pub fn corpus(&self) -> PathBuf {
        [env!("CARGO_MANIFEST_DIR"), "corpus", self.name].iter().collect()
    }
}
