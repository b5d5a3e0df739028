//! Random bursts: two to five faults of a few kinds, close together.

use standin_base::rng::Rng;
use standin_base::time::Duration;
use standin_sim_engine::kit_helpers;
use standin_sim_engine::plan::Setup;
use standin_sim_engine::plan::fault_families::pick;
use standin_sim_engine::world::fault::Target;
use standin_sim_engine::world::ids::HostId;

use super::burst::{Burst, Fault, OBSERVATION};
use super::table::{CHECK, KINDS, Kind, UNIT, named};
use crate::player::Player;

/// So many consecutive bursts share a cluster.
const PER_CLUSTER: u64 = 50;
/// Random streams, beyond those of the world.
const CLUSTER_STREAM: u64 = 20_000;
const FAULT_STREAM: u64 = 20_001;

pub(super) fn cluster(number: u64) -> Setup {
    let seed = number / PER_CLUSTER;
    let rng = &mut Rng::new(seed, CLUSTER_STREAM);
    let nodes = pick(rng, &[2, 3]);
    let mut settings = vec![("vips", pick(rng, &["1", "1", "2", "2", "1+1"]))];
    let failback = [("return-home", "true"), ("return-home-after", pick(rng, &["0s", "0s", "1s"]))];
    let options: [(u32, &[_]); 8] = [
        (if nodes == 3 { 50 } else { 0 }, &[("witnesses", "n2")]),
        (55, &[("networks", "1")]),
        (10, &[("fence", "guard")]),
        (60, &[("prefer", "10.1.0.10@n0")]),
        (35, &failback),
        (40, &[CHECK]),
        (25, &[UNIT]),
        (30, &[("dual-stack", "true")]),
    ];
    for (percent, option) in options {
        if chance(rng, percent) {
            settings.extend(option);
        }
    }
    kit_helpers::setup(seed, nodes, &settings)
}

/// Draws the faults while the cluster runs, since some follow its log events.
pub(super) fn play(number: u64, burst: &mut Burst, player: &mut Player) {
    let rng = &mut Rng::new(number, FAULT_STREAM);
    let is_set = |(name, value): (&str, &str)| burst.setup.settings.contains(&(name.into(), value.into()));
    let possible: Vec<_> = KINDS.iter().filter(|kind| kind.needs.is_none_or(is_set)).collect();
    let kinds: Vec<_> = (0..rng.between(2, 4)).map(|_| pick(rng, &possible)).collect();
    let has_units = is_set(UNIT);
    let count = rng.between(2, 5) as usize;
    let repairs_all = chance(rng, 60);

    let mut lasting = Vec::new();
    if has_units && chance(rng, 30) {
        lasting.push(burst.faults.len());
        break_standby(rng, burst, player);
    }
    burst.wait(player, Duration::from_millis(rng.below(500)));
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
        } else if !lasting.is_empty() && (burst.faults.len() == count || chance(rng, 35)) {
            let place = rng.below(lasting.len() as u64) as usize;
            burst.repair(player, lasting.remove(place));
        } else {
            if fault.kind.end.is_some() {
                lasting.push(burst.faults.len());
            }
            burst.begin(player, fault);
        }
    }
    burst.wait(player, OBSERVATION);
    if lasting.is_empty() {
        burst.end_with_failover(player);
    }
}

/// A broken standby goes unnoticed, so it is often there before any other fault.
fn break_standby(rng: &mut Rng, burst: &mut Burst, player: &mut Player) {
    let world = player.world();
    let holder = world.watched().first().and_then(|address| world.client_served_by(*address));
    let host = HostId(u32::from(holder == Some(HostId(0))));
    let kind = named(pick(rng, &["broken-unit", "dying-unit"])).expect("it is in the table");
    burst.begin(player, Fault { kind, host: Target::One(host), peer: host, begin: burst.end, end: None });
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
        _ => Duration::from_millis(100 * rng.between(7, 40)),
    };
    burst.wait(player, span);
}

fn chance(rng: &mut Rng, percent: u32) -> bool {
    rng.chance(percent * 10_000)
}
