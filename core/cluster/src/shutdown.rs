//! Graceful shutdown: hand addresses over, release what is left, wait for the hooks and for the voters, resign, exit.

use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::machine::Effect;
use standin_base::time::{Duration, Instant};
use standin_leases::{Mode, Plant};

use crate::api::notice::Notice;
use crate::changes::Changed;
use crate::context::Context;
use crate::quorum::Quorum;
use crate::settings::Settings;
use crate::transport::Transport;
use crate::transport::peers::{Peer, Peers};

const HANDOVER_TIMEOUT: Duration = Duration::from_secs(10);
/// How long removing addresses and routes, and releasing claims, may take.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(3);
/// How long the whole shutdown may take, unless hooks make progress or have a long timeout.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(28);
/// How long the voters may take to answer the last heartbeat.
const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(1);
/// Datagrams are sent after an input's effects, so the exit needs an input of its own.
const LINGER: Duration = Duration::from_millis(1);

/// How far a shutdown has come.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) enum Shutdown {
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
    /// The heartbeat that omits the released addresses is being repeated. A voter that missed it would go on reserving them,
    /// and refuse them to the next holder. A death notice would also end that, but peers report it as a crash.
    Confirming {
        deadline: Instant,
        repeat_at: Instant,
    },
    Lingering {
        until: Instant,
    },
    Exited,
}

impl Shutdown {
    pub(crate) const fn has_begun(&self) -> bool {
        !matches!(self, Self::Running)
    }

    /// Whether this node is to hold no address any more.
    pub(crate) const fn is_releasing(&self) -> bool {
        !matches!(self, Self::Running | Self::HandingOver { .. })
    }

    pub(crate) const fn has_exited(&self) -> bool {
        matches!(self, Self::Exited)
    }

    pub(crate) const fn next_deadline(&self) -> Option<Instant> {
        match self {
            Self::HandingOver { deadline, .. }
            | Self::Releasing { deadline, .. }
            | Self::Lingering { until: deadline } => Some(*deadline),
            Self::Confirming { repeat_at, .. } => Some(*repeat_at),
            Self::Running | Self::Exited => None,
        }
    }

    pub(crate) fn begin_handover(&mut self, cx: &mut Context<'_>, quorum: &Quorum) -> Changed {
        let addresses: Vec<IpAddr> = quorum.leases().serving().collect();
        if !addresses.is_empty() {
            cx.notice(Notice::HandingOver { held: addresses.len() as u32 });
        }
        *self = Self::HandingOver { addresses, deadline: cx.now + HANDOVER_TIMEOUT };
        Changed::OFFERS
    }

    /// Whether the handover is complete, or has timed out.
    pub(crate) fn poll_handover(
        &mut self,
        cx: &mut Context<'_>,
        has_claim: impl Fn(IpAddr) -> bool,
        settings: &Settings,
        peers: &Peers,
        quorum: &Quorum,
    ) -> bool {
        let Self::HandingOver { addresses, deadline } = self else { return false };
        let has_lease = quorum.leases().lease_end().is_some();
        let is_served = |address: IpAddr| peers.iter().any(|(_, peer)| peer.serves(address));
        let waits = peers.awaits_offers(cx.now) || settings.plants.has(Plant::StopReleasesAtOnce);
        let is_left_here = |address| !peers.can_take(address) && !waits;
        while addresses.pop_if(|one| !has_lease || is_served(*one) || is_left_here(*one)).is_some() {}
        let is_done = addresses.is_empty();
        if !is_done && cx.now >= *deadline {
            // The next holder reports a claim that is slow or fails.
            let is_claimed = |address: &IpAddr| {
                has_claim(*address) && peers.iter().any(|(_, peer)| peer.lists.holds.contains(address))
            };
            let waiting = addresses.iter().filter(|one| !is_served(**one) && !is_claimed(one)).count();
            if waiting > 0 {
                cx.notice(Notice::HandoverTimedOut { held: waiting as u32 });
            }
        }
        is_done || cx.now >= *deadline
    }

    pub(crate) fn begin_release(&mut self, cx: &mut Context<'_>) -> Changed {
        cx.notice(Notice::RunState { to: "Shutdown" });
        let handover_ends = self.next_deadline().unwrap_or(cx.now);
        let limit = handover_ends + Duration(SHUTDOWN_TIMEOUT.0 - HANDOVER_TIMEOUT.0);
        *self = Self::Releasing { deadline: cx.now + RELEASE_TIMEOUT, limit };
        Changed::OFFERS
    }

    /// Whether the time for the release is over. Running hooks extend it, up to a limit.
    pub(crate) fn is_release_late(&mut self, now: Instant, hooks_run: bool) -> bool {
        let Self::Releasing { deadline, limit } = self else { return false };
        if hooks_run {
            *deadline = (now + RELEASE_TIMEOUT).min(*limit);
        }
        now >= *deadline
    }

    /// The removal of addresses has not begun, because their units are still stopping.
    pub(crate) fn extend_release(&mut self, now: Instant) {
        if let Self::Releasing { deadline, limit } = self {
            *deadline = now + RELEASE_TIMEOUT;
            *limit = (now + HANDOVER_TIMEOUT).max(*limit);
        }
    }

    /// Lets hooks extend the release until this time.
    pub(crate) fn extend_limit(&mut self, until: Option<Instant>) {
        if let (Self::Releasing { limit, .. }, Some(until)) = (self, until) {
            *limit = until.max(*limit);
        }
    }

    pub(crate) fn begin_confirming(&mut self, now: Instant, retry: Duration) {
        *self = Self::Confirming { deadline: now + CONFIRMATION_TIMEOUT, repeat_at: now + retry };
    }

    /// Repeats the last heartbeat if that is due. Returns whether all voters have answered it, or their time is over.
    pub(crate) fn poll_confirming(
        &mut self,
        now: Instant,
        retry: Duration,
        peers: &Peers,
        transport: &Transport,
        quorum: &mut Quorum,
    ) -> bool {
        let Self::Confirming { deadline, repeat_at } = self else { return false };
        let is_awaited = |(at, peer): (IpAddr, &Peer)| {
            let has_exited = peer.state.stopping && !transport.streams().is_ready(at);
            // A voter that has just started has reserved nothing, and does not answer. One without a lease is hardly reached.
            peer.up
                && !has_exited
                && quorum.leases().voters().contains(&peer.member)
                && quorum.membership().is_peer_active(now, at)
                && !quorum.leases().has_answered_lists(peer.member)
        };
        if quorum.mode() != Mode::Majority || now >= *deadline || !peers.iter().any(is_awaited) {
            return true;
        }
        if now >= *repeat_at {
            *repeat_at = (now + retry).min(*deadline);
            quorum.leases_mut().hasten_heartbeat(now);
        }
        false
    }

    pub(crate) fn linger(&mut self, last_heartbeat: Instant) {
        *self = Self::Lingering { until: last_heartbeat + LINGER };
    }

    pub(crate) fn poll_exit(&mut self, cx: &mut Context<'_>) {
        if matches!(self, Self::Lingering { until } if cx.now >= *until) {
            *self = Self::Exited;
            cx.out.push(Effect::Exit { status: 0 });
        }
    }
}

/// Warns if the nodes that go on running lose their majority with this one.
pub(crate) fn warn_if_quorum_ends(cx: &mut Context<'_>, settings: &Settings, peers: &Peers, quorum: &Quorum) {
    let (leases, voters) = (quorum.leases(), quorum.leases().voters());
    let staying = || peers.iter().map(|(_, peer)| peer).filter(|peer| peer.up && !peer.state.stopping);
    let left = staying().filter(|peer| voters.contains(&peer.member)).count();
    let is_needed =
        leases.lease_end().is_some() && voters.contains(&quorum.me()) && !quorum.mode().is_quorum_alone();
    if is_needed && left <= voters.len() / 2 && !settings.config.addresses.is_empty() {
        cx.notice(Notice::StopEndsQuorum { left: left as u32, voters: voters.len() as u32 });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::second;

    #[test]
    fn running_hooks_extend_the_release_up_to_its_limit() {
        for (now, hooks_run, is_late) in
            [(2, false, false), (3, false, true), (27, true, false), (28, true, true)]
        {
            let mut shutdown = Shutdown::Releasing { deadline: second(3), limit: second(28) };
            assert_eq!(shutdown.is_release_late(second(now), hooks_run), is_late, "at {now} s");
        }
    }
}
