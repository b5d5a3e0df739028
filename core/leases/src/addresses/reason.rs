//! Why addresses move: as values, as metric labels and in words.
//!
//! The [history](super::history) gives each move a [`Reason`]. If the holder could no longer serve the address, that reason names
//! the [`Obstacle`]. Reasons only explain a move afterwards; they do not cause one.
//!
//! The machines find the obstacles, in their implementations of `history::Evidence`. `label` is the value in a metric, which
//! users' queries depend on, and `describe` is the text for people.
//!
//! A `Member` is a node's number. A *claim* asks a cloud provider to route an address to its holder. A *group* is a set of
//! addresses that stay on one node. A *lease* lets a node serve at all, and a *permit* is a majority's reservation of one
//! address for it.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::Instant;

use crate::Member;

/// Why an address moved.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Reason {
    /// This node held the address, and could no longer serve it.
    Ineligible(Member, Obstacle),
    /// An operator moved the address.
    Manual,
    /// The configuration was reloaded.
    Reloaded,
    /// The address failed back to this node, which has lately become eligible again.
    Failback(Member),
    /// The address failed back to this node, which its configuration prefers, although the node has not been ineligible lately.
    Preferred(Member),
    /// Addresses were rebalanced.
    Rebalanced,
    /// The address was not served, and this node was the first that could serve it.
    First(Member),
    /// This node released the address, and no other acquired it.
    NotTaken(Member),
    /// The address had vanished from its interface, and was restored.
    Restored {
        /// The name of the interface.
        interface: String,
    },
    /// The holder had to claim the address at the provider again.
    Reclaimed,
    /// The address moved to another interface of the same host.
    OtherInterface {
        /// The former interface.
        from: String,
        /// The present interface.
        to: String,
    },
    /// The address moved while the recording node could not observe the cluster.
    Unobserved,
}

/// What keeps a node from serving an address.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Obstacle {
    /// The node has left the cluster.
    Removed,
    /// The node is silent.
    Lost {
        /// When the node was last heard, if that is known.
        heard: Option<Instant>,
    },
    /// The node is banned.
    Banned,
    /// The node has been stopped with `ctdb stop`.
    Stopped,
    /// An operator has drained the node.
    Drained {
        /// The other node on which the command was given, if that is known.
        from: Option<Member>,
    },
    /// The node's daemon is shutting down.
    ShuttingDown,
    /// The node has no lease from a majority.
    NoQuorum,
    /// A health check of the node fails.
    Unhealthy {
        /// The failing check and its output, if they are known.
        check: Option<String>,
    },
    /// No interface that the address may be on has a link.
    NoLink {
        /// The names of those interfaces.
        interfaces: Vec<String>,
    },
    /// A check that the address requires is down.
    CheckDown {
        /// The check and its output.
        check: String,
    },
    /// Another node has the `best` score. The weighted checks that are `down` here are up there.
    LowerScore {
        /// This node's score.
        score: u8,
        /// The other node, and its score.
        best: (Member, u8),
        /// The names of those checks.
        down: Vec<String>,
    },
    /// The node's kernel has refused the address.
    KernelRefused,
    /// An event script has failed for the address.
    ScriptFailed,
    /// The node's own kernel drops the announcements of the address.
    AnnouncementsDropped,
    /// A route or rule of the address could not be installed.
    RoutesFailed,
    /// The node's `holder-endpoint` does not listen, so a load balancer cannot find it.
    EndpointDown,
    /// Clients cannot reach the address's interface.
    Unreachable {
        /// The name of the interface.
        interface: String,
        /// What is wrong with the interface, worded to follow its name in a sentence.
        problem: String,
    },
    /// The node has the address, but the provider has not confirmed that.
    Unclaimed,
    /// The node could not claim an address at the provider.
    ClaimRefused {
        /// The address whose claim has failed: the one that moved, or another of its group.
        address: IpAddr,
        /// Why the claim has failed.
        problem: String,
    },
    /// No majority of the voters has reserved the address for the node any more.
    PermitLost,
    /// The node does not offer the address, and has not said why.
    Unknown,
}

impl Reason {
    /// The label `cause` of the metric that counts moves.
    pub const fn label(&self) -> &'static str {
        match self {
            Self::Ineligible(_, obstacle) => obstacle.label(),
            Self::Manual => "by_hand",
            Self::Reloaded => "reload",
            Self::Failback(_) | Self::Preferred(_) | Self::First(_) => "node_ready",
            Self::Rebalanced => "spread",
            Self::Restored { .. } => "put_back",
            Self::Reclaimed => "claim",
            Self::OtherInterface { .. } => "other_interface",
            Self::NotTaken(_) | Self::Unobserved => "unknown",
        }
    }

    /// The node that the reason names, if any, for `History::renumber`. Nodes inside an `Obstacle` are not included.
    pub(crate) const fn node_mut(&mut self) -> Option<&mut Member> {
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

    /// The reason in words. The caller supplies `node` and `time`, which format a node and an instant.
    pub fn describe(&self, node: &dyn Fn(Member) -> String, time: &dyn Fn(Instant) -> String) -> String {
        match self {
            Self::Ineligible(member, obstacle) => {
                format!("{} {}", node(*member), obstacle.describe(node, time))
            }
            Self::Manual => "moved by hand".into(),
            Self::Reloaded => "the configuration was reloaded".into(),
            Self::Failback(member) => format!("{} can serve again", node(*member)),
            Self::Preferred(member) => format!("it failed back to {}, which it prefers", node(*member)),
            Self::Rebalanced => "addresses were rebalanced".into(),
            Self::First(member) => format!("{} can serve it", node(*member)),
            Self::NotTaken(member) => format!("{} released it, and no other node took it", node(*member)),
            Self::Restored { interface } => format!("vanished from {interface}, and was restored"),
            Self::Reclaimed => "had to be claimed at the provider again".into(),
            Self::OtherInterface { from, to } => format!("moved from {from}, which had no link, to {to}"),
            Self::Unobserved => "moved while the daemon on this node was not running".into(),
        }
    }
}

impl Obstacle {
    /// The label of a move that this obstacle has caused.
    const fn label(&self) -> &'static str {
        match self {
            Self::Removed => "removed",
            Self::Lost { .. } => "lost",
            Self::Banned => "banned",
            Self::Stopped => "stopped",
            Self::Drained { .. } => "drained",
            Self::ShuttingDown => "shutdown",
            Self::NoQuorum | Self::PermitLost => "no_majority",
            Self::Unhealthy { .. } => "unhealthy",
            Self::CheckDown { .. } => "check",
            Self::LowerScore { .. } => "score",
            Self::NoLink { .. } | Self::Unreachable { .. } => "no_link",
            Self::KernelRefused
            | Self::ScriptFailed
            | Self::AnnouncementsDropped
            | Self::ClaimRefused { .. }
            | Self::EndpointDown
            | Self::RoutesFailed => "refused",
            Self::Unclaimed => "claim",
            Self::Unknown => "unknown",
        }
    }

    /// The obstacle in words that follow the name of its node.
    fn describe(&self, node: &dyn Fn(Member) -> String, time: &dyn Fn(Instant) -> String) -> String {
        match self {
            Self::Removed => "was removed".into(),
            Self::Lost { heard: None } => "was lost".into(),
            Self::Lost { heard: Some(heard) } => format!("was lost: last heard at {}", time(*heard)),
            Self::Banned => "was banned after errors".into(),
            Self::Stopped => "was stopped by hand".into(),
            Self::Drained { from: Some(from) } => format!("was drained by a command on {}", node(*from)),
            Self::Drained { from: None } => "was drained".into(),
            Self::ShuttingDown => "was shutting down".into(),
            Self::NoQuorum => "had lost the majority".into(),
            Self::PermitLost => {
                "had lost its permit: a majority of voters no longer reserved the address for it".into()
            }
            Self::Unhealthy { check: None } => "was unhealthy".into(),
            Self::Unhealthy { check: Some(check) } => format!("was unhealthy: {check}"),
            Self::NoLink { interfaces } => format!("had no link on {}", interfaces.join(", ")),
            Self::CheckDown { check } => format!("could not serve it: {check}"),
            Self::LowerScore { score, best: (other, best), down } => {
                let down: Vec<_> = down.iter().map(|check| format!(", check {check} is down")).collect();
                format!("had a lower score than {} ({score} against {best}{})", node(*other), down.concat())
            }
            Self::KernelRefused => "could not add it to an interface: its kernel refused".into(),
            Self::ScriptFailed => "could not serve it: an event script failed there".into(),
            Self::AnnouncementsDropped => "could not announce it: its own kernel dropped the packets".into(),
            Self::EndpointDown => "could not open the port of its `holder-endpoint`".into(),
            Self::RoutesFailed => "could not install its routes or rules".into(),
            Self::Unreachable { interface, problem } => {
                format!("was cut off from clients: {interface} {problem}")
            }
            Self::Unclaimed => "had lost its claim at the provider".into(),
            Self::ClaimRefused { address, problem } => format!("could not claim {address}: {problem}"),
            Self::Unknown => "reported that it cannot serve it".into(),
        }
    }
}
