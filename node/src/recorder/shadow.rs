//! The thread that takes snapshots. It runs a second machine on the recorded inputs, so a snapshot costs the heartbeat
//! thread nothing however large the state is, and holds no text that the redacted inputs do not hold.

use std::fs::File;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::{io, thread};

use standin_cluster::Fact;
use standin_core::host;
use standin_core::machine::Input;
use standin_core::time::{Duration, Instant};
use standin_recording::events::{Observer, encode};
use standin_recording::player::{Given, Player};
use standin_recording::record::{Record, records};
use standin_recording::ring::{SnapshotWriter, records_capacity};

use super::burst::Burst;
use crate::os::realtime::run_in_background;
use crate::runtime::metrics::recorder::RecorderCounts;

/// Records go to the thread when there are so many bytes of them, or after this time.
const BATCH_SIZE: usize = 32 << 10;
const BATCH_TIME: Duration = Duration::from_secs(5);
/// With so many bytes waiting, the recorder gives up.
const BACKLOG_MAX: usize = 64 << 20;
/// The longest time between two snapshots of up to [`SMALL`] bytes. Larger ones are taken less often in proportion.
const SNAPSHOT_EVERY: Duration = Duration::from_secs(60);
const SMALL: usize = 128 << 10;

/// Frames for the thread.
struct Batch {
    frames: Vec<u8>,
    /// The file and size of another ring, which has all later frames.
    next_ring: Option<(Arc<File>, u64)>,
}

/// The heartbeat thread's end.
pub(super) struct Shadow {
    /// The frames that the thread has not got yet.
    pub(super) batch: Vec<u8>,
    sent: Instant,
    batches: Sender<Batch>,
    /// Buffers come back, so that the thread does not take this one's allocator lock to free them.
    spare: Receiver<Vec<u8>>,
    backlog: Arc<AtomicUsize>,
    pub(super) burst: Arc<Burst>,
}

impl Shadow {
    /// `player` has had no input yet. `ring` is the file and its size.
    pub(super) fn start(
        player: Player,
        ring: (Arc<File>, u64),
        unix_offset: i64,
        burst: Arc<Burst>,
        counts: Arc<RecorderCounts>,
    ) -> io::Result<Self> {
        let ((batches, received), (returned, spare)) = (channel(), channel());
        let backlog = Arc::<AtomicUsize>::default();
        let follower = Follower {
            player,
            writer: SnapshotWriter::new(ring.1),
            bytes_between: records_capacity(ring.1) / 4,
            file: ring.0,
            unix_offset,
            now: Instant::START,
            position: 0,
            next: (Instant::START, 0),
            has_failed: false,
            burst: Arc::clone(&burst),
            counts,
        };
        let waiting = Arc::clone(&backlog);
        thread::Builder::new()
            .name("recorder".into())
            .spawn(move || follower.run(&received, &returned, &waiting))?;
        Ok(Self { batch: Vec::new(), sent: Instant::START, batches, spare, backlog, burst })
    }

    /// Hands the batch over if it is time. To be called between inputs; an error is final.
    pub(super) fn feed(&mut self, now: Instant) -> Result<(), &'static str> {
        if self.batch.len() < BATCH_SIZE && now.since(self.sent) < BATCH_TIME {
            return Ok(());
        }
        if self.batch.len() >= BATCH_SIZE {
            self.burst.extend(self.batch.len());
        }
        self.sent = now;
        self.send(None)
    }

    /// Later frames begin another ring. To be called between inputs; an error is final.
    pub(super) fn continue_in(&mut self, file: Arc<File>, size: u64) -> Result<(), &'static str> {
        self.send(Some((file, size)))
    }

    fn send(&mut self, next_ring: Option<(Arc<File>, u64)>) -> Result<(), &'static str> {
        if self.backlog.fetch_add(self.batch.len(), Ordering::Relaxed) > BACKLOG_MAX {
            return Err("the thread that takes snapshots has fallen too far behind");
        }
        let next = self.spare.try_iter().last().filter(|buffer| buffer.capacity() <= 4 * BATCH_SIZE);
        let frames =
            std::mem::replace(&mut self.batch, next.unwrap_or_else(|| Vec::with_capacity(2 * BATCH_SIZE)));
        self.batches.send(Batch { frames, next_ring }).or(Err("the thread that takes snapshots has ended"))
    }
}

struct Follower {
    player: Player,
    file: Arc<File>,
    writer: SnapshotWriter,
    /// The most bytes of records between two snapshots: a fraction of the ring, so that it always has one.
    bytes_between: u64,
    unix_offset: i64,
    /// The time of the last input, and the position after it.
    now: Instant,
    position: u64,
    /// The next snapshot is due at this time or this position.
    next: (Instant, u64),
    has_failed: bool,
    burst: Arc<Burst>,
    counts: Arc<RecorderCounts>,
}

impl Follower {
    fn run(mut self, batches: &Receiver<Batch>, returned: &Sender<Vec<u8>>, backlog: &AtomicUsize) {
        // In a burst it has as much to do as the heartbeat thread, which must not wait for it.
        run_in_background();
        self.snapshot();
        // Waits only when it has caught up, so that it never falls further behind than by one wait.
        let next = |follower: &Self| {
            batches.try_recv().ok().or_else(|| {
                let batch = batches.recv().ok()?;
                follower.burst.wait(follower.burst.bytes() + follower.bytes_between, || false);
                Some(batch)
            })
        };
        while let Some(Batch { frames: mut batch, next_ring }) = next(&self) {
            if let Err(problem) = self.follow(&batch) {
                return tracing::warn!("the recorder cannot follow its own recording: {problem}");
            }
            let waiting = backlog.fetch_sub(batch.len(), Ordering::Relaxed) - batch.len();
            if let Some((file, size)) = next_ring {
                self.file = file;
                self.writer = SnapshotWriter::new(size);
                self.bytes_between = records_capacity(size) / 4;
                self.position = 0;
                self.next = (self.now, 0);
            }
            // During a burst, a snapshot whose records are being overwritten would be wasted.
            if (self.now >= self.next.0 || self.position >= self.next.1)
                && (waiting as u64) < 3 * self.bytes_between
            {
                self.snapshot();
            }
            batch.clear();
            let _ = returned.send(batch);
        }
    }

    fn follow(&mut self, batch: &[u8]) -> Result<(), String> {
        for (_, record) in records(batch) {
            let Some(at) = record.input_time() else { continue };
            let given = Given::of(&record)?;
            if let Given::Input(Input::Fact(Fact::Host(host::Fact::TimeOfDay { offset }))) = given {
                // Incidents are found by the time of day in the last snapshot.
                if self.unix_offset.abs_diff(offset) > 1_000_000 {
                    self.next.0 = Instant::START;
                }
                self.unix_offset = offset;
            }
            self.now = Instant(at);
            self.player.play(self.now, given);
        }
        self.position += batch.len() as u64;
        Ok(())
    }

    fn snapshot(&mut self) {
        // A young daemon's come sooner, so that short runs have several too.
        let mut interval = self.now.since(Instant::START).min(SNAPSHOT_EVERY);
        let result = self.player.snapshot().and_then(|taken| {
            interval = interval.times(taken.plain_size.div_ceil(SMALL) as u64);
            let record =
                Record::Snapshot { at: self.now.0, unix_offset: self.unix_offset, state: &taken.state };
            let (_, events) = Observer::begin(self.now.0, self.player.machine().as_ref());
            self.writer
                .add(&self.file, self.position, &record, &encode(&events))
                .map_err(|error| error.to_string())
        });
        self.next = (self.now + interval, self.position + self.bytes_between);
        self.counts.set_up(result.is_ok());
        match (std::mem::replace(&mut self.has_failed, result.is_err()), result) {
            (false, Err(problem)) => super::stopped(&self.counts, &problem),
            (true, Ok(())) => self.counts.set_problem(None),
            _ => {}
        }
    }
}
