//! Chooses the [`Reason`] that the history gives for a move. It only explains the move, and causes nothing.
//!
//! Several reasons may apply, and the first that does is the answer:
//!
//! 1. an [`Obstacle`], which kept the former holder from serving the address;
//! 2. an outage after which the address is back on the same node;
//! 3. an operator's command or reload;
//! 4. a choice of the leader, which is inferred from the two nodes.
//!
//! This file keeps no state. `Pending::reason` calls it when a move ends, and also to explain one that is still in progress.
//! A `Member` is a node's number. A *claim* asks a cloud provider to route an address to its holder.

use core::net::IpAddr;

use standin_base::time::Duration;

use super::Evidence;
use crate::Member;
use crate::addresses::reason::{Obstacle, Reason};

/// For this long after a node has become eligible and its failback delay has passed, addresses move to it for that reason.
const FAILBACK_WINDOW: Duration = Duration::from_secs(60);
/// For this long after a reload, addresses move because of it.
const RELOAD_WINDOW: Duration = Duration::from_secs(5);

/// What is known about a move.
pub(super) struct MoveFacts {
    pub(super) address: IpAddr,
    /// The former holder; `None` if the address was on no node.
    pub(super) from: Option<Member>,
    /// The new holder; `None` if the address is on no node.
    pub(super) to: Option<Member>,
    /// What kept `from` from serving the address.
    pub(super) obstacle: Option<Obstacle>,
    /// The node to which an operator has moved the address.
    pub(super) manual_target: Option<Member>,
    /// How long ago `to` last became eligible for addresses, if that is known.
    pub(super) since_eligible: Option<Duration>,
    /// How long ago the configuration was last reloaded, if it ever was.
    pub(super) since_reload: Option<Duration>,
}

/// The reason for a move. `evidence` answers questions about the configuration and about claims.
pub(super) fn infer_reason(facts: MoveFacts, evidence: &dyn Evidence) -> Reason {
    let MoveFacts { address, from, to, obstacle, manual_target, since_eligible, since_reload } = facts;
    let is_back = from == to;

    // An obstacle is the best explanation. A lost claim has a reason of its own if the address has stayed on its node.
    let has_lost_claim = matches!(obstacle, Some(Obstacle::Unclaimed | Obstacle::ClaimRefused { .. }));
    if is_back && has_lost_claim {
        return Reason::Reclaimed;
    }
    if let Some(from) = from {
        if let Some(obstacle) = obstacle {
            return Reason::Ineligible(from, obstacle);
        }
        if is_back {
            return if evidence.may_be_claimed(address) { Reason::Reclaimed } else { Reason::NotTaken(from) };
        }
    }

    // Next come the actions of an operator.
    if to.is_some() && manual_target == to {
        return Reason::Manual;
    }
    if since_reload.is_some_and(|elapsed| elapsed < RELOAD_WINDOW) {
        return Reason::Reloaded;
    }

    // Otherwise the leader has acted by itself.
    match (from, to) {
        (Some(_), Some(to)) if has_just_returned(since_eligible, evidence) => Reason::Failback(to),
        (Some(from), Some(to)) if evidence.prefers(address, to, from) => Reason::Preferred(to),
        (Some(_), Some(_)) => Reason::Rebalanced,
        (None, Some(to)) => Reason::First(to),
        (Some(from), None) => Reason::NotTaken(from),
        (None, None) => Reason::Unobserved,
    }
}

/// Whether a node has become eligible so recently that a move to it counts as a failback.
fn has_just_returned(since_eligible: Option<Duration>, evidence: &dyn Evidence) -> bool {
    let window = FAILBACK_WINDOW + evidence.failback_delay();
    since_eligible.is_some_and(|elapsed| elapsed < window)
}
