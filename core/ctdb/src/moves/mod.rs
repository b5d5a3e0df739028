//! The history of address moves on a CTDB node: `addresses::history`, fed by the machine's notices and state.

mod causes;
mod reason;

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::{Duration, Instant};
use standin_leases::Member;
use standin_leases::addresses::history::{self, Evidence as _, History, LocalChange, Sighting};
use standin_leases::addresses::reason::{self as shared, Obstacle};

use self::causes::{Causes, View};
pub use self::reason::{Reason, Unfit, Words};
use super::machine::Ctdb;
use super::notice::{AddressFault, Notice};
use super::types::{Pnn, RunState};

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

/// Follows the addresses of a machine.
#[derive(Clone, Debug, Default)]
pub struct MoveLog {
    history: History,
    /// Addresses that have vanished from this host or are leaving an interface: since when, and which interface.
    repairs: BTreeMap<IpAddr, (Instant, Option<Box<str>>)>,
    causes: Causes,
    changes_seen: u64,
}

impl MoveLog {
    /// Continues after an earlier run, which ended with these holders.
    #[must_use]
    pub fn after(holders: BTreeMap<IpAddr, Option<Pnn>>) -> Self {
        let holders = holders.into_iter().map(|(address, holder)| (address, holder.map(member)));
        Self { history: History::resume(holders.collect()), ..Self::default() }
    }

    /// Takes a notice of the machine, which may explain a move.
    #[expect(clippy::wildcard_enum_match_arm, reason = "most notices move no address")]
    pub fn noticed(&mut self, now: Instant, machine: &Ctdb, notice: &Notice) {
        self.causes.noticed(notice);
        match notice {
            Notice::FlagsChanged { pnn, to, .. } if to.is_empty() => {
                self.history.node_eligible(now, member(*pnn));
            }
            Notice::NodeConnected { pnn } => self.history.node_eligible(now, member(*pnn)),
            Notice::AddressesReloaded { .. } => self.history.reloaded(now),
            Notice::AddressWrong { address, fault: AddressFault::Missing } => {
                self.repairs.insert(*address, (now, None));
            }
            Notice::Updating { address, from: Some(from), .. } => {
                self.repairs.insert(*address, (now, Some(from.clone())));
            }
            Notice::Taken { address, interface: to } | Notice::Updated { address, to } => {
                let Some((began, from)) = self.repairs.remove(address) else { return };
                let reason = match from.filter(|from| from != to) {
                    Some(from) => shared::Reason::OtherInterface { from: from.into(), to: (**to).into() },
                    None => shared::Reason::Restored { interface: (**to).into() },
                };
                let (address, here, downtime) = (*address, machine.pnn().map(member), now.since(began));
                let stage = history::MoveStage::Final;
                self.history.push(history::Move {
                    culprit: None,
                    began,
                    address,
                    from: here,
                    to: here,
                    downtime,
                    reason,
                    stage,
                });
            }
            Notice::Released { address, .. } => drop(self.repairs.remove(address)),
            _ => {}
        }
    }

    /// Why this node is acquiring an address right now (`comes`), or releasing it.
    #[must_use]
    pub fn why_now(&self, now: Instant, machine: &Ctdb, address: IpAddr, comes: bool) -> Reason {
        let Some(here) = machine.pnn().map(member) else { return Reason::Unseen };
        let view = View { now, machine, causes: &self.causes };
        view.translate(self.history.reason_now(now, LocalChange { here, address, acquiring: comes }, &view))
    }

    /// Why this node has become eligible for addresses (`may`), or ineligible.
    #[must_use]
    pub fn why_it_may_serve(&self, now: Instant, machine: &Ctdb, may: bool) -> Reason {
        let here = machine.pnn().unwrap_or(Pnn(0));
        if may {
            return Reason::Back(here);
        }
        let Some(any) = machine.public_addresses().next() else { return Reason::Reloaded };
        let view = View { now, machine, causes: &self.causes };
        let obstacle = view.obstacle(member(here), any.address).unwrap_or(Obstacle::NoQuorum);
        view.translate(shared::Reason::Ineligible(member(here), obstacle))
    }

    /// The moves that have completed since the last call.
    pub fn look(&mut self, now: Instant, machine: &Ctdb) -> Vec<Move> {
        if machine.runstate() != RunState::Running {
            return Vec::new();
        }
        let view = View { now, machine, causes: &self.causes };
        let changes = machine.public_address_changes();
        if core::mem::replace(&mut self.changes_seen, changes) != changes {
            for public in machine.public_addresses() {
                let is_local = public.holder.is_some() && public.holder == machine.pnn();
                let sighting =
                    Sighting { address: public.address, holder: public.holder.map(member), is_local };
                self.history.observe(now, sighting, &view);
            }
        }
        if !self.history.has_moves() {
            return Vec::new();
        }
        let translate = |history::Move { began, address, from, to, downtime, reason, .. }| {
            let [from, to] = [from, to].map(|node: Option<Member>| node.map(|node| Pnn(node.0)));
            Move { began, address, from, to, unserved: downtime, reason: view.translate(reason) }
        };
        self.history.take_complete(now, self.causes.stopping, &view).into_iter().map(translate).collect()
    }
}

const fn member(pnn: Pnn) -> Member {
    Member(pnn.0)
}
