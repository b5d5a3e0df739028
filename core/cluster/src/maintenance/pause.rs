//! The cluster-wide pause of automatic moves, as this node knows it.
//!
//! Every heartbeat carries the last `pause` or `resume` that its sender knows, and the one with the highest version wins.
//! So a restarted node learns of a pause with the first report that it could act on. Only the version is stored on disk:
//! that keeps a node that was away from reviving a pause, and the time left cannot be known after a reboot anyway.
//!
//! The greatest version, phase and node win, in that order. A command's version is above the last one known, and at
//! least the time of day. During a pause a node whose checks fail lists what it holds as last resorts, and the leader
//! leaves every address with a holder that lists it (`placement/paused_placement.rs`).

use alloc::vec::Vec;

use standin_base::bytes::{Reader, Writer};
use standin_base::time::{Duration, Instant};
use standin_leases::Member;

/// The longest time for which a pause can be given: 30 days.
pub(crate) const SECONDS_MAX: u32 = 30 * 24 * 3600;
/// The time left of a pause without a limit.
const UNLIMITED: u32 = u32::MAX;

/// What is known of one version. A later variant replaces an earlier one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) enum Phase {
    /// The daemon has restarted, and knows only the version.
    #[default]
    Unknown,
    Paused,
    /// It is a `resume`, or a pause that is over.
    Ended,
}

/// An operator's command and its state. Of two the greater one counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Stamp {
    /// 0 if no command was ever given.
    pub(crate) version: u64,
    pub(crate) phase: Phase,
    /// The node on which it was given.
    pub(crate) by: Member,
}

/// The last command that this node knows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Pause {
    pub(crate) stamp: Stamp,
    /// When this node learnt of it, and how old it was then.
    learnt: (Instant, Duration),
    ends: Option<Instant>,
}

impl Pause {
    /// What a daemon knows at its start.
    pub(crate) fn stored(version: u64) -> Self {
        Self { stamp: Stamp { version, ..Stamp::default() }, ..Self::default() }
    }

    /// A command that supersedes this one. The time of day only orders commands whose nodes did not know of each other's.
    pub(crate) fn next(
        &self,
        (now, time_of_day): (Instant, u64),
        (phase, by): (Phase, Member),
        lasts: Option<Duration>,
    ) -> Self {
        let version = self.stamp.version.saturating_add(1).max(time_of_day);
        let ends = lasts.map(|lasts| now + lasts);
        Self { stamp: Stamp { version, phase, by }, learnt: (now, Duration::ZERO), ends }
    }

    /// The same command, when it is over.
    pub(crate) const fn ended(&self) -> Self {
        Self { stamp: Stamp { phase: Phase::Ended, ..self.stamp }, ends: None, ..*self }
    }

    pub(super) fn is_active(&self) -> bool {
        self.stamp.phase == Phase::Paused
    }

    /// When an active pause ends by itself.
    pub(crate) fn ends(&self) -> Option<Instant> {
        self.ends.filter(|_| self.is_active())
    }

    /// Takes another node's end of the same pause if that is earlier: a heartbeat may have been late, or this host asleep.
    pub(super) fn align(&mut self, other: &Self) {
        if self.stamp == other.stamp {
            self.ends = self.ends.into_iter().chain(other.ends).min();
        }
    }

    pub(crate) fn seconds_since(&self, now: Instant) -> u32 {
        u32::try_from((now.since(self.learnt.0) + self.learnt.1).as_secs()).unwrap_or(u32::MAX)
    }

    pub(crate) fn seconds_left(&self, now: Instant) -> Option<u32> {
        self.millis_left(now).map(|left| left.div_ceil(1_000))
    }

    fn millis_left(&self, now: Instant) -> Option<u32> {
        self.ends().map(|ends| u32::try_from(ends.since(now).0.div_ceil(1_000)).unwrap_or(UNLIMITED - 1))
    }

    /// The field of a heartbeat: u64 version, u8 phase, u32 node, u32 age in seconds, u32 milliseconds left.
    pub(crate) fn encode(&self, now: Instant) -> Vec<u8> {
        let mut bytes = Vec::new();
        let mut out = Writer::new(&mut bytes);
        out.u64_le(self.stamp.version);
        out.u8(self.stamp.phase as u8);
        out.u32_le(self.stamp.by.0);
        out.u32_le(self.seconds_since(now));
        out.u32_le(self.millis_left(now).unwrap_or(UNLIMITED));
        bytes
    }

    /// Decodes such a field, which has arrived `now`.
    pub(crate) fn decode(now: Instant, field: &[u8]) -> Option<Self> {
        let mut from = Reader::new(field);
        let version = from.u64_le().ok()?;
        let phase = *[Phase::Unknown, Phase::Paused, Phase::Ended].get(usize::from(from.u8().ok()?))?;
        let (by, age, left) = (from.u32_le().ok()?, from.u32_le().ok()?, from.u32_le().ok()?);
        Some(Self {
            stamp: Stamp { version, phase, by: Member(by) },
            learnt: (now, Duration::from_secs(age.into())),
            ends: (left != UNLIMITED).then(|| now + Duration::from_millis(left.into())),
        })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_command_supersedes_the_last_whatever_the_time_of_day() {
        let pause = Pause::default().next((Instant(0), 900), (Phase::Paused, Member(2)), None);
        let resume = pause.next((Instant(0), 5), (Phase::Ended, Member(0)), None);
        let after_restart = |known: &Pause| Pause::stored(known.stamp.version);
        let all = [after_restart(&pause), pause, pause.ended(), after_restart(&resume), resume];
        assert!(all.is_sorted_by(|one, other| one.stamp < other.stamp), "{all:?}");
    }

    proptest! {
        #[test]
        fn the_time_left_survives_a_heartbeat_between_any_clocks(seconds in 1..=SECONDS_MAX, sent: u32, arrived: u32) {
            let (sent, arrived) = (Instant(sent.into()), Instant(arrived.into()));
            let lasts = Duration::from_secs(seconds.into());
            let pause = Pause::default().next((sent, 7), (Phase::Paused, Member(1)), Some(lasts));
            let copy = Pause::decode(arrived, &pause.encode(sent)).expect("it was encoded");
            prop_assert_eq!((copy.stamp, copy.ends()), (pause.stamp, Some(arrived + lasts)));
        }

        #[test]
        fn any_field_is_ignored_or_can_be_passed_on(bytes: [u8; 21], phase in 0_u8..4, length in 19_usize..=21) {
            let mut field = bytes;
            field[8] = phase;
            if let Some(pause) = Pause::decode(Instant(1), &field[..length]) {
                let copy = Pause::decode(Instant(1), &pause.encode(Instant(1)));
                prop_assert_eq!(copy.map(|copy| (copy.stamp, copy.ends())), Some((pause.stamp, pause.ends())));
            }
        }
    }
}
