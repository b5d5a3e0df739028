//! The record of moves: which address went from which node to which, when and why, as this node saw it.
//!
//! A line of JSON each, in a file that survives a restart. Nothing waits for the disk, and nothing but the record
//! suffers if it is full: what cannot be written is lost.

use std::collections::BTreeMap;
use std::fs::{self, OpenOptions};
use std::io::{self, Read as _, Seek as _, SeekFrom, Write as _};
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread;
use std::time::SystemTime;

use serde::{Deserialize, Serialize};
use serde_json::json;
use standin_core::ctdb::Ctdb;
use standin_core::ctdb::moves::{self, Words};
use standin_core::ctdb::notice::Notice;
use standin_core::ctdb::types::Pnn;
use standin_core::host::FileError;
use standin_core::time::{Duration, Instant};

use super::plain_words::node_name;
use crate::runtime::clock::Clock;

pub use crate::compat::host_ops::*;

/// Moves that are kept.
pub const KEPT: usize = 1000;
/// Batches that may wait for the disk.
const WAITING: usize = 64;

/// One move of one address.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Move {
    /// When it began, as the log writes times.
    pub time: String,
    /// What moved.
    pub address: IpAddr,
    /// The node that had it; none if no node had.
    pub from: Option<u32>,
    /// The node that has it now; none if no node has. The same as before if it was repaired there.
    pub to: Option<u32>,
    /// For people.
    pub why: String,
}

/// Where a daemon with this control socket keeps its record: beside the socket, unless that is gone with the
/// next boot.
#[must_use]
pub fn file_of(socket: &Path) -> PathBuf {
    lasting_folder(socket).join("moves.json")
}

/// Where a daemon with this control socket keeps what is to outlive it.
pub(super) fn lasting_folder(socket: &Path) -> PathBuf {
    if socket.starts_with("/run") || socket.starts_with("/var/run") {
        PathBuf::from("/var/lib/standin")
    } else {
        socket.parent().map(PathBuf::from).unwrap_or_default()
    }
}

/// The moves of a file, the oldest first. A line that was torn is passed over.
///
/// # Errors
/// If there is a file, and it cannot be read.
pub fn read(file: &Path) -> io::Result<Vec<Move>> {
    match fs::read(file) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        text => Ok(parse(&text?)),
    }
}

/// Moves that one answer has.
const TOLD_MAX: usize = 100;

/// The last moves of an address, a line each, as other hosts are told of them.
pub(crate) fn of(file: &Path, address: &str) -> Result<Vec<u8>, FileError> {
    let address: IpAddr = address.parse().map_err(|_| FileError::Missing)?;
    let moves = read(file).map_err(|_| FileError::Missing)?;
    let moves: Vec<_> = moves.iter().filter(|one| one.address == address).collect();
    let last = &moves[moves.len().saturating_sub(TOLD_MAX)..];
    let lines = last.iter().filter_map(|one| serde_json::to_string(one).ok());
    Ok(lines.flat_map(|line| [line.into_bytes(), b"\n".to_vec()].concat()).collect())
}

/// The moves of such an answer, or of a file: one that was torn is passed over.
#[must_use]
pub fn parse(text: &[u8]) -> Vec<Move> {
    text.split(|byte| *byte == b'\n').filter_map(|line| serde_json::from_slice(line).ok()).collect()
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
    to_disk: SyncSender<Vec<Move>>,
}

impl MoveRecord {
    /// Goes on with what is in the file.
    ///
    /// # Errors
    /// If the system gives no thread.
    pub fn open(file: PathBuf, clock: Clock) -> io::Result<Self> {
        let known = read(&file).unwrap_or_default();
        let log = moves::MoveLog::after(known.iter().map(|one| (one.address, one.to.map(Pnn))).collect());
        let (to_disk, moves) = sync_channel(WAITING);
        thread::Builder::new().name("moves".into()).spawn(move || write_all(&file, known.len(), &moves))?;
        Ok(Self { log, clock, to_disk })
    }

    /// What the machine noticed may be why an address moves.
    pub fn noticed(&mut self, machine: &Ctdb, notice: &Notice) {
        self.log.noticed(self.clock.now(), machine, notice);
    }

    /// A health check of this node has failed, and says so itself.
    pub fn check_failed(&mut self, words: String) {
        self.log.check_failed(words.into());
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
            why: one.reason.told(&told),
        };
        if self.to_disk.try_send(moves.iter().map(record).collect()).is_err() {
            tracing::debug!("the record of moves lacks some: the disk is too slow");
        }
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
        let facts = json!({
            "addresses": all,
            "from": from.map(|from| from.0),
            "to": to.map(|to| to.0),
            "unserved": longest.as_micros(),
            "why": why,
        });
        let out = match longest {
            time if from == to => format!("{} ms", time.as_micros().div_ceil(1_000)),
            time if time < HEARD_WITHIN => "less than 0.1 s".to_owned(),
            time => format!("{:.1} s", time.as_micros() as f64 / 1e6),
        };
        let all = shorten_list(&all);
        match (from.map(|from| told.node(from)), to.map(|to| told.node(to))) {
            (Some(from), Some(to)) if from == to => {
                tracing::info!(kind = "moved", %facts, "moved {all}: {why}; out for {out}");
            }
            (Some(from), Some(to)) => {
                tracing::info!(kind = "moved", %facts, "moved {all} from {from} to {to}: {why}; out for {out}");
            }
            (None, Some(to)) => tracing::info!(kind = "moved", %facts, "moved {all} to {to}: {why}"),
            (_, None) => tracing::warn!(kind = "moved", %facts, "moved {all}: NOT SERVED any more: {why}"),
        }
    }
}

fn shorten_list(all: &[IpAddr]) -> String {
    let named: Vec<_> = all.iter().take(NAMED_MAX).map(ToString::to_string).collect();
    match all.len() - named.len() {
        0 => named.join(", "),
        more => format!("{} and {more} more", named.join(", ")),
    }
}

/// Writes what comes until the daemon ends. `lines`: how many the file has.
fn write_all(file: &Path, mut lines: usize, moves: &Receiver<Vec<Move>>) {
    let mut failed = false;
    for batch in moves {
        let count = batch.len();
        let written = append(file, &batch).and_then(|()| {
            lines += count;
            if lines > 2 * KEPT {
                lines = shorten(file)?;
            }
            Ok(())
        });
        if let Err(error) = &written
            && !failed
        {
            tracing::warn!(%error, "cannot write {}: `standin why` does not know of later moves", file.display());
        }
        failed = written.is_err();
    }
}

/// Adds lines in one piece.
fn append(file: &Path, moves: &[Move]) -> io::Result<()> {
    if let Some(folder) = file.parent() {
        fs::create_dir_all(folder)?;
    }
    let mut text = Vec::new();
    let mut file = OpenOptions::new().read(true).append(true).create(true).open(file)?;
    if file.seek(SeekFrom::End(-1)).is_ok() {
        let mut last = [0];
        file.read_exact(&mut last)?;
        // The line before was torn.
        if last != *b"\n" {
            text.push(b'\n');
        }
    }
    for one in moves {
        serde_json::to_writer(&mut text, one)?;
        text.push(b'\n');
    }
    file.write_all(&text)
}

/// Leaves the last moves only: the old file, or the new one, and never half of one.
fn shorten(file: &Path) -> io::Result<usize> {
    let moves = read(file)?;
    let kept = &moves[moves.len().saturating_sub(KEPT)..];
    let new = file.with_extension("new");
    let _ = fs::remove_file(&new);
    append(&new, kept)?;
    fs::rename(&new, file)?;
    Ok(kept.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn moved(number: u32) -> Move {
        let (time, address) = (crate::os::log::timestamp(), IpAddr::from([192, 0, 2, 1]));
        Move { time, address, from: Some(number), to: None, why: "node 1 was lost".into() }
    }

    #[test]
    fn a_torn_line_costs_itself_alone_and_the_file_stays_short() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("run/moves.json");
        assert_eq!(read(&file).unwrap(), []);
        append(&file, &[moved(1)]).unwrap();
        let whole = fs::read(&file).unwrap();
        fs::write(&file, [&whole[..], &whole[..whole.len() / 2]].concat()).unwrap();
        append(&file, &[moved(2)]).unwrap();
        let from: Vec<_> = read(&file).unwrap().iter().map(|one| one.from).collect();
        assert_eq!(from, [Some(1), Some(2)]);

        let (send, receive) = sync_channel(3);
        let many = |from: u32| (from..from + KEPT as u32).map(moved).collect();
        for batch in 0..3 {
            send.send(many(batch * 10_000)).unwrap();
        }
        drop(send);
        write_all(&file, 2, &receive);
        let kept = read(&file).unwrap();
        let last = kept.last().and_then(|one| one.from);
        assert!((KEPT..=2 * KEPT).contains(&kept.len()) && last == Some(20_000 + KEPT as u32 - 1));
    }

    #[test]
    fn the_record_outlives_a_boot() {
        assert_eq!(file_of(Path::new("/run/standin/ctdbd.socket")), Path::new("/var/lib/standin/moves.json"));
        assert_eq!(file_of(Path::new("/srv/ctdb/run/ctdbd.socket")), Path::new("/srv/ctdb/run/moves.json"));
    }
}
