//! The packet fence: a host's kernel drops the packets of watched addresses once their lease has ended.

use std::net::IpAddr;

use standin_base::machine::Machine;

use super::World;
use super::host::Host;
use super::host_model::Fencing;
use super::ids::{HostId, Net};

/// An attached packet fence. It outlives a daemon that is killed.
#[derive(Clone, Debug, Default)]
pub(super) struct PacketFence {
    open: bool,
    /// Dropped even while the fence is open.
    blocked: Vec<IpAddr>,
    /// The daemon's life and its revision of `blocked`. Like the real driver, this reads them only when that changes.
    revision: Option<(u32, u64)>,
}

impl<M: Machine> Host<M> {
    /// Whether the packet fence drops the packets of a watched address.
    pub(super) fn drops_packets_of(&self, address: IpAddr) -> bool {
        let drops = |fence: &PacketFence| !fence.open || fence.blocked.contains(&address);
        !self.fence_defeated && self.packet_fence.as_ref().is_some_and(drops)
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
    /// Sets the host up for the fence that its machine has chosen; called after every input.
    pub(super) fn follow_fence(&mut self, host: HostId, has_lease: bool) {
        let there = &mut self.hosts[host.index()];
        let (Some(model), Some(process)) = (&self.model, &there.process) else { return };
        match model.fence(&process.machine) {
            Fencing::Guard => {}
            Fencing::Lifetimes => self.start_lifetimes(host),
            Fencing::Packets(blocked, revision) => {
                let fence = there.packet_fence.get_or_insert_default();
                let revision = (there.lives, revision);
                let differs =
                    fence.revision.replace(revision) != Some(revision) && !fence.blocked.iter().eq(blocked);
                if differs {
                    fence.blocked = blocked.iter().copied().collect();
                }
                // It closes by itself, with the lag that the lease allows for.
                if has_lease && !fence.open || differs {
                    fence.open |= has_lease;
                    self.packet_fence_changed(host);
                }
            }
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
