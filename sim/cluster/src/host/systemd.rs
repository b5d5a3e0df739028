//! A simulated host's systemd, and the launcher process that stops units for a daemon that has died or hangs.

mod properties;

use std::fmt;

use standin_base::sorted::SortedMap;
use standin_base::text::Problem;
use standin_base::time::Duration;
use standin_cluster::{CommandEnd, Done, Fact, Private};
use standin_sim_engine::scenario::words::{Words, word_of};
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

use self::properties::Known;
use super::{COMMAND, State, active_config, faults, faults_mut, orders_mut};
use crate::daemon::{Simulated, daemon};

const GUARD_EVERY: Duration = Duration::from_millis(100);
/// How long a start or a stop goes on after an interrupted `systemctl` has returned.
const UNATTENDED: Duration = Duration::from_millis(700);
/// For how long a daemon waits for a unit that someone else restarts.
const RESTART_MAX: Duration = Duration::from_secs(10);
const EVENTS: [(UnitEvent, &str); 9] = [
    (UnitEvent::Kill, "kill"),
    (UnitEvent::KillPart, "kill-part"),
    (UnitEvent::KillHelper, "kill-helper"),
    (UnitEvent::Start, "start"),
    (UnitEvent::Restart, "restart"),
    (UnitEvent::Broken, "broken"),
    (UnitEvent::Missing, "missing"),
    (UnitEvent::Interrupted, "interrupted"),
    (UnitEvent::Fine, "fine"),
];

/// What the verb `unit` does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum UnitEvent {
    Kill,
    /// A unit that it wraps crashes. It stays active itself, and a start brings that part back.
    KillPart,
    /// An optional unit that it wants crashes.
    KillHelper,
    /// It crashes, and systemd has restarted it after so long, as with `Restart=`.
    Respawn(Duration),
    /// Someone else starts it.
    Start,
    /// Someone else restarts it.
    Restart,
    /// The same if it is active, and that takes so long.
    SlowRestart(Duration),
    /// Its starts fail.
    Broken,
    /// Its unit file is not installed.
    Missing,
    /// It crashes whenever it has been active for so long.
    DiesAfter(Duration),
    /// Its starts and stops take so much longer.
    Slow(Duration),
    /// Only its starts do.
    SlowStart(Duration),
    /// Only its stops do.
    SlowStop(Duration),
    /// `systemctl` fails at once, and systemd goes on.
    Interrupted,
    Fine,
}

impl UnitEvent {
    pub(crate) fn read(words: &mut Words<'_, '_>) -> Result<Self, Problem> {
        if words.take_if("slow") {
            words.span().map(Self::Slow)
        } else if words.take_if("slow-start") {
            words.span().map(Self::SlowStart)
        } else if words.take_if("slow-stop") {
            words.span().map(Self::SlowStop)
        } else if words.take_if("slow-restart") {
            words.span().map(Self::SlowRestart)
        } else if words.take_if("respawn") {
            words.span().map(Self::Respawn)
        } else if words.take_if("dies-after") {
            words.span().map(Self::DiesAfter)
        } else {
            words.one_of("`slow` or another event of a unit", &EVENTS)
        }
    }

    /// What it adds to a start, and to a stop.
    pub(crate) const fn delays(self) -> [Duration; 2] {
        match self {
            Self::Slow(longer) => [longer; 2],
            Self::SlowStart(longer) => [longer, Duration::ZERO],
            Self::SlowStop(longer) => [Duration::ZERO, longer],
            Self::Interrupted => [UNATTENDED; 2],
            Self::Kill
            | Self::KillPart
            | Self::KillHelper
            | Self::Respawn(_)
            | Self::SlowRestart(_)
            | Self::Missing
            | Self::Start
            | Self::Restart
            | Self::Broken
            | Self::DiesAfter(_)
            | Self::Fine => [Duration::ZERO; 2],
        }
    }
}

impl fmt::Display for UnitEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Self::Slow(longer) = self {
            write!(f, "slow {longer}")
        } else if let Self::SlowStart(longer) = self {
            write!(f, "slow-start {longer}")
        } else if let Self::SlowStop(longer) = self {
            write!(f, "slow-stop {longer}")
        } else if let Self::SlowRestart(span) = self {
            write!(f, "slow-restart {span}")
        } else if let Self::Respawn(span) = self {
            write!(f, "respawn {span}")
        } else if let Self::DiesAfter(span) = self {
            write!(f, "dies-after {span}")
        } else {
            f.write_str(word_of(&EVENTS, self))
        }
    }
}

/// One run of a unit.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Run {
    /// When its start is complete, and when its stop is.
    up: Moment,
    pub(crate) down: Option<Moment>,
    pub(crate) by_hand: bool,
    /// Someone else has restarted it, and its start is that restart's.
    is_restart: bool,
    /// How often systemd has restarted it.
    respawns: u32,
    lost_part: Option<Failure>,
    lost_helper: Option<Failure>,
    power_losses: u32,
}

/// A crash, or without `active_since` a start that has failed.
#[derive(Clone, Copy, Debug)]
struct Failure {
    active_since: Option<Moment>,
    at: Moment,
}

impl Run {
    fn new(world: &World<impl Simulated>, host: HostId, up: Moment) -> Self {
        Self {
            up,
            down: None,
            by_hand: false,
            is_restart: false,
            respawns: 0,
            lost_part: None,
            lost_helper: None,
            power_losses: world.host(host).power_losses,
        }
    }

    fn crash(self, at: Moment) -> Failure {
        Failure { active_since: Some(self.up).filter(|up| *up <= at), at }
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Systemd {
    runs: SortedMap<String, Run>,
    /// The units whose last start has failed, and when.
    failed_starts: SortedMap<String, Moment>,
    /// The units that have crashed since their last start, each with the host's power losses until then.
    crashes: SortedMap<String, (Failure, u32)>,
    guarded: Vec<(String, Duration)>,
    /// The daemon that they are guarded for, and when its lease was last seen.
    life: u32,
    leased: Moment,
    next_poll: Moment,
    /// The client is kept informed of the units.
    is_shown: bool,
    service_starts: u32,
}

fn systemd_mut(world: &mut World<impl Simulated>, host: HostId) -> &mut Systemd {
    &mut world.attachment(host).get_mut::<State>().systemd
}

/// How often a host's daemons have started a unit, or an `address-up` hook, which may do the same.
pub(crate) fn service_starts(world: &World<impl Simulated>, host: HostId) -> u32 {
    world.host(host).attachment.get::<State>().systemd.service_starts
}

pub(super) fn count_service_start(world: &mut World<impl Simulated>, host: HostId) {
    systemd_mut(world, host).service_starts += 1;
}

/// The units that have processes.
pub(crate) fn runs(world: &World<impl Simulated>, host: HostId) -> impl Iterator<Item = (&String, &Run)> {
    let (there, now) = (world.host(host), world.now());
    let all = there.attachment.get::<State>().systemd.runs.iter();
    all.filter(move |(_, run)| {
        there.powered && run.power_losses == there.power_losses && run.down.is_none_or(|at| now < at)
    })
}

pub(crate) fn run_of(world: &World<impl Simulated>, host: HostId, unit: &str) -> Option<Run> {
    runs(world, host).find(|(name, _)| *name == unit).map(|(_, run)| *run)
}

pub(crate) fn is_active(world: &World<impl Simulated>, host: HostId, unit: &str) -> bool {
    run_of(world, host, unit)
        .is_some_and(|run| run.up <= world.now() && run.down.is_none() && run.lost_part.is_none())
}

/// For how long the daemon may still wait for the units that someone else is restarting.
pub(crate) fn restart_wait(world: &World<impl Simulated>, host: HostId) -> Duration {
    let restarting = runs(world, host).filter(|(_, run)| run.is_restart && run.up > world.now());
    restarting.map(|(_, run)| run.up.since(world.now()).min(RESTART_MAX)).max().unwrap_or_default()
}

fn is_installed(world: &World<impl Simulated>, host: HostId, unit: &str) -> bool {
    faults(world, host).units.get(unit) != Some(&UnitEvent::Missing)
}

/// When the last start of a unit has failed, if it has.
pub(crate) fn failed_start(world: &World<impl Simulated>, host: HostId, unit: &str) -> Option<Moment> {
    world.host(host).attachment.get::<State>().systemd.failed_starts.get(unit).copied()
}

/// Fails a start if the unit is broken or missing, and returns whether it was.
fn fails_to_start(world: &mut World<impl Simulated>, host: HostId, unit: &str) -> bool {
    systemd_mut(world, host).crashes.remove(unit);
    let is_broken = faults(world, host).units.get(unit) == Some(&UnitEvent::Broken);
    let (now, failed_starts) = (world.now(), &mut systemd_mut(world, host).failed_starts);
    if is_broken {
        failed_starts.insert(unit.to_owned(), now);
        orders_mut(world, host).failed_starts += 1;
    } else {
        failed_starts.remove(unit);
    }
    is_broken || !is_installed(world, host, unit)
}

/// How long a start takes, and how long a stop.
fn effort(world: &mut World<impl Simulated>, host: HostId, unit: &str) -> [Duration; 2] {
    let takes = world.draw_effort(COMMAND);
    let delays = faults(world, host).units.get(unit).map(|fault| fault.delays());
    delays.unwrap_or_default().map(|longer| takes + longer)
}

/// The end of a `systemctl` whose job takes so long.
fn answer(world: &World<impl Simulated>, host: HostId, unit: &str, takes: Duration) -> (Duration, Done) {
    match faults(world, host).units.get(unit) {
        Some(UnitEvent::Interrupted) => (COMMAND.0, Done::Command(CommandEnd::Exited(1), Private::default())),
        _ => (takes, Done::Command(CommandEnd::Exited(0), Private::default())),
    }
}

/// Lets the client miss the addresses whose units are not active on a host.
pub(super) fn show_to_client(world: &mut World<impl Simulated>, host: HostId) {
    let it = &world.host(host).attachment.get::<State>().systemd;
    if it.is_shown || !it.guarded.is_empty() {
        systemd_mut(world, host).is_shown = true;
        crate::act::show_addresses_without_service(world, host);
    }
}

/// An address is about to arrive, before the units that it may have.
pub(super) fn expect_address(world: &mut World<impl Simulated>, host: HostId) {
    systemd_mut(world, host).is_shown |=
        active_config(world, host).addresses.iter().any(|one| !one.units.is_empty());
}

pub(super) fn start(world: &mut World<impl Simulated>, host: HostId, unit: String) -> (Duration, Done) {
    poll_guard(world, host);
    let (now, [takes, _], before) = (world.now(), effort(world, host, &unit), run_of(world, host, &unit));
    let before = before.filter(|run| run.lost_part.is_none() || run.down.is_some());
    if fails_to_start(world, host, &unit) {
        return (takes, Done::Command(CommandEnd::Exited(1), Private::default()));
    }
    if before.is_none_or(|run| run.down.is_some()) {
        count_service_start(world, host);
    }
    let up = before.map_or(now + takes, |run| run.down.map_or(run.up, |at| at + takes));
    let run = Run::new(world, host, up);
    systemd_mut(world, host).runs.insert(unit.clone(), run);
    answer(world, host, &unit, up.max(now).since(now) + COMMAND.0)
}

pub(super) fn stop(
    world: &mut World<impl Simulated>,
    host: HostId,
    unit: &str,
    delay: Duration,
) -> (Duration, Done) {
    let (now, mut takes) = (world.now(), COMMAND.0);
    if let Some(run) = run_of(world, host, unit) {
        let down = run.down.unwrap_or_else(|| now + delay + effort(world, host, unit)[1]);
        systemd_mut(world, host).runs.insert(unit.to_owned(), Run { down: Some(down), ..run });
        takes = takes + down.since(now);
    }
    answer(world, host, unit, takes)
}

pub(super) fn query(world: &mut World<impl Simulated>, host: HostId, units: Vec<String>) -> (Duration, Done) {
    poll_guard(world, host);
    let state = |unit: &str| {
        let there = world.host(host);
        let crash = there.attachment.get::<State>().systemd.crashes.get(unit);
        let crash = crash.filter(|(_, power_losses)| *power_losses == there.power_losses).map(|(it, _)| *it);
        let failure = failed_start(world, host, unit).map(|at| Failure { active_since: None, at }).or(crash);
        let (now, run) = (world.now(), run_of(world, host, unit));
        properties::state(unit, Known { now, run, failure, is_installed: is_installed(world, host, unit) })
    };
    let states = units.into_iter().map(|unit| (unit.clone(), state(&unit))).collect();
    (world.draw_effort(COMMAND), Done::Units(states))
}

pub(super) fn guard(world: &mut World<impl Simulated>, host: HostId, units: Vec<(String, Duration)>) {
    let (life, now, it) = (world.host(host).lives, world.now(), systemd_mut(world, host));
    (it.guarded, it.life, it.leased) = (units, life, now);
    poll_guard(world, host);
}

/// Kills the units that have lived as long as their fault allows.
fn end_short_lives(world: &mut World<impl Simulated>, host: HostId) {
    let is_over = |(unit, run): &(&String, &Run)| matches!(faults(world, host).units.get(*unit), Some(UnitEvent::DiesAfter(span)) if world.now() >= run.up + *span);
    let dying: Vec<String> = runs(world, host).filter(is_over).map(|(unit, _)| unit.clone()).collect();
    for unit in dying {
        act(world, host, &unit, UnitEvent::Kill);
    }
}

pub(super) fn poll_guard(world: &mut World<impl Simulated>, host: HostId) {
    end_short_lives(world, host);
    let (now, there) = (world.now(), world.host(host));
    let it = &there.attachment.get::<State>().systemd;
    if it.guarded.is_empty() {
        return;
    }
    let owner = daemon(world, host).filter(|_| there.lives == it.life);
    let has_lease = owner.is_some_and(|(machine, time)| machine.lease_end() > Some(time));
    let hangs = owner.is_some_and(|(machine, _)| {
        !has_lease
            && there.awake()
            && !there.brisk()
            && now.since(it.leased) > machine.keeps_addresses_for() + GUARD_EVERY
    });
    if hangs || owner.is_none() {
        let mut delay = Duration::ZERO;
        for (unit, limit) in std::mem::take(&mut systemd_mut(world, host).guarded) {
            delay = stop(world, host, &unit, delay).0.clamp(delay, delay + limit);
        }
        if hangs {
            world.report_soon(host, Fact::GuardedUnitsStopped);
        }
        return;
    }
    let it = systemd_mut(world, host);
    it.leased = if has_lease { now } else { it.leased };
    if it.next_poll <= now {
        it.next_poll = now + GUARD_EVERY;
        world.wake_model_at(now + GUARD_EVERY);
    }
}

/// If `service-stop` names a unit, that exits, and cannot be started until `service-start`.
pub(crate) fn follow_service(world: &mut World<impl Simulated>, host: HostId, name: &str, works: bool) {
    if !active_config(world, host).addresses.iter().flat_map(|one| &one.units).any(|unit| unit == name) {
        return;
    }
    if works {
        act(world, host, name, UnitEvent::Fine);
    } else {
        act(world, host, name, UnitEvent::Broken);
        act(world, host, name, UnitEvent::Kill);
    }
}

pub(crate) fn act(world: &mut World<impl Simulated>, host: HostId, unit: &str, event: UnitEvent) {
    let now = world.now();
    match event {
        UnitEvent::Kill => crash(world, host, unit),
        UnitEvent::Respawn(after) => respawn(world, host, unit, after),
        UnitEvent::KillHelper => {
            if let Some(run) = systemd_mut(world, host).runs.get_mut(unit) {
                run.lost_helper = Some(run.crash(now));
            }
        }
        UnitEvent::KillPart => {
            orders_mut(world, host).unit_crashes += u32::from(run_of(world, host, unit).is_some());
            if let Some(run) = systemd_mut(world, host).runs.get_mut(unit) {
                run.lost_part = Some(run.crash(now));
            }
        }
        UnitEvent::Start if run_of(world, host, unit).is_some() => {}
        UnitEvent::Start if !is_installed(world, host, unit) => {}
        UnitEvent::SlowRestart(_) if !is_active(world, host, unit) => {}
        UnitEvent::Restart | UnitEvent::SlowRestart(_) if fails_to_start(world, host, unit) => {
            crash(world, host, unit);
        }
        UnitEvent::Start | UnitEvent::Restart | UnitEvent::SlowRestart(_) => {
            let takes = if let UnitEvent::SlowRestart(takes) = event { takes } else { Duration::ZERO };
            let by_hand = run_of(world, host, unit).is_none_or(|run| run.by_hand);
            let run = Run { by_hand, is_restart: true, ..Run::new(world, host, now + takes) };
            systemd_mut(world, host).crashes.remove(unit);
            systemd_mut(world, host).failed_starts.remove(unit);
            systemd_mut(world, host).runs.insert(unit.to_owned(), run);
        }
        // Another fault of the unit, or its repair, does not end a `service-stop`.
        _ if faults(world, host).stopped.contains(unit) => {
            _ = faults_mut(world, host).units.insert(unit.to_owned(), UnitEvent::Broken);
        }
        UnitEvent::Broken
        | UnitEvent::DiesAfter(_)
        | UnitEvent::Slow(_)
        | UnitEvent::SlowStart(_)
        | UnitEvent::SlowStop(_)
        | UnitEvent::Missing
        | UnitEvent::Interrupted => {
            _ = faults_mut(world, host).units.insert(unit.to_owned(), event);
        }
        UnitEvent::Fine => _ = faults_mut(world, host).units.remove(unit),
    }
    show_to_client(world, host);
}

fn crash(world: &mut World<impl Simulated>, host: HostId, unit: &str) {
    if let Some(run) = run_of(world, host, unit) {
        orders_mut(world, host).unit_crashes += 1;
        let failure = run.crash(world.now());
        systemd_mut(world, host).crashes.insert(unit.to_owned(), (failure, run.power_losses));
    }
    systemd_mut(world, host).runs.remove(unit);
}

/// systemd does not restart a unit that it is stopping.
fn respawn(world: &mut World<impl Simulated>, host: HostId, unit: &str, after: Duration) {
    let before = run_of(world, host, unit).filter(|run| run.down.is_none());
    let Some(Run { by_hand, respawns, .. }) = before.filter(|_| !fails_to_start(world, host, unit)) else {
        return crash(world, host, unit);
    };
    crash(world, host, unit);
    let run = Run { by_hand, respawns: respawns + 1, ..Run::new(world, host, world.now() + after) };
    systemd_mut(world, host).runs.insert(unit.to_owned(), run);
}
