//! What the status says about the units and holder's checks of addresses.

use std::collections::BTreeSet;

use standin_cluster::{
    AddressStatus, HookWait, MissingService, NodeStatus, RemarkKind, ServiceState, ServiceStatus, Status,
    summarise,
};

use super::nodes;
use super::step::Step;

/// The unit that an address waits for before it leaves its holder.
pub(crate) fn awaited_stop(one: &AddressStatus) -> Option<&ServiceStatus> {
    let is_awaited = |it: &&ServiceStatus| Some(it.node) == one.node && it.state == ServiceState::Stopping;
    one.services
        .iter()
        .find(is_awaited)
        .filter(|_| one.service_outage.as_ref().is_some_and(|outage| !outage.failed))
}

/// A node's part in the first address that is down for lack of its service.
pub(crate) fn missing_on(status: &Status, node: &NodeStatus) -> Option<MissingService> {
    let mut down =
        status.addresses.iter().filter(|address| address.node.is_none() || address.lacks_service());
    down.find_map(|address| {
        if address.node == Some(node.number) {
            return address.service_outage.as_ref().map(|outage| outage.why.clone());
        }

        // The remark outlasts the failure's back-off.
        let has_failed_start = |service: &ServiceStatus| {
            node.remarks.iter().any(|remark| {
                remark.kind == RemarkKind::FailedStart
                    && (&remark.name, remark.is_check) == (&service.name, service.is_check)
            })
        };
        let failed = address.services.iter().find(|service| {
            (service.node == node.number && service.has_failed()) || has_failed_start(service)
        })?;
        let name = failed.name.clone();
        Some(if failed.is_check { MissingService::CheckDown(name) } else { MissingService::UnitFailed(name) })
    })
}

/// Whether a unit or holder's check is up on a node.
pub(crate) fn is_up(status: &Status, node: u32, name: &str) -> bool {
    let mut all = status.addresses.iter().flat_map(|one| &one.services);
    all.any(|it| it.node == node && it.name == name && it.state == ServiceState::Up)
}

/// What the hook does that has yet to promote an address's service.
pub(crate) fn pending_hook(status: &Status, address: &AddressStatus) -> Option<String> {
    let pending = address.pending_hook.as_ref()?;
    let holder = nodes::name(status, address.assigned_to()?);
    let activity = match pending.waits_for {
        None => "is running".to_owned(),
        Some(HookWait::Contact) => {
            "waits until that node hears its partner, its gateway or a client, since it may be cut off"
                .to_owned()
        }
        Some(HookWait::Demotion { node }) => {
            format!("waits until node {} has ended its demotion", nodes::name(status, node))
        }
    };
    Some(format!("the hook {} on node {holder} {activity}", pending.hook))
}

/// A note for each reason that hooks wait for.
fn waiting_hooks(status: &Status) -> impl Iterator<Item = String> {
    let mut groups: Vec<Vec<&AddressStatus>> = Vec::new();
    for address in &status.addresses {
        if address.pending_hook.as_ref().is_none_or(|hook| hook.waits_for.is_none()) {
            continue;
        }
        let alike = groups.iter_mut().find(|group| {
            group[0].pending_hook == address.pending_hook && group[0].assigned_to() == address.assigned_to()
        });
        match alike {
            Some(group) => group.push(address),
            None => groups.push(vec![address]),
        }
    }

    groups.into_iter().filter_map(|group| {
        let addresses = summarise(group.iter().map(|address| address.address))?;
        Some(format!("for {addresses}, {}.", pending_hook(status, group[0])?))
    })
}

/// What is neither a problem nor a risk, but may not be meant: an ignored part that has failed, and what an address waits for.
pub(crate) fn notes(status: &Status) -> Vec<String> {
    let all = waiting_hooks(status).chain(awaited_stops(status));
    all.chain(failed_parts(status)).collect()
}

fn awaited_stops(status: &Status) -> impl Iterator<Item = String> {
    let mut stops = BTreeSet::new();
    for one in &status.addresses {
        if let Some((unit, outage)) = awaited_stop(one).zip(one.service_outage.as_ref()) {
            stops.insert((&unit.name, unit.node, outage.seconds));
        }
    }

    stops.into_iter().map(|(unit, node, seconds)| {
        format!(
            "unit {unit} is still stopping on node {}, and its address waits for that, so far for {seconds} s. Clients \
             may get no service meanwhile: a shorter `stop-timeout` limits that time.",
            nodes::name(status, node)
        )
    })
}

fn failed_parts(status: &Status) -> impl Iterator<Item = String> {
    let mut parts = BTreeSet::new();
    for node in &status.nodes {
        for remark in node.remarks.iter().filter(|remark| remark.kind == RemarkKind::PartFailed) {
            parts.insert((remark.unit().unwrap_or_default(), &remark.name, node.number));
        }
    }

    parts.into_iter().map(|(part, unit, node)| {
        format!(
            "{part}, an optional part of {unit}, has failed on node {}. If the service needs it, list it in `units`.",
            nodes::name(status, node)
        )
    })
}

/// A step for each ordinary check that is down on a standby of an address with units, and up on its holder, unless
/// it has passed on a standby before.
pub(super) fn holder_check_steps(status: &Status) -> impl Iterator<Item = Step> {
    let mut checks = BTreeSet::new();
    for one in
        status.addresses.iter().filter(|one| !one.follows_role && one.services.iter().any(|it| !it.is_check))
    {
        let on_holder = one.node.and_then(|node| status.node(node)).into_iter().flat_map(|node| &node.checks);
        for check in
            on_holder.filter(|it| it.up == Some(true) && (!it.for_addresses || one.checks.contains(&it.name)))
        {
            let mut all = status.nodes.iter().flat_map(|node| &node.checks);
            if !status.standby_checks.contains(&check.name)
                && all.any(|it| it.name == check.name && it.up == Some(false))
            {
                checks.insert(&check.name);
            }
        }
    }
    checks.into_iter().map(|check| Step::RunOnlyOnHolder { check: check.clone() })
}
