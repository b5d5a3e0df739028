//! No failover without need: on busy hosts whose network loses and delays packets.

use standin_leases::Plants;
use standin_leases::timing::Timing;

use super::world::{Event, Fault, MS, World, addresses};

const HOUR: u64 = 3_600_000 * MS;

/// How often an address went off in an hour in which one of three nodes is dead, 2 % of all packets are lost and the
/// others up to 20 ms late, and once a second a node stands still for up to `pause`.
fn failovers(timing: Timing, pause: u64, seed: u64) -> u32 {
    let mut world = World::new(seed, 3, timing, Plants::default());
    world.run(3_000 * MS);
    let dead = world.rng.below(3) as usize;
    world.strike(Fault::PowerOff(dead));
    world.run(6_000 * MS);
    (world.loss, world.jitter) = (20_000, 20 * MS);
    let (mut failovers, mut was_whole) = (0, true);
    while world.now < HOUR {
        let second = world.now;
        let node = (dead + 1 + world.rng.below(2) as usize) % 3;
        let (at, span) = (second + world.rng.below(1_000 * MS), 1 + world.rng.below(pause));
        world.at(at, Event::Fault(Fault::Pause(node, span)));
        for step in 1..=50 {
            world.run(second + step * 20 * MS);
            let is_whole = world.served() == addresses().len();
            failovers += u32::from(was_whole && !is_whole);
            was_whole = is_whole;
        }
    }
    failovers
}

#[test]
fn pauses_and_lost_packets_move_no_address() {
    for (timing, pause) in [(Timing::NORMAL, 150), (Timing::FAST, 50)] {
        for seed in 0..2 {
            assert_eq!(failovers(timing, pause * MS, seed), 0, "{timing:?}, seed {seed}");
        }
    }
}
