//! The choice among the hosts that offer an address, for the leader, the status and `standin plan` alike.
//!
//! `docs/guides/placement.md` lists the order of the rules. A group with scores moves as a whole where one without would split,
//! but not to a host that is useless for all of it. During a rolling reload, the groups in the leader's file count.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::sorted::SortedMap;
use standin_leases::Member;
use standin_leases::addresses::placement::{Policy, Preference};
use standin_leases::addresses::spread::Algorithm;
use standin_leases::lists::Addresses;
use standin_leases::message::Report;

use super::shared_failures::SharedFailures;
use crate::health::criteria::{Criteria, Ranking};

/// The report of each node that has one.
pub(super) type Reports = Vec<(Member, Report)>;

/// The node that should hold each address.
pub(super) type Goal = BTreeMap<IpAddr, Member>;

/// What the nodes offer.
#[derive(Clone)]
pub(super) struct Candidates {
    /// As if there were no failback delay.
    pub(super) offered: Reports,
    /// The same, but a node is impaired for the addresses that it has only just begun to offer.
    pub(super) ready: Reports,
}

impl Candidates {
    pub(super) fn without_delay(offered: Reports) -> Self {
        Self { ready: offered.clone(), offered }
    }
}

/// Everything beside the nodes' reports that decides where an address goes.
pub(super) struct Rules<'a> {
    pub(super) preferences: &'a [Preference],
    pub(super) criteria: &'a Criteria,
    /// Where operators have moved addresses.
    pub(super) manual: &'a Goal,
    pub(super) shared: &'a SharedFailures,
    /// The address of each node.
    pub(super) nodes: SortedMap<Member, IpAddr>,
    /// Whether a served address may move to a preferred node, or for balance.
    pub(super) failback: bool,
}

impl Rules<'_> {
    /// Leaves each address that has scores only in the offers of the nodes that should get it.
    pub(super) fn rank(&self, Candidates { offered, ready }: &Candidates) -> Reports {
        let address_of = |member| self.nodes.get(&member).copied();
        let ranking = Ranking {
            offered,
            manual: self.manual,
            address_of: &address_of,
            counts_as_down: &|check, holder, other| self.shared.counts_as_down(check, holder, other),
        };
        let mut ranked = ready.clone();
        self.criteria.rank(&mut ranked, &ranking);
        ranked
    }

    /// Places all addresses that the [ranked](Self::rank) reports offer.
    pub(super) fn place(&self, ranked: &[(Member, Report)]) -> Goal {
        self.with_policy(|policy| policy.place(ranked))
    }

    /// Places only those that an operator, `prefer` or a group binds to one node.
    pub(super) fn place_pinned(&self, ranked: &[(Member, Report)]) -> Goal {
        self.with_policy(|policy| policy.place_pinned(ranked))
    }

    fn with_policy(&self, place: impl FnOnce(&Policy<'_>) -> Goal) -> Goal {
        let number_of =
            |address| self.nodes.iter().find(|(_, at)| **at == address).map(|(member, _)| *member);
        place(&Policy {
            preferences: self.preferences,
            manual: self.manual,
            node_count: self.nodes.keys().last().map_or(0, |Member(last)| *last as usize + 1),
            number_of: &number_of,
            algorithm: Algorithm::Lcp2,
            takeover: true,
            failback: self.failback,
        })
    }
}

/// The addresses that a goal gives to a node.
pub(super) fn placed_on(goal: &Goal, member: Member) -> Addresses {
    goal.iter().filter(|(_, to)| **to == member).map(|(address, _)| *address).collect()
}
