//! Recognises the virtual machines and containers on this host's bridges. They are heard behind a dead switch port too.

use std::collections::BTreeSet;
use std::io;

use netlink_packet_core::NLM_F_DUMP;
use nix::libc::{self, NETLINK_ROUTE};

use crate::net::addresses::link_layers::{Kind, find};
use crate::net::kernel_state::KernelState;
use crate::net::netlink::{Message, Netlink};

/// The length of `struct ndmsg`.
const NEIGHBOUR_HEADER: usize = 12;

pub(in crate::net) struct Guests {
    /// The bridge ports that lead to them.
    ports: BTreeSet<u32>,
}

impl Guests {
    pub(in crate::net) fn new(state: &KernelState) -> Self {
        let links = state.links.values();
        let ports = links.filter(|link| link.layers.kind == Kind::Guest && link.layers.master.is_some());
        Self { ports: ports.map(|port| port.index).collect() }
    }

    /// Whether a bridge of this host has learnt a hardware address on a guest's port. Blocks.
    pub(in crate::net) fn have(&self, mac: [u8; 6]) -> io::Result<bool> {
        if self.ports.is_empty() {
            return Ok(false);
        }
        let mut request = [0; NEIGHBOUR_HEADER];
        request[0] = libc::AF_BRIDGE as u8;
        let port = |message: &Message<'_>| {
            let (header, attributes) = message.body.split_first_chunk::<NEIGHBOUR_HEADER>()?;
            let index = u32::from_ne_bytes(*header[4..].first_chunk()?);
            (find(attributes, libc::NDA_LLADDR)? == mac).then_some(index)
        };
        let ports = Netlink::open(NETLINK_ROUTE)?.list(libc::RTM_GETNEIGH, NLM_F_DUMP, &request, port)?;
        Ok(ports.iter().any(|port| self.ports.contains(port)))
    }
}
