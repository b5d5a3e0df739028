//! What may be looked at from outside: for traces, checkers and status pages.

use core::net::IpAddr;

use standin_base::time::{Duration, Instant};

use super::super::config::{Config, Timing};
use super::super::public_addresses::Entry;
use super::super::types::{Capabilities, Generation, NodeFlags, Pnn, RecoveryMode, RunState};
use super::Ctdb;

/// A public address in the eyes of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PublicView<'a> {
    /// The address.
    pub address: IpAddr,
    /// Network bits.
    pub bits: u8,
    /// The node that holds it, as far as this node knows.
    pub holder: Option<Pnn>,
    /// The interface it is on here, if it is assigned here.
    pub interface: Option<&'a str>,
}

/// Whether a node could serve an address, as it says itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Offer {
    /// The node could.
    Yes,
    /// The node has no interface with a link for the address, or does not know the address.
    No,
    /// The node's kernel has refused the address.
    Refused,
    /// The node's event scripts fail with the address.
    Failed,
}

impl Ctdb {
    /// Our number, once known.
    #[must_use]
    pub const fn pnn(&self) -> Option<Pnn> {
        self.daemon.state.me
    }

    /// Whether leases say which node serves which address; else CTDB's rules do.
    #[must_use]
    pub const fn goes_by_leases(&self) -> bool {
        self.daemon.rules.are_leases()
    }

    /// Public addresses that this node is to serve by its lease.
    pub fn leased_addresses(&self) -> impl Iterator<Item = IpAddr> {
        self.daemon.rules.lease().into_iter().flat_map(|lease| &lease.serves).copied()
    }

    /// Public addresses that this host has, or may have, and that the leases do not want here.
    pub fn unwanted_addresses(&self) -> impl Iterator<Item = IpAddr> {
        self.daemon.addresses.iter().map(Entry::address).filter(|one| self.is_unwanted(*one))
    }

    /// Whether a public address is among the [unwanted ones](Self::unwanted_addresses).
    #[must_use]
    pub fn is_unwanted(&self, address: IpAddr) -> bool {
        let daemon = &self.daemon;
        daemon.rules.leased(address) == Some(false)
            && (daemon.kernel.holds(address) || daemon.reconciler.is_changing(address))
    }

    /// The addresses that have left this node by leases, and whose `releaseip` is queued or running.
    pub fn pending_releases(&self) -> impl Iterator<Item = IpAddr> {
        self.daemon.pending_releases()
    }

    /// The addresses whose `takeip` waits for another node's `releaseip`.
    pub fn waiting_takes(&self) -> impl Iterator<Item = IpAddr> {
        self.daemon.waiting_takes.addresses()
    }

    /// How long leases last, while they say who serves an address.
    #[must_use]
    pub fn leases_in_force(&self) -> Option<Timing> {
        self.daemon.rules.lease().map(|lease| lease.timing)
    }

    /// How many numbers the nodes file in force uses.
    #[must_use]
    pub fn node_count(&self) -> u32 {
        self.daemon.state.nodes.len() as u32
    }

    /// The number of a node's address.
    #[must_use]
    pub fn find(&self, address: IpAddr) -> Option<Pnn> {
        self.daemon.state.find(address)
    }

    /// A number's address; none if the number is deleted or not in use.
    #[must_use]
    pub fn address(&self, pnn: Pnn) -> Option<IpAddr> {
        self.daemon.state.address(pnn)
    }

    /// A node's flags as we know them.
    #[must_use]
    pub fn flags(&self, pnn: Pnn) -> Option<NodeFlags> {
        self.daemon.state.node(pnn).map(|node| node.flags)
    }

    /// Whether we count a node as connected. We are always connected to ourselves.
    #[must_use]
    pub fn is_connected(&self, pnn: Pnn) -> bool {
        self.daemon.state.is_connected(pnn)
    }

    /// Whether another node is there: by leases its heartbeats say so, long before its connection ends.
    #[must_use]
    pub fn hears(&self, now: Instant, pnn: Pnn) -> bool {
        let by_leases = self.quorum.as_ref().filter(|_| self.daemon.rules.are_leases());
        self.is_connected(pnn)
            && by_leases.is_none_or(|quorum| {
                self.daemon.state.is_me(pnn)
                    || quorum.silence(now, pnn).is_some_and(|silence| silence < quorum.patience())
            })
    }

    /// How far this daemon has come.
    #[must_use]
    pub const fn runstate(&self) -> RunState {
        self.daemon.state.runstate
    }

    /// Whether a recovery is under way, or due.
    #[must_use]
    pub const fn recovery_mode(&self) -> RecoveryMode {
        self.daemon.state.recovery_mode
    }

    /// The generation a leader last gave us.
    #[must_use]
    pub const fn generation(&self) -> Generation {
        self.daemon.state.generation
    }

    /// The location masters a leader last gave us.
    #[must_use]
    pub fn vnn_map(&self) -> &[Pnn] {
        &self.daemon.state.vnn_map
    }

    /// What this node may be: as configured, less what others' databases forbid it.
    #[must_use]
    pub const fn capabilities(&self) -> Capabilities {
        self.daemon.config.capabilities
    }

    /// The leader that this node follows: itself if it leads.
    #[must_use]
    pub const fn leader(&self) -> Option<Pnn> {
        self.daemon.state.leader
    }

    /// Whether we believe an election is going on.
    #[must_use]
    pub const fn is_electing(&self) -> bool {
        self.recovery.is_electing()
    }

    /// Whether we believe we hold the cluster lock.
    #[must_use]
    pub const fn holds_lock(&self) -> bool {
        self.recovery.holds_lock()
    }

    /// The cluster lock's name, while an attempt to take it has been unanswered for more than a second.
    #[must_use]
    pub fn hanging_lock(&self) -> Option<&str> {
        self.daemon.config.cluster_lock.as_deref().filter(|_| self.recovery.lock_hangs())
    }

    /// The public addresses this node knows, in the order of GET_PUBLIC_IPS, as they are held in
    /// its own eyes.
    pub fn public_addresses(&self) -> impl ExactSizeIterator<Item = PublicView<'_>> {
        self.daemon.addresses.iter().map(|entry| PublicView {
            address: entry.address(),
            bits: entry.bits(),
            holder: entry.holder(),
            interface: entry.interface(),
        })
    }

    /// The public addresses that this node could serve now.
    pub fn could_serve(&self) -> impl Iterator<Item = IpAddr> {
        let daemon = &self.daemon;
        let could = daemon.addresses.could_serve(daemon.offers());
        could.filter(|address| !daemon.reconciler.refuses(*address))
    }

    /// Whether a public address is in this node's file.
    #[must_use]
    pub fn knows_public_address(&self, address: IpAddr) -> bool {
        self.daemon.addresses.get(address).is_some()
    }

    /// Where an operator last wanted an address, and when this node heard of it; none if a leader has placed it
    /// since.
    #[must_use]
    pub fn ordered_by_hand(&self, address: IpAddr) -> Option<(Pnn, Instant)> {
        self.daemon.placement.ordered(address)
    }

    /// For how long a node that takes part in leases has said nothing; none if it never spoke.
    #[must_use]
    pub fn silence(&self, now: Instant, of: Pnn) -> Option<Duration> {
        self.quorum.as_ref()?.silence(now, of)
    }

    /// Whether a node says that it could serve an address; none where leases do not ask that.
    #[must_use]
    pub fn offered_by(&self, node: Pnn, address: IpAddr) -> Option<Offer> {
        let lists = self.quorum.as_ref()?.lists_of(node, self.pnn()?)?;
        Some(match () {
            () if lists.rank(address).is_impaired() => Offer::Refused,
            () if lists.failed.contains(&address) => Offer::Failed,
            () if lists.offers.contains(&address) => Offer::Yes,
            () => Offer::No,
        })
    }

    /// Whether none of the interfaces that an address may be on here has a link.
    #[must_use]
    pub fn has_no_link_for(&self, address: IpAddr) -> bool {
        let addresses = &self.daemon.addresses;
        addresses.get(address).is_some_and(|entry| !addresses.is_available(entry))
    }

    /// Whether this node may have public addresses just now, if only those that no other can serve.
    #[must_use]
    pub fn may_serve(&self) -> bool {
        let daemon = &self.daemon;
        let is_held = daemon.rules.lease().is_none_or(|lease| lease.is_held);
        is_held && daemon.addresses.iter().next().is_some() && daemon.offers()
    }

    /// Grows at least ten times a second while a node lives that takes part in leases.
    #[must_use]
    pub fn heartbeats(&self, from: Pnn) -> u64 {
        self.daemon.lease_announcements.heartbeats(from)
    }

    /// Grows with each change of the public addresses, and sometimes without one: a copy is made anew when
    /// it differs.
    #[must_use]
    pub const fn public_address_changes(&self) -> u64 {
        self.daemon.addresses.changes()
    }

    /// Grows when a public address comes into this node's file or leaves it, and sometimes without that.
    #[must_use]
    pub const fn public_address_list_changes(&self) -> u64 {
        self.daemon.addresses.offers_changed()
    }

    /// The interfaces of its public addresses, and whether each has a link, as the monitor
    /// scripts said last.
    pub fn links(&self) -> impl Iterator<Item = (&str, bool)> {
        self.daemon.addresses.link_states()
    }

    /// The holder of a public address in this node's eyes; none if it is unknown here, or no node holds it.
    #[must_use]
    pub fn holder_of(&self, address: IpAddr) -> Option<Pnn> {
        self.daemon.addresses.get(address)?.holder()
    }

    /// Whether this node was told to stop and gives its addresses to others first.
    #[must_use]
    pub fn gives_away(&self) -> bool {
        self.daemon.gives_away()
    }

    /// Whether this node is changing a public address just now.
    #[must_use]
    pub fn is_changing(&self, address: IpAddr) -> bool {
        self.daemon.is_changing(address)
    }

    /// The nodes that its next takeover run, as leader, is to give addresses to even where nothing
    /// else moves: an operator changed what they can host.
    pub fn forced(&self) -> impl Iterator<Item = Pnn> {
        self.recovery.forced()
    }

    /// Until when takeover runs are off here, if they are.
    #[must_use]
    pub fn takeover_runs_off(&self) -> Option<Instant> {
        self.daemon.timers.at(super::super::context::Wake::TakeoverRunsOn)
    }

    /// Until when recoveries are off here, if they are.
    #[must_use]
    pub fn recoveries_off(&self) -> Option<Instant> {
        self.daemon.timers.at(super::super::context::Wake::RecoveriesOn)
    }

    /// What is configured.
    #[must_use]
    pub const fn config(&self) -> &Config {
        &self.daemon.config
    }
}
