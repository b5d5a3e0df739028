//! Adds events to records that leave the ring. That takes a replay, so it runs at low priority and for a limited time.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{LazyLock, mpsc};
use std::time::Duration;

use standin_recording::SOURCES;
use standin_recording::events::annotate;
use standin_recording::file::parts;
use standin_recording::record::{Record, frames};
use tokio::runtime::{Builder, Runtime};

use crate::os::realtime::run_in_background;

/// After this time the remaining records stay without events, which a reader then derives.
pub(super) const TIME_MAX: Duration = Duration::from_secs(10);

/// One thread, which stays: each further one would fill another of the allocator's arenas, and those do not shrink in locked memory.
type Replayer = LazyLock<Option<Runtime>>;

/// Saving an incident must not wait for a query.
pub(super) static FOR_SAVING: Replayer = LazyLock::new(replayer);
pub(super) static FOR_QUERIES: Replayer = LazyLock::new(replayer);

fn replayer() -> Option<Runtime> {
    let (mut pool, for_ever) = (Builder::new_current_thread(), Duration::from_secs(u32::MAX.into()));
    pool.thread_name("events").on_thread_start(run_in_background);
    pool.max_blocking_threads(1).thread_keep_alive(for_ever).build().ok()
}

/// A section with its events, if this build has recorded it. Blocks.
pub(super) fn section_with_events(
    replayer: &Replayer,
    section: Vec<u8>,
    has_time: impl Fn() -> bool + Send + Sync + 'static,
) -> Vec<u8> {
    let Some(part) = parts(&section).next().filter(|part| part.header.sources == SOURCES) else {
        return section;
    };
    if !frames(part.frames)
        .any(|frame| matches!(frame.record, Record::Decisions(_)) && frame.events.is_empty())
    {
        return section;
    }
    let head = &section[..section.len() - part.frames.len()];
    [head, &frames_with_events(replayer, &[], part.frames, has_time)].concat()
}

/// The frames `new` with their events. `earlier` leads up to them from a snapshot. Blocks.
pub(super) fn frames_with_events(
    replayer: &Replayer,
    earlier: &[u8],
    new: &[u8],
    has_time: impl Fn() -> bool + Send + Sync + 'static,
) -> Vec<u8> {
    let Some(pool) = &**replayer else { return new.to_vec() };
    let (all, start, (done, result)) = ([earlier, new].concat(), earlier.len(), mpsc::channel());
    // The recording must survive both panics: that no thread can be started, and that of a state that has crashed a daemon.
    let replay = move || drop(done.send(annotate(&all, start, &has_time)));
    let started = catch_unwind(AssertUnwindSafe(|| drop(pool.spawn_blocking(replay))));
    started.ok().and_then(|()| result.recv().ok()).unwrap_or_else(|| new.to_vec())
}
