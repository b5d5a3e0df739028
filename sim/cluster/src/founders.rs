//! The mark that `standin apply --no-start` leaves on a host's disk.

use std::net::IpAddr;

use standin_sim_engine::world::World;
use standin_sim_engine::world::disk::Disk;
use standin_sim_engine::world::ids::HostId;

use crate::daemon::Simulated;
use crate::host;

/// It has a line for each of the nodes of which a majority may found a cluster.
const MARK: &str = "founders";

/// Leaves the mark for the nodes of the host's file.
pub(crate) fn mark(world: &mut World<impl Simulated>, host: HostId) {
    let lines: Vec<String> = host::files(world, host).config.nodes.iter().map(IpAddr::to_string).collect();
    world.disk(host).edit(MARK, lines.join("\n").as_bytes());
}

/// An operator removes or replaces the host's node list. The daemon that stored that list has deleted the mark.
pub(crate) fn forget(world: &mut World<impl Simulated>, host: HostId) {
    world.disk(host).remove(MARK);
}

/// The nodes of the mark, as a daemon finds it at its start.
pub(crate) fn read(disk: &Disk) -> Vec<IpAddr> {
    if disk.read(host::NODE_LIST).is_ok() {
        return Vec::new();
    }

    let text = String::from_utf8_lossy(disk.read(MARK).unwrap_or_default());
    text.lines().map(|line| line.parse().expect("`mark` writes addresses")).collect()
}
