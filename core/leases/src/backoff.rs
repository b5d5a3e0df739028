//! Decides when a node repeats a heartbeat that no majority has granted, and when it repeats a campaign for leadership.
//!
//! Quick retries make up for lost datagrams, but they multiply the work of all nodes, so they would sustain an overload.
//! These rules affect only availability: a heartbeat that comes too late costs a node its lease, and never extends one. No
//! rule delays a heartbeat beyond the regular interval.
//!
//! 1. **Without a lease**, a node doubles the retry interval after a quarter of a lease. After half a lease it uses the
//!    regular interval, unless it still keeps addresses behind its fence. A new incarnation and the end of its start-up
//!    silence begin that again. It also retries when a peer returns, gets a lease or campaigns.
//! 2. **Slow grants.** Grants for an earlier heartbeat end the retries too. If they took longer than the tolerated round
//!    trip, the node is *congested*. It then does not retry until a majority has granted in time, except for three *final
//!    retries* in all, just before the lease would end: the delay may have been a single stall.
//! 3. **Many nodes.** Loss rarely hits a majority of many peers. So the interval is multiplied by *s*² / *n*, where *s* of
//!    *n* live peers are not needed for the quorum: by 2 with 9 nodes, and by 6 with 25. A heartbeat that reports a change
//!    then waits for the majority's grants or for that retry. The last three retries of a lease are quick, so stalls are
//!    tolerated as in a small cluster.
//! 4. **Campaigns** back off too, if the node is congested, or if such a large cluster has had no leader for a second. The
//!    first live voter retries as usual, and each further one waits two validities of a vote longer. A congested node also
//!    waits four times as long for its votes.
//!
//! The *regular* interval is `timing.heartbeat`, the *quick* one `timing.retry`. They are normally 100 and 15 ms, and a lease
//! lasts 380 ms. A *holder* is a node with a lease, and a peer is *live* while it has an unexpired grant from this node. In its
//! *start-up silence* a node does not grant, because it has forgotten its earlier grants.
//!
//! This file owns [`Backoff`], and otherwise only moves the time of the next heartbeat (`heartbeats.send_at`). `heartbeat.rs`
//! calls `schedule_retry` for each heartbeat that it sends, and cancels the retry once a quorum has granted that one.
//! `dispatch/replies.rs` calls `on_majority_grant`, and `election.rs` applies rule 4.

use standin_base::time::{Duration, Instant};

use super::relative::Shift;
use super::{Leases, Plant};

/// How many final retries one period of congestion allows.
const FINAL_RETRIES: u8 = 3;

/// For how many validities of a vote the campaign of a congested node stays open. One is normally 100 ms.
const CONGESTED_CAMPAIGN_LENGTH: u64 = 4;

/// For how many validities of a vote a node waits for each earlier voter: one for its pre-vote, and one for its vote.
const VALIDITIES_PER_EARLIER_VOTER: u64 = 2;

/// What a node remembers in order to slow its retries down.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Backoff {
    /// Whether the last renewal of the lease took longer than the tolerated round trip.
    is_congested: bool,
    /// How many heartbeats have been sent just before the end of a lease since the congestion began.
    #[cfg_attr(feature = "serde", serde(default))]
    final_retries: u8,
    /// No heartbeat leaves before this time, unless a majority grants the last one.
    ///
    /// `schedule_retry` sets it, `cancel_retry` in `heartbeat.rs` clears it, and `heartbeat_due` there applies it.
    /// `Instant::START` means that there is no such limit.
    pub(super) not_before: Instant,
}

impl Backoff {
    fn count_final_retry(&mut self) {
        self.final_retries = FINAL_RETRIES.min(self.final_retries + 1);
    }

    const fn has_final_retries_left(&self) -> bool {
        self.final_retries < FINAL_RETRIES
    }

    /// Shifts the times for the model checker: see [`relative`](super::relative). Deadlines that have passed become
    /// equal.
    pub(super) fn shift(&mut self, shift: &Shift) {
        shift.deadline(&mut self.not_before);
    }
}

impl Leases {
    /// The longest round trip that this node's timing tolerates.
    pub fn tolerated_round_trip(&self) -> Duration {
        self.timing.tolerated_round_trip()
    }

    /// Schedules the repetition of the last heartbeat, in case no majority grants it.
    ///
    /// It also counts the heartbeat if that is a final retry, and sets `not_before`.
    pub(super) fn schedule_retry(&mut self, now: Instant) {
        let sent_at = self.heartbeats.sent_at();
        let interval = self.retry_interval(now);
        let quick = sent_at + self.timing.retry;
        let scaled = sent_at + interval;
        let regular = sent_at + self.timing.heartbeat;

        let due = match self.final_retries_begin() {
            // A congested holder leaves out all retries but the final ones (rule 2).
            Some(final_from) if self.backoff.is_congested => {
                // `on_majority_grant` also calls this function, without having sent a heartbeat.
                let has_sent_final_retry = sent_at == now && now >= final_from;
                if has_sent_final_retry {
                    self.backoff.count_final_retry();
                }

                if self.backoff.has_final_retries_left() {
                    final_from.max(quick).min(regular)
                } else {
                    regular
                }
            }
            // Any other holder uses the interval for its cluster's size, and the quick one at the end of its lease (rule 3).
            Some(final_from) => final_from.clamp(quick, scaled),
            // A node without a lease does not retry while it is congested (rule 2), and otherwise follows rule 1.
            None if self.backoff.is_congested => regular,
            None => self.retry_without_lease(now).max(scaled),
        };
        self.heartbeats.send_at(due);

        // In a large cluster, heartbeats that report changes must not undo the longer interval.
        let is_large_cluster = interval > self.timing.retry;
        self.backoff.not_before = if is_large_cluster { due.min(scaled) } else { Instant::START };
    }

    /// The time from which `FINAL_RETRIES` quick retries just fit before the end of the lease; `None` without a lease.
    fn final_retries_begin(&self) -> Option<Instant> {
        let lease_end = self.lease_end()?;
        // The retries leave 2.5, 1.5 and 0.5 intervals before the end, so the last has half an interval for its grants.
        let half_intervals = 2 * u64::from(FINAL_RETRIES) - 1;
        Some(Instant(lease_end.0.saturating_sub(self.timing.retry.0 * half_intervals / 2)))
    }

    /// The retry interval for the size of the cluster (rule 3).
    ///
    /// It must never be below the quick one, or the `clamp` in `schedule_retry` would panic.
    pub(super) fn retry_interval(&self, now: Instant) -> Duration {
        let all_peers = self.voters().len().saturating_sub(1);
        // A small cluster never scales the interval, so its live peers need not be counted.
        if retry_factor(all_peers, self.quorum()) <= 1 {
            return self.timing.retry;
        }

        // Only live peers can make up for a lost grant, so a holder with few of them retries as in a small cluster.
        let peers = if self.lease.is_held() { self.live_peer_count(now) } else { all_peers };
        let interval = self.timing.retry.times(retry_factor(peers, self.quorum()));
        interval.min(self.timing.heartbeat).max(self.timing.retry)
    }

    /// When a node without a lease repeats its last heartbeat (rule 1).
    fn retry_without_lease(&self, now: Instant) -> Instant {
        let timing = &self.timing;
        let silence_end = self.quarantine.end(timing);
        let is_silent = now < silence_end;

        // Nodes that start together begin to grant together, so the back-off begins again when the start-up silence ends.
        let first_attempt = self.lease.first_sent_within(now, timing.lease).unwrap_or(now);
        let failing_since = if is_silent { first_attempt } else { first_attempt.max(silence_end) };
        let failing_for = now.since(failing_since);

        // After a lease has ended, its addresses may stay on the host for a while, silenced by the fence.
        let keeps_addresses = self.holdings.kept_until().is_some();

        // A node that waits for a cluster with other voters (`foreign_lists.rs`) keeps the quick interval: it may learn
        // only from the replies to its heartbeats that it has to go on waiting.
        let interval = if failing_for.times(4) < timing.lease || self.defers_to_foreign_list(now) {
            timing.retry
        } else if failing_for.times(2) < timing.lease || keeps_addresses {
            timing.retry.times(2).min(timing.heartbeat)
        } else {
            timing.heartbeat
        };

        let due = self.heartbeats.sent_at() + interval;
        if is_silent { due.min(silence_end) } else { due }
    }

    /// Brings the next heartbeat of a node without a lease forward, because there is reason to think that it will be granted.
    pub(super) fn retry_soon(&mut self, now: Instant) {
        if self.lease.is_held() || self.backoff.is_congested {
            return;
        }

        let soon = now.max(self.heartbeats.sent_at() + self.timing.retry);
        self.heartbeats.send_no_later_than(soon);
    }

    /// Records that a majority has just granted the heartbeat that was sent at `sent_at` (rule 2).
    pub(super) fn on_majority_grant(&mut self, now: Instant, sent_at: Instant) {
        // Grants that are this late give no lease, and do not count as a measurement either.
        let round_trip = now.since(sent_at);
        if round_trip >= self.timing.lease {
            return;
        }

        self.backoff.is_congested = round_trip > self.timing.tolerated_round_trip();
        if !self.backoff.is_congested {
            self.backoff.final_retries = 0;
        }

        // The grants were slow rather than lost, so further retries would only add load.
        let is_retrying = sent_at < self.heartbeats.sent_at() && now < self.heartbeats.due();
        if is_retrying && round_trip > self.timing.retry {
            self.schedule_retry(now);
            let regular = sent_at + self.timing.heartbeat;
            self.heartbeats.send_at(self.heartbeats.due().max(regular));
        }
    }

    /// For how many validities of a vote a campaign stays open. Over a slow link, votes take longer than one (rule 4).
    pub(super) fn campaign_length(&self) -> u64 {
        // This deliberate bug for the tests needs a campaign that times out. A daemon has no such bugs.
        if self.backoff.is_congested && !self.plants.has(Plant::CandidateCountsAsLeader) {
            CONGESTED_CAMPAIGN_LENGTH
        } else {
            1
        }
    }

    /// For how many validities of a vote this node postpones its next campaign (rule 4).
    ///
    /// `is_long_leaderless` says that it has had no leader for a second.
    pub(super) fn campaigns_to_skip(&self, now: Instant, is_long_leaderless: bool) -> u64 {
        let is_stuck_large_cluster = is_long_leaderless && self.retry_interval(now) > self.timing.retry;
        if !self.backoff.is_congested && !is_stuck_large_cluster {
            return 0;
        }

        let earlier_voters = self.others().filter(|other| *other < self.me && self.is_live(now, *other));
        VALIDITIES_PER_EARLIER_VOTER * earlier_voters.count() as u64
    }
}

/// The factor *s*² / *n* of rule 3, for a node with this many `peers`. The node itself counts towards the `quorum`.
fn retry_factor(peers: usize, quorum: usize) -> u64 {
    let spare = (peers + 1).saturating_sub(quorum);
    (spare.pow(2) / peers.max(1)) as u64
}

#[cfg(test)]
mod tests {
    //! All times in these tests are in milliseconds.

    use alloc::vec::Vec;

    use super::*;
    use crate::grants::{GrantRequest, HeartbeatId};
    use crate::message::Message;
    use crate::timing::Timing;
    use crate::{Config, Input, Member, Plants};

    /// A cluster as node 0 experiences it.
    #[derive(Clone, Copy, Debug)]
    struct Cluster {
        nodes: u32,
        /// The time from a heartbeat to the grants of all peers.
        round_trip: u64,
        /// The peers grant only the heartbeats that are sent before this time.
        grants_until: u64,
    }

    /// When node 0 sends heartbeats in its third second.
    fn heartbeats(cluster: Cluster) -> Vec<u64> {
        let config = Config {
            me: Member(0),
            voters: (0..cluster.nodes).map(Member).collect(),
            timing: Timing::NORMAL,
            incarnation: 1,
            two_node_rule: false,
            plants: Plants::default(),
        };
        let mut leases = Leases::new(config, Instant::START);

        // The time of each heartbeat, beginning with number 1.
        let mut sent = Vec::new();
        for millis in 0..3_000 {
            let now = Instant(millis * 1_000);
            leases.handle(now, Input::Wake, &mut Vec::new());

            for (number, &sent_at) in (1..).zip(&sent) {
                if sent_at < cluster.grants_until && sent_at + cluster.round_trip == millis {
                    receive_grants(&mut leases, now, cluster.nodes, number);
                }
            }
            sent.resize(leases.heartbeats.number() as usize, millis);
        }

        sent.retain(|sent_at| *sent_at >= 2_000);
        sent
    }

    /// Each peer grants the heartbeat with this number, and stays live by getting a grant itself.
    fn receive_grants(leases: &mut Leases, now: Instant, nodes: u32, number: u64) {
        for peer in (1..nodes).map(Member) {
            let heartbeat = HeartbeatId { incarnation: 1, number };
            let length = Timing::NORMAL.requested();
            leases
                .grants
                .grant_or_deny(now, GrantRequest { from: peer, heartbeat, length, is_eligible: true });
            let grant = Message::Grant { number, incarnation: 1, term: leases.term(), known_digest: 0 };
            leases.handle(now, Input::Received(peer, grant), &mut Vec::new());
        }
    }

    /// The heartbeats that follow the last granted one within its lease, each as the time since that one.
    fn retries_during_last_lease(nodes: u32, round_trip: u64) -> Vec<u64> {
        let sent = heartbeats(Cluster { nodes, round_trip, grants_until: 2_100 });
        let last_granted = sent[0];
        sent[1..].iter().map(|sent_at| sent_at - last_granted).filter(|delay| *delay < 380).collect()
    }

    #[test]
    fn retries_end_without_answers_and_with_slow_ones() {
        for cluster in [
            Cluster { nodes: 3, round_trip: 1, grants_until: 0 },
            Cluster { nodes: 25, round_trip: 1, grants_until: 0 },
            Cluster { nodes: 3, round_trip: 150, grants_until: 3_000 },
            Cluster { nodes: 25, round_trip: 60, grants_until: 3_000 },
        ] {
            // Only the regular heartbeats remain.
            assert_eq!(heartbeats(cluster).len(), 10, "{cluster:?}");
        }
    }

    #[test]
    fn a_congested_holder_retries_just_before_its_lease_ends() {
        let retries = retries_during_last_lease(3, 150);

        let final_retries = retries.iter().filter(|delay| **delay >= 340).count();
        assert_eq!(final_retries, 3, "{retries:?}");
    }

    #[test]
    fn a_holder_retries_until_its_lease_ends() {
        for (nodes, attempts) in [(3, 19), (25, 6)] {
            let retries = retries_during_last_lease(nodes, 1);

            assert_eq!(retries.len(), attempts, "{retries:?}");
            assert!(retries[attempts - 1] > 365, "{retries:?}");
        }
    }
}
