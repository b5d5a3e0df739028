//! Even numbers: each node gets as many addresses as any other that can serve them.
//!
//! None of CTDB's algorithms: those take time by the square of the number of addresses.

use super::board::Board;

/// Fills the gaps, then moves addresses from nodes that hold at least two more than another.
pub fn run(board: &mut Board, no_failback: bool) {
    board.unassign_unsuitable();
    board.give_unassigned_to_best();
    let mut moves = !no_failback;
    // Each move makes it more even, so this ends; mostly the second pass finds nothing.
    while core::mem::take(&mut moves) {
        for at in 0..board.keys().len() {
            let Some(holder) = board.holder(at) else { continue };
            let least = board.takers(at).map(|node| board.coverage(node)).min();
            if least.is_some_and(|least| board.coverage(holder) > least + 1) {
                board.give_to_best(at);
                moves = true;
            }
        }
    }
}
