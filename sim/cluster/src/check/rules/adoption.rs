//! A node goes over to another cluster only if that has a quorum, or has the same voters as the node and its file. With
//! `new-cluster = false` only the former applies, and a node without a stored list founds nothing. A node whose
//! stored list was cut short may always take the whole of that list.

use standin_base::time::Duration;
use standin_cluster::Notice;
use standin_leases::node_list::NodeList;
use standin_sim_engine::check::Violation;
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::HostId;

use crate::check::observe::observer::Observer;
use crate::check::observe::timeline::Lingering;
use crate::check::{Rule, Verdict};
use crate::daemon::Simulated;

/// For this long a node may act on another's last heartbeat, or on its own previous file.
const HEARSAY: Duration = Duration::from_secs(2);
/// For this long after a fault, old heartbeats may still arrive.
const BACKLOG: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(super) struct Adoptions {
    judged: usize,
    has_backlog: Lingering,
}

/// Whether `part` is a committed list of the same version as `whole`, without the last nodes of that.
fn is_cut_from(part: &NodeList, whole: &NodeList) -> bool {
    let count = part.iter().count();
    part.is_committed()
        && part.version == whole.version
        && count < whole.iter().count()
        && whole.iter().take(count).eq(part.iter())
}

impl Rule for Adoptions {
    const NAME: &'static str = "adoption";
    const PROMISE: &'static str = "A node joins only a cluster that has a quorum, or the voters of its file.";

    fn changed(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        let now = world.now();
        self.has_backlog.update(now, !seen.hosts.are_well, BACKLOG);
        for (host, old, new) in seen.lists.adoptions(self.judged) {
            self.judged += 1;
            let it = seen.hosts.get(host);
            let is_reloaded = it.loaded > it.started && now.since(it.loaded) < HEARSAY;
            let follows =
                new.leased_at.is_some_and(|at| now.since(at) < HEARSAY || self.has_backlog.applies(now));
            let is_twin = is_reloaded
                || old.voters == new.voters
                    && it.nodes.value == new.voters
                    && it.file.new_cluster != Some(false);
            if !follows && !is_twin && !is_cut_from(&old.list, &new.list) {
                let voters: Vec<_> = new.list.voter_addresses().collect();
                let what =
                    format!("{host} has joined a cluster without a quorum, whose voters are {voters:?}");
                return Err(Violation::safety("adoption-follows-rules", what));
            }
        }
        Ok(())
    }

    fn notice(
        &mut self,
        seen: &Observer,
        world: &World<impl Simulated>,
        host: HostId,
        notice: &Notice,
    ) -> Verdict {
        let it = seen.hosts.get(host);
        if matches!(notice, Notice::LeaseAcquired)
            && it.file.new_cluster == Some(false)
            && it.loaded == it.started
            && seen.lists.of(host).is_some_and(|known| !known.list.is_committed())
        {
            let what =
                format!("{host} has a lease without a stored node list, despite `new-cluster = false`");
            return Err(Violation::safety("joining-node-waits", what));
        }
        self.changed(seen, world)
    }

    fn tick(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        self.changed(seen, world)
    }

    fn looked(&self) -> u64 {
        self.judged as u64
    }
}
