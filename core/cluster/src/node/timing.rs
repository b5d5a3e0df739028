//! Which timing this node uses, and whether that fits its stalls and round trips.
//!
//! A node requests long grants only from voters that give them: those with as long a timing, which they have stored. So a
//! change of `timing` costs no lease, in whichever order the nodes get it.

use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::{Duration, Instant};
use standin_leases::timing::FAILOVER_WITHIN_LONGEST;

use super::Node;
use super::view::View;
use crate::config::TimingProfile;
use crate::context::Context;
use crate::delays::{Misfit, Stalls, TimingStatus, millis};
use crate::grant_limit::{Advertised, GrantLimit, extension};
use crate::status::Warning;

/// The state behind a node's timing.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Pace {
    pub(super) limit: GrantLimit,
    /// The configured timing, or the longest that the other voters allow so far.
    active: TimingProfile,
    pub(super) stalls: Stalls,
    /// What this node reports. Only a duration as timing can cause one.
    pub(super) misfit: Option<Misfit>,
}

impl Pace {
    pub(super) fn new(stored_limit: Duration, configured: TimingProfile) -> Self {
        Self {
            limit: GrantLimit::new(stored_limit),
            active: configured,
            stalls: Stalls::default(),
            misfit: None,
        }
    }
}

impl Node {
    /// Gives and requests the grants that the configuration, the fence and the other voters call for.
    pub(super) fn follow_timing(&mut self, cx: &mut Context<'_>) {
        let (limit, leases) = (&mut self.pace.limit, &mut self.quorum.leases);
        limit.configure(self.config.timing);
        let now = cx.now;
        limit.poll(cx, |lower| leases.grants_end_within(now, extension(lower)));
        let (wanted, own) = (limit.wanted(), limit.advertised());
        let any = self.peers.iter().map(|(_, peer)| peer.grant_limit.granted).fold(wanted, Duration::max);
        leases.extend_grants(cx.now, extension(own.granted), extension(any));

        let active = match wanted {
            Duration::ZERO => self.config.timing,
            _ => TimingProfile::Failover(self.agreed_limit(own.offered).max(FAILOVER_WITHIN_LONGEST)),
        };
        self.revision += u64::from(core::mem::replace(&mut self.pace.active, active) != active);
        let timing = self.config.lease_timing_of(active, self.endpoint.ip(), self.fence.0);
        if core::mem::replace(&mut self.timing, timing) != timing {
            self.quorum.leases.set_timing(cx.now, timing);
        }
    }

    /// The longest timing that this node, a majority and every voter that is up offer. A voter that is down counts with its
    /// last offer, since a long timing is meant to outlast its silence.
    fn agreed_limit(&self, own: Duration) -> Duration {
        let leases = &self.quorum.leases;
        let voters =
            || self.peers.iter().map(|(_, peer)| peer).filter(|peer| leases.voters().contains(&peer.member));
        let mut offers: Vec<Duration> = voters().map(|peer| peer.grant_limit.offered).chain([own]).collect();
        offers.sort_unstable();
        let majority = offers.iter().rev().nth(leases.quorum() - 1).copied().unwrap_or_default();
        voters()
            .filter(|peer| peer.up)
            .map(|peer| peer.grant_limit.offered)
            .fold(own.min(majority), Duration::min)
    }

    /// Takes in the grant length and the tagged fields of a peer's newest heartbeat.
    pub(super) fn timing_heard(
        &mut self,
        cx: &mut Context<'_>,
        from: IpAddr,
        requested: Duration,
        fields: &[u8],
    ) {
        let (Some(peer), advertised) = (self.peers.get_mut(from), Advertised::of(fields)) else { return };
        peer.requested = requested;
        if core::mem::replace(&mut peer.grant_limit, advertised) != advertised {
            self.follow_timing(cx);
        }
    }

    /// A peer has granted the heartbeat with this number.
    pub(super) fn measure_round_trip(&mut self, now: Instant, from: IpAddr, number: u64) {
        if let Some((peer, sent)) = self.peers.get_mut(from).zip(self.quorum.leases.heartbeat_sent_at(number))
        {
            peer.round_trip.record(now.since(sent));
        }
    }

    pub(super) fn poll_timing(&mut self, cx: &mut Context<'_>) {
        if self.pace.limit.wanted().max(self.pace.limit.advertised().granted) > Duration::ZERO {
            self.follow_timing(cx);
        }
        let is_duration = matches!(self.config.timing, TimingProfile::Failover(_));
        let misfit = is_duration.then(|| self.timing_status().misfit()).flatten();
        if core::mem::replace(&mut self.pace.misfit, misfit) != misfit {
            self.own.mark();
        }
    }

    pub(super) fn timing_status(&self) -> TimingStatus {
        let round_trip =
            self.peers.iter().filter(|(_, peer)| peer.up).map(|(_, peer)| peer.round_trip.time).max();
        TimingStatus::new(
            &self.timing,
            self.fence.0,
            self.pace.stalls.longest(),
            round_trip.unwrap_or_default(),
        )
    }

    pub(super) fn timing_warnings(&self, views: &[View<'_>]) -> Vec<Warning> {
        let too_short = |view: &View<'_>| {
            let Misfit { stall, measured_ms, tolerated_ms } = view.details()?.timing_misfit?;
            Some(Warning::TimingTooShort { node: view.name, stall, measured_ms, tolerated_ms })
        };
        let mut warnings: Vec<Warning> = views.iter().filter_map(too_short).collect();
        let wanted = self.pace.limit.wanted();
        if let TimingProfile::Failover(active) = self.pace.active
            && active < wanted
            && self.quorum.leases.lease_end().is_some()
        {
            warnings
                .push(Warning::TimingPending { configured_ms: millis(wanted), active_ms: millis(active) });
        }
        warnings
    }
}
