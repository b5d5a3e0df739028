//! Sends the result of a command to the client or the peer that waits for it.

use alloc::string::String;
use core::net::IpAddr;

use super::Transport;
use super::wire::Message;
use crate::api::control::{RequestId, Response};
use crate::api::host::Job;
use crate::context::Context;

/// The most requests that may wait at a time.
pub(crate) const WAITING_MAX: usize = 4096;

/// Who waits for the result of a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) enum Requester {
    Client(RequestId),
    Peer(IpAddr, u64),
}

pub(crate) fn respond(cx: &mut Context<'_>, id: RequestId, response: Response) {
    cx.run(Job::Respond(id, response));
}

impl Transport {
    pub(crate) fn reply(&mut self, cx: &mut Context<'_>, requester: Requester, result: Result<(), String>) {
        match requester {
            Requester::Client(id) => respond(
                cx,
                id,
                result.map_or_else(|reason| Response::Refused { reason }, |()| Response::Done),
            ),
            Requester::Peer(to, id) => {
                self.streams.send(cx, to, &Message::CommandResult { id, error: result.err() });
            }
        }
    }
}
