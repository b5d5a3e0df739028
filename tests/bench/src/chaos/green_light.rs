//! A healthy status must be true: clients are served, and without a risk any node may fail.
//!
//! Every fifth round begins with a lasting firewall; if a node stays healthy and names no risk, a host then loses
//! power, and the client must reach every address again.

use std::thread::sleep;
use std::time::{Duration, Instant};

use fastrand::Rng;
use serde_json::Value;
use standin_testbed::{Result, comes_true};

use super::hosts::{ADDRESSES, Cluster, LIMIT, lock, node_address};
use super::schedule::survivor;
use super::{audit, ensure};

/// For how long a status may be out of date.
const ALLOWANCE: Duration = Duration::from_secs(8);
const EVERY: Duration = Duration::from_millis(700);

/// A node's status, if it is healthy.
fn healthy(cluster: &Cluster, node: usize) -> Option<Value> {
    let status: Value = serde_json::from_str(&cluster.standin(node, "status --json")?.out).ok()?;
    (status["well"] == true).then_some(status)
}

/// Compares one node's status with the client's network until `end`, while random faults come and go.
pub(super) fn watch(cluster: &Cluster, end: Instant) -> Result<()> {
    let (node, mut agreed) = (survivor(cluster.args), [Instant::now(); ADDRESSES.len()]);
    while Instant::now() < end {
        sleep(EVERY);
        let (status, (holders, _)) = (healthy(cluster, node).unwrap_or_default(), cluster.journal.holders());
        for (((address, _), hosts), agreed) in ADDRESSES.iter().zip(holders).zip(&mut agreed) {
            let is_shown = audit::items(&status["addresses"]).any(|one| one["address"] == *address);
            // A pair cannot observe a dead port.
            if !is_shown || !hosts.is_empty() || cluster.journal.is_divided() {
                *agreed = Instant::now();
            }
            ensure(
                agreed.elapsed() < ALLOWANCE,
                format!("node {node} is healthy, but no host answers for {address}"),
            )?;
        }
    }
    Ok(())
}

/// Puts a lasting firewall on a host. If some node stays healthy, tests that; and if it names no risk, cuts a host's power.
pub(super) fn trial(cluster: &Cluster, round: u64) -> Result<()> {
    let mut rng = Rng::with_seed(cluster.args.seed ^ round << 32);
    let (count, node) = (cluster.hosts.len(), rng.usize(cluster.nodes()));
    let peer = if rng.bool() { node_address((node + 1) % count) } else { "10.77.0.0/24".into() };
    let (hook, which) =
        [("input", "ct state new ip saddr"), ("input", "ip saddr"), ("output", "ip daddr")][rng.usize(..3)];
    let protocol = ["", "ip protocol udp", "ip protocol tcp"][rng.usize(..3)];
    let rule = format!("type filter hook {hook} priority 0; {which} {peer} {protocol} drop;");
    cluster.journal.fault(&format!("lasting firewall on node {node}: {rule}"), true, false);
    cluster.change(node, &format!("nft 'table ip lasting {{ chain c {{ {rule} }}; }}'"))?;

    let (began, mut green) = (Instant::now(), cluster.nodes().map(|node| (node, true)).collect::<Vec<_>>());
    while began.elapsed() < ALLOWANCE + EVERY && !green.is_empty() {
        sleep(EVERY);
        green.retain_mut(|(node, is_riskless)| {
            healthy(cluster, *node)
                .inspect(|it| *is_riskless &= audit::items(&it["risks"]).count() == 0)
                .is_some()
        });
    }
    if let Some((at, _)) = green.first() {
        all_reached(cluster, &format!("node {at} is healthy"))?;
    }
    if let Some((at, _)) = green.iter().find(|(_, is_riskless)| *is_riskless) {
        let victim = (survivor(cluster.args) + rng.usize(1..count)) % count;
        cluster.power_off(victim)?;
        // The other nodes' leases outlast the loss of a vote that they need.
        sleep(2 * EVERY);
        all_reached(cluster, &format!("node {at} named no risk before node {victim} lost power"))?;
        cluster.power_on(victim)?;
    }
    cluster.change(node, "nft 'add table ip lasting; delete table ip lasting'")?;
    audit::healed(cluster, &[]).map(drop)
}

fn all_reached(cluster: &Cluster, although: &str) -> Result<()> {
    let wanted = lock(&cluster.config).wanted;
    ADDRESSES.iter().zip(wanted).filter(|(_, wanted)| *wanted).try_for_each(|((address, _), _)| {
        let reached = cluster.bed().inside_client(|| comes_true(LIMIT, || audit::reaches(address)))?;
        ensure(reached, format!("the client does not reach {address}, although {although}"))
    })
}
