//! TCP can deliver a forwarded move seconds late. It must not undo a move that an operator has requested meanwhile.

use core::net::IpAddr;

use standin_base::time::{Duration, Instant};
use standin_leases::lists::Addresses;

use super::Commands;
use crate::addresses::local::LocalAddresses;
use crate::transport::wire::Command;

/// A move that arrives sooner is never refused, because the heartbeat that shows an earlier one can be as late.
const DELAYED_AFTER: Duration = Duration::from_millis(500);

impl Commands {
    /// Operators have just moved these addresses to another node.
    pub(crate) fn record_moves_elsewhere(&mut self, now: Instant, moved: &Addresses, local: &LocalAddresses) {
        self.moved_elsewhere.extend(moved.iter().map(|address| (*address, now)));
        self.moved_elsewhere.retain(|address, _| local.configured(*address).is_some());

        // These cannot be answered, so their senders report a timeout.
        self.deferred.retain(
            |(_, _, command, _)| !matches!(command, Command::MoveHere { address } if moved.contains(address)),
        );
    }

    /// Whether a move that was `requested` then has been delayed, and another has happened since.
    pub(crate) fn is_move_overtaken(&self, now: Instant, address: IpAddr, requested: Instant) -> bool {
        now.since(requested) >= DELAYED_AFTER
            && self.moved_elsewhere.get(&address).is_some_and(|moved| *moved > requested)
    }
}
