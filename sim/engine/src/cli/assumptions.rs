//! What a campaign has shown about a guarantee: which seeds stayed within its assumptions, and how much was checked.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::report::{Paint, facts, grouped, section, seeds};
use crate::explanation::Evidence;
use crate::outcome::Outcome;

/// How many seeds with an unexpected split brain the text names.
const SEEDS_SHOWN: usize = 5;

/// The seeds of a kit with [assumptions](crate::kit::Kit::ASSUMPTIONS). Those from files of earlier releases are in no count.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Assumptions {
    /// How many seeds broke no assumption.
    within: u64,
    /// Those of them in which clients saw a split brain.
    within_with_split_brain: Vec<u64>,
    /// How many broke at least one.
    outside: u64,
    broken: BTreeMap<String, Breaches>,
    coverage: BTreeMap<String, Coverage>,
}

/// How many seeds broke one assumption, and in how many that excused a split brain.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Breaches {
    seeds: u64,
    excused: u64,
}

/// For how long an invariant was checked, and for how long it applied.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Coverage {
    checked_us: u64,
    applied_us: u64,
}

impl Assumptions {
    /// The counts of one run; `None` if its kit names no assumptions.
    pub(super) fn of(outcome: &Outcome, evidence: &Evidence) -> Option<Self> {
        let Evidence { assumptions, broken, exceptions, coverage } = evidence;
        let is_within = broken.is_empty();
        let breaches = |clause| Breaches {
            seeds: broken.contains(clause).into(),
            excused: exceptions.contains(clause).into(),
        };
        let coverage = coverage.iter().map(|&(name, checked, applied)| {
            (name.to_owned(), Coverage { checked_us: checked.0, applied_us: applied.0 })
        });
        (!assumptions.is_empty()).then(|| Self {
            within: is_within.into(),
            within_with_split_brain: Vec::from_iter(
                (is_within && outcome.has_split_brain()).then_some(outcome.seed),
            ),
            outside: (!is_within).into(),
            broken: assumptions.iter().map(|(name, clause)| ((*name).to_owned(), breaches(clause))).collect(),
            coverage: coverage.collect(),
        })
    }

    /// Adds the counts of later seeds, if they have any.
    pub(super) fn append(all: &mut Option<Self>, later: Option<&Self>) {
        let Some(later) = later else { return };
        let all = all.get_or_insert_default();
        let add = |sum: &mut u64, more: u64| *sum = sum.saturating_add(more);
        add(&mut all.within, later.within);
        add(&mut all.outside, later.outside);
        all.within_with_split_brain.extend(&later.within_with_split_brain);
        for (name, more) in &later.broken {
            let sum = all.broken.entry(name.clone()).or_default();
            add(&mut sum.seeds, more.seeds);
            add(&mut sum.excused, more.excused);
        }
        for (name, more) in &later.coverage {
            let sum = all.coverage.entry(name.clone()).or_default();
            add(&mut sum.checked_us, more.checked_us);
            add(&mut sum.applied_us, more.applied_us);
        }
    }

    /// Whether some seeds stayed within the assumptions, and none of them had a split brain.
    pub(super) const fn support_the_guarantee(&self) -> bool {
        self.within > 0 && self.within_with_split_brain.is_empty()
    }

    /// The clause that a verdict leads with.
    pub(super) fn headline(&self) -> String {
        format!("{} within the assumptions{}", seeds(self.within), self.split_brain())
    }

    /// The sections of a report on `total` seeds.
    pub(super) fn sections(&self, paint: Paint, total: u64) -> String {
        let mut counts = vec![
            ("all held", seeds(self.within) + &self.split_brain()),
            ("some broken", seeds(self.outside)),
        ];
        let unknown = total.saturating_sub(self.within).saturating_sub(self.outside);
        if unknown > 0 {
            counts.push(("unknown", format!("{}, run by an earlier release", seeds(unknown))));
        }
        let broken = self.broken.iter().filter(|(_, it)| it.seeds > 0).map(|(name, it)| {
            (name.as_str(), format!("{}, excused a split brain in {}", seeds(it.seeds), grouped(it.excused)))
        });
        let coverage = self.coverage.iter().map(|(name, it)| (name.as_str(), it.share()));
        section(paint, "assumptions of the guarantee", &facts(&counts))
            + &section(paint, "assumptions broken on purpose", &facts(&broken.collect::<Vec<_>>()))
            + &section(paint, "time checked", &facts(&coverage.collect::<Vec<_>>()))
    }

    /// What clients saw in the seeds within the assumptions, to follow their number.
    fn split_brain(&self) -> String {
        let all = &self.within_with_split_brain;
        if all.is_empty() {
            return if self.within > 0 { ", all without split brain" } else { "" }.to_owned();
        }
        let shown: Vec<_> = all.iter().take(SEEDS_SHOWN).map(u64::to_string).collect();
        let more = if all.len() > SEEDS_SHOWN { " ..." } else { "" };
        format!(", but SPLIT BRAIN in {} ({}{more})", seeds(all.len() as u64), shown.join(" "))
    }
}

impl Coverage {
    /// Rounded down, so that 100% means all the time.
    fn share(self) -> String {
        match (u128::from(self.checked_us) * 1_000).checked_div(self.applied_us.into()) {
            Some(share) => format!("{}.{}% of the time in which it applied", share / 10, share % 10),
            None => "never applied".to_owned(),
        }
    }
}
