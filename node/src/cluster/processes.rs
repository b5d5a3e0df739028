//! Whether a process of a name runs. Its end is noticed at once.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::os::fd::{FromRawFd as _, OwnedFd};

use nix::errno::Errno;
use nix::libc;
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

/// What the kernel keeps of a process's name.
const NAME_MAX: usize = 15;

/// One of the processes of a name.
#[derive(Debug, Default)]
pub(super) struct NamedProcess {
    /// Its number, and what tells of its end (since Linux 5.3).
    known: Option<(u32, Option<AsyncFd<OwnedFd>>)>,
}

impl NamedProcess {
    /// Whether a process of this name runs. All are looked at only if the process found before has ended.
    pub(super) async fn runs(&mut self, name: &str) -> bool {
        let (known, name) = (self.known.as_ref().map(|(id, _)| *id), name.to_owned());
        if known.is_some_and(|id| is_called(id, &name)) {
            return true;
        }
        let found = tokio::task::spawn_blocking(move || find(&name)).await.ok().flatten();
        // A process that has ended meanwhile is found out next time.
        self.known = found.map(|id| (id, watch(id).ok()));
        found.is_some()
    }

    /// Waits for the end of the process that was found.
    pub(super) async fn ended(&self) {
        match &self.known {
            Some((_, Some(watched))) => drop(watched.readable().await),
            _ => std::future::pending().await,
        }
    }
}

/// The process of this name with the lowest number: others are often its children.
fn find(name: &str) -> Option<u32> {
    let ids = fs::read_dir("/proc").ok()?.flatten();
    let ids: BTreeSet<u32> = ids.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).collect();
    ids.into_iter().find(|id| is_called(*id, name))
}

/// Whether a process of this number runs and has this name.
fn is_called(id: u32, name: &str) -> bool {
    fs::read(format!("/proc/{id}/stat")).is_ok_and(|stat| is_of(&stat, name))
}

/// What `stat` says: a number, the name in brackets, which may have some itself, and a letter. `Z` and `X` have ended.
fn is_of(stat: &[u8], name: &str) -> bool {
    let begin = stat.iter().position(|byte| *byte == b'(').map_or(0, |at| at + 1);
    let Some(end) = stat.iter().rposition(|byte| *byte == b')').filter(|end| *end >= begin) else {
        return false;
    };
    let kept = &name.as_bytes()[..name.len().min(NAME_MAX)];
    &stat[begin..end] == kept && !matches!(stat.get(end + 2), None | Some(b'Z' | b'X'))
}

fn watch(id: u32) -> io::Result<AsyncFd<OwnedFd>> {
    // SAFETY: it takes two numbers and returns a new descriptor, or -1.
    let descriptor = unsafe { libc::syscall(libc::SYS_pidfd_open, libc::c_long::from(id), 0) };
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
    use std::time::{Duration, Instant};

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
            assert_eq!(is_of(stat.as_bytes(), name), wanted, "{stat}");
        }
    }

    #[tokio::test]
    async fn the_end_of_a_process_is_noticed_at_once() {
        let program = std::env::temp_dir().join(format!("named-{}", std::process::id()));
        fs::copy("/bin/sleep", &program).unwrap();
        let mut child = Command::new(&program).arg("60").spawn().unwrap();
        let (mut named, name) = (NamedProcess::default(), program.file_name().unwrap().to_str().unwrap());
        let until = Instant::now() + Duration::from_secs(5);
        while !named.runs(name).await {
            assert!(Instant::now() < until, "it is not found");
        }
        child.kill().unwrap();
        tokio::time::timeout(Duration::from_secs(5), named.ended()).await.unwrap();
        assert!(!named.runs(name).await, "an ended process does not run, though its parent has not waited");
        child.wait().unwrap();
        fs::remove_file(program).unwrap();
    }
}
