//! Which decisions make an incident: a lost node, a lapsed lease, and any move that nobody has asked for.

use std::net::IpAddr;

use standin_cluster::{CauseLabel, Config, Job, MoveRecord, Notice};
use standin_core::machine::{Effect, Level};
use standin_core::time::{Duration, Instant};
use standin_recording::mark::{Detail, Failover, Fate, Mark, Trigger, Trouble};
use standin_recording::player::Recordable;

use super::saver::AFTER;

/// A node that has just got a lease learns of moves that are long over.
const CATCHING_UP: Duration = Duration::from_secs(5);
/// The same mark is made at most this often.
const REPEAT: Duration = Duration::from_secs(1);
/// A lost link is no incident, but explains one that is this close in time.
const LINK_WINDOW: Duration = Duration::from_secs(4);

#[derive(Debug, Default)]
pub(super) struct Triggers {
    lease_lost: Option<Instant>,
    lease_acquired: Instant,
    last: Option<(Instant, Mark)>,
    /// The interface that has last lost its link, unless that has been marked.
    link_lost: Option<(Instant, String)>,
}

impl Triggers {
    /// What to mark after this effect.
    pub(super) fn marks<M: Recordable>(
        &mut self,
        now: Instant,
        machine: &M,
        effect: &Effect<M>,
    ) -> Vec<Mark> {
        // An interface that is down before the first lease has not lost anything.
        if let Effect::Notice(Notice::LinkDown { interface }) = effect
            && self.lease_acquired != Instant::START
        {
            self.link_lost = Some((now, interface.clone()));
        }
        let mark = self.mark(now, machine, effect);

        let is_recent = |at: Instant| now.since(at) < LINK_WINDOW;
        let has_incident = self.last.as_ref().is_some_and(|(at, _)| is_recent(*at));
        let link = self.link_lost.take_if(|(at, _)| has_incident && is_recent(*at));
        let cable = link.map(|(_, interface)| Mark {
            trigger: Trigger::CablePulled,
            details: vec![Detail::NoLink { interface }],
        });
        cable.into_iter().chain(mark).collect()
    }

    /// Why this effect makes an incident, if it does.
    fn mark<M: Recordable>(&mut self, now: Instant, machine: &M, effect: &Effect<M>) -> Option<Mark> {
        let cluster = machine.as_ref();
        let mark = if let Effect::Notice(notice) = effect {
            // What is a step of an ordinary procedure is logged as information.
            self.of_notice(now, notice, cluster.log_level(notice) >= Level::Warn)?.into()
        } else if let Effect::Start { what: Job::RecordMoves(moves), .. } = effect {
            let is_current = cluster.lease_end().is_some() && now.since(self.lease_acquired) >= CATCHING_UP;
            let (first, failover) = moves.iter().find_map(|one| Some((one, of_move(one, is_current)?)))?;
            let config = cluster.config();
            let details = failure(first, failover, config).into_iter().chain([result(first, moves, config)]);
            Mark { trigger: Trigger::Failover(failover), details: details.collect() }
        } else {
            return None;
        };

        if self.last.as_ref().is_some_and(|(at, last)| *last == mark && now.since(*at) < REPEAT) {
            return None;
        }
        self.last = Some((now, mark.clone()));
        Some(mark)
    }

    fn of_notice(&mut self, now: Instant, notice: &Notice, is_warning: bool) -> Option<Trigger> {
        if let Notice::LeaseAcquired = notice {
            self.lease_acquired = now;
            return self
                .lease_lost
                .take()
                .filter(|lost| now.since(*lost) > AFTER)
                .map(|_| Trigger::QuorumRegained);
        }
        if !is_warning {
            None
        } else if let Notice::LeaseLost = notice {
            self.lease_lost = Some(now);
            Some(Trigger::LeaseLapsed)
        } else if let Notice::NodeDown { at, .. }
        | Notice::DaemonDied { at, .. }
        | Notice::LeaseEnded { at, .. } = notice
        {
            Some(Trigger::NodeLost(*at))
        } else {
            None
        }
    }
}

/// The kind of a move, unless it was planned or has been marked already.
fn of_move(one: &MoveRecord, is_current: bool) -> Option<Failover> {
    match one.cause {
        // Both of these have been marked when this node lost its own lease.
        CauseLabel::Lost => is_current.then_some(Failover::Lost),
        CauseLabel::NoMajority => is_current.then_some(Failover::NoQuorum),
        CauseLabel::Unhealthy => Some(Failover::Unhealthy),
        CauseLabel::Check => Some(Failover::Check),
        CauseLabel::Score => Some(Failover::Score),
        CauseLabel::NoLink => Some(Failover::NoLink),
        CauseLabel::Refused => Some(Failover::Refused),
        CauseLabel::Claim => Some(Failover::Claim),
        CauseLabel::PutBack => Some(Failover::Vanished),
        CauseLabel::OtherInterface => Some(Failover::OtherInterface),
        CauseLabel::ByHand
        | CauseLabel::Reload
        | CauseLabel::NodeReady
        | CauseLabel::Spread
        | CauseLabel::Removed
        | CauseLabel::Rejected
        | CauseLabel::Banned
        | CauseLabel::Stopped
        | CauseLabel::Drained
        | CauseLabel::Shutdown
        | CauseLabel::Unknown => None,
    }
}

/// What has failed where. This machine's causes are not redacted, so only the name of a configured check is taken from one.
fn failure(one: &MoveRecord, failover: Failover, config: &Config) -> Option<Detail> {
    let node = name(one.from_address?, config);
    let failed = one.why.failed_checks();
    if let Some(check) = config.checks.iter().find(|check| failed.contains(&check.name.as_str())) {
        return Some(Detail::CheckFailed { check: check.name.clone(), node });
    }

    let trouble = match failover {
        Failover::Unhealthy | Failover::Check => Trouble::Service,
        Failover::Score => Trouble::LowerScore,
        Failover::NoLink => Trouble::CutOff,
        Failover::Refused => Trouble::Refused,
        Failover::Claim => Trouble::ClaimLost,
        Failover::Vanished => Trouble::Vanished,
        Failover::OtherInterface => Trouble::OtherInterface,
        // A lost node and a lapsed lease have their own marks.
        Failover::Lost | Failover::NoQuorum => return None,
    };
    Some(Detail::Trouble { trouble, node })
}

/// What became of the address of `first`, and of those that have left its node with it.
fn result(first: &MoveRecord, all: &[MoveRecord], config: &Config) -> Detail {
    let alike = all.iter().filter(|one| {
        one.cause == first.cause && one.from == first.from && one.to.is_some() == first.to.is_some()
    });
    let is_spread = alike.clone().any(|one| one.to != first.to);
    let fate = match first.to_address {
        None => Fate::NotServed,
        Some(_) if is_spread => Fate::Spread,
        Some(to) if first.from.is_none() || first.from == first.to => Fate::ServedAgain(name(to, config)),
        Some(to) => Fate::Moved(name(to, config)),
    };
    Detail::Addresses { first: first.address, others: alike.count() - 1, fate }
}

fn name(node: IpAddr, config: &Config) -> String {
    config.names.get(&node).map_or_else(|| node.to_string(), ToString::to_string)
}
