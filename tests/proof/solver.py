"""Asks Z3 about a model: for a proof by induction, or for an example of a run."""

from dataclasses import replace

import z3
from permits import Model, State, Step
from z3 import And, BoolRef, Not

# A limit of work instead of time, so that the result is the same on every machine.
EFFORT = 20_000_000


def follows(facts: list[BoolRef], goal: BoolRef) -> bool:
    """Whether Z3 proves the goal. An unknown result is no proof."""
    solver = z3.Solver()
    solver.set(rlimit=EFFORT)
    return solver.check(And(*facts, Not(goal))) == z3.unsat


def unproved(model: Model) -> str | None:
    """The first part of the induction that fails."""
    state = model.any_state()
    if not follows([*model.axioms(), model.start(state)], And(model.invariants(state))):
        return "start"
    known = model.axioms() + model.invariants(state)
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
        self.solver.add(*model.axioms(), model.start(self.states[0]))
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
