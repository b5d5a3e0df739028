//! CTDB's deterministic algorithm: each address goes to its *home* node, wherever it was before.
//!
//! The homes are dealt out to the nodes in turn, in the board's order of addresses, unless one is configured.
//!
//! `Board` (`board.rs`) numbers the addresses by *index*, highest first. A node's *load* is how many it holds, and a *taker*
//! of an address is a node that may be given it. `unassign_unsuitable` takes each address from a holder that does not offer
//! it, and `assign_unassigned` gives each address without a holder to its least loaded taker. The callers are `placement.rs`,
//! which configures no homes, and `ipalloc` in `core/ctdb`.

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
        if let Some(index) = board.find(address)
            && home < nodes
        {
            board.set_holder(index, Some(home));
        }
    }

    board.unassign_unsuitable();
    board.assign_unassigned();
}
