//! Why an entry of the history was made, as a value that keeps its meaning in a file and on another node.
//!
//! `words` has the text for people, `stored` reads the sentences of earlier releases, and `json` is the serialised form.

#[cfg(feature = "serde")]
pub(crate) mod json;
mod last_move;
mod move_line;
mod silence;
mod stored;
#[cfg(test)]
mod tests;
mod words;

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::Duration;
pub(crate) use standin_leases::addresses::reason::CauseLabel;
use standin_leases::addresses::reason::{Obstacle, Reason};
use standin_leases::addresses::service_fault::ServiceFault;

pub use self::last_move::LastMove;
pub use self::move_line::{Downtime, MoveEvent, MoveLine};
pub use self::silence::Silence;
pub use self::stored::StoredCause;
use super::attribution::Attribution;
use super::service_types::{MissingService, ServiceStatus};

/// A node as a cause names it. Its number may mean another host later.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(untagged))]
pub enum CauseNode {
    /// A known host.
    Host {
        /// Its own address.
        address: IpAddr,
        /// Its name, if the configuration has given it one.
        #[cfg_attr(feature = "serde", serde(default, skip_serializing_if = "Option::is_none"))]
        name: Option<String>,
    },
    /// A node that was no longer in the list.
    Unlisted {
        /// The number that it had.
        number: u32,
    },
}

impl CauseNode {
    /// Its own address, if that is known.
    #[must_use]
    pub const fn address(&self) -> Option<IpAddr> {
        match self {
            Self::Host { address, .. } => Some(*address),
            Self::Unlisted { .. } => None,
        }
    }
}

/// Microseconds since 1970.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(transparent))]
pub struct UnixMicros(pub i64);

/// Why an address has moved, or was not served. "This node" is the one that has recorded it.
///
/// **The serialised names are a stored format.** It includes private details: serialise [`Self::withheld`] for a public file.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(
    feature = "serde",
    derive(serde::Serialize, serde::Deserialize),
    serde(remote = "Self", tag = "kind", rename_all = "kebab-case")
)]
pub enum Cause {
    /// What the history has inferred from the nodes' reports.
    Inferred {
        /// The reason.
        reason: Box<Reason<CauseNode, UnixMicros>>,
    },
    /// A known user has ordered the move, or the drain that has caused it.
    Ordered {
        /// Who, and why.
        by: Attribution,
        /// The cause without that.
        cause: Box<Self>,
    },
    /// It has followed another address of its group.
    WithGroup {
        /// That address.
        culprit: IpAddr,
        /// Why that has moved.
        cause: Box<Self>,
    },
    /// Its holder seemed lost, but this node could not reach the gateway either.
    WhileIsolated {
        /// What it seemed to be.
        cause: Box<Self>,
    },
    /// No node had a quorum.
    NoQuorum {
        /// What became of the holder, if that has turned out to be lost too.
        cause: Option<Box<Self>>,
        /// Which nodes were not heard, if any.
        #[cfg_attr(feature = "serde", serde(default, skip_serializing_if = "Option::is_none"))]
        silence: Option<Box<Silence>>,
    },
    /// Its holder was running, but this node ignored it.
    Rejected {
        /// The holder.
        node: CauseNode,
        /// What differs between the two.
        mismatch: Mismatch,
    },
    /// Its holder had stalled.
    Stalled {
        /// The holder.
        node: CauseNode,
        /// For how long.
        length: Duration,
        /// The longest stall that the timing tolerates.
        tolerated: Duration,
    },
    /// It had a holder, but no service.
    ServiceDown {
        /// The unit or check.
        missing: MissingService,
    },
    /// This node has yielded it as soon as it met its partner again, which may have served it meanwhile.
    PartnerMayHaveServed,
    /// It has left its holder while this node could not see why.
    OutOfSight {
        /// Another node has got it. Otherwise it was only released.
        has_moved: bool,
        /// What this node lacked.
        blindness: Blindness,
    },
    /// Its holder is unknown, because this node has lost the quorum.
    QuorumLost {
        /// How many nodes this one reaches.
        reached: u32,
        /// How many there are.
        nodes: u32,
        /// Those that it does not hear.
        #[cfg_attr(feature = "serde", serde(default, skip_serializing_if = "Vec::is_empty"))]
        unheard: Vec<CauseNode>,
    },
    /// Its holder is unknown, because this node of a pair has no link.
    PartnerUnreachable,
    /// Its holder is unknown, because this node cannot reach a node that others can.
    NodeUnreachable,
    /// A node was serving it already when this node reached that.
    FoundServing {
        /// The holder.
        node: CauseNode,
    },
    /// It has lost its holder, or got the same again, while the daemon on this node was not running.
    DaemonNotRunning,
    /// This node has taken it after its start, and the last holder was another.
    NoHolderAtStart,
    /// No node served it when the daemon on this node started, or first had a quorum.
    UnservedAtStart,
    /// Another release has left only a sentence.
    Stored(StoredCause),
}

/// Why a node ignores another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(rename_all = "kebab-case"))]
pub enum Mismatch {
    /// Their keys differ.
    ClusterKey,
    /// Their lists of nodes differ.
    NodeList,
}

/// Why a node has not seen what happened.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(rename_all = "kebab-case"))]
pub enum Blindness {
    /// It did not hear a node that others heard.
    MissedNodes,
    /// It had no quorum.
    NoQuorum,
}

/// An empty sentence.
impl Default for Cause {
    fn default() -> Self {
        Self::Stored(StoredCause::default())
    }
}

impl From<Reason<CauseNode, UnixMicros>> for Cause {
    fn from(reason: Reason<CauseNode, UnixMicros>) -> Self {
        Self::Inferred { reason: Box::new(reason) }
    }
}

impl Cause {
    /// The value for a public file.
    #[must_use]
    pub fn withheld(&self) -> Self {
        let mut public = self.clone();
        match &mut public {
            Self::Inferred { reason } => **reason = reason.clone().withheld(),
            Self::WithGroup { cause, .. }
            | Self::WhileIsolated { cause }
            | Self::NoQuorum { cause: Some(cause), .. } => {
                **cause = cause.withheld();
            }
            Self::Ordered { by, cause } => {
                return cause.withheld().ordered_by(by.withheld());
            }
            Self::Stored(stored) => *stored = stored.withheld(),
            Self::NoQuorum { cause: None, .. }
            | Self::Rejected { .. }
            | Self::Stalled { .. }
            | Self::ServiceDown { .. }
            | Self::PartnerMayHaveServed
            | Self::OutOfSight { .. }
            | Self::QuorumLost { .. }
            | Self::PartnerUnreachable
            | Self::NodeUnreachable
            | Self::FoundServing { .. }
            | Self::DaemonNotRunning
            | Self::NoHolderAtStart
            | Self::UnservedAtStart => {}
        }
        public
    }

    /// Who has ordered the move, or the drain that has caused it.
    #[must_use]
    pub const fn attribution(&self) -> Option<&Attribution> {
        if let Self::Ordered { by, .. } = self { Some(by) } else { None }
    }

    /// Adds that to an inferred cause. Any other has other words, and stays as it is.
    pub(crate) fn ordered_by(self, by: Option<Attribution>) -> Self {
        if let Some(by) = by
            && matches!(self, Self::Inferred { .. })
        {
            Self::Ordered { by, cause: Box::new(self) }
        } else {
            self
        }
    }

    /// The cause without the circumstances that wrap it: who has ordered it, its group, this node's isolation, and the lack of a quorum.
    #[must_use]
    pub fn innermost(&self) -> &Self {
        if let Self::Ordered { cause, .. }
        | Self::WithGroup { cause, .. }
        | Self::WhileIsolated { cause }
        | Self::NoQuorum { cause: Some(cause), .. } = self
        {
            cause.innermost()
        } else {
            self
        }
    }

    /// The inferred reason, if the [innermost](Self::innermost) cause is one.
    #[must_use]
    pub fn reason(&self) -> Option<&Reason<CauseNode, UnixMicros>> {
        if let Self::Inferred { reason } = self.innermost() { Some(reason) } else { None }
    }

    /// What has kept the former holder from serving the address.
    #[must_use]
    pub fn obstacle(&self) -> Option<&Obstacle<CauseNode, UnixMicros>> {
        if let Reason::Ineligible(_, obstacle) = self.reason()? { Some(obstacle) } else { None }
    }

    /// The health checks that it names as down. Only a lower score can name several.
    #[must_use]
    pub fn failed_checks(&self) -> Vec<&str> {
        if let Some(Obstacle::LowerScore { down, .. }) = self.obstacle() {
            return down.iter().map(String::as_str).collect();
        }
        if let Self::ServiceDown { missing: MissingService::CheckDown(check) } = self.innermost() {
            return [check.as_str()].into();
        }
        self.obstacle().and_then(|obstacle| obstacle.fault()?.down_check()).into_iter().collect()
    }

    /// The first of [those](Self::failed_checks).
    #[must_use]
    pub fn failed_check(&self) -> Option<&str> {
        self.failed_checks().first().copied()
    }

    /// Whether it says that this unit or check has failed in the way that its status has.
    #[must_use]
    pub fn is_failure_of(&self, service: &ServiceStatus) -> bool {
        let Some(problem) = &service.problem else { return false };
        if let Self::Stored(stored) = self {
            return stored.is_failure_of(&service.name, problem);
        }
        matches!(
            self.obstacle().and_then(Obstacle::fault),
            Some(
                ServiceFault::UnitFailed { unit: name, failure }
                | ServiceFault::HolderCheckFailed { check: name, failure }
            ) if *name == service.name && failure == problem
        )
    }

    /// The cause without what differs between the nodes that have lost the same holder: when they last heard it, and
    /// whether they reached the gateway.
    #[must_use]
    pub fn without_last_heard(&self) -> Self {
        let mut common = self.clone();
        if let Self::WhileIsolated { cause } = self
            && matches!(cause.obstacle(), Some(Obstacle::Lost { heard: Some(_) }))
        {
            return cause.without_last_heard();
        }
        if let Self::WithGroup { cause, .. } | Self::NoQuorum { cause: Some(cause), .. } = &mut common {
            **cause = cause.without_last_heard();
        } else if let Self::Inferred { reason } = &mut common
            && let Reason::Ineligible(_, Obstacle::Lost { heard }) = &mut **reason
        {
            *heard = None;
        }
        common
    }

    /// The former holder, if the cause says that it could not serve the address, or has released it.
    #[must_use]
    pub fn blamed_node(&self) -> Option<IpAddr> {
        if let Self::Rejected { node, .. } | Self::Stalled { node, .. } = self.innermost() {
            return node.address();
        }
        if let Reason::Ineligible(node, _) | Reason::NotTaken(node) = self.reason()? {
            node.address()
        } else {
            None
        }
    }

    /// Whether this node has only found the result, after its start or on reaching the holder.
    #[must_use]
    pub fn is_unobserved(&self) -> bool {
        let cause = self.innermost();
        if let Self::Stored(stored) = cause {
            return stored.is_unobserved();
        }
        matches!(
            cause,
            Self::FoundServing { .. }
                | Self::DaemonNotRunning
                | Self::NoHolderAtStart
                | Self::UnservedAtStart
        ) || matches!(self.reason(), Some(Reason::Unobserved))
    }
}
