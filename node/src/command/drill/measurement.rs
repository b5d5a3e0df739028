//! What the test has seen on one host: how long clients waited, and how many runs failed.

use std::time::Duration;

use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Measurement {
    /// From the request for the move until the test had passed; none if it never did.
    pub(super) wait: Option<Duration>,
    pub(super) runs: usize,
    pub(super) failed: usize,
    /// Those of the failed runs that came after the test had passed.
    pub(super) failed_later: usize,
}

impl Measurement {
    /// Why a host that has passed is not good enough for `--at-most`.
    pub(super) fn exceeds(&self, limit: Duration) -> Option<String> {
        if self.wait? > limit {
            Some(format!("the test has passed later than `--at-most {}`", humantime::format_duration(limit)))
        } else {
            (self.failed_later > 0).then(|| "the test has failed again after it had passed".into())
        }
    }
}

/// Rounded up, so that a wait never looks shorter than a limit that it has exceeded.
pub(super) fn seconds(time: Duration) -> String {
    format!("{:.1} s", time.as_millis().div_ceil(100) as f64 / 10.0)
}
