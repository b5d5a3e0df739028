//! What a script prints, and its end: followed together, because a script that has ended may
//! leave children behind that keep its pipe open.

use std::io;
use std::os::unix::process::ExitStatusExt as _;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use tokio::net::unix::pipe::Receiver;
use tokio::process::Command;
use tokio::time::{Instant, timeout};

use super::Outcome;
use crate::os::process::Process;

/// Bytes kept of what one script prints: the last ones.
pub const OUTPUT_MAX: usize = 64 * 1024;

/// Bytes taken at most after a script's end: a child it left behind may go on printing.
const DRAIN_MAX: usize = 1024 * 1024;

const PIECE: usize = 16 * 1024;

/// The end of what was printed.
#[derive(Debug, Default)]
struct Tail {
    kept: Vec<u8>,
    left_out: u64,
}

impl Tail {
    fn push(&mut self, bytes: &[u8]) {
        self.kept.extend_from_slice(bytes);
        if self.kept.len() >= 2 * OUTPUT_MAX {
            self.cut();
        }
    }

    fn cut(&mut self) {
        let excess = self.kept.len().saturating_sub(OUTPUT_MAX);
        self.kept.drain(..excess);
        self.left_out += excess as u64;
    }

    /// At most [`OUTPUT_MAX`] bytes, and before them a line that counts what is not there.
    fn finish(mut self) -> Vec<u8> {
        self.cut();
        if self.left_out == 0 {
            return self.kept;
        }
        let mut text = format!("[{} bytes left out]\n", self.left_out).into_bytes();
        text.append(&mut self.kept);
        text
    }
}

/// A process that reads nothing, and whose every word is taken.
#[derive(Debug)]
pub(super) struct Followed {
    pub(super) process: Process,
    pipe: Receiver,
    tail: Tail,
    /// What its start has left of its time limit.
    time_left: Duration,
}

impl Followed {
    /// Starts a process that has `limit` to start and run. A start that takes longer is [`io::ErrorKind::TimedOut`].
    pub(super) async fn start(mut command: Command, limit: Duration) -> io::Result<Self> {
        let begin = Instant::now();
        let (reader, writer) = io::pipe()?;
        let pipe = Receiver::from_owned_fd(reader.into())?;
        command.stdin(Stdio::null()).stdout(writer.try_clone()?).stderr(writer);
        let process = timeout(limit, Process::start(command)).await??;
        Ok(Self { process, pipe, tail: Tail::default(), time_left: limit.saturating_sub(begin.elapsed()) })
    }

    /// Follows the process to its end or its time limit; how it went, and what it printed.
    pub(super) async fn outcome(&mut self) -> (Outcome, Vec<u8>) {
        let narrow = |number: i32| u8::try_from(number).unwrap_or(u8::MAX);
        let outcome = match timeout(self.time_left, self.follow()).await {
            Ok(Ok(status)) => match status.code() {
                Some(code) => Outcome::Exited(narrow(code)),
                None => Outcome::Signalled(narrow(status.signal().unwrap_or_default())),
            },
            Ok(Err(error)) => Outcome::not_started(&error),
            Err(_) => Outcome::TimedOut,
        };
        (outcome, std::mem::take(&mut self.tail).finish())
    }

    /// Takes what is printed until the process ends.
    async fn follow(&mut self) -> io::Result<ExitStatus> {
        let mut open = true;
        loop {
            tokio::select! {
                status = self.process.wait() => {
                    let mut taken = 0;
                    while open && taken < DRAIN_MAX {
                        match self.take() {
                            Some(0) | None => break,
                            Some(bytes) => taken += bytes,
                        }
                    }
                    return status;
                }
                ready = self.pipe.readable(), if open => open = ready.is_ok() && self.take().is_some(),
            }
        }
    }

    /// How many bytes there were just now; none at all after the last writer is gone.
    fn take(&mut self) -> Option<usize> {
        let mut piece = [0; PIECE];
        match self.pipe.try_read(&mut piece) {
            Ok(0) => None,
            Ok(length) => {
                self.tail.push(&piece[..length]);
                Some(length)
            }
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => Some(0),
            Err(_) => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tail_keeps_the_last_bytes_and_counts_the_others() {
        let mut tail = Tail::default();
        for _ in 0..50 {
            tail.push(&[b'x'; 4096]);
        }
        tail.push(b"end");
        let text = tail.finish();
        let left_out = 50 * 4096 + 3 - OUTPUT_MAX;
        let head = format!("[{left_out} bytes left out]\n");
        assert!(text.starts_with(head.as_bytes()) && text.ends_with(b"xend"));
        assert_eq!(text.len(), head.len() + OUTPUT_MAX);
    }

    #[test]
    fn short_script_output_is_kept_whole() {
        let mut tail = Tail::default();
        tail.push(&[b'x'; OUTPUT_MAX]);
        assert_eq!(tail.finish().len(), OUTPUT_MAX);
    }
}
