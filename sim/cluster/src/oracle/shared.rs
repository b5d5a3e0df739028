//! A failure that hosts share moves nothing: `docs/guides/placement.md`, Shared failures.
//!
//! The rule speaks of the runs of checks, which hosts make out of step. So this one reads when those have begun to fail and to
//! pass on each host, besides the faults. And it reads whose kernel has the address, because no client gets an answer meanwhile.

use std::ops::Range;

use standin_base::time::Duration;
use standin_cluster::CheckConfig;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

use super::faults::Trouble;
use super::ideal::{AT_ONCE, UNFIT};
use super::moves::{Departure, departures};
use super::policy::{REPAIR, START_UP, is_starting};
use super::record::RECOVERY;
use super::rules::Case;
use super::timeline::{before, length, spans};
use super::{Evidence, Finding, Harm};

/// What else takes an address from its holder.
const OTHER_REASONS: Trouble =
    UNFIT.difference(Trouble::SERVICE).union(Trouble::ROUTE).union(Trouble::WORSE).union(Trouble::REFUSAL);

/// A run of a check whose result differs from the previous one, or that is its daemon's first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Turn {
    pub(crate) check: String,
    /// When the run ends.
    pub(crate) at: Moment,
    pub(crate) has_passed: bool,
}

impl Case<'_> {
    pub(super) fn moves_to_the_same_failure(&self) -> Vec<Finding> {
        let finding = |departure: &Departure| {
            let Departure { holder, successor, ref gap } = *departure;
            let successor = successor.filter(|host| *host != holder)?;
            let check = self.shared_check(holder, successor, &(before(gap.start, AT_ONCE)..gap.end))?;
            if self.has_other_reason(departure) {
                return None;
            }
            let what = format!(
                "moves from {holder} to {successor} at {}s, although check {} has failed on both together",
                gap.end, check.name
            );
            let mut finding =
                Finding { evident: gap.end, ..self.finding(Harm::Shared, gap.start..gap.start, &what) };
            finding.evidence.set(Evidence::RUNS_UNKNOWN, self.are_runs_unknown(departure, check));
            Some(finding)
        };
        let places = self.record.places.get(&self.needs.address).into_iter().flatten().copied();
        departures(&spans(places, self.end), self.end).iter().filter_map(finding).collect()
    }

    /// Whether a leader may have been unable to follow a check's runs, from the last that passed until the move.
    fn are_runs_unknown(&self, departure: &Departure, check: &CheckConfig) -> bool {
        let Departure { holder, successor, ref gap } = *departure;
        let hosts = successor.into_iter().chain([holder]);
        let failures = hosts.filter_map(|host| self.last_failure(host, check, gap.end));
        let first = failures.map(|failure| failure.start).min().unwrap_or(gap.start);
        let last_passed = before(first, check.every);

        // TCP backs off, and may stay silent for as long again.
        let interruptions = self.actual.times_with(gap.end, |faults| {
            !faults.cuts.is_empty() || faults.any_has(Trouble::NO_TCP | Trouble::LOSS)
        });
        interruptions.iter().any(|time| time.end + length(time).min(RECOVERY) + REPAIR >= last_passed)
            || self.actual.during(last_passed..gap.end).any_has(Trouble::STARTING)
    }

    /// One of the checks that are down on the holder, if the successor shares the failure of each throughout a time.
    fn shared_check(&self, holder: HostId, successor: HostId, time: &Range<Moment>) -> Option<&CheckConfig> {
        let mut shared = None;
        for check in &self.ideal.config().checks {
            let own = self.last_failure(holder, check, time.start + AT_ONCE);
            let Some(own) = own.filter(|own| time.start < comes_up(own.end, check)) else { continue };
            let other = self.last_failure(successor, check, time.start)?;
            let (first, last) = (own.start.min(other.start), own.start.max(other.start));
            let are_together = last.since(first) <= check.every && last < own.end.min(other.end);
            let mut until = other.end;
            if until != Moment::NEVER && !self.needs.cannot_serve_without(check) {
                // The holder gets one more run, and the time to come up if that passes.
                until += check.every;
                if own.end <= until {
                    until = until.max(comes_up(own.end, check));
                }
            }
            if check.role || !are_together || time.end >= until {
                return None;
            }
            shared = Some(check);
        }
        shared
    }

    /// A host's last series of failed runs that has begun by then, if a run has passed before it.
    fn last_failure(&self, host: HostId, check: &CheckConfig, by: Moment) -> Option<Range<Moment>> {
        let turns =
            Vec::from_iter(self.record.turns[host.index()].iter().filter(|it| it.check == check.name));
        let first = turns.iter().rposition(|turn| turn.at <= by && !turn.has_passed)?;
        let end = turns[first..].iter().find(|turn| turn.has_passed).map_or(Moment::NEVER, |turn| turn.at);
        turns[..first].last()?.has_passed.then_some(turns[first].at..end)
    }

    /// Whether the address might have moved there even if both checks had gone down at the same instant.
    fn has_other_reason(&self, departure: &Departure) -> bool {
        let Departure { holder, successor, ref gap } = *departure;
        let has_trouble = self.assumed.within(Moment::START..gap.end).any(|(time, faults)| {
            time.end + self.ideal.reaction(faults) >= gap.start
                && (faults.has(holder, OTHER_REASONS) || self.ideal.may_lose_its_lease(faults, holder))
        });
        let is_starting = is_starting(&self.actual, gap.start, START_UP + self.ideal.long_timing());
        // A move may have begun towards a third host whose runs were still passing.
        let fails_meanwhile = |turn: &Turn| (before(gap.start, AT_ONCE)..gap.end).contains(&turn.at);
        let mut third = self.ideal.servers().filter(|host| *host != holder && Some(*host) != successor);
        has_trouble
            || third.any(|host| self.record.turns[host.index()].iter().any(fails_meanwhile))
            || successor.is_some_and(|host| self.may_be_chosen(holder, host, gap.end, is_starting))
            || !self.requested_targets(gap.end).is_empty()
    }
}

/// When a check is up again whose runs pass from then on.
fn comes_up(passed: Moment, check: &CheckConfig) -> Moment {
    let more: Duration = check.every.times(check.up_after.saturating_sub(1).into());
    Moment(passed.0.saturating_add(more.0))
}
