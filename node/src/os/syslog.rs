//! The system's log: facility daemon, a datagram a line, in the forms that ctdbd 4.17.12 has for
//! `syslog:nonblocking`, `syslog:udp` and `syslog:udp-rfc5424`. Plain `syslog` is the first of them
//! here, without the C library's time stamp: the log's daemon has the time, and is never waited for.
//!
//! A line that cannot be sent is lost. Locally, without a listener or with a full queue, that is
//! known, and the next line that goes through is preceded by their number; by UDP it is not known.

use std::io::{self, Write};
use std::net::{Ipv4Addr, UdpSocket};
use std::os::unix::net::UnixDatagram;
use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};

use standin_ctdb::files::ctdb_conf::Syslog as Way;
use tracing::{Level, Metadata};
use tracing_subscriber::fmt::MakeWriter;

/// Where the C library looks for the log.
const LOG: &str = "/dev/log";
/// Where it is by UDP.
const PORT: u16 = 514;
/// The system's daemons.
const FACILITY: u8 = 3 << 3;

/// The log, and the name of the program that writes to it.
#[derive(Debug)]
pub(crate) struct Syslog {
    way: Way,
    name: String,
    socket: Mutex<Socket>,
}

#[derive(Debug)]
struct Socket {
    to: To,
    /// Lines lost since the last that went through.
    lost: u64,
}

#[derive(Debug)]
enum To {
    Local(PathBuf, Option<UnixDatagram>),
    Udp(Option<UdpSocket>),
}

impl To {
    /// Sends a line, by a new socket where the one of before is of no use any more: the log's
    /// daemon was started anew.
    fn send(&mut self, line: &[u8]) -> io::Result<()> {
        match self {
            Self::Local(path, socket) => {
                if let Some(known) = socket {
                    match known.send(line) {
                        Err(error) if error.kind() != io::ErrorKind::WouldBlock => *socket = None,
                        sent => return sent.map(drop),
                    }
                }
                let new = UnixDatagram::unbound()?;
                new.set_nonblocking(true)?;
                new.connect(path)?;
                socket.insert(new).send(line).map(drop)
            }
            Self::Udp(socket) => {
                let socket = match socket {
                    Some(known) => known,
                    None => {
                        let new = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0))?;
                        new.set_nonblocking(true)?;
                        socket.insert(new)
                    }
                };
                socket.send_to(line, (Ipv4Addr::LOCALHOST, PORT)).map(drop)
            }
        }
    }
}

impl Syslog {
    /// The log as `location` in `ctdb.conf` has it, written to by this process under a name.
    #[must_use]
    pub(crate) fn new(way: Way, name: String) -> Self {
        let to = match way {
            Way::Plain | Way::Nonblocking => To::Local(LOG.into(), None),
            Way::Udp | Way::UdpRfc5424 => To::Udp(None),
        };
        Self { way, name, socket: Mutex::new(Socket { to, lost: 0 }) }
    }

    /// Sends the lines of one event. Returns how many were lost.
    pub(super) fn write(&self, level: Level, event: &[u8]) -> u64 {
        self.send_lines(severity(level), event)
    }

    fn send_lines(&self, severity: u8, event: &[u8]) -> u64 {
        let text = String::from_utf8_lossy(event);
        let lines = text.lines().filter(|line| !line.trim().is_empty());
        lines.map(|line| u64::from(!self.send(severity, line))).sum()
    }

    /// Returns whether the line was sent.
    fn send(&self, severity: u8, text: &str) -> bool {
        let mut socket = self.socket.lock().unwrap_or_else(PoisonError::into_inner);
        if socket.lost > 0 {
            let lost = format!("lines lost here: {}", socket.lost);
            if socket.to.send(self.line(WARNING, &lost).as_bytes()).is_ok() {
                socket.lost = 0;
            }
        }
        let sent = socket.to.send(self.line(severity, text).as_bytes()).is_ok();
        socket.lost += u64::from(!sent);
        sent
    }

    fn line(&self, severity: u8, text: &str) -> String {
        // A fork has another number than what it was opened by.
        let (priority, name, pid) = (FACILITY | severity, &self.name, std::process::id());
        match self.way {
            // Syslog adds the time.
            Way::Plain | Way::Nonblocking | Way::Udp => format!("<{priority}>{name}[{pid}]: {text}"),
            Way::UdpRfc5424 => {
                let (now, host) = (crate::os::log::timestamp(), host_name());
                format!("<{priority}>1 {now} {host} {name} {pid} - - {text}")
            }
        }
    }
}

/// The host's own name, up to its first dot; `-` for none.
fn host_name() -> String {
    let name = nix::unistd::gethostname().unwrap_or_default().into_string().unwrap_or_default();
    let name = name.split('.').next().unwrap_or_default();
    if name.is_empty() { "-".to_owned() } else { name.to_owned() }
}

const ERROR: u8 = 3;
const WARNING: u8 = 4;
/// Ours have none between: what ctdbd tells as a notice is information here.
const NOTICE: u8 = 5;
const DEBUG: u8 = 7;

fn severity(level: Level) -> u8 {
    match level {
        Level::ERROR => ERROR,
        Level::WARN => WARNING,
        Level::INFO => NOTICE,
        Level::DEBUG | Level::TRACE => DEBUG,
    }
}

/// One event's lines.
#[derive(Debug)]
pub(crate) struct Lines<'s> {
    log: &'s Syslog,
    severity: u8,
}

impl Write for Lines<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.log.send_lines(self.severity, bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl<'s> MakeWriter<'s> for Syslog {
    type Writer = Lines<'s>;

    fn make_writer(&'s self) -> Lines<'s> {
        Lines { log: self, severity: NOTICE }
    }

    fn make_writer_for(&'s self, meta: &Metadata<'_>) -> Lines<'s> {
        Lines { log: self, severity: severity(*meta.level()) }
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;

    use super::*;

    fn heard(by: &UnixDatagram) -> String {
        by.set_read_timeout(Some(std::time::Duration::from_secs(10))).unwrap();
        let mut bytes = [0; 1024];
        let length = by.recv(&mut bytes).unwrap();
        String::from_utf8(bytes[..length].to_vec()).unwrap()
    }

    fn local(path: &Path) -> Syslog {
        let socket = Mutex::new(Socket { to: To::Local(path.into(), None), lost: 0 });
        Syslog { way: Way::Plain, name: "ctdbd".into(), socket }
    }

    #[test]
    fn lines_go_to_the_current_listener_and_lost_ones_are_counted() {
        let line = |priority, text| format!("<{priority}>ctdbd[{}]: {text}", std::process::id());
        let folder = tempfile::tempdir().unwrap();
        let path = &folder.path().join("log");
        let log = local(path);
        log.send(ERROR, "lost");
        let first = UnixDatagram::bind(path).unwrap();
        Lines { log: &log, severity: NOTICE }.write_all(b"one\n\ntwo\n").unwrap();
        assert_eq!(heard(&first), line(28, "lines lost here: 1"));
        assert_eq!(heard(&first), line(29, "one"));
        assert_eq!(heard(&first), line(29, "two"));
        drop(first);
        fs::remove_file(path).unwrap();
        let second = UnixDatagram::bind(path).unwrap();
        log.send(ERROR, "three");
        assert_eq!(heard(&second), line(27, "three"));
    }

    #[test]
    fn a_hung_syslog_daemon_does_not_block() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("log");
        let log = local(&path);
        let hung = UnixDatagram::bind(&path).unwrap();
        let lost = log.write(Level::INFO, "much\n".repeat(10_000).as_bytes());
        assert!((1..10_000).contains(&lost), "{lost}");
        drop(hung);
    }
}
