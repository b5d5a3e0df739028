//! What a process has started, and what that has started, whatever groups and sessions they are in.

use std::fs;
use std::path::PathBuf;

use nix::libc::{STDIN_FILENO, STDOUT_FILENO};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

/// A process. Its id may be another's one day: the time of its start tells them apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Descendant {
    pub(crate) id: i32,
    pub(crate) parent: i32,
    pub(super) group: i32,
    session: i32,
    started: u64,
    is_zombie: bool,
    is_running: bool,
}

impl Descendant {
    fn read(id: i32) -> Option<Self> {
        let stat = fs::read(format!("/proc/{id}/stat")).ok()?;
        // The name before it may have blanks and brackets.
        let behind = stat.rsplit(|byte| *byte == b')').next()?;
        let words: Vec<_> = std::str::from_utf8(behind).ok()?.split_whitespace().collect();
        let (parent, group) = (words.get(1)?.parse().ok()?, words.get(2)?.parse().ok()?);
        // The main thread is a zombie while other threads still hang.
        let is_zombie = words[0] == "Z" && *words.get(17)? == "1";
        Some(Self {
            id,
            parent,
            group,
            session: words.get(3)?.parse().ok()?,
            started: words.get(19)?.parse().ok()?,
            is_zombie,
            is_running: words[0] == "R",
        })
    }

    /// Whether it has not exited.
    pub(crate) fn is_alive(&self) -> bool {
        Self::read(self.id).is_some_and(|now| now.started == self.started && !now.is_zombie)
    }

    /// Whether it has begun a session of its own, and nothing waits for its exit or its output. That tells
    /// `setsid server &` from the command of `su -c`.
    fn is_detached(&self, all: &[Self]) -> bool {
        if self.session != self.id {
            return false;
        }
        let mut siblings = all.iter().filter(|one| one.parent == self.parent && one.id != self.id).peekable();
        if siblings.peek().is_none() {
            return !waits_for_a_child(self.parent);
        }
        let output = self.pipe(STDOUT_FILENO);
        output.is_none() || !siblings.any(|one| one.pipe(STDIN_FILENO) == output)
    }

    /// The name of the pipe behind one of its descriptors, if that is a pipe.
    fn pipe(&self, descriptor: i32) -> Option<PathBuf> {
        let target = fs::read_link(format!("/proc/{}/fd/{descriptor}", self.id)).ok()?;
        target.to_str()?.starts_with("pipe:").then_some(target)
    }

    /// Sends it a signal, if it is still there.
    pub(crate) fn signal(&self, signal: Signal) {
        if Self::read(self.id).is_some_and(|now| now.started == self.started) {
            let _ = kill(Pid::from_raw(self.id), signal);
        }
    }
}

/// Whether a process sleeps in `wait` or until a signal, as shells and wrappers do. True if it sleeps, and the kernel does
/// not say where.
fn waits_for_a_child(id: i32) -> bool {
    let function = fs::read_to_string(format!("/proc/{id}/wchan")).unwrap_or_default();
    matches!(function.as_str(), "" | "0") && Descendant::read(id).is_some_and(|it| !it.is_running)
        || function.starts_with("do_wait")
        || function.contains("sigsuspend")
}

/// All descendants of a process, parents first. It takes milliseconds on a host with thousands of processes.
pub(super) fn of(root: Pid) -> Vec<Descendant> {
    let all: Vec<Descendant> = all().collect();
    let children = |parent: i32| all.iter().filter(move |one| one.parent == parent);
    let mut found: Vec<Descendant> = children(root.as_raw()).copied().collect();
    let mut next = 0;
    while let Some(one) = found.get(next) {
        found.extend(children(one.id));
        next += 1;
    }
    found
}

/// The processes of a command: those in its session, those `known` from an earlier search, and what they have started,
/// except for daemons. A daemon has a session of its own, and has lost its parent or runs in the background.
pub(super) fn of_command(session: i32, known: &[Descendant]) -> Vec<Descendant> {
    let all: Vec<Descendant> = all().collect();
    let is_known = |one: &Descendant| known.iter().any(|it| it.id == one.id && it.started == one.started);
    let (mut found, mut others): (Vec<Descendant>, Vec<Descendant>) =
        all.iter().partition(|one| one.session == session || is_known(one));
    // After the first signals, a missing sibling no longer shows that the parent waits.
    let is_daemon =
        |one: &Descendant| if known.is_empty() { one.is_detached(&all) } else { one.session == one.id };
    let mut next = 0;
    while let Some(parent) = found.get(next).map(|one| one.id) {
        found.extend(others.extract_if(.., |one| one.parent == parent).filter(|one| !is_daemon(one)));
        next += 1;
    }
    found
}

/// The processes of a session that have not exited.
pub(crate) fn in_session(session: i32) -> Vec<Descendant> {
    all().filter(|one| one.session == session && !one.is_zombie).collect()
}

/// Every process that this one can see.
pub(crate) fn all() -> impl Iterator<Item = Descendant> {
    let ids = fs::read_dir("/proc").into_iter().flatten().flatten();
    ids.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).filter_map(Descendant::read)
}
