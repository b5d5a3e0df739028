//! One fault of a holder stays, and a client behind a router must be served meanwhile.
//!
//! The client's host is that router: it becomes the nodes' default gateway, and connects from an address in another network.

use fastrand::Rng;
use standin_testbed::{Network, Result, comes_true};

use super::hosts::{ADDRESSES, Cluster, LIMIT, bring_up};
use super::schedule::{Kind, kinds};
use super::{audit, ensure};

/// The index of an IPv4 address that has no routes of its own, and that no reload removes.
const PLAIN: usize = 1;
const GATEWAY: &str = "10.78.255.1";
const REMOTE: &str = "10.80.0.2";

/// Does nothing unless dead ports or flushes are among the faults.
pub(super) fn trial(cluster: &Cluster, round: u64) -> Result<()> {
    let mut faults = kinds(cluster.args);
    faults.retain(|kind| matches!(kind, Kind::DeadPort | Kind::Flush));
    let Some(kind) = Rng::with_seed(cluster.args.seed ^ round << 32).choice(faults) else { return Ok(()) };
    let (address, _) = ADDRESSES[PLAIN];
    let node = cluster.journal.holders().0[PLAIN].first().copied().unwrap_or(0);
    let route = |verb: &str| format!("ip route {verb} default via {GATEWAY}");
    cluster.nodes().try_for_each(|node| cluster.change(node, &route("add")))?;
    let client = format!(
        "echo 2 >/proc/sys/net/ipv4/conf/all/arp_announce
         ip address add {REMOTE} dev eth1; ip route add {address} dev eth1 src {REMOTE}"
    );
    cluster.outside("client", &client)?;

    let text = format!("lasting {kind:?} on node {node}");
    let divides = kind == Kind::DeadPort && cluster.args.nodes == 2;
    let port =
        |state: u8| cluster.outside("switch", &format!("bridge link set dev n{node}-eth1 state {state}"));
    cluster.journal.fault(&text, true, divides);
    // The flush reports a failure if the daemon keeps restoring its addresses. What counts is that the host's own is gone.
    let own = Network::Public.address(node);
    let flush = format!("ip -4 address flush dev eth1 || ! ip address show dev eth1 | grep -F 'inet {own}'");
    if kind == Kind::DeadPort { port(0) } else { cluster.change(node, &flush) }?;
    let reached = cluster.bed().inside_client(|| comes_true(LIMIT, || audit::reaches(address)))?;
    ensure(reached, format!("a client behind a router does not reach {address} during a {text}"))?;

    port(3)?;
    cluster.change(node, &format!("{}; {}", bring_up(node, Network::Public), route("replace")))?;
    cluster.journal.fault(&text, false, divides);
    cluster
        .outside("client", &format!("ip route delete {address}; ip address delete {REMOTE}/32 dev eth1"))?;
    // A route that goes together with a change of its link counts as lost, so the repair must be over first.
    audit::healed(cluster, &[])?;
    for node in cluster.nodes() {
        cluster.change(node, &route("delete"))?;
        // Otherwise the daemon would expect the route after the next fault of the link.
        cluster.reload(node);
    }
    audit::healed(cluster, &[]).map(drop)
}
