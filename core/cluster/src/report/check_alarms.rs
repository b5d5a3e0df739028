//! Logs a check that passes on no node.

use alloc::string::String;

use standin_base::sorted::SortedMap;
use standin_base::time::{Duration, Instant};

use super::view::View;
use super::{Alerts, Overview};
use crate::api::config::{Alarm, CheckConfig};
use crate::api::notice::Notice;
use crate::context::Context;
use crate::health::criteria::result_of;

/// A check is logged as down everywhere after this long: during a switchover it briefly passes on no node.
const SWITCHOVER: Duration = Duration::from_secs(5);

/// The checks that pass on no node, each with when that is to be logged.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct DownEverywhere(SortedMap<String, Instant>);

/// Whether a check is down on some node, and up on none.
pub(super) fn passes_nowhere(views: &[View<'_>], check: &str) -> bool {
    views.iter().filter_map(|view| result_of(&view.lists.checks, check)).max() == Some(false)
}

impl Alerts {
    /// Logs the checks that have passed on no node for a while.
    pub(crate) fn poll_check_alarms(&mut self, cx: &mut Context<'_>, overview: &Overview<'_>) {
        let before = core::mem::take(&mut self.down_everywhere.0);
        // Without a lease this node may not hear the one where a check passes.
        if overview.checks_with(Alarm::AllDown).next().is_none()
            || overview.quorum.leases().lease_end().is_none()
        {
            return;
        }
        let (views, mut down) = (overview.views(), SortedMap::new());
        for check in overview.checks_with(Alarm::AllDown).filter(|check| passes_nowhere(&views, check)) {
            let mut due = before.get(check).copied().unwrap_or(cx.now + SWITCHOVER);
            if cx.now >= due {
                cx.notice(Notice::CheckDownEverywhere { check: check.clone() });
                due = Instant::NEVER;
            }
            down.insert(check.clone(), due);
        }
        self.down_everywhere.0 = down;
    }
}

impl Overview<'_> {
    pub(super) fn checks_with(&self, alarm: Alarm) -> impl Iterator<Item = &String> {
        let is_meant =
            move |check: &&CheckConfig| check.alarm == alarm && self.health.criteria().names(&check.name);
        self.settings.config.checks.iter().filter(is_meant).map(|check| &check.name)
    }
}
