//! Deterministic: each address has a home, by choice or by its place in the list, wherever it was before.

use core::net::IpAddr;

use super::board::Board;

/// Every address goes home; where its home cannot serve it, to the node that holds the fewest.
pub fn run(board: &mut Board, homes: &[(IpAddr, u32)]) {
    let nodes = board.nodes();
    for at in 0..board.keys().len() {
        // Deleted and dead nodes are homes too: numbers must not shift.
        board.give(at, Some(at % nodes));
    }
    for &(address, home) in homes {
        if let Some(at) = board.find(address)
            && (home as usize) < nodes
        {
            board.give(at, Some(home as usize));
        }
    }
    board.unassign_unsuitable();
    board.give_unassigned_to_best();
}
