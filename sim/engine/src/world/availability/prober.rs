//! Keeps the world's one client informed: which hosts hold a watched address, and which it reaches.
//!
//! The client is on the host that is no member.

use std::collections::BTreeMap;
use std::net::IpAddr;

use rustc_hash::FxHashSet;
use standin_base::machine::Machine;
use standin_base::sorted::difference;

use super::{Client, Path, Summary};
use crate::world::ids::{HostId, Net};
use crate::world::neighbour_table::Lan;
use crate::world::time::Moment;
use crate::world::{Event, World};

/// The client, the addresses it asks for, and the hosts that hold them.
#[derive(Clone, Debug)]
pub(in crate::world) struct Prober {
    /// Each once, in the order of [`World::watch`].
    watched: Vec<IpAddr>,
    is_watched: FxHashSet<IpAddr>,
    lan: Lan,
    pub(super) client: Client,
    /// What the client was last told of each member.
    told: Vec<KnownHost>,
    /// When the one scheduled look happens.
    due: Option<Moment>,
}

/// What the client knows of a host.
#[derive(Clone, Debug)]
struct KnownHost {
    path: Path,
    /// Whether the host answered, and the state of its kernel then.
    kernel: Option<(bool, u64)>,
    /// The watched addresses it answers for, sorted.
    held: Vec<IpAddr>,
}

impl KnownHost {
    const NOTHING: Self = Self { path: Path::OPEN, kernel: None, held: Vec::new() };
}

impl Prober {
    pub(in crate::world) fn new(seed: u64) -> Self {
        let (lan, client) = (Lan::new(), Client::new(seed));
        Self {
            watched: Vec::new(),
            is_watched: FxHashSet::default(),
            lan,
            client,
            told: Vec::new(),
            due: None,
        }
    }
}

impl<M: Machine> World<M> {
    /// Has the client ask `address` from now on.
    pub fn watch(&mut self, address: IpAddr) {
        let Prober { watched, is_watched, lan, client, told, .. } = &mut self.prober;
        if !is_watched.insert(address) {
            return;
        }
        watched.push(address);
        client.watch(self.now, address, lan);
        told.iter_mut().for_each(|told| told.kernel = None);
        self.prober_changed();
    }

    /// The addresses the client asks, in the order it was told of them.
    #[must_use]
    pub fn watched(&self) -> &[IpAddr] {
        &self.prober.watched
    }

    /// What the client has seen of each watched address, in order of address.
    #[must_use]
    pub fn client_view(&self) -> Vec<(IpAddr, Summary)> {
        self.prober.client.summary(self.now)
    }

    /// The host from which the client gets answers for a watched address.
    #[doc(hidden, alias = "internal")]
    #[must_use]
    pub fn client_served_by(&self, address: IpAddr) -> Option<HostId> {
        self.prober.client.served_by(address)
    }

    /// The host that the client's neighbour entry names for a watched address.
    #[doc(hidden, alias = "internal")]
    #[must_use]
    pub fn client_neighbour(&self, address: IpAddr) -> Option<HostId> {
        self.prober.client.entry(address)?.host()
    }

    /// Which hosts hold a watched address on the public network.
    pub fn public_holders(&self, address: IpAddr) -> impl Iterator<Item = HostId> {
        self.prober.lan.holders(address)
    }

    /// Whether the service behind an address would answer on a host.
    #[doc(hidden, alias = "internal")]
    pub fn has_service(&self, host: HostId, address: IpAddr) -> bool {
        let stopped = self.prober.client.without_service.get(&host);
        !self.host(host).service_down && stopped.is_none_or(|all| !all.contains(&address))
    }

    /// The client gets no answers from a host at these addresses, because the service behind them has stopped.
    #[doc(hidden, alias = "internal")]
    pub fn set_addresses_without_service(&mut self, host: HostId, addresses: Vec<IpAddr>) {
        let Prober { lan, client, .. } = &mut self.prober;
        let before = client.without_service.insert(host, addresses.clone()).unwrap_or_default();
        if before != addresses {
            for address in before.into_iter().chain(addresses) {
                client.holders_changed(self.now, address, lan);
            }
            self.prober_schedule();
        }
    }

    /// The network delivers the packets of these addresses to the given host only, or to none.
    #[doc(hidden, alias = "internal")]
    pub fn set_routed_addresses(&mut self, routed: BTreeMap<IpAddr, Option<HostId>>) {
        let Prober { lan, client, .. } = &mut self.prober;
        let before = std::mem::replace(&mut client.routed, routed.clone());
        if before != routed {
            for address in before.into_keys().chain(routed.into_keys()) {
                client.holders_changed(self.now, address, lan);
            }
            self.prober_schedule();
        }
    }

    /// Changes the host of an address, if it is one of those.
    #[doc(hidden, alias = "internal")]
    pub fn reroute_address(&mut self, address: IpAddr, to: Option<HostId>) {
        let Prober { lan, client, .. } = &mut self.prober;
        if let Some(known) = client.routed.get_mut(&address).filter(|known| **known != to) {
            *known = to;
            client.holders_changed(self.now, address, lan);
            self.prober_schedule();
        }
    }

    /// Kernels, power or cuts may not be what they were.
    pub(in crate::world) fn prober_changed(&mut self) {
        if self.prober.watched.is_empty() {
            return;
        }
        let now = self.now;
        let stands = self.stranger;
        let Prober { is_watched, lan, client, told, .. } = &mut self.prober;
        told.resize(self.members as usize, KnownHost::NOTHING);
        for ((number, there), told) in self.hosts.iter().enumerate().zip(told) {
            let host = HostId(number as u32);
            if let Some(client_at) = stands {
                let there = self.network.open(Net::Public, client_at, host) && !there.service_down;
                let path = Path { there, back: self.network.open(Net::Public, host, client_at) };
                if path != told.path {
                    told.path = path;
                    client.set_path(now, host, path, lan);
                }
            }
            let kernel = Some((there.awake(), there.kernel.changes()));
            if told.kernel == kernel {
                continue;
            }
            told.kernel = kernel;
            let answers = there.kernel.answers_on(Net::Public).filter(|address| is_watched.contains(address));
            let answers = answers.filter(|address| !there.drops_packets_of(*address));
            let mut held: Vec<IpAddr> = if there.awake() { answers.collect() } else { Vec::new() };
            held.sort_unstable();
            held.dedup();
            let before = std::mem::replace(&mut told.held, held);
            let (gone, new) = (difference(&before, &told.held), difference(&told.held, &before));
            for (&address, held) in gone.map(|address| (address, false)).chain(new.map(|it| (it, true))) {
                lan.set_held(address, host, held);
                client.holders_changed(now, address, lan);
            }
        }
        self.prober_schedule();
    }

    /// A host told its neighbours that an address lives there.
    pub(in crate::world) fn prober_hears(&mut self, host: HostId, address: IpAddr) {
        self.prober.client.announced(self.now, host, address);
        self.prober_schedule();
    }

    /// The client accepts only so many ARP packets a second, and trusts its neighbour cache for hours.
    #[doc(hidden, alias = "internal")]
    pub fn make_client_a_strict_router(&mut self, limit: u32) {
        self.prober.client.arp_limit = Some(super::ArpLimit::new(limit));
        self.prober.client.reachable.lengthen();
    }

    /// A further packet of an announcement: one that claims an address, or a probe. It matters only to a client with a limit.
    #[doc(hidden, alias = "internal")]
    pub fn client_receives_arp(&mut self, host: HostId, claimed: Option<IpAddr>) {
        match claimed {
            Some(address) if self.prober.client.arp_limit.is_some() => self.prober_hears(host, address),
            _ => _ = self.prober.client.accepts_arp(self.now, host),
        }
    }

    pub(in crate::world) fn prober_due(&mut self) {
        self.prober.due = None;
        self.prober.client.wake(self.now);
        self.prober_schedule();
    }

    fn prober_schedule(&mut self) {
        let next = self.prober.client.next_deadline();
        if let Some(at) = next.filter(|at| self.prober.due.is_none_or(|due| *at < due)) {
            let at = at.max(self.now);
            self.prober.due = Some(at);
            self.schedule.push(at, Event::Prober);
        }
    }
}
