//! Which timing this node uses, and whether that fits its stalls and round trips.
//!
//! A node requests long grants only from voters that give them: those with as long a timing, which they have stored. So a
//! change of `timing` costs no lease, in whichever order the nodes get it.

use alloc::vec::Vec;

use standin_base::host::FileError;
use standin_base::time::{Duration, Instant};
use standin_leases::timing::{FAILOVER_WITHIN_LONGEST, Timing};
use standin_leases::{Mode, Plant};

use super::Quorum;
use super::grant_limit::{GrantLimit, extension};
use super::stalls::Stalls;
use crate::api::config::{Fence, TimingProfile};
use crate::api::notice::Notice;
use crate::api::startup::Startup;
use crate::api::status::Warning;
use crate::api::timing_status::{Misfit, TimingStatus, millis};
use crate::changes::Changed;
use crate::context::Context;
use crate::settings::Settings;
use crate::transport::heartbeat::Advertised;
use crate::transport::peers::Peers;
use crate::transport::wire::Stall;

/// The state behind a node's timing.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Pace {
    /// The fence in use.
    pub(super) fence: Fence,
    timing: Timing,
    limit: GrantLimit,
    /// The configured timing, or the longest that the other voters allow so far.
    active: TimingProfile,
    stalls: Stalls,
    #[cfg_attr(feature = "serde", serde(default))]
    last_stall: Option<Stall>,
    /// What this node reports. Only a duration as timing can cause one.
    misfit: Option<Misfit>,
}

impl Pace {
    pub(crate) fn new(startup: &Startup, fence: Fence) -> Self {
        let forgets = startup.plants.has(Plant::LongGrantsAreForgotten);
        let stored_limit =
            if forgets { Default::default() } else { (startup.grant_limit, startup.grant_allowance) };
        Self {
            limit: GrantLimit::new(stored_limit),
            fence,
            timing: startup.config.lease_timing(startup.address, fence),
            active: startup.config.timing,
            stalls: Stalls::default(),
            last_stall: None,
            misfit: None,
        }
    }

    /// Gives and requests the grants that the configuration, the fence and the other voters call for.
    pub(crate) fn follow_timing(
        &mut self,
        cx: &mut Context<'_>,
        settings: &Settings,
        peers: &Peers,
        quorum: &mut Quorum,
    ) -> Changed {
        let (limit, leases) = (&mut self.limit, &mut quorum.leases);
        limit.configure(settings.config.timing, leases.grant_allowance());
        let now = cx.now;
        limit.poll(cx, |lower| leases.grants_end_within(now, extension(lower)));
        let (wanted, own) = (limit.wanted(), limit.advertised());
        let any = peers.iter().map(|(_, peer)| peer.grant_limit.granted).fold(wanted, Duration::max);
        leases.extend_grants(
            cx.now,
            extension(own.granted),
            extension(any.max(own.granted)) + limit.former_allowance(),
        );
        let active = match wanted {
            Duration::ZERO => settings.config.timing,
            _ => {
                TimingProfile::Failover(quorum.agreed_limit(own.offered, peers).max(FAILOVER_WITHIN_LONGEST))
            }
        };
        let changed = Changed::STATUS.when(core::mem::replace(&mut self.active, active) != active);
        let timing = settings.config.lease_timing_of(active, settings.endpoint.ip(), self.fence);
        if core::mem::replace(&mut self.timing, timing) != timing {
            quorum.leases.set_timing(cx.now, timing);
        }
        changed
    }

    pub(crate) fn limit_stored(
        &mut self,
        cx: &mut Context<'_>,
        result: Result<(), FileError>,
        settings: &Settings,
        peers: &Peers,
        quorum: &mut Quorum,
    ) -> Changed {
        self.limit.written(cx, result);
        self.follow_timing(cx, settings, peers, quorum)
    }

    pub(crate) fn advertised_limit(&self) -> Advertised {
        self.limit.advertised()
    }

    pub(crate) fn poll_timing(
        &mut self,
        cx: &mut Context<'_>,
        settings: &Settings,
        peers: &Peers,
        quorum: &mut Quorum,
    ) -> Changed {
        let mut changed = Changed::NOTHING;
        if !self.limit.is_idle(quorum.leases.grant_allowance()) {
            changed = self.follow_timing(cx, settings, peers, quorum);
        }
        let is_duration = matches!(settings.config.timing, TimingProfile::Failover(_));
        let misfit = is_duration.then(|| self.timing_status(peers).misfit()).flatten();
        changed.and(Changed::STATE.when(core::mem::replace(&mut self.misfit, misfit) != misfit))
    }

    pub(crate) fn timing_status(&self, peers: &Peers) -> TimingStatus {
        let round_trip = peers.iter().filter(|(_, peer)| peer.up).map(|(_, peer)| peer.round_trip.time).max();
        TimingStatus::new(&self.timing, self.fence, self.stalls.longest(), round_trip.unwrap_or_default())
    }

    /// A warning while the other voters do not allow the configured timing yet.
    pub(crate) fn pending_warning(&self, quorum: &Quorum) -> Option<Warning> {
        let TimingProfile::Failover(active) = self.active else { return None };
        let wanted = self.limit.wanted();
        (active < wanted && quorum.leases.lease_end().is_some())
            .then(|| Warning::TimingPending { configured_ms: millis(wanted), active_ms: millis(active) })
    }

    /// Whether this node may be serving beside a partner that it does not hear.
    pub(crate) fn is_apart(&self, cx: &Context<'_>, quorum: &Quorum) -> bool {
        let leases = &quorum.leases;
        let is_silent =
            |other| leases.silence(cx.now, other).is_none_or(|silence| silence >= self.timing.lease);
        quorum.mode() == Mode::Pair && leases.others().any(is_silent)
    }

    /// The lease has ended before an input that was so `late`. Reports a stall if that explains it.
    #[inline(never)]
    pub(crate) fn lease_lapsed(&mut self, cx: &mut Context<'_>, late: Duration) -> Changed {
        let tolerated = self.fence.tolerated_stall(&self.timing);
        if late <= tolerated {
            return Changed::NOTHING;
        }
        self.last_stall = Some(Stall { ended: cx.now.0, length: late.0, tolerated: tolerated.0 });
        cx.notice(Notice::Stalled { length: late, tolerated });
        Changed::STATE
    }

    pub(crate) const fn last_stall(&self) -> Option<Stall> {
        self.last_stall
    }

    /// An input was handled so much later than a heartbeat was due.
    #[inline]
    pub(crate) fn record_stall(&mut self, now: Instant, late: Duration) {
        self.stalls.record(now, late);
    }

    #[inline]
    pub(crate) const fn timing(&self) -> &Timing {
        &self.timing
    }

    #[inline]
    pub(crate) const fn fence(&self) -> Fence {
        self.fence
    }

    #[inline]
    pub(crate) const fn misfit(&self) -> Option<Misfit> {
        self.misfit
    }
}

impl Quorum {
    /// The longest timing that this node, a majority and every voter that is up offer. A voter that is down counts with its
    /// last offer, since a long timing is meant to outlast its silence.
    fn agreed_limit(&self, own: Duration, peers: &Peers) -> Duration {
        let leases = &self.leases;
        let voters =
            || peers.iter().map(|(_, peer)| peer).filter(|peer| leases.voters().contains(&peer.member));
        let mut offers: Vec<Duration> = voters().map(|peer| peer.grant_limit.offered).chain([own]).collect();
        offers.sort_unstable();
        let majority = offers.iter().rev().nth(leases.quorum() - 1).copied().unwrap_or_default();
        voters()
            .filter(|peer| peer.up)
            .map(|peer| peer.grant_limit.offered)
            .fold(own.min(majority), Duration::min)
    }
}
