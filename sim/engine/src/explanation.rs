//! What a report says beyond a run's [`Outcome`]: which invariants held, whether the protocol permits split brain, why
//! addresses were down, and why daemons exited. Collecting it changes neither the run nor its trace hash.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::net::IpAddr;

use standin_base::machine::{Level, Machine, Noticed};
use standin_base::time::Duration;

use crate::check::Checker;
use crate::history::ClientOperation;
use crate::kit::Kit;
use crate::outcome::{Exit, Outcome};
use crate::scenario::holders::Holders;
use crate::world::World;
use crate::world::availability::history::Sighting;
use crate::world::ids::HostId;
use crate::world::time::Moment;

/// The explanation of one run.
#[derive(Clone, Debug, Default)]
pub struct Explanation {
    /// Why this cluster permits split brain, if it does.
    permitted: Option<String>,
    /// When the protocol permits it in general.
    in_general: Option<String>,
    pub(crate) evidence: Evidence,
    /// The name and the statement of each invariant that was checked at least once.
    pub(crate) checked: Vec<(&'static str, &'static str)>,
    /// The invariants whose preconditions the run never met.
    pub(crate) unchecked: Vec<&'static str>,
    /// The last warning before each of the outcome's exits.
    exit_reasons: Vec<Option<String>>,
    /// The address that was down longest, and its downtime by cause, the longest first.
    pub(crate) downtime: Option<(IpAddr, Vec<(&'static str, Duration)>)>,
    /// What clients requested, and the answers.
    pub(crate) operations: Vec<ClientOperation>,
    /// For the snapshot of holders.
    pub(crate) holders: Holders,
    /// The last warning of each running daemon.
    warnings: BTreeMap<HostId, String>,
    /// For each address, since when which cause applies should it be down.
    causes: BTreeMap<IpAddr, Vec<(Moment, &'static str)>>,
}

/// What the checkers of a run have recorded about the guarantee against split brain.
#[derive(Clone, Debug, Default)]
pub(crate) struct Evidence {
    /// [`Kit::ASSUMPTIONS`].
    pub(crate) assumptions: &'static [(&'static str, &'static str)],
    /// The clauses of those that the run has broken.
    pub(crate) broken: Vec<&'static str>,
    /// The clauses that have excused a split brain.
    pub(crate) exceptions: Vec<&'static str>,
    /// [`Checker::coverage`].
    pub(crate) coverage: Vec<(&'static str, Duration, Duration)>,
}

impl Evidence {
    pub(crate) fn of<K: Kit>(checkers: &[Box<dyn Checker<K::Machine>>]) -> Self {
        Self {
            assumptions: K::ASSUMPTIONS,
            broken: checkers.iter().flat_map(|one| one.broken_assumptions()).collect(),
            exceptions: checkers.iter().flat_map(|one| one.exceptions()).collect(),
            coverage: checkers.iter().flat_map(|one| one.coverage()).collect(),
        }
    }

    /// A sentence that names the broken assumptions, if there are any.
    pub(crate) fn breaches(&self) -> Option<String> {
        let broken = self.assumptions.iter().filter(|(_, clause)| self.broken.contains(clause));
        let broken: Vec<_> = broken.map(|(name, clause)| format!("{name} ({clause})")).collect();
        (!broken.is_empty()).then(|| format!("Assumptions that this run broke: {}.", broken.join("; ")))
    }
}

/// What a run that passed has to admit about split brain; the greater is worse.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum SplitBrain {
    /// It would have failed the run, or the protocol has no such notion.
    Excluded,
    /// It would not have failed the run.
    Possible,
    /// It happened, and did not fail the run.
    Happened,
}

impl SplitBrain {
    /// The verdict on a run in which every invariant held.
    pub(crate) const fn passed(self) -> &'static str {
        match self {
            Self::Excluded => "Passed",
            Self::Possible => "Passed, split brain possible",
            Self::Happened => "Passed with split brain",
        }
    }
}

impl Explanation {
    /// Records a change of holder or a warning. A daemon's last warning is kept in case it exits.
    pub(crate) fn noticed<K: Kit>(
        &mut self,
        world: &World<K::Machine>,
        host: HostId,
        notice: &<K::Machine as Machine>::Notice,
    ) {
        if notice.level() >= Level::Warn {
            self.warnings.insert(host, notice.to_string());
        }
        self.holders.changes.extend(K::holder_change(notice).map(|change| (world.now(), host, change)));
        // A daemon that has exited since cannot be asked.
        let level = world.host(host).machine().map_or(notice.level(), |it| K::log_level(it, notice));
        if level >= Level::Warn {
            let own_kind = <<K::Machine as Machine>::Notice as Noticed>::KINDS[notice.kind()];
            self.holders.warnings.insert(K::event_kind(notice).unwrap_or(own_kind.into()).into_owned());
        }
    }

    /// Forgets the warnings of a host's previous daemon.
    pub(crate) fn started(&mut self, host: HostId) {
        self.warnings.remove(&host);
    }

    /// Records the reason for the next of the outcome's exits.
    pub(crate) fn exited(&mut self, host: HostId) {
        self.exit_reasons.push(self.warnings.remove(&host));
    }

    /// Records why each address would be down now.
    pub(crate) fn observe<K: Kit>(&mut self, kit: &K, world: &World<K::Machine>) {
        for (address, cause) in kit.downtime_causes(world) {
            let history = self.causes.entry(address).or_default();
            if history.last().is_none_or(|(_, last)| *last != cause) {
                history.push((world.now(), cause));
            }
        }
    }

    /// Completes the explanation at the end of the run.
    pub(crate) fn finish<K: Kit>(
        &mut self,
        kit: &K,
        world: &World<K::Machine>,
        checkers: &[Box<dyn Checker<K::Machine>>],
    ) {
        self.permitted = kit.permits_split_brain().map(K::locate_pages);
        self.in_general = K::SPLIT_BRAIN.map(K::locate_pages);
        self.evidence = Evidence::of::<K>(checkers);
        self.operations = checkers.iter().flat_map(|one| one.operations()).collect();
        let (checked, unchecked): (Vec<_>, Vec<_>) = checkers.iter().partition(|one| one.looked() > 0);
        self.checked = checked.iter().map(|one| (one.name(), one.promise())).collect();
        self.unchecked = unchecked.iter().map(|one| one.name()).collect();
        let causes = std::mem::take(&mut self.causes);
        let all = world.client_history().into_iter().filter_map(|(address, seen)| {
            Some((address, downtime_by_cause(&seen, causes.get(&address)?, world.now())))
        });
        let total = |causes: &[(&str, Duration)]| causes.iter().map(|(_, time)| time.0).sum::<u64>();
        self.downtime =
            all.filter(|(_, causes)| !causes.is_empty()).min_by_key(|(_, causes)| Reverse(total(causes)));
    }

    /// What a verdict on `outcome` has to admit about split brain, and why the protocol permits it.
    pub(crate) fn split_brain(&self, outcome: &Outcome) -> (SplitBrain, Option<String>) {
        if !outcome.has_split_brain() {
            let verdict = if self.permitted.is_some() { SplitBrain::Possible } else { SplitBrain::Excluded };
            return (verdict, self.permitted.clone());
        }
        let exceptions = &self.evidence.exceptions;
        let applied = (!exceptions.is_empty())
            .then(|| format!("A documented exception applied: {}.", exceptions.join("; ")));
        let why = match (&self.permitted, applied) {
            (Some(permitted), Some(applied)) => Some(format!("{permitted} {applied}")),
            (permitted, applied) => {
                applied.or_else(|| permitted.as_ref().or(self.in_general.as_ref()).cloned())
            }
        };
        (SplitBrain::Happened, why)
    }

    /// A line for the exits of each host that have the same reason.
    pub(crate) fn exits(&self, exits: &[Exit]) -> Vec<String> {
        let mut groups: Vec<(&Exit, Option<&str>, usize)> = Vec::new();
        for (place, exit) in exits.iter().enumerate() {
            let reason = self.exit_reasons.get(place).and_then(Option::as_deref);
            let key = (exit.host, exit.status, reason);
            match groups.iter_mut().find(|(first, reason, _)| (first.host, first.status, *reason) == key) {
                Some((.., count)) => *count += 1,
                None => groups.push((exit, reason, 1)),
            }
        }
        let line = |(first, reason, count): (&Exit, Option<&str>, usize)| {
            let repeated = if count > 1 { format!(" ({count} times in all)") } else { String::new() };
            format!(
                "{first}{repeated}{}",
                reason.map(|reason| format!(", after: {reason}")).unwrap_or_default()
            )
        };
        groups.into_iter().map(line).collect()
    }
}

/// Splits the time without an answer, from the first answer until `end`, among the causes that applied.
fn downtime_by_cause(
    seen: &[Sighting],
    causes: &[(Moment, &'static str)],
    end: Moment,
) -> Vec<(&'static str, Duration)> {
    let mut totals: BTreeMap<&'static str, u64> = BTreeMap::new();
    let ends = seen.iter().skip(1).map(|next| next.at).chain([end]);
    let periods = seen.iter().zip(ends).skip_while(|(one, _)| one.by.is_none());
    for (down, until) in periods.filter(|(one, _)| one.by.is_none()) {
        let first = causes.partition_point(|(since, _)| *since <= down.at).saturating_sub(1);
        let overlapping = causes.iter().enumerate().skip(first).take_while(|(_, (since, _))| *since < until);
        for (place, (since, cause)) in overlapping {
            let over = causes.get(place + 1).map_or(until, |(next, _)| until.min(*next));
            *totals.entry(cause).or_default() += over.since(down.at.max(*since)).0;
        }
    }
    let mut totals: Vec<_> = totals
        .into_iter()
        .filter(|(_, time)| *time > 0)
        .map(|(cause, time)| (cause, Duration(time)))
        .collect();
    totals.sort_by_key(|(_, time)| Reverse(*time));
    totals
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn downtime_is_split_among_its_causes_and_the_cold_start_is_left_out() {
        let seen = [(0, None), (10, Some(0)), (20, None), (50, Some(1)), (90, None)]
            .map(|(at, by)| Sighting { at: Moment(at), by: by.map(HostId), answering: Vec::new() });
        let causes = [(0, "quorum"), (5, "failover"), (25, "quorum"), (48, "failover"), (95, "drained")]
            .map(|(at, cause)| (Moment(at), cause));
        let expected = [("quorum", 23), ("failover", 12), ("drained", 5)];
        assert_eq!(
            downtime_by_cause(&seen, &causes, Moment(100)),
            expected.map(|(cause, time)| (cause, Duration(time)))
        );
    }
}
