//! The store's state and messages, and their encoding as 64-bit words.

pub(crate) const KEYS: usize = 4;

/// The whole store. It is small enough to be sent and logged with every change. Later states compare as greater.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct State {
    /// Of the leader that proposed it.
    pub(crate) epoch: u64,
    pub(crate) sequence: u64,
    pub(crate) values: [u64; KEYS],
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Message {
    Prepare { epoch: u64 },
    Promise { epoch: u64, state: State },
    Accept(State),
    Accepted { epoch: u64, sequence: u64 },
    Reject { promised: u64 },
    Read { id: u64, key: u64 },
    Write { id: u64, key: u64, value: u64 },
    Answer { id: u64, value: u64 },
    NotLeader { id: u64 },
}

fn bytes(words: &[u64]) -> Vec<u8> {
    words.iter().flat_map(|word| word.to_le_bytes()).collect()
}

impl Message {
    pub(crate) fn encode(self) -> Vec<u8> {
        let with_state =
            |head: &[u64], it: State| bytes(&[head, &[it.epoch, it.sequence], &it.values].concat());
        match self {
            Self::Prepare { epoch } => bytes(&[0, epoch]),
            Self::Promise { epoch, state } => with_state(&[1, epoch], state),
            Self::Accept(state) => with_state(&[2], state),
            Self::Accepted { epoch, sequence } => bytes(&[3, epoch, sequence]),
            Self::Reject { promised } => bytes(&[4, promised]),
            Self::Read { id, key } => bytes(&[5, id, key]),
            Self::Write { id, key, value } => bytes(&[6, id, key, value]),
            Self::Answer { id, value } => bytes(&[7, id, value]),
            Self::NotLeader { id } => bytes(&[8, id]),
        }
    }

    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let words: Vec<_> = bytes.as_chunks().0.iter().copied().map(u64::from_le_bytes).collect();
        let state = |words: &[u64]| {
            let (&[epoch, sequence], values) = words.split_first_chunk()?;
            Some(State { epoch, sequence, values: values.try_into().ok()? })
        };
        Some(match words[..] {
            [0, epoch] => Self::Prepare { epoch },
            [1, epoch, ref rest @ ..] => Self::Promise { epoch, state: state(rest)? },
            [2, ref rest @ ..] => Self::Accept(state(rest)?),
            [3, epoch, sequence] => Self::Accepted { epoch, sequence },
            [4, promised] => Self::Reject { promised },
            [5, id, key] if key < KEYS as u64 => Self::Read { id, key },
            [6, id, key, value] if key < KEYS as u64 => Self::Write { id, key, value },
            [7, id, value] => Self::Answer { id, value },
            [8, id] => Self::NotLeader { id },
            _ => return None,
        })
    }
}
