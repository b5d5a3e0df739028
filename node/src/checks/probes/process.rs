//! Whether a process of a name runs. Its end is noticed at once.
//!
//! A process in another network namespace counts only with `any-namespace = true`, so a container cannot hide the end of
//! the host's service.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::os::fd::{FromRawFd as _, OwnedFd};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::Duration;

use nix::errno::Errno;
use nix::libc;
use standin_cluster::{CommandEnd, Fact};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use tokio::sync::mpsc::UnboundedSender;
use tokio::task::AbortHandle;

use crate::os::blocking::on_file;

/// What the kernel keeps of a process's name.
const NAME_MAX: usize = 15;

const STOPPED: &str = "it is stopped";
const ELSEWHERE: &str = "one in another network namespace counts only with `any-namespace = true`";

/// The process that each check found last, by the check's name.
#[derive(Debug)]
pub(super) struct Processes {
    found: RefCell<BTreeMap<String, Found>>,
    facts: UnboundedSender<Fact>,
}

/// A live process with the wanted name.
#[derive(Clone, Copy, Debug)]
struct Candidate {
    id: u32,
    /// It is in a network namespace that does not count.
    is_elsewhere: bool,
    is_stopped: bool,
}

#[derive(Debug)]
struct Found {
    id: u32,
    /// Reports the exit. Linux before 5.3 cannot.
    watch: Option<AbortHandle>,
}

impl Drop for Found {
    fn drop(&mut self) {
        self.watch.iter().for_each(AbortHandle::abort);
    }
}

impl Processes {
    pub(super) fn new(facts: UnboundedSender<Fact>) -> Self {
        Self { found: RefCell::default(), facts }
    }

    /// Looks for a process of this name, in any network namespace if `anywhere`. Its exit is then reported as
    /// [`Fact::ProcessExited`]. All processes are searched only if the one found before no longer counts.
    pub(super) async fn run(
        &self,
        check: String,
        name: String,
        anywhere: bool,
        limit: Duration,
    ) -> (CommandEnd, String) {
        let before = self.found.borrow().get(&check).map(|found| found.id);
        // Reading a process's `stat` blocks while that process loads its program from a hung disk.
        let search = move |_: &Path| {
            let known = before.and_then(|id| examine(id, &name, anywhere));
            known.filter(|one| !one.is_elsewhere && !one.is_stopped).or_else(|| find(&name, anywhere))
        };
        let path = Path::new("/proc").join(before.unwrap_or(0).to_string());
        let best = tokio::time::timeout(limit, on_file(&path, search)).await;
        match best.map(|best| best.map(judge)) {
            Ok(Ok(Ok(id))) => {
                if Some(id) != before {
                    self.follow(check, id);
                }
                (CommandEnd::Exited(0), String::new())
            }
            Ok(Ok(Err(hint))) => {
                self.found.borrow_mut().remove(&check);
                (CommandEnd::NoProcess, hint.into())
            }
            Ok(Err(error)) => (super::not_started(error), String::new()),
            Err(_) => (CommandEnd::TimedOut, String::new()),
        }
    }

    fn follow(&self, check: String, id: u32) {
        let (facts, exited) = (self.facts.clone(), Fact::ProcessExited(check.clone()));
        // If it has exited meanwhile, the next run finds that out.
        let watch = watch(id).ok().map(|process| {
            let report = async move {
                drop(process.readable().await);
                let _ = facts.send(exited);
            };
            tokio::spawn(report).abort_handle()
        });
        self.found.borrow_mut().insert(check, Found { id, watch });
    }

    /// Stops watching for checks that are no longer configured.
    pub(super) fn retain(&self, configured: impl Fn(&str) -> bool) {
        self.found.borrow_mut().retain(|check, _| configured(check));
    }
}

/// The number of the process if it counts, or else a hint why it does not.
fn judge(best: Option<Candidate>) -> Result<u32, &'static str> {
    match best {
        None => Err(""),
        Some(Candidate { is_elsewhere: true, .. }) => Err(ELSEWHERE),
        Some(Candidate { is_stopped: true, .. }) => Err(STOPPED),
        Some(Candidate { id, .. }) => Ok(id),
    }
}

/// The best process of this name. Among equals that is the one with the lowest number: others are often its children.
fn find(name: &str, anywhere: bool) -> Option<Candidate> {
    let ids = fs::read_dir("/proc").into_iter().flatten().flatten();
    let ids: BTreeSet<u32> = ids.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).collect();
    let mut others = Vec::new();
    for one in ids.into_iter().filter_map(|id| examine(id, name, anywhere)) {
        if !one.is_elsewhere && !one.is_stopped {
            return Some(one);
        }
        others.push(one);
    }
    others.into_iter().min_by_key(|one| (one.is_elsewhere, one.is_stopped))
}

/// None if the process has another name or has exited.
fn examine(id: u32, name: &str, anywhere: bool) -> Option<Candidate> {
    let state = state_of(&fs::read(format!("/proc/{id}/stat")).ok()?, name)?;
    let is_elsewhere = !anywhere && network_of(&id.to_string())? != network_of("self")?;
    // Not `t`: a process under `strace` is in that state again and again, and still serves.
    Some(Candidate { id, is_elsewhere, is_stopped: state == b'T' })
}

/// Identifies a process's network namespace. Unlike `ns/net`, this needs no permission to trace the process.
fn network_of(process: &str) -> Option<u64> {
    fs::metadata(format!("/proc/{process}/net/dev")).ok().map(|file| file.ino())
}

/// The state of a live process with this name. `stat` has a number, the name in brackets, which may have some itself,
/// and the state. `Z` and `X` have exited.
fn state_of(stat: &[u8], name: &str) -> Option<u8> {
    let begin = stat.iter().position(|byte| *byte == b'(').map_or(0, |at| at + 1);
    let end = stat.iter().rposition(|byte| *byte == b')').filter(|end| *end >= begin)?;
    let kept = &name.as_bytes()[..name.len().min(NAME_MAX)];
    stat.get(end + 2).copied().filter(|state| &stat[begin..end] == kept && !b"ZX".contains(state))
}

fn watch(id: u32) -> io::Result<AsyncFd<OwnedFd>> {
    // SAFETY: it takes two numbers and returns a new descriptor, or -1.
    let descriptor = unsafe { libc::syscall(libc::SYS_pidfd_open, id.cast_signed(), 0) };
    let descriptor = Errno::result(descriptor)?;
    // SAFETY: the descriptor has just been made, and nothing else owns it.
    let descriptor = unsafe { OwnedFd::from_raw_fd(descriptor as i32) };
    // SAFETY: an `OwnedFd` is open until it is dropped, which `AsyncFd` does itself.
    let watched = unsafe { AsyncFd::register_with_interest(descriptor, Interest::READABLE)? };
    Ok(watched)
}

#[cfg(test)]
mod tests {
    use std::process::Command;
    use std::time::Instant;

    use super::*;

    #[test]
    fn names_are_compared_as_the_kernel_keeps_them() {
        for (stat, name, wanted) in [
            ("7 (nginx) S 1 7", "nginx", true),
            ("7 (nginx) Z 1 7", "nginx", false),
            ("7 (nginx) S 1 7", "ngin", false),
            ("7 (a) b) R 1 7", "a) b", true),
            ("7 (systemd-resolve) S 1 7", "systemd-resolved", true),
            ("7 (", "", false),
            ("", "", false),
        ] {
            assert_eq!(state_of(stat.as_bytes(), name).is_some(), wanted, "{stat}");
        }
    }

    #[tokio::test]
    async fn the_end_of_a_process_is_noticed_at_once() {
        let directory = tempfile::tempdir().unwrap();
        // No other process on this host may have its name.
        let program = directory.path().join(format!("named-{}", std::process::id()));
        fs::copy("/bin/sleep", &program).unwrap();
        let mut child = Command::new(&program).arg("60").spawn().unwrap();
        let (facts, mut reported) = tokio::sync::mpsc::unbounded_channel();
        let (processes, name) = (Processes::new(facts), program.file_name().unwrap().to_str().unwrap());
        let runs = async || {
            processes.run("web".into(), name.into(), false, Duration::from_secs(60)).await.0
                == CommandEnd::Exited(0)
        };
        let until = Instant::now() + Duration::from_secs(5);
        while !runs().await {
            assert!(Instant::now() < until, "it is not found");
        }
        child.kill().unwrap();
        let fact = tokio::time::timeout(Duration::from_secs(5), reported.recv()).await.unwrap();
        assert_eq!(fact, Some(Fact::ProcessExited("web".into())));
        assert!(!runs().await, "an ended process does not run, though its parent has not waited");
        child.wait().unwrap();
    }
}
