//! What must hold once the faults are over. The client and the kernels are the reference, and the daemons must agree.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::ErrorKind;
use std::net::{SocketAddr, TcpStream};
use std::thread::sleep;
use std::time::{Duration, Instant};

use nix::net::if_::if_nametoindex;
use nix::sys::signal::Signal;
use serde_json::Value;
use standin_testbed::status::log_events;
use standin_testbed::{Error, Network, Result, comes_true};

use super::hosts::{ADDRESSES, Cluster, GUARD, LAUNCHER, LIMIT, Target, lock, status_field};
use super::schedule::{Fault, Kind, survivor};
use super::{ensure, error};

pub(super) const KERNEL: &str = "ip -o address; ip route show table all; ip rule; ip -6 rule
    for hook in ingress egress; do tc filter show dev eth0 $hook; tc filter show dev eth1 $hook; done";

/// For how long no address may have moved.
const CALM: Duration = Duration::from_secs(1);

/// Short, or a periodic announcement would make up for a missing one.
const REACH_WITHIN: Duration = Duration::from_secs(5);

/// What a sample counts, and by how much each may grow: pools of threads and memory keep the size of their busiest moment.
const RESOURCES: [(&str, usize); 3] = [("descriptors", 0), ("threads", 8), ("kB of memory", 1024)];

/// Waits until the cluster is healthy and clean, and returns how long that took.
pub(super) fn healed(cluster: &Cluster, faults: &[Fault]) -> Result<Duration> {
    let began = Instant::now();
    loop {
        for node in cluster.nodes() {
            cluster.start(node)?;
            // A reload also repairs routes and ends back-offs, so no other host gets one.
            if lock(&cluster.hosts[node].service).missed_reload {
                cluster.reload(node);
            }
        }
        let Err(problem) = check(cluster) else { break };
        cluster.journal.note(&format!("waiting: {problem}"));
        if began.elapsed() > LIMIT {
            let problem = format!("{LIMIT:?} after the last fault: {problem}");
            // An overloaded machine makes leases lapse again and again. It does not explain a lasting state.
            return Err(if cluster.journal.holders().1 < LIMIT / 3 {
                Error::late(problem)
            } else {
                error(problem)
            });
        }
        sleep((began.elapsed() / 4).clamp(CALM / 2, 4 * CALM));
    }
    // After these, a holder may not know that the client has missed its announcement, or has heard another.
    let is_unaware = faults.iter().any(|fault| matches!(fault.kind, Kind::DeadPort | Kind::Beacons));
    let limit = if is_unaware { LIMIT } else { REACH_WITHIN };
    let wanted = lock(&cluster.config).wanted;
    for ((address, _), _) in ADDRESSES.iter().zip(wanted).filter(|(_, wanted)| *wanted) {
        let reached = cluster.bed().inside_client(|| comes_true(limit, || reaches(address)))?;
        ensure(reached, format!("the cluster is healthy, but the client does not reach {address}"))?;
    }
    Ok(began.elapsed())
}

/// Whether a host refuses a connection, through the client's neighbour cache.
pub(super) fn reaches(address: &str) -> bool {
    let mut address = SocketAddr::new(address.parse().expect("a constant"), 9);
    if let SocketAddr::V6(address) = &mut address {
        address.set_scope_id(if_nametoindex("eth1").expect("the client's interface"));
    }
    TcpStream::connect_timeout(&address, CALM).is_err_and(|why| why.kind() == ErrorKind::ConnectionRefused)
}

fn check(cluster: &Cluster) -> Result<()> {
    let (holders, calm) = cluster.journal.holders();
    ensure(calm >= CALM, "addresses still move".into())?;
    let statuses: Vec<Value> = cluster.nodes().map(|node| status(cluster, node)).collect::<Result<_>>()?;
    let mut served = BTreeMap::new();
    for (((address, _), hosts), wanted) in ADDRESSES.iter().zip(&holders).zip(lock(&cluster.config).wanted) {
        ensure(hosts.len() == usize::from(wanted), format!("hosts {hosts:?} answer for {address}"))?;
        served.extend(hosts.first().map(|&host| (*address, host)));
    }
    for (node, status) in statuses.iter().enumerate() {
        let of_nodes = items(&status["nodes"]).flat_map(|one| items(&one["problem_kinds"]));
        let problems: Vec<&str> =
            items(&status["trouble_kinds"]).chain(of_nodes).filter_map(Value::as_str).collect();
        // The warning about a stall rightly lasts for a minute, and that about a hook until it runs again.
        let is_excused = |kind: &&str| match *kind {
            "timing_too_short" => true,
            "hook_failed" => cluster.nodes().any(|node| has_lost_hooks(cluster, node, 0)),
            _ => false,
        };
        let is_explained = !problems.is_empty() && problems.iter().all(is_excused);
        let is_healthy = (status["well"] == true || is_explained)
            && status["paused"] == false
            && items(&status["key"]["nodes_lacking_it"]).count() == 0
            && status["fence"]["uses"] == cluster.args.fence
            && (cluster.args.nodes > 2 || status["protected"] == true);
        ensure(is_healthy, format!("node {node} is not healthy: {problems:?} in {status}"))?;
        let shown: BTreeMap<_, _> = items(&status["addresses"])
            .filter_map(|one| Some((one["address"].as_str()?, one["node"].as_u64()? as usize)))
            .collect();
        ensure(shown == served, format!("node {node} shows {shown:?}, but the client sees {served:?}"))?;
    }
    cluster.nodes().try_for_each(|node| {
        let mut held: Vec<&str> = served.keys().copied().filter(|address| served[address] == node).collect();
        kernel(cluster, node, &held, true)?;
        held.push("fit");
        hooks(cluster, node, &held)
    })
}

/// Also ends a drain or a pause whose end another fault has prevented.
fn status(cluster: &Cluster, node: usize) -> Result<Value> {
    let output = cluster.standin(node, "status --json");
    let status = output.as_ref().and_then(|output| serde_json::from_str::<Value>(&output.out).ok());
    let status = status.ok_or_else(|| error(format!("node {node} has no status: {output:?}")))?;
    if status["paused"] == true {
        cluster.standin(node, "resume");
    }
    for drained in items(&status["nodes"]).filter(|one| one["drained"] == true) {
        cluster.standin(node, &format!("undrain {}", drained["address"].as_str().unwrap_or_default()));
    }
    Ok(status)
}

pub(super) fn items(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().into_iter().flatten()
}

/// A host has exactly the addresses, routes, rules, filters and processes that it needs.
fn kernel(cluster: &Cluster, node: usize, held: &[&str], runs: bool) -> Result<()> {
    let text = cluster.shell(node, KERNEL)?;
    for (address, table) in ADDRESSES {
        let routing =
            table.map(|table| [format!("table {table} proto 83"), format!("{address} lookup {table}")]);
        for entry in routing.into_iter().flatten().chain([format!(" {address}/")]) {
            let count = text.matches(&entry).count();
            let problem = format!("node {node} serves {held:?}, but its kernel has `{entry}` {count} times");
            ensure(count == usize::from(held.contains(&address)), problem)?;
        }
    }
    let each = usize::from(runs && cluster.args.fence == "packets");
    let filters = text.matches("standin-fence").count();
    for network in Network::ALL {
        let programs = cluster.bed().tcx_programs(node, network)?;
        let is_right = programs
            .map_or((2 * each..=4 * each).contains(&filters), |counts| counts == [each; 2] && filters == 0);
        ensure(
            is_right,
            format!(
                "node {node} has {filters} filters, and {programs:?} programs on {}",
                network.interface()
            ),
        )?;
    }
    // The daemon, its guard, its launcher and the shell that waits for it. Health checks come and go.
    let mut processes = Vec::new();
    let is_right = comes_true(CALM, || {
        processes = cluster.processes(node);
        processes.len() == 4 * usize::from(runs)
            && [GUARD, LAUNCHER].iter().all(|helper| processes.iter().any(|(_, name)| name == helper) == runs)
    });
    ensure(is_right, format!("node {node} has the processes {processes:?}"))
}

/// Whether hooks have failed in a run whose launcher a fault has killed, so many runs before the latest.
fn has_lost_hooks(cluster: &Cluster, node: usize, earlier: u32) -> bool {
    let service = lock(&cluster.hosts[node].service);
    let was_killed = service.killed_launchers.contains(&(service.runs - earlier));
    drop(service);
    was_killed && !log_events(&cluster.read_run(node, "log", earlier), "hook-failed").is_empty()
}

/// Whether the latest run begins with down hooks that an earlier one has lost. A run that ended before its first hook
/// passes them on.
fn inherits_down_hooks(cluster: &Cluster, node: usize) -> bool {
    let runs = lock(&cluster.hosts[node].service).runs;
    let read = |extension, earlier| cluster.read_run(node, extension, earlier);
    let has_lost = |earlier| has_lost_hooks(cluster, node, earlier);
    let passes_on = |&earlier: &u32| !has_lost(earlier) && read("hooks", earlier).is_empty();
    (1..runs).find(|earlier| !passes_on(earlier)).is_some_and(has_lost)
}

/// The hooks of the daemon's latest run come in pairs, except for `expected`: addresses, and `fit`.
pub(super) fn hooks(cluster: &Cluster, node: usize, expected: &[&str]) -> Result<()> {
    // A hook that dies with its launcher may have written nothing.
    if has_lost_hooks(cluster, node, 0) {
        return Ok(());
    }
    let (text, mut up) = (cluster.read(node, "hooks"), BTreeMap::new());
    let mut restored = log_events(&cluster.read(node, "log"), "address-wrong");
    let mut owed = BTreeSet::new();
    if inherits_down_hooks(cluster, node) {
        owed.extend(ADDRESSES.iter().map(|(address, _)| *address));
    }
    for line in text.lines() {
        if line.split(' ').nth(1).is_some_and(|address| owed.remove(address))
            && line.starts_with("address-down")
        {
            continue;
        }
        let in_turn = match line.split(' ').collect::<Vec<_>>()[..] {
            ["address-up", address, serial, ..] => match up.insert(address, serial) {
                None => true,
                // It runs once more for each time that the address was restored.
                Some(before) if before == serial => {
                    let event = restored.iter().position(|event| event["facts"]["address"] == address);
                    event.map(|index| restored.swap_remove(index)).is_some()
                }
                // An address that is assigned again during its release gets a higher serial.
                Some(before) => before.parse::<u64>().ok() < serial.parse().ok(),
            },
            ["address-down", address, serial, ..] => up.remove(address) == Some(serial),
            ["fit", ..] => up.insert("fit", "").is_none(),
            _ => {
                up.remove("fit");
                line.starts_with("unfit")
            }
        };
        ensure(in_turn, format!("node {node} ran a hook out of turn: {line}"))?;
    }
    let up: BTreeSet<&str> = up.into_keys().filter(|&name| name != "fit" || !expected.is_empty()).collect();
    ensure(
        up == expected.iter().copied().collect(),
        format!("node {node} has {expected:?}, but {up:?} by its hooks"),
    )
}

/// The [`RESOURCES`] of the daemon that runs throughout.
pub(super) fn sample(cluster: &Cluster) -> Result<[usize; 3]> {
    let node = survivor(cluster.args);
    let read = |pid| {
        let number = |name| status_field(pid, name)?.parse().ok();
        Some([
            fs::read_dir(format!("/proc/{pid}/fd")).ok()?.count(),
            number("Threads:")?,
            number("RssAnon:")?,
        ])
    };
    let is_first = lock(&cluster.hosts[node].service).runs == 1;
    let sample = cluster.daemon(node).filter(|_| is_first).and_then(read);
    sample.ok_or_else(|| error(format!("node {node}: the daemon has exited, though no fault ends it")))
}

/// Compares the least of the last samples with the median of those before the middle, since single ones vary.
pub(super) fn growth(samples: &[[usize; 3]]) -> Result<()> {
    if samples.len() < 20 {
        println!("growth is judged only from --seconds 240");
        return Ok(());
    }
    let (first, second) = samples.split_at(samples.len() / 2);
    RESOURCES.into_iter().enumerate().try_for_each(|(index, (name, margin))| {
        let mut before: Vec<usize> = first.iter().rev().take(5).map(|sample| sample[index]).collect();
        before.sort_unstable();
        let middle = before[2];
        let end = second.iter().rev().take(5).map(|sample| sample[index]).min().unwrap_or_default();
        ensure(end <= middle + margin, format!("growth in the second half: from {middle} to {end} {name}"))
    })
}

/// A graceful shutdown leaves nothing.
pub(super) fn shutdown(cluster: &Cluster) -> Result<()> {
    cluster.nodes().try_for_each(|node| {
        cluster.end(node, Target::Daemon, Signal::SIGTERM)?;
        let _ = comes_true(LIMIT, || cluster.processes(node).is_empty());
        kernel(cluster, node, &[], false).map_err(|why| error(format!("after the shutdown: {why}")))
    })
}

/// No thread of any daemon or guard has panicked.
pub(super) fn logs(cluster: &Cluster) -> Result<()> {
    cluster.nodes().try_for_each(|node| {
        let found = cluster.shell(
            node,
            "cd /var/log/ctdb; grep -aH -A1 -E 'panicked|cannot follow its own' *.log || true",
        )?;
        ensure(found.is_empty(), format!("node {node}: {found}"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_leak_is_growth_but_warming_up_and_a_peak_are_not() {
        let grows =
            |sample: fn(usize) -> [usize; 3]| growth(&(0..50).map(sample).collect::<Vec<_>>()).is_err();
        assert!(grows(|round| [40 + round / 20, 9, 5000]));
        assert!(grows(|round| [40, 9, 5000 + 50 * round]));
        assert!(!grows(|round| [40 + round / 49, 9, 500 * round.min(20)]));
    }
}
