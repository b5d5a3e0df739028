//! Turns away clients at local addresses that are not served, also those that connected while they were.

use alloc::vec::Vec;

use standin_base::machine::{Endpoint, LinkId, Outbox};
use standin_base::time::{Duration, Instant};

use super::super::machine::{Gossip, ServedAddresses};
use super::super::notice::Notice;
use super::super::resp::{ReplyWriter, Resp};

/// How often the log reports clients that are turned away.
const LOG_PERIOD: Duration = Duration::from_secs(600);

const OUTSIDE_THE_CLUSTER: &str = "DENIED This standin node has no password, so it serves only loopback and the \
    address at which its cluster reaches it. Connect there, or set `requirepass` or `protected-mode = false` in its file.";
const NOT_LOOPBACK: &str = "DENIED This standin node has `protected-mode = true` and no password, so it serves only \
    loopback. Connect there, or set `requirepass` or remove `protected-mode` in its file.";

/// What was last enforced, and logged.
#[derive(Clone, Debug, Default)]
pub(super) struct Protection {
    enforced: ServedAddresses,
    logged: Option<Instant>,
}

impl Gossip {
    /// Turns a client away if the address that it has connected to is not served.
    pub(in super::super) fn screen_client(&mut self, now: Instant, out: &mut Outbox<Self>, link: LinkId) {
        self.screen_clients(now, out);

        let local = self.clients.all.get(&link).map(|client| &client.local);
        if local.is_some_and(|local| self.is_protected(local)) {
            self.deny(now, out, link);
        }
    }

    /// Does that for all clients, if the served addresses have changed.
    pub(in super::super) fn screen_clients(&mut self, now: Instant, out: &mut Outbox<Self>) {
        let served = self.served_addresses();
        if served == self.clients.protection.enforced {
            return;
        }
        self.clients.protection.enforced = served;

        let outside = self.clients.all.iter().filter(|(_, client)| self.is_protected(&client.local));
        let links: Vec<LinkId> = outside.map(|(&link, _)| link).collect();
        for link in links {
            self.deny(now, out, link);
        }
    }

    fn is_protected(&self, local: &Endpoint) -> bool {
        local.ip().is_some_and(|ip| !self.clients.protection.enforced.contains(ip))
    }

    fn deny(&mut self, now: Instant, out: &mut Outbox<Self>, link: LinkId) {
        let Some(client) = self.clients.all.get(&link) else { return };
        let is_due = self.clients.protection.logged.is_none_or(|at| now.since(at) >= LOG_PERIOD);
        if is_due && let Some((from, local)) = client.remote.ip().zip(client.local.ip()) {
            self.clients.protection.logged = Some(now);
            out.notice(Notice::ClientDenied { from: from.to_canonical(), local: local.to_canonical() });
        }

        let text = if self.config.protected_mode == Some(true) { NOT_LOOPBACK } else { OUTSIDE_THE_CLUSTER };
        let mut reply = Vec::new();
        ReplyWriter::new(&mut reply, Resp::Two).error_code(text);
        self.send_bytes(link, reply);
        self.clients.refused += 1;
        self.end_client(link);
    }
}
