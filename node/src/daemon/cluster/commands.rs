//! Hooks as programs for the launcher, and the launcher's deadlines.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;

use standin_cluster::{Cluster, CommandEnd, Fact, HookConfig, VerdictCall};
use standin_core::time::Duration;

use crate::clock::Clock;
use crate::os::launcher::{Ended, Kind, Launcher, Program};
use crate::os::{instance, throttle};
use crate::report::message::Message;

/// A daemon that has handled an input within this time is not frozen, and runs its hooks by itself.
const FROZEN_AFTER: Duration = Duration::from_secs(1);

/// In the run directory: the down hooks that a failed launcher has not run, as lines of JSON.
const DEFERRED: &str = "deferred-hooks";

/// Precedes the address in the name of the queue, and of the cleanup, of `on-state`.
const STATE_QUEUE: &str = "the state of ";

/// The queue of the hook `verdict`. In the node's queue, a slow delivery would hold up the hooks of addresses.
const VERDICT_QUEUE: &str = "the verdict";

fn variable<'a>(environment: &'a [(String, String)], name: &str) -> Option<&'a str> {
    environment.iter().find(|(other, _)| other == name).map(|(_, value)| value.as_str())
}

/// The queue of a hook with these variables.
pub(super) fn queue_of(environment: &[(String, String)]) -> String {
    if variable(environment, "STANDIN_VERDICT").is_some() {
        return VERDICT_QUEUE.into();
    }

    let subject = variable(environment, "STANDIN_ADDRESS").or(variable(environment, "STANDIN_LOST_NODE"));
    let prefix = variable(environment, "STANDIN_STATE").map_or("", |_| STATE_QUEUE);
    [prefix, subject.unwrap_or("this node")].concat()
}

/// What it means that the launcher has run the cleanup of a queue.
pub(super) fn cleaned_up(queue: &str) -> Option<Fact> {
    match queue.strip_prefix(STATE_QUEUE) {
        Some(address) => address.parse().ok().map(Fact::StateCleanedUp),
        None => queue.parse().ok().map(Fact::AddressCleanedUp),
    }
}

/// The machine orders its hooks. Their queue also puts them behind a killed hook, a cleanup, and an earlier daemon's hooks.
pub(super) fn hook(
    name: &str,
    command: String,
    environment: Vec<(String, String)>,
    timeout: Duration,
) -> Program {
    let mut program =
        Program::shell(command, std::time::Duration::from_micros(timeout.0)).in_queue(queue_of(&environment));
    let is_backup = variable(&environment, "STANDIN_STATE") == Some("BACKUP");
    program.kind = Kind::Hook { replaces_cleanup: name == HookConfig::OWN_DOWN || is_backup };
    program.environment.extend(environment);
    program
}

/// The variables of the hook `verdict`. Like every hook it is the operator's, so the message may quote what a check has printed.
pub(super) fn verdict_variables(call: &VerdictCall) -> Vec<(String, String)> {
    let message = Message::new(&call.status, call.occasion, instance::operator());
    vec![
        ("STANDIN_VERDICT".into(), message.label.into()),
        ("STANDIN_MESSAGE".into(), message.text),
        ("STANDIN_REASON".into(), message.headline),
    ]
}

/// Runs a hook. If the launcher has failed, a down hook is left to the next daemon, so that its service does not run on for good.
pub(super) fn run_hook(
    launcher: &Launcher,
    name: &str,
    hook: Program,
) -> impl Future<Output = Ended> + use<> {
    let owed = matches!(name, "address-down" | HookConfig::OWN_DOWN).then(|| hook.clone());
    let (run, launcher) = (launcher.run(hook), launcher.clone());
    async move {
        let ended = run.await;
        if let Some(hook) = owed
            && matches!(ended.end, CommandEnd::NotStarted(_))
            && launcher.has_failed()
            && let Err(error) = defer(&hook)
        {
            tracing::warn!("cannot leave a down hook to the next start: {error}");
        }
        ended
    }
}

fn defer(hook: &Program) -> io::Result<()> {
    let path = instance::run_directory().join(DEFERRED);
    let mut file = File::options().create(true).append(true).mode(0o600).open(path)?;
    file.write_all((serde_json::to_string(hook)? + "\n").as_bytes())
}

/// Queues the down hooks that the last daemon has left, before any new hook. The launcher checks them like all others.
pub(super) fn run_deferred(launcher: &Launcher) {
    let path = instance::run_directory().join(DEFERRED);
    let Ok(text) = fs::read_to_string(&path) else { return };
    let _ = fs::remove_file(path);
    for mut hook in text.lines().filter_map(|line| serde_json::from_str::<Program>(line).ok()) {
        hook.at_once = Some(HookConfig::default().at_once);
        let run = launcher.run(hook);
        tokio::task::spawn_local(async move {
            if let Some(failure) = run.await.describe_failure() {
                tracing::warn!("a down hook that the last daemon has left {failure}");
            }
        });
    }
}

/// Sets or cancels the hook that runs in an address's queue if the daemon cannot run it.
pub(super) fn set_cleanup(launcher: &Launcher, queue: &str, mut hook: Option<Program>, at_once: Option<u32>) {
    if let Some(hook) = &mut hook {
        hook.at_once = at_once.or(Some(HookConfig::default().at_once));
    }
    launcher.set_cleanup(queue, hook.into_iter().collect());
}

/// To be called after each input, before its jobs run.
pub(super) fn follow_lease(launcher: &Launcher, cluster: &Cluster, clock: Clock) {
    let lease = cluster.lease_end().map(|end| clock.boot_time(end));
    let lost = lease.map_or(0, |end| end.saturating_add(cluster.keeps_addresses_for().0));
    let now = clock.now();
    launcher.set_deadlines(lease, lost.max(clock.boot_time(now + FROZEN_AFTER)));
    throttle::set_lease_left(cluster.lease_end().map_or(0, |end| end.0.saturating_sub(now.0)));
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn run(command: &str, timeout: Duration) -> (CommandEnd, String) {
        let launcher = Launcher::default();
        let ended = launcher.run(hook("start", command.into(), Vec::new(), timeout)).await;
        (ended.end, ended.line)
    }

    /// Hangs, lies about its end, shouts, leaves a child behind, or is no command at all.
    #[tokio::test]
    async fn a_command_that_misbehaves_has_failed_and_leaves_nothing() {
        // On a busy machine 300 ms may be over before a shell has begun.
        let hang = async |command: &str| {
            for limit in [300, 3_000, 30_000] {
                let (end, line) = run(command, Duration::from_millis(limit)).await;
                if !line.is_empty() {
                    return (end, line);
                }
            }
            panic!("{command}: says nothing");
        };
        for (command, end, wanted) in [
            ("echo begun; sleep 600; exit 0", CommandEnd::TimedOut, "begun"),
            ("yes loud", CommandEnd::TimedOut, "l"),
            ("echo \"can't\u{7}\" >&2; exit 7", CommandEnd::Exited(7), "can't\\u{7}"),
            ("/no/such/program", CommandEnd::Exited(127), "/bin/sh"),
            ("kill -9 $$", CommandEnd::Signalled(9), ""),
            ("seq 999; printf 'no\\tdisk\\n\\n '; exit 1", CommandEnd::Exited(1), "no disk"),
            ("printf ' 10 %%\\r 20 %%\\r'; exit 1", CommandEnd::Exited(1), "20 %"),
            ("seq 99999 | tr -d '\\n'", CommandEnd::Exited(0), ""),
        ] {
            let (ended, line) = match end == CommandEnd::TimedOut {
                true => hang(command).await,
                false => run(command, Duration::from_secs(60)).await,
            };
            assert_eq!(ended, end, "{command}");
            assert!(line.starts_with(wanted) && line.len() <= 400, "{command}: {line}");
        }
        let mark = format!("6{}", std::process::id());
        // One in its group, one in another group, and one that has lost its parent besides.
        let command = format!(
            "sleep {mark} & (timeout 600 sleep {mark} &); timeout 600 sleep {mark} & echo begun; wait"
        );
        assert_eq!(hang(&command).await.0, CommandEnd::TimedOut);
        let runs = || {
            let found = std::process::Command::new("pgrep").args(["-f", &format!("^sleep {mark}")]).output();
            !found.unwrap().stdout.is_empty()
        };
        let until = std::time::Instant::now() + std::time::Duration::from_secs(10);
        while runs() {
            assert!(std::time::Instant::now() < until, "its children run on");
            tokio::time::sleep(std::time::Duration::from_millis(50)).await;
        }
    }
}
