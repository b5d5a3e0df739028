//! The two ends of a connection, and which process holds each.

use standin_base::machine::LinkId;

use super::ids::ScriptedConnectionId;

/// A connection; the serial number tells it from earlier ones in the same slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct ConnId {
    pub(super) slot: u32,
    pub(super) serial: u32,
}

/// Which of a connection's two ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Side {
    Dialler,
    Acceptor,
}

impl Side {
    pub(super) const fn other(self) -> Self {
        match self {
            Self::Dialler => Self::Acceptor,
            Self::Acceptor => Self::Dialler,
        }
    }
}

/// One end of one connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct EndRef {
    pub(super) conn: ConnId,
    pub(super) side: Side,
}

/// The owner of an end of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Owner {
    /// The kernel knows no such connection (any more).
    Gone,
    /// Closed by its process; the kernel still has to deliver its data and FIN.
    Kernel,
    /// SYN received, not yet handed to a process.
    SynReceived,
    /// The host's daemon.
    Machine(LinkId),
    /// A [scripted connection](super::scripted_connection).
    Scripted(ScriptedConnectionId),
}
