//! Describes each message in a few words, for the simulator's traces and pages. No decision depends on these texts.
//!
//! `core/cluster/src/wire_text.rs` and the simulators call `describe`.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;
use core::net::IpAddr;

use super::{Message, Report, Term};
use crate::Member;
use crate::heartbeat::DENIAL;

/// The most addresses that a text names.
const NAMED_MAX: usize = 4;

/// A short description of a message, such as `heartbeat 105` or `assign 10.1.0.12`.
pub fn describe(message: &Message) -> String {
    describe_named(message, &|_| None)
}

/// Gives the name of the node with a number, if that is known.
pub type Names<'a> = &'a dyn Fn(Member) -> Option<String>;

/// The same with the names of nodes instead of their numbers.
pub fn describe_named(message: &Message, names: Names<'_>) -> String {
    let name = |node: &Member| names(*node).unwrap_or_else(|| format!("node {}", node.0));
    match message {
        Message::Heartbeat { number, report, .. } => describe_heartbeat(*number, report),
        Message::Grant { number: DENIAL, .. } => "grant denied".into(),
        Message::Grant { number, .. } => format!("grant {number}"),
        Message::Revoked { .. } => "your lease is revoked".into(),
        Message::ExpiryQuery { node, .. } => format!("has the grant to {} expired?", name(node)),
        Message::ExpiryConfirmation { node, .. } => format!("the grant to {} has expired", name(node)),
        Message::Candidate { term, is_binding, .. } => {
            format!("{} request for term {}", vote_name(*is_binding), term.number)
        }
        Message::Vote { term, is_binding, .. } => {
            format!("{} for term {}", vote_name(*is_binding), term.number)
        }
        Message::Resigned { successor: None, .. } => "leader steps down".into(),
        Message::Resigned { successor: Some(successor), .. } => {
            format!("leader steps down for {}", name(successor))
        }
        // A revocation with the zero term comes from no leader: it is the guard's notice that its daemon has died.
        Message::Revocation { node, term, .. } if *term == Term::default() => {
            format!("the daemon of {} has ended", name(node))
        }
        Message::Revocation { node, .. } => format!("the lease of {} is revoked", name(node)),
        Message::ServedElsewhere { .. } => "nodes with another node list are serving".into(),
        Message::Assignment { addresses: assigned, .. } => {
            format!("assign {}", addresses(assigned.iter().copied()))
        }
        Message::NodeList { list, is_committed } => {
            let state = if *is_committed { "committed" } else { "proposed" };
            format!("{state} node list, voters {}", addresses(list.voter_addresses()))
        }
        Message::ListStored { .. } => "node list stored".into(),
    }
}

fn describe_heartbeat(number: u64, report: &Report) -> String {
    let lease = if report.leased { "" } else { ", no lease" };
    let holds = match &report.lists {
        Some(lists) => format!(", holds {}", addresses(lists.holds.iter().copied())),
        None => String::new(),
    };
    format!("heartbeat {number}{lease}{holds}")
}

const fn vote_name(is_binding: bool) -> &'static str {
    if is_binding { "vote" } else { "pre-vote" }
}

/// Names the first few addresses and counts the others. Returns `nothing` if there are none.
pub fn addresses(mut all: impl Iterator<Item = IpAddr>) -> String {
    let named: Vec<String> = all.by_ref().take(NAMED_MAX).map(|address| address.to_string()).collect();
    if named.is_empty() {
        return "nothing".into();
    }

    let named = named.join(", ");
    match all.count() {
        0 => named,
        more => format!("{named} and {more} more"),
    }
}
