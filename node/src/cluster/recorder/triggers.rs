//! Which decisions make an incident: a lost node, a lapsed lease, and any move that nobody has asked for.

use standin_core::cluster::{Job, MoveRecord, Notice};
use standin_core::machine::{Effect, Level};
use standin_core::time::{Duration, Instant};
use standin_recording::player::Recordable;

use super::saver::AFTER;

/// The causes of unplanned moves, as [`MoveRecord::cause`] and in words.
const FAILOVERS: [(&str, &str); 10] = [
    ("lost", "failover from a lost node"),
    ("no_majority", "failover from a node without quorum"),
    ("unhealthy", "failover from an unhealthy node"),
    ("check", "failover after a failed check"),
    ("score", "failover to a node with a higher score"),
    ("no_link", "failover from a node without a link"),
    ("refused", "failover from a node that could not serve"),
    ("claim", "a claim was lost"),
    ("put_back", "an address vanished"),
    ("other_interface", "an address changed its interface"),
];
/// A node that has just got a lease learns of moves that are long over.
const CATCHING_UP: Duration = Duration::from_secs(5);
/// The same cause is marked at most this often.
const REPEAT: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(super) struct Triggers {
    lease_lost: Option<Instant>,
    lease_acquired: Instant,
    last: Option<(Instant, String)>,
}

impl Triggers {
    /// Why this effect makes an incident, if it does.
    pub(super) fn cause<M: Recordable>(
        &mut self,
        now: Instant,
        machine: &M,
        effect: &Effect<M>,
    ) -> Option<String> {
        let cluster = machine.as_ref();
        let cause = if let Effect::Notice(notice) = effect {
            // What is a step of an ordinary procedure is logged as information.
            self.of_notice(now, notice, cluster.log_level(notice) >= Level::Warn)?
        } else if let Effect::Start { what: Job::RecordMoves(moves), .. } = effect {
            let is_current = cluster.lease_end().is_some() && now.since(self.lease_acquired) >= CATCHING_UP;
            moves.iter().find_map(|one| of_move(one, is_current))?.to_owned()
        } else {
            return None;
        };
        if self.last.as_ref().is_some_and(|(at, last)| *last == cause && now.since(*at) < REPEAT) {
            return None;
        }
        Some(self.last.insert((now, cause)).1.clone())
    }

    fn of_notice(&mut self, now: Instant, notice: &Notice, is_warning: bool) -> Option<String> {
        if let Notice::LeaseAcquired = notice {
            self.lease_acquired = now;
            return self
                .lease_lost
                .take()
                .filter(|lost| now.since(*lost) > AFTER)
                .map(|_| "quorum regained".into());
        }
        if !is_warning {
            None
        } else if let Notice::LeaseLost = notice {
            self.lease_lost = Some(now);
            Some("lease lapsed".into())
        } else if let Notice::NodeDown { at, .. }
        | Notice::DaemonDied { at, .. }
        | Notice::LeaseEnded { at, .. } = notice
        {
            Some(format!("node {at} lost"))
        } else {
            None
        }
    }
}

fn of_move(one: &MoveRecord, is_current: bool) -> Option<&'static str> {
    // Both of these have been marked when this node lost its own lease.
    let is_known = !is_current && matches!(one.cause.as_str(), "lost" | "no_majority");
    FAILOVERS.iter().find(|(cause, _)| *cause == one.cause && !is_known).map(|(_, words)| *words)
}
