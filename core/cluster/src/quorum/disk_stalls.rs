//! Reports a disk that does not finish writing the node list. The node keeps running meanwhile, so this is only for the log.
//!
//! `Quorum` (`mod.rs`) owns the watch: `store_list` starts it, `list_stored` ends it, and `poll_list_write` polls it.
//! `commands/reload.rs` uses the same timeout for reading the configuration.

use standin_base::time::{Duration, Instant};

use crate::api::notice::Notice;
use crate::context::Context;

/// How long a file may take to be read or written before its disk counts as stalled.
pub(crate) const DISK_TIMEOUT: Duration = Duration::from_secs(10);

/// Watches the write of the node list. A slow write is never cancelled, because it could still finish after the next one.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct WriteWatch {
    /// When the running write counts as stalled. None if there is no write, or it has been reported.
    deadline: Option<Instant>,
}

impl WriteWatch {
    pub(crate) fn started(&mut self, now: Instant) {
        self.deadline = Some(now + DISK_TIMEOUT);
    }

    pub(crate) const fn finished(&mut self) {
        self.deadline = None;
    }

    /// Logs a stalled write, once.
    pub(crate) fn poll(&mut self, cx: &mut Context<'_>) {
        if self.deadline.is_some_and(|deadline| cx.now >= deadline) {
            self.deadline = None;
            cx.notice(Notice::DiskStalled { since: DISK_TIMEOUT });
        }
    }
}
