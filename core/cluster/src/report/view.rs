//! A node that is up, as this one knows it from its own state or from a peer's heartbeats and details.

use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::failure::Failure;
use standin_base::time::Instant;
use standin_leases::Member;
use standin_leases::addresses::service_fault::ServiceFault;
use standin_leases::lists::Lists;
use standin_leases::message::Report;

use super::Overview;
use crate::api::attribution::Attribution;
use crate::api::control::Maintenance;
use crate::api::failed_drills::FailedDrill;
use crate::api::node_flags::NodeFlags;
use crate::api::service_types::RemarkKind;
use crate::api::status::{CheckStatus, NodeName, NodeStatus, Problem};
use crate::health::checks::fault;
use crate::health::criteria::result_of;
use crate::transport::heartbeat::NodeState;
use crate::transport::peers::Peer;
use crate::transport::wire::Details;

/// A node that is up: this one or a peer.
pub(crate) struct View<'a> {
    pub(crate) name: NodeName,
    pub(crate) leased: bool,
    pub(crate) state: NodeState,
    pub(crate) lists: Arc<Lists>,
    /// With the time at which they were true. None until they have arrived.
    details: Option<(&'a Details, Instant)>,
}

impl<'a> View<'a> {
    pub(crate) fn of_peer(address: IpAddr, peer: &'a Peer) -> Self {
        let (name, details) =
            (NodeName { number: peer.member.0, address, host_name: None }, peer.details.as_ref());
        let details = details.map(|(details, at)| (details, *at));
        Self { name, leased: peer.leased, state: peer.state, lists: Arc::clone(&peer.lists), details }
    }

    pub(crate) fn details(&self) -> Option<&'a Details> {
        self.details.map(|(details, _)| details)
    }

    /// The interfaces among `names`, or among all, if none of them has a link.
    pub(crate) fn without_link(&self, names: Option<&[String]>) -> Option<Vec<String>> {
        let interfaces = self
            .details()?
            .interfaces
            .iter()
            .filter(|one| names.is_none_or(|names| names.contains(&one.name)));
        let down: Option<Vec<String>> = interfaces.map(|one| (!one.up).then(|| one.name.clone())).collect();
        down.filter(|down| !down.is_empty())
    }

    pub(super) fn failed_check(&self) -> Option<ServiceFault> {
        fault(&self.checks())
    }

    /// Why the last run of a check has failed, if that is known.
    pub(super) fn failure_of(&self, check: &str) -> Option<&'a Failure> {
        let status = self.details()?.checks.iter().find(|one| one.name == check)?;
        Some(&status.failure).filter(|failure| !failure.is_empty())
    }

    pub(super) fn cannot_run(&self, check: &str) -> bool {
        let mut remarks = self.details().into_iter().flat_map(|details| &details.remarks);
        remarks.any(|one| one.kind == RemarkKind::CannotRun && one.name == check)
    }

    pub(super) fn failed_drills(&self) -> &'a [FailedDrill] {
        self.details().map_or(&[], |details| &details.failed_drills.0)
    }

    fn drained_by(&self) -> Option<&'a Attribution> {
        if self.state.flags.is_in(Maintenance::Drained) {
            self.details()?.orders.drain.as_ref()
        } else {
            None
        }
    }

    fn checks(&self) -> Vec<CheckStatus> {
        let mut checks = self.details().map(|details| details.checks.clone()).unwrap_or_default();
        for check in &mut checks {
            check.for_addresses |= result_of(&self.lists.checks, &check.name).is_some();
        }
        checks
    }

    pub(crate) fn problems(&self, now: Instant) -> Vec<Problem> {
        let NodeState { flags, starting, stopping, .. } = self.state;
        if starting || stopping {
            return [if stopping { Problem::ShuttingDown } else { Problem::Starting }].into();
        }
        let no_link = || self.without_link(None).map(|interfaces| ServiceFault::NoLink { interfaces });
        let left =
            self.details.and_then(|(details, at)| Some(details.drain_left?.saturating_sub(now.since(at).0)));
        let seconds_left = left.map(|left| u32::try_from(left.div_ceil(1_000_000)).unwrap_or(u32::MAX));
        let problems = [
            flags
                .contains(NodeFlags::UNHEALTHY)
                .then(|| Problem::Unhealthy { reason: no_link().or_else(|| self.failed_check()) }),
            flags.is_in(Maintenance::Drained).then_some(Problem::Drained { seconds_left }),
            flags.is_in(Maintenance::Stopped).then_some(Problem::Stopped),
            flags.is_in(Maintenance::Banned).then_some(Problem::Banned),
            (!self.leased).then_some(Problem::NoMajority),
        ];
        problems.into_iter().flatten().collect()
    }

    /// `addresses`: how many the longest file has.
    pub(crate) fn status(&self, now: Instant, addresses: usize) -> NodeStatus {
        let mut problems = self.problems(now);
        if self.details().is_some_and(|details| (1..addresses).contains(&(details.addresses as usize))) {
            problems.push(Problem::FewerAddresses);
        }
        NodeStatus {
            up: true,
            witness: self.state.witness,
            healthy: Some(!self.state.flags.contains(NodeFlags::UNHEALTHY)),
            problems,
            checks: self.checks(),
            interfaces: self.details().map(|details| details.interfaces.clone()).unwrap_or_default(),
            fence: self.details().and_then(|details| details.fence),
            fence_fallback: self.details().and_then(|details| details.fence_fallback.clone()),
            drain_persists: self.state.drain_persists,
            drained_since_unix_micros: self.state.drained_since,
            drained_by: self.drained_by().cloned(),
            ignores_by: self.details().is_some_and(|details| !details.keeps_orders),
            cannot_restart: self.details().and_then(|details| details.cannot_restart.clone()),
            cannot_store: self.details().and_then(|details| details.cannot_store.clone()),
            recorder_stopped: self.details().and_then(|details| details.recorder_stopped.clone()),
            local_routes: self.details().map(|details| details.local_routes.clone()).unwrap_or_default(),
            remarks: self.details().map(|details| details.remarks.clone()).unwrap_or_default(),
            version: self
                .details()
                .map(|details| details.version.clone())
                .filter(|version| !version.is_empty()),
            ..NodeStatus::new(self.name.number, self.name.address)
        }
    }
}

impl Overview<'_> {
    pub(crate) fn own_view(&self) -> View<'_> {
        View {
            name: NodeName {
                number: self.quorum.me().0,
                address: self.settings.endpoint.ip(),
                host_name: None,
            },
            leased: self.quorum.leases().lease_end().is_some(),
            state: self.own.state(),
            lists: self.quorum.leases().lists(),
            details: Some(self.own.details()),
        }
    }

    /// All nodes that are up, by number.
    pub(crate) fn views(&self) -> Vec<View<'_>> {
        let up =
            self.peers.iter().filter(|(_, peer)| peer.up).map(|(address, peer)| View::of_peer(address, peer));
        let mut views: Vec<View<'_>> = up.chain([self.own_view()]).collect();
        for view in &mut views {
            view.name.host_name = self.settings.config.names.get(&view.name.address).copied();
        }
        views.sort_by_key(|view| view.name.number);
        views
    }

    /// The same, as placement needs them.
    pub(crate) fn reports(&self) -> Vec<(Member, Report)> {
        let report = |View { name, leased, lists, .. }| {
            (Member(name.number), Report { leased, lists: Some(lists), ..Report::default() })
        };
        self.views().into_iter().map(report).collect()
    }

    /// Whether this node has a quorum, and hears every node that could serve and that its peers hear.
    pub(crate) fn sees_all_nodes(&self) -> bool {
        let leases = self.quorum.leases();
        let is_heard_by_others = |member: Member| {
            let up = self.peers.iter().filter(|(_, peer)| peer.up);
            up.filter_map(|(_, peer)| leases.report_of(peer.member))
                .any(|report| report.reaches.contains(member))
        };
        // In a pair the quorum proves nothing.
        let is_unplugged = leases.partner().is_some() && self.addresses.local().has_no_link();
        let is_hidden = |peer: &Peer| {
            !peer.up
                && !peer.state.witness
                && (is_unplugged && !peer.has_stopped() || is_heard_by_others(peer.member))
        };
        leases.lease_end().is_some() && !self.peers.iter().any(|(_, peer)| is_hidden(peer))
    }

    pub(crate) fn own_problems(&self, now: Instant) -> Vec<Problem> {
        self.own_view().problems(now)
    }
}
