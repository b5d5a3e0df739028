//! What has happened in a run, and the verdict on duplicate addresses.
//!
//! A pair may have a duplicate only while a fault stops its beacons. It must begin at most 1.2 s after that fault,
//! since the switch needs time to forward again, and end at most 5 s after it.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant, SystemTime};

use standin_testbed::{Replies, Result};

use super::hosts::ADDRESSES;

/// Linux may take a second to tell a bridge that a port has carrier again. Beacons pass only then.
const FORWARDS_WITHIN: Duration = Duration::from_millis(1200);

/// How long a pair then has to end a split brain: two grants of the longest `timing` that a fault sets, and a margin.
const YIELDS_WITHIN: Duration = Duration::from_secs(5);

#[derive(Clone, Default)]
pub(super) struct Journal(Arc<Mutex<Entries>>);

#[derive(Default)]
struct Entries {
    history: String,
    round: String,
    failures: Vec<String>,
    holders: [BTreeSet<usize>; ADDRESSES.len()],
    duplicates: [Option<Duplicate>; ADDRESSES.len()],
    changed: Option<Instant>,
    /// The faults that now stop a pair's beacons, and when the last one ended.
    divisions: usize,
    reunited: Option<Instant>,
    faults: usize,
    arrivals: usize,
    excused: usize,
}

#[derive(Clone, Copy, PartialEq)]
enum Duplicate {
    Excused,
    Reported,
}

impl Entries {
    /// Adds the time of day in UTC, as the daemons' logs have it.
    fn note(&mut self, text: &str) -> String {
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        let (seconds, ms) = (now.as_secs(), now.subsec_millis());
        let line =
            format!("{:02}:{:02}:{:02}.{ms:03} {text}", seconds / 3600 % 24, seconds / 60 % 60, seconds % 60);
        self.history.extend([&line, "\n"]);
        line
    }

    fn fail(&mut self, text: &str) {
        let line = self.note(text);
        self.failures.push(line);
    }

    fn judge_duplicate(&mut self, index: usize) {
        let before = self.duplicates[index];
        let grace = if before.is_some() { YIELDS_WITHIN } else { FORWARDS_WITHIN };
        if self.divisions > 0 || self.reunited.is_some_and(|at| at.elapsed() < grace) {
            self.excused += usize::from(before.is_none());
            self.duplicates[index].get_or_insert(Duplicate::Excused);
        } else if self.duplicates[index].replace(Duplicate::Reported) != Some(Duplicate::Reported) {
            self.fail(&format!(
                "split brain: hosts {:?} answer for {}",
                self.holders[index], ADDRESSES[index].0
            ));
        }
    }
}

impl Journal {
    fn entries(&self) -> MutexGuard<'_, Entries> {
        self.0.lock().expect("no thread panics with the journal")
    }

    pub(super) fn observe(&self, index: usize, replies: &Replies) {
        let (mut entries, hosts) = (self.entries(), replies.hosts());
        if entries.holders[index] != *hosts {
            entries.note(&format!("    {}: {hosts:?}", ADDRESSES[index].0));
            entries.arrivals += hosts.difference(&entries.holders[index]).count();
            entries.holders[index].clone_from(hosts);
            entries.changed = Some(Instant::now());
        }
        if replies.is_duplicate() {
            entries.judge_duplicate(index);
        } else if hosts.len() < 2 {
            entries.duplicates[index] = None;
        }
    }

    /// Who answers for each address, and for how long none of that has changed.
    pub(super) fn holders(&self) -> ([BTreeSet<usize>; ADDRESSES.len()], Duration) {
        let entries = self.entries();
        (entries.holders.clone(), entries.changed.map_or(Duration::MAX, |at| at.elapsed()))
    }

    /// Whether a fault stops a pair's beacons now.
    pub(super) fn is_divided(&self) -> bool {
        self.entries().divisions > 0
    }

    pub(super) fn begin_round(&self, round: u64) {
        let mut entries = self.entries();
        entries.round = entries.note(&format!("round {round}")) + "\n";
    }

    /// Notes a fault's beginning or end. One that `divides` a pair excuses split brain.
    pub(super) fn fault(&self, text: &str, begins: bool, divides: bool) {
        let mut entries = self.entries();
        let line = entries.note(&format!("{} {text}", if begins { "begin" } else { "  end" }));
        entries.round.extend([&line, "\n"]);
        entries.faults += usize::from(begins);
        if divides && begins {
            entries.divisions += 1;
        } else if divides {
            entries.divisions -= 1;
            entries.reunited = Some(Instant::now());
        }
    }

    pub(super) fn note(&self, text: &str) {
        self.entries().note(text);
    }

    pub(super) fn fail_on(&self, result: Result<()>) {
        if let Err(why) = result {
            self.entries().fail(&why.to_string());
        }
    }

    pub(super) fn has_failed(&self) -> bool {
        !self.entries().failures.is_empty()
    }

    pub(super) fn history(&self) -> String {
        self.entries().history.clone()
    }

    /// The faults of the latest round, and the failures.
    pub(super) fn report(&self) -> (String, Vec<String>) {
        let entries = self.entries();
        (entries.round.clone(), entries.failures.clone())
    }

    pub(super) fn totals(&self) -> String {
        let Entries { faults, arrivals, excused, .. } = *self.entries();
        format!(
            "{faults} faults, {arrivals} arrivals of addresses, {excused} duplicates while beacons could not pass"
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_duplicate_is_excused_only_if_it_begins_and_ends_with_a_division() {
        let mut entries = Entries { divisions: 1, ..Entries::default() };
        entries.judge_duplicate(0);
        entries.divisions = 0;
        for (ago, address, failures) in
            [(FORWARDS_WITHIN, 0, 0), (FORWARDS_WITHIN, 1, 1), (YIELDS_WITHIN, 0, 2)]
        {
            entries.reunited = Some(Instant::now() - ago);
            entries.judge_duplicate(address);
            assert_eq!(entries.failures.len(), failures);
        }
    }
}
