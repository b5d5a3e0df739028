//! What follows when the packet fence fails or recovers.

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
        if !settings.wants_packet_fence() || settings.plants.has(Plant::FailedFenceIsTrusted) {
            return Changed::NOTHING;
        }
        let fence = if host.fence_failure.is_some() { Fence::Guard } else { Fence::Packets };
        if fence != self.fence {
            self.fence = fence;
            cx.notice(Notice::FenceChosen {
                fence,
                packets_failed: host.fence_failure.clone(),
                required: true,
            });
            return self.follow_timing(cx, settings, peers, quorum);
        }
        Changed::NOTHING
    }

    /// Why the guard is used in place of the packet fence.
    pub(crate) fn fallback_reason<'a>(&self, host: &'a HostFacts, settings: &Settings) -> Option<&'a str> {
        host.fence_failure.as_deref().filter(|_| settings.wants_packet_fence() && self.fence == Fence::Guard)
    }

    /// Lets the leases keep addresses during a lapse while the packet fence can be relied on to silence them.
    pub(crate) fn follow_keeping(&self, is_stopping: bool, host: &HostFacts, quorum: &mut Quorum) {
        let is_fenced = self.fence == Fence::Packets && host.fence_failure.is_none();
        let keeps = is_fenced && !is_stopping && !quorum.membership.is_removed();
        let span = if keeps { KEEP_FOR } else { Duration::ZERO };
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
        let (settings, peers, mut quorum) =
            (Settings::new(&startup()), Peers::for_test(), Quorum::for_test());
        let mut pace = Pace::new(&startup(), Fence::Packets);
        for (failure, fence) in [(Some("detached"), Fence::Guard), (None, Fence::Packets)] {
            let host = HostFacts { fence_failure: failure.map(Into::into), ..HostFacts::default() };
            _ = pace.follow_packet_fence(&mut harness.at(1), &settings, &host, &peers, &mut quorum);
            assert_eq!((pace.fence(), pace.fallback_reason(&host, &settings)), (fence, failure));
        }
    }
}
