//! What a CTDB node knows of why a node cannot serve an address.

use alloc::collections::BTreeSet;
use alloc::string::ToString as _;
use core::net::IpAddr;

use standin_base::time::{Duration, Instant};
use standin_leases::Member;
use standin_leases::addresses::history::Evidence;
use standin_leases::addresses::reason::{self as shared, Obstacle};
use standin_leases::addresses::service_fault::ServiceFault;

use super::super::machine::{Ctdb, Offer};
use super::super::notice::{By, FlagsCause, Notice};
use super::super::types::{NodeFlags, Pnn};
use super::Reason;

/// What only the machine's notices tell.
#[derive(Clone, Debug, Default)]
pub(super) struct Causes {
    /// Nodes that were seen to become unhealthy. Every other node has that flag too until it has been heard from.
    unhealthy: BTreeSet<Pnn>,
    /// The health check of this node that failed last.
    failed_check: Option<ServiceFault>,
    /// Who last drained this node.
    drained_by: Option<By>,
    majority_lost: bool,
    /// Whether this daemon was told to stop.
    pub(super) stopping: bool,
    /// Whether its last handover as the leader was for a ban, not a stop.
    to_be_banned: bool,
}

/// The machine and its [`Causes`] at one moment.
pub(super) struct View<'a> {
    pub(super) now: Instant,
    pub(super) machine: &'a Ctdb,
    pub(super) causes: &'a Causes,
}

impl Causes {
    #[expect(clippy::wildcard_enum_match_arm, reason = "most notices move no address")]
    pub(super) fn noticed(&mut self, notice: &Notice) {
        match notice {
            Notice::FlagsChanged { pnn, to, cause, .. } => {
                if to.contains(NodeFlags::UNHEALTHY) {
                    self.unhealthy.insert(*pnn);
                } else {
                    self.unhealthy.remove(pnn);
                }
                if let FlagsCause::Told(by) = cause {
                    self.drained_by = Some(*by);
                }
            }
            Notice::ScriptFailed { event: "monitor", script, .. }
            | Notice::ScriptHung { event: "monitor", script, .. } => {
                self.failed_check = Some(ServiceFault::ScriptFailed { script: script.to_string() });
            }
            Notice::LeaseLost => self.majority_lost = true,
            Notice::LeaseTaken => self.majority_lost = false,
            Notice::Leaving { .. } | Notice::Stopping(_) => self.stopping = true,
            Notice::HandingOver { ban, .. } => self.to_be_banned = *ban,
            _ => {}
        }
    }
}

impl View<'_> {
    /// A reason in CTDB's terms.
    pub(super) fn translate(&self, reason: shared::Reason) -> Reason {
        Reason::from_shared(reason, |node| {
            self.causes.drained_by.filter(|_| self.machine.pnn() == Some(node))
        })
    }
}

impl Evidence for View<'_> {
    fn obstacle(&self, node: Member, address: IpAddr) -> Option<Obstacle> {
        let (&Self { now, machine, causes }, node) = (self, Pnn(node.0));
        let own = machine.pnn() == Some(node);
        if own && causes.stopping {
            return Some(Obstacle::ShuttingDown);
        }
        if own && machine.gives_away() {
            return Some(if causes.to_be_banned { Obstacle::Banned } else { Obstacle::Stopped });
        }
        if own && causes.majority_lost {
            return Some(Obstacle::NoQuorum);
        }
        let Some(flags) = machine.flags(node) else { return Some(Obstacle::Removed) };
        // A node whose lease has ended still counts as connected for half a minute.
        let silence = machine.silence(now, node).filter(|_| !own);
        let heard = silence.map(|silence| Instant(now.0.saturating_sub(silence.0)));
        let is_silent = machine
            .leases_in_force()
            .is_some_and(|timing| silence.is_some_and(|silence| silence >= timing.lease));
        Some(match flags {
            _ if flags.contains(NodeFlags::DELETED) => Obstacle::Removed,
            _ if flags.contains(NodeFlags::DISCONNECTED) || is_silent => Obstacle::Lost { heard },
            _ if flags.contains(NodeFlags::BANNED) => Obstacle::Banned,
            _ if flags.contains(NodeFlags::STOPPED) => Obstacle::Stopped,
            _ if flags.contains(NodeFlags::PERMANENTLY_DISABLED) => match causes.drained_by {
                Some(By::Node(Pnn(from))) if own => Obstacle::Drained { from: Some(Member(from)) },
                _ => Obstacle::Drained { from: None },
            },
            _ if own && machine.has_no_link_for(address) => {
                let down = machine.links().filter(|(_, up)| !up);
                Obstacle::NoLink { interfaces: down.map(|(name, _)| name.into()).collect() }
            }
            _ if flags.contains(NodeFlags::UNHEALTHY) && (own || causes.unhealthy.contains(&node)) => {
                Obstacle::Unhealthy { check: causes.failed_check.clone().filter(|_| own) }
            }
            _ => match machine.offered_by(node, address)? {
                Offer::Yes => return None,
                Offer::No => Obstacle::Unknown,
                Offer::Refused => Obstacle::KernelRefused,
                Offer::Failed => Obstacle::ScriptFailed,
            },
        })
    }

    fn manual_move(&self, address: IpAddr) -> Option<(Member, Instant)> {
        self.machine.ordered_by_hand(address).map(|(Pnn(to), at)| (Member(to), at))
    }

    fn failback_delay(&self) -> Duration {
        Duration::ZERO
    }
}
