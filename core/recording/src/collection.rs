//! The messages with which one node fetches the recordings or the history of another. They travel on the nodes' own streams.
//!
//! The requester asks for one small chunk at a time, so nothing ever queues in front of other messages.
//!
//! The messages are in postcard's encoding, and only one chunk of 16 KiB is requested at a time. A node prepares at
//! most four answers at once.
//!
//! | message | fields | meaning |
//! |---|---|---|
//! | 0 ask | id, query, offset | requests a chunk of the list of incidents (query 0), or of the sections that cover a time (query 1: from, at, to) |
//! | 1 working | id, time of day | sent at once. A node that has not sent it after 3 s counts as having no recording |
//! | 2 chunk | id, total, bytes | a part of the answer |
//! | 3 refused | id, reason | there will be no answer |
//! | 4 history part | kind, id, offset, total, bytes | a part of a request (kind 0) or reply (kind 1) about the shared history, which is JSON. The first is sent unasked |
//! | 5 history next | kind, id, offset | requests the next part |
//!
//! 0.8.0 ignores the last two, and gets none, because it reports no digest of a history.

use serde::{Deserialize, Serialize};

use crate::record::{append, as_bytes};

/// The most bytes in a [`Message::Chunk`] or [`Message::HistoryPart`].
pub const CHUNK: usize = 16 << 10;

/// What is asked for. Times are microseconds since 1970 by the clock of the node that is asked.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Query {
    /// The [`Catalogue`].
    Catalogue,
    /// The sections of a file.
    Window {
        /// Its beginning.
        from: i64,
        /// The moment that matters most.
        at: i64,
        /// Its end.
        to: i64,
    },
}

/// A request or an answer. `id` is chosen by the requester, and is the same for all chunks of a query.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "each variant's text covers its fields")]
pub enum Message<'a> {
    /// Requests the chunk of the answer that begins at `offset`.
    Ask { id: u64, query: Query, offset: u64 },
    /// The answer is being read. `now` is the sender's time of day.
    Working { id: u64, now: i64 },
    /// A chunk of an answer of `total` bytes.
    Chunk {
        id: u64,
        total: u64,
        #[serde(serialize_with = "as_bytes")]
        bytes: &'a [u8],
    },
    /// There will be no answer.
    Refused { id: u64, why: &'a str },
    /// A part of a message of `total` bytes about the shared history. Here the sender chooses `id`.
    HistoryPart {
        kind: HistoryKind,
        id: u64,
        offset: u64,
        total: u64,
        #[serde(serialize_with = "as_bytes")]
        bytes: &'a [u8],
    },
    /// Requests the part that begins at `offset`.
    HistoryNext { kind: HistoryKind, id: u64, offset: u64 },
}

/// What the parts of a message about the shared history add up to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum HistoryKind {
    /// A request for the records that its sender lacks.
    Request,
    /// The reply to one.
    Reply,
}

impl<'a> Message<'a> {
    /// Its bytes.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        append(self, &mut bytes);
        bytes
    }

    /// None if the bytes are no message that this release knows.
    #[must_use]
    pub fn decode(bytes: &'a [u8]) -> Option<Self> {
        postcard::from_bytes(bytes).ok()
    }
}

/// What one node has recorded.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Catalogue {
    /// Whether it is recording now.
    pub is_recording: bool,
    /// What has made it save a recording, in no order.
    pub events: Vec<Event>,
}

/// A mark in a recording, or the crash that it ends with.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// Microseconds since 1970.
    pub at: i64,
    /// An [encoded](crate::mark::Mark::encode) mark.
    pub cause: String,
}

impl Catalogue {
    /// Its bytes.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        append(self, &mut bytes);
        bytes
    }

    /// None if the bytes are no catalogue.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        postcard::from_bytes(bytes).ok()
    }
}
