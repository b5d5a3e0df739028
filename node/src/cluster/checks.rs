//! Checks, each in a rhythm of its own. A monitor event only asks how they went, so that no slow command
//! holds up an address.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use standin_core::ctdb::SERVES_LAST;
use tokio::sync::Notify;
use tokio::task::AbortHandle;
use tokio::time::{MissedTickBehavior, interval};

use super::processes::NamedProcess;
use super::{Check, IfDown, Test};
use crate::runtime::jobs::files::write_json;
use crate::runtime::jobs::scripts::{Outcome, run_command};
use crate::runtime::mutex::lock;

pub use crate::compat::cluster_file::*;

/// The file below [`RUN`](super::RUN) that says how the checks went.
pub const STATES: &str = "checks.json";

/// What a node says of a check that is down and leaves it what no other node can serve.
pub const SERVES_WHAT_IS_LEFT: &str = "so this node serves only what no other can";

/// Letters that are told of what a failed command printed last.
const TOLD_MAX: usize = 400;

/// How a check went on this node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckState {
    /// Its name.
    pub name: String,
    /// Whether it lets this node have addresses; unknown before its first end, which decides alone.
    pub up: Option<bool>,
    /// While it is down this node has those that no other can serve.
    #[serde(default)]
    pub serves_last: bool,
    /// How often it has failed in a row, counted up to `down-after`.
    pub failures: u32,
    /// How often it has succeeded in a row, counted up to `up-after`.
    pub successes: u32,
    /// Why it failed last, and the last line that it printed; empty after a success.
    pub failure: String,
}

impl CheckState {
    fn new(name: &str) -> Self {
        Self { name: name.into(), ..Self::default() }
    }

    /// Counts an end, with the reason if it is a failure.
    fn ended(&mut self, check: &Check, failure: Option<String>) {
        if let Some(failure) = failure {
            self.failures = self.failures.saturating_add(1).min(check.down_after);
            self.successes = 0;
            self.failure = failure;
            if self.up.is_none() || self.failures == check.down_after {
                self.up = Some(false);
            }
        } else {
            self.successes = self.successes.saturating_add(1).min(check.up_after);
            self.failures = 0;
            self.failure.clear();
            if self.up.is_none() || self.successes == check.up_after {
                self.up = Some(true);
            }
        }
    }
}

/// The checks that run.
#[derive(Debug)]
pub(super) struct Checks {
    states: Arc<States>,
    tasks: Mutex<Vec<(Check, AbortHandle)>>,
}

#[derive(Debug)]
struct States {
    file: PathBuf,
    all: Mutex<Vec<CheckState>>,
    /// A check has ended.
    news: Notify,
    /// The verdict has changed.
    changed: Arc<Notify>,
}

impl Checks {
    /// `changed` hears whenever the verdict is another one.
    pub(super) fn new(run: &Path, changed: Arc<Notify>) -> Self {
        let states = States { file: run.join(STATES), all: Mutex::default(), news: Notify::new(), changed };
        Self { states: Arc::new(states), tasks: Mutex::default() }
    }

    /// Has these checks run from now on. A check that runs already goes on as it is.
    pub(super) fn follow(&self, checks: &[Check]) {
        let mut tasks = lock(&self.tasks);
        let (stay, go): (Vec<_>, _) = tasks.drain(..).partition(|(check, _)| checks.contains(check));
        go.iter().for_each(|(_, task)| task.abort());
        *tasks = stay;
        let mut states = lock(&self.states.all);
        let known = |check: &Check| states.iter().find(|state| state.name == check.name).cloned();
        let now = checks.iter().map(|check| CheckState {
            serves_last: check.if_down == IfDown::ServeLast,
            ..known(check).unwrap_or_else(|| CheckState::new(&check.name))
        });
        *states = now.collect();
        self.states.changed.notify_one();
        write_json(&self.states.file, &*states);
        for check in checks {
            if !tasks.iter().any(|(running, _)| running == check) {
                let task = tokio::spawn(repeat(check.clone(), Arc::clone(&self.states))).abort_handle();
                tasks.push((check.clone(), task));
            }
        }
    }

    /// The checks that have ended once, and whether each is up.
    pub(super) fn up(&self) -> Vec<(String, bool)> {
        lock(&self.states.all).iter().filter_map(|state| Some((state.name.clone(), state.up?))).collect()
    }

    /// What a monitor event says: which checks keep this node from having addresses. It waits for those that
    /// have never ended.
    pub(super) async fn verdict(&self) -> (Outcome, Vec<u8>) {
        loop {
            let news = self.states.news.notified();
            if let Some((status, told)) = told(&lock(&self.states.all)) {
                return (Outcome::Exited(status), told.into_bytes());
            }
            news.await;
        }
    }
}

/// The exit status of `monitor` and a line for each check that is down; none while one has not ended. Those come first
/// that decide.
fn told(states: &[CheckState]) -> Option<(u8, String)> {
    let (mut nothing, mut last) = (String::new(), String::new());
    for CheckState { name, up, serves_last, failure, successes, .. } in states {
        if (*up)? {
            continue;
        }
        let (told, means) = match serves_last {
            true => (&mut last, format!(", {SERVES_WHAT_IS_LEFT}")),
            false => (&mut nothing, String::new()),
        };
        told.push_str(&match successes {
            0 => format!("check {name} is down{means}: {failure}\n"),
            _ => format!("check {name} is down{means}: it succeeds again, {successes} in a row so far\n"),
        });
    }
    let status = match (nothing.is_empty(), last.is_empty()) {
        (false, _) => 1,
        (true, false) => SERVES_LAST,
        (true, true) => 0,
    };
    Some((status, nothing + &last))
}

impl Drop for Checks {
    fn drop(&mut self) {
        lock(&self.tasks).iter().for_each(|(_, task)| task.abort());
    }
}

async fn repeat(check: Check, states: Arc<States>) {
    let std = |time: standin_core::time::Duration| Duration::from_micros(time.as_micros());
    let mut starts = interval(std(check.every));
    starts.set_missed_tick_behavior(MissedTickBehavior::Delay);
    // For a command it finds no process, and so no end.
    let mut process = NamedProcess::default();
    loop {
        tokio::select! {
            _ = starts.tick() => {}
            // A process that is back by the next look has failed once.
            () = process.ended() => starts.reset(),
        }
        let failed = match &check.test {
            Test::Command(command) => {
                let name = [("STANDIN_CHECK", check.name.clone())];
                let (outcome, output) = run_command(command, &name, std(check.timeout)).await;
                failure(outcome, &output)
            }
            Test::Process(name) => (!process.runs(name).await).then(|| "no such process runs".to_owned()),
        };
        let mut all = lock(&states.all);
        let Some(state) = all.iter_mut().find(|state| state.name == check.name) else { return };
        let before = state.clone();
        state.ended(&check, failed);
        let changed = before.up != state.up;
        if changed && state.up == Some(false) {
            tracing::warn!(check = check.name, "check {} is down: {}", check.name, state.failure);
        } else if changed {
            tracing::info!(check = check.name, "check {} is up", check.name);
        }
        if before != *state {
            write_json(&states.file, &*all);
        }
        drop(all);
        states.news.notify_waiters();
        if changed {
            states.changed.notify_one();
        }
    }
}

/// Why a command counts as failed, and the last line that it printed.
pub(super) fn failure(outcome: Outcome, output: &[u8]) -> Option<String> {
    let why = match outcome {
        Outcome::Exited(0) => return None,
        Outcome::Exited(status) => format!("exited with status {status}"),
        Outcome::Signalled(signal) => format!("ended by signal {signal}"),
        Outcome::TimedOut => "not done when its time was over".into(),
        Outcome::Disabled => "cannot be run".into(),
        Outcome::NotStarted(errno) => format!("cannot be run: {}", io::Error::from_raw_os_error(errno)),
    };
    let escape = |letter: char| match letter {
        '\'' | '"' | '\\' => letter.to_string(),
        _ => letter.escape_debug().to_string(),
    };
    let output = String::from_utf8_lossy(output);
    // Progress is shown in lines that end without a new one.
    let line = output.split(['\n', '\r']).rfind(|line| !line.trim().is_empty()).unwrap_or_default();
    let words: Vec<&str> = line.split_whitespace().collect();
    let line: String = words.join(" ").chars().take(TOLD_MAX).map(escape).collect();
    Some(if line.is_empty() { why } else { format!("{why}: {line}") })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(command: &str) -> Check {
        let time = standin_core::time::Duration::from_millis;
        Check {
            name: "web".into(),
            test: Test::Command(command.into()),
            if_down: IfDown::ServeNothing,
            every: time(100),
            timeout: time(200),
            down_after: 3,
            up_after: 2,
        }
    }

    #[test]
    fn a_check_is_down_and_up_after_as_many_in_a_row() {
        let check = check("true");
        for (ends, up) in [
            ("+", Some(true)),
            ("-", Some(false)),
            ("+--", Some(true)),
            ("+---", Some(false)),
            ("+--+--", Some(true)),
            ("+---+", Some(false)),
            ("+---+-++", Some(true)),
            ("-++", Some(true)),
        ] {
            let mut state = CheckState::new("web");
            for end in ends.chars() {
                state.ended(&check, (end == '-').then(|| "failed".into()));
            }
            assert_eq!(state.up, up, "{ends}");
        }
    }

    /// Hangs, lies about its end, shouts, leaves a child behind, or is no command at all.
    #[tokio::test]
    async fn a_command_that_misbehaves_has_failed_and_leaves_nothing() {
        // On a busy machine 300 ms may be over before a shell has begun.
        let hang = async |command: &str| {
            for limit in [300, 3_000, 30_000] {
                let (outcome, output) = run_command(command, &[], Duration::from_millis(limit)).await;
                if !output.is_empty() {
                    return (outcome, output);
                }
            }
            panic!("{command}: says nothing");
        };
        for (command, wanted) in [
            ("echo begun; sleep 600; exit 0", "not done when its time was over: begun"),
            ("yes loud", "not done when its time was over: "),
            ("echo \"can't\u{7}\" >&2; exit 7", "exited with status 7: can't\\u{7}"),
            ("/no/such/program", "exited with status 127: "),
            ("kill -9 $$", "ended by signal 9"),
            ("seq 999; printf 'no\\tdisk\\n\\n '; exit 1", "exited with status 1: no disk"),
            ("printf ' 10 %%\\r 20 %%\\r'; exit 1", "exited with status 1: 20 %"),
        ] {
            let (outcome, output) = match wanted.starts_with("not done") {
                true => hang(command).await,
                false => run_command(command, &[], Duration::from_secs(60)).await,
            };
            assert!(output.len() < 70_000, "{command}: {}", output.len());
            let told = failure(outcome, &output).unwrap();
            assert!(told.starts_with(wanted), "{command}: {told}");
            assert!(told.len() < 1_000, "{told}");
        }
        let (outcome, output) = run_command("sleep 10; exit 0", &[], Duration::from_millis(300)).await;
        assert_eq!(failure(outcome, &output).unwrap(), "not done when its time was over");
        let mark = format!("6{}", std::process::id());
        // One in its group, one in a session of its own, and one that has lost its parent besides.
        let command =
            format!("sleep {mark} & (setsid sleep {mark} &); setsid sleep {mark} & echo begun; wait");
        let (outcome, _) = hang(&command).await;
        assert_eq!(outcome, Outcome::TimedOut);
        let runs = || {
            let found = std::process::Command::new("pgrep").args(["-f", &format!("^sleep {mark}")]).output();
            !found.unwrap().stdout.is_empty()
        };
        let until = std::time::Instant::now() + Duration::from_secs(10);
        while runs() {
            assert!(std::time::Instant::now() < until, "its children run on");
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }
}
