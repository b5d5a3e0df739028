"""The model of permits.py with node lists that change, as in core/leases/src/membership/changes.rs.

Majorities of different lists need not share a voter. The leader's wait makes up for that: it commits a list only one
longest grant after a majority of its own list has renewed its lease. Those voters have left all older lists, and what they
granted there has expired. No older list has a majority without them, so those lists are *retired*.

Any daemon may act as a leader. Lists need not form a chain: a leader may commit one that its successor never learns of.

Assumed, besides one daemon for each node and the fence:

- Agreement. There is one list for each version. A new list's majorities intersect those of its predecessor and of all
  committed lists that are later than the predecessor. That is the job of core/leases/src/membership.rs.
- All nodes have the same longest grant, which is `silence`.
- A voter that restarts does not return to an older list. The code does not ensure this; see docs/development/no-split-brain.md.
- Every holder needs a permit. So there are no pairs and no sole voters.
"""

import itertools
from dataclasses import dataclass
from enum import Enum

import z3
from permits import BOOL, REAL, Function, Model, State, Step, updated
from z3 import And, BoolRef, ExprRef, If, Implies, Not, Or

# The voters of a finite model's lists, which replace voter 0 with voter 3. The first and the last have disjoint majorities.
FINITE_LISTS = [{0, 1, 2}, {0, 1, 2, 3}, {1, 2, 3}]
FINITE_MAJORITIES = [
    (index, set(majority))
    for index, voters in enumerate(FINITE_LISTS)
    for majority in itertools.combinations(sorted(voters), len(voters) // 2 + 1)
]


class ChangeGuard(Enum):
    """A condition or an assumption of changes. prove.py shows a split brain without each."""

    LEADER_WAITS = "the leader waits for one longest grant between two lists"
    SAME_LIST = "a voter grants only heartbeats under its own list"
    AGREEMENT = "a list's majorities intersect those of its predecessor"
    NO_RETURN = "a voter that restarts keeps its list"


@dataclass(frozen=True)
class ChangingState(State):
    """Each field is a function of what its comment lists."""

    committed: Function  # list
    # `Membership`.
    uses: Function  # voter: its list
    # `Voters`.
    is_renewed: Function  # daemon: whether it has an `active_since`
    active_since: Function  # daemon
    # Only the proof needs to remember these.
    renewed_by: Function  # daemon: the majority behind `active_since`
    retired: Function  # list
    retired_by: Function  # list: the majority of a later list whose grants a leader has waited out


class ChangingModel(Model):
    """The rule for any number of lists, perhaps `without` one guard. A `finite` model has `FINITE_LISTS`."""

    FINITE_SIZES = Model.FINITE_SIZES | {
        "voter": len(set().union(*FINITE_LISTS)),
        "majority": len(FINITE_MAJORITIES),
        "list": len(FINITE_LISTS),
    }

    def __init__(self, without: Enum | None = None, finite: bool = False) -> None:
        super().__init__(without, finite)
        self.List = self._sort("list", finite)
        self.first = z3.FreshConst(self.List)
        self.version = z3.Function("version", self.List, REAL)
        self.sent_under = z3.Function("sent_under", self.Heartbeat, self.List)
        self.list_of = z3.Function("list_of", self.Majority, self.List)
        # Whether each majority of one list shares a voter with each of the other.
        self.overlap = z3.Function("overlap", self.List, self.List, BOOL)

    # The steps of permits.py that depend on lists.

    def open(self, s: ChangingState) -> Step:
        """`Permits::set_voters`, then `open` or `extend`. The holder may use any committed list, however old.

        It keeps its grants when its list changes, so those under older lists count too.
        """
        step = super().open(s)
        d, after = step.arguments[0], step.apply(s)
        return step.extended(self._counts_under_its_list(after, d))

    def reserve(self, s: ChangingState) -> Step:
        """`Reservations::reserve`, which `lease_received` calls only for a message under the voter's own list."""
        step = super().reserve(s)
        v, h = step.arguments
        return step.extended(self.guard(ChangeGuard.SAME_LIST, self.sent_under(h) == s.uses(v)))

    def restart(self, s: ChangingState) -> Step:
        """`Membership::new`: the voter uses the list that it has stored."""
        step, stored = super().restart(s), z3.FreshConst(self.List)
        v = step.arguments[0]
        is_current = self.guard(ChangeGuard.NO_RETURN, stored == s.uses(v), s.committed(stored))
        return step.extended(is_current, uses=updated(s.uses, [v], stored))

    # The steps of a change.

    def activate(self, s: ChangingState) -> Step:
        """`Membership::activate`: a voter switches to a later committed list, and keeps its reservations."""
        v, new = z3.FreshConst(self.Voter), z3.FreshConst(self.List)
        return Step([v, new], And(s.committed(new), self._is_older(s.uses(v), new)), {"uses": updated(s.uses, [v], new)})

    def renewed(self, s: ChangingState) -> Step:
        """`Voters::renewed`: a majority has granted a heartbeat under its list. Some may have moved on since."""
        d, majority = z3.FreshConst(self.Daemon), z3.FreshConst(self.Majority)
        return Step(
            [d, self.list_of(majority)],
            And(s.committed(self.list_of(majority)), self._has_left_older_lists(s, majority)),
            {
                "is_renewed": updated(s.is_renewed, [d], True),
                "active_since": updated(s.active_since, [d], s.now()),
                "renewed_by": updated(s.renewed_by, [d], majority),
            },
        )

    def commit(self, s: ChangingState) -> Step:
        """`Membership::drive_proposal`, which `next_step` permits if `voters_are_settled`. The new list may have the same voters."""
        d, new = z3.FreshConst(self.Daemon), z3.FreshConst(self.List)
        own = self.list_of(s.renewed_by(d))
        voters_are_settled = s.active_since(d) + self.silence <= s.now()
        is_agreed = self.every(
            [self.List], lambda k: Implies(And(s.committed(k), Not(self._is_older(k, own))), self.overlap(k, new))
        )

        def retires(k: ExprRef) -> BoolRef:
            return And(s.committed(k), Not(s.retired(k)), self._is_older(k, own))

        return Step(
            [d, new],
            And(
                s.is_renewed(d),
                self._is_older(own, new),
                self.guard(ChangeGuard.LEADER_WAITS, voters_are_settled),
                self.guard(ChangeGuard.AGREEMENT, is_agreed),
            ),
            {
                "committed": updated(s.committed, [new], True),
                "retired": lambda k: Or(s.retired(k), retires(k)),
                "retired_by": lambda k: If(retires(k), s.renewed_by(d), s.retired_by(k)),
            },
        )

    STEPS = (*Model.STEPS, "activate", "renewed", "commit")

    # What is to be proved. The theorem is still `one_holder`.

    def start(self, s: ChangingState) -> BoolRef:
        """All voters use the only committed list."""
        return And(
            super().start(s),
            self.every([self.Voter], lambda v: s.uses(v) == self.first),
            self.every([self.Daemon], lambda d: Not(s.is_renewed(d))),
            self.every([self.List], lambda k: And(s.committed(k) == (k == self.first), Not(s.retired(k)))),
        )

    def invariants(self, s: ChangingState) -> list[BoolRef]:
        """With those of permits.py, they show that two open fences rest on lists that overlap."""

        def renewal_limits_older_grants(d: ExprRef) -> BoolRef:
            majority = s.renewed_by(d)
            return Implies(
                s.is_renewed(d),
                And(
                    s.committed(self.list_of(majority)),
                    self._has_left_older_lists(s, majority),
                    self._older_grants_end_by(s, majority, s.active_since(d) + self.silence),
                ),
            )

        def retired_list_has_lost_its_majority(k: ExprRef) -> BoolRef:
            majority = s.retired_by(k)
            return Implies(
                s.retired(k),
                And(
                    self._is_older(k, self.list_of(majority)),
                    self.overlap(k, self.list_of(majority)),
                    self._has_left_older_lists(s, majority),
                    self._older_grants_end_by(s, majority, s.now()),
                ),
            )

        def lists_overlap_or_the_older_is_retired(j: ExprRef, k: ExprRef) -> BoolRef:
            return Implies(
                And(s.committed(j), s.committed(k), Not(self._is_older(k, j))), Or(self.overlap(j, k), s.retired(j))
            )

        def open_fence_has_a_committed_list(d: ExprRef) -> BoolRef:
            return Implies(s.now() < s.open_until(d), self._counts_under_its_list(s, d))

        return [
            *super().invariants(s),
            self.every([self.Daemon], renewal_limits_older_grants),
            self.every([self.List], retired_list_has_lost_its_majority),
            self.every([self.List, self.List], lists_overlap_or_the_older_is_retired),
            self.every([self.Daemon], open_fence_has_a_committed_list),
        ]

    # Tools.

    def any_state(self) -> ChangingState:
        """A state of which nothing is known."""
        fresh = z3.FreshFunction
        return ChangingState(
            **vars(super().any_state()),
            committed=fresh(self.List, BOOL),
            uses=fresh(self.Voter, self.List),
            is_renewed=fresh(self.Daemon, BOOL),
            active_since=fresh(self.Daemon, REAL),
            renewed_by=fresh(self.Daemon, self.Majority),
            retired=fresh(self.List, BOOL),
            retired_by=fresh(self.List, self.Majority),
        )

    def _is_older(self, one: ExprRef, other: ExprRef) -> BoolRef:
        return self.version(one) < self.version(other)

    def _counts_under_its_list(self, s: ChangingState, d: ExprRef) -> BoolRef:
        """The daemon's majority is one of a committed list, and none of its grants is under a later list."""
        own = self.list_of(s.majority(d))

        def is_not_later(v: ExprRef) -> BoolRef:
            return Implies(self.member(v, s.majority(d)), Not(self._is_older(own, self.sent_under(s.grant_of(d, v)))))

        return And(s.committed(own), self.every([self.Voter], is_not_later))

    def _has_left_older_lists(self, s: ChangingState, majority: ExprRef) -> BoolRef:
        """Each of these voters uses the majority's list, or a later one."""
        own = self.list_of(majority)
        return self.every([self.Voter], lambda v: Implies(self.member(v, majority), Not(self._is_older(s.uses(v), own))))

    def _older_grants_end_by(self, s: ChangingState, majority: ExprRef, time: ExprRef) -> BoolRef:
        """What these voters have granted under lists older than the majority's ends by that time."""

        def ends(v: ExprRef, h: ExprRef) -> BoolRef:
            is_older = self._is_older(self.sent_under(h), self.list_of(majority))
            return Implies(And(self.member(v, majority), s.granted(v, h), is_older), self.sent_at(h) + self.length(h) <= time)

        return self.every([self.Voter, self.Heartbeat], ends)

    def _majorities(self) -> BoolRef:
        """Two share a voter if their lists overlap, as each list does with itself."""
        if self.values:
            return self._finite_majorities()
        shared = z3.Function("shared", self.Majority, self.Majority, self.Voter)

        def intersect(m: ExprRef, n: ExprRef) -> BoolRef:
            v = shared(m, n)
            return Implies(self.overlap(self.list_of(m), self.list_of(n)), And(self.member(v, m), self.member(v, n)))

        return And(
            self.every([self.Majority, self.Majority], intersect),
            self.every([self.List], lambda k: self.overlap(k, k)),
            self.every([self.List, self.List], lambda j, k: self.overlap(j, k) == self.overlap(k, j)),
        )

    def _finite_majorities(self) -> BoolRef:
        lists, voters = self.values[self.List], self.values[self.Voter]
        facts = [self.first == lists[0], *(self.version(k) == index for index, k in enumerate(lists))]
        for m, (index, members) in zip(self.values[self.Majority], FINITE_MAJORITIES):
            facts += [self.list_of(m) == lists[index], *(self.member(v, m) == (i in members) for i, v in enumerate(voters))]
        disjoint = {(i, j) for i, one in FINITE_MAJORITIES for j, other in FINITE_MAJORITIES if not one & other}
        pairs = itertools.product(enumerate(lists), repeat=2)
        return And(*facts, *(self.overlap(one, other) == ((i, j) not in disjoint) for (i, one), (j, other) in pairs))
