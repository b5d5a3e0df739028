//! What a daemon runs beside its machine: the instructions for fence and guard, and the defence of its addresses.

use std::net::IpAddr;

use standin_base::defence::{Claim, Defence, Packet};
use standin_base::time::Instant;
use standin_cluster::{Fact, Fence, FenceInstructor, OtherHolder, Private};
use standin_leases::{Plant, Plants};
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::{HostId, Net};

use super::findings::FENCE_DEFEATED;
use super::{State, faults};
use crate::daemon::Simulated;

/// How many claims fit into the socket of a daemon that does not read them.
const UNREAD_MAX: usize = 256;

#[derive(Clone, Debug, Default)]
pub(super) struct Driver {
    /// The start of the daemon that this belongs to.
    life: u32,
    instructor: FenceInstructor,
    /// With the planted bug: the only addresses that are ever covered.
    first_cover: Option<Vec<IpAddr>>,
    defence: Defence,
    defended_revision: Option<[u64; 3]>,
    unread: Vec<Claim>,
    /// The deadline of the defence for which the model is woken.
    wakes_at: Option<Instant>,
    reported: Vec<(IpAddr, [u8; 6])>,
}

fn driver(world: &World<impl Simulated>, host: HostId) -> &Driver {
    &world.host(host).attachment.get::<State>().driver
}

fn driver_mut(world: &mut World<impl Simulated>, host: HostId) -> &mut Driver {
    &mut world.attachment(host).get_mut::<State>().driver
}

/// The machine has handled an input.
pub(super) fn turned(world: &mut World<impl Simulated>, host: HostId, now: Instant, plants: Plants) {
    let life = world.host(host).lives;
    let Some((machine, attachment)) = world.machine_and_attachment(host) else { return };
    let (cluster, it) = (machine.cluster(), &mut attachment.get_mut::<State>().driver);
    if it.life != life {
        *it = Driver { life, ..Driver::default() };
    }
    // It stays attached while the daemon does not rely on it.
    let has_packet_fence = cluster.fence() == Some(Fence::Packets)
        || cluster.fence_fallback().map(Private::for_operator) == Some(FENCE_DEFEATED);
    let mut instructions = it.instructor.follow(cluster, has_packet_fence);
    if let Some(cover) = instructions.cover.as_mut().filter(|cover| !cover.addresses.is_empty())
        && plants.has(Plant::AddedAddressIsNotFenced)
    {
        let first = it.first_cover.get_or_insert_with(|| cover.addresses.clone());
        cover.addresses.retain(|address| first.contains(address));
    }

    it.defence.set_lease(now, cluster.defence_lease());
    it.defence.set_provisional(cluster.provisional_addresses());
    let revision = cluster.defended_revision();
    if it.defended_revision.replace(revision) != Some(revision) {
        it.defence.hold(&cluster.defended_places());
    }
    let mut facts = Vec::new();
    if !it.defence.other_holders(now).eq(it.reported.iter().copied()) {
        it.reported = it.defence.other_holders(now).collect();
        facts.push(Fact::OtherHolders(
            it.reported.iter().map(|(address, mac)| holder(*address, *mac)).collect(),
        ));
    }
    facts.extend(it.defence.take_provisional_claim().then_some(Fact::ProvisionalClaimed));
    let has_work = !it.unread.is_empty() || it.defence.next_deadline().is_some();

    world.instruct_fence(host, instructions, has_packet_fence);
    facts.into_iter().for_each(|fact| world.report_soon(host, fact));
    if has_work {
        defend(world, host, now);
    }
}

/// A claim may have arrived, or a deadline have come. A daemon that is held up continues with its next input.
pub(super) fn wake(world: &mut World<impl Simulated>, host: HostId) {
    let there = world.host(host);
    let runs = there.brisk() && there.lives == driver(world, host).life;
    if let Some(now) = there.machine_time(world.now()).filter(|_| runs) {
        defend(world, host, now);
    }
}

fn defend(world: &mut World<impl Simulated>, host: HostId, now: Instant) {
    let it = driver_mut(world, host);
    for claim in std::mem::take(&mut it.unread) {
        it.defence.claimed(now, claim);
    }
    while let Some(packet) = driver_mut(world, host).defence.poll(now) {
        let (Packet::Announcement(address, interface) | Packet::Probe(address, interface)) = &packet;
        if !world.host(host).answers_for(*address) {
            continue;
        }
        if matches!(packet, Packet::Probe(..)) || faults(world, host).drops_announcements {
            probe(world, host, *address);
        } else {
            super::announcements::send_whole(world, host, interface, *address);
        }
    }
    let it = driver_mut(world, host);
    let next = it.defence.next_deadline();
    if std::mem::replace(&mut it.wakes_at, next) != next
        && let Some(next) = next
    {
        world.wake_model_at(world.now() + next.since(now));
    }
}

/// A host claims an address by a broadcast.
pub(super) fn claim(world: &mut World<impl Simulated>, host: HostId, address: IpAddr) {
    let others: Vec<_> = world.public_holders(address).filter(|other| reaches(world, host, *other)).collect();
    others.into_iter().for_each(|other| receive(world, other, (host, address), true));
}

pub(super) fn probe(world: &mut World<impl Simulated>, host: HostId, address: IpAddr) {
    let others: Vec<_> = answering(world, host, address).collect();
    others.into_iter().for_each(|other| receive(world, host, (other, address), false));
}

/// The hosts that receive a probe on the clients' network, and whose answer arrives.
pub(super) fn answering(
    world: &World<impl Simulated>,
    host: HostId,
    address: IpAddr,
) -> impl Iterator<Item = HostId> {
    world
        .public_holders(address)
        .filter(move |other| reaches(world, host, *other) && reaches(world, *other, host))
}

fn reaches(world: &World<impl Simulated>, from: HostId, to: HostId) -> bool {
    from != to && world.network().open(Net::Public, from, to)
}

fn receive(world: &mut World<impl Simulated>, host: HostId, (from, address): (HostId, IpAddr), to_all: bool) {
    let it = driver_mut(world, host);
    if let Some(interfaces) = it.defence.held().get(&address).filter(|_| it.unread.len() < UNREAD_MAX) {
        it.unread.push(Claim { address, interface: interfaces[0].clone(), mac: mac(from), to_all });
        world.wake_model_at(world.now());
    }
}

pub(super) const fn mac(host: HostId) -> [u8; 6] {
    [2, 0, 0, 0, 0, host.0 as u8]
}

pub(super) fn holder(address: IpAddr, mac: [u8; 6]) -> OtherHolder {
    OtherHolder::new(address, mac.map(|byte| format!("{byte:02x}")).join(":"))
}
