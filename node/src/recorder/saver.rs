//! The thread that writes incidents to disk. It may hang with the disk; nothing waits for it.
//!
//! A file begins before the first trigger, and grows until a minute after the last. So while a cluster flaps each record is
//! written once, and a daily budget limits even that.

use std::fs::{self, DirBuilder, File};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::sync::{Arc, OnceLock};
use std::{thread, time};

use standin_core::machine::Level;
use standin_core::time::{Duration, Instant};
use standin_recording::file::parts;
use standin_recording::ring::Content;
use standin_recording::utc;

use super::annotation::{FOR_SAVING, TIME_MAX, frames_with_events, section_with_events};
use super::archive::{Archive, CRASHED_RING, StoredFile};
use super::burst::Burst;
use super::log_event::LogEvent;
use super::mapping::has_room;
use crate::config::RecorderOptions;
use crate::os::instance;
use crate::runtime::metrics::recorder::RecorderCounts;

/// How much is saved before and after an incident.
pub(crate) const BEFORE: Duration = Duration::from_secs(120);
pub(crate) const AFTER: Duration = Duration::from_secs(60);
/// The first write waits until a usual failover is over; later ones follow at this interval. Each also waits for a [`Burst`].
const FIRST_WRITE: time::Duration = time::Duration::from_secs(2);
const WRITE_EVERY: time::Duration = time::Duration::from_secs(10);
/// A later trigger begins a new file.
const FILE_TIME_MAX: Duration = Duration::from_secs(600);
const FILES_MAX: usize = 500;
/// So many bytes may be written in a day, or `disk-size` if that is more.
const DAILY_MIN: u64 = 64 << 20;
/// Of a daemon that keeps crashing, so many crashes are saved in this time.
const CRASHES_MAX: (usize, time::Duration) = (10, time::Duration::from_secs(600));
/// What is left free for the node list and the serial.
const RESERVE: u64 = 128 << 10;
const EXIT_TIMEOUT: time::Duration = time::Duration::from_secs(1);

enum Task {
    Incident(Instant),
    DiskSize(u64),
    /// Records that the open file lacks will soon be overwritten.
    CatchUp,
    /// Dropped when the last write is done.
    Finish(SyncSender<()>),
}

/// The heartbeat thread's end.
pub(super) struct Saver {
    tasks: SyncSender<Task>,
    finishing: Arc<OnceLock<time::Instant>>,
}

impl Saver {
    /// Starts the thread, which first saves the ring of a `crashed` daemon.
    pub(super) fn start(
        archive: Archive,
        crashed: Option<Content>,
        options: RecorderOptions,
        burst: Arc<Burst>,
        counts: Arc<RecorderCounts>,
    ) -> io::Result<Self> {
        unmap_large_buffers();
        let (tasks, received) = sync_channel(64);
        let store = Store::new(archive, options.disk_size, counts);
        let finishing = Arc::clone(&store.finishing);
        let run = move || store.run(crashed, &received, &burst, options.ring_size / 4);
        thread::Builder::new().name("incidents".into()).spawn(run)?;
        Ok(Self { tasks, finishing })
    }

    pub(super) fn incident(&self, at: Instant) {
        let _ = self.tasks.try_send(Task::Incident(at));
    }

    pub(super) fn catch_up(&self) {
        let _ = self.tasks.try_send(Task::CatchUp);
    }

    pub(super) fn set_disk_size(&self, bytes: u64) {
        let _ = self.tasks.try_send(Task::DiskSize(bytes));
    }

    /// Completes the current file, unless the disk hangs.
    pub(super) fn finish(self) {
        self.finishing.get_or_init(time::Instant::now);
        let (done, wait) = sync_channel(0);
        let _ = self.tasks.try_send(Task::Finish(done));
        let _ = wait.recv_timeout(EXIT_TIMEOUT);
    }
}

/// Each write copies the ring. After freeing such a buffer, glibc would put later ones on its heaps, and keep their memory:
/// the heap of a thread does not shrink while it is locked.
fn unmap_large_buffers() {
    #[cfg(target_env = "gnu")]
    // SAFETY: both calls only set a limit of the allocator, under its lock.
    unsafe {
        nix::libc::mallopt(nix::libc::M_MMAP_THRESHOLD, 128 << 10);
        // This no longer adapts either, and its default would make the heartbeat thread shrink and grow its heap often.
        nix::libc::mallopt(nix::libc::M_TRIM_THRESHOLD, 2 << 20);
    }
}

/// The incidents that go into one file.
struct Episode {
    /// The first trigger that the file must cover.
    began: Instant,
    next_write: time::Instant,
    ends: time::Instant,
    /// The file, and the position in the ring that it reaches.
    file: Option<(PathBuf, u64)>,
}

struct Store {
    archive: Archive,
    disk_size: u64,
    /// The bytes that count against the daily budget, as of this time.
    spent: (u64, time::Instant),
    /// The last write has failed, and that has been logged.
    is_failing: bool,
    /// When the daemon has begun to wait for the last write.
    finishing: Arc<OnceLock<time::Instant>>,
    counts: Arc<RecorderCounts>,
}

impl Store {
    fn new(archive: Archive, disk_size: u64, counts: Arc<RecorderCounts>) -> Self {
        Self {
            archive,
            disk_size,
            spent: (0, time::Instant::now()),
            is_failing: false,
            finishing: Arc::default(),
            counts,
        }
    }

    /// A write waits for a burst only while that has added less than `room` bytes to what is not saved yet.
    fn run(mut self, crashed: Option<Content>, tasks: &Receiver<Task>, burst: &Burst, room: u64) {
        if let Some(content) = crashed {
            let saved = self.save_crash(&content);
            self.report(saved);
        }
        let (mut open, mut unsaved_from) = (None::<Episode>, 0);
        loop {
            let task = match &open {
                Some(episode) => {
                    tasks.recv_timeout(episode.next_write.saturating_duration_since(time::Instant::now()))
                }
                None => tasks.recv().or(Err(RecvTimeoutError::Disconnected)),
            };
            let now = time::Instant::now();
            match task {
                Ok(Task::Incident(at)) => {
                    if let Some(mut old) = open.take_if(|episode| at.since(episode.began) > FILE_TIME_MAX) {
                        self.write(&mut old);
                    }
                    if open.is_none() {
                        unsaved_from = burst.bytes();
                    }
                    let (soon, ends) = (now + FIRST_WRITE, now + time::Duration::from_micros(AFTER.0));
                    let episode =
                        open.get_or_insert(Episode { began: at, next_write: soon, ends, file: None });
                    (episode.next_write, episode.ends) = (episode.next_write.min(soon), ends);
                }
                Ok(Task::CatchUp) => open
                    .iter_mut()
                    .filter(|episode| episode.file.is_some())
                    .for_each(|episode| episode.next_write = now),
                Ok(Task::DiskSize(bytes)) => {
                    if bytes < std::mem::replace(&mut self.disk_size, bytes) {
                        let _ = self.make_room(0, None);
                    }
                }
                Err(RecvTimeoutError::Timeout) => {
                    burst.wait(unsaved_from + room, || self.finishing.get().is_some());
                    unsaved_from = burst.bytes();
                    open.iter_mut().for_each(|episode| self.write(episode));
                    open.take_if(|episode| now >= episode.ends);
                }
                Ok(Task::Finish(_done)) => {
                    return open.iter_mut().for_each(|episode| self.write(episode));
                }
                Err(RecvTimeoutError::Disconnected) => {
                    return open.iter_mut().for_each(|episode| self.write(episode));
                }
            }
        }
    }

    fn write(&mut self, episode: &mut Episode) {
        let written = self.extend(episode);
        self.report(written);
        episode.next_write = (time::Instant::now() + WRITE_EVERY).min(episode.ends);
    }

    /// Whether a write that begins now may go on adding events. A shutdown cuts that short, or the records would be lost.
    fn annotation_limit(&self) -> impl Fn() -> bool + Send + Sync + use<> {
        let (began, finishing) = (time::Instant::now(), Arc::clone(&self.finishing));
        move || began.elapsed() < TIME_MAX && finishing.get().is_none_or(|at| at.elapsed() < EXIT_TIMEOUT / 2)
    }

    /// Returns the path of a new file.
    fn extend(&mut self, episode: &mut Episode) -> io::Result<Option<PathBuf>> {
        let content = Content::read(self.archive.ring.as_ref().ok_or(io::ErrorKind::NotFound)?)?;
        if let Some((path, position)) = &mut episode.file
            && let Some(bytes) = content.since(*position)
            && let Ok(stored) = fs::metadata(&*path)
        {
            let earlier = content.leading_to(*position).unwrap_or_default();
            let bytes = frames_with_events(&FOR_SAVING, &earlier, &bytes, self.annotation_limit());
            // The incident itself is on disk, and matters more than its aftermath.
            if stored.len() + bytes.len() as u64 <= self.disk_size {
                self.append(path, &bytes)?;
                *position = content.end();
            }
            return Ok(None);
        }
        let path = self.create(&content, Some(episode.began))?;
        episode.file = Some((path.clone(), content.end()));
        Ok(Some(path))
    }

    fn save_crash(&mut self, content: &Content) -> io::Result<Option<PathBuf>> {
        let is_recent = |file: &&StoredFile| {
            file.is_crash() && file.modified.elapsed().is_ok_and(|age| age < CRASHES_MAX.1)
        };
        if self.archive.stored().iter().filter(is_recent).count() >= CRASHES_MAX.0 {
            return Err(io::Error::other(format!(
                "{} crashes have been saved in the last ten minutes",
                CRASHES_MAX.0
            )));
        }
        let path = self.create(content, None)?;
        let _ = fs::remove_file(self.archive.run.join(CRASHED_RING));
        Ok(Some(path))
    }

    /// Writes a new file for the trigger at this time, or for the crash that the ring ends with.
    fn create(&mut self, content: &Content, trigger: Option<Instant>) -> io::Result<PathBuf> {
        let all = content.to_file(trigger.is_none()).unwrap_or_default();
        let part = parts(&all).next().ok_or_else(|| io::Error::other("the ring has no snapshot"))?;
        let at = trigger.map_or(part.last, |at| at.0);
        let mut bytes = part.cut(at.saturating_sub(BEFORE.0), u64::MAX);
        if bytes.len() as u64 > self.disk_size / 2 {
            bytes = part.cut(at.saturating_sub(Duration::from_secs(5).0), u64::MAX);
        }
        let annotated = section_with_events(&FOR_SAVING, bytes.clone(), self.annotation_limit());
        if annotated.len() as u64 <= self.disk_size {
            bytes = annotated;
        }
        DirBuilder::new().recursive(true).mode(0o700).create(&self.archive.directory)?;
        let number = self.archive.stored().last().map_or(0, |file| file.number).saturating_add(1);
        let time: String = utc(part.unix(at)).chars().take(19).filter(|c| !"-:".contains(*c)).collect();
        let kind = if trigger.is_none() { "-crash" } else { "" };
        let path = self.archive.directory.join(format!("{number:06}-{}Z{kind}.rec", time.replace(' ', "T")));
        self.append(&path, &bytes)?;
        File::open(&self.archive.directory)?.sync_all()?;
        Ok(path)
    }

    /// Appends all of the bytes durably, or none.
    fn append(&mut self, path: &Path, bytes: &[u8]) -> io::Result<()> {
        let (size, daily) = (bytes.len() as u64, self.disk_size.max(DAILY_MIN));
        let refund = (self.spent.1.elapsed().as_secs_f64() / 86_400.0 * daily as f64) as u64;
        self.spent = (self.spent.0.saturating_sub(refund), time::Instant::now());
        if self.spent.0 + size > daily {
            return Err(io::Error::other(format!(
                "incidents have used their {} MiB of writes a day",
                daily >> 20
            )));
        }
        self.make_room(size, Some(path))?;
        if !has_room(&self.archive.directory, size + RESERVE) {
            return Err(io::Error::new(io::ErrorKind::StorageFull, "the disk is full"));
        }
        self.spent.0 += size;
        let mut file = File::options().append(true).create(true).mode(0o600).open(path)?;
        let before = file.metadata()?.len();
        file.write_all(bytes).and_then(|()| file.sync_data()).inspect_err(|_| {
            let _ = if before == 0 { fs::remove_file(path) } else { file.set_len(before) };
        })
    }

    /// Removes the oldest files other than `kept`, until so many more bytes fit.
    fn make_room(&self, bytes: u64, kept: Option<&Path>) -> io::Result<()> {
        if bytes > self.disk_size {
            return Err(io::Error::other(format!("it has {bytes} bytes, which is more than `disk-size`")));
        }
        let stored = self.archive.stored();
        let mut total = bytes + stored.iter().map(|file| file.size).sum::<u64>();
        for (removed, file) in stored.iter().filter(|file| Some(&*file.path) != kept).enumerate() {
            if total <= self.disk_size && stored.len() - removed < FILES_MAX {
                break;
            }
            fs::remove_file(&file.path)?;
            total -= file.size;
        }
        Ok(())
    }

    fn report(&mut self, result: io::Result<Option<PathBuf>>) {
        let was_failing = std::mem::replace(&mut self.is_failing, result.is_err());
        match result {
            Ok(None) => {}
            Ok(Some(path)) => {
                self.counts.saved.fetch_add(1, Ordering::Relaxed);
                let file = path.display().to_string();
                LogEvent::Saved { file: file.clone() }
                    .log(Level::Info, &format!("{file}; see {}", instance::command("incident list")));
            }
            Err(error) => {
                self.counts.failed.fetch_add(1, Ordering::Relaxed);
                if !was_failing {
                    let text = format!(
                        "{}: {error}; until it is overwritten, the incident can be collected from the ring",
                        self.archive.directory.display()
                    );
                    LogEvent::NotSaved { problem: error.to_string() }.log(Level::Warn, &text);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_files_make_room_and_the_writes_of_a_day_are_limited() {
        let directory = tempfile::tempdir().unwrap();
        let (run, incidents) = (directory.path().to_owned(), directory.path().to_owned());
        let mut store = Store::new(Archive { ring: None, run, directory: incidents }, 2_500, Arc::default());
        let path = |number: u64| directory.path().join(format!("{number:06}-x.rec"));
        (1..=4).for_each(|number| store.append(&path(number), &[0; 1_000]).unwrap());
        assert!(store.archive.stored().iter().map(|file| file.number).eq([3, 4]));
        assert!(store.append(&path(5), &[0; 3_000]).unwrap_err().to_string().contains("`disk-size`"));

        store.spent.0 = DAILY_MIN;
        assert!(
            store.append(&path(5), &[0; 2_000]).unwrap_err().to_string().contains("64 MiB of writes a day")
        );
        assert_eq!(store.archive.stored().len(), 2);
    }
}
