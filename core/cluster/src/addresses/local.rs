//! The floating addresses on this host: which interface each goes on, adding and removing them, and announcing them.

mod announcing;
mod links;
mod problems;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::address_map::AddressMap;
use standin_base::host;
use standin_base::host::{AddressError, Placed};
use standin_base::sorted::difference;
use standin_base::time::{Duration, Instant};
use standin_leases::addresses::kernel::{Change, Kernel};
use standin_leases::addresses::reconcile::{Reconciler, Step, Then};
use standin_leases::message::Lists;
use standin_leases::ranks::Rank;

use self::problems::Stray;
use super::announcement_queue::AnnouncementQueue;
use crate::api::config::AddressConfig;
use crate::api::host::{Fact, Job};
use crate::api::notice::Notice;
use crate::api::status::InterfaceStatus;
use crate::context::{Context, Purpose};
use crate::reachability::own_addresses::OwnAddresses;
use crate::reachability::verdict::{LinkProblem, Verdict};
use crate::settings::Settings;

/// An address that this node has acquired and not released.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Held {
    place: Placed,
    /// Since when it is being restored, or moved to another interface.
    repair: Option<Instant>,
    /// It is in no interface, and the kernel has refused to restore it.
    is_lost: bool,
}

/// An interface that floating addresses may be on.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Interface {
    up: bool,
    /// How many addresses this node holds there, or is adding.
    load: usize,
}

/// What a step of [`LocalAddresses::reconcile`] has found.
#[derive(Debug)]
pub(crate) enum Outcome {
    /// A job is in flight, or a retry is pending.
    Pending,
    /// The address is where it was, as it should be.
    Present,
    Acquired(Placed),
    /// The address had vanished at `since`, or had to leave the interface `from`, and is at `to` now.
    Repaired {
        since: Instant,
        from: String,
        to: Placed,
    },
    /// The address is not here, or is kept behind the fence, as it should be; where it was, if this node held it.
    Absent(Option<Placed>),
}

/// What the removal of an address does to its TCP sockets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Sockets {
    Keep,
    Destroy,
}

/// The addresses that this node may serve, and those that it holds.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct LocalAddresses {
    configured: AddressMap<AddressConfig>,
    interfaces: BTreeMap<String, Interface>,
    kernel: Kernel,
    reconciler: Reconciler,
    /// The interface chosen for each address that is held or being added.
    chosen: AddressMap<String>,
    held: AddressMap<Held>,
    /// Addresses that were held when the lease ended, and have been neither removed nor acquired since.
    kept: BTreeMap<IpAddr, Placed>,
    /// Addresses that a reload has removed, and that may still be in the kernel.
    retired: BTreeSet<IpAddr>,
    /// The interfaces on which each link-local address is the floating one.
    scopes: BTreeMap<IpAddr, BTreeSet<String>>,
    /// The indices of those whose name has gone while the address was here. A renamed interface still has the address.
    #[cfg_attr(feature = "serde", serde(default))]
    unnamed: BTreeMap<IpAddr, BTreeMap<String, u32>>,
    /// The interfaces that clients cannot reach, and why.
    problems: BTreeMap<String, LinkProblem>,
    /// The sources of that: the host, probes and pings, and the host's own addresses.
    #[cfg_attr(feature = "serde", serde(default))]
    reported_problems: BTreeMap<String, String>,
    #[cfg_attr(feature = "serde", serde(default))]
    verdicts: BTreeMap<String, Verdict>,
    /// The assigned addresses that could not be added. Only the first attempt is logged.
    #[cfg_attr(feature = "serde", serde(default))]
    failing: BTreeSet<IpAddr>,
    #[cfg_attr(feature = "serde", serde(default))]
    own: OwnAddresses,
    /// When the host last stopped reporting a problem of each interface.
    #[cfg_attr(feature = "serde", serde(default))]
    repairs: BTreeMap<String, Instant>,
    /// For each interface, the groups that have members of both families there.
    #[cfg_attr(feature = "serde", serde(default))]
    dual_stack_groups: BTreeMap<String, BTreeSet<String>>,
    /// The configured interfaces that the host has had since the daemon started.
    #[cfg_attr(feature = "serde", serde(default))]
    has_existed: BTreeSet<String>,
    /// The interfaces on which the same bits are not the floating address.
    #[cfg_attr(feature = "serde", serde(default))]
    in_other_vrfs: BTreeSet<String>,
    #[cfg_attr(feature = "serde", serde(default))]
    strays: BTreeMap<IpAddr, Stray>,
    /// When an interface with addresses last lost its link.
    #[cfg_attr(feature = "serde", serde(default))]
    link_lost: Option<Instant>,
    #[cfg_attr(feature = "serde", serde(default))]
    queue: AnnouncementQueue,
    config_revision: u64,
    #[cfg_attr(feature = "serde", serde(default))]
    loaded: Instant,
    link_revision: u64,
    held_revision: u64,
    #[cfg_attr(feature = "serde", serde(default))]
    presence_revision: u64,
}

impl LocalAddresses {
    /// Follows the configuration. Returns how many were added and removed.
    pub(crate) fn configure(&mut self, cx: &mut Context<'_>, settings: &Settings) -> (u32, u32) {
        let addresses = settings.config.addresses_for(settings.endpoint.ip());
        let new = addresses.map(|one| (one.address, one.clone())).collect();
        let old = core::mem::replace(&mut self.configured, new);
        let added = self.configured.keys().filter(|address| !old.contains_key(address)).count();
        let removed: Vec<IpAddr> =
            old.keys().copied().filter(|address| !self.configured.contains_key(address)).collect();
        self.retired.extend(&removed);
        self.retired.retain(|address| !self.configured.contains_key(address));
        self.configured.keys().chain(&removed).for_each(|address| self.reconciler.mark(*address));

        self.forget_unused_interfaces();
        let names: BTreeSet<&String> = self.configured.values().flat_map(|one| &one.interfaces).collect();
        for name in names {
            if !self.interfaces.contains_key(name) {
                let (up, load) =
                    (self.kernel.is_up(name), self.chosen.values().filter(|on| *on == name).count());
                self.interfaces.insert(name.clone(), Interface { up, load });
                if !up {
                    cx.notice(Notice::LinkDown { interface: name.clone() });
                }
            }
        }
        self.queue.configure(settings.config.announcement_rate);
        self.widen_scopes();
        self.find_dual_stack_groups();
        self.loaded = cx.now;
        self.expect_own_addresses(cx, settings);
        self.config_revision += 1;
        self.link_revision += 1;
        (added as u32, removed.len() as u32)
    }

    /// Takes in a fact about interfaces or addresses. Returns any other.
    pub(crate) fn take_fact(&mut self, cx: &mut Context<'_>, fact: Fact) -> Option<Fact> {
        if let Fact::InterfaceProblems(all) = fact {
            let repaired = self.reported_problems.keys().filter(|name| !all.contains_key(*name));
            self.repairs.extend(repaired.map(|name| (name.clone(), cx.now)));
            self.reported_problems = all;
            self.update_problems(cx);
        } else if let Fact::OtherVrfs(all) = fact {
            self.in_other_vrfs = all.into_keys().collect();
            self.configured.keys().for_each(|address| self.reconciler.mark(*address));
        } else if let Fact::Host(fact) = &fact
            && !matches!(fact, host::Fact::TimeOfDay { .. } | host::Fact::Woke { .. })
        {
            self.kernel_changed(cx, fact);
            self.look_for_problems(cx, fact);
        } else {
            return Some(fact);
        }
        None
    }

    /// Applies a report of the kernel.
    pub(super) fn kernel_changed(&mut self, cx: &mut Context<'_>, fact: &host::Fact) {
        self.follow_places(fact);
        let (changed, link) = match self.kernel.apply(fact) {
            Change::Nothing => return,
            Change::Appeared(address) | Change::Vanished(address) => (Vec::from([address]), None),
            Change::InterfaceChanged { name, up, lost } => (lost, Some((name, up))),
            Change::InterfaceGone { name, lost } => (lost, Some((name, false))),
        };
        for address in changed {
            if self.is_guarded(address) {
                self.reconciler.mark(address);
            }
        }
        if let Some((name, up)) = link {
            self.link_changed(cx, name, up);
        }
    }

    fn link_changed(&mut self, cx: &mut Context<'_>, name: &str, up: bool) {
        let Some(interface) = self.interfaces.get_mut(name).filter(|interface| interface.up != up) else {
            return;
        };
        interface.up = up;
        // A link that flaps must not delay the offers again and again.
        let is_repeated = self.link_lost.is_some_and(|at| cx.now.since(at) < Duration::from_secs(1));
        if !up && interface.load > 0 && !is_repeated {
            self.link_lost = Some(cx.now);
        }
        self.link_revision += 1;
        let interface = name.into();
        cx.notice(if up { Notice::LinkUp { interface } } else { Notice::LinkDown { interface } });
        // Addresses leave an interface without a link for another, and wait for one that has a link.
        self.configured.keys().for_each(|address| self.reconciler.mark(*address));
        if up {
            let there = self.held.values().filter(|held| held.place.interface == name);
            let there: Vec<IpAddr> = there.map(|held| held.place.address).collect();
            there.into_iter().for_each(|address| self.announce(cx, address));
        }
    }

    /// Schedules a check of an address whose assignment has changed.
    pub(crate) fn mark(&mut self, address: IpAddr) {
        self.reconciler.mark(address);
    }

    /// The next address that needs [`reconcile`](Self::reconcile).
    pub(crate) fn next_marked(&mut self) -> Option<IpAddr> {
        self.reconciler.next_dirty()
    }

    pub(super) fn has_marked(&self) -> bool {
        self.reconciler.has_work()
    }

    /// Brings an address one step nearer to being here if it is `assigned`, or gone if not.
    pub(super) fn reconcile(
        &mut self,
        cx: &mut Context<'_>,
        address: IpAddr,
        assigned: bool,
        sockets: Sockets,
    ) -> Outcome {
        if self.reconciler.is_changing(address) {
            return Outcome::Pending;
        }
        let mut places = self.inspect(cx, address);
        if !assigned || !self.configured.contains_key(&address) {
            return self.release(cx, address, places, sockets);
        }
        // Without a link the address is not offered, and stays until another node can take it.
        let Some(target) = self.target(address) else { return Outcome::Pending };
        self.choose(address, Some(&target.interface));
        if self.add_to_other_links(cx, &target, &mut places) {
            return Outcome::Pending;
        }
        if places.iter().any(|place| place.interface == target.interface && place.prefix != target.prefix) {
            self.begin_repair(cx, &target);
            places.into_iter().for_each(|place| self.remove(cx, place, sockets));
            return Outcome::Pending;
        }
        let Step { remove, then } = self.reconciler.step(&target, places);
        for place in remove {
            if self.place(address).is_some_and(|held| held.interface != place.interface) {
                self.reconciler.started(address);
                cx.start(Purpose::RemoveCopy(address), Job::RemoveCopy(place));
            } else {
                self.remove(cx, place, sockets);
            }
        }
        if then == Then::Present {
            return self.arrived(cx, target);
        }
        let is_repair = self.begin_repair(cx, &target);
        if then == Then::Add {
            if !is_repair && !self.failing.contains(&address) {
                cx.notice(Notice::Acquiring { address, interface: target.interface.clone() });
            }
            self.reconciler.started(address);
            cx.start(Purpose::AddAddress(address), Job::AddAddress(target));
        }
        Outcome::Pending
    }

    /// Stops holding an address, but leaves it in the kernel.
    pub(super) fn keep(&mut self, cx: &mut Context<'_>, address: IpAddr) -> Outcome {
        self.queue.stop(address);
        let place = self.held.remove(&address).map(|held| held.place);
        if let Some(place) = &place {
            self.kept.insert(address, place.clone());
            self.held_revision += 1;
            cx.notice(Notice::AddressFenced { address });
        }
        Outcome::Absent(place)
    }

    pub(crate) fn kept(&self) -> impl Iterator<Item = &Placed> {
        self.kept.values()
    }

    /// Where an address is kept.
    pub(crate) fn kept_place(&self, address: IpAddr) -> Option<&Placed> {
        self.kept.get(&address)
    }

    /// Where an address belongs: where it is while that has a link, else on the least loaded interface that has one.
    pub(super) fn target(&self, address: IpAddr) -> Option<Placed> {
        let config = self.configured.get(&address)?;
        let usable = || self.usable(&config.interfaces, config);
        let current = usable().find(|name| self.chosen.get(&address) == Some(name));
        let load = |name: &&String| self.interfaces.get(*name).map_or(0, |interface| interface.load);
        let interface = current.or_else(|| usable().min_by_key(load))?.clone();
        Some(Placed { interface, address, prefix: config.prefix })
    }

    fn choose(&mut self, address: IpAddr, interface: Option<&String>) {
        if self.chosen.get(&address) == interface {
            return;
        }
        if let Some(before) = self.chosen.remove(&address).and_then(|name| self.interfaces.get_mut(&name)) {
            before.load -= 1;
        }
        if let Some(name) = interface {
            self.chosen.insert(address, name.clone());
            self.interfaces.get_mut(name).expect("a target is a configured interface").load += 1;
        }
    }

    /// Notes that a held address is not at `target`. Returns whether it is held.
    fn begin_repair(&mut self, cx: &mut Context<'_>, target: &Placed) -> bool {
        let address = target.address;
        let Some(held) = self.held.get_mut(&address) else { return false };
        if held.repair.is_none() {
            held.repair = Some(cx.now);
            self.held_revision += 1;
            let (from, to) = (held.place.interface.clone(), target.interface.clone());
            let is_missing = from == to && held.place.prefix == target.prefix;
            cx.notice(if is_missing {
                Notice::AddressMissing { address }
            } else {
                Notice::Relocating { address, from, to }
            });
            self.queue.stop(address);
        }
        true
    }

    fn arrived(&mut self, cx: &mut Context<'_>, to: Placed) -> Outcome {
        let (address, interface) = (to.address, to.interface.clone());
        self.failing.remove(&address);
        let outcome = match self.held.get_mut(&address) {
            Some(held) if held.repair.is_none() && held.place == to => {
                // It may have been assigned again before its release was complete.
                if !self.queue.contains(address) {
                    self.announce(cx, address);
                }
                return Outcome::Present;
            }
            Some(held) => {
                let since = held.repair.take().unwrap_or(cx.now);
                held.is_lost = false;
                let from = core::mem::replace(&mut held.place, to.clone()).interface;
                cx.notice(match from == interface {
                    true => Notice::Acquired { address, interface },
                    false => Notice::Relocated { address, to: interface },
                });
                Outcome::Repaired { since, from, to }
            }
            None => {
                let held = Held { place: to.clone(), repair: None, is_lost: false };
                self.held.insert(address, held);
                self.kept.remove(&address);
                cx.notice(Notice::Acquired { address, interface });
                Outcome::Acquired(to)
            }
        };
        self.held_revision += 1;
        outcome
    }

    fn release(
        &mut self,
        cx: &mut Context<'_>,
        address: IpAddr,
        places: Vec<Placed>,
        sockets: Sockets,
    ) -> Outcome {
        self.queue.stop(address);
        self.failing.remove(&address);
        if self.is_guarded(address) && !places.is_empty() {
            cx.notice(Notice::Releasing { address });
            places.into_iter().for_each(|place| self.remove(cx, place, sockets));
            return Outcome::Pending;
        }
        self.choose(address, None);
        if self.retired.remove(&address) && self.retired.is_empty() {
            self.config_revision += 1;
            self.forget_unused_interfaces();
        }
        let place = self.held.remove(&address).map(|held| held.place);
        if self.kept.remove(&address).is_some() || place.is_some() {
            self.held_revision += 1;
            cx.notice(Notice::Released { address });
        }
        Outcome::Absent(place)
    }

    fn remove(&mut self, cx: &mut Context<'_>, place: Placed, sockets: Sockets) {
        self.reconciler.started(place.address);
        match sockets {
            Sockets::Keep => cx.start(Purpose::DetachAddress(place.address), Job::DetachAddress(place)),
            Sockets::Destroy => cx.start(Purpose::RemoveAddress(place.address), Job::RemoveAddress(place)),
        };
    }

    /// A job that adds or removes an address has ended.
    pub(crate) fn job_finished(
        &mut self,
        cx: &mut Context<'_>,
        address: IpAddr,
        adding: bool,
        result: Result<(), AddressError>,
    ) {
        let was_refused = self.reconciler.refuses(address);
        let has_failed = !self.reconciler.finished(cx.now, address, adding, result);
        if was_refused && !self.reconciler.refuses(address) {
            self.retry_group_of(cx.now, address);
        }

        if has_failed && !adding && !self.is_here(address) {
            // It has gone with its interface, so its release must not wait for the retry.
            self.reconciler.mark(address);
        } else if has_failed && adding {
            // This may be the only host that is left.
            self.reconciler.retry_soon(cx.now, address);
            if self.failing.insert(address) {
                cx.notice(Notice::AcquireFailed { address });
            }
            let is_lost = !self.is_here(address);
            if let Some(held) = self.held.get_mut(&address).filter(|held| held.repair.is_some()) {
                held.is_lost = is_lost;
            }
        }
    }

    /// The kernel has accepted an address that it had refused. That repair has probably cured the rest of its group too, which
    /// would otherwise stay on another host during their back-off.
    fn retry_group_of(&mut self, now: Instant, repaired: IpAddr) {
        let group_of = |address: IpAddr| self.configured.get(&address)?.group.as_ref();
        let Some(group) = group_of(repaired) else { return };
        self.reconciler.end_backoffs(now, |address| group_of(address) == Some(group));
    }

    /// Whether a held address has vanished, and cannot be restored.
    pub(crate) fn is_lost(&self, address: IpAddr) -> bool {
        self.held.get(&address).is_some_and(|held| held.is_lost)
    }

    /// Schedules the retries that are due.
    pub(crate) fn poll_retries(&mut self, now: Instant) {
        self.reconciler.poll(now);
    }

    /// Offers refused addresses again, unless one `must_wait`. One that is assigned here is being retried anyway.
    pub(super) fn give_turns(&mut self, now: Instant, delay: Duration, must_wait: impl Fn(IpAddr) -> bool) {
        self.reconciler
            .give_turns(now, delay, |address| self.failing.contains(&address) || must_wait(address));
    }

    #[inline]
    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        if self.reconciler.has_work() {
            return Some(Instant::START);
        }
        let retry = self.reconciler.next_deadline();
        retry.into_iter().chain(self.queue.next_deadline()).min()
    }

    /// The addresses that have an interface with a link, with at most the rank of the `host`.
    pub(crate) fn offers(&self, host: Rank) -> Lists {
        let has_link = |one: &&AddressConfig| one.interfaces.iter().any(|name| self.kernel.is_up(name));
        self.reconciler.offers(self.configured.values().filter(has_link).map(|one| one.address), host)
    }

    /// Grows whenever [`offers`](Self::offers) or [`interfaces`](Self::interfaces) may return something else.
    pub(crate) const fn offers_revision(&self) -> u64 {
        self.link_revision + self.reconciler.revision()
    }

    pub(crate) fn interfaces(&self) -> Vec<InterfaceStatus> {
        self.interfaces
            .iter()
            .map(|(name, interface)| InterfaceStatus {
                name: name.clone(),
                up: interface.up,
                problem: self.problems.get(name).filter(|_| interface.up).cloned(),
            })
            .collect()
    }

    /// Whether there are interfaces for floating addresses, and none of them has a link.
    pub(crate) fn has_no_link(&self) -> bool {
        !self.interfaces.is_empty() && self.interfaces.values().all(|interface| !interface.up)
    }

    pub(crate) const fn link_lost(&self) -> Option<Instant> {
        self.link_lost
    }

    pub(crate) fn configured(&self, address: IpAddr) -> Option<&AddressConfig> {
        self.configured.get(&address)
    }

    pub(crate) fn configured_count(&self) -> usize {
        self.configured.len()
    }

    /// The addresses that the fence must cover: the configured ones, and removed ones until they have left.
    pub(crate) fn guarded(&self) -> impl Iterator<Item = IpAddr> {
        self.configured.keys().chain(&self.retired).copied()
    }

    pub(super) fn is_guarded(&self, address: IpAddr) -> bool {
        self.configured.contains_key(&address) || self.retired.contains(&address)
    }

    pub(crate) const fn guarded_revision(&self) -> u64 {
        self.config_revision
    }

    /// Whether the kernel has an address, or may get it from a job in flight.
    pub(crate) fn may_be_here(&self, address: IpAddr) -> bool {
        self.is_here(address) || self.reconciler.is_changing(address)
    }

    pub(crate) fn held(&self) -> impl Iterator<Item = &Placed> {
        self.held.values().map(|held| &held.place)
    }

    /// Where this node holds an address.
    pub(crate) fn place(&self, address: IpAddr) -> Option<&Placed> {
        self.held.get(&address).map(|held| &held.place)
    }

    /// The same, if the kernel has the address and the interface has a link.
    pub(crate) fn reachable_place(&self, address: IpAddr) -> Option<&Placed> {
        self.place(address).filter(|place| self.is_here(address) && self.kernel.is_up(&place.interface))
    }

    pub(crate) fn holds(&self, address: IpAddr) -> bool {
        self.held.contains_key(&address)
    }

    /// Whether this node holds an address, and the kernel has it.
    pub(crate) fn serves(&self, address: IpAddr) -> bool {
        self.holds(address) && self.is_here(address)
    }

    pub(crate) const fn held_revision(&self) -> u64 {
        self.held_revision
    }

    /// Whether no address is here, or on its way.
    pub(crate) fn is_empty(&self) -> bool {
        self.chosen.is_empty()
    }

    /// # Panics
    /// If an invariant is broken.
    pub(crate) fn check(&self) {
        assert!(
            difference(self.held.keys(), self.chosen.keys()).next().is_none(),
            "a held address has an interface"
        );
        assert!(
            self.queue.addresses().all(|it| self.held.contains_key(&it)),
            "only held addresses are announced"
        );
    }
}
