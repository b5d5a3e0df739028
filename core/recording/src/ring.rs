//! The ring file: a head, a circular area of records, and one of snapshots.
//!
//! Each area has one writer and two counters of bytes. `reserved` is raised before a write and `written` after it, so a
//! reader knows what is complete and what has been overwritten, even if the writer has died half way.
//!
//! | byte | content |
//! |---|---|
//! | 0 | `standin-ring`, and the version as a u32 |
//! | 16 | u64: the original size of the file |
//! | 24, 32 | u64 each: the bytes of frames that have been reserved, and written, since the start |
//! | 40, 48 | the same for snapshots |
//! | 56 | u64: 1 once the daemon has shut down gracefully |
//! | 64 | u64: 0, or the size of a larger area of snapshots, which begins that far after the file's original end |
//! | 128 | the frame of the header |
//!
//! Each snapshot is a frame, followed by two u64: the position among the records at which it applies, and the frame's
//! length. One is taken at least four times before the ring wraps around, and about once a minute while the state is
//! small. They come from a second copy of the machine, which follows the recorded inputs on a thread of lower priority.
//!
//! Snapshots contain the clients' connections, so they can outgrow their area. The writer then copies them to a larger one,
//! and goes on counting there. The old area stays intact for those who are reading it.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;

use crate::file::begin;
use crate::record::{Header, Record, VERSION};

/// What a ring file begins with, before the version.
pub const MAGIC: &[u8; 12] = b"standin-ring";
/// The size of the head. The records follow it.
pub const HEAD: usize = 4096;
/// The smallest and the largest file.
pub const SIZES: std::ops::RangeInclusive<u64> = 256 << 10..=128 << 20;

/// Where the head has the frame of the [`Header`].
const HEADER_AT: usize = 128;
/// After each snapshot: its position among the records, and its length.
const TRAILER: usize = 16;
/// The largest area of snapshots. It holds two with all the connections that a node may know.
const SNAPSHOTS_MAX: u64 = 32 << 20;

/// The numbers in the head: each is a little-endian `u64`, at eight times its value.
#[derive(Clone, Copy, Debug)]
#[expect(missing_docs, reason = "see the module's documentation")]
pub enum Field {
    Size = 2,
    RecordsReserved,
    RecordsWritten,
    SnapshotsReserved,
    SnapshotsWritten,
    /// 1 once the daemon has exited in order.
    Ended,
    LargerArea,
}

impl Field {
    /// Its position in the file.
    #[must_use]
    pub const fn at(self) -> usize {
        self as usize * 8
    }

    fn of(self, head: &[u8]) -> u64 {
        number(&head[self.at()..])
    }
}

fn number(bytes: &[u8]) -> u64 {
    bytes.first_chunk().copied().map_or(0, u64::from_le_bytes)
}

/// The size of the area of records in a file of this size. Snapshots have the last quarter.
#[must_use]
pub const fn records_capacity(size: u64) -> u64 {
    size - size / 4 - HEAD as u64
}

/// Writes the head of a new file, whose other bytes are zero.
///
/// # Errors
/// If it cannot be written.
pub fn initialise(file: &File, size: u64, header: &Header) -> io::Result<()> {
    let mut head = [&MAGIC[..], &VERSION.to_le_bytes(), &size.to_le_bytes()].concat();
    head.resize(HEADER_AT, 0);
    Record::Header(header.clone().into()).write(&mut head);
    file.write_all_at(&head[..head.len().min(HEAD)], 0)
}

/// A circular part of the file.
#[derive(Clone, Copy, Debug)]
struct Area {
    start: u64,
    capacity: u64,
}

impl Area {
    /// That of the snapshots, given the fields [`Field::Size`] and [`Field::LargerArea`].
    const fn of_snapshots(size: u64, larger: u64) -> Self {
        match larger {
            0 => Self { start: size - size / 4, capacity: size / 4 },
            _ => Self { start: size + larger, capacity: larger },
        }
    }

    /// The last bytes that were written to it, the oldest first.
    fn read(self, file: &File, written: u64) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; written.min(self.capacity) as usize];
        file.read_exact_at(&mut bytes, self.start)?;
        if written > self.capacity {
            bytes.rotate_left((written % self.capacity) as usize);
        }
        Ok(bytes)
    }

    /// Writes at most its capacity, after so many `written` bytes.
    fn write(self, file: &File, written: u64, bytes: &[u8]) -> io::Result<()> {
        let at = written % self.capacity;
        let (first, wrapped) = bytes.split_at(bytes.len().min((self.capacity - at) as usize));
        file.write_all_at(first, self.start + at)?;
        file.write_all_at(wrapped, self.start)
    }
}

/// Writes the area of snapshots.
#[derive(Debug)]
pub struct SnapshotWriter {
    size: u64,
    area: Area,
    written: u64,
}

impl SnapshotWriter {
    /// For a new file of this size.
    #[must_use]
    pub const fn new(size: u64) -> Self {
        Self { size, area: Area::of_snapshots(size, 0), written: 0 }
    }

    /// Adds a snapshot of the machine after so many bytes of records, with its encoded events.
    ///
    /// # Errors
    /// If it is too large, or cannot be written.
    pub fn add(
        &mut self,
        file: &File,
        position: u64,
        snapshot: &Record<'_>,
        events: &[u8],
    ) -> io::Result<()> {
        let mut entry = Vec::new();
        snapshot.write_with(events, &mut entry);
        let length = entry.len() as u64;
        entry.extend([position, length].into_iter().flat_map(u64::to_le_bytes));
        // The previous snapshot has to stay intact while this one is written.
        if entry.len() as u64 > self.area.capacity / 2 {
            self.enlarge(file, entry.len() as u64)?;
        }
        let end = self.written + entry.len() as u64;
        file.write_all_at(&end.to_le_bytes(), Field::SnapshotsReserved.at() as u64)?;
        self.area.write(file, self.written, &entry)?;
        self.written = end;
        file.write_all_at(&end.to_le_bytes(), Field::SnapshotsWritten.at() as u64)
    }

    /// Moves to an area with room for at least two entries of this length.
    fn enlarge(&mut self, file: &File, length: u64) -> io::Result<()> {
        let larger = Area::of_snapshots(self.size, (length * 2).next_power_of_two());
        if larger.capacity > SNAPSHOTS_MAX {
            let most = SNAPSHOTS_MAX / 2;
            return Err(io::Error::other(format!("a snapshot has {length} bytes, expected at most {most}")));
        }
        let old = self.area.read(file, self.written)?;
        let whole: usize = entries(&old).map(|(_, frame)| frame.len() + TRAILER).sum();
        // Takes all pages now, and gives them back if the file system has too few.
        if let Err(error) = file.write_all_at(&vec![0; larger.capacity as usize], larger.start) {
            file.set_len(larger.start)?;
            return Err(error);
        }
        larger.write(file, self.written - whole as u64, &old[old.len() - whole..])?;
        self.area = larger;
        file.write_all_at(&larger.capacity.to_le_bytes(), Field::LargerArea.at() as u64)
    }
}

/// The position and the frame of each whole snapshot at the end of these bytes, the newest first.
fn entries(mut bytes: &[u8]) -> impl Iterator<Item = (u64, &[u8])> {
    std::iter::from_fn(move || {
        let (earlier, trailer) = bytes.split_last_chunk::<TRAILER>()?;
        let begins = (earlier.len() as u64).checked_sub(number(&trailer[8..]))?;
        let frame;
        (bytes, frame) = earlier.split_at(begins as usize);
        (!frame.is_empty()).then(|| (number(trailer), frame))
    })
}

/// What a ring held at one moment.
#[derive(Debug)]
pub struct Content {
    header: Header,
    /// The position of the first byte of `records`, which may lie within a frame.
    start: u64,
    records: Vec<u8>,
    /// The frames of the snapshots whose records are all there, with their positions; the oldest first.
    snapshots: Vec<(u64, Vec<u8>)>,
    /// Whether the daemon has exited in order.
    pub ended: bool,
}

impl Content {
    /// Reads a ring, which may be in use.
    ///
    /// # Errors
    /// If it cannot be read, or is no ring of this version.
    pub fn read(file: &File) -> io::Result<Self> {
        let invalid = |what: String| io::Error::new(io::ErrorKind::InvalidData, what);
        let (mut before, mut after) = ([0; HEAD], [0; HEAD]);
        file.read_exact_at(&mut before, 0)?;
        let (version, size) = (number(&before[MAGIC.len()..]) as u32, Field::Size.of(&before));
        if !before.starts_with(MAGIC) || version != VERSION {
            return Err(invalid(format!("not a ring of format version {VERSION}")));
        }
        let larger = Field::LargerArea.of(&before);
        let header = Record::read(&before[HEADER_AT..]).map_err(|damage| invalid(damage.to_string()))?;
        let ((Record::Header(header), _), true) = (header, SIZES.contains(&size) && larger <= SNAPSHOTS_MAX)
        else {
            return Err(invalid("the head of the ring is damaged".into()));
        };
        let (capacity, written) = (records_capacity(size), Field::RecordsWritten.of(&before));
        let mut records = Area { start: HEAD as u64, capacity }.read(file, written)?;
        let (area, snapshots_written) =
            (Area::of_snapshots(size, larger), Field::SnapshotsWritten.of(&before));
        let mut bytes = area.read(file, snapshots_written)?;
        file.read_exact_at(&mut after, 0)?;
        drop_overwritten(&mut records, capacity, written, Field::RecordsReserved.of(&after));
        drop_overwritten(&mut bytes, area.capacity, snapshots_written, Field::SnapshotsReserved.of(&after));

        let (start, mut snapshots) = (written - records.len() as u64, Vec::new());
        let mut newer = written;
        for (position, frame) in entries(&bytes) {
            if (start..=newer).contains(&position) {
                snapshots.push((position, frame.to_vec()));
                newer = position;
            }
        }
        snapshots.reverse();
        Ok(Self { header: *header, start, records, snapshots, ended: Field::Ended.of(&before) != 0 })
    }

    /// The position after the last record.
    #[must_use]
    pub fn end(&self) -> u64 {
        self.start + self.records.len() as u64
    }

    /// All of it from the oldest snapshot on, as a stored file has it. None if there is no snapshot.
    #[must_use]
    pub fn to_file(&self, crashed: bool) -> Option<Vec<u8>> {
        let (position, snapshot) = self.snapshots.first()?;
        let mut bytes = begin(&Record::Header(self.header.clone().into()));
        bytes.extend_from_slice(snapshot);
        self.append_since(*position, crashed, &mut bytes);
        Some(bytes)
    }

    /// What continues a file that ends at an earlier [`end`](Self::end). None if some of that has been overwritten.
    #[must_use]
    pub fn since(&self, position: u64) -> Option<Vec<u8>> {
        let mut bytes = Vec::new();
        (self.start..=self.end())
            .contains(&position)
            .then(|| self.append_since(position, false, &mut bytes))?;
        Some(bytes)
    }

    /// The frames that lead up to a position from the last snapshot before it.
    #[must_use]
    pub fn leading_to(&self, position: u64) -> Option<Vec<u8>> {
        let (from, snapshot) = self.snapshots.iter().rfind(|(at, _)| *at <= position)?;
        let records = self.records.get((from - self.start) as usize..(position - self.start) as usize)?;
        Some([&snapshot[..], records].concat())
    }

    fn append_since(&self, from: u64, crashed: bool, out: &mut Vec<u8>) {
        let mut done = (from - self.start) as usize;
        for (position, snapshot) in self.snapshots.iter().filter(|(position, _)| *position > from) {
            let next = (position - self.start) as usize;
            out.extend_from_slice(&self.records[done..next]);
            out.extend_from_slice(snapshot);
            done = next;
        }
        out.extend_from_slice(&self.records[done..]);
        Record::End { crashed }.write(out);
    }
}

fn drop_overwritten(bytes: &mut Vec<u8>, capacity: u64, written: u64, reserved: u64) {
    let intact = capacity.saturating_sub(reserved.saturating_sub(written)) as usize;
    bytes.drain(..bytes.len().saturating_sub(intact));
}
