//! systemd's journal, by its [native protocol](https://systemd.io/JOURNAL_NATIVE_PROTOCOL/). Entries are encoded by the
//! thread that logs and sent by the log's thread; `tracing-journald` would send them at once, and block.

use std::fmt::Debug;
use std::io;
use std::os::unix::net::UnixDatagram;
use std::path::Path;

use nix::sys::socket::{setsockopt, sockopt};
use tracing::field::{Field, Visit};
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::Layer;
use tracing_subscriber::layer::Context;

use super::queue::Queue;

const SOCKET: &str = "/run/systemd/journal/socket";
/// The send buffer limits the size of an entry. One can name thousands of addresses.
const SEND_BUFFER_BYTES: usize = 8 << 20;

/// A socket for sending entries.
pub(super) struct Journal(UnixDatagram);

impl Journal {
    /// Fails if no journal listens.
    pub(super) fn open() -> io::Result<Self> {
        // Unlike sending, this does not wait for the journal.
        UnixDatagram::unbound()?.connect(SOCKET)?;
        let socket = UnixDatagram::unbound()?;
        if setsockopt(&socket, sockopt::SndBufForce, &SEND_BUFFER_BYTES).is_err() {
            setsockopt(&socket, sockopt::SndBuf, &SEND_BUFFER_BYTES)?;
        }
        Ok(Self(socket))
    }

    /// Blocks while the journal's queue is full.
    pub(super) fn send(&self, entry: &[u8]) -> io::Result<()> {
        self.0.send_to(entry, SOCKET).map(drop)
    }
}

/// Turns events into entries.
pub(super) struct Entries {
    queue: Queue,
    program: String,
}

impl Entries {
    pub(super) fn new(queue: Queue) -> Self {
        let path = std::env::args_os().next().unwrap_or_default();
        Self { queue, program: Path::new(&path).file_name().unwrap_or_default().to_string_lossy().into() }
    }
}

impl<S: Subscriber> Layer<S> for Entries {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let (about, mut entry) = (event.metadata(), Entry(Vec::new()));
        let priority = match *about.level() {
            Level::ERROR => "3",
            Level::WARN => "4",
            Level::INFO => "5",
            Level::DEBUG => "6",
            Level::TRACE => "7",
        };
        entry.put("PRIORITY", priority);
        entry.put("TARGET", &super::targets::of(about.target()));
        if let Some((file, line)) = about.file().zip(about.line()) {
            entry.put("CODE_FILE", file);
            entry.put("CODE_LINE", &line.to_string());
        }
        entry.put("SYSLOG_IDENTIFIER", &self.program);
        event.record(&mut entry);
        self.queue.push(*about.level(), entry.0);
    }
}

struct Entry(Vec<u8>);

impl Entry {
    /// Appends a field in the form that allows any value: its name, its length, its bytes.
    fn put(&mut self, name: &str, value: &str) {
        let length = (value.len() as u64).to_le_bytes();
        self.0.extend([name.as_bytes(), b"\n", &length, value.as_bytes(), b"\n"].concat());
    }
}

impl Visit for Entry {
    fn record_str(&mut self, field: &Field, value: &str) {
        match field.name() {
            "message" => self.put("MESSAGE", value),
            name => self.put(&format!("F_{}", name.to_ascii_uppercase()), value),
        }
    }

    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        self.record_str(field, &format!("{value:?}"));
    }
}
