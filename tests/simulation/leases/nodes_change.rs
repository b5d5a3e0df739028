//! Nodes come and go while the cluster serves, by what their files say: no address has two hosts, and none has no host.

use standin_leases::membership::Membership;
use standin_leases::timing::Timing;
use standin_leases::{Plant, Plants};

use super::agreeing::host;
use super::world::{Event, Fault, MS, World};

/// Nodes that agree on who belongs to the cluster; those of the file start.
fn world(seed: u64, nodes: usize, file: &[usize], plants: Plants) -> World {
    let mut world = World::new(seed, nodes, Timing::NORMAL.with_packet_fence(), plants);
    world.agreeing = true;
    world.trace = std::env::var("NODES_SEED").is_ok_and(|it| it == seed.to_string());
    file.iter().for_each(|node| read(&mut world, *node, file));
    world
}

fn read(world: &mut World, node: usize, file: &[usize]) {
    world.nodes[node].agrees.file = file.iter().copied().map(host).collect();
}

/// All read a file within a second; a new node starts once the others have.
fn change(world: &mut World, file: &[usize]) {
    for node in 0..world.nodes.len() {
        let late = world.rng.below(1_000 * MS);
        world.at(world.now + late, Event::ReadsNodes(node, file.to_vec()));
        if world.nodes[node].part.is_none() && file.contains(&node) {
            world.at(world.now + 1_500 * MS, Event::Start(node));
        }
    }
}

fn goes_by(world: &World, node: usize, file: &[usize]) -> bool {
    let file: Vec<_> = file.iter().copied().map(host).collect();
    let list = world.nodes[node].agrees.part.as_ref().map(Membership::list);
    list.is_some_and(|list| list.has_staying_nodes(&file) && list.voters().count() == file.len())
}

#[test]
fn a_cluster_of_five_becomes_one_of_three_and_then_of_other_hosts_without_an_outage() {
    for seed in 0..40 {
        let mut world = world(seed, 8, &[0, 1, 2, 3, 4], Plants::default());
        world.loss = if seed % 2 == 0 { 0 } else { 20_000 };
        world.run(3_000 * MS);
        for file in [&[0, 1, 2][..], &[7, 5, 6], &[5]] {
            change(&mut world, file);
            let (until, mut out) = (world.now + 18_000 * MS, 0);
            while world.now < until {
                world.run(world.now + 10 * MS);
                assert_eq!(world.twice, None, "seed {seed}, {file:?}");
                // A host may take 40 ms to take an address off, and an order that is lost comes again after 50.
                out = if world.served() == 3 { 0 } else { out + 10 };
                assert!(
                    out < 200,
                    "seed {seed}, {file:?}: an address is not served at {} ms",
                    world.now / MS
                );
            }
            for node in file {
                assert!(goes_by(&world, *node, file), "seed {seed}: n{node} does not go by {file:?}");
            }
        }
    }
}

#[test]
fn a_lost_host_is_taken_out_and_the_next_loss_stops_nothing() {
    for seed in 0..60 {
        let mut world = world(seed, 5, &[0, 1, 2, 3, 4], Plants::default());
        world.run(3_000 * MS);
        for lost in [4, 3] {
            world.strike(Fault::PowerOff(lost));
            world.run(world.now + 2_000 * MS);
            let file: Vec<usize> = (0..lost).collect();
            file.iter().for_each(|node| read(&mut world, *node, &file));
            world.run(world.now + 5_000 * MS);
        }
        world.strike(Fault::PowerOff(2));
        world.run(world.now + 2_000 * MS);
        assert_eq!((world.twice.clone(), world.served()), (None, 3), "seed {seed}");
    }
}

/// After a power cut terms go on where they were: else no list of a new leader would be later than the one on disk.
#[test]
fn nodes_come_after_a_power_cut_that_all_had() {
    for seed in 0..20 {
        let mut world = world(seed, 4, &[0, 1, 2], Plants::default());
        world.run(3_000 * MS);
        for _ in 0..3 {
            world.strike(Fault::Resign);
            world.run(world.now + 1_000 * MS);
        }
        change(&mut world, &[0, 1, 2, 3]);
        world.run(world.now + 6_000 * MS);
        (0..4).for_each(|node| world.strike(Fault::Restart(node, 1_000 * MS)));
        world.run(world.now + 4_000 * MS);
        change(&mut world, &[0, 1, 2]);
        world.run(world.now + 8_000 * MS);
        assert!(goes_by(&world, 0, &[0, 1, 2]), "seed {seed}");
    }
}

/// The leader has not read the file that lacks it.
#[test]
fn a_leader_that_is_to_go_and_does_not_know_makes_way() {
    for seed in 0..20 {
        let mut world = world(seed, 3, &[0, 1, 2], Plants::default());
        world.run(3_000 * MS);
        let leader = world.leader().expect("one leads");
        let file: Vec<usize> = (0..3).filter(|node| *node != leader).collect();
        file.iter().for_each(|node| read(&mut world, *node, &file));
        world.run(world.now + 9_000 * MS);
        assert!(goes_by(&world, file[0], &file), "seed {seed}");
        assert_eq!((world.twice.clone(), world.served()), (None, 3), "seed {seed}");
    }
}

/// Two of five are cut off; their operator takes the others out of the file there, and restarts the daemons.
fn minority_shrinks(seed: u64, plants: Plants) -> Option<String> {
    let mut world = world(seed, 5, &[0, 1, 2, 3, 4], plants);
    world.run(3_000 * MS);
    for one in [0, 1] {
        for other in [2, 3, 4] {
            world.strike(Fault::Cut { from: one, to: other, both: true, span: 8_000 * MS });
        }
        world.at(world.now + 1_500 * MS, Event::ReadsNodes(one, vec![0, 1]));
        if seed.is_multiple_of(2) {
            world.at(world.now + 2_000 * MS, Event::Fault(Fault::Restart(one, 100 * MS)));
        }
    }
    world.run(9_000 * MS);
    assert!(world.twice.is_some() || world.served() == 3, "seed {seed}: the majority serves");
    world.twice
}

#[test]
fn nodes_that_are_cut_off_are_no_majority_of_a_shorter_file() {
    for seed in 0..100 {
        assert_eq!(minority_shrinks(seed, Plants::default()), None, "seed {seed}");
    }
}

/// Files change, hosts start anew and networks fail at random.
fn play(seed: u64, plants: Plants) -> World {
    let mut world = world(seed, 6, &[0, 1, 2, 3], plants);
    world.loss = [0, 20_000, 100_000][world.rng.below(3) as usize];
    world.late = [0, 20_000][world.rng.below(2) as usize];
    world.run(2_500 * MS);
    for _ in 0..10 {
        if world.rng.below(3) == 0 {
            // Never a pair, both of whose nodes serve in a partition.
            let count = 3 + world.rng.below(3) as usize;
            let first = world.rng.below(6) as usize;
            // One node stays at least: a cluster of new nodes only would not hear of the old one.
            let mut file: Vec<usize> = (first..first + count).map(|node| node % 6).collect();
            if !file.contains(&0) {
                file.push(0);
            }
            change(&mut world, &file);
        } else {
            let fault = world.draw();
            world.strike(fault);
        }
        let until = world.now + world.rng.below(2_500 * MS);
        world.run(until);
    }
    (world.loss, world.late) = (0, 0);
    world.run(world.now + 1_000 * MS);
    let all = [0, 1, 2, 3, 4, 5];
    change(&mut world, &all);
    world.run(world.now + 25_000 * MS);
    world
}

#[test]
fn whatever_happens_meanwhile_no_address_has_two_hosts_and_the_files_win_in_the_end() {
    for seed in 0..100 {
        let world = play(seed, Plants::default());
        assert_eq!(world.twice, None, "seed {seed}");
        assert_eq!(world.served(), 3, "seed {seed}: an address is not served");
        for node in 0..6 {
            assert!(goes_by(&world, node, &[0, 1, 2, 3, 4, 5]), "seed {seed}: n{node}");
        }
    }
}

#[test]
fn a_list_that_is_not_kept_gives_an_address_two_hosts() {
    let plants = Plants::with(Plant::FileCounts);
    assert!((0..100).any(|seed| minority_shrinks(seed, plants).is_some()));
}
