//! Seeds in threads, watched: a machine may never return from an input.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration as Wall;

use super::INTERRUPTED;
use super::campaign_file::Seeds;
use super::wall_clock::Stopwatch;
use crate::fan_out::fan_out;

/// After this a seed that still runs is named, and again whenever its time has doubled.
const SLOW: Wall = Wall::from_secs(10);

/// Whether Ctrl-C, or SIGTERM, has asked for an end. Asked again, the program ends without its report.
static INTERRUPT: AtomicBool = AtomicBool::new(false);

/// Whether Ctrl-C or SIGTERM has arrived since a campaign began.
pub(super) fn is_interrupted() -> bool {
    INTERRUPT.load(Ordering::Relaxed)
}

/// What workers report.
enum Report<T> {
    Began(u64),
    Ended(u64),
    InOrder(T),
}

/// [`fan_out`] for seeds, none begun after `limit`. Returns whether it was interrupted: the seeds under way are
/// not waited for.
pub(super) fn run_seeds<T: Send + 'static>(
    seeds: Seeds,
    jobs: usize,
    limit: Option<Wall>,
    run: impl Fn(u64) -> T + Send + Sync + 'static,
    mut each: impl FnMut(T) -> bool,
) -> bool {
    // Set already by an earlier campaign of this program.
    let _ = ctrlc::set_handler(|| {
        if INTERRUPT.swap(true, Ordering::Relaxed) {
            std::process::exit(INTERRUPTED.into());
        }
        // `timeout` sends its signal twice: the report comes first.
        thread::sleep(Wall::from_secs(1));
    });
    let (watch, (send, reports)) = (Stopwatch::start(), mpsc::channel());
    let workers = thread::spawn(move || {
        let work = |place| {
            let _ = send.send(Report::Began(seeds.from + place));
            let done = run(seeds.from + place);
            let _ = send.send(Report::Ended(seeds.from + place));
            done
        };
        let over = || limit.is_some_and(|limit| watch.wall() >= limit);
        fan_out(seeds.seeds, jobs, over, work, |done| send.send(Report::InOrder(done)).is_ok());
    });
    let mut under_way = BTreeMap::new();
    while !is_interrupted() {
        match reports.recv_timeout(Wall::from_millis(50)) {
            Ok(Report::Began(seed)) => drop(under_way.insert(seed, (watch.wall(), SLOW))),
            Ok(Report::Ended(seed)) => drop(under_way.remove(&seed)),
            Ok(Report::InOrder(done)) => {
                if !each(done) {
                    return false;
                }
            }
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => {
                workers.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
                return false;
            }
        }
        for (seed, (_, slow)) in
            under_way.iter_mut().filter(|(_, (began, slow))| watch.wall() > *began + *slow)
        {
            eprintln!("seed {seed} still runs after {}s", slow.as_secs());
            *slow *= 2;
        }
    }
    under_way.keys().for_each(|seed| eprintln!("seed {seed} is left unfinished"));
    true
}
