//! The rules for an address that leaves a sound holder:
//!
//! - It does so only for a planned move: on request, during the start-up, or to a host that the file prefers.
//! - A failback waits for `return-home-after`.
//! - A planned move happens once, and at once. If its target has a fault, or another move overlaps it, it is judged as a
//!   failover instead, and may be undone once for each such fault.

use std::ops::Range;

use standin_base::time::Duration;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

use super::faults::{Faults, Trouble};
use super::ideal::{AT_ONCE, UNFIT, WITHOUT_UDP};
use super::policy::{START_UP, is_starting};
use super::rules::Case;
use super::timeline::{before, describe, length};
use super::{Evidence, Finding, Harm};

/// How long a `move` may wait for its target.
const MOVE_WAIT: Duration = Duration::from_secs(1);
/// What every cluster notices within its reaction time.
const EVIDENT: Trouble = Trouble::DAEMON.union(Trouble::LINK).union(Trouble::SERVICE).union(Trouble::DRAINED);

/// An address leaves its holder.
pub(super) struct Departure {
    pub(super) holder: HostId,
    /// The next host that answers, which may be the same.
    pub(super) successor: Option<HostId>,
    /// Until then.
    pub(super) gap: Range<Moment>,
}

/// The ends of the tenures of these `holders` before the run's.
pub(super) fn departures(holders: &[(Range<Moment>, Option<HostId>)], end: Moment) -> Vec<Departure> {
    let tenures = Vec::from_iter(holders.iter().filter_map(|(time, host)| Some((time, (*host)?))));
    let ended = tenures.iter().enumerate().filter(|(_, (time, _))| time.end < end);
    let departure = |(index, (time, holder)): (usize, &(&Range<Moment>, HostId))| {
        let next = tenures.get(index + 1);
        let gap = time.end..next.map_or(end, |(time, _)| time.start);
        Departure { holder: *holder, successor: next.map(|(_, host)| *host), gap }
    };
    ended.map(departure).collect()
}

impl Case<'_> {
    pub(super) fn moves(&self) -> Vec<Finding> {
        let start_up = START_UP + self.ideal.long_timing();
        let first = self.first_served();
        let mut findings = Vec::new();
        let mut last_planned = None;
        let mut troubled = 0;
        for departure @ Departure { holder, successor, gap } in &departures(&self.holders, self.end) {
            let left = gap.start;
            if left < first + start_up || !self.was_sound(*holder, left) {
                continue;
            }
            let is_starting = is_starting(&self.actual, left, start_up);
            let requested = self.requested_targets(left);
            let mut targets = self.failback_targets(departure, is_starting);
            if requested.is_empty() && !is_starting && !targets.is_empty() {
                findings.extend(self.early_failback(departure));
            }
            let overlaps =
                !requested.is_empty() && targets.iter().any(|host| self.is_failback_due(*host, left));
            targets.extend(&requested);

            let is_repeated = last_planned.is_some_and(|(last, target)| {
                // The delays of two hosts may end one after the other.
                let is_next = successor.is_some_and(|next| {
                    next != *holder && Some(next) != target && self.is_failback_due(next, left)
                });
                self.is_steady(before(last, AT_ONCE)..left) && !is_next
            });
            last_planned = Some((left, *successor));
            let mut evidence = Evidence::empty();
            let complaint = if targets.is_empty() {
                "without a reason"
            } else if overlaps
                || self.is_disturbed(gap)
                || targets.iter().any(|host| self.may_fail(*host, gap))
            {
                // The first rule judges the downtime.
                let is_in_vain = *successor == Some(*holder) || is_repeated;
                troubled += usize::from(is_in_vain && !self.is_disturbed(gap));
                if troubled <= self.count_faults(*holder, gap.end) {
                    continue;
                }
                "for more planned moves in vain than there were faults"
            } else if is_repeated && !is_starting {
                "for a second planned move"
            } else if *successor == Some(*holder) {
                "for a planned move that does not happen"
            } else if length(gap) > self.ideal.planned_move(&self.assumed.during(gap.clone())) {
                evidence.set(Evidence::SLIGHTLY_SLOW, length(gap) <= AT_ONCE.times(2));
                "for a slow planned move"
            } else {
                continue;
            };
            let what = format!("leaves its sound holder {holder} {complaint}, and is down {}", describe(gap));
            findings.push(Finding {
                evident: gap.end,
                evidence,
                ..self.finding(Harm::Move, left..left, &what)
            });
        }
        findings
    }

    fn first_served(&self) -> Moment {
        self.holders.iter().find(|(_, host)| host.is_some()).map_or(self.end, |(time, _)| time.start)
    }

    /// Whether no fault gives a holder a reason to stop at this moment, not even one that has just been repaired.
    fn was_sound(&self, holder: HostId, at: Moment) -> bool {
        let recent = self.assumed.during(before(at, WITHOUT_UDP + self.ideal.failover())..at);
        if recent.any_has(Trouble::NO_UDP) && recent.could_break_a_stream() {
            return false;
        }
        let mut periods = self.assumed.within(Moment::START..at);
        periods.all(|(time, faults)| {
            self.ideal.is_sound(faults, holder) || time.end + self.ideal.reaction(faults) < at
        })
    }

    /// The hosts to which an operator is moving an address at this moment.
    pub(super) fn requested_targets(&self, at: Moment) -> Vec<HostId> {
        let waiting = self.record.waiting_moves.iter().find(|time| time.contains(&at));
        let from = before(at, MOVE_WAIT + self.ideal.failover());
        let recent = self.actual.during(waiting.map_or(from, |time| time.start.min(from))..at);
        // A cut that loses the answer leaves the outcome unknown, so the move may follow the repair.
        let mut cuts = self.actual.times_with(at, |faults| !faults.cuts.is_empty());
        cuts.retain(|cut| {
            let mut waits = self.record.waiting_moves.iter();
            cut.end >= from && waits.any(|time| time.start < cut.end && cut.start < time.end)
        });
        let is_outstanding = |host, cut: &Range<Moment>| {
            let mut tenures = self.holders.iter().filter(|(time, _)| time.end > cut.start && time.start < at);
            self.actual.during(before(cut.start, AT_ONCE)..cut.end).has(host, Trouble::MOVE)
                && tenures.all(|(_, holder)| *holder != Some(host))
        };
        let is_target =
            |host| recent.has(host, Trouble::MOVE) || cuts.iter().any(|cut| is_outstanding(host, cut));
        self.ideal.nodes().filter(|host| is_target(*host)).collect()
    }

    /// The hosts to which the cluster may be moving the address by itself.
    fn failback_targets(&self, departure: &Departure, is_starting: bool) -> Vec<HostId> {
        let Departure { holder, ref gap, .. } = *departure;
        let is_wanted = |host| self.may_be_chosen(holder, host, gap.start, is_starting);
        let is_known_unfit = |host| {
            let reaction = self.ideal.reaction(&self.actual.during(gap.start..gap.start));
            self.actual
                .within(before(gap.start, reaction)..gap.start)
                .all(|(_, faults)| faults.has(host, EVIDENT))
        };
        self.ideal
            .servers()
            .filter(|host| *host != holder && is_wanted(*host) && !is_known_unfit(*host))
            .collect()
    }

    /// Whether the cluster may prefer another host to the holder, if both are equally fit.
    pub(super) fn may_be_chosen(&self, holder: HostId, host: HostId, at: Moment, is_starting: bool) -> bool {
        // An earlier `move` has pinned it.
        let is_pinned =
            self.ideal.config().return_home && self.actual.during(Moment::START..at).has(host, Trouble::MOVE);
        is_starting && self.needs.may_leave_during_the_start_up()
            || self.needs.may_fail_back(holder, host)
            || is_pinned
    }

    /// Whether the target of a move has a fault that the cluster may not know of yet, or has only just been repaired.
    fn may_fail(&self, target: HostId, gap: &Range<Moment>) -> bool {
        let time = before(gap.start, self.ideal.failover())..gap.end;
        let faults = self.assumed.during(time);
        let unchecked = before(gap.start, self.ideal.check_time() + self.ideal.failover())..gap.end;
        let is_weight_new = faults.has(target, Trouble::WEIGHT)
            && self.actual.within(unchecked).any(|(_, faults)| !faults.has(target, Trouble::WEIGHT));
        faults.has(target, (UNFIT - Trouble::STARTING) | Trouble::REFUSAL | Trouble::ROUTE)
            || faults.is_cut(target)
            || is_weight_new
    }

    /// Whether anything fails during a move or just before, or a move is requested on top of another.
    fn is_disturbed(&self, gap: &Range<Moment>) -> bool {
        let time = before(gap.start, self.ideal.failover())..gap.end;
        let periods = Vec::from_iter(self.actual.within(time).map(|(_, faults)| faults));
        periods.iter().filter(|faults| faults.any_has(Trouble::MOVE)).count() > 1
            || periods.windows(2).any(|two| two[1].exceed(two[0]))
            || self.actual.during(gap.start + Duration(1)..gap.end).any_has(Trouble::MOVE)
    }

    /// How many requests to move there have been, and how many faults of the hosts that a move from `holder` can go to.
    fn count_faults(&self, holder: HostId, until: Moment) -> usize {
        let of_targets = |(_, faults): (_, &Faults)| {
            let mut faults = faults.clone();
            faults.hosts[holder.index()] &= Trouble::MOVE;
            faults
        };
        let periods = Vec::from_iter(self.actual.within(Moment::START..until).map(of_targets));
        periods.windows(2).filter(|two| two[1].exceed(&two[0]) || two[1].any_has(Trouble::MOVE)).count()
    }

    /// The target of the last request to move.
    fn last_pin(&self, until: Moment) -> Option<HostId> {
        let target = |faults: &Faults| self.ideal.nodes().find(|host| faults.has(*host, Trouble::MOVE));
        self.actual.within(Moment::START..until).filter_map(|(_, faults)| target(faults)).last()
    }

    fn is_steady(&self, time: Range<Moment>) -> bool {
        self.actual.within(time).count() == 1
    }

    /// Whether the delay of a host that has returned ends about now.
    fn is_failback_due(&self, host: HostId, at: Moment) -> bool {
        let returned = before(at, self.ideal.config().return_home_after);
        let faults = self.assumed.during(before(returned, self.ideal.failover())..returned);
        !self.ideal.is_sound(&faults, host)
    }

    fn early_failback(&self, departure: &Departure) -> Option<Finding> {
        let Departure { holder, successor, ref gap } = *departure;
        let (left, successor) = (gap.start, successor.filter(|host| *host != holder)?);
        let earlier = self.actual.during(Moment::START..left);
        // A pin overrides the delay, and a holder that has failed to add the address may be impaired for minutes.
        if self.last_pin(left) == Some(successor) || earlier.has(holder, Trouble::REFUSAL) {
            return None;
        }
        // A host that returns during the start-up has no delay.
        let away = self
            .last_absence(successor, holder, left)
            .filter(|away| *away > self.first_served() + START_UP)?;
        let delay = self.ideal.config().return_home_after;
        if left + AT_ONCE >= away + delay {
            return None;
        }
        let what = format!(
            "fails back from {holder} to {successor} at {left}s, although that was unfit at {away}s and must wait for {delay}"
        );
        Some(Finding { evident: gap.end, ..self.finding(Harm::Early, left..left, &what) })
    }

    /// The last moment before `until` at which the cluster must have known that a host was unfit: a fault was evident to the
    /// `witness` for long enough, or it has cost the host this address.
    fn last_absence(&self, host: HostId, witness: HostId, until: Moment) -> Option<Moment> {
        let is_silent =
            |faults: &Faults| faults.has(host, Trouble::DAEMON) || self.ideal.is_isolated(faults, host);
        let is_witnessed = |faults: &Faults| !faults.has(witness, Trouble::DAEMON);
        let is_noticed =
            |time: &Range<Moment>| length(time) > self.ideal.reaction(&self.actual.during(time.clone()));
        // A cut that is too short to be noticed does not prolong another fault. Any fault prolongs a longer one.
        let mut silences = self.actual.times_with(until, |it| is_silent(it) && is_witnessed(it));
        silences.retain(is_noticed);
        let mut absences = self.actual.times_with(until, |it| it.has(host, EVIDENT) && is_witnessed(it));
        absences.retain(|time| {
            is_noticed(time) || silences.iter().any(|it| (it.start..=it.end).contains(&time.start))
        });
        absences.extend(silences);
        for Departure { holder, successor, gap } in departures(&self.holders, self.end) {
            let faults = self.actual.during(gap.start..gap.start);
            let is_unfit = faults.has(host, (UNFIT - Trouble::STARTING) | Trouble::ROUTE | Trouble::WORSE);
            if holder == host && successor != Some(host) && gap.end <= until && is_unfit {
                absences.push(gap.start..gap.start);
            }
        }
        absences.iter().map(|time| time.end).max()
    }
}
