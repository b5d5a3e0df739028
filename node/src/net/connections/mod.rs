//! TCP connections: those of clients are listed, tracked and reset, and those between nodes are tested and given priority.

pub(crate) mod connection_watch;
pub(crate) mod conntrack;
pub(crate) mod port_probe;
pub(crate) mod priority;
pub(super) mod tcp_kill;
pub(super) mod tcp_sockets;
pub(super) mod tickle;
pub(crate) mod tickle_thread;
