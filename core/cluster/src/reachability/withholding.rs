//! Served means reachable: an address whose routes fail here, or whose interface clients cannot reach, is left to other
//! nodes. If none can do better it is still served, and the status has a warning.

use alloc::borrow::Cow;
use alloc::collections::BTreeSet;
use alloc::string::String;
use core::net::IpAddr;

use standin_leases::Plant;
use standin_leases::addresses::link_problem::LinkProblem;
use standin_leases::addresses::reason::Obstacle;
use standin_leases::lists::Lists;
use standin_leases::ranks::Rank;

use crate::addresses::Addresses;
use crate::api::config::AddressConfig;
use crate::api::status::InterfaceStatus;
use crate::host_facts::endpoint::Endpoint;
use crate::settings::Settings;
use crate::transport::wire::Details;

impl Addresses {
    /// Makes a node whose endpoint has failed impaired: at first for all but the groups that it holds, and then for those too.
    pub(crate) fn withhold_without_endpoint(&self, lists: &mut Lists, endpoint: &Endpoint) {
        let local = self.local();
        let has_lasted = endpoint.problem().is_some();
        let group_of = |address| local.configured(address)?.group.as_ref();
        let held_groups: BTreeSet<_> = local.held().filter_map(|place| group_of(place.address)).collect();

        lists.lower(Rank::Impaired, |_, address| {
            let is_held =
                local.holds(address) || group_of(address).is_some_and(|group| held_groups.contains(group));
            has_lasted || !is_held
        });
    }

    /// Makes this node impaired for the addresses that clients could not reach here, and lower still if none could.
    pub(crate) fn withhold_unreachable(&self, lists: &mut Lists, settings: &Settings) {
        // Otherwise two nodes that are cut off from different links would split a group.
        let groups = self.local().cut_off_groups();
        let group_of = |address| self.local().configured(address)?.group.as_ref();
        let is_withheld = |address: &IpAddr| {
            self.routes().withholds(*address)
                || !self.local().is_reachable(*address)
                || !groups.is_empty() && group_of(*address).is_some_and(|group| groups.contains(group))
        };
        if settings.plants.has(Plant::UnreachableAddressIsKept) {
            return;
        }
        lists.lower(Rank::Impaired, |_, address| is_withheld(&address));
        for rank in [Rank::CutOff, Rank::Useless] {
            let limited = self.local().limited_to(rank);
            if !limited.is_empty() {
                lists.lower(rank, |lists, one| limited.contains(&one) && lists.rank(one).is_impaired());
            }
        }
    }
}

/// An address with the interfaces that it has on the node with these details.
pub(crate) fn with_interfaces_of<'a>(
    config: &'a AddressConfig,
    details: Option<&Details>,
) -> Cow<'a, AddressConfig> {
    let Some(details) = details.filter(|_| config.interfaces_differ) else { return Cow::Borrowed(config) };
    let links = details.links.iter().filter(|link| link.addresses.binary_search(&config.address).is_ok());
    let mut there = config.clone();
    there.interfaces = links.map(|link| link.interface.clone()).collect();
    // Which interface leads to which link is known only if each link has one.
    if there.links.len() != there.interfaces.len() {
        there.links.clear();
    }
    for (link, name) in there.links.iter_mut().zip(&there.interfaces) {
        link.interfaces = [name.clone()].into();
    }
    Cow::Owned(there)
}

/// Why clients could not reach an address on the node with these details and lists.
pub(crate) fn unreachable(config: &AddressConfig, details: &Details, lists: &Lists) -> Option<Obstacle> {
    let is_unrouted = details.unrouted.contains(&config.address);
    let may_follow_group = config.group.is_some() && !is_unrouted && lists.rank(config.address).is_impaired();
    let mut links = config.links.iter().map(|link| &link.interfaces).chain([&config.interfaces]);
    let takes_group_along = |one: &&InterfaceStatus| {
        let Some(verdict) = one.verdict() else { return false };
        verdict.is_probed() || verdict.only_family().is_some() && config.interfaces.contains(&one.name)
    };
    let of_group = || {
        if !may_follow_group {
            return None;
        }
        let one = details.interfaces.iter().find(takes_group_along)?;
        Some((one.name.clone(), one.problem.clone()?))
    };
    match links.find_map(|names| link_problem(config.address, names, details)).or_else(of_group) {
        Some((interface, problem)) => Some(Obstacle::Unreachable { interface, problem }),
        None => is_unrouted.then_some(Obstacle::RoutesFailed),
    }
}

/// One of these interfaces with its problem, if none of them works for an address.
pub(crate) fn link_problem(
    address: IpAddr,
    names: &[String],
    details: &Details,
) -> Option<(String, LinkProblem)> {
    let problem_of = |one: &InterfaceStatus| match one.verdict() {
        Some(verdict) if !verdict.affects(address) => None,
        _ => one.problem.clone(),
    };
    let interfaces = details.interfaces.iter().filter(|one| names.contains(&one.name));
    let best = interfaces.max_by_key(|one| (one.up, problem_of(one).is_none()))?;
    let problem = if best.up { problem_of(best)? } else { LinkProblem::NoLink };
    Some((best.name.clone(), problem))
}
