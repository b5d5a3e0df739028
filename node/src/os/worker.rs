//! Updates that nothing waits for: files for other programs, messages to systemd.

use std::collections::VecDeque;
use std::sync::Mutex;
use std::thread;
use std::time::{Duration, Instant};

use crate::os::mutex::lock;

/// How often a flush checks whether the worker is idle.
const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// Writes the files in the run directory.
pub(crate) static RUN_FILES: Worker = Worker::new("run-files");

/// Runs updates in order on another thread. A new update replaces a waiting one of the same subject, so an update that
/// hangs costs one thread and a bounded amount of memory.
pub(crate) struct Worker {
    name: &'static str,
    state: Mutex<State>,
}

type Update = Box<dyn FnOnce() + Send>;

struct State {
    waiting: VecDeque<(&'static str, Update)>,
    /// The thread ends when nothing waits.
    has_thread: bool,
}

impl Worker {
    /// How long the flushes wait.
    const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

    pub(crate) const fn new(name: &'static str) -> Self {
        Self { name, state: Mutex::new(State { waiting: VecDeque::new(), has_thread: false }) }
    }

    /// Queues an update, and returns at once.
    pub(crate) fn submit(&'static self, subject: &'static str, update: impl FnOnce() + Send + 'static) {
        let mut state = lock(&self.state);
        match state.waiting.iter_mut().find(|(waiting, _)| *waiting == subject) {
            Some((_, outdated)) => *outdated = Box::new(update),
            None => state.waiting.push_back((subject, Box::new(update))),
        }
        if !state.has_thread {
            // If the system has no thread now, the next update tries again.
            state.has_thread = thread::Builder::new().name(self.name.into()).spawn(|| self.run()).is_ok();
        }
    }

    /// Blocks until all updates are done, for a second at most. For a daemon that starts or exits.
    pub(crate) fn flush(&self) {
        let start = Instant::now();
        while self.is_worth_waiting(start) {
            thread::sleep(POLL_INTERVAL);
        }
    }

    /// The same without blocking.
    pub(crate) async fn flushed(&self) {
        let start = Instant::now();
        while self.is_worth_waiting(start) {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    fn is_worth_waiting(&self, start: Instant) -> bool {
        lock(&self.state).has_thread && start.elapsed() < Self::FLUSH_TIMEOUT
    }

    fn run(&self) {
        while let Some(update) = self.next() {
            update();
        }
    }

    fn next(&self) -> Option<Update> {
        let mut state = lock(&self.state);
        state.has_thread = !state.waiting.is_empty();
        state.waiting.pop_front().map(|(_, update)| update)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::channel;

    use super::*;

    #[test]
    fn behind_a_hung_update_only_the_latest_of_each_subject_waits() {
        static WORKER: Worker = Worker::new("test");
        let ((resume, hung), (done, results)) = (channel::<()>(), channel());
        WORKER.submit("hung", move || _ = hung.recv());
        for (subject, number) in (0..1_000).flat_map(|number| [("one", number), ("two", number)]) {
            let done = done.clone();
            WORKER.submit(subject, move || done.send((subject, number)).unwrap());
        }
        drop((resume, done));
        assert_eq!(Vec::from_iter(results), [("one", 999), ("two", 999)]);
    }
}
