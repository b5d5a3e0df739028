//! Who has given the commands that have yet to be sent or carried out. A command may wait for a stream or a link first.

use alloc::vec::Vec;

use crate::api::attribution::Attribution;
use crate::transport::replies::Requester;

/// If more commands wait at a time, the oldest loses its attribution.
const KEPT: usize = 64;

/// The attributions by request, the oldest first. That of a refused request stays until newer ones push it out.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Attributions {
    waiting: Vec<(Requester, Attribution)>,
}

impl Attributions {
    /// A request has arrived.
    pub(crate) fn remember(&mut self, requester: Requester, by: Option<Attribution>) {
        // A node that has restarted uses its numbers again.
        self.take(requester);
        let Some(by) = by else { return };

        if self.waiting.len() >= KEPT {
            self.waiting.remove(0);
        }
        self.waiting.push((requester, by));
    }

    /// The request is sent on, or carried out.
    pub(crate) fn take(&mut self, requester: Requester) -> Option<Attribution> {
        let position = self.waiting.iter().position(|(known, _)| *known == requester)?;
        Some(self.waiting.remove(position).1)
    }
}
