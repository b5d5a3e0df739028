//! The unix sockets of CTDB's tools, and the programs that are connected to them.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, VecDeque};
use alloc::format;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::bytes::{DecodeError, FrameBuffer, Framing};
use standin_base::machine::{Effect, Endpoint, How, LinkId, LinkInput, PortId};

use super::{Out, ToolEvent};
use standin_ctdb_wire::types::RequestId;
use standin_ctdb_wire::wire::ClientFraming;

/// The most clients of one socket. More are disconnected at once.
pub(super) const CLIENTS_MAX: usize = 256;
/// The most controls of one client that wait for other nodes. Beyond that the oldest is forgotten.
const FORWARDED_MAX: usize = 256;

/// A socket, with its port id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) enum Socket {
    /// Takes all controls.
    Control = 100,
    /// Takes the controls that change nothing.
    ReadOnly,
    /// Speaks the event daemon's protocol.
    Events,
}

impl Socket {
    fn of(port: PortId) -> Option<Self> {
        [Self::Control, Self::ReadOnly, Self::Events].into_iter().find(|socket| *socket as u32 == port.0)
    }
}

/// CTDB's framing, with a limit that suits a daemon without databases.
#[derive(Clone, Copy, Debug)]
struct Frames;

impl Framing for Frames {
    const HEAD: usize = ClientFraming::HEAD;
    const CEILING: usize = 256 * 1024;

    fn frame_length(head: &[u8]) -> Result<usize, DecodeError> {
        ClientFraming::frame_length(head)
    }
}

/// A control that was forwarded to another node.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Forwarded {
    to: IpAddr,
    /// Its id between the nodes.
    id: RequestId,
    /// The id that the client gave it.
    client_id: RequestId,
}

#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Client {
    socket: Socket,
    frames: FrameBuffer<Frames>,
    forwarded: VecDeque<Forwarded>,
}

/// The connected programs.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Clients {
    /// The sockets that are still to be opened.
    unopened: Vec<(Socket, Box<str>)>,
    connected: BTreeMap<LinkId, Client>,
    last_forwarded: u32,
}

impl Clients {
    pub(super) fn new(socket: &str, status_socket: &str) -> Self {
        let events = socket.rsplit_once('/').map(|(directory, _)| format!("{directory}/eventd.socket"));
        let mut unopened = Vec::from([
            (Socket::Control, socket.into()),
            (Socket::ReadOnly, status_socket.into()),
            (Socket::Events, events.unwrap_or_default().into_boxed_str()),
        ]);
        unopened.retain(|(_, path)| !path.is_empty());
        Self { unopened, connected: BTreeMap::new(), last_forwarded: 0 }
    }

    pub(super) fn listen_once(&mut self, out: Out<'_>) {
        for (socket, path) in self.unopened.drain(..) {
            out.push(Effect::Listen { port: PortId(socket as u32), on: Endpoint::Unix(path) });
        }
    }

    pub(super) fn owns(port: PortId) -> bool {
        Socket::of(port).is_some()
    }

    /// Handles what has happened on a link, and returns the frames that are complete; none if it is no client's link.
    pub(super) fn link_input(
        &mut self,
        link: LinkId,
        input: &LinkInput<'_>,
        events: &mut Vec<ToolEvent>,
        out: Out<'_>,
    ) -> Option<Vec<Vec<u8>>> {
        let mut frames = Vec::new();
        if let LinkInput::Accepted { port, .. } = input {
            let socket = Socket::of(*port)?;
            if self.count(socket) < CLIENTS_MAX {
                self.connected
                    .insert(link, Client { socket, frames: FrameBuffer::new(), forwarded: VecDeque::new() });
            } else {
                self.close(link, out);
            }
            return Some(frames);
        }
        let client = self.connected.get_mut(&link)?;
        if let LinkInput::Bytes(mut bytes) = *input {
            while let Some(frame) = client.frames.next_frame(&mut bytes).transpose() {
                let Ok(frame) = frame.inspect_err(|error| events.push(ToolEvent::ClientRefused(*error)))
                else {
                    self.close(link, out);
                    break;
                };
                frames.push(frame.into_owned());
            }
        } else if let LinkInput::Closed(_) = input {
            self.connected.remove(&link);
        }
        Some(frames)
    }

    pub(super) fn close(&mut self, link: LinkId, out: Out<'_>) {
        self.connected.remove(&link);
        out.push(Effect::Close { link, how: How::Orderly });
    }

    /// The socket of a client that is still connected.
    pub(super) fn socket(&self, link: LinkId) -> Option<Socket> {
        self.connected.get(&link).map(|client| client.socket)
    }

    pub(super) fn count(&self, socket: Socket) -> usize {
        self.connected.values().filter(|client| client.socket == socket).count()
    }

    /// Notes that a client's control goes to another node, and returns the id that it has on the way.
    pub(super) fn forward(&mut self, link: LinkId, client_id: RequestId, to: IpAddr) -> RequestId {
        self.last_forwarded = self.last_forwarded.wrapping_add(1);
        let id = RequestId(self.last_forwarded);
        if let Some(Client { forwarded, .. }) = self.connected.get_mut(&link) {
            if forwarded.len() >= FORWARDED_MAX {
                forwarded.pop_front();
            }
            forwarded.push_back(Forwarded { to, id, client_id });
        }
        id
    }

    /// The client that waits for a node's reply, and its id for the control.
    pub(super) fn take_forwarded(&mut self, from: IpAddr, id: RequestId) -> Option<(LinkId, RequestId)> {
        self.connected.iter_mut().find_map(|(link, client)| {
            let at = client.forwarded.iter().position(|one| (one.to, one.id) == (from, id))?;
            Some((*link, client.forwarded.remove(at)?.client_id))
        })
    }
}
