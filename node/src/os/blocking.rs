//! Calls that can block for ever, such as those on a hung file system, kept away from the thread that sends heartbeats.
//!
//! Such a call cannot be cancelled: its caller stops waiting, and its thread stays until the kernel returns. So each
//! kind of call has a limit on its threads, and callers beyond the limit wait without one.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock, Mutex, Weak, mpsc};
use std::time::Duration;
use std::{io, thread};

use tokio::runtime::{Builder, Runtime};
use tokio::sync::Semaphore;

use super::realtime;
use crate::os::mutex::lock;
use crate::os::thread_pool::{THREADS_MAX, spawn_blocking};

/// Threads that can wait for one path. A few, so that a file that was replaced or remounted can be tried again.
const THREADS_PER_PATH: usize = 4;
/// Threads that can wait for any file: half of the thread pool. Releasing an address needs the pool too.
const FILE_THREADS: usize = THREADS_MAX / 2;
/// Threads that start processes.
const SPAWN_THREADS: usize = 4;
/// One more for the guard.
const HELPER_THREADS: usize = 1;

/// Runs `work`, which uses the file or directory at `path`, on another thread. A caller that stops waiting for a
/// thread leaves nothing behind.
pub(crate) async fn on_file<T: Send + 'static>(
    path: &Path,
    work: impl FnOnce(&Path) -> T + Send + 'static,
) -> io::Result<T> {
    static ALL: Semaphore = Semaphore::const_new(FILE_THREADS);
    let of_path = permits_of(path).acquire_owned().await.map_err(io::Error::other)?;
    let (of_all, path) = (ALL.acquire().await.map_err(io::Error::other)?, path.to_owned());
    let task = spawn_blocking(move || {
        let _permits = (of_path, of_all);
        work(&path)
    });
    task.await
}

fn permits_of(path: &Path) -> Arc<Semaphore> {
    static IN_USE: Mutex<BTreeMap<PathBuf, Weak<Semaphore>>> = Mutex::new(BTreeMap::new());
    let mut in_use = lock(&IN_USE);
    in_use.retain(|_, permits| permits.strong_count() > 0);
    in_use.get(path).and_then(Weak::upgrade).unwrap_or_else(|| {
        let permits = Arc::new(Semaphore::new(THREADS_PER_PATH));
        in_use.insert(path.to_owned(), Arc::downgrade(&permits));
        permits
    })
}

/// Runs `work`, which starts a process, on another thread: that blocks until the program has been loaded.
///
/// The threads are scheduled like the first caller, because `fork` holds locks that all threads need.
pub(crate) async fn spawning<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    static PERMITS: Semaphore = Semaphore::const_new(SPAWN_THREADS);
    spawn_with(&PERMITS, work).await
}

/// The same for the guard, which never waits behind scripts.
pub(crate) async fn spawning_helper<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    static PERMITS: Semaphore = Semaphore::const_new(HELPER_THREADS);
    spawn_with(&PERMITS, work).await
}

async fn spawn_with<T: Send + 'static>(
    permits: &'static Semaphore,
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    static POOL: LazyLock<io::Result<Runtime>> = LazyLock::new(|| {
        let mut pool = Builder::new_current_thread();
        if realtime::is_realtime() {
            pool.on_thread_start(|| _ = realtime::enable_realtime());
        }
        // The threads stay: each has a timer for its real-time slices, which ends only with the process.
        let for_ever = Duration::from_secs(u32::MAX.into());
        pool.thread_name("spawn")
            .max_blocking_threads(SPAWN_THREADS + HELPER_THREADS)
            .thread_keep_alive(for_ever)
            .build()
    });
    let pool = POOL.as_ref().map_err(|error| io::Error::new(error.kind(), error.to_string()))?;
    let permit = permits.acquire().await.map_err(io::Error::other)?;
    let task = pool.spawn_blocking(move || {
        let _permit = permit;
        realtime::resume_realtime();
        work()
    });
    task.await?
}

/// Runs `work` on a thread of its own, and blocks for at most `limit`. For a daemon that starts or
/// exits.
///
/// # Errors
/// [`io::ErrorKind::TimedOut`], or why there is no thread.
pub(crate) fn within<T: Send + 'static>(
    limit: Duration,
    work: impl FnOnce() -> T + Send + 'static,
) -> io::Result<T> {
    let (done, result) = mpsc::channel();
    thread::Builder::new().name("blocking".into()).spawn(move || drop(done.send(work())))?;
    let late = || format!("no answer from the file system within {}", humantime::format_duration(limit));
    result.recv_timeout(limit).map_err(|_| io::Error::new(io::ErrorKind::TimedOut, late()))
}

#[cfg(test)]
mod tests {
    use std::sync::RwLock;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;

    #[tokio::test]
    async fn a_hung_file_takes_a_few_threads_and_delays_no_other_file() {
        static DISK: RwLock<()> = RwLock::new(());
        static BEGUN: AtomicUsize = AtomicUsize::new(0);
        let read = || {
            on_file(Path::new("/hung"), |_| {
                BEGUN.fetch_add(1, Ordering::Relaxed);
                drop(DISK.read());
            })
        };
        // Each caller gives up at once, as after a timeout.
        let hung = DISK.write().unwrap();
        for _ in 0..1_000 {
            assert!(futures_util::FutureExt::now_or_never(tokio::task::unconstrained(read())).is_none());
        }
        let other = thread::spawn(|| {
            let runtime = Builder::new_current_thread().build().unwrap();
            runtime.block_on(on_file(Path::new("/other"), Path::to_owned)).unwrap()
        });
        assert_eq!(other.join().unwrap(), Path::new("/other"));
        drop(hung);
        read().await.unwrap();
        while BEGUN.load(Ordering::Relaxed) <= THREADS_PER_PATH {
            thread::yield_now();
        }
        assert_eq!(BEGUN.load(Ordering::Relaxed), THREADS_PER_PATH + 1);
    }
}
