//! Held against [`naive`](super::naive): at random, exhaustively where it is small, and where
//! 32 bits overflow; and what every allocation promises.

use alloc::vec;
use alloc::vec::Vec;
use core::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use proptest::collection::vec as several;
use proptest::prelude::*;
use proptest::sample::{select, subsequence};

use super::{Algorithm, NodeView, Plan, Problem, allocate, allocate_evenly, allocate_with_homes, naive};
use crate::types::Pnn;

const ALGORITHMS: [Algorithm; 3] = [Algorithm::Deterministic, Algorithm::NonDeterministic, Algorithm::Lcp2];

fn ipv4(bits: u32) -> IpAddr {
    Ipv4Addr::from_bits(bits).into()
}

/// A cluster whose nodes all know everything and agree; unhealthy ones can serve nothing.
fn agreed(addresses: &[(IpAddr, Option<u32>)], healthy: &[bool]) -> Problem {
    let known: Vec<_> = addresses.iter().map(|&(address, holder)| (address, holder.map(Pnn))).collect();
    let all: Vec<_> = addresses.iter().map(|&(address, _)| address).collect();
    let available = |healthy: bool| if healthy { all.clone() } else { Vec::new() };
    let node = |&healthy: &bool| NodeView { known: known.clone(), available: available(healthy) };
    Problem { nodes: healthy.iter().map(node).collect(), ..Problem::default() }
}

fn any_address() -> impl Strategy<Value = IpAddr> {
    prop_oneof![
        // Few networks, few hosts, and powers of two apart: many costs are the same.
        6 => (0..3_u32, 0..2_u32, 0..24_u32).prop_map(|(net, sub, host)| ipv4(0x0a00_0000 | net << 16 | sub << 8 | host)),
        2 => any::<u32>().prop_map(ipv4),
        2 => (0..2_u16, 0..2_u16, 0..16_u16).prop_map(|(net, sub, host)| {
            Ipv6Addr::new(0xfc00, 0x10, net << 15, 0, 0, sub, 0, host).into()
        }),
        1 => any::<u128>().prop_map(|bits| Ipv6Addr::from_bits(bits).into()),
    ]
}

/// Nodes that know different things, could serve a part of them, and do not agree on owners.
fn any_problem(algorithms: &'static [Algorithm]) -> impl Strategy<Value = Problem> {
    (1..=8_usize, several(any_address(), 0..40))
        .prop_flat_map(|(nodes, addresses)| {
            let owner = prop_oneof![3 => Just(None), 5 => (0..nodes as u32).prop_map(|pnn| Some(Pnn(pnn)))];
            let owners = several(owner, addresses.len());
            let some = subsequence(addresses.clone(), 0..=addresses.len());
            let own = prop_oneof![5 => Just(addresses.clone()), 2 => some.clone(), 1 => Just(Vec::new())];
            let odd = prop_oneof![9 => Just(false), 1 => Just(true)];
            (owners, several((own.clone(), own, odd), nodes)).prop_map(move |(owners, views)| {
                let view = |(node, (known, available, odd)): (usize, (Vec<IpAddr>, Vec<IpAddr>, bool))| {
                    let owner = |address: &IpAddr| {
                        let at = addresses.iter().position(|other| other == address).unwrap();
                        if odd { Some(Pnn(node as u32)) } else { owners[at] }
                    };
                    NodeView {
                        known: known.iter().map(|address| (*address, owner(address))).collect(),
                        available,
                    }
                };
                views.into_iter().enumerate().map(view).collect::<Vec<_>>()
            })
        })
        .prop_flat_map(move |nodes| {
            let rarely = || prop_oneof![6 => Just(false), 1 => Just(true)];
            let pnns: Vec<Pnn> = (0..=nodes.len() as u32).map(Pnn).collect();
            let forced = prop_oneof![2 => Just(Vec::new()), 1 => subsequence(pnns.clone(), 0..=pnns.len())];
            (select(algorithms), rarely(), rarely(), forced, Just(nodes))
        })
        .prop_map(|(algorithm, no_ip_takeover, no_ip_failback, forced, nodes)| Problem {
            algorithm,
            no_ip_takeover,
            no_ip_failback,
            forced,
            nodes,
        })
}

/// The same cluster a moment later: all nodes see what was decided.
fn afterwards(problem: &Problem, plan: &Plan) -> Problem {
    let mut after = problem.clone();
    for (address, owner) in after.nodes.iter_mut().flat_map(|node| &mut node.known) {
        *owner = plan.assignments.iter().find(|(other, _)| other == address).unwrap().1;
    }
    after
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(1_000))]

    #[test]
    fn lcp2_chooses_as_the_description_says(problem in any_problem(&[Algorithm::Lcp2])) {
        prop_assert_eq!(allocate(&problem), naive::allocate(&problem));
    }

    #[test]
    fn the_others_choose_as_the_description_says(problem in any_problem(&ALGORITHMS)) {
        prop_assert_eq!(allocate(&problem), naive::allocate(&problem));
    }

    #[test]
    fn allocation_serves_every_address_that_a_node_can_host(
        problem in any_problem(&ALGORITHMS),
    ) {
        for (address, holder) in allocate(&problem).assignments {
            let can = |node: &NodeView| node.available.contains(&address);
            match holder {
                Some(Pnn(pnn)) => prop_assert!(can(&problem.nodes[pnn as usize]), "{} on n{}", address, pnn),
                None => prop_assert!(problem.no_ip_takeover || !problem.nodes.iter().any(can), "{}", address),
            }
        }
    }

    #[test]
    fn what_is_served_moves_only_to_a_candidate(problem in any_problem(&[Algorithm::Lcp2])) {
        let can = |node: usize, address: &IpAddr| problem.nodes[node].available.contains(address);
        let claims = |node: usize, address: &IpAddr| {
            problem.nodes[node].known.contains(&(*address, Some(Pnn(node as u32))))
        };
        // The last that claims an address has it, if it can.
        let nodes = problem.nodes.len();
        let holder = |address: &IpAddr| {
            (0..nodes).rev().find(|&node| claims(node, address)).filter(|&node| can(node, address))
        };
        let plan = allocate(&problem);
        let stayed: Vec<_> = plan.assignments.iter().map(|(address, _)| holder(address)).collect();
        for ((address, after), before) in plan.assignments.iter().zip(&stayed) {
            let Some(before) = *before else { continue };
            let Some(Pnn(after)) = *after else { panic!("{address} was dropped") };
            let candidate = problem.forced.contains(&Pnn(after)) || !stayed.contains(&Some(after as usize));
            let may_move = candidate && !problem.no_ip_failback && !problem.no_ip_takeover;
            prop_assert!(after as usize == before || may_move, "{} went from n{} to n{}", address, before, after);
        }
    }

    #[test]
    fn a_second_allocation_moves_nothing(mut problem in any_problem(&[Algorithm::Lcp2])) {
        problem.forced.clear();
        // Each node that knows an address may have it, so that its claim is heard.
        for node in &mut problem.nodes {
            node.available.retain(|address| node.known.iter().any(|(known, _)| known == address));
        }
        let first = allocate(&problem);
        prop_assert_eq!(&allocate(&problem), &first, "the same question, the same answer");
        let later = afterwards(&problem, &first);
        prop_assert_eq!(allocate(&later), first);
    }
}

#[test]
fn every_small_cluster_is_allocated_as_the_description_says() {
    // Neighbours and strangers; all alike; both families.
    let sets: [[IpAddr; 4]; 3] = [
        [ipv4(0x0a00_0001), ipv4(0x0a00_0002), ipv4(0x0a00_0003), ipv4(0xc0a8_0001)],
        [ipv4(0x0a00_0000), ipv4(0x4a00_0000), ipv4(0x8a00_0000), ipv4(0xca00_0000)],
        [
            ipv4(1),
            ipv4(0x8000_0001),
            Ipv6Addr::new(0xfd00, 0, 0, 0, 0, 0, 0, 1).into(),
            IpAddr::V6(Ipv6Addr::LOCALHOST),
        ],
    ];
    let mut problems = 0;
    for (nodes, count) in (1..=3_u32).flat_map(|nodes| (1..=4_usize).map(move |count| (nodes, count))) {
        let healths = 1_u32 << nodes;
        let holders = (nodes as usize + 1).pow(count as u32);
        for (set, health, holding) in sets.iter().flat_map(|set| {
            (0..healths).flat_map(move |health| (0..holders).map(move |holding| (set, health, holding)))
        }) {
            let holder = |at: usize| (holding / (nodes as usize + 1).pow(at as u32)) as u32 % (nodes + 1);
            let addresses: Vec<_> =
                (0..count).map(|at| (set[at], Some(holder(at)).filter(|&node| node < nodes))).collect();
            let healthy: Vec<bool> = (0..nodes).map(|node| health >> node & 1 == 1).collect();
            let mut problem = agreed(&addresses, &healthy);
            for algorithm in ALGORITHMS {
                for (flags, forced) in
                    [(0, 0), (1, 0), (2, 0), (3, 0), (0, 1), (0, 1 << (nodes - 1)), (0, healths - 1)]
                {
                    problem.algorithm = algorithm;
                    problem.no_ip_takeover = flags & 1 == 1;
                    problem.no_ip_failback = flags & 2 == 2;
                    problem.forced = (0..nodes).filter(|node| forced >> node & 1 == 1).map(Pnn).collect();
                    assert_eq!(allocate(&problem), naive::allocate(&problem), "{problem:?}");
                    problems += 1;
                }
            }
        }
    }
    assert_eq!(problems, 21 * 3 * (2 * (2 + 4 + 8 + 16) + 4 * (3 + 9 + 27 + 81) + 8 * (4 + 16 + 64 + 256)));
}

#[test]
fn imbalances_that_overflow_are_weighed_as_they_are() {
    // 785 neighbours on n0, 90 others on n1: 32 bits let n0 look hardly worse than n1.
    let on = |node: u32, from: u32, count: u32| (from..from + count).map(move |at| (ipv4(at), Some(node)));
    let addresses: Vec<_> = on(0, 0x0a00_0000, 785).chain(on(1, 0x0a00_0400, 90)).collect();
    let squares = (0..785_u32).flat_map(|one| (0..one).map(move |other| 96 + (one ^ other).leading_zeros()));
    assert!(squares.map(|bits| u64::from(bits * bits)).sum::<u64>() > u64::from(u32::MAX));
    let mut problem = agreed(&addresses, &[true; 2]);
    problem.forced = vec![Pnn(1)];
    let plan = allocate(&problem);
    assert_eq!(plan, naive::allocate(&problem));
    let on_n1 = plan.assignments.iter().filter(|&&(_, holder)| holder == Some(Pnn(1))).count();
    assert!((91..100).contains(&on_n1), "{on_n1}: in wider numbers both would end up with about as many");
}

#[test]
fn an_address_is_one_number_whatever_its_family() {
    let both = [ipv4(0x0a00_0001), Ipv6Addr::from_bits(0x0a00_0001).into()];
    let view = |at: usize, owner| NodeView {
        known: vec![(both[at], Some(Pnn(owner)))],
        available: vec![both[1 - at]],
    };
    let problem = Problem { nodes: vec![view(0, 0), view(1, 1)], ..Problem::default() };
    let plan = allocate(&problem);
    assert_eq!(plan.assignments, [(both[0], Some(Pnn(1)))], "the first to name it, the last to claim it");
    assert_eq!(plan, naive::allocate(&problem));
}

#[test]
fn nothing_is_allocated_where_nothing_is_known() {
    for algorithm in ALGORITHMS {
        let none = Problem { algorithm, ..Problem::default() };
        let idle = Problem { nodes: vec![NodeView::default(); 2], ..none.clone() };
        assert_eq!((allocate(&none), allocate(&idle)), (Plan::default(), Plan::default()));
    }
}

#[test]
fn the_tunable_names_the_algorithm() {
    let named = [0, 1, 2, 3, u32::MAX].map(Algorithm::from_tunable);
    assert_eq!(named[..3], ALGORITHMS);
    assert_eq!(named[3..], [Algorithm::Lcp2; 2]);
}

#[test]
fn an_address_is_served_at_home_or_where_the_fewest_are() {
    let addresses: Vec<_> = (10..13).map(|last| (ipv4(0x0a01_0000 | last), None)).collect();
    let chosen = |homes: [u32; 3]| -> Vec<_> { addresses.iter().map(|entry| entry.0).zip(homes).collect() };
    for (algorithm, healthy, homes, wanted) in [
        (Algorithm::Deterministic, [true; 3], chosen([2, 2, 2]), [2, 2, 2]),
        (Algorithm::Deterministic, [true; 3], chosen([1, 9, 1]), [1, 1, 1]),
        (Algorithm::Deterministic, [true, true, false], chosen([2, 2, 0]), [0, 1, 0]),
        (Algorithm::NonDeterministic, [true; 3], chosen([2, 2, 2]), [2, 1, 0]),
    ] {
        let problem = Problem { algorithm, ..agreed(&addresses, &healthy) };
        let mut plan = allocate_with_homes(&problem, &homes).assignments;
        plan.reverse();
        let holders: Vec<_> = plan.into_iter().map(|(_, holder)| holder).collect();
        assert_eq!(holders, wanted.map(|pnn| Some(Pnn(pnn))), "{algorithm:?} {healthy:?} {homes:?}");
    }
}

proptest! {
    #[test]
    fn thousands_are_spread_evenly_and_stay_where_they_may(mut problem in any_problem(&ALGORITHMS[..1]), stays in any::<bool>()) {
        problem.no_ip_failback = stays;
        problem.no_ip_takeover = false;
        let plan = allocate_evenly(&problem);
        let served = |node: usize| plan.assignments.iter().filter(|(_, holder)| *holder == Some(Pnn(node as u32))).count();
        let takes = |node: &NodeView, address| node.available.contains(address);
        for (address, holder) in &plan.assignments {
            let able = problem.nodes.iter().zip(0..).filter(|(node, _)| takes(node, address));
            let able: Vec<usize> = able.map(|(_, number)| number).collect();
            prop_assert_eq!(holder.is_some(), !able.is_empty());
            if let Some(Pnn(holder)) = holder {
                prop_assert!(able.contains(&(*holder as usize)));
                let least = able.iter().map(|node| served(*node)).min().unwrap();
                prop_assert!(stays || served(*holder as usize) <= least + 1);
            }
        }
    }
}
