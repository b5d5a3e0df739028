//! Directed tests for planted bugs of the lease protocol that random faults would need millions of runs to find.
//!
//! A [`Plant`] is a deliberate bug, and a [`Plan`] is a sequence of faults aimed at one. Each run has five nodes. Node
//! [`LOST`] holds an address and loses contact with some of the others, which then try to reassign it. With the bug, some
//! seed must end with the address on two hosts. Without it, none may.
//!
//! Times are in microseconds. `AIMED_TRACE=SEED` prints the trace of that seed.
//!
//! `World` (`world.rs`) simulates the nodes and their network. `strike` applies a fault now, `at` schedules an event, and
//! `run` continues up to an absolute time, or until `twice` describes a split brain. `Fault::Move(address, node)` sets where
//! the leader should place an address, `Fault::Restart(node, downtime)` restarts a daemon, and `Event::Reads(node, count)`
//! gives a node a configuration without the last `count` nodes. `main.rs` reads `PLANS` to know which bugs are covered here.
//!
//! The crate documentation of `standin_leases` defines the terms. In short: a lease needs *grants* from a majority, here two
//! other voters, and each lasts about `TIMING.requested()`. When the leader's grant to a node runs out, it sends an *expiry
//! query*, and *revokes* the node once a majority confirms. A node that starts grants and confirms nothing during its
//! *start-up silence*.

use standin_core::time::Duration;
use standin_leases::timing::Timing;
use standin_leases::{Plant, Plants};

use super::world::{Event, Fault, MS, World};

/// Schedules faults in a cluster that has run for two seconds. The seed varies their timing.
type Plan = fn(&mut World, seed: u64, Roles);

/// Each bug, with the plan that finds it.
pub(crate) const PLANS: &[(Plant, Plan)] = &[
    (Plant::VoucherAnswers, return_during_expiry_query),
    (Plant::LivingMajority, cut_off_two_nodes),
    (Plant::EarlyOrderKept, assign_before_lease),
    (Plant::TwoVotersAtOnce, remove_two_voters),
    (Plant::NewcomerSpeaks, restart_grantor),
];

const NODES: usize = 5;
/// The node that holds the address and loses contact.
const LOST: usize = 4;
/// The number of that address.
const ADDRESS: usize = 0;
/// How many seeds each plan gets.
const SEEDS: u64 = 400;

/// With a longer fence, a lease has ended before two nodes can disagree much about it.
const TIMING: Timing = Timing { fence: Duration::from_millis(20), ..Timing::FAST };

/// The four nodes other than [`LOST`]. The three followers are in ascending order.
#[derive(Clone, Copy)]
pub(crate) struct Roles {
    leader: usize,
    first: usize,
    second: usize,
    third: usize,
}

/// When a cut begins, counted from now, and how long it lasts.
#[derive(Clone, Copy)]
struct Period {
    after: u64,
    span: u64,
}

/// Drops all messages between two nodes.
fn cut(world: &mut World, from: usize, to: usize, period: Period) {
    let fault = Fault::Cut { from, to, both: true, span: period.span };
    world.at(world.now + period.after, Event::Fault(fault));
}

/// Drops the messages from one node to another, but not those in the other direction.
fn cut_one_way(world: &mut World, from: usize, to: usize, period: Period) {
    let fault = Fault::Cut { from, to, both: false, span: period.span };
    world.at(world.now + period.after, Event::Fault(fault));
}

/// The lost node loses three voters at different times. It regains `first`, which has just confirmed its expiry, while the
/// leader still waits for the confirmation of `second`. If `first` grants again, the lease outlives its revocation.
fn return_during_expiry_query(world: &mut World, seed: u64, roles: Roles) {
    let Roles { leader, first, second, .. } = roles;

    // A slow clock lengthens the lease, and fast clocks shorten the grants. Rates are in millionths, so this is the 1 %
    // that the protocol tolerates.
    world.set_clock_rate(LOST, -10_000);
    for voter in [leader, first, second] {
        world.set_clock_rate(voter, 10_000);
    }

    // The seeds step through both times by milliseconds: 40 values of the first for each value of the second.
    let first_returns = TIMING.requested().0 + (seed % 40) * MS;
    let second_leaves = (60 + (seed / 40) % 50) * MS;
    cut(world, leader, LOST, Period { after: 0, span: 1_000 * MS });
    cut(world, first, LOST, Period { after: 0, span: first_returns });
    cut(world, second, LOST, Period { after: second_leaves, span: 1_000 * MS });
}

/// The lost node and another are cut off together. If only live voters count, each side is a majority.
fn cut_off_two_nodes(world: &mut World, _seed: u64, roles: Roles) {
    let Roles { leader, first, second, third } = roles;
    for minority in [LOST, first] {
        for majority in [leader, second, third] {
            cut(world, minority, majority, Period { after: 0, span: 1_000 * MS });
        }
    }
}

/// The lost node receives an assignment while it has no lease. If it keeps that, it serves the address when it gets a lease
/// after its revocation.
fn assign_before_lease(world: &mut World, seed: u64, roles: Roles) {
    let Roles { leader, first, second, third } = roles;

    // It restarts and hears only the leader. That lasts beyond its start-up silence, during which it refuses the
    // assignment for another reason.
    world.strike(Fault::Restart(LOST, 5 * MS));
    let lost_at = 1_000 * MS;
    for follower in [first, second, third] {
        cut_one_way(world, follower, LOST, Period { after: 0, span: lost_at });
    }

    // Then it loses all nodes, and the leader sends an expiry query when its grant runs out.
    let query_at = lost_at + TIMING.requested().0;
    for voter in [leader, third] {
        cut(world, voter, LOST, Period { after: lost_at, span: 1_000 * MS });
    }

    // It comes back to two voters 60 ms after the query. They should have confirmed the expiry but missed the revocation, so
    // they stop hearing the leader in between. The seeds move the start of that cut from 50 ms before the query to 49 ms after.
    let leader_unheard_at = query_at - 50 * MS + (seed % 100) * MS;
    for voter in [first, second] {
        cut(world, voter, LOST, Period { after: lost_at, span: query_at - lost_at + 60 * MS });
        cut_one_way(world, leader, voter, Period { after: leader_unheard_at, span: 250 * MS });
    }
}

/// The leader and `first` are cut off, and read a file without nodes 3 and 4. If they remove both at once, they are a
/// majority of the new list, while the other three are a majority of the old one.
fn remove_two_voters(world: &mut World, _seed: u64, roles: Roles) {
    let Roles { leader, first, second, third } = roles;

    // The plan needs nodes 0 and 1 on one side, and the address on node 2, which both lists name.
    if leader > 1 {
        return;
    }
    world.strike(Fault::Move(ADDRESS, 2));

    // The cut is shorter than a start-up silence. After that, the other nodes would adopt the new list and be its majority.
    let partition = Period { after: 100 * MS, span: 700 * MS };
    let removed_nodes = 2;
    for minority in [leader, first] {
        world.at(world.now + partition.after, Event::Reads(minority, removed_nodes));
        for majority in [second, third, LOST] {
            cut(world, minority, majority, partition);
        }
    }
}

/// The lost node has grants from two voters, which is just enough. One of them restarts and no longer hears it. Without a
/// start-up silence, that voter confirms the expiry while its forgotten grant is still running.
fn restart_grantor(world: &mut World, seed: u64, roles: Roles) {
    let Roles { leader, first, third, .. } = roles;
    for voter in [leader, third] {
        cut(world, voter, LOST, Period { after: 0, span: 1_500 * MS });
    }

    let restart_at = (500 + seed % 50) * MS;
    cut(world, first, LOST, Period { after: restart_at, span: 1_000 * MS });
    world.at(world.now + restart_at, Event::Fault(Fault::Restart(first, MS)));
}

/// Runs a plan with one seed, and describes the split brain if there is one.
fn play(plan: Plan, seed: u64, plants: Plants) -> Option<String> {
    let mut world = World::new(seed, NODES, TIMING, plants);
    world.strike(Fault::Move(ADDRESS, LOST));
    world.trace = std::env::var("AIMED_TRACE").is_ok_and(|traced| traced == seed.to_string());
    world.run(2_000 * MS);

    // The plans need a leader other than the lost node, so other seeds are skipped.
    let leader = world.leader().filter(|leader| *leader != LOST)?;
    let followers: Vec<usize> = (0..LOST).filter(|node| *node != leader).collect();
    let [first, second, third] = followers.try_into().expect("three are left");

    plan(&mut world, seed, Roles { leader, first, second, third });
    world.run(4_000 * MS);
    world.twice
}

/// Describes the first seed with which a plan causes a split brain.
fn find_split_brain(plan: Plan, plants: Plants) -> Option<String> {
    (0..SEEDS).find_map(|seed| play(plan, seed, plants).map(|split_brain| format!("{seed}: {split_brain}")))
}

#[test]
fn plans_that_aim_at_a_bug_find_it_and_nothing_else() {
    for &(plant, plan) in PLANS {
        assert_eq!(find_split_brain(plan, Plants::default()), None, "without {}", plant.name());
        assert!(find_split_brain(plan, Plants::with(plant)).is_some(), "{} is not found", plant.name());
    }
}
