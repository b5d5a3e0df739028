//! The reasons for which addresses move, and how they are told.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;

use standin_base::reader::Reader;
use standin_base::time::Instant;
use standin_leases::Member;
use standin_leases::addresses::reason::{self as shared, Obstacle};
use standin_leases::addresses::service_fault::ServiceFault;

use super::super::notice::By;
use super::super::types::Pnn;

/// Why an address moved.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reason {
    /// The node that had it could not serve it.
    Unfit(Pnn, Unfit),
    /// An operator moved it there.
    ByHand,
    /// The configuration was read again.
    Reloaded,
    /// This node can serve again.
    Back(Pnn),
    /// Addresses were spread anew.
    Spread,
    /// This node is the first that could.
    First(Pnn),
    /// This node gave it up, and no other took it.
    NotTaken(Pnn),
    /// The address had vanished from this interface of the host, and was put back.
    PutBack {
        /// The interface.
        interface: Box<str>,
    },
    /// An interface had no link, and another of the same host has the address now.
    OtherInterface {
        /// The one before.
        from: Box<str>,
        /// The one that has it now.
        to: Box<str>,
    },
    /// The address moved while the daemon on this node did not run.
    Unseen,
}

/// What keeps a node from serving an address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Unfit {
    /// The node was taken out of the cluster.
    Removed,
    /// The node does not answer.
    Lost {
        /// When it was last heard, if this node knows.
        heard: Option<Instant>,
    },
    /// The node is banned after errors.
    Banned,
    /// An operator stopped it.
    Stopped,
    /// An operator drained it.
    Drained {
        /// The side that the order came from, if this node knows.
        by: Option<By>,
    },
    /// Its daemon was told to stop.
    Stopping,
    /// The node heard no majority.
    NoMajority,
    /// A check fails there.
    Unhealthy {
        /// Which, and what it printed, if this node knows.
        check: Option<ServiceFault>,
    },
    /// None of the address' interfaces has a link there.
    NoLink {
        /// Interfaces without one.
        interfaces: Vec<Box<str>>,
    },
    /// Its kernel refused the address.
    Refused,
    /// An event script failed there that the address needs.
    ScriptFailed,
    /// The node says that it cannot serve the address, and not why.
    Unable,
}

/// How a reader knows nodes and times.
pub trait Words {
    /// A node, as in "node 10.0.0.2".
    fn node(&self, node: Pnn) -> String;
    /// A time of day.
    fn time(&self, at: Instant) -> String;
}

impl Reason {
    /// In words for an operator: the log and hooks. For other readers, resolve [`Self::to_shared`].
    #[must_use]
    pub fn told(&self, words: &dyn Words) -> String {
        let reason = self.to_shared().resolve(|node| words.node(Pnn(node.0)), |at| words.time(at));
        reason.describe(Reader::OPERATOR)
    }

    /// `drained_by` is who last drained a node, if that is known.
    pub(super) fn from_shared(reason: shared::Reason, drained_by: impl Fn(Pnn) -> Option<By>) -> Self {
        let pnn = |node: Member| Pnn(node.0);
        match reason {
            shared::Reason::Ineligible(node, obstacle) => {
                Self::Unfit(pnn(node), Unfit::from_shared(obstacle, drained_by(pnn(node))))
            }
            shared::Reason::Manual => Self::ByHand,
            shared::Reason::Reloaded => Self::Reloaded,
            shared::Reason::Failback(node) | shared::Reason::Preferred(node) => Self::Back(pnn(node)),
            shared::Reason::Rebalanced => Self::Spread,
            shared::Reason::First(node) => Self::First(pnn(node)),
            shared::Reason::NotTaken(node) => Self::NotTaken(pnn(node)),
            shared::Reason::Restored { interface } => Self::PutBack { interface: interface.into() },
            shared::Reason::OtherInterface { from, to } => {
                Self::OtherInterface { from: from.into(), to: to.into() }
            }
            shared::Reason::Unobserved | shared::Reason::Reclaimed => Self::Unseen,
        }
    }

    /// The same in the terms of `standin.toml` clusters, in which it can be stored.
    #[must_use]
    pub fn to_shared(&self) -> shared::Reason {
        match self.clone() {
            Self::Unfit(Pnn(node), unfit) => shared::Reason::Ineligible(Member(node), unfit.into_shared()),
            Self::ByHand => shared::Reason::Manual,
            Self::Reloaded => shared::Reason::Reloaded,
            Self::Back(Pnn(node)) => shared::Reason::Failback(Member(node)),
            Self::Spread => shared::Reason::Rebalanced,
            Self::First(Pnn(node)) => shared::Reason::First(Member(node)),
            Self::NotTaken(Pnn(node)) => shared::Reason::NotTaken(Member(node)),
            Self::PutBack { interface } => shared::Reason::Restored { interface: interface.into() },
            Self::OtherInterface { from, to } => {
                shared::Reason::OtherInterface { from: from.into(), to: to.into() }
            }
            Self::Unseen => shared::Reason::Unobserved,
        }
    }
}

impl Unfit {
    fn from_shared(obstacle: Obstacle, drained_by: Option<By>) -> Self {
        match obstacle {
            Obstacle::Removed => Self::Removed,
            Obstacle::Lost { heard } => Self::Lost { heard },
            Obstacle::Banned => Self::Banned,
            Obstacle::Stopped => Self::Stopped,
            Obstacle::Drained { from } => {
                Self::Drained { by: from.map(|node| By::Node(Pnn(node.0))).or(drained_by) }
            }
            Obstacle::ShuttingDown => Self::Stopping,
            Obstacle::NoQuorum | Obstacle::PermitLost => Self::NoMajority,
            Obstacle::Unhealthy { check } => Self::Unhealthy { check },
            Obstacle::NoLink { interfaces } => {
                Self::NoLink { interfaces: interfaces.into_iter().map(Into::into).collect() }
            }
            Obstacle::KernelRefused | Obstacle::AnnouncementsDropped | Obstacle::RoutesFailed => {
                Self::Refused
            }
            Obstacle::ScriptFailed => Self::ScriptFailed,
            Obstacle::Unreachable { .. }
            | Obstacle::CheckDown { .. }
            | Obstacle::LowerScore { .. }
            | Obstacle::Unclaimed
            | Obstacle::ClaimRefused { .. }
            | Obstacle::EndpointDown
            | Obstacle::Unknown => Self::Unable,
        }
    }

    fn into_shared(self) -> Obstacle {
        match self {
            Self::Removed => Obstacle::Removed,
            Self::Lost { heard } => Obstacle::Lost { heard },
            Self::Banned => Obstacle::Banned,
            Self::Stopped => Obstacle::Stopped,
            Self::Drained { by: Some(By::Node(Pnn(node))) } => Obstacle::Drained { from: Some(Member(node)) },
            Self::Drained { .. } => Obstacle::Drained { from: None },
            Self::Stopping => Obstacle::ShuttingDown,
            Self::NoMajority => Obstacle::NoQuorum,
            Self::Unhealthy { check } => Obstacle::Unhealthy { check },
            Self::NoLink { interfaces } => {
                Obstacle::NoLink { interfaces: interfaces.into_iter().map(Into::into).collect() }
            }
            Self::Refused => Obstacle::KernelRefused,
            Self::ScriptFailed => Obstacle::ScriptFailed,
            Self::Unable => Obstacle::Unknown,
        }
    }
}
