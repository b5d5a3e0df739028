//! On which hosts the faults of a row strike, in words: `on one host`, and then `on the other`.

use std::collections::{BTreeMap, BTreeSet};

use standin_sim_cluster::bursts::stage::Injection;

use super::rows::{Label, Row};
use super::{Case, Deep};

type Roles = BTreeSet<&'static str>;

impl Deep {
    /// A line for the first faults that have the same places.
    pub(super) fn first_places(&self, row: &Row) -> Vec<String> {
        let mut roles: BTreeMap<_, Roles> = BTreeMap::new();
        for Case { first, .. } in self.cases_in_order(row) {
            roles.entry(self.words(first, None)).or_default().insert(first.role);
        }
        lines(roles.iter().map(|(words, roles)| (self.place("one host", roles), words.as_str())))
    }

    /// The same for the second faults, by whether they strike the host of the first.
    pub(super) fn second_places(&self, row: &Row) -> Vec<String> {
        let mut roles: BTreeMap<_, [Roles; 2]> = BTreeMap::new();
        for Case { first, second, .. } in self.cases_in_order(row) {
            let Some(second) = second else { continue };
            let [same, other] = roles.entry(self.words(second, Some(first))).or_default();
            if second.host == first.host { same } else { other }.insert(second.role);
        }
        let (another, any) =
            if self.is_pair() { ("the other", "either host") } else { ("another host", "any host") };
        let place = |[same, other]: &[Roles; 2]| {
            if same == other {
                return self.place(any, same);
            }
            let places = [(another, other), ("the same host", same)].into_iter();
            let places =
                places.filter(|(_, roles)| !roles.is_empty()).map(|(host, roles)| self.place(host, roles));
            Vec::from_iter(places).join(" or ")
        };
        lines(roles.iter().map(|(words, roles)| (place(roles), words.as_str())))
    }

    /// Without the cases that the row only covers, because they have its faults in the other order.
    pub(super) fn cases_in_order<'d>(&'d self, row: &'d Row) -> impl Iterator<Item = &'d Case> {
        row.cases[..row.cases.len() - row.reversed].iter().map(|index| &self.cases[*index])
    }

    const fn is_pair(&self) -> bool {
        self.cluster.setup.nodes == 2
    }

    /// A role does not tell which peer is meant, if both hosts are holders.
    fn words(&self, fault: &Injection, first: Option<&Injection>) -> String {
        let concerns = |first: &Injection| {
            first.host != fault.host && fault.begin.split(' ').any(|word| word == first.host.to_string())
        };
        if self.is_pair() {
            fault.words_with_peer("its peer")
        } else if first.is_some_and(concerns) {
            fault.words_with_peer("the first host")
        } else {
            fault.words.clone()
        }
    }

    /// The roles are left out if they exclude no host.
    fn place(&self, host: &str, roles: &Roles) -> String {
        if self.cases.iter().all(|case| roles.contains(case.first.role)) {
            host.to_owned()
        } else {
            format!("{host} ({})", Vec::from_iter(roles.iter().copied()).join(" or "))
        }
    }
}

/// A line for the faults that have the same roles: `on a holder or a standby: disk is full; beacons are dropped`.
pub(super) fn by_role(labels: &BTreeSet<Label>) -> Vec<String> {
    let mut roles: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for label in labels {
        roles.entry(&label.words).or_default().push(label.place);
    }
    lines(roles.into_iter().map(|(words, roles)| (roles.join(" or "), words)))
}

fn lines<'w>(faults: impl Iterator<Item = (String, &'w str)>) -> Vec<String> {
    let mut by_place: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for (place, words) in faults {
        by_place.entry(place).or_default().push(words);
    }
    by_place.iter().map(|(place, faults)| format!("on {place}: {}", faults.join("; "))).collect()
}
