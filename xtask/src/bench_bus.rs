//! `bench bus`, `bench deaths`: real daemons on the gossip bus, Redis' beside ours.

use std::path::Path;

use crate::failure::{Failure, no_cargo};
use crate::{cargo, shell_status};

/// Real daemons on the gossip bus, Redis' beside ours in the same minutes. Every node is on a host of its own, a
/// network namespace. Needs root and the package redis-server.
#[derive(clap::Subcommand)]
pub(crate) enum Args {
    /// What Redis Cluster's bus costs six nodes at rest, redis-server beside standind; takes two minutes. Bytes are
    /// counted at their network cards.
    Bus,
    /// How long a master's death takes, from `kill -9` until the others hold it for failed and its
    /// replica is master; takes a minute for each node timeout. Times are those of the nodes' logs.
    Deaths {
        /// Clusters of each program, of three masters with a replica, that lose a master.
        #[arg(long, value_name = "N", default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=40))]
        clusters: u64,
        /// Node timeouts, in whole seconds.
        #[arg(long, value_name = "S,…", value_delimiter = ',', default_value = "2,5,15",
              value_parser = clap::value_parser!(u64).range(1..=30))]
        node_timeout: Vec<u64>,
    },
}

/// Builds the daemon as it is released and measures it.
pub(crate) fn run(root: &Path, args: Args) -> Result<i32, Failure> {
    let mut bench = cargo(root);
    bench.args(["bench", "--quiet", "--package", "standin-node", "--bench"]);
    match args {
        Args::Bus => bench.arg("bus"),
        Args::Deaths { clusters, node_timeout } => {
            let numbers = std::iter::once(clusters).chain(node_timeout).map(|number| number.to_string());
            bench.args(["deaths", "--"]).args(numbers)
        }
    };
    bench.status().map(shell_status).map_err(no_cargo).map_err(Failure::cannot_run)
}
