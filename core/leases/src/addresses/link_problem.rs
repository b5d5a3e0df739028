//! Why clients cannot reach an interface.

mod codec;

use alloc::string::String;
use core::net::IpAddr;

use super::family::Family;
use crate::ranks::Rank;

/// What the rules of reachability have found. Peers get one that names a family only if the other family floats on the
/// interface too, and is not affected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Verdict {
    /// It has a carrier, but nothing on its network answers.
    CutOff,
    /// As `CutOff`, but beacons from the gateway's side still arrive, so clients may well reach the host.
    Unanswered,
    /// The host has no default route.
    LostRoute,
    /// The host has no IPv4 default route. Nothing shows that IPv6 is affected.
    LostIpv4Route,
    /// The host's own address is gone.
    LostAddress(Option<Family>),
}

/// What is wrong with an interface. It is sent and serialised as a frozen string, and `Display` has the words for people.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(
    feature = "serde",
    derive(serde::Serialize, serde::Deserialize),
    serde(from = "String", into = "String")
)]
pub enum LinkProblem {
    /// The rules of reachability have found this.
    Known(Verdict),
    /// It is not up. Nodes report that as a flag of the interface, so only what is derived from their reports has this.
    NoLink,
    /// What the host reports, or a verdict of a later release. It affects both families.
    Other(String),
}

impl Verdict {
    /// The verdict on an interface that has also lost an own address, which may affect `only` one family.
    #[must_use]
    pub fn with_lost_address(self, only: Option<Family>) -> Self {
        match (self.only_family(), only) {
            (None, Some(_)) => self,
            (Some(one), Some(other)) if one != other => Self::LostAddress(None),
            _ => Self::LostAddress(only),
        }
    }

    /// The only family that it affects, if there is one.
    #[must_use]
    pub const fn only_family(self) -> Option<Family> {
        match self {
            Self::CutOff | Self::Unanswered | Self::LostRoute => None,
            Self::LostIpv4Route => Some(Family::V4),
            Self::LostAddress(only) => only,
        }
    }

    /// Whether it comes from probes and pings, which take seconds.
    #[must_use]
    pub const fn is_probed(self) -> bool {
        !matches!(self, Self::LostAddress(_))
    }

    /// Whether it keeps clients from an address on its interface.
    #[must_use]
    pub fn affects(self, address: IpAddr) -> bool {
        self.only_family().is_none_or(|family| family == Family::of(address))
    }
}

impl LinkProblem {
    /// The verdict, if it is one that this release knows.
    #[must_use]
    pub const fn verdict(&self) -> Option<Verdict> {
        if let Self::Known(verdict) = self { Some(*verdict) } else { None }
    }

    /// The host knows of a lost uplink, but only infers a dead port from silence.
    #[must_use]
    pub const fn best_rank(&self) -> Rank {
        match self {
            Self::NoLink | Self::Other(_) => Rank::Useless,
            Self::Known(Verdict::CutOff) => Rank::CutOff,
            Self::Known(_) => Rank::Impaired,
        }
    }

    /// Whether it keeps clients from an address on its interface.
    #[must_use]
    pub fn affects(&self, address: IpAddr) -> bool {
        match self {
            Self::Known(verdict) => verdict.affects(address),
            Self::NoLink | Self::Other(_) => true,
        }
    }
}
