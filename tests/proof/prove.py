"""Proves "one holder" for permits.py and changes.py, and shows that each model can serve and needs each guard."""

import sys
from enum import Enum

import z3
from changes import ChangeGuard, ChangingModel
from permits import Guard, Model
from solver import Run, follows, unproved
from z3 import And, Not

ACQUIRE = " send reserve reserve open "
HANDOVERS = ["wait", "close send release", "close die death_notice", "restart wait"]
# The steps after which a second daemon can acquire the address too, if the guard is missing.
COUNTEREXAMPLES = {
    Guard.ONE_RESERVATION: ACQUIRE,
    Guard.NEVER_SHRINKS: ACQUIRE + "send reserve wait",
    Guard.NEWEST_RELEASES: "send" + ACQUIRE + "release",
    Guard.SILENCE: ACQUIRE + "restart",
    Guard.LENGTH_LIMIT: ACQUIRE + "restart wait",
    Guard.CLOSE_BEFORE_OMITTING: ACQUIRE + "send release",
    Guard.CLOSE_BEFORE_NOTICE: ACQUIRE + "die death_notice",
    Guard.UNBROKEN_NAMING: "send reserve reserve send release open",
    Guard.FROM_SENDING: "send reserve reserve wait open",
    Guard.MAJORITY: ACQUIRE,
}

# Three voters get a fourth, and three of these four move on. Then one of the old voters is removed.
ADD_VOTER = " renewed wait commit activate activate activate renewed "
REMOVE_VOTER = " commit activate activate "
CHANGE_COUNTEREXAMPLES = {
    ChangeGuard.LEADER_WAITS: "renewed wait" + ACQUIRE + "commit activate activate activate renewed" + REMOVE_VOTER,
    ChangeGuard.SAME_LIST: ADD_VOTER + "wait" + ACQUIRE + REMOVE_VOTER,
    ChangeGuard.AGREEMENT: "renewed wait" + ACQUIRE + REMOVE_VOTER,
    ChangeGuard.NO_RETURN: ADD_VOTER + "restart wait" + ACQUIRE + "activate" + REMOVE_VOTER,
}


def require(holds: bool, claim: str) -> None:
    """Prints a claim, and ends the program if it is false."""
    print(f"{'ok    ' if holds else 'FAILED'} {claim}", flush=True)
    if not holds:
        sys.exit(1)


def require_proof(model: Model, claim: str) -> None:
    """The induction succeeds."""
    failure = unproved(model)
    require(failure is None, claim + (f": not at `{failure}`" if failure else ""))


def require_split_brain(kind: type[Model], guard: Enum, outline: str) -> None:
    """Without the guard the induction fails, and a second daemon can acquire the address after these steps."""
    model = kind(without=guard, finite=True)
    run = Run(model, outline + ACQUIRE)
    split, failure = run.example(Not(model.one_holder(run.states[-1]))), unproved(kind(without=guard))
    require(bool(split and failure), f"split brain, and no proof at `{failure}`, unless {guard.value}")
    if "--verbose" in sys.argv:
        print(f"       {split}")


def check_fixed_voters() -> None:
    """The claims about permits.py."""
    require_proof(Model(), "one holder, for any number of voters")
    for handover in HANDOVERS:
        model = Model(finite=True)
        run = Run(model, ACQUIRE + handover + ACQUIRE)
        moments = zip([run.states[len(ACQUIRE.split())], run.states[-1]], model.values[model.Daemon])
        both_serve = And([state.now() < state.open_until(daemon) for state, daemon in moments])
        require(run.example(both_serve) is not None, f"the address can move after: {handover}")
    for guard in Guard:
        require_split_brain(Model, guard, COUNTEREXAMPLES[guard])


def check_changing_voters() -> None:
    """The claims about changes.py."""
    require_proof(ChangingModel(), "one holder, through any number of changes of the voters")

    model = ChangingModel(finite=True)
    run = Run(model, ACQUIRE + ADD_VOTER + "wait" + REMOVE_VOTER + ACQUIRE)
    before, after = run.states[len(ACQUIRE.split())], run.states[-1]
    old, new = model.values[model.Daemon]
    both_serve = And(before.now() < before.open_until(old), after.now() < after.open_until(new))
    are_disjoint = model.every(
        [model.Voter], lambda v: Not(And(model.member(v, before.majority(old)), model.member(v, after.majority(new))))
    )
    example = run.example(And(both_serve, are_disjoint))
    require(example is not None, "the address can move to a disjoint majority after two changes")

    for guard in ChangeGuard:
        require_split_brain(ChangingModel, guard, CHANGE_COUNTEREXAMPLES[guard])


def main() -> None:
    """Checks all claims. With `--verbose` it prints each split brain."""
    length = z3.Real("length")
    on_fast_clock, on_slow_clock = length * z3.Q(103, 100) / z3.Q(101, 100), length / z3.Q(99, 100)
    require(follows([length > 0], on_fast_clock >= on_slow_clock), "`with_drift` covers two clocks that are each 1 % off")
    check_fixed_voters()
    check_changing_voters()


if __name__ == "__main__":
    main()
