//! The settings of Redis nodes with which a witness's slot harms the cluster: which nodes are asked, and what their
//! answers mean. `commands/slot_check.rs` asks them.

use alloc::vec::Vec;
use core::net::SocketAddr;

use standin_base::sorted::SortedMap;
use standin_base::time::Instant;

use super::super::notice::VoteProblem;
use super::super::table::Ix;
use super::super::types::NodeId;
use super::{Gossip, Todo};

/// What a node has answered to CONFIG GET.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in super::super) struct NodeSettings {
    pub(in super::super) requires_full_coverage: bool,
    pub(in super::super) allows_migration: bool,
    pub(in super::super) migration_barrier: u32,
    /// It is a Redis or Valkey, and not a standin node.
    pub(in super::super) stores_data: bool,
}

/// The latest query to a node that has ended.
#[derive(Clone, Copy, Debug)]
pub(in super::super) struct SettingsReport {
    pub(in super::super) asked: Instant,
    /// `None` if the node could not be asked.
    pub(in super::super) settings: Option<NodeSettings>,
}

/// A slot that was accepted although its owner did not count its keys.
#[derive(Clone, Copy, Debug)]
pub(in super::super) struct UncountedSlot {
    pub(in super::super) slot: u16,
    pub(in super::super) owner: NodeId,
    pub(in super::super) asked: Instant,
}

/// What the other nodes have answered.
#[derive(Clone, Debug, Default)]
pub(in super::super) struct RedisSettings {
    pub(in super::super) reports: SortedMap<NodeId, SettingsReport>,
    /// A problem until that node does answer.
    pub(in super::super) uncounted: Option<UncountedSlot>,
}

/// A node whose settings matter.
#[derive(Clone, Copy, Debug)]
pub(in super::super) struct WatchedNode {
    pub(in super::super) id: NodeId,
    pub(in super::super) address: SocketAddr,
    place: Place,
    /// How many replicas its shard has.
    replicas: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Place {
    Master,
    Replica,
    /// It replicates the witness.
    OwnReplica,
}

impl WatchedNode {
    /// Each replica decides by its own settings, and a master is a replica after the next failover.
    fn allows_migration(&self, settings: NodeSettings) -> bool {
        self.place != Place::OwnReplica
            && self.replicas >= 2
            && self.replicas > settings.migration_barrier
            && settings.allows_migration
    }
}

impl Gossip {
    /// The nodes whose settings matter, masters first. A master with one slot is taken for a witness.
    pub(in super::super) fn watched_nodes(&self) -> Vec<WatchedNode> {
        let mut replicas: SortedMap<Ix, u32> = SortedMap::new();
        for (_, node) in self.table.iter().filter(|(_, node)| node.address.ip.is_some()) {
            if let Some(master) = node.replicates() {
                *replicas.entry(master).or_default() += 1;
            }
        }

        let mut watched = Vec::new();
        for (at, node) in self.table.iter().filter(|(at, _)| *at != Ix::ME) {
            let Some(ip) = node.address.ip else { continue };
            let master = node.replicates().unwrap_or(at);
            let replicas = replicas.get(&master).copied().unwrap_or_default();
            let matters = replicas >= 2 || !self.config.accepts_full_coverage;
            let place = if master == Ix::ME {
                Place::OwnReplica
            } else if !matters || self.table.get(master).slots().len() <= 1 {
                continue;
            } else if master == at {
                Place::Master
            } else {
                Place::Replica
            };
            watched.push(WatchedNode {
                id: node.id,
                address: SocketAddr::new(ip, node.address.port),
                place,
                replicas,
            });
        }
        watched.sort_by_key(|node| node.place != Place::Master);
        watched
    }

    /// A query for a node's settings has ended.
    pub(in super::super) fn learn_settings(&mut self, id: NodeId, report: SettingsReport) {
        let reports = &mut self.redis_settings.reports;
        reports.retain(|id, _| self.table.find(id).is_some());
        reports.insert(id, report);

        if self.config.adopts_coverage {
            let masters = self.answers().into_iter().filter(|(node, _)| node.place == Place::Master);
            if let Some(is_required) = masters.map(|(_, settings)| settings.requires_full_coverage).max()
                && is_required != self.config.require_full_coverage
            {
                self.config.require_full_coverage = is_required;
                self.todo |= Todo::STATE;
            }
        }
    }

    /// The settings that forbid this witness to take a slot. A replica's full coverage stops no writes yet.
    pub(in super::super) fn settings_against_a_slot(&self) -> impl Iterator<Item = VoteProblem> {
        let mut answers = self.answers();
        let migration = replica_migration(&answers);
        answers.retain(|(node, _)| node.place == Place::Master);
        self.full_coverage(&answers).into_iter().chain(migration)
    }

    /// The problems that the other nodes' settings cause, or would cause if this witness had a slot.
    pub(super) fn settings_problems(&self) -> impl Iterator<Item = VoteProblem> {
        let answers = self.answers();
        let stray =
            answers.iter().find(|(node, settings)| node.place == Place::OwnReplica && settings.stores_data);
        let stray = stray.map(|(node, _)| VoteProblem::StrayReplica { replica: node.address });
        [self.full_coverage(&answers), replica_migration(&answers), stray].into_iter().flatten()
    }

    /// The nodes that could not be asked, with their client addresses.
    pub(in super::super) fn unanswering_nodes(&self) -> impl Iterator<Item = (Ix, SocketAddr)> {
        let RedisSettings { reports, uncounted } = &self.redis_settings;
        let silent = self.watched_nodes().into_iter().map(|node| node.id);
        let silent = silent.filter(|id| reports.get(id).is_some_and(|report| report.settings.is_none()));

        silent.chain(uncounted.map(|slot| slot.owner)).filter_map(|id| {
            let at = self.table.find(&id)?;
            let address = self.table.get(at).address;
            Some((at, SocketAddr::new(address.ip?, address.port)))
        })
    }

    fn answers(&self) -> Vec<(WatchedNode, NodeSettings)> {
        let reports = &self.redis_settings.reports;
        let watched = self.watched_nodes().into_iter();
        watched.filter_map(|node| Some((node, reports.get(&node.id)?.settings?))).collect()
    }

    fn full_coverage(&self, answers: &[(WatchedNode, NodeSettings)]) -> Option<VoteProblem> {
        if self.config.accepts_full_coverage {
            return None;
        }
        let (node, _) = answers
            .iter()
            .find(|(node, settings)| node.place != Place::OwnReplica && settings.requires_full_coverage)?;
        Some(VoteProblem::FullCoverage { node: node.address })
    }
}

fn replica_migration(answers: &[(WatchedNode, NodeSettings)]) -> Option<VoteProblem> {
    let (node, _) = answers.iter().find(|(node, settings)| node.allows_migration(*settings))?;
    Some(VoteProblem::ReplicaMigration { node: node.address })
}
