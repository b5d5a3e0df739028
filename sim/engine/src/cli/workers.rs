//! Seeds in threads, watched: a machine may never return from an input.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration as Wall;

use super::INTERRUPTED;
use super::campaign_file::Seeds;
use super::wall_clock::Stopwatch;
use crate::campaign::ReorderBuffer;

/// After this a seed that still runs is named, and again whenever its time has doubled.
const SLOW: Wall = Wall::from_secs(10);

/// Whether Ctrl-C, or SIGTERM, has asked for an end. Asked again, the program ends without its report.
static INTERRUPT: AtomicBool = AtomicBool::new(false);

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
    while !INTERRUPT.load(Ordering::Relaxed) {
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

/// Does `work` for the places 0 to `count` in `jobs` threads, and hands what comes of it to
/// `each` in order. No place is begun once `over` or after `each` answered false.
pub fn fan_out<T: Send>(
    count: u64,
    jobs: usize,
    over: impl Fn() -> bool + Sync,
    work: impl Fn(u64) -> T + Sync,
    mut each: impl FnMut(T) -> bool,
) {
    let next = AtomicU64::new(0);
    let stop = AtomicBool::new(false);
    let (send, receive) = mpsc::channel();
    thread::scope(|scope| {
        for _ in 0..jobs.min(usize::try_from(count).unwrap_or(jobs)) {
            let (send, next, stop, over, work) = (send.clone(), &next, &stop, &over, &work);
            scope.spawn(move || {
                while !stop.load(Ordering::Relaxed) && !over() {
                    let place = next.fetch_add(1, Ordering::Relaxed);
                    if place >= count || send.send((place, work(place))).is_err() {
                        return;
                    }
                }
            });
        }
        drop(send);
        let mut order = ReorderBuffer::new();
        for (place, done) in receive {
            order.put(place, done);
            while let Some(done) = order.take() {
                if !each(done) {
                    stop.store(true, Ordering::Relaxed);
                    return;
                }
            }
        }
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parallel_results_are_delivered_in_order() {
        let slow_first = |place: u64| {
            thread::sleep(Wall::from_millis(if place.is_multiple_of(4) { 3 } else { 0 }));
            place
        };
        for jobs in [1, 3, 8] {
            let mut told = Vec::new();
            fan_out(
                40,
                jobs,
                || false,
                slow_first,
                |place| {
                    told.push(place);
                    true
                },
            );
            assert_eq!(told, (0..40).collect::<Vec<_>>(), "{jobs} jobs");
        }
    }

    #[test]
    fn parallel_work_stops_in_order() {
        for jobs in [1, 4] {
            let mut told = Vec::new();
            fan_out(
                1_000_000_000,
                jobs,
                || false,
                |place| place,
                |place| {
                    told.push(place);
                    place < 6
                },
            );
            assert_eq!(told, (0..=6).collect::<Vec<_>>(), "{jobs} jobs");
        }
        fan_out(10, 2, || true, |_| (), |()| panic!("time was over before it began"));
    }
}
