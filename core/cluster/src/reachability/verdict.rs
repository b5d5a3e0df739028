//! Why clients cannot reach an interface. Other nodes get a verdict as its text, and recognise it by that.
//!
//! A text names a family only if the other one floats on the interface too, and is not affected.

use core::net::IpAddr;

use crate::api::status::InterfaceStatus;

pub(crate) const CUT_OFF: &str = "has a carrier, but is cut off from its network";
const NO_DEFAULT_ROUTE: &str = "is cut off from other networks, because the host has no default route";
const NO_IPV4_ROUTE: &str = "is cut off from other IPv4 networks, because the host has no IPv4 default route";
const ADDRESS_LOST: &str = "has lost the host's own address";
const IPV4_ADDRESS_LOST: &str = "has lost the host's own IPv4 address";
const IPV6_ADDRESS_LOST: &str = "has lost the host's own IPv6 address";

/// What probes and pings have shown of a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) enum Verdict {
    CutOff,
    LostRoute,
    /// Nothing shows that IPv6 is affected.
    LostIpv4Route,
}

impl Verdict {
    /// The text for an interface on which both families float, or only one.
    pub(crate) const fn text(self, is_dual_stack: bool) -> &'static str {
        match self {
            Self::CutOff => CUT_OFF,
            Self::LostIpv4Route if is_dual_stack => NO_IPV4_ROUTE,
            Self::LostRoute | Self::LostIpv4Route => NO_DEFAULT_ROUTE,
        }
    }
}

/// The text for the loss of the host's own address of one family.
pub(crate) const fn lost_address(is_ipv6: bool, spares_other_family: bool) -> &'static str {
    match (spares_other_family, is_ipv6) {
        (false, _) => ADDRESS_LOST,
        (true, false) => IPV4_ADDRESS_LOST,
        (true, true) => IPV6_ADDRESS_LOST,
    }
}

/// The text for an interface that has a `problem`, and a `lost_address` too.
pub(crate) fn combine(problem: &'static str, lost_address: &'static str) -> &'static str {
    match (only_family(problem), only_family(lost_address)) {
        (None, Some(_)) => problem,
        (Some(one), Some(other)) if one != other => ADDRESS_LOST,
        _ => lost_address,
    }
}

/// The only family that a problem affects, if there is one: true for IPv6.
pub(crate) fn only_family(problem: &str) -> Option<bool> {
    match problem {
        NO_IPV4_ROUTE | IPV4_ADDRESS_LOST => Some(false),
        IPV6_ADDRESS_LOST => Some(true),
        _ => None,
    }
}

/// Whether a problem of an interface keeps clients from an address there.
pub(crate) fn affects(problem: &str, address: IpAddr) -> bool {
    only_family(problem).is_none_or(|is_ipv6| is_ipv6 == address.is_ipv6())
}

impl InterfaceStatus {
    /// Whether its problem is that it has lost an own address of the host.
    #[doc(hidden, alias = "internal")]
    #[must_use]
    pub fn has_lost_own_address(&self) -> bool {
        matches!(self.problem.as_deref(), Some(ADDRESS_LOST | IPV4_ADDRESS_LOST | IPV6_ADDRESS_LOST))
    }
}

/// Whether a problem is a [`Verdict`], which takes seconds to reach.
pub(crate) fn is_verdict(problem: &str) -> bool {
    matches!(problem, CUT_OFF | NO_DEFAULT_ROUTE | NO_IPV4_ROUTE)
}
