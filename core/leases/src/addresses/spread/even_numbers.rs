//! Spreads addresses so that each node holds as many as any other that could serve them, give or take one.
//!
//! This is none of CTDB's algorithms, whose time grows with the square of the number of addresses.
//!
//! The `Board` is only a plan. It numbers the addresses by *index*, highest first. A node's *load* is how many it holds, and a
//! *taker* of an address is a node that may be given it.
//!
//! The callers are `Policy::spread` in `placement.rs`, and `ipalloc::allocate_evenly` in `core/ctdb`.

use super::board::Board;

/// Assigns the addresses that have no suitable holder. Unless `no_failback` is set, it then evens out the nodes' loads.
pub fn run(board: &mut Board, no_failback: bool) {
    board.unassign_where_holder_does_not_offer();
    board.give_unheld_to_least_loaded();
    if no_failback {
        return;
    }

    // Each move makes the loads more even, so this loop ends. Mostly the second pass finds nothing to move.
    loop {
        let mut has_moved = false;
        for index in 0..board.address_count() {
            if should_move(board, index) {
                board.give_to_least_loaded(index);
                has_moved = true;
            }
        }
        if !has_moved {
            break;
        }
    }
}

/// Whether the holder of an address has at least two addresses more than a node that may take it.
fn should_move(board: &Board, index: usize) -> bool {
    let Some(holder) = board.holder(index) else { return false };
    let lowest_load = board.takers(index).map(|node| board.load(node)).min();
    // With a difference of one, a move would only swap the two loads, and `run` would never end.
    lowest_load.is_some_and(|lowest_load| board.load(holder) > lowest_load + 1)
}
