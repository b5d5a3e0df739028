//! Generation and location masters: they change in recovery mode alone, and a cluster at peace
//! agrees on them.

use std::rc::Rc;

use standin_base::sorted::SortedSet;
use standin_ctdb::notice::Notice;
use standin_ctdb::types::{Capabilities, Generation, Pnn, RecoveryMode};
use standin_ctdb::{Ctdb, config};
use standin_sim_engine::check::{Checker, Violation};
use standin_sim_engine::kit_helpers::name_and_promise;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::{News, World};

use super::super::build::Cluster;
use super::view::{is_active, keeps_data, leads, may_be, node, node_is, out_of_reach};

/// The checker.
#[derive(Debug)]
pub(super) struct Maps {
    cluster: Rc<Cluster>,
    /// Nodes that said last that their mode is normal.
    normal: SortedSet<HostId>,
    looked: u64,
}

impl Maps {
    pub(super) const fn new(cluster: Rc<Cluster>) -> Self {
        Self { cluster, normal: SortedSet::new(), looked: 0 }
    }

    fn at_peace(&self, world: &World<Ctdb>) -> Result<(), Violation> {
        let fail = |what: String| Err(Violation::liveness("one-vnn-map", what));
        let active: Vec<_> = world.members().filter(|&host| is_active(world, host)).collect();
        let Some(leader) = active.iter().copied().find(|&host| leads(world, host)) else { return Ok(()) };
        let Some((chief, own)) = node(world, leader) else { return Ok(()) };
        if out_of_reach(&self.cluster, world, leader) {
            return Ok(());
        }
        let masters = || active.iter().filter(|host| may_be(world, **host, Capabilities::LMASTER));
        let volatile =
            |host: &HostId| node_is(world, *host, |it| it.databases().any(|kept| kept.flags.is_empty()));
        if let Some(stub) = masters().find(|host| self.cluster.role(**host) == config::Databases::None)
            && let Some(keeper) = active.iter().find(|host| volatile(host))
        {
            return fail(format!("{stub} is a location master and cannot say where {keeper}'s records are"));
        }
        let mut map: Vec<Pnn> = masters().filter_map(|host| self.cluster.number_of(chief, *host)).collect();
        map.sort_unstable();
        if map.is_empty() {
            // A node that keeps data stands in, else the leader.
            let keepers = active.iter().filter(|host| keeps_data(world, **host));
            let keepers: Vec<_> = keepers.filter_map(|host| self.cluster.number_of(chief, *host)).collect();
            let standing = chief.vnn_map().first().filter(|pnn| keepers.contains(pnn));
            map.push(standing.copied().unwrap_or(own));
        }
        for host in active {
            let Some((machine, _)) = node(world, host) else { continue };
            if machine.recovery_mode() != RecoveryMode::Normal {
                return fail(format!("healed, but {host} is in recovery"));
            }
            if machine.generation() != chief.generation() || machine.generation() == Generation::INVALID {
                return fail(format!("healed, but {host} and {leader} have other generations"));
            }
            let has = machine.vnn_map();
            if has != map {
                return fail(format!("healed, but {host} has the map {has:?} and not {map:?}"));
            }
        }
        Ok(())
    }
}

impl Checker<Ctdb> for Maps {
    name_and_promise!(
        "vnn-maps",
        "Generation and location masters change in recovery mode only; healed, all nodes agree."
    );

    fn news(&mut self, _: &World<Ctdb>, news: &News<Ctdb>) -> Result<(), Violation> {
        match news {
            News::Notice(host, Notice::RecoveryModeChanged { to: RecoveryMode::Normal }) => {
                self.normal.insert(*host);
            }
            News::Started(host) | News::Notice(host, Notice::RecoveryModeChanged { .. }) => {
                self.normal.remove(host);
            }
            News::Notice(host, Notice::VnnMapSet { generation, .. }) => {
                self.looked += 1;
                if self.normal.contains(host) {
                    let what = format!("{host} took generation {generation} in normal mode");
                    return Err(Violation::safety("vnn-map-changes-in-recovery", what));
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn end(&mut self, world: &World<Ctdb>, settled: bool) -> Result<(), Violation> {
        if settled { self.at_peace(world) } else { Ok(()) }
    }
}
