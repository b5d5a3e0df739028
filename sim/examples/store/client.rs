//! A client: one random read or write after the other. It tries the next server after a refusal or a timeout.

use std::time::Duration;

use standin_sim::history::Register;
use standin_sim::peer::{Host, HostId, Operation};

use crate::message::{KEYS, Message};
use crate::{Store, Timer};

const TIMEOUT: Duration = Duration::from_millis(500);

#[derive(Debug)]
pub(crate) struct Client {
    server: HostId,
    /// The request under way, with its ID.
    open: Option<(u64, Operation<Register<u64>>)>,
}

fn pause(host: &mut Host<Store>) {
    let pause = Duration::from_millis(host.rng().between(20, 200));
    host.after(pause, Timer::NextRequest);
}

impl Client {
    pub(crate) fn start(host: &mut Host<Store>) -> Self {
        pause(host);
        Self { server: HostId(0), open: None }
    }

    pub(crate) fn timer(&mut self, timer: Timer, host: &mut Host<Store>) {
        match timer {
            Timer::NextRequest => self.request(host),
            // The operation stays open in the history: it may yet take effect.
            Timer::Timeout(id) if self.take(id).is_some() => self.try_next_server(host),
            Timer::Timeout(_) | Timer::Tick => {}
        }
    }

    pub(crate) fn receive(&mut self, message: Message, host: &mut Host<Store>) {
        if let Message::Answer { id, value } = message
            && let Some(operation) = self.take(id)
        {
            host.complete(&operation, value);
            pause(host);
        } else if let Message::NotLeader { id } = message
            && let Some(operation) = self.take(id)
        {
            host.refuse(&operation);
            self.try_next_server(host);
        }
    }

    fn request(&mut self, host: &mut Host<Store>) {
        // A random ID, because an answer may be meant for the process before a restart.
        let (id, key) = (host.rng().bits(), host.rng().below(KEYS as u64));
        // The last client only reads. It stays with a deposed leader for as long as that answers.
        let writes = host.all().last() != Some(host.me()) && host.rng().chance(600_000);
        let value = writes.then(|| host.rng().between(1, 9_999));
        self.open = Some((id, host.invoke(key, value)));
        let message = value.map_or(Message::Read { id, key }, |value| Message::Write { id, key, value });
        host.send(self.server, message.encode());
        host.after(TIMEOUT, Timer::Timeout(id));
    }

    fn take(&mut self, id: u64) -> Option<Operation<Register<u64>>> {
        Some(self.open.take_if(|(open, _)| *open == id)?.1)
    }

    fn try_next_server(&mut self, host: &mut Host<Store>) {
        self.server = HostId((self.server.0 + 1) % host.servers().len() as u32);
        pause(host);
    }
}
