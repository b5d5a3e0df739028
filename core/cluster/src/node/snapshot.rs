//! The state of every node as this one knows it, and the [`Status`] that follows from it.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::Instant;
use standin_leases::Member;
use standin_leases::addresses::reason::Obstacle;
use standin_leases::timing::peer_silence;

use super::Node;
use super::claims::claim_warning;
use super::reachability::unreachable;
use super::view::View;
use crate::control::Maintenance;
use crate::heartbeat::{NodeFlags, NodeState};
use crate::status::{AddressStatus, NodeName, NodeStatus, Problem, Status, Warning};

impl Node {
    pub(super) fn own_problems(&self, now: Instant) -> Vec<Problem> {
        self.own_view().problems(now)
    }

    pub(crate) fn status(&self, now: Instant) -> Status {
        let views = self.views();
        let addresses = self.address_statuses(&views);
        // Files with as many addresses, but other ones, only differ.
        let count =
            |view: &View<'_>| view.details().map_or(addresses.len(), |details| details.addresses as usize);
        let most = views.iter().map(count).max().unwrap_or_default().min(addresses.len());
        let mut nodes: Vec<NodeStatus> = views.iter().map(|view| view.status(now, most)).collect();
        for (address, peer) in self.peers.iter().filter(|(_, peer)| !peer.up) {
            let problem = match peer.has_other_list(now) {
                _ if peer.excluded => Problem::ObsoleteVersion,
                true => Problem::OtherNodeList,
                false => Problem::Lost,
            };
            let (witness, problems) = (self.config.witnesses.contains(&address), [problem].into());
            nodes.push(NodeStatus { witness, problems, ..NodeStatus::new(peer.member.0, address) });
        }
        nodes.sort_by_key(|node| node.number);
        for node in &mut nodes {
            node.host_name = self.config.names.get(&node.address).copied();
            // In a cluster without addresses every node reports that it has none to serve.
            node.witness &= !addresses.is_empty() || self.config.witnesses.contains(&node.address);
            node.votes = self.quorum.leases.voters().contains(&Member(node.number));
        }
        let leader = self.quorum.leader().map(|leader| leader.0);
        let mut status = Status {
            this_node: self.quorum.me.0,
            leader: leader.filter(|leader| views.iter().any(|view| view.name.number == *leader)),
            majority: Some(self.quorum.leases.lease_end().is_some()),
            quorum_lost: false,
            pair: Some(self.quorum.membership.is_pair()),
            nodes,
            addresses,
            warnings: Vec::new(),
            config_file: Some(self.config.file.clone()),
            fence: Some(self.fence.0),
            configured_fence: self.fence.1,
            configured_port: self.configured_port,
            key: self.host.key.clone(),
            log_lines_dropped: self.host.log_lines_dropped,
            timing: Some(self.timing_status()),
            reload_expected: false,
        };
        status.warnings = self.warnings(&status, &views);
        status.warnings.extend(self.timing_warnings(&views));
        status.warnings.extend(self.pause_warning(now, &status));
        self.add_forced_quorum(now, &mut status);
        self.add_paths(
            &mut status,
            views.iter().filter_map(|view| Some((view.name.address, view.details()?))),
        );
        status
    }

    fn address_statuses(&self, views: &[View<'_>]) -> Vec<AddressStatus> {
        let mut all: BTreeMap<IpAddr, AddressStatus> =
            self.config.addresses.iter().map(|one| (one.address, AddressStatus::new(one.address))).collect();
        for View { name: NodeName { number, .. }, leased, lists, .. } in views {
            let mut update = |address: &IpAddr, change: &dyn Fn(&mut AddressStatus)| {
                change(all.entry(*address).or_insert_with(|| AddressStatus::new(*address)));
            };
            let serve = |one: &mut AddressStatus| {
                (one.node, one.moved_by_hand) = (Some(*number), lists.wants.contains(&one.address));
            };
            if *number == self.quorum.me.0 {
                let served = self.local.held().filter(|place| self.serves(place.address));
                served.for_each(|place| update(&place.address, &serve));
            } else {
                let served = lists.holds.iter().filter(|address| !lists.coming.contains(*address));
                served.for_each(|address| update(address, &serve));
            }
            if *leased {
                lists.offers.iter().for_each(|address| update(address, &|one| one.eligible.push(*number)));
                lists.failed.iter().for_each(|address| update(address, &|one| one.last_resort.push(*number)));
            }
        }
        all.values_mut().for_each(|one| self.add_criteria(one, views));
        all.values_mut().for_each(|one| self.add_claim(one, views));
        all.values_mut().for_each(|one| one.serial = self.serial_of(one));
        all.into_values().collect()
    }

    fn warnings(&self, status: &Status, views: &[View<'_>]) -> Vec<Warning> {
        let mut warnings = self.check_warnings(views);
        for (node, details) in views.iter().filter_map(|view| Some((view.name, view.details()?))) {
            let blocked = views.iter().filter(|from| details.udp_blocked.contains(&from.name.address));
            warnings.extend(blocked.map(|from| Warning::UdpBlocked {
                from: from.name,
                to: node,
                port: self.endpoint.port(),
            }));
            let others = details.other_holders.iter();
            warnings.extend(others.map(|other| Warning::OtherHolder {
                address: other.address,
                mac: other.mac.clone(),
                node,
            }));
            if !details.unannounced.is_empty() {
                warnings.push(Warning::AnnouncementsDropped { node, addresses: details.unannounced.clone() });
            }
            warnings.extend(self.reachability_warnings(node, details));
            warnings.extend(claim_warning(node, details));
            let sections = self.differing_sections(details);
            if !sections.is_empty() {
                warnings.push(Warning::ConfigDiffers { node, sections });
            }
        }
        let nodes = &self.config.nodes;
        if status.nodes.len() != nodes.len() || !status.nodes.iter().all(|node| nodes.contains(&node.address))
        {
            warnings.push(Warning::NodesPending);
        }
        let joining = status.nodes.iter().filter(|node| !node.votes && nodes.contains(&node.address));
        let pair = self.quorum.membership.is_pair();
        if !self.quorum.membership.is_removed() {
            warnings.extend(joining.map(|node| Warning::NotVoting { node: node.name(), pair }));
        }
        let failing = views.iter().filter(|view| view.state.storage_failed);
        warnings.extend(failing.map(|view| Warning::NodeListNotStored { node: view.name }));
        let mut groups: BTreeMap<&String, BTreeSet<u32>> = BTreeMap::new();
        for (group, address) in
            self.config.addresses.iter().filter_map(|one| Some((one.group.as_ref()?, one.address)))
        {
            groups.entry(group).or_default().extend(status.holder(address));
        }
        for (group, holders) in groups.into_iter().filter(|(_, holders)| holders.len() > 1) {
            let nodes = holders.into_iter().filter_map(|number| Some(status.node(number)?.name())).collect();
            warnings.push(Warning::GroupSplit { group: group.clone(), nodes });
        }
        warnings
    }

    /// What keeps a node from serving an address.
    pub(super) fn obstacle(&self, now: Instant, member: Member, address: IpAddr) -> Option<Obstacle> {
        let view = match self.peers.by_member(member) {
            None if member == self.quorum.me => self.own_view(),
            None => return Some(Obstacle::Removed),
            Some((_, peer))
                if !peer.state.stopping
                    && (peer.is_dead()
                        || peer.heard.is_none_or(|at| {
                            now.since(at) >= peer_silence(self.timing.lease, peer.requested)
                        })) =>
            {
                return Some(Obstacle::Lost { heard: peer.heard });
            }
            Some((at, peer)) => View::of_peer(at, peer),
        };
        let NodeState { flags, stopping, .. } = view.state;
        let config = self.config.addresses_of(view.name.address);
        let interfaces =
            self.local.configured(address).or_else(|| config.iter().find(|one| one.address == address));
        let unreachable = interfaces.zip(view.details()).and_then(|(one, details)| unreachable(one, details));
        let no_link = view.without_link(interfaces.map(|one| &one.interfaces[..]));
        let failing = self.failing_check(&view, address);
        let claim = self.claim_obstacle(&view, address);
        Some(match no_link {
            _ if stopping => Obstacle::ShuttingDown,
            _ if self.quorum.membership.list().get(member).is_some_and(|entry| !entry.stays) => {
                Obstacle::Removed
            }
            _ if !view.leased => Obstacle::NoQuorum,
            _ if flags.is_in(Maintenance::Banned) => Obstacle::Banned,
            _ if flags.is_in(Maintenance::Stopped) => Obstacle::Stopped,
            _ if flags.is_in(Maintenance::Drained) => {
                let from = view.details().and_then(|details| details.drained_from);
                Obstacle::Drained { from: from.and_then(|from| self.quorum.membership.list().find(from)) }
            }
            Some(interfaces) => Obstacle::NoLink { interfaces },
            None if flags.contains(NodeFlags::UNHEALTHY) => {
                Obstacle::Unhealthy { check: view.failed_check() }
            }
            None if failing.is_some() => Obstacle::CheckDown { check: failing? },
            None if view.details().is_some_and(|details| details.unannounced.contains(&address)) => {
                Obstacle::AnnouncementsDropped
            }
            None if view.lists.refused.contains(&address) => {
                unreachable.or(claim).unwrap_or(Obstacle::KernelRefused)
            }
            None if view.lists.offers.contains(&address) => {
                return self.lower_score(&view, address).or(claim);
            }
            // An address that a reload has removed is no longer offered either.
            None if interfaces.is_none() => return None,
            None => Obstacle::Unknown,
        })
    }
}
