//! The machines: a server that lends one lease, and a client that wants it. They know no simulator:
//! `node/examples/live_lease.rs` runs this file on real hosts.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::fmt;
use std::net::SocketAddr;

use standin_core::host::{Done, Fact};
use standin_core::machine::{Deadline, Effect, Endpoint, How, Input, LinkId, LinkInput};
use standin_core::machine::{Machine, Noticed, Outbox, PortId};
use standin_core::time::{Duration, Instant};

const ASK_EVERY: Duration = Duration::from_secs(1);
const SILENT_FOR: Duration = Duration::from_secs(20);
const ANSWERED_WITHIN: Duration = Duration::from_secs(3);
/// For so long a server that has just started lends nothing: it does not know what it lent before.
pub(crate) const LENT_FOR: Duration = Duration::from_secs(6);
/// From when it asked. Shorter, because clocks run at different rates.
const HELD_FOR: Duration = Duration::from_secs(4);

/// Either end.
#[derive(Clone, Debug)]
pub(crate) enum Lease {
    Server(Server),
    Client(Client),
}

impl Lease {
    /// A server on this address that lends nothing for so long.
    pub(crate) const fn server(on: SocketAddr, at_first: Duration) -> Self {
        let until = Instant(at_first.0);
        Self::Server(Server { on, listens: false, lent_to: None, until, heard: BTreeMap::new() })
    }

    /// A client of the server there.
    pub(crate) const fn client(server: SocketAddr) -> Self {
        let (next, holds_until) = (Instant::START, Instant::START);
        Self::Client(Client { server, link: None, links: 0, asked: None, next, holds_until, holds: false })
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Server {
    on: SocketAddr,
    listens: bool,
    lent_to: Option<LinkId>,
    until: Instant,
    /// When each client was last heard.
    heard: BTreeMap<LinkId, Instant>,
}

#[derive(Clone, Debug)]
pub(crate) struct Client {
    server: SocketAddr,
    link: Option<LinkId>,
    /// Dialled so far: no number is used twice.
    links: u64,
    /// The question that is not answered yet: the time it was asked.
    asked: Option<Instant>,
    next: Instant,
    holds_until: Instant,
    holds: bool,
}

impl Machine for Lease {
    type Job = Infallible;
    type Done = Done;
    type Fact = Fact;
    type Order = ();
    type Notice = Said;

    fn handle(&mut self, now: Instant, input: Input<'_, Self>, out: &mut Outbox<Self>) {
        match self {
            Self::Server(server) => server.handle(now, input, out),
            Self::Client(client) => client.handle(now, input, out),
        }
    }

    fn next_deadline(&self) -> Option<Deadline> {
        match self {
            Self::Server(server) => {
                let silent = server.heard.values().min()?;
                Some(Deadline { at: *silent + SILENT_FOR, why: "hang up" })
            }
            Self::Client(client) if client.holds => {
                Some(Deadline { at: client.next.min(client.holds_until), why: "hold" })
            }
            Self::Client(client) => Some(Deadline { at: client.next, why: "ask" }),
        }
    }
}

impl Server {
    fn handle(&mut self, now: Instant, input: Input<'_, Lease>, out: &mut Outbox<Lease>) {
        match input {
            Input::Link(link, LinkInput::Bytes(question)) => {
                self.heard.insert(link, now);
                if self.lent_to == Some(link) || self.until <= now {
                    (self.lent_to, self.until) = (Some(link), now + LENT_FOR);
                    out.push(Effect::Send { link, bytes: question.to_vec() });
                }
            }
            Input::Link(link, LinkInput::Closed(_)) => {
                self.heard.remove(&link);
            }
            Input::Link(link, _) => {
                self.heard.insert(link, now);
            }
            // The clock jumped: the lease may have run for less than it says.
            Input::Fact(Fact::Woke { slept }) => self.until += slept,
            // The first input of a life, and later the deadline.
            Input::Wake => {
                if !self.listens {
                    self.listens = true;
                    out.push(Effect::Listen { port: PortId(0), on: Endpoint::Tcp(self.on) });
                }
                // A host that lost power never says that it is gone.
                for (&link, _) in self.heard.iter().filter(|(_, heard)| now.since(**heard) >= SILENT_FOR) {
                    out.push(Effect::Close { link, how: How::Abort });
                }
                self.heard.retain(|_, heard| now.since(*heard) < SILENT_FOR);
            }
            // Another process has the port.
            Input::Port(_, Err(_)) => out.push(Effect::Exit { status: 1 }),
            Input::Fact(_) | Input::Port(..) | Input::Job(..) | Input::Order(()) => {}
        }
    }
}

impl Client {
    /// Whether it would act as the holder at this time.
    pub(crate) fn holds_at(&self, now: Instant) -> bool {
        self.holds_until > now
    }

    fn handle(&mut self, now: Instant, input: Input<'_, Lease>, out: &mut Outbox<Lease>) {
        match input {
            Input::Link(link, LinkInput::Bytes(answer)) if self.link == Some(link) => {
                match self.asked.take() {
                    Some(asked) if answer == asked.0.to_le_bytes() => self.holds_until = asked + HELD_FOR,
                    // It answers no open question.
                    _ => self.hang_up(out),
                }
            }
            Input::Link(link, LinkInput::Closed(_)) if self.link == Some(link) => {
                (self.link, self.asked) = (None, None);
            }
            Input::Wake | Input::Link(..) | Input::Fact(_) => {}
            Input::Port(..) | Input::Job(..) | Input::Order(()) => {}
        }
        if self.next <= now {
            self.next = now + ASK_EVERY;
            self.ask(now, out);
        }
        let holds = self.holds_at(now);
        if holds != self.holds {
            self.holds = holds;
            out.notice(if holds { Said::Mine } else { Said::Over });
        }
    }

    fn ask(&mut self, now: Instant, out: &mut Outbox<Lease>) {
        match (self.link, self.asked) {
            (None, _) => {
                let link = LinkId(2 * self.links); // even numbers are ours
                self.links += 1;
                self.link = Some(link);
                out.push(Effect::Dial { link, from: None, to: self.server });
            }
            (Some(link), None) => {
                self.asked = Some(now);
                out.push(Effect::Send { link, bytes: now.0.to_le_bytes().to_vec() });
            }
            (Some(_), Some(asked)) if now.since(asked) > ANSWERED_WITHIN => self.hang_up(out),
            (Some(_), Some(_)) => {}
        }
    }

    fn hang_up(&mut self, out: &mut Outbox<Lease>) {
        self.asked = None;
        if let Some(link) = self.link.take() {
            out.push(Effect::Close { link, how: How::Abort });
        }
    }
}

/// What a client has to tell.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Said {
    Mine,
    Over,
}

impl fmt::Display for Said {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if let Self::Mine = self { "the lease is mine" } else { "it is over" })
    }
}

impl Noticed for Said {
    const KINDS: &'static [&'static str] = &["mine", "over"];
    fn kind(&self) -> usize {
        *self as usize
    }
    fn words(&self, _: &mut dyn FnMut(u64)) {}
}
