//! What the neighbours are told while the two nodes of a pair are apart, and when they meet again.
//!
//! A node cannot tell a dead partner from one that is cut off, so what it takes over without the partner is
//! *provisional*. If another host answers for such an address, this node neither announces nor defends it: the clients
//! stay with the host that has their connections.
//!
//! A node whose gateway is silent too is probably the one that is cut off. All its addresses on that link are provisional,
//! and it repeats an announcement there only twice, unless its uplink returns.

use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::host::Placed;
use standin_base::time::{Duration, Instant};
use standin_leases::Mode;
use standin_leases::lists::Lists;

use super::Addresses;
use super::local::Outcome;
use crate::api::status::OtherHolder;
use crate::context::Context;
use crate::host_facts::HostFacts;
use crate::quorum::Quorum;
use crate::quorum::timing::Pace;
use crate::reachability::gateway::MEETS_WITHIN;
use crate::transport::peers::Peers;

/// If no other host has answered for this long, the partner is down and the clients are this node's.
const PROVISIONAL_FOR: Duration = Duration::from_secs(30);

/// When a muted node announces again what it has taken over. The gateway may be dead, and the first announcement lost.
const MUTED_REPEATS: [Duration; 2] = [Duration::from_secs(3), Duration::from_secs(10)];

/// How long a node of a pair waits for a silent partner to answer for an address, before it resets that partner's clients.
const PARTNER_ANSWERS_WITHIN: Duration = Duration::from_millis(300);
/// For how long its answer counts. The host asks again after two seconds.
const ANSWER_COUNTS_FOR: Duration = Duration::from_millis(2_500);

impl Addresses {
    /// Whether the partner has ever run. If not, another host that answers is the program that this node replaces.
    fn has_had_partner(&self, cx: &Context<'_>, quorum: &Quorum) -> bool {
        let leases = quorum.leases();
        self.had_stored_list
            || leases.others().any(|other| leases.time_since_contact(cx.now, other).is_some())
    }

    pub(crate) fn follow_provisional(
        &mut self,
        cx: &Context<'_>,
        address: IpAddr,
        outcome: &Outcome,
        quorum: &Quorum,
        pace: &Pace,
    ) {
        let is_muted = matches!(outcome, Outcome::Acquired(_)) && self.is_muted(address);
        self.just_acquired.extend(is_muted.then_some(address));
        if is_muted || matches!(outcome, Outcome::Acquired(_)) && quorum.mode() == Mode::Pair {
            // The partner may have consented, and fall silent a moment later.
            self.taken_over.insert(address, (cx.now, 0));
        }
        if is_muted
            || matches!(outcome, Outcome::Acquired(_))
                && pace.is_apart(cx, quorum)
                && self.has_had_partner(cx, quorum)
        {
            self.provisional.insert(address);
            self.contested = cx.now;
        } else if matches!(outcome, Outcome::Absent(_)) {
            self.provisional.remove(&address);
            self.taken_over.remove(&address);
        }
    }

    /// Postpones announcements on these interfaces, and catches up on all others.
    pub(crate) fn set_muted(&mut self, cx: &Context<'_>, interfaces: BTreeSet<String>) {
        let before = core::mem::replace(&mut self.muted, interfaces);
        if before == self.muted {
            return;
        }
        for place in self.local.held().cloned().collect::<Vec<_>>() {
            if self.muted.contains(&place.interface) {
                self.provisional.insert(place.address);
            } else if before.contains(&place.interface) {
                self.local.announce(cx, place.address);
            }
        }
    }

    fn is_muted(&self, address: IpAddr) -> bool {
        !self.muted.is_empty()
            && self.local.place(address).is_some_and(|at| self.muted.contains(&at.interface))
    }

    /// Sends the announcements that are due.
    pub(crate) fn poll_announcements(&mut self, cx: &mut Context<'_>, host: &HostFacts, quorum: &Quorum) {
        if host.other_holders.iter().any(|other| self.provisional.contains(&other.address)) {
            self.contested = cx.now;
        }
        if !self.provisional.is_empty()
            && self.muted.is_empty()
            && (quorum.mode() != Mode::Pair || cx.now.since(self.contested) >= PROVISIONAL_FOR)
        {
            self.provisional.clear();
        }
        if self.local.next_deadline().is_some_and(|due| cx.now >= due) {
            self.local.poll_announcements(cx, |Placed { address, interface, .. }| {
                let yields = self.provisional.contains(address) && is_answered(&host.other_holders, *address);
                let waits = self.muted.contains(interface) && !self.just_acquired.contains(address);
                // The provider sends the clients to another host, which may be a partner that holds the address too.
                let is_lost = self.claims.is_lost(*address);
                quorum.leases().serves(*address) && !yields && !waits && !is_lost
            });
            let queue = self.local.queue();
            self.just_acquired
                .retain(|address| queue.awaits_request(*address) || queue.awaits_probe(*address));
        }
        // The partner cannot answer before it has been asked.
        let queue = self.local.queue();
        if queue.has_unfinished() && self.provisional.iter().any(|address| queue.awaits_probe(*address)) {
            self.contested = cx.now;
        }
    }

    /// Repeats the announcements that a muted node may send. The times pass unused on one that is not muted.
    pub(crate) fn poll_muted_repeats(
        &mut self,
        cx: &Context<'_>,
        host: &HostFacts,
        quorum: &Quorum,
        partner_keeps: impl Fn(IpAddr) -> bool,
    ) {
        let mut due = Vec::new();
        self.taken_over.retain(|address, (acquired, repeats)| {
            let Some(delay) = MUTED_REPEATS.get(*repeats) else { return false };
            if cx.now.since(*acquired) >= *delay {
                *repeats += 1;
                due.push(*address);
            }
            true
        });
        for address in self.muted_after_repair(cx.now) {
            self.taken_over.insert(address, (cx.now, 0));
            due.push(address);
        }

        for address in due {
            let yields = is_answered(&host.other_holders, address) || partner_keeps(address);
            if self.is_muted(address) && quorum.leases().serves(address) && !yields {
                self.just_acquired.insert(address);
                self.local.announce(cx, address);
            }
        }
    }

    /// The muted addresses whose uplink has just returned, without the partner being heard. No client has received their
    /// announcements, so they count as taken over now.
    fn muted_after_repair(&self, now: Instant) -> Vec<IpAddr> {
        let mut addresses = Vec::new();
        for interface in &self.muted {
            let Some(repaired) = self.local.last_repair(interface) else { continue };
            if !(MEETS_WITHIN..MUTED_REPEATS[0]).contains(&now.since(repaired)) {
                continue;
            }

            for place in self.local.held().filter(|place| place.interface == *interface) {
                if self.taken_over.get(&place.address).is_none_or(|(acquired, _)| *acquired < repaired) {
                    addresses.push(place.address);
                }
            }
        }
        addresses
    }

    /// Other hosts have begun to answer for addresses of this node, or have stopped.
    pub(crate) fn other_holders_changed(&mut self, cx: &Context<'_>, now: &[OtherHolder], host: &HostFacts) {
        for OtherHolder { address, .. } in &host.other_holders {
            if self.provisional.contains(address) && !is_answered(now, *address) {
                self.local.announce(cx, *address);
            }
        }
    }

    /// A peer's heartbeat has arrived: `returned` after a silence, and with other lists than `before` if those are given.
    /// An address that the partner may have announced meanwhile is announced again, once the partner does not have it.
    pub(crate) fn partner_heard(
        &mut self,
        cx: &Context<'_>,
        (at, returned): (IpAddr, bool),
        before: Option<&Lists>,
        peers: &Peers,
        quorum: &Quorum,
        pace: &Pace,
    ) {
        let is_pair = quorum.mode() == Mode::Pair;
        let settles = !self.provisional.is_empty() && !pace.is_apart(cx, quorum);
        if !(settles || is_pair && (returned || before.is_some())) {
            return;
        }
        let Some(peer) = peers.get(at) else { return };
        if !quorum.leases().voters().contains(&peer.member) {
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

    /// The silent partner of a pair has answered for an address that this node has taken over.
    pub(crate) fn partner_answered(&mut self, cx: &Context<'_>) {
        self.partner_serves_until = cx.now + ANSWER_COUNTS_FOR;
    }

    /// The addresses that cannot be removed, and that the partner serves or may take. Each is returned once, and the caller
    /// has to silence it. Until then it goes on serving the clients.
    pub(crate) fn take_contested(
        &mut self,
        quorum: &Quorum,
        is_contested: impl Fn(IpAddr) -> bool,
    ) -> Vec<IpAddr> {
        let mut contested = Vec::new();
        let mut stuck = core::mem::take(&mut self.stuck);
        // One that is assigned here again has yet to get rid of its old sockets.
        stuck.retain(|address, _| {
            self.is_unwanted(*address, quorum)
                || (self.local.may_be_here(*address) && self.sockets.has(*address))
        });
        for (address, is_silenced) in &mut stuck {
            if !self.is_unwanted(*address, quorum) {
                *is_silenced = false;
            } else if !*is_silenced && is_contested(*address) {
                *is_silenced = true;
                contested.push(*address);
            }
        }
        self.stuck = stuck;
        contested
    }

    /// Whether an address has been returned as [contested](Self::take_contested), and is still on the host.
    pub(crate) fn is_silenced(&self, address: IpAddr) -> bool {
        self.stuck.get(&address) == Some(&true)
    }

    pub(crate) fn has_stuck(&self) -> bool {
        !self.stuck.is_empty()
    }

    /// Whether the partner of a pair may be serving an address too.
    pub(crate) fn may_be_shared(
        &self,
        now: Instant,
        address: IpAddr,
        peers: &Peers,
        quorum: &Quorum,
    ) -> bool {
        let is_contested = now < self.partner_serves_until.max(self.contested + PARTNER_ANSWERS_WITHIN);
        is_contested && self.provisional.contains(&address)
            || self.is_muted(address)
            || quorum.mode() == Mode::Pair && peers.iter().any(|(_, peer)| peer.serves(address))
    }
}

fn has(lists: &Lists, address: IpAddr) -> bool {
    lists.holds.contains(&address) || lists.leaving.contains(&address)
}

fn is_answered(others: &[OtherHolder], address: IpAddr) -> bool {
    others.iter().any(|other| other.address == address)
}
