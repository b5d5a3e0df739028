//! What clients asked and were answered, judged for linearizability: could one copy have given these answers,
//! taking each operation at some moment between its question and its answer?
//!
//! The search is that of `todc-utils` (Wing, Gong and Lowe). Keep a history for each key.

use std::cell::{Cell, RefCell};
use std::fmt::Debug;
use std::hash::Hash;

use todc_utils::linearizability::WGLChecker;
use todc_utils::linearizability::history::{Action, History as Actions};
use todc_utils::specifications::Specification;

use crate::check::Violation;
use crate::world::time::Moment;

/// Steps of a search times its operations, which is about its memory in bytes; then it is given up.
const EFFORT_MAX: usize = 100_000_000;
/// Operations that a failure lists.
const SHOWN: usize = 12;

/// The service as one copy would give it; it begins as its `Default`.
pub trait Model: Clone + Debug + Default + Eq + Hash {
    /// What a client asks.
    type Request: Clone + Debug;
    /// What the client is answered.
    type Answer: Clone + Debug + PartialEq;

    /// Carries a request out.
    fn apply(&mut self, request: &Self::Request) -> Self::Answer;
}

/// One value. A request of `Some` writes and `None` reads; the answer is the value afterwards.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Register<T>(pub T);

impl<T: Clone + Debug + Default + Eq + Hash> Model for Register<T> {
    type Request = Option<T>;
    type Answer = T;

    fn apply(&mut self, request: &Option<T>) -> T {
        request.iter().for_each(|value| self.0.clone_from(value));
        self.0.clone()
    }
}

/// Of what happens at one moment, what was recorded first came first.
type Stamp = (Moment, usize);

#[derive(Clone, Debug)]
struct Operation<M: Model> {
    asked: Stamp,
    request: M::Request,
    answered: Stamp,
    answer: Option<M::Answer>,
}

/// The operations of all clients.
#[derive(Clone, Debug, Default)]
pub struct History<M: Model> {
    operations: Vec<Operation<M>>,
    recorded: usize,
}

impl<M: Model> History<M> {
    /// A client asks; returns the operation's number. An operation that is never answered may take effect at
    /// any later time, or never, which makes the search long: leave out reads without an answer, and what was
    /// refused.
    pub fn ask(&mut self, at: Moment, request: M::Request) -> usize {
        self.recorded += 1;
        self.operations.push(Operation {
            asked: (at, self.recorded),
            request,
            answered: (Moment::NEVER, 0),
            answer: None,
        });
        self.operations.len() - 1
    }

    /// The operation of this number is answered.
    ///
    /// # Panics
    /// If it was not asked by then.
    pub fn answer(&mut self, number: usize, at: Moment, answer: M::Answer) {
        self.recorded += 1;
        let (operation, at) = (&mut self.operations[number], (at, self.recorded));
        assert!(operation.asked <= at, "operation {number} is answered before it was asked");
        (operation.answered, operation.answer) = (at, Some(answer));
    }

    /// Judges the history, in parts between which no operation is under way.
    ///
    /// # Errors
    /// `linearizable` if no order explains the answers; `history-too-hard` if the search was given up.
    pub fn check(&self) -> Result<(), Violation> {
        let mut all: Vec<_> = self.operations.iter().collect();
        all.sort_by_key(|operation| operation.asked);
        let mut busy = Stamp::default();
        let mut parts = all
            .chunk_by(|before, next| {
                busy = busy.max(before.answered);
                next.asked <= busy
            })
            .peekable();
        let mut states = vec![M::default()];
        while let Some(part) = parts.next() {
            let steps_left = Cell::new(EFFORT_MAX / part.len().max(100));
            let search = Search {
                part,
                is_last: parts.peek().is_none(),
                steps_left,
                reached: Cell::new(0),
                ends: RefCell::default(),
            };
            states.iter().for_each(|state| search.run(state));
            states = search.verdict(&states[0])?;
        }
        Ok(())
    }
}

/// Looks for the states in which a part of a history can end; of the last part, for one.
#[derive(Debug)]
struct Search<'a, M: Model> {
    part: &'a [&'a Operation<M>],
    is_last: bool,
    steps_left: Cell<usize>,
    /// The latest operation that was tried.
    reached: Cell<usize>,
    ends: RefCell<Vec<M>>,
}

#[derive(Clone, Debug)]
enum Step<'a, M> {
    Begin(&'a M),
    Operation(usize),
    End,
}

impl<'a, M: Model> Specification for &'a Search<'a, M> {
    type State = M;
    type Operation = (Self, Step<'a, M>);

    fn init() -> M {
        M::default()
    }

    fn apply((search, step): &Self::Operation, state: &M) -> (bool, M) {
        search.steps_left.update(|left| left.saturating_sub(1));
        let mut state = state.clone();
        let fits = match step {
            Step::Begin(first) => return (true, M::clone(first)),
            Step::Operation(at) => {
                search.reached.update(|reached| reached.max(*at));
                let Operation { request, answer, .. } = search.part[*at];
                let given = state.apply(request);
                search.steps_left.get() > 0 && answer.as_ref().is_none_or(|answer| *answer == given)
            }
            // Refused, so that the checker goes on to every other order.
            Step::End => {
                if !search.ends.borrow().contains(&state) {
                    search.ends.borrow_mut().push(state.clone());
                }
                search.is_last
            }
        };
        (fits, state)
    }
}

impl<M: Model> Search<'_, M> {
    fn run(&self, first: &M) {
        let ends = self
            .part
            .iter()
            .enumerate()
            .flat_map(|(at, it)| [(it.asked, false, at), (it.answered, true, at)]);
        let mut ends: Vec<_> = ends.collect();
        ends.sort_unstable();
        let action = |is_answer, step| {
            if is_answer { Action::Response((self, step)) } else { Action::Call((self, step)) }
        };
        let mut actions =
            Vec::from([false, true].map(|is_answer| (0, action(is_answer, Step::Begin(first)))));
        actions
            .extend(ends.into_iter().map(|(_, is_answer, at)| (at, action(is_answer, Step::Operation(at)))));
        actions.extend([false, true].map(|is_answer| (0, action(is_answer, Step::End))));
        WGLChecker::<&Search<'_, M>>::is_linearizable(Actions::from_actions(actions));
    }

    fn verdict(self, before: &M) -> Result<Vec<M>, Violation> {
        let (ends, gave_up, since) = (self.ends.take(), self.steps_left.get() == 0, self.part[0].asked.0);
        if !ends.is_empty() && (self.is_last || !gave_up) {
            return Ok(ends);
        }
        let promise = if gave_up { "history-too-hard" } else { "linearizable" };
        let mut what = if gave_up {
            format!("{} operations overlap, too many to judge; no order was found beyond:", self.part.len())
        } else {
            format!("after {before:?} at {since}, no order explains the answers up to these:")
        };
        let reached = self.reached.get();
        for Operation { asked: (asked, _), request, answered: (answered, _), answer } in
            &self.part[reached.saturating_sub(SHOWN)..=reached]
        {
            let answer = answer.as_ref().map_or("no answer".to_owned(), |it| format!("{it:?} at {answered}"));
            what += &format!("\n{asked} {request:?}: {answer}");
        }
        Err(Violation::safety(promise, what))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Asked, answered (0: never), what is written, the answer.
    fn judge(operations: impl IntoIterator<Item = (u64, u64, Option<u64>, u64)>) -> &'static str {
        let mut history = History::<Register<u64>>::default();
        for (asked, answered, request, answer) in operations {
            let number = history.ask(Moment(asked), request);
            if answered > 0 {
                history.answer(number, Moment(answered), answer);
            }
        }
        history.check().map_or_else(|broken| broken.checker, |()| "ok")
    }

    #[test]
    fn overlapping_writes_take_either_order_but_only_one() {
        for (first, second, verdict) in
            [(1, 1, "ok"), (2, 2, "ok"), (1, 2, "linearizable"), (0, 0, "linearizable")]
        {
            assert_eq!(
                judge([(1, 4, Some(1), 1), (2, 3, Some(2), 2), (5, 6, None, first), (7, 8, None, second)]),
                verdict
            );
        }
    }

    #[test]
    fn a_question_at_the_moment_of_an_answer_comes_after_it() {
        assert_eq!(judge([(1, 2, Some(1), 1), (2, 3, None, 0)]), "linearizable");
    }

    #[test]
    fn an_unanswered_write_takes_effect_late_or_never() {
        for (first, second, verdict) in [(0, 0, "ok"), (0, 1, "ok"), (1, 0, "linearizable")] {
            assert_eq!(judge([(1, 0, Some(1), 0), (5, 6, None, first), (7, 8, None, second)]), verdict);
        }
    }

    #[test]
    fn a_long_history_is_judged_and_a_tangled_one_is_given_up() {
        assert_eq!(judge((1..20_000).map(|at| (at, at, Some(at), at))), "ok");
        assert_eq!(
            judge((1..40).map(|at| (at, 0, Some(at), 0)).chain([(50, 51, None, 99)])),
            "history-too-hard"
        );
    }
}
