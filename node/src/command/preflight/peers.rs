//! Whether TCP and UDP reach the other nodes, and how to open a firewall that blocks them.
//!
//! | the other host | TCP passes if | UDP passes if |
//! |---|---|---|
//! | runs a daemon | it answers the handshake | the daemon answers a probe |
//! | runs none | it sends a reset | it sends ICMP "port unreachable", so filtered ICMP causes a warning |

use std::net::{IpAddr, SocketAddr};
use std::thread;

use standin_cluster::Status;

use super::finding::{AddFindings as _, Finding};
use crate::config::words::joined;
use crate::config::{ClusterFile, effective_port};
use crate::net::connections::port_probe::{self, Reply};
use crate::os::instance;

/// So many paths are probed at a time, with two sockets each.
const AT_ONCE: usize = 128;
/// The daemon's warnings about the network between nodes. They cover the way to this host too.
const BLOCKED: [&str; 7] =
    ["disconnected", "nothing_arrives", "path_down", "unheard", "udp_blocked", "tcp_blocked", "tcp_stalled"];

/// What was found about the other nodes, a line each.
#[derive(Debug, Default)]
pub(super) struct Peers {
    pub(super) warnings: Vec<Finding>,
    pub(super) not_started: Vec<String>,
}

/// Probes every heartbeat path of the node `own` whose local address `is_here`.
pub(super) fn examine(
    file: &ClusterFile,
    own: IpAddr,
    is_here: impl Fn(&IpAddr) -> bool,
    running: Option<&Status>,
) -> Peers {
    let (config, port, mut peers) = (file.to_config(), effective_port(file.port), Peers::default());
    let others = file.nodes.iter().filter(|node| **node != own);
    let paths: Vec<_> = others
        .flat_map(|node| config.paths_between(own, *node))
        .filter(|(local, _)| is_here(local))
        .collect();
    let mut expected_up = file.nodes.clone();
    let replies = paths.chunks(AT_ONCE).flat_map(|paths| probe(paths, port));
    for (&(local, remote), replies) in paths.iter().zip(replies) {
        let node = file.describe_node(remote);
        let what = match replies {
            [Reply::Open, Reply::Open] => continue,
            // Another daemon of this host, which may use CTDB's protocol: that has no UDP.
            [Reply::Open, Reply::Closed] if remote.is_loopback() => continue,
            // A local daemon's heartbeats use up the ICMP errors that the other host sends, so their absence shows nothing.
            [Reply::Closed, udp] if udp == Reply::Closed || running.is_some() && udp != Reply::Open => {
                expected_up.retain(|node| *node != remote);
                peers.not_started.push(format!("node {node} is reachable, but no daemon runs on it yet"));
                continue;
            }
            [Reply::Failed(why), Reply::Failed(_)] => format!(
                "does not answer at port {port}, by TCP or UDP ({why}): check that it is up, and that its address is correct"
            ),
            [Reply::Failed(why), _] => format!("does not answer at TCP port {port} ({why})"),
            [Reply::Closed, Reply::Open | Reply::Closed] => {
                format!("refuses TCP port {port}, although its daemon runs")
            }
            [Reply::Open | Reply::Closed, Reply::Failed(why)] => {
                format!("does not answer at UDP port {port} ({why})")
            }
            [Reply::Open, Reply::Closed] => {
                format!("refuses UDP port {port}, which is normal only while it runs ctdbd")
            }
        };
        let firewall_commands = Some(remedy(local, port));
        peers.warnings.push(Finding { firewall_commands, ..format!("node {node} {what}").into() });
    }
    if let Some(status) = running {
        for node in status.nodes.iter().filter(|node| !node.up && expected_up.contains(&node.address)) {
            peers.warnings.add(format!("the local daemon has no connection to node {}", node.name()));
        }
        let blocked = status.warnings.iter().filter(|warning| BLOCKED.contains(&warning.kind()));
        peers.warnings.add_all(blocked.map(|warning| warning.describe(instance::operator())));
    }
    peers
}

/// The replies by TCP and by UDP on each path.
fn probe(paths: &[(IpAddr, IpAddr)], port: u16) -> Vec<[Reply; 2]> {
    let start = |&(local, remote): &(IpAddr, IpAddr)| {
        [port_probe::tcp, port_probe::udp]
            .map(|probe| thread::Builder::new().spawn(move || probe(local, SocketAddr::new(remote, port))))
    };
    let started: Vec<_> = paths.iter().map(start).collect();
    started
        .into_iter()
        .map(|both| {
            both.map(|thread| match thread {
                Ok(thread) => thread.join().expect("a probe does not panic"),
                Err(error) => Reply::Failed(format!("cannot start a thread: {error}")),
            })
        })
        .collect()
}

/// The commands that admit one address to the port, each on a new line.
fn remedy(from: IpAddr, port: u16) -> String {
    let family = if from.is_ipv4() { "ipv4" } else { "ipv6" };
    let rules = ["tcp", "udp"].map(|protocol| {
        format!(
            "firewall-cmd --permanent --add-rich-rule 'rule family={family} source address={from} \
             port port={port} protocol={protocol} accept'"
        )
    });
    let rules = joined(rules, "\n    ");
    format!("\n    ufw allow from {from} to any port {port}\n  or:\n    {rules}\n    firewall-cmd --reload")
}
