//! CTDB's controls and messages, to the daemon on this host and through it to the other nodes.

use std::io::{Read as _, Write as _};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::time::Duration;

use standin_ctdb::types::{ControlFlags, Generation, Opcode, Pnn, RequestId};
use standin_ctdb::wire::{
    Asked, Body, Header, MessageData, PACKET_CEILING, Pdu, ReplyData, RequestData, encode_message,
    encode_request,
};

use crate::command::client::liveness::{Answers, await_answer};
use crate::command::client::{TIMEOUT, is_timeout, unreachable};
use crate::command::failure::{Failure, Outcome};

/// A healthy node answers a query at once. By CTDB's rules a hung one counts as connected for half a minute.
const QUERY_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) struct Connection {
    stream: UnixStream,
    pub(super) socket: PathBuf,
    last_id: u32,
}

/// The reply to a control.
pub(super) struct Reply {
    pub(super) status: i32,
    pub(super) data: ReplyData,
    error: String,
}

impl Reply {
    /// Why the control failed, if it did.
    pub(super) fn refusal(self) -> Option<String> {
        match (self.status, self.error.is_empty()) {
            (0, _) => None,
            (_, true) => {
                Some("the daemon there has refused, without giving a reason: see its log".to_owned())
            }
            (_, false) => Some(self.error),
        }
    }
}

impl Connection {
    pub(super) const fn new(stream: UnixStream, socket: PathBuf) -> Self {
        Self { stream, socket, last_id: 0 }
    }

    /// Sends a control to a node, or with [`Pnn::CURRENT_NODE`] to the daemon here. No reply is a failure.
    pub(super) fn control(&mut self, to: Pnn, data: &RequestData) -> Outcome<Reply> {
        self.exchange(to, data, ControlFlags::empty(), TIMEOUT)?.ok_or_else(|| match to {
            Pnn::CURRENT_NODE => {
                unreachable(&self.socket, "the daemon does not answer, it may still be starting")
            }
            Pnn(node) => Failure::refused(format!("node {node} does not answer")),
        })
    }

    /// Asks a node for something that it knows; none if it does not answer soon.
    pub(super) fn query(
        &mut self,
        to: Pnn,
        data: &RequestData,
        flags: ControlFlags,
    ) -> Outcome<Option<ReplyData>> {
        Ok(self.exchange(to, data, flags, QUERY_TIMEOUT)?.map(|reply| reply.data))
    }

    /// A query that only `standind` knows; none if ctdbd runs there.
    pub(super) fn query_standind(
        &mut self,
        to: Pnn,
        opcode: Opcode,
        data: Vec<u8>,
    ) -> Outcome<Option<Vec<u8>>> {
        let reply =
            self.exchange(to, &RequestData::Raw { opcode, data }, ControlFlags::empty(), QUERY_TIMEOUT)?;
        let Some(Reply { status: 0, data: ReplyData::Raw(bytes), .. }) = reply else { return Ok(None) };
        Ok(Some(bytes))
    }

    /// Sends a message to all connected nodes. It has no reply.
    pub(super) fn broadcast(&mut self, data: &MessageData) -> Outcome<()> {
        let (header, mut bytes) = (self.header(Pnn::BROADCAST_CONNECTED), Vec::new());
        encode_message(&header, data, &mut bytes);
        self.write(&bytes)
    }

    fn exchange(
        &mut self,
        to: Pnn,
        data: &RequestData,
        flags: ControlFlags,
        timeout: Duration,
    ) -> Outcome<Option<Reply>> {
        let (header, mut bytes) = (self.header(to), Vec::new());
        encode_request(&header, Asked { flags, ..Asked::default() }, data, &mut bytes);
        self.write(&bytes)?;
        self.stream.set_read_timeout(Some(timeout)).map_err(Failure::no_daemon)?;
        while let Some(frame) = self.frame(timeout)? {
            let unreadable = |error| Failure::no_daemon(format!("cannot read the daemon's reply: {error}"));
            let pdu = Pdu::decode(&frame).map_err(unreadable)?;
            let Body::ControlReply(reply) = &pdu.body else { continue };
            // The reply to an earlier control may come late.
            if pdu.header.reqid != header.reqid {
                continue;
            }
            let error = reply.error_text().unwrap_or_default().to_owned();
            let data = reply.decode_data(data.opcode()).map_err(unreadable)?;
            return Ok(Some(Reply { status: reply.status, data, error }));
        }
        Ok(None)
    }

    const fn header(&mut self, destination: Pnn) -> Header {
        self.last_id += 1;
        Header {
            generation: Generation(0),
            destination,
            source: Pnn::UNKNOWN,
            reqid: RequestId(self.last_id),
        }
    }

    fn write(&mut self, bytes: &[u8]) -> Outcome<()> {
        self.stream.write_all(bytes).map_err(|error| unreachable(&self.socket, error))
    }

    /// The next packet; none if none comes in time.
    fn frame(&mut self, timeout: Duration) -> Outcome<Option<Vec<u8>>> {
        // ctdbd does not answer while it starts, and passes controls on to other nodes.
        if !await_answer(&self.stream, Answers::Later, timeout)
            .map_err(|hung| unreachable(&self.socket, hung))?
        {
            return Ok(None);
        }
        let mut frame = vec![0; 4];
        let mut read = || {
            self.stream.read_exact(&mut frame)?;
            let length = frame.first_chunk().map_or(0, |length| u32::from_le_bytes(*length)) as usize;
            frame.resize(length.clamp(4, PACKET_CEILING), 0);
            self.stream.read_exact(&mut frame[4..])
        };
        match read() {
            Ok(()) => Ok(Some(frame)),
            Err(error) if is_timeout(&error) => Ok(None),
            Err(error) => {
                Err(unreachable(&self.socket, format!("the daemon has closed the connection ({error})")))
            }
        }
    }
}
