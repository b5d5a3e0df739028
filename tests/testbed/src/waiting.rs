//! Waiting until something is so, without taking the processors from what is waited for.

use std::thread;
use std::time::{Duration, Instant};

const PAUSE_MIN: Duration = Duration::from_millis(2);
const PAUSE_MAX: Duration = Duration::from_millis(200);

/// Whether something comes true within `limit`. The longer a look takes, as one that starts a program does, the longer
/// are the pauses between looks.
#[must_use]
pub fn comes_true(limit: Duration, mut is_so: impl FnMut() -> bool) -> bool {
    let begin = Instant::now();
    loop {
        let look = Instant::now();
        if is_so() {
            return true;
        }
        if begin.elapsed() >= limit {
            return false;
        }
        thread::sleep((look.elapsed() * 20).min(begin.elapsed()).clamp(PAUSE_MIN, PAUSE_MAX));
    }
}
