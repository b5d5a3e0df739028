//! Which public address went from which node to which, and why, as one node sees it: by what its machine noticed and
//! knows of the others.

mod causes;
mod reason;

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::net::IpAddr;

use self::causes::Causes;
pub use self::reason::{Reason, Unfit, Words};
use super::machine::Ctdb;
use super::notice::{AddressFault, Notice};
use super::types::{Pnn, RunState};
use crate::time::{Duration, Instant};

/// A move is complete once nothing more has happened to the address for so long: it may be on no node in
/// between, and why it left may be known later.
const SETTLED: Duration = Duration::from_secs(2);

/// One move of one address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Move {
    /// When it began: when the address left its node, or that node was last heard.
    pub began: Instant,
    /// What moved.
    pub address: IpAddr,
    /// The node that had it; none if no node had.
    pub from: Option<Pnn>,
    /// The node that has it now; none if no node has. The same as before if the address was repaired there.
    pub to: Option<Pnn>,
    /// For how long no node had it, as far as this node knows.
    pub unserved: Duration,
    /// Why.
    pub reason: Reason,
}

/// An address that is on its way.
#[derive(Clone, Debug)]
struct Moving {
    began: Instant,
    from: Option<Pnn>,
    /// The address left while this daemon did not run.
    unseen: bool,
    last: Instant,
    /// What kept the node from serving when it left.
    left: Option<Unfit>,
    /// The node that an operator wanted it on, if it went there.
    ordered_to: Option<Pnn>,
}

/// Follows the addresses of a machine.
#[derive(Clone, Debug, Default)]
pub struct MoveLog {
    /// The node that has each address.
    holders: BTreeMap<IpAddr, Option<Pnn>>,
    /// Those of them that are known from an earlier run only.
    unseen: BTreeSet<IpAddr>,
    moving: BTreeMap<IpAddr, Moving>,
    /// Addresses that have vanished from this host, or go to another interface, since when.
    repairs: BTreeMap<IpAddr, (Instant, Option<Box<str>>)>,
    repaired: Vec<Move>,
    causes: Causes,
    changes_seen: u64,
}

impl MoveLog {
    /// Goes on after an earlier run, which knew these.
    #[must_use]
    pub fn after(holders: BTreeMap<IpAddr, Option<Pnn>>) -> Self {
        Self { unseen: holders.keys().copied().collect(), holders, ..Self::default() }
    }

    /// What the machine notices may be why an address moves.
    #[expect(clippy::wildcard_enum_match_arm, reason = "most notices move no address")]
    pub fn noticed(&mut self, now: Instant, machine: &Ctdb, notice: &Notice) {
        self.causes.noticed(now, notice);
        match notice {
            Notice::AddressWrong { address, fault: AddressFault::Missing } => {
                self.repairs.insert(*address, (now, None));
            }
            Notice::Updating { address, from: Some(from), .. } => {
                self.repairs.insert(*address, (now, Some(from.clone())));
            }
            Notice::Taken { address, interface: to } | Notice::Updated { address, to } => {
                let Some((began, from)) = self.repairs.remove(address) else { return };
                let (from, to, here) = (from.filter(|from| from != to), to.clone(), machine.pnn());
                let reason = match from {
                    Some(from) => Reason::OtherInterface { from, to },
                    None => Reason::PutBack { interface: to },
                };
                let unserved = now.since(began);
                let address = *address;
                self.repaired.push(Move { began, address, from: here, to: here, unserved, reason });
            }
            Notice::Released { address, .. } => drop(self.repairs.remove(address)),
            _ => {}
        }
    }

    /// A health check of this node has failed, in these words.
    pub fn check_failed(&mut self, words: Box<str>) {
        self.causes.failed_check = Some(words);
    }

    /// Why an address comes to this node just now, or leaves it.
    #[must_use]
    pub fn why_now(&self, now: Instant, machine: &Ctdb, address: IpAddr, comes: bool) -> Reason {
        let here = machine.pnn();
        let last = self.holders.get(&address).copied().flatten();
        let ordered_to = machine.ordered_by_hand(address).map(|(to, _)| to);
        let from = if comes { last.filter(|last| Some(*last) != here) } else { here };
        let left = from.and_then(|from| self.causes.unfit(now, machine, from, address));
        let new = Moving { began: now, from, unseen: false, last: now, left, ordered_to };
        let moving = self.moving.get(&address).filter(|_| comes).unwrap_or(&new);
        // Where an address goes that leaves is known of an operator's order only.
        let to = if comes { here } else { ordered_to.filter(|to| Some(*to) != here) };
        self.causes.reason(now, machine, address, moving, to)
    }

    /// Why this node may have addresses, or may not any more.
    #[must_use]
    pub fn why_it_may_serve(&self, now: Instant, machine: &Ctdb, may: bool) -> Reason {
        let here = machine.pnn().unwrap_or(Pnn(0));
        if may {
            return Reason::Back(here);
        }
        match machine.public_addresses().next() {
            Some(any) => {
                let unfit = self.causes.unfit(now, machine, here, any.address);
                Reason::Unfit(here, unfit.unwrap_or(Unfit::NoMajority))
            }
            None => Reason::Reloaded,
        }
    }

    /// Moves that are complete since the last look.
    pub fn look(&mut self, now: Instant, machine: &Ctdb) -> Vec<Move> {
        if machine.runstate() != RunState::Running {
            return Vec::new();
        }
        let mut moves = core::mem::take(&mut self.repaired);
        let changes = machine.public_address_changes();
        if core::mem::replace(&mut self.changes_seen, changes) != changes {
            self.compare(now, machine, &mut moves);
        }
        if !self.moving.is_empty() {
            self.settle(now, machine, &mut moves);
        }
        moves
    }

    fn compare(&mut self, now: Instant, machine: &Ctdb, moves: &mut Vec<Move>) {
        for public in machine.public_addresses() {
            let (address, holder) = (public.address, public.holder);
            let before = self.holders.insert(address, holder);
            // The address has come here since the start.
            let here = holder.is_some() && holder == machine.pnn();
            let unseen = self.unseen.remove(&address) && !here;
            if before == Some(holder) || before.is_none() && holder.is_none() {
                continue;
            }
            let from = before.flatten();
            // The address leaves the place that an operator chose: that order is over.
            self.causes.take_order(machine, address, from);
            if from.is_some()
                && let Some(earlier) = self.moving.remove(&address)
            {
                // The address had come to rest, and leaves again.
                moves.extend(self.causes.moved(now, machine, address, earlier, from));
            }
            let left = from.and_then(|from| self.causes.unfit(now, machine, from, address));
            let new = Moving { began: now, from, unseen, last: now, left, ordered_to: None };
            self.moving.entry(address).or_insert(new).last = now;
        }
    }

    fn settle(&mut self, now: Instant, machine: &Ctdb, moves: &mut Vec<Move>) {
        let Self { holders, moving, causes, .. } = self;
        let holder = |address: &IpAddr| holders.get(address).copied().flatten();
        for (address, one) in moving.iter_mut() {
            // The order may be heard later than the address has gone.
            one.ordered_to = causes.take_order(machine, *address, holder(address)).or(one.ordered_to);
        }
        let settled = moving.extract_if(.., |address, moving| {
            // A daemon that ends has no time to wait.
            now.since(moving.last) >= SETTLED || causes.is_stopping() && holder(address).is_some()
        });
        moves.extend(
            settled.filter_map(|(address, one)| causes.moved(now, machine, address, one, holder(&address))),
        );
    }
}
