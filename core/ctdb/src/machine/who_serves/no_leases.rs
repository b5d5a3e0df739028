//! Why a node follows CTDB's rules, under which split brain is possible.

use alloc::boxed::Box;
use core::fmt;

use super::super::Ctdb;
use super::majority::voters_of;
use crate::types::Pnn;

/// The reason why a node uses no leases.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NoLeases {
    /// `ctdb.conf` disables failover.
    FailoverDisabled,
    /// This node has more public addresses or nodes than leases support.
    TooLarge,
    /// This event script adds public addresses itself.
    Script(Box<str>),
    /// The operator has turned them off on this node.
    TurnedOff,
    /// One or two nodes have no majority that survives a loss.
    TooFewNodes,
    /// This other node lacks them, or did when it was last connected.
    Node(Pnn),
    /// Leases begin once a majority is reachable, and all nodes are ready for them.
    Pending,
}

impl fmt::Display for NoLeases {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::FailoverDisabled => {
                f.write_str("ctdb.conf disables failover, so this daemon does not control the addresses")
            }
            Self::TooLarge => {
                f.write_str("there are more public addresses or nodes than majority leases support")
            }
            Self::TurnedOff => {
                f.write_str("this node runs with --no-quorum, STANDIN_NO_QUORUM=1 or --strict")
            }
            Self::Script(path) => write!(
                f,
                "{path} adds addresses itself, which rules out majority leases (leave that to standind, or use --quorum)"
            ),
            Self::TooFewNodes => f.write_str("majority leases need at least three nodes"),
            Self::Node(Pnn(number)) => {
                write!(f, "node {number} runs ctdbd, or standind without majority leases")
            }
            Self::Pending => f.write_str("not all nodes have switched to majority leases yet"),
        }
    }
}

impl Ctdb {
    /// Why this node follows CTDB's rules; none if it uses leases.
    #[must_use]
    pub fn why_no_leases(&self) -> Option<NoLeases> {
        let daemon = &self.daemon;
        if daemon.rules.are_leases() {
            return None;
        }

        let voters = || voters_of(&daemon.state).map(|voter| Pnn(voter.0));
        Some(if daemon.config.failover_disabled {
            NoLeases::FailoverDisabled
        } else if daemon.config.exceeds_leases {
            NoLeases::TooLarge
        } else if let Some(path) = &daemon.config.address_script {
            NoLeases::Script(path.clone())
        } else if !daemon.knows_leases() {
            NoLeases::TurnedOff
        } else if voters().count() < 3 {
            NoLeases::TooFewNodes
        } else {
            voters()
                .find(|pnn| daemon.lease_announcements.lacks_leases(*pnn))
                .map_or(NoLeases::Pending, NoLeases::Node)
        })
    }
}
