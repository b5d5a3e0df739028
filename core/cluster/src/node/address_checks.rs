//! What the checks of addresses mean for an operator: alarms, scores in the status, and why an address left a node.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::sorted::SortedMap;
use standin_base::time::{Duration, Instant};
use standin_leases::Member;
use standin_leases::addresses::reason::Obstacle;

use super::Node;
use super::view::View;
use crate::config::{Alarm, CheckConfig};
use crate::context::Context;
use crate::criteria::result_of;
use crate::notice::Notice;
use crate::status::{AddressStatus, Score, Warning};

/// A check is logged as down everywhere after this long: during a switchover it briefly passes on no node.
const SWITCHOVER: Duration = Duration::from_secs(5);

/// The checks that pass on no node, each with when that is to be logged.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct DownEverywhere(SortedMap<String, Instant>);

/// Whether a check is down on some node, and up on none.
fn passes_nowhere(views: &[View<'_>], check: &str) -> bool {
    views.iter().filter_map(|view| result_of(&view.lists.checks, check)).max() == Some(false)
}

impl Node {
    fn checks_with(&self, alarm: Alarm) -> impl Iterator<Item = &String> {
        let is_meant = move |check: &&CheckConfig| check.alarm == alarm && self.criteria.names(&check.name);
        self.config.checks.iter().filter(is_meant).map(|check| &check.name)
    }

    /// Logs the checks that have passed on no node for a while.
    pub(super) fn poll_check_alarms(&mut self, cx: &mut Context<'_>) {
        let before = core::mem::take(&mut self.down_everywhere.0);
        // Without a lease this node may not hear the one where a check passes.
        if self.checks_with(Alarm::AllDown).next().is_none() || self.quorum.leases.lease_end().is_none() {
            return;
        }
        let (views, mut down) = (self.views(), SortedMap::new());
        for check in self.checks_with(Alarm::AllDown).filter(|check| passes_nowhere(&views, check)) {
            let mut due = before.get(check).copied().unwrap_or(cx.now + SWITCHOVER);
            if cx.now >= due {
                cx.notice(Notice::CheckDownEverywhere { check: check.clone() });
                due = Instant::NEVER;
            }
            down.insert(check.clone(), due);
        }
        self.down_everywhere.0 = down;
    }

    pub(super) fn check_warnings(&self, views: &[View<'_>]) -> Vec<Warning> {
        let mut warnings = Vec::new();
        for check in self.checks_with(Alarm::AllDown).filter(|check| passes_nowhere(views, check)) {
            let addresses = self.criteria.addresses_with(check);
            warnings.push(Warning::CheckDownEverywhere { check: check.clone(), addresses });
        }
        for check in self.checks_with(Alarm::AnyDown) {
            let down = views.iter().filter(|view| result_of(&view.lists.checks, check) == Some(false));
            warnings.extend(down.map(|view| Warning::CheckDown {
                check: check.clone(),
                node: view.name,
                failure: view.failure_of(check).map(Into::into),
            }));
        }
        warnings
    }

    /// Adds an address's required checks, the nodes that only those keep from it, and the scores.
    pub(super) fn add_criteria(&self, status: &mut AddressStatus, views: &[View<'_>]) {
        let Some(group) = self.criteria.group_of(status.address) else { return };
        status.checks = group.required.iter().cloned().collect();
        for View { name, leased, state, lists, .. } in views.iter().filter(|view| !view.state.witness) {
            if *leased && state.flags.is_empty() && !state.stopping && group.failing(&lists.checks).is_some()
            {
                status.standby.push(name.number);
            }
            let score = group.score(name.address, &lists.checks).filter(|_| group.has_scores());
            status.scores.extend(score.map(|score| Score { node: name.number, score }));
        }
    }

    /// The required check that keeps an address from a node, in words.
    pub(super) fn failing_check(&self, view: &View<'_>, address: IpAddr) -> Option<String> {
        let check = self.criteria.group_of(address)?.failing(&view.lists.checks)?;
        let failure = view.failure_of(check).map(|failure| format!(": {failure}"));
        Some(format!("check {check} is down{}", failure.unwrap_or_default()))
    }

    /// Whether another node takes an address from this one by its score.
    pub(super) fn lower_score(&self, view: &View<'_>, address: IpAddr) -> Option<Obstacle> {
        let group = self.criteria.group_of(address).filter(|group| group.has_scores() && group.preempt)?;
        let score = |view: &View<'_>| group.score(view.name.address, &view.lists.checks);
        let mut others = self.views();
        others.retain(|other| other.leased && other.lists.offers.contains(&address));
        if others.iter().any(|other| other.lists.wants.contains(&address)) {
            return None;
        }
        let best = others.iter().max_by_key(|other| score(other))?;
        let (own, highest) = (score(view)?, score(best)?);
        let result = |view: &View<'_>, check| result_of(&view.lists.checks, check);
        let down = group.weights.keys().filter(|check| result(view, check) < result(best, check));
        (own < highest).then(|| Obstacle::LowerScore {
            score: own,
            best: (Member(best.name.number), highest),
            down: down.cloned().collect(),
        })
    }
}
