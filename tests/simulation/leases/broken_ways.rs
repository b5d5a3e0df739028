//! Faults that last: whatever ways between the nodes are broken, all addresses are served for as long as a majority can
//! talk.

use std::sync::Mutex;

use standin_leases::timing::Timing;
use standin_leases::{Plant, Plants};

use super::parallel;
use super::world::{Event, Fault, MS, World};

/// What only these plans find: addresses are served by none.
pub(crate) const FINDS: &[Plant] = &[Plant::OneWayCounts, Plant::WaitsForEver];

/// By then the nodes have found out what works.
const FOUND: u64 = 4_000 * MS;
const LASTS: u64 = 600_000 * MS;

/// Each of these ways between three nodes is broken if its bit is set.
const WAYS: [(usize, usize); 6] = [(0, 1), (1, 0), (0, 2), (2, 0), (1, 2), (2, 1)];

/// The combinations in which two of three nodes can talk.
fn combinations() -> Vec<Vec<(usize, usize)>> {
    let broken = |bits: usize| (0..6).filter(move |way| bits >> way & 1 == 1).map(|way| WAYS[way]);
    let talk = |bits: &usize| [0b11, 0b1100, 0b11_0000].iter().any(|pair| bits & pair == 0);
    (0..64).filter(talk).map(|bits| broken(bits).collect()).collect()
}

/// Breaks these ways, and stops these nodes; for how long an address was out later on.
fn out(
    nodes: usize,
    plants: Plants,
    at: u64,
    broken: &[(usize, usize)],
    dead: Option<usize>,
    lasts: u64,
) -> Option<u64> {
    let mut world = World::new(1, nodes, Timing::NORMAL, plants);
    for &(from, to) in broken {
        world.at(at, Event::Fault(Fault::Cut { from, to, both: false, span: 2 * LASTS }));
    }
    if let Some(dead) = dead {
        // The node has an address to lose.
        world.at(at.saturating_sub(500 * MS), Event::Fault(Fault::Move(0, dead)));
        world.at(at + 1_000 * MS, Event::Fault(Fault::PowerOff(dead)));
    }
    world.run(at + FOUND);
    while world.now < at + lasts {
        world.run(world.now + 50 * MS);
        assert_eq!(world.twice, None, "{broken:?}, {dead:?}");
        if world.served() < 3 {
            return Some(world.now);
        }
    }
    None
}

#[test]
fn addresses_are_served_while_any_ways_among_three_nodes_are_broken() {
    let combinations = combinations();
    assert_eq!(combinations.len(), 37);
    let plans: Vec<_> =
        combinations.iter().flat_map(|broken| [0, 3_000 * MS].map(|at| (at, broken))).collect();
    let wrong = Mutex::new(Vec::new());
    parallel::for_each(&plans, |(at, broken)| {
        if let Some(out) = out(3, Plants::default(), *at, broken, None, LASTS) {
            wrong.lock().expect("no plan panics").push(format!("broken {broken:?} from {at}: out at {out}"));
        }
    });
    let wrong = wrong.into_inner().expect("no plan panics");
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn addresses_are_served_while_of_five_nodes_one_is_dead_and_one_link_broken() {
    for one in 0..5 {
        for other in one + 1..5 {
            for dead in (0..5).filter(|dead| ![one, other].contains(dead)) {
                let broken = [(one, other), (other, one)];
                let out = out(5, Plants::default(), 3_000 * MS, &broken, Some(dead), 30_000 * MS);
                assert_eq!(out, None, "{one} and {other} do not reach each other, {dead} is dead");
            }
        }
    }
}

/// Of four nodes that are left each misses one that two others reach.
fn out_in_a_ring(plants: Plants) -> Option<u64> {
    let both = |one, other| [(one, other), (other, one)];
    let broken = [both(0, 1), both(2, 3), both(4, 0)].concat();
    out(5, plants, 3_000 * MS, &broken, Some(4), 30_000 * MS)
}

#[test]
fn addresses_are_served_where_no_node_reaches_all() {
    assert_eq!(out_in_a_ring(Plants::default()), None);
}

#[test]
fn planted_bugs_leave_addresses_to_none() {
    for &plant in FINDS {
        let finds =
            |broken: &Vec<(usize, usize)>| out(3, Plants::with(plant), 3_000 * MS, broken, None, 20_000 * MS);
        let found = combinations().iter().any(|broken| finds(broken).is_some());
        assert!(found || out_in_a_ring(Plants::with(plant)).is_some(), "{} is not found", plant.name());
    }
}
