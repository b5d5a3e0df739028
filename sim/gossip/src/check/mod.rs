//! What must hold in a Redis Cluster, one family of promises a file.
//!
//! Elections: `votes`, `election_wins`, `config_epochs`. PFAIL and FAIL: `failure_detection`. Slots:
//! `slot_ownership`, `slot_updates`. Which nodes serve, and which may be known: `minority_stops`, `membership`.
//! After the heal: `convergence`. Data: `replica_data`, `acknowledged_writes`, `slot_availability`.
//! Witnesses: `witness`, `witness_harm`. `observation` is how checkers look at a node, `promises` the names of all.

#![expect(clippy::wildcard_enum_match_arm, reason = "a checker looks at what concerns it")]

mod acknowledged_writes;
mod config_epochs;
mod convergence;
mod election_wins;
mod failure_detection;
mod lost_writes;
mod membership;
mod minority_stops;
mod observation;
mod promises;
mod replica_data;
mod slot_availability;
mod slot_ownership;
mod slot_updates;
mod votes;
mod witness;
mod witness_harm;

use std::rc::Rc;

use standin_base::time::Duration;
use standin_gossip::Gossip;
use standin_sim_engine::check::Checker;

pub(super) use self::promises::PROMISES;
use super::cluster_setup::Cluster;

/// How long nothing may happen any more before a run is over.
pub(super) const QUIET: Duration = Duration::from_secs(10);

/// What segments, ticks and savings may take on top of the protocol's own times.
const SLACK: Duration = Duration::from_secs(3);

/// A span by our clock in which any host's has passed `span`: clocks may be off by a tenth.
const fn stretched(span: Duration) -> Duration {
    Duration(span.0 + span.0 / 8)
}

/// Every checker.
pub(super) fn all(cluster: &Rc<Cluster>) -> Vec<Box<dyn Checker<Gossip>>> {
    let names = observation::SharedNames::default();
    let (cluster, names) = (|| cluster.clone(), || names.clone());
    let mut all: Vec<Box<dyn Checker<Gossip>>> = vec![
        // First: it learns which host goes by which name.
        Box::new(membership::Membership::new(cluster(), names())),
        Box::new(votes::Votes::new(names())),
        Box::new(election_wins::ElectionWins::new(cluster())),
        Box::new(config_epochs::ConfigEpochs::default()),
        Box::new(failure_detection::FailureDetection::new(cluster(), names())),
        Box::new(slot_ownership::SlotOwnership::new(cluster())),
        Box::new(slot_updates::SlotUpdates::new(cluster())),
        Box::new(minority_stops::MinorityStops::new(cluster(), names())),
        Box::new(convergence::Convergence::new(cluster())),
        Box::new(replica_data::ReplicaData::new(names())),
        Box::new(acknowledged_writes::AcknowledgedWrites::new(cluster())),
        Box::new(slot_availability::SlotAvailability::new(cluster())),
        Box::new(witness::Witnesses::new(cluster())),
        Box::new(witness_harm::WitnessHarm::new(cluster())),
    ];
    all.extend(lost_writes::all(&cluster()));
    all
}
