//! The packets of announcements, as the client and the other hosts receive them.

use std::net::IpAddr;

use standin_base::machine::JobId;
use standin_cluster::{AnnouncementPart, Done, Job};
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::HostId;

use super::{QUICK, activity_mut, driver, faults};
use crate::daemon::Simulated;

/// Begins a job. Returns it if the host's network is to send a request or a reply for it.
pub(super) fn start(world: &mut World<impl Simulated>, host: HostId, job: JobId, what: Job) -> Option<Job> {
    let (address, part) = if let Job::AnnouncePart { address, part, .. } = what {
        (address, Some(part))
    } else if let Job::Announce { address, .. } = what {
        (address, None)
    } else {
        return Some(what);
    };
    if part == Some(AnnouncementPart::Probe) {
        probe(world, host, address);
        return None;
    }
    if faults(world, host).drops_announcements {
        if part.is_none() {
            probe(world, host, address);
        }
        // A draw would change the delays of all other jobs.
        world.finish_after(host, job, QUICK.1, Done::AnnouncementDropped(address));
        return None;
    }
    let now = world.now();
    let activity = activity_mut(world, host);
    activity.announced = now;
    activity.whole_announcements.extend(part.is_none().then_some(address));
    Some(what)
}

/// Sends a whole announcement at once.
pub(super) fn send_whole(world: &mut World<impl Simulated>, host: HostId, interface: &str, address: IpAddr) {
    activity_mut(world, host).whole_announcements.insert(address);
    world.announce(host, interface, address);
}

/// A request or a reply has left a host, and the client has had it.
pub(super) fn sent(world: &mut World<impl Simulated>, host: HostId, address: IpAddr) {
    driver::claim(world, host, address);
    if activity_mut(world, host).whole_announcements.remove(&address) {
        if address.is_ipv4() {
            world.client_receives_arp(host, Some(address));
        }
        probe(world, host, address);
    }
}

fn probe(world: &mut World<impl Simulated>, host: HostId, address: IpAddr) {
    world.client_receives_arp(host, None);
    driver::probe(world, host, address);
}
