//! When `check-down` and `check-up` run. `unfit` alone would miss a standby's check that only an address names.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;

use standin_base::reader::Reader;

use crate::api::service_types::RemarkKind;
use crate::api::status::CheckStatus;
use crate::health::HealthChecks;

pub(super) const DOWN: &str = "check-down";
pub(super) const UP: &str = "check-up";

/// The checks whose last event was [`DOWN`].
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct ReportedChecks(BTreeSet<String>);

impl ReportedChecks {
    /// The next event that is owed: the hook, the check and the reason.
    pub(super) fn next(&mut self, health: &HealthChecks) -> Option<(&'static str, String, String)> {
        self.0.retain(|name| health.checks().statuses().any(|check| check.name == *name));
        for CheckStatus { name, up, failure, .. } in health.checks().statuses() {
            if *up == Some(true) && self.0.remove(name) {
                return Some((UP, name.clone(), format!("check {name} is up")));
            }
            if *up == Some(false) && !self.0.contains(name) && is_failure(name, health) {
                self.0.insert(name.clone());
                let reason = format!("check {name} is down{}", failure.after_colon(Reader::OPERATOR));
                return Some((DOWN, name.clone(), reason));
            }
        }
        None
    }
}

/// Whether the status counts it as a failure that this check is down. A role's check is down on every standby.
fn is_failure(check: &str, health: &HealthChecks) -> bool {
    !health.roles().may_be_down_on_standbys(check)
        || health.checks().remarks().any(|it| it.kind == RemarkKind::CannotRun && it.name == check)
}
