//! Finds the checks that pass without the `units`, so that nobody is advised to make them `only-on-holder`.

use alloc::string::String;
use alloc::vec::Vec;

use standin_base::sorted::SortedMap;
use standin_base::time::Instant;

use super::Overview;
use super::view::View;
use crate::api::config::CheckConfig;

#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct StandbyChecks {
    found: Vec<CheckConfig>,
    /// Since when each of the others has passed on several nodes.
    overlaps: SortedMap<String, Instant>,
}

impl StandbyChecks {
    pub(crate) fn poll(&mut self, now: Instant, overview: &Overview<'_>) {
        let checks = &overview.settings.config.checks;
        let is_same = |one: &CheckConfig, other: &CheckConfig| {
            (&one.name, &one.probe, one.invert) == (&other.name, &other.probe, other.invert)
        };
        self.found.retain(|known| checks.iter().any(|check| is_same(known, check)));
        let before = core::mem::take(&mut self.overlaps);
        if self.found.len() == checks.len() || !overview.addresses.services().has_any_units() {
            return;
        }
        let views = overview.views();
        for check in checks {
            let all = views.iter().filter_map(View::details).flat_map(|details| &details.checks);
            let passing = all.filter(|it| it.name == check.name && it.up == Some(true) && it.failures == 0);
            if passing.count() < 2 || self.found.iter().any(|known| known.name == check.name) {
                continue;
            }
            // After a move, the former holder's check needs up to this long to fail.
            let since = before.get(&check.name).copied().unwrap_or(now);
            if now.since(since) > check.every + check.timeout {
                self.found.push(check.clone());
            } else {
                self.overlaps.insert(check.name.clone(), since);
            }
        }
    }

    pub(crate) fn names(&self) -> impl Iterator<Item = &String> {
        self.found.iter().map(|check| &check.name)
    }
}
