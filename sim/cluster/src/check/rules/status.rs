//! Once nothing has happened for a while, `standin status` shows the nodes that run, and each address where the kernels have
//! it.
//!
//! While faults last a node is held only to what it can know: the addresses of itself, and of the nodes that it reports as
//! up and can talk to. In a calm cluster it shows no network problem, and only risks that are real. Every node
//! then also names the hosts whose file is broken.

use std::net::IpAddr;

use standin_base::time::Duration;
use standin_cluster::{Cluster, Config, Problem, Reader, Risk, Status, Warning};
use standin_sim_engine::check::Violation;
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

use super::address_checks::Demands;
use crate::check::observe::host_set::HostSet;
use crate::check::observe::observer::{Daemon, Observer};
use crate::check::observe::timeline::before;
use crate::check::{Rule, Verdict};
use crate::daemon::{RunsCluster as _, Simulated};
use crate::{host, provider};

/// Beyond the usual reaction: the time until streams are open again.
pub(super) const RECONNECTED: Duration = Duration::from_secs(5);

#[derive(Default)]
pub(super) struct TrueStatus {
    /// The last change before the last comparison.
    compared: Moment,
    /// The same for the last search for false alarms.
    searched: Moment,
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

/// A problem or risk that a status must not show if these nodes have been calm since `from`.
fn false_alarm(
    seen: &Observer,
    status: &Status,
    (nodes, file): (HostSet, &Config),
    from: Moment,
) -> Option<String> {
    let mut problems = status.nodes.iter().flat_map(|node| &node.problems);
    let problem = problems.find(|it| matches!(it, Problem::CannotVote { .. }));
    let warning = status.warnings.iter().find(|it| {
        matches!(it, Warning::TcpBlocked { .. } | Warning::Disconnected { .. } | Warning::Unheard { .. })
    });
    let has_standby = |holder: IpAddr, address: &IpAddr| {
        let demands = Demands::of(seen, file, *address);
        let mut others = nodes.iter().filter(|host| seen.layout.address(*host) != holder);
        !provider::has_claim(file, *address)
            && others.any(|host| seen.is_eligible(host, from) && demands.are_met(host, from))
    };
    let is_up = |node: IpAddr, check: &str| {
        seen.layout
            .host_at(node)
            .is_some_and(|host| seen.hosts.get(host).eligibility.is_up(check, from) == Some(true))
    };
    let risk = status.risks().into_iter().find(|risk| {
        if let Risk::NoStandby { node, addresses, failing } = risk {
            failing.iter().any(|it| is_up(it.node.address, &it.check))
                || failing.is_empty() && addresses.iter().any(|address| has_standby(node.address, address))
        } else if let Risk::NoSpareVote { voting, .. } = risk {
            nodes.iter().count() > *voting as usize
        } else if let Risk::FailedDrill { node, addresses, .. } = risk {
            seen.layout.host_at(node.address).is_some_and(|host| {
                addresses.iter().any(|address| !seen.drills.may_have_failed(host, &[*address], from))
            })
        } else if let Risk::Flapping { .. } = risk {
            seen.steps == 0
        } else {
            matches!(risk, Risk::QuorumDependsOn { .. } | Risk::SlowLink { .. })
        }
    });
    problem
        .map(|problem| problem.describe(Reader::OPERATOR))
        .or_else(|| warning.map(|warning| warning.describe(Reader::OPERATOR)))
        .or_else(|| Some(risk?.describe(Reader::OPERATOR)))
}

/// A calm node of which a status is wrong about whether its daemon could start again.
fn misjudged_restart(
    seen: &Observer,
    world: &World<impl Simulated>,
    status: &Status,
    nodes: HostSet,
) -> Option<HostId> {
    let mut named = Vec::new();
    for risk in status.risks() {
        if let Risk::CannotRestart { nodes, .. } = risk {
            named.extend(nodes.iter().map(|node| node.address));
        }
    }
    nodes.iter().find(|host| named.contains(&seen.layout.address(*host)) != host::files(world, *host).broken)
}

impl TrueStatus {
    fn check_alarms(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        let is_quiet = |from: &Moment| self.searched < seen.changed && seen.changed <= *from;
        let from = seen.horizon(world.now()).and_then(|from| before(from, RECONNECTED)).filter(is_quiet);
        let Some((from, calm)) = from.and_then(|from| Some((from, seen.calm(from)?))) else { return Ok(()) };
        self.searched = seen.changed;
        for at in calm.0.iter() {
            let Some(status) = host::status(world, at) else { continue };
            if let Some(host) = misjudged_restart(seen, world, &status, calm.0) {
                let what = format!(
                    "the status on {at} is wrong about whether the daemon of {host} could start again"
                );
                return Err(Violation::safety("broken-file-is-a-risk", what));
            }
            if let Some(alarm) = false_alarm(seen, &status, calm, from) {
                return Err(Violation::safety(
                    "no-false-alarm",
                    format!("the status on {at} wrongly says: {alarm}"),
                ));
            }
        }
        Ok(())
    }
}

impl Rule for TrueStatus {
    const NAME: &'static str = "status";
    const PROMISE: &'static str = "`standin status` shows each address on the host that really has it.";

    fn tick(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        self.check_alarms(seen, world)?;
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
