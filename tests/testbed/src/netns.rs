//! Network namespaces, with a name and without.

use std::fs::File;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::process::Command;
use std::thread;

use nix::sched::{CloneFlags, setns, unshare};

use crate::shell::{ip, run};
use crate::{Error, Result};

pub(crate) fn add(name: &str) -> Result<()> {
    ip(&format!("netns add {name}"))?;
    ip(&format!("-n {name} link set lo up"))?;
    Ok(())
}

pub(crate) fn delete(name: &str) -> Result<()> {
    ip(&format!("netns del {name}")).map(drop)
}

/// Runs `work` on a thread inside; a socket opened there stays there.
pub(crate) fn inside<T: Send>(name: &str, work: impl FnOnce() -> T + Send) -> Result<T> {
    let cannot = |why: std::io::Error| Error::new(format!("namespace {name}: {why}"));
    let file = File::open(path(name)).map_err(cannot)?;
    // A namespace that is just being made is an ordinary file still.
    Namespace(file).try_inside(work).map_err(|why| cannot(why.into()))
}

/// From now on the calling thread, and what it starts, has a network of its own, gone with its last
/// user.
///
/// # Panics
/// If this is not root.
pub fn enter_new() {
    unshare(CloneFlags::CLONE_NEWNET).expect("root makes network namespaces");
}

/// A network namespace that this process holds: without a name it is gone with its last user.
#[derive(Debug)]
pub struct Namespace(File);

impl Namespace {
    /// A new one without a name.
    ///
    /// # Panics
    /// If this is not root.
    #[expect(clippy::new_without_default, reason = "it makes something outside of this process")]
    #[must_use]
    pub fn new() -> Self {
        let made = thread::spawn(|| {
            enter_new();
            File::open("/proc/thread-self/ns/net").expect("every thread has a network")
        });
        Self(made.join().expect("a namespace"))
    }

    /// Where `ip` finds it: `link set eth0 netns PATH`.
    #[must_use]
    pub fn path(&self) -> String {
        format!("/proc/{}/fd/{}", std::process::id(), self.0.as_raw_fd())
    }

    /// Runs `work` on a thread inside; a socket opened there stays there.
    ///
    /// # Panics
    /// If `work` does.
    pub fn inside<T: Send>(&self, work: impl FnOnce() -> T + Send) -> T {
        self.try_inside(work).expect("root enters namespaces")
    }

    fn try_inside<T: Send>(&self, work: impl FnOnce() -> T + Send) -> nix::Result<T> {
        thread::scope(|scope| {
            let entered = scope.spawn(|| {
                setns(&self.0, CloneFlags::CLONE_NEWNET)?;
                Ok(work())
            });
            entered.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
        })
    }
}

/// Tells a namespace from a later one of the same name.
pub(crate) fn identity(name: &str) -> Option<u64> {
    path(name).metadata().ok().map(|found| found.ino())
}

/// The process that is 1 in its own pid namespace there: what dies with it is a whole node.
///
/// Counts once it is the sleeper that a node's set-up script ends as.
pub(crate) fn pid1(name: &str) -> Result<Option<u32>> {
    let pids = run(Command::new("ip").args(["netns", "pids", name]))?;
    let read = |pid: &str, file: &str| std::fs::read_to_string(format!("/proc/{pid}/{file}")).ok();
    let first = |pid: &&str| {
        let inner = |status: String| {
            let line = status.lines().find_map(|line| line.strip_prefix("NSpid:")).map(str::to_owned)?;
            let numbers: Vec<&str> = line.split_whitespace().collect();
            Some(numbers.len() > 1 && numbers.ends_with(&["1"]))
        };
        read(pid, "status").and_then(inner) == Some(true)
            && read(pid, "comm").is_some_and(|comm| comm.trim() == "sleep")
    };
    Ok(pids.split_whitespace().find(first).and_then(|pid| pid.parse().ok()))
}

fn path(name: &str) -> PathBuf {
    PathBuf::from("/run/netns").join(name)
}
