//! What the daemon and its launcher tell each other. Each message is a line of JSON.

use std::io;
use std::os::fd::AsRawFd;
use std::time::Duration;

use nix::sys::socket::{MsgFlags, recv, send};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use standin_cluster::{CommandEnd, Private};

use crate::os::instance;

/// The most characters that are kept of a program's last line.
const LINE_MAX: usize = 400;

/// A program, and how to run it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Program {
    /// Its name, which is searched in `PATH`, and its arguments.
    pub(crate) words: Vec<String>,
    /// Added to the daemon's environment.
    pub(crate) environment: Vec<(String, String)>,
    pub(crate) directory: Option<String>,
    /// `user` or `user:group`. Not for a program in a queue.
    pub(crate) user: Option<String>,
    /// What the launcher has found for that user.
    #[serde(skip)]
    pub(super) ids: Option<UserIds>,
    pub(crate) kind: Kind,
    /// It waits while so many programs that also have a limit are running, not counting slow ones. Requires a queue.
    pub(crate) at_once: Option<u32>,
    pub(super) timeout: Duration,
    pub(super) queue: Option<String>,
    pub(super) wants_output: bool,
}

/// What ends a program early, apart from its timeout and the launcher's death.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Kind {
    /// Its caller no longer waits; or the daemon dies, unless the program is in a queue.
    #[default]
    Plain,
    /// Nothing. A hook that `replaces_cleanup` cancels the cleanup of its queue, and is skipped if that has just run.
    Hook { replaces_cleanup: bool },
    /// As for a plain program, and perhaps the end of the lease. Detached processes are killed too.
    Claim { needs_lease: bool },
}

/// The account that a program runs as.
#[derive(Clone, Debug)]
pub(super) struct UserIds {
    pub(super) user: u32,
    pub(super) group: u32,
    pub(super) groups: Vec<u32>,
}

impl Program {
    /// Runs without a shell. The timeout counts from the program's own start.
    pub(crate) fn new(words: impl IntoIterator<Item = impl Into<String>>, timeout: Duration) -> Self {
        Self { words: words.into_iter().map(Into::into).collect(), timeout, ..Self::default() }
    }

    /// A shell that runs this text. The text is not on its command line, where all users and `pgrep -f` would find it.
    pub(crate) fn shell(text: String, timeout: Duration) -> Self {
        let shell = Self::new(["/bin/sh", "-c", "eval \"unset _0; $_0\""], timeout);
        Self { environment: vec![("_0".into(), text)], ..shell }
    }

    /// The programs of one queue run in order, and after those that an earlier daemon has left in it.
    pub(crate) fn in_queue(self, name: impl Into<String>) -> Self {
        Self { queue: Some(name.into()), ..self }
    }

    /// Asks for [`Ended::output`].
    pub(crate) fn with_output(self) -> Self {
        Self { wants_output: true, ..self }
    }
}

/// The result of a program.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Ended {
    pub(crate) end: CommandEnd,
    /// The [`last_line`] that it printed.
    pub(crate) line: String,
    /// The end of its standard output and error, if that was asked for.
    pub(crate) output: String,
    /// After a timeout: the session whose processes are being killed.
    pub(crate) killed_session: Option<i32>,
}

impl Ended {
    /// `failed (HOW) LINE` for the log; none after a success.
    pub(crate) fn describe_failure(&self) -> Option<String> {
        let failure = self.end.failure(&Private::default())?;
        Some(format!("failed ({}) {}", failure.show(instance::operator()), self.line))
    }
}

impl From<CommandEnd> for Ended {
    fn from(end: CommandEnd) -> Self {
        Self { end, line: String::new(), output: String::new(), killed_session: None }
    }
}

/// The last line that is not blank, shortened, with control characters escaped.
pub(crate) fn last_line(output: &[u8]) -> String {
    let escape = |letter: char| match letter {
        '\'' | '"' | '\\' => letter.to_string(),
        _ => letter.escape_debug().to_string(),
    };
    let output = String::from_utf8_lossy(output);
    // Progress bars end their lines with a carriage return.
    let line = output.split(['\n', '\r']).rfind(|line| !line.trim().is_empty()).unwrap_or_default();
    let words: Vec<&str> = line.split_whitespace().collect();
    words.join(" ").chars().take(LINE_MAX).map(escape).collect()
}

/// Runs are numbered by the daemon.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Request {
    Run(u64, Program),
    Cancel(u64),
    SetCleanup(String, Vec<Program>),
    /// The configuration with this number was activated, or else discarded.
    Settle(u64, bool),
    Ping,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Reply {
    Ended(u64, Ended),
    CleanupQueued(String),
    Pong,
}

/// The buffers of one end of the socket. No call blocks, because either process must go on while the other is frozen.
#[derive(Debug, Default)]
pub(super) struct Buffers {
    unsent: Vec<u8>,
    received: Vec<u8>,
}

impl Buffers {
    pub(super) fn push(&mut self, message: &impl Serialize) {
        serde_json::to_writer(&mut self.unsent, message).expect("messages have only text and numbers");
        self.unsent.push(b'\n');
    }

    pub(super) const fn has_unsent(&self) -> bool {
        !self.unsent.is_empty()
    }

    pub(super) fn flush(&mut self, socket: &impl AsRawFd) -> io::Result<()> {
        while self.has_unsent() {
            let sent =
                send(socket.as_raw_fd(), &self.unsent, MsgFlags::MSG_DONTWAIT | MsgFlags::MSG_NOSIGNAL)?;
            self.unsent.drain(..sent);
        }
        Ok(())
    }

    /// Reads once, and returns the messages which that completes. The end of the stream is an error.
    pub(super) fn receive<T: DeserializeOwned>(&mut self, socket: &impl AsRawFd) -> io::Result<Vec<T>> {
        let mut piece = [0; 16 * 1024];
        match recv(socket.as_raw_fd(), &mut piece, MsgFlags::MSG_DONTWAIT)? {
            0 => return Err(io::Error::new(io::ErrorKind::UnexpectedEof, "it has exited")),
            length => self.received.extend_from_slice(&piece[..length]),
        }
        let complete = self.received.iter().rposition(|byte| *byte == b'\n').map_or(0, |at| at + 1);
        let lines = self.received.drain(..complete);
        let messages = serde_json::Deserializer::from_slice(lines.as_slice()).into_iter();
        Ok(messages.collect::<Result<_, _>>()?)
    }
}
