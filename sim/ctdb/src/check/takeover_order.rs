//! The order of a takeover run: all nodes have released an address before one takes it, and
//! no node takes one in recovery mode.

use std::net::IpAddr;
use std::rc::Rc;

use standin_base::sorted::{SortedMap, SortedSet};
use standin_ctdb::Ctdb;
use standin_ctdb::notice::{AddressFault, Notice};
use standin_ctdb::types::RecoveryMode;
use standin_sim_engine::check::{Checker, Violation};
use standin_sim_engine::kit_helpers::name_and_promise;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;
use standin_sim_engine::world::{News, World};

use super::super::build::Cluster;
use super::super::facts::counts_connected;
use super::operator_log::Hands;
use super::view::{held, host_of};

/// The checker.
#[derive(Debug, Default)]
pub(super) struct Order {
    cluster: Rc<Cluster>,
    hands: Hands,
    /// Takeover runs under way, by leader.
    runs: SortedMap<HostId, Run>,
    /// Which node is releasing which address.
    releasing: SortedSet<(HostId, IpAddr)>,
    /// The node that found last that an address it holds is missing: what it takes then is what it has.
    mending: Option<(HostId, IpAddr, Moment)>,
    /// Nodes that said last that their mode is normal.
    normal: SortedSet<HostId>,
    looked: u64,
}

#[derive(Debug)]
struct Run {
    /// Another leader has had a run meanwhile.
    disputed: bool,
    /// Nodes that its leader lost or met since: they may not have been asked.
    changed: SortedSet<HostId>,
}

impl Order {
    pub(super) fn new(cluster: Rc<Cluster>) -> Self {
        Self { cluster, ..Self::default() }
    }

    fn gone(&mut self, host: HostId) {
        self.runs.remove(&host);
        self.normal.remove(&host);
        self.releasing.retain(|(releasing, _)| *releasing != host);
    }

    fn taking(&mut self, world: &World<Ctdb>, taker: HostId, address: IpAddr) -> Result<(), Violation> {
        self.looked += 1;
        if !self.normal.contains(&taker) {
            let what = format!("{taker} takes {address} in recovery mode");
            return Err(Violation::safety("taken-in-normal-mode", what));
        }
        if self.mending == Some((taker, address, world.now())) {
            return Ok(());
        }
        self.hands.watch(world);
        self.runs.retain(|leader, _| world.host(*leader).runs());
        // Of two leaders each does as it sees fit, and so does an operator.
        let mut runs = self.runs.iter();
        let (Some((&leader, run)), None) = (runs.next(), runs.next()) else { return Ok(()) };
        if !self.hands.off_addresses(world.now()) {
            return Ok(());
        }
        for &(other, of) in &self.releasing {
            let asked = of == address && other != taker && !run.changed.contains(&other);
            let there = other == leader || counts_connected(&self.cluster, world, leader, other);
            // What has left the kernel is released, though a script of that event still runs.
            let has = world.host(other).runs() && world.host(other).kernel.holds(address);
            if asked && there && has {
                let what =
                    format!("{taker} takes {address} while {other} releases it, in a run of {leader}'s");
                return Err(Violation::safety("released-before-taken", what));
            }
        }
        Ok(())
    }

    /// Every release was answered, and every take: each address has one holder at most among
    /// the nodes that were asked.
    fn finished(&mut self, world: &World<Ctdb>, leader: HostId) -> Result<(), Violation> {
        let Some(run) = self.runs.remove(&leader).filter(|run| !run.disputed) else { return Ok(()) };
        self.hands.watch(world);
        if !self.hands.off_addresses(world.now()) || self.cluster.config.failover_disabled {
            return Ok(());
        }
        let mut holders: SortedMap<IpAddr, HostId> = SortedMap::new();
        for host in world.members() {
            let asked = host == leader
                || (counts_connected(&self.cluster, world, leader, host) && !run.changed.contains(&host));
            for address in held(world, host).filter(|_| asked) {
                self.looked += 1;
                if let Some(other) = holders.insert(address, host) {
                    let what =
                        format!("a run of {leader}'s is over, and {other} and {host} both hold {address}");
                    return Err(Violation::safety("one-holder-after-a-run", what));
                }
            }
        }
        Ok(())
    }
}

impl Checker<Ctdb> for Order {
    name_and_promise!(
        "takeover-order",
        "In a takeover run, every node releases an address before any node takes it."
    );

    fn news(&mut self, world: &World<Ctdb>, news: &News<Ctdb>) -> Result<(), Violation> {
        if let News::Started(host) | News::Exited(host, _) = news {
            self.gone(*host);
        }
        let &News::Notice(host, ref notice) = news else { return Ok(()) };
        match notice {
            Notice::RecoveryModeChanged { to: RecoveryMode::Normal } => {
                self.normal.insert(host);
            }
            Notice::RecoveryModeChanged { to: RecoveryMode::Active } => {
                self.normal.remove(&host);
            }
            Notice::TakeoverStarted => {
                self.runs.remove(&host);
                self.runs.values_mut().for_each(|run| run.disputed = true);
                let disputed = !self.runs.is_empty();
                self.runs.insert(host, Run { disputed, changed: SortedSet::new() });
            }
            Notice::TakeoverFinished { .. } => return self.finished(world, host),
            Notice::TakeoverFailed { .. } => {
                self.runs.remove(&host);
            }
            Notice::NodeDead { pnn, .. } | Notice::NodeConnected { pnn } => {
                if let Some(run) = self.runs.get_mut(&host) {
                    run.changed.extend(host_of(world, &self.cluster, host, *pnn));
                }
            }
            Notice::Releasing { address } => {
                self.releasing.insert((host, *address));
            }
            Notice::Released { address, .. } | Notice::ReleaseFailed { address } => {
                self.releasing.remove(&(host, *address));
            }
            Notice::AddressWrong { address, fault: AddressFault::Missing } => {
                self.mending = Some((host, *address, world.now()));
            }
            Notice::Taking { address, .. } => return self.taking(world, host, *address),
            _ => {}
        }
        Ok(())
    }
}
