//! Served means reachable: an address whose routes fail here, or whose interface clients cannot reach, is left to other
//! nodes. If none can do better it is still served, and the status has a warning.

use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::Instant;
use standin_leases::Plant;
use standin_leases::addresses::reason::Obstacle;
use standin_leases::message::Lists;

use super::Node;
use crate::config::AddressConfig;
use crate::context::Context;
use crate::host::RouteFailure;
use crate::status::{InterfaceStatus, NodeName, Warning};
use crate::wire::Details;

const NO_LINK: &str = "has no link";

impl Node {
    /// Makes this node the last resort for the addresses that clients could not reach here.
    pub(super) fn withhold_unreachable(&self, lists: &mut Lists) {
        let is_withheld =
            |address: &IpAddr| self.routes.withholds(*address) || !self.local.is_reachable(*address);
        let withheld: Vec<IpAddr> =
            lists.offers.iter().chain(&lists.failed).copied().filter(is_withheld).collect();
        if withheld.is_empty() || self.plants.has(Plant::UnreachableAddressIsKept) {
            return;
        }
        lists.offers.retain(|address| !is_withheld(address));
        lists.failed.retain(|address| !is_withheld(address));
        lists.refused.extend(withheld);
    }

    pub(super) fn routes_finished(&mut self, cx: &mut Context<'_>, failures: &[RouteFailure]) {
        if self.routes.finished(cx, failures) {
            self.own.mark_offers();
        }
    }

    /// Offers again what has been withheld long enough.
    pub(super) fn poll_withheld_routes(&mut self, now: Instant) {
        let holder_fails_too = |address| {
            let mut peers = self.peers.iter().map(|(_, peer)| peer);
            peers.any(|peer| peer.up && peer.serves(address) && peer.lists.refused.contains(&address))
        };
        if self.routes.poll_withheld(now, holder_fails_too) {
            self.own.mark_offers();
        }
    }

    /// What a node's details say about its routes and interfaces.
    pub(super) fn reachability_warnings(&self, node: NodeName, details: &Details) -> Vec<Warning> {
        let problem = |one: &InterfaceStatus| Some((one.name.clone(), one.problem.clone()?));
        let mut problems: BTreeSet<_> = details.interfaces.iter().filter_map(problem).collect();
        // An address is served without one of several links, so nothing else would show that.
        let links = self.config.addresses.iter().flat_map(|one| &one.links);
        problems.extend(links.filter_map(|link| link_problem(&link.interfaces, details)));
        let warning = |(interface, problem)| Warning::InterfaceUnreachable { node, interface, problem };
        let mut warnings: Vec<Warning> = problems.into_iter().map(warning).collect();
        if !details.unrouted.is_empty() {
            let (addresses, problem) = (details.unrouted.clone(), details.route_problem.clone());
            warnings.push(Warning::RoutesFailed { node, addresses, problem });
        }
        warnings
    }
}

/// Why clients could not reach an address on the node with these details.
pub(super) fn unreachable(config: &AddressConfig, details: &Details) -> Option<Obstacle> {
    let mut links = config.links.iter().map(|link| &link.interfaces).chain([&config.interfaces]);
    match links.find_map(|names| link_problem(names, details)) {
        Some((interface, problem)) => Some(Obstacle::Unreachable { interface, problem }),
        None => details.unrouted.contains(&config.address).then_some(Obstacle::RoutesFailed),
    }
}

/// One of these interfaces with its problem, if none of them works.
fn link_problem(names: &[String], details: &Details) -> Option<(String, String)> {
    let interfaces = details.interfaces.iter().filter(|one| names.contains(&one.name));
    let best = interfaces.max_by_key(|one| (one.up, one.problem.is_none()))?;
    let problem = if best.up { best.problem.clone()? } else { NO_LINK.into() };
    Some((best.name.clone(), problem))
}
