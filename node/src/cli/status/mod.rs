//! `standin status` and `standin addresses`: views of one [`Status`] for people, programs and monitoring systems.

pub(super) mod beacons;
mod failbacks;
pub(super) mod last_moves;
pub(super) mod next_steps;
pub(super) mod node_lists;
mod overview;
mod routers;
pub(super) mod verdict;
pub(super) mod versions;

use std::net::IpAddr;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use serde_json::{Value, json};
use standin_core::cluster::{
    AddressStatus, CheckStatus, NodeStatus, Problem, Risk, ServiceOutage, Status, Warning,
};

use super::failure::{Outcome, well_if};
use super::read_timeout::read_within;
use super::{force_quorum, key, nodes, pause, services, table, terminal};
use crate::cluster::last_reload::{self, LastReload, pending_renumbering};
use crate::cluster::sources;
use crate::config::words::{counted, joined};
use crate::os::instance;

/// Advice for a cluster that follows CTDB's rules. It does not affect the exit status.
const WITHOUT_QUORUM: &str = "Warning: unless all nodes (at least three) run standind with --quorum, the addresses of \
    a lost host are down for about 27 s (with default tunables), and a partition can cause split brain.";

const NODE_NUMBERS: &str = "Node numbers start at 0. Commands also accept a node's address or name.";

/// Prints all nodes and addresses, and what is wrong. A pipe gets the lines that scripts may rely on, unless `is_verbose`.
pub(crate) fn status(status: &Status, socket: &Path, is_verbose: bool, as_json: bool) -> u8 {
    let moves = last_moves::find(status, socket);
    let mut advice = node_lists::advice(status);
    advice.extend(pending_renumbering(status).map(|change| format!("Note: {change}.")));
    advice.extend(services::notes(status));
    advice.extend(failbacks::notes(status));
    let is_overview = !as_json && (is_verbose || terminal::is_terminal());
    if !is_overview {
        advice.extend(routers::notes(status).iter().map(|note| format!("Note: {note}")));
    }
    if as_json {
        let mut object = json!({
            "well": status.is_healthy(),
            "this_node": status.this_node,
            "majority": status.majority,
            "nodes": Value::from_iter(status.nodes.iter().map(|node| node_json(status, node))),
            "addresses": Value::from_iter(status.addresses.iter().map(|one| address_json(status, one))),
            "unserved": Vec::from_iter(status.unserved()),
            "troubles": troubles(status),
            "risks": status.risks(),
            "key": key::to_json(status),
            "fence": status.node(status.this_node).map(fence_json),
        });
        if !status.knows_holders() {
            object["holders_unknown"] = true.into();
        }
        if status.config_file.is_some() {
            object["unavailable"] = json!(Vec::from_iter(status.unavailable()));
            object["trouble_kinds"] = status.warnings.iter().map(Warning::kind).collect();
            object["risk_kinds"] = status.typed_risks().iter().map(Risk::kind).collect();
            object["next_steps"] = next_steps::all(status).into();
            for (at, one) in status.addresses.iter().enumerate() {
                let address = &mut object["addresses"][at];
                address["last_move"] = json!(moves.get(&one.address));
                address["recent_failovers"] = one.recent_failovers.into();
                address["follows_role"] = one.follows_role.into();
                if let Some(node) = one.fails_back_to {
                    address["fails_back_to"] = node.into();
                }
            }
            if !status.held_back.is_empty() {
                object["held_back"] = json!(status.held_back);
            }
            if !status.shared_failures.is_empty() {
                object["shared_failures"] = json!(status.shared_failures);
            }
            object["paused"] = pause::is_paused(status).into();
            object["pause"] = pause::to_json(status);
        }
        if let Some(timing) = &status.timing {
            object["timing"] = json!(timing);
            object["timing"]["fits"] = timing.fits().into();
        }
        if status.log_lines_dropped > 0 {
            object["log_lines_dropped"] = status.log_lines_dropped.into();
        }
        if status.quorum_lost {
            object["quorum_lost"] = true.into();
        }
        if force_quorum::forced(status).is_some() {
            object["quorum_forced"] = true.into();
        }
        if let Some(protected) = status.protected {
            object["protected"] = protected.into();
        }
        if !status.beacons.is_empty() {
            object["beacons"] = json!(status.beacons);
        }
        if status.waits_to_join {
            object["waits_to_join"] = true.into();
        }
        if !status.node_lists.is_empty() {
            object["node_lists"] = json!(status.node_lists);
        }
        if !advice.is_empty() {
            object["advice"] = advice.into();
        }
        table::print_json(object);
    } else if is_overview {
        overview::print(status, moves, &advice, is_verbose);
    } else {
        print_nodes(status);
        table::say("");
        print_addresses(status, table::print_wrapped);
        table::say("");
        if last_moves::print(status, &moves) {
            table::say("");
        }
        print_address_checks(status);
        node_lists::print(status);
        table::say(NODE_NUMBERS);
        table::item(majority(status));
        if status.majority.is_none() {
            table::item(WITHOUT_QUORUM);
        }
        advice.iter().for_each(|advice| table::paragraph(advice));
        beacons::lines(status).iter().for_each(table::item);
        fences(status).iter().for_each(table::item);
        timing_advice(status).iter().for_each(table::item);
        troubles(status).iter().for_each(|trouble| table::item(format_args!("Problem: {trouble}.")));
        nodes::print_risks(status);
        next_steps::all(status).iter().for_each(table::item);
        key::advice(status).iter().for_each(table::item);
        dropped_lines(status).iter().for_each(table::item);
        versions::difference(status).iter().for_each(table::item);
        table::item(summary(status));
    }
    well_if(status.is_healthy())
}

fn dropped_lines(status: &Status) -> Option<String> {
    let lines = status.log_lines_dropped;
    (lines > 0).then(|| {
        format!("This node has dropped {lines} log lines: its log was not read, or could not be written.")
    })
}

/// The warnings as text. A renumbered host needs a restart rather than another reload.
fn troubles(status: &Status) -> Vec<String> {
    let describe = |warning: &Warning| {
        if *warning == Warning::NodesPending && pending_renumbering(status).is_some() {
            "the `nodes` of standin.toml are not active yet: this host needs a restart".into()
        } else if let Warning::NotReloaded { file, valid: true } = warning
            && let Some(error) = reload_error(status)
        {
            format!(
                "{file} has changed on this host and was not reloaded: the last reload was refused ({error}). \
                 Correct that before the next reload or restart, or undo the edit"
            )
        } else if let Warning::UnitFailed { node, unit, problem } = warning
            && services::is_up(status, node.number, unit)
        {
            format!(
                "unit {unit} runs again on node {node} after a failure ({problem}); this clears once it has kept running"
            )
        } else if matches!(warning, Warning::NodeListNotStored { node, .. } if node.number == status.this_node)
        {
            instance::in_message(warning.to_string())
        } else {
            warning.to_string()
        }
    };
    status.warnings.iter().map(describe).collect()
}

/// Why this daemon has refused its last reload, unless the configuration was edited since.
fn reload_error(status: &Status) -> Option<String> {
    let file = Path::new(status.config_file.as_ref()?);
    let error = LastReload::read().ok().filter(|last| last.file == file)?.wrong.into_iter().next()?;
    let refused = changed_at(&instance::run_directory().join(last_reload::NAME));
    let edited = read_within(file, |file| {
        let fragments = sources::fragments(&sources::directory(file)).unwrap_or_default();
        fragments.iter().filter_map(|fragment| changed_at(fragment)).chain(changed_at(file)).max()
    });
    (edited.ok()? <= refused).then_some(error)
}

/// The inode's change time, which copying tools do not preserve.
fn changed_at(file: &Path) -> Option<(i64, i64)> {
    file.metadata().ok().map(|inode| (inode.ctime(), inode.ctime_nsec()))
}

/// Prints only the addresses.
pub(crate) fn addresses(status: &Status, as_json: bool) -> u8 {
    if as_json {
        table::print_json(
            json!({ "addresses": Value::from_iter(status.addresses.iter().map(|one| address_json(status, one))) }),
        );
    } else {
        print_addresses(status, table::print);
    }
    well_if(status.unserved().next().is_none())
}

/// Prints one line, and returns the exit status of a Nagios plugin.
pub(crate) fn nagios(status: Outcome<Status>) -> u8 {
    let (code, word, text) =
        status.map_or_else(|failure| (3, "UNKNOWN", failure.what), |status| nagios_result(&status));
    table::say(format_args!("{word}: {}", text.replace('\n', " ")));
    code
}

/// What a node lacks that does not [know the holders](Status::knows_holders).
pub(super) fn lacking(status: &Status) -> &'static str {
    if status.majority == Some(false) { "quorum" } else { "link" }
}

/// The served addresses whose service has failed, or has been starting for too long.
fn without_service(status: &Status) -> impl Iterator<Item = IpAddr> {
    let all = status.addresses.iter();
    all.filter(|one| one.service_outage.as_ref().is_some_and(ServiceOutage::is_problem))
        .map(|one| one.address)
}

/// What the services of a healthy cluster's unavailable addresses are doing.
fn activity(status: &Status) -> &'static str {
    let mut unavailable = status.addresses.iter().filter(|one| !one.is_available());
    if unavailable.all(|one| services::awaited_stop(one).is_some()) { "stopping" } else { "starting" }
}

fn nagios_result(status: &Status) -> (u8, &'static str, String) {
    let (unserved, risks) = (joined(status.unserved(), ", "), status.risks());
    let without_service = joined(without_service(status), ", ");
    let (code, word, headline) = if unserved.is_empty() && risks.is_empty() && status.is_healthy() {
        let starting = if status.unavailable().next().is_some() {
            format!("; a service is {}", activity(status))
        } else {
            String::new()
        };
        let all = counted(status.addresses.len(), "address is", "addresses are");
        (0, "OK", Some(format!("{all} served{starting}")))
    } else if unserved.is_empty() && !without_service.is_empty() {
        (2, "CRITICAL", Some(format!("not available: {without_service}")))
    } else if unserved.is_empty() {
        (1, "WARNING", None)
    } else if status.knows_holders() {
        (2, "CRITICAL", Some(format!("not served: {unserved}")))
    } else if status.majority != Some(false) {
        (2, "CRITICAL", Some(format!("no link, and no node is known to serve {unserved}")))
    } else if others_have_quorum(status) {
        (3, "UNKNOWN", Some(format!("this node has no quorum, and cannot know who serves {unserved}")))
    } else {
        (2, "CRITICAL", Some(format!("no quorum, and no node is known to serve {unserved}")))
    };
    let degraded = status.nodes.iter().filter(|node| !node.problems.is_empty());
    let degraded = degraded.map(|node| format!("node {}: {}", node.name(), nodes::state(status, node)));
    let warnings = troubles(status);
    (code, word, joined(headline.into_iter().chain(degraded).chain(warnings).chain(risks), "; "))
}

/// Whether a node without a quorum has evidence that others serve: it hears a node with a lease, or stands back for nodes
/// with another list. `quorum_lost` alone does not tell, because not every daemon reports it.
fn others_have_quorum(status: &Status) -> bool {
    let is_evidence = |node: &NodeStatus| {
        let has_any = |problems: &[Problem]| problems.iter().any(|one| node.problems.contains(one));
        has_any(&[Problem::OtherNodeList, Problem::ObsoleteVersion])
            || node.answers() && !has_any(&[Problem::NoMajority, Problem::Starting, Problem::ShuttingDown])
    };
    !status.quorum_lost && status.nodes.iter().filter(|node| node.number != status.this_node).any(is_evidence)
}

fn node_json(status: &Status, node: &NodeStatus) -> Value {
    let mut object = json!({
        "number": node.number,
        "address": node.address,
        "witness": node.witness,
        "up": node.up,
        "healthy": node.healthy,
        "drained": node.drained().is_some(),
        "drained_seconds_left": node.drained().flatten(),
        "leads": status.leader == Some(node.number),
        "problems": nodes::problems(status, node),
        "fence": fence_json(node),
    });
    if let Some(name) = node.host_name {
        object["name"] = json!(name);
    }
    if status.config_file.is_some() {
        object["version"] = json!(versions::of(status, node));
        object["problem_kinds"] = node.problems.iter().map(Problem::kind).collect();
    }
    if let Some(at) = node.shut_down_unix_micros {
        object["shut_down_at"] = table::timestamp_of(at).into();
    }
    if let Some(why) = &node.cannot_restart {
        object["cannot_restart"] = json!(why);
    }
    if let Some(why) = &node.cannot_store {
        object["cannot_store"] = json!(why);
    }
    if let Some(why) = &node.recorder_stopped {
        object["recorder_stopped"] = json!(why);
    }
    if !node.remarks.is_empty() {
        object["remarks"] = json!(node.remarks);
    }
    if node.drain_persists {
        object["drain_persists"] = true.into();
    }
    if !node.paths.is_empty() {
        object["paths"] = json!(node.paths);
    }
    if node.checks.iter().any(|check| check.for_addresses) {
        object["address_checks"] = address_checks(node).map(|check| json!(check)).collect();
    }
    object
}

/// A check's state in words.
pub(super) fn check_state(check: &CheckStatus) -> String {
    match check.up {
        None => "not run yet".to_owned(),
        Some(true) => "up".to_owned(),
        Some(false) if check.failure.is_empty() => "down, recovering".to_owned(),
        Some(false) => format!("down: {}", check.failure),
    }
}

/// The checks of a node that count for single addresses.
pub(super) fn address_checks(node: &NodeStatus) -> impl Iterator<Item = &CheckStatus> {
    node.checks.iter().filter(|check| check.for_addresses)
}

/// Where each check that addresses name is up, and why it is down elsewhere.
fn print_address_checks(status: &Status) {
    let mut rows = Vec::new();
    for node in &status.nodes {
        let row = |check: &CheckStatus| {
            [check.name.clone(), node.name().to_string(), check_state(check), String::new()]
        };
        rows.extend(address_checks(node).map(row));
    }
    if !rows.is_empty() {
        rows.sort_by(|[one, ..], [other, ..]| one.cmp(other));
        table::print_wrapped(["CHECK", "ON NODE", "STATE", ""], rows.into_iter());
        table::say("");
    }
}

/// As `standin check` has it; null if the node has not reported it.
fn fence_json(node: &NodeStatus) -> Value {
    node.fence.map_or(Value::Null, |fence| json!({ "uses": fence.name(), "why": node.fence_fallback }))
}

/// The fence of this node, and of each node that has fallen back or uses another.
fn fences(status: &Status) -> Vec<String> {
    let Some(own) = status.fence else { return Vec::new() };
    let is_witness = status.node(status.this_node).is_some_and(|node| node.witness);
    let mut lines =
        vec![format!("Fence: {}.", if is_witness { "none needed on a witness" } else { own.name() })];
    for node in &status.nodes {
        if let Some(why) = &node.fence_fallback {
            lines.push(format!("Fence of node {}: guard; packets cannot be dropped: {why}.", node.name()));
        } else if let Some(other) = node.fence.filter(|fence| *fence != own) {
            lines.push(format!("Fence of node {}: {}.", node.name(), other.name()));
        }
    }
    lines
}

/// A timing that is given as a duration has a warning instead.
fn timing_advice(status: &Status) -> Option<String> {
    let is_own = |warning: &Warning| matches!(warning, Warning::TimingTooShort { node, .. } if node.number == status.this_node);
    let timing = status.timing.as_ref()?;
    (!timing.fits() && !status.warnings.iter().any(is_own)).then(|| {
        format!(
            "This node has lately stalled for {} ms, and its longest round trip is {} ms, but its `timing` \
             tolerates {} ms and {} ms. If that recurs, choose a longer one.",
            timing.longest_stall_ms,
            timing.round_trip_ms,
            timing.tolerated_stall_ms,
            timing.tolerated_round_trip_ms
        )
    })
}

fn address_json(status: &Status, address: &AddressStatus) -> Value {
    let mut object = json!({ "address": address.address, "node": address.node });
    if let Some(serial) = address.serial {
        object["serial"] = serial.into();
    }
    if let Some(nodes) = &address.nodes {
        object["nodes"] = json!(nodes);
    }
    if address.moved_by_hand {
        object["moved_by_hand"] = true.into();
    }
    if !address.checks.is_empty() {
        object["checks"] = json!(address.checks);
    }
    if !address.services.is_empty() {
        object["services"] = json!(address.services);
    }
    if let Some(outage) = &address.service_outage {
        object["service_outage"] = json!(outage);
    }
    if let Some(claim) = &address.claim {
        object["claim"] = json!(claim);
    }
    if let Some(router) = &address.router {
        object["router"] = json!(router);
    }
    if !address.scores.is_empty() {
        object["scores"] = json!(address.scores);
    }
    nodes::with_names(status, &["node"], object)
}

fn print_nodes(status: &Status) {
    let row = |node: &NodeStatus| {
        let is_known = status.knows_holders() || node.witness || node.answers();
        let served = if is_known { status.served_by(node.number).count().to_string() } else { "?".into() };
        let down = joined(node.interfaces.iter().filter(|one| !one.up).map(|one| &one.name), ", ");
        let no_link = format!("no link on {down}");
        let notes = [
            (node.problems.is_empty() && !down.is_empty(), no_link.as_str()),
            (status.leader == Some(node.number), "leads"),
            (node.witness, "witness"),
            (node.drain_persists, "stays drained after a restart"),
            (node.number == status.this_node, "this host"),
        ];
        let notes = joined(notes.into_iter().filter_map(|(applies, note)| applies.then_some(note)), ", ");
        let name = node.host_name.map_or_else(|| "-".to_owned(), String::from);
        [
            node.number.to_string(),
            name,
            node.address.to_string(),
            served,
            nodes::short_state(status, node),
            notes,
        ]
    };
    let rows = status.nodes.iter().map(row);
    if status.nodes.iter().any(|node| node.host_name.is_some()) {
        table::print_wrapped(["NODE", "NAME", "ADDRESS", "SERVES", "STATE", ""], rows);
    } else {
        let unnamed =
            |[number, _, address, served, state, notes]: [String; 6]| [number, address, served, state, notes];
        table::print_wrapped(["NODE", "ADDRESS", "SERVES", "STATE", ""], rows.map(unnamed));
    }
}

fn print_addresses(status: &Status, print: impl FnOnce([&'static str; 3], std::vec::IntoIter<[String; 3]>)) {
    if status.addresses.is_empty() {
        return table::say("No addresses are configured.");
    }
    let none =
        if status.knows_holders() { "NOT SERVED".into() } else { format!("unknown: no {}", lacking(status)) };
    let row = |one: &AddressStatus| {
        let holder = one.node.map_or_else(|| none.clone(), |node| nodes::name(status, node));
        let scores =
            one.scores.iter().map(|one| format!("{} on node {}", one.score, nodes::short(status, one.node)));
        let notes = [
            one.service_outage.as_ref().map(|_| "NOT AVAILABLE".to_owned()),
            one.node
                .and_then(|node| status.node(node))
                .filter(|node| beacons::serves_unheard(status, node))
                .map(|_| "according to its beacons".to_owned()),
            one.nodes.as_ref().map(|all| {
                format!("only on node {}", joined(all.iter().map(|node| nodes::short(status, *node)), " or "))
            }),
            one.moved_by_hand.then(|| "moved manually".to_owned()),
            (!one.checks.is_empty()).then(|| format!("requires {}", one.checks.join(", "))),
            (!one.scores.is_empty()).then(|| format!("scores: {}", joined(scores, ", "))),
            (one.follows_role && one.node.is_some()).then(|| "follows a role".to_owned()),
            super::claims::note(status, one),
            services::note(status, one),
        ];
        [one.address.to_string(), holder, joined(notes.into_iter().flatten(), "; ")]
    };
    print(["ADDRESS", "SERVED BY NODE", ""], Vec::from_iter(status.addresses.iter().map(row)).into_iter());
}

fn majority(status: &Status) -> String {
    let voters = || status.nodes.iter().filter(|node| node.votes);
    let (up, all) = (voters().filter(|node| node.answers()).count(), voters().count());
    let is_pair = status.pair.unwrap_or(all == 2);
    let rule = match status.majority {
        Some(true) if is_pair => beacons::pair_rule(status, up == 2),
        Some(true) if force_quorum::forced(status).is_some() => "a forced quorum",
        Some(true) => "a majority",
        Some(false) if 2 * up > all => node_lists::why_no_majority(status),
        Some(false) => "no majority, so this node serves no address",
        None => "no majority is required to serve addresses (CTDB's rules)",
    };
    let nodes = if all == status.nodes.len() { "nodes" } else { "voting nodes" };
    format!("{up} of {all} {nodes} are up: {rule}.")
}

/// The last line.
fn summary(status: &Status) -> String {
    let unavailable = status.unavailable().count();
    if status.is_healthy() && unavailable > 0 {
        return format!(
            "Addresses whose service is {}: {unavailable} of {}.",
            activity(status),
            status.addresses.len()
        );
    }
    if status.is_healthy() {
        let is_safe = status.risks().is_empty();
        return if is_safe && status.reload_expected && reload_error(status).is_some() {
            "All addresses are served, with the previous configuration: see above."
        } else if is_safe && status.reload_expected {
            "All addresses are served. A changed file is waiting for its reload."
        } else if is_safe {
            "Cluster healthy."
        } else if routers::unreached(status).is_some() {
            "All addresses are served, but clients in other networks may not reach some: see above."
        } else {
            "All addresses are served, but some are at risk: see above."
        }
        .into();
    }
    let nodes = match status.nodes.iter().filter(|node| !node.problems.is_empty()).count() {
        0 if pause::is_paused(status) && status.warnings.len() == 1 => "it is paused".to_owned(),
        0 => "see above".to_owned(),
        1 => format!("1 of {} nodes has a problem", status.nodes.len()),
        count => format!("{count} of {} nodes have problems", status.nodes.len()),
    };
    let addresses = match status.unserved().count() {
        0 if unavailable == 0 => "All addresses are served".to_owned(),
        1.. if !status.knows_holders() => {
            format!("Without a {} this node cannot know who serves the addresses", lacking(status))
        }
        count if count == unavailable => {
            format!("Addresses not served: {count} of {}", status.addresses.len())
        }
        _ => format!("Addresses not available: {unavailable} of {}", status.addresses.len()),
    };
    format!("Cluster degraded: {nodes}. {addresses}.")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn without_a_quorum_nagios_is_critical_unless_others_are_known_to_have_one() {
        for (up, problem, quorum_lost, expected) in [
            (false, Some(Problem::Lost), true, 2),
            (false, Some(Problem::Lost), false, 2),
            (true, Some(Problem::NoMajority), false, 2),
            (true, Some(Problem::ShuttingDown), false, 2),
            (false, Some(Problem::OtherNodeList), true, 2),
            (false, Some(Problem::OtherNodeList), false, 3),
            (true, None, false, 3),
        ] {
            let mut status = Status::default();
            (status.majority, status.quorum_lost) = (Some(false), quorum_lost);
            status.addresses.push(AddressStatus::new([192, 0, 2, 10].into()));
            status.nodes.extend((0..5).map(|at| NodeStatus::new(at.into(), [10, 0, 0, at + 1].into())));
            (status.nodes[0].up, status.nodes[1].up) = (true, up);
            status.nodes[1].problems.extend(problem);
            assert_eq!(nagios_result(&status).0, expected, "{status:?}");
        }
    }
}
