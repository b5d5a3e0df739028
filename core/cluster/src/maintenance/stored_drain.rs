//! `standin drain --persist`: the mark on disk that makes this node start drained.
//!
//! A drain or an undrain takes effect at once. Its answer waits until the disk agrees, or says that it does not.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use standin_base::host::FileError;
use standin_base::time::{Duration, Instant};
use standin_leases::Plant;

use super::MaintenanceState;
use crate::api::control::Maintenance;
use crate::api::host::Job;
use crate::api::node_flags::RequestOrigin;
use crate::api::notice::Notice;
use crate::api::startup::Startup;
use crate::changes::Changed;
use crate::context::{Context, Purpose};
use crate::quorum::Quorum;
use crate::stored::Stored;
use crate::transport::Transport;
use crate::transport::replies::{Requester, WAITING_MAX};

/// How long a request waits for the disk: less than a node that has forwarded it waits.
const WRITE_TIMEOUT: Duration = Duration::from_secs(3);

/// The mark, and the requests that wait for it, each with whether it wants the mark set.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct StoredDrain {
    mark: Stored<bool>,
    waiting: Vec<(Requester, bool, Instant)>,
}

impl StoredDrain {
    pub(super) const fn new(is_set: bool) -> Self {
        Self { mark: Stored::new(is_set), waiting: Vec::new() }
    }

    pub(super) const fn is_set(&self) -> bool {
        self.mark.on_disk()
    }
}

impl MaintenanceState {
    /// Whether the next daemon starts drained.
    pub(crate) const fn drain_persists(&self) -> bool {
        self.stored_drain.is_set()
    }

    /// Continues the drain of an earlier daemon, before this one has offered anything.
    pub(crate) fn start_drained(&mut self, cx: &mut Context<'_>, startup: &Startup) {
        if startup.drain_persists {
            cx.notice(Notice::DrainPersists);
        }
        if startup.drained || startup.drain_persists && !startup.plants.has(Plant::StoredDrainIsIgnored) {
            let left = startup.drained_for.filter(|_| !startup.drain_persists);
            self.drains.begin(cx.now, Maintenance::Drained, left, (RequestOrigin::Client, None));
        }
    }

    /// Sets the mark or removes it, and then answers the request.
    pub(super) fn store_drain(
        &mut self,
        cx: &mut Context<'_>,
        requester: Requester,
        persists: bool,
        transport: &mut Transport,
    ) {
        write(cx, self.stored_drain.mark.set(persists));
        if !self.stored_drain.mark.is_writing() {
            transport.reply(cx, requester, Ok(()));
        } else if self.stored_drain.waiting.len() >= WAITING_MAX {
            transport.reply(cx, requester, Err(failure(persists, "too many requests are waiting")));
        } else {
            self.stored_drain.waiting.push((requester, persists, cx.now + WRITE_TIMEOUT));
        }
    }

    pub(crate) fn drain_stored(
        &mut self,
        cx: &mut Context<'_>,
        result: Result<(), FileError>,
        transport: &mut Transport,
        quorum: &mut Quorum,
    ) -> Changed {
        write(cx, self.stored_drain.mark.finished(result.is_ok()));
        // Only the trailer of a heartbeat has changed.
        quorum.leases_mut().hasten_heartbeat(cx.now);
        if let Err(error) = result {
            cx.notice(Notice::StateNotStored { file: "drained", error });
        }
        if self.stored_drain.mark.is_writing() {
            return Changed::STATE;
        }
        for (requester, persists, _) in core::mem::take(&mut self.stored_drain.waiting) {
            let result = match result {
                Err(error) => Err(failure(persists, &format!("{error}"))),
                Ok(()) if persists == self.stored_drain.is_set() => Ok(()),
                Ok(()) => Err("a later `drain` or `undrain` has overridden it".into()),
            };
            transport.reply(cx, requester, result);
        }
        Changed::STATE
    }

    /// Answers the requests that have waited for the disk too long.
    pub(crate) fn poll_stored_drain(&mut self, cx: &mut Context<'_>, transport: &mut Transport) {
        if self.stored_drain.waiting.is_empty() {
            return;
        }
        let late: Vec<_> = self.stored_drain.waiting.extract_if(.., |(.., until)| cx.now >= *until).collect();
        for (requester, persists, _) in late {
            let why = format!("no answer from the disk within {WRITE_TIMEOUT}");
            transport.reply(cx, requester, Err(failure(persists, &why)));
        }
    }
}

fn write(cx: &mut Context<'_>, persists: Option<bool>) {
    if let Some(persists) = persists {
        cx.start(Purpose::StoreDrain, Job::StoreDrain(persists));
    }
}

fn failure(persists: bool, why: &str) -> String {
    if persists {
        format!("it is drained, but a restart may end that: it cannot write /var/lib/standin/drained ({why})")
    } else {
        format!(
            "done, but it may be drained after a restart: it cannot remove /var/lib/standin/drained ({why})"
        )
    }
}
