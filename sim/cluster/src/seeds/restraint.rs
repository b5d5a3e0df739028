//! Keeps most seeds within the guarantee's assumptions, where no split brain is excused.

use standin_base::rng::Rng;

use super::{force, lost_lists};

const STREAM: u64 = 1_090;

/// The single faults that break an assumption. A busy seed would hardly ever do without all of them.
const FAULTS: [&str; 6] = ["clock-rate", "clock-jump", "suspend", "address-add", "kill-guard", "fence"];
/// The sequences that do.
const SEQUENCES: [&str; 11] = [
    "start-anew",
    "second-cluster",
    "undo-removal",
    "found-pair-twice",
    "swap-partner",
    "wrong-clock-rate",
    "defeat-fence",
    force::NAME,
    lost_lists::ABANDON,
    lost_lists::NEED_REMOVED,
    lost_lists::NEED_UNNAMED,
];

/// How much a seed leaves out, unless its families are given.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Restraint {
    #[default]
    None,
    Faults,
    /// The sequences too, and it makes no pair of more than two hosts.
    All,
}

impl Restraint {
    pub(crate) fn of(seed: u64) -> Self {
        match Rng::new(seed, STREAM).below(100) {
            0..22 => Self::None,
            22..40 => Self::Faults,
            _ => Self::All,
        }
    }

    pub(crate) fn omits_fault(self, family: &str) -> bool {
        self != Self::None && FAULTS.contains(&family)
    }

    pub(super) fn omits_sequence(self, name: &str) -> bool {
        self == Self::All && SEQUENCES.contains(&name)
    }
}
