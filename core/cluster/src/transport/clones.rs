//! Two daemons with one node address, as when a copy of a running host boots.
//!
//! A clone looks like a restart, but its report says nothing about the addresses on the original. So a node keeps to the
//! daemon that it knows, until that has died, has announced its stop, or has been silent for its whole grant.
//!
//! These rules do not apply in a pair.
//!
//! 1. Incarnations that are 1,000 or more apart belong to different daemons. Each node keeps to the daemon that it
//!    knows, and ignores the heartbeats and votes of any other. This holds for followers too, so it survives an
//!    election.
//! 2. That ends with the known daemon's death notice, with its report that it is stopping, or when it is silent and its
//!    grant has expired. A restart without either message costs as much as a power loss.
//! 3. While heartbeats show that the other daemon receives this node's messages, grants and confirmations from that
//!    address do not count.
//!
//! So a clone gets no lease while the peers hear the original. If their packets go to the clone, the original loses its
//! lease, and its addresses fail over.
//!
//! A peer that restarts, stalls or stops hearing the original may accept the clone, and all do while the original shuts
//! down. The node then votes twice, and two majorities are possible. A copy that includes the daemon's memory has the
//! same incarnation and addresses, and is not detected.

use core::net::IpAddr;

use standin_base::time::{Duration, Instant};
use standin_leases::message::Message;
use standin_leases::{Leases, Member, Mode, Plant};

use super::heartbeat::Trailer;
use super::peers::{Peer, Peers};

/// How soon after its last heartbeat a daemon that skips incarnations sends the next.
const SKIP_WITHIN: Duration = Duration::from_millis(200);

/// The planted bugs that turn this rule off. It would hide the last two, which confuse a daemon with its predecessor.
pub(crate) const DISABLED_BY: [Plant; 3] =
    [Plant::CloneIsBelieved, Plant::PlacementOutlivesRestart, Plant::OutdatedReportIsAMove];

/// Whether two incarnations of a node are of one process: each starts at the time of day in microseconds, and counts up.
pub(crate) const fn is_same_daemon(one: u64, other: u64) -> bool {
    one.abs_diff(other) < 1_000
}

impl Peers {
    /// Whether to ignore a message, because it comes from another daemon while the known one may still be serving.
    pub(crate) fn is_from_clone(
        &mut self,
        now: Instant,
        from: IpAddr,
        said: (&Message, Option<Trailer>),
        me: Member,
        leases: &Leases,
    ) -> bool {
        // In a pair a daemon that is ignored would serve alone.
        leases.mode() == Mode::Majority
            && self.get_mut(from).is_some_and(|peer| peer.is_from_clone(now, said, me, leases))
    }
}

impl Peer {
    fn is_from_clone(
        &mut self,
        now: Instant,
        (message, trailer): (&Message, Option<Trailer>),
        me: Member,
        leases: &Leases,
    ) -> bool {
        let is_other = if let Message::Heartbeat { report, .. } | Message::Vote { report, .. } = message {
            let is_other =
                !self.is_same_process(report.incarnation) && !self.has_skipped_incarnations(now, trailer);
            if report.hears.contains(me) {
                self.clone_answers = is_other;
            }
            is_other
        } else {
            // These do not name their sender's incarnation.
            self.clone_answers
                && matches!(message, Message::Grant { .. } | Message::ExpiryConfirmation { .. })
        };
        if is_other && !self.may_still_serve(now, leases) {
            self.clone_answers = false;
            return false;
        }
        if is_other {
            self.clone_heard = Some(now);
        }
        is_other
    }

    /// Whether another daemon with this peer's address has been heard since the peer came up.
    pub(crate) fn has_clone(&self) -> bool {
        self.clone_heard.is_some_and(|heard| heard >= self.up_since)
    }

    /// A daemon whose time of day was set back skips ahead before it gets a lease. Its own clock runs on without a gap,
    /// whereas a successor's reaches the same value only later.
    fn has_skipped_incarnations(&self, now: Instant, trailer: Option<Trailer>) -> bool {
        let elapsed = trailer.and_then(|trailer| trailer.clock.checked_sub(self.sent));
        let is_prompt = self.heard.is_some_and(|heard| now.since(heard) <= SKIP_WITHIN);
        !self.leased && is_prompt && elapsed.is_some_and(|elapsed| elapsed <= SKIP_WITHIN.0)
    }

    fn may_still_serve(&self, now: Instant, leases: &Leases) -> bool {
        self.heard.is_some()
            && !self.state.stopping
            && !self.is_dead()
            && (self.up || leases.is_live(now, self.member))
    }
}
