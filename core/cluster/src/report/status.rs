//! The state of every node as this one knows it, and the [`Status`] that follows from it.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::Instant;
use standin_leases::membership::KnownList;
use standin_leases::ranks::Rank;
use standin_leases::{Member, Mode};

use super::Overview;
use super::client_links::add_client_links;
use super::view::View;
use crate::api::claim_types::{ClaimState, ClaimStatus};
use crate::api::service_types::ServiceStatus;
use crate::api::status::{
    AddressStatus, FailingCheck, HostList, NodeName, NodeStatus, Problem, Score, Status,
};
use crate::health::criteria::result_of;
use crate::transport::Transport;

impl Overview<'_> {
    pub(crate) fn status(&self, now: Instant, transport: &Transport) -> Status {
        let views = self.views();
        let addresses = self.address_statuses(&views);
        // Files with as many addresses, but other ones, only differ.
        let count =
            |view: &View<'_>| view.details().map_or(addresses.len(), |details| details.addresses as usize);
        let most = views.iter().map(count).max().unwrap_or_default().min(addresses.len());
        let time_of_day = self.host.unix_micros(now);
        let node_status = |view: &View<'_>| NodeStatus {
            failed_drills: view.failed_drills().iter().map(|drill| drill.status(time_of_day)).collect(),
            ..view.status(now, most)
        };
        let mut nodes: Vec<NodeStatus> = views.iter().map(node_status).collect();
        for (address, peer) in self.peers.iter().filter(|(_, peer)| !peer.up) {
            let problem = match peer.has_other_list(now) {
                _ if peer.is_reported_obsolete => Problem::ObsoleteVersion,
                true if self.cannot_receive_list(address, peer, transport) => {
                    Problem::CannotVote { port: self.settings.endpoint.port() }
                }
                true => Problem::OtherNodeList,
                false => Problem::Lost,
            };
            let stopped = peer.heard.filter(|_| problem == Problem::Lost && peer.has_stopped());
            let shut_down_unix_micros = stopped.map(|at| self.host.unix_micros(at));
            let (witness, problems) = (self.settings.config.only_votes(address), [problem].into());
            nodes.push(NodeStatus {
                witness,
                problems,
                shut_down_unix_micros,
                ..NodeStatus::new(peer.member.0, address)
            });
        }
        nodes.sort_by_key(|node| node.number);
        for node in &mut nodes {
            node.host_name = self.settings.config.names.get(&node.address).copied();
            if node.up && self.peers.get(node.address).is_some_and(|peer| peer.is_reported_obsolete) {
                node.problems.push(Problem::ObsoleteVersion);
            }
            // In a cluster without addresses every node reports that it has none to serve.
            node.witness &= !addresses.is_empty() || self.settings.config.witnesses.contains(&node.address);
            node.votes = self.quorum.leases().voters().contains(&Member(node.number));
        }
        let leader = self.quorum.leader().map(|leader| leader.0);
        let mut status = Status {
            no_leases: None,
            this_node: self.quorum.me().0,
            leader: leader.filter(|leader| views.iter().any(|view| view.name.number == *leader)),
            majority: Some(self.quorum.leases().lease_end().is_some()),
            quorum_lost: false,
            pair: Some(self.quorum.mode() == Mode::Pair),
            nodes,
            addresses,
            warnings: Vec::new(),
            config_file: Some(self.settings.config.file.clone()),
            fence: Some(self.pace.fence()),
            configured_fence: self.settings.configured_fence,
            configured_port: self.settings.configured_port,
            key: self.host.key.clone(),
            log_lines_dropped: self.host.log_lines_dropped,
            timing: Some(self.pace.timing_status(self.peers)),
            reload_expected: false,
            protected: None,
            beacons: Vec::new(),
            held_back: Vec::new(),
            recent_offers: Vec::new(),
            shared_failures: Vec::new(),
            standby_checks: Vec::new(),
            stores_timed_drains: true,
            accepts_by: true,
            paused_by: self.maintenance.pause_order().map(|order| order.by.clone()),
            node_lists: self.differing_lists(now),
            waits_to_join: self.quorum.membership().only_joins()
                && self.quorum.leases().lease_end().is_none(),
            missing_founders: self.quorum.membership().missing_founders(now, self.quorum.leases()),
        };
        status.warnings = self.warnings(&status, &views);
        status.warnings.extend(self.timing_warnings(&views));
        status.warnings.extend(self.maintenance.pause_warning(now, &status));
        status.warnings.extend(self.quorum.refusal_warning());
        self.add_forced_quorum(now, &mut status);
        self.beacons.add_to_status(now, &mut status, self.settings, self.peers);
        add_client_links(&mut status, &views);
        self.add_connectivity(now, &mut status, &views, transport);
        self.review_shutdowns(now, &mut status, transport);
        transport.add_paths(
            &mut status,
            views.iter().filter_map(|view| Some((view.name.address, view.details()?))),
            self.settings,
        );
        status
    }

    fn differing_lists(&self, now: Instant) -> Vec<HostList> {
        let membership = self.quorum.membership();
        let known = || membership.known_lists(now, self.quorum.leases());
        if known().all(|known| known.list == membership.list()) {
            return Vec::new();
        }
        let described = known().map(|KnownList { node: address, list, is_active: active }| HostList {
            address,
            voters: list.voter_addresses().collect(),
            committed: list.is_committed(),
            founded: list.founded().map(|micros| micros / 1_000_000),
            removed: list.find(address).is_none(),
            active,
        });
        described.collect()
    }

    fn address_statuses(&self, views: &[View<'_>]) -> Vec<AddressStatus> {
        let mut all: BTreeMap<IpAddr, AddressStatus> = self
            .settings
            .config
            .addresses
            .iter()
            .map(|one| {
                (one.address, AddressStatus { group: one.group.clone(), ..AddressStatus::new(one.address) })
            })
            .collect();
        for View { name: NodeName { number, .. }, leased, lists, .. } in views {
            let mut update = |address: &IpAddr, change: &dyn Fn(&mut AddressStatus)| {
                change(all.entry(*address).or_insert_with(|| AddressStatus::new(*address)));
            };
            let serve = |one: &mut AddressStatus| {
                (one.node, one.moved_by_hand) = (Some(*number), lists.wants.contains(&one.address));
            };
            if *number == self.quorum.me().0 {
                let served = self.addresses.local().held().filter(|place| {
                    self.addresses.serves(place.address) && !self.addresses.is_silenced(place.address)
                });
                served.for_each(|place| update(&place.address, &serve));
            } else {
                let served = lists.holds.iter().filter(|address| !lists.coming.contains(*address));
                served.for_each(|address| update(address, &serve));
            }
            if *leased {
                lists.offers.iter().for_each(|address| update(address, &|one| one.eligible.push(*number)));
                lists
                    .with_rank(Rank::LastResort)
                    .iter()
                    .for_each(|address| update(address, &|one| one.last_resort.push(*number)));
            }
        }
        for (address, nodes) in self.settings.config.node_limits() {
            let members =
                self.quorum.membership().list().iter().filter(|(_, entry)| nodes.contains(&entry.address));
            all.entry(address)
                .and_modify(|one| one.nodes = Some(members.map(|(member, _)| member.0).collect()));
        }
        for one in all.values_mut().filter(|one| one.moved_by_hand) {
            let holder = views.iter().find(|view| Some(view.name.number) == one.node);
            one.moved_by = holder.and_then(|view| view.details()?.orders.mover_of(one.address)).cloned();
        }
        all.values_mut().for_each(|one| self.add_criteria(one, views));
        all.values_mut().for_each(|one| self.add_claim(one, views));
        for (node, details) in views.iter().filter_map(|view| Some((view.name.number, view.details()?))) {
            for one in all.values_mut() {
                let own = self.addresses.services().of_address(one.address, &details.services);
                one.services.extend(own.map(|it| ServiceStatus { node, ..it.clone() }));
            }
        }
        all.values_mut().for_each(|one| one.serial = self.serial_of(one));
        all.into_values().collect()
    }

    /// Adds an address's required checks, the nodes that only those keep from it, and the scores.
    fn add_criteria(&self, status: &mut AddressStatus, views: &[View<'_>]) {
        let Some(group) = self.health.criteria().group_of(status.address) else { return };
        let views: Vec<_> = views.iter().filter(|view| status.permits(view.name.number)).collect();
        status.checks = group.required.iter().cloned().collect();
        for check in
            group.required.iter().chain(group.weights.keys().filter(|check| !group.required.contains(*check)))
        {
            let is_role = self.health.roles().may_be_down_on_standbys(check);
            let with_result =
                |up| views.iter().filter(move |view| result_of(&view.lists.checks, check) == Some(up));
            // A check of the units also passes on one node only, but needs `only-on-holder`.
            let may_be_role = self.health.roles().is_undeclared(check)
                && with_result(true).count() == 1
                && !self.addresses.services().has_units(status.address);
            for view in with_result(false).filter(|view| !is_role || view.cannot_run(check)) {
                status.failing_checks.push(FailingCheck {
                    node: view.name,
                    check: check.clone(),
                    may_be_role: may_be_role && !view.cannot_run(check),
                });
            }
            status.follows_role |= is_role;
        }
        for View { name, leased, state, lists, .. } in views.iter().filter(|view| !view.state.witness) {
            if *leased && state.flags.is_empty() && !state.stopping && group.failing(&lists.checks).is_some()
            {
                status.standby.push(name.number);
            }
            let score = group.score(name.address, &lists.checks).filter(|_| group.has_scores());
            status.scores.extend(score.map(|score| Score { node: name.number, score }));
        }
    }

    /// Adds the state of an address's claim, if it has one.
    fn add_claim(&self, status: &mut AddressStatus, views: &[View<'_>]) {
        let address = status.address;
        if !self.addresses.claims().is_configured(address) {
            return;
        }
        let holders = views.iter().filter(|view| match status.node {
            Some(node) => view.name.number == node,
            None => self.is_claiming(view, address),
        });
        // Both nodes of a pair may be claiming it. This node knows its own kernel; a slow partner may not have added it yet.
        let holder = holders.min_by_key(|view| view.name.number != self.quorum.me().0);
        let failures = holder.and_then(View::details).map(|details| &details.claims[..]).unwrap_or_default();
        let problem = failures.iter().find(|it| it.address == address).map(|it| it.problem.clone());
        let state = match holder {
            None => ClaimState::Unassigned,
            Some(_) if status.node.is_some() => ClaimState::Verified,
            Some(_) if problem.is_some() => ClaimState::Failing,
            Some(_) => ClaimState::Claiming,
        };
        status.claim = Some(ClaimStatus { state, node: holder.map(|view| view.name.number), problem });
    }

    /// The serial under which an address is held, if its holder has reported one.
    fn serial_of(&self, status: &AddressStatus) -> Option<u64> {
        match Member(status.assigned_to()?) {
            me if me == self.quorum.me() => {
                self.addresses.serials().last(status.address).map(|serial| serial.0)
            }
            other => self.peers.by_member(other)?.1.serials.get(&status.address).copied(),
        }
    }
}
