//! Captures the `tracing` events that a simulated program emits while it handles an input.

use std::cell::RefCell;
use std::fmt::{Debug, Write as _};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::LazyLock;

use tracing_core::span::{Attributes, Id, Record};
use tracing_core::subscriber::NoSubscriber;
use tracing_core::{Dispatch, Event, Field, Level, Metadata, Subscriber, dispatcher};

/// The kind of their lines in a trace. Hashes, comparisons and snapshots leave them out, since they may quote a real clock.
pub(crate) const KIND: &str = "tracing";

thread_local! {
    static LINES: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) };
}

/// With a single subscriber, `tracing` would disable an event for good if a thread without one reached it first.
static SUBSCRIBERS: LazyLock<[Dispatch; 2]> =
    LazyLock::new(|| [Dispatch::new(Capture), Dispatch::new(Capture)]);

/// Does `work`, and then logs a line for each event down to the level `DEBUG`, even if it panics. A program that has a subscriber of its
/// own keeps its events.
pub(super) fn capture(work: impl FnOnce(), log: impl FnMut(String)) {
    if !dispatcher::get_default(Dispatch::is::<NoSubscriber>) {
        return work();
    }
    let ended = catch_unwind(AssertUnwindSafe(|| dispatcher::with_default(&SUBSCRIBERS[0], work)));
    LINES.take().into_iter().for_each(log);
    if let Err(panic) = ended {
        resume_unwind(panic);
    }
}

struct Capture;

impl Subscriber for Capture {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.is_event() && *metadata.level() <= Level::DEBUG
    }

    fn event(&self, event: &Event<'_>) {
        let mut line = event.metadata().level().to_string();
        event.record(&mut |field: &Field, value: &dyn Debug| {
            let _ = match field.name() {
                "message" => write!(line, " {value:?}"),
                name => write!(line, " {name}={value:?}"),
            };
        });
        LINES.with_borrow_mut(|lines| lines.push(line.replace(char::is_control, " ")));
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn enter(&self, _: &Id) {}

    fn exit(&self, _: &Id) {}
}
