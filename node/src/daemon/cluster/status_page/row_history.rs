//! The timeline and downtime of a row, whose addresses have the same events but may differ in their times.

use std::collections::BTreeMap;
use std::net::IpAddr;

use standin_cluster::{Account, AddressSpan};

use super::Snapshot;
use super::downtime::{PERIODS, Total};
use super::timeline::{Present, Since, Timeline};

#[derive(Debug)]
pub(super) struct RowHistory {
    /// Those of the address with the longest downtime.
    pub(super) spans: Vec<AddressSpan>,
    /// That address, if others differ from it.
    pub(super) drawn_for: Option<IpAddr>,
    /// Since when all of them have been in their present state.
    pub(super) since: Option<Since>,
    pub(super) totals: [Total; PERIODS.len()],
}

impl RowHistory {
    /// There must be an address.
    pub(super) fn new(
        account: &Account,
        addresses: &[IpAddr],
        present: Present,
        snapshot: &Snapshot,
    ) -> Self {
        let mut examples = BTreeMap::new();
        for address in addresses {
            examples.entry(account.class_of(*address)).or_insert(*address);
        }

        let is_mixed = examples.len() > 1;
        let histories = examples.into_values().map(|address| {
            let timeline = Timeline::new(account, address, present, snapshot);
            let totals = Total::of_periods(&timeline, account.complete_since(), snapshot.now);
            Self {
                spans: timeline.spans,
                drawn_for: is_mixed.then_some(address),
                since: timeline.since,
                totals,
            }
        });
        histories.reduce(Self::merge).expect("a row has an address")
    }

    fn merge(self, other: Self) -> Self {
        let longest = |history: &Self| history.totals.map(|total| total.downtime.at_most).into_iter().max();
        let (mut worse, better) =
            if longest(&other) > longest(&self) { (other, self) } else { (self, other) };

        for (total, other) in worse.totals.iter_mut().zip(better.totals) {
            total.include(other);
        }
        worse.since = worse.since.zip(better.since).map(|(first, second)| Since {
            time: first.time.max(second.time),
            certain: first.certain.max(second.certain),
            at_least: first.at_least || second.at_least || first.certain != second.certain,
        });
        worse
    }
}
