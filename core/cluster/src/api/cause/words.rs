//! The words for people of causes, and of the log lines about moves. Nothing reads them, so they may change.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;
use core::fmt;
use core::net::IpAddr;

use standin_base::reader::{Audience, Reader};
use standin_base::time::Duration;
use standin_leases::addresses::reason::{Obstacle, Reason};

use super::{
    Blindness, Cause, CauseNode, Downtime, Mismatch, MoveEvent, MoveLine, Silence, StoredCause, UnixMicros,
};
use crate::api::timing_status::describe_stall;

/// The most addresses or nodes that one sentence names.
const NAMED_MAX: usize = 10;

impl Cause {
    /// The cause in words, with as much of a failure as the reader may see.
    #[must_use]
    pub fn describe(&self, reader: Reader<'_>) -> String {
        self.describe_naming(reader, &CauseNode::to_string, "this node")
    }

    /// The same in a reader's own terms for nodes. `author` names the node that has recorded the cause.
    #[must_use]
    pub fn describe_naming(
        &self,
        reader: Reader<'_>,
        name: &dyn Fn(&CauseNode) -> String,
        author: &str,
    ) -> String {
        match self {
            Self::Inferred { reason } if matches!(**reason, Reason::Unobserved) => {
                format!("moved while the daemon on {author} was not running")
            }
            Self::Inferred { reason } => {
                reason.clone().resolve(|node| name(&node), |time| time).describe(reader)
            }
            Self::Ordered { by, cause } => match (by.describe(reader), cause.reason()) {
                (Some(by), Some(Reason::Manual)) => format!("moved by {by}"),
                (Some(by), Some(Reason::Ineligible(node, Obstacle::Drained { from }))) => {
                    let origin = from.as_ref().map(|from| format!(", with a command on {}", name(from)));
                    format!("{} was drained by {by}{}", name(node), origin.unwrap_or_default())
                }
                _ => cause.describe_naming(reader, name, author),
            },
            Self::WithGroup { culprit, cause } => {
                format!(
                    "it moved with {culprit} of its group, for which {}",
                    cause.describe_naming(reader, name, author)
                )
            }
            Self::WhileIsolated { cause } => {
                format!(
                    "{}, while {author} could not reach the gateway either",
                    cause.describe_naming(reader, name, author)
                )
            }
            Self::NoQuorum { cause, silence } => {
                let mut text = String::from("the cluster had no quorum");
                if let Some(silence) = silence {
                    text = format!("{text}: {}", silence.describe(name));
                }
                if let Some(cause) = cause {
                    text = format!("{text}, and {}", cause.describe_naming(reader, name, author));
                }
                text
            }
            Self::Rejected { node, mismatch } => {
                let what = match mismatch {
                    Mismatch::ClusterKey => "cluster key",
                    Mismatch::NodeList => "node list",
                };
                format!("{} was rejected: its {what} differs from {author}'s", name(node))
            }
            Self::Stalled { node, length, tolerated } => {
                format!("{} {}", name(node), describe_stall(*length, *tolerated))
            }
            Self::ServiceDown { missing } => format!("its service was down ({missing})"),
            Self::PartnerMayHaveServed => {
                format!("its partner may have served it while {author} could not reach the partner")
            }
            Self::OutOfSight { has_moved, blindness } => {
                let what = if *has_moved { "moved" } else { "was released" };
                let limit = match blindness {
                    Blindness::MissedNodes => "could not reach all nodes",
                    Blindness::NoQuorum => "had no quorum",
                };
                format!("{what} while {author} {limit}")
            }
            Self::QuorumLost { reached, nodes, unheard } => {
                let text = format!("{author} lost the quorum, and reaches {reached} of {nodes} nodes");
                if unheard.is_empty() { text } else { format!("{text}, but not {}", any_of(unheard, name)) }
            }
            Self::PartnerUnreachable => format!("{author} has no link, and cannot reach its partner"),
            Self::NodeUnreachable => format!("{author} cannot reach a node that others can"),
            Self::FoundServing { node } => format!("{} was serving it when {author} reached it", name(node)),
            Self::DaemonNotRunning => format!("the daemon on {author} was not running"),
            Self::NoHolderAtStart => format!("it had no holder when the daemon on {author} started"),
            Self::UnservedAtStart => format!("no node served it when the daemon on {author} started"),
            Self::Stored(StoredCause { private: Some(whole), .. })
                if reader.audience == Audience::Operator =>
            {
                whole.show(reader).into_owned()
            }
            Self::Stored(StoredCause { public, failure, .. }) => {
                format!("{public}{}", failure.after_colon(reader))
            }
        }
    }
}

impl Silence {
    fn describe(&self, name: &dyn Fn(&CauseNode) -> String) -> String {
        let observer = name(&self.observer);
        let unheard = any_of(&self.unheard, name);
        if self.without_link.is_empty() {
            format!("{observer} did not hear {unheard}")
        } else {
            format!("{observer} had no link on {} and did not hear {unheard}", self.without_link.join(", "))
        }
    }
}

/// `A, B or C`.
fn any_of(nodes: &[CauseNode], name: &dyn Fn(&CauseNode) -> String) -> String {
    let mut names: Vec<String> = nodes.iter().take(NAMED_MAX).map(name).collect();
    if nodes.len() > NAMED_MAX {
        names.push(format!("{} more", nodes.len() - NAMED_MAX));
    }

    let last = names.pop().unwrap_or_default();
    if names.is_empty() { last } else { format!("{} or {last}", names.join(", ")) }
}

impl fmt::Display for CauseNode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Host { address, name: Some(name) } => write!(f, "node {name} ({address})"),
            Self::Host { address, name: None } => write!(f, "node {address}"),
            Self::Unlisted { number } => write!(f, "node {number}"),
        }
    }
}

/// The time of day in UTC.
impl fmt::Display for UnixMicros {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let millis = self.0.div_euclid(1_000).rem_euclid(86_400_000);
        let seconds = millis / 1_000;
        write!(f, "{:02}:{:02}:{:02}.{:03}", seconds / 3_600, seconds / 60 % 60, seconds % 60, millis % 1_000)
    }
}

impl MoveLine {
    /// The text of the log line.
    #[must_use]
    pub fn describe(&self, reader: Reader<'_>) -> String {
        let all = list(&self.addresses);
        let why = self.why.describe(reader);
        let down = describe_downtime(self.downtime, self.unserved);
        let earlier = if self.has_left { " earlier, and away since" } else { "" };

        match (self.event, &self.from, &self.to) {
            (MoveEvent::HolderUnknown, ..) => {
                format!("{all}: {why}: NOT SERVED, unless by a node that is out of reach")
            }
            (MoveEvent::HolderKnown, _, Some(_)) => format!("{all}: {why}"),
            (MoveEvent::Outage, _, Some(at)) => format!("{all} on {at} again: {why}{down}"),
            _ if self.is_repair() => format!("{all}: {why}; down for {} ms", self.unserved.0.div_ceil(1_000)),
            (_, Some(from), Some(to)) => format!("{all} from {from} to {to}{earlier}: {why}{down}"),
            (_, None, Some(to)) => format!("{all} to {to}{earlier}: {why}{down}"),
            (_, None, None) => format!("{all}: NOT SERVED: {why}"),
            (_, Some(_), None) => format!("{all}: NOT SERVED any more: {why}"),
        }
    }
}

fn list(addresses: &[IpAddr]) -> String {
    let named = addresses.iter().take(NAMED_MAX).map(IpAddr::to_string).collect::<Vec<_>>().join(", ");
    match addresses.len().saturating_sub(NAMED_MAX) {
        0 => named,
        more => format!("{named} and {more} more"),
    }
}

fn describe_downtime(downtime: Downtime, time: Duration) -> String {
    let tenths = time.0.saturating_add(50_000) / 100_000;
    let bound = match downtime {
        Downtime::Unknown | Downtime::UnfinishedBound => return String::new(),
        Downtime::AtLeast if time < Downtime::RESOLUTION => return String::new(),
        _ if time < Downtime::RESOLUTION => return "; down for less than 0.1 s".into(),
        Downtime::Measured => "",
        Downtime::AtMost => " at most",
        Downtime::AtLeast => " at least",
        Downtime::SinceCheckPassed => " at most, since the check last passed",
    };
    format!("; down for {}.{} s{bound}", tenths / 10, tenths % 10)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn downtime_is_rounded_and_claimed_only_if_known() {
        let text = |downtime, millis| describe_downtime(downtime, Duration::from_millis(millis));
        assert_eq!(text(Downtime::Measured, 99), "; down for less than 0.1 s");
        assert_eq!(text(Downtime::AtMost, 1_250), "; down for 1.3 s at most");
        assert_eq!(text(Downtime::Unknown, 1_250), "");
        assert_eq!(text(Downtime::AtLeast, 1_250), "; down for 1.3 s at least");
        assert_eq!(text(Downtime::AtLeast, 99), "");
    }
}
