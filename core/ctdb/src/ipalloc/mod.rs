//! Which node shall serve which public address: CTDB's three allocation algorithms, as pure functions.
//!
//! A [`Problem`] is what the leader has gathered: each node's own list of addresses with the
//! owners it sees, and which of them it could serve now. [`allocate`] answers a [`Plan`] that is
//! CTDB's own, address for address, ties and 32-bit wrap-around included: which node leads, and
//! which program it runs, never moves an address.
//!
//! The algorithms are in `addresses::spread`, which placement by leases uses too. `naive` repeats them for the
//! tests, word for word as the behaviour is described, and slowly.

#[cfg(test)]
mod naive;
#[cfg(test)]
mod tests;

use alloc::vec::Vec;
use core::net::IpAddr;

pub use standin_leases::addresses::spread::Algorithm;
use standin_leases::addresses::spread::{Board, deterministic, even_numbers, lcp2, nondeterministic};

use super::types::Pnn;

/// What one node says about the public addresses.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct NodeView {
    /// The addresses it knows, each with the owner it sees. Only what it says of itself counts.
    pub known: Vec<(IpAddr, Option<Pnn>)>,
    /// The addresses it could serve now.
    pub available: Vec<IpAddr>,
}

/// All that decides where addresses go.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Problem {
    /// `IPAllocAlgorithm`.
    pub algorithm: Algorithm,
    /// `NoIPTakeover`: addresses are taken from nodes that cannot serve them, and none is given.
    pub no_ip_takeover: bool,
    /// `NoIPFailback`: what is served does not move (LCP2 and non-deterministic).
    pub no_ip_failback: bool,
    /// Nodes that may receive served addresses although they hold some (LCP2).
    pub forced: Vec<Pnn>,
    /// The nodes by number: every line of the nodes file, deleted ones and dead ones too.
    pub nodes: Vec<NodeView>,
}

/// Where every address that any node knows shall be served.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Plan {
    /// In CTDB's order, IPv6 before IPv4 and high before low; no node where none can.
    pub assignments: Vec<(IpAddr, Option<Pnn>)>,
}

/// Spreads any number of addresses evenly, in time that grows with them alone.
#[must_use]
pub fn allocate_evenly(problem: &Problem) -> Plan {
    let mut board = board_of(problem);
    even_numbers::run(&mut board, problem.no_ip_failback);
    plan_of(board)
}

/// Says which node shall serve which address.
#[must_use]
pub fn allocate(problem: &Problem) -> Plan {
    allocate_with_homes(problem, &[])
}

/// The same where addresses have a home by choice, which counts for the deterministic algorithm.
#[must_use]
pub fn allocate_with_homes(problem: &Problem, homes: &[(IpAddr, u32)]) -> Plan {
    let mut board = board_of(problem);
    match problem.algorithm {
        Algorithm::Deterministic => deterministic::run(&mut board, homes),
        Algorithm::NonDeterministic => nondeterministic::run(&mut board, problem.no_ip_failback),
        Algorithm::Lcp2 => {
            let forced: Vec<usize> = problem.forced.iter().map(|pnn| pnn.0 as usize).collect();
            lcp2::run(&mut board, &forced, problem.no_ip_failback);
        }
    }
    plan_of(board)
}

/// Merges what the nodes say: an address is held by the last node that claims it for itself.
fn board_of(problem: &Problem) -> Board {
    let known = problem.nodes.iter().flat_map(|node| &node.known).map(|(address, _)| *address);
    let mut board = Board::new(problem.nodes.len(), known, !problem.no_ip_takeover);
    for (node, view) in problem.nodes.iter().enumerate() {
        let own = view.known.iter().filter(|(_, owner)| owner.is_some_and(|Pnn(pnn)| pnn as usize == node));
        own.for_each(|(address, _)| board.claim(node, *address));
        view.available.iter().for_each(|address| board.offer(node, *address));
    }
    board
}

fn plan_of(board: Board) -> Plan {
    // Node numbers came from 32 bits or index a list of nodes.
    let numbered =
        |(address, holder): (IpAddr, Option<usize>)| (address, holder.map(|node| Pnn(node as u32)));
    Plan { assignments: board.into_holders().map(numbered).collect() }
}
