//! The public types: configuration, jobs and facts, control requests, status and log events.

pub(crate) mod attribution;
#[cfg(test)]
mod audience_tests;
pub(crate) mod beacon_types;
pub(crate) mod cause;
pub(crate) mod claim_types;
pub(crate) mod config;
pub(crate) mod control;
pub(crate) mod failed_drills;
pub(crate) mod file_findings;
pub(crate) mod held_back;
pub(crate) mod hook_types;
pub(crate) mod host;
pub(crate) mod host_name;
pub(crate) mod key_status;
pub(crate) mod level;
pub(crate) mod node_flags;
mod node_limits;
pub(crate) mod notice;
pub(crate) mod probe;
pub(crate) mod problem_counts;
mod problems;
pub(crate) mod responders;
pub(crate) mod risks;
pub(crate) mod router_types;
pub(crate) mod scenario_settings;
#[cfg(feature = "serde")]
mod sentences;
pub(crate) mod service_types;
pub(crate) mod shared_history;
pub(crate) mod startup;
pub(crate) mod status;
pub(crate) mod timing_status;
pub(crate) mod verdict_types;
