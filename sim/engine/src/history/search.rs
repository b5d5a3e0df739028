//! Searches for an order of operations that explains their answers.
//!
//! This is Lowe's just-in-time linearization ("Testing for linearizability", 2017): go through the answers in order,
//! and let operations take effect only when an answer is due. The furthest answer reached is the first wrong one.
//! These rules keep unanswered operations from making it exponential:
//!
//! - One is dropped after the last answer that could [reveal](Model::reveals) it.
//! - A position is skipped if the search has been in the same state, having used only some of its unanswered operations.
//! - Of equal requests, the earliest is used first.

use std::cell::OnceCell;
use std::collections::{BTreeMap, VecDeque};

use rustc_hash::FxHashMap;

use super::{Access, Model, Operation};

/// Beyond what each operation needs, the search takes this many steps and remembers this many positions at most.
const STEPS_MAX: usize = 30_000_000;
const POSITIONS_MAX: usize = 300_000;
const PER_OPERATION: usize = 10;
/// A failure names this many answers that would have been right.
const POSSIBLE_MAX: usize = 3;

/// The answer that the search did not get past.
pub(super) struct Stuck<M: Model> {
    /// Its operation.
    pub(super) number: usize,
    /// What the model could have answered.
    pub(super) possible: Vec<M::Answer>,
    pub(super) gave_up: bool,
}

struct Answered<'a, M: Model> {
    number: usize,
    operation: &'a Operation<M>,
    /// The answered operations that are under way when its answer comes, in order; it is the first of them.
    open: Places,
    is_revealed: OnceCell<bool>,
}

struct Unanswered<'a, M: Model> {
    operation: &'a Operation<M>,
    /// The last answer that can reveal it.
    until: usize,
    /// The previous one whose request prints the same.
    twin: Option<usize>,
}

/// Operations, by their places in a list of [`Search`].
type Places = Vec<usize>;

/// A point of the search.
#[derive(Clone, Default)]
struct Position<M> {
    /// The answer that is due.
    due: usize,
    state: M,
    /// Operations that have taken effect, and are answered later.
    early: Places,
    /// Unanswered operations that have taken effect.
    used: Places,
}

/// The positions at which one answer is due. They are searched breadth first, so that few operations are used up.
struct Level<M> {
    positions: VecDeque<Position<M>>,
    /// The next operation to try at the first position: the open ones, then the unanswered ones.
    choice: usize,
}

struct Search<'a, M: Model> {
    /// In the order of their answers.
    answered: Vec<Answered<'a, M>>,
    /// In the order of their requests.
    unanswered: Vec<Unanswered<'a, M>>,
    /// By `due`, `state` and `early`: each `used` that has been searched.
    seen: FxHashMap<(usize, M, Places), Vec<Places>>,
    steps: usize,
    positions: usize,
    furthest: usize,
    possible: Vec<M::Answer>,
}

/// Succeeds if the operations are linearizable.
pub(super) fn linearize<M: Model>(operations: &[Operation<M>]) -> Result<(), Stuck<M>> {
    let mut search = Search::new(operations);
    let allowance = PER_OPERATION * operations.len();
    let first = search.advanced(Position::default());
    let mut levels = vec![Level { positions: [first].into(), choice: 0 }];
    while let Some(level) = levels.last_mut() {
        let Some(position) = level.positions.front() else {
            levels.pop();
            continue;
        };
        if position.due == search.answered.len() {
            return Ok(());
        }
        if search.steps > STEPS_MAX + allowance || search.positions > POSITIONS_MAX + allowance {
            return Err(search.stuck(true));
        }
        let (due, next) = (position.due, search.step(position, level.choice));
        level.choice += 1;
        if level.choice == search.choices(due) {
            level.positions.pop_front();
            level.choice = 0;
        }
        match next.map(|next| search.advanced(next)).filter(|next| search.is_new(next)) {
            Some(next) if next.due == due => level.positions.push_back(next),
            Some(next) => levels.push(Level { positions: [next].into(), choice: 0 }),
            None => {}
        }
    }
    Err(search.stuck(false))
}

/// The state after an operation, if the model gives its answer.
fn after<M: Model>(state: &M, operation: &Operation<M>) -> Result<M, M::Answer> {
    let mut state = state.clone();
    let given = state.apply(&operation.request);
    if operation.answer.as_ref().is_none_or(|answer| *answer == given) { Ok(state) } else { Err(given) }
}

impl<'a, M: Model> Search<'a, M> {
    fn new(operations: &'a [Operation<M>]) -> Self {
        let with_answer = operations.iter().enumerate().filter(|(_, operation)| operation.answer.is_some());
        let mut answered: Vec<_> = with_answer
            .map(|(number, operation)| Answered {
                number,
                operation,
                open: Vec::new(),
                is_revealed: OnceCell::new(),
            })
            .collect();
        answered.sort_by_key(|it| it.operation.ended);
        for place in 0..answered.len() {
            let asked = answered[place].operation.asked;
            let during = answered[..=place].iter_mut().rev().take_while(|it| it.operation.ended > asked);
            during.for_each(|it| it.open.push(place));
        }

        let may_matter = |it: &&Operation<M>| it.end().is_none() && M::access(&it.request) != Access::Read;
        let mut open: Vec<_> = operations.iter().filter(may_matter).collect();
        open.sort_by_key(|operation| operation.asked);
        let (mut unanswered, mut texts) = (Vec::new(), BTreeMap::new());
        for operation in open {
            if let Some(until) = answered.iter().rposition(|it| it.operation.reveals(operation)) {
                let twin = texts.insert(format!("{:?}", operation.request), unanswered.len());
                unanswered.push(Unanswered { operation, until, twin });
            }
        }
        let (seen, possible) = Default::default();
        Self { answered, unanswered, seen, steps: 0, positions: 0, furthest: 0, possible }
    }

    fn stuck(self, gave_up: bool) -> Stuck<M> {
        Stuck { number: self.answered[self.furthest].number, possible: self.possible, gave_up }
    }

    /// How many operations may take effect while this answer is due.
    fn choices(&self, due: usize) -> usize {
        let Answered { operation, open, .. } = &self.answered[due];
        open.len() + self.unanswered.partition_point(|it| it.operation.asked < operation.ended)
    }

    /// Lets one more operation take effect, if it can.
    fn step(&mut self, from: &Position<M>, choice: usize) -> Option<Position<M>> {
        self.steps += 1;
        let open = &self.answered[from.due].open;
        let Some(&place) = open.get(choice) else { return self.step_unanswered(from, choice - open.len()) };
        if from.early.contains(&place) {
            return None;
        }
        let operation = self.answered[place].operation;
        match after(&from.state, operation) {
            Ok(state) => {
                let mut early = self.early_before(from, operation);
                early.push(place);
                Some(Position { due: from.due, state, early, used: from.used.clone() })
            }
            Err(given) => {
                if place == from.due {
                    self.note_mismatch(place, given);
                }
                None
            }
        }
    }

    fn step_unanswered(&self, from: &Position<M>, place: usize) -> Option<Position<M>> {
        let effect = |place: usize| {
            let Unanswered { operation, until, .. } = self.unanswered[place];
            let is_left = until >= from.due && !from.used.contains(&place);
            is_left.then(|| after(&from.state, operation).ok()).flatten()
        };
        let (state, Unanswered { operation, twin, .. }) = (effect(place)?, &self.unanswered[place]);
        if twin.and_then(effect).is_some_and(|same| same == state) {
            return None;
        }
        let (early, used) = (self.early_before(from, operation), [&from.used[..], &[place]].concat());
        Some(Position { due: from.due, state, early, used })
    }

    /// `from.early`, with the open writes that nobody reads if `next` overwrites them: they fit nowhere better.
    fn early_before(&self, from: &Position<M>, next: &Operation<M>) -> Vec<usize> {
        let overwrites = |operation: &Operation<M>| M::access(&operation.request) == Access::Overwrite;
        let (mut early, open) = (from.early.clone(), &self.answered[from.due].open);
        // To look for readers is slower than to try both orders of two operations.
        if open.len() > 2 && overwrites(next) {
            early.extend(open.iter().filter(|place| {
                let Answered { operation, is_revealed, .. } = &self.answered[**place];
                let has_reader = || self.answered.iter().any(|it| it.operation.reveals(operation));
                overwrites(operation)
                    && after(&from.state, operation).is_ok()
                    && !is_revealed.get_or_init(has_reader)
            }));
        }
        early
    }

    fn note_mismatch(&mut self, due: usize, given: M::Answer) {
        if due > self.furthest {
            (self.furthest, self.possible) = (due, Vec::new());
        }
        if due == self.furthest && self.possible.len() < POSSIBLE_MAX && !self.possible.contains(&given) {
            self.possible.push(given);
        }
    }

    /// Lets every read take effect that fits, and passes the answers of operations that have taken effect.
    fn advanced(&self, mut position: Position<M>) -> Position<M> {
        while let Some(Answered { open, .. }) = self.answered.get(position.due) {
            for place in open {
                let operation = self.answered[*place].operation;
                if M::access(&operation.request) == Access::Read
                    && !position.early.contains(place)
                    && after(&position.state, operation).is_ok()
                {
                    position.early.push(*place);
                }
            }
            if !position.early.contains(&position.due) {
                break;
            }
            position.due += 1;
            position.early.retain(|place| *place >= position.due);
        }
        position.early.sort_unstable();
        position.early.dedup();
        position.used.retain(|place| self.unanswered[*place].until >= position.due);
        position
    }

    /// Remembers a position, unless one that is at least as good has been seen.
    fn is_new(&mut self, position: &Position<M>) -> bool {
        let Position { due, state, early, used } = position;
        // Where there is no choice, searching again is cheaper than keeping a copy of the state.
        if *due == self.answered.len() || self.choices(*due) == 1 {
            return true;
        }
        let seen = self.seen.entry((*due, state.clone(), early.clone())).or_default();
        self.steps += seen.len();
        let is_new = !seen.iter().any(|fewer| fewer.iter().all(|place| used.contains(place)));
        if is_new {
            seen.push(used.clone());
            self.positions += 1;
        }
        is_new
    }
}
