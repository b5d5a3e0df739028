//! The adoption rules, when hosts lose their lists or get an old one back.
//!
//! A state is the hosts' files and committed lists. From each, the search tries every partition into two until a list
//! changes, every loss of a disk within the bound, and the new file on every host.
//! It goes on from the first way that it finds to a state, so it does not cover every timing.
//!
//! - No address is on two hosts, except in the cases that the manual documents. There the search must find that.
//! - Once the network is healed, the files agree and unnamed hosts are stopped, the cluster recovers from every state:
//!   by itself, or after one forced quorum on any host.
//!
//! The search delays no message. No forced quorum is needed if no list was lost and a majority of the old nodes stays.
//!
//! | change | lost disks | `new-cluster` | result | states |
//! |---|---|---|---|--:|
//! | none, with 3; 5 nodes | 3 | `true` | safe, needs no `force-quorum` | 61; 64 |
//! | 3 to 4; 4 to 3; 3 to 5; 5 to 3; replace one | 0 | `true` | the same | 65; 17; 311; 89; 33 |
//! | replace one | 2, afterwards | `true` | safe | 328 |
//! | 1 to 3; replace two | 0 | `true` | split brain | 33; 2,150 |
//! | replace one | 1 | `true` | split brain | 152 |
//! | 1 to 3; 3 to 4; 4 to 3; replace one | 2 | `false` | safe | 168; 597; 806; 1,386 |
//! | replace two | 0 | `false` | safe | 1,946 |
//! | 1 to 3 | 1, restored from a backup | `false` | split brain | 94 |

mod search;
mod state;

use std::fmt;

use standin_leases::{Plant, Plants};

use self::search::{Counts, Violation, search};
use super::hosts::{Set, members};

/// What happens to disks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Loss {
    #[default]
    AnyTime,
    /// None is lost before the change is complete.
    Afterwards,
    /// They are restored from a backup of the first list.
    Restored,
}

#[derive(Clone, Copy, Debug, Default)]
struct Case {
    /// The nodes of the old and of the new file.
    from: Set,
    to: Set,
    losses: u8,
    loss: Loss,
    /// Whether the new file says `new-cluster = false`.
    joins_only: bool,
    /// Whether faults also strike when only the leader knows of a commit.
    splits_commits: bool,
    /// Whether only the recovery is checked.
    tolerates_split: bool,
    plants: Plants,
}

/// Hosts are letters here; `a` is node 0.
fn case(from: &str, to: &str, losses: u8) -> Case {
    let [from, to] = [from, to].map(|hosts| hosts.bytes().map(|host| 1 << (host - b'a')).sum());
    Case { from, to, losses, ..Case::default() }
}

impl Case {
    const fn joining(self) -> Self {
        Self { joins_only: true, ..self }
    }

    const fn mid_commit(self) -> Self {
        Self { splits_commits: true, ..self }
    }

    const fn recovery_only(self) -> Self {
        Self { tolerates_split: true, ..self }
    }

    const fn with(self, loss: Loss) -> Self {
        Self { loss, ..self }
    }

    const fn majority_stays(&self) -> bool {
        2 * (self.from & self.to).count_ones() > self.from.count_ones()
    }

    /// A forced quorum is acceptable if a list was lost and the files have changed, or if the repair stops a majority.
    const fn may_need_force(&self, losses: u8) -> bool {
        losses > 0 && (self.from != self.to || self.joins_only) || !self.majority_stays()
    }
}

impl fmt::Display for Case {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let letters = |set| members(set).map(|at| char::from(b'a' + at as u8)).collect::<String>();
        write!(
            out,
            "{} to {}, {} lost ({:?})",
            letters(self.from),
            letters(self.to),
            self.losses,
            self.loss
        )?;
        let options = [
            (self.joins_only, "new-cluster = false"),
            (self.splits_commits, "also within commits"),
            (self.tolerates_split, "recovery only"),
        ];
        options.iter().filter(|(is_set, _)| *is_set).try_for_each(|(_, option)| write!(out, ", {option}"))
    }
}

fn assert_all_pass(cases: &[Case]) {
    let mut traces = Vec::new();
    for case in cases {
        match search(case) {
            Ok(Counts { states, repaired, forced }) => {
                println!("{case}: all {states} states; {forced} of {repaired} recoveries need force-quorum");
            }
            Err(failure) => traces.push(failure.trace),
        }
    }
    assert!(traces.is_empty(), "{}", traces.join("\n\n"));
}

fn assert_finds(case: &Case, violation: Violation) {
    match search(case) {
        Ok(counts) => panic!("{case}: {violation:?} is not found in {} states", counts.states),
        Err(failure) => assert_eq!(failure.violation, violation, "{}", failure.trace),
    }
}

#[test]
fn lost_disks_are_safe_while_the_files_name_the_voters() {
    assert_all_pass(&[
        case("abc", "abc", 3).mid_commit(),
        case("abcde", "abcde", 3),
        case("abc", "abd", 2).with(Loss::Afterwards).mid_commit(),
    ]);
}

#[test]
fn changes_without_a_lost_disk_need_no_forced_quorum() {
    assert_all_pass(&[case("abc", "abcd", 0), case("abcd", "abc", 0), case("abc", "abd", 0)]);
}

#[test]
fn lost_disks_are_safe_at_any_time_if_no_cluster_may_be_founded() {
    assert_all_pass(&[
        case("abc", "abc", 3).joining().mid_commit(),
        case("a", "abc", 2).joining().mid_commit(),
        case("abc", "abcd", 2).joining(),
        case("abc", "abd", 2).joining().mid_commit(),
    ]);
}

#[test]
fn the_documented_splits_are_found_and_end_after_the_repair() {
    let cases =
        [case("a", "abc", 0), case("abc", "abd", 1), case("a", "abc", 1).joining().with(Loss::Restored)];
    cases.iter().for_each(|case| assert_finds(case, Violation::Split));
    assert_all_pass(&cases.map(Case::recovery_only));
    // The slow test checks this one's recovery.
    assert_finds(&case("abc", "ade", 0), Violation::Split);
}

#[test]
fn planted_bugs_of_adoption_are_found() {
    for (plant, case, violation) in [
        (Plant::OutdatedListIsRevived, case("abc", "abd", 1).joining(), Violation::Split),
        (Plant::StuckListsWait, case("a", "abc", 0).recovery_only(), Violation::NeedsForce),
        (Plant::JoiningNodeFounds, case("a", "abc", 0).joining(), Violation::Split),
    ] {
        assert_finds(&Case { plants: Plants::with(plant), ..case }, violation);
    }
}

#[test]
#[ignore = "slow: searches for a minute"]
fn slow_larger_changes_are_safe_and_recover() {
    assert_all_pass(&[
        case("abc", "abcde", 0),
        case("abcde", "abc", 0),
        case("abc", "ade", 0).joining(),
        case("abc", "abcd", 2).joining().mid_commit(),
        case("abcd", "abc", 2).joining().mid_commit(),
        case("abc", "a", 1).joining().mid_commit(),
        case("abc", "ade", 0).recovery_only(),
        case("a", "abc", 2).recovery_only().mid_commit(),
        case("abc", "abd", 2).recovery_only().mid_commit(),
        case("ab", "abc", 1).recovery_only(),
        case("abc", "ab", 1).recovery_only(),
    ]);
}
