//! When a node of a pair may acquire an address. The rule trusts no leader, since each node may be one.
//!
//! An assigned address is acquired in one of two ways:
//!
//! - **With consent.** The partner's heartbeat echoes a recent one that named the address, and does not name it itself.
//! - **After notice.** This node's beacons have wanted the address for a while, and neither a beacon nor the last heartbeat
//!   of the partner has named it for one grant. Where beacons have never passed, the [track record](super::track_record)
//!   rules that out for some addresses.
//!
//! `docs/development/beacons.md` explains why that is safe. `tests/simulation/leases/pair_rule.rs` checks this file.

use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::sorted::SortedMap;
use standin_base::time::{Duration, Instant};
use standin_leases::lists::{Addresses, Lists};
use standin_leases::ranks::Rank;
use standin_leases::timing::Timing;
use standin_leases::{Plant, Plants};

use super::frame::{Fitness, Mark};
use super::pair_slot::{Conflict, LinkState, Slot};

/// The notice at `timing = "normal"` and longer ones.
pub(super) const NOTICE: Duration = Duration::from_millis(100);

/// The intervals of the rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Times {
    /// This node's grant.
    pub grant: Duration,
    /// For how long an address is wanted before it is acquired; zero without beacons.
    pub notice: Duration,
    /// The interval between beacons meanwhile.
    pub repeat: Duration,
    /// For how long after a heartbeat was sent its echo counts. With the notice, this is less than the grant.
    pub consent: Duration,
}

impl Times {
    pub(super) fn of(timing: &Timing, has_beacons: bool) -> Self {
        let notice = NOTICE.min(Duration(NOTICE.0 * timing.lease.0 / Timing::NORMAL.lease.0));
        Self {
            grant: timing.grant(),
            notice: notice.times(has_beacons.into()),
            repeat: timing.retry.min(Timing::NORMAL.retry),
            consent: Duration(timing.lease.0 * 4 / 5),
        }
    }
}

/// What the leases know now.
#[derive(Clone, Copy, Debug)]
pub struct Situation {
    /// The intervals.
    pub times: Times,
    /// From when on this node leads itself, unless heartbeats pass in both directions before.
    pub apart_at: Instant,
    /// The number of the last heartbeat that did not name all assigned addresses.
    pub assigned_after: u64,
}

/// What the caller has to do.
#[derive(Debug, Default)]
pub struct Steps {
    /// Acquire these.
    pub acquire: Vec<IpAddr>,
    /// Release these, although they are assigned.
    pub release: Vec<IpAddr>,
    /// Those among them that the partner holds or stands by for.
    pub yielded: Vec<IpAddr>,
    /// Announce these again: the partner has or had them too.
    pub announce: Vec<IpAddr>,
    /// The partner has begun or ceased to serve these.
    pub partner_changed: Vec<IpAddr>,
    /// Deliver all beacons that have arrived, then call [`PairRule::flushed`].
    pub flush: bool,
    /// [`PairRule::marks`] or [`PairRule::may_hold`] has changed.
    pub changed: bool,
}

/// What a beacon of the partner says beside its addresses.
#[derive(Clone, Copy, Debug)]
pub struct Heard {
    /// The partner's grant.
    pub grant: Duration,
    /// The partner receives this node's beacons.
    pub is_mutual: bool,
}

type Group = Vec<(IpAddr, Slot)>;

/// Until when the partner counts as a better holder of a group. It need not be heard where this node is cut off.
fn partner_is_better_until(group: &Group, own: Fitness) -> Instant {
    let until = |(_, slot): &(IpAddr, Slot)| {
        if slot.partner_fitness > own { slot.partner_stands_by_until } else { Instant::START }
    };
    let on_each_link = group.iter().filter(|(_, slot)| !slot.link.is_demoted).map(until).min();
    on_each_link.or_else(|| group.iter().map(until).max()).unwrap_or(Instant::START)
}

/// One node's state.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct PairRule {
    /// This node has the lower node address, and wins ties.
    is_lower: bool,
    plants: Plants,
    groups: Vec<Group>,
    /// Each address's group, and its place in that.
    index: SortedMap<IpAddr, (usize, usize)>,
    /// What the partner's last heartbeat has named, and until when that blocks.
    claims: Addresses,
    claimed_until: Instant,
    /// This node has listened after a stall, and has had no heartbeat or beacon of the partner since.
    #[cfg_attr(feature = "serde", serde(default))]
    has_listened: bool,
    /// The number of this node's heartbeat that it has echoed, and when that was sent.
    echo: Option<(u64, Instant)>,
    partner_is_dead: bool,
    /// Checks move no address.
    #[cfg_attr(feature = "serde", serde(default))]
    is_paused: bool,
    /// All beacons that had arrived by then have been heard.
    flushed_at: Instant,
    flushing: Option<Instant>,
    /// When beacons were last handed to the host, and the lease's end then; until a later input shows that they are sent.
    unconfirmed: Option<(Instant, Option<Instant>)>,
    /// The end of the last lease whose beacon is known to have been sent in time.
    fence_end: Option<Instant>,
    /// Whether some address is assigned but not acquired, and whether some notice is running.
    is_waiting: bool,
    gives_notice: bool,
    /// Nothing is to be done until the lists change, or the partner falls silent.
    is_idle: bool,
    due: Instant,
}

impl PairRule {
    /// A node without addresses. `is_lower`: its node address is lower than its partner's.
    #[must_use]
    pub fn new(is_lower: bool, plants: Plants) -> Self {
        Self { is_lower, plants, ..Self::default() }
    }

    /// Sets the addresses, by group. The caller must [`listen`](Self::listen) for new ones.
    pub fn configure(&mut self, groups: Vec<Vec<IpAddr>>) {
        let with_slot = |address| (address, self.slot(address).cloned().unwrap_or_default());
        self.groups = groups.into_iter().map(|group| group.into_iter().map(with_slot).collect()).collect();
        let places = self.groups.iter().enumerate().flat_map(|(group, all)| {
            all.iter().enumerate().map(move |(place, (address, _))| (*address, (group, place)))
        });
        self.index = places.collect();
    }

    /// This node may have missed beacons, so it treats `these` addresses as the partner's.
    pub fn listen(&mut self, until: Instant, these: impl Fn(IpAddr) -> bool) {
        if !self.plants.has(Plant::PairDoesNotListen) {
            let slots = self.groups.iter_mut().flatten().filter(|(address, _)| these(*address));
            slots.for_each(|(_, slot)| slot.block(until, until));
            self.due = Instant::START;
        }
    }

    /// This node has stalled, and may have lost a renewal of the partner, so it listens. It does that only once for each
    /// silence of the partner, or an overloaded node would never take over.
    pub fn listen_after_stall(&mut self, until: Instant) {
        if self.has_listened || self.plants.has(Plant::StallCountsAsSilence) {
            return;
        }
        self.has_listened = true;
        self.groups.iter_mut().flatten().for_each(|(_, slot)| slot.block(until, until));
        self.due = Instant::START;
    }

    /// A beacon of the partner has ended its silence, even if it names no address.
    pub const fn hear_beacon(&mut self) {
        self.has_listened = false;
    }

    /// Follows for which addresses no interface has a carrier.
    pub(super) fn follow_carriers(&mut self, lacks_carrier: impl Fn(IpAddr) -> bool) {
        for (address, slot) in self.groups.iter_mut().flatten() {
            if core::mem::replace(&mut slot.lacks_carrier, lacks_carrier(*address)) != slot.lacks_carrier {
                (self.is_idle, self.due) = (false, Instant::START);
            }
        }
    }

    /// Follows which addresses this node has to leave to hosts other than its partner, even with the partner's consent.
    pub(super) fn follow_rivals(&mut self, barred: &Addresses) {
        for (address, slot) in self.groups.iter_mut().flatten() {
            if core::mem::replace(&mut slot.is_barred, barred.contains(address)) != slot.is_barred {
                (self.is_idle, self.due) = (false, Instant::START);
            }
        }
    }

    /// Follows which addresses no notice frees.
    pub(super) fn follow_withheld(&mut self, withheld: &Addresses) {
        for (address, slot) in self.groups.iter_mut().flatten() {
            if core::mem::replace(&mut slot.is_withheld, withheld.contains(address)) != slot.is_withheld {
                (self.is_idle, self.due) = (false, Instant::START);
            }
        }
    }

    /// Follows what the gateways have decided. If those of a group disagree about its keeper, none counts.
    pub(super) fn follow_links(&mut self, state_of: impl Fn(IpAddr) -> LinkState) {
        for group in &mut self.groups {
            group.iter_mut().for_each(|(address, slot)| slot.link = state_of(*address));
            let verdicts = || group.iter().filter_map(|(_, slot)| slot.link.partner_keeps);
            let agreed = verdicts().min().filter(|it| verdicts().max() == Some(*it));
            group.iter_mut().for_each(|(_, slot)| slot.link.partner_keeps = agreed);
        }
        self.due = Instant::START;
    }

    pub(super) fn partner_keeps(&self, address: IpAddr) -> Option<bool> {
        self.slot(address)?.link.partner_keeps
    }

    pub(super) const fn follow_pause(&mut self, is_paused: bool) {
        if core::mem::replace(&mut self.is_paused, is_paused) != is_paused {
            self.due = Instant::START;
        }
    }

    /// Takes in which addresses failed weighted checks would cost this node. To be called before [`follow`](Self::follow).
    pub fn follow_weights(&mut self, outweighed: &Addresses) {
        for (address, slot) in self.groups.iter_mut().flatten() {
            slot.is_outweighed = outweighed.contains(address);
        }
    }

    /// Follows the lists that this node's heartbeats report. [`marks`](Self::marks) may change.
    pub fn follow(
        &mut self,
        now: Instant,
        lists: &Lists,
        serves: impl Fn(IpAddr) -> bool,
        still_answers: impl Fn(IpAddr) -> bool,
    ) {
        for (address, slot) in self.groups.iter_mut().flatten() {
            (slot.is_assigned, slot.is_leaving) =
                (lists.holds.contains(address), lists.leaving.contains(address));
            slot.still_answers = (slot.is_assigned || slot.is_leaving) && still_answers(*address);
            slot.offer = lists.rank(*address);
            slot.is_retried = slot.offer.is_impaired() && lists.coming.contains(address);
            if serves(*address) != slot.held_since().is_some() {
                (slot.mark, slot.wanted_since) = (serves(*address).then_some(Mark::Held(now)), None);
            }
        }
        (self.is_idle, self.due) = (false, Instant::START);
    }

    /// Takes in the partner's newest heartbeat: its lists if they have changed, and which heartbeat it echoes. Returns
    /// whether it names a new address, for which the partner awaits consent.
    pub fn hear_heartbeat(
        &mut self,
        until: Instant,
        lists: Option<&Lists>,
        echo: Option<(u64, Instant)>,
    ) -> bool {
        (self.claimed_until, self.echo) = (self.claimed_until.max(until), echo);
        (self.partner_is_dead, self.due) = (false, Instant::START);
        self.has_listened = false;
        let Some(Lists { holds, leaving, .. }) = lists else { return false };
        let before = core::mem::replace(&mut self.claims, holds.clone());
        self.claims.merge(leaving);
        holds.iter().any(|address| !before.contains(address))
    }

    /// The daemon that sent that heartbeat has died, and its addresses are silent. Its successor listens first, so for as
    /// long as the echo counts, this is consent to everything.
    pub fn partner_died(&mut self) {
        self.claims.clear();
        self.groups.iter_mut().flatten().for_each(|(_, slot)| slot.partner_held.1 = Instant::START);
        (self.partner_is_dead, self.due) = (true, Instant::START);
    }

    /// Takes in one address of the partner's beacon. Returns whether to reply at once.
    pub fn hear(
        &mut self,
        now: Instant,
        (address, mark): (IpAddr, Mark<Duration>),
        heard: Heard,
        it: &Situation,
    ) -> bool {
        let Some(&(group, place)) = self.index.get(&address) else { return false };
        let is_alone = self.groups[group].len() == 1;
        let is_apart = now >= it.apart_at;
        let is_believed = self.believes_conflict(address, is_apart);
        let (slot, grant) = (&mut self.groups[group][place].1, heard.grant.max(it.times.grant));
        // What only extends a time can wait for the timer: a poll visits every address.
        let is_routine = match mark {
            Mark::Held(_) => {
                slot.partner_serves && slot.mark.is_none_or(|own| own.fitness().is_some()) && !slot.is_free
            }
            Mark::Wanted => {
                is_alone && !slot.partner_serves && slot.conflict.is_none() && slot.held_since().is_some()
            }
            Mark::Standby | Mark::Ready | Mark::Outweighed | Mark::Impaired => {
                now < slot.partner_stands_by_until && Some(slot.partner_fitness) == mark.fitness()
                    || !heard.is_mutual
            }
            Mark::Asked => true,
        };
        self.due = if is_routine { self.due } else { Instant::START };
        match mark {
            Mark::Standby | Mark::Ready | Mark::Outweighed | Mark::Impaired | Mark::Asked => {
                if let Some(fitness) = mark.fitness().filter(|_| heard.is_mutual) {
                    (slot.partner_stands_by_until, slot.partner_fitness) = (now + grant, fitness);
                }
            }
            Mark::Wanted if self.plants.has(Plant::WantsBlockNothing) => {}
            Mark::Wanted => {
                slot.block(now + heard.grant, if self.is_lower { Instant::START } else { now + grant });
                slot.partner_held.1 = Instant::START;
                return slot.held_since().is_some();
            }
            Mark::Held(age) => {
                slot.block(now + heard.grant, now + grant);
                // An address has no age until the partner serves it. Before that it counts only as a conflict.
                if age > Duration::ZERO {
                    slot.partner_held = (now, now + heard.grant);
                } else if slot.held_since().is_some() || slot.still_answers {
                    slot.partner_held = (Instant::START, now + heard.grant);
                }
                let Some(since) = slot.held_since().filter(|_| is_believed) else { return false };
                let own = now.since(since);
                let is_junior = if age.0.abs_diff(own.0) > grant.0 { own < age } else { !self.is_lower };
                let is_junior = slot.link.partner_keeps.unwrap_or(is_junior);
                let announce_at = if is_junior { Instant::NEVER } else { now + it.times.repeat };
                let is_new = slot.conflict.is_none();
                let conflict =
                    slot.conflict.get_or_insert(Conflict { announce_at, mutual_since: None, is_lost: false });
                conflict.mutual_since = conflict.mutual_since.or(Some(now)).filter(|_| heard.is_mutual);
                // A single beacon may be a late one. While heartbeats seem to pass, the leader gets time for two of them,
                // because it may choose the other holder.
                let delay = if is_apart { it.times.repeat } else { it.times.notice.times(2) };
                // If both count themselves as senior, the higher node gives up.
                conflict.is_lost =
                    conflict.mutual_since.map(|since| now.since(since)).is_some_and(|lasted| {
                        is_junior && lasted >= delay || !self.is_lower && lasted >= grant.times(2)
                    }) && !self.plants.has(Plant::BothHoldersStay);
                self.is_idle = false;
                return is_new || heard.is_mutual;
            }
        }
        false
    }

    /// Whether beacons can show that both nodes hold an address. While heartbeats pass, the last one has to name it too, so
    /// that a forged beacon cannot make a holder yield.
    fn believes_conflict(&self, address: IpAddr, is_apart: bool) -> bool {
        is_apart || self.claims.contains(&address)
    }

    /// Beacons with the current [`marks`](Self::marks) have been handed to the host. Each heartbeat needs that.
    pub fn sending(&mut self, now: Instant, lease_end: Option<Instant>) {
        self.unconfirmed = Some((now, lease_end));
        if self.fence_end.is_none() || self.plants.has(Plant::LateBeaconRenews) {
            self.fence_end = lease_end;
        }
    }

    /// To be called first with each input, when the host has sent the beacons. Returns when the lease has ended, if it has:
    /// its renewal does not count if the beacon may have left later than that.
    pub fn confirm(&mut self, now: Instant) -> Option<Instant> {
        if let Some(end) = self.fence_end.take_if(|end| now >= *end) {
            self.unconfirmed = None;
            return Some(end);
        }
        (_, self.fence_end) = self.unconfirmed.take_if(|(at, _)| now > *at)?;
        if self.gives_notice {
            for (_, slot) in
                self.groups.iter_mut().flatten().filter(|(_, slot)| slot.mark == Some(Mark::Wanted))
            {
                slot.wanted_since.get_or_insert(now);
            }
            self.due = Instant::START;
        }
        None
    }

    /// The flush that [`Steps::flush`] has asked for is complete.
    pub fn flushed(&mut self) {
        (self.flushed_at, self.due) = (self.flushing.take().unwrap_or(self.flushed_at), Instant::START);
    }

    /// Decides what is due.
    pub fn poll(&mut self, now: Instant, it: &Situation) -> Steps {
        let (mut steps, doubt) = (Steps::default(), notice_begins(it.apart_at, &it.times));
        if it.times.notice == Duration::ZERO {
            (self.flushed_at, self.unconfirmed, self.fence_end) = (now, None, None);
        }
        if self.is_idle && now < doubt {
            self.due = doubt;
        } else if self.is_idle || now >= self.due {
            (self.is_waiting, self.gives_notice, self.due) = (false, false, Instant::NEVER);
            let mut groups = core::mem::take(&mut self.groups);
            groups.iter_mut().for_each(|group| self.poll_group(now, group, it, &mut steps));
            self.groups = groups;
            self.wake_at(now, [doubt, it.apart_at]);
            let needs_polls = |(_, slot): &(IpAddr, Slot)| {
                slot.conflict.is_some() || slot.lacks_carrier && slot.held_since().is_some()
            };
            self.is_idle = now < doubt && !self.is_waiting && !self.groups.iter().flatten().any(needs_polls);
            steps.flush &= self.flushing.is_none();
            self.flushing = self.flushing.or(steps.flush.then_some(now));
        }
        steps
    }

    fn poll_group(&mut self, now: Instant, group: &mut Group, it: &Situation, steps: &mut Steps) {
        let slots = || group.iter().map(|(_, slot)| slot);
        let is_claimed = group.iter().any(|(address, _)| self.claims.contains(address));
        let is_blocked = is_claimed && !self.plants.has(Plant::ConsentBindsNobody);
        let claimed_until = if is_blocked { self.claimed_until } else { Instant::START };
        let blocked_until = slots().map(|slot| slot.blocked_until).fold(claimed_until, Instant::max);
        let defers_until = slots().map(|slot| slot.defers_until).fold(claimed_until, Instant::max);
        let own = slots().map(|slot| Fitness::of(slot.offer, slot.is_outweighed)).min().unwrap_or_default();
        let is_kept = self.is_paused && own >= Fitness::LastResort;
        let stands_by_until = if is_kept { Instant::START } else { partner_is_better_until(group, own) };
        let since = slots().filter_map(Slot::held_since).fold(now, Instant::min);
        let is_apart = now >= it.apart_at;
        let is_lost = group.iter().any(|(address, slot)| {
            slot.conflict.is_some_and(|conflict| conflict.is_lost)
                && self.believes_conflict(*address, is_apart)
        });
        let is_overtaken =
            now < claimed_until && slots().any(|slot| slot.is_retried && slot.held_since().is_some());
        let gives_way = is_lost || is_apart && (is_overtaken || now < stands_by_until);
        let wants_from = notice_begins(it.apart_at.max(defers_until), &it.times);
        let echo = self.echo.filter(|_| self.is_echoed(now, &it.times));
        let has_consent = echo.is_some_and(|(number, _)| number > it.assigned_after);
        let is_vacated = echo.is_some() && self.partner_is_dead;
        self.wake_at(now, [wants_from, stands_by_until]);
        // Without beacons only echoed heartbeats block the partner, and the kernel answers as soon as the carrier returns.
        let lacks_carrier = it.times.notice > Duration::ZERO && slots().any(|slot| slot.lacks_carrier);
        let yields = gives_way || lacks_carrier && echo.is_none();
        if let Some((_, sent)) = echo.filter(|_| lacks_carrier && slots().any(|slot| slot.is_assigned)) {
            self.wake_at(now, [sent + it.times.consent]);
        }

        for (address, slot) in group {
            let before = (slot.mark, slot.is_free, slot.is_defended);
            let was_held = slot.held_since().is_some();
            let yields = yields || slot.is_barred;
            let gives_notice = slot.offer != Rank::None && !yields && !slot.is_withheld && now >= wants_from;
            let wants = slot.is_assigned || gives_notice;
            let noticed = slot.wanted_since.or((it.times.notice == Duration::ZERO).then_some(now));
            let free_at = match noticed {
                Some(since) if !slot.is_withheld => blocked_until.max(since + it.times.notice),
                Some(_) | None => Instant::NEVER,
            };
            slot.is_free = !was_held && !yields && (is_vacated || wants && self.flushed_at >= free_at);
            let is_agreed = has_consent && !self.claims.contains(address);
            let holds = !yields && (was_held || slot.is_assigned && (slot.is_free || is_agreed));
            slot.mark = match () {
                () if holds => Some(Mark::Held(since)),
                () if wants || slot.is_leaving => Some(Mark::Wanted),
                () => own.mark().filter(|_| is_apart),
            };
            slot.wanted_since = slot.wanted_since.filter(|_| slot.mark == Some(Mark::Wanted));
            slot.still_answers |= was_held && !holds;
            // Another holder might yield to it, and then nobody would serve. A partner that has handed the address over
            // sends no beacon to withdraw its last one, but its heartbeats show that.
            let is_believed = self.believes_conflict(*address, is_apart);
            let is_contested = slot.is_barred || is_believed && now < slot.partner_held.1;
            slot.is_defended = slot.still_answers && !holds && !is_contested;
            if holds != was_held {
                if holds { &mut steps.acquire } else { &mut steps.release }.push(*address);
                steps.yielded.extend(gives_way.then_some(*address));
            }
            self.is_waiting |= slot.is_assigned && !holds;
            if wants && !holds && !yields && !slot.is_free {
                self.gives_notice = true;
                steps.flush |= now >= free_at;
                self.wake_at(now, [free_at]);
            }
            steps.changed |= before != (slot.mark, slot.is_free, slot.is_defended);
            self.wake_at(now, [slot.follow_partner(now, *address, is_apart, steps)]);
            self.wake_at(now, [slot.follow_conflict(now, *address, is_believed, steps)]);
        }
    }

    fn wake_at<const N: usize>(&mut self, now: Instant, times: [Instant; N]) {
        self.due = times.into_iter().filter(|at| *at > now).fold(self.due, Instant::min);
    }

    fn slot(&self, address: IpAddr) -> Option<&Slot> {
        self.index.get(&address).map(|(group, place)| &self.groups[*group][*place].1)
    }

    /// What this node's beacons have to say. An address that is leaving has no age.
    pub fn marks(&self) -> impl Iterator<Item = (Mark<Instant>, IpAddr)> {
        let mark = |slot: &Slot| if slot.is_defended { Some(Mark::Held(Instant::NEVER)) } else { slot.mark };
        self.groups.iter().flatten().filter_map(move |(address, slot)| Some((mark(slot)?, *address)))
    }

    /// Whether this node may assign an address to itself while it leads alone.
    #[must_use]
    pub fn may_hold(&self, address: IpAddr) -> bool {
        self.slot(address).is_some_and(|slot| slot.is_free || slot.held_since().is_some())
    }

    /// Whether this node's beacons block an address for the partner, which does not hold it either.
    #[must_use]
    pub fn defends(&self, now: Instant, address: IpAddr) -> bool {
        self.slot(address).is_some_and(|slot| {
            (slot.is_assigned || slot.is_leaving) && !slot.lacks_carrier && now >= slot.partner_held.1
        })
    }

    /// Whether the partner's last heartbeat still says what it holds.
    pub(super) fn has_claims(&self, now: Instant) -> bool {
        now < self.claimed_until
    }

    /// The addresses that the partner may hold by its beacons, and until when.
    pub(super) fn blocks(&self, now: Instant) -> impl Iterator<Item = (IpAddr, Instant)> {
        let slots = self.groups.iter().flatten();
        let blocked = slots.filter(move |(_, slot)| now < slot.blocked_until && slot.held_since().is_none());
        blocked.map(|(address, slot)| (*address, slot.blocked_until))
    }

    /// When the fence has to close at the latest.
    #[must_use]
    pub const fn fence_end(&self) -> Option<Instant> {
        self.fence_end
    }

    pub(super) fn is_due(&self, now: Instant) -> bool {
        now >= self.due
    }

    pub(super) fn next_deadline(&self) -> Instant {
        self.unconfirmed.map_or(self.due, |(at, _)| at)
    }

    /// Whether heartbeats have just passed in both directions.
    pub(super) fn is_echoed(&self, now: Instant, times: &Times) -> bool {
        self.echo.is_some_and(|(_, sent)| {
            now < sent + times.consent || self.plants.has(Plant::ConsentNeverExpires)
        })
    }

    /// The addresses that both nodes hold.
    pub(super) fn conflicts(&self) -> impl Iterator<Item = IpAddr> {
        self.groups.iter().flatten().filter(|(_, slot)| slot.conflict.is_some()).map(|(address, _)| *address)
    }

    pub(super) fn has_conflict(&self, address: IpAddr) -> bool {
        self.slot(address).is_some_and(|slot| slot.conflict.is_some())
    }

    pub(super) const fn is_waiting(&self) -> bool {
        self.is_waiting
    }

    pub(super) const fn gives_notice(&self) -> bool {
        self.gives_notice
    }

    /// When the partner's beacons last held an address, and until when that counts.
    pub(super) fn partner_held(&self, address: IpAddr) -> Option<(Instant, Instant)> {
        self.slot(address).map(|slot| slot.partner_held).filter(|(at, _)| *at > Instant::START)
    }
}

/// When a notice has to begin in order to be over by `end`.
const fn notice_begins(end: Instant, times: &Times) -> Instant {
    Instant(end.0.saturating_sub(times.notice.0 + times.repeat.0))
}
