//! Failure detection: a node marks another as FAIL after a majority's reports inside their time, or
//! because a node that had them says so; and FAIL ends by its rules only.

use std::rc::Rc;

use standin_base::sorted::{SortedMap, SortedSet};
use standin_base::time::{Duration, Instant};
use standin_gossip::config::Role;
use standin_gossip::table::Node;
use standin_gossip::types::{NodeFlags, NodeId};
use standin_gossip::{Gossip, Notice};
use standin_sim_engine::check::{Checker, Violation};
use standin_sim_engine::kit_helpers::{daemon, name_and_promise};
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;
use standin_sim_engine::world::{News, World};

use super::super::cluster_setup::Cluster;
use super::observation::{SharedNames, Suspicion};

/// What passes between reading a state file and listening.
const JUST: Duration = Duration::from_millis(100);

/// The checker.
#[derive(Debug, Default)]
pub(super) struct FailureDetection {
    cluster: Rc<Cluster>,
    names: SharedNames,
    /// When each host last came to hold a node for failed, by its own clock.
    failed: SortedMap<(HostId, NodeId), Instant>,
    /// Each host with the nodes that it ever held for failed.
    ever: SortedSet<(HostId, NodeId)>,
    suspicion: Suspicion,
    /// What the suspicion is about.
    few: Option<MissingReports>,
    /// A FAIL that went early, unless the same packet says why.
    early: Option<(Moment, HostId, NodeId)>,
    /// When a name's host fell silent, was first suspected and was first held for failed.
    silent: SortedMap<NodeId, Moment>,
    suspected: SortedMap<NodeId, Moment>,
    agreed: SortedMap<NodeId, Moment>,
    pfail_to_fail: Vec<u64>,
    fail_to_promoted: Vec<u64>,
    power_to_promoted: Vec<u64>,
    looked: u64,
}

/// Fewer reports than a majority takes, so it seems.
#[derive(Clone, Copy, Debug)]
struct MissingReports {
    at: Moment,
    host: HostId,
    /// Reports that are young enough.
    young: u32,
    /// Owners of slots that the host knows now.
    owners: u32,
}

impl FailureDetection {
    pub(super) fn new(cluster: Rc<Cluster>, names: SharedNames) -> Self {
        Self { cluster, names, ..Self::default() }
    }

    /// By reports: as many as a majority needs of the owners of slots it knows, by our own count of those
    /// still young.
    fn agreed_here(&mut self, world: &World<Gossip>, host: HostId, id: NodeId, said: u32) {
        self.looked += 1;
        // The host may have been told to forget the node at the same moment.
        self.ever.insert((host, id));
        let Some((machine, now)) = daemon(world, host) else { return };
        let Some(at) = machine.table().find(&id) else { return };
        let own = machine.table().me().is_owner() && machine.config().role != Role::Observer;
        let young = machine.reports_on(now, at) + u32::from(own);
        let quorum = machine.table().quorum();
        if young < quorum {
            let what = format!(
                "{host} holds {id:.8} for failed with {said} reports, {young} of them young enough; {quorum} are a majority"
            );
            let raised = self.suspicion.raise(world, host, Violation::safety("fail-needs-a-majority", what));
            if raised {
                self.few =
                    Some(MissingReports { at: world.now(), host, young, owners: machine.table().size() });
            }
        }
        self.fails(host, id, now);
    }

    /// Slots moved at the same moment: there may have been one owner less when an earlier packet caused
    /// the FAIL.
    fn one_owner_less(&mut self, world: &World<Gossip>, host: HostId) {
        let Some(few) = self.few.as_mut().filter(|few| few.host == host && few.at == world.now()) else {
            return;
        };
        few.owners = few.owners.saturating_sub(1);
        if few.young > few.owners / 2 {
            self.suspicion.withdraw(world, host);
        }
    }

    fn fails(&mut self, host: HostId, id: NodeId, now: Instant) {
        self.failed.insert((host, id), now);
        self.ever.insert((host, id));
    }

    /// A FAIL message: its sender must have held the node for failed once.
    fn told(&mut self, world: &World<Gossip>, host: HostId, id: NodeId, by: NodeId) -> Result<(), Violation> {
        self.looked += 1;
        let teller = self.names.borrow().get(&by).copied();
        if let Some(teller) = teller
            && !self.ever.contains(&(teller, id))
        {
            let what = format!("{host} was told by {teller} that {id:.8} failed, which never thought so");
            return Err(Violation::safety("fail-needs-a-majority", what));
        }
        if let Some(now) = world.host(host).machine_time(world.now()) {
            self.fails(host, id, now);
        }
        Ok(())
    }

    /// A failed node answers: a replica or an empty master is well at once, an owner of slots
    /// without a successor after two node timeouts.
    fn cleared(&mut self, world: &World<Gossip>, host: HostId, id: NodeId) {
        self.looked += 1;
        let Some((machine, now)) = daemon(world, host) else { return };
        let Some(at) = machine.table().find(&id) else { return };
        let Some(&since) = self.failed.get(&(host, id)) else { return };
        let patience: Duration = machine.config().node_timeout.times(2);
        let plain = self.suspicion.is_plain(world, host);
        if plain && machine.table().get(at).is_owner() && now.since(since) + JUST <= patience {
            self.early = Some((world.now(), host, id));
        }
    }

    /// What a new process remembers of failed nodes failed just now.
    fn begins(&mut self, world: &World<Gossip>, host: HostId) {
        let Some((machine, now)) = daemon(world, host) else { return };
        self.failed.retain(|(of, _), _| *of != host);
        let failed = |node: &Node| node.flags.contains(NodeFlags::FAIL);
        for (_, node) in machine.table().iter().filter(|(_, node)| failed(node)) {
            self.fails(host, node.id, now);
        }
    }

    /// A replica took a failed master's place.
    fn replaced(&mut self, world: &World<Gossip>, host: HostId) {
        let Some(machine) = world.host(host).machine() else { return };
        let failed = machine.table().iter().filter(|(_, node)| node.is_failing() && node.slots().is_empty());
        for (_, node) in failed {
            let lasted = |since: Moment| world.now().since(since).0;
            self.fail_to_promoted.extend(self.agreed.remove(&node.id).map(lasted));
            self.power_to_promoted.extend(self.silent.remove(&node.id).map(lasted));
        }
    }

    fn timed(&mut self, world: &World<Gossip>, notice: &Notice) {
        match notice {
            Notice::Pfail { id, .. } => {
                self.suspected.entry(*id).or_insert(world.now());
            }
            Notice::Fail { id, told_by: None, .. } if !self.agreed.contains_key(id) => {
                self.agreed.insert(*id, world.now());
                if let Some(since) = self.suspected.get(id) {
                    self.pfail_to_fail.push(world.now().since(*since).0);
                }
            }
            Notice::PfailCleared { id } => drop(self.suspected.remove(id)),
            Notice::FailCleared { id } => {
                self.suspected.remove(id);
                self.agreed.remove(id);
                self.silent.remove(id);
            }
            _ => {}
        }
    }

    /// Notes since when hosts are without power.
    fn powers(&mut self, world: &World<Gossip>) {
        for host in world.members() {
            let id = self.cluster.names[host.index()];
            if !world.host(host).powered {
                self.silent.entry(id).or_insert(world.now());
            } else if !self.agreed.contains_key(&id) {
                // Back before it was marked FAIL: a later promotion has another cause.
                self.silent.remove(&id);
            }
        }
    }
}

impl Checker<Gossip> for FailureDetection {
    name_and_promise!(
        "failure-detection",
        "A node is marked FAIL after reports of a majority only, and unmarked by rule only."
    );

    fn news(&mut self, world: &World<Gossip>, news: &News<Gossip>) -> Result<(), Violation> {
        self.suspicion.watch(world, news);
        if let News::Changed = news {
            self.powers(world);
            self.early.take_if(|(at, ..)| *at == world.now());
        }
        let &News::Notice(host, ref notice) = news else { return Ok(()) };
        self.timed(world, notice);
        match notice {
            Notice::Fail { id, reports, told_by: None, .. } => {
                self.agreed_here(world, host, *id, *reports);
            }
            Notice::Fail { id, told_by: Some(by), .. } => return self.told(world, host, *id, *by),
            Notice::FailCleared { id } => self.cleared(world, host, *id),
            // The same packet gave the node slots, or made it a master again.
            Notice::SlotsMoved { to: id, .. } | Notice::RoleChanged { id, .. } => {
                if matches!(notice, Notice::SlotsMoved { .. }) {
                    self.one_owner_less(world, host);
                }
                self.early.take_if(|(_, at, of)| *at == host && of == id);
            }
            Notice::Listening { .. } => self.begins(world, host),
            Notice::Promoted { votes: 1.., .. } => self.replaced(world, host),
            _ => {}
        }
        Ok(())
    }

    fn due(&self) -> Option<Moment> {
        self.early.map(|(at, ..)| at + Duration(1)).or_else(|| self.suspicion.due())
    }

    fn look(&mut self, _: &World<Gossip>) -> Result<(), Violation> {
        let Some((at, host, id)) = self.early.take() else { return self.suspicion.look() };
        let what =
            format!("{host} holds {id:.8}, an owner of slots, for well at {at}, too soon after its failure");
        Err(Violation::safety("fail-is-cleared-by-rule", what))
    }

    fn figures(&self) -> Vec<(&'static str, Vec<u64>)> {
        vec![
            ("PFAIL -> FAIL", self.pfail_to_fail.clone()),
            ("FAIL -> promoted", self.fail_to_promoted.clone()),
            ("power loss -> promoted", self.power_to_promoted.clone()),
        ]
    }
}
