//! Random bursts: two to five faults of a few kinds, close together.

use std::ops::Range;

use standin_base::rng::Rng;
use standin_base::time::Duration;
use standin_sim_engine::plan::fault_families::pick;
use standin_sim_engine::world::fault::Target;
use standin_sim_engine::world::ids::HostId;

use super::burst::{Burst, Fault, long_timing};
use super::table::{CHECK, HUNG_CHECK, KINDS, Kind, UNIT, named};
use crate::player::Player;

/// Random streams beyond those of the world.
const STREAM: u64 = 20_001;
const SHARED_STREAM: u64 = 20_003;
const HANG_STREAM: u64 = 20_004;
/// No check hangs in these bursts. Their results are compared with those of 0.8.0, so they must stay the same runs.
const COMPARED: [Range<u64>; 2] = [0..100_000, 1_790_000_000..1_950_000_000];
/// Steps at the same moment could change their order in the burst's scenario.
const NEXT_STEP: Duration = Duration::from_millis(1);

/// Draws the faults while the cluster runs, since some follow its log events.
pub(super) fn play(number: u64, burst: &mut Burst, player: &mut Player) {
    let rng = &mut Rng::new(number, STREAM);
    let is_set = |(name, _): (&str, &str)| burst.sets(name);
    let failed_check = failed_check(number);
    let all = KINDS.iter().map(|kind| if kind.needs == Some(CHECK) { failed_check } else { kind });
    let possible: Vec<_> = all.filter(|kind| kind.needs.is_none_or(is_set)).collect();
    let kinds: Vec<_> = (0..rng.between(2, 4)).map(|_| pick(rng, &possible)).collect();
    let (has_units, has_check) = (is_set(UNIT), is_set(CHECK));
    let count = rng.between(2, 5) as usize;
    let repairs_all = chance(rng, 60);

    let mut lasting = Vec::new();
    if has_units && chance(rng, 30) {
        lasting.push(burst.faults.len());
        break_standby(rng, burst, player);
    }
    burst.wait(player, Duration::from_millis(rng.below(500)));
    if chance(rng, 12) {
        unsteady_link(rng, burst, player);
    }
    let shared = &mut Rng::new(number, SHARED_STREAM);
    if has_check && chance(shared, 30) {
        shared_outage(shared, failed_check, burst, player, &mut lasting);
    }
    while burst.faults.len() < count || !lasting.is_empty() && (repairs_all || chance(rng, 40)) {
        if !burst.faults.is_empty() {
            pause(rng, burst, player);
        }
        let fault = draw_fault(rng, &kinds, burst);
        let is_same = |index: &usize| {
            burst.faults[*index].kind == fault.kind && burst.faults[*index].host == fault.host
        };
        if let Some(place) = lasting.iter().position(is_same) {
            burst.repair(player, lasting.remove(place));
        } else if !lasting.is_empty() && (burst.faults.len() >= count || chance(rng, 35)) {
            let place = rng.below(lasting.len() as u64) as usize;
            burst.repair(player, lasting.remove(place));
        } else {
            if fault.kind.end.is_some() {
                lasting.push(burst.faults.len());
            }
            burst.begin(player, fault);
        }
    }
    burst.observe(player);
    if lasting.is_empty() {
        burst.end_with_failover(player);
    }
}

/// How checks fail in a burst: their service stops, or they hang.
fn failed_check(number: u64) -> &'static Kind {
    let may_hang = COMPARED.iter().all(|numbers| !numbers.contains(&number));
    if may_hang && chance(&mut Rng::new(number, HANG_STREAM), 30) {
        return &HUNG_CHECK;
    }
    named("service").expect("it is in the table")
}

/// A broken standby goes unnoticed, so it is often there before any other fault.
fn break_standby(rng: &mut Rng, burst: &mut Burst, player: &mut Player) {
    let world = player.world();
    let holder = world.watched().first().and_then(|address| world.client_served_by(*address));
    let host = HostId(u32::from(holder == Some(HostId(0))));
    let kind = named(pick(rng, &["broken-unit", "dying-unit"])).expect("it is in the table");
    burst.begin(player, Fault { kind, host: Target::One(host), peer: host, begin: burst.end, end: None });
}

/// A host's link flaps, or its switch port forwards only some seconds after the carrier has returned, as with spanning tree.
fn unsteady_link(rng: &mut Rng, burst: &mut Burst, player: &mut Player) {
    let host = HostId(rng.below(u64::from(burst.setup.nodes)) as u32);
    let begin = |name, burst: &mut Burst, player: &mut Player| {
        let kind = named(name).expect("it is in the table");
        burst.begin(player, Fault { kind, host: Target::One(host), peer: host, begin: burst.end, end: None });
        burst.faults.len() - 1
    };
    let slowness = long_timing(&burst.setup);
    let mut seconds = |most: u64| Duration::from_millis(rng.between(200, most * 1_000 + slowness.0 / 1_000));
    let flaps = [seconds(3), seconds(2), seconds(2), seconds(2), seconds(2)];
    let blocked = seconds(6);
    let is_late = chance(rng, 50);

    let mut cable = begin("cable", burst, player);
    burst.wait(player, flaps[0]);
    if is_late {
        let port = begin("port", burst, player);
        burst.wait(player, NEXT_STEP);
        burst.repair(player, cable);
        burst.wait(player, blocked);
        return burst.repair(player, port);
    }
    for times in flaps[1..].chunks(2) {
        burst.repair(player, cable);
        burst.wait(player, times[0]);
        cable = begin("cable", burst, player);
        burst.wait(player, times[1]);
    }
    burst.repair(player, cable);
}

/// What the check tests fails for all hosts, as a database does. They may lose it, and get it back, one after the other.
/// Some outages are left to the later faults.
fn shared_outage(
    rng: &mut Rng,
    kind: &'static Kind,
    burst: &mut Burst,
    player: &mut Player,
    lasting: &mut Vec<usize>,
) {
    let (first, nodes) = (rng.below(u64::from(burst.setup.nodes)) as u32, burst.setup.nodes);
    let each = (0..nodes).map(|index| Target::One(HostId((first + index) % nodes))).collect();
    let hosts = if chance(rng, 50) { vec![Target::All] } else { each };
    let mut faults = Vec::new();
    for host in hosts {
        burst.wait(player, Duration::from_millis(rng.between(1, 300)));
        faults.push(burst.faults.len());
        burst.begin(player, Fault { kind, host, peer: HostId(first), begin: burst.end, end: None });
    }
    if chance(rng, 30) {
        return lasting.extend(faults);
    }
    burst.wait(player, Duration::from_millis(rng.between(200, 5_000)));
    while !faults.is_empty() {
        burst.repair(player, faults.remove(rng.below(faults.len() as u64) as usize));
        let longest = pick(rng, &[100, 2_000]);
        burst.wait(player, Duration::from_millis(rng.between(1, longest)));
    }
}

fn draw_fault(rng: &mut Rng, kinds: &[&'static Kind], burst: &Burst) -> Fault {
    let kind = pick(rng, kinds);
    let nodes = u64::from(burst.setup.nodes);
    let host = rng.below(nodes);
    let peer = HostId(((host + rng.between(1, nodes - 1)) % nodes) as u32);
    let host =
        if kind.can_strike_all() && chance(rng, 25) { Target::All } else { Target::One(HostId(host as u32)) };
    Fault { kind, host, peer, begin: burst.end, end: None }
}

/// The time between two steps. A third of them follow a log event by microseconds to milliseconds.
fn pause(rng: &mut Rng, burst: &mut Burst, player: &mut Player) {
    let span = match rng.below(3) {
        0 => {
            burst.end += Duration::from_secs(1);
            player.run_until_events(rng.between(1, 8), burst.end);
            let longest = pick(rng, &[30, 300, 3_000, 30_000]);
            Duration(rng.between(1, longest))
        }
        1 => Duration::from_millis(rng.between(1, 700)),
        _ => Duration::from_millis(100 * rng.between(7, 40 + long_timing(&burst.setup).0 / 100_000)),
    };
    burst.wait(player, span);
}

pub(super) fn chance(rng: &mut Rng, percent: u32) -> bool {
    rng.chance(percent * 10_000)
}
