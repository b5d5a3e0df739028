//! One thread that makes all periodic checks of the daemon's own files, in a single wake-up.
//!
//! It polls because inotify reports neither a mount over a directory nor that a full disk has room again.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Mutex;
use std::sync::mpsc::{Sender, channel};
use std::time::Duration;
use std::{io, thread};

use crate::os::mutex::lock;

const INTERVAL: Duration = Duration::from_secs(2);

type Check = Box<dyn FnMut() -> bool + Send>;

/// Repeats a check, which may block, until it returns false. Fails if the thread cannot be started.
pub(crate) fn repeat(check: impl FnMut() -> bool + Send + 'static) -> io::Result<()> {
    static THREAD: Mutex<Option<Sender<Check>>> = Mutex::new(None);
    let mut thread = lock(&THREAD);
    let sender = thread.take().map_or_else(start, Ok)?;
    thread
        .insert(sender)
        .send(Box::new(check))
        .map_err(|_| io::Error::other("a check of a file has panicked"))
}

/// Keeps one thread in this runtime's blocking pool: `tokio::fs` panics if there is none and the system refuses a new one.
pub(crate) fn keep_blocking_thread() -> io::Result<()> {
    let (runtime, mut rounds) = (tokio::runtime::Handle::current(), (0..3).cycle());
    repeat(move || {
        // Threads are used in turn, and end after ten idle seconds. So this keeps no second one.
        if rounds.next() == Some(0) {
            let _ = catch_unwind(AssertUnwindSafe(|| drop(runtime.spawn_blocking(|| ()))));
        }
        true
    })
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
