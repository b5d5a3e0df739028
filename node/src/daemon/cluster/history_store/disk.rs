//! The history's files. Another thread writes them, so a node with a hung disk still shares its history.
//!
//! `observed-until` has the last time at which this node is known to have had a lease, in microseconds since 1970. If all hosts
//! crash, the history marks the time from there on as unobserved.

use std::fs;
use std::io::{self, ErrorKind};
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use standin_cluster::UnixMicros;

use crate::os::atomic_file::{self, Durability};
use crate::os::worker::Worker;
use crate::os::{blocking, instance};
use crate::runtime::moves_file::Record;
use crate::state_files::history::{self, Content, NodeHistory};

const OBSERVED_UNTIL: &str = "observed-until";
/// How long the history's thread waits for the files at the start.
const READ_TIMEOUT: Duration = Duration::from_secs(30);

static WRITER: Worker = Worker::new("history-file");

/// Blocks until all is written, for a second at most.
pub(super) fn flush() {
    WRITER.flush();
}

pub(super) struct Disk {
    file: PathBuf,
    /// False if the file could not be read. It may be intact, and is then not replaced by a history that lacks its events.
    is_writable: bool,
    /// The last write has failed.
    has_failed: Arc<AtomicBool>,
}

impl Disk {
    /// Reads what it can of the history in a state directory. Blocks.
    pub(super) fn open(directory: &Path, node: IpAddr, moves: Vec<Record>) -> (Self, NodeHistory) {
        let file = directory.join(history::NAME);

        let path = file.clone();
        let loaded = blocking::within(READ_TIMEOUT, move || load(&path, node, &moves)).flatten();
        let disk = Self { file, is_writable: loaded.is_ok(), has_failed: Arc::default() };
        let history = loaded.unwrap_or_else(|error| {
            let why = instance::command("why");
            let file = disk.file.display();
            tracing::warn!(%error, "cannot read {file}: it is left as it is, and {why} lacks events until the next start");
            NodeHistory::resume(node, None, None)
        });
        (disk, history)
    }

    /// Writes the history in the background. It replaces one that is still waiting.
    pub(super) fn store(&self, history: &NodeHistory) {
        if !self.is_writable {
            return;
        }

        let history = history.clone();
        let file = self.file.clone();
        let has_failed = Arc::clone(&self.has_failed);
        WRITER.submit(history::NAME, move || {
            let written = history.write(&file);
            let had_failed = has_failed.swap(written.is_err(), Ordering::Relaxed);
            if !had_failed && let Err(error) = written {
                let why = instance::command("why");
                let file = file.display();
                tracing::warn!(%error, "cannot write {file}: {why} lacks later events here; retrying every minute");
            }
        });
    }

    /// Writes `observed-until` in the background, and the history too if its last write has failed.
    pub(super) fn store_observed(&self, until: UnixMicros, history: &NodeHistory) {
        if self.has_failed.load(Ordering::Relaxed) {
            self.store(history);
        }

        let file = self.file.with_file_name(OBSERVED_UNTIL);
        WRITER.submit(OBSERVED_UNTIL, move || {
            let text = format!("{}\n", until.0);
            if let Err(error) = atomic_file::replace(&file, text.as_bytes(), 0o666, Durability::Volatile) {
                tracing::debug!(%error, "cannot write {}", file.display());
            }
        });
    }
}

fn load(file: &Path, node: IpAddr, moves: &[Record]) -> io::Result<NodeHistory> {
    let content = match Content::read(file) {
        Err(error) if error.kind() == ErrorKind::InvalidData => {
            let file = file.display();
            tracing::warn!(%error, "{file} is damaged: rebuilding it from moves.json and from the other nodes");
            None
        }
        content => content?,
    };

    let mut history = NodeHistory::resume(node, content, read_observed(file));
    history.catch_up(moves);
    Ok(history)
}

fn read_observed(history_file: &Path) -> Option<UnixMicros> {
    let text = fs::read_to_string(history_file.with_file_name(OBSERVED_UNTIL)).ok()?;
    // A number without its line's end has been cut short.
    text.strip_suffix('\n')?.parse().ok().map(UnixMicros)
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;
    use std::sync::Mutex;
    use std::sync::mpsc::channel;

    use super::*;
    use crate::os::mutex::lock;

    const NODE: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 0, 0, 1));

    /// The tests share the writer, in which one's update would replace another's.
    static ONE_AT_A_TIME: Mutex<()> = Mutex::new(());

    /// Unlike `flush`, this has no time limit.
    fn wait_for_writer() {
        let (done, is_done) = channel();
        WRITER.submit("test", move || done.send(()).unwrap());
        is_done.recv().unwrap();
    }

    #[test]
    fn a_failed_write_is_retried_and_the_next_daemon_learns_until_when_this_one_observed() {
        let _alone = lock(&ONE_AT_A_TIME);
        let parent = tempfile::tempdir().unwrap();
        let directory = parent.path().join("missing");
        let (disk, history) = Disk::open(&directory, NODE, Vec::new());
        disk.store(&history);
        wait_for_writer();

        fs::create_dir(&directory).unwrap();
        disk.store_observed(UnixMicros(7), &history);
        wait_for_writer();

        assert!(Content::read(&disk.file).unwrap().is_some());
        assert_eq!(read_observed(&disk.file), Some(UnixMicros(7)));
    }

    #[test]
    fn a_file_that_cannot_be_read_is_not_replaced() {
        let _alone = lock(&ONE_AT_A_TIME);
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join(history::NAME);
        // Even root cannot open a link to itself.
        std::os::unix::fs::symlink(&file, &file).unwrap();

        let (disk, history) = Disk::open(directory.path(), NODE, Vec::new());
        disk.store(&history);
        wait_for_writer();

        assert!(file.is_symlink());
    }
}
