//! Witnesses: one answers pings even if its disk is full, and reports truthfully whether its vote counts.

use std::rc::Rc;

use standin_base::time::Duration;
use standin_gossip::Gossip;
use standin_gossip::config::Role;
use standin_sim_engine::check::{Checker, Violation};
use standin_sim_engine::kit_helpers::name_and_promise;
use standin_sim_engine::world::ids::{HostId, Net};
use standin_sim_engine::world::network::Weather;
use standin_sim_engine::world::time::Moment;
use standin_sim_engine::world::{News, World};

use super::super::cluster_setup::{Cluster, InitialRole, WitnessTimeout};
use super::super::facts::{all_up, known};
use super::{SLACK, observation, stretched};

/// How long a witness may take to find that its disk is full.
const DISK_TESTED_WITHIN: Duration = Duration::from_secs(62);

/// The checker.
#[derive(Debug)]
pub(super) struct Witnesses {
    cluster: Rc<Cluster>,
    /// `None` in a cluster without a witness.
    next: Option<Moment>,
    /// When the last fault began or ended.
    changed: Moment,
    /// The hosts with a full disk.
    full: Vec<HostId>,
    looked: u64,
}

fn witnesses(world: &World<Gossip>) -> impl Iterator<Item = (HostId, &Gossip)> {
    all_up(world).filter(|(_, machine)| machine.config().role == Role::Witness)
}

fn untrue(what: String) -> Result<(), Violation> {
    Err(Violation::liveness("vote-status-is-true", what))
}

impl Witnesses {
    pub(super) fn new(cluster: Rc<Cluster>) -> Self {
        let has_one = cluster.places.iter().any(|(_, place)| matches!(place, InitialRole::Witness(_)));
        Self {
            cluster,
            next: has_one.then_some(Moment::START),
            changed: Moment::START,
            full: Vec::new(),
            looked: 0,
        }
    }

    /// A node with a working link to the witness, whose ping has been waiting for too long.
    fn unanswered(&self, world: &World<Gossip>, host: HostId, witness: &Gossip) -> Option<HostId> {
        // A link that was stuck is replaced within two node timeouts.
        let bound = stretched(self.cluster.config.node_timeout.times(3)) + SLACK;
        let is_calm = |from, to| {
            observation::hears(world, to, from)
                && world.network().weather(Net::Private, from, to) == Weather::CALM
        };
        let waits = |&(other, machine): &(HostId, &Gossip)| {
            let (there, node) = (world.host(other), known(machine, &witness.id()));
            let Some((node, now)) = node.zip(there.machine_time(world.now())) else { return false };
            node.ping_sent.get().is_some_and(|sent| now.since(sent) > bound)
                && node.address.ip.is_some_and(|ip| world.host(host).kernel.holds(ip))
                && machine.config().node_timeout == self.cluster.config.node_timeout
                && there.caught_up()
                && !there.disk.full
                && is_calm(host, other)
                && is_calm(other, host)
        };
        all_up(world).find(waits).map(|(other, _)| other).filter(|_| world.now().since(self.changed) > bound)
    }

    /// After the heal, compares a witness's report with the tables of the nodes that it knows.
    fn compare(&self, world: &World<Gossip>, host: HostId, witness: &Gossip) -> Result<(), Violation> {
        let others: Vec<_> = all_up(world)
            .filter(|(other, machine)| *other != host && known(witness, &machine.id()).is_some())
            .collect();
        let unaware = others.iter().find(|(_, machine)| {
            let me = machine.table().me();
            (me.is_owner() || !me.is_master()) && known(machine, &witness.id()).is_none()
        });
        let has_slot = witness.table().me().is_owner();
        if witness.vote_counts() && !has_slot {
            return untrue(format!("{host} reports that its vote counts, but has no slot"));
        }
        if let Some((other, _)) = unaware.filter(|_| witness.vote_counts()) {
            return untrue(format!("{host} reports that its vote counts, but {other} does not know it"));
        }
        let has_master = others.iter().any(|(_, machine)| machine.table().me().slots().len() > 1);
        if !has_slot || !has_master || unaware.is_some() || !witness.state().is_ok() {
            return Ok(());
        }
        let masters = self.cluster.config.node_timeout;
        let expected = match self.cluster.witness_timeout {
            WitnessTimeout::Same | WitnessTimeout::Adopted => true,
            WitnessTimeout::Fixed(own) => own <= masters,
        };
        if witness.vote_counts() == expected {
            return Ok(());
        }
        let problems: Vec<_> = witness.vote_problems().map(|problem| problem.kind()).collect();
        let own = witness.config().node_timeout;
        untrue(format!(
            "{host} is a member with a node timeout of {own} beside {masters}, and reports {problems:?}"
        ))
    }
}

impl Checker<Gossip> for Witnesses {
    name_and_promise!(
        "witnesses",
        "A witness answers pings with a full disk, and knows whether its vote counts."
    );

    fn news(&mut self, world: &World<Gossip>, news: &News<Gossip>) -> Result<(), Violation> {
        if matches!(news, News::Changed | News::Meddled(..) | News::Started(_)) {
            self.changed = world.now();
        }
        Ok(())
    }

    fn stepped(&mut self, world: &World<Gossip>) {
        let full: Vec<_> = world.members().filter(|host| world.host(*host).disk.full).collect();
        if full != self.full {
            (self.full, self.changed) = (full, world.now());
        }
    }

    fn due(&self) -> Option<Moment> {
        self.next
    }

    fn look(&mut self, world: &World<Gossip>) -> Result<(), Violation> {
        self.next = Some(world.now() + Duration::from_secs(2));
        for (host, witness) in witnesses(world) {
            let there = world.host(host);
            if !there.disk.full {
                continue;
            }
            // A node whose ID is not on disk is no member yet.
            let is_member = observation::saved_claim(world, host).is_some_and(|(id, _)| id == witness.id());
            if !is_member || !there.caught_up() {
                continue;
            }
            self.looked += 1;
            if let Some(other) = self.unanswered(world, host, witness) {
                let what = format!("{host} has a full disk, and does not answer the pings of {other}");
                return Err(Violation::liveness("witness-answers-pings", what));
            }
            if witness.vote_counts() && world.now().since(self.changed) > stretched(DISK_TESTED_WITHIN) {
                return untrue(format!(
                    "{host} has had a full disk since {}, and reports nothing",
                    self.changed
                ));
            }
        }
        Ok(())
    }

    fn end(&mut self, world: &World<Gossip>, settled: bool) -> Result<(), Violation> {
        for (host, witness) in witnesses(world).filter(|_| settled) {
            self.looked += 1;
            self.compare(world, host, witness)?;
        }
        Ok(())
    }
}
