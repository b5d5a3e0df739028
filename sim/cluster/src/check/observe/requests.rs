//! What operators have asked for, and what they were answered: drains, moves and pins.

use std::collections::BTreeSet;
use std::net::IpAddr;

use standin_base::time::Duration;
use standin_cluster::{Maintenance, Request};
use standin_leases::Member;
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

use super::pins::{Kind, Pins};
use crate::daemon::{RunsCluster as _, Simulated};
use crate::host;
use crate::options::group_of;
use crate::settings::Layout;

/// A request to move an address.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Move {
    pub(crate) address: IpAddr,
    pub(crate) to: HostId,
    /// The daemon that was asked, and when.
    pub(crate) on: HostId,
    pub(crate) asked: Moment,
    /// When it was answered, and whether it was done.
    pub(crate) answer: Option<(Moment, bool)>,
}

/// What is known of one maintenance state of a host.
#[derive(Clone, Copy, Debug, Default)]
struct State {
    /// From when until when the host is surely in it.
    certain: Option<(Moment, Moment)>,
    /// Until when it may be in it.
    possible_until: Moment,
    /// For drains and undrains: how many may still take effect, and when the last one has.
    open: [u32; 2],
    closed: [Moment; 2],
    /// Until when it surely outlasts a restart.
    stored_until: Moment,
}

/// How long a daemon may wait for its own address before it begins to time a drain.
const START_MAX: Duration = Duration::from_secs(6);

const DRAINS: usize = 0;
const UNDRAINS: usize = 1;

#[derive(Clone, Copy, Debug)]
enum Subject {
    /// A drain or an undrain, with the index of its state.
    State { kind: usize, of: HostId, state: usize, seconds: Option<u32>, persists: bool },
    /// Indices into the moves and the pins.
    Move(usize, usize),
    /// An index into the pins.
    Pin(usize),
}

/// A request without an answer.
#[derive(Clone, Copy, Debug)]
struct Open {
    on: HostId,
    life: u32,
    index: usize,
    asked: Moment,
    subject: Subject,
}

#[derive(Clone, Debug, Default)]
struct Host {
    started: Moment,
    /// How many requests to its daemon have been seen.
    seen: usize,
    states: [State; 3],
    /// By how much its time of day was last seen to be ahead of the simulator's time, and how often its clock had jumped.
    clock_lead: i64,
    clock_jumps: u32,
    /// When its clocks have last gained time, which may end a timed drain early.
    clocks_gained: Moment,
}

impl Host {
    /// Gives up what is known of a stored drain's end if the host's clocks have gained time.
    fn follow_clocks(&mut self, world: &World<impl Simulated>, host: HostId) {
        let now = world.now();
        let there = world.host(host);
        let lead = there.time_of_day(now).saturating_sub_unsigned(now.0);
        let has_gained = lead > self.clock_lead
            || there.clock.jumps() != self.clock_jumps
            || there.clock.drift_ppm() > 100_000;
        self.clock_lead = lead;
        self.clock_jumps = there.clock.jumps();
        if !has_gained {
            return;
        }

        self.clocks_gained = now;
        let drain = &mut self.states[Maintenance::Drained as usize];
        if now < drain.stored_until && drain.stored_until != Moment::NEVER {
            drain.stored_until = now;
            drain.certain = None;
        }
    }
}

#[derive(Debug)]
pub(crate) struct Requests {
    hosts: Vec<Host>,
    open: Vec<Open>,
    pub(crate) moves: Vec<Move>,
    /// The addresses that those concerned. A move takes a whole group along, and outlasts that group.
    moved: BTreeSet<IpAddr>,
    pub(crate) pins: Pins,
}

impl Requests {
    pub(crate) fn new(hosts: usize) -> Self {
        Self {
            hosts: vec![Host::default(); hosts],
            open: Vec::new(),
            moves: Vec::new(),
            moved: BTreeSet::new(),
            pins: Pins::default(),
        }
    }

    /// A new daemon is in no maintenance state, unless it starts drained.
    pub(crate) fn started(&mut self, world: &World<impl Simulated>, host: HostId) {
        let now = world.now();
        let files = host::files(world, host);
        let it = &mut self.hosts[host.index()];
        it.follow_clocks(world, host);
        (it.started, it.seen) = (now, 0);
        for state in &mut it.states {
            (state.certain, state.possible_until) = (None, state.possible_until.min(now));
        }

        let state = &mut it.states[Maintenance::Drained as usize];
        let mut certain_until = if files.drain_removed { now } else { state.stored_until };
        match host::stored_drain(&world.host(host).disk).map(|record| record.end) {
            _ if files.drained => certain_until = Moment::NEVER,
            Some(None) => certain_until = Moment::NEVER,
            // Whatever its clock says, the drain lasts no longer than what was left of it. The start takes time too.
            Some(Some(end)) => state.possible_until = now + end.left + Duration(end.left.0 / 9) + START_MAX,
            None => {}
        }
        if now < certain_until {
            state.possible_until = state.possible_until.max(certain_until);
            state.certain = (state.open[UNDRAINS] == 0).then_some((now, certain_until));
        }
    }

    pub(crate) fn refresh(&mut self, layout: &Layout, world: &World<impl Simulated>) {
        for on in world.members() {
            self.hosts[on.index()].follow_clocks(world, on);
            let Some(activity) = host::activity(world, on) else { continue };
            let seen = std::mem::replace(&mut self.hosts[on.index()].seen, activity.requests.len());
            for (index, (request, _)) in activity.requests.iter().enumerate().skip(seen) {
                if let Some(subject) = self.asked(layout, world, on, request) {
                    self.open.push(Open {
                        on,
                        life: world.host(on).lives,
                        index,
                        asked: world.now(),
                        subject,
                    });
                }
            }
        }
        for open in std::mem::take(&mut self.open) {
            let activity = host::activity(world, open.on).filter(|_| world.host(open.on).lives == open.life);
            match activity.map(|activity| activity.requests[open.index].1) {
                Some(Some(done)) => self.answered(world.now(), open, done),
                Some(None) => self.open.push(open),
                None => {}
            }
        }
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "other requests move no address")]
    fn asked(
        &mut self,
        layout: &Layout,
        world: &World<impl Simulated>,
        on: HostId,
        request: &Request,
    ) -> Option<Subject> {
        let named = |node| named_host(layout, world, on, node);
        let (kind, node, state, seconds) = match *request {
            Request::Move { address, node, .. } => {
                self.moves.push(Move { address, to: named(node)?, on, asked: world.now(), answer: None });
                let group = with_groups(world, &[address]);
                self.moved.extend(&group);
                let pin = self.pins.asked(Kind::Move, named(node)?, group, world.now());
                return Some(Subject::Move(self.moves.len() - 1, pin));
            }
            Request::Pin { ref addresses, node } => {
                let (host, all) = (named(node)?, with_groups(world, addresses));
                self.moved.extend(&all);
                return Some(Subject::Pin(self.pins.asked(Kind::Pin, host, all, world.now())));
            }
            Request::Unpin { ref addresses, node } => {
                let host = named(node)?;
                let file = world.host(host).cluster()?.config();
                let all = addresses.iter().flat_map(|address| group_of(file, *address)).collect();
                return Some(Subject::Pin(self.pins.asked(Kind::Unpin, host, all, world.now())));
            }
            Request::Drain { node, state, seconds, .. } => (DRAINS, node, state as usize, seconds),
            Request::DrainPersistently { node, seconds, .. } => {
                (DRAINS, node, Maintenance::Drained as usize, seconds)
            }
            Request::Undrain { node, state } => (UNDRAINS, node, state as usize, None),
            _ => return None,
        };
        let of = named(node)?;
        let known = &mut self.hosts[of.index()].states[state];
        known.open[kind] += 1;
        if kind == UNDRAINS || seconds.is_some() {
            known.certain = None;
            known.stored_until = world.now();
        }
        Some(Subject::State {
            kind,
            of,
            state,
            seconds,
            persists: matches!(request, Request::DrainPersistently { .. }),
        })
    }

    fn answered(&mut self, now: Moment, open: Open, done: bool) {
        let (kind, of, state, seconds, persists) = match open.subject {
            Subject::Move(index, pin) => {
                self.moves[index].answer = Some((now, done));
                return self.pins.answered(pin, now, done);
            }
            Subject::Pin(pin) => return self.pins.answered(pin, now, done),
            Subject::State { kind, of, state, seconds, persists } => (kind, of, state, seconds, persists),
        };
        let it = &mut self.hosts[of.index()];
        let known = &mut it.states[state];
        if !done {
            // A request that was forwarded and has timed out may arrive at any time.
            known.open[kind] -= u32::from(now == open.asked || of == open.on);
            if now != open.asked {
                // It has taken effect if only the disk has failed.
                known.closed[kind] = now;
                known.possible_until = if kind == DRAINS { Moment::NEVER } else { known.possible_until };
            }
            return;
        }
        known.open[kind] -= 1;
        let is_last = known.open == [0, 0] && known.closed.iter().all(|closed| *closed <= open.asked);
        known.closed[kind] = now;
        if kind == DRAINS {
            // Clocks may run 10 % wrong.
            let end = |from: Moment, millis: u64| {
                seconds.map_or(Moment::NEVER, |seconds| {
                    from + Duration::from_millis(millis).times(seconds.into())
                })
            };
            known.possible_until = end(now, 1_100).max(if is_last { now } else { known.possible_until });
            known.certain = (is_last && it.started <= open.asked).then(|| (now, end(open.asked, 900)));
            let is_timed_well = seconds.is_none() || it.clocks_gained < open.asked;
            if persists
                && is_timed_well
                && let Some((_, until)) = known.certain
            {
                known.stored_until = until;
            }
        } else if known.closed[DRAINS] <= open.asked && it.started <= open.asked {
            known.possible_until = known.possible_until.min(now);
        }
    }

    /// Whether a host may have been in a maintenance state at any time since `from`.
    pub(crate) fn may_be_drained(&self, host: HostId, from: Moment) -> bool {
        self.hosts[host.index()]
            .states
            .iter()
            .any(|state| state.open[DRAINS] > 0 || from < state.possible_until)
    }

    /// Whether it has surely been in one from `from` until `now`.
    pub(crate) fn is_drained(&self, host: HostId, from: Moment, now: Moment) -> bool {
        let mut spans = self.hosts[host.index()].states.iter().filter_map(|state| state.certain);
        spans.any(|(begin, end)| begin <= from && now < end)
    }

    /// Whether it has surely been in one since `from`, for good, or surely in none.
    pub(crate) fn is_steady(&self, host: HostId, from: Moment) -> bool {
        !self.may_be_drained(host, from) || self.is_drained(host, from, Moment(Moment::NEVER.0 - 1))
    }

    /// Whether an operator has ever asked to move or pin one of these addresses.
    pub(crate) fn was_moved(&self, addresses: &[IpAddr]) -> bool {
        addresses.iter().any(|address| self.moved.contains(address))
    }
}

/// The host that a request to the daemon of `on` means by a node number.
pub(super) fn named_host(
    layout: &Layout,
    world: &World<impl Simulated>,
    on: HostId,
    node: u32,
) -> Option<HostId> {
    match world.host(on).cluster()?.node_list() {
        Some(list) => layout.host_at(list.get(Member(node))?.address),
        None => (host::number_after_start(world, on) == Some(node)).then_some(on),
    }
}

/// These addresses, and the others of their groups in any host's file.
pub(super) fn with_groups(world: &World<impl Simulated>, addresses: &[IpAddr]) -> BTreeSet<IpAddr> {
    let files = world.members().filter_map(|host| Some(world.host(host).cluster()?.config()));
    let groups = files.flat_map(|file| addresses.iter().flat_map(|address| group_of(file, *address)));
    groups.chain(addresses.iter().copied()).collect()
}
