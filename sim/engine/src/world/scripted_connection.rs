//! Connections without a machine behind them: an operator's tool on a local socket, a foreign host.
//!
//! What such a connection sends is given when it dials, and sent once the connection opens; what it receives is
//! kept for checkers to read.

use std::net::IpAddr;

use standin_base::machine::{Endpoint, How, Machine, Why};

use super::World;
use super::endpoint::{EndRef, Owner};
use super::ids::HostId;
pub use super::ids::ScriptedConnectionId;
use super::time::Moment;

/// How far a connection has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConnectionState {
    /// Not answered yet.
    Dialling,
    /// Open.
    Open,
    /// Closed, for this reason.
    Closed(Why),
}

/// A connection without a machine.
#[derive(Clone, Debug)]
pub struct ScriptedConnection {
    /// How far it has come.
    pub standing: ConnectionState,
    /// All it has received so far, up to a megabyte.
    pub heard: Vec<u8>,
    /// When it last received anything.
    pub last_heard: Moment,
    /// Where it runs.
    pub host: HostId,
    /// When it dialled.
    pub born: Moment,
    /// What it sends once it opens.
    pub says: Vec<u8>,
    /// Whether it closes once `says` is sent.
    hangs_up: bool,
    pub(super) end: EndRef,
}

impl ScriptedConnection {
    /// Whether a daemon holds the other end, and segments pass both ways between them.
    #[must_use]
    pub fn is_heard<M: Machine>(&self, world: &World<M>) -> bool {
        world.is_heard(self.end)
    }
}

const HEARD_MAX: usize = 1 << 20;

impl<M: Machine> World<M> {
    /// Dials from a host as any program there could, and sends `says` once the connection opens.
    pub fn scripted_dial(
        &mut self,
        host: HostId,
        from: Option<IpAddr>,
        to: &Endpoint,
        says: Vec<u8>,
    ) -> ScriptedConnectionId {
        let id = ScriptedConnectionId(self.scripted.len() as u32);
        let end = self.tcp_dial(host, Owner::Scripted(id), from, to);
        let (standing, heard, born) = (ConnectionState::Dialling, Vec::new(), self.now);
        self.scripted.push(ScriptedConnection {
            standing,
            heard,
            last_heard: born,
            host,
            born,
            says,
            hangs_up: false,
            end,
        });
        id
    }

    /// As [`scripted_dial`](Self::scripted_dial), and closes once that is sent.
    pub fn scripted_send_once(&mut self, host: HostId, to: &Endpoint, says: Vec<u8>) -> ScriptedConnectionId {
        let id = self.scripted_dial(host, None, to, says);
        self.scripted[id.0 as usize].hangs_up = true;
        id
    }

    /// Sends more on an open connection.
    pub fn scripted_send(&mut self, id: ScriptedConnectionId, bytes: &[u8]) {
        let end = self.scripted[id.0 as usize].end;
        let mut buffer = self.outbox.buffer();
        buffer.extend_from_slice(bytes);
        self.tcp_send(end, buffer);
    }

    /// Closes a connection.
    pub fn scripted_close(&mut self, id: ScriptedConnectionId) {
        let connection = &mut self.scripted[id.0 as usize];
        if !matches!(connection.standing, ConnectionState::Closed(_)) {
            connection.standing = ConnectionState::Closed(Why::Eof);
            let end = connection.end;
            self.tcp_close(end, How::Orderly);
        }
    }

    /// A connection, to look at.
    ///
    /// # Panics
    /// If there is no such connection.
    #[must_use]
    pub fn scripted_connection(&self, id: ScriptedConnectionId) -> &ScriptedConnection {
        &self.scripted[id.0 as usize]
    }

    /// How many scripted connections there have been.
    #[must_use]
    pub fn scripted_connection_count(&self) -> u32 {
        self.scripted.len() as u32
    }

    /// How many scripted connections are open, or being opened.
    #[must_use]
    pub fn scripted_connections_open(&self) -> usize {
        self.scripted
            .iter()
            .filter(|connection| !matches!(connection.standing, ConnectionState::Closed(_)))
            .count()
    }

    pub(super) fn scripted_opened(&mut self, id: ScriptedConnectionId) {
        let connection = &mut self.scripted[id.0 as usize];
        connection.standing = ConnectionState::Open;
        let (says, hangs_up) = (connection.says.clone(), connection.hangs_up);
        if !says.is_empty() {
            self.scripted_send(id, &says);
        }
        if hangs_up {
            self.scripted_close(id);
        }
    }

    pub(super) fn scripted_received(&mut self, id: ScriptedConnectionId, bytes: Vec<u8>) {
        let connection = &mut self.scripted[id.0 as usize];
        connection.last_heard = self.now;
        let room = HEARD_MAX.saturating_sub(connection.heard.len()).min(bytes.len());
        connection.heard.extend_from_slice(&bytes[..room]);
        self.outbox.recycle(bytes);
    }

    pub(super) fn scripted_closed(&mut self, id: ScriptedConnectionId, why: Why) {
        self.scripted[id.0 as usize].standing = ConnectionState::Closed(why);
    }
}
