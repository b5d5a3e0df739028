//! Once nothing has happened for a while, `standin status` shows the nodes that run, and each address where the kernels have
//! it.
//!
//! While faults last a node is held only to what it can know: the addresses of itself, and of the nodes that it reports as
//! up and can talk to.

use standin_cluster::{Cluster, Status};
use standin_sim_engine::check::Violation;
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

use super::super::{host, provider};
use super::observer::{Daemon, Observer};
use super::{Rule, Verdict};
use crate::daemon::{RunsCluster as _, Simulated};

#[derive(Default)]
pub(super) struct TrueStatus {
    /// The last change before the last comparison.
    compared: Moment,
    looked: u64,
}

/// Compares the status of `at` with the host `of`.
fn compare(
    seen: &Observer,
    world: &World<impl Simulated>,
    (at, status): (HostId, &Status),
    of: HostId,
    from: Moment,
) -> Result<(), String> {
    let node = status.nodes.iter().find(|node| node.address == seen.layout.address(of));
    let Some(node) = node.filter(|node| node.up) else {
        let is_known = seen.agreed(from).is_some_and(|(nodes, _)| nodes.contains(at) && nodes.contains(of));
        return if is_known {
            Err(format!("{of} as down, although it runs and is connected"))
        } else {
            Ok(())
        };
    };
    let daemon = seen.hosts.get(of).daemon;
    match daemon.value {
        // Its kernel still retransmits the heartbeats that it sent by TCP while the link was broken.
        Daemon::Down if seen.hosts.link(at, of).since > daemon.since && world.host(of).powered => {
            return Ok(());
        }
        Daemon::Down if world.clone_of(of).is_some_and(|clone| world.host(clone).runs()) => return Ok(()),
        Daemon::Down => return Err(format!("{of} as up, where no daemon runs")),
        Daemon::Running if seen.hosts.are_linked(at, of, from) => {}
        Daemon::Running | Daemon::Unreliable => return Ok(()),
    }
    for one in status.addresses.iter().filter(|one| !world.is_added_by_hand(of, one.address)) {
        let (address, is_shown) = (one.address, one.node == Some(node.number));
        let is_assigned = |machine: &Cluster| machine.assigned_addresses().any(|it| it == address);
        let is_leaving = || !world.host(of).cluster().is_some_and(is_assigned);
        // An address with a claim may wait for that, or be leaving at this moment because it was refused.
        if !is_shown && provider::claimed(&seen.hosts.get(of).file).next().is_some() {
            let is_unknown = one.claim.is_none() && provider::has_claim(&seen.hosts.get(of).file, address);
            if is_unknown || one.assigned_to() == Some(node.number) || is_leaving() {
                continue;
            }
        }
        // A delayed move, such as a return home, may have begun, and the kernel is just removing the address.
        if !is_shown && world.host(of).has_jobs() && is_leaving() {
            continue;
        }
        if is_shown && !world.host(of).kernel.holds(address) {
            return Err(format!("{address} on {of}, whose kernel does not have it"));
        }
        if !is_shown && world.public_holders(address).eq([of]) {
            return Err(format!("{address} elsewhere or nowhere, and {of} serves it"));
        }
    }
    Ok(())
}

impl Rule for TrueStatus {
    const NAME: &'static str = "status";
    const PROMISE: &'static str = "`standin status` shows each address on the host that really has it.";

    fn tick(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        let is_quiet = |from: &Moment| self.compared < seen.changed && seen.changed <= *from;
        let Some(from) = seen.horizon(world.now()).filter(is_quiet) else { return Ok(()) };
        self.compared = seen.changed;
        for at in seen.hosts.steady(from).iter() {
            let Some(status) = host::status(world, at) else { continue };
            self.looked += 1;
            for of in world.members() {
                compare(seen, world, (at, &status), of, from).map_err(|shown| {
                    Violation::safety("status-matches-kernels", format!("the status on {at} shows {shown}"))
                })?;
            }
        }
        Ok(())
    }

    fn looked(&self) -> u64 {
        self.looked
    }
}
