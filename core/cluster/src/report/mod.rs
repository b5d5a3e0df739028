//! What operators and peers are told: the status, why a node does not serve an address, and which events are warnings.

mod availability;
mod check_alarms;
mod client_links;
mod connectivity;
pub(crate) mod holder_answer;
mod log_levels;
mod obstacles;
mod own_state;
mod pending_hooks;
mod standby_checks;
mod status;
mod status_warnings;
pub(crate) mod view;

use self::check_alarms::DownEverywhere;
use self::log_levels::Deferred;
use self::standby_checks::StandbyChecks;
use crate::addresses::Addresses;
use crate::beacons::Beacons;
use crate::health::HealthChecks;
use crate::host_facts::HostFacts;
use crate::maintenance::MaintenanceState;
use crate::placement::offers::OwnReport;
use crate::quorum::Quorum;
use crate::quorum::timing::Pace;
use crate::settings::Settings;
use crate::transport::peers::Peers;

/// Read-only access to the parts that say who serves what, and why.
pub(crate) struct Overview<'a> {
    pub(crate) settings: &'a Settings,
    pub(crate) host: &'a HostFacts,
    pub(crate) peers: &'a Peers,
    pub(crate) quorum: &'a Quorum,
    pub(crate) pace: &'a Pace,
    pub(crate) health: &'a HealthChecks,
    pub(crate) addresses: &'a Addresses,
    pub(crate) beacons: &'a Beacons,
    pub(crate) maintenance: &'a MaintenanceState,
    pub(crate) own: &'a OwnReport,
}

/// The conditions that are logged as warnings only if they last.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Alerts {
    deferred: Deferred,
    down_everywhere: DownEverywhere,
    #[cfg_attr(feature = "serde", serde(default))]
    pub(crate) standby_checks: StandbyChecks,
}
