//! Graceful shutdown: hand addresses over, release what is left, wait for the hooks, resign, exit.

use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::machine::Effect;
use standin_base::time::{Duration, Instant};
use standin_leases::Plant;

use super::Node;
use crate::context::Context;
use crate::notice::Notice;

const HANDOVER_TIMEOUT: Duration = Duration::from_secs(10);
/// How long removing addresses and routes, and releasing claims, may take.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(3);
/// How long the whole shutdown may take, with its hooks. The service manager kills the daemon after 30 s.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(28);
/// Datagrams are sent after an input's effects, so the exit needs an input of its own.
const LINGER: Duration = Duration::from_millis(1);

/// How far a shutdown has come.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) enum Shutdown {
    Running,
    /// Other nodes are taking these addresses over.
    HandingOver {
        addresses: Vec<IpAddr>,
        deadline: Instant,
    },
    /// The remaining addresses, their routes and the hooks are being wound up.
    Releasing {
        deadline: Instant,
        /// Until when hooks are waited for.
        limit: Instant,
    },
    Lingering {
        until: Instant,
    },
    Exited,
}

impl Shutdown {
    pub(super) const fn has_begun(&self) -> bool {
        !matches!(self, Self::Running)
    }

    /// Whether this node is to hold no address any more.
    pub(super) const fn is_releasing(&self) -> bool {
        !matches!(self, Self::Running | Self::HandingOver { .. })
    }

    pub(super) const fn has_exited(&self) -> bool {
        matches!(self, Self::Exited)
    }

    pub(super) const fn next_deadline(&self) -> Option<Instant> {
        match self {
            Self::HandingOver { deadline, .. }
            | Self::Releasing { deadline, .. }
            | Self::Lingering { until: deadline } => Some(*deadline),
            Self::Running | Self::Exited => None,
        }
    }
}

impl Node {
    /// Begins the shutdown. A second order ends the handover.
    pub(super) fn stop(&mut self, cx: &mut Context<'_>) {
        if self.shutdown.is_releasing() {
            return;
        }
        cx.notice(Notice::Stopping);
        if self.shutdown.has_begun() {
            return self.release_all(cx);
        }
        let addresses: Vec<IpAddr> = self.quorum.leases.serving().collect();
        if !addresses.is_empty() {
            cx.notice(Notice::HandingOver { held: addresses.len() as u32 });
        }
        self.shutdown = Shutdown::HandingOver { addresses, deadline: cx.now + HANDOVER_TIMEOUT };
        self.own.mark_offers();
    }

    /// Takes the next step of a shutdown, if what it waits for has happened.
    pub(super) fn poll_shutdown(&mut self, cx: &mut Context<'_>) {
        match &mut self.shutdown {
            Shutdown::Running | Shutdown::Exited => {}
            Shutdown::HandingOver { addresses, deadline } => {
                let has_lease = self.quorum.leases.lease_end().is_some();
                let is_served = |address: IpAddr| self.peers.iter().any(|(_, peer)| peer.serves(address));
                let is_left_here =
                    |address| !self.peers.can_take(address) && !self.plants.has(Plant::StopReleasesAtOnce);
                while addresses.pop_if(|one| !has_lease || is_served(*one) || is_left_here(*one)).is_some() {}
                let is_done = addresses.is_empty();
                if !is_done && cx.now >= *deadline {
                    // The next holder reports a claim that is slow or fails.
                    let is_claimed = |address: &IpAddr| {
                        self.claims.is_configured(*address)
                            && self.peers.iter().any(|(_, peer)| peer.lists.holds.contains(address))
                    };
                    let waiting =
                        addresses.iter().filter(|one| !is_served(**one) && !is_claimed(one)).count();
                    if waiting > 0 {
                        cx.notice(Notice::HandoverTimedOut { held: waiting as u32 });
                    }
                } else if !is_done {
                    return;
                }
                self.release_all(cx);
            }
            Shutdown::Releasing { deadline, limit } => {
                if !self.hooks.is_idle() {
                    *deadline = (cx.now + RELEASE_TIMEOUT).min(*limit);
                }
                let is_late = cx.now >= *deadline;
                self.routes.poll(cx, || self.serials.with_metrics(self.local.routes()));
                let is_idle = self.hooks.is_idle() && self.routes.is_idle() && self.claims.is_idle();
                if is_late || self.local.is_empty() && is_idle {
                    self.claims.abandon(cx);
                    self.hooks.abandon(cx);
                    self.record_moves(cx, true);
                    self.resign(cx);
                    let last_heartbeat = self.quorum.leases.spaced_heartbeat(cx.now).unwrap_or(cx.now);
                    self.shutdown = Shutdown::Lingering { until: last_heartbeat + LINGER };
                }
            }
            Shutdown::Lingering { until } => {
                if cx.now >= *until {
                    self.shutdown = Shutdown::Exited;
                    cx.out.push(Effect::Exit { status: 0 });
                }
            }
        }
    }

    fn release_all(&mut self, cx: &mut Context<'_>) {
        cx.notice(Notice::RunState { to: "Shutdown" });
        let handover_ends = self.shutdown.next_deadline().unwrap_or(cx.now);
        let limit = handover_ends + Duration(SHUTDOWN_TIMEOUT.0 - HANDOVER_TIMEOUT.0);
        self.shutdown = Shutdown::Releasing { deadline: cx.now + RELEASE_TIMEOUT, limit };
        self.checks.stop(cx);
        self.local.mark_all();
        self.own.mark_offers();
        self.resign(cx);
    }

    /// If this node leads, another is elected at once.
    fn resign(&mut self, cx: &mut Context<'_>) {
        self.quorum.leases.resign(&mut self.quorum.effects);
        self.apply_lease_effects(cx);
    }
}
