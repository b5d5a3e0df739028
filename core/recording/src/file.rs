//! Stored and collected files. A file is a sequence of sections, each of which begins with [`MAGIC`] and the version. So
//! files can be joined with `cat`, and damage to one node's recording does not affect the next.

use crate::record::{Collection, Damage, Header, Record, VERSION, records};

/// What each section begins with.
pub const MAGIC: &[u8; 18] = b"standin-recording\n";
/// The most bytes of a file that are read.
pub const SIZE_MAX: usize = 256 << 20;

/// Times in microseconds are below this, which is over 1,000 years: their sums cannot overflow.
const TIME_MAX: u64 = 1 << 55;

/// The beginning of a section whose first record is this.
#[must_use]
pub fn begin(first: &Record<'_>) -> Vec<u8> {
    let mut bytes = [&MAGIC[..], &VERSION.to_le_bytes()].concat();
    first.write(&mut bytes);
    bytes
}

/// A section of a file.
#[derive(Clone, Debug)]
pub enum Section<'a> {
    /// Says what the next parts are.
    Collection(Collection),
    /// The recording of one run of a daemon.
    Part(Part<'a>),
}

/// Where a file stops being valid, until the next section.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// The position in the file.
    pub byte: usize,
    /// The section's header, if that is intact.
    pub header: Option<Header>,
    /// The cause.
    pub what: String,
}

/// The valid records of one run of a daemon. They begin with a snapshot.
#[derive(Clone, Debug)]
pub struct Part<'a> {
    /// Whose they are.
    pub header: Header,
    /// Their frames.
    pub frames: &'a [u8],
    /// The time of each snapshot, and its position in `frames`.
    pub snapshots: Vec<(u64, usize)>,
    /// The time of the first snapshot.
    pub first: u64,
    /// The time of the last input.
    pub last: u64,
    /// What to add to these times for the time of day, according to the last snapshot.
    pub unix_offset: i64,
    /// The time and cause of each [`Record::Mark`].
    pub marks: Vec<(u64, &'a str)>,
    /// The daemon has crashed after the last input.
    pub crashed: bool,
}

/// The sections of a file as far as they are valid, and what is wrong with it.
#[must_use]
pub fn parse(bytes: &[u8]) -> (Vec<Section<'_>>, Vec<Problem>) {
    let (mut sections, mut problems, mut position) = (Vec::new(), Vec::new(), 0);
    loop {
        let start = position;
        if let Err((header, what)) = section(bytes, &mut position, &mut sections) {
            problems.push(Problem { byte: position, header, what });
            let from = (position.max(start + 1)).min(bytes.len());
            position = find_section(&bytes[from..]).map_or(bytes.len(), |found| from + found);
        }
        if position >= bytes.len() {
            return (sections, problems);
        }
    }
}

fn find_section(bytes: &[u8]) -> Option<usize> {
    // `contains` is fast even in a build without optimisation, and padding has no such byte.
    const BLOCK: usize = 4096;
    let blocks = bytes.chunks(BLOCK).enumerate().filter(|(_, block)| block.contains(&MAGIC[0]));
    let mut candidates = blocks.flat_map(|(number, block)| number * BLOCK..number * BLOCK + block.len());
    candidates.find(|at| bytes[*at..].starts_with(MAGIC))
}

/// Reads the section at `position`, and leaves that at its end or at the damage.
fn section<'a>(
    bytes: &'a [u8],
    position: &mut usize,
    sections: &mut Vec<Section<'a>>,
) -> Result<(), (Option<Header>, String)> {
    let Some((version, rest)) = bytes[*position..].strip_prefix(MAGIC).and_then(<[u8]>::split_first_chunk)
    else {
        return Err((None, "not a recording (expected a file of `standin incident save`)".into()));
    };
    let version = u32::from_le_bytes(*version);
    if version != VERSION {
        return Err((
            None,
            format!("the format's version is {version} (expected {VERSION}): use the release that wrote it"),
        ));
    }
    *position = bytes.len() - rest.len();
    let (first, length) = Record::read(rest).map_err(|damage| (None, damage.to_string()))?;
    if let Record::Collection(collection) = first {
        *position += length;
        sections.push(Section::Collection(*collection));
        return Ok(());
    }
    let Record::Header(header) = first else { return Err((None, Damage::Invalid.to_string())) };
    *position += length;
    let (part, problem) = Part::read(*header, &bytes[*position..]);
    *position += part.frames.len();
    let result = problem.map_or(Ok(()), |what| Err((Some(part.header.clone()), what)));
    if !part.snapshots.is_empty() {
        sections.push(Section::Part(part));
    }
    result
}

impl<'a> Part<'a> {
    fn read(header: Header, bytes: &'a [u8]) -> (Self, Option<String>) {
        let (snapshots, marks) = Default::default();
        let mut part =
            Self { header, frames: &[], snapshots, first: 0, last: 0, unix_offset: 0, marks, crashed: false };
        let mut is_complete = false;
        loop {
            let rest = &bytes[part.frames.len()..];
            if rest.is_empty() || rest.starts_with(MAGIC) {
                return (
                    part,
                    (!is_complete).then(|| "the recording is truncated: its last records are missing".into()),
                );
            }
            let added = Record::read(rest).and_then(|(record, length)| {
                is_complete = matches!(record, Record::End { .. });
                part.add(&record).map(|()| length)
            });
            match added {
                Ok(length) => part.frames = &bytes[..part.frames.len() + length],
                Err(damage) => return (part, Some(damage.to_string())),
            }
        }
    }

    fn add(&mut self, record: &Record<'a>) -> Result<(), Damage> {
        let is_in_order = |at: u64| (self.last..TIME_MAX).contains(&at);
        match *record {
            Record::Snapshot { at, unix_offset, .. }
                if is_in_order(at) && unix_offset.unsigned_abs() < TIME_MAX =>
            {
                self.snapshots.push((at, self.frames.len()));
                (self.first, self.last, self.unix_offset) = (self.snapshots[0].0, at, unix_offset);
            }
            _ if self.snapshots.is_empty() => return Err(Damage::Invalid),
            Record::Mark { at, cause } if is_in_order(at) => self.marks.push((at, cause)),
            Record::End { crashed } => self.crashed = crashed,
            Record::Decisions(_) => {}
            Record::Header(_)
            | Record::Collection(_)
            | Record::Snapshot { .. }
            | Record::Mark { .. }
            | Record::Wake { .. }
            | Record::Datagram { .. }
            | Record::Bytes { .. }
            | Record::Done { .. }
            | Record::Input { .. } => {
                self.last = record.input_time().filter(|at| is_in_order(*at)).ok_or(Damage::Invalid)?;
            }
        }
        Ok(())
    }

    /// The time of day at one of its times.
    #[must_use]
    pub const fn unix(&self, at: u64) -> i64 {
        self.unix_offset.saturating_add_unsigned(at)
    }

    /// Its time at a time of day; 0 before the daemon's start.
    #[must_use]
    pub fn local(&self, unix: i64) -> u64 {
        unix.saturating_sub(self.unix_offset).try_into().unwrap_or(0)
    }

    /// The position in `frames` of the last snapshot at or before a time, or else of the first.
    #[must_use]
    pub fn snapshot_before(&self, time: u64) -> usize {
        self.snapshots.iter().rfind(|(at, _)| *at <= time).map_or(0, |(_, position)| *position)
    }

    /// A section with both this and a `later` recording of the same run, which begins before this one ends.
    #[must_use]
    pub fn join(&self, later: &Part<'_>) -> Vec<u8> {
        [&self.cut(0, later.first)[..], later.frames].concat()
    }

    /// A section with as little of it as covers the time between `from` and `to`.
    #[must_use]
    pub fn cut(&self, from: u64, to: u64) -> Vec<u8> {
        let frames = &self.frames[self.snapshot_before(from)..];
        let is_later = |(_, record): &(usize, Record<'_>)| record.input_time().is_some_and(|at| at > to);
        let end =
            (to < self.last).then(|| records(frames).find(is_later)).flatten().map(|(position, _)| position);
        let mut bytes = begin(&Record::Header(self.header.clone().into()));
        bytes.extend_from_slice(&frames[..end.unwrap_or(frames.len())]);
        Record::End { crashed: self.crashed && end.is_none() }.write(&mut bytes);
        bytes
    }
}

/// The valid parts of a file.
pub fn parts(bytes: &[u8]) -> impl Iterator<Item = Part<'_>> {
    parse(bytes).0.into_iter().filter_map(|section| match section {
        Section::Part(part) => Some(part),
        Section::Collection(_) => None,
    })
}
