//! The record of moves: which address went from which node to which, when and why, as this node saw it.

use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use serde_json::json;
use standin_cluster::{Cause, CauseNode, UnixMicros};
use standin_core::host::FileError;
use standin_core::time::{Duration, Instant};
use standin_ctdb::Ctdb;
use standin_ctdb::moves::{self, Words};
use standin_ctdb::notice::Notice;
use standin_ctdb::types::Pnn;

use super::plain_words::node_name;
use crate::clock::Clock;
use crate::runtime::moves_file::{Move, MovesFile, read};

/// Moves that one answer has.
const TOLD_MAX: usize = 100;

/// The last moves of an address, a line each, as other hosts are told of them.
pub(crate) fn of(file: &Path, address: &str) -> Result<Vec<u8>, FileError> {
    let address: IpAddr = address.parse().map_err(|_| FileError::Missing)?;
    let moves = read(file).map_err(|_| FileError::Missing)?;
    let moves: Vec<_> = moves.iter().filter(|one| one.address == address).collect();
    let last = &moves[moves.len().saturating_sub(TOLD_MAX)..];
    let lines = last.iter().filter_map(|one| one.to_wire().ok());
    Ok(lines.flat_map(|line| [line.into_bytes(), b"\n".to_vec()].concat()).collect())
}

/// How nodes and times are told here.
struct Told<'a> {
    machine: &'a Ctdb,
    clock: Clock,
}

impl Told<'_> {
    fn time_of(&self, at: Instant) -> SystemTime {
        let since = self.clock.now().since(at);
        SystemTime::now() - std::time::Duration::from_micros(since.as_micros())
    }

    /// A reason as it is stored.
    fn cause(&self, reason: &moves::Reason) -> Cause {
        let resolved = reason.to_shared().resolve(
            |node| match self.machine.address(Pnn(node.0)) {
                Some(address) => CauseNode::Host { address, name: None },
                None => CauseNode::Unlisted { number: node.0 },
            },
            |at| {
                let since = self.time_of(at).duration_since(UNIX_EPOCH).unwrap_or_default();
                UnixMicros(i64::try_from(since.as_micros()).unwrap_or(i64::MAX))
            },
        );
        resolved.into()
    }
}

impl Words for Told<'_> {
    fn node(&self, node: Pnn) -> String {
        node_name(self.machine, node)
    }

    fn time(&self, at: Instant) -> String {
        let whole = humantime::format_rfc3339_millis(self.time_of(at)).to_string();
        whole.split(['T', 'Z']).nth(1).unwrap_or_default().to_owned()
    }
}

/// Follows the addresses of a machine, for the record and the log.
#[derive(Debug)]
pub struct MoveRecord {
    log: moves::MoveLog,
    clock: Clock,
    to_disk: MovesFile,
}

impl MoveRecord {
    /// Goes on with what is in the file.
    ///
    /// # Errors
    /// If the system gives no thread.
    pub fn open(file: PathBuf, clock: Clock) -> io::Result<Self> {
        let (to_disk, records) = MovesFile::open(file)?;
        let log = moves::MoveLog::after(
            records.iter().map(|one| (one.moved.address, one.moved.to.map(Pnn))).collect(),
        );
        Ok(Self { log, clock, to_disk })
    }

    /// What the machine noticed may be why an address moves.
    pub fn noticed(&mut self, machine: &Ctdb, notice: &Notice) {
        self.log.noticed(self.clock.now(), machine, notice);
    }

    /// Why an address comes to this node just now, or leaves it.
    #[must_use]
    pub fn why_now(&self, machine: &Ctdb, address: IpAddr, comes: bool) -> String {
        self.log.why_now(self.clock.now(), machine, address, comes).told(&Told { machine, clock: self.clock })
    }

    /// Why this node may have addresses, or may not any more.
    #[must_use]
    pub fn why_it_may_serve(&self, machine: &Ctdb, may: bool) -> String {
        self.log.why_it_may_serve(self.clock.now(), machine, may).told(&Told { machine, clock: self.clock })
    }

    /// Looks for addresses that have moved, and returns the moves.
    pub fn turned(&mut self, machine: &Ctdb) -> Vec<moves::Move> {
        let moves = self.log.look(self.clock.now(), machine);
        if moves.is_empty() {
            return moves;
        }
        let told = Told { machine, clock: self.clock };
        tell(&moves, &told);
        let record = |one: &moves::Move| Move {
            time: humantime::format_rfc3339_micros(told.time_of(one.began)).to_string(),
            address: one.address,
            from: one.from.map(|from| from.0),
            to: one.to.map(|to| to.0),
            why: told.cause(&one.reason),
        };
        self.to_disk.record(moves.iter().map(record));
        moves
    }
}

/// Addresses that a line of the log names.
const NAMED_MAX: usize = 10;
/// Nodes hear of each other's addresses ten times a second.
const HEARD_WITHIN: Duration = Duration::from_millis(100);

/// From which node, to which, and why.
type Way = (Option<Pnn>, Option<Pnn>, String);

/// A line of the log for all addresses that went the same way for the same reason.
fn tell(moves: &[moves::Move], told: &Told<'_>) {
    let mut ways: BTreeMap<Way, Vec<&moves::Move>> = BTreeMap::new();
    for one in moves {
        ways.entry((one.from, one.to, one.reason.told(told))).or_default().push(one);
    }
    for ((from, to, why), moves) in ways {
        let all: Vec<_> = moves.iter().map(|one| one.address).collect();
        let longest = moves.iter().map(|one| one.unserved).max().unwrap_or_default();
        let facts = log_facts(&all, from, to, longest, &why);
        let out = match longest {
            time if from == to => format!("{} ms", time.as_micros().div_ceil(1_000)),
            time if time < HEARD_WITHIN => "less than 0.1 s".to_owned(),
            time => format!("{:.1} s", time.as_micros() as f64 / 1e6),
        };
        let all = shorten_list(&all);
        match (from.map(|from| told.node(from)), to.map(|to| told.node(to))) {
            (Some(from), Some(to)) if from == to => {
                tracing::info!(kind = "moved", %facts, "moved {all}: {why}; down for {out}");
            }
            (Some(from), Some(to)) => {
                tracing::info!(kind = "moved", %facts, "moved {all} from {from} to {to}: {why}; down for {out}");
            }
            (None, Some(to)) => tracing::info!(kind = "moved", %facts, "moved {all} to {to}: {why}"),
            (_, None) => tracing::warn!(kind = "moved", %facts, "moved {all}: NOT SERVED any more: {why}"),
        }
    }
}

/// The facts of the event `moved`.
pub(crate) fn log_facts(
    addresses: &[IpAddr],
    from: Option<Pnn>,
    to: Option<Pnn>,
    unserved: Duration,
    why: &str,
) -> serde_json::Value {
    json!({ "addresses": addresses, "from": from, "to": to, "unserved": unserved.as_micros(), "why": why })
}

fn shorten_list(all: &[IpAddr]) -> String {
    let named: Vec<_> = all.iter().take(NAMED_MAX).map(ToString::to_string).collect();
    match all.len() - named.len() {
        0 => named.join(", "),
        more => format!("{} and {more} more", named.join(", ")),
    }
}
