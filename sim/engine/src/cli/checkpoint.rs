//! Saves a running shard in its `--json` file, and resumes from that file.
//!
//! A checkpoint is an ordinary interrupted part. Seeds are counted in order, so it holds the first seeds of its shard.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;
use std::time::Duration as Wall;

use super::Refusal;
use super::campaign_file::CampaignFile;
use super::merge::PartFile;
use super::output_file::AtomicFile;
use super::wall_clock::Stopwatch;

/// The time between checkpoints is a quarter of the time run so far, within these limits.
const INTERVAL: (Wall, Wall) = (Wall::from_millis(250), Wall::from_secs(10));
/// It is also at least so many times as long as a checkpoint takes.
const COST_FACTOR: u32 = 30;

/// The file of a shard.
pub(super) struct Checkpoints<'a> {
    path: &'a Path,
    /// What an earlier run of the same command has saved.
    earlier: Option<PartFile>,
    watch: Stopwatch,
    next: Wall,
}

impl<'a> Checkpoints<'a> {
    /// Opens the file of the shard that `empty` describes. Nothing if it is a device or a pipe, which is written only once.
    pub(super) fn open(path: &'a Path, empty: &CampaignFile) -> Result<Option<Self>, Refusal> {
        if fs::metadata(path).is_ok_and(|there| !there.is_file()) {
            return Ok(None);
        }
        // A path that cannot be written is refused before any work is done.
        drop(AtomicFile::begin(path)?);
        let text = match fs::read(path) {
            Err(why) if why.kind() == ErrorKind::NotFound => Vec::new(),
            read => read.map_err(|why| Refusal::file(path, &why.to_string()))?,
        };
        let earlier =
            (!text.is_empty()).then(|| PartFile::resumable(&path.display().to_string(), &text, empty));
        let earlier = earlier.transpose().unwrap_or_else(|refusal| {
            eprintln!(
                "not resuming, the file will be replaced: {}",
                refusal.said.lines().next().unwrap_or_default()
            );
            None
        });
        Ok(Some(Self { path, earlier, watch: Stopwatch::start(), next: INTERVAL.0 }))
    }

    /// How many seeds the earlier run has finished.
    pub(super) fn resumed_after(&self) -> u64 {
        self.earlier.as_ref().map_or(0, PartFile::ran)
    }

    /// The results of the earlier run, followed by those of this one.
    pub(super) fn with_earlier(&self, later: CampaignFile) -> CampaignFile {
        match &self.earlier {
            Some(earlier) => earlier.continued(later),
            None => later,
        }
    }

    /// Saves the results of this run so far, if that is due. A failure costs only the checkpoint.
    pub(super) fn poll(&mut self, so_far: impl FnOnce() -> CampaignFile) {
        let began = self.watch.wall();
        if began < self.next {
            return;
        }
        if let Err(refusal) = self.save(&CampaignFile { interrupted: true, ..self.with_earlier(so_far()) }) {
            eprintln!("cannot save a checkpoint: {}", refusal.said);
        }
        let now = self.watch.wall();
        self.next =
            now + (now / 4).clamp(INTERVAL.0, INTERVAL.1).max(now.saturating_sub(began) * COST_FACTOR);
    }

    /// Replaces the file.
    pub(super) fn save(&self, file: &CampaignFile) -> Result<(), Refusal> {
        AtomicFile::begin(self.path)?.finish(|out| file.write(out))
    }
}
