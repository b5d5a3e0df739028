//! The messages between servers and clients. They travel over TCP, so they need no checksum.

use protobuf::Message as _;
use raft::eraftpb;

/// A client's operation on one key. It is also the content of a log entry.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Request {
    pub(crate) id: u64,
    pub(crate) key: u64,
    /// None for a read. Zero is never written.
    pub(crate) value: Option<u64>,
}

#[derive(Debug)]
pub(crate) enum Message {
    Raft(Box<eraftpb::Message>),
    Request(Request),
    Answer { id: u64, value: u64 },
    NotLeader { id: u64 },
}

impl Message {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let numbers = |all: &[u64]| all.iter().flat_map(|number| number.to_le_bytes()).collect();
        let (kind, body): (u8, Vec<u8>) = match *self {
            Self::Raft(ref message) => (0, message.write_to_bytes().expect("no field is required")),
            Self::Request(Request { id, key, value }) => (1, numbers(&[id, key, value.unwrap_or(0)])),
            Self::Answer { id, value } => (2, numbers(&[id, value])),
            Self::NotLeader { id } => (3, numbers(&[id])),
        };
        [vec![kind], body].concat()
    }

    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let (kind, body) = bytes.split_first()?;
        let number = |at: usize| body.as_chunks().0.get(at).copied().map(u64::from_le_bytes);
        Some(match kind {
            0 => Self::Raft(eraftpb::Message::parse_from_bytes(body).ok()?.into()),
            1 => {
                let value = Some(number(2)?).filter(|value| *value != 0);
                Self::Request(Request { id: number(0)?, key: number(1)?, value })
            }
            2 => Self::Answer { id: number(0)?, value: number(1)? },
            3 => Self::NotLeader { id: number(0)? },
            _ => return None,
        })
    }
}
