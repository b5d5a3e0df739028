//! Moves: in a cluster at peace a takeover run plans what the allocation of the nodes' own
//! tables comes to, and nothing else.

use std::net::IpAddr;
use std::rc::Rc;

use standin_base::sorted::SortedSet;
use standin_base::time::Duration;
use standin_ctdb::Ctdb;
use standin_ctdb::files::home_nodes;
use standin_ctdb::ipalloc::{Algorithm, NodeView, Problem, allocate_with_homes};
use standin_ctdb::notice::Notice;
use standin_ctdb::types::{NodeFlags, Pnn, RecoveryMode, RunState};
use standin_sim_engine::check::{Checker, Violation};
use standin_sim_engine::kit_helpers::name_and_promise;
use standin_sim_engine::world::ids::{HostId, Net};
use standin_sim_engine::world::time::Moment;
use standin_sim_engine::world::{News, World};

use super::super::build::Cluster;
use super::super::facts::{counts_connected, own_flags};
use super::operator_log::Hands;
use super::reachability::Shared;
use super::view::{is_inactive, node};

/// How long after a split moves are put off, by a clock that may be slow.
pub(super) const SETTLING: Duration = Duration::from_secs(5);

/// An address, from which node and to which.
type Move = (IpAddr, Option<Pnn>, Option<Pnn>);

/// The checker.
#[derive(Debug, Default)]
pub(super) struct Moves {
    cluster: Rc<Cluster>,
    truth: Shared,
    hands: Hands,
    /// The run that began last, while it is under way and can be judged: two leaders see different things.
    run: Option<Run>,
    /// When a node last found another.
    connected: Moment,
    looked: u64,
}

/// A run under way.
#[derive(Debug)]
struct Run {
    leader: HostId,
    since: Moment,
    /// What the nodes said when it began.
    problem: Problem,
    /// What has still to be planned, once that has begun.
    left: Option<SortedSet<Move>>,
}

impl Moves {
    pub(super) fn new(cluster: Rc<Cluster>, truth: Shared) -> Self {
        Self { cluster, truth, ..Self::default() }
    }

    /// What the nodes say to `leader` now; nothing if a node may be about to say something else.
    fn problem(&mut self, world: &World<Ctdb>, leader: HostId) -> Option<Problem> {
        self.hands.watch(world);
        let (chief, _) = node(world, leader)?;
        let idle = self.cluster.config.failover_disabled;
        if idle || self.hands.lists || !self.hands.off_addresses(world.now()) {
            return None;
        }
        let mut nodes = vec![NodeView::default(); chief.node_count() as usize];
        let mut others = 0;
        for host in world.members() {
            if host != leader && !counts_connected(&self.cluster, world, leader, host) {
                continue;
            }
            let (machine, own) = node(world, host)?;
            if self.cluster.number_of(chief, host) != Some(own) {
                return None;
            }
            // A leader that waits for an answer hears late which node takes part again.
            if chief.flags(own).is_some_and(NodeFlags::is_inactive) != is_inactive(world, host) {
                return None;
            }
            let mut links = world.host(host).kernel.interfaces().iter();
            let cut = links.any(|one| one.net == Net::Public && !one.is_up());
            if cut
                || machine.links().any(|(_, up)| !up)
                || machine.public_addresses().any(|it| machine.is_changing(it.address))
            {
                return None;
            }
            let fit = own_flags(world, host).is_some_and(|flags| flags.is_empty());
            let ready = machine.recovery_mode() == RecoveryMode::Normal
                || !self.cluster.config.fixes.offer_when_ready;
            let offers = fit && ready && !machine.gives_away() && machine.runstate() == RunState::Running;
            let known: Vec<_> =
                machine.public_addresses().map(|public| (public.address, public.holder)).collect();
            others += u32::from(host != leader && !known.is_empty());
            let available = known.iter().map(|(address, _)| *address).filter(|_| offers).collect();
            *nodes.get_mut(own.0 as usize)? = NodeView { known, available };
        }
        // After a split, moves are put off.
        let mut held = SortedSet::new();
        let twice = (0..).zip(&nodes).any(|(pnn, view)| {
            view.known.iter().any(|(address, holder)| *holder == Some(Pnn(pnn)) && !held.insert(*address))
        });
        let after_split = twice || chief.is_electing() || world.now().since(self.connected) < SETTLING;
        if after_split && self.cluster.config.fixes.offer_when_ready {
            return None;
        }
        // Alone, a leader is through with all of it before it can be looked at.
        let tunables = self.cluster.tunables();
        (others > 0).then(|| Problem {
            algorithm: Algorithm::from_tunable(tunables.ip_alloc_algorithm()),
            no_ip_takeover: tunables.no_ip_takeover(),
            no_ip_failback: tunables.no_ip_failback(),
            forced: chief.forced().collect(),
            nodes,
        })
    }

    /// Whether all nodes that were asked have answered at once.
    fn is_calm(&self, world: &World<Ctdb>, leader: HostId, since: Moment) -> bool {
        let truth = self.truth.borrow();
        let asked = |host: &HostId| *host != leader && counts_connected(&self.cluster, world, leader, *host);
        truth.steady_since(leader, since)
            && world.members().filter(asked).all(|host| truth.in_touch_since(leader, host, since))
    }

    /// The plan is made: what should it be?
    fn reckon(&mut self, world: &World<Ctdb>, leader: HostId) {
        let Some(run) = self.run.take_if(|run| run.leader == leader && run.left.is_none()) else { return };
        if !self.is_calm(world, leader, run.since) {
            return;
        }
        let problem = &run.problem;
        let from = |address: IpAddr| {
            let claims = |(pnn, view): (u32, &NodeView)| {
                view.known.contains(&(address, Some(Pnn(pnn)))).then_some(Pnn(pnn))
            };
            (0..).zip(&problem.nodes).filter_map(claims).last()
        };
        let homes = home_nodes::parse(self.cluster.home_nodes.as_bytes(), problem.nodes.len() as u32).0;
        let plan = allocate_with_homes(problem, &homes).assignments.into_iter();
        let moves = plan.map(|(address, to)| (address, from(address), to)).filter(|(_, from, to)| from != to);
        let left = Some(moves.collect());
        self.run = Some(Run { left, ..run });
    }

    fn planned(&mut self, world: &World<Ctdb>, leader: HostId, planned: Move) -> Result<(), Violation> {
        self.reckon(world, leader);
        let run = self.run.as_mut().filter(|run| run.leader == leader);
        let Some(left) = run.and_then(|run| run.left.as_mut()) else { return Ok(()) };
        self.looked += 1;
        if left.remove(&planned) {
            return Ok(());
        }
        let (address, from, to) = planned;
        let what = format!("{leader} plans {address} from {from:?} to {to:?}, and should {left:?}");
        Err(Violation::safety("only-needed-addresses-move", what))
    }
}

impl Checker<Ctdb> for Moves {
    name_and_promise!(
        "takeover-plans",
        "A takeover run moves the addresses that CTDB's allocation moves, and no others."
    );

    fn news(&mut self, world: &World<Ctdb>, news: &News<Ctdb>) -> Result<(), Violation> {
        if let News::Started(_) | News::Exited(..) = news {
            self.run = None;
        }
        let &News::Notice(host, ref notice) = news else { return Ok(()) };
        match notice {
            Notice::TakeoverStarted => {
                let problem = self.problem(world, host);
                self.run =
                    problem.map(|problem| Run { leader: host, since: world.now(), problem, left: None });
            }
            Notice::NodeConnected { .. } => {
                self.connected = world.now();
                self.run.take_if(|run| run.left.is_none());
            }
            Notice::AddressPlanned { address, from, to } => {
                return self.planned(world, host, (*address, *from, *to));
            }
            Notice::TakeoverFinished { .. } => {
                self.reckon(world, host);
                if let Some(left) = self.run.take_if(|run| run.leader == host).and_then(|run| run.left)
                    && !left.is_empty()
                {
                    let what = format!("{host} should have moved {left:?} too");
                    return Err(Violation::safety("only-needed-addresses-move", what));
                }
            }
            // What a node said before it is not so any more.
            Notice::FlagsChanged { .. }
            | Notice::InterfacesChanged { .. }
            | Notice::RecoveryModeChanged { .. }
            | Notice::Taking { .. }
            | Notice::Releasing { .. }
            | Notice::Released { .. }
            | Notice::TakeFailed { .. }
            | Notice::AddressesReloaded { .. }
            | Notice::Leaving { .. }
            | Notice::HandingOver { .. }
            | Notice::TakeoverFailed { .. } => drop(self.run.take_if(|run| run.left.is_none())),
            _ => {}
        }
        Ok(())
    }
}
