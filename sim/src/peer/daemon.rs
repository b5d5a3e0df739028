//! What stands between a peer and the world: its socket, timers and jobs.

use std::collections::BTreeMap;
use std::fmt::{self, Debug, Display};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::rc::Rc;
use std::time::Duration;

use standin_core::host::{Done, Fact};
use standin_core::machine::{Datagram, Deadline, Effect, Input, JobId, Noticed, Outbox, Plain};
use standin_core::rng::Rng;
use standin_core::time::Instant;

use super::{DiskJob, HostId, Peer, PeerMachine};
use crate::plan::Setup;
use crate::replayed::Replayable;

const FIRST: u32 = Ipv4Addr::new(10, 0, 0, 1).to_bits();
const PORT: u16 = 7_000;

pub(super) fn address(host: HostId) -> IpAddr {
    Ipv4Addr::from_bits(FIRST.saturating_add(host.0)).into()
}

/// A peer with what its host keeps for it.
pub struct Daemon<P: Peer> {
    /// None until the host has told the time of day.
    pub peer: Option<P>,
    kept: Kept<P>,
}

struct Kept<P: Peer> {
    me: HostId,
    setup: Rc<Setup>,
    rng: Rng,
    /// From its own time to the time of day.
    offset: i64,
    /// Numbers timers and jobs.
    serial: u64,
    timers: BTreeMap<(Instant, u64), P::Timer>,
    jobs: BTreeMap<JobId, DiskJob>,
}

/// All that a peer can know and do.
pub struct Host<'a, P: Peer> {
    now: Instant,
    kept: &'a mut Kept<P>,
    out: &'a mut Outbox<PeerMachine<P>>,
}

impl<P: Peer> Host<'_, P> {
    /// Which host this is.
    pub const fn me(&self) -> HostId {
        self.kept.me
    }

    /// All hosts of the cluster, this one too.
    pub fn all(&self) -> impl ExactSizeIterator<Item = HostId> + use<P> {
        (0..self.kept.setup.nodes).map(HostId)
    }

    /// The value of one of [`Peer::SETTINGS`].
    pub fn setting(&self, name: &str) -> &str {
        let given = self.kept.setup.settings.iter().rfind(|it| it.0 == name).map(|it| it.1.as_str());
        given.or_else(|| P::SETTINGS.iter().find(|it| it.0 == name)?.1.first().copied()).unwrap_or_default()
    }

    /// The time since the daemon started, by the host's clock.
    pub const fn now(&self) -> Duration {
        Duration::from_micros(self.now.0)
    }

    /// The time since 1970.
    pub const fn time_of_day(&self) -> Duration {
        Duration::from_micros(self.now.0.saturating_add_signed(self.kept.offset))
    }

    /// Random numbers, from the run's seed.
    pub const fn rng(&mut self) -> &mut Rng {
        &mut self.kept.rng
    }

    /// Sends a datagram.
    pub fn send(&mut self, to: HostId, bytes: impl Into<Vec<u8>>) {
        self.out.send_datagram(SocketAddr::new(address(to), PORT), bytes.into());
    }

    /// Has [`Peer::timer`] called, once.
    pub fn after(&mut self, span: Duration, timer: P::Timer) {
        let micros = u64::try_from(span.as_micros()).unwrap_or(u64::MAX).max(1);
        self.kept.serial += 1;
        self.kept.timers.insert((Instant(self.now.0.saturating_add(micros)), self.kept.serial), timer);
    }

    /// Begins a job, which ends in [`Peer::disk`].
    pub fn disk(&mut self, what: DiskJob) {
        self.kept.serial += 1;
        let job = JobId(self.kept.serial);
        self.kept.jobs.insert(job, what.clone());
        self.out.push(Effect::Start { job, what });
    }

    /// Tells the trace and the checks.
    pub fn report(&mut self, event: P::Event) {
        self.out.notice(Reported(event));
    }
}

impl<P: Peer> Daemon<P> {
    pub(super) fn new(me: HostId, setup: Rc<Setup>, seed: u64) -> Self {
        let (timers, jobs) = Default::default();
        Self {
            peer: None,
            kept: Kept { me, setup, rng: Rng::new(seed, 0), offset: 0, serial: 0, timers, jobs },
        }
    }
}

impl<P: Peer> Replayable for Daemon<P> {
    type Job = DiskJob;
    type Done = Done;
    type Fact = Fact;
    /// An order is a timer that is due at once.
    type Order = P::Timer;
    type Notice = Reported<P::Event>;

    fn handle(&mut self, now: Instant, input: Input<'_, PeerMachine<P>>, out: &mut Outbox<PeerMachine<P>>) {
        let host = &mut Host { now, kept: &mut self.kept, out };
        match (input, &mut self.peer) {
            (Input::Fact(Fact::TimeOfDay { offset }), peer) => {
                host.kept.offset = offset;
                peer.get_or_insert_with(|| P::start(host));
            }
            (Input::Wake, Some(peer)) => {
                while let Some(due) = host.kept.timers.first_entry().filter(|first| first.key().0 <= now) {
                    peer.timer(due.remove(), host);
                }
            }
            (Input::Order(timer), Some(peer)) => peer.timer(timer, host),
            (Input::Job(job, done), Some(peer)) => match (host.kept.jobs.remove(&job), done) {
                (Some(job), Done::Read(read)) => peer.disk(job, read, host),
                (Some(job), Done::Wrote(wrote)) => peer.disk(job, wrote.map(|()| Vec::new()), host),
                _ => {}
            },
            _ => {}
        }
    }

    fn datagram(&mut self, now: Instant, datagram: &Datagram, out: &mut Outbox<PeerMachine<P>>) {
        let (Some(peer), IpAddr::V4(ip)) = (&mut self.peer, datagram.peer.ip()) else { return };
        let from = ip.to_bits().checked_sub(FIRST).filter(|host| *host < self.kept.setup.nodes).map(HostId);
        peer.datagram(from, &datagram.bytes, &mut Host { now, kept: &mut self.kept, out });
    }

    fn datagrams_at(&self) -> Option<SocketAddr> {
        Some((Ipv4Addr::UNSPECIFIED, PORT).into())
    }

    fn next_deadline(&self) -> Option<Deadline> {
        self.kept.timers.keys().next().map(|&(at, _)| Deadline { at, why: "timer" })
    }
}

impl<P: Peer> Debug for Daemon<P> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.peer.as_ref().map(P::state).unwrap_or_default())?;
        self.kept.timers.iter().try_for_each(|((at, _), timer)| write!(f, "\ntimer at {at}: {timer:?}"))
    }
}

/// A peer's event as a notice.
#[derive(Clone, Debug)]
pub struct Reported<E>(pub E);

impl<E: Debug> Display for Reported<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl<E: Plain> Noticed for Reported<E> {
    const KINDS: &'static [&'static str] = &["event"];
    fn kind(&self) -> usize {
        0
    }
    fn words(&self, put: &mut dyn FnMut(u64)) {
        self.to_string().bytes().for_each(|byte| put(byte.into()));
    }
}
