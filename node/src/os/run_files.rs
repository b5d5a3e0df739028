//! Files for other programs that are written again when they are changed or removed, or could not be written.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;
use std::sync::Mutex;
use std::time::SystemTime;

use super::mutex::lock;
use super::worker::RUN_FILES;

/// Locked during writes, and therefore never by the heartbeat thread.
static KEPT: Mutex<BTreeMap<&str, Kept>> = Mutex::new(BTreeMap::new());

/// A file's inode, size and time of modification; none if it is missing.
type Version = Option<(u64, u64, SystemTime)>;

struct Kept {
    paths: Vec<PathBuf>,
    write: Box<dyn FnMut() + Send>,
    /// None if the last write has failed.
    written: Option<Vec<Version>>,
}

impl Kept {
    fn versions(&self) -> Vec<Version> {
        let version = |file: fs::Metadata| Some((file.ino(), file.len(), file.modified().ok()?));
        self.paths.iter().map(|path| version(fs::metadata(path).ok()?)).collect()
    }

    fn restore(&mut self) {
        let before = self.versions();
        if self.written.as_ref() != Some(&before) {
            (self.write)();
            let after = self.versions();
            self.written =
                after.iter().zip(before).all(|(new, old)| new.is_some() && *new != old).then_some(after);
        }
    }
}

/// Has `write` replace these files on another thread: now, and whenever [`restore`] finds them changed.
pub(crate) fn keep(subject: &'static str, paths: Vec<PathBuf>, write: impl FnMut() + Send + 'static) {
    RUN_FILES.submit(subject, move || {
        let (mut all, mut kept) = (lock(&KEPT), Kept { paths, write: Box::new(write), written: None });
        kept.restore();
        all.insert(subject, kept);
    });
}

/// Writes the files again that differ. Blocks.
pub(crate) fn restore() {
    lock(&KEPT).values_mut().for_each(Kept::restore);
}
