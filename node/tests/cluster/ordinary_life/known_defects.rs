//! The cells in which a harmless event does harm today. They run like all others, and fail the test once they pass.

use super::Harm;
use super::layouts::{Layout, MASQUERADING_GATEWAY};

pub(super) struct KnownDefect {
    pub(super) layouts: &'static [Layout],
    pub(super) event: &'static str,
    /// The first must occur, and the others may. Any further harm is a failure.
    pub(super) harms: &'static [Harm],
    pub(super) description: &'static str,
}

pub(super) const KNOWN_DEFECTS: &[KnownDefect] = &[KnownDefect {
    layouts: &[MASQUERADING_GATEWAY],
    event: "second-address",
    harms: &[Harm::BrokenConnection],
    description: "B6: the daemon adds the floating address again behind the new one, which ends masqueraded connections",
}];
