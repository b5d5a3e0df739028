//! Why clients cannot reach an interface.

mod codec;

use alloc::string::String;
use core::net::IpAddr;

use standin_leases::ranks::Rank;

use super::family::Family;
use crate::api::status::InterfaceStatus;

/// What the rules of reachability have found. Peers get one that names a family only if the other family floats on the
/// interface too, and is not affected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) enum Verdict {
    CutOff,
    /// As `CutOff`, but beacons from the gateway's side still arrive, so clients may well reach the host.
    Unanswered,
    LostRoute,
    /// Nothing shows that IPv6 is affected.
    LostIpv4Route,
    /// The host's own address is gone.
    LostAddress(Option<Family>),
}

/// What is wrong with an interface that is up.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(
    feature = "serde",
    derive(serde::Serialize, serde::Deserialize),
    serde(from = "String", into = "String")
)]
pub(crate) enum LinkProblem {
    Known(Verdict),
    /// What the host reports, or a verdict of a later release. It affects both families.
    Other(String),
}

impl Verdict {
    /// The verdict on an interface that has also lost an own address, which may affect `only` one family.
    pub(crate) fn with_lost_address(self, only: Option<Family>) -> Self {
        match (self.only_family(), only) {
            (None, Some(_)) => self,
            (Some(one), Some(other)) if one != other => Self::LostAddress(None),
            _ => Self::LostAddress(only),
        }
    }

    /// The only family that it affects, if there is one.
    pub(crate) const fn only_family(self) -> Option<Family> {
        match self {
            Self::CutOff | Self::Unanswered | Self::LostRoute => None,
            Self::LostIpv4Route => Some(Family::V4),
            Self::LostAddress(only) => only,
        }
    }

    /// Whether it comes from probes and pings, which take seconds.
    pub(crate) const fn is_probed(self) -> bool {
        !matches!(self, Self::LostAddress(_))
    }

    /// Whether it keeps clients from an address on its interface.
    pub(crate) fn affects(self, address: IpAddr) -> bool {
        self.only_family().is_none_or(|family| family == Family::of(address))
    }
}

impl LinkProblem {
    /// The host knows of a lost uplink, but only infers a dead port from silence.
    pub(crate) const fn best_rank(&self) -> Rank {
        match self {
            Self::Other(_) => Rank::Useless,
            Self::Known(Verdict::CutOff) => Rank::CutOff,
            Self::Known(_) => Rank::Impaired,
        }
    }

    pub(crate) fn affects(&self, address: IpAddr) -> bool {
        match self {
            Self::Known(verdict) => verdict.affects(address),
            Self::Other(_) => true,
        }
    }
}

impl InterfaceStatus {
    /// Its problem, if that is a verdict which this release knows.
    pub(crate) fn verdict(&self) -> Option<Verdict> {
        Verdict::decode(self.problem.as_ref()?)
    }

    /// Whether its problem is that it has lost an own address of the host.
    #[must_use]
    pub fn has_lost_own_address(&self) -> bool {
        matches!(self.verdict(), Some(Verdict::LostAddress(_)))
    }
}
