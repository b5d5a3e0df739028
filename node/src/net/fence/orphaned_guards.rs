//! The guards of dead daemons in this network namespace, of any release. They must be gone before the next daemon adds an
//! address, or they would remove it and reset its clients.
//!
//! A starting daemon resumes the guards of dead daemons in its network namespace, waits up to three seconds for them,
//! and then kills them. It cannot see a guard outside its PID namespace, so a guard also checks between its steps that
//! no other daemon has taken over.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::thread::sleep;
use std::time::{Duration, Instant};

use nix::sys::signal::Signal;
use nix::unistd::geteuid;

use super::packet_fence::owner_pid;
use super::unix_sockets::has_peer;
use crate::os::descendants::{self, Descendant};

/// The name of a guard process, in every release.
pub(in crate::net) const NAME: &str = "standind-guard";
/// A guard needs half a second, and more for thousands of addresses.
const FINISH_WITHIN: Duration = Duration::from_secs(3);
/// A killed one can only complete the system call that it is in.
const DIE_WITHIN: Duration = Duration::from_millis(500);
/// An owner of the addresses that stays for this long is a daemon, and not `standind --clear-fence`.
const SUCCESSOR_STAYS: Duration = Duration::from_secs(1);

/// Whether another daemon has taken over. It has waited for this guard, unless it runs in another PID namespace.
pub(in crate::net) fn has_successor(daemon: i32) -> bool {
    let is_other = || owner_pid().is_some_and(|owner| owner != daemon);
    is_other() && {
        sleep(SUCCESSOR_STAYS);
        is_other()
    }
}

/// Lets them finish their work, and kills those that do not.
pub(in crate::net) fn end_all() {
    let mut left: Vec<Descendant> = descendants::all().filter(is_orphaned_guard).collect();
    signal_and_wait(&mut left, Signal::SIGCONT, FINISH_WITHIN);
    for guard in &left {
        tracing::warn!("the guard of an earlier daemon, process {}, hangs; killing it", guard.id);
    }
    signal_and_wait(&mut left, Signal::SIGKILL, DIE_WITHIN);
}

fn signal_and_wait(left: &mut Vec<Descendant>, signal: Signal, limit: Duration) {
    left.iter().for_each(|guard| guard.signal(signal));
    let begin = Instant::now();
    while !left.is_empty() && begin.elapsed() < limit {
        sleep(Duration::from_millis(5));
        left.retain(Descendant::is_alive);
    }
}

fn is_orphaned_guard(process: &Descendant) -> bool {
    let path = |file: &str| format!("/proc/{}/{file}", process.id);
    let link = |path: &str| fs::read_link(path).ok();
    fs::read_to_string(path("comm")).is_ok_and(|name| name.trim_end() == NAME)
        && fs::metadata(path("")).is_ok_and(|it| it.uid() == geteuid().as_raw())
        && link(&path("ns/net")).is_some_and(|it| Some(it) == link("/proc/thread-self/ns/net"))
        // A daemon runs the same program as its guard. A program that uses this library does not, but has its socket open.
        && link(&path("exe")) != link(&format!("/proc/{}/exe", process.parent))
        && fs::metadata(path("fd/0")).is_ok_and(|socket| !has_peer(socket.ino()))
}
