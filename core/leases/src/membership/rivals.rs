//! Contact with a second cluster for the same addresses, which hosts without a stored list may found.
//!
//! The older cluster prevails, since it has the clients. The contact may be one-sided: a host sends heartbeats only to
//! the nodes of its own list. Then the node that receives them decides, and their sender obeys.

use alloc::vec::Vec;
use core::cmp::Reverse;
use core::net::IpAddr;

use standin_base::time::Instant;

use super::Membership;
use crate::message::{Message, Report};
use crate::{Effect, Leases};

impl Membership {
    /// Whether this node keeps an address that it holds together with `other`, whose message has just been
    /// [received](Self::receive) under the list named `name`.
    #[must_use]
    pub fn prevails_over(&self, now: Instant, other: IpAddr, name: u64) -> bool {
        let rank = |founded: u64, name: u64| (founded != 0, Reverse(founded), name);
        match self.heartbeat_of(now, other).filter(|peer| peer.list == name) {
            // Within a cluster the latest forced quorum prevails: the other node is about to adopt it.
            Some(peer)
                if peer.says.founded == self.advertisement().founded
                    && peer.generation != self.list.generation() =>
            {
                self.list.generation() > peer.generation
            }
            Some(peer) => rank(self.advertisement().founded, self.name) > rank(peer.says.founded, name),
            None => false,
        }
    }

    /// Answers for the whole cluster when a host that it does not list sends a heartbeat: no other node may hear it.
    pub(super) fn answer_rival(
        &self,
        now: Instant,
        (from, name, founded): (IpAddr, u64, u64),
        report: &Report,
        leases: &Leases,
        out: &mut Vec<Effect>,
    ) {
        let own = self.advertisement().founded;
        if own == 0 || own == founded || self.is_removed() || self.list.find(from).is_some() {
            return;
        }
        if leases.peers.any_holds(now, leases.timing.lease, &report.lists().holds) {
            if self.prevails_over(now, from, name) {
                out.push(Effect::Tell(from, Message::Over { life: report.life }));
            }
        } else if founded == 0 && self.hears_own_majority(now) && !leases.defers_to_foreign_list(now) {
            // This cluster serves, or will once its nodes have started. The sender must not found another meanwhile.
            out.push(Effect::Tell(from, Message::ServedElsewhere { by_sender: true }));
        }
    }

    pub(super) fn hears_own_majority(&self, now: Instant) -> bool {
        let uses_list = |voter: &IpAddr| {
            *voter == self.me
                || self.peer(now, *voter).is_some_and(|peer| peer.list == self.name && !peer.says.abstains)
        };
        self.list.voter_addresses().filter(uses_list).count() > self.list.voters().count() / 2
    }
}
