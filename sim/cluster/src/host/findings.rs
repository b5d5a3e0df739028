//! What a daemon finds when it looks at its host, and at the clients' link.

use standin_base::host;
use standin_cluster::{Done, Fact};
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::HostId;

use super::{activity_mut, driver};
use crate::daemon::Simulated;
use crate::settings::Layout;

/// Why a packet fence that was defeated is not effective.
pub(super) const FENCE_DEFEATED: &str = "another program's filter runs first";
/// What a simulated host reports of a bridge without an uplink.
pub(crate) const NO_UPLINK: &str = "has no working uplink";

/// What a daemon finds when it reads its packet fence back.
pub(crate) fn packet_fence_state(
    layout: &Layout,
    world: &World<impl Simulated>,
    host: HostId,
) -> Result<(), String> {
    match () {
        () if layout.no_packet_fence.contains(&host) => Err("the kernel has no CLS_BPF".to_owned()),
        () if world.host(host).fence_defeated => Err(FENCE_DEFEATED.to_owned()),
        () => Ok(()),
    }
}

/// What a daemon finds when it looks at its bridges.
pub(crate) fn interface_problems(interfaces: &[String], lacks_uplink: bool) -> Fact {
    let bridges = interfaces.iter().filter(|_| lacks_uplink);
    Fact::InterfaceProblems(bridges.map(|name| (name.clone(), NO_UPLINK.to_owned())).collect())
}

pub(super) fn find_holders(world: &mut World<impl Simulated>, host: HostId, places: &[host::Placed]) -> Done {
    let holder = |place: &host::Placed| {
        let other = driver::answering(world, host, place.address).next()?;
        Some(driver::holder(place.address, driver::mac(other)))
    };
    let holders: Vec<_> = places.iter().filter_map(holder).collect();
    activity_mut(world, host).unanswered_probes += u32::from(holders.is_empty());
    Done::Holders(Ok(holders))
}

pub(crate) fn endpoint_failure(is_blocked: bool) -> Fact {
    Fact::EndpointFailure(is_blocked.then(|| "[::]:4382: Address already in use".to_owned()))
}
