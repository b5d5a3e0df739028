//! The metrics of the flight recorder.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use super::page::Page;

/// Shared by the recorder's threads.
#[derive(Debug, Default)]
pub(crate) struct RecorderCounts {
    is_up: AtomicBool,
    /// Of records, since the start.
    pub(crate) bytes: AtomicU64,
    /// Files of incidents.
    pub(crate) saved: AtomicU64,
    /// Writes of incidents.
    pub(crate) failed: AtomicU64,
}

impl RecorderCounts {
    pub(crate) fn set_up(&self, is_up: bool) {
        self.is_up.store(is_up, Ordering::Relaxed);
    }

    pub(super) fn write(&self, page: &mut Page) {
        let is_up = u8::from(self.is_up.load(Ordering::Relaxed));
        page.gauge("standin_recorder_up", "Whether the flight recorder is recording.", is_up);
        for (name, help, count) in [
            ("standin_recorder_bytes_total", "Bytes that the flight recorder has written.", &self.bytes),
            ("standin_incidents_saved_total", "Files of incidents that were written to disk.", &self.saved),
            (
                "standin_incident_write_failures_total",
                "Writes of incidents that failed or were over a limit.",
                &self.failed,
            ),
        ] {
            page.family(name, "counter", help).sample(&[], count.load(Ordering::Relaxed));
        }
    }
}
