//! Questions to the daemon on this host, through its socket, and through it to the other nodes.

use std::collections::BTreeSet;
use std::env;
use std::fmt::Display;
use std::io::{ErrorKind, Read as _, Write as _};
use std::net::IpAddr;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::cluster::RUN;
use crate::ctdb::host_state::HostState;
use crate::ctdb::moves::{self, Move};
use crate::ctdb::paths::installed_socket;
use crate::ctdb::settings::STATUS_SOCKET;
use standin_core::bytes::Wire;
use standin_core::ctdb::types::{ControlFlags, Generation, Opcode, Pnn, RequestId};
use standin_core::ctdb::wire::{
    Asked, Body, Header, MessageData, NodeReport, PACKET_CEILING, Pdu, ReplyData, RequestData, WireAddr,
    encode_message, encode_request,
};

use super::failure::{Failure, Outcome};

/// The socket of a daemon that was started from `standin.toml`.
const SOCKET: &str = "/run/standin/ctdbd.socket";
/// What takes its time: an address that is put on, or a daemon that has much to do.
const PATIENCE: Duration = Duration::from_secs(15);
/// A node that is well answers at once. A hung node counts as connected for half a minute by CTDB's rules.
const PATIENCE_FOR_STATE: Duration = Duration::from_secs(2);

/// A connection to the daemon.
#[derive(Debug)]
pub(crate) struct Client {
    stream: UnixStream,
    /// Where the daemon listens.
    pub(crate) socket: PathBuf,
    last: u32,
}

/// What came back: a status, and a payload where that is 0.
#[derive(Debug)]
pub(crate) struct Reply {
    pub(crate) status: i32,
    pub(crate) data: ReplyData,
    error: String,
}

impl Reply {
    /// The payload of an answer that is one.
    ///
    /// # Errors
    /// If it is none, with what `asked` names.
    pub(crate) fn done(self, asked: &str) -> Outcome<ReplyData> {
        match (self.status, self.error.as_str()) {
            (0, _) => Ok(self.data),
            (status, "") => Err(Failure::refused(format!("{asked}: refused with status {status}"))),
            (_, error) => Err(Failure::refused(format!("{asked}: {error}"))),
        }
    }
}

/// The sockets to try, the first that answers wins.
pub(crate) fn sockets(given: Option<&Path>) -> Vec<PathBuf> {
    let set = env::var_os("CTDB_SOCKET").filter(|set| !set.is_empty());
    let named = given.map(PathBuf::from).or(set.map(PathBuf::from));
    named.map_or_else(|| vec![SOCKET.into(), installed_socket()], |named| vec![named])
}

impl Client {
    /// Connects to the daemon.
    ///
    /// # Errors
    /// If none answers.
    pub(crate) fn open(given: Option<&Path>) -> Outcome<Self> {
        let mut tried = Vec::new();
        for socket in sockets(given) {
            match UnixStream::connect(&socket) {
                Ok(stream) => return Self::new(stream, socket),
                Err(error) if error.kind() == ErrorKind::PermissionDenied => {
                    // Its neighbour takes questions only.
                    let status = socket.with_file_name(STATUS_SOCKET);
                    if let Ok(stream) = UnixStream::connect(&status) {
                        return Self::new(stream, status);
                    }
                    let socket = socket.display();
                    return Err(Failure::no_daemon(format!(
                        "{socket}: {error}: only root may ask the daemon, and the members of `status-group` in standin.toml"
                    )));
                }
                Err(error) => tried.push(format!("  {}: {error}", socket.display())),
            }
        }
        let tried = tried.join("\n");
        Err(Failure::no_daemon(format!("no daemon answers on this host; is standind running?\n{tried}")))
    }

    fn new(stream: UnixStream, socket: PathBuf) -> Outcome<Self> {
        stream.set_write_timeout(Some(PATIENCE)).map_err(Failure::no_daemon)?;
        Ok(Self { stream, socket, last: 0 })
    }

    /// Whether the daemon goes by `standin.toml`, and not by CTDB's files.
    pub(crate) fn is_by_cluster_file(&self) -> bool {
        self.socket.starts_with(RUN)
    }

    /// Asks a node, or with [`Pnn::CURRENT_NODE`] the daemon here.
    ///
    /// # Errors
    /// If the daemon does not answer.
    pub(crate) fn ask(&mut self, to: Pnn, data: &RequestData) -> Outcome<Reply> {
        self.ask_as(to, data, ControlFlags::empty())
    }

    /// The addresses that a node knows, or by a flag those that it could serve now; none if it does not say.
    pub(crate) fn public_ips(&mut self, of: Pnn, flags: ControlFlags) -> Outcome<Option<BTreeSet<IpAddr>>> {
        let reply = self.ask_as(of, &RequestData::GetPublicIps, flags)?;
        let ReplyData::PublicIps(list) = reply.data else { return Ok(None) };
        Ok(Some(list.ips.iter().map(|ip| ip.address.ip()).collect()))
    }

    fn ask_as(&mut self, to: Pnn, data: &RequestData, flags: ControlFlags) -> Outcome<Reply> {
        self.question(to, data, flags, PATIENCE)?.ok_or_else(|| match to {
            Pnn::CURRENT_NODE => self.failure("the daemon does not answer, it may still be starting"),
            Pnn(node) => Failure::refused(format!("node {node} does not answer")),
        })
    }

    /// Asks a node for something that it knows; none if it does not answer soon.
    ///
    /// # Errors
    /// If the daemon here is gone.
    pub(crate) fn state(
        &mut self,
        of: Pnn,
        data: &RequestData,
        flags: ControlFlags,
    ) -> Outcome<Option<Reply>> {
        self.question(of, data, flags, PATIENCE_FOR_STATE)
    }

    fn question(
        &mut self,
        to: Pnn,
        data: &RequestData,
        flags: ControlFlags,
        limit: Duration,
    ) -> Outcome<Option<Reply>> {
        let (header, mut bytes) = (self.header(to), Vec::new());
        encode_request(&header, Asked { flags, ..Asked::default() }, data, &mut bytes);
        self.write(&bytes)?;
        self.stream.set_read_timeout(Some(limit)).map_err(Failure::no_daemon)?;
        while let Some(frame) = self.frame()? {
            let unread = |error| Failure::no_daemon(format!("cannot read the daemon's answer: {error}"));
            let pdu = Pdu::decode(&frame).map_err(unread)?;
            // An answer to an earlier question may come late.
            let Body::ControlReply(reply) = &pdu.body else { continue };
            if pdu.header.reqid != header.reqid {
                continue;
            }
            let error = reply.error_text().unwrap_or_default().to_owned();
            let data = reply.decode_data(data.opcode()).map_err(unread)?;
            return Ok(Some(Reply { status: reply.status, data, error }));
        }
        Ok(None)
    }

    /// What a node tells of itself; none if ctdbd runs there.
    ///
    /// # Errors
    /// If the daemon does not answer.
    pub(crate) fn report(&mut self, of: Pnn) -> Outcome<Option<NodeReport>> {
        let told = self.raw(of, Opcode::NODE_REPORT, Vec::new())?;
        Ok(told.and_then(|told| NodeReport::from_bytes(&told).ok()))
    }

    /// What a node's host knows; nothing if an older daemon or ctdbd runs there.
    ///
    /// # Errors
    /// If the daemon does not answer.
    pub(crate) fn host_state(&mut self, of: Pnn) -> Outcome<HostState> {
        let told = self.raw(of, Opcode::HOST_STATE, Vec::new())?.unwrap_or_default();
        Ok(serde_json::from_slice(&told).unwrap_or_default())
    }

    /// The last moves of an address as a node has written them down.
    ///
    /// # Errors
    /// If the daemon does not answer.
    pub(crate) fn moves_of(&mut self, address: IpAddr, on: Pnn) -> Outcome<Vec<Move>> {
        let asked = WireAddr::public(address).to_bytes();
        Ok(moves::parse(&self.raw(on, Opcode::ADDRESS_MOVES, asked)?.unwrap_or_default()))
    }

    /// The answer to a control that only this daemon knows, if there is one.
    fn raw(&mut self, of: Pnn, opcode: Opcode, data: Vec<u8>) -> Outcome<Option<Vec<u8>>> {
        Ok(match self.state(of, &RequestData::Raw { opcode, data }, ControlFlags::empty())? {
            Some(Reply { status: 0, data: ReplyData::Raw(bytes), .. }) => Some(bytes),
            _ => None,
        })
    }

    /// Sends a message, which has no answer.
    ///
    /// # Errors
    /// If the daemon is gone.
    pub(crate) fn tell(&mut self, to: Pnn, data: &MessageData) -> Outcome<()> {
        let (header, mut bytes) = (self.header(to), Vec::new());
        encode_message(&header, data, &mut bytes);
        self.write(&bytes)
    }

    const fn header(&mut self, destination: Pnn) -> Header {
        self.last += 1;
        Header { generation: Generation(0), destination, source: Pnn::UNKNOWN, reqid: RequestId(self.last) }
    }

    fn write(&mut self, bytes: &[u8]) -> Outcome<()> {
        self.stream.write_all(bytes).map_err(|error| self.failure(error))
    }

    fn failure(&self, what: impl Display) -> Failure {
        Failure::no_daemon(format!("{}: {what}", self.socket.display()))
    }

    /// The next packet; none if none comes in time.
    fn frame(&mut self) -> Outcome<Option<Vec<u8>>> {
        let mut frame = vec![0; 4];
        let mut read = || {
            self.stream.read_exact(&mut frame)?;
            let length = frame.first_chunk().map_or(0, |length| u32::from_le_bytes(*length)) as usize;
            frame.resize(length.clamp(4, PACKET_CEILING), 0);
            self.stream.read_exact(&mut frame[4..])
        };
        match read() {
            Ok(()) => Ok(Some(frame)),
            Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) => Ok(None),
            Err(error) => Err(self.failure(format!("the daemon has hung up ({error})"))),
        }
    }
}
