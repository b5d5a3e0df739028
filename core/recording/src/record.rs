//! Records, and their frames: a length, a checksum, and the record in [postcard]'s encoding.

use std::fmt;
use std::net::{IpAddr, SocketAddr};

use serde::{Deserialize, Serialize, Serializer};
use standin_leases::lists::digest;

/// The version of the format.
pub const VERSION: u32 = 1;

/// The length and the checksum.
const FRAME_HEAD: usize = 8;
/// The longest record.
const RECORD_MAX: usize = 32 << 20;

/// One entry of a recording. `at` is the machine's time: microseconds since its daemon started.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "each variant's text covers its fields")]
pub enum Record<'a> {
    /// Begins the recording of one run of a daemon.
    Header(Box<Header>),
    /// Begins a file that was collected from several nodes.
    Collection(Box<Collection>),
    /// The machine's state after all earlier inputs. `at + unix_offset` is the time of day.
    Snapshot {
        at: u64,
        unix_offset: i64,
        #[serde(serialize_with = "as_bytes")]
        state: &'a [u8],
    },
    /// The input that a deadline has come.
    Wake { at: u64 },
    /// A datagram, after its decryption.
    Datagram {
        at: u64,
        from: SocketAddr,
        #[serde(serialize_with = "as_bytes")]
        bytes: &'a [u8],
    },
    /// Bytes of a stream.
    Bytes {
        at: u64,
        link: u64,
        #[serde(serialize_with = "as_bytes")]
        bytes: &'a [u8],
    },
    /// The result of a job.
    Done { at: u64, job: u64, json: &'a str },
    /// Any other input.
    Input { at: u64, json: &'a str },
    /// What the machine has decided on the input before.
    Decisions(#[serde(serialize_with = "as_bytes")] &'a [u8]),
    /// Something has happened that makes this time an incident. `cause` is an [encoded](crate::mark::Mark::encode) mark.
    Mark { at: u64, cause: &'a str },
    /// The file was complete here. `crashed`: the daemon has ended here, and not in order.
    End { crashed: bool },
}

/// Whose recording follows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Header {
    /// The node.
    pub node: IpAddr,
    /// The daemon's version, with its commit if that is known.
    pub version: String,
    /// The daemon's [`SOURCES`](crate::SOURCES).
    pub sources: String,
    /// Random; differs at each start of the daemon.
    pub run: u64,
    /// Differs between hosts of different clusters that have the same address.
    pub installation: u64,
}

/// What `standin incident save` has collected.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Collection {
    /// When the incident began, in microseconds since 1970; none if the file is not about one.
    pub incident: Option<i64>,
    /// How many recordings follow.
    pub parts: u32,
    /// The nodes that have supplied none, and why.
    pub missing: Vec<(IpAddr, String)>,
}

/// Why bytes are not a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Damage {
    /// They end within it.
    Torn,
    /// Its length is impossible.
    Length(usize),
    /// Its checksum is wrong.
    Checksum,
    /// It is intact, but has no meaning at its place.
    Invalid,
}

impl fmt::Display for Damage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Torn => f.write_str(
                "the last record is torn: the file is truncated, or the record's length is damaged",
            ),
            Self::Length(length) => {
                write!(f, "a record is damaged: its length is {length} (expected 1 to {RECORD_MAX})")
            }
            Self::Checksum => f.write_str("a record is damaged: its checksum does not match"),
            Self::Invalid => f.write_str("a record is of an unknown kind, or out of order"),
        }
    }
}

impl<'a> Record<'a> {
    /// Appends its frame.
    pub fn write(&self, out: &mut Vec<u8>) {
        self.write_with(&[], out);
    }

    /// Appends a frame with it and its [encoded events](crate::events::encode).
    pub fn write_with(&self, events: &[u8], out: &mut Vec<u8>) {
        let start = out.len();
        out.extend_from_slice(&[0; FRAME_HEAD]);
        append(self, out);
        out.extend_from_slice(events);
        let (head, body) = out[start..].split_at_mut(FRAME_HEAD);
        head[..4].copy_from_slice(&(body.len() as u32).to_le_bytes());
        head[4..].copy_from_slice(&checksum(body).to_le_bytes());
    }

    /// The record that these bytes begin with, and the length of its frame.
    ///
    /// # Errors
    /// If they do not begin with a valid frame.
    pub fn read(bytes: &'a [u8]) -> Result<(Self, usize), Damage> {
        Frame::read(bytes).map(|frame| (frame.record, frame.length))
    }

    /// Its time, if it is an input.
    #[must_use]
    pub const fn input_time(&self) -> Option<u64> {
        match self {
            Self::Wake { at }
            | Self::Datagram { at, .. }
            | Self::Bytes { at, .. }
            | Self::Done { at, .. }
            | Self::Input { at, .. } => Some(*at),
            Self::Header(_)
            | Self::Collection(_)
            | Self::Snapshot { .. }
            | Self::Decisions(_)
            | Self::Mark { .. }
            | Self::End { .. } => None,
        }
    }
}

/// A record with the rest of its frame.
#[derive(Debug)]
pub struct Frame<'a> {
    /// The record.
    pub record: Record<'a>,
    /// Its [encoded events](crate::events::decode); empty if none were recorded.
    pub events: &'a [u8],
    /// The length of the whole frame.
    pub length: usize,
}

impl<'a> Frame<'a> {
    fn read(bytes: &'a [u8]) -> Result<Self, Damage> {
        let (&[a, b, c, d, e, f, g, h], rest) = bytes.split_first_chunk().ok_or(Damage::Torn)?;
        let length = u32::from_le_bytes([a, b, c, d]) as usize;
        if !(1..=RECORD_MAX).contains(&length) {
            return Err(Damage::Length(length));
        }
        let body = rest.get(..length).ok_or(Damage::Torn)?;
        if checksum(body) != u32::from_le_bytes([e, f, g, h]) {
            return Err(Damage::Checksum);
        }
        let (record, events) = postcard::take_from_bytes(body).or(Err(Damage::Invalid))?;
        Ok(Self { record, events, length: FRAME_HEAD + length })
    }
}

/// The frames in these bytes up to the first that is not valid.
pub fn frames(mut bytes: &[u8]) -> impl Iterator<Item = Frame<'_>> {
    std::iter::from_fn(move || {
        let frame = Frame::read(bytes).ok()?;
        bytes = &bytes[frame.length..];
        Some(frame)
    })
}

/// The records in these bytes up to the first that is not valid, each with the position at which it begins.
pub fn records(bytes: &[u8]) -> impl Iterator<Item = (usize, Record<'_>)> {
    let mut position = 0;
    std::iter::from_fn(move || {
        let (record, length) = Record::read(&bytes[position..]).ok()?;
        position += length;
        Some((position - length, record))
    })
}

/// FNV-1a, folded to 32 bits. It needs no table, which would be out of the cache at each heartbeat.
pub(crate) fn checksum(bytes: &[u8]) -> u32 {
    let sum = digest(bytes);
    (sum ^ sum >> 32) as u32
}

/// Appends a value in postcard's encoding.
pub(crate) fn append(value: &impl Serialize, out: &mut Vec<u8>) {
    postcard::to_extend(value, out).expect("these types have an encoding");
}

/// At once, and not byte by byte.
pub(crate) fn as_bytes<S: Serializer>(bytes: &&[u8], to: S) -> Result<S::Ok, S::Error> {
    to.serialize_bytes(bytes)
}
