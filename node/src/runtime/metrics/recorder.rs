//! The metrics of the flight recorder.

use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use super::page::Page;

/// Shared by the recorder's threads.
#[derive(Debug, Default)]
pub(crate) struct RecorderCounts {
    is_up: AtomicBool,
    /// Why it has stopped, or that it no longer has, until the machine is told.
    #[expect(clippy::option_option, reason = "news may be that there is no problem")]
    news: Mutex<Option<Option<String>>>,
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

    pub(crate) fn set_problem(&self, problem: Option<String>) {
        if let Ok(mut news) = self.news.lock() {
            *news = Some(problem);
        }
    }

    /// For the heartbeat thread, which must not wait for the others.
    #[expect(clippy::option_option, reason = "news may be that there is no problem")]
    pub(crate) fn take_news(&self) -> Option<Option<String>> {
        self.news.try_lock().ok()?.take()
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
