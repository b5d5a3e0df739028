//! Where a node stands in the turns that hosts take at a failed service.
//!
//! Its details say that for each service, but need TCP. So its heartbeats carry the same for all its services together.

use alloc::vec::Vec;

use super::datagram;
use super::wire::Retry;
use crate::api::service_types::{ServiceState, ServiceStatus};

/// The tag of the heartbeat's field: u8 1 if the turn is kept, then u64 `due` if there is one.
const TAG: u8 = 30;

/// What some services of one node mean for the turns of the others.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Turn {
    /// When the last of their retries is due, by that node's clock. None if they have not failed.
    pub(crate) due: Option<u64>,
    /// One of them is starting, or is owed another start.
    pub(crate) is_kept: bool,
}

impl Turn {
    pub(crate) fn of<'a>(
        retries: impl IntoIterator<Item = &'a Retry>,
        statuses: impl IntoIterator<Item = &'a ServiceStatus>,
    ) -> Self {
        let is_starting = statuses.into_iter().any(|status| status.state == ServiceState::Starting);
        let mut turn = Self { due: None, is_kept: is_starting };
        for retry in retries {
            turn.due = turn.due.max(Some(retry.due));
            turn.is_kept |= retry.keeps_turn;
        }
        turn
    }

    /// Appends the field, unless it needs more than `room` bytes. Peers then use the details.
    pub(crate) fn put_field(self, room: usize, fields: &mut Vec<u8>) {
        let mut value = Vec::from([u8::from(self.is_kept)]);
        value.extend(self.due.into_iter().flat_map(u64::to_le_bytes));
        if value.len() + 2 <= room {
            datagram::put_field(fields, TAG, &value);
        }
    }

    /// Reads a heartbeat's tagged fields. A node without services sends none, and neither does release 0.8.0.
    pub(super) fn in_fields(fields: &[u8]) -> Option<Self> {
        let (flags, rest) = datagram::field(fields, TAG)?.split_first()?;
        let due = rest.first_chunk().copied().map(u64::from_le_bytes);
        Some(Self { due, is_kept: flags & 1 != 0 })
    }
}
