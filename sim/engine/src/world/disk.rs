//! A host's files: what a reader sees, and what would survive a loss of power.
//!
//! A plain write is seen at once but lives in the page cache until it is synced; when power is
//! lost before that, the file is as it was, or torn: it holds a prefix of what was written. A
//! durable write (aside, synced, renamed) leaves the old or the new content and nothing between.
//! Of what was appended since the last sync, any prefix survives.

use standin_base::host::{Done, FileError};
use standin_base::rng::Rng;
use standin_base::sorted::SortedMap;

/// The files of one host, by name.
#[derive(Clone, Debug, Default)]
pub struct Disk {
    files: SortedMap<String, File>,
    /// Fault: nothing can be written.
    pub full: bool,
    pub(super) fault: Option<DiskFault>,
    /// When the last [`DiskJob`] ends.
    #[doc(hidden, alias = "internal")]
    pub busy_until: super::time::Moment,
    /// How often its host has booted again. A file can have that, as it would have Linux's boot ID.
    #[doc(hidden, alias = "internal")]
    pub reboots: u32,
    /// Files that a kit keeps as typed values. They are durable, and no fault of the disk concerns them.
    #[doc(hidden, alias = "internal")]
    pub typed: super::host_model::Attachment,
}

/// What can be wrong with a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum DiskFault {
    /// Jobs that read fail.
    ReadsFail,
    /// Writes and syncs fail; an append leaves half of its bytes.
    WritesFail,
    /// A sync reports success and does nothing.
    SyncsLie,
    /// Reads and writes do not end until the fault does.
    Stalls,
}

/// An operation on a file, by its name. A host does these in order. A peer gets each result in [`Peer::disk`](crate::peer::Peer::disk),
/// and a machine as `Done::Read` or `Done::Wrote`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum DiskJob {
    /// Reads all of it.
    Read(String),
    /// Adds bytes to its end, and makes the file if there is none.
    Append(String, Vec<u8>),
    /// Makes what was appended durable.
    Sync(String),
    /// Replaces all of it, durably: to cut a torn end off, or to compact it.
    Replace(String, Vec<u8>),
}

/// Bytes that are damaged together.
const BLOCK: usize = 512;

/// A file has durable content, unsynced content, or both.
#[derive(Clone, Debug, Default)]
struct File {
    durable: Option<Vec<u8>>,
    /// Written since, and seen by readers.
    unsynced: Option<Vec<u8>>,
    /// Bytes at the end of `durable` that were appended, and are not durable yet.
    appended: usize,
}

impl Disk {
    /// An empty disk.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// The content a process reads now.
    ///
    /// # Errors
    /// `Missing` if there is no such file.
    pub fn read(&self, name: &str) -> Result<&[u8], FileError> {
        let file = self.files.get(name).ok_or(FileError::Missing)?;
        Ok(file.unsynced.as_ref().or(file.durable.as_ref()).expect("a file has content"))
    }

    /// Replaces the content in place; a loss of power before [`sync`](Self::sync) may tear it.
    ///
    /// # Errors
    /// `Full` while the disk is full; the content stays as it was.
    pub fn write(&mut self, name: &str, content: &[u8]) -> Result<(), FileError> {
        self.room()?;
        self.files.entry(name.to_owned()).or_default().unsynced = Some(content.to_vec());
        Ok(())
    }

    /// Makes what was written durable. A full disk does not hinder it: the space is taken.
    ///
    /// # Errors
    /// `Missing` if there is no such file.
    pub fn sync(&mut self, name: &str) -> Result<(), FileError> {
        let file = self.files.get_mut(name).ok_or(FileError::Missing)?;
        match self.fault {
            Some(DiskFault::WritesFail) => return Err(FileError::Other),
            Some(DiskFault::SyncsLie) => return Ok(()),
            Some(DiskFault::ReadsFail | DiskFault::Stalls) | None => file.appended = 0,
        }
        if let Some(written) = file.unsynced.take() {
            file.durable = Some(written);
        }
        Ok(())
    }

    /// The last step of a durable write: the rename. Before it the old content is what survives,
    /// after it the new one. A job that takes time for the steps calls this at its end.
    ///
    /// # Errors
    /// `Full` while the disk is full; the content stays as it was.
    pub fn write_durably(&mut self, name: &str, content: &[u8]) -> Result<(), FileError> {
        self.room()?;
        self.edit(name, content);
        Ok(())
    }

    /// The operator's edit: durable at once, even on a full disk (room is made for it).
    pub fn edit(&mut self, name: &str, content: &[u8]) {
        let file = File { durable: Some(content.to_vec()), ..File::default() };
        self.files.insert(name.to_owned(), file);
    }

    /// The operator removes a file, durably. Says whether it was there.
    pub fn remove(&mut self, name: &str) -> bool {
        self.files.remove(name).is_some()
    }

    /// The names of the files a process sees, in order.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.files.keys().map(String::as_str)
    }

    /// Power is lost: of each file with unsynced content the old one is back, or a prefix of the
    /// new one (none to all of it) is what the disk got.
    pub fn power_loss(&mut self, rng: &mut Rng) {
        self.lose_unsynced(rng);
    }

    /// [`power_loss`](Self::power_loss), which returns a line for each file that had unsynced content.
    pub(super) fn lose_unsynced(&mut self, rng: &mut Rng) -> Vec<String> {
        let mut lines = Vec::new();
        for (name, file) in self.files.iter_mut() {
            if let (Some(log), appended @ 1..) = (&mut file.durable, std::mem::take(&mut file.appended)) {
                let lost = rng.between(0, appended as u64) as usize;
                log.truncate(log.len() - lost);
                lines
                    .push(format!("{name}: {lost} of {appended} unsynced bytes; {} bytes remain", log.len()));
            }
            let Some(mut written) = file.unsynced.take() else { continue };
            let length = written.len();
            if rng.below(2) == 1 {
                written.truncate(rng.between(0, length as u64) as usize);
                lines.push(format!(
                    "{name}: the old content, and {} of {length} new bytes",
                    length - written.len()
                ));
                file.durable = Some(written);
            } else {
                lines.push(format!("{name}: all {length} bytes of an unsynced write"));
            }
        }
        self.files.retain(|_, file| file.durable.is_some());
        lines
    }

    pub(super) fn perform(&mut self, job: DiskJob) -> Done {
        match job {
            DiskJob::Read(_) if self.fault == Some(DiskFault::ReadsFail) => Done::Read(Err(FileError::Other)),
            DiskJob::Read(name) => Done::Read(self.read(&name).map(<[u8]>::to_vec)),
            DiskJob::Sync(name) => Done::Wrote(self.sync(&name)),
            DiskJob::Replace(name, content) => Done::Wrote(self.write_durably(&name, &content)),
            DiskJob::Append(name, bytes) => {
                let room = self.room();
                let bytes = &bytes[..if room.is_ok() { bytes.len() } else { bytes.len() / 2 }];
                let file = self.files.entry(name).or_default();
                file.appended += if file.unsynced.is_none() { bytes.len() } else { 0 };
                file.unsynced.as_mut().unwrap_or_else(|| file.durable.get_or_insert_default()).extend(bytes);
                Done::Wrote(room)
            }
        }
    }

    /// One block of one file becomes random bytes.
    pub(super) fn damage(&mut self, rng: &mut Rng) {
        let files = self.files.values_mut().filter_map(|file| file.durable.as_mut());
        let mut blocks: Vec<_> = files.flat_map(|content| content.chunks_mut(BLOCK)).collect();
        if let Some(at) = rng.index(blocks.len()) {
            blocks[at].fill_with(|| rng.bits() as u8);
        }
    }

    /// Whether files can be written.
    #[doc(hidden, alias = "internal")]
    pub const fn works(&self) -> bool {
        self.room().is_ok() && !self.is_stalled()
    }

    #[doc(hidden, alias = "internal")]
    pub const fn is_stalled(&self) -> bool {
        matches!(self.fault, Some(DiskFault::Stalls))
    }

    /// Exchanges the files of two disks. Each keeps its faults.
    pub(super) const fn swap_files(&mut self, other: &mut Self) {
        std::mem::swap(&mut self.files, &mut other.files);
        std::mem::swap(&mut self.typed, &mut other.typed);
    }

    const fn room(&self) -> Result<(), FileError> {
        match self.fault {
            _ if self.full => Err(FileError::Full),
            Some(DiskFault::WritesFail) => Err(FileError::Other),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::{prop_assert_eq, proptest};

    use super::*;

    #[test]
    fn a_write_is_seen_at_once_and_durable_once_synced() {
        let mut disk = Disk::new();
        assert_eq!(disk.read("state"), Err(FileError::Missing));
        assert_eq!(disk.sync("state"), Err(FileError::Missing));
        disk.write("state", b"one").unwrap();
        assert_eq!(disk.read("state"), Ok(&b"one"[..]));
        disk.sync("state").unwrap();
        disk.power_loss(&mut Rng::new(1, 0));
        assert_eq!(disk.read("state"), Ok(&b"one"[..]));
    }

    #[test]
    fn an_unsynced_write_is_lost_or_torn_and_both_happen() {
        let (mut lost, mut torn) = (0, 0);
        for seed in 0..100 {
            let mut disk = Disk::new();
            disk.edit("state", b"old");
            disk.write("state", b"newer").unwrap();
            disk.write("fresh", b"x").unwrap();
            disk.power_loss(&mut Rng::new(seed, 0));
            let content = disk.read("state").unwrap();
            if content == b"old" {
                lost += 1;
            } else {
                assert!(b"newer".starts_with(content));
                torn += 1;
            }
            assert!(
                disk.read("fresh").is_ok_and(|content| b"x".starts_with(content))
                    || disk.names().count() == 1
            );
        }
        assert!(lost > 20 && torn > 20, "{lost} lost, {torn} torn");
    }

    #[test]
    fn a_full_disk_refuses_and_keeps_what_it_has() {
        let mut disk = Disk::new();
        disk.write("state", b"old").unwrap();
        disk.full = true;
        assert_eq!(disk.write("state", b"new"), Err(FileError::Full));
        assert_eq!(disk.write_durably("state", b"new"), Err(FileError::Full));
        assert_eq!(disk.read("state"), Ok(&b"old"[..]));
        assert_eq!(disk.sync("state"), Ok(()));
        disk.edit("state", b"edited");
        assert_eq!(disk.read("state"), Ok(&b"edited"[..]));
        assert!(disk.remove("state") && !disk.remove("state"));
    }

    proptest! {
        #[test]
        fn a_durable_write_survives_and_ends_what_was_unsynced(seed: u64, content: Vec<u8>) {
            let mut disk = Disk::new();
            disk.write("state", b"unsynced").unwrap();
            disk.write_durably("state", &content).unwrap();
            disk.power_loss(&mut Rng::new(seed, 0));
            prop_assert_eq!(disk.read("state"), Ok(&content[..]));
        }
    }
}
