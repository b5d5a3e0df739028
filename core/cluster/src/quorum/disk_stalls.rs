//! A disk that does not answer. The node goes on without it, and reports what waits.

use standin_base::time::{Duration, Instant};

use crate::api::notice::Notice;
use crate::context::Context;

/// How long a file may take to be read or written before its disk counts as stalled.
pub(crate) const DISK_TIMEOUT: Duration = Duration::from_secs(10);

/// Watches the write of the node list. It is never cancelled: it could still end after the next one.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct WriteWatch {
    /// When the running write is to be reported, until it has been.
    deadline: Option<Instant>,
}

impl WriteWatch {
    pub(crate) fn started(&mut self, now: Instant) {
        self.deadline = Some(now + DISK_TIMEOUT);
    }

    pub(crate) const fn finished(&mut self) {
        self.deadline = None;
    }

    pub(crate) fn poll(&mut self, cx: &mut Context<'_>) {
        if self.deadline.take_if(|deadline| cx.now >= *deadline).is_some() {
            cx.notice(Notice::DiskStalled { since: DISK_TIMEOUT });
        }
    }
}
