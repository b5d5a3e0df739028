//! What the oracle knows of a run, besides the client's history: the faults, the connections and the status's verdict.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::ops::Range;
use std::rc::Rc;

use standin_base::time::Duration;
use standin_cluster::{Connection, Request, TimingProfile};
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;
use standin_sim_engine::world::{News, World};

use super::faults::{Faults, Orders, Trouble};
use super::policy::UnitFailure;
use super::shared::Turn;
use super::timeline::Timeline;
use crate::daemon::{RunsCluster as _, Simulated};
use crate::host;
use crate::settings::{Layout, long_timing};

/// How long after the last repair every status must be healthy. A long `timing` adds to this, and to the next.
pub(crate) const RECOVERY: Duration = Duration::from_secs(5);
/// The same after a firewall has blocked TCP, whose attempts to connect back off.
const RECOVERY_OF_TCP: Duration = Duration::from_secs(10);
/// A node whose `timing` is a duration reports "a stall of the last minute", which it counts in half minutes.
const STALL_MEMORY: Duration = Duration::from_secs(90);
/// "A restarting node counts as lost until it has run for about a second."
const START: Duration = Duration::from_secs(1);
pub(super) const TICK: Duration = Duration::from_millis(100);

#[derive(Clone, Debug)]
pub(crate) struct Record {
    pub(super) layout: Rc<Layout>,
    pub(super) periods: Timeline,
    pub(super) unit_failures: Vec<UnitFailure>,
    /// For each host, when the runs of its checks have begun to fail or to pass.
    pub(super) turns: Vec<Vec<Turn>>,
    /// Whose kernel has had each address from when on; of two, the earlier one. Clients cannot tell that while services are down.
    pub(super) places: BTreeMap<IpAddr, Vec<(Moment, Option<HostId>)>>,
    pub(super) sessions: Vec<Session>,
    /// When a host's status was not healthy, [`RECOVERY`] after the last repair.
    pub(super) alarms: Vec<(Moment, HostId)>,
    /// When some `move` has waited for its answer.
    pub(super) waiting_moves: Vec<Range<Moment>>,
    hosts: Vec<KnownHost>,
    status_due: Option<Moment>,
    /// Until then the manual lets a status complain, whatever has been repaired.
    may_complain_until: Moment,
    due: Moment,
}

/// The life of a client's connection.
#[derive(Clone, Debug)]
pub(super) struct Session {
    pub(super) connection: Connection,
    pub(super) server: HostId,
    pub(super) opened: Moment,
    /// When another host's kernel first had its address, whether a client could tell or not.
    pub(super) moved: Option<Moment>,
    /// When a leader first let another host have its address. Only exceptions ask.
    pub(super) assigned_elsewhere: Option<Moment>,
    /// From then on it cannot work any more.
    pub(super) lost: Option<Moment>,
    /// Its server still had the address then.
    pub(super) was_closed: bool,
    /// When its client learnt that.
    pub(super) reset: Option<Moment>,
}

/// A host at the last update.
#[derive(Clone, Copy, Debug, Default)]
struct KnownHost {
    /// The number of its running daemon's start.
    daemon: Option<u32>,
    started: Moment,
    power_losses: u32,
    guard_cleanups: u32,
    orders: Orders,
}

impl Record {
    pub(crate) fn new(layout: &Rc<Layout>) -> Self {
        Self {
            layout: layout.clone(),
            periods: Timeline::default(),
            unit_failures: Vec::new(),
            turns: vec![Vec::new(); layout.hosts.len()],
            places: BTreeMap::new(),
            sessions: Vec::new(),
            alarms: Vec::new(),
            waiting_moves: Vec::new(),
            hosts: vec![KnownHost::default(); layout.hosts.len()],
            status_due: None,
            may_complain_until: Moment::START,
            due: Moment::START,
        }
    }

    /// A daemon's notice changes no fault, but an assignment that comes with it may be gone by the next tick.
    pub(crate) fn read_news<M: Simulated>(&mut self, world: &World<M>, news: &[News<M>]) {
        if news.iter().any(|news| !matches!(news, News::Notice(..))) {
            self.update(world);
        } else if !news.is_empty() {
            self.follow_connections(world);
            self.follow_places(world);
        }
    }

    /// When to call [`tick`](Self::tick).
    pub(crate) const fn due(&self) -> Moment {
        self.due
    }

    /// When the status will be judged, if all faults are repaired and that is still to come.
    pub(crate) fn status_due(&self) -> Option<Moment> {
        self.status_due.map(|due| due.max(self.may_complain_until))
    }

    pub(crate) fn tick(&mut self, world: &World<impl Simulated>) {
        let now = world.now();
        self.due = now + TICK;
        self.update(world);
        if self.status_due().is_some_and(|due| due <= now) {
            self.status_due = None;
            let is_healthy = |host| host::status(world, host).is_some_and(|status| status.is_healthy());
            self.alarms.extend(world.members().find(|host| !is_healthy(*host)).map(|host| (now, host)));
        }
    }

    pub(crate) fn update(&mut self, world: &World<impl Simulated>) {
        let now = world.now();
        let mut lasting = Faults::of(&self.layout, world);
        let mut momentary = lasting.clone();
        for (host, known) in world.members().zip(&mut self.hosts) {
            let before = *known;
            momentary.hosts[host.index()] |= known.update(world, host);
            if known.unit_failures() > before.unit_failures() {
                let failure = UnitFailure { at: now, host, earlier: known.unit_failures() - 1 };
                self.may_complain_until = self.may_complain_until.max(failure.back_off_ends() + RECOVERY);
                self.unit_failures.push(failure);
            }
            let reports_stalls = matches!(self.layout.files[0].timing, TimingProfile::Failover(_));
            if reports_stalls && known.daemon.is_some() && !world.host(host).brisk() {
                self.may_complain_until = self.may_complain_until.max(now + STALL_MEMORY + RECOVERY);
            }
            if known.daemon.is_some() && now < known.started + START + long_timing(&self.layout.files[0]) {
                momentary.hosts[host.index()] |= Trouble::STARTING;
                lasting.hosts[host.index()] |= Trouble::STARTING;
            }
        }
        if lasting.any_has(Trouble::NO_TCP) {
            self.may_complain_until = self.may_complain_until.max(now + TICK + RECOVERY_OF_TCP);
        }
        self.begin_period(now, momentary);
        self.begin_period(now, lasting);
        self.follow_connections(world);
        self.follow_moves(world);
        self.follow_checks(world);
        self.follow_places(world);
    }

    fn follow_places(&mut self, world: &World<impl Simulated>) {
        for &address in world.watched() {
            let known = self.places.entry(address).or_default();
            let last = known.last().and_then(|(_, host)| *host);
            let has_it = |host: &HostId| world.host(*host).powered && world.host(*host).kernel.holds(address);
            let place = last.into_iter().chain(world.members()).find(has_it);
            known.extend((place != last).then(|| (world.now(), place)));
        }
    }

    fn follow_checks(&mut self, world: &World<impl Simulated>) {
        for (host, known) in world.members().zip(&mut self.turns) {
            let all = host::activity(world, host).into_iter().flat_map(|activity| &activity.turns);
            for turn in all {
                if !known.contains(turn) {
                    known.push(turn.clone());
                }
            }
        }
    }

    fn follow_moves(&mut self, world: &World<impl Simulated>) {
        let activities = world.members().filter_map(|host| host::activity(world, host));
        let mut requests = activities.flat_map(|activity| &activity.requests);
        let waits = requests.any(|request| matches!(request, (Request::Move { .. }, None)));
        match self.waiting_moves.last_mut().filter(|time| time.end == Moment::NEVER) {
            None if waits => self.waiting_moves.push(world.now()..Moment::NEVER),
            Some(time) if !waits => time.end = world.now(),
            None | Some(_) => {}
        }
    }

    fn begin_period(&mut self, now: Moment, faults: Faults) {
        let silence = long_timing(&self.layout.files[0]);
        let before = self.periods.0.last().map(|(_, faults)| faults);
        if before == Some(&faults) {
            return;
        }
        if !faults.are_repaired() {
            self.status_due = None;
        } else if !before.is_some_and(Faults::are_repaired) {
            self.status_due = Some(now + RECOVERY + silence.times(3));
        }
        self.periods.0.push((now, faults));
    }

    fn follow_connections(&mut self, world: &World<impl Simulated>) {
        let now = world.now();
        let open = &host::clients(world).all;
        for (&connection, socket) in open {
            if let Err(place) = self.sessions.binary_search_by_key(&connection, |session| session.connection)
            {
                self.sessions.insert(
                    place,
                    Session {
                        connection,
                        server: socket.host,
                        opened: now,
                        moved: None,
                        assigned_elsewhere: None,
                        lost: None,
                        was_closed: false,
                        reset: None,
                    },
                );
            }
        }
        for session in &mut self.sessions {
            let address = session.connection.server.ip();
            if world.members().any(|host| host != session.server && world.host(host).kernel.holds(address)) {
                session.moved.get_or_insert(now);
            }
            if session.assigned_elsewhere.is_none() && is_assigned_elsewhere(&self.layout, world, session) {
                session.assigned_elsewhere = Some(now);
            }
            let socket = open.get(&session.connection);
            if session.lost.is_none() && !socket.is_some_and(|socket| socket.exists(world)) {
                session.lost = Some(now);
                session.was_closed = world.host(session.server).kernel.holds(address);
            }
            if socket.is_none() {
                session.reset.get_or_insert(now);
            }
        }
    }
}

/// Whether some leader lets another host than a session's server have its address.
fn is_assigned_elsewhere(layout: &Layout, world: &World<impl Simulated>, session: &Session) -> bool {
    world.members().filter_map(|host| world.host(host).cluster()).any(|machine| {
        let server = machine.node_list().and_then(|list| list.find(layout.address(session.server)));
        let assignees =
            machine.leases().into_iter().flat_map(|it| it.assignees(session.connection.server.ip()));
        assignees.into_iter().any(|member| Some(member) != server)
    })
}

impl KnownHost {
    const fn unit_failures(&self) -> u32 {
        self.orders.unit_crashes + self.orders.failed_starts
    }

    /// Returns the momentary faults since the last call.
    fn update(&mut self, world: &World<impl Simulated>, host: HostId) -> Trouble {
        let before = *self;
        let there = world.host(host);
        self.daemon = there.runs().then_some(there.lives);
        self.power_losses = there.power_losses;
        self.guard_cleanups = there.guard_cleanups;
        self.orders = host::orders(world, host);

        let mut trouble = Trouble::empty();
        if self.daemon != before.daemon {
            self.started = world.now();
            trouble = Trouble::DAEMON;
            trouble.set(Trouble::SOCKETS, before.daemon.is_some_and(|ended| ended != self.orders.stopped));
        }
        // A daemon can also crash while it stops.
        if self.guard_cleanups != before.guard_cleanups {
            trouble |= Trouble::SOCKETS;
        }
        if self.power_losses != before.power_losses {
            trouble |= Trouble::SOCKETS | Trouble::REBOOT;
        }
        trouble.set(Trouble::MOVE, self.orders.moves != before.orders.moves);
        trouble.set(Trouble::UNIT, self.orders.unit_crashes != before.orders.unit_crashes);
        trouble
    }
}
