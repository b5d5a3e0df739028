"""Proves the theorem of permits.py by induction, and shows that it is not empty and needs each guard."""

import sys
from dataclasses import replace

import z3
from permits import Guard, Model, State, Step
from z3 import And, BoolRef, Not

# A limit of work instead of time, so that the result is the same on every machine.
EFFORT = 20_000_000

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


def require(holds: bool, claim: str) -> None:
    """Prints a claim, and ends the program if it is false."""
    print(f"{'ok    ' if holds else 'FAILED'} {claim}", flush=True)
    if not holds:
        sys.exit(1)


def follows(facts: list[BoolRef], goal: BoolRef) -> bool:
    """Whether Z3 proves the goal. An unknown result is no proof."""
    solver = z3.Solver()
    solver.set(rlimit=EFFORT)
    return solver.check(And(*facts, Not(goal))) == z3.unsat


def unproved(model: Model) -> str | None:
    """The first part of the induction that fails."""
    state = model.any_state()
    if not follows([*model.axioms, model.start(state)], And(model.invariants(state))):
        return "start"
    known = model.axioms + model.invariants(state)
    for name in model.STEPS:
        step = getattr(model, name)(state)
        if not all(follows([*known, step.condition], goal) for goal in model.invariants(step.apply(state))):
            return name
    return None if follows(known, model.one_holder(state)) else "one_holder"


class Run:
    """All runs of a finite model that consist of these kinds of steps."""

    def __init__(self, model: Model, outline: str) -> None:
        self.states: list[State] = [model.any_state()]
        self.steps: list[tuple[str, Step]] = []
        self.solver = z3.Solver()
        self.solver.add(*model.axioms, model.start(self.states[0]))
        for name in outline.split():
            step, fresh = getattr(model, name)(self.states[-1]), vars(model.any_state())
            self.solver.add(step.condition)
            # Naming each new value keeps the formulas small.
            for key, value in step.changes.items():
                sorts = [fresh[key].domain(index) for index in range(fresh[key].arity())]
                self.solver.add(model.every(sorts, lambda *at, new=fresh[key], value=value: new(*at) == value(*at)))
            self.states.append(replace(self.states[-1], **{key: fresh[key] for key in step.changes}))
            self.steps.append((name, step))

    def example(self, condition: BoolRef) -> str | None:
        """One that meets a condition."""
        if self.solver.check(condition) != z3.sat:
            return None
        found = self.solver.model()
        calls = ((name, [str(found.eval(one, True)) for one in step.arguments]) for name, step in self.steps)
        return " ".join(f"{name}({', '.join(arguments)})" for name, arguments in calls)


def main() -> None:
    """Checks all claims. With `--verbose` it prints each split brain."""
    length = z3.Real("length")
    on_fast_clock, on_slow_clock = length * z3.Q(103, 100) / z3.Q(101, 100), length / z3.Q(99, 100)
    require(follows([length > 0], on_fast_clock >= on_slow_clock), "`with_drift` covers two clocks that are each 1 % off")
    failure = unproved(Model())
    require(failure is None, "one holder, for any number of voters" + (f": not at `{failure}`" if failure else ""))

    for handover in HANDOVERS:
        model = Model(finite=True)
        run = Run(model, ACQUIRE + handover + ACQUIRE)
        moments = zip([run.states[len(ACQUIRE.split())], run.states[-1]], model.values[model.Daemon])
        both_serve = And([state.now() < state.open_until(daemon) for state, daemon in moments])
        require(run.example(both_serve) is not None, f"the address can move after: {handover}")

    for guard in Guard:
        model = Model(without=guard, finite=True)
        run = Run(model, COUNTEREXAMPLES[guard] + ACQUIRE)
        split, failure = run.example(Not(model.one_holder(run.states[-1]))), unproved(Model(without=guard))
        require(bool(split and failure), f"split brain, and no proof at `{failure}`, unless {guard.value}")
        if "--verbose" in sys.argv:
            print(f"       {split}")


if __name__ == "__main__":
    main()
