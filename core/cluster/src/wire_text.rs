//! Datagrams, stream frames and beacons in a few words, for traces and pages.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use standin_base::bytes::FrameBuffer;
use standin_leases::message::text::{self, addresses};

use crate::beacons::frame::{self, Flags, Mark};
use crate::transport::datagram;
use crate::transport::wire::{Command, Frames, Message};

/// What one node sends to another; none if the bytes are damaged, or of another protocol.
pub fn describe(bytes: &[u8]) -> Option<String> {
    describe_named(bytes, &|_| None)
}

/// The same with the names of nodes instead of their numbers.
#[must_use]
pub fn describe_named(bytes: &[u8], names: text::Names<'_>) -> Option<String> {
    lease(bytes, names).or_else(|| beacon(bytes)).or_else(|| stream(bytes, names))
}

fn lease(bytes: &[u8], names: text::Names<'_>) -> Option<String> {
    datagram::open(bytes).map(|(envelope, ..)| text::describe_named(&envelope.message, names))
}

fn beacon(bytes: &[u8]) -> Option<String> {
    let (header, sections) = frame::decode(bytes)?;
    let mut text = String::from("beacon");
    for (flag, word) in [(Flags::PING, " ping"), (Flags::REPLY, " reply")] {
        if header.flags.contains(flag) {
            text += word;
        }
    }
    let verb = |mark: &Mark<_>| match mark {
        Mark::Held(_) => "holds",
        Mark::Wanted => "wants",
        Mark::Asked => "asks who serves",
        Mark::Standby | Mark::Outweighed | Mark::Impaired => "could serve",
        Mark::Ready => "stands by for",
    };
    for alike in sections.chunk_by(|one, next| verb(&one.0) == verb(&next.0)) {
        let all = alike.iter().flat_map(|(_, some)| some.iter().copied());
        text += &format!(", {} {}", verb(&alike[0].0), addresses(all));
    }
    Some(text)
}

fn stream(mut bytes: &[u8], names: text::Names<'_>) -> Option<String> {
    let (mut buffer, mut texts) = (FrameBuffer::<Frames>::new(), Vec::new());
    while let Ok(Some(frame)) = buffer.next_frame(&mut bytes) {
        texts.push(message(&frame, false, names).unwrap_or_else(|| "unknown message".into()));
    }
    (!texts.is_empty()).then(|| texts.join("; "))
}

fn message(frame: &[u8], is_copy: bool, names: text::Names<'_>) -> Option<String> {
    Some(match Message::decode(frame).ok()?? {
        Message::Details { details } => {
            let failing = details.checks.iter().filter(|check| check.up == Some(false));
            failing.fold("node status".into(), |text: String, check| {
                format!("{text}, check {} fails", check.name)
            })
        }
        Message::Lease { datagram, .. } => format!("{} (by TCP)", lease(&datagram, names)?),
        Message::Command { command, .. } => match command {
            Command::Drain { persists: false, .. } => "drain".into(),
            Command::Drain { persists: true, .. } | Command::DrainPersistently => "drain persistently".into(),
            Command::Undrain { .. } => "undrain".into(),
            Command::MoveHere { address } => format!("move {address} to you"),
            Command::Pin { .. } => "pin addresses".into(),
            Command::Unpin { .. } => "unpin addresses".into(),
            Command::DrillFailed { address, .. } => format!("{address} has failed a drill"),
            Command::DrillPassed { .. } => "a drill has passed".into(),
            Command::ForgetDrills { .. } => "forget failed drills".into(),
        },
        Message::CommandResult { error: None, .. } => "command accepted".into(),
        Message::CommandResult { error: Some(why), .. } => format!("command refused: {why}"),
        Message::Connections { open, connections } => {
            format!(
                "client connections: {} {}",
                connections.len(),
                if open { "registered" } else { "closed" }
            )
        }
        Message::Clients { list, opened, closed, .. } => {
            format!("connections to {}: {} opened, {} closed", list.address, opened.len(), closed.len())
        }
        Message::ClientsOffered { list, .. } => format!("offer the connection list of {}", list.address),
        Message::ClientsWanted { list } => format!("request the connection list of {}", list.address),
        Message::ClientsReset { list } => format!("discard the connection list of {}", list.address),
        Message::Repaired { address, to, .. } => format!("restored {address} on {to}"),
        Message::Serials { serials } => {
            format!("serial numbers of {}", addresses(serials.iter().map(|it| it.address)))
        }
        Message::StandbyQuery { .. } => "which addresses can you serve?".into(),
        Message::StandbyReply { addresses: all, .. } => {
            format!("can serve {}", addresses(all.iter().copied()))
        }
        Message::Tunnel { .. } => "packet of the ctdb tool".into(),
        Message::Relay { bytes } => format!("relay {} bytes", bytes.len()),
        // No node nests copies, and a peer's bytes must not choose the depth of a recursion.
        Message::Copy { .. } if is_copy => return None,
        Message::Copy { frame, .. } => message(&frame, true, names)?,
    })
}
