//! The order of the log lines about addresses that went the same way at once, for different causes.
//!
//! It is part of the simulator's trace hashes, so it must not depend on the words. The numbers are the alphabetical order of
//! the sentences of 0.8.0. A new cause may take any.

use alloc::string::String;
use core::net::IpAddr;

use standin_leases::addresses::reason::{Obstacle, Reason};

use crate::api::cause::{Cause, CauseNode, UnixMicros};

/// Where the line of a cause stands.
#[derive(Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Place {
    section: u8,
    /// In the section of the causes that begin with a node: that node, and then what they say about it.
    name: Option<String>,
    address: Option<IpAddr>,
    about_node: u8,
}

impl Place {
    pub(super) fn of(cause: &Cause) -> Self {
        match cause {
            Cause::Inferred { reason } => Self::of_reason(reason),
            Cause::WhileIsolated { cause } | Cause::Ordered { cause, .. } => Self::of(cause),
            Cause::NoHolderAtStart => Self::in_section(3),
            Cause::WithGroup { .. } => Self::in_section(4),
            Cause::PartnerMayHaveServed => Self::in_section(5),
            Cause::ServiceDown { .. } => Self::in_section(6),
            Cause::OutOfSight { has_moved: true, .. } => Self::in_section(10),
            Cause::UnservedAtStart => Self::in_section(11),
            Cause::Stalled { node, .. } => Self::of_node(node, 16),
            Cause::Rejected { node, .. } => Self::of_node(node, 21),
            Cause::FoundServing { node } => Self::of_node(node, 23),
            Cause::NoQuorum { .. } => Self::in_section(13),
            Cause::DaemonNotRunning => Self::in_section(15),
            Cause::NodeUnreachable => Self::in_section(16),
            Cause::PartnerUnreachable => Self::in_section(17),
            Cause::QuorumLost { .. } => Self::in_section(18),
            Cause::OutOfSight { has_moved: false, .. } => Self::in_section(20),
            Cause::Stored(_) => Self::in_section(21),
        }
    }

    fn of_reason(reason: &Reason<CauseNode, UnixMicros>) -> Self {
        match reason {
            Reason::Rebalanced => Self::in_section(0),
            Reason::Reclaimed => Self::in_section(1),
            Reason::Preferred(_) => Self::in_section(2),
            Reason::Manual => Self::in_section(7),
            Reason::OtherInterface { .. } => Self::in_section(8),
            Reason::Unobserved => Self::in_section(9),
            Reason::Failback(node) => Self::of_node(node, 0),
            Reason::First(node) => Self::of_node(node, 1),
            Reason::NotTaken(node) => Self::of_node(node, 14),
            Reason::Ineligible(node, obstacle) => Self::of_node(node, of_obstacle(obstacle)),
            Reason::Reloaded => Self::in_section(14),
            Reason::Restored { .. } => Self::in_section(19),
        }
    }

    fn in_section(section: u8) -> Self {
        Self { section, ..Self::default() }
    }

    fn of_node(node: &CauseNode, about_node: u8) -> Self {
        let name = if let CauseNode::Host { name, .. } = node { name.clone() } else { None };
        Self { section: 12, name, address: node.address(), about_node }
    }
}

const fn of_obstacle(obstacle: &Obstacle<CauseNode, UnixMicros>) -> u8 {
    match obstacle {
        Obstacle::KernelRefused => 2,
        Obstacle::AnnouncementsDropped => 3,
        Obstacle::ClaimRefused { .. } => 4,
        Obstacle::RoutesFailed => 5,
        Obstacle::EndpointDown => 6,
        Obstacle::ScriptFailed => 7,
        Obstacle::CheckDown { .. } => 8,
        Obstacle::LowerScore { .. } => 9,
        Obstacle::Unclaimed => 10,
        Obstacle::PermitLost => 11,
        Obstacle::NoQuorum => 12,
        Obstacle::NoLink { .. } => 13,
        Obstacle::Unknown => 15,
        Obstacle::Banned => 17,
        Obstacle::Unreachable { .. } => 18,
        Obstacle::Drained { .. } => 19,
        Obstacle::Lost { .. } => 20,
        Obstacle::Removed => 22,
        Obstacle::ShuttingDown => 24,
        Obstacle::Stopped => 25,
        Obstacle::Unhealthy { .. } => 26,
    }
}
