//! Threads that work until their owner is dropped.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};

use nix::libc;

/// Threads that share a flag. Dropped, this sets the flag and waits for them.
#[derive(Debug, Default)]
pub(crate) struct Background {
    stop: Arc<AtomicBool>,
    threads: Vec<JoinHandle<()>>,
    realtime: bool,
}

impl Background {
    /// No thread yet. With `realtime` they will run ahead of all ordinary processes, if the kernel allows it.
    pub(crate) fn realtime_if(realtime: bool) -> Self {
        Self { stop: Arc::default(), threads: Vec::new(), realtime }
    }

    /// One more thread; `work` returns once the flag is set.
    pub(crate) fn with(mut self, work: impl FnOnce(&AtomicBool) + Send + 'static) -> Self {
        let (stop, realtime) = (Arc::clone(&self.stop), self.realtime);
        self.threads.push(thread::spawn(move || {
            let lowest = libc::sched_param { sched_priority: 1 };
            // SAFETY: the kernel reads the parameters during the call, and 0 is this thread.
            if realtime && unsafe { libc::sched_setscheduler(0, libc::SCHED_FIFO, &raw const lowest) } != 0 {
                eprintln!("no real-time scheduling: a busy machine adds to the measured times");
            }
            work(&stop);
        }));
        self
    }
}

impl Drop for Background {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        for thread in self.threads.drain(..) {
            let _ = thread.join();
        }
    }
}
