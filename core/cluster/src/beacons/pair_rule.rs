//! When a node of a pair may acquire an address. This rule prevents split brain between two nodes.
//!
//! A node is *apart* once heartbeats have not passed in both directions for one *grant*, which is the longest time for
//! which a node may serve without renewing its lease. It then leads itself. Since each node may be a leader, an assignment
//! is not enough. A node acquires an assigned address in one of two ways:
//!
//! - **With consent.** Each heartbeat *echoes* the number of the last one from the other node. The partner has echoed a
//!   recent heartbeat that named the address, and does not name the address itself.
//! - **After notice.** This node's beacons have marked the address as wanted for [`Times::notice`], and nothing *blocks*
//!   it. A beacon or heartbeat of the partner blocks the addresses that it names, with their groups, for one grant. Where
//!   beacons have never passed, the [track record](super::track_record) rules this way out for some addresses.
//!
//! # Why only one node holds an address
//!
//! 1. Both nodes name an address before they take it, so the later one hears the earlier one during its notice. If both
//!    want it at once, the higher node address gives way (`PairRule::hear_wanted`).
//! 2. A node extends its fence only after it has sent a beacon ([`PairRule::confirm`]). So each block outlasts the lease
//!    of the holder that has caused it.
//! 3. Consent expires at least one notice before the block that the echoed heartbeat has caused at the partner. So this
//!    node's beacons continue that block in time.
//! 4. A node that may have missed beacons blocks the addresses for itself for one grant ([`PairRule::listen`]).
//!
//! If heartbeats and beacons are both lost, both nodes can hold an address. That is a *conflict*, and one of the nodes ends
//! it as soon as beacons pass again (`pair_conflict.rs`).
//!
//! `docs/development/beacons.md` has the details. `tests/simulation/leases/pair_rule.rs` model-checks the rule.
//!
//! # Where the rest is
//!
//! This file only decides. `partner.rs` feeds it with heartbeats, polls it, and has the leases acquire and release.
//! `receiving.rs` passes the partner's beacons in, and `sending.rs` sends the marks. The submodule `own_state` copies this
//! node's state in, and `queries` only reads. Each `Slot` (`pair_slot.rs`) is the state of one address. A `Mark`
//! (`frame.rs`) is what a beacon says of it: held, wanted, or that its sender stands by with some `Fitness`, which is how well
//! it could serve the address (greater is better). A *group* is a set of addresses that move together.
//!
//! The *fence* silences this node's addresses when its lease ends. A *flush* has the host deliver the beacons that have
//! already arrived. A `Plant` is a bug that a test switches on; in production `plants.has(..)` is false.
//!
//! While the holder's beacons arrive, a standby that has stalled listens for one grant before it takes an address. With several
//! stalls a second, it therefore never takes an address that the holder has given up.

mod own_state;
mod queries;

use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::sorted::SortedMap;
use standin_base::time::{Duration, Instant};
use standin_leases::lists::{Addresses, Lists};
use standin_leases::{Plant, Plants};

use super::frame::{Fitness, Mark};
use super::pair_conflict::{Conflict, Contest};
use super::pair_slot::Slot;
pub use super::pair_times::Times;

/// What the rule needs to know of the leases.
#[derive(Clone, Copy, Debug)]
pub struct Situation {
    /// The intervals of the rule.
    pub times: Times,
    /// From when on this node leads itself, unless heartbeats pass in both directions before.
    pub apart_at: Instant,
    /// The number of this node's last heartbeat that did not name all assigned addresses.
    pub assigned_after: u64,
}

impl Situation {
    fn is_apart(&self, now: Instant) -> bool {
        now >= self.apart_at
    }

    fn longer_grant(&self, partner_grant: Duration) -> Duration {
        partner_grant.max(self.times.grant)
    }
}

/// What the caller has to do after a [poll](PairRule::poll).
#[derive(Debug, Default)]
pub struct Steps {
    /// The addresses to acquire.
    pub acquire: Vec<IpAddr>,
    /// The addresses to release, although they are assigned.
    pub release: Vec<IpAddr>,
    /// The released addresses that the partner holds or stands by for.
    pub yielded: Vec<IpAddr>,
    /// The addresses to announce again, because the partner has or had them too.
    pub announce: Vec<IpAddr>,
    /// The addresses that the partner has begun or ceased to serve.
    pub partner_changed: Vec<IpAddr>,
    /// Deliver all beacons that have arrived, then call [`PairRule::flushed`].
    pub flush: bool,
    /// [`PairRule::marks`] or [`PairRule::may_hold`] has changed.
    pub changed: bool,
}

/// What a beacon of the partner states beside its addresses.
#[derive(Clone, Copy, Debug)]
pub struct Heard {
    /// The partner's grant.
    pub grant: Duration,
    /// The partner receives this node's beacons.
    pub is_mutual: bool,
}

/// Whether a mark of the partner calls for a beacon of this node ahead of its schedule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reply {
    /// The partner has to learn that this node holds the address.
    AtOnce,
    /// The next regular beacon is soon enough.
    NotNeeded,
}

/// Addresses that move together, each with its state.
type Group = Vec<(IpAddr, Slot)>;

/// Where the slot of an address is: `groups[group][place]`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Position {
    group: usize,
    place: usize,
}

/// A heartbeat of this node that the partner has echoed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Echo {
    number: u64,
    sent_at: Instant,
}

/// Beacons that have been handed to the host, which may not have sent them yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Unconfirmed {
    handed_over_at: Instant,
    /// The end of the lease at that time.
    lease_end: Option<Instant>,
}

/// What one poll has found to be true of all addresses of a group.
struct GroupVerdict {
    /// This node is apart, so it leads itself.
    is_apart: bool,
    /// The partner has recently echoed a heartbeat that named all assigned addresses.
    has_consent: bool,
    /// The partner's daemon has died after a recent echo, so its addresses need no notice.
    is_vacated: bool,
    /// The end of the last block on any address of the group.
    blocked_until: Instant,
    /// When this node begins to give notice, even without an assignment.
    wants_from: Instant,
    /// This node leaves the group to its partner.
    gives_way: bool,
    /// This node must not hold the group, because it gives way or cannot keep its partner blocked.
    must_release: bool,
    /// Since when this node has held any address of the group, or else now.
    held_since: Instant,
    /// How well this node could serve the group.
    fitness: Fitness,
}

/// One node's state.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct PairRule {
    /// This node has the lower node address, and wins ties.
    is_lower: bool,
    /// The bugs that a test has planted; none in production.
    plants: Plants,
    groups: Vec<Group>,
    index: SortedMap<IpAddr, Position>,
    /// The addresses that the partner's last heartbeat has named.
    claims: Addresses,
    /// Until when `claims` blocks.
    claimed_until: Instant,
    /// This node has listened after a stall, and has had no heartbeat or beacon of the partner since.
    #[cfg_attr(feature = "serde", serde(default))]
    has_listened: bool,
    /// The echo in the partner's last heartbeat.
    echo: Option<Echo>,
    /// The daemon that sent that heartbeat has died.
    partner_is_dead: bool,
    /// The cluster is paused, so checks move no address.
    #[cfg_attr(feature = "serde", serde(default))]
    is_paused: bool,
    /// All beacons that had arrived by this time have been heard.
    flushed_at: Instant,
    /// When the flush that is under way was requested.
    flushing: Option<Instant>,
    /// The last beacons, until a later input shows that the host has sent them.
    unconfirmed: Option<Unconfirmed>,
    /// The end of the last lease whose beacon is known to have been sent in time.
    fence_end: Option<Instant>,
    /// Some address is assigned but not acquired.
    is_waiting: bool,
    /// The notice for some address is running.
    gives_notice: bool,
    /// Nothing is to be done until the lists change, or the partner falls silent.
    is_idle: bool,
    /// When the next poll has to visit the addresses. It is ignored while `is_idle` is set.
    due: Instant,
}

// The addresses, and listening for them.
impl PairRule {
    /// A node without addresses. `is_lower`: its node address is lower than its partner's.
    #[must_use]
    pub fn new(is_lower: bool, plants: Plants) -> Self {
        Self { is_lower, plants, ..Self::default() }
    }

    /// Sets the addresses, by group. Known ones keep their state. The caller must [`listen`](Self::listen) for new ones.
    pub fn configure(&mut self, groups: Vec<Vec<IpAddr>>) {
        self.groups = groups.into_iter().map(|addresses| self.with_slots(addresses)).collect();

        let positions = self.groups.iter().enumerate().flat_map(|(group, slots)| {
            slots.iter().enumerate().map(move |(place, (address, _))| (*address, Position { group, place }))
        });
        self.index = positions.collect();
    }

    fn with_slots(&self, addresses: Vec<IpAddr>) -> Group {
        addresses
            .into_iter()
            .map(|address| (address, self.slot(address).cloned().unwrap_or_default()))
            .collect()
    }

    /// Blocks the affected addresses as if the partner held them, because this node may have missed beacons.
    pub fn listen(&mut self, until: Instant, is_affected: impl Fn(IpAddr) -> bool) {
        if self.plants.has(Plant::PairDoesNotListen) {
            return;
        }

        for (address, slot) in self.groups.iter_mut().flatten() {
            if is_affected(*address) {
                slot.block(until);
                slot.defer_notice(until);
            }
        }
        self.request_poll();
    }

    /// Blocks all addresses, because this node has stalled and may have lost a renewal of the partner.
    ///
    /// This happens only once for each silence of the partner, or an overloaded node would never take over.
    pub fn listen_after_stall(&mut self, until: Instant) {
        if self.has_listened || self.plants.has(Plant::StallCountsAsSilence) {
            return;
        }

        self.has_listened = true;
        for (_, slot) in self.groups.iter_mut().flatten() {
            slot.block(until);
            slot.defer_notice(until);
        }
        self.request_poll();
    }
}

// Inputs from the partner.
impl PairRule {
    /// Takes in the partner's newest heartbeat, which blocks the addresses that it names `until` the given time.
    ///
    /// `lists` is given if the partner's lists have changed. `echo` is the number of the echoed heartbeat of this node, and
    /// when that was sent. Returns whether the partner names a new address, for which it awaits consent.
    pub fn hear_heartbeat(
        &mut self,
        until: Instant,
        lists: Option<&Lists>,
        echo: Option<(u64, Instant)>,
    ) -> bool {
        self.claimed_until = self.claimed_until.max(until);
        self.echo = echo.map(|(number, sent_at)| Echo { number, sent_at });
        self.partner_is_dead = false;
        self.has_listened = false;
        self.request_poll();

        let Some(lists) = lists else { return false };
        let names_new_address = lists.holds.iter().any(|address| !self.claims.contains(address));
        // `holds` are the addresses that are assigned to the partner. One that is leaving may still answer there too.
        self.claims = lists.holds.clone();
        self.claims.merge(&lists.leaving);
        names_new_address
    }

    /// The daemon that sent the partner's newest heartbeat has died, and its addresses are silent.
    ///
    /// Its successor listens first. So for as long as the last echo counts, this is consent to everything.
    pub fn partner_died(&mut self) {
        self.claims.clear();
        for (_, slot) in self.groups.iter_mut().flatten() {
            slot.forget_partner_hold();
        }
        self.partner_is_dead = true;
        self.request_poll();
    }

    /// A beacon of the partner has ended its silence, even if it names no address.
    pub const fn hear_beacon(&mut self) {
        self.has_listened = false;
    }

    /// Takes in one address of the partner's beacon.
    pub fn hear_mark(
        &mut self,
        now: Instant,
        address: IpAddr,
        mark: Mark<Duration>,
        heard: Heard,
        situation: &Situation,
    ) -> Reply {
        let Some(&position) = self.index.get(&address) else { return Reply::NotNeeded };

        // A poll visits every address, so a mark that only extends a time waits for the timer.
        if !self.is_routine(now, position, mark, heard) {
            self.request_poll();
        }

        let longer_grant = situation.longer_grant(heard.grant);
        match mark {
            Mark::Held(age) => {
                let slot = self.slot_mut(position);
                slot.block(now + heard.grant);
                slot.defer_notice(now + longer_grant);
                slot.record_partner_hold(now, age, heard.grant);

                if self.believes_conflict(address, situation.is_apart(now)) {
                    self.hear_conflict(now, position, age, heard, situation)
                } else {
                    Reply::NotNeeded
                }
            }
            Mark::Wanted => self.hear_wanted(position, now + heard.grant, now + longer_grant),
            Mark::Standby | Mark::Ready | Mark::Outweighed | Mark::Impaired => {
                // A partner that does not hear this node would not learn that it has been left the address.
                if heard.is_mutual
                    && let Some(fitness) = mark.fitness()
                {
                    self.slot_mut(position).record_partner_standby(fitness, now + longer_grant);
                }
                Reply::NotNeeded
            }
            // That question concerns other clusters, and `receiving.rs` answers it.
            Mark::Asked => Reply::NotNeeded,
        }
    }

    /// Whether a mark of the partner leaves the last poll's decisions as they are.
    fn is_routine(&self, now: Instant, position: Position, mark: Mark<Duration>, heard: Heard) -> bool {
        let group = &self.groups[position.group];
        let (_, slot) = &group[position.place];
        match mark {
            Mark::Held(_) => {
                // The partner renews an address that this node already leaves to it.
                slot.partner_serves && slot.neither_holds_nor_wants() && !slot.is_free
            }
            Mark::Wanted => {
                // This node keeps the address anyway. In a larger group, the block could affect the other members.
                let is_sole_holder = slot.is_held() && !slot.partner_serves && slot.conflict.is_none();
                group.len() == 1 && is_sole_holder
            }
            Mark::Standby | Mark::Ready | Mark::Outweighed | Mark::Impaired => {
                let is_known =
                    now < slot.partner_stands_by_until && Some(slot.partner_fitness) == mark.fitness();
                is_known || !heard.is_mutual
            }
            Mark::Asked => true,
        }
    }

    /// The partner wants an address. If this node holds it, it has to object.
    fn hear_wanted(&mut self, position: Position, blocked_until: Instant, defers_until: Instant) -> Reply {
        if self.plants.has(Plant::WantsBlockNothing) {
            return Reply::NotNeeded;
        }

        // If both nodes want the address, both are blocked. Only the higher one stops wanting it, so that the block at the
        // lower one runs out.
        let is_lower = self.is_lower;
        let slot = self.slot_mut(position);
        slot.block(blocked_until);
        if !is_lower {
            slot.defer_notice(defers_until);
        }
        slot.forget_partner_hold();
        if slot.is_held() { Reply::AtOnce } else { Reply::NotNeeded }
    }

    /// The partner holds an address. If this node does too, decides whether this node has lost the conflict.
    fn hear_conflict(
        &mut self,
        now: Instant,
        position: Position,
        partner_age: Duration,
        heard: Heard,
        situation: &Situation,
    ) -> Reply {
        let (_, slot) = &mut self.groups[position.group][position.place];
        let Some(held_since) = slot.held_since() else { return Reply::NotNeeded };
        let contest = Contest {
            own_age: now.since(held_since),
            partner_age,
            partner_keeps: slot.link.partner_keeps,
            is_lower: self.is_lower,
            is_apart: situation.is_apart(now),
            is_mutual: heard.is_mutual,
            longer_grant: situation.longer_grant(heard.grant),
            times: situation.times,
        };

        let is_new = slot.conflict.is_none();
        let conflict = slot.conflict.get_or_insert(Conflict::begin(now, &contest));
        conflict.judge(now, &contest, self.plants);
        // A conflict has to be followed even while heartbeats pass.
        self.is_idle = false;

        // The reply lets the partner learn of the conflict.
        if is_new || heard.is_mutual { Reply::AtOnce } else { Reply::NotNeeded }
    }

    /// Whether beacons can show that both nodes hold an address. While heartbeats pass, the last one has to name it too, so
    /// that a forged beacon cannot make a holder yield.
    fn believes_conflict(&self, address: IpAddr, is_apart: bool) -> bool {
        is_apart || self.claims.contains(&address)
    }
}

// Inputs from the host, which sends and receives the beacons.
impl PairRule {
    /// Beacons with the current [`marks`](Self::marks) have been handed to the host. Each heartbeat needs that.
    pub fn sending(&mut self, now: Instant, lease_end: Option<Instant>) {
        self.unconfirmed = Some(Unconfirmed { handed_over_at: now, lease_end });

        // A renewal has to wait for `confirm`. The first lease renews nothing.
        if self.fence_end.is_none() || self.plants.has(Plant::LateBeaconRenews) {
            self.fence_end = lease_end;
        }
    }

    /// Extends the fence, now that the host has sent the last beacons. To be called first with each input.
    ///
    /// If the fence has closed meanwhile, returns when it did. The caller must then end the lease: the beacons may have left
    /// after the partner's block had run out, so their renewal does not count.
    pub fn confirm(&mut self, now: Instant) -> Option<Instant> {
        if let Some(end) = self.fence_end
            && now >= end
        {
            self.fence_end = None;
            self.unconfirmed = None;
            return Some(end);
        }

        // Only an input with a later time shows that the host has carried out the jobs of the earlier one.
        if let Some(sent) = self.unconfirmed.take_if(|beacons| now > beacons.handed_over_at) {
            self.fence_end = sent.lease_end;
            if self.gives_notice {
                self.start_notices(now);
            }
        }
        None
    }

    /// A notice counts from the time by which its first beacon is known to have been sent.
    fn start_notices(&mut self, now: Instant) {
        for (_, slot) in self.groups.iter_mut().flatten() {
            slot.start_notice_if_wanted(now);
        }
        self.request_poll();
    }

    /// The flush that [`Steps::flush`] has asked for is complete.
    pub fn flushed(&mut self) {
        if let Some(requested_at) = self.flushing.take() {
            self.flushed_at = requested_at;
        }
        self.request_poll();
    }
}

// The decision.
impl PairRule {
    /// Decides which addresses to acquire and release, and what this node's beacons say.
    pub fn poll(&mut self, now: Instant, situation: &Situation) -> Steps {
        // Without beacons there is nothing to flush or to confirm.
        if !situation.times.has_beacons() {
            self.flushed_at = now;
            self.unconfirmed = None;
            self.fence_end = None;
        }

        // A notice begins before this node is apart, so that it adds nothing to a failover.
        let notice_start = situation.times.notice_start(situation.apart_at);
        let mut steps = Steps::default();
        if self.is_idle && now < notice_start {
            self.due = notice_start;
            return steps;
        }
        if !self.is_idle && now < self.due {
            return steps;
        }

        // The addresses set these three again.
        self.is_waiting = false;
        self.gives_notice = false;
        self.due = Instant::NEVER;

        // The groups are taken out so that `poll_group` can borrow `self`. It must not look up slots meanwhile.
        let mut groups = core::mem::take(&mut self.groups);
        for group in &mut groups {
            self.poll_group(now, group, situation, &mut steps);
        }
        self.groups = groups;

        self.wake_at(now, notice_start);
        self.wake_at(now, situation.apart_at);
        self.is_idle = now < notice_start
            && !self.is_waiting
            && !self.groups.iter().flatten().any(|(_, slot)| slot.needs_polls());

        // Only one flush runs at a time.
        if self.flushing.is_some() {
            steps.flush = false;
        } else if steps.flush {
            self.flushing = Some(now);
        }
        steps
    }

    fn poll_group(&mut self, now: Instant, group: &mut Group, situation: &Situation, steps: &mut Steps) {
        let verdict = self.judge_group(now, group, situation);

        for (address, slot) in group {
            let before = (slot.mark, slot.is_free, slot.is_defended);
            let is_believed = self.believes_conflict(*address, verdict.is_apart);
            self.decide_address(now, *address, slot, &verdict, &situation.times, steps);
            // This and the calls below read the mark that `decide_address` has just set.
            slot.update_defence(now, is_believed);
            steps.changed |= before != (slot.mark, slot.is_free, slot.is_defended);

            if let Some(due) = slot.poll_partner_service(now, *address, verdict.is_apart, steps) {
                self.wake_at(now, due);
            }
            if let Some(due) = slot.poll_conflict(now, *address, is_believed, steps) {
                self.wake_at(now, due);
            }
        }
    }

    /// Finds what applies to all addresses of a group, and schedules a poll for when that changes.
    fn judge_group(&mut self, now: Instant, group: &Group, situation: &Situation) -> GroupVerdict {
        let times = &situation.times;
        let is_apart = situation.is_apart(now);

        // A heartbeat or beacon that names one address blocks its whole group.
        let claimed_until = self.group_claimed_until(group);
        let blocked_until = slots(group).map(|slot| slot.blocked_until).fold(claimed_until, Instant::max);
        let defers_until = slots(group).map(|slot| slot.defers_until).fold(claimed_until, Instant::max);
        let wants_from = times.notice_start(situation.apart_at.max(defers_until));
        self.wake_at(now, wants_from);

        // A group is served only as well as its worst address.
        let fitness = slots(group).map(Slot::fitness).min().unwrap_or_default();
        let outranked_until = self.outranked_until(group, fitness);
        if let Some(until) = outranked_until {
            self.wake_at(now, until);
        }
        let is_outranked = outranked_until.is_some_and(|until| now < until);

        // A lost conflict always counts. The other reasons to give way are left to the leader while heartbeats pass.
        let has_lost_conflict = group
            .iter()
            .any(|(address, slot)| slot.has_lost_conflict() && self.believes_conflict(*address, is_apart));
        // This node cannot make the group work, and the partner's heartbeat names it.
        let is_overtaken = now < claimed_until && slots(group).any(|slot| slot.is_retried && slot.is_held());
        let gives_way = has_lost_conflict || (is_apart && (is_overtaken || is_outranked));

        // Without a carrier no beacon leaves, so only echoed heartbeats block the partner. The group has to go with the
        // last echo, because the kernel would answer as soon as the carrier returns.
        let echo = self.recent_echo(now, times);
        let lacks_carrier = times.has_beacons() && slots(group).any(|slot| slot.lacks_carrier);
        if lacks_carrier
            && let Some(echo) = echo
            && slots(group).any(|slot| slot.is_assigned)
        {
            self.wake_at(now, echo.sent_at + times.consent);
        }

        GroupVerdict {
            is_apart,
            has_consent: echo.is_some_and(|echo| echo.number > situation.assigned_after),
            is_vacated: echo.is_some() && self.partner_is_dead,
            blocked_until,
            wants_from,
            gives_way,
            must_release: gives_way || (lacks_carrier && echo.is_none()),
            held_since: slots(group).filter_map(Slot::held_since).fold(now, Instant::min),
            fitness,
        }
    }

    /// Until when this node, which has `own_fitness`, should leave a group to a partner that stands by with a better one.
    fn outranked_until(&self, group: &Group, own_fitness: Fitness) -> Option<Instant> {
        // While the cluster is paused, a holder that can serve the group keeps it from a better standby.
        let is_kept = self.is_paused && own_fitness >= Fitness::LastResort;
        if is_kept { None } else { partner_is_better_until(group, own_fitness) }
    }

    /// Until when the partner's last heartbeat blocks a group.
    fn group_claimed_until(&self, group: &Group) -> Instant {
        let is_claimed = group.iter().any(|(address, _)| self.claims.contains(address));
        if is_claimed && !self.plants.has(Plant::ConsentBindsNobody) {
            self.claimed_until
        } else {
            Instant::START
        }
    }

    /// Decides whether this node holds one address, wants it, or only stands by. No other code of the rule acquires one.
    fn decide_address(
        &mut self,
        now: Instant,
        address: IpAddr,
        slot: &mut Slot,
        verdict: &GroupVerdict,
        times: &Times,
        steps: &mut Steps,
    ) {
        let was_held = slot.is_held();
        // An address is barred while a host other than the partner holds it.
        let may_hold = !verdict.must_release && !slot.is_barred;

        // A node that is about to lead itself gives notice for all that it offers. It can assign itself only what is free.
        let prepares_takeover =
            may_hold && slot.is_offered() && !slot.needs_consent() && now >= verdict.wants_from;
        let wants = slot.is_assigned || prepares_takeover;

        // The way after notice. The time of the last flush counts, not `now`, because an objection may be waiting unread.
        let free_at = slot.notice_end(now, times).map(|end| end.max(verdict.blocked_until));
        let has_given_notice = wants && free_at.is_some_and(|free_at| self.flushed_at >= free_at);
        slot.is_free = may_hold && !was_held && (has_given_notice || verdict.is_vacated);

        // The way with consent.
        let has_consent = verdict.has_consent && !self.claims.contains(&address);

        let may_acquire = slot.is_assigned && (slot.is_free || has_consent);
        let holds = may_hold && (was_held || may_acquire);
        if holds && !was_held {
            steps.acquire.push(address);
        } else if was_held && !holds {
            // The host has yet to remove the address. The next `follow` reads the real state.
            slot.still_answers = true;
            steps.release.push(address);
            if verdict.gives_way {
                steps.yielded.push(address);
            }
        }

        // An address that is leaving stays wanted, so that it remains blocked at the partner.
        slot.set_mark(if holds {
            Some(Mark::Held(verdict.held_since))
        } else if wants || slot.is_leaving {
            Some(Mark::Wanted)
        } else if verdict.is_apart {
            // No leader compares the two nodes now, so a standby tells the holder how well it could serve.
            verdict.fitness.mark()
        } else {
            None
        });

        self.is_waiting |= slot.is_assigned && !holds;
        let awaits_notice = wants && may_hold && !holds && !slot.is_free;
        if awaits_notice {
            self.gives_notice = true;
            if let Some(free_at) = free_at {
                // Once the time is over, only a flush is missing.
                steps.flush |= now >= free_at;
                self.wake_at(now, free_at);
            }
        }
    }

    /// Makes the next poll visit the addresses, unless the rule is idle. An input that matters even then has to clear
    /// `is_idle` too.
    const fn request_poll(&mut self) {
        self.due = Instant::START;
    }

    /// Schedules a poll for `time`, unless that has passed.
    fn wake_at(&mut self, now: Instant, time: Instant) {
        if time > now {
            self.due = self.due.min(time);
        }
    }
}

// The results of the decision, and lookups.
impl PairRule {
    /// What this node's beacons have to say. An address that is leaving is held without an age.
    pub fn marks(&self) -> impl Iterator<Item = (Mark<Instant>, IpAddr)> {
        self.groups.iter().flatten().filter_map(|(address, slot)| Some((slot.beacon_mark()?, *address)))
    }

    /// Whether this node may assign an address to itself while it leads alone.
    #[must_use]
    pub fn may_hold(&self, address: IpAddr) -> bool {
        self.slot(address).is_some_and(|slot| slot.is_free || slot.is_held())
    }

    /// When the fence has to close at the latest.
    #[must_use]
    pub const fn fence_end(&self) -> Option<Instant> {
        self.fence_end
    }

    /// The last echo, for as long as it can give consent.
    fn recent_echo(&self, now: Instant, times: &Times) -> Option<Echo> {
        self.echo
            .filter(|echo| now < echo.sent_at + times.consent || self.plants.has(Plant::ConsentNeverExpires))
    }

    fn slot(&self, address: IpAddr) -> Option<&Slot> {
        let position = self.index.get(&address)?;
        let (_, slot) = &self.groups[position.group][position.place];
        Some(slot)
    }

    fn slot_mut(&mut self, position: Position) -> &mut Slot {
        let (_, slot) = &mut self.groups[position.group][position.place];
        slot
    }
}

fn slots(group: &Group) -> impl Iterator<Item = &Slot> {
    group.iter().map(|(_, slot)| slot)
}

/// Until when the partner counts as a better holder of a group than this node, which has `own_fitness`.
fn partner_is_better_until(group: &Group, own_fitness: Fitness) -> Option<Instant> {
    // The partner must be heard on each link on which this node is not cut off. If there is none, any link will do.
    // `None` sorts first, so `min` needs a better partner for each address, and `max` for only one.
    let on_working_links = slots(group).filter(|slot| !slot.link.is_demoted);
    on_working_links
        .map(|slot| slot.partner_is_better_until(own_fitness))
        .min()
        .or_else(|| slots(group).map(|slot| slot.partner_is_better_until(own_fitness)).max())
        .flatten()
}
