//! Elections: a winner has a majority's votes and an epoch of its own, later than that of the master it
//! replaces. A candidate waits as its rank says.

use std::rc::Rc;

use standin_base::sorted::{SortedMap, SortedSet};
use standin_base::time::Duration;
use standin_gossip::types::{Epoch, NodeFlags, NodeId};
use standin_gossip::{Gossip, Notice};
use standin_sim_engine::check::{Checker, Violation};
use standin_sim_engine::kit_helpers::name_and_promise;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;
use standin_sim_engine::world::{News, World};

use super::super::cluster_setup::Cluster;
use super::observation::Suspicion;

/// How long a candidate waits before it asks for votes: at least, at most, and more for each rank.
const DELAY: (Duration, Duration) = (Duration::from_millis(500), Duration::from_millis(1_000));
const PER_RANK: Duration = Duration::from_secs(1);

/// The checker.
#[derive(Debug, Default)]
pub(super) struct ElectionWins {
    cluster: Rc<Cluster>,
    /// By cluster (its first host) and epoch: the winner, and the nodes that it took for the owners of slots.
    won: SortedMap<(u32, Epoch), (NodeId, SortedSet<NodeId>)>,
    /// Each candidate's epoch, the master that it means to replace, and by which epoch that master claimed.
    stands: SortedMap<HostId, Candidacy>,
    /// By epoch and candidate: the hosts that voted for it, and their ids then.
    granted: SortedMap<(Epoch, NodeId), SortedMap<HostId, NodeId>>,
    suspicion: Suspicion,
    looked: u64,
}

#[derive(Clone, Debug)]
struct Candidacy {
    epoch: Epoch,
    of: Option<(NodeId, Epoch)>,
    owners: SortedSet<NodeId>,
}

impl ElectionWins {
    pub(super) fn new(cluster: Rc<Cluster>) -> Self {
        Self { cluster, ..Self::default() }
    }

    fn planned(&mut self, world: &World<Gossip>, host: HostId, after: Duration, rank: u32) {
        self.looked += 1;
        let Some(machine) = world.host(host).machine() else { return };
        let table = machine.table();
        let Some(master) = table.me().master else { return };
        let mine = machine.replication_offset();
        let better = table.replicas_of(master).filter(|(_, node)| {
            !node.flags.intersects(NodeFlags::MYSELF | NodeFlags::NOFAILOVER) && node.offset > mine
        });
        let better = better.count() as u32;
        let waits = PER_RANK.times(rank.into());
        let what = if rank != better {
            format!("{host} stands with rank {rank}, but {better} others have more of the data")
        } else if after < DELAY.0 + waits || after > DELAY.1 + waits {
            format!("{host} of rank {rank} waits {after} before it asks for votes")
        } else {
            return;
        };
        self.suspicion.raise(world, host, Violation::safety("election-delay-follows-rank", what));
    }

    /// Whether a node voted for both in an epoch.
    fn voters_of_both(&self, epoch: Epoch, one: NodeId, other: NodeId) -> bool {
        let voters = |of| self.granted.get(&(epoch, of)).into_iter().flat_map(SortedMap::keys);
        voters(one).any(|voter| voters(other).any(|also| also == voter))
    }

    fn promoted(&mut self, node: &Gossip, host: HostId, epoch: Epoch, votes: u32) -> Result<(), Violation> {
        let Some(stand) = self.stands.remove(&host) else { return Ok(()) };
        if votes == 0 {
            return Ok(()); // `FAILOVER TAKEOVER` needs no votes.
        }
        self.looked += 1;
        let (me, size) = (node.id(), node.size());
        let size = size.max(stand.owners.len() as u32);
        let quorum = size / 2 + 1;
        // The master that the winner replaces votes in a manual failover, and has just lost its slots.
        let table = node.table();
        let is_owner = |id: &&NodeId| {
            stand.of.is_some_and(|(master, _)| master == **id)
                || table.find(id).is_some_and(|at| table.get(at).is_owner())
        };
        let voters = self.granted.get(&(stand.epoch, me)).into_iter().flat_map(SortedMap::values);
        let given = voters.filter(is_owner).count() as u32;
        if votes < quorum || given < quorum {
            let what = format!(
                "{host} won epoch {} with {votes} votes, {given} of them given by owners of slots; {quorum} of {size} are a majority",
                stand.epoch
            );
            return Err(Violation::safety("winner-has-majority", what));
        }
        let place = (self.cluster.places[host.index()].0, stand.epoch);
        let former = self.won.insert(place, (me, stand.owners.clone()));
        // Where a replica took over without votes, or a failover is not known everywhere yet, two
        // sides count different owners. Majorities of these need not meet; with Redis both win.
        if let Some((other, owners)) = former.filter(|(other, _)| *other != me)
            && (owners == stand.owners || self.voters_of_both(stand.epoch, me, other))
        {
            let what = format!("{host} won epoch {}, and so did {other:.8}", stand.epoch);
            return Err(Violation::safety("one-winner-per-epoch", what));
        }
        match stand.of {
            Some((master, former)) if epoch <= former => {
                let what = format!(
                    "{host} won and claims by epoch {epoch}; {master:.8}, whom it replaces, by {former}"
                );
                Err(Violation::safety("winner-has-later-epoch", what))
            }
            _ => Ok(()),
        }
    }
}

impl Checker<Gossip> for ElectionWins {
    name_and_promise!(
        "elections",
        "A winner has the votes of a majority, and an epoch that no other winner has."
    );

    fn news(&mut self, world: &World<Gossip>, news: &News<Gossip>) -> Result<(), Violation> {
        self.suspicion.watch(world, news);
        if let News::Started(host) = news {
            self.stands.remove(host);
        }
        let &News::Notice(host, ref notice) = news else { return Ok(()) };
        let Some(machine) = world.host(host).machine() else { return Ok(()) };
        match notice {
            Notice::ElectionPlanned { after, rank, manual: false } => {
                self.planned(world, host, *after, *rank);
            }
            Notice::ElectionStarted { epoch, .. } => {
                let table = machine.table();
                let of = table.me().master.map(|at| (table.get(at).id, table.get(at).epoch));
                let owners = table.iter().filter(|(_, node)| node.is_owner()).map(|(_, node)| node.id);
                self.stands.insert(host, Candidacy { epoch: *epoch, of, owners: owners.collect() });
            }
            Notice::VoteGranted { to, epoch } => {
                self.granted.entry((*epoch, *to)).or_default().insert(host, machine.id());
            }
            Notice::Promoted { epoch, votes } => return self.promoted(machine, host, *epoch, *votes),
            _ => {}
        }
        Ok(())
    }

    fn due(&self) -> Option<Moment> {
        self.suspicion.due()
    }

    fn look(&mut self, _: &World<Gossip>) -> Result<(), Violation> {
        self.suspicion.look()
    }
}
