//! Marks: why a time is an incident. They hold names and addresses, and never a program's output.
//!
//! `Display` gives the words for people. Recordings and catalogues have [a frozen code](Mark::encode) instead.

use std::fmt;
use std::net::IpAddr;

/// The content of a [`Record::Mark`](crate::record::Record::Mark).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mark {
    /// What has happened.
    pub trigger: Trigger,
    /// What else the marking node knows of it.
    pub details: Vec<Detail>,
}

/// What makes an incident.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Trigger {
    /// The marking node counts this one as lost.
    NodeLost(IpAddr),
    /// The marking node has lost its lease.
    LeaseLapsed,
    /// It has a lease again, after a long time.
    QuorumRegained,
    /// It has lost a link, close in time to another trigger.
    CablePulled,
    /// Its recording ends with a crash.
    DaemonCrashed,
    /// A move that nobody has asked for.
    Failover(Failover),
    /// One that only another release knows, by its code.
    Unknown(String),
}

/// The kinds of unplanned moves.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Failover {
    /// The holder was lost.
    Lost,
    /// It had no quorum.
    NoQuorum,
    /// It was unhealthy.
    Unhealthy,
    /// A check or unit of the address has failed there.
    Check,
    /// Another node had a higher score.
    Score,
    /// Clients could not reach it.
    NoLink,
    /// It could not serve the address.
    Refused,
    /// It has lost its claim at the provider.
    Claim,
    /// The address has vanished from its interface.
    Vanished,
    /// The address has moved to another interface of its host.
    OtherInterface,
}

/// A detail of a mark. Nodes are given by their names.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[expect(missing_docs, reason = "each variant's text covers its fields")]
pub enum Detail {
    /// An interface of the marking node has no link.
    NoLink { interface: String },
    /// A check has failed on a node.
    CheckFailed { check: String, node: String },
    /// Something else has gone wrong there.
    Trouble { trouble: Trouble, node: String },
    /// What has become of an address, and of so many others with it.
    Addresses { first: IpAddr, others: usize, fate: Fate },
    /// One that only another release knows, by its code.
    Unknown(String),
}

/// What has gone wrong on the holder of an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Trouble {
    /// A check or a service has failed.
    Service,
    /// It had a lower score.
    LowerScore,
    /// Clients could not reach it.
    CutOff,
    /// It could not serve the address.
    Refused,
    /// It has lost a claim.
    ClaimLost,
    /// The address has vanished.
    Vanished,
    /// The address has changed its interface.
    OtherInterface,
}

/// Where addresses are after a failover.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fate {
    /// Nowhere.
    NotServed,
    /// On several other nodes.
    Spread,
    /// On this node, after an outage.
    ServedAgain(String),
    /// On this other node.
    Moved(String),
}

impl From<Trigger> for Mark {
    fn from(trigger: Trigger) -> Self {
        Self { trigger, details: Vec::new() }
    }
}

impl fmt::Display for Mark {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.details.is_empty() {
            return self.trigger.fmt(f);
        }
        let details: Vec<_> = self.details.iter().map(Detail::to_string).collect();
        write!(f, "{} ({})", self.trigger, details.join("; "))
    }
}

impl fmt::Display for Trigger {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NodeLost(node) => return write!(f, "node {node} lost"),
            Self::LeaseLapsed => "lease lapsed",
            Self::QuorumRegained => "quorum regained",
            Self::CablePulled => "cable pulled",
            Self::DaemonCrashed => "daemon crashed",
            Self::Failover(Failover::Lost) => "failover from a lost node",
            Self::Failover(Failover::NoQuorum) => "failover from a node without quorum",
            Self::Failover(Failover::Unhealthy) => "failover from an unhealthy node",
            Self::Failover(Failover::Check) => "failover after a failed check",
            Self::Failover(Failover::Score) => "failover to a node with a higher score",
            Self::Failover(Failover::NoLink) => "failover from a node without a link",
            Self::Failover(Failover::Refused) => "failover from a node that could not serve",
            Self::Failover(Failover::Claim) => "a claim was lost",
            Self::Failover(Failover::Vanished) => "an address vanished",
            Self::Failover(Failover::OtherInterface) => "an address changed its interface",
            Self::Unknown(code) => code,
        })
    }
}

impl fmt::Display for Detail {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoLink { interface } => write!(f, "no link on {interface}"),
            Self::CheckFailed { check, node } => write!(f, "check {check} failed on {node}"),
            Self::Trouble { trouble, node } => match trouble {
                Trouble::Service => write!(f, "a check or service failed on {node}"),
                Trouble::LowerScore => write!(f, "{node} had a lower score"),
                Trouble::CutOff => write!(f, "{node} cut off from the clients"),
                Trouble::Refused => write!(f, "{node} could not serve"),
                Trouble::ClaimLost => write!(f, "{node} lost a claim"),
                Trouble::Vanished => write!(f, "an address vanished from {node}"),
                Trouble::OtherInterface => write!(f, "an address changed its interface on {node}"),
            },
            Self::Addresses { first, others: 0, fate } => write!(f, "{first} {fate}"),
            Self::Addresses { first, others, fate } => write!(f, "{first} and {others} more {fate}"),
            Self::Unknown(code) => f.write_str(code),
        }
    }
}

impl fmt::Display for Fate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotServed => f.write_str("not served"),
            Self::Spread => f.write_str("moved to other nodes"),
            Self::ServedAgain(node) => write!(f, "served again by {node}"),
            Self::Moved(node) => write!(f, "moved to {node}"),
        }
    }
}
