//! How many problems of each kind a [`Status`] shows.

use alloc::collections::BTreeMap;
use core::net::IpAddr;

use super::risks::Risk;
use super::status::{KeyStatus, NodeStatus, PeerKey, Problem, Status, Warning};

/// A kind of problem, and how to count it.
type Derived = (&'static str, fn(&Status) -> usize);

/// The kinds that follow from other fields of a status than its [`Problem`]s and [`Warning`]s.
///
/// Each row's comment becomes a row of `docs/reference/problems.md`: its meaning, and then its remedy.
const DERIVED: &[Derived] = &[
    // No node serves an address. A host without a quorum does not report this if it cannot know what the others serve.
    //
    // Run `standin status`, which shows why no node can serve the address.
    ("unserved", |status| if status.knows_holders() { status.unserved().count() } else { 0 }),
    // The number of risks, each of which also counts under its own kind. Those kinds raise the alerts.
    //
    // See the risks in `standin status`.
    ("at_risk", |status| status.risks().len()),
    // A node is rejected, because its cluster key differs from this node's.
    //
    // Copy the cluster's key to that host. `standin status` shows the next step.
    ("wrong_key", |status| status.nodes.iter().filter(|node| status.has_wrong_key(node)).count()),
    // A node is accepted, but does not use the current cluster key yet, as during a key rotation.
    //
    // Run `standin apply`, or copy the key file to that host and run `standin reload` there.
    ("key_missing", |status| status.nodes_lacking_key().count()),
    // This daemon has dropped log lines since it started, because its log was not read or could not be written.
    //
    // Check the journal and the disk.
    ("log_lines_dropped", |status| usize::from(status.log_lines_dropped > 0)),
];

/// Every kind of problem that a [`Status`] can show.
pub fn problem_kinds() -> impl Iterator<Item = &'static str> {
    Problem::KINDS
        .iter()
        .chain(Warning::KINDS)
        .chain(Risk::KINDS)
        .copied()
        .chain(DERIVED.iter().map(|(kind, _)| *kind))
}

impl Status {
    /// How many problems there are of each of the [`problem_kinds`].
    #[must_use]
    pub fn problem_counts(&self) -> BTreeMap<&'static str, usize> {
        let mut counts: BTreeMap<_, _> = problem_kinds().map(|kind| (kind, 0)).collect();
        let of_nodes = self.nodes.iter().flat_map(|node| &node.problems).map(Problem::kind);
        for kind in
            of_nodes.chain(self.warnings.iter().map(Warning::kind)).chain(self.risks().iter().map(Risk::kind))
        {
            *counts.entry(kind).or_default() += 1;
        }
        counts.extend(DERIVED.iter().map(|(kind, count)| (*kind, count(self))));
        counts
    }

    /// Whether an address without a known holder is certainly not served. Without a quorum that is unknown: the nodes that
    /// do not answer may serve it. So may the partner of a pair's node that has no link.
    #[must_use]
    pub fn knows_holders(&self) -> bool {
        let has_no_link = |node: &NodeStatus| node.interfaces.iter().map(|one| one.up).max() == Some(false);
        let is_unplugged = self.pair == Some(true)
            && self.node(self.this_node).is_some_and(has_no_link)
            && self.nodes.iter().all(|node| node.shut_down_unix_micros.is_none());
        self.majority != Some(false) && !is_unplugged
            || self.nodes.iter().all(|node| node.witness || node.answers())
    }

    /// Whether a node seems to be down because its cluster key differs from this node's.
    #[must_use]
    pub fn has_wrong_key(&self, node: &NodeStatus) -> bool {
        !node.up && self.key.as_ref().is_some_and(|key| key.rejects(node.address))
    }

    /// The nodes that are accepted although they lack the key that this node uses.
    pub fn nodes_lacking_key(&self) -> impl Iterator<Item = &NodeStatus> {
        self.nodes.iter().filter(|node| {
            self.key.as_ref().is_some_and(|key| match key.peers.get(&node.address) {
                Some(PeerKey::Older) => true,
                Some(PeerKey::None) => key.file.is_some() && key.accept_without_key,
                _ => false,
            })
        })
    }
}

impl KeyStatus {
    /// Whether a node's messages are ignored because of its key.
    #[must_use]
    pub fn rejects(&self, node: IpAddr) -> bool {
        match self.peers.get(&node) {
            Some(PeerKey::Other) => true,
            Some(PeerKey::None) => self.file.is_some() && !self.accept_without_key,
            _ => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::status::AddressStatus;

    fn shown(status: &Status) -> alloc::vec::Vec<(&'static str, usize)> {
        status.problem_counts().into_iter().filter(|(_, count)| *count > 0).collect()
    }

    #[test]
    fn problems_are_counted_by_kind_and_no_address_counts_as_unserved_without_a_quorum() {
        let mut status =
            Status { majority: Some(false), key: Some(KeyStatus::default()), ..Status::default() };
        for (number, problem) in (0..).zip([Problem::NoMajority, Problem::Lost, Problem::Lost]) {
            let node = NodeStatus::new(number.into(), [10, 0, 0, number].into());
            status.nodes.push(NodeStatus { up: number == 0, problems: [problem].into(), ..node });
        }
        status.addresses.push(AddressStatus::new([192, 0, 2, 1].into()));
        assert_eq!(status.problem_counts().len(), problem_kinds().count(), "kinds are unique");
        assert_eq!(shown(&status), [("lost", 2), ("no_majority", 1)]);

        status.key.as_mut().unwrap().peers.insert([10, 0, 0, 2].into(), PeerKey::Other);
        status.warnings.push(Warning::NodesPending);
        status.nodes.iter_mut().for_each(|node| node.problems.clear());
        status.majority = Some(true);
        assert_eq!(shown(&status), [("nodes_pending", 1), ("unserved", 1), ("wrong_key", 1)]);
    }
}
