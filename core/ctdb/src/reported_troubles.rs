//! Troubles that go on: a line of the log each time one begins, however often it is met.

use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::{Duration, Instant};

use super::types::Pnn;

/// A trouble that was not met for so long is over.
const OVER_AFTER: Duration = Duration::from_secs(600);
/// While nodes files are taken over, they differ for a moment.
const FILES_DIFFER_FOR: Duration = Duration::from_secs(4);
/// Nodes that are not connected are dialled more often.
const DIALLED_WITHIN: Duration = Duration::from_secs(10);
/// Troubles known at a time; what comes beyond is not told. (Our limit.)
const KNOWN_MAX: usize = 64;

/// Something that is met again and again while it lasts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) enum Trouble {
    /// A host that is no node dials us.
    Stranger(IpAddr),
    /// A node goes by another nodes file.
    OtherNodes(Pnn),
}

impl Trouble {
    /// For how long it has to be met to be one.
    const fn patience(self) -> Duration {
        match self {
            Self::Stranger(_) => Duration::ZERO,
            Self::OtherNodes(_) => FILES_DIFFER_FOR,
        }
    }
}

/// The troubles there are.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Told(Vec<Known>);

#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Known {
    trouble: Trouble,
    since: Instant,
    met: Instant,
    told: bool,
}

impl Told {
    /// A trouble was met: whether it is to be told.
    pub(super) fn is_news(&mut self, now: Instant, trouble: Trouble) -> bool {
        self.0.retain(|known| now.since(known.met) < OVER_AFTER);
        let at = self.0.iter().position(|known| known.trouble == trouble);
        if at.is_none() && self.0.len() == KNOWN_MAX {
            return false;
        }
        let at = at.unwrap_or_else(|| {
            self.0.push(Known { trouble, since: now, met: now, told: false });
            self.0.len() - 1
        });
        let known = &mut self.0[at];
        known.met = now;
        let lasts = now.since(known.since) >= trouble.patience();
        lasts && !core::mem::replace(&mut known.told, lasts)
    }

    /// The nodes that go by another nodes file: they are met each time they are dialled.
    pub(super) fn other_nodes(&self, now: Instant) -> impl Iterator<Item = Pnn> {
        let lately = move |known: &&Known| known.told && now.since(known.met) < DIALLED_WITHIN;
        self.0.iter().filter(lately).filter_map(|known| match known.trouble {
            Trouble::OtherNodes(pnn) => Some(pnn),
            Trouble::Stranger(_) => None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn news(trouble: Trouble, seconds: &[u64]) -> Vec<u64> {
        let mut told = Told::default();
        let at = |seconds: &u64| Instant(Duration::from_secs(*seconds).0);
        seconds.iter().copied().filter(|seconds| told.is_news(at(seconds), trouble)).collect()
    }

    #[test]
    fn a_trouble_is_told_once_and_again_after_ten_minutes_without() {
        let stranger = Trouble::Stranger(IpAddr::V4(1.into()));
        assert_eq!(news(stranger, &[0, 1, 2, 601, 1_200, 1_800, 1_801]), [0, 1_800]);
    }

    #[test]
    fn files_that_differ_for_a_moment_are_no_trouble() {
        assert_eq!(news(Trouble::OtherNodes(Pnn(1)), &[0, 1, 601, 603, 605, 610]), [605]);
    }

    #[test]
    fn a_crowd_is_not_told_beyond_64() {
        let mut told = Told::default();
        let crowd = (0..1_000_u32).map(|host| Trouble::Stranger(IpAddr::V4(host.into())));
        assert_eq!(crowd.filter(|stranger| told.is_news(Instant::START, *stranger)).count(), KNOWN_MAX);
    }

    #[test]
    fn nodes_with_another_file_are_known_while_they_are_met() {
        let at = |seconds| Instant::START + Duration::from_secs(seconds);
        let (mut told, node) = (Told::default(), Trouble::OtherNodes(Pnn(2)));
        let known = |told: &Told, seconds| told.other_nodes(at(seconds)).collect::<Vec<_>>();
        told.is_news(at(0), node);
        assert_eq!(known(&told, 0), [], "they may just be taken over");
        told.is_news(at(5), node);
        assert_eq!(known(&told, 6), [Pnn(2)]);
        assert_eq!(known(&told, 20), []);
    }
}
