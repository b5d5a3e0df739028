//! Answers to controls, and those that are made of what a node knows alone.

use alloc::vec::Vec;
use core::net::{IpAddr, Ipv4Addr, SocketAddr};

use super::config::Config;
use super::files::nodes::Nodes;
use super::state::State;
use super::types::{NodeFlags, Pnn};
use super::wire::{NodeEntry, NodeMap, ReplyData, TunableName, TunableValue, WireAddr};

/// An answer.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Answer {
    pub(super) status: i32,
    pub(super) data: ReplyData,
    pub(super) error: &'static str,
}

impl Answer {
    pub(super) const OK: Self = Self::status(0);
    /// What ctdbd answers to what it does not know or does not do.
    pub(super) const REFUSED: Self = Self::status(-1);
    /// Ours, `-ECANCELED`: a later order for the same address counts instead. The node has done nothing wrong.
    pub(super) const OVERRIDDEN: Self = Self::status(-125);

    pub(super) const fn status(status: i32) -> Self {
        Self { status, data: ReplyData::Empty, error: "" }
    }

    pub(super) const fn failed(error: &'static str) -> Self {
        Self { status: -1, data: ReplyData::Empty, error }
    }

    pub(super) const fn yes_or_no(well: bool) -> Self {
        Self::status(if well { 0 } else { -1 })
    }

    pub(super) const fn data(data: ReplyData) -> Self {
        Self { status: 0, data, error: "" }
    }
}

/// GET_TUNABLE: an unknown name is answered as ctdbd does.
pub(super) fn tunable(config: &Config, wanted: &TunableName) -> Answer {
    match wanted.name.as_str().and_then(|name| config.tunables.get(name)) {
        Some(value) => Answer::data(ReplyData::TunableValue(TunableValue(value))),
        None => Answer::status(-22),
    }
}

/// GET_NODEMAP: every node as this one knows it.
pub(super) fn node_map(state: &State, port: u16) -> Answer {
    let entry = |pnn: Pnn| {
        let node = state.node(pnn).expect("every number has a node");
        NodeEntry { pnn, flags: node.flags, address: wire_address(node.address, port) }
    };
    Answer::data(ReplyData::NodeMap(NodeMap { nodes: state.all().map(entry).collect() }))
}

/// A nodes file as GET_NODES_FILE shows it: flags are 0 or DELETED.
pub(super) fn shown(file: &Nodes, port: u16) -> Answer {
    let nodes: Vec<_> = file
        .iter()
        .map(|(pnn, address)| NodeEntry {
            pnn: Pnn(pnn),
            flags: if address.is_some() { NodeFlags::empty() } else { NodeFlags::DELETED },
            address: wire_address(address, port),
        })
        .collect();
    Answer::data(ReplyData::NodeMap(NodeMap { nodes }))
}

fn wire_address(address: Option<IpAddr>, port: u16) -> WireAddr {
    SocketAddr::new(address.unwrap_or(IpAddr::V4(Ipv4Addr::UNSPECIFIED)), port).into()
}
