//! Shows rules the lease messages that daemons send. Each leaves as a datagram, even if it is also sent by TCP.

use std::cell::RefCell;
use std::rc::Rc;

use standin_base::machine::Datagram;
use standin_base::time::Instant;
use standin_cluster::Cluster;
use standin_leases::Plants;
use standin_leases::message::{Envelope, Message};
use standin_sim_engine::world::World;
use standin_sim_engine::world::disk::Disk;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

use super::observer::Observer;
use crate::daemon::{Simulated, daemon};

/// A message to one host. The observer has not yet seen what its sender has logged at the same moment.
pub(crate) struct Sent<'a> {
    pub(crate) host: HostId,
    pub(crate) to: HostId,
    /// How many daemons the sender's host has started.
    pub(crate) life: u32,
    pub(crate) at: Moment,
    /// The sender's clock, which counts from its start.
    pub(crate) clock: Instant,
    /// Whether no input waits for the sender.
    pub(crate) is_caught_up: bool,
    /// The sender, after the input that has caused the message.
    pub(crate) daemon: &'a Cluster,
    pub(crate) disk: &'a Disk,
    pub(crate) envelope: &'a Envelope,
    /// The whole datagram.
    pub(crate) bytes: &'a [u8],
}

pub(crate) type Reader = Box<dyn Fn(&Observer, &Sent<'_>)>;

/// Whether rules get messages and beacons. By default a planted bug has to show its harm, not only the rule that it breaks.
pub(crate) fn is_read(seen: &Observer) -> bool {
    seen.layout.plants == Plants::default() || seen.layout.checks_messages
}

/// Connects the observer's readers to the world, unless that has been done.
pub(crate) fn connect<M: Simulated>(observer: &Rc<RefCell<Observer>>, world: &World<M>) {
    let readers = std::mem::take(&mut observer.borrow_mut().readers);
    if readers.is_empty() || !is_read(&observer.borrow()) {
        return;
    }
    let observer = Rc::clone(observer);
    world.tap_datagrams(Box::new(move |world, host, all| {
        read(&observer.borrow(), &readers, world, host, all);
    }));
}

fn read(seen: &Observer, readers: &[Reader], world: &World<impl Simulated>, host: HostId, all: &[Datagram]) {
    let (there, at) = (world.host(host), world.now());
    let Some((daemon, clock)) = daemon(world, host) else { return };
    let (life, is_caught_up, disk) = (there.lives, there.caught_up(), &there.disk);
    for copies in all.chunk_by(|one, next| one.bytes == next.bytes) {
        let Ok(envelope) = &Message::decode(&copies[0].bytes) else {
            continue;
        };
        // The copies for a second path have no node address.
        for to in copies.iter().filter_map(|copy| seen.layout.host_at(copy.peer.ip())) {
            let sent = Sent {
                host,
                to,
                life,
                at,
                clock,
                is_caught_up,
                daemon,
                disk,
                envelope,
                bytes: &copies[0].bytes,
            };
            readers.iter().for_each(|reader| reader(seen, &sent));
        }
    }
}
