//! What the faults that a host has now mean for the rules.

use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::HostId;

use crate::daemon::Simulated;
use crate::{host, reach};

/// Whether a host has a fault that shows only when it acquires an address.
pub(crate) fn fails_on_demand(world: &World<impl Simulated>, host: HostId) -> bool {
    let (faults, there) = (host::faults(world, host), world.host(host));
    faults.drops_announcements
        || faults.refuses_routes
        || !faults.units.is_empty()
        || faults.provider.is_some()
        || there.kernel.refuses_addresses
        || crate::script_faults::refuses_addresses(&there.scripts).is_some()
}

/// Whether a check fails, or the service behind one has stopped.
pub(crate) fn fails_a_check(world: &World<impl Simulated>, host: HostId) -> bool {
    let faults = host::faults(world, host);
    !faults.stopped.is_empty() || !faults.checks.is_empty()
}

/// Whether a service hangs, or has stopped while its check is not watched.
pub(crate) fn hides_a_failed_service(
    world: &World<impl Simulated>,
    host: HostId,
    is_watched: impl Fn(&String) -> bool,
) -> bool {
    let faults = host::faults(world, host);
    !faults.hung.is_empty() || !faults.stopped.iter().all(is_watched)
}

pub(crate) fn lacks_uplink(world: &World<impl Simulated>, host: HostId) -> bool {
    host::faults(world, host).lacks_uplink
}

/// Whether the client may miss a host's announcements.
pub(crate) fn is_unheard(world: &World<impl Simulated>, host: HostId) -> bool {
    !reach::reaches_client(world, host) || host::faults(world, host).drops_announcements
}

pub(crate) fn receives_beacons(world: &World<impl Simulated>, host: HostId, interface: &str) -> bool {
    host::faults(world, host).receives_beacons(interface)
}

/// Whether beacons pass an interface in both directions.
pub(crate) fn passes_beacons(world: &World<impl Simulated>, host: HostId, interface: &str) -> bool {
    host::faults(world, host).sends_beacons(interface) && receives_beacons(world, host, interface)
}
