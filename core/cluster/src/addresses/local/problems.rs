//! What is wrong with this host's interfaces, and which addresses other programs keep adding to them.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::address_options::is_link_local;
use standin_base::host::{Fact, Placed};
use standin_base::time::{Duration, Instant};

use super::LocalAddresses;
use crate::api::beacon_types::LinkRoutes;
use crate::api::config::has_commands;
use crate::api::host::Job;
use crate::api::notice::Notice;
use crate::context::{Context, Purpose};
use crate::reachability::family::Family;
use crate::reachability::own_addresses::{Own, OwnAddresses};
use crate::reachability::verdict::{LinkProblem, Verdict};
use crate::settings::Settings;

/// Another program manages an address that it adds so many times, each within [`READDED_WITHIN`] of the last.
const READDED_TIMES: u8 = 3;
const READDED_WITHIN: Duration = Duration::from_secs(10);

/// How often another program has added an address lately.
#[derive(Clone, Copy, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Stray {
    times: u8,
    last: Instant,
}

impl LocalAddresses {
    /// Returns whether these verdicts on interfaces are news.
    pub(in crate::addresses) fn set_verdicts(
        &mut self,
        cx: &mut Context<'_>,
        verdicts: BTreeMap<String, Verdict>,
    ) -> bool {
        let is_news = verdicts != self.verdicts;
        if is_news {
            self.verdicts = verdicts;
            self.update_problems(cx);
        }
        is_news
    }

    /// The groups of which an address cannot be reached here because its interface is cut off.
    pub(crate) fn cut_off_groups(&self) -> BTreeSet<&String> {
        let all = self.configured.values().take_while(|_| !self.verdicts.is_empty());
        let there = all.filter(|one| one.interfaces.iter().any(|name| self.verdicts.contains_key(name)));
        there.filter(|one| !self.is_reachable(one.address)).filter_map(|one| one.group.as_ref()).collect()
    }

    /// Finds the groups that have members of both families on an interface.
    pub(super) fn find_dual_stack_groups(&mut self) {
        let mut families: BTreeMap<(&String, &String), BTreeSet<Family>> = BTreeMap::new();
        for one in self.configured.values() {
            let Some(group) = &one.group else { continue };
            for name in &one.interfaces {
                families.entry((name, group)).or_default().insert(Family::of(one.address));
            }
        }
        self.dual_stack_groups.clear();
        for ((name, group), _) in families.into_iter().filter(|(_, all)| all.len() == 2) {
            self.dual_stack_groups.entry(name.clone()).or_default().insert(group.clone());
        }
    }

    pub(super) fn update_problems(&mut self, cx: &mut Context<'_>) {
        let mut found = BTreeMap::new();
        for (name, verdict) in &self.verdicts {
            let affects_all = *verdict == Verdict::LostIpv4Route && !self.own.is_dual_stack(name);
            found.insert(name, if affects_all { Verdict::LostRoute } else { *verdict });
        }
        for (name, family) in self.own.lost(cx.now) {
            let only = self.own.spares_other_family(name, *family).then_some(*family);
            let verdict = found.get(name).map_or(Verdict::LostAddress(only), |it| it.with_lost_address(only));
            found.insert(name, verdict);
        }
        let found = found.into_iter().map(|(name, verdict)| (name.clone(), LinkProblem::Known(verdict)));
        let reported = self.reported_problems.iter().map(|(name, text)| (name.clone(), text.clone().into()));
        let problems = found.chain(reported).collect();
        let before = core::mem::replace(&mut self.problems, problems);
        if before == self.problems {
            return;
        }
        for (name, problem) in self.problems.iter().filter(|(name, now)| before.get(*name) != Some(now)) {
            cx.notice(Notice::InterfaceUnreachable { interface: name.clone(), problem: problem.clone() });
        }
        for interface in before.into_keys() {
            if self.problems.contains_key(&interface) {
                continue;
            }
            let is_there = |address: &IpAddr| self.held_places(*address).any(|at| at.interface == interface);
            let there: Vec<IpAddr> = self.held.keys().copied().filter(is_there).collect();
            // Reconciling announces them again.
            there.into_iter().for_each(|address| self.queue.stop(address));
            cx.notice(Notice::InterfaceReachable { interface });
        }
        self.link_revision += 1;
        self.chosen.keys().for_each(|address| self.reconciler.mark(*address));
    }

    /// Follows a report of the kernel that has been applied.
    pub(super) fn look_for_problems(&mut self, cx: &mut Context<'_>, fact: &Fact) {
        let is_floating =
            |at: &Placed| self.configured.contains_key(&at.address) || self.retired.contains(&at.address);
        let name = match fact {
            Fact::Appeared(place) if is_floating(place) => return self.count_stray(cx, place),
            Fact::Vanished(place) if is_floating(place) => return,
            Fact::Appeared(place) | Fact::Vanished(place) => &place.interface,
            Fact::Interface { name, .. } | Fact::InterfaceGone { name } => name,
            Fact::TimeOfDay { .. } | Fact::Woke { .. } | Fact::Spent(_) => return,
        };
        if !self.interfaces.contains_key(name) {
            return;
        }
        if matches!(fact, Fact::Appeared(place) | Fact::Vanished(place) if !is_link_local(place.address)) {
            self.own.record_change(cx.now, name);
        }
        self.follow_own_addresses(cx);
    }

    /// Starts anew from the own addresses that the host has now, and from those that it has lost.
    pub(super) fn expect_own_addresses(&mut self, cx: &mut Context<'_>, settings: &Settings) {
        let mut own = OwnAddresses::new(self.configured.values());
        let node = settings.endpoint.ip();
        let additional = settings.config.additional_addresses.get(&node).into_iter().flatten();
        own.count_initial(cx.now, &self.own_addresses(), additional.copied().chain([node]));
        if has_commands(&settings.config.hooks, self.configured.values()) {
            // Shows whether the host has a default route without them.
            own.list_routes(cx.now);
        }
        own.keep_losses(&self.own);
        self.own = own;
        self.follow_own_addresses(cx);
    }

    /// The operator says that the lost own addresses are meant to be gone. The configuration is to be followed next.
    pub(in crate::addresses) fn accept_losses(&mut self) {
        self.own = OwnAddresses::default();
    }

    pub(in crate::addresses) fn routes_listed(
        &mut self,
        cx: &mut Context<'_>,
        interface: &str,
        routes: &LinkRoutes,
    ) {
        self.own.count_listed(interface, routes);
        self.follow_own_addresses(cx);
    }

    fn own_addresses(&self) -> Vec<Own> {
        self.own_places().map(|(address, name, bits)| (address, name.clone(), bits)).collect()
    }

    fn follow_own_addresses(&mut self, cx: &mut Context<'_>) {
        let own = self.own_addresses();
        self.own.follow(cx.now, &own, |name| self.kernel.is_up(name));
        let known = self.has_existed.len();
        self.has_existed
            .extend(self.interfaces.keys().filter(|name| self.kernel.has_interface(name)).cloned());
        self.link_revision += u64::from(known != self.has_existed.len());
        self.update_problems(cx);
    }

    fn count_stray(&mut self, cx: &mut Context<'_>, Placed { address, interface, .. }: &Placed) {
        if self.chosen.contains_key(address) || !self.is_here(*address) {
            return;
        }
        let stray = self.strays.entry(*address).or_default();
        *stray = Stray { times: stray.times.saturating_add(1), last: cx.now };
        if stray.times == READDED_TIMES {
            cx.notice(Notice::StrayAddress { address: *address, interface: interface.clone() });
            self.link_revision += 1;
        }
    }

    /// Follows the passing of time. Ten calls a second suffice.
    pub(in crate::addresses) fn poll_problems(&mut self, cx: &mut Context<'_>) {
        if self.own.next_deadline().is_some_and(|due| cx.now >= due) {
            self.follow_own_addresses(cx);
        }
        while let Some(interface) = self.own.take_due_listing(cx.now) {
            cx.start(Purpose::ListRoutes(interface.clone()), Job::ListRoutes(interface));
        }
        if !self.strays.is_empty() {
            let ended = self.strays.extract_if(.., |_, it| cx.now.since(it.last) >= READDED_WITHIN);
            self.link_revision += ended.filter(|(_, it)| it.times >= READDED_TIMES).count() as u64;
        }
    }

    /// The addresses that another program keeps adding, although this node does not hold them.
    pub(crate) fn readded(&self) -> impl Iterator<Item = IpAddr> {
        self.strays.iter().filter(|(_, it)| it.times >= READDED_TIMES).map(|(address, _)| *address)
    }

    /// The addresses for which this host has had no interface since the daemon started.
    pub(crate) fn unplaced(&self) -> impl Iterator<Item = IpAddr> {
        let all = self.configured.values();
        all.filter(|one| !one.interfaces.iter().any(|name| self.has_existed.contains(name)))
            .map(|one| one.address)
    }

    pub(crate) fn has_interface(&self, name: &str) -> bool {
        self.kernel.has_interface(name)
    }

    /// Whether the host has had an interface since the daemon started.
    pub(crate) fn has_existed(&self, interface: &str) -> bool {
        self.has_existed.contains(interface)
    }

    pub(crate) fn has_reported_problem(&self, interface: &str) -> bool {
        self.reported_problems.contains_key(interface)
    }

    pub(crate) fn has_own_address(&self, interface: &str) -> bool {
        self.own.is_numbered(interface)
    }

    /// When the configuration was last loaded.
    pub(crate) const fn loaded(&self) -> Instant {
        self.loaded
    }

    /// When an interface last got its first own address of a family.
    pub(crate) fn last_first_address(&self, interface: &str) -> Option<Instant> {
        self.own.last_first_address(interface)
    }

    /// When the host last stopped reporting a problem of an interface.
    pub(crate) fn last_repair(&self, interface: &str) -> Option<Instant> {
        self.repairs.get(interface).copied()
    }

    /// When one of the host's own addresses last came to an interface, or left it.
    pub(crate) fn last_own_change(&self, interface: &str) -> Option<Instant> {
        self.own.last_change(interface)
    }
}
