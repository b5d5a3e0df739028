//! The packet fence: a host's kernel drops the packets of covered addresses once their lease has ended.

use std::collections::BTreeSet;
use std::net::IpAddr;

use standin_base::fencing::Instructions;
use standin_base::machine::{AddressLease, Machine};
use standin_base::time::{Duration, Instant};

use super::World;
use super::host::Host;
use super::ids::{HostId, Net};

/// An attached packet fence. It outlives a daemon that is killed.
#[derive(Clone, Debug, Default)]
pub(super) struct PacketFence {
    open: bool,
}

/// The addresses of which a daemon has told its fence and its guard.
#[derive(Clone, Debug, Default)]
pub(super) struct FencedAddresses {
    pub(super) covered: BTreeSet<IpAddr>,
    /// Dropped even while the fence is open.
    blocked: BTreeSet<IpAddr>,
}

impl<M: Machine> Host<M> {
    /// Whether the packet fence drops the packets of an address.
    #[doc(hidden, alias = "internal")]
    pub fn drops_packets_of(&self, address: IpAddr) -> bool {
        let drops = |fence: &PacketFence| !fence.open || self.fenced.blocked.contains(&address);
        !self.fence_defeated
            && self.packet_fence.as_ref().is_some_and(drops)
            && self.fenced.covered.contains(&address)
    }

    /// Whether a packet fence is attached and effective.
    #[doc(hidden, alias = "internal")]
    pub const fn has_packet_fence(&self) -> bool {
        self.packet_fence.is_some() && !self.fence_defeated
    }

    /// Whether the kernel keeps addresses off the network without the help of any process.
    #[doc(hidden, alias = "internal")]
    pub const fn has_kernel_fencing(&self) -> bool {
        self.has_packet_fence() || self.expires
    }

    /// Whether a watched address answers on the public network.
    #[doc(hidden, alias = "internal")]
    pub fn answers_for(&self, address: IpAddr) -> bool {
        let is_public = self.kernel.net_of(address) == Some(Net::Public);
        self.awake() && is_public && self.kernel.usable(address) && !self.drops_packets_of(address)
    }
}

impl<M: Machine> World<M> {
    /// Applies what a daemon tells its fence and its guard after an input.
    #[doc(hidden, alias = "internal")]
    pub fn instruct_fence(&mut self, host: HostId, told: Instructions, has_packet_fence: bool) {
        let there = &mut self.hosts[host.index()];
        let Some(process) = &there.process else { return };
        let (born, lease) = (process.born, process.machine.address_lease());
        let now = Instant(there.clock.read(self.now).since(born).0);
        let mut differs = told.cover.is_some();
        if let Some(cover) = told.cover {
            there.fenced.covered = cover.addresses.into_iter().collect();
        }
        differs |= told.blocking.is_some_and(|change| change.apply(&mut there.fenced.blocked));
        if has_packet_fence && let Some(end) = told.open_until {
            let fence = there.packet_fence.get_or_insert_default();
            // It closes by itself, with the lag that the lease allows for.
            differs |= now < end && !std::mem::replace(&mut fence.open, true);
        }
        if differs && there.packet_fence.is_some() {
            self.packet_fence_changed(host);
        }
        if let Some(keeps) = told.keep_for {
            self.keep_addresses_for(host, keeps);
        }
        if let Some(renewal) = told.renew_lifetimes {
            self.renew_lifetimes(host, now, &renewal);
        }
        let read_from_fence = told.open_until.filter(|_| self.host(host).guard.keeps > Duration::ZERO);
        if let Some((end, lease)) = told.guard_until.or(read_from_fence).zip(lease) {
            self.tell_guard(host, born, AddressLease { end, ..lease });
        }
    }

    /// Another program defeats a host's packet fence, or stops doing so. Returns whether that is a change.
    #[doc(hidden, alias = "internal")]
    pub fn set_fence_defeated(&mut self, host: HostId, defeated: bool) -> bool {
        let differs = std::mem::replace(&mut self.hosts[host.index()].fence_defeated, defeated) != defeated;
        if differs {
            self.packet_fence_changed(host);
            self.guard_sees(host);
        }
        differs
    }

    pub(super) fn close_packet_fence(&mut self, host: HostId) {
        if let Some(fence) = self.hosts[host.index()].packet_fence.as_mut().filter(|fence| fence.open) {
            fence.open = false;
            self.packet_fence_changed(host);
        }
    }

    pub(super) fn detach_packet_fence(&mut self, host: HostId) {
        if self.hosts[host.index()].packet_fence.take().is_some() {
            self.packet_fence_changed(host);
        }
    }

    fn packet_fence_changed(&mut self, host: HostId) {
        self.hosts[host.index()].kernel.touch();
        self.changed();
    }
}
