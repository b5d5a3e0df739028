//! Why a node is ineligible for addresses, and what has caused that.

use super::control::Maintenance;

bitflags::bitflags! {
    /// Why a node is ineligible for addresses. Heartbeats carry the values, and the JSON log has the names.
    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
    #[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
    pub struct NodeFlags: u32 {
        /// It is starting, a check is down, or no interface has a link.
        const UNHEALTHY = 0x02;
        /// [`Maintenance::Drained`].
        const PERMANENTLY_DISABLED = 0x04;
        /// [`Maintenance::Banned`].
        const BANNED = 0x08;
        /// [`Maintenance::Stopped`].
        const STOPPED = 0x20;
    }
}

impl NodeFlags {
    pub(crate) const fn of(state: Maintenance) -> Self {
        match state {
            Maintenance::Drained => Self::PERMANENTLY_DISABLED,
            Maintenance::Stopped => Self::STOPPED,
            Maintenance::Banned => Self::BANNED,
        }
    }

    pub(crate) const fn is_in(self, state: Maintenance) -> bool {
        self.contains(Self::of(state))
    }

    pub(crate) const fn describe(self) -> &'static str {
        match self {
            _ if self.is_in(Maintenance::Stopped) => "is stopped",
            _ if self.is_in(Maintenance::Banned) => "is banned",
            _ if self.is_in(Maintenance::Drained) => "is drained",
            _ if self.contains(Self::UNHEALTHY) => "is unhealthy",
            _ => "is healthy",
        }
    }
}

/// Why a node's [`NodeFlags`] have changed. The JSON log has the variants' names, so they must not change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum FlagsCause {
    /// This node's health checks or links.
    #[default]
    Monitor,
    /// This node was banned.
    Ban,
    /// Its ban has expired.
    BanEnd,
    /// Another node has reported its own flags.
    Itself,
    /// An operator's request, or the end of the time that it has specified.
    Told(RequestOrigin),
}

/// Where an operator has made a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum RequestOrigin {
    /// On this node.
    Client,
    /// On the node with this number.
    Node(u32),
}
