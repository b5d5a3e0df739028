//! The verdict on a cluster: how urgent its state is, and why in one sentence.

use std::collections::BTreeSet;

use serde::Serialize;
use standin_cluster::{Level, Risk, Status, Warning, summarise};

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
        let level = status.level();
        let (label, tone) = match level {
            Level::Healthy => ("HEALTHY", Tone::Good),
            Level::Starting if is_only_stopping(status) => ("STOPPING", Tone::Planned),
            Level::Starting => ("STARTING", Tone::Planned),
            Level::Maintenance => ("MAINTENANCE", Tone::Planned),
            Level::Risk => ("AT RISK", Tone::Warning),
            Level::Outage => ("OUTAGE", Tone::Bad),
            Level::Unknown => ("UNKNOWN", Tone::Warning),
        };
        Self { level, label, tone, sentence: sentence(status, level) }
    }
}

fn sentence(status: &Status, level: Level) -> String {
    let down = summarise(status.unserved().chain(status.without_service()));
    let waiting = summarise(status.unavailable());
    let served = match (&waiting, &status.addresses[..]) {
        (Some(waiting), _) => format!("the service of {waiting} is {}", activity(status)),
        (None, []) => "no address is configured".to_owned(),
        (None, [only]) => format!("{} is served", only.address),
        (None, all) => format!("all {} addresses are served", all.len()),
    };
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
        (Level::Starting, _) => format!("{served}."),
        (Level::Maintenance, _) => format!("{}; {served}.", maintenance(status)),
        (Level::Risk, _) => match routers::unreached(status) {
            Some(addresses) => format!("clients in other networks may not reach {addresses}."),
            None if waiting.is_some() => format!("{served}, and {}.", weakness(status)),
            None => format!("{served}, but {}.", weakness(status)),
        },
        (Level::Unknown, _) => "this node has no quorum, but others have one; ask them.".to_owned(),
        (Level::Outage, None) => format!("{}.", duplicate(status).unwrap_or_default()),
        (Level::Outage, Some(down)) if status.knows_holders() && may_be_served_by_another(status) => {
            format!("no node serves {down}, because every running node is drained.")
        }
        (Level::Outage, Some(down)) if status.knows_holders() => format!("clients get no service at {down}."),
        (Level::Outage, Some(down)) => {
            format!("no {}, and no node is known to serve {down}.", lacking(status))
        }
    }
}

/// That an address is in two places, if one is.
pub(super) fn duplicate(status: &Status) -> Option<String> {
    if status.is_split() {
        return Some("an address is on two hosts (split brain)".to_owned());
    }
    let addresses: BTreeSet<_> = status.duplicates().collect();
    summarise(addresses.into_iter()).map(|addresses| format!("another device answers for {addresses} too"))
}

fn maintenance(status: &Status) -> String {
    let planned: Vec<_> = status.nodes.iter().filter(|node| node.is_in_maintenance()).collect();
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
        status.nodes.iter().filter(|node| !node.problems.is_empty() && !node.is_in_maintenance()).collect();
    let problems = status.warnings.iter().filter(|one| !matches!(one, Warning::Paused { .. })).count();
    match failed[..] {
        [only] if only.back_without_daemon => format!("the daemon of node {} has not started", only.name()),
        [only] if !only.up => format!("node {} is lost", only.name()),
        [only] => format!("node {} has a problem", only.name()),
        [] if problems > 0 => {
            format!("there {}", if problems == 1 { "is a problem" } else { "are problems" })
        }
        [] if status.risks().iter().all(|risk| matches!(risk, Risk::RecorderStopped { .. })) => {
            "a flight recorder has stopped".to_owned()
        }
        [] if status.nodes.iter().any(|node| node.unsafe_files.is_some()) => {
            "root runs files that other users can change".to_owned()
        }
        [] if status.nodes.iter().any(|node| !node.local_routes.is_empty()) => {
            "hosts can answer without a lease".to_owned()
        }
        [] if status.risks().iter().any(|risk| matches!(risk, Risk::FenceFallback { .. })) => {
            "a host has no packet fence".to_owned()
        }
        [] if status.risks().iter().all(|risk| matches!(risk, Risk::FailedDrill { .. })) => {
            "a drill has failed".to_owned()
        }
        [] if status.unavailable().next().is_some() => "there is a risk".to_owned(),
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
    if is_only_stopping(status) { "stopping" } else { "starting" }
}

fn is_only_stopping(status: &Status) -> bool {
    let mut unavailable = status.addresses.iter().filter(|address| !address.is_available());
    unavailable.all(|address| services::awaited_stop(address).is_some())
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
        0 if unavailable == 0 && status.level() == Level::Outage => "An address is on two devices".to_owned(),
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
    use standin_cluster::{
        AddressStatus, Failure, MissingService, NodeStatus, Private, Problem, Reader, ServiceOutage,
        ServiceState, ServiceStatus,
    };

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

    fn verdict(status: &Status) -> String {
        let Verdict { label, sentence, .. } = Verdict::of(status);
        format!("{label}: {sentence}")
    }

    #[test]
    fn an_address_whose_service_starts_is_never_called_served() {
        let mut status = pair();
        let why = MissingService::CheckPending("web".into());
        status.addresses[0].service_outage = Some(ServiceOutage { why, failed: false, seconds: 1 });
        assert_eq!(verdict(&status), "STARTING: the service of 192.0.2.10 is starting.");
        let state =
            |status: &Status, at| crate::report::nodes::state(status, &status.nodes[at], Reader::OPERATOR);
        assert_eq!(state(&status, 0), "ok");

        status.nodes[1].problems = vec![Problem::Drained { seconds_left: None }];
        assert_eq!(
            verdict(&status),
            "MAINTENANCE: node 1 (10.0.0.2) is drained; the service of 192.0.2.10 is starting."
        );
        status.nodes[1].problems = vec![Problem::Banned];
        assert_eq!(
            verdict(&status),
            "AT RISK: the service of 192.0.2.10 is starting, and node 1 (10.0.0.2) has a problem."
        );

        status.nodes[1].problems.clear();
        let (name, failure) = (String::from("web"), Failure::default());
        let node = status.nodes[1].name();
        status.warnings.push(Warning::CheckDown { check: name.clone(), node, failure: None });
        status.addresses[0].services = vec![ServiceStatus {
            node: 1,
            name,
            is_check: true,
            state: ServiceState::Failed,
            problem: Some(failure),
        }];
        assert_eq!(verdict(&status), "OUTAGE: clients get no service at 192.0.2.10.");
        assert_eq!(
            [state(&status, 0), state(&status, 1)],
            ["check web has not passed yet", "check web is down"]
        );
    }

    #[test]
    fn a_duplicate_address_is_not_called_split_brain() {
        let mut status = pair();
        let (address, node) = (status.addresses[0].address, status.nodes[0].name());
        status.warnings.push(Warning::OtherHolder { address, mac: "02:00:00:00:00:01".into(), node });

        assert_eq!(verdict(&status), "OUTAGE: another device answers for 192.0.2.10 too.");
    }

    #[test]
    fn maintenance_risk_and_outage_are_told_apart() {
        let mut status = pair();
        assert_eq!(verdict(&status), "HEALTHY: 192.0.2.10 is served, and 2 nodes are up.");
        (status.nodes[1].problems, status.addresses[0].eligible) =
            (vec![Problem::Drained { seconds_left: None }], vec![0]);
        assert_eq!(verdict(&status), "MAINTENANCE: node 1 (10.0.0.2) is drained; 192.0.2.10 is served.");
        status.nodes[0].cannot_restart = Some(Private::new("its key is missing"));
        assert_eq!(status.level(), Level::Risk, "maintenance hides no other risk");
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
        let findings = crate::report::findings::lines(&status, &OnDisk::default(), Reader::OPERATOR);
        let first = |words| findings.iter().position(|line| line.text.contains(words)).unwrap();
        assert!(first("another program, such as keepalived") < first("standin undrain 0"), "{findings:?}");
    }
}
