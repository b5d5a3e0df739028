//! A client. It records each operation, so that the simulator can check the history for linearizability.

use std::time::Duration;

use standin_sim::history::Register;
use standin_sim::peer::{Host, HostId, Operation};

use crate::message::{Message, Request};
use crate::{Store, Timer};

const KEYS: u64 = 4;

#[derive(Default)]
pub(crate) struct Client {
    /// The number of the server that it asks, modulo their count.
    server: usize,
    open: Option<(u64, Operation<Register<u64>>)>,
}

impl Client {
    pub(crate) fn start(host: &mut Host<Store>) -> Self {
        host.after(Duration::ZERO, Timer::NextRequest);
        Self::default()
    }

    pub(crate) fn timer(&mut self, timer: &Timer, host: &mut Host<Store>) {
        if let Timer::Timeout(id) = timer {
            // The operation stays open in the history, because it may yet take effect.
            self.server += usize::from(self.finish(*id, host).is_some());
            return;
        }
        let (id, key) = (host.rng().bits(), host.rng().below(KEYS));
        // The last client only reads, so nothing drives it away from a deposed leader that answers reads.
        let writes = host.all().last() != Some(host.me()) && host.rng().chance(600_000);
        let value = writes.then(|| host.rng().between(1, 9_999));
        self.open = Some((id, host.invoke(key, value)));
        let server = HostId((self.server % host.servers().len()) as u32);
        host.send(server, Message::Request(Request { id, key, value }).encode());
        host.after(Duration::from_millis(500), Timer::Timeout(id));
    }

    pub(crate) fn receive(&mut self, message: &Message, host: &mut Host<Store>) {
        let (Message::Answer { id, .. } | Message::NotLeader { id }) = *message else { return };
        let Some(operation) = self.finish(id, host) else { return };
        if let Message::Answer { value, .. } = *message {
            host.complete(&operation, value);
        } else {
            host.refuse(&operation);
            self.server += 1;
        }
    }

    /// If that request is the open one, ends it and schedules the next.
    fn finish(&mut self, id: u64, host: &mut Host<Store>) -> Option<Operation<Register<u64>>> {
        let (_, operation) = self.open.take_if(|(open, _)| *open == id)?;
        let pause = Duration::from_millis(host.rng().between(20, 200));
        host.after(pause, Timer::NextRequest);
        Some(operation)
    }
}
