//! The TCP sockets of addresses that this node has released. They stay until another node takes the address, so that
//! connections survive if it comes back.
//!
//! - They are destroyed once another node has served the address, or after `keep-connections`. A node that was assigned it counts
//!   as having served if it falls silent, or if [its heartbeats](crate::transport::releases) leave that open.
//! - This node may have missed that. So before it adds the address again, it asks the peers that it hears: its heartbeat has
//!   a mark, and their answers list the addresses that [another node has had](super::last_holders) since.
//! - Meanwhile they must send nothing. The packet fence blocks the address. Without it only IPv4 sockets fall silent with
//!   their address, and not even all of those; the others are destroyed.
//! - No release waits for a destruction, but an address is not added while one is running.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::host::Placed;
use standin_base::sorted::SortedMap;
use standin_base::time::{Duration, Instant};
use standin_leases::Member;
use standin_leases::lists::Addresses;

use crate::api::host::Job;
use crate::context::{Context, Purpose};
use crate::transport::datagram;
use crate::transport::peers::Peers;

/// The tag of the heartbeat's empty field that asks for [objections](super::last_holders::LastHolders::objections).
const TAG: u8 = 14;
/// How long an address that comes back waits for peers that are up, but do not answer.
const ANSWERS_WITHIN: Duration = Duration::from_millis(100);

/// The sockets of one address.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Kept {
    place: Placed,
    until: Instant,
    /// They have to be destroyed.
    is_stale: bool,
    /// Those that would send without the packet fence have been destroyed.
    is_pruned: bool,
    /// The job that is running, and whether it destroys all.
    destroying: Option<bool>,
    /// The first of the heartbeats that have named the address since it was last assigned here.
    asked_in: Option<u64>,
    /// Until when its acquisition waits for the answers.
    waits_until: Option<Instant>,
}

/// What an assigned address has to do about its old sockets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Return {
    Proceed,
    Wait,
    /// It must leave the kernel, so that they can be destroyed without new ones among them.
    LeaveFirst,
}

/// The released addresses that may still have sockets.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct KeptSockets {
    kept: BTreeMap<IpAddr, Kept>,
    /// The last heartbeat that each peer has answered.
    answered: SortedMap<Member, u64>,
    /// Whether the packet fence silences them, and for how long they are kept, as last followed.
    rules: (bool, Duration),
    /// Some address waits for answers.
    is_waiting: bool,
    due: Option<Instant>,
}

impl KeptSockets {
    /// Keeps the sockets of an address that is being released. Returns whether that is new.
    pub(super) fn keep(&mut self, place: &Placed, until: Instant) -> bool {
        if self.has(place.address) {
            return false;
        }
        let (is_stale, is_pruned, destroying, asked_in, waits_until) = Default::default();
        let place = place.clone();
        let kept = Kept { place, until, is_stale, is_pruned, destroying, asked_in, waits_until };
        self.kept.insert(kept.place.address, kept);
        self.wake_at(until);
        true
    }

    /// Has the sockets of an address destroyed. Returns whether that is new.
    pub(super) fn give_up(&mut self, address: IpAddr) -> bool {
        self.kept.get_mut(&address).is_some_and(|kept| !core::mem::replace(&mut kept.is_stale, true))
    }

    /// The address is served again. Returns whether all its sockets are still there.
    pub(super) fn resume(&mut self, address: IpAddr) -> bool {
        self.kept.remove(&address).is_some_and(|kept| !kept.is_pruned)
    }

    /// Decides about an address that is assigned to this node.
    pub(super) fn on_return(&mut self, now: Instant, address: IpAddr, peers: &Peers) -> Return {
        let Some(kept) = self.kept.get_mut(&address) else { return Return::Proceed };
        if kept.is_stale {
            return Return::LeaveFirst;
        }
        if kept.destroying.is_some() {
            return Return::Wait;
        }
        let has_answered =
            |member| kept.asked_in.is_some_and(|first| self.answered.get(&member) >= Some(&first));
        let are_answered = peers.iter().all(|(_, peer)| !peer.up || has_answered(peer.member));
        let until = *kept.waits_until.get_or_insert(now + ANSWERS_WITHIN);
        if are_answered || now >= until {
            return Return::Proceed;
        }
        self.is_waiting = true;
        self.wake_at(until);
        Return::Wait
    }

    /// The address is not assigned to this node, so its next return waits again.
    pub(super) fn unassigned(&mut self, address: IpAddr) {
        if let Some(kept) = self.kept.get_mut(&address) {
            kept.waits_until = None;
        }
    }

    /// Starts the destruction that is due for an address which the kernel does not have.
    pub(super) fn destroy_due(&mut self, cx: &mut Context<'_>, address: IpAddr) {
        let (is_fenced, _) = self.rules;
        let Some(kept) = self.kept.get_mut(&address).filter(|kept| kept.destroying.is_none()) else { return };
        kept.is_stale |= !is_fenced && address.is_ipv6();
        if kept.is_stale || !is_fenced && !kept.is_pruned {
            kept.destroying = Some(kept.is_stale);
            let job = Job::DestroyConnections { place: kept.place.clone(), all: kept.is_stale };
            cx.start(Purpose::DestroyConnections(address), job);
        }
    }

    /// That job has ended. Returns whether no socket is left.
    pub(super) fn destroyed(&mut self, address: IpAddr) -> bool {
        let Some(kept) = self.kept.get_mut(&address) else { return false };
        kept.is_pruned = true;
        kept.destroying.take() == Some(true) && self.kept.remove(&address).is_some()
    }

    /// Follows the time, the packet fence and `keep-connections`. Returns the addresses that have to be reconciled.
    #[inline]
    pub(super) fn poll(&mut self, now: Instant, rules: (bool, Duration)) -> Vec<IpAddr> {
        let has_changed = core::mem::replace(&mut self.rules, rules) != rules;
        if !has_changed && self.due.is_none_or(|due| now < due) {
            return Vec::new();
        }
        (self.due, self.is_waiting) = (None, false);
        let mut marked = Vec::new();
        for (address, kept) in self.kept.iter_mut().filter(|(_, kept)| !kept.is_stale) {
            kept.until = kept.until.min(now + rules.1);
            kept.is_stale = now >= kept.until;
            marked.extend((has_changed || kept.is_stale || kept.waits_until.is_some()).then_some(*address));
        }
        self.due = self.kept.values().filter(|kept| !kept.is_stale).map(|kept| kept.until).min();
        marked
    }

    fn wake_at(&mut self, at: Instant) {
        self.due = Some(self.due.map_or(at, |due| due.min(at)));
    }

    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        self.due.filter(|_| !self.kept.is_empty())
    }

    /// Appends the mark of a heartbeat that names an address with kept sockets.
    pub(crate) fn put_field(&self, named: &Addresses, fields: &mut Vec<u8>) {
        if !self.kept.is_empty() && named.iter().any(|address| self.has(*address)) {
            datagram::put_field(fields, TAG, &[]);
        }
    }

    /// Whether a peer's heartbeat has that mark.
    pub(crate) fn is_asking(fields: &[u8]) -> bool {
        datagram::field(fields, TAG).is_some()
    }

    /// This node has sent a heartbeat, with this assignment.
    pub(super) fn heartbeat_sent(&mut self, number: u64, named: &Addresses) {
        for (address, kept) in &mut self.kept {
            kept.asked_in = kept.asked_in.or(Some(number)).filter(|_| named.contains(address));
        }
    }

    /// A peer has answered the heartbeat with this number.
    pub(super) fn heartbeat_answered(&mut self, now: Instant, from: Member, number: u64) {
        if !self.kept.is_empty() {
            let last = self.answered.entry(from).or_default();
            *last = number.max(*last);
        }
        if self.is_waiting {
            self.wake_at(now);
        }
    }

    pub(crate) fn has(&self, address: IpAddr) -> bool {
        self.kept.contains_key(&address)
    }

    pub(crate) fn addresses(&self) -> impl Iterator<Item = IpAddr> {
        self.kept.keys().copied()
    }

    /// Whether every destruction that is due has ended.
    pub(crate) fn is_idle(&self) -> bool {
        self.kept.values().all(|kept| !kept.is_stale && kept.destroying.is_none())
    }

    /// Each address whose sockets may stay, and until when.
    pub(super) fn remaining(&self) -> impl Iterator<Item = (IpAddr, Instant)> {
        let until = |kept: &Kept| if kept.is_stale { Instant::START } else { kept.until };
        self.kept.iter().map(move |(address, kept)| (*address, until(kept)))
    }
}
