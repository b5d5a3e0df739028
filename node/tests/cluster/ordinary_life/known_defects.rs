//! The cells in which a harmless event does harm today. They run like all others, and fail the test once they pass.

use super::Harm;
use super::layouts::{DUAL_STACK, Layout, MASQUERADING_GATEWAY, UNNUMBERED_LINK};

pub(super) struct KnownDefect {
    pub(super) layouts: &'static [Layout],
    pub(super) event: &'static str,
    /// The first must occur, and the others may. Any further harm is a failure.
    pub(super) harms: &'static [Harm],
    pub(super) description: &'static str,
}

pub(super) const KNOWN_DEFECTS: &[KnownDefect] = &[
    KnownDefect {
        layouts: &[UNNUMBERED_LINK, MASQUERADING_GATEWAY],
        event: "passing-address",
        harms: &[Harm::Move, Harm::Hook, Harm::BrokenConnection, Harm::ChangedStatus],
        description: "B2: on an unnumbered link, a passing address counts as the host's own, and its removal as a fault",
    },
    KnownDefect {
        layouts: &[MASQUERADING_GATEWAY],
        event: "second-address",
        harms: &[Harm::BrokenConnection],
        description: "B6: the daemon adds the floating address again behind the new one, which ends masqueraded connections",
    },
    KnownDefect {
        layouts: &[DUAL_STACK],
        event: "prefix-expires",
        harms: &[Harm::ChangedStatus, Harm::Hook, Harm::Move, Harm::BrokenConnection],
        description: "R2: the expiry of an autoconfigured address counts as a fault of the interface, also for IPv4",
    },
];
