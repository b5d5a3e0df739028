//! When a heartbeat is repeated that no majority has granted. Quick retries make up for loss, but they multiply the work of
//! all nodes, so they would sustain an overload. No rule delays a heartbeat beyond the regular interval.
//!
//! 1. A node without a lease doubles the retry interval after a quarter of a lease, and uses the regular interval after
//!    half, unless it still keeps addresses. A new incarnation and the end of its start-up silence begin that again. It
//!    also retries when a peer returns, gets a lease or campaigns.
//! 2. Grants for an earlier heartbeat end the retries too. If they took longer than the tolerated round trip, there are
//!    no retries until a majority has answered in time, except three in all just before the lease would end: the delay
//!    may have been a single stall.
//! 3. Loss rarely hits a majority of many peers. So the interval is multiplied by *s*² / *n*, where *s* of *n* live peers
//!    are not needed for the quorum: by 2 with 9 nodes, and by 6 with 25. Changes then wait for the majority's grants or
//!    for that retry. The last three retries of a lease are quick, so stalls are tolerated as in a small cluster.
//! 4. Campaigns back off too, if answers are that late, or if such a large cluster has had no leader for a second. The
//!    first live voter retries as usual, and each further one waits two validities of a vote longer.
//!    With late answers, each campaign also waits four times as long for its votes.

use standin_base::time::{Duration, Instant};

use super::relative::Shift;
use super::{Leases, Plant};

/// The quick retries that one period of congestion allows.
const FINAL_RETRIES: u8 = 3;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Backoff {
    /// Whether the last renewal took longer than the tolerated round trip.
    is_congested: bool,
    /// How many heartbeats have been sent just before the end of a lease since the congestion began.
    #[cfg_attr(feature = "serde", serde(default))]
    final_retries: u8,
    /// No heartbeat leaves before then, unless a majority grants the last.
    pub(super) not_before: Instant,
}

impl Leases {
    /// The longest round trip that this node's timing tolerates.
    pub fn tolerated_round_trip(&self) -> Duration {
        self.timing.tolerated_round_trip()
    }

    /// Schedules the repetition of the last heartbeat.
    pub(super) fn schedule_retry(&mut self, now: Instant) {
        let (sent_at, retry, interval) =
            (self.heartbeats.sent_at(), self.timing.retry, self.retry_interval(now));
        let final_from = self.lease_end().map(|end| Instant(end.0.saturating_sub(retry.0 * 5 / 2)));
        if self.backoff.is_congested && sent_at == now && final_from.is_some_and(|from| now >= from) {
            self.backoff.final_retries = FINAL_RETRIES.min(self.backoff.final_retries + 1);
        }
        let regular = sent_at + self.timing.heartbeat;
        let due = match final_from {
            Some(from) if !self.backoff.is_congested => from.clamp(sent_at + retry, sent_at + interval),
            Some(from) if self.backoff.final_retries < FINAL_RETRIES => {
                from.max(sent_at + retry).min(regular)
            }
            Some(_) => regular,
            None if self.backoff.is_congested => regular,
            None => self.retry_without_lease(now).max(sent_at + interval),
        };
        self.heartbeats.send_at(due);
        self.backoff.not_before = if interval > retry { due.min(sent_at + interval) } else { Instant::START };
    }

    /// The retry interval for the size of the cluster.
    pub(super) fn retry_interval(&self, now: Instant) -> Duration {
        let factor = |peers: usize| (peers + 1).saturating_sub(self.quorum()).pow(2) / peers.max(1);
        let factor = match factor(self.voters().len().saturating_sub(1)) {
            ..=1 => return self.timing.retry,
            _ if self.lease.is_held() => factor(self.others().filter(|it| self.is_live(now, *it)).count()),
            of_all => of_all,
        };
        self.timing.retry.times(factor as u64).min(self.timing.heartbeat).max(self.timing.retry)
    }

    fn retry_without_lease(&self, now: Instant) -> Instant {
        let (timing, silence_ends) = (&self.timing, self.quarantine.end(&self.timing));
        let first = self.lease.first_sent_within(now, timing.lease).unwrap_or(now);
        // Nodes that start together begin to grant together.
        let (since, latest) = if now < silence_ends {
            (first, silence_ends)
        } else {
            (first.max(silence_ends), Instant::NEVER)
        };
        let failing = now.since(since);
        // Only the replies to its heartbeats may keep a node waiting for another cluster.
        let interval = if failing.times(4) < timing.lease || self.defers_to_foreign_list(now) {
            timing.retry
        } else if failing.times(2) < timing.lease || self.holdings.kept_until().is_some() {
            timing.retry.times(2).min(timing.heartbeat)
        } else {
            timing.heartbeat
        };
        latest.min(self.heartbeats.sent_at() + interval)
    }

    /// A heartbeat may succeed now, so a node without a lease does not wait longer than for its first retry.
    pub(super) fn retry_soon(&mut self, now: Instant) {
        if !self.lease.is_held() && !self.backoff.is_congested {
            let soon = now.max(self.heartbeats.sent_at() + self.timing.retry);
            self.heartbeats.send_at(self.heartbeats.due().min(soon));
        }
    }

    /// For how many validities of a vote a campaign stays open. Over a slow link, votes take longer than one.
    pub(super) fn campaign_length(&self) -> u64 {
        // The planted bug needs a campaign that times out.
        if self.backoff.is_congested && !self.plants.has(Plant::CandidateCountsAsLeader) { 4 } else { 1 }
    }

    /// For how many validities of a vote this node postpones its next campaign.
    pub(super) fn campaigns_to_skip(&self, now: Instant, long_leaderless: bool) -> u64 {
        if self.backoff.is_congested || long_leaderless && self.retry_interval(now) > self.timing.retry {
            2 * self.others().filter(|other| *other < self.me && self.is_live(now, *other)).count() as u64
        } else {
            0
        }
    }

    /// A majority has just granted the heartbeat that was sent at `sent`.
    pub(super) fn majority_answered(&mut self, now: Instant, sent: Instant) {
        let round_trip = now.since(sent);
        if round_trip >= self.timing.lease {
            return;
        }
        self.backoff.is_congested = round_trip > self.timing.tolerated_round_trip();
        if !self.backoff.is_congested {
            self.backoff.final_retries = 0;
        }
        let is_retrying = sent < self.heartbeats.sent_at() && now < self.heartbeats.due();
        if is_retrying && round_trip > self.timing.retry {
            self.schedule_retry(now);
            self.heartbeats.send_at(self.heartbeats.due().max(sent + self.timing.heartbeat));
        }
    }
}

impl Backoff {
    /// For the model checker: see [`relative`](super::relative).
    pub(super) fn shift(&mut self, shift: &Shift) {
        shift.deadline(&mut self.not_before);
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;
    use crate::message::Message;
    use crate::timing::Timing;
    use crate::{Config, Input, Member, Plants};

    /// When a node sends heartbeats in its third second, if all peers grant those that it sends before `until` after
    /// `round_trip`. All times are in milliseconds.
    fn heartbeats(nodes: u32, round_trip: u64, until: u64) -> Vec<u64> {
        let (voters, timing) = ((0..nodes).map(Member).collect(), Timing::NORMAL);
        let config =
            Config { me: Member(0), voters, timing, life: 1, pairs: false, plants: Plants::default() };
        let (mut leases, mut out, mut sent) = (Leases::new(config, Instant::START), Vec::new(), Vec::new());
        for millis in 0..3_000 {
            let now = Instant(millis * 1_000);
            leases.handle(now, Input::Wake, &mut out);
            for (number, _) in (1..).zip(&sent).filter(|(_, at)| **at < until && **at + round_trip == millis)
            {
                for peer in (1..nodes).map(Member) {
                    leases.grants.request(now, peer, (1, number), timing.requested(), true);
                    let grant = Message::Answer { number, life: 1, term: leases.term(), knows: 0 };
                    leases.handle(now, Input::Heard(peer, grant), &mut out);
                }
            }
            sent.resize(leases.heartbeats.number() as usize, millis);
        }
        sent.retain(|at| *at >= 2_000);
        sent
    }

    #[test]
    fn retries_end_without_answers_and_with_slow_ones() {
        for (nodes, round_trip, until) in [(3, 1, 0), (25, 1, 0), (3, 150, 3_000), (25, 60, 3_000)] {
            assert_eq!(heartbeats(nodes, round_trip, until).len(), 10, "{nodes} nodes, {round_trip} ms");
        }
    }

    #[test]
    fn a_congested_holder_retries_just_before_its_lease_ends() {
        let sent = heartbeats(3, 150, 2_100);
        assert_eq!(sent.iter().filter(|at| (340..380).contains(&(**at - sent[0]))).count(), 3, "{sent:?}");
    }

    #[test]
    fn a_holder_retries_until_its_lease_ends() {
        for (nodes, attempts) in [(3, 19), (25, 6)] {
            let sent = heartbeats(nodes, 1, 2_100);
            let during: Vec<_> =
                sent[1..].iter().map(|at| at - sent[0]).filter(|after| *after < 380).collect();
            assert!(during.len() == attempts && during[attempts - 1] > 365, "{during:?}");
        }
    }
}
