//! The snapshot of holders: which host took and released which address after each step, and the kinds of warnings.
//!
//! It has no times, no counts, and no order between different addresses, so a mere shift of timing leaves it unchanged.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use crate::kit::HolderChange;
use crate::outcome::Outcome;
use crate::world::ids::HostId;
use crate::world::time::Moment;

/// Begins the last line, by which this form of snapshot is recognised.
pub(super) const WARNINGS: &str = "warnings: ";
/// Further addresses with the same changes are only counted.
const LISTED_MAX: usize = 6;

/// What a run has recorded for that snapshot.
#[derive(Clone, Debug, Default)]
pub(crate) struct Holders {
    pub(crate) changes: Vec<(Moment, HostId, HolderChange)>,
    pub(crate) warnings: BTreeSet<String>,
}

impl Holders {
    /// The snapshot below its first line. Steps after which no holder changed are left out.
    pub(super) fn text(&self, outcome: &Outcome) -> String {
        let steps = steps(outcome);
        let mut by_step: BTreeMap<Option<Moment>, BTreeMap<IpAddr, Vec<String>>> = BTreeMap::new();
        for (at, host, change) in &self.changes {
            let step = steps.range(..=at).next_back().map(|(at, _)| *at);
            let (address, verb) = match *change {
                HolderChange::Took(address) => (address, "takes"),
                HolderChange::Released(address) => (address, "releases"),
            };
            by_step.entry(step).or_default().entry(address).or_default().push(format!("{host} {verb}"));
        }
        let mut text = String::new();
        for (step, addresses) in by_step {
            text += &match step {
                Some(at) => format!("at {} {}\n", at.since(Moment::START), steps[&at].join(" and ")),
                None => "start\n".to_owned(),
            };
            text += &lines(addresses);
        }
        let warnings = Vec::from_iter(self.warnings.iter().map(String::as_str));
        let warnings = if warnings.is_empty() { "none".to_owned() } else { warnings.join(", ") };
        format!("{text}{WARNINGS}{warnings}\n")
    }
}

/// The actions of the scenario, by their time.
fn steps(outcome: &Outcome) -> BTreeMap<Moment, Vec<String>> {
    let mut steps: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for line in outcome.lines.iter().filter(|line| line.host.is_none() && line.kind != "exited") {
        steps.entry(line.at).or_default().push(format!("{} {}", line.kind, line.text).trim_end().to_owned());
    }
    steps
}

/// One line for the addresses that have the same changes.
fn lines(changes: BTreeMap<IpAddr, Vec<String>>) -> String {
    let mut groups: Vec<(Vec<String>, Vec<String>)> = Vec::new();
    for (address, changes) in changes {
        match groups.iter_mut().find(|(_, same)| *same == changes) {
            Some((addresses, _)) => addresses.push(address.to_string()),
            None => groups.push((vec![address.to_string()], changes)),
        }
    }
    let mut text = String::new();
    for (mut addresses, changes) in groups {
        if addresses.len() > LISTED_MAX {
            let more = addresses.split_off(LISTED_MAX - 1).len();
            addresses.push(format!("and {more} more"));
        }
        text += &format!("  {}: {}\n", addresses.join(" "), changes.join(", "));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::command::{Show, run_text};
    use crate::test_protocol::TickerKit;

    fn text(changes: &[(u64, u32, HolderChange)], warnings: &[&str]) -> String {
        let scenario = "nodes 2\nat 1s poke n0\nat 2s poke n0 and poke n1\nend 3s";
        let outcome = run_text::<TickerKit>(scenario, Show::Trace).unwrap().outcome;
        let changes = changes.iter().map(|&(at, host, change)| (Moment(at), HostId(host), change)).collect();
        Holders { changes, warnings: warnings.iter().map(|kind| (*kind).to_owned()).collect() }.text(&outcome)
    }

    fn address(number: u8) -> IpAddr {
        IpAddr::from([10, 1, 0, number])
    }

    #[test]
    fn changes_follow_their_step_and_keep_their_order_for_each_address() {
        let changes = [
            (5, 1, HolderChange::Took(address(2))),
            (6, 0, HolderChange::Took(address(1))),
            (2_000_000, 0, HolderChange::Released(address(1))),
            (2_000_100, 1, HolderChange::Took(address(1))),
        ];
        assert_eq!(
            text(&changes, &["node-dead", "moved"]),
            "start\n  10.1.0.1: n0 takes\n  10.1.0.2: n1 takes\n\
             at 2s poke n0 and poke n1\n  10.1.0.1: n0 releases, n1 takes\n\
             warnings: moved, node-dead\n"
        );
    }

    #[test]
    fn many_addresses_with_the_same_changes_are_counted() {
        let changes = Vec::from_iter((1..=9).map(|number| (5, 0, HolderChange::Took(address(number)))));
        assert_eq!(
            text(&changes, &[]),
            "start\n  10.1.0.1 10.1.0.2 10.1.0.3 10.1.0.4 10.1.0.5 and 4 more: n0 takes\nwarnings: none\n"
        );
    }
}
