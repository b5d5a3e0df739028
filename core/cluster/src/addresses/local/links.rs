//! Which interfaces count for an address.
//!
//! A link-local address belongs to its interfaces: elsewhere on the host the same bits are the host's own address. It
//! may be on several links at once, under one lease. An interface that clients cannot reach is used last.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::address_options::is_link_local;
use standin_base::host::{Fact, Placed};
use standin_base::sorted::difference;
use standin_leases::addresses::reconcile::Then;
use standin_leases::ranks::Rank;

use super::LocalAddresses;
use crate::api::config::{AddressConfig, LinkConfig};
use crate::api::host::{Job, RouteSet};
use crate::api::notice::Notice;
use crate::context::{Context, Purpose};
use crate::reachability::verdict::LinkProblem;

/// The length of the common prefix of two addresses; none if their families differ.
const fn common_bits(one: IpAddr, other: IpAddr) -> Option<u32> {
    match (one, other) {
        (IpAddr::V4(one), IpAddr::V4(other)) => Some((one.to_bits() ^ other.to_bits()).leading_zeros()),
        (IpAddr::V6(one), IpAddr::V6(other)) => Some((one.to_bits() ^ other.to_bits()).leading_zeros()),
        _ => None,
    }
}

impl LocalAddresses {
    /// The interface of an address that a reload has removed stays until that has left, so that beacons still defend it.
    pub(super) fn forget_unused_interfaces(&mut self) {
        let leaving = self.retired.iter().filter_map(|address| self.chosen.get(address));
        let used: BTreeSet<_> =
            self.configured.values().flat_map(|one| &one.interfaces).chain(leaving).collect();
        self.link_revision += self.interfaces.extract_if(.., |name, _| !used.contains(name)).count() as u64;
    }

    /// Adds the configured interfaces to the scopes. Former ones stay until the address has left them.
    pub(super) fn widen_scopes(&mut self) {
        for one in self.configured.values().filter(|one| is_link_local(one.address)) {
            self.scopes.entry(one.address).or_default().extend(one.interfaces.iter().cloned());
        }
    }

    /// Each link-local address with the indices of its interfaces.
    pub(crate) fn link_scopes(&self) -> impl Iterator<Item = (IpAddr, Vec<u32>)> {
        self.scopes.iter().map(|(address, names)| {
            let unnamed = self.unnamed.get(address).into_iter().flatten().map(|(_, index)| *index);
            (*address, names.iter().filter_map(|name| self.kernel.index_of(name)).chain(unnamed).collect())
        })
    }

    /// Follows the reports that matter although the address is on another interface too.
    pub(super) fn follow_places(&mut self, fact: &Fact) {
        self.follow_renames(fact);
        if let Fact::Appeared(place) | Fact::Vanished(place) = fact {
            let (address, has_several) = (place.address, self.has_several_links(place.address));
            self.held_revision += u64::from(has_several);
            self.presence_revision += u64::from(self.held.contains_key(&address));
            let may_have_twin = !self.in_other_vrfs.is_empty() && self.configured.contains_key(&address);
            if has_several || may_have_twin || self.scopes.contains_key(&address) {
                self.reconciler.mark(address);
            }
        } else if let Fact::Interface { name, .. } | Fact::InterfaceGone { name } = fact {
            self.presence_revision += 1;
            for (address, _) in self.scopes.iter().filter(|(_, names)| names.contains(name)) {
                self.config_revision += 1;
                self.reconciler.mark(*address);
            }
        }
    }

    /// Grows whenever the kernel may have lost or regained an address that stays held, as during a repair.
    pub(crate) const fn presence_revision(&self) -> u64 {
        self.presence_revision
    }

    /// A rename is reported as one interface that goes, and another with the same index that comes. The index stays in the
    /// scope meanwhile, and the new name from then on until the address has left it.
    fn follow_renames(&mut self, fact: &Fact) {
        if let Fact::InterfaceGone { name } = fact
            && let Some(index) = self.kernel.index_of(name)
        {
            for (address, _) in self.scopes.iter().filter(|(_, names)| names.contains(name)) {
                if self.chosen.contains_key(address) || self.reconciler.is_changing(*address) {
                    self.unnamed.entry(*address).or_default().insert(name.clone(), index);
                }
            }
        } else if let Fact::Appeared(Placed { interface, address, .. }) = fact
            && let Some(unnamed) = self.unnamed.get_mut(address)
            && let Some(index) = self.kernel.index_of(interface)
            && unnamed.extract_if(.., |_, known| *known == index).count() > 0
        {
            self.scopes.entry(*address).or_default().insert(interface.clone());
        }
    }

    /// Where the kernel has a floating address.
    fn places(&self, address: IpAddr) -> Vec<Placed> {
        let mut places = self.kernel.places_of(address);
        if is_link_local(address) {
            let scope = self.scopes.get(&address);
            places.retain(|place| scope.is_some_and(|names| names.contains(&place.interface)));
        }
        places.retain(|at| {
            !self.in_other_vrfs.contains(&at.interface) || self.has_existed.contains(&at.interface)
        });
        places
    }

    pub(super) fn is_here(&self, address: IpAddr) -> bool {
        let counts_anywhere = !is_link_local(address) && self.in_other_vrfs.is_empty();
        self.kernel.holds(address) && (counts_anywhere || !self.places(address).is_empty())
    }

    /// The places of an address that no job is changing. Logs stray ones, and narrows its scope.
    pub(super) fn inspect(&mut self, cx: &mut Context<'_>, address: IpAddr) -> Vec<Placed> {
        let (places, config) = (self.places(address), self.configured.get(&address));
        let is_configured = |name: &String| config.is_some_and(|one| one.interfaces.contains(name));
        if let Some(scope) = self.scopes.get_mut(&address) {
            let is_left =
                |name: &String| !is_configured(name) && places.iter().all(|at| at.interface != *name);
            self.config_revision += scope.extract_if(.., is_left).count() as u64;
            if scope.is_empty() {
                self.scopes.remove(&address);
                self.unnamed.remove(&address);
            }
        } else if config.is_some() {
            let held = self.held.get(&address).map(|held| &held.place.interface);
            let is_own =
                |name| is_configured(name) || [held, self.chosen.get(&address)].contains(&Some(name));
            for Placed { interface, .. } in places.iter().filter(|place| !is_own(&place.interface)) {
                cx.notice(Notice::StrayAddress { address, interface: interface.clone() });
            }
        }
        places
    }

    pub(crate) fn has_several_links(&self, address: IpAddr) -> bool {
        self.configured.get(&address).is_some_and(|one| !one.links.is_empty())
    }

    /// Adds an address to its links other than that of `target`, and takes their places out of `places`. Returns whether
    /// a job has started.
    pub(super) fn add_to_other_links(
        &mut self,
        cx: &mut Context<'_>,
        target: &Placed,
        places: &mut Vec<Placed>,
    ) -> bool {
        let (address, mut missing) = (target.address, Vec::new());
        let Some(config) = self.configured.get(&address) else { return false };
        for LinkConfig { interfaces, .. } in
            config.links.iter().filter(|link| !link.interfaces.contains(&target.interface))
        {
            let is_usable = |at: &Placed| self.usable(interfaces, config).any(|name| *name == at.interface);
            if let Some(at) = places.iter().position(is_usable) {
                // With another prefix it stays among the places that are to be removed, and is added afterwards.
                if places[at].prefix == target.prefix {
                    places.remove(at);
                }
            } else if let Some(name) = self.usable(interfaces, config).next() {
                missing.push(Placed { interface: name.clone(), ..target.clone() });
            }
        }
        missing.retain(|place| self.reconciler.step(place, Vec::new()).then == Then::Add);
        for place in &missing {
            if !self.held.contains_key(&address) && !self.failing.contains(&address) {
                cx.notice(Notice::Acquiring { address, interface: place.interface.clone() });
            }
            // The announcements begin anew once it is there.
            self.queue.stop(address);
            self.reconciler.started(address);
            cx.start(Purpose::AddAddress(address), Job::AddAddress(place.clone()));
        }
        !missing.is_empty()
    }

    /// Where a held address is: one place on each of its links.
    pub(crate) fn held_places(&self, address: IpAddr) -> impl Iterator<Item = Placed> {
        let first = self.held.get(&address).map(|held| held.place.clone());
        let mut others = Vec::new();
        if let Some(first) = first.as_ref().filter(|_| self.has_several_links(address)) {
            others = self.places(address);
            others.retain(|place| place.interface != first.interface && self.kernel.is_up(&place.interface));
        }
        first.into_iter().chain(others)
    }

    /// The routes and rules of the held addresses.
    pub(crate) fn routes(&self) -> Vec<RouteSet> {
        let has_routes = |one: &&AddressConfig| !one.routes.is_empty() || !one.rules.is_empty();
        let mut sets = Vec::new();
        for config in self.held.keys().filter_map(|address| self.configured.get(address)).filter(has_routes) {
            for Placed { address, interface, .. } in self.held_places(config.address) {
                let link = config.links.iter().find(|link| link.interfaces.contains(&interface));
                let (routes, rules) =
                    link.map_or((&config.routes, &config.rules), |it| (&it.routes, &it.rules));
                let (routes, rules) = (routes.clone(), rules.clone());
                sets.push(RouteSet { address, interface, routes, rules, metric: None });
            }
        }
        sets
    }

    /// Those of an address's interfaces that have a link, without the unreachable ones unless all are.
    pub(super) fn usable<'n>(
        &self,
        names: &'n [String],
        config: &AddressConfig,
    ) -> impl Iterator<Item = &'n String> {
        let any_works = !self.problems.is_empty() && names.iter().any(|name| self.works(name, config));
        names
            .iter()
            .filter(move |name| if any_works { self.works(name, config) } else { self.kernel.is_up(name) })
    }

    /// Grows whenever [`interfaces`](Self::interfaces) may return something else.
    pub(crate) const fn link_revision(&self) -> u64 {
        self.link_revision
    }

    /// The interface that has one of the host's own addresses.
    pub(crate) fn interface_of(&self, address: IpAddr) -> Option<&str> {
        self.kernel.interfaces_of(address).last().map(|(name, _)| name.as_str())
    }

    /// The host's own addresses on the interfaces of floating ones, with interface and prefix length. None is link-local.
    pub(super) fn own_places(&self) -> impl Iterator<Item = (IpAddr, &String, u8)> {
        difference(self.kernel.addresses(), self.configured.keys().copied())
            .filter(|address| !self.retired.contains(address) && !is_link_local(*address))
            .flat_map(|address| {
                self.kernel.interfaces_of(address).map(move |(name, bits)| (address, name, bits))
            })
            .filter(|(_, name, _)| self.interfaces.contains_key(*name))
    }

    /// For each interface with addresses to compare: whether one of the host's own there shares a network with a floating one.
    pub(crate) fn shares_networks(&self) -> BTreeMap<&String, bool> {
        let mut shares = BTreeMap::new();
        for (address, interface, prefix) in self.own_places() {
            // A provider routes a claimed address to any network.
            let floating = self.configured.values().filter(|one| {
                one.claim.is_none() && !is_link_local(one.address) && one.interfaces.contains(interface)
            });
            let mut results = floating
                .filter_map(|one| Some(common_bits(address, one.address)? >= prefix.min(one.prefix).into()))
                .peekable();
            if results.peek().is_some() {
                *shares.entry(interface).or_default() |= results.any(|same| same);
            }
        }
        shares
    }

    /// The addresses of an interface that not every node has on one of that name, in ascending order.
    pub(crate) fn specific_to(&self, name: &String) -> Vec<IpAddr> {
        let specific = self.configured.values().filter(|one| one.interfaces_differ || !one.nodes.is_empty());
        specific.filter(|one| one.interfaces.contains(name)).map(|one| one.address).collect()
    }

    /// Whether some address may be on either of two interfaces, which are therefore on one link.
    pub(crate) fn are_alternatives(&self, one: &String, other: &String) -> bool {
        let has_both = |names: &[String]| names.contains(one) && names.contains(other);
        self.configured.values().any(|it| {
            it.links.is_empty() && has_both(&it.interfaces)
                || it.links.iter().any(|link| has_both(&link.interfaces))
        })
    }

    /// Whether clients could reach an address on this interface. It follows its group there, which would otherwise be split
    /// between two hosts that have lost different families.
    fn works(&self, name: &str, config: &AddressConfig) -> bool {
        let is_affected = |problem: &LinkProblem| {
            let groups = self.dual_stack_groups.get(name).zip(config.group.as_ref());
            problem.affects(config.address) || groups.is_some_and(|(all, own)| all.contains(own))
        };
        self.kernel.is_up(name) && !self.problems.get(name).is_some_and(is_affected)
    }

    /// The addresses that lack a link on which they must be, with the others of their groups.
    pub(crate) fn without_link(&self) -> BTreeSet<IpAddr> {
        self.without(|name| self.kernel.is_up(name))
    }

    /// The same for a link whose problems allow at most this rank.
    pub(crate) fn limited_to(&self, rank: Rank) -> BTreeSet<IpAddr> {
        let limits = |problem: &LinkProblem| problem.best_rank() <= rank;
        if !self.problems.values().any(limits) {
            return BTreeSet::new();
        }
        self.without(|name| self.kernel.is_up(name) && !self.problems.get(name).is_some_and(limits))
    }

    /// The addresses that have no interface on one of their links that `works`, with the others of their groups.
    fn without(&self, works: impl Fn(&String) -> bool) -> BTreeSet<IpAddr> {
        let are_down = |names: &[String]| !names.iter().any(&works);
        let lacks = |one: &&AddressConfig| {
            are_down(&one.interfaces) || one.links.iter().any(|link| are_down(&link.interfaces))
        };
        let groups: BTreeSet<_> = self.configured.values().filter(lacks).flat_map(|one| &one.group).collect();
        let is_affected =
            |one: &&AddressConfig| lacks(one) || one.group.as_ref().is_some_and(|name| groups.contains(name));
        self.configured.values().filter(is_affected).map(|one| one.address).collect()
    }

    /// Whether clients could reach an address here on each of its links.
    pub(crate) fn is_reachable(&self, address: IpAddr) -> bool {
        let Some(config) = self.configured.get(&address) else { return false };
        let any_works = |names: &[String]| names.iter().any(|name| self.works(name, config));
        any_works(&config.interfaces) && config.links.iter().all(|link| any_works(&link.interfaces))
    }
}
