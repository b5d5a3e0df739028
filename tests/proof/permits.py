"""A model of core/cluster/src/quorum/permits.rs, and the invariants from which "one holder" follows.

There is no leader, term or assignment: any daemon may request the address at any time. A message that was sent may arrive
at any later time, repeatedly, or never. One address stands for all. Voters, daemons and heartbeats are uninterpreted sorts,
so there may be any number of them. Times are real numbers on one true clock; prove.py has the lemma that allows this.

Assumed: any two majorities share a voter, one daemon votes for a node at a time, and the fence obeys `open_until`.
changes.py replaces the first assumption, for voters that change.
"""

import itertools
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from enum import Enum

import z3
from z3 import And, BoolRef, ExprRef, If, Implies, Not, Or, SortRef

Function = Callable[..., ExprRef]
REAL, BOOL = z3.RealSort(), z3.BoolSort()


class Guard(Enum):
    """A condition of the rule. prove.py shows a split brain without each."""

    ONE_RESERVATION = "a voter reserves the address for one daemon at a time"
    NEVER_SHRINKS = "a reservation never shrinks"
    NEWEST_RELEASES = "only a newer heartbeat ends a reservation"
    SILENCE = "a voter that has restarted is silent"
    LENGTH_LIMIT = "no reservation is longer than that silence"
    CLOSE_BEFORE_OMITTING = "the address is silent before a heartbeat omits it"
    CLOSE_BEFORE_NOTICE = "the address is silent before the death notice"
    UNBROKEN_NAMING = "only heartbeats since the last omission count"
    FROM_SENDING = "a permit counts from the sending of the heartbeat"
    MAJORITY = "a permit needs a majority"


@dataclass(frozen=True)
class State:
    """Each field is a function of what its comment lists."""

    now: Function
    # The network, which forgets nothing.
    sent: Function  # heartbeat
    granted: Function  # voter, heartbeat: the grant does not refuse the address
    dead: Function  # daemon: its death notice was sent
    # `Reservations`.
    reserved_until: Function  # voter, daemon
    newest: Function  # voter, daemon: the number of the newest heartbeat behind that reservation
    silent_until: Function  # voter
    # `Permits`.
    last_sent: Function  # daemon: the number of its last heartbeat
    last_omitted: Function  # daemon: that of the last one which omitted the address; `named_since` is the next
    open_until: Function  # daemon: until when the address may answer, including the delay of the fence
    # Only the proof needs to remember why a daemon has opened its fence.
    majority: Function  # daemon
    grant_of: Function  # daemon, voter: the heartbeat whose grant has counted


@dataclass(frozen=True)
class Step:
    """Something that may happen whenever its condition holds. Z3 chooses the arguments."""

    arguments: list[ExprRef]
    condition: BoolRef | bool
    changes: dict[str, Function] = field(default_factory=dict)

    def apply(self, state: State) -> State:
        """The state afterwards."""
        return replace(state, **self.changes)

    def extended(self, condition: BoolRef | bool, **changes: Function) -> "Step":
        """This step with a further condition, and further changes."""
        return Step(self.arguments, And(self.condition, condition), self.changes | changes)


def updated(old: Function, keys: Sequence[ExprRef], value: ExprRef | bool) -> Function:
    """`old`, but with `value` wherever the first arguments are `keys`."""
    return lambda *at: If(And([one == key for one, key in zip(at, keys)]), value, old(*at))


def later(one: ExprRef, other: ExprRef) -> ExprRef:
    """The maximum."""
    return If(one > other, one, other)


class Model:
    """The rule, perhaps `without` one guard. A `finite` model has three voters, for finding examples."""

    instances = itertools.count()
    FINITE_SIZES = {"voter": 3, "daemon": 2, "heartbeat": 3, "majority": 3}

    def __init__(self, without: Enum | None = None, finite: bool = False) -> None:
        self.without = without
        self.values: dict[SortRef, list[ExprRef]] = {}
        sorts = [self._sort(name, finite) for name in ("voter", "daemon", "heartbeat", "majority")]
        self.Voter, self.Daemon, self.Heartbeat, self.Majority = sorts

        # `Heartbeat`, and when it is sent, if ever.
        self.sender = z3.Function("sender", self.Heartbeat, self.Daemon)
        self.names = z3.Function("names", self.Heartbeat, BOOL)
        self.number = z3.Function("number", self.Heartbeat, REAL)
        self.length = z3.Function("length", self.Heartbeat, REAL)
        self.sent_at = z3.Function("sent_at", self.Heartbeat, REAL)
        self.member = z3.Function("member", self.Voter, self.Majority, BOOL)
        self.silence = z3.Real("silence")

    def axioms(self) -> list[BoolRef | bool]:
        """What holds in every state."""
        return [self.silence > 0, self.every([self.Heartbeat], lambda h: self.length(h) > 0), self._majorities()]

    # The steps of a holder.

    def send(self, s: State) -> Step:
        """`Permits::send`."""
        h = z3.FreshConst(self.Heartbeat)
        d, number = self.sender(h), self.number(h)
        return Step(
            [d, h, self.names(h)],
            And(
                Not(s.dead(d)),
                number > s.last_sent(d),
                self.sent_at(h) == s.now(),
                self.guard(Guard.CLOSE_BEFORE_OMITTING, Or(self.names(h), s.open_until(d) <= s.now())),
            ),
            {
                "sent": updated(s.sent, [h], True),
                "last_sent": updated(s.last_sent, [d], number),
                "last_omitted": updated(s.last_omitted, [d], If(self.names(h), s.last_omitted(d), number)),
            },
        )

    def open(self, s: State) -> Step:
        """`Permits::open` and `extend`: the deadline becomes any time up to `permit_end`."""
        d, majority, deadline = z3.FreshConst(self.Daemon), z3.FreshConst(self.Majority), z3.FreshReal()
        grant_of = z3.FreshFunction(self.Voter, self.Heartbeat)

        def counts(v: ExprRef) -> BoolRef:
            h = grant_of(v)
            return And(
                s.granted(v, h),
                self.sender(h) == d,
                self.guard(Guard.UNBROKEN_NAMING, self.number(h) > s.last_omitted(d)),
                deadline <= self.guard(Guard.FROM_SENDING, self.sent_at(h), s.now()) + self.length(h),
            )

        return Step(
            [d],
            And(Not(s.dead(d)), self.every([self.Voter], lambda v: Implies(self.member(v, majority), counts(v)))),
            {
                "open_until": updated(s.open_until, [d], deadline),
                "majority": updated(s.majority, [d], majority),
                "grant_of": lambda e, v: If(e == d, grant_of(v), s.grant_of(e, v)),
            },
        )

    def close(self, s: State) -> Step:
        """`Permits::close`: the address has been removed or blocked."""
        d = z3.FreshConst(self.Daemon)
        return Step([d], True, {"open_until": updated(s.open_until, [d], s.now())})

    def die(self, s: State) -> Step:
        """The guard process sends the death notice. A daemon that dies without one simply takes no more steps."""
        d = z3.FreshConst(self.Daemon)
        is_silent = self.guard(Guard.CLOSE_BEFORE_NOTICE, s.open_until(d) <= s.now())
        return Step([d], is_silent, {"dead": updated(s.dead, [d], True)})

    # The steps of a voter. It may always refuse instead, which covers rule 2.

    def reserve(self, s: State) -> Step:
        """`Reservations::reserve`. It counts from any time that is not before the sending."""
        v, h, arrived = z3.FreshConst(self.Voter), z3.FreshConst(self.Heartbeat), z3.FreshReal()
        d = self.sender(h)
        is_free = self.every([self.Daemon], lambda e: Or(e == d, s.reserved_until(v, e) <= s.now()))
        running_until = self.guard(Guard.NEVER_SHRINKS, s.reserved_until(v, d), s.now())
        newest = If(s.now() < s.reserved_until(v, d), s.newest(v, d), 0)
        return Step(
            [v, h],
            And(
                s.sent(h),
                self.names(h),
                self.sent_at(h) <= arrived,
                self.guard(Guard.ONE_RESERVATION, is_free),
                self.guard(Guard.SILENCE, s.silent_until(v) <= s.now()),
                self.guard(Guard.LENGTH_LIMIT, self.length(h) <= self.silence),
            ),
            {
                "granted": updated(s.granted, [v, h], True),
                "reserved_until": updated(s.reserved_until, [v, d], later(running_until, arrived + self.length(h))),
                "newest": updated(s.newest, [v, d], later(newest, self.number(h))),
            },
        )

    def release(self, s: State) -> Step:
        """`Reservations::release`."""
        v, h = z3.FreshConst(self.Voter), z3.FreshConst(self.Heartbeat)
        d = self.sender(h)
        return Step(
            [v, h],
            And(s.sent(h), Not(self.names(h)), self.guard(Guard.NEWEST_RELEASES, self.number(h) > s.newest(v, d))),
            {"reserved_until": updated(s.reserved_until, [v, d], s.now())},
        )

    def death_notice(self, s: State) -> Step:
        """`Reservations::death_notice`."""
        v, d = z3.FreshConst(self.Voter), z3.FreshConst(self.Daemon)
        return Step([v, d], s.dead(d), {"reserved_until": updated(s.reserved_until, [v, d], s.now())})

    def restart(self, s: State) -> Step:
        """A voter forgets all reservations."""
        v = z3.FreshConst(self.Voter)
        return Step(
            [v],
            True,
            {
                "reserved_until": updated(s.reserved_until, [v], s.now()),
                "silent_until": updated(s.silent_until, [v], s.now() + self.silence),
            },
        )

    def wait(self, s: State) -> Step:
        """Time passes."""
        then = z3.FreshReal()
        return Step([then], then > s.now(), {"now": lambda: then})

    STEPS: tuple[str, ...] = ("send", "open", "close", "die", "reserve", "release", "death_notice", "restart", "wait")

    # What is to be proved.

    def start(self, s: State) -> BoolRef:
        """Nothing has happened yet."""

        def is_blank(v: ExprRef, d: ExprRef, h: ExprRef) -> BoolRef:
            zeros = [s.reserved_until(v, d), s.newest(v, d), s.silent_until(v)]
            zeros += [s.open_until(d), s.last_sent(d), s.last_omitted(d), s.now()]
            return And(Not(s.sent(h)), Not(s.granted(v, h)), Not(s.dead(d)), *(one == 0 for one in zeros))

        return self.every([self.Voter, self.Daemon, self.Heartbeat], is_blank)

    def one_holder(self, s: State) -> BoolRef:
        """The theorem: at most one daemon's address may answer."""
        return self.every(
            [self.Daemon, self.Daemon],
            lambda d, e: Implies(And(s.now() < s.open_until(d), s.now() < s.open_until(e)), d == e),
        )

    def invariants(self, s: State) -> list[BoolRef]:
        """They hold at the start, every step keeps them, and they imply the theorem."""

        def end(h: ExprRef) -> ExprRef:
            return self.sent_at(h) + self.length(h)

        def is_usable(v: ExprRef, h: ExprRef) -> BoolRef:
            """The grant could still count towards a permit."""
            d = self.sender(h)
            return And(s.granted(v, h), s.now() < end(h), self.number(h) > s.last_omitted(d), Not(s.dead(d)))

        def sending_is_recorded(h: ExprRef) -> BoolRef:
            omission_is_known = Or(self.names(h), self.number(h) <= s.last_omitted(self.sender(h)))
            return Implies(s.sent(h), And(self.sent_at(h) <= s.now(), omission_is_known))

        def grant_was_requested(v: ExprRef, h: ExprRef) -> BoolRef:
            return Implies(s.granted(v, h), And(s.sent(h), self.length(h) <= self.silence))

        def voter_remembers_or_is_silent(v: ExprRef, h: ExprRef) -> BoolRef:
            d = self.sender(h)
            remembers = And(s.reserved_until(v, d) >= end(h), s.newest(v, d) >= self.number(h))
            return Implies(is_usable(v, h), Or(remembers, s.silent_until(v) >= end(h)))

        def voter_backs_one_daemon(v: ExprRef, h: ExprRef, k: ExprRef) -> BoolRef:
            return Implies(And(is_usable(v, h), is_usable(v, k)), self.sender(h) == self.sender(k))

        def open_fence_has_a_majority(d: ExprRef, v: ExprRef) -> BoolRef:
            h = s.grant_of(d, v)
            return Implies(
                And(s.now() < s.open_until(d), self.member(v, s.majority(d))),
                And(is_usable(v, h), self.sender(h) == d, s.open_until(d) <= end(h)),
            )

        return [
            self.every([self.Daemon], lambda d: s.last_omitted(d) <= s.last_sent(d)),
            self.every([self.Heartbeat], sending_is_recorded),
            self.every([self.Voter, self.Heartbeat], grant_was_requested),
            self.every([self.Voter, self.Heartbeat], voter_remembers_or_is_silent),
            self.every([self.Voter, self.Heartbeat, self.Heartbeat], voter_backs_one_daemon),
            self.every([self.Daemon, self.Voter], open_fence_has_a_majority),
        ]

    # Tools.

    def any_state(self) -> State:
        """A state of which nothing is known."""
        voter, daemon, heartbeat, fresh = self.Voter, self.Daemon, self.Heartbeat, z3.FreshFunction
        return State(
            now=fresh(REAL),
            sent=fresh(heartbeat, BOOL),
            granted=fresh(voter, heartbeat, BOOL),
            dead=fresh(daemon, BOOL),
            reserved_until=fresh(voter, daemon, REAL),
            newest=fresh(voter, daemon, REAL),
            silent_until=fresh(voter, REAL),
            last_sent=fresh(daemon, REAL),
            last_omitted=fresh(daemon, REAL),
            open_until=fresh(daemon, REAL),
            majority=fresh(daemon, self.Majority),
            grant_of=fresh(daemon, voter, heartbeat),
        )

    def every(self, sorts: Sequence[SortRef], claim: Function) -> BoolRef:
        """The claim holds for all values of these sorts."""
        if self.values or not sorts:
            return And([claim(*each) for each in itertools.product(*(self.values[sort] for sort in sorts))])
        variables = [z3.FreshConst(sort) for sort in sorts]
        return z3.ForAll(variables, claim(*variables))

    def guard(self, guard: Enum, kept: ExprRef, otherwise: ExprRef | bool = True) -> ExprRef | bool:
        """`kept`, unless this model lacks the guard."""
        return otherwise if guard == self.without else kept

    def _sort(self, name: str, finite: bool) -> SortRef:
        unique = f"{name}_{next(self.instances)}"
        if not finite:
            return z3.DeclareSort(unique)
        sort, values = z3.EnumSort(unique, [f"{name}{index}" for index in range(self.FINITE_SIZES[name])])
        self.values[sort] = values
        return sort

    def _majorities(self) -> BoolRef | bool:
        """Any two share a voter. In a finite model each is all voters but one, or without the guard only that one."""
        if self.values:
            pairs = itertools.product(enumerate(self.values[self.Voter]), enumerate(self.values[self.Majority]))
            return And([self.member(v, m) == self.guard(Guard.MAJORITY, i != j, i == j) for (i, v), (j, m) in pairs])
        shared = z3.Function("shared", self.Majority, self.Majority, self.Voter)
        intersect = self.every(
            [self.Majority, self.Majority], lambda m, n: And(self.member(shared(m, n), m), self.member(shared(m, n), n))
        )
        return self.guard(Guard.MAJORITY, intersect)
