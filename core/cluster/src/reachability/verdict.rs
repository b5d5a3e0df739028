//! Why clients cannot reach an interface. Other nodes get a verdict as its text, and recognise it by that.

pub(crate) const CUT_OFF: &str = "has a carrier, but is cut off from its network";
const NO_DEFAULT_ROUTE: &str = "is cut off from other networks, because the host has no default route";
pub(crate) const ADDRESS_LOST: &str = "has lost the host's own address";

/// What probes and pings have shown of a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) enum Verdict {
    CutOff,
    LostRoute,
}

impl Verdict {
    pub(crate) const fn text(self) -> &'static str {
        match self {
            Self::CutOff => CUT_OFF,
            Self::LostRoute => NO_DEFAULT_ROUTE,
        }
    }
}

/// Whether a problem is a [`Verdict`], which takes seconds to reach.
pub(crate) fn is_verdict(problem: &str) -> bool {
    matches!(problem, CUT_OFF | NO_DEFAULT_ROUTE)
}
