//! Scripts: run with a deadline, in a process group of their own.
//!
//! One event runs at a time, the machine's or an operator's: the one that has the turn. The machine
//! takes it by naming the scripts and has it until the last of them ended, one failed, or the
//! script under way was given up.

mod event_history;
mod output;

use std::ffi::OsStr;
use std::fs::Metadata;
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, SystemTime};

use nix::errno::Errno;
use nix::sys::prctl::set_child_subreaper;
use nix::unistd::Pid;
use standin_core::host::{FileError, Script, ScriptEnd};
use standin_core::machine::Level;
use tokio::process::Command;
use tokio::sync::Notify;
use tokio::time::Instant;
use tracing::warn;

use self::event_history::EventHistory;
use self::output::Followed;
use crate::os::{blocking, log};

pub use self::event_history::{Outcome, Ran, Run};
pub use self::output::OUTPUT_MAX;

/// What the debug script may take before it is ended too.
const DEBUG_MAX: Duration = Duration::from_secs(30);

/// Letters of a failed check's output that other hosts show.
const SHOWN_MAX: usize = 120;

/// The event that any other event ends.
const MONITOR: &str = "monitor";

/// Runs scripts and remembers how they ended. Cheap to clone; clones share their memory.
#[derive(Clone, Debug)]
pub struct Scripts {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    setting: Setting,
    history: Mutex<EventHistory>,
    turn: Arc<tokio::sync::Mutex<()>>,
    /// An event waits that an operator's monitor event makes way for.
    make_way: Notify,
}

/// How scripts are run.
#[derive(Clone, Debug)]
pub struct Setting {
    /// Variables they find besides the daemon's own.
    pub environment: Vec<(String, String)>,
    /// What is run on a hang, with the script's process id and the event as arguments, before
    /// the script is ended. It may take 30 s.
    pub debug_script: Option<PathBuf>,
    /// How bad what they print is taken to be, if they fail.
    pub level: Level,
}

/// As ctdbd without a `ctdb.conf`.
impl Default for Setting {
    fn default() -> Self {
        Self { environment: Vec::new(), debug_script: None, level: Level::Error }
    }
}

/// How an event ended that [`Scripts::event`] ran.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EventEnd {
    /// No script failed.
    Ok,
    /// A script failed.
    Failed,
    /// The limit passed.
    TimedOut,
    /// The event had to make way for another, or did not begin because of another.
    Cancelled,
    /// The directory could not be read.
    NoScripts(FileError),
}

impl Scripts {
    /// Nothing has been run yet.
    #[must_use]
    pub fn new(setting: Setting) -> Self {
        let turn = Arc::new(tokio::sync::Mutex::new(()));
        let shared = Shared { setting, history: Mutex::default(), turn, make_way: Notify::new() };
        Self { shared: Arc::new(shared) }
    }

    /// The scripts of another folder: they have the same setting, and a history of their own.
    #[must_use]
    pub fn of_another(&self) -> Self {
        Self::new(self.shared.setting.clone())
    }

    /// Names the files of a directory, in no order: for the machine, which begins an event so.
    /// What it runs next out of this directory belongs to that event. Waits for an operator's
    /// event to end.
    ///
    /// # Errors
    /// If it cannot be read.
    pub async fn list(&self, directory: &Path) -> Result<Vec<Script>, FileError> {
        let abandoned = self.history().abandon();
        let turn = match abandoned {
            Some(turn) => turn,
            None => {
                self.shared.make_way.notify_waiters();
                Arc::clone(&self.shared.turn).lock_owned().await
            }
        };
        let scripts = names(directory).await?;
        self.history().begin(directory, &scripts, turn);
        Ok(scripts)
    }

    /// Runs one script, with standard input empty and everything it prints captured. Returns
    /// with its end, whatever it has left running, or when the limit passed: a script that hangs
    /// is looked at by the debug script and then ended with all it started, meanwhile.
    /// Dropped before its end, it ends the script and all it started.
    pub async fn run(&self, path: &Path, event: &str, arguments: &[String], limit: Duration) -> ScriptEnd {
        let plan = self.history().plan_of(path);
        let unless_dropped = Cancel { scripts: self, plan };
        let mut ran = self.execute(path, event, arguments, limit).await;
        if plan.is_some() {
            forgive_removal(path, &mut ran).await;
        }
        std::mem::forget(unless_dropped);
        let end = ran.outcome.end();
        // The notify script is told of events and belongs to none.
        if path.file_name().and_then(OsStr::to_str).is_some_and(|name| stem(name).is_some()) {
            self.history().ran(plan, event, ran);
        }
        end
    }

    /// Runs a whole event, as an operator asks for it: the scripts in order, up to the first
    /// failure or, with `all`, all of them, within one limit. Waits for its turn, but a monitor
    /// event that would wait, or that another event waits for, is cancelled. A cancelled event
    /// is not remembered. Dropped before its end, it ends the script under way.
    pub async fn event(
        &self,
        directory: &Path,
        event: &str,
        arguments: &[String],
        limit: Duration,
        all: bool,
    ) -> EventEnd {
        let turn = Arc::clone(&self.shared.turn);
        if event != MONITOR {
            self.shared.make_way.notify_waiters();
            let _turn = turn.lock_owned().await;
            return self.event_in_turn(directory, event, arguments, limit, all).await;
        }
        let Ok(_turn) = turn.try_lock_owned() else {
            return EventEnd::Cancelled;
        };
        let make_way = self.shared.make_way.notified();
        tokio::select! {
            biased;
            () = make_way => EventEnd::Cancelled,
            end = self.event_in_turn(directory, event, arguments, limit, all) => end,
        }
    }

    /// How an event went, the last time it ran to its end; an event of which no script could be
    /// run is remembered only if an operator ran it. The 32 last events are remembered.
    #[must_use]
    pub fn last(&self, event: &str) -> Option<Run> {
        self.history().last(event)
    }

    /// The first line that the script printed at which the last monitor event failed, shortened for a table.
    #[must_use]
    pub fn failed_check_output(&self) -> Option<String> {
        let run = self.last(MONITOR)?;
        let failed = run.scripts.iter().find(|ran| ran.outcome.is_failure())?;
        let output = String::from_utf8_lossy(&failed.output);
        let line = output.lines().map(str::trim).find(|line| !line.is_empty())?;
        let mut short: String = line.chars().filter(|letter| !letter.is_control()).take(SHOWN_MAX).collect();
        if line.chars().nth(SHOWN_MAX).is_some() {
            short.push('…');
        }
        Some(short)
    }

    /// The checks of this host by name, and whether each succeeds: scripts by the last monitor event, which ends with the
    /// first that fails.
    #[must_use]
    pub fn checks(&self) -> Vec<(String, bool)> {
        let ran = self.last(MONITOR).map(|run| run.scripts).unwrap_or_default();
        let ran = ran.into_iter().filter(|ran| ran.outcome != Outcome::Disabled);
        ran.map(|ran| (ran.name, !ran.outcome.is_failure())).collect()
    }

    async fn event_in_turn(
        &self,
        directory: &Path,
        event: &str,
        arguments: &[String],
        limit: Duration,
        all: bool,
    ) -> EventEnd {
        let begin = Instant::now();
        let mut found = match names(directory).await {
            Ok(found) => found,
            Err(error) => return EventEnd::NoScripts(error),
        };
        found.sort_unstable();
        let mut run = Run::default();
        let mut end = EventEnd::Ok;
        for script in &found {
            let Some(name) = stem(&script.name) else { continue };
            if !script.enabled {
                run.push(Ran::disabled(name));
                continue;
            }
            let left = limit.saturating_sub(begin.elapsed());
            let path = directory.join(&script.name);
            let mut ran = self.execute(&path, event, arguments, left).await;
            forgive_removal(&path, &mut ran).await;
            let outcome = ran.outcome;
            run.push(ran);
            if outcome.is_failure() {
                end = if outcome == Outcome::TimedOut { EventEnd::TimedOut } else { EventEnd::Failed };
                if !all || end == EventEnd::TimedOut {
                    break;
                }
            }
        }
        self.history().ended(event, run);
        end
    }

    /// Runs one script, and says what it printed.
    async fn execute(&self, path: &Path, event: &str, arguments: &[String], limit: Duration) -> Ran {
        let begin = SystemTime::now();
        let name = path.file_name().and_then(OsStr::to_str).unwrap_or_default();
        let name = stem(name).unwrap_or(name).to_string();
        let (outcome, output) = self.carry_out(path, event, arguments, limit).await;
        let ran = Ran { name, begin, end: SystemTime::now(), outcome, output };
        let level = self.log_level(event, &ran);
        for line in String::from_utf8_lossy(&ran.output).lines() {
            log::printed(level, &ran.name, event, line);
        }
        ran
    }

    /// How bad what a script printed is: no more than information if it succeeded, and not worth a line
    /// if the last monitor event ended with the same words.
    fn log_level(&self, event: &str, ran: &Ran) -> Level {
        let same =
            |last: &Ran| (&last.name, last.outcome, &last.output) == (&ran.name, ran.outcome, &ran.output);
        if event == MONITOR && self.last(event).is_some_and(|last| last.scripts.iter().any(same)) {
            Level::Debug
        } else if ran.outcome.is_failure() {
            self.shared.setting.level
        } else {
            self.shared.setting.level.min(Level::Info)
        }
    }

    async fn carry_out(
        &self,
        path: &Path,
        event: &str,
        arguments: &[String],
        limit: Duration,
    ) -> (Outcome, Vec<u8>) {
        let mut command = Command::new(path);
        command.arg(event).args(arguments);
        let mut script = match self.start(command, limit).await {
            Ok(script) => script,
            Err(error) => {
                return match error.raw_os_error().map(Errno::from_raw) {
                    Some(Errno::EACCES | Errno::ENOEXEC) => (Outcome::Disabled, Vec::new()),
                    _ => (Outcome::not_started(&error), Vec::new()),
                };
            }
        };
        let (outcome, output) = script.outcome().await;
        if outcome == Outcome::TimedOut {
            let (scripts, event) = (self.clone(), event.to_string());
            // The pipe stays open, lest a late word end the script before it was looked at.
            tokio::spawn(async move {
                scripts.debug(script.process.id(), &event).await;
                drop(script);
            });
        }
        (outcome, output)
    }

    /// Lets the debug script look at a script that hangs.
    async fn debug(&self, id: Pid, event: &str) {
        let Some(path) = &self.shared.setting.debug_script else { return };
        let mut command = Command::new(path);
        command.arg(id.to_string()).arg(event);
        let mut script = match self.start(command, DEBUG_MAX).await {
            Ok(script) => script,
            Err(error) => return warn!(script = %path.display(), "cannot run the debug script: {error}"),
        };
        let (outcome, output) = script.outcome().await;
        if outcome == Outcome::TimedOut {
            warn!(script = %path.display(), "the debug script hangs");
        }
        for line in String::from_utf8_lossy(&output).lines() {
            log::printed(self.shared.setting.level, "debug", event, line);
        }
    }

    async fn start(&self, mut command: Command, limit: Duration) -> io::Result<Followed> {
        command.envs(self.shared.setting.environment.iter().map(|(name, value)| (name, value)));
        Followed::start(command, limit).await
    }

    fn history(&self) -> MutexGuard<'_, EventHistory> {
        crate::os::mutex::lock(&self.shared.history)
    }
}

/// Runs a user's command by `/bin/sh -c`, with these variables beside the daemon's own, and says what it
/// printed. When the limit has passed it is ended with all that it has started; if this is dropped, with its process group.
pub async fn run_command(
    command: &str,
    environment: &[(&str, String)],
    limit: Duration,
) -> (Outcome, Vec<u8>) {
    let mut shell = Command::new("/bin/sh");
    // The text is not on the command line, where `pgrep -f` would find it.
    shell.args(["-c", "eval \"unset _0; $_0\""]).env("_0", command).envs(environment.iter().cloned());
    // SAFETY: it makes one system call, and touches no memory of ours.
    unsafe { shell.pre_exec(|| Ok(set_child_subreaper(true)?)) };
    let mut program = match Followed::start(shell, limit).await {
        Ok(program) => program,
        Err(error) => return (Outcome::not_started(&error), Vec::new()),
    };
    let ended = program.outcome().await;
    if ended.0 == Outcome::TimedOut {
        program.process.end_all().await;
    }
    ended
}

/// `ctdb event script disable` removes a link. A script that was listed and is gone when its turn comes therefore counts
/// as disabled. A dangling link or a missing interpreter is still a failure.
async fn forgive_removal(path: &Path, ran: &mut Ran) {
    let is_gone = |path: &Path| path.symlink_metadata().is_err_and(|it| it.kind() == io::ErrorKind::NotFound);
    if ran.outcome.end() == ScriptEnd::NotStarted && blocking::on_file(path, is_gone).await.unwrap_or(false) {
        ran.outcome = Outcome::Disabled;
    }
}

/// The machine's event is over if this is dropped.
struct Cancel<'a> {
    scripts: &'a Scripts,
    plan: Option<u64>,
}

impl Drop for Cancel<'_> {
    fn drop(&mut self) {
        self.scripts.history().cancelled(self.plan);
    }
}

/// Whether a script is enabled: its owner may execute it, as with ctdbd.
#[must_use]
pub fn is_enabled(script: &Metadata) -> bool {
    script.permissions().mode() & 0o100 != 0
}

/// The files of a directory whose names are UTF-8. A file that cannot be looked at counts as enabled, so that running it
/// fails: a link to a script that is gone is no script that was switched off.
async fn names(directory: &Path) -> Result<Vec<Script>, FileError> {
    let read = |directory: &Path| -> io::Result<Vec<Script>> {
        let mut found = Vec::new();
        for entry in std::fs::read_dir(directory)? {
            let entry = entry?;
            let Ok(name) = entry.file_name().into_string() else { continue };
            let enabled = std::fs::metadata(entry.path()).map_or(true, |script| is_enabled(&script));
            found.push(Script { name, enabled });
        }
        Ok(found)
    };
    let found = blocking::on_file(directory, read).await.flatten();
    found.map_err(|error| match error.raw_os_error().map(Errno::from_raw) {
        Some(Errno::ENOENT) => FileError::Missing,
        Some(Errno::EACCES | Errno::EPERM) => FileError::Denied,
        Some(_) | None => FileError::Other,
    })
}

/// `10.interface.script` is `10.interface`; what is named otherwise is no event script.
#[must_use]
pub fn stem(name: &str) -> Option<&str> {
    let stem = name.strip_suffix(".script")?;
    match stem.as_bytes() {
        [tens, ones, b'.', ..] if tens.is_ascii_digit() && ones.is_ascii_digit() => Some(stem),
        _ => None,
    }
}
