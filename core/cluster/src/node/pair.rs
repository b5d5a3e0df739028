//! What the neighbours are told while the two nodes of a pair are apart, and when they meet again.
//!
//! A node cannot tell a dead partner from one that is cut off, so what it takes over without the partner is
//! *provisional*. If another host answers for such an address, this node neither announces nor defends it: the clients
//! stay with the host that has their connections.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::Duration;
use standin_leases::message::Lists;

use super::Node;
use crate::context::Context;
use crate::status::OtherHolder;

/// If no other host has answered for this long, the partner is down and the clients are this node's.
const PROVISIONAL_FOR: Duration = Duration::from_secs(30);

impl Node {
    pub(crate) const fn provisional(&self) -> &BTreeSet<IpAddr> {
        &self.provisional
    }

    /// Whether this node may be serving beside a partner that it does not hear.
    pub(super) fn is_apart(&self, cx: &Context<'_>) -> bool {
        let leases = &self.quorum.leases;
        let is_silent =
            |other| leases.silence(cx.now, other).is_none_or(|silence| silence >= self.timing.lease);
        self.quorum.membership.is_pair() && leases.others().any(is_silent)
    }

    /// Whether the partner has ever run. If not, another host that answers is the program that this node replaces.
    pub(super) fn has_had_partner(&self, cx: &Context<'_>) -> bool {
        let leases = &self.quorum.leases;
        self.had_stored_list || leases.others().any(|other| leases.silence(cx.now, other).is_some())
    }

    /// Sends the announcements that are due.
    pub(super) fn poll_announcements(&mut self, cx: &mut Context<'_>) {
        if self.host.other_holders.iter().any(|other| self.provisional.contains(&other.address)) {
            self.clock.contested = cx.now;
        }
        if !self.provisional.is_empty()
            && (!self.quorum.membership.is_pair() || cx.now.since(self.clock.contested) >= PROVISIONAL_FOR)
        {
            self.provisional.clear();
        }
        let yields =
            |address| self.provisional.contains(&address) && is_answered(&self.host.other_holders, address);
        self.local.poll_announcements(cx, |address| self.quorum.leases.serves(address) && !yields(address));
    }

    /// Other hosts have begun to answer for addresses of this node, or have stopped.
    pub(super) fn other_holders_changed(&mut self, cx: &Context<'_>, now: &[OtherHolder]) {
        for OtherHolder { address, .. } in &self.host.other_holders {
            if self.provisional.contains(address) && !is_answered(now, *address) {
                self.local.announce(cx, *address);
            }
        }
    }

    /// A peer's heartbeat has arrived: `returned` after a silence, and with other lists than `before` if those are given.
    /// An address that the partner may have announced meanwhile is announced again, once the partner does not have it.
    pub(super) fn partner_heard(
        &mut self,
        cx: &Context<'_>,
        at: IpAddr,
        returned: bool,
        before: Option<&Lists>,
    ) {
        let is_pair = self.quorum.membership.is_pair();
        let settles = !self.provisional.is_empty() && !self.is_apart(cx);
        if !(settles || is_pair && (returned || before.is_some())) {
            return;
        }
        let Some(peer) = self.peers.get(at) else { return };
        if !self.quorum.leases.voters().contains(&peer.member) {
            return;
        }
        let own = self.local.held().map(|place| place.address);
        for address in own.filter(|address| !has(&peer.lists, *address)).collect::<Vec<_>>() {
            let was_provisional = settles && self.provisional.remove(&address);
            if was_provisional || returned || before.is_some_and(|before| has(before, address)) {
                self.claims.watch(cx.now, address);
                self.local.announce(cx, address);
            }
        }
    }
}

fn has(lists: &Lists, address: IpAddr) -> bool {
    lists.holds.contains(&address) || lists.leaving.contains(&address)
}

fn is_answered(others: &[OtherHolder], address: IpAddr) -> bool {
    others.iter().any(|other| other.address == address)
}
