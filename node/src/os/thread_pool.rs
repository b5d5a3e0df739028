//! Threads for blocking work that is frequent or comes in bursts.
//!
//! Work goes to the oldest idle thread, so those that a burst has added expire. tokio's pool uses its threads in turn:
//! periodic checks keep all of them alive, and each slowly fills a stack, an allocator cache and an arena in locked memory.

use std::collections::{BTreeMap, VecDeque};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Mutex;
use std::time::{Duration, Instant};
use std::{io, thread};

use tokio::runtime::Handle;
use tokio::sync::oneshot;

use super::mutex::lock;

/// With so many busy threads, further work waits.
pub(super) const THREADS_MAX: usize = 512;

static POOL: Pool = Pool::new(Duration::from_secs(10));

/// Starts `work` on another thread, whether or not the result is awaited. Fails if it panics, or if there is no thread at all.
pub(crate) fn spawn_blocking<T: Send + 'static, F: FnOnce() -> T + Send + 'static>(
    work: F,
) -> impl Future<Output = io::Result<T>> + use<T, F> {
    let ((done, result), runtime) = (oneshot::channel(), Handle::current());
    let submitted = POOL.submit(Box::new(move || {
        let _entered = runtime.enter();
        drop(done.send(work()));
    }));
    async move {
        submitted?;
        result.await.map_err(|_| io::Error::other("a background thread panicked"))
    }
}

/// Blocks until all work is done, or until the deadline.
pub(super) fn finish(deadline: Instant) {
    while POOL.is_busy() && Instant::now() < deadline {
        thread::sleep(Duration::from_millis(1));
    }
}

type Work = Box<dyn FnOnce() + Send>;

struct Pool {
    /// A thread ends after so long without work. The last idle one stays, since the system may refuse a new one.
    keep_alive: Duration,
    state: Mutex<State>,
}

struct State {
    waiting: VecDeque<Work>,
    /// By the order in which they were started.
    idle: BTreeMap<u64, thread::Thread>,
    threads: usize,
    started: u64,
}

impl Pool {
    const fn new(keep_alive: Duration) -> Self {
        let state = State { waiting: VecDeque::new(), idle: BTreeMap::new(), threads: 0, started: 0 };
        Self { keep_alive, state: Mutex::new(state) }
    }

    fn is_busy(&self) -> bool {
        let state = lock(&self.state);
        state.idle.len() < state.threads
    }

    fn submit(&'static self, work: Work) -> io::Result<()> {
        let mut state = lock(&self.state);
        let idle = state.idle.pop_first();
        if idle.is_none() && state.threads < THREADS_MAX {
            let number = state.started;
            match thread::Builder::new().name("pool".into()).spawn(move || self.run(number)) {
                Ok(_) => (state.threads, state.started) = (state.threads + 1, number + 1),
                Err(error) if state.threads == 0 => return Err(error),
                // A busy thread takes the work later.
                Err(_) => {}
            }
        }
        state.waiting.push_back(work);
        drop(state);
        if let Some((_, thread)) = idle {
            thread.unpark();
        }
        Ok(())
    }

    fn run(&self, number: u64) {
        while let Some(work) = self.next(number) {
            let _ = catch_unwind(AssertUnwindSafe(work));
        }
    }

    /// Waits for work. `None` ends the thread.
    fn next(&self, number: u64) -> Option<Work> {
        let mut since = Instant::now();
        loop {
            let mut state = lock(&self.state);
            if state.idle.remove(&number).is_none() {
                // It was needed, even if another thread has taken the work.
                since = Instant::now();
            }
            if let Some(work) = state.waiting.pop_front() {
                return Some(work);
            }
            if since.elapsed() >= self.keep_alive && !state.idle.is_empty() {
                state.threads -= 1;
                return None;
            }
            state.idle.insert(number, thread::current());
            drop(state);
            thread::park_timeout(self.keep_alive);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, Barrier};

    use super::*;

    #[test]
    fn the_threads_of_a_burst_expire_while_periodic_work_goes_on() {
        static POOL: Pool = Pool::new(Duration::from_millis(200));
        let (burst, began) = (Arc::new(Barrier::new(9)), Instant::now());
        for burst in std::iter::repeat_n(Arc::clone(&burst), 8) {
            POOL.submit(Box::new(move || _ = burst.wait())).unwrap();
        }
        assert_eq!(lock(&POOL.state).threads, 8);
        burst.wait();
        while lock(&POOL.state).threads > 1 {
            assert!(began.elapsed() < Duration::from_secs(30), "the threads stay");
            if !POOL.is_busy() {
                POOL.submit(Box::new(|| ())).unwrap();
            }
            thread::sleep(Duration::from_millis(1));
        }
    }

    #[tokio::test]
    async fn a_panic_fails_only_its_own_work() {
        assert!(spawn_blocking(|| panic!("planted")).await.is_err());
        assert_eq!(spawn_blocking(|| 7).await.unwrap(), 7);
    }
}
