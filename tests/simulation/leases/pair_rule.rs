//! Model check of a pair's rule, with its hand-over between heartbeats and beacons: two hosts never answer for one address.
//!
//! The real [`PairRule`] runs in steps of one tick. The leases are replaced by something worse: at any time a leader may assign
//! the address to either node, or to both. Heartbeats pass, are lost or are held up without limit, in each direction. Beacons
//! arrive within the notice. Daemons restart, die, and stall before an input or between a decision and its effects.

use std::net::{IpAddr, Ipv4Addr};

use standin_cluster::pair_rule::{Heard, Mark, PairRule, Situation, Times};
use standin_core::leases::message::Lists;
use standin_core::leases::{Plant, Plants};
use standin_core::time::{Duration, Instant};
use stateright::{Checker, HasDiscoveries, Model, Property};

const ADDRESS: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 10));
const TICK: Duration = Duration(1);
const LEASE: Duration = Duration(7);
const TIMES: Times = Times { grant: Duration(8), notice: Duration(2), repeat: TICK, consent: Duration(6) };
/// Faults happen between the first two of these times, and their consequences are followed until the third.
const BEGIN: Instant = Instant(20);
const CALM: Instant = Instant(34);
const END: Instant = Instant(46);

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
    is_assigned: bool,
    /// A leader has just assigned the address, whatever the rule says.
    is_ordered: bool,
    assigned_after: u64,
    is_admitted: bool,
    is_flushing: bool,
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
    path: Path,
    has_slow_beacons: bool,
    /// What it has sent and the other daemon has not read, each with the time of its arrival.
    messages: Vec<(Instant, Message)>,
    beacons: Vec<(Instant, Mark<Duration>)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    Assign,
    Unassign,
    Heartbeats(Path),
    BeaconDelayChanges,
    Restart { with_notice: bool },
    Stall { ticks: u64, before_effects: bool },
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
        Self { rule, started: now, incarnation: now, ..Self::default() }
    }

    const fn situation(&self) -> Situation {
        Situation { times: TIMES, apart_at: self.apart_at, assigned_after: self.assigned_after }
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
                self.rule.hear_heartbeat(now + TIMES.grant, Some(&lists(names_address)), echo);
                self.heard = (number, now);
                self.apart_at = if hears { now + TIMES.grant } else { self.apart_at };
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
            (self.incarnation, self.in_kernel) = (now, false);
            self.rule.listen(now + TIMES.grant, |_| true);
        }
        let is_stuck = other.path == Path::Stuck;
        for (_, message) in other.messages.extract_if(.., |(at, _)| *at <= now && !is_stuck) {
            self.receive(now, message);
        }
        for (_, mark) in other.beacons.extract_if(.., |(at, _)| *at <= now) {
            let (heard, it) = (Heard { grant: TIMES.grant, is_mutual: true }, self.situation());
            self.rule.hear(now, (ADDRESS, mark), heard, &it);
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
        self.rule.sending(now, Some(now + LEASE));
        self.fence = self.rule.fence_end().expect("it has a lease");
        let (names_address, hears) = (self.is_assigned, now.since(self.heard.1) < LEASE);
        let heartbeat = Message::Heartbeat { number: now.0, names_address, echo: self.heard.0, hears };
        self.effects = Some((heartbeat, self.rule.marks().next().map(|(mark, _)| mark.aged(now))));
    }

    fn poll(&mut self, now: Instant) {
        self.rule.follow(now, &lists(self.is_assigned), |_| self.is_admitted);
        let steps = self.rule.poll(now, &self.situation());
        self.is_admitted = (self.is_admitted || !steps.acquire.is_empty()) && steps.release.is_empty();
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
        self.daemon.in_kernel = self.daemon.is_admitted;
        let delay = if self.has_slow_beacons { TIMES.notice } else { TICK };
        self.beacons.extend(mark.map(|mark| (now + delay, mark)));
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
                host.stalled_until = Instant::START;
                host.run(now, other);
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
            Fault::Assign | Fault::Unassign | Fault::Heartbeats(_) | Fault::Stall { .. } => return None,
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
            let mut faults = vec![Fault::Assign, Fault::Unassign, Fault::BeaconDelayChanges];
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
        vec![Property::always("one holder", |_, state: &State| state.holders() <= 1)]
    }
}

/// The steps to a split brain, if there are any.
fn search(faults: u8, plants: Plants) -> Option<String> {
    let checker =
        Search { faults, plants }.checker().finish_when(HasDiscoveries::AnyFailures).spawn_dfs().join();
    println!("{} states with {faults} faults", checker.unique_state_count());
    let steps = checker.discovery("one holder")?.into_vec();
    let faults: Vec<_> = steps.iter().filter_map(|(state, action)| Some((state.now, (*action)??))).collect();
    let first = steps[0].0.hosts.each_ref().map(|it| (it.daemon.in_kernel, it.path, it.has_slow_beacons));
    Some(format!("from {first:?}: {faults:?} until {:?}", steps.last()?.0.now))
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
    for plant in [Plant::WantsBlockNothing, Plant::PairDoesNotListen, Plant::LateBeaconRenews] {
        let found = (1..=2).find_map(|faults| search(faults, Plants::with(plant)));
        assert!(found.is_some(), "{} is not found", plant.name());
    }
}

/// This takes longer than the search follows.
#[test]
fn a_late_death_notice_is_no_consent() {
    let holders = |plants| {
        let is_meant = |state: &State| {
            state.hosts[0].daemon.in_kernel && state.hosts.iter().all(|host| host.path == Path::Stuck)
        };
        let mut state = Search { faults: 0, plants }.init_states().into_iter().find(is_meant).unwrap();
        for (fault, ticks) in [(Fault::Restart { with_notice: true }, 25), (Fault::Heartbeats(Path::Cut), 1)]
        {
            state.inject(0, fault, plants).unwrap();
            (0..ticks).for_each(|_| state.tick());
        }
        state.holders()
    };
    assert_eq!([Plants::default(), Plants::with(Plant::ConsentNeverExpires)].map(holders), [1, 2]);
}
