//! The values from which a log line about moves is worded.

use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::Duration;

use super::{Cause, CauseNode};

/// Addresses that went the same way for the same cause.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct MoveLine {
    /// The addresses.
    pub addresses: Vec<IpAddr>,
    /// The node that had them.
    pub from: Option<CauseNode>,
    /// The node that has got them.
    pub to: Option<CauseNode>,
    /// Why.
    pub why: Cause,
    /// What has happened.
    pub event: MoveEvent,
    /// For how long the one that took longest was not served.
    pub unserved: Duration,
    /// How well that is known.
    pub downtime: Downtime,
    /// They have left `to` since.
    pub has_left: bool,
}

/// What the recorded time of an entry says of the downtime.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Downtime {
    /// It is the downtime.
    Measured,
    /// Another node may have served the address for a part of it.
    AtMost,
    /// The service failed at some time after its check last passed.
    SinceCheckPassed,
    /// Nothing.
    Unknown,
    /// Unknown, because it lasts. It may have begun later than recorded.
    UnfinishedBound,
    /// It began before this node could observe it.
    AtLeast,
}

impl Downtime {
    /// Nodes learn of each other's addresses within this time, so shorter downtimes cannot be told apart.
    pub(crate) const RESOLUTION: Duration = Duration::from_millis(100);
}

/// Which log event reports an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum MoveEvent {
    /// The address has changed its holder or its interface, or has lost its holder.
    Moved,
    /// It is served again by the same node.
    Outage,
    /// This node cannot tell whether it is served.
    HolderUnknown,
    /// This node has learnt who serves it, and knows of no move.
    HolderKnown,
}

impl MoveLine {
    /// Whether the addresses were put right on their node, which has measured that to the millisecond.
    pub(super) fn is_repair(&self) -> bool {
        self.event == MoveEvent::Moved && self.to.is_some() && self.from == self.to
    }

    /// Whether the line says for how long the addresses were down.
    #[must_use]
    pub fn has_downtime(&self) -> bool {
        let is_known = !matches!(self.downtime, Downtime::Unknown | Downtime::UnfinishedBound);
        let has_ended = matches!(self.event, MoveEvent::Moved | MoveEvent::Outage) && self.to.is_some();
        self.is_repair() || (is_known && has_ended)
    }
}
