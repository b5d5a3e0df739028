//! The flight recorder.
//!
//! The heartbeat thread only encodes each input, and copies it into mapped memory. It waits for nothing, and only wakes
//! another thread every few seconds.
//!
//! | module | job |
//! |---|---|
//! | `mapping` | the ring file, and writing records into it |
//! | `truncation` | surviving the truncation of that file |
//! | `shadow` | a thread that runs a second machine on the redacted inputs, and takes the snapshots of that one |
//! | `triggers` | which decisions make an incident |
//! | `saver` | a thread that writes incidents to disk, within limits |
//! | `log_event` | its own log events |
//! | `annotation` | adding the events that later releases read, when records are saved or collected |
//! | `archive` | finding recordings in the ring and on disk |
//! | `relay` | serving them to other nodes, and fetching theirs for `standin incident` |

mod annotation;
pub(crate) mod archive;
mod burst;
pub(crate) mod log_event;
mod mapping;
pub(crate) mod relay;
mod saver;
mod shadow;
mod triggers;
mod truncation;

use std::cell::Cell;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use ring::rand::{SecureRandom as _, SystemRandom};
use standin_cluster::{Cluster, Done, Redactor, Startup};
use standin_core::machine::{Datagram, Effect, Input, Level};
use standin_core::time::Instant;
use standin_leases::lists::digest;
use standin_recording::encoder::{EncodedDone, Encoder};
use standin_recording::player::Recordable;
use standin_recording::record::{Header, Record};

use self::archive::{Archive, RING};
use self::burst::Burst;
use self::log_event::LogEvent;
use self::mapping::Mapping;
use self::saver::Saver;
pub(crate) use self::saver::{AFTER, BEFORE};
use self::shadow::Shadow;
use self::triggers::Triggers;
use crate::clock::Clock;
use crate::config::RecorderOptions;
use crate::config::restart::recorder_change;
use crate::os::instance;
use crate::os::worker::RUN_FILES;
use crate::runtime::metrics::recorder::RecorderCounts;

/// Records the inputs and decisions of the daemon's machine. Nothing that fails here stops the daemon.
pub(crate) struct Recorder {
    /// None if it is turned off, or has failed.
    running: Option<Running>,
    /// The options with which the ring was created.
    options: RecorderOptions,
    pub(crate) counts: Arc<RecorderCounts>,
}

struct Running {
    header: Header,
    encoder: Encoder,
    /// Has the encoder's key, for other threads.
    redactor: Redactor,
    /// The result of the last `LoadConfig`. It may take megabytes, so the thread that reads the file encodes it.
    loaded: Rc<Cell<Option<EncodedDone>>>,
    mapping: Mapping,
    shadow: Shadow,
    triggers: Triggers,
    saver: Saver,
    now: Instant,
}

impl Recorder {
    /// Starts to record a machine that `wrap` makes of this start, and saves what a crashed daemon has left.
    pub(crate) fn start<M: Recordable>(
        options: RecorderOptions,
        startup: &Startup,
        wrap: impl FnOnce(Cluster) -> M,
        clock: Clock,
    ) -> Self {
        let counts = Arc::<RecorderCounts>::default();
        let mut recorder = Self { running: None, options, counts };
        if !options.enabled {
            mapping::remove(instance::run_directory());
        } else if let Err(error) = recorder.begin(startup.clone(), wrap, clock) {
            stopped(&recorder.counts, &error);
        }
        recorder
    }

    fn begin<M: Recordable>(
        &mut self,
        mut startup: Startup,
        wrap: impl FnOnce(Cluster) -> M,
        clock: Clock,
    ) -> io::Result<()> {
        let redactor = Redactor::new(random()?);
        redactor.startup(&mut startup);
        let header = Header {
            node: startup.address,
            version: crate::VERSION.into(),
            sources: standin_recording::SOURCES.into(),
            run: u64::from_le_bytes(random()?),
            installation: installation(),
        };
        let ring_size = self.options.ring_size;
        let (mapping, crashed) = Mapping::create(instance::run_directory(), ring_size, &header)?;
        let (file, counts) = (Arc::clone(mapping.file()), Arc::clone(&self.counts));
        let (archive, burst) = (Archive::of_this_host(Some(Arc::clone(&file))), Arc::new(Burst::new()));
        let saver = Saver::start(archive, crashed, self.options, Arc::clone(&burst), Arc::clone(&counts))?;
        let shadow = Shadow::start(
            wrap(Cluster::new(startup)).into_player(),
            (file, ring_size),
            clock.offset(),
            burst,
            counts,
        )?;
        let (encoder, triggers, loaded) =
            (Encoder::new(redactor.clone()), Triggers::default(), Rc::default());
        self.running = Some(Running {
            header,
            encoder,
            redactor,
            loaded,
            mapping,
            shadow,
            triggers,
            saver,
            now: Instant::START,
        });
        Ok(())
    }

    /// The ring, while it is being written.
    pub(crate) fn ring(&self) -> Option<Arc<File>> {
        self.running.as_ref().map(|running| Arc::clone(running.mapping.file()))
    }

    /// What another thread needs to encode a loaded configuration, and where to leave the result.
    pub(crate) fn for_loading(&self) -> Option<(Redactor, Rc<Cell<Option<EncodedDone>>>)> {
        self.running.as_ref().map(|running| (running.redactor.clone(), Rc::clone(&running.loaded)))
    }

    /// Records an input before the machine gets it: the machine may not survive it.
    pub(crate) fn input<M: Recordable>(&mut self, now: Instant, input: &Input<'_, M>) {
        let Some(running) = &mut self.running else { return };
        running.now = now;
        if let Input::Job(job, Done::Config(Ok(_))) = input
            && let Some(loaded) = running.loaded.take()
        {
            return running.write(|_, out| loaded.write(now, *job, out));
        }
        running.write(|encoder, out| encoder.input(now, input, out));
    }

    /// The same for a datagram.
    pub(crate) fn datagram(&mut self, now: Instant, datagram: &Datagram) {
        let Some(running) = &mut self.running else { return };
        running.now = now;
        running.write(|encoder, out| encoder.datagram(now, datagram, out));
    }

    /// Records the decisions on the last input, and has the time around it saved if they make an incident.
    pub(crate) fn decided<M: Recordable>(
        &mut self,
        machine: &M,
        effects: &[Effect<M>],
        datagrams: &[Datagram],
    ) {
        let Some(running) = &mut self.running else { return };
        let now = running.now;
        running.write(|encoder, out| encoder.decisions(machine, effects, datagrams, out));
        for effect in effects {
            for mark in running.triggers.marks(now, machine, effect) {
                running.write(|_, out| Record::Mark { at: now.0, cause: &mark.encode() }.write(out));
                running.saver.incident(now);
            }
        }
        let (written, step) = (running.mapping.written(), self.options.ring_size / 4);
        if self.counts.bytes.swap(written, Ordering::Relaxed) / step != written / step {
            running.saver.catch_up();
        }
        if running.mapping.is_damaged() {
            stopped(&self.counts, &"another program has truncated or overwritten the ring file");
            self.stop();
            RUN_FILES.submit(RING, || _ = fs::remove_file(instance::run_directory().join(RING)));
        } else if let Err(why) = running.shadow.feed(now) {
            stopped(&self.counts, &why);
            self.stop();
        }
    }

    /// Applies the options of a reloaded file as far as possible.
    pub(crate) fn reloaded(&mut self, options: RecorderOptions) {
        if !options.enabled {
            self.counts.set_problem(None);
        }
        if !options.enabled && self.running.is_some() {
            self.stop();
            RUN_FILES.submit(RING, || mapping::remove(instance::run_directory()));
        }
        if options.ring_size > self.ring_size()
            && options.accepts(self.ring_size())
            && let Err(error) = self.replace_ring(options)
        {
            stopped(&self.counts, &error);
            self.stop();
        }
        self.running.iter().for_each(|running| running.saver.set_disk_size(options.disk_size));
        if let Some(change) = recorder_change(self.ring_size(), options) {
            LogEvent::RestartNeeded { change: change.clone() }.log(Level::Warn, &change);
        }
    }

    /// Continues in a new, empty ring. The previous saver completes its incident from the previous ring.
    fn replace_ring(&mut self, options: RecorderOptions) -> io::Result<()> {
        let Some(mut running) = self.running.take() else { return Ok(()) };
        running.mapping.set_ended();
        // Only one mapping can be watched for truncation.
        drop(running.mapping);
        (running.mapping, _) =
            Mapping::create(instance::run_directory(), options.ring_size, &running.header)?;
        let file = Arc::clone(running.mapping.file());
        let archive = Archive::of_this_host(Some(Arc::clone(&file)));
        let burst = Arc::clone(&running.shadow.burst);
        running.saver = Saver::start(archive, None, options, burst, Arc::clone(&self.counts))?;
        running.shadow.continue_in(file, options.ring_size).map_err(io::Error::other)?;
        self.options = options;
        self.running = Some(running);
        Ok(())
    }

    /// The size of the ring, or 0 if nothing is recorded.
    pub(crate) const fn ring_size(&self) -> u64 {
        if self.running.is_some() { self.options.ring_size } else { 0 }
    }

    /// The daemon exits in order. Waits briefly for an incident that is still being saved.
    pub(crate) fn ended(&mut self) {
        if let Some(running) = self.running.take() {
            running.mapping.set_ended();
            running.saver.finish();
        }
    }

    fn stop(&mut self) {
        if let Some(Running { mapping, shadow, .. }) = self.running.take() {
            mapping.set_ended();
            // Unmapping and freeing megabytes takes time.
            tokio::task::spawn_blocking(move || drop((mapping, shadow)));
        }
        self.counts.set_up(false);
    }
}

impl Running {
    fn write(&mut self, encode: impl FnOnce(&mut Encoder, &mut Vec<u8>)) {
        let batch = &mut self.shadow.batch;
        let start = batch.len();
        encode(&mut self.encoder, batch);
        self.mapping.append(&batch[start..]);
    }
}

fn random<const N: usize>() -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    SystemRandom::new().fill(&mut bytes).map(|()| bytes).map_err(|_| io::Error::other("no random numbers"))
}

/// Tells this host from one with the same address in another cluster, without a file of its own.
fn installation() -> u64 {
    let directory = fs::metadata(instance::state_directory()).ok();
    let identity = directory.map(|directory| directory.created().map_err(|_| directory.ino()));
    digest(format!("{identity:?}").as_bytes())
}

fn stopped(counts: &RecorderCounts, why: &dyn std::fmt::Display) {
    counts.set_problem(Some(why.to_string()));
    LogEvent::Stopped { problem: why.to_string() }
        .log(Level::Warn, &format!("{why}; nothing is recorded, addresses are not affected"));
}
