//! Work in several threads, with the results in order.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc;
use std::thread;

use crate::campaign::ReorderBuffer;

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
            thread::sleep(std::time::Duration::from_millis(if place.is_multiple_of(4) { 3 } else { 0 }));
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
