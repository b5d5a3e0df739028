//! What clients get, as figures and no promise: how long a slot is served by no node, and by two.

use std::rc::Rc;

use standin_base::sorted::SortedSet;
use standin_gossip::{Gossip, Notice};
use standin_sim_engine::check::{Checker, Violation};
use standin_sim_engine::kit_helpers::name_and_promise;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;
use standin_sim_engine::world::{News, World};

use super::super::cluster_setup::Cluster;
use super::super::facts::serves;
use super::slot_ownership;

/// Which node serves a slot of each range.
#[derive(Debug)]
pub(super) struct SlotAvailability {
    probes: Vec<Probe>,
    out: Vec<u64>,
    twice: Vec<u64>,
    looked: u64,
}

#[derive(Debug, Default)]
struct Probe {
    slot: u16,
    by: SortedSet<HostId>,
    /// Since when no node serves it, once one did.
    out: Option<Moment>,
    twice: Option<Moment>,
}

impl SlotAvailability {
    pub(super) fn new(cluster: Rc<Cluster>) -> Self {
        // Two clusters have each slot twice.
        let one = cluster.places.iter().all(|(first, _)| *first == 0);
        let slots = if one { slot_ownership::probes(&cluster) } else { Vec::new() };
        let probes = slots.into_iter().map(|slot| Probe { slot, ..Probe::default() }).collect();
        Self { probes, out: Vec::new(), twice: Vec::new(), looked: 0 }
    }

    fn survey(&mut self, world: &World<Gossip>, host: HostId) {
        for probe in &mut self.probes {
            let changed =
                if serves(world, host, probe.slot) { probe.by.insert(host) } else { probe.by.remove(&host) };
            if !changed {
                continue;
            }
            self.looked += 1;
            let now = world.now();
            let ended = |since: &mut Option<Moment>, spans: &mut Vec<u64>| {
                spans.extend(since.take().map(|since| now.since(since).0));
            };
            match probe.by.len() {
                0 => probe.out = Some(now),
                1 => {
                    ended(&mut probe.out, &mut self.out);
                    ended(&mut probe.twice, &mut self.twice);
                }
                _ => {
                    probe.twice.get_or_insert(now);
                }
            }
        }
    }
}

impl Checker<Gossip> for SlotAvailability {
    name_and_promise!("slot-availability", "Measures how long a slot has no owner that serves it, or two.");

    fn news(&mut self, world: &World<Gossip>, news: &News<Gossip>) -> Result<(), Violation> {
        match news {
            News::Notice(
                host,
                Notice::StateChanged { .. }
                | Notice::SlotsMoved { .. }
                | Notice::SlotsEdited { .. }
                | Notice::Promoted { .. }
                | Notice::Follows { .. }
                | Notice::VoteLost { .. }
                | Notice::Reset { .. }
                | Notice::Listening { .. },
            ) => self.survey(world, *host),
            News::Changed => world.members().for_each(|host| self.survey(world, host)),
            _ => {}
        }
        Ok(())
    }

    fn figures(&self) -> Vec<(&'static str, Vec<u64>)> {
        vec![("slot out", self.out.clone()), ("slot served twice", self.twice.clone())]
    }
}
