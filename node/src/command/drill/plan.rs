//! What a drill can try in a cluster, and the row of each host.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use standin_cluster::{AddressStatus, Config, NodeStatus, RemarkKind, Status, Suggested, Warning, summarise};

use super::client_test::TestProblem;
use super::measurement::Measurement;
use super::memory::Memory;
use crate::command::failure::{Failure, Outcome};
use crate::command::{move_address, nodes, pins};
use crate::config;
use crate::config::words::joined;
use crate::os::instance;
use crate::report::nodes::check_state;
use crate::report::step::Step;
use crate::report::{is_paused, next_steps};

/// The status does not show that the shared `address-up` is running, so the drill waits for its timeout, but no longer than this.
const HOOK_TIME_MAX: Duration = Duration::from_secs(10);

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Plan {
    /// This host's file, if it can be read. The status has no hooks or claims.
    pub(super) config: Option<Config>,
    /// The cluster before the drill.
    pub(super) before: Status,
    pub(super) rounds: Vec<Round>,
}

/// The moves of one address, or of one group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Round {
    /// All that move together.
    pub(super) addresses: Vec<IpAddr>,
    /// Those that the test is run for. The first names the round.
    pub(super) tested: Vec<IpAddr>,
    /// The first holder.
    pub(super) home: u32,
    /// How long its hooks may take to fail; zero if it has none.
    pub(super) hook_time: Duration,
    /// In the order of the moves, so the first holder is the last.
    pub(super) rows: Vec<Row>,
    /// The first holder has failed after the return.
    pub(super) is_stranded: bool,
    /// For each host on which the test has run.
    pub(super) measured: Vec<(u32, Measurement)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Row {
    pub(super) node: u32,
    pub(super) verdict: Verdict,
    pub(super) memory: Option<Memory>,
}

impl Row {
    const fn new(node: u32, verdict: Verdict) -> Self {
        Self { node, verdict, memory: None }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Verdict {
    Planned,
    Passed {
        /// The test's last line.
        output: String,
    },
    Failed(Fault),
    NotTested {
        why: String,
    },
}

/// Why a host has failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Fault {
    pub(super) why: String,
    /// The test's last line.
    pub(super) output: String,
    pub(super) next_step: String,
    /// None if something else than the test has failed.
    pub(super) test: Option<FailedTest>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct FailedTest {
    pub(super) address: IpAddr,
    pub(super) problem: TestProblem,
}

impl Fault {
    pub(super) fn new(why: impl Into<String>, next_step: impl Into<String>) -> Self {
        Self { why: why.into(), output: String::new(), next_step: next_step.into(), test: None }
    }
}

/// For a fault that only the host itself can explain.
pub(super) fn look_there() -> String {
    format!(
        "run {} and {} there, and read its log",
        Suggested::elsewhere("check"),
        Suggested::elsewhere("status")
    )
}

impl Plan {
    pub(super) fn new(before: Status, address: Option<IpAddr>) -> Outcome<Self> {
        let named = address.map(|address| move_address::find(&before, address)).transpose()?;
        pins::require_support(&before)?;
        require_calm(&before).map_err(Failure::refused)?;
        let mut groups: BTreeMap<_, Vec<&AddressStatus>> = BTreeMap::new();
        for one in &before.addresses {
            groups.entry(one.group.as_ref().ok_or(one.address)).or_default().push(one);
        }
        let is_named = |group: &Vec<&AddressStatus>| named.is_none_or(|named| group.contains(&named));
        let mut rounds: Vec<_> =
            groups.into_values().filter(is_named).filter_map(|group| round(&before, &group)).collect();
        rounds.sort_by_key(|round| round.addresses[0]);
        if let Some(named) = named {
            rounds.iter_mut().for_each(|round| round.tested = vec![named.address]);
        }
        let file = before.config_file.as_ref().and_then(|file| config::read(Path::new(file)).ok());
        let config = file.map(|file| file.to_config());
        if let Some(Config { hooks, .. }) = &config {
            let has_hook = |one: &IpAddr| {
                hooks.address_up.is_some()
                    || hooks.own_up.contains_key(one)
                    || hooks.on_state.contains_key(one)
            };
            for round in rounds.iter_mut().filter(|round| round.addresses.iter().any(has_hook)) {
                round.hook_time = HOOK_TIME_MAX.min(Duration::from_micros(hooks.timeout.as_micros()));
            }
        }
        Ok(Self { config, before, rounds })
    }

    pub(super) fn has_moves(&self) -> bool {
        self.rounds.iter().any(Round::has_moves)
    }

    /// Whether the test is to run for an address.
    pub(super) fn tests(&self, address: IpAddr) -> bool {
        self.rounds.iter().any(|round| round.tested.contains(&address))
    }

    /// Whether it is to run for no other.
    pub(super) fn tests_only(&self, address: IpAddr) -> bool {
        self.rounds.iter().all(|round| round.tested == [address.to_canonical()])
    }

    /// A warning if several addresses share a test that may ask only one of them.
    pub(super) fn doubt_about(&self, test: &str) -> Option<String> {
        let tested: usize =
            self.rounds.iter().filter(|round| round.has_moves()).map(|round| round.tested.len()).sum();
        (tested > 1 && !test.contains("STANDIN_ADDRESS")).then(|| {
            format!(
                "{tested} addresses share a test that does not name $STANDIN_ADDRESS. Unless a script of it does, an address \
                 may pass that no client has asked."
            )
        })
    }

    /// The addresses that were pinned before the drill.
    pub(super) fn earlier_pins(&self) -> impl Iterator<Item = IpAddr> {
        self.before.addresses.iter().filter(|one| one.moved_by_hand).map(|one| one.address)
    }

    /// Whether the preview of another plan is also true of this one.
    pub(super) fn is_like(&self, other: &Self) -> bool {
        let moves = |plan: &Self| {
            Vec::from_iter(plan.rounds.iter().map(|it| (it.addresses.clone(), Vec::from_iter(it.targets()))))
        };
        moves(self) == moves(other) && self.cleanup_command() == other.cleanup_command()
    }

    /// The command that removes the drill's pins, and keeps earlier ones.
    pub(super) fn cleanup_command(&self) -> String {
        format!("standin {}", self.cleanup_arguments())
    }

    /// The same without the program.
    pub(super) fn cleanup_arguments(&self) -> String {
        match joined(self.earlier_pins(), ",") {
            earlier if earlier.is_empty() => "unpin".into(),
            earlier => format!("unpin --except {earlier}"),
        }
    }
}

impl Round {
    /// The nodes that it has yet to move to.
    pub(super) fn targets(&self) -> impl Iterator<Item = u32> {
        self.rows.iter().filter(|row| row.verdict == Verdict::Planned).map(|row| row.node)
    }

    pub(super) fn has_moves(&self) -> bool {
        self.targets().next().is_some()
    }

    pub(super) fn measurement(&self, node: u32) -> Option<Measurement> {
        self.measured.iter().rfind(|(host, _)| *host == node).map(|(_, measurement)| *measurement)
    }

    pub(super) fn record(&mut self, node: u32, verdict: Verdict, memory: Option<Memory>) {
        if let Some(row) = self.rows.iter_mut().find(|row| row.node == node) {
            row.verdict = verdict;
            row.memory = memory;
        }
    }

    /// Records the failure of a host that was tried.
    pub(super) fn record_failure(&mut self, node: u32, fault: Fault) {
        let memory = Memory::of_failure(self, node, &fault);
        self.record(node, Verdict::Failed(fault), Some(memory));
    }
}

/// Fails with the reason if a cluster is in no state for a drill.
pub(super) fn require_calm(status: &Status) -> Result<(), String> {
    let problem = if status.addresses.is_empty() {
        return Err("no address is configured".into());
    } else if let Some(node) = status.nodes.iter().find(|node| !node.answers()) {
        format!("node {} is down", node.name())
    } else if status.majority != Some(true) {
        "this node has no quorum".into()
    } else if let Some(addresses) = summarise(status.unavailable()) {
        format!("clients get no service at {addresses}")
    } else if is_paused(status) {
        return Err(format!("moves are paused; {} ends that", instance::command("resume")));
    } else {
        return Ok(());
    };
    Err(format!("{problem}; see {}", instance::command("status")))
}

fn round(status: &Status, group: &[&AddressStatus]) -> Option<Round> {
    let (addresses, home) = (Vec::from_iter(group.iter().map(|one| one.address)), group.first()?.node?);
    let may_serve = |node: &&NodeStatus| {
        node.number != home && !node.witness && group.iter().all(|one| one.permits(node.number))
    };
    let others: Vec<_> = status.nodes.iter().filter(may_serve).collect();
    let not_tested = |why: &str| Verdict::NotTested { why: why.into() };
    let alone = |verdict| vec![Row::new(home, verdict)];
    let rows = if group.iter().any(|one| one.follows_role) {
        alone(not_tested("the address follows a role, so switch that over instead"))
    } else if others.is_empty() {
        alone(not_tested("the address has no second host"))
    } else if group.iter().any(|one| one.node != Some(home)) {
        alone(not_tested("its group is on several hosts"))
    } else {
        let mut rows: Vec<_> =
            others.iter().map(|node| Row::new(node.number, outlook(status, group, node))).collect();
        let mut own = outlook(status, group, status.node(home)?);
        let is_planned = |row: &&mut Row| row.verdict == Verdict::Planned;
        if own != Verdict::Planned {
            let stranded = rows.iter_mut().filter(is_planned);
            stranded
                .for_each(|row| row.verdict = not_tested("the address could not be moved back afterwards"));
        } else if rows.iter_mut().find(is_planned).is_none() {
            own = not_tested("no other host can take the address now");
        }
        rows.push(Row::new(home, own));
        rows
    };
    Some(Round {
        tested: addresses.clone(),
        addresses,
        home,
        hook_time: Duration::ZERO,
        rows,
        is_stranded: false,
        measured: Vec::new(),
    })
}

/// Whether a group can be moved to a node.
fn outlook(status: &Status, group: &[&AddressStatus], node: &NodeStatus) -> Verdict {
    let reader = instance::operator();
    if node.is_in_maintenance() {
        return Verdict::NotTested { why: format!("it is {}", nodes::state(status, node, reader)) };
    }
    let Some(one) = group.iter().find(|one| !one.eligible.contains(&node.number)) else {
        return Verdict::Planned;
    };
    let is_required = |name: &String| group.iter().any(|one| one.checks.contains(name));
    let failing = node.checks.iter().find(|check| check.up == Some(false) && is_required(&check.name));
    Verdict::Failed(if !node.problems.is_empty() {
        let steps = next_steps::for_node(status, node);
        Fault::new(
            nodes::state(status, node, reader),
            steps.first().map_or_else(look_there, |step| step.describe(reader)),
        )
    } else if let Some(check) = failing {
        Fault::new(
            format!("check {} is {}", check.name, check_state(check, reader)),
            Step::RepairCheck.describe(reader),
        )
    } else if let Some(warning) = status.warnings.iter().find(|warning| keeps_off(warning, node, one.address))
    {
        let step = next_steps::for_warning(status, warning);
        Fault::new(warning.describe(reader), step.map_or_else(look_there, |step| step.describe(reader)))
    } else if has_failed_start(group, node) {
        // It may have been repaired since, and only a new start can tell.
        return Verdict::Planned;
    } else if status.has_failed_drill(node.number, one.address) && is_last_resort(group, node) {
        // Only a new drill can clear that.
        return Verdict::Planned;
    } else if let Some(down) = node.interfaces.iter().find(|interface| !interface.up) {
        Fault::new(format!("no link on {}", down.name), "check that interface, its cable and its switch port")
    } else {
        Fault::new(format!("it is not eligible for {}", one.address), look_there())
    })
}

/// Whether a warning explains why a node is not eligible for an address.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "other warnings leave a node eligible, or come with a problem of it"
)]
fn keeps_off(warning: &Warning, host: &NodeStatus, address: IpAddr) -> bool {
    match warning {
        Warning::InterfaceUnreachable { node, .. } | Warning::EndpointDown { node, .. } => {
            node.number == host.number
        }
        Warning::AnnouncementsDropped { node, addresses }
        | Warning::RoutesFailed { node, addresses, .. }
        | Warning::ClaimFailing { node, addresses, .. }
        | Warning::NoInterface { node, addresses } => {
            node.number == host.number && addresses.contains(&address)
        }
        _ => false,
    }
}

/// Whether a node can serve a whole group, at least if no other can.
fn is_last_resort(group: &[&AddressStatus], node: &NodeStatus) -> bool {
    group
        .iter()
        .all(|entry| entry.eligible.contains(&node.number) || entry.last_resort.contains(&node.number))
}

fn has_failed_start(group: &[&AddressStatus], node: &NodeStatus) -> bool {
    group.iter().flat_map(|one| &one.services).any(|service| {
        let is_marked =
            node.remarks.iter().any(|it| it.kind == RemarkKind::FailedStart && it.name == service.name);
        is_marked || service.node == node.number && service.problem.is_some()
    })
}

#[cfg(test)]
pub(super) mod tests {
    use serde_json::json;
    use standin_cluster::{DrillStage, Ending, FailedDrillStatus, Problem};

    use super::*;

    /// Three healthy nodes, of which node 1 serves.
    pub(in super::super) fn cluster() -> Status {
        let mut status = Status::default();
        (status.majority, status.config_file) = (Some(true), Some("standin.toml".into()));
        status.nodes.extend((0..3).map(|at| NodeStatus::new(at.into(), [10, 0, 0, at + 1].into())));
        status.nodes.iter_mut().for_each(|node| node.up = true);
        status.addresses.push(AddressStatus::new([192, 0, 2, 10].into()));
        (status.addresses[0].node, status.addresses[0].eligible) = (Some(1), vec![0, 1, 2]);
        status
    }

    /// Gives a node of the [`cluster`] a remembered failure.
    pub(in super::super) fn fail_drill(status: &mut Status, node: u32) {
        let entry = &mut status.addresses[0];
        entry.eligible.retain(|other| *other != node);
        entry.last_resort.push(node);
        status.nodes[node as usize].failed_drills.push(FailedDrillStatus {
            address: entry.address,
            unix_micros: 0,
            seconds_ago: 1,
            stage: DrillStage::Test,
            problem: Ending::Exited(7).into(),
        });
    }

    /// The rows after a change to the [`cluster`], or the refusal.
    fn planned(change: impl FnOnce(&mut Status)) -> String {
        let mut status = cluster();
        change(&mut status);
        let describe = |row: &Row| format!("{} {}", row.node, row.verdict.name());
        Plan::new(status, None)
            .map_or_else(|it| it.what, |plan| joined(plan.rounds[0].rows.iter().map(describe), ", "))
    }

    #[test]
    fn a_broken_host_fails_and_a_drained_one_is_not_tested() {
        assert_eq!(planned(|_| ()), "0 planned, 2 planned, 1 planned");
        let with = |node: usize, problem: Problem| {
            planned(|it| {
                it.nodes[node].problems.push(problem);
                it.addresses[0].eligible.remove(node);
            })
        };
        assert_eq!(with(2, Problem::Unhealthy { reason: None }), "0 planned, 2 failed, 1 planned");
        assert_eq!(with(2, Problem::Drained { seconds_left: None }), "0 planned, 2 not-tested, 1 planned");
        assert_eq!(with(1, Problem::Unhealthy { reason: None }), "0 not-tested, 2 not-tested, 1 failed");
    }

    #[test]
    fn a_host_whose_last_start_failed_is_tried() {
        let rows = planned(|it| {
            it.addresses[0].eligible = vec![1];
            let service = json!([{ "node": 1, "name": "web", "is_check": false, "state": "up" }]);
            it.addresses[0].services = serde_json::from_value(service).unwrap();
            for (node, name) in [(0, "other"), (2, "web")] {
                let remark =
                    json!([{ "name": name, "is_check": false, "kind": "failed-start", "detail": "" }]);
                it.nodes[node].remarks = serde_json::from_value(remark).unwrap();
            }
        });
        assert_eq!(rows, "0 failed, 2 planned, 1 planned");
    }

    #[test]
    fn hosts_that_have_failed_a_drill_are_tried_again() {
        let rows = planned(|status| {
            for node in 0..3 {
                fail_drill(status, node);
            }
        });

        assert_eq!(rows, "0 planned, 2 planned, 1 planned");
    }

    #[test]
    fn a_failed_drill_hides_no_other_problem() {
        let rows = planned(|status| {
            fail_drill(status, 2);
            status.addresses[0].last_resort.clear();
        });

        assert_eq!(rows, "0 planned, 2 failed, 1 planned");
    }

    #[test]
    fn an_address_with_a_role_or_one_host_is_not_tested() {
        assert_eq!(planned(|it| it.addresses[0].follows_role = true), "1 not-tested");
        assert_eq!(planned(|it| it.addresses[0].nodes = Some(vec![1])), "1 not-tested");
        assert_eq!(planned(|it| it.addresses[0].eligible = vec![1]), "0 failed, 2 failed, 1 not-tested");
    }

    #[test]
    fn a_cluster_in_trouble_or_with_an_earlier_host_is_refused() {
        assert!(planned(|it| it.nodes[2].up = false).starts_with("node 2 (10.0.0.3) is down"));
        assert!(
            planned(|it| it.addresses[0].node = None).starts_with("clients get no service at 192.0.2.10")
        );
        let pause = Warning::Paused { by: None, seconds_since: 1, seconds_left: None };
        assert!(planned(|it| it.warnings.push(pause)).starts_with("moves are paused"));
        assert_eq!(
            planned(|it| it.nodes[2].witness = true),
            "0 planned, 1 planned",
            "a witness gets no address"
        );
    }
}
