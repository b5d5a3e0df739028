//! The warnings of `standin status`.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;

use standin_base::time::Instant;
use standin_leases::Mode;

use super::Overview;
use super::check_alarms::passes_nowhere;
use super::log_levels::differing_sections;
use super::view::View;
use crate::api::config::Alarm;
use crate::api::host::FailedHook;
use crate::api::responders::Responders;
use crate::api::service_types::RemarkKind;
use crate::api::status::{InterfaceStatus, NodeName, NodeStatus, Status, Warning};
use crate::api::timing_status::Misfit;
use crate::health::criteria::result_of;
use crate::reachability::withholding::{link_problem, with_interfaces_of};
use crate::transport::wire::Details;

impl Overview<'_> {
    pub(super) fn warnings(&self, status: &Status, views: &[View<'_>]) -> Vec<Warning> {
        let mut warnings = self.check_warnings(status, views);
        for (node, details) in views.iter().filter_map(|view| Some((view.name, view.details()?))) {
            let blocked = views.iter().filter(|from| details.udp_blocked.contains(&from.name.address));
            warnings.extend(blocked.map(|from| Warning::UdpBlocked {
                from: from.name,
                to: node,
                port: self.settings.endpoint.port(),
            }));
            warnings.extend(Responders::warnings(details.responders.as_ref(), &details.other_holders, node));
            if !details.unannounced.is_empty() {
                warnings.push(Warning::AnnouncementsDropped { node, addresses: details.unannounced.clone() });
            }
            warnings.extend(self.reachability_warnings(node, details));
            warnings.extend(claim_warning(node, details));
            warnings.extend(details.services.iter().filter_map(|one| {
                let (name, problem) = (one.name.clone(), one.problem.clone()?);
                Some(match one.is_check {
                    true => Warning::CheckDown { check: name, node, failure: Some(problem) },
                    false if one.is_slow_to_stop() => {
                        let timeout = self.addresses.services().unit_stop_timeout(&name);
                        Warning::UnitStopping { node, unit: name, timeout_ms: (timeout.0 / 1_000) as u32 }
                    }
                    false => Warning::UnitFailed { node, unit: name, problem },
                })
            }));
            if let Some(FailedHook { hook, address, problem, others }) = details.failed_hook.clone() {
                warnings.push(Warning::HookFailed { node, hook, address, problem, others });
            }
            warnings.extend(details.lacks_guard.then_some(Warning::GuardMissing { node }));
            let sections = differing_sections(&self.settings.config, details);
            if !sections.is_empty() {
                warnings.push(Warning::ConfigDiffers { node, sections });
            }
        }
        let nodes = &self.settings.config.nodes;
        if status.nodes.len() != nodes.len() || !status.nodes.iter().all(|node| nodes.contains(&node.address))
        {
            warnings.push(Warning::NodesPending);
        }
        warnings.extend(self.quorum.membership().awaits_contact().then_some(Warning::AwaitsContact));
        let joining = status.nodes.iter().filter(|node| !node.votes && nodes.contains(&node.address));
        let pair = self.quorum.mode() == Mode::Pair;
        if !self.quorum.membership().is_removed() {
            warnings.extend(joining.map(|node| Warning::NotVoting { node: node.name(), pair }));
        }
        let failing = views.iter().filter(|view| view.state.storage_failed);
        warnings.extend(failing.map(|view| Warning::NodeListNotStored { node: view.name }));
        let mut groups: BTreeMap<&String, BTreeSet<u32>> = BTreeMap::new();
        for (group, address) in
            self.settings.config.addresses.iter().filter_map(|one| Some((one.group.as_ref()?, one.address)))
        {
            groups.entry(group).or_default().extend(status.holder(address));
        }
        for (group, holders) in groups.into_iter().filter(|(_, holders)| holders.len() > 1) {
            let nodes = holders.into_iter().filter_map(|number| Some(status.node(number)?.name())).collect();
            warnings.push(Warning::GroupSplit { group: group.clone(), nodes });
        }
        warnings
    }

    fn check_warnings(&self, status: &Status, views: &[View<'_>]) -> Vec<Warning> {
        let mut warnings = Vec::new();
        for check in self.checks_with(Alarm::AllDown).filter(|check| passes_nowhere(views, check)) {
            let addresses = self.health.criteria().addresses_with(check);
            warnings.push(Warning::CheckDownEverywhere { check: check.clone(), addresses });
        }
        // A weight or `serve-last` may leave an address on a node whose service is down.
        let serves_without = |node: NodeName, check: &String| {
            status.addresses.iter().any(|one| {
                one.node == Some(node.number)
                    && one.failing_checks.iter().any(|it| it.node == node && it.check == *check)
            })
        };
        let services = self
            .checks_with(Alarm::AllDown)
            .filter(|check| self.health.roles().is_undeclared(check) && !passes_nowhere(views, check));
        let on_any_node = self.checks_with(Alarm::AnyDown).map(|check| (check, true));
        for (check, on_any_node) in on_any_node.chain(services.map(|check| (check, false))) {
            let down = views.iter().filter(|view| {
                result_of(&view.lists.checks, check) == Some(false)
                    && (on_any_node || serves_without(view.name, check))
            });
            warnings.extend(down.map(|view| Warning::CheckDown {
                check: check.clone(),
                node: view.name,
                failure: view.failure_of(check).cloned(),
            }));
        }
        for node in &status.nodes {
            // The node's own problem names such a check already.
            let is_named =
                |name: &String| node.checks.iter().any(|it| it.name == *name && it.makes_unhealthy());
            let all =
                node.remarks.iter().filter(|it| it.kind == RemarkKind::CannotRun && !is_named(&it.name));
            warnings.extend(all.map(|it| Warning::CheckCannotRun {
                check: it.name.clone(),
                node: node.name(),
                failure: it.detail.clone(),
            }));
        }
        for (check, rivals) in self.health.roles().contested() {
            let nodes = status.nodes.iter().filter(|node| rivals.contains(&node.address));
            warnings.push(Warning::RoleConflict {
                check: check.clone(),
                nodes: nodes.map(NodeStatus::name).collect(),
            });
        }
        warnings
    }

    /// What a node's details say about its routes and interfaces.
    fn reachability_warnings(&self, node: NodeName, details: &Details) -> Vec<Warning> {
        let problem = |one: &InterfaceStatus| Some((one.name.clone(), one.problem.clone()?));
        let mut problems: BTreeSet<_> = details.interfaces.iter().filter_map(problem).collect();
        // An address is served without one of several links, so nothing else would show that.
        let addresses = || self.settings.config.addresses_for(node.address);
        for one in
            addresses().filter(|one| !one.links.is_empty()).map(|one| with_interfaces_of(one, Some(details)))
        {
            problems.extend(
                one.links.iter().filter_map(|link| link_problem(one.address, &link.interfaces, details)),
            );
        }
        // A node without any link is unhealthy. An interface that it has never had is reported below.
        if details.interfaces.iter().any(|one| one.up) && details.interfaces.iter().any(|one| !one.up) {
            let has_existed =
                |name: &String| details.links.iter().any(|one| one.interface == *name && one.has_existed);
            let down = addresses().filter_map(|one| {
                link_problem(one.address, &with_interfaces_of(one, Some(details)).interfaces, details)
            });
            problems.extend(down.filter(|(name, _)| has_existed(name)));
        }
        let warning = |(interface, problem)| Warning::InterfaceUnreachable { node, interface, problem };
        let mut warnings: Vec<Warning> = problems.into_iter().map(warning).collect();
        if !details.unplaced.is_empty() {
            warnings.push(Warning::NoInterface { node, addresses: details.unplaced.clone() });
        }
        if !details.readded.is_empty() {
            warnings.push(Warning::AddressReadded { node, addresses: details.readded.clone() });
        }
        if let Some(problem) = details.endpoint_failure.clone() {
            warnings.push(Warning::EndpointDown { node, problem });
        }
        if !details.unrouted.is_empty() {
            let (addresses, problem) = (details.unrouted.clone(), details.route_problem.clone());
            warnings.push(Warning::RoutesFailed { node, addresses, problem });
        }
        warnings
    }

    pub(super) fn timing_warnings(&self, views: &[View<'_>]) -> Vec<Warning> {
        let too_short = |view: &View<'_>| {
            let Misfit { stall, measured_ms, tolerated_ms } = view.details()?.timing_misfit?;
            Some(Warning::TimingTooShort { node: view.name, stall, measured_ms, tolerated_ms })
        };
        let mut warnings: Vec<Warning> = views.iter().filter_map(too_short).collect();
        warnings.extend(self.pace.pending_warning(self.quorum));
        warnings
    }

    /// Adds to a status that the quorum is lost, or was forced. Either replaces the warnings that it explains.
    pub(super) fn add_forced_quorum(&self, now: Instant, status: &mut Status) {
        let (membership, list) = (self.quorum.membership(), self.quorum.membership().list());
        status.quorum_lost = membership.force_refusal(now, self.quorum.leases()).is_none();
        let lost: Vec<_> = list.lost().filter_map(|member| status.node(member.0)).collect();
        let down: Vec<_> = lost.iter().filter(|node| !node.up).map(|node| node.name()).collect();
        let forced = (!lost.is_empty() && !membership.is_removed()).then(|| Warning::QuorumForced {
            without: lost.iter().map(|node| node.name()).collect(),
            split_brain_possible: list.is_earlier_majority(down.len()),
        });
        let quorum_lost = status.quorum_lost;
        status.warnings.retain(|warning| {
            !(quorum_lost && *warning == Warning::NodesPending
                || matches!(warning, Warning::NotVoting { node, .. } if down.contains(node)))
        });
        status.warnings.extend(forced);
    }
}

/// What a node's details say about its claims.
fn claim_warning(node: NodeName, details: &Details) -> Option<Warning> {
    let problem = details.claims.first()?.problem.clone();
    Some(Warning::ClaimFailing {
        node,
        addresses: details.claims.iter().map(|it| it.address).collect(),
        problem,
    })
}
