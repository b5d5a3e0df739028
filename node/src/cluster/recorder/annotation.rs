//! Adds events to records that leave the ring. That takes a replay, so it runs at low priority and for a limited time.

use std::thread;
use std::time::Duration;

use standin_recording::SOURCES;
use standin_recording::events::annotate;
use standin_recording::file::parts;
use standin_recording::record::{Record, frames};

use crate::os::realtime::run_in_background;

/// After this time the remaining records stay without events, which a reader then derives.
pub(super) const TIME_MAX: Duration = Duration::from_secs(10);

/// A section with its events, if this build has recorded it. Blocks.
pub(super) fn section_with_events(section: Vec<u8>, has_time: &(dyn Fn() -> bool + Sync)) -> Vec<u8> {
    let Some(part) = parts(&section).next().filter(|part| part.header.sources == SOURCES) else {
        return section;
    };
    if !frames(part.frames)
        .any(|frame| matches!(frame.record, Record::Decisions(_)) && frame.events.is_empty())
    {
        return section;
    }
    let head = &section[..section.len() - part.frames.len()];
    [head, &frames_with_events(&[], part.frames, has_time)].concat()
}

/// The frames `new` with their events. `earlier` leads up to them from a snapshot. Blocks.
pub(super) fn frames_with_events(
    earlier: &[u8],
    new: &[u8],
    has_time: &(dyn Fn() -> bool + Sync),
) -> Vec<u8> {
    let replay = || {
        run_in_background();
        annotate(&[earlier, new].concat(), earlier.len(), has_time)
    };
    // The state that has crashed a daemon may make this thread panic too. The recording must survive that.
    thread::scope(|scope| {
        thread::Builder::new().name("events".into()).spawn_scoped(scope, replay).ok()?.join().ok()
    })
    .unwrap_or_else(|| new.to_vec())
}
