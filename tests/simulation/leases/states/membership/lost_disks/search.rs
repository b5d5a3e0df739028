//! A breadth-first search of all states, and the check that the cluster recovers from each.

use std::collections::{HashSet, VecDeque};

use standin_core::time::Duration;

use super::super::hosts::members;
use super::Case;
use super::state::{State, Step};

/// Lists that still change after this time never settle.
const LIVELOCK: Duration = Duration::from_secs(30);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Violation {
    /// An address is on two hosts.
    Split,
    /// The repaired cluster does not recover by itself, although the case says that it does.
    NeedsForce,
    /// It does not recover, and on some host a forced quorum is refused or does not help.
    Stuck,
}

#[derive(Debug)]
pub(super) struct Failure {
    pub(super) violation: Violation,
    pub(super) trace: String,
}

#[derive(Debug, Default)]
pub(super) struct Counts {
    pub(super) states: usize,
    /// The states that still differ after the repair, and those of them that need a forced quorum.
    pub(super) repaired: usize,
    pub(super) forced: usize,
}

/// Returns the failure that takes the fewest steps, if there is one.
pub(super) fn search(case: &Case) -> Result<Counts, Failure> {
    let first = State::first(case);
    let (mut seen, mut seen_repaired) = (HashSet::from([first.key(case)]), HashSet::new());
    let (mut queue, mut forced) = (VecDeque::from([first]), 0);
    while let Some(state) = queue.pop_front() {
        for step in state.steps(case) {
            let next = state.after(step, case);
            check_holders(&next, case)?;
            if seen.insert(next.key(case)) {
                queue.push_back(next);
            }
        }
        let repaired = state.after(Step::Repair, case);
        if seen_repaired.insert(repaired.key(case)) {
            forced += usize::from(recover(repaired, case)?);
        }
    }
    Ok(Counts { states: seen.len(), repaired: seen_repaired.len(), forced })
}

/// Returns whether the recovery needs a forced quorum, which is then tried on each host.
fn recover(mut state: State, case: &Case) -> Result<bool, Failure> {
    if completes(&mut state, case)? {
        return Ok(false);
    }
    if !case.may_need_force(state.losses) {
        return Err(failure(Violation::NeedsForce, "no recovery", &state, case));
    }
    for at in members(case.to) {
        let mut forced = state.clone();
        let answer = forced.cluster.force(at);
        if answer.is_err() || !completes(&mut forced, case)? {
            let what = format!("no recovery after force-quorum on node {at}, which answers {answer:?}");
            return Err(failure(Violation::Stuck, &what, &forced, case));
        }
    }
    Ok(true)
}

/// Lets time pass until the lists have settled, and returns whether the change is complete.
fn completes(state: &mut State, case: &Case) -> Result<bool, Failure> {
    let start = state.cluster.now;
    while state.wait(case) {
        if state.cluster.now.since(start) > LIVELOCK {
            return Err(failure(Violation::Stuck, "the lists keep changing", state, case));
        }
    }
    check_holders(state, case)?;
    Ok(state.is_complete(case))
}

fn check_holders(state: &State, case: &Case) -> Result<(), Failure> {
    if state.cluster.twice && !case.tolerates_split {
        return Err(failure(Violation::Split, "an address is on two hosts", state, case));
    }
    Ok(())
}

fn failure(violation: Violation, what: &str, state: &State, case: &Case) -> Failure {
    Failure { violation, trace: format!("{case}: {what}{}", state.cluster.describe(&state.path)) }
}
