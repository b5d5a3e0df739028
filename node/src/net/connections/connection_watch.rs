//! A thread that lists the TCP connections of some addresses again and again, and reports the differences.
//!
//! The kernel has no notification for a new connection, and a listing costs about a microsecond for each socket. So the
//! thread lists only when the kernel's counters show a change, and pauses in proportion to the processor time that it took.

use std::collections::{BTreeMap, HashSet};
use std::fs::File;
use std::net::IpAddr;
use std::os::unix::fs::FileExt as _;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::{Duration, Instant};
use std::{io, thread};

use nix::errno::Errno;
use nix::time::ClockId;
use standin_cluster::Connection;
use standin_core::host::Placed;

use super::conntrack::{self, Translations};
use super::tcp_sockets::{AWAITED, LocalEnd, TcpSockets};
use crate::clock;

/// The counters of this thread's network namespace. The file stays open, which saves a path lookup at each poll.
const SNMP: &str = "/proc/thread-self/net/snmp";
/// The shortest time between two listings.
const INTERVAL_MIN: Duration = Duration::from_millis(200);
/// The longest, whatever a listing costs.
const INTERVAL_MAX: Duration = Duration::from_secs(15);
/// The pause after a listing, in multiples of its processor time.
const PAUSE_FACTOR: u32 = 75;
/// Even an empty listing walks the kernel's whole table, which is large on a host with much memory. So the pause is this
/// multiple instead, up to the time after it.
const STEADY_FACTOR: u32 = 500;
const STEADY_PAUSE: Duration = Duration::from_secs(1);
/// So much of a quiet time counts towards later pauses, so that a burst of new connections is listed without delay.
const CREDIT: Duration = Duration::from_secs(3);

/// How the connections of an address have changed.
#[derive(Debug)]
pub(crate) struct Changes {
    pub(crate) address: IpAddr,
    /// As given to [`ConnectionWatch::watch`].
    pub(crate) serial: u64,
    pub(crate) opened: Vec<Connection>,
    pub(crate) closed: Vec<Connection>,
}

#[derive(Debug)]
struct Watched {
    end: LocalEnd,
    serial: u64,
    known: HashSet<Connection>,
}

/// Ends its thread when it is dropped.
#[derive(Debug)]
pub(crate) struct ConnectionWatch(Sender<(IpAddr, Option<Watched>)>);

impl ConnectionWatch {
    /// Starts the thread, which has no real-time priority.
    pub(crate) fn start(report: impl Fn(Changes) + Send + 'static) -> io::Result<Self> {
        let (requests, received) = channel();
        thread::Builder::new().name("connections".into()).spawn(move || run(&received, &report))?;
        Ok(Self(requests))
    }

    /// Reports all connections of an address, and then their changes. `index` is that of its interface.
    pub(crate) fn watch(&self, placed: &Placed, index: u32, serial: u64) {
        let watched = Watched { end: LocalEnd::of(placed, index), serial, known: HashSet::new() };
        let _ = self.0.send((placed.address, Some(watched)));
    }

    /// Stops that. A listing that has begun is still reported.
    pub(crate) fn unwatch(&self, address: IpAddr) {
        let _ = self.0.send((address, None));
    }
}

fn run(requests: &Receiver<(IpAddr, Option<Watched>)>, report: &dyn Fn(Changes)) {
    let (mut all, mut listed_at, mut failure) = (BTreeMap::new(), None::<Vec<u64>>, None);
    let (mut due, mut paid_until) = (Instant::now(), Instant::now());
    let snmp = File::open(SNMP).ok();
    let (mut translations, mut translated_at, mut translations_due) = (Translations::new(), None, due);
    loop {
        let timeout =
            if all.is_empty() { Duration::MAX } else { due.saturating_duration_since(Instant::now()) };
        match requests.recv_timeout(timeout) {
            Ok((address, Some(watched))) => {
                all.insert(address, watched);
                (listed_at, translated_at) = (None, None);
            }
            Ok((address, None)) => drop(all.remove(&address)),
            Err(RecvTimeoutError::Disconnected) => return,
            Err(RecvTimeoutError::Timeout) => {
                let (now, counters) = (Instant::now(), snmp.as_ref().and_then(counters));
                // Paced separately: a router may track a million connections, and have few sockets.
                if now >= translations_due && (counters.is_none() || counters != translated_at) {
                    let before = processor_time();
                    translations = conntrack::translations(&all.keys().copied().collect());
                    translations_due = now + (processor_time() - before) * PAUSE_FACTOR;
                    translated_at.clone_from(&counters);
                    listed_at.take_if(|_| !translations.is_empty());
                }
                if counters.is_none() || counters != listed_at {
                    let before = processor_time();
                    let error = list(&mut all, &translations, report).err();
                    if let Some(error) = error.filter(|error| failure != Some(*error)) {
                        tracing::warn!(%error, "cannot list TCP connections: clients are not reset at a failover");
                    }
                    (listed_at, failure) = (counters.filter(|_| error.is_none()), error);
                    let pause = pause_after(processor_time() - before);
                    paid_until = paid_until.max(now.checked_sub(CREDIT).unwrap_or(now)) + pause;
                    paid_until = paid_until.min(now + INTERVAL_MAX);
                }
                due = paid_until.max(now + INTERVAL_MIN);
            }
        }
    }
}

fn pause_after(listing: Duration) -> Duration {
    (listing * STEADY_FACTOR).min(STEADY_PAUSE).max(listing * PAUSE_FACTOR)
}

fn list(
    all: &mut BTreeMap<IpAddr, Watched>,
    translations: &Translations,
    report: &dyn Fn(Changes),
) -> Result<(), Errno> {
    let ends: Vec<_> = all.values().map(|watched| watched.end).collect();
    let mut found = BTreeMap::<_, Vec<_>>::new();
    for (_, connection) in TcpSockets::open()?.serving(&ends, translations, AWAITED)? {
        // Both ends of a connection within this host go with it.
        if connection.server.ip() != connection.client.ip() {
            found.entry(connection.server.ip()).or_default().push(connection);
        }
    }
    for (&address, Watched { serial, known, .. }) in all {
        let now: HashSet<_> = found.remove(&address).unwrap_or_default().into_iter().collect();
        let opened: Vec<_> = now.iter().filter(|connection| !known.remove(connection)).copied().collect();
        let closed: Vec<_> = std::mem::replace(known, now).into_iter().collect();
        if !opened.is_empty() || !closed.is_empty() {
            report(Changes { address, serial: *serial, opened, closed });
        }
    }
    Ok(())
}

/// Counters of which one changes when a TCP connection of this network namespace is opened or closed.
fn counters(snmp: &File) -> Option<Vec<u64>> {
    // The file usually has 1.5 KiB. Without counters, every poll lists the connections.
    let mut text = [0; 8 << 10];
    let length = snmp.read_at(&mut text, 0).ok().filter(|length| *length < text.len())?;
    counters_in(str::from_utf8(&text[..length]).ok()?)
}

fn counters_in(snmp: &str) -> Option<Vec<u64>> {
    let mut lines = snmp.lines().filter(|line| line.starts_with("Tcp:")).map(str::split_whitespace);
    let columns: Vec<_> = lines.next()?.zip(lines.next()?).collect();
    let value = |wanted: &&str| columns.iter().find(|(name, _)| name == wanted)?.1.parse().ok();
    ["ActiveOpens", "PassiveOpens", "CurrEstab"].iter().map(value).collect()
}

/// The processor time that this thread has used.
pub(in crate::net) fn processor_time() -> Duration {
    Duration::from_micros(clock::read(ClockId::CLOCK_THREAD_CPUTIME_ID))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tcp_counters_are_found_by_name() {
        let snmp = "Ip: Forwarding\nIp: 1\nTcp: MaxConn ActiveOpens PassiveOpens CurrEstab InSegs\nTcp: -1 7 8 9 10\n";
        assert_eq!(counters_in(snmp), Some(vec![7, 8, 9]));
        assert_eq!(counters_in(&snmp.replace("CurrEstab", "Other")), None);
    }

    #[test]
    fn the_open_file_shows_a_new_connection() {
        let snmp = File::open(SNMP).unwrap();
        let before = counters(&snmp).unwrap();
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let _client = std::net::TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        assert!(counters(&snmp).unwrap()[0] > before[0]);
    }
}
