//! What a process has started, and what that has started, whatever groups and sessions they are in.

use std::fs;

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
        })
    }

    /// Whether it has not exited.
    pub(crate) fn is_alive(&self) -> bool {
        Self::read(self.id).is_some_and(|now| now.started == self.started && !now.is_zombie)
    }

    /// Sends it a signal, if it is still there.
    pub(crate) fn signal(&self, signal: Signal) {
        if Self::read(self.id).is_some_and(|now| now.started == self.started) {
            let _ = kill(Pid::from_raw(self.id), signal);
        }
    }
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

/// The processes of a session that have not exited.
pub(crate) fn in_session(session: i32) -> Vec<Descendant> {
    all().filter(|one| one.session == session && !one.is_zombie).collect()
}

/// Every process that this one can see.
pub(crate) fn all() -> impl Iterator<Item = Descendant> {
    let ids = fs::read_dir("/proc").into_iter().flatten().flatten();
    ids.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).filter_map(Descendant::read)
}
