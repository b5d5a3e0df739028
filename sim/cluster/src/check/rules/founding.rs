//! Hosts without a node list found no second cluster. Unless the operator has consented, such a host gets a lease only after
//! each of its nodes has run without a list.

use std::collections::BTreeMap;

use standin_base::time::Duration;
use standin_cluster::Notice;
use standin_sim_engine::check::Violation;
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

use crate::check::observe::founding::needs_only_majority;
use crate::check::observe::host_set::HostSet;
use crate::check::observe::observer::Observer;
use crate::check::{Rule, Verdict};
use crate::daemon::Simulated;
use crate::host;

/// For this long a heartbeat may be on its way.
const BACKLOG: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(super) struct Founding {
    /// For a sender and a receiver, when the sender last ran with an uncommitted list that names the receiver. A severed link
    /// proves nothing: the kernel delivers what it has queued once the link is back.
    contacts: BTreeMap<(HostId, HostId), Moment>,
    /// When each host was last permitted to found a cluster of these nodes by a majority.
    consents: BTreeMap<HostId, (HostSet, Moment)>,
    looked: u64,
}

impl Founding {
    fn observe(&mut self, seen: &Observer, world: &World<impl Simulated>) {
        let now = world.now();
        for host in seen.hosts.running.iter() {
            let Some(own) = seen.lists.of(host).filter(|own| !own.list.is_committed()) else { continue };
            if needs_only_majority(seen, host, own) {
                self.consents.insert(host, (own.voters, now));
            }

            let node = world.original_of(host).unwrap_or(host);
            self.contacts.extend(own.voters.iter().map(|receiver| ((node, receiver), now)));
        }
    }

    /// A voter of a host's uncommitted list whose heartbeats its daemon cannot have received without a list. `node` is the
    /// host itself, or the original of a clone.
    fn unheard_voter(&self, seen: &Observer, host: HostId, node: HostId, voters: HostSet) -> Option<HostId> {
        let started = seen.hosts.get(host).started;
        if self.consents.get(&host).is_some_and(|(nodes, at)| *nodes == voters && *at >= started) {
            return None;
        }
        voters
            .iter()
            .find(|voter| self.contacts.get(&(*voter, node)).is_none_or(|at| *at + BACKLOG < started))
    }
}

impl Rule for Founding {
    const NAME: &'static str = "founding";
    const PROMISE: &'static str =
        "Hosts without a node list found a cluster only after they have heard all its nodes.";

    fn changed(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        self.observe(seen, world);
        Ok(())
    }

    fn tick(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        self.changed(seen, world)
    }

    fn notice(
        &mut self,
        seen: &Observer,
        world: &World<impl Simulated>,
        host: HostId,
        notice: &Notice,
    ) -> Verdict {
        self.observe(seen, world);
        if !matches!(notice, Notice::LeaseAcquired) {
            return Ok(());
        }
        let Some(own) = seen.lists.of(host).filter(|own| !own.list.is_committed()) else { return Ok(()) };
        self.looked += 1;

        // An uncommitted list is stored only with the first proposal, so this founding was permitted before.
        let has_begun = host::stored_list(world, host)
            .is_some_and(|stored| !stored.is_committed() && stored.name() == own.list.name());
        if has_begun || seen.hosts.get(host).file.new_cluster == Some(false) {
            return Ok(());
        }
        let node = world.original_of(host).unwrap_or(host);
        let Some(voter) = self.unheard_voter(seen, host, node, own.voters) else { return Ok(()) };

        let what = if seen.lists.of(voter).is_some_and(|its| its.list.is_committed()) {
            format!("{host} founds a second cluster beside that of {voter}")
        } else {
            format!("{host} founds a cluster without having heard {voter}, which might be in one")
        };
        Err(Violation::safety("no-second-cluster", what))
    }

    fn looked(&self) -> u64 {
        self.looked
    }
}
