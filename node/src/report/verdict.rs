//! The verdict on a cluster: how urgent its state is, and why in one sentence.

use serde::Serialize;
use standin_cluster::{NodeStatus, Problem, Risk, Status, Warning, summarise};

use super::{OnDisk, Tone, is_paused, may_be_served_by_another, routers, services};
use crate::config::words::{counted, joined};

/// The first line of `standin status` on a terminal, and of the status page.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Verdict {
    pub(crate) level: Level,
    pub(crate) label: &'static str,
    pub(crate) tone: Tone,
    pub(crate) sentence: String,
}

impl Verdict {
    pub(crate) fn of(status: &Status) -> Self {
        let level = Level::of(status);
        let (label, tone) = level.label();
        let label =
            if level == Level::Starting && activity(status) == "stopping" { "STOPPING" } else { label };
        Self { level, label, tone, sentence: sentence(status, level) }
    }
}

/// The names in JSON are part of the released interface.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Level {
    Healthy,
    /// Healthy, but a service has yet to come up.
    Starting,
    /// All that is not as usual has been ordered by an operator.
    Maintenance,
    /// Clients are served, but something has failed, or would after one more fault.
    Risk,
    Outage,
    /// This node has no quorum, and others have one.
    Unknown,
}

impl Level {
    pub(crate) fn of(status: &Status) -> Self {
        let is_split = status.warnings.iter().any(|one| matches!(one, Warning::SplitBrain { .. }));
        match super::nagios::result(status, &OnDisk::default()).0 {
            2 => Self::Outage,
            3 => Self::Unknown,
            _ if is_split => Self::Outage,
            0 if status.unavailable().next().is_some() => Self::Starting,
            0 => Self::Healthy,
            _ if is_only_maintenance(status) => Self::Maintenance,
            _ => Self::Risk,
        }
    }

    const fn label(self) -> (&'static str, Tone) {
        match self {
            Self::Healthy => ("HEALTHY", Tone::Good),
            Self::Starting => ("STARTING", Tone::Planned),
            Self::Maintenance => ("MAINTENANCE", Tone::Planned),
            Self::Risk => ("AT RISK", Tone::Warning),
            Self::Outage => ("OUTAGE", Tone::Bad),
            Self::Unknown => ("UNKNOWN", Tone::Warning),
        }
    }
}

/// Whether a node has problems, and all are an operator's doing.
pub(crate) fn is_in_maintenance(node: &NodeStatus) -> bool {
    let is_planned = |problem: &Problem| {
        matches!(problem, Problem::Drained { .. } | Problem::Stopped | Problem::ShuttingDown)
    };
    node.shut_down_unix_micros.is_some() || !node.problems.is_empty() && node.problems.iter().all(is_planned)
}

fn is_only_maintenance(status: &Status) -> bool {
    let has_planned_node = status.nodes.iter().any(is_in_maintenance);
    // A node in maintenance is no standby, and after a shutdown no voter.
    let follows = |risk: &Risk| {
        has_planned_node
            && (matches!(risk, Risk::NoSpareVote { .. })
                || matches!(risk, Risk::NoStandby { failing, .. } if failing.is_empty()))
    };
    let is_planned = |warning: &Warning| {
        matches!(warning, Warning::Paused { .. })
            || status.reload_expected && matches!(warning, Warning::NotReloaded { .. })
    };
    status.majority != Some(false)
        && status.nodes.iter().all(|node| node.problems.is_empty() || is_in_maintenance(node))
        && status.warnings.iter().all(is_planned)
        && status.typed_risks().iter().all(follows)
}

fn sentence(status: &Status, level: Level) -> String {
    let served = match &status.addresses[..] {
        [] => "no address is configured".to_owned(),
        [only] => format!("{} is served", only.address),
        all => format!("all {} addresses are served", all.len()),
    };
    let down = summarise(status.unavailable());
    match (level, down) {
        (Level::Healthy, _) => {
            let up = counted(status.nodes.len(), "node is", "nodes are");
            match status.protected {
                Some(true) => format!("{served}, {up} up, and the pair is protected by beacons."),
                None if status.no_leases.is_some() => {
                    format!("{served}, and {up} up, but split brain is possible.")
                }
                Some(false) | None => format!("{served}, and {up} up."),
            }
        }
        (Level::Starting, down) => {
            format!("the service of {} is {}.", down.unwrap_or_default(), activity(status))
        }
        (Level::Maintenance, _) => format!("{}; {served}.", maintenance(status)),
        (Level::Risk, _) => match routers::unreached(status) {
            Some(addresses) => format!("clients in other networks may not reach {addresses}."),
            None => format!("{served}, but {}.", weakness(status)),
        },
        (Level::Unknown, _) => "this node has no quorum, but others have one; ask them.".to_owned(),
        (Level::Outage, None) => "an address is on two hosts (split brain).".to_owned(),
        (Level::Outage, Some(down)) if status.knows_holders() && may_be_served_by_another(status) => {
            format!("no node serves {down}, because every running node is drained.")
        }
        (Level::Outage, Some(down)) if status.knows_holders() => format!("clients get no service at {down}."),
        (Level::Outage, Some(down)) => {
            format!("no {}, and no node is known to serve {down}.", lacking(status))
        }
    }
}

fn maintenance(status: &Status) -> String {
    let planned: Vec<_> = status.nodes.iter().filter(|node| is_in_maintenance(node)).collect();
    let nodes = match planned[..] {
        [] => None,
        [only] if only.drained().is_some() => Some(format!("node {} is drained", only.name())),
        [only] => Some(format!("node {} is stopped", only.name())),
        _ => Some(format!("{} nodes are out of service", planned.len())),
    };
    let pause = is_paused(status).then(|| "automatic moves are paused".to_owned());
    joined(nodes.into_iter().chain(pause), ", and ")
}

fn weakness(status: &Status) -> String {
    let failed: Vec<_> =
        status.nodes.iter().filter(|node| !node.problems.is_empty() && !is_in_maintenance(node)).collect();
    let problems = status.warnings.iter().filter(|one| !matches!(one, Warning::Paused { .. })).count();
    match failed[..] {
        [only] if !only.up => format!("node {} is lost", only.name()),
        [only] => format!("node {} has a problem", only.name()),
        [] if problems > 0 => {
            format!("there {}", if problems == 1 { "is a problem" } else { "are problems" })
        }
        [] if status.typed_risks().iter().all(|risk| matches!(risk, Risk::RecorderStopped { .. })) => {
            "a flight recorder has stopped".to_owned()
        }
        [] if status.nodes.iter().any(|node| node.unsafe_files.is_some()) => {
            "root runs files that other users can change".to_owned()
        }
        [] if status.nodes.iter().any(|node| !node.local_routes.is_empty()) => {
            "hosts can answer without a lease".to_owned()
        }
        [] if status.typed_risks().iter().any(|risk| matches!(risk, Risk::FenceFallback { .. })) => {
            "a host has no packet fence".to_owned()
        }
        [] => "the next fault may end that".to_owned(),
        _ => format!("{} of {} nodes have problems", failed.len(), status.nodes.len()),
    }
}

/// What a node lacks that does not [know the holders](Status::knows_holders).
pub(crate) fn lacking(status: &Status) -> &'static str {
    if status.majority == Some(false) { "quorum" } else { "link" }
}

/// What the services of a healthy cluster's unavailable addresses are doing.
pub(crate) fn activity(status: &Status) -> &'static str {
    let mut unavailable = status.addresses.iter().filter(|one| !one.is_available());
    if unavailable.all(|one| services::awaited_stop(one).is_some()) { "stopping" } else { "starting" }
}

/// The last line of `standin status` in a pipe.
pub(crate) fn summary(status: &Status, on_disk: &OnDisk) -> String {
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
        return if is_safe && status.reload_expected && on_disk.reload_error.is_some() {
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
        0 if is_paused(status) && status.warnings.len() == 1 => "it is paused".to_owned(),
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
    use standin_cluster::AddressStatus;

    use super::*;

    /// A healthy pair whose node 0 serves.
    fn pair() -> Status {
        let mut status = Status::default();
        (status.majority, status.pair) = (Some(true), Some(true));
        status.nodes.extend((0..2).map(|at| NodeStatus::new(at.into(), [10, 0, 0, at + 1].into())));
        status.nodes.iter_mut().for_each(|node| node.up = true);
        status.addresses.push(AddressStatus::new([192, 0, 2, 10].into()));
        (status.addresses[0].node, status.addresses[0].eligible) = (Some(0), vec![0, 1]);
        status
    }

    #[test]
    fn maintenance_risk_and_outage_are_told_apart() {
        let verdict = |status: &Status| {
            format!("{}: {}", Level::of(status).label().0, sentence(status, Level::of(status)))
        };
        let mut status = pair();
        assert_eq!(verdict(&status), "HEALTHY: 192.0.2.10 is served, and 2 nodes are up.");
        (status.nodes[1].problems, status.addresses[0].eligible) =
            (vec![Problem::Drained { seconds_left: None }], vec![0]);
        assert_eq!(verdict(&status), "MAINTENANCE: node 1 (10.0.0.2) is drained; 192.0.2.10 is served.");
        status.nodes[0].cannot_restart = Some("its key is missing".into());
        assert_eq!(Level::of(&status), Level::Risk, "maintenance hides no other risk");
        (status.nodes[1].problems, status.nodes[1].up) = (vec![Problem::Lost], false);
        assert_eq!(verdict(&status), "AT RISK: 192.0.2.10 is served, but node 1 (10.0.0.2) is lost.");
        status.addresses[0].node = None;
        assert_eq!(verdict(&status), "OUTAGE: clients get no service at 192.0.2.10.");
        (status.config_file, status.nodes[0].problems) =
            (Some("standin.toml".into()), vec![Problem::Drained { seconds_left: None }]);
        assert_eq!(
            verdict(&status),
            "OUTAGE: no node serves 192.0.2.10, because every running node is drained."
        );
        let findings = crate::report::findings::all(&status, &OnDisk::default(), None);
        let first = |words| findings.iter().position(|(_, _, text)| text.contains(words)).unwrap();
        assert!(first("another program, such as keepalived") < first("standin undrain 0"), "{findings:?}");
    }
}
