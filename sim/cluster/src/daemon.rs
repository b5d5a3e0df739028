//! What runs on a simulated host: the cluster machine, or a wrapper of it.

use standin_base::machine::Machine;
use standin_base::time::Instant;
use standin_cluster::{Cluster, Done, Fact, Job, Notice, Order};
use standin_leases::Leases;
use standin_sim_engine::kit_helpers;
use standin_sim_engine::world::World;
use standin_sim_engine::world::host::Host;
use standin_sim_engine::world::ids::HostId;

/// A machine that contains a [`Cluster`], and has the same interface to its host.
pub trait Simulated: Machine<Job = Job, Done = Done, Fact = Fact, Order = Order, Notice = Notice> {
    /// The machine that the checkers inspect.
    fn cluster(&self) -> &Cluster;
}

impl<M> Simulated for M
where
    M: Machine<Job = Job, Done = Done, Fact = Fact, Order = Order, Notice = Notice> + AsRef<Cluster>,
{
    fn cluster(&self) -> &Cluster {
        self.as_ref()
    }
}

pub(crate) trait RunsCluster {
    /// The cluster machine of this host's daemon, if one runs.
    fn cluster(&self) -> Option<&Cluster>;
}

impl<M: Simulated> RunsCluster for Host<M> {
    fn cluster(&self) -> Option<&Cluster> {
        self.machine().map(M::cluster)
    }
}

/// A host's cluster machine, and the time on its clock.
pub(crate) fn daemon(world: &World<impl Simulated>, host: HostId) -> Option<(&Cluster, Instant)> {
    kit_helpers::daemon(world, host).map(|(daemon, now)| (daemon.cluster(), now))
}

/// A daemon's leases, unless its next heartbeat is yet to report their last change.
pub(crate) fn reported_leases(daemon: &Cluster) -> Option<&Leases> {
    daemon.leases().filter(|leases| leases.lists_revision().0 == leases.changes())
}
