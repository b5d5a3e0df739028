//! The periodic checks of the daemon's own files. Each directory has one thread, so one that hangs delays no other.
//!
//! They poll because inotify reports neither a mount over a directory nor that a full disk has room again.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::sync::mpsc::{Sender, channel};
use std::time::Duration;
use std::{io, thread};

use crate::os::mutex::lock;

const INTERVAL: Duration = Duration::from_secs(2);

type Check = Box<dyn FnMut() -> bool + Send>;

/// Repeats a check, which may block, until it returns false. Fails if the thread cannot be started.
pub(crate) fn repeat(directory: &Path, check: impl FnMut() -> bool + Send + 'static) -> io::Result<()> {
    static THREADS: Mutex<BTreeMap<PathBuf, Sender<Check>>> = Mutex::new(BTreeMap::new());
    let mut threads = lock(&THREADS);
    let sender = threads.remove(directory).map_or_else(start, Ok)?;
    threads
        .entry(directory.to_owned())
        .or_insert(sender)
        .send(Box::new(check))
        .map_err(|_| io::Error::other("a check of a file has panicked"))
}

/// Keeps one thread in this runtime's blocking pool: `spawn_blocking` panics if there is none and the system refuses a new one.
pub(crate) fn keep_blocking_thread() -> io::Result<()> {
    let runtime = tokio::runtime::Handle::current();
    thread::Builder::new().name("pool-keeper".into()).spawn(move || {
        loop {
            let _ = catch_unwind(AssertUnwindSafe(|| drop(runtime.spawn_blocking(|| ()))));
            // Threads are used in turn, and end after ten idle seconds. So this keeps no second one.
            thread::sleep(Duration::from_secs(6));
        }
    })?;
    Ok(())
}

fn start() -> io::Result<Sender<Check>> {
    let ((sender, added), mut all) = (channel(), Vec::<Check>::new());
    thread::Builder::new().name("file-checks".into()).spawn(move || {
        loop {
            thread::sleep(INTERVAL);
            all.extend(added.try_iter());
            all.retain_mut(|check| check());
        }
    })?;
    Ok(sender)
}
