//! Directed tests for planted bugs of the lease protocol that random faults would need millions of runs to find.
//!
//! A [`Plant`] is a deliberate bug, and a [`Plan`] is a sequence of faults aimed at one. Each run has five nodes. Node
//! [`LOST`] holds an address and loses contact with some of the others, which then try to reassign it. With the bug, some
//! seed must end with the address on two hosts. Without it, none may.
//!
//! Times are in microseconds. `AIMED_TRACE=SEED` prints the trace of that seed.
//!
//! To add a plan, write a function from the faults below and list it in [`PLANS`], which also tells `main.rs` that the bug is
//! covered. `World` simulates the nodes and their network. Its `run` continues up to an absolute time, or until it finds a
//! split brain, which it describes in `twice`. Events at the same time happen in the order in which they were scheduled.
//!
//! The protocol, in short:
//!
//! - Every node is a *voter*. A node may serve while it has a *lease*, which needs *grants* from a majority: here, from two
//!   other voters. A grant lasts about [`grant_length`] after the heartbeat that requested it.
//! - The leader sends each node an *assignment*: the addresses that it is to serve.
//! - When the leader's grant to a node runs out, it sends an *expiry query*. A voter *confirms* it if its own grant has run out
//!   too. Once a majority confirms, the leader *revokes* the node and reassigns its addresses.
//! - A node that starts has forgotten its grants, so it grants and confirms nothing during its *start-up silence*.

use standin_core::time::Duration;
use standin_leases::timing::Timing;
use standin_leases::{Plant, Plants};

use super::world::{Event, Fault, MS, World};

/// Schedules faults in a cluster that has run until [`FAULTS_BEGIN`]. The seed varies their timing.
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

/// By this time the cluster has a leader, and [`LOST`] serves the address.
const FAULTS_BEGIN: u64 = 2_000 * MS;
/// A plan must have caused its split brain by this time.
const RUN_ENDS: u64 = 4_000 * MS;
/// The length of a cut that only has to outlast the failover, which takes little more than one grant.
const LONG_CUT: u64 = 1_000 * MS;
/// The largest error of a clock's rate that the protocol tolerates, in millionths: 1 %.
const DRIFT_MAX: i64 = 10_000;

/// `FAST` has a heartbeat every 50 ms and a lease of 220 ms. The *fence* is the time that a node gets to remove its addresses
/// after its lease. With a longer one, a lease has ended before two nodes can disagree much about it.
const TIMING: Timing = Timing { fence: Duration::from_millis(20), ..Timing::FAST };

/// The lease plus the fence: 240 ms.
fn grant_length() -> u64 {
    TIMING.requested().0
}

/// The four nodes other than [`LOST`]. The three followers are in ascending order.
#[derive(Clone, Copy)]
pub(crate) struct Roles {
    leader: usize,
    first: usize,
    second: usize,
    third: usize,
}

/// When a fault begins, counted from now, and how long it lasts.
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

/// Tells the leader to place [`ADDRESS`] on a node from now on.
fn prefer_node(world: &mut World, node: usize) {
    world.strike(Fault::Move(ADDRESS, node));
}

/// Kills a node's daemon now, and starts it again after `downtime`.
fn restart_now(world: &mut World, node: usize, downtime: u64) {
    world.strike(Fault::Restart(node, downtime));
}

/// Keeps a node's daemon down for a period, and then starts it again.
fn restart_later(world: &mut World, node: usize, down: Period) {
    world.at(world.now + down.after, Event::Fault(Fault::Restart(node, down.span)));
}

/// Has a node read, `after` this long, a configuration without the two nodes with the highest numbers.
fn unconfigure_last_two_nodes(world: &mut World, node: usize, after: u64) {
    let removed_nodes = 2;
    world.at(world.now + after, Event::Reads(node, removed_nodes));
}

/// The lost node loses three voters at different times. It regains `first`, which has just confirmed its expiry, while the
/// leader still waits for the confirmation of `second`. If `first` grants again, the lease outlives its revocation.
fn return_during_expiry_query(world: &mut World, seed: u64, roles: Roles) {
    let Roles { leader, first, second, .. } = roles;

    // A slow clock lengthens the lease, and fast clocks shorten the grants.
    world.set_clock_rate(LOST, -DRIFT_MAX);
    for voter in [leader, first, second] {
        world.set_clock_rate(voter, DRIFT_MAX);
    }

    // The window is narrow, so the seeds search for it. `first` returns up to 39 ms after its grant has run out.
    // For each of those times, `second` leaves from 60 ms on, so that its grant is the last to run out.
    let return_times = 40;
    let first_returns = grant_length() + (seed % return_times) * MS;
    let second_leaves = (60 + (seed / return_times) % 50) * MS;
    cut(world, leader, LOST, Period { after: 0, span: LONG_CUT });
    cut(world, first, LOST, Period { after: 0, span: first_returns });
    cut(world, second, LOST, Period { after: second_leaves, span: LONG_CUT });
}

/// The lost node and another are cut off together. If only live voters count, each side is a majority.
fn cut_off_two_nodes(world: &mut World, _seed: u64, roles: Roles) {
    let Roles { leader, first, second, third } = roles;
    for minority in [LOST, first] {
        for majority in [leader, second, third] {
            cut(world, minority, majority, Period { after: 0, span: LONG_CUT });
        }
    }
}

/// The lost node receives an assignment while it has no lease. If it keeps that, it serves the address when it gets a lease
/// after its revocation.
fn assign_before_lease(world: &mut World, seed: u64, roles: Roles) {
    let Roles { leader, first, second, third } = roles;

    // It restarts and hears only the leader. That lasts beyond its start-up silence, during which it refuses the
    // assignment for another reason.
    restart_now(world, LOST, 5 * MS);
    let lost_at = 1_000 * MS;
    for follower in [first, second, third] {
        cut_one_way(world, follower, LOST, Period { after: 0, span: lost_at });
    }

    // Then it loses all nodes, and the leader sends an expiry query when its grant runs out.
    let query_at = lost_at + grant_length();
    for voter in [leader, third] {
        cut(world, voter, LOST, Period { after: lost_at, span: LONG_CUT });
    }

    // It comes back to two voters 60 ms after the query. They should have confirmed the expiry but missed the revocation, so
    // they stop hearing the leader in between. The seeds move the start of that cut from 50 ms before the query to 49 ms after.
    let returns_at = query_at + 60 * MS;
    let leader_unheard_at = query_at - 50 * MS + (seed % 100) * MS;
    for voter in [first, second] {
        cut(world, voter, LOST, Period { after: lost_at, span: returns_at - lost_at });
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
    prefer_node(world, 2);

    // The cut is shorter than a start-up silence. After that, the other nodes would adopt the new list and be its majority.
    let partition = Period { after: 100 * MS, span: 700 * MS };
    for minority in [leader, first] {
        unconfigure_last_two_nodes(world, minority, partition.after);
        for majority in [second, third, LOST] {
            cut(world, minority, majority, partition);
        }
    }
}

/// The lost node has grants from two voters, which is just enough. One of them restarts and no longer hears it. Without a
/// start-up silence, that voter confirms the expiry while its forgotten grant is still running.
fn restart_grantor(world: &mut World, seed: u64, roles: Roles) {
    let Roles { leader, first, third, .. } = roles;

    // By then the grants of the leader and `third` have run out, and the leader waits for a third confirmation.
    let earliest_restart = 500 * MS;
    for voter in [leader, third] {
        cut(world, voter, LOST, Period { after: 0, span: earliest_restart + LONG_CUT });
    }

    // The seeds move the restart through one interval between heartbeats.
    let restart_at = earliest_restart + (seed % 50) * MS;
    cut(world, first, LOST, Period { after: restart_at, span: LONG_CUT });
    restart_later(world, first, Period { after: restart_at, span: MS });
}

/// Runs a plan with one seed and these bugs switched on, and describes the split brain if there is one.
fn play(plan: Plan, seed: u64, plants: Plants) -> Option<String> {
    let mut world = World::new(seed, NODES, TIMING, plants);
    prefer_node(&mut world, LOST);
    world.trace = std::env::var("AIMED_TRACE").is_ok_and(|traced| traced == seed.to_string());
    world.run(FAULTS_BEGIN);

    // The plans need a leader other than the lost node, so other seeds are skipped.
    let leader = world.leader().filter(|leader| *leader != LOST)?;
    let followers: Vec<usize> = (0..LOST).filter(|node| *node != leader).collect();
    let [first, second, third] = followers.try_into().expect("three are left");

    plan(&mut world, seed, Roles { leader, first, second, third });
    world.run(RUN_ENDS);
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
