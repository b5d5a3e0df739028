//! What a process has started, and what that has started, whatever groups and sessions they are in.

use std::fs;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

/// A process. Its id may be another's one day: the time of its start tells them apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Descendant {
    id: i32,
    parent: i32,
    started: u64,
}

impl Descendant {
    fn read(id: i32) -> Option<Self> {
        let stat = fs::read(format!("/proc/{id}/stat")).ok()?;
        // The name before it may have blanks and brackets.
        let behind = stat.rsplit(|byte| *byte == b')').next()?;
        let words: Vec<_> = std::str::from_utf8(behind).ok()?.split_whitespace().collect();
        Some(Self { id, parent: words.get(1)?.parse().ok()?, started: words.get(19)?.parse().ok()? })
    }

    /// Sends it a signal, if it is still there.
    pub(super) fn signal(&self, signal: Signal) {
        if Self::read(self.id).is_some_and(|now| now.started == self.started) {
            let _ = kill(Pid::from_raw(self.id), signal);
        }
    }
}

/// All descendants of a process, parents first. It takes milliseconds on a host with thousands of processes.
pub(super) fn of(root: Pid) -> Vec<Descendant> {
    let ids = fs::read_dir("/proc").into_iter().flatten().flatten();
    let ids = ids.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    let all: Vec<Descendant> = ids.filter_map(Descendant::read).collect();
    let children = |parent: i32| all.iter().filter(move |one| one.parent == parent);
    let mut found: Vec<Descendant> = children(root.as_raw()).copied().collect();
    let mut next = 0;
    while let Some(one) = found.get(next) {
        found.extend(children(one.id));
        next += 1;
    }
    found
}
