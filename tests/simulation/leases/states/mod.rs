//! Leases in a model checker: every state that three nodes can get into by a few faults and lost or late messages,
//! whenever those strike.
//!
//! The nodes are the real ones. Once all has settled they are back in a state that is known, so a search ends: what it
//! has not found then cannot happen with that many faults.
//!
//! No search has a time limit: one that returns without a finding has visited every state within its bound. Every CI run
//! searches one fault, and two lost or late messages; `cargo xtask ci --full` searches one of each together.
//! `LEASE_STATES=2,0` gives that slow search another bound, here two faults and no lost message.
//!
//! Changes of the nodes have a search of their own: [`membership`].

mod actions;
mod cluster;
mod membership;
mod normal_form;

use std::collections::HashSet;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use standin_core::time::Duration;
use standin_leases::timing::Timing;
use standin_leases::{Plant, Plants};
use stateright::{Checker, HasDiscoveries, Model};

use self::actions::{Action, Budget, Search, State};
use self::cluster::{Cluster, Setting};

/// Nodes and ways fail for less than a lease and for more.
fn search(faults: u8, astray: u8, plants: Plants) -> Search {
    Search {
        setting: Setting { timing: Timing::NORMAL, plants, rates: [0; 3], addresses: 2, keeps: None },
        budget: Budget { faults, astray },
        held: &[30, 450],
        failing: &[150, 800],
        soon: 2_000,
    }
}

/// With packet fences: nodes keep addresses during a lapse, and guards send death notices. Faults last about as long as a lease,
/// or longer than a grant. Either way addresses are still kept.
fn fenced_search(faults: u8, astray: u8, plants: Plants) -> Search {
    let plain = search(faults, astray, plants);
    let (timing, keeps) = (Timing::NORMAL.with_packet_fence(), Some(Duration::from_millis(600)));
    Search { setting: Setting { timing, keeps, ..plain.setting }, failing: &[390, 800], ..plain }
}

/// Searches until the first violation or the last state. Returns the number of states, and the violation.
fn look(search: &Search) -> (usize, Option<String>) {
    let checker = search.clone().checker().threads(2).finish_when(HasDiscoveries::AnyFailures);
    // Depth first: the states that are still to be looked at take no room.
    let checker = checker.spawn_dfs().join();
    let wrong = checker.discoveries().into_iter().next().map(|(property, path)| {
        let (mut now, mut said) = (0, format!("not so: {property}"));
        for (state, action) in path.into_vec() {
            match action {
                Some(Action::Pass) => now += state.cluster.idle(&search.setting),
                Some(fault) => said += &format!("\n{now} ms: {fault:?}, {:?} leads", state.cluster.leader()),
                None => said += &format!("\n{now} ms: there it is"),
            }
        }
        said
    });
    (checker.unique_state_count(), wrong)
}

#[test]
fn no_fault_gives_an_address_two_hosts_or_none_for_long() {
    let all = search(1, 0, Plants::default());
    // The clock of each node in turn is slow, and the others' are fast.
    for rates in [[0, 0, 0], [-10, 10, 10], [10, -10, 10], [10, 10, -10]] {
        let search = Search { setting: Setting { rates, ..all.setting.clone() }, ..all.clone() };
        let (states, wrong) = look(&search);
        assert_eq!(wrong, None, "clocks {rates:?}");
        assert!(states > 10_000, "only {states} states, clocks {rates:?}");
    }
}

#[test]
fn no_two_messages_astray_give_an_address_two_hosts_or_none_for_long() {
    let (states, wrong) = look(&search(0, 2, Plants::default()));
    assert_eq!(wrong, None);
    assert!(states > 50_000, "only {states} states");
}

#[test]
fn no_undone_lapse_or_death_notice_gives_an_address_two_hosts_or_none_for_long() {
    let (states, wrong) = look(&fenced_search(1, 0, Plants::default()));
    assert_eq!(wrong, None);
    assert!(states > 2_000, "only {states} states");
    for plant in [Plant::LeaseRevives, Plant::NoticeBeforeFence] {
        let (states, wrong) = look(&Search { soon: u32::MAX, ..fenced_search(1, 0, Plants::with(plant)) });
        let wrong = wrong.unwrap_or_default();
        assert!(wrong.contains("two hosts"), "{} is not found in {states} states: {wrong}", plant.name());
    }
}

#[test]
#[ignore = "slow: searches for minutes"]
fn slow_no_undone_lapse_or_death_notice_with_a_message_astray_gives_an_address_two_hosts() {
    let (states, wrong) = look(&Search { soon: 5_000, ..fenced_search(1, 1, Plants::default()) });
    assert_eq!(wrong, None);
    println!("all {states} states were searched");
}

#[test]
fn planted_bugs_are_found() {
    for (plant, faults, astray) in [
        (Plant::GivesUnheard, 2, 0),
        (Plant::CountsFromAnswer, 1, 1),
        (Plant::NoMargin, 1, 1),
        (Plant::GuardWaits, 1, 1),
    ] {
        let search = Search {
            failing: &[800],
            held: &[30],
            soon: u32::MAX,
            ..search(faults, astray, Plants::with(plant))
        };
        let (states, wrong) = look(&search);
        let wrong = wrong.unwrap_or_default();
        assert!(wrong.contains("two hosts"), "{} is not found in {states} states: {wrong}", plant.name());
    }
}

/// Else a search would pass over states that it has not seen.
#[test]
fn states_that_are_equal_go_on_in_the_same_way() {
    let search = search(1, 0, Plants::default());
    let normal = |state: &State| State { cluster: state.cluster.clone().normal(), left: state.left };
    let state = State { cluster: Cluster::served(&search.setting), left: search.budget };
    let (mut seen, mut pending, mut actions) = (HashSet::new(), vec![state], Vec::new());
    while let Some(state) = pending.pop() {
        let equal = normal(&state);
        search.actions(&equal, &mut actions);
        for action in actions.drain(..) {
            let next = search.act(&state, action);
            let known = normal(&next);
            assert!(known == normal(&search.act(&equal, action)), "{action:?} after {state:#?}");
            if seen.insert(BuildHasherDefault::<DefaultHasher>::default().hash_one(&known)) {
                pending.push(next);
            }
        }
    }
    assert!(seen.len() > 10_000, "only {} states", seen.len());
}

#[test]
#[ignore = "slow: searches for minutes"]
fn slow_no_fault_with_a_message_astray_gives_an_address_two_hosts_or_none_for_long() {
    let asked = std::env::var("LEASE_STATES").unwrap_or_else(|_| "1,1".into());
    let (faults, astray) = asked.split_once(',').expect("how many faults, a comma and how many messages");
    let budget = (faults.parse().expect("a number of faults"), astray.parse().expect("a number of messages"));
    // A second fault may strike what the first has left behind.
    let search = Search { soon: 5_000, ..search(budget.0, budget.1, Plants::default()) };
    let (states, wrong) = look(&search);
    assert_eq!(wrong, None);
    println!("all {states} states were searched");
}
