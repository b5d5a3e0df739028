//! What every part of the machine gets with an input: the time, and a way to start jobs and report events.

use alloc::collections::BTreeMap;
use alloc::string::String;
use core::net::IpAddr;

use standin_base::machine::{Effect, JobId, Outbox};
use standin_base::time::Instant;

use crate::Cluster;
use crate::api::control::RequestId;
use crate::api::host::Job;
use crate::api::notice::Notice;

/// What a job's result is for.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) enum Purpose {
    ReadNodeList,
    /// Storing the list of this name.
    WriteNodeList(u64),
    WriteSerial,
    PacketFence,
    LoadConfig,
    AddAddress(IpAddr),
    RemoveAddress(IpAddr),
    RemoveCopy(IpAddr),
    Routes,
    StoreDrain,
    StorePauseVersion,
    StoreGrantLimit,
    /// Asking the network before this request forces a quorum.
    FindHolders(RequestId),
    Check(String),
    /// A check of a file that is not active yet.
    FirstRun(String),
    /// The hook of an address, or of the whole node.
    Hook(Option<IpAddr>),
    Claim(IpAddr),
    FlushBeacons,
    /// Asking the gateway on this interface, or first listing its routes.
    ProbeGateway(String),
    /// Starting or stopping this unit.
    Unit(String),
    QueryUnits,
    HolderCheck(String),
    DetachAddress(IpAddr),
    DestroyConnections(IpAddr),
    /// Listing the routes of this interface after its addresses have changed.
    ListRoutes(String),
    StateHook(IpAddr),
    WatchRouters,
    AwaitNeighbour,
    VerdictHook,
    StoreFailedDrills,
}

/// The jobs whose results are awaited.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Jobs {
    last: u64,
    pending: BTreeMap<u64, Purpose>,
}

impl Jobs {
    /// Ends a job, and returns what it was for; none if nothing waits for it.
    pub(super) fn finish(&mut self, job: JobId) -> Option<Purpose> {
        self.pending.remove(&job.0)
    }
}

/// The context of one input.
pub(super) struct Context<'a> {
    pub(super) now: Instant,
    pub(super) out: &'a mut Outbox<Cluster>,
    pub(super) jobs: &'a mut Jobs,
}

impl Context<'_> {
    /// Starts a job whose result is awaited.
    pub(super) fn start(&mut self, purpose: Purpose, what: Job) -> JobId {
        let job = self.run(what);
        self.jobs.pending.insert(job.0, purpose);
        job
    }

    /// Starts a job whose result does not matter.
    pub(super) fn run(&mut self, what: Job) -> JobId {
        self.jobs.last += 1;
        let job = JobId(self.jobs.last);
        self.out.push(Effect::Start { job, what });
        job
    }

    pub(super) fn cancel(&mut self, job: JobId) {
        self.jobs.pending.remove(&job.0);
        self.out.push(Effect::Cancel { job });
    }

    pub(super) fn notice(&mut self, notice: Notice) {
        self.out.notice(notice);
    }
}
