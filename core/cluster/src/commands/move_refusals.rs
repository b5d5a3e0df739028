//! Why an operator cannot move an address to this node, in words.

use alloc::format;
use alloc::string::String;
use core::net::IpAddr;

use standin_base::reader::Suggested;
use standin_base::time::Instant;
use standin_leases::addresses::reason::Obstacle;

use crate::api::service_types::ServiceStatus;
use crate::reachability::withholding::unreachable;
use crate::report::Overview;

/// Whether the leader would give this node an address, with its group.
pub(super) fn check_can_serve(now: Instant, address: IpAddr, overview: &Overview<'_>) -> Result<(), String> {
    // An address that no node offers does not hold its group back.
    let is_offered = |one: &IpAddr| overview.peers.iter().any(|(_, peer)| peer.lists.offers.contains(one));
    let of_group = || {
        let mut others = overview.settings.config.group_of(address).into_iter().filter(is_offered);
        others.find_map(|one| {
            Some(format!("cannot serve {one} of the same group: {}", hindrance(one, overview)?))
        })
    };
    let (leases, me) = (overview.quorum.leases(), overview.quorum.me());
    let stays = overview.quorum.membership().list().get(me).is_some_and(|entry| entry.stays);
    let problem = match overview.own_problems(now).first() {
        _ if overview.settings.config.addresses.iter().all(|one| one.address != address) => {
            Some("does not have this address in its configuration".into())
        }
        _ if overview.settings.config.witnesses.contains(&overview.settings.endpoint.ip()) => {
            Some("is a witness, and serves no addresses".into())
        }
        _ if overview.addresses.local().configured(address).is_none() => {
            Some("is not in the `nodes` of this address or its group".into())
        }
        _ if !stays => Some("is being removed from the cluster".into()),
        _ if !leases.voters().contains(&me) => Some("is still being added to the cluster".into()),
        Some(problem) => Some(format!("cannot serve it: {}", problem.describe(overview.settings.reader()))),
        None => {
            let of_address = || hindrance(address, overview).map(|why| format!("cannot serve it: {why}"));
            overview.addresses.claim_refusal(address, overview.settings).or_else(of_address).or_else(of_group)
        }
    };
    problem.map_or(Ok(()), |problem| Err(format!("node {} {problem}", overview.settings.endpoint.ip())))
}

/// Whether this node may offer an address, with its group, as soon as its probation is over or its probe is answered.
pub(super) fn is_withheld_on_probation(address: IpAddr, overview: &Overview<'_>) -> bool {
    let (group, view) = (overview.settings.config.group_of(address), overview.own_view());
    let is_waiting = overview.beacons.is_on_probation() || overview.addresses.awaits_probe(address);
    is_waiting && group.iter().any(|one| view.lists.rank(*one).is_impaired())
}

/// Why this node does not offer an address, although it is healthy.
fn hindrance(address: IpAddr, overview: &Overview<'_>) -> Option<String> {
    let (view, (details, _)) = (overview.own_view(), overview.own.details());
    let config = overview.addresses.local().configured(address)?;
    let reader = overview.settings.reader();
    if view.lists.offers.contains(&address) || overview.own.is_movable(address) {
        // While no peer reaches the gateway, a lost route does not lower the rank.
        let is_served_elsewhere = overview.peers.iter().any(|(_, peer)| peer.up && peer.serves(address));
        if !is_served_elsewhere {
            return None;
        }

        let interface = overview.beacons.lost_route_for(config)?;
        return Some(format!(
            "{interface} has lost its default route; restore that, or restart the daemon there"
        ));
    }
    let no_link =
        || view.without_link(Some(&config.interfaces)).map(|down| format!("no link on {}", down.join(", ")));
    let cut_off = || {
        let Obstacle::Unreachable { interface, problem } = unreachable(config, details, &view.lists)? else {
            return Some(format!("its routes or rules have failed: {}", details.route_problem.show(reader)));
        };
        Some(format!("{interface} {problem}"))
    };
    if let Some(fault) = overview.failed_service(&view, address) {
        let mut failed = overview
            .addresses
            .services()
            .of_address(address, &details.services)
            .filter(|it| it.problem.is_some());
        let is_stopping = failed.all(ServiceStatus::is_slow_to_stop);
        let remedy = if is_stopping {
            "try again when it has stopped".into()
        } else {
            format!("repair that, then run {} there", Suggested::elsewhere("reload"))
        };
        return Some(format!("{}; {remedy}", fault.describe(reader)));
    }
    let otherwise = match () {
        () if details.unplaced.contains(&address) => "it has no interface for it",
        () if details.unannounced.contains(&address) => "its kernel drops the announcements",
        () if overview.host.endpoint.has_failed() => "its `holder-endpoint` does not listen",
        () if overview.beacons.is_on_probation() => "nothing has answered on its link yet",
        () if overview.health.checks().are_outdated() => {
            "its checks have not passed since its daemon stalled"
        }
        () if view.lists.rank(address).is_impaired() => "it has recently failed to acquire it, see its log",
        () => "a check of the address has not run yet",
    };
    let failing_check = overview.failing_check(&view, address).map(|fault| fault.describe(reader));
    let reason = failing_check.or_else(no_link).or_else(cut_off);
    Some(reason.unwrap_or_else(|| otherwise.into()))
}
