//! Messages in a few words, for traces and pages.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;
use core::net::IpAddr;

use super::{Message, Term};

/// The most addresses that a text names.
const NAMED: usize = 4;

/// `heartbeat 105`, or `assign 10.1.0.12`.
pub fn describe(message: &Message) -> String {
    let vote = |real: &bool| if *real { "vote" } else { "pre-vote" };
    match message {
        Message::Heartbeat { number, report, .. } => {
            let lease = if report.leased { "" } else { ", no lease" };
            let holds =
                report.lists.as_ref().map(|it| format!(", holds {}", addresses(it.holds.iter().copied())));
            format!("heartbeat {number}{lease}{}", holds.unwrap_or_default())
        }
        Message::Answer { number: 0, .. } => "grant denied".into(),
        Message::Answer { number, .. } => format!("grant {number}"),
        Message::Over { .. } => "your lease is revoked".into(),
        Message::HasEnded { of, .. } => format!("has the grant to node {} expired?", of.0),
        Message::Ended { of, .. } => format!("the grant to node {} has expired", of.0),
        Message::Candidate { term, real, .. } => format!("{} request for term {}", vote(real), term.number),
        Message::Vote { term, real, .. } => format!("{} for term {}", vote(real), term.number),
        Message::Resigned { successor: None, .. } => "leader steps down".into(),
        Message::Resigned { successor: Some(next), .. } => format!("leader steps down for node {}", next.0),
        Message::Gone { of, term, .. } if *term == Term::default() => {
            format!("the daemon of node {} has ended", of.0)
        }
        Message::Gone { of, .. } => format!("the lease of node {} is revoked", of.0),
        Message::ServedElsewhere { .. } => "nodes with another node list are serving".into(),
        Message::Order { addresses: all, .. } => format!("assign {}", addresses(all.iter().copied())),
        Message::Nodes { list, in_use } => {
            let state = if *in_use { "committed" } else { "proposed" };
            format!("{state} node list, voters {}", addresses(list.voter_addresses()))
        }
        Message::Kept { .. } => "node list stored".into(),
    }
}

/// The first few addresses and the number of the others, or `nothing`.
pub fn addresses(mut all: impl Iterator<Item = IpAddr>) -> String {
    let named = all.by_ref().take(NAMED).map(|it| it.to_string()).collect::<Vec<_>>().join(", ");
    match all.count() {
        _ if named.is_empty() => "nothing".into(),
        0 => named,
        more => format!("{named} and {more} more"),
    }
}
