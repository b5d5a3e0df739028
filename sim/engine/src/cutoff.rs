//! Ends a run early, when its result is no longer of interest.

use standin_base::machine::Machine;
use standin_base::time::Duration;

use crate::check::{Checker, Violation};
use crate::kit::Kit;
use crate::outcome::Verdict;
use crate::run::Run;
use crate::world::time::Moment;
use crate::world::{News, World};

const NAME: &str = "cutoff";

/// A checker that fails the run once a condition holds. It does not change what happens until then.
pub(crate) struct Cutoff {
    next: Moment,
    every: Duration,
    is_over: Box<dyn Fn() -> bool>,
}

impl Cutoff {
    /// Ends the run at a simulated time.
    pub(crate) fn at<K: Kit>(run: &mut Run<K>, at: Moment) {
        run.checkers.push(Box::new(Self { next: at, every: Duration::ZERO, is_over: Box::new(|| true) }));
    }

    /// Ends the run once `is_over`, which is polled at an interval of simulated time.
    pub(crate) fn when<K: Kit>(run: &mut Run<K>, every: Duration, is_over: impl Fn() -> bool + 'static) {
        run.checkers.push(Box::new(Self { next: Moment::START + every, every, is_over: Box::new(is_over) }));
    }

    /// Whether a cutoff ended the run that has this verdict.
    pub(crate) fn ended(verdict: &Verdict) -> bool {
        matches!(verdict, Verdict::Broken(violation) if violation.checker == NAME)
    }
}

impl<M: Machine> Checker<M> for Cutoff {
    fn name(&self) -> &'static str {
        NAME
    }

    fn news(&mut self, _: &World<M>, _: &News<M>) -> Result<(), Violation> {
        Ok(())
    }

    fn due(&self) -> Option<Moment> {
        Some(self.next)
    }

    fn look(&mut self, _: &World<M>) -> Result<(), Violation> {
        self.next += self.every;
        if (self.is_over)() { Err(Violation::safety(NAME, String::new())) } else { Ok(()) }
    }
}
