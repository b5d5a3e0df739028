//! A cluster takes no address that a node of another cluster serves on the same link.
//!
//! For a majority this concerns only *open* addresses, which have had no holder in this cluster lately, so that a failover never
//! waits. A [binding](Senders::is_binding) answer opens any address that this node does not serve, or has to yield.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::{Duration, Instant};
use standin_leases::lists::Addresses;
use standin_leases::{Leases, Mode};

use super::frame::Sender;
use super::pair_rule::NOTICE;
use super::senders::{Relation, Senders};
use crate::api::config::AddressConfig;
use crate::api::notice::Notice;
use crate::context::Context;
use crate::quorum::Quorum;

/// How much longer than its sender's grant an answer counts. It must outlast a failover within the other cluster.
const ANSWER_LASTS: Duration = Duration::from_secs(2);
/// So long before an answer expires, the holder's regular beacon is overdue, and the question is repeated.
const ASK_AGAIN: Duration = Duration::from_millis(800);
/// A node that joins hears the holders before it gets their list, so an answer is logged only once it has lasted.
const LOG_AFTER: Duration = Duration::from_secs(1);
const LOG_EVERY: Duration = Duration::from_secs(10);
/// For so long after its last beacon another cluster may be waiting for the addresses.
const REMEMBERED: Duration = Duration::from_secs(3_600);
const STALL: Duration = Duration::from_millis(10);

#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Answer {
    holder: Sender,
    until: Instant,
    log_at: Instant,
    #[cfg_attr(feature = "serde", serde(default))]
    weight: Weight,
    #[cfg_attr(feature = "serde", serde(default))]
    grant: Duration,
    #[cfg_attr(feature = "serde", serde(default))]
    has_joined: bool,
}

/// What another holder's beacon demands of this node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) enum Weight {
    /// To leave the address alone if it is open.
    #[default]
    Advisory,
    /// To acquire nothing of its group.
    Binding,
    /// To release its group.
    Prevailing,
}

impl Answer {
    /// Its sender has joined this cluster. The leases wait neither for a lease that it has granted itself, nor, where one node is a
    /// quorum, for one that other voters have granted it.
    fn cover_lease(&mut self, now: Instant, own: &Sender) {
        let may_have_lease = self.holder.is_quorum_alone() || own.is_quorum_alone();
        self.until = self.until.min(if may_have_lease { now + self.grant } else { now });
        (self.has_joined, self.log_at) = (true, Instant::NEVER);
    }
}

#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Rivals {
    open: BTreeMap<IpAddr, Option<Answer>>,
    settled: BTreeSet<IpAddr>,
    /// The settled addresses that had no holder at the last sweep, and when the next is due.
    vacant: BTreeSet<IpAddr>,
    sweep_at: Instant,
    /// Until when open addresses wait for first answers.
    asks_until: Instant,
    /// That wait is repeated once if this node stalls at its end, since answers may be unread.
    may_repeat: bool,
    /// When a run of another cluster's beacons began, and when the last arrived.
    heard: Option<(Instant, Instant)>,
    log_at: Instant,
    withheld: Addresses,
    /// Those among them that an answer is the reason for.
    #[cfg_attr(feature = "serde", serde(default))]
    barred: Addresses,
    #[cfg_attr(feature = "serde", serde(default))]
    groups: Vec<Vec<IpAddr>>,
    /// When an answer next expires.
    expiry: Option<Instant>,
    due: Instant,
}

impl Rivals {
    pub(super) fn configure(&mut self, now: Instant, all: &[&AddressConfig]) {
        // A group would leave a holder that withholds its new member.
        let grouped = || all.iter().filter_map(|one| Some((one.group.as_ref()?, one.address)));
        let mut groups: BTreeMap<_, Vec<IpAddr>> = BTreeMap::new();
        grouped().for_each(|(group, address)| groups.entry(group).or_default().push(address));
        self.groups = groups.into_values().collect();
        let served: BTreeSet<_> =
            grouped().filter(|(_, address)| self.settled.contains(address)).map(|(group, _)| group).collect();
        let joining =
            grouped().filter(|(group, address)| served.contains(group) && !self.open.contains_key(address));
        self.settled.extend(joining.map(|(_, address)| address));
        let addresses: BTreeSet<IpAddr> = all.iter().map(|one| one.address).collect();
        self.settled.retain(|address| addresses.contains(address));
        self.open.retain(|address, _| addresses.contains(address));
        addresses.difference(&self.settled).for_each(|address| _ = self.open.entry(*address).or_default());
        self.ask(now);
    }

    /// Open addresses wait for answers, since this node may have missed some.
    pub(super) fn ask(&mut self, now: Instant) {
        (self.asks_until, self.may_repeat, self.due) = (self.asks_until.max(now + NOTICE), true, now);
    }

    /// This node is in another cluster now, or its quorum was forced.
    pub(super) fn start_over(&mut self, now: Instant) {
        self.open.values_mut().for_each(|answer| *answer = None);
        self.reopen(now);
    }

    /// A single voter always asks again: its next lease begins at once, and it does not listen first as a pair does.
    pub(super) fn lease_ended(&mut self, now: Instant, mode: Mode) {
        if mode == Mode::Single || self.has_heard(now) { self.reopen(now) } else { self.ask(now) }
    }

    pub(super) fn reopen(&mut self, now: Instant) {
        self.open.extend(core::mem::take(&mut self.settled).into_iter().map(|address| (address, None)));
        self.ask(now);
    }

    /// Opens all addresses, and waits for answers for longer than usual.
    pub(super) fn reopen_for(&mut self, now: Instant, wait: Duration) {
        self.asks_until = now + wait;
        self.reopen(now);
    }

    /// The holders in this cluster, or its list, may have changed.
    pub(super) const fn invalidate(&mut self) {
        self.due = Instant::START;
    }

    /// A node that does not vote with this one serves one of its addresses.
    pub(super) fn hear(
        &mut self,
        now: Instant,
        address: IpAddr,
        holder: Sender,
        grant: Duration,
        weight: Weight,
    ) {
        let run = self.heard.filter(|(_, last)| now.since(*last) < REMEMBERED);
        self.heard = Some((run.map_or(now, |(first, _)| first), now));
        if weight > Weight::Advisory && self.settled.remove(&address) {
            self.open.insert(address, None);
        }
        let Some(known) = self.open.get_mut(&address) else { return };
        let before = known.map_or(Weight::Advisory, |known| known.weight);
        if weight > before {
            self.due = now;
        } else if known.is_none() {
            self.due = self.due.min(if now < self.asks_until { self.asks_until } else { now });
        }
        let log_at = known.filter(|it| !it.has_joined).map_or(now + LOG_AFTER, |known| known.log_at);
        // A holder that has shortened its timing may still have its longer lease.
        let until = known.map_or(now, |known| known.until).max(now + grant + ANSWER_LASTS);
        *known = Some(Answer { holder, until, log_at, weight: weight.max(before), grant, has_joined: false });
    }

    /// The node of a pair that has held an address lists it as wanted, as it does while it releases it.
    pub(super) fn hear_wanted(&mut self, now: Instant, address: IpAddr, from: &Sender, grant: Duration) {
        if let Some(Some(answer)) = self.open.get_mut(&address)
            && (answer.holder.address, answer.holder.daemon) == (from.address, from.daemon)
        {
            answer.until = answer.until.max(now + grant + ANSWER_LASTS);
        }
    }

    /// Leaves an address to the other node of a pair that has just ended, for as long as its last beacon counts.
    pub(super) fn wait_for(&mut self, now: Instant, address: IpAddr, holder: Sender, until: Instant) {
        self.settled.remove(&address);
        let answer = Answer {
            holder,
            until,
            log_at: now + LOG_AFTER,
            weight: Weight::Binding,
            grant: until.since(now),
            has_joined: false,
        };
        self.open.entry(address).or_default().get_or_insert(answer);
        self.due = now;
    }

    pub(super) fn is_due(&self, now: Instant) -> bool {
        now >= self.due || self.has_heard(now) && now >= self.sweep_at
    }

    /// To be called when [due](Self::is_due). Returns whether the asked or the withheld addresses have changed.
    #[inline(never)]
    pub(super) fn poll(
        &mut self,
        cx: &mut Context<'_>,
        senders: &Senders<'_>,
        can_ask: bool,
        quorum: &Quorum,
    ) -> bool {
        let (now, leases, count) = (cx.now, quorum.leases(), self.asked().count());
        let sweeps = self.has_heard(now) && now >= self.sweep_at;

        let has_lease = leases.lease_end().is_some();
        let is_rival = |sender: &Sender| senders.relation(sender) == Relation::Rival;
        for known in self.open.values_mut() {
            known
                .iter_mut()
                .filter(|it| !is_rival(&it.holder))
                .for_each(|it| it.cover_lease(now, senders.own));
            known.take_if(|answer| now >= answer.until);
        }
        let members = || senders.peers.iter().filter(|(at, _)| has_lease && !senders.former.contains(*at));
        let has_holder = |address: &IpAddr| {
            leases.serves(*address) || members().any(|(_, peer)| peer.lists.holds.contains(address))
        };
        // An assignment may be withdrawn before its node has added the address, so it does not cut the asking short.
        let is_served =
            |address: &IpAddr| leases.serves(*address) || members().any(|(_, peer)| peer.serves(*address));
        let is_settled = |address: &IpAddr, answer: &mut Option<Answer>| match answer.map(|it| it.weight) {
            None | Some(Weight::Advisory) if now < self.asks_until => is_served(address),
            None | Some(Weight::Advisory) => has_holder(address),
            Some(Weight::Binding) => leases.serves(*address),
            Some(Weight::Prevailing) => false,
        };
        self.settled.extend(self.open.extract_if(.., is_settled).map(|(address, _)| address));
        if sweeps {
            // An address that this cluster has given up, as in a migration, may be the other's by now.
            let given_up =
                self.settled.extract_if(.., |address| self.vacant.contains(address) && !has_holder(address));
            self.open.extend(given_up.map(|address| (address, None)));
            self.vacant = self.settled.iter().copied().filter(|address| !has_holder(address)).collect();
            self.sweep_at = now + ANSWER_LASTS + leases.longest_grant().times(2);
        }
        let mut is_news = false;
        for known in self.open.values_mut() {
            if let Some(answer) =
                known.as_mut().filter(|answer| has_lease && now >= answer.log_at.max(self.log_at))
            {
                (answer.log_at, is_news) = (Instant::NEVER, true);
            }
        }
        if is_news {
            self.log_at = now + LOG_EVERY;
            self.served()
                .into_iter()
                .for_each(|(at, addresses)| cx.notice(Notice::OtherCluster { addresses, at }));
        }
        if now >= self.asks_until
            && core::mem::take(&mut self.may_repeat)
            && !self.withheld.is_empty()
            && now.since(self.asks_until) > STALL
        {
            self.asks_until = now + NOTICE;
        }
        let asks = can_ask && self.is_asking(now);
        self.expiry = self.open.values().flatten().map(|answer| answer.until).min();
        self.due = if asks {
            self.asks_until
        } else {
            self.expiry.map_or(Instant::NEVER, |at| at.min(now + NOTICE))
        };
        self.barred = self.barred_now(leases);
        let mut withheld: Addresses = self.open().filter(|address| asks && !leases.keeps(*address)).collect();
        withheld.merge(&self.barred);
        core::mem::replace(&mut self.withheld, withheld) != self.withheld
            || count != self.asked().count()
            || is_news
    }

    fn barred_now(&self, leases: &Leases) -> Addresses {
        let mut barred: Vec<IpAddr> =
            self.open.iter().filter_map(|(address, answer)| answer.and(Some(*address))).collect();
        let groups = if barred.is_empty() { &[][..] } else { &self.groups };
        for group in groups {
            match group.iter().filter_map(|one| Some(self.open.get(one)?.as_ref()?.weight)).max() {
                None | Some(Weight::Advisory) => {}
                Some(Weight::Binding) => barred.extend(group.iter().filter(|one| !leases.serves(**one))),
                Some(Weight::Prevailing) => barred.extend(group),
            }
        }
        barred.into_iter().collect()
    }

    /// Whether another cluster's beacons keep holding an address.
    pub(super) fn is_held_elsewhere(&self, now: Instant, address: IpAddr) -> bool {
        self.open.get(&address).copied().flatten().is_some_and(|answer| now + ASK_AGAIN < answer.until)
    }

    pub(super) fn groups(&self) -> &[Vec<IpAddr>] {
        &self.groups
    }

    pub(super) const fn barred(&self) -> &Addresses {
        &self.barred
    }

    fn has_heard(&self, now: Instant) -> bool {
        self.heard.is_some_and(|(first, last)| last.since(first) >= LOG_AFTER && now.since(last) < REMEMBERED)
    }

    fn is_asking(&self, now: Instant) -> bool {
        now < self.asks_until && !self.open.is_empty()
    }

    /// The interval between questions, if the regular beacons are too few.
    pub(super) fn urgency(&self, now: Instant) -> Option<Duration> {
        match self.is_asking(now) {
            true => Some(Duration(NOTICE.0 / 5)),
            false => self.expiry.filter(|at| now + ASK_AGAIN >= *at).map(|_| Duration(NOTICE.0 / 2)),
        }
    }

    /// The open addresses, without those that only wait for the old lease of a member.
    pub(super) fn asked(&self) -> impl Iterator<Item = IpAddr> {
        let only_waits = |it: Answer| it.has_joined && it.weight > Weight::Advisory;
        self.open.iter().filter(move |(_, it)| !it.is_some_and(only_waits)).map(|(address, _)| *address)
    }

    fn open(&self) -> impl Iterator<Item = IpAddr> {
        self.open.keys().copied()
    }

    pub(super) const fn withheld(&self) -> &Addresses {
        &self.withheld
    }

    /// The addresses that this node leaves to other clusters, by their holders. A flood of senders yields few entries.
    pub(super) fn served(&self) -> Vec<(IpAddr, Vec<IpAddr>)> {
        let mut all: BTreeMap<IpAddr, Vec<IpAddr>> = BTreeMap::new();
        for (address, answer) in self
            .open
            .iter()
            .filter_map(|(address, answer)| Some((*address, answer.filter(|it| !it.has_joined)?)))
        {
            all.entry(answer.holder.address).or_default().push(address);
        }
        all.into_iter().take(16).collect()
    }

    pub(super) const fn next_deadline(&self) -> Instant {
        self.due
    }
}
