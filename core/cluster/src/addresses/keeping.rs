//! How [kept sockets](super::kept_sockets) meet the rest of the node: releases, the packet fence, peers and restarts.

use alloc::collections::BTreeMap;
use alloc::string::String;
use core::net::IpAddr;

use standin_base::host::Placed;
use standin_base::sorted::difference;
use standin_base::time::{Duration, Instant};
use standin_leases::Plant;
use standin_leases::lists::Lists;

use super::Addresses;
use super::kept_sockets::KeptSockets;
use super::last_holders::LastHolders;
use crate::api::host::Job;
use crate::api::startup::Startup;
use crate::context::Context;
use crate::host_facts::HostFacts;
use crate::settings::Settings;
use crate::transport::releases::Releases;

impl Addresses {
    /// Takes over the sockets that the previous daemon has left. If that was killed together with its guard, it has left no
    /// word of them, so those of the addresses that it served last are destroyed.
    pub(crate) fn resume_sockets(&mut self, now: Instant, startup: &Startup, host: &HostFacts) {
        let served = startup.last_servers.iter().filter(|(_, node)| **node == startup.address);
        let unknown = served.map(|(address, _)| address).filter(|address| {
            self.local.configured(**address).is_some() && !self.local.may_be_here(**address)
        });
        let mut all: BTreeMap<IpAddr, i64> = unknown.map(|address| (*address, 0)).collect();
        all.extend(&startup.kept_connections);
        // An address that has left the file, and is on this host again, is another program's.
        all.retain(|address, _| {
            self.local.configured(*address).is_some() || !self.local.may_be_here(*address)
        });
        for (address, until) in all {
            let configured = self.local.configured(address);
            let interface = configured.and_then(|one| one.interfaces.first()).map_or("", String::as_str);
            let place = Placed { interface: interface.into(), address, prefix: 0 };
            let time_left = u64::try_from(until.saturating_sub(host.unix_micros(now))).unwrap_or(0);
            let until = now + Duration(time_left).min(startup.config.keep_connections);
            self.keep_sockets(&place, until, startup.address);
            if until <= now {
                self.address_taken(address);
            }
            self.local.mark(address);
        }
    }

    /// Tells the next daemon which sockets this one leaves.
    pub(crate) fn store_sockets(&self, cx: &mut Context<'_>, host: &HostFacts) {
        let left = self.sockets.remaining().map(|(address, until)| (address, host.unix_micros(until)));
        let left: BTreeMap<IpAddr, i64> = left.collect();
        if !left.is_empty() {
            cx.run(Job::StoreKeptConnections(left));
        }
    }

    /// An address that this node holds is no longer assigned to it. Returns whether its sockets are kept from now on,
    /// which is pointless once their clients have been reset.
    pub(crate) fn begin_keeping(
        &mut self,
        now: Instant,
        address: IpAddr,
        is_closed: bool,
        settings: &Settings,
    ) -> bool {
        let Some(place) = self.local.place(address).cloned() else { return false };
        let (time, own) = (settings.config.keep_connections, settings.endpoint.ip());
        self.last_holders.record(address, Some(own), true);
        let keeps =
            time > Duration::ZERO && !is_closed && !settings.plants.has(Plant::ReleaseDestroysSockets);
        keeps && self.keep_sockets(&place, now + time, own)
    }

    fn keep_sockets(&mut self, place: &Placed, until: Instant, own: IpAddr) -> bool {
        let is_new = self.sockets.keep(place, until);
        if is_new {
            self.last_holders.record(place.address, Some(own), true);
        }
        is_new
    }

    /// Another node has an address, or has had it since this one did.
    pub(crate) fn address_taken(&mut self, address: IpAddr) {
        if self.sockets.give_up(address) {
            self.local.mark(address);
        }
    }

    /// Follows a change of what a peer serves. `node` is none if the peer has left the cluster.
    pub(crate) fn peer_service_changed(&mut self, node: Option<IpAddr>, before: &Lists, after: &Lists) {
        // Noted at once, since the next lists may already show the address released and coming again.
        for address in difference(after.served(), before.served()) {
            self.last_holders.record(*address, node, true);
            self.address_taken(*address);
        }
        for address in difference(before.served(), &after.holds) {
            self.last_holders.record(*address, node, true);
        }
    }

    /// A peer has fallen silent, or has released something unseen. So it may have served what was coming in its last `lists`.
    pub(crate) fn peer_may_have_served(&mut self, node: Option<IpAddr>, lists: &Lists) {
        for address in &lists.coming {
            self.last_holders.record(*address, node, false);
            self.address_taken(*address);
        }
    }

    /// This node gives an address up, which the host may or may not have.
    pub(super) fn count_release(&mut self, address: IpAddr) {
        let is_held = self.local.holds(address);
        if !is_held && !self.local.may_be_here(address) {
            return;
        }
        self.releases.count();
        if !is_held && self.local.kept_place(address).is_none() {
            // It is being added, and may answer until it has been removed again.
            self.last_holders.record(address, None, true);
        }
    }

    /// The host has added an address. The provider may route it here long before its claim is verified.
    pub(crate) fn count_unverified_arrival(&mut self, address: IpAddr) {
        if self.claims.is_unverified(address) {
            self.releases.count();
        }
    }

    /// The beacons of a pair's other node have begun or ceased to say that it serves an address.
    pub(crate) fn partner_served(&mut self, address: IpAddr, partner: Option<IpAddr>) {
        self.last_holders.record(address, partner, true);
        self.address_taken(address);
    }

    /// Follows the time and the options. `is_fenced`: the packet fence works, and will go on doing so.
    #[inline]
    pub(crate) fn poll_sockets(&mut self, now: Instant, is_fenced: bool, settings: &Settings) {
        let is_fenced = is_fenced || settings.plants.has(Plant::UnfencedSocketsAreKept);
        let marked = self.sockets.poll(now, (is_fenced, settings.config.keep_connections));
        marked.into_iter().for_each(|address| self.local.mark(address));
    }

    /// A job has destroyed sockets of an address. Returns whether none is left.
    pub(crate) fn sockets_destroyed(&mut self, address: IpAddr) -> bool {
        self.local.mark(address);
        self.sockets.destroyed(address)
    }

    /// An address is served again. Returns whether its sockets have all been kept.
    pub(crate) fn resume_sockets_of(&mut self, address: IpAddr) -> bool {
        self.sockets.resume(address)
    }

    pub(super) fn configure_last_holders(&mut self, settings: &Settings) {
        self.last_holders.configure(settings.config.addresses.iter().map(|one| one.address).collect());
    }

    #[inline]
    pub(crate) const fn sockets(&self) -> &KeptSockets {
        &self.sockets
    }

    #[inline]
    pub(crate) const fn releases(&self) -> Releases {
        self.releases
    }

    #[inline]
    pub(crate) const fn last_holders(&self) -> &LastHolders {
        &self.last_holders
    }
}
