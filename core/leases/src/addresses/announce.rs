//! When an address is announced to its neighbours (gratuitous ARP, unsolicited neighbour advertisements).
//!
//! A holder announces an address in *rounds*, numbered from 0, for as long as it holds it. The first rounds follow each other
//! quickly, and the later ones ever more slowly.
//!
//! This file keeps no state. The callers count the rounds and send the packets: `addresses/announcement_queue.rs` in
//! `core/cluster`, which varies these intervals further, and `public_addresses/gratuitous_arp.rs` in `core/ctdb`.

use standin_base::time::Duration;

/// The intervals between the first five rounds, which thus leave 0 ms, 50 ms, 200 ms, 1 s and 3 s after the start. The
/// address has just moved, and a late packet of its previous holder may still turn caches back.
const EARLY_INTERVALS: [Duration; 4] = [
    Duration::from_millis(50),
    Duration::from_millis(150),
    Duration::from_millis(800),
    Duration::from_millis(2_000),
];

/// Later intervals; the last one repeats while the address is held. A switch port may start forwarding half a minute
/// late (spanning tree), and routers may cache the previous holder for hours.
const LATER_INTERVAL_SECS: [u64; 8] = [3, 4, 5, 5, 5, 10, 20, 60];

/// Thousands of addresses may arrive at once: each batch of this many is announced [`BATCH_DELAY`] after the previous.
const BATCH_SIZE: usize = 50;
const BATCH_DELAY: Duration = Duration::from_millis(5);

/// How long after round `round` (from 0) the next one follows, while `scheduled` other addresses wait for theirs.
pub fn interval(round: usize, scheduled: usize) -> Duration {
    let base = match EARLY_INTERVALS.get(round) {
        Some(interval) => *interval,
        None => {
            let index = (round - EARLY_INTERVALS.len()).min(LATER_INTERVAL_SECS.len() - 1);
            Duration::from_secs(LATER_INTERVAL_SECS[index])
        }
    };

    let batches_ahead = (scheduled / BATCH_SIZE) as u64;
    base + BATCH_DELAY.times(batches_ahead)
}

/// Whether round `round` belongs to the first seconds after a move, in which old connections are reset too.
pub const fn is_early(round: usize) -> bool {
    // Four intervals separate five rounds, hence `<=`.
    round <= EARLY_INTERVALS.len()
}

/// Whether other hosts can be reached over an interface.
pub fn has_neighbours(interface: &str) -> bool {
    interface != "lo"
}
