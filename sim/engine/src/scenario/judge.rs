//! When an expectation is kept and when it is broken: one rule for simulated clusters and real ones.

use standin_base::time::Duration;

use super::{Expectation, When};

/// One look at a fact. Times count from the expectation's step; in the simulator a look takes none.
#[derive(Clone, Copy, Debug)]
pub struct Observation {
    /// Whether the fact holds.
    pub holds: bool,
    /// When the look began: a question asked in time counts, though its answer comes later.
    pub asked: Duration,
    /// When the answer was known.
    pub known: Duration,
    /// Whether nothing more happens at that moment.
    pub over: bool,
}

/// How an expectation was broken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Breach {
    /// The claim is false at its moment.
    False,
    /// The claim is false at some time, and had to be true throughout.
    Interrupted,
    /// The claim is true before its time.
    TooEarly,
    /// The claim is still false when its time is over.
    TooLate,
    /// The claim was true from this time on, and not for long enough.
    DidNotLast(Duration),
}

impl Breach {
    /// Whether something good failed to come in time; else something bad happened.
    #[must_use]
    pub const fn is_liveness(self) -> bool {
        matches!(self, Self::TooLate | Self::DidNotLast(_))
    }
}

impl<F> Expectation<F> {
    /// When the expectation came true, or how it was broken; `None` while that is open. `held` is kept from
    /// look to look, and says since when the claim has been true.
    pub fn judge(&self, seen: Observation, held: &mut Option<Duration>) -> Option<Result<Duration, Breach>> {
        let Observation { asked, known, over, .. } = seen;
        let (so, deadline) = (seen.holds == self.holds, self.when.deadline());
        match self.when {
            When::Now => Some(if so { Ok(known) } else { Err(Breach::False) }),
            When::Throughout(_) if !so && known <= deadline => Some(Err(Breach::Interrupted)),
            When::Throughout(_) => (over && asked >= deadline).then_some(Ok(deadline)),
            When::Between(after, _) if so && known < after => Some(Err(Breach::TooEarly)),
            When::Within(_) | When::Between(..) => match *held {
                Some(since) if asked > since + self.lasting => Some(Ok(since)),
                // A claim that ends at the very moment at which it would have lasted has not lasted.
                Some(since) if so => (over && asked == since + self.lasting).then_some(Ok(since)),
                Some(since) => {
                    *held = None;
                    (known >= deadline).then_some(Err(Breach::DidNotLast(since)))
                }
                None if so && asked <= deadline => {
                    *held = Some(known);
                    (self.lasting == Duration::ZERO).then_some(Ok(known))
                }
                None => (over && asked >= deadline).then_some(Err(Breach::TooLate)),
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::world::time::Moment;

    const fn ms(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    #[test]
    fn a_question_asked_in_time_counts_though_its_answer_takes_10_ms() {
        let (within, throughout) = (When::Within(ms(100)), When::Throughout(ms(100)));
        for (when, lasting, looks, expected) in [
            (within, 0, &[(100, true)][..], Some(Ok(ms(110)))),
            (within, 0, &[(99, false)], None),
            (within, 0, &[(101, true)], Some(Err(Breach::TooLate))),
            (When::Between(ms(110), ms(200)), 0, &[(100, true)], Some(Ok(ms(110)))),
            (When::Between(ms(120), ms(200)), 0, &[(100, true)], Some(Err(Breach::TooEarly))),
            (throughout, 0, &[(101, false)], Some(Ok(ms(100)))),
            // The fact may have ended after its time.
            (throughout, 0, &[(95, false)], None),
            (throughout, 0, &[(50, false)], Some(Err(Breach::Interrupted))),
            (When::Now, 0, &[(50, false)], Some(Err(Breach::False))),
            (When::Now, 0, &[(100, true)], Some(Ok(ms(110)))),
            (within, 50, &[(30, true), (80, true), (90, true)], Some(Ok(ms(40)))),
            (within, 50, &[(10, true), (50, false), (80, true), (145, true)], Some(Ok(ms(90)))),
            // The fact has lasted, and ends before the deadline.
            (within, 50, &[(10, true), (90, false)], Some(Ok(ms(20)))),
            (within, 50, &[(80, true), (120, false)], Some(Err(Breach::DidNotLast(ms(90))))),
        ] {
            let (text, since, lasting) = (String::new(), Moment(0), ms(lasting));
            let one = Expectation { line: 1, text, steps: 0, since, when, lasting, holds: true, fact: () };
            let mut held = None;
            let judged = looks.iter().find_map(|&(at, holds)| {
                one.judge(Observation { holds, asked: ms(at), known: ms(at + 10), over: true }, &mut held)
            });
            assert_eq!(judged, expected, "{when} {looks:?}");
        }
    }
}
