//! What answers a client on a node: a socket in the node's namespace, served from here.
//!
//! The responder answers while the node's kernel takes packets for the address asked, which is what a client
//! of a real service would notice; it needs no process on the node.

use std::net::UdpSocket;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use crate::background::Background;
use crate::netns;

/// Where nodes are asked.
pub(crate) const PORT: u16 = 7077;

/// How long a stop and a node's power cycle may go unnoticed.
const LOOK: Duration = Duration::from_millis(50);

/// One thread a node, until dropped.
pub(crate) fn start(spaces: impl Iterator<Item = String>, realtime: bool) -> Background {
    let add =
        |all: Background, (node, space): (usize, String)| all.with(move |stop| respond(node, &space, stop));
    spaces.enumerate().fold(Background::realtime_if(realtime), add)
}

/// Answers with the node's number and the question. A node that was switched off comes back in another
/// namespace of the same name.
fn respond(node: usize, space: &str, stop: &AtomicBool) {
    let mut open: Option<(u64, UdpSocket)> = None;
    let mut answer = [0; 64];
    answer[0] = u8::try_from(node).expect("a bed has 32 nodes at most");
    while !stop.load(Ordering::Relaxed) {
        let identity = netns::identity(space);
        if open.as_ref().map(|(of, _)| *of) != identity {
            open = identity.and_then(|of| Some((of, socket(space)?)));
        }
        let Some((_, socket)) = &open else {
            thread::sleep(LOOK);
            continue;
        };
        // Until no question comes for a while; a reply that cannot be sent is one that is lost.
        while let Ok((length, from)) = socket.recv_from(&mut answer[1..]) {
            let _ = socket.send_to(&answer[..=length], from);
            if stop.load(Ordering::Relaxed) {
                return;
            }
        }
    }
}

fn socket(space: &str) -> Option<UdpSocket> {
    let socket = netns::inside(space, || UdpSocket::bind(("0.0.0.0", PORT))).ok()?.ok()?;
    socket.set_read_timeout(Some(LOOK)).ok()?;
    Some(socket)
}
