//! The calls by which the rest of the node uses the [pair rule](super::pair_rule).
//!
//! A *pair* is a cluster of two voters, and the *partner* is its other node. Either may lead itself, so an assignment alone
//! gives a node no address: [`Beacons::poll_pair`] admits it once the partner cannot hold it. Without a partner, these calls
//! restrict nothing.
//!
//! Each call forwards to the `Partner` (`partner.rs`), which owns the rule, or to the `TrackRecord` (`track_record.rs`),
//! which knows where beacons have never passed. The callers are in `node/`: `settle.rs` polls, `receiving.rs` and
//! `sending.rs` ask about messages, `reconciling.rs` about releases, and `inputs.rs` reports the flush.
//!
//! The *guard* is the process that outlives a daemon, and its *death notice* tells the peers that the daemon has died. A
//! `Plant` is a bug that a test switches on; in production `plants.has(..)` is false.

use core::net::IpAddr;

use standin_base::time::Instant;
use standin_leases::message::Message;
use standin_leases::{Leases, Plant};

use super::lost_heartbeats::Handling;
use super::pair_rule::Steps;
use super::{Beacons, Parts};
use crate::changes::Changed;
use crate::context::Context;
use crate::quorum::Quorum;

impl Beacons {
    /// The leases have accepted the death notice of a voter.
    pub(crate) fn peer_died(&mut self, incarnation: u64) {
        if let Some(partner) = &mut self.partner {
            partner.record_death(incarnation);
        }
    }

    /// Whether beacons keep a pair's other node from taking an address, or would if there were any. Without beacons a
    /// partner that runs takes it in any case, and an early release would only break the stop order if the partner is down.
    pub(crate) fn defends(&self, now: Instant, address: IpAddr) -> bool {
        self.partner.as_ref().is_some_and(|partner| partner.rule.defends(now, address))
    }

    /// Whether to ignore a message, because it is from a partner whose [heartbeats are lost](super::lost_heartbeats).
    ///
    /// This also records the message, so it has to see the partner's heartbeats too.
    pub(crate) fn ignores(&mut self, now: Instant, from: IpAddr, message: &Message, leases: &Leases) -> bool {
        let Some(partner) = self.partner.as_mut().filter(|partner| partner.address == from) else {
            return false;
        };

        let longest_heartbeat_gap = leases.peer_timeout();
        let handling = partner.short_messages.record(now, message, longest_heartbeat_gap);
        handling == Handling::Ignore && !leases.plants().has(Plant::GrantsReplaceHeartbeats)
    }

    /// Whether lease messages must go to a peer by TCP too, because it is a partner that misses this node's heartbeats.
    pub(crate) fn needs_stream(&self, now: Instant, to: IpAddr) -> bool {
        self.partner
            .as_ref()
            .is_some_and(|partner| partner.address == to && partner.repeated_echo.needs_stream(now))
    }

    /// The host has delivered all beacons that had arrived when the pair rule asked for them.
    pub(crate) fn flushed(&mut self) {
        if let Some(partner) = &mut self.partner {
            partner.rule.flushed();
        }
    }

    /// In a pair, acquires and releases addresses as the rule allows. The caller carries out the other steps, such as
    /// announcements. Returns `None` outside a pair.
    pub(crate) fn poll_pair(
        &mut self,
        cx: &mut Context<'_>,
        parts: &Parts<'_>,
        quorum: &mut Quorum,
    ) -> Option<Steps> {
        let times = self.times(parts);
        let partner = self.partner.as_mut()?;

        // The rule's poll needs both inputs: the pause, and the addresses that it may acquire only with consent.
        partner.rule.follow_pause(parts.is_paused);
        self.track_record.withhold_unprotected(cx, &mut partner.rule, &times, parts, quorum.leases());

        let steps = partner.poll(cx, times, quorum);
        // The beacons are packed again if the rule has changed what they say.
        self.frames_outdated |= steps.changed;
        Some(steps)
    }

    /// Whether the guard must not report this daemon's death, so that the next one can serve the same addresses.
    pub(crate) fn withholds_death_notice(&self) -> bool {
        self.track_record.withholds_death_notice()
    }

    /// Decides on which interfaces the partner's beacons have never passed.
    pub(crate) fn poll_track_record(&mut self, cx: &mut Context<'_>, parts: &Parts<'_>) -> Changed {
        let interfaces_with_carrier = &self.followed.working;
        self.track_record.poll(cx, parts, |name| interfaces_with_carrier.contains_key(name))
    }
}
