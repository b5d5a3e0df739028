//! The TCP ports of a node that has several addresses. An address may be missing while its link is down, so a port
//! that cannot be opened is tried again.

use alloc::vec::Vec;
use core::net::{IpAddr, SocketAddr};

use standin_base::machine::{Effect, Endpoint, PortId, Why};
use standin_base::time::{Duration, Instant};

use crate::PEER_PORT;
use crate::api::notice::Notice;
use crate::context::Context;

/// The ports for additional addresses are numbered from here. Adapters use the numbers below.
pub(crate) const FIRST_ADDITIONAL_PORT: u32 = 0x100;
const RETRY: Duration = Duration::from_secs(1);

#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Listener {
    port: PortId,
    on: SocketAddr,
    /// When it is opened next; never while it is open, or being opened.
    due: Instant,
    failure_logged: bool,
}

/// The ports on which this node accepts its peers' streams.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Listeners {
    /// That of the node's identity comes first.
    all: Vec<Listener>,
    next_port: u32,
}

impl Listeners {
    /// The port of the node's identity has been opened while it booted, or has failed to.
    pub(crate) fn new(now: Instant, on: SocketAddr, is_open: bool) -> Self {
        let due = if is_open { Instant::NEVER } else { now };
        let first = Listener { port: PEER_PORT, on, due, failure_logged: false };
        Self { all: [first].into(), next_port: FIRST_ADDITIONAL_PORT }
    }

    /// Listens on these additional addresses from now on.
    pub(super) fn set_additional(&mut self, cx: &mut Context<'_>, addresses: &[IpAddr]) {
        for Listener { port, .. } in self.all.extract_if(1.., |one| !addresses.contains(&one.on.ip())) {
            cx.out.push(Effect::Unlisten { port });
        }
        for address in addresses {
            let on = SocketAddr::new(*address, self.all[0].on.port());
            if self.all.iter().all(|one| one.on != on) {
                self.all.push(Listener {
                    port: PortId(self.next_port),
                    on,
                    due: cx.now,
                    failure_logged: false,
                });
                self.next_port += 1;
            }
        }
    }

    /// Opens the ports that are due.
    pub(crate) fn poll(&mut self, cx: &mut Context<'_>) {
        for one in self.all.iter_mut().filter(|one| cx.now >= one.due) {
            one.due = Instant::NEVER;
            cx.out.push(Effect::Listen { port: one.port, on: Endpoint::Tcp(one.on) });
        }
    }

    /// A port could not be opened.
    pub(crate) fn failed(&mut self, cx: &mut Context<'_>, port: PortId, why: Why) {
        let Some(one) = self.all.iter_mut().find(|one| one.port == port) else { return };
        one.due = cx.now + RETRY;
        if !core::mem::replace(&mut one.failure_logged, true) {
            cx.notice(Notice::ListenFailed { on: one.on, why });
        }
    }
}
