//! What the failures of a service mean for this node's offers.
//!
//! | this node | list | so it gets or keeps the address |
//! |---|---|---|
//! | has no failure to report; or holds the address after a back-off, and has a failed start | `offers` | as usual |
//! | has a failed start after its back-off, and the nodes without one are worse for other reasons | `offers` | as usual |
//! | holds it, and is starting the service again | `failed` | unless a healthy node can serve |
//! | does not hold it, its retry is due, and no other node's was due earlier | `failed` | if no healthy node can serve, and the holder has had its turn |
//! | waits for its retry, or for its turn | `useless` | if no other node can serve at all, not even an impaired one |
//!
//! So failed nodes take turns, and none gets a failback. A leader needs only the lists.
//!
//! A node with a failed start is tried again after each back-off if a weighted or `serve-last` check is down on the other
//! nodes. A `drain` that would need such a node is refused until its retry is due.
//!
//! If the holder's service crashes and the standby's fails at once, the holder starts it again within 3 s. After repeated
//! failures, a repaired node can wait up to 32 s for its retry, and then for the holder's start to fail. A holder gets a second
//! attempt before the address returns to a node with a failed start, because a first start can fail for lack of something that
//! comes a moment later.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::failure::Failure;
use standin_base::time::Instant;

use super::backoff::{Backoff, Member};
use super::{Group, Services};
use crate::api::host::Job;
use crate::api::service_types::{Remark, RemarkKind, START_PROVEN_AFTER, ServiceStatus};
use crate::context::Context;
use crate::transport::peers::Peer;
use crate::transport::turn::Turn;
use crate::transport::wire::Retry;

/// Where a node stands whose service has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(in crate::addresses) enum Standing {
    /// Its next start is not due yet.
    Waiting,
    /// It holds the address, and the service is starting again or has only just recovered.
    Retrying,
    /// It could try again `since` then. If a start `has_just_failed` here, it does not interrupt the holder's turn.
    Due { since: Instant, has_just_failed: bool },
    /// The same after its back-off, when only a failed start is remembered.
    Marked { since: Instant },
}

/// A member's line among the stored failed starts.
fn line(name: &str, is_check: bool) -> String {
    format!("{} {name}", if is_check { "check" } else { "unit" })
}

impl Group {
    pub(super) fn has(&self, name: &str, is_check: bool) -> bool {
        if is_check { self.checks.contains(name) } else { self.units.iter().any(|unit| unit == name) }
    }
}

impl Services {
    fn members(&self) -> impl Iterator<Item = Member<'_>> {
        self.units.members().chain(self.checks.members())
    }

    fn members_of<'a>(&'a self, group: &'a Group) -> impl Iterator<Item = Member<'a>> {
        let units = group.units.iter().filter_map(|name| self.units.member(name));
        units.chain(self.checks.members().filter(|check| group.checks.contains(check.name)))
    }

    fn change_backoffs(&mut self, group: usize, change: impl Fn(&mut Backoff)) {
        let Self { groups, units, checks, .. } = self;
        for name in &groups[group].units {
            units.backoff_mut(name).into_iter().for_each(&change);
        }
        for name in &groups[group].checks {
            checks.backoff_mut(name).into_iter().for_each(&change);
        }
    }

    fn is_here(&self, group: &Group) -> bool {
        group.addresses.iter().any(|one| self.here.get(one).is_some_and(|it| it.release_by.is_none()))
    }

    /// `is_moved`: an operator has asked for the address here.
    fn standing(&self, now: Instant, group: &Group, is_moved: impl Fn() -> bool) -> Option<Standing> {
        let retry = self.members_of(group).filter_map(Member::retry).max()?;
        let is_here = self.is_here(group);
        let has_failed = self.members_of(group).any(Member::has_failed);
        if !has_failed && (is_here || is_moved()) {
            return None;
        }
        let is_down = self.members_of(group).any(|one| one.is_down || one.cannot_start);
        let standing = if self.forgets_failed_starts || is_down {
            Standing::Waiting
        } else if is_here {
            Standing::Retrying
        } else if now >= retry && !has_failed {
            Standing::Marked { since: retry }
        } else if now >= retry {
            let has_just_failed =
                self.members_of(group).any(|one| one.has_failed() && one.backoff.failed_start.is_some());
            Standing::Due { since: retry, has_just_failed }
        } else {
            Standing::Waiting
        };
        Some(standing)
    }

    /// The addresses that are left to other nodes, because their service has failed here.
    pub(in crate::addresses) fn withheld(
        &self,
        now: Instant,
        moved: &BTreeSet<IpAddr>,
    ) -> impl Iterator<Item = (&[IpAddr], Standing)> {
        self.groups.iter().filter_map(move |group| {
            let is_moved = || group.addresses.iter().any(|address| moved.contains(address));
            Some((&group.addresses[..], self.standing(now, group, is_moved)?))
        })
    }

    /// Returns whether any address is withheld in another way than before.
    pub(super) fn update_standings(&mut self, now: Instant) -> bool {
        let standings: Vec<_> = self.groups.iter().map(|group| self.standing(now, group, || false)).collect();
        core::mem::replace(&mut self.standings, standings) != self.standings
    }

    /// Whether this node's offers depend on whose turn it is.
    pub(crate) fn awaits_turn(&self) -> bool {
        self.standings
            .iter()
            .any(|standing| matches!(standing, Some(Standing::Due { .. } | Standing::Marked { .. })))
    }

    /// Whether a unit of an address is not active yet, and has lately failed on this node.
    pub(in crate::addresses) fn awaits_doubtful_start(&self, now: Instant, address: IpAddr) -> bool {
        let Some(group) = self.indices.get(&address).map(|index| &self.groups[*index]) else { return false };
        self.members_of(group).any(|member| {
            let is_doubtful = member.backoff.has_failed_lately(now) || member.backoff.failed_start.is_some();
            is_doubtful && !member.is_check && !member.is_up
        })
    }

    /// Whether a `move` may try the service of an address here, whatever has happened before.
    pub(in crate::addresses) fn can_be_tried(&self, address: IpAddr) -> bool {
        let Some(group) = self.indices.get(&address).map(|at| &self.groups[*at]) else { return false };
        !self.forgets_failed_starts
            && !self.is_here(group)
            && !self.members_of(group).any(|one| one.cannot_start)
    }

    /// An operator moves an address here, which ends its back-off.
    pub(in crate::addresses) fn try_now(&mut self, now: Instant, address: IpAddr) {
        if let Some(&group) = self.indices.get(&address)
            && self.can_be_tried(address)
        {
            self.change_backoffs(group, |backoff| backoff.end(now));
            self.due = Some(now);
        }
    }

    /// Counts the starts as successful whose services have been available for long enough. Returns when to call again.
    pub(super) fn prove_starts(&mut self, now: Instant) -> Instant {
        let mut due = Instant::NEVER;
        for group in 0..self.groups.len() {
            let members = || self.members_of(&self.groups[group]);
            let is_unproven = |one: Member<'_>| one.backoff.is_on_trial || one.backoff.failed_start.is_some();
            if !members().any(is_unproven)
                || !members().all(|one| one.is_up)
                || !self.is_here(&self.groups[group])
            {
                continue;
            }
            let available = members().map(|one| one.backoff.recovered).max().unwrap_or(now);
            let proven = available + START_PROVEN_AFTER;
            if now >= proven {
                self.change_backoffs(group, Backoff::succeed);
            } else {
                due = due.min(proven);
            }
        }
        due
    }

    /// An operator has reloaded this node, and so says that it is repaired.
    pub(in crate::addresses) fn forget_failed_starts(&mut self) {
        for group in 0..self.groups.len() {
            self.change_backoffs(group, |backoff| backoff.failed_start = None);
        }
    }

    /// Takes over the failed starts that an earlier daemon has stored.
    pub(in crate::addresses) fn resume_failed_starts(&mut self) {
        for line in &self.stored_failures {
            let backoff = match line.split_once(' ') {
                Some(("unit", name)) => self.units.backoff_mut(name),
                Some(("check", name)) => self.checks.backoff_mut(name),
                _ => None,
            };
            if let Some(backoff) = backoff {
                backoff.failed_start = Some(Failure::private("before its daemon was restarted"));
            }
        }
    }

    /// Has the host store the failed starts, if they have changed.
    pub(super) fn store_failed_starts(&mut self, cx: &mut Context<'_>) {
        let failed = self.members().filter(|one| one.backoff.failed_start.is_some());
        let lines: Vec<String> = failed.map(|one| line(one.name, one.is_check)).collect();
        if self.stored_failures != lines {
            self.stored_failures.clone_from(&lines);
            cx.run(Job::StoreFailedStarts(lines));
        }
    }

    /// When the next start of each unit and check is due that has failed here.
    pub(crate) fn retries(&self) -> Vec<Retry> {
        let retry = |one: Member<'_>| {
            Some(Retry {
                due: one.retry()?.0,
                name: one.name.into(),
                is_check: one.is_check,
                keeps_turn: one.backoff.is_slow || one.awaits_second_start,
            })
        };
        if self.forgets_failed_starts { Vec::new() } else { self.members().filter_map(retry).collect() }
    }

    /// What this node's heartbeats say of its services, if it has any.
    pub(crate) fn turn(&self) -> Option<Turn> {
        (!self.groups.is_empty()).then(|| Turn::of(&self.retries(), self.statuses()))
    }

    /// A peer's turn at the service of an address. Its heartbeats count if they show that its details are outdated.
    pub(in crate::addresses) fn turn_of(&self, peer: &Peer, address: IpAddr) -> Turn {
        if !self.indices.contains_key(&address) {
            return Turn::default();
        }
        let Some((details, arrived)) = &peer.details else { return peer.state.turn.unwrap_or_default() };

        if let Some(heard) = peer.state.turn
            && peer.heard > Some(*arrived)
            && heard != Turn::of(&details.retries, &details.services)
        {
            return heard;
        }
        Turn::of(self.retries_of(address, &details.retries), self.of_address(address, &details.services))
    }

    /// Those of a node's statuses that concern an address.
    pub(crate) fn of_address<'a>(
        &self,
        address: IpAddr,
        all: &'a [ServiceStatus],
    ) -> impl Iterator<Item = &'a ServiceStatus> {
        let group = self.indices.get(&address).map(|at| &self.groups[*at]);
        all.iter().filter(move |one| group.is_some_and(|it| it.has(&one.name, one.is_check)))
    }

    /// Those of a node's retries that concern an address.
    pub(crate) fn retries_of<'a>(
        &self,
        address: IpAddr,
        all: &'a [Retry],
    ) -> impl Iterator<Item = &'a Retry> {
        let group = self.indices.get(&address).map(|at| &self.groups[*at]);
        all.iter().filter(move |one| group.is_some_and(|it| it.has(&one.name, one.is_check)))
    }

    pub(crate) fn remarks(&self) -> Vec<Remark> {
        let mut remarks = Vec::new();
        for Member { name, is_check, backoff, remark, .. } in self.members() {
            let failed_start = backoff.failed_start.as_ref().map(|why| (RemarkKind::FailedStart, why));
            for (kind, detail) in failed_start.into_iter().chain(remark) {
                remarks.push(Remark { name: name.into(), is_check, kind, detail: detail.clone() });
            }
        }
        remarks
    }
}
