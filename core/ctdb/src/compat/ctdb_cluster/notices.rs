//! The cluster machine's notices as CTDB's.

use standin_cluster::{self as cluster, Notice as From, RequestOrigin};

use crate::notice::{AddressFault, By, Cause, FlagsCause, Notice, Obstacle, Stop};
use crate::types::{NodeFlags, Pnn, RunState};

/// `None` if CTDB has no such notice.
#[expect(clippy::wildcard_enum_match_arm, reason = "a notice that is added later was never CTDB's")]
pub(super) fn translate(notice: From) -> Option<Notice> {
    let flags = |flags: cluster::NodeFlags| NodeFlags::from_bits_retain(flags.bits());
    Some(match notice {
        From::Listening { node, address } => Notice::Listening { pnn: Pnn(node), address },
        From::RunState { to: "Running" } => Notice::RunStateReached { to: RunState::Running },
        From::RunState { .. } => Notice::RunStateReached { to: RunState::Shutdown },
        From::NodeUp { node, .. } => Notice::NodeConnected { pnn: Pnn(node) },
        From::NodeDown { node, .. } | From::NodeStopped { node, .. } => {
            Notice::NodeDead { pnn: Pnn(node), cause: Cause::Silence }
        }
        From::NodeUnreachable { node, at, since, why } => {
            Notice::NodeUnreachable { pnn: Pnn(node), at, since, why: Obstacle::Dial(why) }
        }
        From::StrangerRefused { from } => Notice::StrangerRefused { from },
        From::FrameRefused { node, error, .. } => Notice::FrameRefused { pnn: Pnn(node), error },
        From::FlagsChanged { node, from, to, cause, .. } => {
            let cause = match cause {
                cluster::FlagsCause::Monitor => FlagsCause::Monitor,
                cluster::FlagsCause::Ban => FlagsCause::Ban,
                cluster::FlagsCause::BanEnd => FlagsCause::BanEnd,
                cluster::FlagsCause::Told(RequestOrigin::Client) => FlagsCause::Told(By::Client),
                cluster::FlagsCause::Told(RequestOrigin::Node(node)) => FlagsCause::Told(By::Node(Pnn(node))),
                cluster::FlagsCause::Itself | cluster::FlagsCause::Told(_) | _ => FlagsCause::Itself,
            };
            Notice::FlagsChanged { pnn: Pnn(node), from: flags(from), to: flags(to), cause }
        }
        From::LeaderChanged { from, to, .. } => {
            Notice::LeaderChanged { from: from.map(Pnn), to: to.map(Pnn) }
        }
        From::LeaseAcquired => Notice::LeaseTaken,
        From::LeaseLost => Notice::LeaseLost,
        From::Elected => Notice::LeasesLed,
        From::LeaseEnded { node, .. } => Notice::LeaseEnded { pnn: Pnn(node) },
        From::HeartbeatsMissing { node, at } => Notice::HeartbeatsMissing { pnn: Pnn(node), at },
        From::ClockApart { node, millionths, .. } => Notice::ClockApart { pnn: Pnn(node), millionths },
        From::ServedElsewhere { at } => Notice::ServedElsewhere { at },
        From::NodesChanged { count, added, removed } => {
            Notice::NodesReloaded { count, added, deleted: 0, undeleted: 0, changed: 0, removed }
        }
        From::NodesWait { at } => Notice::NodesWait { at },
        From::NodesNotStored { error } => Notice::NodesNotKept { error },
        From::LeftCluster => Notice::LeftCluster,
        From::LinkDown { interface } => Notice::LinkDown { interface: interface.into() },
        From::LinkUp { interface } => Notice::LinkUp { interface: interface.into() },
        From::Acquiring { address, interface } => Notice::Taking { address, interface: interface.into() },
        From::Acquired { address, interface } => Notice::Taken { address, interface: interface.into() },
        From::AcquireFailed { address } => Notice::TakeFailed { address, status: -1 },
        From::Announcing { address } => Notice::Announcing { address },
        From::Relocating { address, from, to } => {
            Notice::Updating { address, from: Some(from.into()), to: to.into() }
        }
        From::Relocated { address, to } => Notice::Updated { address, to: to.into() },
        From::AddressMissing { address } => Notice::AddressWrong { address, fault: AddressFault::Missing },
        From::Releasing { address } => Notice::Releasing { address },
        From::Released { address } => Notice::Released { address, holder: None },
        From::AddressesReloaded { added, removed } => Notice::AddressesReloaded { added, removed },
        From::Stopping => Notice::Stopping(Stop::Ordered),
        From::HandingOver { held } => Notice::Leaving { held },
        From::HandoverTimedOut { held } => Notice::LeftLate { held },
        From::Woke { slept } => Notice::Woke { slept },
        _ => return None,
    })
}
