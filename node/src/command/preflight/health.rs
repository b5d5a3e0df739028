//! One run of each health check on this host, and what its result means.
//!
//! Without `--run-checks`, only a command's syntax, its first program and that program's interpreter are verified. A
//! failure is a warning, unless addresses name the check and it has `alarm = "never"` or `role = true`, or it has
//! `alarm = "all-down"` and the local daemon knows that it passes on other nodes.

use std::collections::BTreeSet;
use std::fmt;

use serde::Serialize;
use standin_cluster::{Alarm, CheckConfig, CheckStatus, Config, Status, summarise};

use crate::checks::{Trial, TrialEnd};
use crate::command::rehearsal::may_need_units;
use crate::command::services;
use crate::config::ClusterFile;

/// What is known about one check. Prints as a line.
#[derive(Debug, Serialize)]
pub(crate) struct CheckResult {
    pub(crate) name: String,
    /// None if that is unknown.
    pub(crate) up: Option<bool>,
    /// The same, also for a check that counts only on the holder.
    #[serde(skip)]
    pub(crate) passed: Option<bool>,
    /// Why it has failed, if it has.
    #[serde(skip)]
    pub(crate) failure: Option<String>,
    /// Continues a sentence about the check.
    result: String,
    #[serde(skip)]
    pub(crate) is_warning: bool,
    #[serde(skip)]
    target_warning: Option<String>,
}

impl CheckResult {
    pub(crate) fn warnings(&self) -> impl Iterator<Item = String> {
        self.is_warning.then(|| self.to_string()).into_iter().chain(self.target_warning.clone())
    }
}

impl fmt::Display for CheckResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "check {}: {}", self.name, self.result)
    }
}

/// Runs the built-in checks, and the commands that `may_run`.
pub(crate) fn run(
    file: &ClusterFile,
    running: Option<&Status>,
    may_run: impl Fn(&CheckConfig) -> bool,
) -> Vec<CheckResult> {
    let config = file.to_config();
    let judge = |(check, Trial { end, target_warning }): (&CheckConfig, Trial)| {
        let is_for_holder = !config.checks.contains(check);
        let failure = if let TrialEnd::Failed(why) | TrialEnd::Unrunnable(why) = &end {
            Some(why.clone())
        } else {
            None
        };
        let may_be_role = matches!(end, TrialEnd::Failed(_))
            && !is_for_holder
            && check.is_undeclared()
            && is_for_addresses(&config, &check.name);
        let (up, is_warning, result) = match end {
            TrialEnd::Failed(why) if is_for_holder => {
                (None, false, format!("down here, and counts only on the holder: {why}"))
            }
            TrialEnd::Unrunnable(why) if is_for_holder => (None, true, format!("not run: {why}")),
            TrialEnd::Passed => (Some(true), false, "passes here".to_owned()),
            TrialEnd::Skipped => (
                None,
                false,
                "not run, because a command may have side effects (use `--run-checks`)".to_owned(),
            ),
            TrialEnd::Failed(why) if may_be_down(&config, check, running) => {
                (Some(false), false, format!("down here, which raises no alarm: {why}"))
            }
            TrialEnd::Failed(why) => (
                Some(false),
                true,
                format!(
                    "fails here: {why}; start the service, or correct the check{}",
                    effect(&config, check)
                ),
            ),
            TrialEnd::Unrunnable(why) => {
                (Some(false), true, format!("not run: {why}{}", effect(&config, check)))
            }
            TrialEnd::Unknown(why) => (None, true, format!("not run: {why}")),
        };
        let advice = holder_advice(&config, check, running, up == Some(true))
            .or(may_be_role.then_some(". If it should pass on one node only, give it `role = true`"));
        let result = result + advice.unwrap_or_default();
        let passed = if failure.is_some() { Some(false) } else { up };
        CheckResult { name: check.name.clone(), up, passed, failure, result, is_warning, target_warning }
    };
    let all: Vec<_> =
        config.checks.iter().chain(config.holder_checks.iter().map(|one| &one.check)).cloned().collect();
    all.iter().zip(file.try_checks(&all, may_run)).map(judge).collect()
}

/// The results on a host that runs no checks.
pub(crate) fn skip(file: &ClusterFile) -> Vec<CheckResult> {
    let result = "not run, because this host would serve no address";
    let skipped = |name| CheckResult {
        name,
        up: None,
        passed: None,
        failure: None,
        result: result.into(),
        is_warning: false,
        target_warning: None,
    };
    file.checks.iter().map(|check| skipped(check.name.clone())).collect()
}

/// Gives a node's check a new result.
pub(crate) fn set_result(status: &mut Status, node: u32, name: &str, up: Option<bool>) {
    let Some(node) = status.nodes.iter_mut().find(|one| one.number == node) else { return };
    if up.is_none() {
        return;
    }
    // The old result stays, like that of a removed check: it explains why the node is unhealthy now.
    node.checks.iter_mut().filter(|old| old.name == name).for_each(|old| old.name.clear());
    node.checks.push(CheckStatus { name: name.into(), up, ..CheckStatus::default() });
}

fn is_for_addresses(config: &Config, name: &String) -> bool {
    config.addresses.iter().any(|one| one.checks.contains(name) || one.weights.contains_key(name))
}

/// Whether `role` or `alarm` lets the check be down on this host now.
fn may_be_down(config: &Config, check: &CheckConfig, running: Option<&Status>) -> bool {
    let is_up = |one: &CheckStatus| one.name == check.name && one.up == Some(true);
    let passes_elsewhere = |status: &Status| {
        let up: Vec<_> = status.nodes.iter().filter(|node| node.checks.iter().any(is_up)).collect();
        !up.is_empty()
            && up.iter().all(|node| node.number != status.this_node)
            && status
                .addresses
                .iter()
                .flat_map(|one| &one.failing_checks)
                .all(|failing| failing.check != check.name)
    };
    is_for_addresses(config, &check.name)
        && (check.alarm == Alarm::Never
            || check.role
            || check.alarm_is_explicit
                && check.alarm == Alarm::AllDown
                && running.is_some_and(passes_elsewhere))
}

/// A further sentence about an ordinary check that may test units, which start only after it has passed.
fn holder_advice(
    config: &Config,
    check: &CheckConfig,
    running: Option<&Status>,
    passes: bool,
) -> Option<&'static str> {
    let mut units = config.addresses.iter().flat_map(|one| &one.units).collect::<BTreeSet<_>>().into_iter();
    let mut passes_without_units = || passes && units.all(|unit| services::unit_state(unit) == "inactive");
    if config.checks.contains(check)
        && !check.alarm_is_explicit
        && !check.role
        && may_need_units(config, check)
        && running.is_none_or(|status| !status.standby_checks.contains(&check.name))
        && !passes_without_units()
    {
        Some(
            ". If it tests a service in `units`, give it `only-on-holder = true`, or no standby can take over",
        )
    } else {
        None
    }
}

/// A further sentence about the addresses that depend on a check, if any do.
fn effect(config: &Config, check: &CheckConfig) -> String {
    let is_for_node = !is_for_addresses(config, &check.name);
    let lost = config
        .addresses
        .iter()
        .filter(|one| !check.serve_last && (is_for_node || one.checks.contains(&check.name)));
    summarise(lost.map(|one| one.address))
        .map(|lost| format!(". If it fails on every node, {lost} will not be served"))
        .unwrap_or_default()
}
