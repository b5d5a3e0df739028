//! The floating addresses on this host, and what follows each: announcements, routes, claims, services and serial numbers.
//! Read [`life_cycle`] first.

mod announcement_queue;
pub(crate) mod claiming;
mod claims;
pub(crate) mod failed_drills;
mod failed_services;
mod keeping;
pub(crate) mod kept_sockets;
pub(crate) mod last_holders;
pub(crate) mod life_cycle;
pub(crate) mod local;
mod numbering;
mod pair;
mod probing;
mod routes;
mod serial_file;
pub(crate) mod serials;
pub(crate) mod services;
mod serving;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::host::{AddressError, FileError};
use standin_base::time::{Duration, Instant};
use standin_leases::{Leases, Member, Mode, Plant};

use self::claims::Claims;
use self::failed_drills::FailedDrills;
use self::kept_sockets::{KeptSockets, Return};
use self::last_holders::LastHolders;
use self::life_cycle::AddressState;
use self::local::{LocalAddresses, Outcome, Sockets};
use self::probing::Unproven;
use self::routes::Routes;
use self::serial_file::SerialFile;
use self::serials::Serials;
use self::services::Services;
use crate::api::beacon_types::LinkRoutes;
use crate::api::host::{Fact, RouteFailure};
use crate::api::startup::Startup;
use crate::changes::Changed;
use crate::context::Context;
use crate::quorum::Quorum;
use crate::reachability::verdict::Verdict;
use crate::settings::Settings;
use crate::transport::datagram::Counter;
use crate::transport::peers::Peers;
use crate::transport::releases::Releases;

/// What this host does to serve the addresses that are assigned to it.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Addresses {
    local: LocalAddresses,
    routes: Routes,
    claims: Claims,
    #[cfg_attr(feature = "serde", serde(default))]
    unproven: Unproven,
    #[cfg_attr(feature = "serde", serde(default))]
    services: Services,
    #[cfg_attr(feature = "serde", serde(default))]
    failed_drills: FailedDrills,
    serials: Serials,
    serial_file: SerialFile,
    #[cfg_attr(feature = "serde", serde(default))]
    sockets: KeptSockets,
    #[cfg_attr(feature = "serde", serde(default))]
    last_holders: LastHolders,
    #[cfg_attr(feature = "serde", serde(default))]
    releases: Releases,
    /// Left from an earlier lease, or released with their sockets, so the packet fence must go on blocking them.
    blocked: BTreeSet<IpAddr>,
    /// Grows whenever `blocked` changes.
    blocked_revision: u64,
    /// The held addresses that the partner of a pair may serve too.
    provisional: BTreeSet<IpAddr>,
    /// When a provisional address was last acquired, or claimed by another host.
    contested: Instant,
    /// Until when the partner of a pair counts as serving, because it has answered for a provisional address.
    partner_serves_until: Instant,
    had_stored_list: bool,
    /// The interfaces on which this node of a pair seems to be isolated, so that announcements wait.
    #[cfg_attr(feature = "serde", serde(default))]
    muted: BTreeSet<String>,
    /// The addresses whose next announcement leaves although they are muted, since the gateway may merely be dead.
    #[cfg_attr(feature = "serde", serde(default))]
    just_acquired: BTreeSet<IpAddr>,
    /// When a node of a pair acquired each, and how many of the repeats of a muted node have become due since.
    #[cfg_attr(feature = "serde", serde(default))]
    taken_over: BTreeMap<IpAddr, (Instant, usize)>,
    /// The addresses that a node of a pair has failed to remove, each with whether it has been silenced since.
    #[cfg_attr(feature = "serde", serde(default))]
    stuck: BTreeMap<IpAddr, bool>,
}

impl Addresses {
    pub(crate) fn new(
        cx: &mut Context<'_>,
        startup: &Startup,
        local: LocalAddresses,
        had_stored_list: bool,
        voters: usize,
    ) -> Self {
        let serial_file = SerialFile::open(cx, &startup.stored_serial);
        Self {
            local,
            routes: Routes::default(),
            services: Services::new(startup),
            failed_drills: FailedDrills::new(startup),
            claims: Claims::new(startup.plants),
            unproven: Unproven::default(),
            serials: Serials::new(cx.now, serial_file.stored(), had_stored_list, voters, startup.plants),
            serial_file,
            sockets: KeptSockets::default(),
            last_holders: LastHolders::resume(&startup.last_servers),
            releases: Releases::default(),
            blocked: BTreeSet::new(),
            blocked_revision: 0,
            provisional: BTreeSet::new(),
            contested: cx.now,
            partner_serves_until: cx.now,
            had_stored_list,
            muted: BTreeSet::new(),
            just_acquired: BTreeSet::new(),
            taken_over: BTreeMap::new(),
            stuck: BTreeMap::new(),
        }
    }

    /// Follows the configuration. Returns how many addresses were added and removed.
    pub(crate) fn configure(&mut self, cx: &mut Context<'_>, settings: &Settings) -> ((u32, u32), Changed) {
        self.routes.reloaded();
        self.claims.configure(cx, &settings.config.addresses, settings.config.claims);
        let counts = self.local.configure(cx, settings);
        self.services.configure(cx, &settings.config, |address| self.local.configured(address).is_some());
        self.failed_drills.configure(cx, settings);
        self.configure_last_holders(settings);
        (counts, Changed::OFFERS)
    }

    /// Takes in a fact about interfaces or addresses. Returns any other.
    pub(crate) fn take_fact(&mut self, cx: &mut Context<'_>, fact: Fact) -> Option<Fact> {
        self.local.take_fact(cx, fact)
    }

    /// Probes and pings show that clients cannot reach these interfaces.
    pub(crate) fn set_verdicts(
        &mut self,
        cx: &mut Context<'_>,
        verdicts: BTreeMap<String, Verdict>,
    ) -> Changed {
        Changed::OFFERS.when(self.local.set_verdicts(cx, verdicts))
    }

    pub(crate) fn accept_losses(&mut self) {
        self.local.accept_losses();
    }

    pub(crate) fn routes_listed(&mut self, cx: &mut Context<'_>, interface: &str, routes: &LinkRoutes) {
        self.local.routes_listed(cx, interface, routes);
    }

    pub(crate) fn poll_problems(&mut self, cx: &mut Context<'_>) {
        self.local.poll_problems(cx);
    }

    pub(crate) fn routes_finished(&mut self, cx: &mut Context<'_>, failures: &[RouteFailure]) -> Changed {
        Changed::OFFERS.when(self.routes.finished(cx, failures))
    }

    /// Offers again what has been withheld long enough.
    #[inline(never)]
    pub(crate) fn poll_withheld_routes(&mut self, now: Instant, peers: &Peers) -> Changed {
        let holder_fails_too = |address| {
            let mut peers = peers.iter().map(|(_, peer)| peer);
            peers.any(|peer| peer.up && peer.serves(address) && peer.lists.rank(address).is_impaired())
        };
        Changed::OFFERS.when(self.routes.poll_withheld(now, holder_fails_too))
    }

    pub(crate) fn assigned(&mut self, address: IpAddr) {
        self.serials.assigned(address, self.local.holds(address));
        self.local.mark(address);
    }

    pub(crate) fn unassigned(&mut self, address: IpAddr) {
        self.count_release(address);
        self.serials.unassigned(address);
        self.local.mark(address);
    }

    /// Whether the host has, or may have, an address that is not assigned to this node.
    pub(crate) fn is_unwanted(&self, address: IpAddr, quorum: &Quorum) -> bool {
        self.local.may_be_here(address) && !quorum.leases().serves(address)
    }

    /// Takes the next step that brings an address in line with the assignment.
    pub(crate) fn reconcile(
        &mut self,
        cx: &mut Context<'_>,
        address: IpAddr,
        settings: &Settings,
        quorum: &Quorum,
        peers: &Peers,
    ) -> Outcome {
        let state = self.state(address, quorum);
        let is_open = state == AddressState::Open;
        if self.local.configured(address).is_none() {
            self.sockets.give_up(address);
        }
        // An address that only changes its prefix or its interface keeps its sockets too.
        let is_repair =
            is_open && self.local.holds(address) && settings.config.keep_connections > Duration::ZERO;
        let sockets = if is_repair || self.sockets.has(address) { Sockets::Keep } else { Sockets::Destroy };
        let outcome = if state == AddressState::Suspended {
            self.sockets.unassigned(address);
            self.local.keep(cx, address)
        } else if is_open {
            match self.sockets.on_return(cx.now, address, peers) {
                Return::Proceed => self.local.reconcile(cx, address, true, sockets),
                Return::Wait => Outcome::Pending,
                // It cannot leave, so its old sockets are destroyed in place.
                Return::LeaveFirst if self.stuck.contains_key(&address) => {
                    self.sockets.destroy_due(cx, address);
                    Outcome::Pending
                }
                Return::LeaveFirst => self.local.reconcile(cx, address, false, sockets),
            }
        } else {
            self.sockets.unassigned(address);
            self.local.reconcile(cx, address, false, sockets)
        };
        if self.sockets.has(address) && !self.local.may_be_here(address) {
            // The fence blocks the address before any peer learns of the release.
            self.blocked_revision += u64::from(self.blocked.insert(address));
            self.sockets.destroy_due(cx, address);
        }
        self.follow_service(cx, address, state, quorum);
        if self.local.has_several_links(address) {
            self.routes.mark();
        }
        outcome
    }

    /// A new lease opens the packet fence, but not for the addresses that an earlier one has left.
    pub(crate) fn block_leftovers(&mut self, quorum: &Quorum) {
        self.blocked = self.local.guarded().filter(|address| self.has_remains(*address, quorum)).collect();
        self.blocked_revision += 1;
    }

    /// Silences addresses at once that are being released.
    pub(crate) fn block(&mut self, addresses: &[IpAddr]) {
        self.blocked.extend(addresses);
        self.blocked_revision += 1;
    }

    /// Ends the block of an address that is gone with its sockets, or served here again.
    pub(crate) fn unblock_if_wanted(&mut self, address: IpAddr, quorum: &Quorum) {
        if !self.blocked.is_empty() && !self.has_remains(address, quorum) {
            self.blocked_revision += u64::from(self.blocked.remove(&address));
        }
    }

    fn has_remains(&self, address: IpAddr, quorum: &Quorum) -> bool {
        self.state(address, quorum).is_given_up() || self.sockets.has(address)
    }

    /// An address has arrived or left, so its routes and rules have to follow.
    pub(crate) fn mark_routes_of(&mut self, address: IpAddr) {
        if self.local.configured(address).is_none_or(|one| !one.routes.is_empty() || !one.rules.is_empty()) {
            self.routes.mark();
        }
    }

    pub(crate) fn poll_routes(&mut self, cx: &mut Context<'_>) {
        self.routes.poll(cx, || self.serials.with_metrics(self.local.routes()));
    }

    pub(crate) fn announcement_dropped(
        &mut self,
        cx: &mut Context<'_>,
        address: IpAddr,
        settings: &Settings,
        quorum: &Quorum,
    ) {
        // Without a lease this node's own fence drops them.
        if quorum.leases().serves(address) && !settings.plants.has(Plant::UnannouncedAddressIsKept) {
            self.local.announcement_dropped(cx, address);
        }
    }

    /// A node that lost its vote by a force is back. It may have drawn the clients to itself meanwhile.
    pub(crate) fn reclaim_clients(&mut self, cx: &Context<'_>, returned: Member, quorum: &Quorum) {
        if quorum.membership().list().lost().any(|lost| lost == returned) {
            let held: Vec<IpAddr> = self.local.held().map(|place| place.address).collect();
            held.into_iter().for_each(|address| self.local.announce(cx, address));
        }
    }

    pub(crate) fn check(&self) {
        self.local.check();
        self.claims.check();
    }

    /// The wanted routes, or those in the kernel, may have changed.
    #[inline]
    pub(crate) fn mark_routes(&mut self) {
        self.routes.mark();
    }

    /// The write has ended. Of failures in a row the first is logged.
    #[inline]
    pub(crate) fn serial_stored(&mut self, cx: &mut Context<'_>, result: Result<(), FileError>) {
        self.serial_file.written(cx, result);
    }

    /// A job that releases an address has ended. If it has failed while a peer serves that too, the packet fence ends the
    /// conflict. A pair also [watches](Self::take_contested) for a conflict that begins later.
    pub(crate) fn removal_finished(
        &mut self,
        cx: &mut Context<'_>,
        address: IpAddr,
        result: Result<(), AddressError>,
        peers: &Peers,
        quorum: &Quorum,
    ) {
        let is_shared = || peers.iter().any(|(_, peer)| peer.up && peer.serves(address));
        if result.is_err() && self.is_unwanted(address, quorum) && is_shared() {
            self.blocked_revision += u64::from(self.blocked.insert(address));
        }
        if result.is_err() && quorum.mode() == Mode::Pair {
            self.stuck.entry(address).or_insert(false);
        }
        self.local.job_finished(cx, address, false, result);
    }

    /// A job that adds or removes an address has ended.
    #[inline]
    pub(crate) fn job_finished(
        &mut self,
        cx: &mut Context<'_>,
        address: IpAddr,
        adding: bool,
        result: Result<(), AddressError>,
    ) {
        self.local.job_finished(cx, address, adding, result);
    }

    /// Schedules the retries that are due.
    #[inline]
    pub(crate) fn poll_retries(&mut self, now: Instant) {
        self.local.poll_retries(now);
    }

    /// Kills the calls that still run when the daemon exits.
    #[inline]
    pub(crate) fn abandon_claims(&mut self, cx: &mut Context<'_>) {
        self.claims.abandon(cx);
    }

    /// Takes in the counter of a datagram, before anything is answered. A death notice has none.
    #[inline]
    pub(crate) fn counter_received(&mut self, now: Instant, counter: Option<Counter>) {
        self.serials.received(now, counter);
    }

    /// A node has answered a heartbeat of this incarnation: with a grant for this `number`, or 0.
    #[inline]
    pub(crate) fn heartbeat_answered(
        &mut self,
        now: Instant,
        from: Member,
        number: u64,
        counter: Option<Counter>,
        leases: &Leases,
    ) {
        self.sockets.heartbeat_answered(now, from, number);
        self.serials.answered(from, number, counter, leases);
    }

    /// An operator has made this node serve without the majority, whose last numbers it may not know.
    #[inline]
    pub(crate) fn quorum_forced(&mut self) {
        self.serials.quorum_forced();
    }

    /// The next address that needs [`reconcile`](Self::reconcile).
    #[inline]
    pub(crate) fn next_marked(&mut self) -> Option<IpAddr> {
        self.local.next_marked()
    }

    /// Schedules the announcements of a held address from the first round on.
    #[inline]
    pub(crate) fn announce(&mut self, cx: &Context<'_>, address: IpAddr) {
        self.local.announce(cx, address);
    }

    /// The same for the addresses that were first announced after a moment.
    pub(crate) fn repeat_announcements_since(&mut self, cx: &Context<'_>, moment: Instant) {
        let recent: Vec<IpAddr> = self.local.queue().begun_after(moment).collect();
        for address in recent {
            self.local.announce(cx, address);
        }
    }

    #[inline]
    /// The same for all addresses on an interface.
    pub(crate) fn announce_all_on(&mut self, cx: &Context<'_>, interface: &str) {
        let places = self.local.held().flat_map(|place| self.local.held_places(place.address));
        let there: Vec<IpAddr> = places.filter(|at| at.interface == interface).map(|at| at.address).collect();
        there.into_iter().for_each(|address| self.local.announce(cx, address));
    }

    pub(crate) fn heartbeat_sent(&mut self, number: u64, leases: &Leases) {
        self.serials.heartbeat_sent(number);
        self.sockets.heartbeat_sent(number, &leases.lists().holds);
    }

    /// Another node has had an address of this one, and may have made a call for it.
    #[inline]
    pub(crate) fn watch_claim(&mut self, now: Instant, address: IpAddr) {
        self.claims.watch(now, address);
    }

    #[inline]
    pub(crate) const fn local(&self) -> &LocalAddresses {
        &self.local
    }

    #[inline]
    pub(crate) const fn claims(&self) -> &Claims {
        &self.claims
    }

    #[inline]
    pub(crate) const fn services(&self) -> &Services {
        &self.services
    }

    pub(crate) const fn services_mut(&mut self) -> &mut Services {
        &mut self.services
    }

    pub(crate) const fn failed_drills(&self) -> &FailedDrills {
        &self.failed_drills
    }

    pub(crate) const fn failed_drills_mut(&mut self) -> &mut FailedDrills {
        &mut self.failed_drills
    }

    pub(crate) const fn serials(&self) -> &Serials {
        &self.serials
    }

    #[inline]
    pub(crate) const fn routes(&self) -> &Routes {
        &self.routes
    }

    #[inline]
    pub(crate) const fn blocked(&self) -> &BTreeSet<IpAddr> {
        &self.blocked
    }

    #[inline]
    pub(crate) const fn blocked_revision(&self) -> u64 {
        self.blocked_revision
    }

    #[inline]
    pub(crate) const fn provisional(&self) -> &BTreeSet<IpAddr> {
        &self.provisional
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{ADDRESS, Harness, second, startup};

    impl Addresses {
        pub(crate) fn for_test() -> Self {
            let mut harness = Harness::default();
            let mut addresses =
                Self::new(&mut harness.at(0), &startup(), LocalAddresses::default(), false, 3);
            _ = addresses.configure(&mut harness.at(0), &Settings::new(&startup()));
            addresses
        }
    }

    #[test]
    fn a_provisional_address_counts_as_shared_shortly_after_the_partner_has_answered() {
        let (mut addresses, peers, quorum) = (Addresses::for_test(), Peers::for_test(), Quorum::for_test());
        addresses.provisional.insert(ADDRESS);
        addresses.partner_answered(&Harness::default().at(10));
        assert!(addresses.may_be_shared(second(12), ADDRESS, &peers, &quorum));
        assert!(!addresses.may_be_shared(second(13), ADDRESS, &peers, &quorum));
    }
}
