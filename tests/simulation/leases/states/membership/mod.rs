//! Changes of the nodes, on the real `Membership` and `Leases`: at every point of a change a daemon may crash, the network
//! may split, disks may fill up or a list message may be lost. Each fault is repaired at every later point.
//!
//! - No address is on two hosts, unless a partition has divided an established pair that has no [`beacons`].
//! - No two lists that are in use or on a disk can have disjoint quorums.
//! - A change without faults costs no outage, and once all faults are repaired the files win.
//!
//! A point is any moment at which the [view](lists::View) changes: a list, a disk, a write, a list message, a lease
//! or the leader. States with the same view count as one, whatever their timers say, so this search is complete for the
//! order of those events and not for their timing. It has no time limit, and prints the bound that it has finished.
//! `MEMBERSHIP_FAULTS=2` gives the slow test another bound.
//!
//! [`lost_disks`] is a second search on the same hosts, with coarser states and any number of partitions.

mod beacons;
mod hosts;
mod lists;
mod lost_disks;
mod search;

use standin_leases::{Plant, Plants};

use self::hosts::Set;
use self::search::Violation::{DisjointMajorities, Outage, Stuck, TwoHosts};
use self::search::{Action, Change, search};

/// The nodes of a file read it. Leaving nodes keep theirs, without which they could not restart.
const fn edit(file: Set) -> Action {
    Action::Edit { hosts: file, file }
}

fn change(name: &'static str, from: Set, to: Set) -> Change {
    let boot = (to & !from != 0).then_some(Action::Boot(to & !from));
    Change { name, from, to, steps: [edit(to)].into_iter().chain(boot).collect(), ..Change::default() }
}

/// A partner that runs has to consent to its removal.
fn with_consent(mut change: Change) -> Change {
    change.steps[0] = Action::Edit { hosts: change.from | change.to, file: change.to };
    change
}

fn with_beacons(change: Change) -> Change {
    Change { has_beacons: true, ..change }
}

fn then(mut change: Change, step: Action) -> Change {
    change.steps.push(step);
    change
}

/// Each change, with the number of faults for every CI run and for the slow test. Node 0 leads at first.
fn changes() -> Vec<(Change, u8, u8)> {
    let old_disk =
        "made 9 0 1 0 cluster 1 1\n0 10.1.0.3 votes stays\n1 10.1.0.6 votes stays\n2 10.1.0.7 votes stays\n";
    let wrong_file = vec![Action::Edit { hosts: 0b1, file: 0b1 }];
    let late_files = vec![Action::Edit { hosts: 0b111, file: 0b1 }];
    let corrected = [0b11011, 0b11111].map(|file| Action::Edit { hosts: 0b111, file }).to_vec();
    vec![
        (change("add one", 0b111, 0b1111), 1, 1),
        (change("remove one", 0b1111, 0b111), 1, 1),
        (change("replace one of three", 0b111, 0b1011), 1, 1),
        (change("replace the leader", 0b111, 0b1110), 0, 1),
        (Change { dead: 0b100, ..change("replace a dead one", 0b111, 0b1011) }, 1, 2),
        (change("three to five", 0b111, 0b11111), 0, 1),
        (Change { to: 0b111, ..then(change("take a change back", 0b111, 0b1111), edit(0b111)) }, 0, 1),
        (then(change("lose the leader", 0b111, 0b1111), Action::LoseLeader), 0, 1),
        (change("a pair grows", 0b11, 0b111), 1, 1),
        (change("three become a pair", 0b111, 0b11), 1, 2),
        (with_beacons(change("a pair with beacons grows", 0b11, 0b111)), 1, 2),
        (with_beacons(change("a pair with beacons grows by two", 0b11, 0b1111)), 1, 1),
        (with_beacons(change("three become a pair with beacons", 0b111, 0b11)), 1, 2),
        (change("one becomes a pair", 0b1, 0b11), 1, 1),
        (with_consent(change("a pair becomes one", 0b11, 0b1)), 1, 1),
        (with_consent(change("replace a partner", 0b11, 0b101)), 1, 1),
        (Change { dead: 0b10, ..change("replace a dead partner", 0b11, 0b101) }, 1, 1),
        (Change { steps: wrong_file, ..change("one wrong file", 0b111, 0b111) }, 1, 2),
        (Change { dead: 0b11000, steps: corrected, ..change("correct a file", 0b11111, 0b11111) }, 0, 1),
        (Change { steps: late_files, ..change("five to one", 0b11111, 0b1) }, 0, 0),
        (Change { old_disk: Some(old_disk), ..change("add an old disk", 0b111, 0b1111) }, 0, 1),
    ]
}

/// Searches each change to the end of its bound.
fn search_all(bound: impl Fn(u8, u8) -> u8) {
    let mut violations = Vec::new();
    for (change, quick, slow) in changes() {
        let faults = bound(quick, slow);
        match search(&change, faults, Plants::default(), &[TwoHosts, DisjointMajorities, Outage, Stuck]) {
            Ok(states) => println!("{}: all {states} states with up to {faults} faults", change.name),
            Err(violation) => violations.push(violation),
        }
    }
    assert!(violations.is_empty(), "{}", violations.join("\n\n"));
}

#[test]
fn changes_of_the_nodes_are_safe_and_complete() {
    search_all(|quick, _| quick);
}

#[test]
#[ignore = "slow: searches for a minute"]
fn slow_changes_of_the_nodes_are_safe_and_complete_with_more_faults() {
    let asked = std::env::var("MEMBERSHIP_FAULTS").ok().map(|text| text.parse().expect("a number of faults"));
    search_all(|_, slow| asked.unwrap_or(slow));
}

#[test]
fn planted_bugs_of_membership_are_found() {
    for (plant, name, faults, expected) in [
        (Plant::AnyTwoVotersAreAPair, "replace a dead one", 1, TwoHosts),
        (Plant::PairBeginsAtOnce, "three become a pair", 1, TwoHosts),
        (Plant::PairBeginsAtOnce, "three become a pair", 0, DisjointMajorities),
        (Plant::BothHalvesGrow, "a pair with beacons grows by two", 1, DisjointMajorities),
        (Plant::PairLeaseIsForgotten, "a pair with beacons grows", 2, TwoHosts),
        (Plant::FailedWriteIsAcknowledged, "three to five", 1, DisjointMajorities),
        (Plant::ProposalCountsAtAStart, "correct a file", 1, Stuck),
        (Plant::OneFileSuffices, "one wrong file", 0, Stuck),
        (Plant::NoClusterIdentity, "add an old disk", 0, Outage),
        (Plant::SilentNodeGetsAVote, "replace a dead one", 0, Outage),
    ] {
        let (change, ..) = changes().into_iter().find(|(change, ..)| change.name == name).expect("a change");
        let found = search(&change, faults, Plants::with(plant), &[expected]);
        assert!(found.is_err(), "{} is not found in {found:?} states", plant.name());
    }
}
