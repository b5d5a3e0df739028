//! What must hold in a CTDB cluster, one family of promises a file.
//!
//! `reachability` is what the world knows of every two nodes, `operator_log` what operators did, `view`
//! how a node is looked at, `busy_leaders` which have no time to look, `promises` the names of all; the other files are the promises.

#![expect(clippy::wildcard_enum_match_arm, reason = "a checker looks at what concerns it")]

mod address_repair;
mod addresses_served;
mod announcements;
mod bans;
mod busy_leaders;
mod connections;
mod databases;
mod duplicate_addresses;
mod elections;
mod event_order;
mod failure_detection;
mod handover;
mod leadership;
mod leases;
mod node_numbers;
mod operator_log;
mod operator_questions;
mod promises;
mod reachability;
mod recoveries;
mod served_while_faults_last;
mod strangers;
mod takeover_order;
mod takeover_plans;
mod unfit_nodes;
mod view;
mod vnn_maps;

use std::cell::RefCell;
use std::rc::Rc;

use standin_base::time::Duration;
use standin_ctdb::Ctdb;
use standin_sim_engine::check::Checker;

pub(super) use self::addresses_served::QUIET;
pub(super) use self::promises::PROMISES;
use super::build::Cluster;

/// What segments and inputs may take on top of the protocol's own times.
const SLACK: Duration = Duration::from_millis(900);

/// How far off a host's clock may be, with something to spare.
const DRIFT_MAX_PERCENT: u64 = 12;

/// Checkers of what only takeover runs promise.
const BY_TAKEOVER_RUNS: [&str; 5] =
    ["duplicate-addresses", "takeover-order", "takeover-plans", "address-repair", "unfit-nodes"];

/// Every checker.
pub(super) fn all(cluster: &Rc<Cluster>) -> Vec<Box<dyn Checker<Ctdb>>> {
    let truth = Rc::new(RefCell::new(reachability::Truth::new(cluster.clone())));
    // Even two nodes may have a file that names more.
    let by_lease = cluster.config.quorum.is_some();
    let (cluster, truth) = (|| cluster.clone(), || truth.clone());
    let mut all: Vec<Box<dyn Checker<Ctdb>>> = vec![
        Box::new(failure_detection::Detection::new(cluster(), truth())),
        Box::new(connections::Links::new(cluster())),
        Box::new(node_numbers::Numbers::new(cluster())),
        Box::new(strangers::Strangers::default()),
        Box::new(operator_questions::Asks::new(cluster())),
        Box::new(leadership::Leadership::new(cluster(), truth())),
        Box::new(elections::Elections::new(cluster(), truth())),
        Box::new(vnn_maps::Maps::new(cluster())),
        Box::new(recoveries::Recoveries::new(cluster(), truth())),
        Box::new(addresses_served::Served::new(cluster())),
        Box::new(duplicate_addresses::Twice::new(cluster(), truth())),
        Box::new(takeover_order::Order::new(cluster())),
        Box::new(unfit_nodes::Unfit::new(cluster(), truth())),
        Box::new(bans::Bans::new(cluster(), truth())),
        Box::new(takeover_plans::Moves::new(cluster(), truth())),
        Box::new(address_repair::Repaired::new(cluster(), truth())),
        Box::new(announcements::Announced::new(truth())),
        Box::new(databases::Databases::new(cluster())),
        Box::new(handover::Handover::new(cluster())),
    ];
    if by_lease {
        // What takeover runs promise; leases move addresses without them.
        all.retain(|checker| !BY_TAKEOVER_RUNS.contains(&checker.name()));
        all.push(Box::new(leases::OneHost::new(cluster())));
        if !cluster().config.failover_disabled {
            all.push(Box::new(served_while_faults_last::Meanwhile::new(cluster())));
            all.push(Box::new(event_order::EventOrder::new(cluster(), truth())));
        }
    }
    all
}
