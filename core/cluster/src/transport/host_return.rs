//! What failed dials show of a host whose daemon does not answer.
//!
//! A host refuses connections while it runs without its daemon, and is silent while it reboots. So refusals after a silence
//! show a host that has come back without its daemon.

use standin_base::machine::Why;
use standin_base::time::{Duration, Instant};

/// Dials must have failed for this long. A single timeout may be a lost packet, or a stall of this daemon.
const AWAY_AFTER: Duration = Duration::from_secs(2);
/// The time that a booting host gets to start its daemon, once its network is up.
const STARTS_WITHIN: Duration = Duration::from_secs(60);

/// How far a host has got in leaving and returning, on one path.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) enum HostReturn {
    #[default]
    Stayed,
    SilentSince(Instant),
    Away,
    BackSince(Instant),
    BackWithoutDaemon,
}

impl HostReturn {
    /// Silence proves nothing while this node `is_cut_off`.
    pub(super) fn after_failed_dial(self, now: Instant, why: Why, is_cut_off: bool) -> Self {
        if why == Why::Refused {
            return match self {
                Self::Stayed | Self::SilentSince(_) => Self::Stayed,
                Self::Away => Self::BackSince(now),
                Self::BackSince(since) if now.since(since) < STARTS_WITHIN => self,
                Self::BackSince(_) | Self::BackWithoutDaemon => Self::BackWithoutDaemon,
            };
        }

        let is_silent = !is_cut_off && matches!(why, Why::TimedOut | Why::Unreachable);
        match self {
            Self::Stayed if is_silent => Self::SilentSince(now),
            Self::SilentSince(_) if is_cut_off => Self::Stayed,
            Self::SilentSince(since) if is_silent && now.since(since) >= AWAY_AFTER => Self::Away,
            Self::BackSince(_) if is_silent => Self::Away,
            // Another silence does not repair a daemon that has not started.
            Self::Stayed
            | Self::SilentSince(_)
            | Self::Away
            | Self::BackSince(_)
            | Self::BackWithoutDaemon => self,
        }
    }

    pub(super) const fn has_left(self) -> bool {
        !matches!(self, Self::Stayed | Self::SilentSince(_))
    }

    pub(super) const fn lacks_daemon(self) -> bool {
        matches!(self, Self::BackWithoutDaemon)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::second;

    #[test]
    fn a_silence_begins_anew_after_this_node_was_cut_off() {
        let mut host = HostReturn::Stayed;
        for (at, is_cut_off) in [(0, false), (1, true), (10, false)] {
            host = host.after_failed_dial(second(at), Why::TimedOut, is_cut_off);
        }

        assert_eq!(host, HostReturn::SilentSince(second(10)));
    }
}
