//! UPDATE: a node that claims a slot which another owns by a later epoch is told so by every node
//! that knows this and has a link to it.

use std::rc::Rc;

use standin_base::sorted::SortedMap;
use standin_base::time::Duration;
use standin_gossip::Gossip;
use standin_gossip::table::Node;
use standin_sim_engine::check::{Checker, Violation};
use standin_sim_engine::kit_helpers::name_and_promise;
use standin_sim_engine::world::ids::{HostId, Net};
use standin_sim_engine::world::network::Weather;
use standin_sim_engine::world::time::Moment;
use standin_sim_engine::world::{News, World};

use super::super::cluster_setup::Cluster;
use super::super::facts::{all_up, known, owns};
use super::{SLACK, observation, slot_ownership, stretched};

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

    /// Whether `teller` could tell `stale` that `slot` is not its own any more.
    fn could_tell(
        world: &World<Gossip>,
        teller: (HostId, &Gossip),
        stale: (HostId, &Gossip),
        slot: u16,
    ) -> bool {
        let ((from, teller), (to, stale)) = (teller, stale);
        let (name, claim) = (stale.id(), stale.table().me().epoch);
        let owner = teller.table().owner(slot).map(|at| teller.table().get(at));
        let Some(owner) = owner.filter(|owner| owner.id != name && owner.epoch > claim) else { return false };
        let touch = observation::hears(world, from, to) && observation::hears(world, to, from);
        // In bad weather links do not live long enough to say anything.
        let weather = world.network().weather(Net::Private, from, to);
        let calm = weather == Weather::CALM && world.host(from).caught_up();
        // Without a disk to promise on, a node says nothing.
        let mute = world.host(from).disk.full || world.host(to).disk.full;
        let has_link = |one: &Gossip, other: &Gossip| known(one, &other.id()).is_some_and(Node::has_link);
        let links = has_link(teller, stale) && has_link(stale, teller);
        // A node hears of owners it knows, if their epoch is news to it.
        let news = known(stale, &owner.id).is_some_and(|owner| owner.epoch <= claim);
        let is_same = teller.config().node_timeout == stale.config().node_timeout;
        teller.id() != name && touch && calm && !mute && links && news && is_same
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
            let owners: Vec<_> = all_up(world).filter(|(_, machine)| owns(machine, slot)).collect();
            if owners.len() < 2 {
                continue;
            }
            self.looked += 1;
            for (host, stale) in owners.into_iter().filter(|(host, _)| world.host(*host).caught_up()) {
                let tellers =
                    all_up(world).filter(|teller| Self::could_tell(world, *teller, (host, stale), slot));
                for (teller, _) in tellers {
                    let key = (host, teller, slot);
                    let first = self.since.get(&key).copied().unwrap_or(now);
                    if now.since(first) > self.bound() {
                        let what = format!(
                            "{host} claims slot {slot} by epoch {}, and {teller}, in touch with it since {first}, \
                             knows better",
                            stale.table().me().epoch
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
