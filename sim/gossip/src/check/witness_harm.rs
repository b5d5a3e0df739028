//! A witness does no harm: it serves no other network, takes no slot that would hurt the cluster, and reports the
//! settings with which one does.

use std::rc::Rc;

use standin_gossip::config::Role;
use standin_gossip::{Gossip, Notice};
use standin_sim_engine::check::{Checker, Violation};
use standin_sim_engine::kit_helpers::name_and_promise;
use standin_sim_engine::world::ids::{HostId, Net};
use standin_sim_engine::world::{News, World};

use super::super::cluster_setup::{Cluster, usual_address};
use super::super::facts::{all_up, known, up};

/// The checker.
#[derive(Debug)]
pub(super) struct WitnessHarm {
    cluster: Rc<Cluster>,
    looked: u64,
}

impl WitnessHarm {
    pub(super) const fn new(cluster: Rc<Cluster>) -> Self {
        Self { cluster, looked: 0 }
    }

    /// After the heal, clients are served at the address that the other nodes send them to, and not on the public network.
    fn check_networks(&self, world: &World<Gossip>, host: HostId, witness: &Gossip) -> Result<(), Violation> {
        let violation = |what: String| Err(Violation::safety("witness-serves-its-network", what));

        let public = usual_address(Net::Public, host.0);
        if witness.serves_clients_at(public) {
            return violation(format!("{host} has no password, and serves clients at {public}"));
        }

        let private = self.cluster.clients_port(world, host).map(|address| address.ip());
        for (other, machine) in all_up(world) {
            if let Some(address) = known(machine, &witness.id()).and_then(|node| node.address.ip)
                && Some(address) == private
                && !witness.serves_clients_at(address)
            {
                return violation(format!(
                    "{other} sends clients to {address}, where {host} turns them away"
                ));
            }
        }
        Ok(())
    }
}

/// Whether this is a master that stops serving while the witness is down, against the operator's will.
fn stops_without(master: &Gossip, witness: &Gossip) -> bool {
    master.table().me().slots().len() > 1
        && master.config().require_full_coverage
        && !witness.config().accepts_full_coverage
}

/// Whether this is a master that would lose a replica to the witness.
fn spares_a_replica(world: &World<Gossip>, master: &Gossip, witness: &Gossip) -> bool {
    let is_replica =
        |machine: &Gossip| machine.master() == Some(master.id()) && known(witness, &machine.id()).is_some();
    let replicas = all_up(world).filter(|(_, machine)| is_replica(machine)).count() as u32;

    master.table().me().slots().len() > 1
        && master.config().allow_replica_migration
        && replicas > master.config().migration_barrier.max(1)
}

/// After the heal, the witness reports each harmful setting of a master, or that it cannot tell.
fn check_report(world: &World<Gossip>, host: HostId, witness: &Gossip) -> Result<(), Violation> {
    let is_reported =
        |kind| witness.vote_problems().any(|problem| [kind, "settings-unknown"].contains(&problem.kind()));

    for (other, master) in all_up(world).filter(|(_, machine)| known(witness, &machine.id()).is_some()) {
        let harms = [
            ("full-coverage", stops_without(master, witness)),
            ("replica-migration", spares_a_replica(world, master, witness)),
        ];
        for (kind, is_harmful) in harms {
            if is_harmful && !is_reported(kind) {
                let what = format!("{host} does not report the problem {kind} of {other}");
                return Err(Violation::liveness("vote-status-is-true", what));
            }
        }
    }
    Ok(())
}

impl Checker<Gossip> for WitnessHarm {
    name_and_promise!(
        "witness-harm",
        "A witness serves only its cluster's network, and takes only a harmless slot."
    );

    fn news(&mut self, world: &World<Gossip>, news: &News<Gossip>) -> Result<(), Violation> {
        let News::Notice(host, Notice::SlotAccepted { slot, owner }) = news else { return Ok(()) };
        let owner = all_up(world).find(|(_, machine)| machine.id() == *owner);
        let Some((witness, (other, owner))) = up(world, *host).zip(owner) else { return Ok(()) };
        self.looked += 1;

        let harm = if owner.register(*slot).is_some() {
            "has a key in it"
        } else if stops_without(owner, witness) {
            "requires full coverage"
        } else {
            return Ok(());
        };
        let what = format!("{host} accepts slot {slot}, although {other} {harm}");
        Err(Violation::safety("witness-slot-is-harmless", what))
    }

    fn end(&mut self, world: &World<Gossip>, settled: bool) -> Result<(), Violation> {
        for (host, witness) in all_up(world) {
            if settled && witness.config().role == Role::Witness && witness.has_joined() {
                self.looked += 1;
                self.check_networks(world, host, witness)?;
                check_report(world, host, witness)?;
            }
        }
        Ok(())
    }
}
