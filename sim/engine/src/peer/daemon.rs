//! What stands between a peer and the world: its socket, timers and jobs.

use std::collections::BTreeMap;
use std::fmt::{self, Debug, Display};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::panic::AssertUnwindSafe;
use std::rc::Rc;

use standin_base::host::{Done, Fact};
use standin_base::machine::{
    Datagram, Deadline, Effect, Endpoint, Input, JobId, LinkId, LinkInput, Noticed, Outbox, Plain, PortId,
};
use standin_base::rng::Rng;
use standin_base::time::Instant;

use super::ordered::Connections;
use super::settings::Buggify;
use super::{DiskJob, Host, HostId, Peer, PeerMachine};
use crate::plan::Setup;
use crate::replayed::Replayable;
use crate::world::notes::Note;

const FIRST: u32 = Ipv4Addr::new(10, 0, 0, 1).to_bits();
pub(super) const PORT: u16 = 7_000;
const SOCKET: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::UNSPECIFIED), PORT);

pub(super) fn address(host: HostId) -> IpAddr {
    Ipv4Addr::from_bits(FIRST.saturating_add(host.0)).into()
}

/// A peer with what its host keeps for it.
pub struct Daemon<P: Peer> {
    /// None until the host has told the time of day.
    pub peer: Option<P>,
    pub(super) kept: Kept<P>,
}

pub(super) struct Kept<P: Peer> {
    pub(super) me: HostId,
    pub(super) setup: Rc<Setup>,
    pub(super) rng: Rng,
    /// Decides when buggify points fire; none while they are off.
    pub(super) buggify: Option<Rng>,
    /// From its own time to the time of day.
    pub(super) offset: i64,
    /// Numbers timers, jobs and operations.
    pub(super) serial: u64,
    pub(super) timers: BTreeMap<(Instant, u64), P::Timer>,
    pub(super) jobs: BTreeMap<JobId, DiskJob>,
    pub(super) connections: Connections,
    pub(super) life: Life,
    /// Those of the last input. They never change.
    pub(super) notes: AssertUnwindSafe<Vec<Note>>,
    leads: bool,
}

#[derive(Clone, Copy)]
pub(super) enum Life {
    Running,
    /// When it exits, and with which status.
    Exiting(Instant, u8),
    Exited,
}

impl<P: Peer> Kept<P> {
    pub(super) const fn runs(&self) -> bool {
        matches!(self.life, Life::Running)
    }

    fn host_at(&self, ip: IpAddr) -> Option<HostId> {
        let IpAddr::V4(ip) = ip else { return None };
        ip.to_bits().checked_sub(FIRST).filter(|host| *host < self.setup.nodes).map(HostId)
    }
}

impl<P: Peer> Daemon<P> {
    pub(super) fn new(me: HostId, setup: Rc<Setup>, seed: u64, is_buggified: bool) -> Self {
        let kept = Kept {
            me,
            setup,
            rng: Rng::new(seed, 0),
            buggify: is_buggified.then(|| Rng::new(seed, 1)),
            offset: 0,
            serial: 0,
            timers: BTreeMap::new(),
            jobs: BTreeMap::new(),
            connections: Connections::default(),
            life: Life::Running,
            notes: AssertUnwindSafe(Vec::new()),
            leads: false,
        };
        Self { peer: None, kept }
    }

    /// Handles one input, unless the process is exiting.
    fn turn(
        &mut self,
        now: Instant,
        out: &mut Outbox<PeerMachine<P>>,
        handle: impl FnOnce(&mut Option<P>, &mut Host<'_, P>),
    ) {
        self.kept.notes.clear();
        match self.kept.life {
            Life::Running => {}
            Life::Exiting(at, status) if at <= now => {
                self.kept.life = Life::Exited;
                return out.push(Effect::Exit { status });
            }
            Life::Exiting(..) | Life::Exited => return,
        }
        let host = &mut Host { now, sender: None, kept: &mut self.kept, out };
        handle(&mut self.peer, host);
        let leads = self.peer.as_ref().is_some_and(P::leads);
        if std::mem::replace(&mut host.kept.leads, leads) != leads {
            host.note(if leads { "leads" } else { "steps-down" }, "");
        }
    }
}

fn handle_link<P: Peer>(peer: &mut P, link: LinkId, input: LinkInput<'_>, host: &mut Host<'_, P>) {
    match input {
        LinkInput::Opened { .. } => {
            if let Some(to) = host.kept.connections.opened(link, host.out) {
                peer.connected(to, host);
            }
        }
        LinkInput::Accepted { from, .. } => {
            if let Some(from) = from.ip().and_then(|ip| host.kept.host_at(ip)) {
                host.kept.connections.accepted(link, from, host.out);
                peer.connected(from, host);
            }
        }
        LinkInput::Bytes(bytes) => {
            let Some((from, messages)) = host.kept.connections.received(link, bytes, host.out) else {
                return;
            };
            host.sender = Some(from);
            for message in messages {
                if host.kept.runs() {
                    peer.datagram(Some(from), &message, host);
                }
            }
        }
        LinkInput::Closed(_) => host.kept.connections.closed(link),
        LinkInput::Drained => {}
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
        self.turn(now, out, |peer, host| match (input, peer) {
            (Input::Fact(Fact::TimeOfDay { offset }), peer) => {
                host.kept.offset = offset;
                if P::ORDERED && peer.is_none() {
                    host.out.push(Effect::Listen { port: PortId(0), on: Endpoint::Tcp(SOCKET) });
                }
                peer.get_or_insert_with(|| P::start(host));
            }
            (Input::Fact(fact), _) if fact == Buggify::ENDS => host.kept.buggify = None,
            (Input::Wake, Some(peer)) => {
                while host.kept.runs()
                    && let Some(due) = host.kept.timers.first_entry().filter(|first| first.key().0 <= now)
                {
                    peer.timer(due.remove(), host);
                }
            }
            (Input::Order(timer), Some(peer)) => peer.timer(timer, host),
            (Input::Link(link, input), Some(peer)) => handle_link(peer, link, input, host),
            (Input::Job(job, done), Some(peer)) => match (host.kept.jobs.remove(&job), done) {
                (Some(job), Done::Read(read)) => peer.disk(job, read, host),
                (Some(job), Done::Wrote(wrote)) => peer.disk(job, wrote.map(|()| Vec::new()), host),
                _ => {}
            },
            _ => {}
        });
    }

    fn datagram(&mut self, now: Instant, datagram: &Datagram, out: &mut Outbox<PeerMachine<P>>) {
        self.turn(now, out, |peer, host| {
            host.sender = host.kept.host_at(datagram.peer.ip());
            if let Some(peer) = peer {
                peer.datagram(host.sender, &datagram.bytes, host);
            }
        });
    }

    fn datagrams_at(&self) -> Option<SocketAddr> {
        (!P::ORDERED).then_some(SOCKET)
    }

    fn next_deadline(&self) -> Option<Deadline> {
        match self.kept.life {
            Life::Running => self.kept.timers.keys().next().map(|&(at, _)| Deadline { at, why: "timer" }),
            Life::Exiting(at, _) => Some(Deadline { at, why: "exit" }),
            Life::Exited => None,
        }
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
