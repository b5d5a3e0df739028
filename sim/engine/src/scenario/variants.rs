//! How the runs of one file differ: by the times of a sweep, by their seed, and by a planted bug. Each is written as a plain
//! scenario and read again, so what a failure prints is what has run.

use standin_base::text::Piece;
use standin_base::time::Duration;

use crate::world::time::Moment;

/// The most runs of a sweep, for each seed.
pub(super) const RUNS_MAX: u64 = 10_000;

/// The statements of a file.
#[derive(Default)]
pub(super) struct Variants<'t> {
    /// `seed N only`: the expectations apply to no other seed.
    pub(super) needs_its_seed: bool,
    pub(super) catches: Vec<Catches<'t>>,
    pub(super) first_range: Option<Piece<'t>>,
    /// What precedes the first step, except for `protocol`, `seed` and `catches`.
    header: Vec<Piece<'t>>,
    pub(super) steps: Vec<Part<'t>>,
    pub(super) end: Option<Piece<'t>>,
}

/// The header `catches PLANT INVARIANT`.
pub(super) struct Catches<'t> {
    pub(super) plant: Piece<'t>,
    pub(super) invariant: Piece<'t>,
}

/// A step, with the expectations that move with it.
pub(super) struct Part<'t> {
    pub(super) time: StepTime,
    pub(super) action: Vec<Piece<'t>>,
    pub(super) expectations: Vec<Piece<'t>>,
}

/// What follows `at`.
#[derive(Clone, Copy)]
pub(super) enum StepTime {
    Fixed(Moment),
    /// So long after the previous step of the file.
    After(Duration),
    Range {
        first: Moment,
        every: Duration,
        count: u64,
    },
}

impl StepTime {
    /// How many times it stands for.
    pub(super) const fn count(self) -> u64 {
        if let Self::Range { count, .. } = self { count } else { 1 }
    }

    /// One of those times, given that of the previous step.
    pub(super) fn in_run(self, index: u64, previous: Moment) -> Moment {
        match self {
            Self::Fixed(at) => at,
            Self::After(delay) => previous + delay,
            Self::Range { first, every, .. } => first + every.times(index),
        }
    }
}

/// One run of a file.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Variant {
    pub(super) seed: u64,
    /// Which combination of the sweep's times it has.
    pub(super) index: u64,
}

impl<'t> Variants<'t> {
    /// Adds a header or an expectation.
    pub(super) fn keep(&mut self, statement: Piece<'t>) {
        self.steps.last_mut().map_or(&mut self.header, |step| &mut step.expectations).push(statement);
    }

    /// The number of runs for each seed.
    pub(super) fn count(&self) -> u64 {
        self.steps.iter().map(|step| step.time.count()).product()
    }

    /// All runs with so many consecutive seeds.
    pub(super) fn runs(&self, first_seed: u64, seeds: u64) -> impl Iterator<Item = Variant> + use<> {
        let count = self.count();
        let seeds = (0..seeds).map(move |offset| first_seed.wrapping_add(offset));
        seeds.flat_map(move |seed| (0..count).map(move |index| Variant { seed, index }))
    }

    /// The statements of a run's plain scenario, each with its line in the file.
    pub(super) fn statements(
        &self,
        protocol: &str,
        Variant { seed, mut index }: Variant,
    ) -> Vec<(usize, String)> {
        let mut at = Moment::START;
        let mut steps = Vec::new();
        for step in &self.steps {
            at = step.time.in_run(index % step.time.count(), at);
            index /= step.time.count();
            steps.push((at, step));
        }
        steps.sort_by_key(|(at, _)| *at);

        let unchanged = |statement: &Piece<'_>| (statement.line, statement.text.to_owned());
        let mut all = vec![(1, format!("protocol {protocol}")), (1, format!("seed {seed}"))];
        all.extend(self.header.iter().map(unchanged));
        for (at, step) in steps {
            let words: Vec<_> = step.action.iter().map(|word| word.text).collect();
            all.push((step.action[0].line, format!("at {} {}", at.since(Moment::START), words.join(" "))));
            all.extend(step.expectations.iter().map(unchanged));
        }
        all.extend(self.end.iter().map(unchanged));
        all
    }
}
