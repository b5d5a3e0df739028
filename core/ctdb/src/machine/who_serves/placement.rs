//! What operators and the tunables want of addresses that are placed by leases. The leader's decision itself is
//! [`Policy::place`].

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::{Duration, Instant};
use standin_leases::Member;
use standin_leases::addresses::failback::Failback;
use standin_leases::addresses::placement::{Policy, manual_moves};
use standin_leases::message::{Addresses, Report};

use super::super::super::context::Wake;
use super::super::super::control_answers::Answer;
use super::super::super::ipalloc::Algorithm;
use super::super::super::notice::Notice;
use super::super::super::pending_requests::Asker;
use super::super::super::types::Pnn;
use super::super::super::wire::{PublicIp, PublicIpList, WireAddr};
use super::super::{Daemon, Out};
use super::give_up::WAITING_MAX;

/// How long an operator who moves an address waits for it.
const MOVE_MAX: Duration = Duration::from_secs(3);

/// A node as the leases know it.
pub(in super::super) const fn member(pnn: Pnn) -> Member {
    Member(pnn.0)
}

/// What is wanted of addresses that go by leases.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(in super::super) struct Placement {
    /// Addresses that operators have moved to this node. That ends when it cannot serve them.
    wants: BTreeSet<IpAddr>,
    /// Where operators have moved addresses, as far as this node has heard.
    moved: BTreeMap<IpAddr, Member>,
    /// Counts changes of what is wanted.
    changes: u64,
    /// Since when the move of each address waits.
    since: BTreeMap<IpAddr, Instant>,
    pub(in super::super) failback: Failback,
    /// How many nodes offered addresses in the last placement. A change repeats it once.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) offering: usize,
    /// The last order of an operator for an address: where it was to go, and when that was heard. None once a
    /// leader by CTDB's rules has placed it.
    #[cfg_attr(feature = "serde", serde(default))]
    ordered: BTreeMap<IpAddr, (Pnn, Instant)>,
    /// Takeover runs were last switched off by an operator's tool, not by a leader for its own run.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(in super::super) operator_moves: bool,
}

impl Daemon {
    /// An address was placed by RELEASE_IP or TAKEOVER_IP: remembers whether an operator wants it there. While one
    /// moves addresses no other node may, so what comes from a node then is a client's there.
    pub(in super::super) fn note_order(&mut self, now: Instant, asker: Option<Asker>, ip: &PublicIp) {
        let by_operator = match asker {
            Some(Asker::Client(..)) => true,
            Some(Asker::Node(..)) => {
                self.placement.operator_moves && self.timers.at(Wake::TakeoverRunsOn).is_some()
            }
            Some(Asker::Own(_)) => false,
            None => return,
        };
        let (address, ordered) = (ip.address.ip(), &mut self.placement.ordered);
        if !by_operator {
            ordered.remove(&address);
        } else if self.addresses.get(address).is_some() {
            ordered.insert(address, (ip.pnn, now));
        }
    }

    /// An operator moves an address here. The leader assigns it, and `asker` gets its reply when `takeip` has ended.
    pub(in super::super) fn move_here(
        &mut self,
        now: Instant,
        out: Out<'_>,
        asker: Option<Asker>,
        (to, address): (Pnn, IpAddr),
    ) -> Option<Answer> {
        if self.addresses.get(address).is_none() && self.state.is_me(to) {
            return Some(Answer::OK);
        }
        let able = self.addresses.could_serve(self.offers()).any(|able| able == address);
        if !self.state.is_me(to) || !able || self.takes.len() >= WAITING_MAX {
            out.notice(Notice::TakeFailed { address, status: -1 });
            return Some(Answer::REFUSED);
        }
        if self.placement.wants.insert(address) {
            self.placement.changes += 1;
        }
        if self.rules.leased(address) == Some(true) && self.kernel.holds(address) {
            return Some(Answer::OK);
        }
        self.takes.extend(asker.map(|asker| (address, asker)));
        self.placement.since.insert(address, now);
        None
    }

    /// Refuses the requests that wait for an address which has not come.
    pub(in super::super) fn end_late_moves(&mut self, now: Instant, out: Out<'_>) {
        let late = |_: &IpAddr, since: &mut Instant| now.since(*since) >= MOVE_MAX;
        let late: Vec<IpAddr> =
            self.placement.since.extract_if(.., late).map(|(address, _)| address).collect();
        for address in late {
            let waiting = self.end_takes(address);
            if !waiting.is_empty() {
                self.placement.want_no_more(address);
                self.placement.ordered.remove(&address);
            }
            self.reply_all(out, waiting, &Answer::REFUSED);
        }
    }

    /// The node that should hold each address, given the reports of the live nodes.
    pub(in super::super) fn lease_goal(
        &mut self,
        reports: Vec<(Member, Report)>,
    ) -> BTreeMap<IpAddr, Member> {
        let offers = |(_, report): &&(Member, Report)| report.leased && !report.lists().offers.is_empty();
        self.placement.offering = reports.iter().filter(offers).count();
        self.placement.moved = manual_moves(&reports);

        // A home binds like a manual move: while that node can serve the address, and despite `NoIPFailback`.
        let mut pinned: BTreeMap<IpAddr, Member> =
            self.homes().0.into_iter().map(|(address, home)| (address, Member(home))).collect();
        pinned.extend(&self.placement.moved);

        let tunables = &self.config.tunables;
        Policy {
            preferences: &[],
            manual: &pinned,
            node_count: self.state.nodes.len(),
            number_of: &|node| self.state.find(node).map(member),
            algorithm: Algorithm::from_tunable(tunables.ip_alloc_algorithm()),
            takeover: !tunables.no_ip_takeover(),
            failback: !tunables.no_ip_failback() || !self.placement.failback.has_started(),
        }
        .place(&reports)
    }
}

impl Placement {
    /// Where operators have moved addresses that stay there.
    pub(in super::super) fn moved(&self, me: Pnn) -> PublicIpList {
        let mut moved = self.moved.clone();
        // The leader may not have heard of it yet.
        moved.extend(self.wants.iter().map(|address| (*address, member(me))));
        let one = |(address, Member(pnn))| PublicIp { pnn: Pnn(pnn), address: WireAddr::public(address) };
        PublicIpList { ips: moved.into_iter().map(one).collect() }
    }

    /// Another node leads.
    pub(in super::super) fn forget_moves_of_others(&mut self) {
        self.moved.clear();
    }

    /// The last order of an operator for an address.
    pub(in super::super) fn ordered(&self, address: IpAddr) -> Option<(Pnn, Instant)> {
        self.ordered.get(&address).copied()
    }

    /// Addresses that operators have moved here.
    pub(in super::super) fn wants(&self) -> impl Iterator<Item = IpAddr> {
        self.wants.iter().copied()
    }

    /// An address was moved elsewhere, or cannot be here.
    pub(in super::super) fn want_no_more(&mut self, address: IpAddr) {
        if self.wants.remove(&address) {
            self.changes += 1;
        }
    }

    /// An address has come, so its move is over. Returns when an operator asked for it, if one did.
    pub(in super::super) fn has_come(&mut self, address: IpAddr) -> Option<Instant> {
        self.since.remove(&address)
    }

    /// Forgets what operators have moved here and is not `kept`.
    pub(in super::super) fn want_only(&mut self, kept: &Addresses) {
        let since = &self.since;
        self.wants.retain(|address| kept.contains(address) || since.contains_key(address));
    }

    /// A setting that the placement depends on has changed, so the leader has to repeat it.
    pub(in super::super) const fn invalidate(&mut self) {
        self.changes += 1;
    }

    /// Grows with each change of what is wanted.
    pub(in super::super) const fn changes(&self) -> u64 {
        self.changes
    }
}
