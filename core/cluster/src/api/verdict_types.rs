//! The hook `verdict`: what the host gets for a call, and what nodes tell each other.

use alloc::string::String;
use alloc::vec::Vec;

use standin_base::time::Duration;

use super::level::Level;
use super::status::Status;

/// A call of the hook `verdict`. The host puts it into words.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct VerdictCall {
    /// The command.
    pub command: String,
    /// When to kill it.
    pub timeout: Duration,
    /// This node's status, whose level is the cluster's. It omits failures of this hook.
    pub status: Status,
    /// What precedes this message.
    pub occasion: Occasion,
}

/// What precedes a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Occasion {
    /// No running node knows of an earlier message.
    First,
    /// An earlier message had another level, or lacked a kind of finding.
    Change,
    /// An outage has ended.
    AfterOutage(OutageLength),
}

/// For how long the cluster's level was [`Level::Outage`], to about a second. Outages in quick succession are added up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum OutageLength {
    /// A node has seen all of it.
    About(Duration),
    /// Every node has started or stalled meanwhile.
    AtLeast(Duration),
    /// The same, and no node has seen enough to tell.
    Unknown,
    /// A node that ran throughout has seen no lasting outage, so the one that reported it was only cut off.
    Refuted,
}

/// What a node with the hook tells its peers.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct VerdictReport {
    /// The level of its own status, and the kinds of the findings behind that.
    pub(crate) level: Level,
    pub(crate) kinds: Vec<String>,
    pub(crate) has_quorum: bool,
    /// Its hook has failed, or its daemon is too young to report an outage.
    pub(crate) goes_last: bool,
    /// It has called the hook for an outage, and knows of no delivery since.
    pub(crate) owes_outage: bool,
    /// None while the outage lasts.
    pub(crate) seen_outage: Option<SeenOutage>,
    pub(crate) stamp: Option<VerdictStamp>,
}

/// How much of an outage one node has seen lately.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct SeenOutage {
    pub(crate) micros: u64,
    /// It may have missed a part.
    pub(crate) is_partial: bool,
}

/// The last message that was delivered. The one with the greatest version, and then the greatest node, counts.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct VerdictStamp {
    /// Above the last one that its sender knew, and at least the time of day.
    pub(crate) version: u64,
    /// The sender's number.
    pub(crate) by: u32,
    pub(crate) level: Level,
    /// The kinds of findings that need no further message.
    pub(crate) kinds: Vec<String>,
}
