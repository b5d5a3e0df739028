//! Leases by themselves: no address ever has two hosts, and each is soon served again, whatever clocks, hosts
//! and the network do: at random, and in every order that a few faults can bring about.
//!
//! With `-- --ignored --nocapture a_seed_can_be_read`,
//! `LEASES_SEED=77,3` prints what happens to three nodes with seed 77, `77,3,fast` with the fast timing.

mod agreeing;
mod aimed;
mod any_message;
mod broken_ways;
mod calm;
mod every_order;
mod nodes_change;
mod pair_rule;
#[path = "../parallel.rs"]
mod parallel;
mod states;
mod world;

use standin_leases::timing::Timing;
use standin_leases::{Plant, Plants};

use self::world::{Event, Fault, MS, World, addresses};

/// A run with up to eight faults; what was hosted twice in it, and how often all was served at its end.
fn play(seed: u64, nodes: usize, timing: Timing, plants: Plants, trace: bool) -> (Option<String>, bool) {
    let mut world = World::new(seed, nodes, timing, plants);
    world.trace = trace;
    world.loss = [0, 20_000, 200_000][world.rng.below(3) as usize];
    world.late = [0, 20_000, 100_000][world.rng.below(3) as usize];
    for _ in 0..=seed % 8 {
        let (at, fault) = (1_500 * MS + world.rng.below(4_000 * MS), world.draw());
        world.at(at, Event::Fault(fault));
    }
    world.run(8_000 * MS);
    (world.loss, world.late) = (0, 0);
    // What a fault has cost is over by then: a restarted node is silent, then others wait for a lease and its fence.
    world.run(11_000 * MS + 2 * timing.fence.0 + 1_000 * MS);
    (world.twice.clone(), world.served() == addresses().len())
}

#[test]
fn no_address_ever_has_two_hosts() {
    for timing in [
        Timing::NORMAL,
        Timing::FAST,
        Timing::NORMAL.with_packet_fence(),
        Timing::FAST.with_packet_fence(),
        Timing::NORMAL.with_kernel_fence(),
    ] {
        for seed in 0..100 {
            let nodes = [3, 3, 4, 5][seed as usize / 8 % 4];
            let (twice, served) = play(seed, nodes, timing, Plants::default(), false);
            assert_eq!(twice, None, "seed {seed}, {nodes} nodes, {timing:?}");
            assert!(served, "seed {seed}, {nodes} nodes, {timing:?}: an address is not served");
        }
    }
}

#[test]
fn addresses_are_served_soon_after_a_start_and_a_power_loss() {
    for seed in 0..40 {
        let mut world = World::new(seed, 3, Timing::NORMAL, Plants::default());
        world.run(1_500 * MS);
        assert_eq!(world.served(), 3, "seed {seed}: a cold start takes 1.5 s at most");
        world.run(3_000 * MS);
        let leader = world.leader();
        let lost =
            if seed % 2 == 0 { leader.expect("one leads") } else { (leader.expect("one leads") + 1) % 3 };
        world.strike(Fault::PowerOff(lost));
        let mut served_at = world.now;
        while world.served() < 3 {
            served_at += 10 * MS;
            world.run(served_at);
            assert!(served_at < 3_900 * MS, "seed {seed}: n{lost} is replaced within 0.9 s");
        }
    }
}

#[test]
fn nodes_that_start_with_other_files_wait_for_those_that_serve() {
    for seed in 0..150 {
        let mut world = World::new(seed, 5, Timing::NORMAL, Plants::default());
        let unnamed = [2, 0][seed as usize % 2];
        // Read before the first start: three nodes, or five.
        for node in 0..5 {
            world.at(0, Event::Reads(node, unnamed));
        }
        let mut order: Vec<usize> = (0..5).collect();
        for last in (1..5).rev() {
            order.swap(last, world.rng.below(last as u64 + 1) as usize);
        }
        for (turn, node) in order.into_iter().enumerate() {
            let at = (3_000 + 1_500 * turn as u64) * MS;
            world.at(at, Event::Reads(node, 2 - unnamed));
            world.at(at, Event::Fault(Fault::Restart(node, 100 * MS)));
        }
        world.run(15_000 * MS);
        assert_eq!(world.twice, None, "seed {seed}");
        assert_eq!(world.served(), 3, "seed {seed}");
    }
}

#[test]
fn of_two_that_start_with_other_files_at_the_same_time_one_gives_up() {
    for seed in 0..200 {
        let mut world = World::new(seed, 5, Timing::NORMAL, Plants::default());
        world.shorter_first = seed % 2 == 0;
        for node in [1, 2] {
            world.at(0, Event::Reads(node, 2));
        }
        let mut doubled = 0;
        for tenth in 1..60 {
            while world.now < tenth * 100 * MS {
                world.twice = None;
                world.run(tenth * 100 * MS);
            }
            doubled += u32::from(world.doubled() > 0);
        }
        assert!(doubled <= 3, "seed {seed}: for {doubled} tenths of a second");
        assert_eq!(world.served(), 3, "seed {seed}");
    }
}

#[test]
fn planted_bugs_give_an_address_two_hosts() {
    let elsewhere = |plant: &Plant| {
        aimed::PLANS.iter().any(|(aimed, _)| aimed == plant)
            || broken_ways::FINDS.contains(plant)
            || *plant == Plant::FileCounts
            // Those of clusters by standin.toml are found by that kit's seeds.
            || *plant as usize >= Plant::AnyTwoVotersAreAPair as usize
    };
    for &plant in Plant::ALL.iter().filter(|plant| !elsewhere(plant)) {
        let found = (0..2_000).find(|seed| {
            let nodes = [3, 3, 5][*seed as usize % 3];
            play(*seed, nodes, Timing::FAST, Plants::with(plant), false).0.is_some()
        });
        assert!(found.is_some(), "{} is not found", plant.name());
    }
}

#[test]
#[ignore = "not a test: prints the run that LEASES_SEED names"]
fn a_seed_can_be_read() {
    let asked = std::env::var("LEASES_SEED").expect("LEASES_SEED is set");
    let (seed, nodes) = asked.split_once(',').expect("a seed, a comma and how many nodes");
    let (nodes, timing) =
        nodes.strip_suffix(",fast").map_or((nodes, Timing::NORMAL), |nodes| (nodes, Timing::FAST));
    let (seed, nodes) = (seed.parse().expect("a seed"), nodes.parse().expect("a number of nodes"));
    println!("{:?}", play(seed, nodes, timing, Plants::default(), true));
}
