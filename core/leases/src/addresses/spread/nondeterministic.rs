//! CTDB's non-deterministic algorithm: a served address stays where it is, as long as the nodes hold about equally many.
//!
//! It uses no randomness. The name means that the result depends on where the addresses were before.
//!
//! The `Board` is only a plan. It numbers the addresses by *index*, highest first. A node's *load* is how many it holds, and a
//! *taker* of an address is a node that may be given it.
//!
//! Only CTDB's takeover runs use this (`ipalloc` in `core/ctdb`), and the result must equal CTDB's, address for address. Leases
//! use `even_numbers` instead.

use super::board::Board;

/// CTDB gives up after one move for each address, and this many more.
const EXTRA_MOVES: usize = 5;

/// Assigns the addresses that have no suitable holder. Unless `no_failback` is set, it then evens out the nodes' loads.
pub fn run(board: &mut Board, no_failback: bool) {
    board.unassign_where_holder_does_not_offer();
    board.give_unheld_to_least_loaded();
    if no_failback {
        return;
    }

    let count = board.address_count();
    for _ in 0..count + EXTRA_MOVES {
        let Some(overloaded) = (0..count).find_map(|index| overloaded_taker(board, index)) else { break };

        // Like CTDB, this moves the node's first address, which need not be the one that showed the imbalance. That address may
        // well stay where it is, which counts as a move too.
        if let Some(first) = (0..count).find(|&index| board.holder(index) == Some(overloaded)) {
            board.give_to_least_loaded(first);
        }
    }
}

/// Among the nodes that may take an address, the one that holds the most, if another holds at least two fewer. Of equals, the one
/// with the lowest number is chosen. An address without a holder is ignored.
fn overloaded_taker(board: &Board, index: usize) -> Option<usize> {
    board.holder(index)?;

    let mut takers = board.takers(index);
    let first = takers.next()?;
    let mut fullest = first;
    let mut emptiest = first;
    for node in takers {
        if board.load(node) > board.load(fullest) {
            fullest = node;
        }
        if board.load(node) < board.load(emptiest) {
            emptiest = node;
        }
    }

    (board.load(fullest) > board.load(emptiest) + 1).then_some(fullest)
}
