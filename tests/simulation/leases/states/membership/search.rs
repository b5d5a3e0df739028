//! The search: from every state, every step of the operator, every repair and every fault that the bound allows.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::rc::Rc;

use standin_core::time::{Duration, Instant};
use standin_leases::Plants;

use super::hosts::{Event, Host, Hosts, Set, Stored, has, list_message, members};
use super::lists::View;

/// A cluster that has reached no new state for this long will reach none: an election, then the wait between two lists.
const QUIET: Duration = Duration::from_secs(2);
/// How long a leader with another file than the others stays.
pub(super) const GRACE: Duration = Duration::from_secs(3);
/// How long a repaired cluster may stay in known states without the files having won.
const STUCK: Duration = Duration::from_secs(10);
/// The longest time without an address that a move explains.
const MOVE: Duration = Duration::from_millis(200);

/// What a search looks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Violation {
    /// An address is on two hosts, and no partition of an established pair explains it.
    TwoHosts,
    /// Two lists that are in use or on a disk can have disjoint majorities.
    DisjointMajorities,
    /// The change alone, without a fault, leaves an address unserved for longer than a move.
    Outage,
    /// All faults are repaired, but the files do not win or an address is not served.
    Stuck,
}

/// What an operator does to a cluster.
#[derive(Clone, Debug, Default)]
pub(super) struct Change {
    pub(super) name: &'static str,
    /// The nodes of the cluster that serves at first, and those of them that have died since.
    pub(super) from: Set,
    pub(super) dead: Set,
    /// The disk of the first host that is not among them.
    pub(super) old_disk: Option<&'static str>,
    /// In this order; the first at once, each other at any time.
    pub(super) steps: Vec<Action>,
    /// The voters in the end.
    pub(super) to: Set,
    /// Beacons pass, so nothing excuses a split brain.
    pub(super) has_beacons: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action {
    /// These hosts read a file.
    Edit {
        hosts: Set,
        file: Set,
    },
    /// New hosts start for the first time.
    Boot(Set),
    /// The first node that leads is gone for good.
    LoseLeader,
    Crash(usize),
    Restart(usize),
    /// These hosts are cut off from the others.
    Partition(Set),
    /// This host receives nothing, but is still heard.
    Deafen(usize),
    Heal,
    /// The writes of these hosts fail from now on.
    FillDisks(Set),
    FreeDisks,
    /// A list message is lost, given by its place among the coming events.
    Lose(usize),
}

#[derive(Clone, Debug)]
struct State {
    cluster: Hosts,
    /// The hosts that will restart.
    crashed: Set,
    /// How many of the operator's steps are done.
    done: usize,
    /// What has led here.
    path: Vec<(Instant, Action)>,
}

struct Search<'a> {
    change: &'a Change,
    wanted: &'a [Violation],
    /// For each state, the run that has reached it first.
    seen: HashMap<u64, usize>,
    runs: usize,
    /// What is still to be tried without a further fault.
    pending: Vec<(Rc<State>, Action)>,
    /// The states in which a further fault is still to be tried; `None` at the bound.
    reached: Option<Vec<Rc<State>>>,
    has_faults: bool,
}

/// Searches all states with up to so many faults, those with fewer first, and returns their number.
///
/// # Errors
/// The first violation, and the way there.
pub(super) fn search(
    change: &Change,
    faults: u8,
    plants: Plants,
    wanted: &[Violation],
) -> Result<usize, String> {
    let mut search = Search {
        change,
        wanted,
        seen: HashMap::new(),
        runs: 0,
        pending: Vec::new(),
        reached: None,
        has_faults: false,
    };
    let mut starts = vec![Rc::new(State::before(change, plants))];
    for spent in 0..=faults {
        (search.reached, search.has_faults) = ((spent < faults).then(Vec::new), spent > 0);
        for state in starts {
            let actions = if spent == 0 { vec![change.steps[0]] } else { state.faults() };
            search.pending.extend(actions.into_iter().map(|action| (Rc::clone(&state), action)));
            while let Some((state, action)) = search.pending.pop() {
                let mut state = State::clone(&state);
                state.act(action);
                search.run(&mut state).map_err(|violation| {
                    format!("{}: {violation:?}{}", change.name, state.cluster.describe(&state.path))
                })?;
            }
        }
        starts = search.reached.take().unwrap_or_default();
    }
    Ok(search.seen.len())
}

impl Search<'_> {
    /// Lets time pass until the cluster is quiet, or in a state from which an earlier run has gone on.
    fn run(&mut self, state: &mut State) -> Result<(), Violation> {
        self.runs += 1;
        let Hosts { now, apart, deaf, full, .. } = state.cluster;
        let is_repaired = apart | deaf | full | state.crashed == 0 && state.done == self.change.steps.len();
        let is_calm = !self.has_faults && !state.path.iter().any(|(_, action)| *action == Action::LoseLeader);
        let (mut last, mut news_at, mut served_at) = (View::default(), now, now);
        loop {
            let (cluster, view) =
                (&state.cluster, View::of(&state.cluster, [state.crashed, state.done as u8]));
            if cluster.twice {
                self.report(Violation::TwoHosts)?;
            }
            if view != last {
                match self.seen.entry(view.fingerprint()) {
                    Entry::Occupied(first) if *first.get() != self.runs => return Ok(()),
                    Entry::Occupied(_) => {}
                    Entry::Vacant(new) => {
                        new.insert(self.runs);
                        self.visit(state)?;
                        news_at = cluster.now;
                    }
                }
                last = view;
            }
            if cluster.is_served() {
                served_at = cluster.now;
            } else if is_calm && cluster.now.since(served_at) > MOVE {
                self.report(Violation::Outage)?;
            }
            let quiet = cluster.now.since(news_at);
            let is_outdated = |at: usize| cluster.hosts[at].file != self.change.to;
            if quiet >= if state.cluster.leader().is_some_and(is_outdated) { GRACE + QUIET } else { QUIET }
                && (!is_repaired || cluster.is_served() && cluster.has_arrived_at(self.change.to))
            {
                return Ok(());
            }
            if quiet >= STUCK {
                return self.report(Violation::Stuck);
            }
            state.cluster.tick();
        }
    }

    fn report(&self, violation: Violation) -> Result<(), Violation> {
        if self.wanted.contains(&violation) { Err(violation) } else { Ok(()) }
    }

    /// Checks a new state, and notes what is to be tried in it.
    fn visit(&mut self, state: &State) -> Result<(), Violation> {
        if state.cluster.has_disjoint_majorities() {
            self.report(Violation::DisjointMajorities)?;
        }
        let Hosts { apart, deaf, full, .. } = state.cluster;
        let mut actions: Vec<Action> = members(state.crashed).map(Action::Restart).collect();
        actions.extend((apart | deaf != 0).then_some(Action::Heal));
        actions.extend((full != 0).then_some(Action::FreeDisks));
        let can_be_taken = |step: &&Action| **step != Action::LoseLeader || state.cluster.leader().is_some();
        actions.extend(self.change.steps.get(state.done).filter(can_be_taken));
        if !actions.is_empty() || self.reached.is_some() {
            let state = Rc::new(state.clone());
            self.pending.extend(actions.into_iter().map(|action| (Rc::clone(&state), action)));
            self.reached.iter_mut().for_each(|reached| reached.push(Rc::clone(&state)));
        }
        Ok(())
    }
}

impl State {
    /// A cluster that has committed its first list and serves.
    fn before(change: &Change, plants: Plants) -> Self {
        let named = change.steps.iter().map(|step| if let Action::Boot(hosts) = step { *hosts } else { 0 });
        let count = named.fold(change.from, |all, hosts| all | hosts).ilog2() as usize + 1;
        let hosts = vec![Host::default(); count];
        let mut cluster = Hosts { hosts, plants, has_beacons: change.has_beacons, ..Hosts::default() };
        if let Some(text) = change.old_disk {
            cluster.hosts[change.from.trailing_ones() as usize].disk = Some(Stored::parse(text));
        }
        let settle = |cluster: &mut Hosts| {
            cluster.run_for(QUIET.times(2));
            assert!(cluster.is_served() && cluster.has_arrived_at(change.from), "{}", change.name);
        };
        for at in members(change.from) {
            cluster.edit(at, change.from);
            cluster.start(at);
        }
        settle(&mut cluster);
        members(change.dead).for_each(|at| cluster.crash(at));
        settle(&mut cluster);
        Self { cluster, crashed: 0, done: 0, path: Vec::new() }
    }

    /// Any crash, any partition into two, one or two full disks, and the loss of any list message. With beacons, also
    /// any host that receives nothing.
    fn faults(&self) -> Vec<Action> {
        let cluster = &self.cluster;
        let mut faults: Vec<Action> = cluster.daemons().map(|(at, _)| Action::Crash(at)).collect();
        let sets = 1..1 << cluster.hosts.len();
        // A partition is named by its side without the first host.
        faults.extend(sets.clone().filter(|set| !has(*set, 0)).map(Action::Partition));
        faults.extend(cluster.daemons().filter(|_| cluster.has_beacons).map(|(at, _)| Action::Deafen(at)));
        faults.extend(sets.filter(|set: &Set| set.count_ones() <= 2).map(Action::FillDisks));
        for (place, (.., event)) in cluster.coming.iter().enumerate() {
            if matches!(event, Event::Arrives { envelope, .. } if list_message(&envelope.message).is_some()) {
                faults.push(Action::Lose(place));
            }
        }
        faults
    }

    fn act(&mut self, action: Action) {
        self.path.push((self.cluster.now, action));
        self.done +=
            usize::from(matches!(action, Action::Edit { .. } | Action::Boot(_) | Action::LoseLeader));
        match action {
            Action::Edit { hosts, file } => {
                for at in members(hosts) {
                    // As the manual demands. One new host of two would otherwise be a second cluster by itself.
                    self.cluster.hosts[at].joins_only = file.count_ones() == 2;
                    self.cluster.edit(at, file);
                }
            }
            Action::Boot(hosts) => members(hosts).for_each(|at| self.cluster.start(at)),
            Action::LoseLeader => self.cluster.crash(self.cluster.leader().expect("a node leads")),
            Action::Crash(at) => {
                self.cluster.crash(at);
                self.crashed |= 1 << at;
            }
            Action::Restart(at) => {
                self.cluster.start(at);
                self.crashed &= !(1 << at);
            }
            Action::Partition(hosts) => self.cluster.apart = hosts,
            Action::Deafen(at) => self.cluster.deaf |= 1 << at,
            Action::Heal => (self.cluster.apart, self.cluster.deaf) = (0, 0),
            Action::FillDisks(hosts) => self.cluster.full |= hosts,
            Action::FreeDisks => self.cluster.full = 0,
            Action::Lose(place) => drop(self.cluster.coming.remove(place)),
        }
    }
}
