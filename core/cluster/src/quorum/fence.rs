//! Switches between two fences when the packet fence fails or recovers.
//!
//! A *fence* silences this host's addresses when its lease ends, even if the daemon hangs. The *packet fence* drops their
//! packets in the kernel. The *guard* is a separate process that removes them, which takes longer. Heartbeats must request
//! grants that cover the delay of the fence in use, so a change of fence is also a change of timing.
//!
//! These methods belong to `Pace` (`timing.rs`), which has the `fence` in use; its `follow_timing` gives the leases the
//! timing for that fence. `HostFacts::fence_failure` is the host's last report of why the packet fence is not effective, and
//! `Settings::wants_packet_fence` says whether this node is to use that fence at all.
//!
//! `node/inputs.rs` calls `follow_packet_fence`, and `node/settle.rs` calls `update_address_keeping`.

use standin_base::private::Private;
use standin_base::time::Duration;
use standin_leases::Plant;

use super::Quorum;
use super::timing::Pace;
use crate::api::config::Fence;
use crate::api::notice::Notice;
use crate::changes::Changed;
use crate::context::Context;
use crate::host_facts::HostFacts;
use crate::settings::Settings;
use crate::transport::peers::Peers;

/// How long after the end of a lease its addresses stay behind the packet fence. Meanwhile programs on this host reach them
/// here, and not on their new holder.
const KEEP_FOR: Duration = Duration::from_secs(3);

impl Pace {
    /// Relies on the packet fence while the host reports it as effective, and on the guard otherwise.
    pub(crate) fn follow_packet_fence(
        &mut self,
        cx: &mut Context<'_>,
        settings: &Settings,
        host: &HostFacts,
        peers: &Peers,
        quorum: &mut Quorum,
    ) -> Changed {
        // With the planted bug, which the simulator must find, the short grants of the packet fence stay although it has
        // failed.
        if !settings.wants_packet_fence() || settings.plants.has(Plant::FailedFenceIsTrusted) {
            return Changed::NOTHING;
        }

        let fence = if host.fence_failure.is_some() { Fence::Guard } else { Fence::Packets };
        if fence == self.fence {
            return Changed::NOTHING;
        }

        self.fence = fence;
        // `required` is only a field of the JSON log: neither the text nor the level depends on it. At the start, `boot.rs` sets
        // it if the configuration names a fence. A later switch always sets it, whatever the configuration says.
        cx.notice(Notice::FenceChosen { fence, packets_failed: host.fence_failure.clone(), required: true });
        self.follow_timing(cx, settings, peers, quorum)
    }

    /// Why the guard is used in place of the packet fence, if it is.
    pub(crate) fn fallback_reason<'a>(
        &self,
        host: &'a HostFacts,
        settings: &Settings,
    ) -> Option<&'a Private> {
        let has_fallen_back = self.fence == Fence::Guard && settings.wants_packet_fence();
        if has_fallen_back { host.fence_failure.as_ref() } else { None }
    }

    /// Decides whether addresses stay on the host for a while after a lease ends. Their connections then survive if the
    /// leader assigns them to this node again.
    pub(crate) fn update_address_keeping(&self, is_stopping: bool, host: &HostFacts, quorum: &mut Quorum) {
        // Only a working packet fence silences an address that is still on the host.
        let is_fenced = self.fence == Fence::Packets && host.fence_failure.is_none();
        let may_serve_again = !is_stopping && !quorum.membership.is_removed();

        // Zero switches the keeping off.
        let span = if is_fenced && may_serve_again { KEEP_FOR } else { Duration::ZERO };
        quorum.leases.keep_addresses(span, &mut quorum.effects);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{Harness, startup};

    #[test]
    fn the_guard_is_used_while_the_packet_fence_fails() {
        let mut harness = Harness::default();
        let settings = Settings::new(&startup());
        let peers = Peers::for_test();
        let mut quorum = Quorum::for_test();
        let mut pace = Pace::new(&startup(), Fence::Packets);

        for (failure, fence) in [(Some(Private::new("detached")), Fence::Guard), (None, Fence::Packets)] {
            let host = HostFacts { fence_failure: failure.clone(), ..HostFacts::default() };
            _ = pace.follow_packet_fence(&mut harness.at(1), &settings, &host, &peers, &mut quorum);
            assert_eq!(pace.fence(), fence);
            assert_eq!(pace.fallback_reason(&host, &settings), failure.as_ref());
        }
    }
}
