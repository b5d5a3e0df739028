//! What follows when the packet fence fails or recovers, and when the host drops its own announcements.

use core::net::IpAddr;

use standin_base::time::Duration;
use standin_leases::Plant;

use super::Node;
use crate::config::Fence;
use crate::context::Context;
use crate::notice::Notice;

/// How long after the end of a lease its addresses stay behind the packet fence. Meanwhile programs on this host reach them
/// here, and not on their new holder.
const KEEP_FOR: Duration = Duration::from_secs(3);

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

    pub(crate) fn fence_fallback(&self) -> Option<&str> {
        self.host
            .fence_failure
            .as_deref()
            .filter(|_| self.wants_packet_fence() && self.fence.0 == Fence::Guard)
    }

    const fn wants_packet_fence(&self) -> bool {
        matches!(self.fence.1, None | Some(Fence::Packets))
    }

    /// Lets the leases keep addresses during a lapse while the packet fence can be relied on to silence them.
    pub(super) fn follow_keeping(&mut self) {
        let is_fenced = self.fence.0 == Fence::Packets && self.host.fence_failure.is_none();
        let keeps = is_fenced && !self.shutdown.has_begun() && !self.quorum.membership.is_removed();
        let span = if keeps { KEEP_FOR } else { Duration::ZERO };
        self.quorum.leases.keep_addresses(span, &mut self.quorum.effects);
    }

    pub(super) fn announcement_dropped(&mut self, cx: &mut Context<'_>, address: IpAddr) {
        // Without a lease this node's own fence drops them.
        if self.quorum.leases.serves(address) && !self.plants.has(Plant::UnannouncedAddressIsKept) {
            self.local.announcement_dropped(cx, address);
        }
    }
}
