//! Chooses this node's [`Timing`], which says how long leases and grants last, and reports whether that fits its stalls and
//! round trips.
//!
//! A *grant* is a voter's promise not to declare a lease expired for some time. A voter gives long grants only up to a
//! [limit](super::grant_limit) that it has stored, so that its silence after a restart outlasts them. Its heartbeats *offer*
//! that limit, and a node requests only what the voters offer. So a change of `timing` costs no lease, in whichever order the
//! nodes get it.
//!
//! Three types sound alike:
//!
//! - `TimingProfile` is the option `timing`: `normal`, `fast`, or a failover time.
//! - `Timing` has the durations that follow from a profile and a fence, and is what the leases use.
//! - `Pace` is the state here, which chooses the profile and keeps the `Timing` current. `fence.rs` adds methods to it.
//!
//! So do three terms of `grant_limit.rs`. The *limit* is a failover time, its *extension* is by how much its grants exceed
//! the usual longest one, and the *allowance* is what the kernel fence and many addresses add to that. `Peer::grant_limit` is
//! what a peer's heartbeats advertise: the limit that it has `offered`, and the one up to which it may have `granted`.
//!
//! A *stall* is a time for which this process was kept from running. `Changed::STATUS` has the caller refresh the status, and
//! `Changed::STATE` what the peers are sent.
//!
//! The callers are in `node/`: `settle.rs` polls, `inputs.rs` reports stalls and finished writes, and `inputs.rs`,
//! `receiving.rs` and `requests.rs` call `follow_timing` when something that it depends on may have changed.

use alloc::vec::Vec;

use standin_base::host::FileError;
use standin_base::time::{Duration, Instant};
use standin_leases::timing::{FAILOVER_WITHIN_LONGEST, Timing};
use standin_leases::{Leases, Mode, Plant};

use super::Quorum;
use super::grant_limit::{GrantLimit, StoredLimit, extension};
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
    /// The durations that follow from `active` and `fence`.
    timing: Timing,
    /// The longest failover time for which this node gives grants, and its storage.
    limit: GrantLimit,
    /// The configured timing, or the longest that the other voters allow so far.
    active: TimingProfile,
    stalls: Stalls,
    /// The last stall that has cost this node its lease.
    #[cfg_attr(feature = "serde", serde(default))]
    last_stall: Option<Stall>,
    /// Why the timing is too short for this host, as last reported. Only a `timing` that is a duration is judged.
    misfit: Option<Misfit>,
}

impl Pace {
    pub(crate) fn new(startup: &Startup, fence: Fence) -> Self {
        // With the planted bug, which the simulator must find, the start-up silence ignores what the last run has stored.
        let stored_limit = if startup.plants.has(Plant::LongGrantsAreForgotten) {
            StoredLimit::default()
        } else {
            StoredLimit { limit: startup.grant_limit, allowance: startup.grant_allowance }
        };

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
        // This comes first, because `allowed_profile` reads the limit that it configures.
        self.follow_limit(cx, settings.config.timing, peers, &mut quorum.leases);

        let active = self.allowed_profile(settings.config.timing, peers, &quorum.leases);
        let profile_changed = active != self.active;
        self.active = active;

        let own_address = settings.endpoint.ip();
        let timing = settings.config.lease_timing_of(active, own_address, self.fence);
        if timing != self.timing {
            self.timing = timing;
            quorum.leases.set_timing(cx.now, timing);
        }

        Changed::STATUS.when(profile_changed)
    }

    /// Moves the stored limit towards the configured one. Tells the leases which grants they may give, and must wait out.
    fn follow_limit(
        &mut self,
        cx: &mut Context<'_>,
        configured: TimingProfile,
        peers: &Peers,
        leases: &mut Leases,
    ) {
        let now = cx.now;
        self.limit.configure(configured, leases.grant_allowance());
        // A lower limit may be stored only if a restart with it would still wait out all running grants.
        self.limit.poll(cx, |lower_limit| leases.grants_end_within(now, extension(lower_limit)));

        // This node gives grants up to its own limit, but waits out the longest that any node may give.
        let own_limit = self.limit.advertised().granted;
        let longest_limit = peers
            .iter()
            .map(|(_, peer)| peer.grant_limit.granted)
            .fold(own_limit.max(self.limit.wanted()), Duration::max);

        let extension_to_give = extension(own_limit);
        let extension_to_wait_out = extension(longest_limit) + self.limit.former_allowance();
        leases.extend_grants(now, extension_to_give, extension_to_wait_out);
    }

    /// The configured timing, or the longest that the voters allow so far.
    fn allowed_profile(&self, configured: TimingProfile, peers: &Peers, leases: &Leases) -> TimingProfile {
        // Every voter gives grants for a timing that needs no limit.
        if !self.limit.wants_long_grants() {
            return configured;
        }

        let agreed = agreed_limit(self.limit.advertised().offered, peers, leases);
        // An offer of zero still allows every timing that needs no limit.
        TimingProfile::Failover(agreed.max(FAILOVER_WITHIN_LONGEST))
    }

    /// Handles the result of writing the limit, which may allow a longer timing.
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

    /// What this node's heartbeats report about its limit.
    pub(crate) fn advertised_limit(&self) -> Advertised {
        self.limit.advertised()
    }

    /// Follows the voters' offers if a long timing is involved, and checks whether the timing fits this host.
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

        changed.and(self.update_misfit(settings.config.timing, peers))
    }
}

// Whether the timing fits this host. Only reports depend on these.
impl Pace {
    /// Judges a `timing` that is a duration against the stalls and round trips.
    fn update_misfit(&mut self, configured: TimingProfile, peers: &Peers) -> Changed {
        let is_duration = matches!(configured, TimingProfile::Failover(_));
        let misfit = if is_duration { self.timing_status(peers).misfit() } else { None };
        let misfit_changed = misfit != self.misfit;
        self.misfit = misfit;

        Changed::STATE.when(misfit_changed)
    }

    /// The timing in use, with the longest recent stall and the longest round trip to a peer that is up.
    pub(crate) fn timing_status(&self, peers: &Peers) -> TimingStatus {
        let round_trip = peers.iter().filter(|(_, peer)| peer.up).map(|(_, peer)| peer.round_trip.time).max();
        TimingStatus::new(&self.timing, self.fence, self.stalls.longest(), round_trip.unwrap_or_default())
    }

    /// A warning while the other voters do not allow the configured timing yet.
    pub(crate) fn pending_warning(&self, quorum: &Quorum) -> Option<Warning> {
        let TimingProfile::Failover(active) = self.active else { return None };
        let wanted = self.limit.wanted();
        if active >= wanted || quorum.leases.lease_end().is_none() {
            return None;
        }
        Some(Warning::TimingPending { configured_ms: millis(wanted), active_ms: millis(active) })
    }

    /// Reports a stall if one explains why the lease has ended. `late` is how long the current input was overdue.
    #[inline(never)]
    pub(crate) fn lease_lapsed(&mut self, cx: &mut Context<'_>, late: Duration) -> Changed {
        let tolerated = self.fence.tolerated_stall(&self.timing);
        if late <= tolerated {
            return Changed::NOTHING;
        }

        // `Stall` is what the peers are sent, in microseconds.
        self.last_stall =
            Some(Stall { ended: cx.now.0, length: late.as_micros(), tolerated: tolerated.as_micros() });
        cx.notice(Notice::Stalled { length: late, tolerated });
        Changed::STATE
    }

    #[inline]
    pub(crate) const fn misfit(&self) -> Option<Misfit> {
        self.misfit
    }

    pub(crate) const fn last_stall(&self) -> Option<Stall> {
        self.last_stall
    }

    /// Records that an input was handled `late` after a heartbeat was due.
    #[inline]
    pub(crate) fn record_stall(&mut self, now: Instant, late: Duration) {
        self.stalls.record(now, late);
    }
}

// The timing and the fence in use.
impl Pace {
    /// Whether this node is in a pair, and has not heard its partner for a lease. Both may be serving then.
    ///
    /// A *pair* is two voters of which either is a quorum.
    pub(crate) fn is_apart(&self, cx: &Context<'_>, quorum: &Quorum) -> bool {
        if quorum.mode() != Mode::Pair {
            return false;
        }

        let leases = &quorum.leases;
        leases.others().any(|partner| {
            leases.time_since_contact(cx.now, partner).is_none_or(|silence| silence >= self.timing.lease)
        })
    }

    #[inline]
    pub(crate) const fn timing(&self) -> &Timing {
        &self.timing
    }

    #[inline]
    pub(crate) const fn fence(&self) -> Fence {
        self.fence
    }
}

/// The longest failover time that this node, a majority, and every voter that is up offer.
fn agreed_limit(own_offer: Duration, peers: &Peers, leases: &Leases) -> Duration {
    let mut offers = Vec::new();
    let mut lowest_of_those_up = own_offer;
    for (_, peer) in peers.iter() {
        if !leases.voters().contains(&peer.member) {
            continue;
        }

        // A voter that is down counts with its last offer, since a long timing is meant to outlast its silence.
        let offer = peer.grant_limit.offered;
        offers.push(offer);
        if peer.up {
            lowest_of_those_up = lowest_of_those_up.min(offer);
        }
    }
    offers.push(own_offer);

    // A majority offers the lowest among the highest offers that make a quorum.
    let votes_needed = leases.quorum();
    offers.sort_unstable();
    let offered_by_majority = offers.into_iter().nth_back(votes_needed - 1).unwrap_or_default();

    lowest_of_those_up.min(offered_by_majority)
}
