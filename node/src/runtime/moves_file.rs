//! `moves.json`, the moves that this node has seen: one line of JSON for each. Later releases add fields, which earlier
//! ones ignore.
//!
//! Everybody may read it. A move whose reason quotes a command's output is also in `moves-private.json`, with that output.
//!
//! Nothing waits for the disk, and only the history suffers if it is full: what cannot be written is lost.

mod lines;

use std::collections::BTreeMap;
use std::fs::{self, OpenOptions};
use std::io::{self, Read as _, Seek as _, SeekFrom, Write as _};
use std::net::IpAddr;
use std::os::unix::fs::{OpenOptionsExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread;
use std::time::{Duration, UNIX_EPOCH};

use standin_cluster::{Cause, MoveRecord, MoveStage, Reader};

use self::lines::{Entry, Line};
use super::private_files::{self, private_path};
use crate::os::atomic_file::{self, Durability};
use crate::os::mutex::lock;
use crate::os::{blocking, instance};

/// Moves that are kept.
pub(crate) const KEPT: usize = 1000;
/// Batches that may wait for the disk.
const WAITING: usize = 64;
/// How long a starting daemon waits for the history.
const READ_TIMEOUT: Duration = Duration::from_secs(2);
/// How long an exiting daemon waits for the disk.
const FLUSH_TIMEOUT: Duration = Duration::from_millis(500);

/// One move of one address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Move {
    /// When it began, as the log writes times.
    pub time: String,
    /// What moved.
    pub address: IpAddr,
    /// The node that had it; none if no node had.
    pub from: Option<u32>,
    /// The node that has it now; none if no node has. The same as before if it was repaired there.
    pub to: Option<u32>,
    /// Its cause.
    pub why: Cause,
}

impl Move {
    /// The line that a daemon in CTDB mode sends to an operator on another host. [`parse`] reads it.
    pub(crate) fn to_wire(&self) -> serde_json::Result<String> {
        serde_json::to_string(&Line::without_reason(&self.clone().into(), Reader::OPERATOR))
    }
}

/// A move, and what only a `standin.toml` cluster records about it.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Record {
    pub(crate) moved: Move,
    /// The addresses of the two nodes. Their numbers may mean other hosts by now.
    pub(crate) from_address: Option<IpAddr>,
    pub(crate) to_address: Option<IpAddr>,
    /// The downtime that ended with it, if known.
    pub(crate) down_seconds: Option<f64>,
    /// That is an upper bound.
    pub(crate) at_most: bool,
    pub(crate) stage: MoveStage,
}

impl From<Move> for Record {
    fn from(moved: Move) -> Self {
        let (from_address, to_address, down_seconds, at_most, stage) = Default::default();
        Self { moved, from_address, to_address, down_seconds, at_most, stage }
    }
}

impl From<MoveRecord> for Record {
    fn from(one: MoveRecord) -> Self {
        let MoveRecord { address, from, to, from_address, to_address, why, at_most, stage, .. } = one;
        let time = UNIX_EPOCH + Duration::from_micros(u64::try_from(one.unix_micros).unwrap_or(0));
        let moved = Move { time: humantime::format_rfc3339_micros(time).to_string(), address, from, to, why };
        // Every release reads this field as the whole downtime, or as an upper bound.
        let downtime = if one.at_least { None } else { one.downtime };
        let down_seconds = downtime.map(|time| time.as_micros().div_ceil(1_000) as f64 / 1e3);
        let at_most = at_most && down_seconds.is_some();
        Self { moved, from_address, to_address, down_seconds, at_most, stage }
    }
}

/// The last holder of each address by number and address, or that there was none. Where that is unknown, there is no entry.
pub(crate) fn last_holders(records: &[Record]) -> BTreeMap<IpAddr, Option<(u32, IpAddr)>> {
    let mut holders = BTreeMap::new();
    for Record { moved, to_address, stage, .. } in records {
        if *stage == MoveStage::Provisional || moved.to.is_some() != to_address.is_some() {
            holders.remove(&moved.address);
        } else {
            holders.insert(moved.address, moved.to.zip(*to_address));
        }
    }
    holders
}

/// The node that has served each address last, even if an outage has followed.
pub(crate) fn last_servers(records: &[Record]) -> BTreeMap<IpAddr, IpAddr> {
    records.iter().filter_map(|one| Some((one.moved.address, one.to_address.or(one.from_address)?))).collect()
}

/// The records without the provisional ones that a later record has settled.
pub(crate) fn settled(records: impl Iterator<Item = Record>) -> Vec<Record> {
    let mut all: Vec<Record> = Vec::new();
    for one in records {
        if matches!(one.stage, MoveStage::Resolved | MoveStage::Withdrawn) {
            all.pop_if(|last| last.stage == MoveStage::Provisional);
        }
        if one.stage != MoveStage::Withdrawn {
            let stage = if one.stage == MoveStage::Provisional { one.stage } else { MoveStage::Final };
            all.push(Record { stage, ..one });
        }
    }
    all
}

/// The moves of a file, the oldest first. A line that was torn is passed over.
///
/// # Errors
/// If there is a file, and it cannot be read.
pub fn read(file: &Path) -> io::Result<Vec<Move>> {
    Ok(read_records(file)?.into_iter().map(|record| record.moved).collect())
}

/// The same with all fields. Reasons are complete if the caller may read the private file.
pub(crate) fn read_records(file: &Path) -> io::Result<Vec<Record>> {
    Ok(read_entries(file)?.into_iter().map(Entry::into_record).collect())
}

fn read_entries(file: &Path) -> io::Result<Vec<Entry>> {
    let public = read_lines(file)?;
    let private = read_lines(&private_path(file)).unwrap_or_default();
    Ok(lines::pair(public, &private))
}

fn read_lines(file: &Path) -> io::Result<Vec<Line>> {
    match fs::read(file) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        text => Ok(lines::parse(&text?)),
    }
}

/// The moves in a text of that format. A torn line is skipped.
#[must_use]
pub fn parse(text: &[u8]) -> Vec<Move> {
    parse_records(text).into_iter().map(|record| record.moved).collect()
}

fn parse_records(text: &[u8]) -> Vec<Record> {
    lines::pair(lines::parse(text), &[]).into_iter().map(Entry::into_record).collect()
}

/// Appends to the file from a thread of its own.
#[derive(Debug)]
pub(crate) struct MovesFile {
    to_disk: Option<SyncSender<Vec<Record>>>,
    /// Disconnects when the thread has ended. The mutex only makes the type `Sync`.
    ended: Mutex<Receiver<()>>,
}

/// Waits a moment for the last moves to be written.
impl Drop for MovesFile {
    fn drop(&mut self) {
        self.to_disk = None;
        let _ = lock(&self.ended).recv_timeout(FLUSH_TIMEOUT);
    }
}

impl MovesFile {
    /// Opens the file, and returns with it what it has recorded.
    pub(crate) fn open(file: PathBuf) -> io::Result<(Self, Vec<Record>)> {
        let path = file.clone();
        let known = blocking::within(READ_TIMEOUT, move || read_records(&path)).flatten().unwrap_or_default();
        let (lines, (to_disk, moves)) = (known.len(), sync_channel(WAITING));
        let (running, ended) = sync_channel(0);
        thread::Builder::new().name("moves".into()).spawn(move || {
            if let Err(error) = withhold_old_output(&file) {
                let _ = fs::set_permissions(&file, fs::Permissions::from_mode(0o600));
                tracing::warn!(%error, "cannot remove the output of checks from {}", file.display());
            }
            write_all(&file, lines, &moves);
            drop(running);
        })?;
        Ok((Self { to_disk: Some(to_disk), ended: Mutex::new(ended) }, known))
    }

    /// Queues moves for the disk, or drops them if too many are waiting.
    pub(crate) fn record(&self, moves: impl IntoIterator<Item = impl Into<Record>>) {
        let moves = moves.into_iter().map(Into::into).collect();
        if self.to_disk.as_ref().is_some_and(|to_disk| to_disk.try_send(moves).is_err()) {
            tracing::debug!("some moves were not recorded: the disk is too slow");
        }
    }
}

/// Writes what comes until the daemon ends. `lines`: how many the file has.
fn write_all(file: &Path, mut lines: usize, moves: &Receiver<Vec<Record>>) {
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
            let why = instance::command("why");
            tracing::warn!(%error, "cannot write {}: {why} will not show later moves", file.display());
        }
        failed = written.is_err();
    }
}

/// What the two files have of some moves.
#[derive(Default)]
struct Texts {
    public: String,
    private: String,
}

fn encode(entries: impl Iterator<Item = Entry>) -> io::Result<Texts> {
    let mut texts = Texts::default();
    for Entry { public, private } in entries {
        texts.public += &(serde_json::to_string(&public)? + "\n");
        if let Some(private) = private {
            texts.private += &(serde_json::to_string(&private)? + "\n");
        }
    }
    Ok(texts)
}

fn append(file: &Path, moves: &[Record]) -> io::Result<()> {
    if let Some(folder) = file.parent() {
        fs::create_dir_all(folder)?;
    }
    let Texts { public, private } = encode(moves.iter().map(Entry::new))?;
    let details = match private.is_empty() {
        true => Ok(()),
        false => append_lines(&private_path(file), 0o600, &private)
            .and_then(|()| private_files::share(&private_path(file))),
    };
    append_lines(file, 0o666, &public).and(details)
}

/// Adds lines in one piece. `mode` is for a new file.
fn append_lines(file: &Path, mode: u32, lines: &str) -> io::Result<()> {
    let mut text = Vec::new();
    let mut file = OpenOptions::new().read(true).append(true).create(true).mode(mode).open(file)?;
    if file.seek(SeekFrom::End(-1)).is_ok() {
        let mut last = [0];
        file.read_exact(&mut last)?;
        // The line before was torn.
        if last != *b"\n" {
            text.push(b'\n');
        }
    }
    text.extend_from_slice(lines.as_bytes());
    file.write_all(&text)
}

/// Leaves the last moves only.
fn shorten(file: &Path) -> io::Result<usize> {
    let mut entries = read_entries(file)?;
    let kept = entries.split_off(entries.len().saturating_sub(KEPT));
    let count = kept.len();
    replace(file, kept).map(|()| count)
}

/// Files of 0.3.0 and earlier have the output of checks in the public file. This moves it into the private one.
fn withhold_old_output(file: &Path) -> io::Result<()> {
    let _ = fs::remove_file(file.with_extension("new"));
    let text = fs::read(file).unwrap_or_default();
    if String::from_utf8_lossy(&text).lines().any(lines::shows_old_output) {
        replace(file, read_entries(file)?)
    } else {
        Ok(())
    }
}

/// Replaces each of the two files atomically. The lines keep the words of the release that has written them.
fn replace(file: &Path, mut entries: Vec<Entry>) -> io::Result<()> {
    for entry in &mut entries {
        entry.withhold_old_output();
    }

    let Texts { public, private } = encode(entries.into_iter())?;
    private_files::replace(&private_path(file), private.as_bytes())?;
    atomic_file::replace(file, public.as_bytes(), 0o666, Durability::Durable)
}

#[cfg(test)]
mod tests {
    use standin_cluster::{CauseNode, Ending, Failure, Obstacle, Reason, ServiceFault};

    use super::*;

    fn moved(number: u32) -> Record {
        let (time, address) = (crate::os::log::timestamp(), IpAddr::from([192, 0, 2, 1]));
        Move { time, address, from: Some(number), to: None, why: Cause::of_stored("node 1 was lost", None) }
            .into()
    }

    #[test]
    fn a_restart_resumes_only_with_holders_whose_address_is_recorded() {
        let text = r#"{"time":"","address":"192.0.2.1","from":0,"to":1,"why":"format 1"}
            {"time":"","address":"192.0.2.2","from":0,"to":null,"why":"format 1"}
            {"time":"","address":"192.0.2.3","from":0,"to":1,"why":"","to_address":"10.0.0.2","down_seconds":0.4}
            {"time":"","address":"192.0.2.4","from":0,"to":1,"why":"","to_address":"10.0.0.2"}
            {"time":"","address":"192.0.2.4","from":1,"to":null,"why":"","stage":"provisional"}"#;
        assert_eq!(parse(text.as_bytes()).len(), 5);
        let expected =
            [([192, 0, 2, 2].into(), None), ([192, 0, 2, 3].into(), Some((1, [10, 0, 0, 2].into())))];
        assert_eq!(last_holders(&parse_records(text.as_bytes())), expected.into());
    }

    #[test]
    fn output_stays_private_through_upgrades_and_downgrades() {
        let directory = tempfile::tempdir().unwrap();
        let (file, mut all) = (directory.path().join("moves.json"), Vec::new());
        for number in 0..4 {
            let mut one = moved(number);
            one.moved.time = number.to_string();
            let sentence = format!("node 1 was unhealthy: check db is down: timed out: hunter{number}");
            one.moved.why = Cause::of_stored(&sentence, None);
            if number % 2 == 0 {
                // As 0.3.0 writes it, and then a torn line.
                let line = one.moved.to_wire().unwrap();
                append_lines(&file, 0o644, &format!("{line}\n{}", &line[..line.len() - 2])).unwrap();
                withhold_old_output(&file).unwrap();
            } else {
                append(&file, std::slice::from_ref(&one)).unwrap();
            }
            all.push(one);
            let public = fs::read_to_string(&file).unwrap();
            assert!(!public.contains("hunter") && parse(public.as_bytes()).len() == all.len(), "{public}");
            assert_eq!(fs::metadata(private_path(&file)).unwrap().permissions().mode() & 0o777, 0o600);
            let shown = |records: &[Record]| {
                Vec::from_iter(
                    records
                        .iter()
                        .map(|record| serde_json::json!(Line::without_reason(record, Reader::OPERATOR))),
                )
            };
            assert_eq!(shown(&read_records(&file).unwrap()), shown(&all));
        }
    }

    fn sentences(records: &[Record]) -> Vec<String> {
        records.iter().map(|record| record.moved.why.describe(Reader::OPERATOR)).collect()
    }

    #[test]
    fn the_files_of_every_release_keep_their_causes_through_a_rewrite() {
        let frozen = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/frozen/files");
        for state in [
            ".",
            "231268b9-state",
            "55affbe2/pair/state",
            "6d48baaa/pair/state",
            "b17b3e73/1/state",
            "21261796/1/state",
            "aa9f721d/1/state",
        ] {
            let released = frozen.join(state).join("moves.json");
            let directory = tempfile::tempdir().unwrap();
            let file = directory.path().join("moves.json");
            fs::copy(&released, &file).unwrap();
            let has_private = fs::copy(private_path(&released), private_path(&file)).is_ok();
            let text = fs::read_to_string(&released).unwrap();

            shorten(&file).unwrap();

            let records = read_records(&file).unwrap();
            assert_eq!(records, read_records(&released).unwrap(), "{state}");
            assert_eq!(records.len(), text.lines().count(), "{state}");
            assert_eq!(fs::read_to_string(&file).unwrap(), text, "{state}");
            let output = "pool is exhausted";
            assert_eq!(sentences(&records).concat().contains(output), has_private, "{state}");
            for record in records {
                assert!(!record.moved.why.withheld().describe(Reader::OPERATOR).contains(output));
            }
        }
    }

    /// A cause of each kind that has private text.
    fn causes_with_output() -> Vec<Cause> {
        let name = || String::from("db");
        let mut obstacles = Vec::new();
        for ending in [None, Some(Ending::Exited(1))] {
            let failure = || Failure { ending, ..Failure::private("refused: hunter2") };
            let down = ServiceFault::CheckDown { check: name(), serves_last: true, failure: Some(failure()) };
            obstacles.extend([
                Obstacle::Unhealthy { check: Some(down) },
                Obstacle::CheckDown { check: ServiceFault::UnitFailed { unit: name(), failure: failure() } },
                Obstacle::CheckDown {
                    check: ServiceFault::HolderCheckFailed { check: name(), failure: failure() },
                },
                Obstacle::ClaimRefused { address: "fd00::".parse().unwrap(), problem: failure() },
            ]);
        }

        let alone = obstacles
            .into_iter()
            .map(|obstacle| Cause::from(Reason::Ineligible(CauseNode::Unlisted { number: 1 }, obstacle)));
        let culprit = IpAddr::from([192, 0, 2, 2]);
        alone.flat_map(|cause| [cause.clone(), Cause::WithGroup { culprit, cause: cause.into() }]).collect()
    }

    #[test]
    fn output_stays_private_and_readable_after_0_8_0_has_dropped_the_reasons() {
        for why in causes_with_output() {
            let directory = tempfile::tempdir().unwrap();
            let file = directory.path().join("moves.json");
            let mut record = moved(1);
            record.moved.why = why;
            let written = [record];
            append(&file, &written).unwrap();
            assert_eq!(read_records(&file).unwrap(), written);
            assert!(!fs::read_to_string(&file).unwrap().contains("hunter2"));

            for path in [file.clone(), private_path(&file)] {
                let mut line: serde_json::Value = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
                line.as_object_mut().unwrap().remove("reason").unwrap();
                fs::write(path, line.to_string()).unwrap();
            }
            shorten(&file).unwrap();

            let records = read_records(&file).unwrap();
            assert_eq!(sentences(&records), sentences(&written));
            assert!(!records[0].moved.why.withheld().describe(Reader::OPERATOR).contains("hunter2"));
            assert!(!fs::read_to_string(&file).unwrap().contains("hunter2"));
        }
    }

    #[test]
    fn lines_of_a_later_release_are_paired_and_survive_a_rewrite() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("moves.json");
        let line = |why: &str| {
            format!(
                r#"{{"time":"1","address":"192.0.2.1","from":0,"to":1,"why":"{why}","reason":{{"new":"{why}"}}}}"#
            ) + "\n"
        };
        fs::write(&file, line("other words")).unwrap();
        fs::write(private_path(&file), line("hunter2 in other words")).unwrap();

        shorten(&file).unwrap();

        assert_eq!(fs::read_to_string(&file).unwrap(), line("other words"));
        assert_eq!(fs::read_to_string(private_path(&file)).unwrap(), line("hunter2 in other words"));
        let why = read(&file).unwrap().remove(0).why;
        assert_eq!(why.describe(Reader::OPERATOR), "hunter2 in other words");
        assert_eq!(why.withheld().describe(Reader::OPERATOR), "other words");
    }

    #[test]
    fn a_known_reason_counts_whatever_the_sentence_says() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("moves.json");
        let mut record = moved(1);
        record.moved.why = Cause::of_stored("public", Some("hunter2"));
        append(&file, std::slice::from_ref(&record)).unwrap();
        assert!(!fs::read_to_string(&file).unwrap().contains("hunter2"));

        for (path, words) in [(file.clone(), "these"), (private_path(&file), "those")] {
            let mut line: serde_json::Value = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
            line["why"] = words.into();
            fs::write(path, line.to_string()).unwrap();
        }

        assert_eq!(read_records(&file).unwrap(), [record]);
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
}
