//! The runs that a process makes of a campaign, and its `--json` file. A running shard is saved there, and resumes from it.
//!
//! A checkpoint is an ordinary interrupted part. Seeds are counted in order, so it holds the first seeds of its shard.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;
use std::time::Duration as Wall;

use super::Refusal;
use super::campaign_file::{CampaignFile, Results, RunKind, Seeds};
use super::merge::PartFile;
use super::option_values::Part;
use super::options::Sim;
use super::output_file::AtomicFile;
use super::report::{Paint, grouped};
use super::wall_clock::Stopwatch;

/// The time between checkpoints is a quarter of the time run so far, within these limits.
const INTERVAL: (Wall, Wall) = (Wall::from_millis(250), Wall::from_secs(10));
/// It is also at least so many times as long as a checkpoint takes.
const COST_FACTOR: u32 = 30;

/// The seeds of the shard that `args` ask for, or else all.
pub(super) fn share(args: &Sim, series: RunKind, campaign: Seeds) -> Result<Seeds, Refusal> {
    let Some(part) = args.shard else { return Ok(campaign) };
    campaign.part(part).ok_or_else(|| {
        Refusal::usage(format!(
            "--shard: {} are not enough for {} parts",
            series.count(campaign.seeds),
            part.of
        ))
    })
}

/// A campaign's first line.
pub(super) fn header<R: Results>(paint: Paint, file: &CampaignFile<R>, seeds: Seeds, how: &str) -> String {
    let protocols: Vec<_> = file.protocols.iter().map(|result| result.summary().protocol).collect();
    let what = format!(
        "{} {}s {} to {}",
        protocols.join(" and ").replacen(" and ", ", ", protocols.len().saturating_sub(2)),
        file.series.noun(),
        seeds.from,
        seeds.last()
    );
    format!("{}, {how}\n", paint.bold(&what))
}

/// Where the results of a campaign or a shard go.
pub(super) struct Output<'a, R> {
    ours: Seeds,
    /// A shard's file, which is replaced again and again.
    checkpoint: Option<&'a Path>,
    /// Any other file is written only once. So is a device or a pipe.
    once: Option<AtomicFile>,
    /// What an earlier run of the same command has saved.
    earlier: Option<PartFile<R>>,
    watch: Stopwatch,
    next: Wall,
}

impl<'a, R: Results> Output<'a, R> {
    /// Opens the file for the seeds `ours` of the campaign that `empty` describes.
    pub(super) fn open(args: &'a Sim, ours: Seeds, empty: &CampaignFile<R>) -> Result<Self, Refusal> {
        let path = args.json.as_deref();
        // A path that cannot be written is refused before any work is done.
        let once = path.map(AtomicFile::begin).transpose()?;
        let is_device = |path: &Path| fs::metadata(path).is_ok_and(|there| !there.is_file());
        let checkpoint = path.filter(|path| args.shard.is_some() && !is_device(path));
        let once = once.filter(|_| checkpoint.is_none());
        let earlier = checkpoint.map(|path| earlier(path, empty)).transpose()?.flatten();
        Ok(Self { ours, checkpoint, once, earlier, watch: Stopwatch::start(), next: INTERVAL.0 })
    }

    /// The lines that are printed before the first run.
    pub(super) fn opening(&self, args: &Sim, empty: &CampaignFile<R>) -> String {
        let mut how = match args.threads() {
            1 => "one at a time".to_owned(),
            jobs => format!("{jobs} at a time"),
        };
        if let Some(Part { number, of }) = args.shard {
            how += &format!(", part {number} of {of}");
        }
        let mut text = header(Paint::stdout(), empty, self.ours, &how);
        if let done @ 1.. = self.resumed_after() {
            text += &format!("resuming after {} of {}\n", grouped(done), empty.series.count(self.ours.seeds));
        }
        text
    }

    /// How many seeds the earlier run has finished.
    pub(super) fn resumed_after(&self) -> u64 {
        self.earlier.as_ref().map_or(0, PartFile::ran)
    }

    /// The seeds that are still to be run; perhaps none.
    pub(super) fn left(&self) -> Seeds {
        let done = self.resumed_after();
        Seeds { from: self.ours.from.saturating_add(done), seeds: self.ours.seeds - done }
    }

    /// The results of the earlier run, followed by those of this one.
    pub(super) fn with_earlier(&self, later: CampaignFile<R>, is_interrupted: bool) -> CampaignFile<R> {
        let file = match &self.earlier {
            Some(earlier) => earlier.continued(later),
            None => later,
        };
        CampaignFile { interrupted: is_interrupted && file.ran() < self.ours.seeds, ..file }
    }

    /// Saves the results of this run so far, if that is due.
    pub(super) fn poll(&mut self, so_far: impl FnOnce() -> CampaignFile<R>) {
        let began = self.watch.wall();
        if self.checkpoint.is_none() || began < self.next {
            return;
        }
        self.save_unfinished(self.with_earlier(so_far(), true));
        let now = self.watch.wall();
        self.next =
            now + (now / 4).clamp(INTERVAL.0, INTERVAL.1).max(now.saturating_sub(began) * COST_FACTOR);
    }

    /// Writes a checkpoint of a shard. A failure costs only that.
    pub(super) fn save_unfinished(&self, file: CampaignFile<R>) {
        let Some(path) = self.checkpoint else { return };
        if let Err(refusal) = replace(path, &CampaignFile { interrupted: true, ..file }) {
            eprintln!("cannot save a checkpoint: {}", refusal.said);
        }
    }

    /// Writes the file for the last time, if there is one.
    pub(super) fn finish(self, file: &CampaignFile<R>) -> Result<(), Refusal> {
        match (self.checkpoint, self.once) {
            (Some(path), _) => replace(path, file),
            (None, Some(once)) => once.finish(|out| file.write(out)),
            (None, None) => Ok(()),
        }
    }
}

/// What the file holds of the shard that `empty` describes.
fn earlier<R: Results>(path: &Path, empty: &CampaignFile<R>) -> Result<Option<PartFile<R>>, Refusal> {
    let text = match fs::read(path) {
        Err(why) if why.kind() == ErrorKind::NotFound => Vec::new(),
        read => read.map_err(|why| Refusal::file(path, &why.to_string()))?,
    };
    let earlier = (!text.is_empty()).then(|| PartFile::resumable(&path.display().to_string(), &text, empty));
    Ok(earlier.transpose().unwrap_or_else(|refusal| {
        eprintln!(
            "not resuming, the file will be replaced: {}",
            refusal.said.lines().next().unwrap_or_default()
        );
        None
    }))
}

/// Writes a file, or replaces it.
pub(super) fn replace<R: Results>(path: &Path, file: &CampaignFile<R>) -> Result<(), Refusal> {
    AtomicFile::begin(path)?.finish(|out| file.write(out))
}
