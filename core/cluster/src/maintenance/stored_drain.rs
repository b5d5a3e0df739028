//! The mark on disk by which a drain outlasts the daemon.
//!
//! A drain or an undrain takes effect at once. Its answer waits until the disk agrees, or says that it does not.
//!
//! A running daemon times a drain by its monotonic clock. Only the time of day outlasts a reboot, so the mark has the end in
//! those terms, and is written again when that clock is set.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use standin_base::host::FileError;
use standin_base::reader::Reader;
use standin_base::time::{Duration, Instant};
use standin_leases::Plant;

use super::MaintenanceState;
use crate::api::attribution::Attribution;
use crate::api::control::Maintenance;
use crate::api::host::Job;
use crate::api::node_flags::RequestOrigin;
use crate::api::notice::Notice;
use crate::api::startup::{DrainEnd, DrainRecord, Startup};
use crate::changes::Changed;
use crate::context::{Context, Purpose};
use crate::host_facts::HostFacts;
use crate::quorum::Quorum;
use crate::stored::{Stored, WRITE_TIMEOUT};
use crate::transport::Transport;
use crate::transport::replies::{Requester, WAITING_MAX};

/// A smaller change of the time of day is not worth a write.
const CLOCK_STEP_MIN: Duration = Duration::from_secs(1);

/// The mark, and the requests that wait for it, each with whether it wants the mark set.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct StoredDrain {
    mark: Stored<bool>,
    waiting: Vec<(Requester, bool, Instant)>,
    /// What the mark is to say.
    #[cfg_attr(feature = "serde", serde(default))]
    record: DrainRecord,
    #[cfg_attr(feature = "serde", serde(default))]
    timer: Option<Timer>,
}

/// The end of a stored drain by the monotonic clock.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Timer {
    end: Instant,
    /// [`HostFacts::time_of_day`] when the mark was made or read.
    time_of_day: i64,
}

impl StoredDrain {
    pub(super) fn new(startup: &Startup) -> Self {
        Self {
            mark: Stored::new(startup.drain_persists),
            waiting: Vec::new(),
            record: startup.drain_record.clone(),
            timer: None,
        }
    }

    const fn is_set(&self) -> bool {
        self.mark.on_disk()
    }

    /// Stores a drain that has so much `left`, or that lasts until it is ended.
    pub(super) fn store(
        &mut self,
        cx: &mut Context<'_>,
        host: &HostFacts,
        left: Option<Duration>,
        by: Option<Attribution>,
    ) {
        let now = host.unix_micros(cx.now);
        let record = DrainRecord {
            since: self.record.since.or(Some(now)),
            end: left.map(|left| DrainEnd::after(now, left)),
            by,
        };
        if record != self.record {
            self.record = record;
            self.mark.invalidate();
        }
        self.timer = left.map(|left| Timer { end: cx.now + left, time_of_day: host.time_of_day });

        let next = self.mark.set(true);
        self.write(cx, next);
    }

    pub(super) fn remove(&mut self, cx: &mut Context<'_>) {
        self.record = DrainRecord::default();
        self.timer = None;

        let next = self.mark.set(false);
        self.write(cx, next);
    }

    /// Answers the request that has just stored or removed the mark, as soon as the disk agrees.
    pub(super) fn answer_once_written(
        &mut self,
        cx: &mut Context<'_>,
        requester: Requester,
        reader: Reader<'_>,
        transport: &mut Transport,
    ) {
        let persists = self.mark.wanted();
        if !self.mark.is_writing() {
            transport.reply(cx, requester, Ok(()));
        } else if self.waiting.len() >= WAITING_MAX {
            transport.reply(cx, requester, Err(failure(persists, "too many requests are waiting", reader)));
        } else {
            self.waiting.push((requester, persists, cx.now + WRITE_TIMEOUT));
        }
    }

    /// Returns the end of the drain that the last daemon has stored, unless that has passed.
    fn resume(&mut self, cx: &mut Context<'_>, host: &HostFacts) -> Option<Instant> {
        if !self.is_set() {
            return None;
        }
        let Some(end) = self.record.end else { return Some(Instant::NEVER) };

        let left = end.left_at(host.unix_micros(cx.now));
        if left == Duration::ZERO {
            self.remove(cx);
            return None;
        }

        let end = cx.now + left;
        self.timer = Some(Timer { end, time_of_day: host.time_of_day });
        Some(end)
    }

    /// Removes the mark when its time is over, and corrects it when the time of day has been set.
    fn poll_timer(&mut self, cx: &mut Context<'_>, host: &HostFacts) {
        let Some(timer) = self.timer else { return };
        if cx.now >= timer.end {
            self.remove(cx);
        } else if host.time_of_day.abs_diff(timer.time_of_day) >= CLOCK_STEP_MIN.0 {
            self.store(cx, host, Some(timer.end.since(cx.now)), self.record.by.clone());
        }
    }

    fn write(&self, cx: &mut Context<'_>, is_set: Option<bool>) {
        if let Some(is_set) = is_set {
            cx.start(Purpose::StoreDrain, Job::StoreDrain(is_set.then(|| self.record.clone())));
        }
    }
}

impl MaintenanceState {
    /// Whether the next daemon starts drained.
    pub(crate) const fn drain_persists(&self) -> bool {
        self.stored_drain.is_set()
    }

    /// When that drain began, in microseconds since 1970.
    pub(crate) const fn drained_since(&self) -> Option<i64> {
        if self.drain_persists() { self.stored_drain.record.since } else { None }
    }

    /// Continues the drain of an earlier daemon, before this one has offered anything.
    pub(crate) fn start_drained(&mut self, cx: &mut Context<'_>, startup: &Startup, host: &HostFacts) {
        let is_planted = startup.plants.has(Plant::StoredDrainIsIgnored);
        let stored = if is_planted { None } else { self.stored_drain.resume(cx, host) };
        let handed_over =
            startup.drained.then(|| startup.drained_for.map_or(Instant::NEVER, |left| cx.now + left));
        let Some(end) = stored.max(handed_over) else { return };

        let left = (end != Instant::NEVER).then(|| end.since(cx.now));
        let by = self.stored_drain.record.by.clone();
        self.drains.begin(cx.now, Maintenance::Drained, left, (RequestOrigin::Client, None), by);
        let seconds = left.map(|left| u32::try_from(left.0.div_ceil(1_000_000)).unwrap_or(u32::MAX));
        cx.notice(Notice::DrainPersists { seconds });

        // Release 0.8.0 cannot store a timed drain, so an upgrade hands it over.
        if stored.is_none() && left.is_some() {
            self.stored_drain.store(cx, host, left, None);
        }
    }

    pub(crate) fn drain_stored(
        &mut self,
        cx: &mut Context<'_>,
        result: Result<(), FileError>,
        reader: Reader<'_>,
        transport: &mut Transport,
        quorum: &mut Quorum,
    ) -> Changed {
        let next = self.stored_drain.mark.finished(result.is_ok());
        self.stored_drain.write(cx, next);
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
                Err(error) => Err(failure(persists, &format!("{error}"), reader)),
                Ok(()) if persists == self.stored_drain.is_set() => Ok(()),
                Ok(()) => Err("a later `drain` or `undrain` has overridden it".into()),
            };
            transport.reply(cx, requester, result);
        }
        Changed::STATE
    }

    /// Keeps the mark of a timed drain up to date, and answers the requests that have waited for the disk too long.
    pub(crate) fn poll_stored_drain(
        &mut self,
        cx: &mut Context<'_>,
        host: &HostFacts,
        reader: Reader<'_>,
        transport: &mut Transport,
    ) {
        self.stored_drain.poll_timer(cx, host);
        if self.stored_drain.waiting.is_empty() {
            return;
        }
        let late: Vec<_> = self.stored_drain.waiting.extract_if(.., |(.., until)| cx.now >= *until).collect();
        for (requester, persists, _) in late {
            let why = format!("no answer from the disk within {WRITE_TIMEOUT}");
            transport.reply(cx, requester, Err(failure(persists, &why, reader)));
        }
    }
}

fn failure(persists: bool, why: &str, reader: Reader<'_>) -> String {
    let directory = reader.state_directory();

    if persists {
        format!(
            "it is drained, but that will not outlast a restart while it cannot write {directory}/drained ({why})"
        )
    } else {
        format!("done, but it may be drained after a restart: it cannot remove {directory}/drained ({why})")
    }
}
