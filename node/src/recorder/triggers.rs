//! Which decisions make an incident: a lost node, a lapsed lease, and any move that nobody has asked for.
//!
//! A mark is `CAUSE` or `CAUSE (DETAILS)`. It must not quote a check's output, which may hold a secret.

use std::net::IpAddr;

use standin_cluster::{Config, Job, MoveRecord, Notice};
use standin_core::machine::{Effect, Level};
use standin_core::time::{Duration, Instant};
use standin_recording::player::Recordable;

use super::saver::AFTER;

pub(crate) const LEASE_LAPSED: &str = "lease lapsed";
pub(crate) const CABLE_PULLED: &str = "cable pulled";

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
/// A lost link is no incident, but explains one that is this close in time.
const LINK_WINDOW: Duration = Duration::from_secs(4);

#[derive(Debug, Default)]
pub(super) struct Triggers {
    lease_lost: Option<Instant>,
    lease_acquired: Instant,
    last: Option<(Instant, String)>,
    /// The interface that has last lost its link, unless that has been marked.
    link_lost: Option<(Instant, String)>,
}

impl Triggers {
    /// What to mark after this effect.
    pub(super) fn causes<M: Recordable>(
        &mut self,
        now: Instant,
        machine: &M,
        effect: &Effect<M>,
    ) -> Vec<String> {
        // An interface that is down before the first lease has not lost anything.
        if let Effect::Notice(Notice::LinkDown { interface }) = effect
            && self.lease_acquired != Instant::START
        {
            self.link_lost = Some((now, interface.clone()));
        }
        let cause = self.cause(now, machine, effect);
        let is_recent = |(at, _): &(Instant, String)| now.since(*at) < LINK_WINDOW;
        let link =
            self.link_lost.take_if(|link| is_recent(link) && self.last.as_ref().is_some_and(is_recent));
        link.map(|(_, name)| format!("{CABLE_PULLED} (no link on {name})")).into_iter().chain(cause).collect()
    }

    /// Why this effect makes an incident, if it does.
    fn cause<M: Recordable>(&mut self, now: Instant, machine: &M, effect: &Effect<M>) -> Option<String> {
        let cluster = machine.as_ref();
        let cause = if let Effect::Notice(notice) = effect {
            // What is a step of an ordinary procedure is logged as information.
            self.of_notice(now, notice, cluster.log_level(notice) >= Level::Warn)?
        } else if let Effect::Start { what: Job::RecordMoves(moves), .. } = effect {
            let is_current = cluster.lease_end().is_some() && now.since(self.lease_acquired) >= CATCHING_UP;
            let (first, words) = moves.iter().find_map(|one| Some((one, of_move(one, is_current)?)))?;
            format!("{words} ({})", details(first, moves, cluster.config()))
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
            Some(LEASE_LAPSED.into())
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

/// What has failed where, and what became of the address of `first` and of those that have left its node with it.
fn details(first: &MoveRecord, all: &[MoveRecord], config: &Config) -> String {
    let name = |node: IpAddr| config.names.get(&node).map_or_else(|| node.to_string(), ToString::to_string);
    let is_alike = |one: &&MoveRecord| {
        (&one.cause, one.from, one.to.is_some()) == (&first.cause, first.from, first.to.is_some())
    };
    let addresses = match all.iter().filter(is_alike).count() {
        count @ 2.. => format!("{} and {} more", first.address, count - 1),
        _ => first.address.to_string(),
    };
    let is_spread = all.iter().filter(is_alike).any(|one| one.to != first.to);
    let result = match first.to_address.map(name) {
        None => format!("{addresses} not served"),
        Some(_) if is_spread => format!("{addresses} moved to other nodes"),
        Some(to) if first.from.is_none() || first.from == first.to => {
            format!("{addresses} served again by {to}")
        }
        Some(to) => format!("{addresses} moved to {to}"),
    };
    let Some(from) = first.from_address.map(name) else { return result };
    let check =
        config.checks.iter().find(|check| first.why.contains(&format!("check {} is down", check.name)));
    let failure = match (check, first.cause.as_str()) {
        (Some(check), _) => format!("check {} failed on {from}", check.name),
        (_, "unhealthy" | "check") => format!("a check or service failed on {from}"),
        (_, "score") => format!("{from} had a lower score"),
        (_, "no_link") => format!("{from} cut off from the clients"),
        (_, "refused") => format!("{from} could not serve"),
        (_, "claim") => format!("{from} lost a claim"),
        (_, "put_back") => format!("an address vanished from {from}"),
        (_, "other_interface") => format!("an address changed its interface on {from}"),
        // A lost node and a lapsed lease have their own marks.
        _ => return result,
    };
    format!("{failure}; {result}")
}
