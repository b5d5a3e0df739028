//! CTDB's deterministic algorithm: each address goes to its *home* node, wherever it was before.
//!
//! The homes are dealt out to the nodes in turn, in the board's order of addresses, unless one is configured.
//!
//! The `Board` is only a plan. It numbers the addresses by *index*, highest first.
//!
//! The callers are `placement.rs`, which configures no homes, and `ipalloc` in `core/ctdb`. The result must equal CTDB's, address
//! for address.

use core::net::IpAddr;

use super::board::Board;

/// Gives every address to its home node or, if that does not offer it, to the least loaded node that may take it. `homes` has
/// the configured node number for some addresses.
pub fn run(board: &mut Board, homes: &[(IpAddr, u32)]) {
    // Deleted and dead nodes get their turn too. Otherwise the loss of one node would change the homes of most addresses.
    let nodes = board.node_count();
    for index in 0..board.address_count() {
        board.set_holder(index, Some(index % nodes));
    }

    for &(address, home) in homes {
        let home = home as usize;
        if let Some(index) = board.index_of(address)
            && home < nodes
        {
            board.set_holder(index, Some(home));
        }
    }

    board.unassign_where_holder_does_not_offer();
    board.give_unheld_to_least_loaded();
}
