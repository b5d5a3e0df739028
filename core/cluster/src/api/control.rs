//! The requests and responses of the control protocol. With the feature `serde` their JSON form is the one that
//! `docs/reference/control-protocol.md` documents.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::failure::Failure;

use super::attribution::Attribution;
use super::failed_drills::DrillStage;
use super::host::Connection;
use super::status::Status;

/// Pairs a response with its request; chosen by the driver.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct RequestId(pub u64);

/// What a client asks of the daemon on its host. Nodes are named by their numbers in [`Status`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "serde", serde(tag = "command", rename_all = "kebab-case"))]
pub enum Request {
    /// A snapshot of the cluster: [`Response::Status`].
    Status,
    /// Reload the configuration file on this node: [`Response::Reloaded`]. New and changed checks run once first. Refused
    /// if a check would take an address from the last node that can serve it.
    Reload,
    /// Make a node ineligible for addresses, at most until its daemon restarts. Answered when the node has accepted that,
    /// before its addresses have moved.
    Drain {
        /// The node.
        node: u32,
        /// The state to put it in.
        #[cfg_attr(feature = "serde", serde(default))]
        state: Maintenance,
        /// End that state after so many seconds.
        #[cfg_attr(feature = "serde", serde(default))]
        seconds: Option<u32>,
        /// Drain it even if no other node can serve one of its addresses.
        #[cfg_attr(feature = "serde", serde(default))]
        force: bool,
        /// Who orders that, and why. Release 0.8.0 refuses this field: see [`Status::accepts_by`].
        #[cfg_attr(feature = "serde", serde(default, skip_serializing_if = "Option::is_none"))]
        by: Option<Attribution>,
    },
    /// Drain a node until a [`Request::Undrain`], across restarts. Answered when the node has stored that.
    DrainPersistently {
        /// The node.
        node: u32,
        /// End the drain after so many seconds. A node with release 0.8.0 takes that for a [`Request::Drain`].
        #[cfg_attr(feature = "serde", serde(default, skip_serializing_if = "Option::is_none"))]
        seconds: Option<u32>,
        /// Drain it even if no other node can serve one of its addresses.
        #[cfg_attr(feature = "serde", serde(default))]
        force: bool,
        /// Who orders that, and why. Release 0.8.0 refuses this field: see [`Status::accepts_by`].
        #[cfg_attr(feature = "serde", serde(default, skip_serializing_if = "Option::is_none"))]
        by: Option<Attribution>,
    },
    /// End a [`Request::Drain`] or a [`Request::DrainPersistently`].
    Undrain {
        /// The node.
        node: u32,
        /// The state to end.
        #[cfg_attr(feature = "serde", serde(default))]
        state: Maintenance,
    },
    /// Move an address, with its group, and keep it there while that node can serve it. Answered when it has arrived.
    Move {
        /// The address.
        address: IpAddr,
        /// The node to move it to.
        node: u32,
        /// Who orders that, and why. Release 0.8.0 refuses this field: see [`Status::accepts_by`].
        #[cfg_attr(feature = "serde", serde(default, skip_serializing_if = "Option::is_none"))]
        by: Option<Attribution>,
    },
    /// Suspend the moves that checks, failback and rebalancing cause. Answered when all nodes that are up know that.
    Pause {
        /// End the pause after so many seconds.
        #[cfg_attr(feature = "serde", serde(default))]
        seconds: Option<u32>,
        /// Who orders that, and why. Release 0.8.0 refuses this field: see [`Status::accepts_by`].
        #[cfg_attr(feature = "serde", serde(default, skip_serializing_if = "Option::is_none"))]
        by: Option<Attribution>,
    },
    /// End a [`Request::Pause`].
    Resume,
    /// Register a client's connection: the next holder of its address resets it.
    AddConnection(Connection),
    /// Forget a registered connection.
    RemoveConnection(Connection),
    /// The registered connections of an address: [`Response::Connections`].
    Connections {
        /// The address.
        address: IpAddr,
    },
    /// Make this node and those that it reaches the only voters, after a majority was lost. Refused while any node has a
    /// majority, or another host answers for an address. Answered within seconds, before the addresses are served.
    ForceQuorum {
        /// Only tell whether it would be refused.
        #[cfg_attr(feature = "serde", serde(default))]
        dry_run: bool,
        /// Do not ask the clients' network who answers for the addresses.
        #[cfg_attr(feature = "serde", serde(default))]
        no_probe: bool,
    },
    /// A [`Request::Reload`] that is not refused because of a check.
    ForceReload,
    /// A [`Request::Reload`] that treats the file as edited. Unlike the reload of an unchanged file, it never accepts the loss of
    /// one of the host's own addresses.
    ReloadEdited {
        /// It is not refused because of a check.
        #[cfg_attr(feature = "serde", serde(default))]
        force: bool,
    },
    /// Keep those of these addresses that a node serves there, with their groups, as after a [`Request::Move`]. It moves nothing.
    Pin {
        /// The addresses.
        addresses: Vec<IpAddr>,
        /// The node.
        node: u32,
    },
    /// End a node's pins of these addresses and their groups, including those of moves to it that are under way.
    Unpin {
        /// The addresses.
        addresses: Vec<IpAddr>,
        /// The node.
        node: u32,
    },
    /// Have a node remember that an address has failed a drill there, which makes it a last resort for the address and its
    /// group. Like the next two, it is answered when the node has stored that. See [`Status::remembers_drills`].
    DrillFailed {
        /// The node.
        node: u32,
        /// The address.
        address: IpAddr,
        /// What has failed.
        stage: DrillStage,
        /// How the test has ended and its last line, or why the takeover has failed.
        #[cfg_attr(feature = "serde", serde(default))]
        problem: Failure,
    },
    /// Clear the failures that a passed drill of these addresses has disproved on a node.
    DrillPassed {
        /// The node.
        node: u32,
        /// The addresses. Failed takeovers are cleared for their whole groups.
        addresses: Vec<IpAddr>,
        /// A test has passed for each of these addresses, which also clears their failed tests.
        #[cfg_attr(feature = "serde", serde(default))]
        tested: bool,
    },
    /// Clear the failed drills of a node.
    ForgetDrills {
        /// The node.
        node: u32,
        /// Only those of this address and its group.
        #[cfg_attr(feature = "serde", serde(default))]
        address: Option<IpAddr>,
    },
}

impl Request {
    /// Whether the request is a reload, which may have to wait for checks.
    #[must_use]
    pub const fn is_reload(&self) -> bool {
        matches!(self, Self::Reload | Self::ForceReload | Self::ReloadEdited { .. })
    }

    /// Whether the request changes nothing, and so is open to the members of `status-group`.
    #[must_use]
    pub const fn is_read_only(&self) -> bool {
        matches!(self, Self::Status | Self::Connections { .. })
    }

    /// Who has made the request and why, if it is of a kind that can say so.
    pub(crate) const fn by_mut(&mut self) -> Option<&mut Attribution> {
        if let Self::Drain { by, .. }
        | Self::DrainPersistently { by, .. }
        | Self::Move { by, .. }
        | Self::Pause { by, .. } = self
        {
            by.as_mut()
        } else {
            None
        }
    }
}

/// A state in which an operator keeps a node from serving addresses. They differ in name only, and end independently.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(rename_all = "kebab-case"))]
pub enum Maintenance {
    /// Set by `standin drain` and `ctdb disable`.
    #[default]
    Drained,
    /// Set by `ctdb stop`.
    Stopped,
    /// Set by `ctdb ban`.
    Banned,
}

/// The daemon's answer to a [`Request`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "serde", serde(tag = "result", rename_all = "kebab-case"))]
pub enum Response {
    /// The request was carried out.
    Done,
    /// The request was not carried out, or its result is unknown.
    Refused {
        /// Why, in words.
        reason: String,
    },
    /// The state of the cluster.
    Status {
        /// The snapshot.
        status: Box<Status>,
    },
    /// The result of a reload.
    Reloaded {
        /// What is wrong with the file, a line each. If there is any, the previous configuration stays active.
        errors: Vec<String>,
        /// The changes that take effect only after a restart, a line each.
        needs_restart: Vec<String>,
    },
    /// The registered connections of an address.
    Connections {
        /// In ascending order.
        connections: Vec<Connection>,
    },
}
