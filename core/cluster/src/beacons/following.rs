//! Brings the beacons up to date with the rest of the node: the node list, the configuration, the lease and the addresses.
//!
//! The node calls [`Beacons::follow`] with each input, before it computes its *offers*, the addresses that it is willing to
//! serve. To keep that cheap, [`Followed`] has a revision of each part, and a step runs only if that has changed.
//!
//! The steps inform two rules that keep this node from addresses which another host serves:
//!
//! - `partner.rule`, which exists only in a *pair*, a cluster of two voters. This file creates and drops the `partner`.
//! - `rivals`, for hosts that this node's leases do not bind. It withholds an *open* address from the offers until
//!   beacons have asked for it, and the time for answers has passed. This file polls it.
//!
//! The rule to keep: whenever another host may have taken an address unseen, this node must `listen` (in a pair, treat the
//! address as the partner's for a while) or make `rivals` wait for answers, before it acquires the address.
//!
//! Nothing is sent here: `frames_outdated` makes `sending.rs` pack new frames. A `Plant` is a bug that only tests switch on.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::Instant;
use standin_leases::lists::digest;
use standin_leases::{Leases, Plant};

use super::former_partners::LeftBehind;
use super::frame::Sender;
use super::groups::guarded_groups;
use super::partner::Partner;
use super::senders::{Senders, is_same_cluster};
use super::{Beacons, Parts, update};
use crate::addresses::life_cycle::AddressState;
use crate::changes::Changed;
use crate::context::Context;
use crate::quorum::Quorum;

/// The other parts of the node, as they were when they were last followed. A revision of `None` makes its step run again.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Followed {
    /// The revision of the addresses that the fence guards: the configured ones, and removed ones until they have left.
    config: Option<u64>,
    /// In a pair, a digest of the addresses and their interfaces.
    places: Option<u64>,
    /// The revision of the interfaces' states.
    links: Option<u64>,
    /// The interfaces that had a carrier, each with whether it also had no problem. `interfaces.rs` owns this.
    pub(super) working: BTreeMap<String, bool>,
    /// How this node's beacons described it.
    sender: Option<Sender>,
    /// The incarnation, which changes when this node's lease ends.
    incarnation: u64,
    /// A counter of the leases that changes whenever the placement has to be computed again.
    offers: u64,
    /// The revision of this node's lists: what it holds, releases and offers.
    lists: Option<(u64, u64)>,
    /// The number of this node's last heartbeat. `sending.rs` owns this.
    pub(super) heartbeat: u64,
    /// How many conflicts and former partners the status shows. `Beacons::poll_conflicts` owns this.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) warnings: usize,
}

impl Followed {
    /// Makes [`Beacons::follow`] read the interfaces and this node's lists again.
    pub(super) const fn outdate_interfaces_and_lists(&mut self) {
        self.links = None;
        self.lists = None;
    }

    /// Whether [`Beacons::follow`] has yet to read this node's current lists.
    pub(super) fn are_lists_outdated(&self, leases: &Leases) -> bool {
        self.lists != Some(leases.lists_revision())
    }
}

impl Beacons {
    /// Follows the configuration, the interfaces, the node list and the lease. To be called before offers are computed.
    pub(crate) fn follow(&mut self, cx: &mut Context<'_>, parts: &Parts<'_>, quorum: &Quorum) -> Changed {
        let now = cx.now;
        let leases = quorum.leases();

        // The order matters: a step resets entries of `followed`, so that the later steps run again. A new partner forces
        // `configure`, and that forces `follow_interfaces` and `follow_lists`.
        self.follow_partner(now, parts, quorum);
        let has_new_config = update(&mut self.followed.config, Some(parts.local.guarded_revision()));
        if has_new_config || self.is_witness_missing_link(parts) {
            self.configure(cx, parts);
        }
        if update(&mut self.followed.links, Some(parts.local.link_revision())) {
            self.follow_interfaces(now, parts);
        }

        let own = self.header(now, parts, quorum).sender;
        if self.followed.sender != Some(own) {
            self.follow_former_partners(now, own.address, parts, quorum);
            self.follow_sender(now, &own, parts);
        }

        self.follow_lease(now, parts, leases);
        if update(&mut self.followed.lists, Some(leases.lists_revision())) {
            self.follow_lists(now, own.address, parts, quorum);
        }
        let has_new_offers = update(&mut self.followed.offers, leases.offers_changed());
        if has_new_offers || self.holders_outdated {
            self.holders_outdated = false;
            self.rivals.request_poll();
        }

        if self.rivals.is_due(now) { self.poll_rivals(cx, &own, parts, quorum) } else { Changed::NOTHING }
    }

    /// Begins or ends a pair, as the node list requires.
    fn follow_partner(&mut self, now: Instant, parts: &Parts<'_>, quorum: &Quorum) {
        let entry = quorum.leases().partner().and_then(|member| quorum.membership().list().get(member));
        let address = entry.map(|entry| entry.address);
        if address == self.partner_address() {
            return;
        }

        // The former partner may go on serving, so what it has blocked stays blocked.
        if let Some(former) = &self.partner {
            former.pass_blocks_on_to(now, &mut self.rivals);
        }
        let own_address = parts.settings.endpoint.ip();
        self.partner = address.map(|address| Partner::new(own_address, address, parts.settings.plants));

        // A new pair rule has to get its addresses, and to listen for them.
        self.followed.config = None;
        self.followed.places = None;
    }

    /// Asks for the addresses again if a change of voters may have left a holder behind.
    fn follow_former_partners(
        &mut self,
        now: Instant,
        own_address: IpAddr,
        parts: &Parts<'_>,
        quorum: &Quorum,
    ) {
        let plants = parts.settings.plants;
        if !plants.has(Plant::FormerPartnerIsIgnored) {
            let left_behind = self.former.follow_pair(now, own_address, quorum.membership());
            if left_behind == LeftBehind::Somebody {
                self.rivals.reopen(now);
            }
        }

        if !plants.has(Plant::RestoredPairIgnoresLeases) {
            let left_behind = self.former.follow_majority(now, quorum.membership());
            if left_behind == LeftBehind::Somebody {
                // A demoted voter counts as a member until its heartbeats time out, and may renew its lease until then. So
                // the wait is one grant for the timeout, and one for that lease.
                self.rivals.reopen_for(now, parts.pace.timing().grant().times(2));
            }
        }
    }

    /// Follows a change in how this node's beacons describe it, such as a new node list or cluster.
    fn follow_sender(&mut self, now: Instant, own: &Sender, parts: &Parts<'_>) {
        let Some(before) = self.followed.sender.replace(*own) else { return };

        // The frames of a node that needs a majority do not say for how long it has held its addresses.
        self.frames_outdated |= before.needs_majority != own.needs_majority;

        // Answers that were given to another cluster do not count. But a node that has only just learned when its cluster
        // was founded is still in the same one.
        let founded = if before.knows_cluster() { before.founded } else { own.founded };
        if !is_same_cluster(&Sender { founded, ..before }, own) {
            self.rivals.start_over(now);
        }
        self.rivals.request_poll();

        for link in self.links.values_mut() {
            // Forget the nodes that have left the node list.
            link.contacts.retain(|node, _| parts.peers.get(*node).is_some());
        }
    }

    /// Once the lease has ended, another host may have taken this node's addresses.
    fn follow_lease(&mut self, now: Instant, parts: &Parts<'_>, leases: &Leases) {
        if update(&mut self.followed.incarnation, leases.incarnation()) {
            self.listen(now, parts, |_| true);
            self.rivals.lease_ended(now, leases.mode());
        } else if leases.lease_end().is_some_and(|end| end <= now) {
            // After a stall, answers may be waiting unread, and a single voter gets its next lease within this input.
            self.rivals.lease_ended(now, leases.mode());
        }
    }

    /// Follows a change in what this node holds, releases or offers.
    fn follow_lists(&mut self, now: Instant, own_address: IpAddr, parts: &Parts<'_>, quorum: &Quorum) {
        if let Some(partner) = &mut self.partner {
            let leases = quorum.leases();
            let lists = leases.lists();
            // The addresses that this node would lose to a healthy partner, because its weighted checks fail.
            let outweighed = parts.criteria.outweighed(&lists, [own_address, partner.address]);
            partner.rule.follow_weights(&outweighed);

            // An address is admitted once the pair rule has let this node acquire it.
            let is_admitted = |address| leases.is_admitted(address);
            let is_leaving = |address| parts.addresses.state(address, quorum) == AddressState::Leaving;
            partner.rule.follow(now, &lists, is_admitted, is_leaving);
        }

        self.rivals.request_poll();
        self.frames_outdated = true;
    }

    /// Decides which addresses this node leaves to rivals.
    fn poll_rivals(
        &mut self,
        cx: &mut Context<'_>,
        own: &Sender,
        parts: &Parts<'_>,
        quorum: &Quorum,
    ) -> Changed {
        // After a reload the first link may still be opening, and the leader would act on an offer at once. So a link
        // that is opening counts too. A node whose partner is down needs none of that, because it listens first.
        let is_partner_down = self
            .partner_address()
            .is_some_and(|address| !parts.peers.get(address).is_some_and(|peer| peer.up));
        let may_acquire_at_once = !is_partner_down && quorum.leases().lease_end().is_some();
        let can_ask = !self.links.is_empty() || (may_acquire_at_once && self.expects_link());

        // `Senders` tells the rivals from this cluster's own nodes.
        let senders =
            Senders { own, partner: self.partner.as_ref(), former: &self.former, peers: parts.peers };
        let has_changed = self.rivals.poll(cx, &senders, can_ask, quorum);
        if let Some(partner) = &mut self.partner {
            partner.rule.follow_rivals(self.rivals.barred());
        }

        self.frames_outdated |= has_changed;
        Changed::OFFERS.and(Changed::STATUS).when(has_changed)
    }

    /// Passes the configured addresses and their interfaces on to everything that uses beacons. It also makes `follow` read
    /// the interfaces and the lists again.
    #[inline(never)]
    fn configure(&mut self, cx: &mut Context<'_>, parts: &Parts<'_>) {
        self.request_links(cx, parts);

        let config = &parts.settings.config;
        let served: Vec<_> = config.addresses_for(parts.settings.endpoint.ip()).collect();
        self.rivals.configure(cx.now, &served);
        self.ports.configure(config, &served);
        self.track_record.configure(self.partner_address(), parts);
        self.reachability.configure(&config.hooks, &served);

        if let Some(partner) = &mut self.partner {
            partner.rule.configure(guarded_groups(parts.local));

            // This node has not heard what the partner says of a new address, or on a new interface.
            let places: Vec<_> = served.iter().map(|config| (config.address, &config.interfaces)).collect();
            if update(&mut self.followed.places, Some(digest(format!("{places:?}").as_bytes()))) {
                self.listen(cx.now, parts, |_| true);
            }
        }

        self.followed.outdate_interfaces_and_lists();
    }

    /// A peer's addresses have changed, or this node has got the lease that it needs to trust them.
    pub(crate) const fn holders_changed(&mut self) {
        self.holders_outdated = true;
    }

    /// Addresses may have become *leftovers*: still in the kernel, but no longer to be served. The lists do not show that.
    pub(crate) const fn leftovers_changed(&mut self) {
        self.followed.lists = None;
    }
}
