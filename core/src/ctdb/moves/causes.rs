//! Why an address moved: by the state of the nodes, and what happened lately.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use core::net::IpAddr;

use super::super::machine::{Ctdb, Offer};
use super::super::notice::{By, FlagsCause, Notice};
use super::super::types::{NodeFlags, Pnn};
use super::{Move, Moving, Reason, Unfit};
use crate::time::{Duration, Instant};

/// So long after a node is well again addresses come to it for that reason.
const LATELY: Duration = Duration::from_secs(60);
/// Addresses move for so long after the list of them is another one.
const RELOADING: Duration = Duration::from_secs(5);

/// What has happened that may move addresses.
#[derive(Clone, Debug, Default)]
pub(super) struct Causes {
    /// Nodes that have become unhealthy: before it has heard of it, this node takes every other for that.
    unhealthy: BTreeSet<Pnn>,
    /// When each node became able to serve.
    ready: BTreeMap<Pnn, Instant>,
    /// When the operator's order for an address was given that was carried out last.
    carried_out: BTreeMap<IpAddr, Instant>,
    /// When the list of addresses was last another one.
    reloaded: Option<Instant>,
    /// Which health check of this node failed last, in words.
    pub(super) failed_check: Option<Box<str>>,
    /// The node at which this one was last drained.
    drained_by: Option<By>,
    /// This node has no majority, or was told to stop.
    majority_lost: bool,
    stopping: bool,
}

impl Causes {
    #[expect(clippy::wildcard_enum_match_arm, reason = "most notices move no address")]
    pub(super) fn noticed(&mut self, now: Instant, notice: &Notice) {
        match notice {
            Notice::FlagsChanged { pnn, to, cause, .. } => {
                if to.contains(NodeFlags::UNHEALTHY) {
                    self.unhealthy.insert(*pnn);
                } else {
                    self.unhealthy.remove(pnn);
                }
                if to.is_empty() {
                    self.ready.insert(*pnn, now);
                }
                if let FlagsCause::Told(by) = cause {
                    self.drained_by = Some(*by);
                }
            }
            Notice::NodeConnected { pnn } => drop(self.ready.insert(*pnn, now)),
            Notice::ScriptFailed { event: "monitor", script, .. }
            | Notice::ScriptHung { event: "monitor", script, .. } => {
                self.failed_check = Some(alloc::format!("check {script} failed").into());
            }
            Notice::AddressesReloaded { .. } => self.reloaded = Some(now),
            Notice::LeaseLost => self.majority_lost = true,
            Notice::LeaseTaken => self.majority_lost = false,
            Notice::Leaving { .. } | Notice::Stopping(_) => self.stopping = true,
            _ => {}
        }
    }

    /// The node that has an address, if an operator wanted it there and no earlier move was due to that order.
    pub(super) fn take_order(&mut self, machine: &Ctdb, address: IpAddr, holder: Option<Pnn>) -> Option<Pnn> {
        let (to, given) = machine.ordered_by_hand(address).filter(|(to, _)| Some(*to) == holder)?;
        (self.carried_out.insert(address, given) != Some(given)).then_some(to)
    }

    /// Whether this daemon was told to stop.
    pub(super) const fn is_stopping(&self) -> bool {
        self.stopping
    }

    /// A move that is over; none if the address is back where it was.
    pub(super) fn moved(
        &self,
        now: Instant,
        machine: &Ctdb,
        address: IpAddr,
        one: Moving,
        to: Option<Pnn>,
    ) -> Option<Move> {
        if one.from == to {
            return None;
        }
        let reason = if one.unseen { Reason::Unseen } else { self.reason(now, machine, address, &one, to) };
        let began = if let Reason::Unfit(_, Unfit::Lost { heard: Some(heard) }) = &reason {
            one.began.min(*heard)
        } else {
            one.began
        };
        let end = if to.is_some() { one.last } else { now };
        Some(Move { began, address, from: one.from, to, unserved: end.since(began), reason })
    }

    pub(super) fn reason(
        &self,
        now: Instant,
        machine: &Ctdb,
        address: IpAddr,
        one: &Moving,
        to: Option<Pnn>,
    ) -> Reason {
        // A node that gives its addresses away before it stops is lost a moment later.
        let state = || self.unfit(now, machine, one.from?, address);
        let left = match &one.left {
            // The node said why a moment later, or gave its addresses away and then ended.
            Some(Unfit::Unable) => Some(match state() {
                Some(Unfit::Lost { .. }) => Unfit::Stopping,
                later => later.unwrap_or(Unfit::Unable),
            }),
            Some(left) => Some(left.clone()),
            None => state(),
        };
        let waits = machine.config().cluster.as_ref().map_or(Duration::ZERO, |it| it.return_home_after);
        let is_new = |node: &Pnn| self.ready.get(node).is_some_and(|at| now.since(*at) < LATELY + waits);
        match (one.from, left, to) {
            (Some(from), Some(unfit), _) => Reason::Unfit(from, unfit),
            (_, _, Some(_)) if one.ordered_to == to => Reason::ByHand,
            _ if self.reloaded.is_some_and(|at| now.since(at) < RELOADING) => Reason::Reloaded,
            (Some(_), None, Some(to)) if is_new(&to) => Reason::Back(to),
            (Some(_), None, Some(_)) => Reason::Spread,
            (None, _, Some(to)) => Reason::First(to),
            (Some(from), None, None) => Reason::NotTaken(from),
            (None, _, None) => Reason::Unseen,
        }
    }

    /// What keeps a node from serving an address.
    pub(super) fn unfit(&self, now: Instant, machine: &Ctdb, node: Pnn, address: IpAddr) -> Option<Unfit> {
        let own = machine.pnn() == Some(node);
        if own && self.stopping {
            return Some(Unfit::Stopping);
        }
        if own && self.majority_lost {
            return Some(Unfit::NoMajority);
        }
        let Some(flags) = machine.flags(node) else { return Some(Unfit::Removed) };
        // By leases it counts as connected for half a minute yet.
        let silence = machine.silence(now, node).filter(|_| !own);
        let heard = silence.map(|silence| Instant(now.0.saturating_sub(silence.0)));
        let is_silent = machine
            .leases_in_force()
            .is_some_and(|timing| silence.is_some_and(|silence| silence >= timing.lease));
        let unhealthy = || own || self.unhealthy.contains(&node);
        Some(match flags {
            _ if flags.contains(NodeFlags::DELETED) => Unfit::Removed,
            _ if flags.contains(NodeFlags::DISCONNECTED) || is_silent => Unfit::Lost { heard },
            _ if flags.contains(NodeFlags::BANNED) => Unfit::Banned,
            _ if flags.contains(NodeFlags::STOPPED) => Unfit::Stopped,
            _ if flags.contains(NodeFlags::PERMANENTLY_DISABLED) => {
                Unfit::Drained { by: self.drained_by.filter(|_| own) }
            }
            _ if own && machine.has_no_link_for(address) => {
                let down = machine.links().filter(|(_, up)| !up);
                Unfit::NoLink { interfaces: down.map(|(name, _)| name.into()).collect() }
            }
            _ if flags.contains(NodeFlags::UNHEALTHY) && unhealthy() => {
                Unfit::Unhealthy { check: self.failed_check.clone().filter(|_| own) }
            }
            _ => match machine.offered_by(node, address)? {
                Offer::Yes => return None,
                Offer::No => Unfit::Unable,
                Offer::Refused => Unfit::Refused,
                Offer::Failed => Unfit::ScriptFailed,
            },
        })
    }
}
