//! How fast the clocks of other nodes run: leases allow for 1 %.
//!
//! Each node says what its clock shows, at least once a minute. The way takes its time, a minute sometimes, so the
//! quickest of three words is compared with the quickest of the next three, and of those after them.

use alloc::vec::Vec;

use standin_base::time::{Duration, Instant};

/// How often a node says what its clock shows.
pub const SAID_EVERY: Duration = Duration::from_secs(60);
/// Words that come sooner after another do not count: the way would be most of what is measured.
const APART_LEAST: Duration = Duration::from_secs(30);
const WORDS: usize = 3;
/// What leases allow for, in millionths.
const APART_MAX: u32 = 10_000;

/// The clock of another node, since it is connected.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct ClockRate {
    /// The quickest of the three words before `words`: when it came, and how far that clock was behind ours.
    before: Option<(Instant, i64)>,
    /// The same of each word since, three at most.
    words: Vec<(Instant, i64)>,
    told: bool,
}

impl ClockRate {
    /// Another node's clock shows `theirs`. By how many millionths it runs fast, if that is too much and was not
    /// said before; a clock that stood still for a while counts as slow.
    pub fn heard(&mut self, now: Instant, theirs: u64) -> Option<i32> {
        let last = self.words.last().or(self.before.as_ref());
        if last.is_some_and(|(at, _)| now.since(*at) < APART_LEAST) {
            return None;
        }
        self.words.push((now, now.0.wrapping_sub(theirs) as i64));
        if self.words.len() < WORDS {
            return None;
        }
        let (later, after) = self.words.drain(..).min_by_key(|(_, behind)| *behind)?;
        let (then, before) = self.before.replace((later, after))?;
        let span = i64::try_from(later.since(then).0).ok()?.max(1);
        let fast = before.saturating_sub(after).saturating_mul(1_000_000) / span;
        let fast = i32::try_from(fast).unwrap_or(if fast < 0 { i32::MIN } else { i32::MAX });
        let is_news = fast.unsigned_abs() > APART_MAX && !self.told;
        self.told |= is_news;
        is_news.then_some(fast)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What is said of a clock that begins to run this fast after `well` minutes, when each word takes so many
    /// milliseconds.
    fn told(well: u64, millionths: i64, ways: &[u64]) -> Vec<i32> {
        let mut rate = ClockRate::default();
        let word = |(minute, way): (usize, &u64)| {
            let (sent, well) = (minute as u64 * SAID_EVERY.0, well * SAID_EVERY.0);
            let ahead = sent.saturating_sub(well) as i64 * millionths / 1_000_000;
            rate.heard(Instant(sent + way * 1_000), sent.saturating_add_signed(ahead) + 77)
        };
        ways.iter().enumerate().filter_map(word).collect()
    }

    #[test]
    fn a_clock_that_runs_too_fast_or_too_slow_is_told_once() {
        assert_eq!(told(0, 20_000, &[1; 20]), [20_000]);
        assert_eq!(told(0, -30_000, &[1; 20]), [-30_000]);
        assert_eq!(told(9_999, 50_000, &[1; 10_020]).len(), 1);
        assert!(told(0, 9_000, &[1; 30]).is_empty());
        // Two of three words are held up.
        assert!(told(0, 0, &[25_000, 1, 20_000, 29_000, 15_000, 1, 29_000, 29_000, 2]).is_empty());
    }

    #[test]
    fn a_clock_that_shows_anything_breaks_nothing() {
        for apart in [0, 1, APART_LEAST.0, u64::MAX / 8] {
            let mut rate = ClockRate::default();
            for (turn, theirs) in
                [0, u64::MAX, 1, u64::MAX / 2, 0, 1 << 62, 7, 3 << 62].into_iter().enumerate()
            {
                rate.heard(Instant(turn as u64 * apart), theirs);
            }
        }
    }
}
