//! Why addresses move: as values, and as metric labels.
//!
//! The [history](super::history) gives each move a [`Reason`]. If the holder could no longer serve the address, that reason names
//! the [`Obstacle`]. Reasons only explain a move afterwards; they do not cause one.
//!
//! The machines find the obstacles, in their implementations of `history::Evidence`. `label` is the value in a metric, which
//! users' queries depend on, and `words.rs` has the text for people.
//!
//! A machine knows a `Node` by its number, and a `Time` by its own clock. [`Reason::resolve`] replaces both with what keeps its
//! meaning elsewhere. **The serialised names are a stored format.** The aliases are the names in the recordings of 0.8.0.
//!
//! A `Member` is a node's number. A *claim* asks a cloud provider to route an address to its holder. A *group* is a set of
//! addresses that stay on one node. A *lease* lets a node serve at all, and a *permit* is a majority's reservation of one
//! address for it.

use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::failure::Failure;
use standin_base::time::Instant;

use super::link_problem::LinkProblem;
use super::service_fault::ServiceFault;
use crate::Member;

/// Why an address moved.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(rename_all = "kebab-case"))]
pub enum Reason<Node = Member, Time = Instant> {
    /// This node held the address, and could no longer serve it.
    #[cfg_attr(feature = "serde", serde(alias = "Ineligible"))]
    Ineligible(Node, Obstacle<Node, Time>),
    /// An operator moved the address.
    #[cfg_attr(feature = "serde", serde(alias = "Manual"))]
    Manual,
    /// The configuration was reloaded.
    #[cfg_attr(feature = "serde", serde(alias = "Reloaded"))]
    Reloaded,
    /// The address failed back to this node, which has lately become eligible again.
    #[cfg_attr(feature = "serde", serde(alias = "Failback"))]
    Failback(Node),
    /// The address failed back to this node, which its configuration prefers, although the node has not been ineligible lately.
    #[cfg_attr(feature = "serde", serde(alias = "Preferred"))]
    Preferred(Node),
    /// Addresses were rebalanced.
    #[cfg_attr(feature = "serde", serde(alias = "Rebalanced"))]
    Rebalanced,
    /// The address was not served, and this node was the first that could serve it.
    #[cfg_attr(feature = "serde", serde(alias = "First"))]
    First(Node),
    /// This node released the address, and no other acquired it.
    #[cfg_attr(feature = "serde", serde(alias = "NotTaken"))]
    NotTaken(Node),
    /// The address had vanished from its interface, and was restored.
    #[cfg_attr(feature = "serde", serde(alias = "Restored"))]
    Restored {
        /// The name of the interface.
        interface: String,
    },
    /// The holder had to claim the address at the provider again.
    #[cfg_attr(feature = "serde", serde(alias = "Reclaimed"))]
    Reclaimed,
    /// The address moved to another interface of the same host.
    #[cfg_attr(feature = "serde", serde(alias = "OtherInterface"))]
    OtherInterface {
        /// The former interface.
        from: String,
        /// The present interface.
        to: String,
    },
    /// The address moved while the recording node could not observe the cluster.
    #[cfg_attr(feature = "serde", serde(alias = "Unobserved"))]
    Unobserved,
}

/// What keeps a node from serving an address.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(rename_all = "kebab-case"))]
pub enum Obstacle<Node = Member, Time = Instant> {
    /// The node has left the cluster.
    #[cfg_attr(feature = "serde", serde(alias = "Removed"))]
    Removed,
    /// The node is silent.
    #[cfg_attr(feature = "serde", serde(alias = "Lost"))]
    Lost {
        /// When the node was last heard, if that is known.
        heard: Option<Time>,
    },
    /// The node is banned.
    #[cfg_attr(feature = "serde", serde(alias = "Banned"))]
    Banned,
    /// The node has been stopped with `ctdb stop`.
    #[cfg_attr(feature = "serde", serde(alias = "Stopped"))]
    Stopped,
    /// An operator has drained the node.
    #[cfg_attr(feature = "serde", serde(alias = "Drained"))]
    Drained {
        /// The other node on which the command was given, if that is known.
        from: Option<Node>,
    },
    /// The node's daemon is shutting down.
    #[cfg_attr(feature = "serde", serde(alias = "ShuttingDown"))]
    ShuttingDown,
    /// The node has no lease from a majority.
    #[cfg_attr(feature = "serde", serde(alias = "NoQuorum"))]
    NoQuorum,
    /// A health check of the node fails.
    #[cfg_attr(feature = "serde", serde(alias = "Unhealthy"))]
    Unhealthy {
        /// The failing check and its output, if they are known.
        check: Option<ServiceFault>,
    },
    /// No interface that the address may be on has a link.
    #[cfg_attr(feature = "serde", serde(alias = "NoLink"))]
    NoLink {
        /// The names of those interfaces.
        interfaces: Vec<String>,
    },
    /// A check or unit that the address requires is down.
    #[cfg_attr(feature = "serde", serde(alias = "CheckDown"))]
    CheckDown {
        /// The check or unit, and its output.
        check: ServiceFault,
    },
    /// Another node has the `best` score. The weighted checks that are `down` here are up there.
    #[cfg_attr(feature = "serde", serde(alias = "LowerScore"))]
    LowerScore {
        /// This node's score.
        score: u8,
        /// The other node, and its score.
        best: (Node, u8),
        /// The names of those checks.
        down: Vec<String>,
    },
    /// The node's kernel has refused the address.
    #[cfg_attr(feature = "serde", serde(alias = "KernelRefused"))]
    KernelRefused,
    /// An event script has failed for the address.
    #[cfg_attr(feature = "serde", serde(alias = "ScriptFailed"))]
    ScriptFailed,
    /// The node's own kernel drops the announcements of the address.
    #[cfg_attr(feature = "serde", serde(alias = "AnnouncementsDropped"))]
    AnnouncementsDropped,
    /// A route or rule of the address could not be installed.
    #[cfg_attr(feature = "serde", serde(alias = "RoutesFailed"))]
    RoutesFailed,
    /// The node's `holder-endpoint` does not listen, so a load balancer cannot find it.
    #[cfg_attr(feature = "serde", serde(alias = "EndpointDown"))]
    EndpointDown,
    /// Clients cannot reach the address's interface.
    #[cfg_attr(feature = "serde", serde(alias = "Unreachable"))]
    Unreachable {
        /// The name of the interface.
        interface: String,
        /// What is wrong with the interface.
        problem: LinkProblem,
    },
    /// The node has the address, but the provider has not confirmed that.
    #[cfg_attr(feature = "serde", serde(alias = "Unclaimed"))]
    Unclaimed,
    /// The node could not claim an address at the provider.
    #[cfg_attr(feature = "serde", serde(alias = "ClaimRefused"))]
    ClaimRefused {
        /// The address whose claim has failed: the one that moved, or another of its group.
        address: IpAddr,
        /// Why the claim has failed.
        problem: Failure,
    },
    /// No majority of the voters has reserved the address for the node any more.
    #[cfg_attr(feature = "serde", serde(alias = "PermitLost"))]
    PermitLost,
    /// The node does not offer the address, and has not said why.
    #[cfg_attr(feature = "serde", serde(alias = "Unknown"))]
    Unknown,
}

/// The label `cause` of the metric that counts moves.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(rename_all = "snake_case"))]
pub enum CauseLabel {
    /// An operator has moved it.
    ByHand,
    /// The configuration was reloaded.
    Reload,
    /// A node could serve it, or could again.
    NodeReady,
    /// Addresses were rebalanced.
    Spread,
    /// It had vanished, and was restored.
    PutBack,
    /// It has moved within its host.
    OtherInterface,
    /// Its holder has left the cluster.
    Removed,
    /// Its holder was silent.
    Lost,
    /// Its holder had another key or node list.
    Rejected,
    /// Its holder was banned.
    Banned,
    /// Its holder was stopped with `ctdb stop`.
    Stopped,
    /// Its holder was drained.
    Drained,
    /// Its holder was shutting down.
    Shutdown,
    /// Its holder had no lease, or no permit.
    NoMajority,
    /// Its holder was unhealthy.
    Unhealthy,
    /// A check or unit of the address was down.
    Check,
    /// Another node had a higher score.
    Score,
    /// Clients could not reach its holder.
    NoLink,
    /// Its holder could not put it into service.
    Refused,
    /// Its claim at the provider was lost.
    Claim,
    /// The recording node does not know, or the label is one of a later release.
    #[default]
    #[cfg_attr(feature = "serde", serde(other))]
    Unknown,
}

impl CauseLabel {
    /// The value in the metric.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::ByHand => "by_hand",
            Self::Reload => "reload",
            Self::NodeReady => "node_ready",
            Self::Spread => "spread",
            Self::PutBack => "put_back",
            Self::OtherInterface => "other_interface",
            Self::Removed => "removed",
            Self::Lost => "lost",
            Self::Rejected => "rejected",
            Self::Banned => "banned",
            Self::Stopped => "stopped",
            Self::Drained => "drained",
            Self::Shutdown => "shutdown",
            Self::NoMajority => "no_majority",
            Self::Unhealthy => "unhealthy",
            Self::Check => "check",
            Self::Score => "score",
            Self::NoLink => "no_link",
            Self::Refused => "refused",
            Self::Claim => "claim",
            Self::Unknown => "unknown",
        }
    }
}

impl<Node, Time> Reason<Node, Time> {
    /// The label `cause` of the metric that counts moves.
    pub const fn label(&self) -> CauseLabel {
        match self {
            Self::Ineligible(_, obstacle) => obstacle.label(),
            Self::Manual => CauseLabel::ByHand,
            Self::Reloaded => CauseLabel::Reload,
            Self::Failback(_) | Self::Preferred(_) | Self::First(_) => CauseLabel::NodeReady,
            Self::Rebalanced => CauseLabel::Spread,
            Self::Restored { .. } => CauseLabel::PutBack,
            Self::Reclaimed => CauseLabel::Claim,
            Self::OtherInterface { .. } => CauseLabel::OtherInterface,
            Self::NotTaken(_) | Self::Unobserved => CauseLabel::Unknown,
        }
    }

    /// The node that the reason names, if any, for `History::renumber`. Nodes inside an `Obstacle` are not included.
    pub(crate) const fn node_mut(&mut self) -> Option<&mut Node> {
        if let Self::Ineligible(node, _)
        | Self::Failback(node)
        | Self::Preferred(node)
        | Self::First(node)
        | Self::NotTaken(node) = self
        {
            Some(node)
        } else {
            None
        }
    }

    /// The same reason, with its nodes and times in other terms.
    pub fn resolve<N, T>(self, node: impl Fn(Node) -> N, time: impl Fn(Time) -> T) -> Reason<N, T> {
        match self {
            Self::Ineligible(holder, obstacle) => {
                Reason::Ineligible(node(holder), obstacle.resolve(node, time))
            }
            Self::Manual => Reason::Manual,
            Self::Reloaded => Reason::Reloaded,
            Self::Failback(to) => Reason::Failback(node(to)),
            Self::Preferred(to) => Reason::Preferred(node(to)),
            Self::Rebalanced => Reason::Rebalanced,
            Self::First(to) => Reason::First(node(to)),
            Self::NotTaken(from) => Reason::NotTaken(node(from)),
            Self::Restored { interface } => Reason::Restored { interface },
            Self::Reclaimed => Reason::Reclaimed,
            Self::OtherInterface { from, to } => Reason::OtherInterface { from, to },
            Self::Unobserved => Reason::Unobserved,
        }
    }

    /// The value for a public file.
    #[must_use]
    pub fn withheld(self) -> Self {
        if let Self::Ineligible(holder, obstacle) = self {
            Self::Ineligible(holder, obstacle.withheld())
        } else {
            self
        }
    }
}

impl<Node, Time> Obstacle<Node, Time> {
    /// The label of a move that this obstacle has caused.
    const fn label(&self) -> CauseLabel {
        match self {
            Self::Removed => CauseLabel::Removed,
            Self::Lost { .. } => CauseLabel::Lost,
            Self::Banned => CauseLabel::Banned,
            Self::Stopped => CauseLabel::Stopped,
            Self::Drained { .. } => CauseLabel::Drained,
            Self::ShuttingDown => CauseLabel::Shutdown,
            Self::NoQuorum | Self::PermitLost => CauseLabel::NoMajority,
            Self::Unhealthy { .. } => CauseLabel::Unhealthy,
            Self::CheckDown { .. } => CauseLabel::Check,
            Self::LowerScore { .. } => CauseLabel::Score,
            Self::NoLink { .. } | Self::Unreachable { .. } => CauseLabel::NoLink,
            Self::KernelRefused
            | Self::ScriptFailed
            | Self::AnnouncementsDropped
            | Self::ClaimRefused { .. }
            | Self::EndpointDown
            | Self::RoutesFailed => CauseLabel::Refused,
            Self::Unclaimed => CauseLabel::Claim,
            Self::Unknown => CauseLabel::Unknown,
        }
    }

    /// The check or unit that is down, if that is the obstacle and is known.
    pub const fn fault(&self) -> Option<&ServiceFault> {
        if let Self::Unhealthy { check: Some(fault) } | Self::CheckDown { check: fault } = self {
            Some(fault)
        } else {
            None
        }
    }

    fn resolve<N, T>(self, node: impl Fn(Node) -> N, time: impl Fn(Time) -> T) -> Obstacle<N, T> {
        match self {
            Self::Lost { heard } => Obstacle::Lost { heard: heard.map(time) },
            Self::Drained { from } => Obstacle::Drained { from: from.map(node) },
            Self::LowerScore { score, best: (other, best), down } => {
                Obstacle::LowerScore { score, best: (node(other), best), down }
            }
            Self::Unhealthy { check } => Obstacle::Unhealthy { check },
            Self::NoLink { interfaces } => Obstacle::NoLink { interfaces },
            Self::CheckDown { check } => Obstacle::CheckDown { check },
            Self::Unreachable { interface, problem } => Obstacle::Unreachable { interface, problem },
            Self::ClaimRefused { address, problem } => Obstacle::ClaimRefused { address, problem },
            Self::Removed => Obstacle::Removed,
            Self::Banned => Obstacle::Banned,
            Self::Stopped => Obstacle::Stopped,
            Self::ShuttingDown => Obstacle::ShuttingDown,
            Self::NoQuorum => Obstacle::NoQuorum,
            Self::KernelRefused => Obstacle::KernelRefused,
            Self::ScriptFailed => Obstacle::ScriptFailed,
            Self::AnnouncementsDropped => Obstacle::AnnouncementsDropped,
            Self::RoutesFailed => Obstacle::RoutesFailed,
            Self::EndpointDown => Obstacle::EndpointDown,
            Self::Unclaimed => Obstacle::Unclaimed,
            Self::PermitLost => Obstacle::PermitLost,
            Self::Unknown => Obstacle::Unknown,
        }
    }

    /// The match has no wildcard, so that a new obstacle does not compile until it is sorted in here.
    fn withheld(self) -> Self {
        match self {
            Self::Unhealthy { check } => {
                Self::Unhealthy { check: check.as_ref().map(ServiceFault::withheld) }
            }
            Self::CheckDown { check } => Self::CheckDown { check: check.withheld() },
            Self::ClaimRefused { address, problem } => {
                Self::ClaimRefused { address, problem: problem.withheld() }
            }
            Self::Lost { .. }
            | Self::Drained { .. }
            | Self::LowerScore { .. }
            | Self::NoLink { .. }
            | Self::Unreachable { .. }
            | Self::Removed
            | Self::Banned
            | Self::Stopped
            | Self::ShuttingDown
            | Self::NoQuorum
            | Self::KernelRefused
            | Self::ScriptFailed
            | Self::AnnouncementsDropped
            | Self::RoutesFailed
            | Self::EndpointDown
            | Self::Unclaimed
            | Self::PermitLost
            | Self::Unknown => self,
        }
    }
}
