//! The cluster's verdict, and the order of the senders, from the reports of the nodes.

use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;
use core::cmp::Reverse;

use crate::api::level::Level;
use crate::api::problem_counts::problem_kinds;
use crate::api::verdict_types::{SeenOutage, VerdictReport};

/// One node's report, with what its heartbeats add.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Opinion<'a> {
    pub(crate) number: u32,
    pub(crate) is_witness: bool,
    /// It had one when it made the report, and still has.
    pub(crate) has_quorum: bool,
    pub(crate) report: &'a VerdictReport,
}

impl Opinion<'_> {
    /// The lowest sends first. A node that has more findings can describe the others' too, which saves a second message.
    fn place(&self) -> impl Ord + use<> {
        (self.report.goes_last, self.is_witness, Reverse(self.report.kinds.len()), self.number)
    }
}

/// The opinions of this node and of the peers that it hears.
pub(super) struct Opinions<'a> {
    own: Opinion<'a>,
    peers: Vec<Opinion<'a>>,
    has_any_quorum: bool,
}

impl<'a> Opinions<'a> {
    pub(super) fn new(own: Opinion<'a>, peers: Vec<Opinion<'a>>) -> Self {
        let has_any_quorum = own.has_quorum || peers.iter().any(|peer| peer.has_quorum);
        Self { own, peers, has_any_quorum }
    }

    /// The cluster's level.
    pub(super) fn level(&self) -> Level {
        self.deciding().map(|node| node.report.level).max().unwrap_or(self.own.report.level)
    }

    /// The kinds of the cluster's findings.
    pub(super) fn kinds(&self) -> BTreeSet<String> {
        let level = self.level();
        let worst = self.deciding().filter(|node| node.report.level == level);
        worst.flat_map(|node| known_kinds(&node.report.kinds)).collect()
    }

    pub(super) const fn own_level(&self) -> Level {
        self.own.report.level
    }

    pub(super) fn own_kinds(&self) -> &[String] {
        &self.own.report.kinds
    }

    /// Whether this node's own status can explain the cluster's level.
    pub(super) fn is_shared_by_this_node(&self) -> bool {
        self.may_send(&self.own, self.level())
    }

    /// How many nodes have their turn earlier. With a `kind`, only those count that have such a finding.
    pub(super) fn senders_before_this_node(&self, kind: Option<&String>) -> u64 {
        let level = self.level();
        let senders = self.peers.iter().filter(|peer| {
            self.may_send(peer, level) && kind.is_none_or(|kind| peer.report.kinds.contains(kind))
        });
        senders.filter(|peer| peer.place() < self.own.place()).count() as u64
    }

    pub(super) fn is_outage_owed(&self) -> bool {
        self.own.report.owes_outage || self.peers.iter().any(|peer| peer.report.owes_outage)
    }

    pub(super) fn outages_seen_by_peers(&self) -> impl Iterator<Item = SeenOutage> {
        self.peers.iter().filter_map(|peer| peer.report.seen_outage)
    }

    /// The nodes with a quorum, or else this one.
    fn deciding(&self) -> impl Iterator<Item = &Opinion<'a>> {
        let own = (self.own.has_quorum || !self.has_any_quorum).then_some(&self.own);
        self.peers.iter().filter(|peer| peer.has_quorum).chain(own)
    }

    fn may_send(&self, node: &Opinion<'_>, level: Level) -> bool {
        node.report.level == level && (node.has_quorum || !self.has_any_quorum)
    }
}

/// The kinds that this release knows, which limits what a peer can make this node store.
pub(super) fn known_kinds(kinds: &[String]) -> impl Iterator<Item = String> {
    problem_kinds().filter(|known| kinds.iter().any(|kind| kind == known)).map(String::from)
}
