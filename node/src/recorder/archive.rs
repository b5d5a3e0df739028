//! Finds this host's recordings: in the ring, in the ring of a crashed daemon, and on disk. Everything here blocks.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Read as _;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Instant, SystemTime};

use standin_recording::collection::{Catalogue, Event, Query};
use standin_recording::file::{Part, SIZE_MAX, parts};
use standin_recording::mark::{Mark, Trigger};
use standin_recording::ring::Content;

use super::annotation::{FOR_QUERIES, TIME_MAX, section_with_events};
use crate::os::instance;

/// The ring's name in the run directory.
pub(super) const RING: &str = "recording";
/// Its name after its daemon has crashed, until it is on disk.
pub(super) const CRASHED_RING: &str = "recording.crashed";

/// Where recordings are.
#[derive(Clone, Debug)]
pub(crate) struct Archive {
    /// The ring of the daemon that runs.
    pub(super) ring: Option<Arc<File>>,
    pub(super) run: PathBuf,
    pub(crate) directory: PathBuf,
}

/// A file in the directory of incidents.
#[derive(Debug)]
pub(super) struct StoredFile {
    /// Rises from file to file, whatever the clock does.
    pub(super) number: u64,
    pub(super) path: PathBuf,
    pub(super) size: u64,
    pub(super) modified: SystemTime,
}

impl StoredFile {
    pub(super) fn is_crash(&self) -> bool {
        self.path.to_string_lossy().ends_with("-crash.rec")
    }
}

impl Archive {
    /// Without a `ring`, one that is in the run directory counts as that of a daemon that has ended.
    pub(crate) fn of_this_host(ring: Option<Arc<File>>) -> Self {
        Self {
            ring,
            run: instance::run_directory().into(),
            directory: instance::state_directory().join("incidents"),
        }
    }

    /// The files on disk, the oldest first.
    pub(super) fn stored(&self) -> Vec<StoredFile> {
        let stored = |entry: fs::DirEntry| {
            let number = entry.file_name().to_str()?.strip_suffix(".rec")?.split_once('-')?.0.parse().ok()?;
            let about = entry.metadata().ok().filter(fs::Metadata::is_file)?;
            Some(StoredFile {
                number,
                path: entry.path(),
                size: about.len(),
                modified: about.modified().ok()?,
            })
        };
        let mut all: Vec<_> =
            fs::read_dir(&self.directory).into_iter().flatten().flatten().filter_map(stored).collect();
        all.sort_by_key(|file| file.number);
        all
    }

    /// The answer to a query.
    pub(crate) fn answer(&self, query: Query) -> Vec<u8> {
        match query {
            Query::Catalogue => self.catalogue().encode(),
            Query::Window { from, at, to } => self.window(from, at, to),
        }
    }

    fn catalogue(&self) -> Catalogue {
        // The ring and a file may have the same mark.
        let mut events = BTreeMap::new();
        let crashed = Mark::from(Trigger::DaemonCrashed).encode();
        self.each_part(|part| {
            let crash = part.crashed.then_some((part.last, crashed.as_str()));
            for (at, cause) in part.marks.iter().copied().chain(crash) {
                let event = Event { at: part.unix(at), cause: cause.to_owned() };
                events.entry((part.header.run, at, event.cause.clone())).or_insert(event);
            }
        });
        Catalogue { is_recording: self.ring.is_some(), events: events.into_values().collect() }
    }

    /// For each run of the daemon in this time, the recording that has the moment `at`, and most of the rest.
    fn window(&self, from: i64, at: i64, to: i64) -> Vec<u8> {
        let mut best = BTreeMap::new();
        self.each_part(|part| {
            let (first, last) = (part.unix(part.first), part.unix(part.last));
            let rank = ((first..=last).contains(&at), last.min(to).saturating_sub(first.max(from)));
            if rank.1 > 0 && best.get(&part.header.run).is_none_or(|(_, known, _)| rank > *known) {
                best.insert(part.header.run, (first, rank, part.cut(part.local(from), part.local(to))));
            }
        });
        let mut all: Vec<_> = best.into_values().collect();
        all.sort_by_key(|(first, ..)| *first);
        let deadline = Instant::now() + TIME_MAX;
        let has_time = move || Instant::now() < deadline;
        all.into_iter()
            .map(|(.., bytes)| section_with_events(&FOR_QUERIES, bytes, has_time))
            .collect::<Vec<_>>()
            .concat()
    }

    /// Skips what cannot be read, and what follows damage.
    fn each_part(&self, mut each: impl FnMut(&Part<'_>)) {
        let mut visit =
            |bytes: Option<Vec<u8>>| parts(&bytes.unwrap_or_default()).for_each(|part| each(&part));
        let left = |name: &str| {
            let content = Content::read(&File::open(self.run.join(name)).ok()?).ok()?;
            content.to_file(!content.ended)
        };
        visit(match &self.ring {
            Some(ring) => Content::read(ring).ok().and_then(|content| content.to_file(false)),
            None => left(RING),
        });
        visit(left(CRASHED_RING));
        for stored in self.stored().iter().rev() {
            let mut bytes = Vec::new();
            let read =
                File::open(&stored.path).and_then(|file| file.take(SIZE_MAX as u64).read_to_end(&mut bytes));
            visit(read.ok().map(|_| bytes));
        }
    }
}
