//! The CTDB machine's state, as the metrics show it.

use std::collections::{BTreeMap, BTreeSet};

use standin_cluster::Responders;
use standin_core::time::{Duration, Instant};
use standin_ctdb::Ctdb;
use standin_ctdb::moves::{Reason, Unfit};
use standin_ctdb::types::{NodeFlags, Pnn};

use super::fencing::Fencing;
use crate::runtime::jobs::scripts::Scripts;
use crate::runtime::metrics::node::{AddressChecks, Snapshot};

const STATES: [NodeFlags; 4] =
    [NodeFlags::UNHEALTHY, NodeFlags::PERMANENTLY_DISABLED, NodeFlags::STOPPED, NodeFlags::BANNED];

/// The label `cause` of a move.
pub(super) const fn cause(reason: &Reason) -> &'static str {
    match reason {
        Reason::Unfit(_, unfit) => match unfit {
            Unfit::Removed => "removed",
            Unfit::Lost { .. } => "lost",
            Unfit::Banned => "banned",
            Unfit::Stopped => "stopped",
            Unfit::Drained { .. } => "drained",
            Unfit::Stopping => "shutdown",
            Unfit::NoMajority => "no_majority",
            Unfit::Unhealthy { .. } => "unhealthy",
            Unfit::NoLink { .. } => "no_link",
            Unfit::Refused | Unfit::ScriptFailed => "refused",
            Unfit::Unable => "unknown",
        },
        Reason::ByHand => "by_hand",
        Reason::Reloaded => "reload",
        Reason::Back(_) | Reason::First(_) => "node_ready",
        Reason::Spread => "spread",
        Reason::PutBack { .. } => "put_back",
        Reason::OtherInterface { .. } => "other_interface",
        Reason::NotTaken(_) | Reason::Unseen => "unknown",
    }
}

pub(super) fn snapshot(
    machine: &Ctdb,
    scripts: &Scripts,
    fencing: Option<&Fencing>,
    responders: &Responders,
    now: Instant,
) -> Snapshot {
    let of_node = |pnn: Pnn| Some((pnn.0, machine.address(pnn)?, machine.hears(now, pnn)));
    let nodes: Vec<_> = (0..machine.node_count()).map(Pnn).filter_map(of_node).collect();
    let heard: BTreeSet<u32> = nodes.iter().filter(|node| node.2).map(|node| node.0).collect();
    // Both have the same order.
    let mut able = machine.could_serve().peekable();
    let addresses = machine.public_addresses().map(|public| {
        let able = able.next_if_eq(&public.address).is_some();
        (public.address, public.holder.map(|pnn| pnn.0).filter(|holder| heard.contains(holder)), able)
    });
    let flags = machine.pnn().and_then(|pnn| machine.flags(pnn)).unwrap_or_default();
    let left = || machine.lease_end().map_or(Duration::ZERO, |end| end.since(now));
    let mut snapshot = Snapshot {
        addresses: addresses.collect(),
        nodes,
        paths: Vec::new(),
        states: STATES.map(|flag| flags.contains(flag)),
        checks: scripts.checks(),
        address_checks: AddressChecks::default(),
        available: Vec::new(),
        claims: Vec::new(),
        units: BTreeMap::new(),
        lease_left: machine.leases_in_force().map(|_| left()),
        fence: fencing.map(Fencing::state),
        timing: None,
        protected: None,
        problems: BTreeMap::new(),
    };
    snapshot.problems = problems(&snapshot, responders);
    snapshot
}

/// The problems that this node knows without asking the others, as `standin status` does. Each node reports its own.
fn problems(snapshot: &Snapshot, responders: &Responders) -> BTreeMap<&'static str, usize> {
    let no_majority = snapshot.lease_left == Some(Duration::ZERO);
    let unserved = snapshot.addresses.iter().filter(|(_, holder, _)| holder.is_none() && !no_majority);
    let states =
        ["unhealthy", "drained", "stopped", "banned"].into_iter().zip(snapshot.states.map(usize::from));
    let others = [
        ("lost", snapshot.nodes.iter().filter(|(_, _, heard)| !heard).count()),
        ("no_majority", no_majority.into()),
        ("unserved", unserved.count()),
        ("other_holder", responders.holders.len()),
        ("proxy_arp", responders.proxies.len()),
        ("fence_fallback", snapshot.fence.as_ref().is_some_and(|(_, why)| why.is_some()).into()),
    ];
    states.chain(others).collect()
}
