//! Why addresses move: as values, as metric labels and in words.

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
    /// Its holder could no longer serve it.
    Ineligible(Member, Obstacle),
    /// An operator moved it.
    Manual,
    /// The configuration was reloaded.
    Reloaded,
    /// It failed back to this node.
    Failback(Member),
    /// It failed back to this node, which its configuration prefers, although that has not been ineligible lately.
    Preferred(Member),
    /// Addresses were rebalanced.
    Rebalanced,
    /// It was not served, and this node was the first that could.
    First(Member),
    /// This node released it, and no other acquired it.
    NotTaken(Member),
    /// It had vanished from this interface, and was restored.
    Restored {
        /// Its name.
        interface: String,
    },
    /// Its holder had to claim it at the provider again.
    Reclaimed,
    /// It moved to another interface of the same host.
    OtherInterface {
        /// The former interface.
        from: String,
        /// The present one.
        to: String,
    },
    /// It moved while this node could not observe the cluster.
    Unobserved,
}

/// What keeps a node from serving an address.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Obstacle {
    /// The node has left the cluster.
    Removed,
    /// The node is silent; when it was last heard, if that is known.
    Lost {
        /// That time.
        heard: Option<Instant>,
    },
    /// The node is banned.
    Banned,
    /// The node has been stopped with `ctdb stop`.
    Stopped,
    /// From which other node it was drained, if that is known.
    Drained {
        /// That node.
        from: Option<Member>,
    },
    /// Its daemon is shutting down.
    ShuttingDown,
    /// It has no lease from a majority.
    NoQuorum,
    /// Which check fails and what it printed, if that is known.
    Unhealthy {
        /// That check, with its output.
        check: Option<String>,
    },
    /// No interface that the address may be on has a link.
    NoLink {
        /// Those interfaces.
        interfaces: Vec<String>,
    },
    /// A check that the address requires is down: which, and what it printed.
    CheckDown {
        /// That check, with its output.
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
    /// Its kernel has refused the address.
    KernelRefused,
    /// An event script has failed for the address.
    ScriptFailed,
    /// Its own kernel drops the announcements of the address.
    AnnouncementsDropped,
    /// A route or rule of the address could not be installed.
    RoutesFailed,
    /// Its `holder-endpoint` does not listen, so a load balancer cannot find it.
    EndpointDown,
    /// Clients cannot reach this interface; `problem` follows its name in a sentence.
    Unreachable {
        /// Its name.
        interface: String,
        /// What is wrong with it.
        problem: String,
    },
    /// The node has it, but the provider has not confirmed that.
    Unclaimed,
    /// The node could not claim this address, which is the same or one of its group.
    ClaimRefused {
        /// That address.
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
            Self::Ineligible(_, obstacle) => match obstacle {
                Obstacle::Removed => "removed",
                Obstacle::Lost { .. } => "lost",
                Obstacle::Banned => "banned",
                Obstacle::Stopped => "stopped",
                Obstacle::Drained { .. } => "drained",
                Obstacle::ShuttingDown => "shutdown",
                Obstacle::NoQuorum | Obstacle::PermitLost => "no_majority",
                Obstacle::Unhealthy { .. } => "unhealthy",
                Obstacle::CheckDown { .. } => "check",
                Obstacle::LowerScore { .. } => "score",
                Obstacle::NoLink { .. } | Obstacle::Unreachable { .. } => "no_link",
                Obstacle::KernelRefused
                | Obstacle::ScriptFailed
                | Obstacle::AnnouncementsDropped
                | Obstacle::ClaimRefused { .. }
                | Obstacle::EndpointDown
                | Obstacle::RoutesFailed => "refused",
                Obstacle::Unclaimed => "claim",
                Obstacle::Unknown => "unknown",
            },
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

    /// The node that it is about.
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

    /// The reason in words, given how a `node` and a `time` are written.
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
