//! What follows when the packet fence fails or recovers, and when the host drops its own announcements.

use core::net::IpAddr;

use super::Node;
use crate::cluster::config::Fence;
use crate::cluster::context::Context;
use crate::cluster::notice::Notice;
use crate::leases::Plant;

impl Node {
    /// Relies on the packet fence while the host reports it as effective, and on the guard otherwise.
    pub(super) fn follow_packet_fence(&mut self, cx: &mut Context<'_>) {
        if !self.wants_packet_fence() || self.plants.has(Plant::FailedFenceIsTrusted) {
            return;
        }
        let fence = if self.host.fence_failure.is_some() { Fence::Guard } else { Fence::Packets };
        if fence != self.fence.0 {
            self.fence.0 = fence;
            cx.notice(Notice::FenceChosen {
                fence,
                packets_failed: self.host.fence_failure.clone(),
                required: true,
            });
            self.follow_timing(cx);
        }
    }

    pub(in crate::cluster) fn fence_fallback(&self) -> Option<&str> {
        self.host
            .fence_failure
            .as_deref()
            .filter(|_| self.wants_packet_fence() && self.fence.0 == Fence::Guard)
    }

    const fn wants_packet_fence(&self) -> bool {
        matches!(self.fence.1, None | Some(Fence::Packets))
    }

    /// Requests the grants that the configuration and the fence call for.
    pub(super) fn follow_timing(&mut self, cx: &Context<'_>) {
        let timing = self.config.lease_timing(self.endpoint.ip(), self.fence.0);
        if core::mem::replace(&mut self.timing, timing) != timing {
            self.quorum.leases.set_timing(cx.now, timing);
        }
    }

    pub(super) fn announcement_dropped(&mut self, cx: &mut Context<'_>, address: IpAddr) {
        // Without a lease this node's own fence drops them.
        if self.quorum.leases.serves(address) && !self.plants.has(Plant::UnannouncedAddressIsKept) {
            self.local.announcement_dropped(cx, address);
        }
    }
}
