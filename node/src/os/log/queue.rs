//! The bounded queue between the threads that log and the one that writes. No thread waits for the log's reader: lines
//! that do not fit are dropped and counted.

use std::io::{self, Write};
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicU64, AtomicUsize};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;
use std::time::{Duration, Instant};

use tracing::{Level, Metadata};
use tracing_subscriber::fmt::MakeWriter;

use crate::os::realtime;

/// Lines are dropped while so many bytes wait.
const BYTES_MAX: usize = 1 << 20;

/// Once the queue is empty, the writer lets lines gather for so long. Waking it for each would slow down a burst.
const GATHER: Duration = Duration::from_millis(1);

/// All lines that this process has dropped or failed to write.
pub(super) static DROPPED: AtomicU64 = AtomicU64::new(0);

/// The sending end. Clones share the queue.
#[derive(Clone, Debug)]
pub(super) struct Queue {
    entries: Sender<Entry>,
    counters: Arc<Counters>,
}

#[derive(Debug, Default)]
struct Counters {
    /// Of the lines that wait or are being written.
    bytes: AtomicUsize,
    /// Dropped lines that the log does not mention yet.
    unreported: AtomicU64,
}

enum Entry {
    Line(Level, Vec<u8>),
    Call(Box<dyn FnOnce() + Send>),
}

impl Queue {
    /// Starts the thread that calls `write` for each line. Once writing works again after lines were dropped, it calls
    /// `report` with their number.
    pub(super) fn start(
        write: impl FnMut(Level, &[u8]) -> io::Result<()> + Send + 'static,
        report: impl Fn(u64) + Send + 'static,
    ) -> Self {
        let ((entries, waiting), counters) = (channel(), Arc::<Counters>::default());
        let shared = Arc::clone(&counters);
        // Without the thread every line counts as dropped.
        let _ =
            thread::Builder::new().name("log".into()).spawn(move || drain(&waiting, &shared, write, report));
        Self { entries, counters }
    }

    /// Queues a line, or drops it.
    pub(super) fn push(&self, level: Level, line: Vec<u8>) {
        let (bytes, length) = (&self.counters.bytes, line.len());
        if bytes.fetch_add(length, SeqCst) >= BYTES_MAX
            || self.entries.send(Entry::Line(level, line)).is_err()
        {
            self.counters.count_dropped();
            bytes.fetch_sub(length, SeqCst);
        }
    }

    /// Has the log's thread call a function after the lines that wait now.
    pub(super) fn call(&self, function: impl FnOnce() + Send + 'static) {
        let _ = self.entries.send(Entry::Call(Box::new(function)));
    }

    /// Blocks until all lines are written, for at most `limit`.
    pub(super) fn flush(&self, limit: Duration) {
        let start = Instant::now();
        while self.counters.bytes.load(SeqCst) > 0 && start.elapsed() < limit {
            thread::sleep(Duration::from_millis(1));
        }
    }
}

impl Counters {
    fn count_dropped(&self) {
        self.unreported.fetch_add(1, SeqCst);
        DROPPED.fetch_add(1, SeqCst);
    }
}

fn drain(
    waiting: &Receiver<Entry>,
    counters: &Counters,
    mut write: impl FnMut(Level, &[u8]) -> io::Result<()>,
    report: impl Fn(u64),
) {
    let next = || {
        waiting.try_recv().ok().or_else(|| {
            thread::sleep(GATHER);
            waiting.recv().ok()
        })
    };
    for entry in std::iter::from_fn(next) {
        realtime::resume_realtime();
        let (level, line) = match entry {
            Entry::Line(level, line) => (level, line),
            Entry::Call(function) => {
                function();
                continue;
            }
        };
        let written = write(level, &line);
        // One byte stays until the report is queued, so that a flush waits for it.
        let left = counters.bytes.fetch_add(1, SeqCst) - line.len();
        counters.bytes.fetch_sub(line.len(), SeqCst);
        if written.is_err() {
            counters.count_dropped();
        } else if left < BYTES_MAX / 2
            && let dropped @ 1.. = counters.unreported.swap(0, SeqCst)
        {
            report(dropped);
        }
        counters.bytes.fetch_sub(1, SeqCst);
    }
}

/// Takes one event, which the formatter writes in one piece.
pub(super) struct EventWriter<'q>(&'q Queue, Level);

impl Write for EventWriter<'_> {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        self.0.push(self.1, line.to_vec());
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl<'q> MakeWriter<'q> for Queue {
    type Writer = EventWriter<'q>;

    fn make_writer(&'q self) -> Self::Writer {
        EventWriter(self, Level::INFO)
    }

    fn make_writer_for(&'q self, event: &Metadata<'_>) -> Self::Writer {
        EventWriter(self, *event.level())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_beyond_the_bound_are_dropped_and_reported_once_the_reader_resumes() {
        let ((resume, stalled), (written, lines), (report, reports)) =
            (channel::<()>(), channel(), channel());
        let write = move |_, line: &[u8]| {
            let _ = stalled.recv();
            written.send(line[0]).map_err(io::Error::other)
        };
        let queue = Queue::start(write, move |dropped| report.send(dropped).unwrap());
        (0..20).for_each(|number| queue.push(Level::INFO, vec![number; BYTES_MAX / 8]));
        queue.flush(Duration::from_millis(10));
        drop(resume);
        assert_eq!(reports.recv(), Ok(12));
        queue.push(Level::INFO, vec![99]);
        drop(queue);
        assert_eq!(Vec::from_iter(lines), [0, 1, 2, 3, 4, 5, 6, 7, 99]);
        assert!(reports.recv().is_err(), "the loss is reported once");
    }

    #[test]
    fn lines_that_cannot_be_written_are_reported_after_the_next_that_can() {
        let (report, reports) = channel();
        let write =
            |_, line: &[u8]| if line == b"full" { Err(io::ErrorKind::StorageFull.into()) } else { Ok(()) };
        let queue = Queue::start(write, move |dropped| report.send(dropped).unwrap());
        ["full", "full", "fine", "fine"].into_iter().for_each(|line| queue.push(Level::INFO, line.into()));
        drop(queue);
        assert_eq!(Vec::from_iter(reports), [2]);
    }
}
