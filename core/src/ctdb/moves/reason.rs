//! The reasons for which addresses move, and how they are told.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::super::notice::By;
use super::super::types::Pnn;
use crate::time::Instant;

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
        check: Option<Box<str>>,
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
    /// In words for people.
    #[must_use]
    pub fn told(&self, words: &dyn Words) -> String {
        match self {
            Self::Unfit(node, unfit) => format!("{} {}", words.node(*node), unfit.told(words)),
            Self::ByHand => "moved by hand".into(),
            Self::Reloaded => "the configuration was read again".into(),
            Self::Back(node) => format!("{} can serve again", words.node(*node)),
            Self::Spread => "addresses were spread anew".into(),
            Self::First(node) => format!("{} can serve it", words.node(*node)),
            Self::NotTaken(node) => format!("{} gave it up, and no other took it", words.node(*node)),
            Self::PutBack { interface } => format!("vanished from {interface}, and was put back"),
            Self::OtherInterface { from, to } => format!("went from {from}, which had no link, to {to}"),
            Self::Unseen => "moved while the daemon on this node did not run".into(),
        }
    }
}

impl Unfit {
    fn told(&self, words: &dyn Words) -> String {
        match self {
            Self::Removed => "was removed".into(),
            Self::Lost { heard: None } => "was lost".into(),
            Self::Lost { heard: Some(heard) } => format!("was lost: last heard at {}", words.time(*heard)),
            Self::Banned => "was banned after errors".into(),
            Self::Stopped => "was stopped by hand".into(),
            Self::Drained { by: Some(By::Node(node)) } => format!("was drained from {}", words.node(*node)),
            Self::Drained { .. } => "was drained".into(),
            Self::Stopping => "was told to stop".into(),
            Self::NoMajority => "had lost the majority".into(),
            Self::Unhealthy { check: None } => "was unhealthy".into(),
            Self::Unhealthy { check: Some(check) } => format!("was unhealthy: {check}"),
            Self::NoLink { interfaces } => {
                format!("had no link on {}", interfaces.join(", "))
            }
            Self::Refused => "could not put it on an interface: its kernel refused".into(),
            Self::ScriptFailed => "could not serve it: an event script failed there".into(),
            Self::Unable => "said that it cannot serve it".into(),
        }
    }
}
