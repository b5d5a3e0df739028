//! Keeps this node from acquiring an address that another cluster serves on the same link.
//!
//! Leases prevent split brain only within one cluster. A *rival* is a sender of beacons that does not vote with this node, so
//! only its beacons show what it holds. Each configured address is in one of two states:
//!
//! - **Open:** it has had no holder in this cluster lately, as after a start. This node's beacons *ask* for it, and a rival
//!   that holds it *answers* with a beacon of its own.
//! - **Settled:** a node of this cluster holds it, or has held it lately. Nobody asks for it, so that a failover never waits.
//!
//! An open address is *withheld* while this node waits for first answers: the node does not offer to serve it, so no leader
//! assigns it here. An answer *bars* the address, which withholds it until the rival has been silent for its grant and
//! [`ANSWER_LASTS`]. By then the rival's lease is over, and a successor in its cluster has had time to answer.
//!
//! Beacons can be forged, so a majority usually heeds them only for open addresses. An answer of a greater [`Weight`] also
//! reopens a settled address. If two hosts already serve an address, [`conflicts`](super::conflicts) decides which one yields.
//!
//! `receiving.rs` passes the rivals' beacons in. `following.rs` calls `poll` and passes `barred` to the pair rule,
//! `marks.rs` puts `asked` into beacons, and `mod.rs` takes `withheld` out of the offers. This file relies on:
//!
//! - `Senders` (`senders.rs`): whether a holder is still a rival, and the peers and former partners.
//! - `Sender::is_quorum_alone`: the node serves without others, as a single voter or a node of a *pair* (two voters) does.
//! - `Leases::serves`: this node has acquired an address. A peer's `lists.holds` are only assigned to it.
//! - `NOTICE` (`pair_times.rs`): how long a node waits for objections to its beacons.
//!
//! A *grant* is the longest time for which a node may serve without renewing its lease.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::{Duration, Instant};
use standin_leases::lists::Addresses;
use standin_leases::{Leases, Mode};

use super::frame::Sender;
use super::pair_times::NOTICE;
use super::senders::{Relation, Senders};
use crate::api::config::AddressConfig;
use crate::api::notice::Notice;
use crate::context::Context;
use crate::quorum::Quorum;
use crate::transport::peers::Peer;

/// How much longer than its sender's grant an answer counts. It must outlast a failover within the other cluster.
const ANSWER_LASTS: Duration = Duration::from_secs(2);
/// So long before an answer expires, the holder's regular beacon is overdue, and the question is repeated.
const ASK_AGAIN: Duration = Duration::from_millis(800);
/// A node that joins hears the holders before it gets their list, so an answer is logged only once it has lasted.
const LOG_AFTER: Duration = Duration::from_secs(1);
/// The shortest interval between two log entries about rivals.
const LOG_EVERY: Duration = Duration::from_secs(10);
/// For so long after its last beacon another cluster may be waiting for the addresses.
const REMEMBERED: Duration = Duration::from_secs(3_600);
/// If this node notices the end of its wait for answers later than this, it has stalled.
const STALL: Duration = Duration::from_millis(10);
/// The interval between questions while this node waits for first answers. That wait lasts for [`NOTICE`].
const FIRST_QUESTIONS_EVERY: Duration = Duration(NOTICE.0 / 5);
/// The interval between questions while an answer is about to expire.
const LATER_QUESTIONS_EVERY: Duration = Duration(NOTICE.0 / 2);
/// The most rivals that the log and the status name, so that forged beacons cannot flood them.
const REPORTED_HOLDERS_MAX: usize = 16;

/// A rival's claim to an open address.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Answer {
    holder: Sender,
    /// When the claim expires, unless another beacon renews it.
    until: Instant,
    /// When to log the claim; [`Instant::NEVER`] once it has been logged, or its holder has joined.
    log_at: Instant,
    /// The greatest weight of the beacons that have made or renewed the claim.
    #[cfg_attr(feature = "serde", serde(default))]
    weight: Weight,
    /// How long the holder's lease may last after a beacon.
    #[cfg_attr(feature = "serde", serde(default))]
    grant: Duration,
    /// Whether the holder has joined this cluster since, so that the claim only covers its old lease.
    #[cfg_attr(feature = "serde", serde(default))]
    has_joined: bool,
}

/// What a rival's beacon demands of this node, the weakest demand first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) enum Weight {
    /// This node leaves the address alone if it is open.
    #[default]
    Advisory,
    /// This node acquires nothing of the address's group, even if it is settled: see [`Senders::is_binding`].
    Binding,
    /// This node has lost a conflict, and releases the address's group.
    Prevailing,
}

impl Answer {
    /// Shortens the claim of a holder that has joined this cluster to what may be left of its old lease.
    fn holder_joined(&mut self, now: Instant, own: &Sender) {
        // The leases cover a member from now on, with two exceptions. They do not wait for a lease that the holder has
        // granted itself. And if this node is a quorum alone, they do not wait for one that other voters have granted.
        let may_have_lease = self.holder.is_quorum_alone() || own.is_quorum_alone();
        let lease_end = if may_have_lease { now + self.grant } else { now };

        self.until = self.until.min(lease_end);
        self.has_joined = true;
        self.log_at = Instant::NEVER;
    }

    /// Whether the address only waits for the old lease of a node that is now a member.
    fn only_covers_old_lease(&self) -> bool {
        self.has_joined && self.weight > Weight::Advisory
    }
}

/// When the claim of a beacon that arrives `now`, and states this `grant`, expires.
fn answer_expiry(now: Instant, grant: Duration) -> Instant {
    now + grant + ANSWER_LASTS
}

/// The addresses that this node leaves to one rival.
pub(super) struct RivalClaims {
    /// The rival's node address.
    pub(super) holder: IpAddr,
    pub(super) addresses: Vec<IpAddr>,
}

/// When the first and the last of a run of rivals' beacons arrived. A silence of [`REMEMBERED`] ends a run.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct BeaconRun {
    first: Instant,
    last: Instant,
}

/// Which addresses this node's own cluster holds, by its leases and its peers' heartbeats.
struct OwnCluster<'a> {
    leases: &'a Leases,
    senders: &'a Senders<'a>,
    has_lease: bool,
}

impl OwnCluster<'_> {
    /// Whether this node serves the address, or it is assigned to a member, which may not have added it to an interface yet.
    fn is_served_or_assigned(&self, address: IpAddr) -> bool {
        self.is_served_here(address) || self.any_member(|peer| peer.lists.holds.contains(&address))
    }

    /// Whether this node serves the address, or a member has added it to an interface.
    fn is_served(&self, address: IpAddr) -> bool {
        self.is_served_here(address) || self.any_member(|peer| peer.serves(address))
    }

    /// Whether this node itself has acquired the address.
    fn is_served_here(&self, address: IpAddr) -> bool {
        self.leases.serves(address)
    }

    fn any_member(&self, matches: impl Fn(&Peer) -> bool) -> bool {
        // This node trusts its peers' lists only while it has a lease. A former partner may still serve on its own.
        self.has_lease
            && self
                .senders
                .peers
                .iter()
                .any(|(node, peer)| !self.senders.former.contains(node) && matches(peer))
    }
}

/// What this node knows of other clusters' claims to its addresses.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Rivals {
    /// The open addresses, each with a rival's claim if there is one.
    open: BTreeMap<IpAddr, Option<Answer>>,
    /// All other configured addresses.
    settled: BTreeSet<IpAddr>,
    /// The settled addresses that had no holder at the last [sweep](Self::sweep).
    vacant: BTreeSet<IpAddr>,
    /// When the next sweep is due.
    sweep_at: Instant,
    /// Until when open addresses wait for first answers.
    asks_until: Instant,
    /// Whether that wait may still be [repeated after a stall](Self::repeat_wait_after_stall).
    may_repeat: bool,
    /// When rivals have claimed any of this node's addresses. After a long enough run, this node *knows* a rival.
    heard: Option<BeaconRun>,
    /// The earliest time for the next log entry.
    log_at: Instant,
    /// The addresses that this node does not offer to serve.
    withheld: Addresses,
    /// The addresses that are withheld because of an answer.
    #[cfg_attr(feature = "serde", serde(default))]
    barred: Addresses,
    /// The members of each configured group. A group is served by one node.
    #[cfg_attr(feature = "serde", serde(default))]
    groups: Vec<Vec<IpAddr>>,
    /// When an answer next expires.
    expiry: Option<Instant>,
    /// When [`Self::poll`] has to run next.
    due: Instant,
}

impl Rivals {
    /// Follows a new configuration. New addresses are open, unless they join a settled group.
    pub(super) fn configure(&mut self, now: Instant, configured: &[&AddressConfig]) {
        self.configure_groups(configured);

        let addresses: BTreeSet<IpAddr> = configured.iter().map(|config| config.address).collect();
        self.settled.retain(|address| addresses.contains(address));
        self.open.retain(|address, _| addresses.contains(address));
        for address in addresses.difference(&self.settled) {
            self.open.entry(*address).or_default();
        }

        self.wait_for_answers(now);
    }

    /// Notes the groups, and settles the new members of those that have a settled address.
    fn configure_groups(&mut self, configured: &[&AddressConfig]) {
        let mut groups: BTreeMap<_, Vec<IpAddr>> = BTreeMap::new();
        let mut settled_groups = BTreeSet::new();
        for config in configured {
            let Some(name) = &config.group else { continue };
            groups.entry(name).or_default().push(config.address);
            if self.settled.contains(&config.address) {
                settled_groups.insert(name);
            }
        }

        // A group would leave a holder that withholds its new member, so that member is settled at once.
        for name in settled_groups {
            self.settled.extend(groups[name].iter().filter(|address| !self.open.contains_key(address)));
        }
        self.groups = groups.into_values().collect();
    }

    /// Makes the open addresses wait for answers, since this node may have missed some.
    pub(super) fn wait_for_answers(&mut self, now: Instant) {
        self.asks_until = self.asks_until.max(now + NOTICE);
        self.may_repeat = true;
        self.due = now;
    }

    /// Forgets all answers and opens all addresses, because this node is in another cluster now, or its quorum was forced.
    pub(super) fn start_over(&mut self, now: Instant) {
        for answer in self.open.values_mut() {
            *answer = None;
        }
        self.reopen(now);
    }

    /// Asks again after this node's lease has ended.
    pub(super) fn lease_ended(&mut self, now: Instant, mode: Mode) {
        // A known rival may have taken the settled addresses meanwhile. A single voter always asks for them: its next lease
        // begins at once, and it does not listen first as a pair does.
        if mode == Mode::Single || self.knows_rival(now) {
            self.reopen(now);
        } else {
            self.wait_for_answers(now);
        }
    }

    /// Opens all addresses, and waits for answers.
    pub(super) fn reopen(&mut self, now: Instant) {
        for address in core::mem::take(&mut self.settled) {
            self.open.insert(address, None);
        }
        self.wait_for_answers(now);
    }

    /// Opens all addresses, and waits for answers for longer than usual.
    pub(super) fn reopen_for(&mut self, now: Instant, wait: Duration) {
        self.asks_until = now + wait;
        self.reopen(now);
    }

    /// Makes a poll due, because the holders in this cluster, or its node list, may have changed.
    pub(super) const fn request_poll(&mut self) {
        self.due = Instant::START;
    }

    /// Records a beacon in which a rival claims one of this node's addresses. `grant` is the one that the beacon states.
    pub(super) fn record_claim(
        &mut self,
        now: Instant,
        address: IpAddr,
        holder: Sender,
        grant: Duration,
        weight: Weight,
    ) {
        self.record_rival_heard(now);

        // An advisory claim to a settled address has no effect, so a forged beacon delays no failover of a majority.
        if weight > Weight::Advisory && self.settled.remove(&address) {
            self.open.insert(address, None);
        }
        let Some(answer) = self.open.get_mut(&address) else { return };
        let previous = *answer;

        // A poll has to bar the address: at once if the claim demands more than before.
        let previous_weight = previous.map_or(Weight::Advisory, |previous| previous.weight);
        if weight > previous_weight {
            self.due = now;
        } else if previous.is_none() {
            // Until the wait for first answers ends, the address is withheld anyway.
            self.due = self.due.min(self.asks_until.max(now));
        }

        let log_at = match previous {
            Some(previous) if !previous.has_joined => previous.log_at,
            _ => now + LOG_AFTER,
        };
        // A holder that has shortened its timing may still have its longer lease.
        let until = previous.map_or(now, |previous| previous.until).max(answer_expiry(now, grant));
        let weight = weight.max(previous_weight);
        *answer = Some(Answer { holder, until, log_at, weight, grant, has_joined: false });
    }

    /// Extends the run of rivals' beacons, or begins a new one.
    fn record_rival_heard(&mut self, now: Instant) {
        let first = match self.heard {
            Some(run) if now.since(run.last) < REMEMBERED => run.first,
            _ => now,
        };
        self.heard = Some(BeaconRun { first, last: now });
    }

    /// Renews a claim whose holder now marks the address as wanted, as a node of a pair does while it releases an address.
    pub(super) fn renew_claim(&mut self, now: Instant, address: IpAddr, sender: &Sender, grant: Duration) {
        if let Some(Some(answer)) = self.open.get_mut(&address)
            && answer.holder.is_same_daemon(sender)
        {
            answer.until = answer.until.max(answer_expiry(now, grant));
        }
    }

    /// Leaves an address to the other node of a pair that has just ended, for as long as its last beacon counts.
    ///
    /// If the address has an answer already, the later expiry and the greater weight count, so that neither host is cut short.
    pub(super) fn inherit_block(&mut self, now: Instant, address: IpAddr, holder: Sender, until: Instant) {
        let earlier = self.open.get(&address).copied().flatten();
        let until = earlier.map_or(until, |earlier| earlier.until.max(until));
        let answer = Answer {
            holder,
            until,
            log_at: earlier.map_or(now + LOG_AFTER, |earlier| earlier.log_at),
            weight: earlier.map_or(Weight::Binding, |earlier| earlier.weight.max(Weight::Binding)),
            grant: until.since(now),
            has_joined: false,
        };

        self.settled.remove(&address);
        self.open.insert(address, Some(answer));
        self.due = now;
    }

    /// Whether [`Self::poll`] has to run.
    pub(super) fn is_due(&self, now: Instant) -> bool {
        now >= self.due || self.is_sweep_due(now)
    }

    /// Only a known rival can be waiting for an address that this cluster gives up.
    fn is_sweep_due(&self, now: Instant) -> bool {
        self.knows_rival(now) && now >= self.sweep_at
    }

    /// Decides which addresses are open, barred and withheld. To be called when [due](Self::is_due).
    ///
    /// Unless the caller `can_ask` by beacons, no address waits for first answers. Returns whether the withheld addresses
    /// have changed, this call has changed the number of asked ones, or a rival was logged. The asked ones are only counted.
    #[inline(never)]
    pub(super) fn poll(
        &mut self,
        cx: &mut Context<'_>,
        senders: &Senders<'_>,
        can_ask: bool,
        quorum: &Quorum,
    ) -> bool {
        let now = cx.now;
        let leases = quorum.leases();
        let cluster = OwnCluster { leases, senders, has_lease: leases.lease_end().is_some() };
        let asked_before = self.asked().count();

        // Expiry comes first, because the weight of an answer can keep an address from settling.
        self.expire_answers(now, senders);
        self.settle(now, &cluster);
        if self.is_sweep_due(now) {
            self.sweep(now, &cluster);
        }

        let has_logged = cluster.has_lease && self.log_new_answers(cx);

        // This may extend the wait, and it reads `withheld` as the previous poll has left it.
        self.repeat_wait_after_stall(now);
        let is_waiting = can_ask && self.awaits_first_answers(now);
        self.schedule_poll(now, is_waiting);

        // `compute_withheld` reads the new `barred`.
        self.barred = self.compute_barred(leases);
        let withheld = self.compute_withheld(leases, is_waiting);
        let has_withheld_changed = withheld != self.withheld;
        self.withheld = withheld;

        has_withheld_changed || self.asked().count() != asked_before || has_logged
    }

    /// Drops the answers that have expired, after shortening those whose holders are no longer rivals.
    fn expire_answers(&mut self, now: Instant, senders: &Senders<'_>) {
        for claim in self.open.values_mut() {
            let Some(answer) = claim else { continue };
            if senders.relation(&answer.holder) != Relation::Rival {
                answer.holder_joined(now, senders.own);
            }
            if now >= answer.until {
                *claim = None;
            }
        }
    }

    /// Settles the open addresses that have found a holder in this cluster.
    ///
    /// A settled address loses its answer, and is no longer asked for or withheld, so this node can take it over at once. The
    /// weightier the answer, the stricter the condition. A missing answer is treated as `Advisory`.
    fn settle(&mut self, now: Instant, cluster: &OwnCluster<'_>) {
        let newly_settled = self.open.extract_if(.., |&address, answer| {
            match answer.map_or(Weight::Advisory, |answer| answer.weight) {
                // A leader may withdraw an assignment before its node has added the address, so a mere assignment does not
                // cut the wait for answers short.
                Weight::Advisory if now < self.asks_until => cluster.is_served(address),
                Weight::Advisory => cluster.is_served_or_assigned(address),
                // The claim must keep this node from taking over, even while a member serves the address.
                Weight::Binding => cluster.is_served_here(address),
                // This node has to release the address, so it must stay barred even while this node still serves it.
                Weight::Prevailing => false,
            }
        });
        self.settled.extend(newly_settled.map(|(address, _)| address));
    }

    /// Reopens the settled addresses that have had no holder at two sweeps in a row.
    ///
    /// This cluster has given them up, as in a migration, so a rival may serve them by now. Sweeps are further apart than a
    /// failover takes.
    fn sweep(&mut self, now: Instant, cluster: &OwnCluster<'_>) {
        let given_up = self.settled.extract_if(.., |address| {
            self.vacant.contains(address) && !cluster.is_served_or_assigned(*address)
        });
        self.open.extend(given_up.map(|address| (address, None)));

        self.vacant =
            self.settled.iter().copied().filter(|address| !cluster.is_served_or_assigned(*address)).collect();
        self.sweep_at = now + ANSWER_LASTS + cluster.leases.longest_grant().times(2);
    }

    /// Logs the rivals if some answer has lasted long enough and has not been logged yet. Returns whether it has done so.
    fn log_new_answers(&mut self, cx: &mut Context<'_>) -> bool {
        let mut has_new_answer = false;
        for answer in self.open.values_mut().flatten() {
            if cx.now >= answer.log_at.max(self.log_at) {
                answer.log_at = Instant::NEVER;
                has_new_answer = true;
            }
        }

        if has_new_answer {
            self.log_at = cx.now + LOG_EVERY;
            for RivalClaims { holder, addresses } in self.claims_by_holder() {
                cx.notice(Notice::OtherCluster { addresses, at: holder });
            }
        }
        has_new_answer
    }

    /// Waits for first answers again if this node has stalled at the end of that wait, since answers may be unread.
    fn repeat_wait_after_stall(&mut self, now: Instant) {
        if now < self.asks_until {
            return;
        }

        let has_stalled = now.since(self.asks_until) > STALL;
        if self.may_repeat && has_stalled && !self.withheld.is_empty() {
            self.asks_until = now + NOTICE;
        }
        // An overloaded node would never acquire anything if it repeated the wait more than once.
        self.may_repeat = false;
    }

    /// Sets `expiry` and `due`. `is_waiting`: open addresses are withheld until the wait for first answers ends.
    fn schedule_poll(&mut self, now: Instant, is_waiting: bool) {
        self.expiry = self.open.values().flatten().map(|answer| answer.until).min();
        self.due = if is_waiting {
            self.asks_until
        } else if let Some(expiry) = self.expiry {
            // Before it expires, an answer may have to be logged or asked for again.
            expiry.min(now + NOTICE)
        } else {
            Instant::NEVER
        };
    }

    /// The addresses that have an answer, and the members of their groups as far as its [`Weight`] demands.
    fn compute_barred(&self, leases: &Leases) -> Addresses {
        let mut barred: Vec<IpAddr> =
            self.open.iter().filter(|(_, answer)| answer.is_some()).map(|(address, _)| *address).collect();

        if !barred.is_empty() {
            for group in &self.groups {
                let answers = group.iter().filter_map(|address| self.answer(*address));
                match answers.map(|answer| answer.weight).max() {
                    None | Some(Weight::Advisory) => {}
                    Some(Weight::Binding) => {
                        barred.extend(group.iter().filter(|address| !leases.serves(**address)));
                    }
                    Some(Weight::Prevailing) => barred.extend(group),
                }
            }
        }
        barred.into_iter().collect()
    }

    /// The barred addresses, and the open ones while this node `is_waiting` for first answers.
    fn compute_withheld(&self, leases: &Leases, is_waiting: bool) -> Addresses {
        // `keeps`: the address has stayed on this host, fenced, after its lease expired. Such an address does not wait.
        let mut withheld: Addresses =
            self.open.keys().copied().filter(|address| is_waiting && !leases.keeps(*address)).collect();
        withheld.merge(&self.barred);
        withheld
    }

    fn answer(&self, address: IpAddr) -> Option<&Answer> {
        self.open.get(&address)?.as_ref()
    }

    /// Whether a rival holds an address, and its next beacon is not overdue.
    pub(super) fn is_held_elsewhere(&self, now: Instant, address: IpAddr) -> bool {
        self.answer(address).is_some_and(|answer| now + ASK_AGAIN < answer.until)
    }

    /// The members of each configured group.
    pub(super) fn groups(&self) -> &[Vec<IpAddr>] {
        &self.groups
    }

    /// The addresses that this node has to leave to a rival, as of the last poll.
    pub(super) const fn barred(&self) -> &Addresses {
        &self.barred
    }

    /// The addresses that this node must not offer to serve, as of the last poll. They include the barred ones.
    pub(super) const fn withheld(&self) -> &Addresses {
        &self.withheld
    }

    /// Whether another cluster may be waiting for this one's addresses. A short run of beacons, as during a join, does not count.
    fn knows_rival(&self, now: Instant) -> bool {
        self.heard
            .is_some_and(|run| run.last.since(run.first) >= LOG_AFTER && now.since(run.last) < REMEMBERED)
    }

    /// Whether some address waits for first answers.
    fn awaits_first_answers(&self, now: Instant) -> bool {
        now < self.asks_until && !self.open.is_empty()
    }

    /// The interval between questions, if the regular beacons are too few.
    pub(super) fn urgent_interval(&self, now: Instant) -> Option<Duration> {
        if self.awaits_first_answers(now) {
            Some(FIRST_QUESTIONS_EVERY)
        } else if self.expiry.is_some_and(|expiry| now + ASK_AGAIN >= expiry) {
            Some(LATER_QUESTIONS_EVERY)
        } else {
            None
        }
    }

    /// The addresses that this node's beacons ask for: the open ones, except those that only wait for a member's old lease.
    pub(super) fn asked(&self) -> impl Iterator<Item = IpAddr> {
        self.open
            .iter()
            .filter(|(_, answer)| !answer.as_ref().is_some_and(Answer::only_covers_old_lease))
            .map(|(address, _)| *address)
    }

    /// What this node leaves to each rival.
    pub(super) fn claims_by_holder(&self) -> Vec<RivalClaims> {
        let mut by_holder: BTreeMap<IpAddr, Vec<IpAddr>> = BTreeMap::new();
        for (address, answer) in &self.open {
            if let Some(answer) = answer
                && !answer.has_joined
            {
                by_holder.entry(answer.holder.address).or_default().push(*address);
            }
        }
        by_holder
            .into_iter()
            .take(REPORTED_HOLDERS_MAX)
            .map(|(holder, addresses)| RivalClaims { holder, addresses })
            .collect()
    }

    pub(super) const fn next_deadline(&self) -> Instant {
        self.due
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{host, second};

    fn sender(number: u8) -> Sender {
        Sender {
            address: host(number),
            list_name: 50,
            founded: 1_000,
            version: (5, 0),
            is_paired: true,
            needs_majority: false,
            has_partner: false,
            daemon: number.into(),
            pair: 0,
        }
    }

    /// The answer after a rival's claim at the start, and then a former partner's block that lasts `until`.
    fn after_block(weight: Weight, until: Instant) -> Answer {
        let address = host(100);
        let mut rivals = Rivals::default();
        rivals.open.insert(address, None);

        rivals.record_claim(second(0), address, sender(3), Duration::from_secs(1), weight);
        rivals.inherit_block(second(1), address, sender(2), until);
        rivals.open[&address].unwrap()
    }

    #[test]
    fn a_former_partners_block_outlasts_an_earlier_answer() {
        let answer = after_block(Weight::Advisory, second(10));

        assert_eq!(answer.until, second(10));
        assert_eq!(answer.weight, Weight::Binding);
    }

    #[test]
    fn a_former_partners_block_does_not_weaken_an_earlier_answer() {
        let answer = after_block(Weight::Prevailing, second(2));

        assert_eq!(answer.until, second(1) + ANSWER_LASTS);
        assert_eq!(answer.weight, Weight::Prevailing);
    }
}
