//! The machines that a [`TestCluster`](crate::TestCluster) can run.

use standin_cluster::{self as cluster};
use standin_core::host::{Done, Fact, Job};
use standin_core::machine::Machine;
use standin_ctdb_tools::WithCtdbTools;

use crate::Host;

/// A machine whose jobs a [`Host`] can do.
pub trait Resident: Machine<Job: HostJob<Self>> {}
impl<M: Machine<Job: HostJob<M>>> Resident for M {}

/// A job of the machine `M`.
pub trait HostJob<M: Machine> {
    /// A host's observation, as that machine takes it.
    fn fact(fact: Fact) -> M::Fact;

    /// Whether it adds or removes an address.
    fn changes_address(&self) -> bool;

    /// Whether it takes the cluster lock.
    fn takes_lock(&self) -> bool {
        false
    }

    /// Does it. Returns what the kernel reports first, and the result.
    fn perform(self, host: &mut Host, lock_is_free: bool) -> (Option<M::Fact>, M::Done);
}

impl<M: Machine<Done = Done, Fact = Fact>> HostJob<M> for Job {
    fn fact(fact: Fact) -> Fact {
        fact
    }

    fn changes_address(&self) -> bool {
        matches!(self, Self::AddAddress(_) | Self::DropAddress(_))
    }

    fn takes_lock(&self) -> bool {
        matches!(self, Self::HoldLock { .. })
    }

    fn perform(self, host: &mut Host, lock_is_free: bool) -> (Option<Fact>, Done) {
        host.perform(self, lock_is_free)
    }
}

impl HostJob<WithCtdbTools> for cluster::Job {
    fn fact(fact: Fact) -> cluster::Fact {
        cluster::Fact::Host(fact)
    }

    fn changes_address(&self) -> bool {
        matches!(
            self,
            Self::AddAddress(_) | Self::RemoveAddress(_) | Self::DetachAddress(_) | Self::RemoveCopy(_)
        )
    }

    fn perform(self, host: &mut Host, _: bool) -> (Option<cluster::Fact>, cluster::Done) {
        host.perform_cluster_job(self)
    }
}
