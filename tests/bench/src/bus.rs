//! `bench bus`, `bench deaths`: real daemons on the gossip bus, Redis' beside ours.

use std::path::Path;

use crate::failure::{Failure, no_cargo};
use crate::{cargo, shell_status};

/// Compare standind with redis-server on the cluster bus. Each node runs in its own network namespace. Needs root
/// and the package redis-server.
#[derive(clap::Subcommand)]
pub(crate) enum Args {
    /// Measure the idle bus traffic of six nodes, with redis-server and with standind; takes two minutes. Bytes are
    /// counted at their network cards.
    Bus,
    /// Measure failover, from `kill -9` of a master until the others mark it as failed and its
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
