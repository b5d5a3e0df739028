//! Bugs that chance would find in millions of runs only: a plan aims at each. Of five nodes the last has an
//! address and is lost to others, who give it away.

use standin_core::time::Duration;
use standin_leases::timing::Timing;
use standin_leases::{Plant, Plants};

use super::world::{Event, Fault, MS, World};

/// What happens to the last node from two seconds on. `others`: all but the leader and that one.
type Plan = fn(&mut World, seed: u64, leader: usize, others: [usize; 3]);

/// What finds which bug.
pub(crate) const PLANS: &[(Plant, Plan)] = &[
    (Plant::VoucherAnswers, one_by_one),
    (Plant::LivingMajority, in_two),
    (Plant::EarlyOrderKept, ordered_too_early),
    (Plant::TwoVotersAtOnce, two_struck_off),
    (Plant::NewcomerSpeaks, grantor_restarts),
];

const LOST: usize = 4;

/// With a longer fence a lease has ended before two nodes can differ much about it.
const TIMING: Timing = Timing { fence: Duration::from_millis(20), ..Timing::FAST };

fn cut(world: &mut World, (from, to): (usize, usize), both: bool, (at, span): (u64, u64)) {
    let at = world.now + at;
    world.at(at, Event::Fault(Fault::Cut { from, to, both, span }));
}

/// The last node is lost to three, each at its own time, and comes back to the first of them while the last is asked.
fn one_by_one(world: &mut World, seed: u64, leader: usize, others: [usize; 3]) {
    for (node, rate) in [(LOST, -10_000), (leader, 10_000), (others[0], 10_000), (others[1], 10_000)] {
        world.set_clock_rate(node, rate);
    }
    let (waits, late) = (TIMING.requested().0 + seed % 40 * MS, (60 + seed / 40 % 50) * MS);
    cut(world, (leader, LOST), true, (0, 1_000 * MS));
    cut(world, (others[0], LOST), true, (0, waits));
    cut(world, (others[1], LOST), true, (late, 1_000 * MS));
}

/// The last node and another are cut off together.
fn in_two(world: &mut World, _: u64, leader: usize, others: [usize; 3]) {
    for one in [LOST, others[0]] {
        for other in [leader, others[1], others[2]] {
            cut(world, (one, other), true, (0, 1_000 * MS));
        }
    }
}

/// The last node starts, and gets an order while only the leader reaches it, so without a lease. Then it is lost,
/// and comes back to two that have not heard so.
fn ordered_too_early(world: &mut World, seed: u64, leader: usize, others: [usize; 3]) {
    world.strike(Fault::Restart(LOST, 5 * MS));
    // After its start-up silence, during which it refuses the order for another reason.
    let lost_at = 1_000 * MS;
    for other in others {
        cut(world, (other, LOST), false, (0, lost_at));
    }
    let asks = lost_at + TIMING.requested().0;
    for other in [leader, others[2]] {
        cut(world, (other, LOST), true, (lost_at, 1_000 * MS));
    }
    for other in [others[0], others[1]] {
        cut(world, (other, LOST), true, (lost_at, asks - lost_at + 60 * MS));
        cut(world, (leader, other), false, (asks - 50 * MS + seed % 100 * MS, 250 * MS));
    }
}

/// The leader and another, cut off from the rest, read a file without the last two. The cut is shorter than the silence
/// of a node that begins anew: after that they would take the new list, and be its majority.
fn two_struck_off(world: &mut World, _: u64, leader: usize, others: [usize; 3]) {
    if leader > 1 {
        return;
    }
    world.strike(Fault::Move(0, 2));
    for one in [leader, others[0]] {
        world.at(world.now + 100 * MS, Event::Reads(one, 2));
        for other in [others[1], others[2], LOST] {
            cut(world, (one, other), true, (100 * MS, 700 * MS));
        }
    }
}

/// The last node has its lease from two others, which is just enough. One of them restarts, and no longer hears it.
fn grantor_restarts(world: &mut World, seed: u64, leader: usize, others: [usize; 3]) {
    let restart_at = (500 + seed % 50) * MS;
    for other in [leader, others[2]] {
        cut(world, (other, LOST), true, (0, 1_500 * MS));
    }
    cut(world, (others[0], LOST), true, (restart_at, 1_000 * MS));
    world.at(world.now + restart_at, Event::Fault(Fault::Restart(others[0], MS)));
}

fn play(plan: Plan, seed: u64, plants: Plants) -> Option<String> {
    let mut world = World::new(seed, 5, TIMING, plants);
    world.strike(Fault::Move(0, LOST));
    world.trace = std::env::var("AIMED_TRACE").is_ok_and(|it| it == seed.to_string());
    world.run(2_000 * MS);
    let leader = world.leader().filter(|leader| *leader != LOST)?;
    let others: Vec<usize> = (0..LOST).filter(|node| *node != leader).collect();
    plan(&mut world, seed, leader, others.try_into().expect("three are left"));
    world.run(4_000 * MS);
    world.twice
}

#[test]
fn plans_that_aim_at_a_bug_find_it_and_nothing_else() {
    for &(plant, plan) in PLANS {
        let find = |plants: Plants| {
            (0..400).find_map(|seed| play(plan, seed, plants).map(|it| format!("{seed}: {it}")))
        };
        assert_eq!(find(Plants::default()), None, "without {}", plant.name());
        assert!(find(Plants::with(plant)).is_some(), "{} is not found", plant.name());
    }
}
