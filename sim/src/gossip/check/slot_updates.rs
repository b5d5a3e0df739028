//! UPDATE: a node that claims a slot which another owns by a later epoch is told so by every node
//! that knows this and has a link to it.

use standin_core::sorted::SortedMap;
use std::rc::Rc;

use standin_core::gossip::Gossip;
use standin_core::gossip::types::{Epoch, NodeId};
use standin_core::time::Duration;

use super::super::cluster_setup::Cluster;
use super::super::facts::{all_up, known};
use super::{SLACK, observation, slot_ownership, stretched};
use crate::check::{Checker, Violation};
use crate::kit_helpers::name_and_promise;
use crate::world::ids::{HostId, Net};
use crate::world::network::Weather;
use crate::world::time::Moment;
use crate::world::{News, World};

/// The checker.
#[derive(Debug)]
pub(super) struct SlotUpdates {
    cluster: Rc<Cluster>,
    probes: Vec<u16>,
    next: Moment,
    /// Since when the first, whose claim is stale, could have been told by the second.
    since: SortedMap<(HostId, HostId, u16), Moment>,
    looked: u64,
}

/// A node that owns a slot by its own table.
struct Owner<'w> {
    host: HostId,
    machine: &'w Gossip,
    epoch: Epoch,
}

impl SlotUpdates {
    pub(super) fn new(cluster: Rc<Cluster>) -> Self {
        let probes = slot_ownership::probes(&cluster);
        Self { cluster, probes, next: Moment::START, since: SortedMap::new(), looked: 0 }
    }

    /// Each node pings each other within half a node timeout and hears the answer, which has the
    /// stale claim; the correction follows at once. Twice that, in case the link is dialled anew.
    fn bound(&self) -> Duration {
        stretched(self.cluster.config.node_timeout.times(2)) + SLACK
    }

    /// The nodes that could tell `stale` that `slot` is not its own any more.
    fn tellers<'w>(
        world: &'w World<Gossip>,
        stale: &Owner<'w>,
        slot: u16,
    ) -> impl Iterator<Item = HostId> + use<'w> {
        let (x, mine, me) = (stale.host, stale.epoch, stale.machine.id());
        let knows = stale.machine;
        let newer = move |machine: &Gossip| -> Option<NodeId> {
            let owner = machine.table().owner(slot)?;
            let owner = machine.table().get(owner);
            (owner.id != me && owner.epoch > mine).then_some(owner.id)
        };
        all_up(world).filter(move |(_, machine)| machine.id() != me).filter_map(move |(host, machine)| {
            let owner = newer(machine)?;
            let touch = observation::hears(world, host, x) && observation::hears(world, x, host);
            // In bad weather links do not live long enough to say anything.
            let weather = world.network().weather(Net::Private, host, x);
            let calm = weather == Weather::CALM && world.host(host).caught_up();
            // Without a disk to promise on, a node says nothing.
            let mute = world.host(host).disk.full || world.host(x).disk.full;
            let touch = touch && calm && !mute;
            let links = known(machine, &me)?.has_link() && known(knows, &machine.id())?.has_link();
            // It hears of owners it knows, if their epoch is news to it.
            let news = known(knows, &owner)?.epoch <= mine;
            (touch && links && news).then_some(host)
        })
    }
}

impl Checker<Gossip> for SlotUpdates {
    name_and_promise!(
        "slot-updates",
        "A node that claims a slot with an old epoch is corrected by an UPDATE."
    );

    fn news(&mut self, _: &World<Gossip>, news: &News<Gossip>) -> Result<(), Violation> {
        if matches!(news, News::Changed | News::Meddled(..)) {
            self.since.clear();
        }
        Ok(())
    }

    fn due(&self) -> Option<Moment> {
        Some(self.next)
    }

    fn look(&mut self, world: &World<Gossip>) -> Result<(), Violation> {
        let now = world.now();
        self.next = now + self.cluster.config.node_timeout;
        let mut since = SortedMap::new();
        for &slot in &self.probes {
            let owns = |(host, machine): (HostId, &'_ Gossip)| {
                machine.owner_of(slot).filter(|owner| *owner == machine.id()).map(|_| host)
            };
            let owners: Vec<HostId> = all_up(world).filter_map(owns).collect();
            if owners.len() < 2 {
                continue;
            }
            self.looked += 1;
            for &host in &owners {
                let Some(machine) = world.host(host).machine().filter(|_| world.host(host).caught_up())
                else {
                    continue;
                };
                let stale = Owner { host, machine, epoch: machine.table().me().epoch };
                for teller in Self::tellers(world, &stale, slot) {
                    let key = (host, teller, slot);
                    let first = self.since.get(&key).copied().unwrap_or(now);
                    if now.since(first) > self.bound() {
                        let what = format!(
                            "{host} claims slot {slot} by epoch {}, and {teller}, in touch with it since {first}, \
                             knows better",
                            stale.epoch
                        );
                        return Err(Violation::liveness("stale-owner-gets-update", what));
                    }
                    since.insert(key, first);
                }
            }
        }
        self.since = since;
        Ok(())
    }
}
