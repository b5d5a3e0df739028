//! Work the host does for us, and what each piece is for.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::host::{FileError, Job, Placed};
use standin_base::machine::{Effect, JobId, Outbox};

use super::machine::Ctdb;
use super::pending_requests::{Asker, Ticket};

/// What came of reading a file.
pub(super) type FileRead = Result<Vec<u8>, FileError>;

/// What a job is for.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) enum Purpose {
    /// The nodes file, to find out who we are.
    Boot,
    /// The nodes file, to take over.
    Reload(Reloader),
    /// The nodes file, to show; `None` if no answer is wanted.
    ShowNodes(Option<Asker>),
    /// The public addresses file, at the start.
    Addresses,
    /// The public addresses file, to take over.
    ReloadAddresses(Reloader),
    /// The tunables file, to take over.
    ReloadTunables,
    /// Where addresses are at home, for a takeover run.
    HomeNodes(Ticket),
    /// The same file, for the placement by leases.
    HomeNodesForLeases,
    /// What a failed check printed, for a report of this node.
    Report(Option<Asker>),
    /// What the host knows, as an answer.
    HostTells(Option<Asker>),
    /// The options of event scripts: is one working interface enough?
    ScriptOptions,
    /// A step of an event: the list of scripts, a script, an address placed or taken off.
    Event,
    /// The notify script.
    Notify,
    /// An announcement of an address on an interface.
    Announce(IpAddr, String),
    /// An address put on (`true`) or taken off because the leases say so.
    ChangeAddress(Placed, bool),
    /// An address taken off because others serve it by leases.
    Fence,
    /// The cluster lock, to hold.
    Lock,
    /// The cluster lock, to see whether it is held.
    LockCheck,
}

/// What has asked for a file to be read again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) enum Reloader {
    /// A signal: the tool has not compared the files on all nodes.
    Beside,
    /// A control, whose sender may want no answer.
    Control(Option<Asker>),
}

impl Reloader {
    /// The asker, if it waits for an answer.
    pub(super) const fn asker(self) -> Option<Asker> {
        if let Self::Control(asker) = self { asker } else { None }
    }
}

/// The jobs under way.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Jobs {
    under_way: BTreeMap<JobId, Purpose>,
    next: u64,
}

impl Jobs {
    /// Begins a job.
    pub(super) fn start(&mut self, out: &mut Outbox<Ctdb>, purpose: Purpose, what: Job) -> JobId {
        let job = JobId(self.next);
        self.next += 1;
        self.under_way.insert(job, purpose);
        out.push(Effect::Start { job, what });
        job
    }

    /// Begins to read a file.
    pub(super) fn read_file(&mut self, out: &mut Outbox<Ctdb>, purpose: Purpose, file: &str) {
        self.start(out, purpose, Job::ReadFile { name: file.into() });
    }

    /// What a job is for; it stays under way.
    pub(super) fn purpose(&self, job: JobId) -> Option<&Purpose> {
        self.under_way.get(&job)
    }

    /// A job has ended: what was it for?
    pub(super) fn ended(&mut self, job: JobId) -> Option<Purpose> {
        self.under_way.remove(&job)
    }

    /// Ends a job before its time.
    pub(super) fn cancel(&mut self, out: &mut Outbox<Ctdb>, job: JobId) {
        if self.under_way.remove(&job).is_some() {
            out.push(Effect::Cancel { job });
        }
    }
}
