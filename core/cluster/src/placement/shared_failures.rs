//! A check that fails on several hosts together gives none of them an advantage over the holder.
//!
//! Hosts run their checks out of step, so one of them notices a shared outage last, and one its end first. Two hosts *share* a
//! failure if their runs began to fail within `every` + `timeout` of each other, and were failing at the same time. While the
//! check is down on a holder, it then counts as down on the other host too, for that holder's addresses:
//!
//! 1. while its last run has failed;
//! 2. with `serve-last` or a weight, also until the holder has had time for one more run, and to come up if that passes.
//!    A required check waits for that only if its runs have timed out, because nobody serves meanwhile. A run that began just
//!    before the recovery still hangs until its timeout, so the hosts then recover that far apart.
//!
//! Every node follows the runs, because any may lead next.
//!
//! The time for one more run is the observed time between runs, plus `SLACK`. A third host that does not share the failure can
//! still take the address, and the failing host's weight does not win it back.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::sorted::SortedMap;
use standin_base::time::{Duration, Instant};
use standin_leases::lists::{Addresses, Lists};
use standin_leases::message::Report;
use standin_leases::ranks::Rank;
use standin_leases::{Leases, Member};

use super::assignment::Inputs;
use super::outages::may_return;
use crate::api::config::{CheckConfig, Config};
use crate::api::node_flags::NodeFlags;
use crate::health::criteria::{Criteria, result_of};
use crate::transport::heartbeat::NodeState;
use crate::transport::peers::Peer;
use crate::transport::wire::Details;

/// For the time that a run takes, and for its result to reach the leader.
const SLACK: Duration = Duration::from_millis(300);

#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct SharedFailures {
    /// By the name of the check.
    checks: BTreeMap<String, Followed>,
    /// The revisions of the status and of the offers when the runs were last read.
    revisions: Option<(u64, u64)>,
    /// When the first wait ends.
    due: Option<Instant>,
}

/// One check on all hosts.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Followed {
    streaks: SortedMap<Member, Streak>,
    /// In ascending order of their hosts.
    waits: Vec<Wait>,
}

/// A check that counts as down on the `other` host, for the addresses of the `holder`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Wait {
    pub(super) other: Member,
    pub(super) holder: Member,
    /// The other host's last run has failed.
    is_failing: bool,
    /// The holder's runs have timed out.
    #[cfg_attr(feature = "serde", serde(default))]
    has_hung: bool,
    /// Unless further runs change that.
    pub(super) until: Instant,
}

/// A host's last series of failed runs of one check.
#[derive(Clone, Copy, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Streak {
    /// When the first was reported; none unless a run is known to have passed before it.
    began: Option<Instant>,
    /// When a run passed again.
    ended: Option<Instant>,
    is_failing: bool,
    heard: Heard,
    /// Until when the check may be what lowers the host's rank: [`Instant::NEVER`] while it is known to be down.
    down_until: Instant,
    /// How far apart its failed runs were when the check last went down. Runs that time out are slow.
    pace: Duration,
    /// They have timed out then.
    #[cfg_attr(feature = "serde", serde(default))]
    has_hung: bool,
}

/// What a host's heartbeats say of a check. They may overtake its details, and they also pass while TCP does not.
#[derive(Clone, Copy, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Heard {
    /// For a check of the whole host, they say only that the host is unhealthy, which may have another cause.
    may_be_down: bool,
    is_down: bool,
    /// The last run of this check, or of another, has failed.
    may_be_failing: bool,
}

impl SharedFailures {
    /// Forgets the checks that a reload has removed, or has made a role. A role is meant to fail on all hosts but one.
    pub(super) fn configure(&mut self, config: &Config) {
        let mut before = core::mem::take(&mut self.checks);
        for check in config.checks.iter().filter(|check| !check.role) {
            self.checks.insert(check.name.clone(), before.remove(&check.name).unwrap_or_default());
        }
        self.revisions = None;
    }

    /// Follows the runs of all hosts. Returns whether the addresses have to be placed again.
    #[inline]
    pub(super) fn poll(&mut self, now: Instant, inputs: &Inputs<'_>, leases: &Leases, me: Member) -> bool {
        let revisions = Some((inputs.revision, leases.offers_changed()));
        let is_due = core::mem::replace(&mut self.revisions, revisions) != revisions
            || self.due.is_some_and(|due| now >= due);
        is_due && self.follow(now, inputs, me)
    }

    #[inline(never)]
    fn follow(&mut self, now: Instant, inputs: &Inputs<'_>, me: Member) -> bool {
        let mut has_changed = false;
        for check in &inputs.config.checks {
            let Some(followed) = self.checks.get_mut(&check.name) else { continue };
            let peers = inputs.peers.iter().filter_map(|(_, peer)| {
                Some((peer.member, &peer.details.as_ref()?.0, Some(Heard::of(peer, &check.name))))
            });
            let observed = peers.chain([(me, inputs.own, None)]).map(|(member, details, heard)| {
                let streak = followed.streaks.get(&member).copied().unwrap_or_default();
                (member, streak.after(now, check, details, heard))
            });
            followed.streaks = observed.collect();
            let waits = followed.find_waits(now, check);
            has_changed |= waits != followed.waits;
            followed.waits = waits;
        }
        self.due = self.checks.values().flat_map(|check| &check.waits).map(|wait| wait.until).min();
        has_changed
    }

    pub(super) const fn next_deadline(&self) -> Option<Instant> {
        self.due
    }

    /// Whether a weighted check counts as down on the `other` host, for the addresses of the `holder`.
    ///
    /// While its runs fail, that holds for all addresses. Otherwise its score would win one that has just left for a third host.
    pub(super) fn counts_as_down(&self, check: &str, holder: Option<Member>, other: Member) -> bool {
        let waits = self.waits(check);
        let own = waits[waits.partition_point(|wait| wait.other < other)..].iter();
        own.take_while(|wait| wait.other == other).any(|wait| wait.is_failing || Some(wait.holder) == holder)
    }

    /// The waits for one check.
    pub(super) fn waits(&self, check: &str) -> &[Wait] {
        self.checks.get(check).map_or(&[], |followed| &followed.waits)
    }

    /// Gives the hosts that share a failure the rank that they would have if their check were down. Each keeps what it holds,
    /// and gets what an operator moves there.
    pub(super) fn lower_ranks(
        &self,
        inputs: &Inputs<'_>,
        reports: &mut [(Member, Report)],
        last_holder: impl Fn(IpAddr) -> Option<Member>,
    ) {
        if self.due.is_none() {
            return;
        }
        let held = addresses_by_holder(inputs.config, reports, last_holder);
        for check in &inputs.config.checks {
            for waits in self.waits(&check.name).chunk_by(|one, next| one.other == next.other) {
                let waits_for = waits.iter().filter(|wait| wait.lowers_rank(check));
                let addresses = waits_for.filter_map(|wait| held.get(&wait.holder)).flatten().copied();
                let addresses: Addresses =
                    addresses.filter(|address| inputs.criteria.applies(&check.name, *address)).collect();
                let report = reports.iter_mut().find(|(member, _)| *member == waits[0].other);
                let Some(lists) = report.and_then(|(_, report)| report.lists.as_mut()) else { continue };
                let rank = if check.serve_last { Rank::LastResort } else { Rank::None };
                Arc::make_mut(lists).lower(rank, |lists, address| {
                    addresses.contains(&address)
                        && !lists.holds.contains(&address)
                        && !lists.wants.contains(&address)
                });
            }
        }
    }
}

impl Wait {
    const fn lowers_rank(&self, check: &CheckConfig) -> bool {
        self.is_failing || self.has_hung || check.serve_last
    }

    /// Whether it can keep an address from the other host.
    pub(super) fn concerns(&self, address: IpAddr, check: &CheckConfig, criteria: &Criteria) -> bool {
        self.lowers_rank(check) && criteria.applies(&check.name, address)
            || criteria.group_of(address).is_some_and(|it| it.preempt && it.weights.contains_key(&check.name))
    }
}

/// The addresses that each node holds, or was the last to hold. One that is lost, drained, impaired or shutting down has
/// none, because its addresses must leave in any case.
pub(super) fn addresses_by_holder(
    config: &Config,
    reports: &[(Member, Report)],
    last_holder: impl Fn(IpAddr) -> Option<Member>,
) -> BTreeMap<Member, Vec<IpAddr>> {
    let mut held: BTreeMap<Member, Vec<IpAddr>> = BTreeMap::new();
    for address in config.addresses.iter().map(|one| one.address) {
        // A host that has failed to add it has not replaced its last holder.
        let has_it = |lists: &Lists| {
            (lists.holds.contains(&address) || lists.leaving.contains(&address))
                && !(lists.coming.contains(&address) && lists.rank(address).is_impaired())
        };
        let present = reports.iter().find(|(_, report)| has_it(report.lists()));
        let last = || reports.iter().find(|(member, _)| Some(*member) == last_holder(address));
        if let Some((holder, report)) = present.or_else(last)
            && report.leased
            && may_return(report, address)
            && !NodeState::decode(report.flags, None).stopping
        {
            held.entry(*holder).or_default().push(address);
        }
    }
    held
}

impl Followed {
    fn find_waits(&self, now: Instant, check: &CheckConfig) -> Vec<Wait> {
        let holders: Vec<_> = self.streaks.iter().filter(|(_, streak)| now < streak.down_until).collect();
        let mut waits = Vec::new();
        for (&other, streak) in self.streaks.iter() {
            for &(&holder, theirs) in holders.iter().filter(|(holder, _)| **holder != other) {
                let until = streak.counts_as_down_until(theirs, check).map(|it| it.min(theirs.down_until));
                if let Some(until) = until.filter(|until| now < *until) {
                    let is_failing = streak.ended.is_none();
                    waits.push(Wait { other, holder, is_failing, has_hung: theirs.has_hung, until });
                }
            }
        }
        waits
    }
}

impl Streak {
    /// The same after a host's latest details, and what is `heard` of it unless it is this node.
    fn after(mut self, now: Instant, check: &CheckConfig, details: &Details, heard: Option<Heard>) -> Self {
        let Some(status) = details.checks.iter().find(|it| it.name == check.name && it.up.is_some()) else {
            return Self::default();
        };
        let is_failing = status.failures > 0;
        let is_down = status.up == Some(false);
        let heard = heard.unwrap_or(Heard { may_be_down: is_down, is_down, may_be_failing: is_failing });
        let has_recovered =
            self.is_down() && !heard.may_be_down || self.heard.may_be_failing && !heard.may_be_failing;
        // Heartbeats and details report a change in either order, so the other gets a moment to follow.
        let may_have_changed = self.is_down() || is_failing && !self.heard.may_be_down;
        self.down_until = match () {
            () if !heard.may_be_down => Instant::START,
            () if heard.is_down || is_down => Instant::NEVER,
            () if may_have_changed => now + SLACK,
            () => self.down_until,
        };
        if is_failing && !self.is_failing {
            self.began = self.ended.take().map(|_| now);
        } else if !is_failing || has_recovered {
            self.ended.get_or_insert(now);
        }
        if let Some(failed) = details.failed_checks.iter().find(|it| it.name == check.name) {
            let unnoticed = Duration(failed.down.saturating_sub(failed.passed));
            let runs = u64::from(check.down_after.max(1));
            self.pace = Duration(unnoticed.0 / runs);
            self.has_hung = unnoticed >= check.every.times(runs) + check.timeout;
        }
        Self { is_failing, heard, ..self }
    }

    fn is_down(&self) -> bool {
        self.down_until == Instant::NEVER
    }

    /// Until when this host's check counts as down, if it shares a failure with the `holder`.
    fn counts_as_down_until(&self, holder: &Self, check: &CheckConfig) -> Option<Instant> {
        let round = check.every + check.timeout;
        let (began, holders) = (self.began?, holder.began?);
        let (first, last) = (began.min(holders), began.max(holders));
        if last > first + round || [self.ended, holder.ended].into_iter().flatten().any(|end| end < last) {
            return None;
        }
        let Some(ended) = self.ended else {
            // Once it is down its own report counts, since its file may differ. The time guards against outdated details.
            return (!self.is_down()).then(|| began + round.times(check.down_after.into()));
        };
        let one_run = holder.pace.clamp(check.every, round) + SLACK;
        let Some(passed) = holder.ended.filter(|passed| *passed < ended + one_run) else {
            return Some(ended + one_run);
        };
        let comes_up = passed + check.every.times(check.up_after.saturating_sub(1).into());
        Some(ended.max(comes_up) + one_run)
    }
}

impl Heard {
    fn of(peer: &Peer, check: &str) -> Self {
        let up = result_of(&peer.lists.checks, check);
        Self {
            may_be_down: up.map_or(peer.state.flags.contains(NodeFlags::UNHEALTHY), |up| !up),
            is_down: up == Some(false),
            may_be_failing: peer.state.has_failed_run,
        }
    }
}
