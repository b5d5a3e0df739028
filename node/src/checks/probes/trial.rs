//! Runs all checks once outside the daemon, for `standin check` and `standin plan`.

use std::net::IpAddr;
use std::rc::Rc;
use std::time::Duration;

use standin_cluster::{CheckConfig, CommandEnd, Private};
use tokio::runtime::{Builder, LocalOptions};
use tokio::sync::mpsc::unbounded_channel;
use tokio::time::timeout;

use super::super::programs;
use super::{Probes, network};
use crate::config::ClusterFile;
use crate::config::file::check_commands::of_probe;
use crate::os::instance;

/// What one run of a check has shown.
#[derive(Debug)]
pub(crate) struct Trial {
    pub(crate) end: TrialEnd,
    /// Its server's name resolves to a floating address.
    pub(crate) target_warning: Option<String>,
}

/// The result of a run, after `invert`.
#[derive(Debug)]
pub(crate) enum TrialEnd {
    Passed,
    Failed(String),
    /// A command that was not to be run, and has no visible defect.
    Skipped,
    /// It cannot run, so the daemon would count it as down.
    Unrunnable(String),
    /// Something is wrong, and the daemon's result cannot be predicted.
    Unknown(String),
}

impl ClusterFile {
    /// Runs this file's `checks` at the same time, and returns their results in order. Commands need `may_run`. Blocks.
    pub(crate) fn try_checks(
        &self,
        checks: &[CheckConfig],
        may_run: impl Fn(&CheckConfig) -> bool,
    ) -> Vec<Trial> {
        let unknown = |why: String| Trial { end: TrialEnd::Unknown(why), target_warning: None };
        let runtime = match Builder::new_current_thread().enable_all().build_local(LocalOptions::default()) {
            Ok(runtime) => runtime,
            Err(error) => return checks.iter().map(|_| unknown(error.to_string())).collect(),
        };
        let mut probes = Probes::new(unbounded_channel().0);
        // As under systemd.
        probes.commands.directory = Some("/");
        let probes = Rc::new(probes);
        // No task runs before `block_on`, so inspecting a command counts against no timeout.
        let start = |check: &CheckConfig| {
            let known = inspect(check, may_run(check));
            let probes = Rc::clone(&probes);
            let check = check.clone();
            runtime.spawn_local(async move {
                match known {
                    Some(end) => (end, Vec::new()),
                    None => run(&probes, check).await,
                }
            })
        };
        let tasks: Vec<_> = checks.iter().map(start).collect();
        let trials = tasks
            .into_iter()
            .zip(checks.iter().filter_map(|one| self.checks.iter().find(|check| check.name == one.name)))
            .map(|(task, check)| match runtime.block_on(task) {
                Ok((end, targets)) => {
                    Trial { end, target_warning: self.floating_target_warning(check, &targets) }
                }
                Err(error) => unknown(error.to_string()),
            })
            .collect();
        // A thread may hang with a file system or a resolver.
        runtime.shutdown_background();
        trials
    }
}

/// The result of a command that is not run.
fn inspect(check: &CheckConfig, run_commands: bool) -> Option<TrialEnd> {
    let command = of_probe(&check.probe)?;
    let may_go_on = command.shell && command.words.concat().trim().contains(['|', ';', '\n']);
    match programs::defect(&command) {
        None => (!run_commands).then_some(TrialEnd::Skipped),
        Some(_) if may_go_on && run_commands => None,
        Some(why) if may_go_on || check.invert => Some(TrialEnd::Unknown(why)),
        Some(why) => Some(TrialEnd::Unrunnable(why)),
    }
}

/// Also returns the addresses that the name of the check's server resolves to.
async fn run(probes: &Probes, check: CheckConfig) -> (TrialEnd, Vec<IpAddr>) {
    let limit = Duration::from_micros(check.timeout.0);
    let ((end, output), targets) = tokio::join!(
        probes.run(check.name, check.probe.clone(), limit),
        timeout(limit, network::resolved(&check.probe))
    );

    let reader = instance::operator();
    let output = Private::new(output);
    let inability = end.inability(&output).unwrap_or_default().show(reader);
    let end = match (end, check.invert) {
        (CommandEnd::NotStarted(_), _) if nix::unistd::geteuid().is_root() => TrialEnd::Unrunnable(inability),
        (CommandEnd::NotStarted(_), _) => {
            TrialEnd::Unknown(format!("{inability} (run this command as root)"))
        }
        // The daemon inverts these statuses like any other.
        (_, true) if !inability.is_empty() => TrialEnd::Unknown(inability),
        (_, false) if !inability.is_empty() => TrialEnd::Unrunnable(inability),
        (CommandEnd::Exited(0), true) => TrialEnd::Failed("it succeeds, and has `invert`".into()),
        (CommandEnd::Exited(0), false) | (_, true) => TrialEnd::Passed,
        (end, false) => TrialEnd::Failed(end.failure(&output).unwrap_or_default().show(reader)),
    };
    (end, targets.unwrap_or_default())
}
