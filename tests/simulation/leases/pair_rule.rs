//! Model check of a pair's rule, with its hand-over between heartbeats and beacons: two hosts never answer for one address.
//!
//! The real [`PairRule`] runs in steps of one tick. The leases are replaced by something worse: at any time a leader may assign
//! the address to either node, or to both. Heartbeats pass, are lost or are held up without limit, in each direction. Beacons
//! arrive within the notice. Daemons restart, die, and stall before an input or between a decision and its effects. A paused
//! machine loses what arrives. A drained address keeps answering while its units stop. Either host may get any rank.

use std::net::{IpAddr, Ipv4Addr};

use standin_cluster::pair_rule::{Heard, Mark, PairRule, Rank, Situation, Times};
use standin_core::time::{Duration, Instant};
use standin_leases::message::Lists;
use standin_leases::{Plant, Plants};
use stateright::{Checker, HasDiscoveries, Model, Property};

const ADDRESS: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 10));
const TICK: Duration = Duration(1);
const LEASE: Duration = Duration(7);
const TIMES: Times = Times { grant: Duration(8), notice: Duration(2), repeat: TICK, consent: Duration(6) };
/// Units take longer to stop than a grant lasts.
const UNITS_STOP: Duration = Duration(10);
/// Faults happen between the first two of these times, and their consequences are followed until the third.
const BEGIN: Instant = Instant(20);
const CALM: Instant = Instant(34);
const END: Instant = Instant(46);
/// The ranks of a host that offers the address.
const RANKS: [Fitness; 5] = [
    Fitness { rank: Rank::Useless, ..FULL },
    Fitness { rank: Rank::Impaired, ..FULL },
    Fitness { rank: Rank::LastResort, ..FULL },
    Fitness { has_its_weights: false, ..FULL },
    FULL,
];
const FULL: Fitness = Fitness { rank: Rank::Full, has_its_weights: true };

/// How well a host could serve, the worst first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Fitness {
    rank: Rank,
    /// No failed weighted check would cost it the address.
    has_its_weights: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Message {
    /// A heartbeat is numbered by the time at which it is sent.
    Heartbeat { number: u64, names_address: bool, echo: u64, hears: bool },
    /// The daemon that started at this time has died.
    Death(Instant),
}

/// What happens to a node's heartbeats.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
enum Path {
    #[default]
    Clear,
    Cut,
    /// What is under way is held up, and later ones are lost.
    Stuck,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Daemon {
    rule: PairRule,
    started: Instant,
    /// When this incarnation began.
    incarnation: Instant,
    /// Its lease and grant are so much longer than those of the search.
    extension: Duration,
    fitness: Fitness,
    is_assigned: bool,
    /// A leader has just assigned the address, whatever the rule says.
    is_ordered: bool,
    assigned_after: u64,
    is_admitted: bool,
    /// The address has been given up, and its units have stopped at this time.
    leaves_at: Option<Instant>,
    /// It has given the address up because of the partner's beacons.
    has_yielded: bool,
    is_flushing: bool,
    last_input: Instant,
    /// The number of the partner's newest heartbeat, and when it arrived.
    heard: (u64, Instant),
    apart_at: Instant,
    /// The effects of the last input that have not been carried out yet.
    effects: Option<(Message, Option<Mark<Duration>>)>,
    in_kernel: bool,
    fence: Instant,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Host {
    daemon: Daemon,
    stalled_until: Instant,
    /// The stall loses all that arrives.
    is_paused: bool,
    path: Path,
    has_slow_beacons: bool,
    /// Its partner has had a better rank, so it may yield.
    was_outranked: bool,
    /// The rank that it had before its last change, and until when its partner may still believe that.
    former_fitness: (Fitness, Instant),
    /// What it has sent and the other daemon has not read, each with the time of its arrival.
    messages: Vec<(Instant, Message)>,
    beacons: Vec<(Instant, Option<Mark<Duration>>)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    Assign,
    Unassign,
    Drain,
    Becomes(Fitness),
    Heartbeats(Path),
    BeaconDelayChanges,
    Restart { with_notice: bool },
    Stall { ticks: u64, before_effects: bool },
    Pause { ticks: u64 },
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct State {
    now: Instant,
    hosts: [Host; 2],
    faults_left: u8,
}

impl Daemon {
    fn start(now: Instant, is_lower: bool, plants: Plants) -> Self {
        let mut rule = PairRule::new(is_lower, plants);
        rule.configure(vec![vec![ADDRESS]]);
        rule.listen(now + TIMES.grant, |_| true);
        Self { rule, started: now, incarnation: now, last_input: now, fitness: FULL, ..Self::default() }
    }

    fn grant(&self) -> Duration {
        TIMES.grant + self.extension
    }

    fn situation(&self) -> Situation {
        Situation {
            times: Times { grant: self.grant(), ..TIMES },
            apart_at: self.apart_at,
            assigned_after: self.assigned_after,
        }
    }

    fn assign(&mut self, now: Instant, is_assigned: bool) {
        if is_assigned && !self.is_assigned {
            self.assigned_after = now.0 - 1;
        }
        self.is_assigned = is_assigned;
        self.is_admitted &= is_assigned;
    }

    fn receive(&mut self, now: Instant, message: Message) {
        match message {
            Message::Heartbeat { number, names_address, echo, hears } => {
                let echo = (echo >= self.incarnation.0).then_some((echo, Instant(echo)));
                self.rule.hear_heartbeat(now + self.grant(), Some(&lists(names_address)), echo);
                self.heard = (number, now);
                self.apart_at = if hears { now + self.grant() } else { self.apart_at };
            }
            Message::Death(started) if self.heard.0 >= started.0 => {
                self.rule.partner_died();
                self.apart_at = now;
            }
            Message::Death(_) => {}
        }
    }

    fn decide(&mut self, now: Instant, other: &mut Host) {
        if self.rule.confirm(now).is_some() {
            self.assign(now, false);
            (self.incarnation, self.in_kernel, self.leaves_at) = (now, false, None);
            self.rule.listen(now + self.grant(), |_| true);
        }
        if now.since(self.last_input) > TICK {
            self.rule.listen_after_stall(now + self.grant());
        }
        self.last_input = now;
        self.leaves_at.take_if(|at| now >= *at);
        let is_stuck = other.path == Path::Stuck;
        for (_, message) in other.messages.extract_if(.., |(at, _)| *at <= now && !is_stuck) {
            self.receive(now, message);
        }
        for (_, mark) in other.beacons.extract_if(.., |(at, _)| *at <= now) {
            let heard = Heard { grant: self.grant(), is_mutual: true };
            let situation = self.situation();
            self.rule.hear_beacon();
            let Some(mark) = mark else { continue };
            self.rule.hear_mark(now, ADDRESS, mark, heard, &situation);
        }
        if std::mem::take(&mut self.is_flushing) {
            self.rule.flushed();
        }
        self.poll(now);
        let is_ordered = std::mem::take(&mut self.is_ordered);
        if is_ordered || now >= self.apart_at {
            self.assign(now, is_ordered || self.rule.may_hold(ADDRESS));
            self.poll(now);
        }
        self.rule.sending(now, Some(now + LEASE + self.extension));
        self.fence = self.rule.fence_end().expect("it has a lease");
        let names_address = self.is_assigned || self.leaves_at.is_some();
        let hears = now.since(self.heard.1) < LEASE + self.extension;
        let heartbeat = Message::Heartbeat { number: now.0, names_address, echo: self.heard.0, hears };
        self.effects = Some((heartbeat, self.rule.marks().next().map(|(mark, _)| mark.aged(now))));
    }

    fn poll(&mut self, now: Instant) {
        let is_leaving = self.leaves_at.is_some() && !self.is_admitted;
        let mut lists = lists(self.is_assigned);
        if is_leaving && !self.is_assigned {
            lists.leaving = std::mem::take(&mut lists.offers);
        }
        let Fitness { rank, has_its_weights } = self.fitness;
        lists.lower(rank, |_, _| true);
        self.rule.follow_weights(
            &(rank == Rank::Full && !has_its_weights).then_some(ADDRESS).into_iter().collect(),
        );
        self.rule.follow(now, &lists, |_| self.is_admitted, |_| is_leaving);
        let steps = self.rule.poll(now, &self.situation());
        self.is_admitted = (self.is_admitted || !steps.acquire.is_empty()) && steps.release.is_empty();
        self.has_yielded |= !steps.release.is_empty();
        self.is_flushing |= steps.flush;
    }
}

fn lists(is_assigned: bool) -> Lists {
    let holds = is_assigned.then_some(ADDRESS).into_iter().collect();
    Lists { holds, offers: [ADDRESS].into_iter().collect(), ..Lists::default() }
}

impl Host {
    fn send(&mut self, now: Instant, message: Message) {
        let is_kept = self.path == Path::Stuck && matches!(message, Message::Death(_));
        if self.path == Path::Clear || is_kept {
            self.messages.push((now + TICK, message));
        }
    }

    fn run(&mut self, now: Instant, other: &mut Self) {
        if self.daemon.effects.is_none() {
            self.daemon.decide(now, other);
        }
        let (heartbeat, mark) = self.daemon.effects.take().expect("it has decided");
        self.daemon.in_kernel = self.daemon.is_admitted || self.daemon.leaves_at.is_some();
        let delay = if self.has_slow_beacons { TIMES.notice } else { TICK };
        // While heartbeats pass, there is no beacon without an address.
        if mark.is_some() || now >= self.daemon.apart_at {
            self.beacons.push((now + delay, mark));
        }
        self.send(now, heartbeat);
    }
}

impl State {
    fn both(&mut self, first: usize) -> [&mut Host; 2] {
        self.hosts.get_disjoint_mut([first, 1 - first]).expect("two hosts")
    }

    fn tick(&mut self) {
        for first in 0..2 {
            let (now, [host, other]) = (self.now, self.both(first));
            if now >= host.stalled_until {
                (host.stalled_until, host.is_paused) = (Instant::START, false);
                host.run(now, other);
            } else if host.is_paused {
                other.beacons.retain(|(arrival, _)| *arrival > now);
                other.messages.retain(|(arrival, _)| *arrival > now || other.path == Path::Stuck);
            }
        }
        self.now += TICK;
    }

    /// How many hosts answered at the end of the last tick.
    fn holders(&self) -> usize {
        self.hosts.iter().filter(|host| host.daemon.in_kernel && self.now <= host.daemon.fence).count()
    }

    /// None if the fault would change nothing.
    fn inject(&mut self, at: usize, fault: Fault, plants: Plants) -> Option<()> {
        let (now, [host, other]) = (self.now, self.both(at));
        let runs = now >= host.stalled_until && host.daemon.effects.is_none();
        match fault {
            Fault::Assign if runs && !host.daemon.is_assigned => host.daemon.is_ordered = true,
            Fault::Unassign if runs && host.daemon.is_assigned => host.daemon.assign(now, false),
            Fault::Drain if runs && host.daemon.is_admitted => {
                host.daemon.assign(now, false);
                host.daemon.leaves_at = Some(now + UNITS_STOP);
            }
            Fault::Becomes(fitness) if runs && fitness != host.daemon.fitness => {
                host.former_fitness = (host.daemon.fitness, now + TIMES.notice + TIMES.grant);
                host.daemon.fitness = fitness;
                // The partner's last beacon with its former rank takes up to the notice, and counts for a grant.
                let (former, until) = other.former_fitness;
                host.was_outranked |= other.daemon.fitness > fitness || now <= until && former > fitness;
                other.was_outranked |= fitness > other.daemon.fitness;
            }
            Fault::Heartbeats(path) if path != host.path => host.path = path,
            Fault::BeaconDelayChanges => host.has_slow_beacons ^= true,
            Fault::Restart { with_notice } => {
                if with_notice {
                    host.send(now, Message::Death(host.daemon.started));
                }
                (host.daemon, host.stalled_until) = (Daemon::start(now + TICK, at == 0, plants), now + TICK);
                other.beacons.retain(|(arrival, _)| *arrival > now);
            }
            Fault::Stall { ticks, before_effects } if runs => {
                if before_effects {
                    host.daemon.decide(now, other);
                }
                host.stalled_until = now + Duration(ticks);
            }
            Fault::Pause { ticks } if runs => {
                (host.stalled_until, host.is_paused) = (now + Duration(ticks), true);
            }
            Fault::Assign
            | Fault::Unassign
            | Fault::Drain
            | Fault::Becomes(_)
            | Fault::Heartbeats(_)
            | Fault::Stall { .. }
            | Fault::Pause { .. } => return None,
        }
        Some(())
    }
}

struct Search {
    faults: u8,
    plants: Plants,
}

impl Model for Search {
    type State = State;
    /// A fault on a host, or else a tick.
    type Action = Option<(usize, Fault)>;

    /// A pair in which one node serves, or none yet. Then anything happens to its heartbeats, which counts as no fault.
    fn init_states(&self) -> Vec<State> {
        let mut all = Vec::new();
        for (holder, is_slow) in [None, Some(0), Some(1)].into_iter().flat_map(|it| [(it, false), (it, true)])
        {
            let now = Instant(10);
            let daemon = |is_lower| Daemon { apart_at: BEGIN, ..Daemon::start(now, is_lower, self.plants) };
            let hosts = [true, false].map(|it| Host {
                daemon: daemon(it),
                has_slow_beacons: is_slow,
                ..Host::default()
            });
            let mut state = State { now, hosts, faults_left: self.faults };
            holder.into_iter().for_each(|at: usize| state.hosts[at].daemon.is_ordered = true);
            (now.0..BEGIN.0).for_each(|_| state.tick());
            assert_eq!(state.holders(), usize::from(holder.is_some()), "consent admits an assigned address");
            let paths = [Path::Clear, Path::Cut, Path::Stuck];
            for both in paths.into_iter().flat_map(|one| paths.map(|other| (one, other))) {
                (state.hosts[0].path, state.hosts[1].path) = both;
                all.push(state.clone());
            }
        }
        all
    }

    fn actions(&self, state: &State, actions: &mut Vec<Self::Action>) {
        actions.extend((state.now < END).then_some(None));
        if state.faults_left > 0 && state.now < CALM {
            let mut faults = vec![Fault::Assign, Fault::Unassign, Fault::Drain, Fault::BeaconDelayChanges];
            // A longer pause ends the lease, as a stall does.
            faults.push(Fault::Pause { ticks: 4 });
            faults.extend(RANKS.map(Fault::Becomes));
            faults.extend([Path::Clear, Path::Cut, Path::Stuck].map(Fault::Heartbeats));
            for flag in [false, true] {
                faults.push(Fault::Restart { with_notice: flag });
                faults.extend([5, 6, 10].map(|ticks| Fault::Stall { ticks, before_effects: flag }));
            }
            actions.extend(faults.into_iter().flat_map(|fault| [Some((0, fault)), Some((1, fault))]));
        }
    }

    fn next_state(&self, state: &State, action: Self::Action) -> Option<State> {
        let mut next = state.clone();
        if let Some((at, fault)) = action {
            next.inject(at, fault, self.plants)?;
            next.faults_left -= 1;
        } else {
            next.tick();
        }
        Some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always("one holder", |_, state: &State| state.holders() <= 1),
            // A holder yields only to a better rank. A late beacon of a leaving host must not look like another holder.
            Property::always("nobody yields", |_, state: &State| {
                state.hosts.iter().all(|host| !host.daemon.has_yielded || host.was_outranked)
            }),
        ]
    }
}

/// The steps to a split brain or a needless release, if there are any.
fn search(faults: u8, plants: Plants) -> Option<String> {
    let checker =
        Search { faults, plants }.checker().finish_when(HasDiscoveries::AnyFailures).spawn_dfs().join();
    println!("{} states with {faults} faults", checker.unique_state_count());
    let found = |name| Some((name, checker.discovery(name)?.into_vec()));
    let (broken, steps) = found("one holder").or_else(|| found("nobody yields"))?;
    let faults: Vec<_> = steps.iter().filter_map(|(state, action)| Some((state.now, (*action)??))).collect();
    let first = steps[0].0.hosts.each_ref().map(|it| (it.daemon.in_kernel, it.path, it.has_slow_beacons));
    Some(format!("`{broken}` fails from {first:?}: {faults:?} until {:?}", steps.last()?.0.now))
}

#[test]
fn no_fault_gives_a_pair_two_holders() {
    assert_eq!(search(1, Plants::default()), None);
}

#[test]
#[ignore = "slow: searches for a minute"]
fn slow_no_two_faults_give_a_pair_two_holders() {
    assert_eq!(search(2, Plants::default()), None);
}

#[test]
fn a_pair_without_heartbeats_comes_to_serve() {
    let mut all = Search { faults: 0, plants: Plants::default() }.init_states();
    for state in all.iter_mut().filter(|state| state.hosts.iter().any(|host| host.path != Path::Clear)) {
        (BEGIN.0..END.0).for_each(|_| state.tick());
        assert_eq!(state.holders(), 1, "{state:?}");
    }
}

#[test]
#[ignore = "slow: searches for a minute"]
fn slow_each_part_of_the_rule_is_needed() {
    for plant in [
        Plant::WantsBlockNothing,
        Plant::PairDoesNotListen,
        Plant::LateBeaconRenews,
        Plant::StallCountsAsSilence,
    ] {
        let found = (1..=2).find_map(|faults| search(faults, Plants::with(plant)));
        assert!(found.is_some(), "{} is not found", plant.name());
    }
}

/// A pair in which `holder` serves, and both nodes' heartbeats take `path`.
fn serving_pair(holder: usize, path: Path, plants: Plants) -> State {
    let is_meant = |state: &State| {
        state.hosts[holder].daemon.in_kernel && state.hosts.iter().all(|host| host.path == path)
    };
    Search { faults: 0, plants }.init_states().into_iter().find(is_meant).unwrap()
}

#[test]
fn without_heartbeats_the_better_rank_serves() {
    let plants = Plants::default();
    for (holder, own, theirs) in
        [0, 1].into_iter().flat_map(|at| RANKS.map(|own| RANKS.map(|theirs| (at, own, theirs)))).flatten()
    {
        let mut state = serving_pair(holder, Path::Cut, plants);
        (state.hosts[holder].daemon.fitness, state.hosts[1 - holder].daemon.fitness) = (own, theirs);
        for _ in 0..TIMES.grant.times(6).0 {
            state.tick();
            assert!(state.holders() <= 1, "{own:?} beside {theirs:?}");
        }
        let best = if theirs > own { 1 - holder } else { holder };
        assert!(state.hosts[best].daemon.in_kernel, "{own:?} beside {theirs:?}");
    }
}

#[test]
fn a_paused_standby_waits_for_a_holder_that_hangs() {
    let most_holders = |plants| {
        let mut state = serving_pair(0, Path::Cut, plants);
        (0..10).for_each(|_| state.tick());
        state.inject(1, Fault::Pause { ticks: 4 }, plants).unwrap();
        (0..3).for_each(|_| state.tick());
        state.inject(0, Fault::Stall { ticks: 30, before_effects: true }, plants).unwrap();
        let holders = (0..20).map(|_| {
            state.tick();
            state.holders()
        });
        let most = holders.max();
        assert!(state.hosts[1].daemon.in_kernel, "the standby takes over");
        most
    };
    assert_eq!(
        [Plants::default(), Plants::with(Plant::StallCountsAsSilence)].map(most_holders),
        [Some(1), Some(2)]
    );
}

/// The address is vacant, and heartbeats fail. One host is paused while the other acquires it and hangs, in every phase.
#[test]
fn an_earlier_pause_does_not_end_the_listening() {
    let plants = Plants::default();
    let is_vacant = |state: &State| state.holders() == 0;
    for first in (Search { faults: 0, plants }).init_states().into_iter().filter(is_vacant) {
        for (paused, hangs_after) in (0..8).flat_map(|ticks| [(0, ticks), (1, ticks)]) {
            let mut state = first.clone();
            for host in &mut state.hosts {
                host.daemon.fitness = Fitness::default();
                // As with real timings, a whole acquisition then fits into a pause that does not end the lease.
                host.daemon.extension = LEASE;
            }
            state.inject(paused, Fault::Pause { ticks: 4 }, plants).unwrap();
            (0..10).for_each(|_| state.tick());
            state.hosts.iter_mut().for_each(|host| host.path = Path::Cut);
            (0..20).for_each(|_| state.tick());
            state.inject(paused, Fault::Pause { ticks: 8 }, plants).unwrap();
            state.hosts.iter_mut().for_each(|host| host.daemon.fitness = FULL);
            for tick in 0..40 {
                if tick == hangs_after {
                    let hang = Fault::Stall { ticks: 50, before_effects: false };
                    state.inject(1 - paused, hang, plants).unwrap();
                }
                state.tick();
                assert!(state.holders() <= 1, "host {paused} is paused, the other hangs after {hangs_after}");
            }
            assert!(state.hosts[paused].daemon.in_kernel, "the paused host takes over");
        }
    }
}

#[test]
fn a_standby_that_stalls_again_and_again_takes_over() {
    let plants = Plants::default();
    let mut state = serving_pair(0, Path::Clear, plants);
    state.inject(0, Fault::Stall { ticks: 100, before_effects: false }, plants).unwrap();
    for _ in 0..8 {
        state.inject(1, Fault::Stall { ticks: 2, before_effects: false }, plants).unwrap();
        (0..3).for_each(|_| state.tick());
    }
    assert!(state.hosts[1].daemon.in_kernel);
}

/// A divided link gives a pair two holders. It is joined again while one of them waits for its units.
#[test]
fn a_holder_does_not_yield_to_a_leaving_host() {
    let plants = Plants::default();
    let roles = [(0, 0), (0, 1), (1, 0), (1, 1)];
    for ((senior, leaving), is_served) in roles.into_iter().flat_map(|it| [(it, true), (it, false)]) {
        let mut state = serving_pair(senior, Path::Cut, plants);
        for _ in 0..15 {
            state.tick();
            state.hosts.iter_mut().for_each(|host| host.beacons.clear());
        }
        assert_eq!(state.holders(), 2);
        state.inject(leaving, Fault::Drain, plants).unwrap();
        // The higher node gives up a conflict after two grants.
        state.hosts[leaving].daemon.leaves_at = Some(state.now + TIMES.grant.times(3));
        for _ in 0..TIMES.grant.times(4).0 {
            state.tick();
            // An address has no age until it is served, for example while its claim is under way.
            for (_, mark) in state.hosts[1 - leaving].beacons.iter_mut().filter(|_| !is_served) {
                *mark = mark.and(Some(Mark::Held(Duration::ZERO)));
            }
        }
        let staying = &state.hosts[1 - leaving].daemon;
        assert!(
            staying.in_kernel && !staying.has_yielded,
            "senior {senior}, leaving {leaving}, served {is_served}"
        );
        assert_eq!(state.holders(), 1);
    }
}

/// This takes longer than the search follows.
#[test]
fn a_late_death_notice_is_no_consent() {
    let holders = |plants| {
        let mut state = serving_pair(0, Path::Stuck, plants);
        for (fault, ticks) in [(Fault::Restart { with_notice: true }, 25), (Fault::Heartbeats(Path::Cut), 1)]
        {
            state.inject(0, fault, plants).unwrap();
            (0..ticks).for_each(|_| state.tick());
        }
        state.holders()
    };
    assert_eq!([Plants::default(), Plants::with(Plant::ConsentNeverExpires)].map(holders), [1, 2]);
}
