//! What the general actions `script-fail`, `script-hang` and their like do to a host that runs checks and hooks.
//!
//! A rehearsal uses them to fail a service in the same words for this kit and for CTDB's.

use standin_base::time::Duration;
use standin_sim_engine::world::scripts::{ScriptFault, Scripts};

/// The events that those actions can name.
pub(crate) const EVENTS: &[&str] = &["monitor", "takeip", "releaseip", "startup"];

/// The fault of every health check.
pub(crate) fn of_checks(scripts: &Scripts) -> Option<ScriptFault> {
    scripts.fault_of(Some("monitor")).or_else(|| scripts.fault_of(None))
}

/// The fault of a hook.
pub(crate) fn of_hook(scripts: &Scripts, hook: &str) -> Option<ScriptFault> {
    let event = match hook {
        "address-up" => Some("takeip"),
        "address-down" => Some("releaseip"),
        "start" => Some("startup"),
        _ => None,
    };
    scripts.fault_of(event).or_else(|| scripts.fault_of(None))
}

/// After how long the kernel refuses to add an address, if it does.
pub(crate) fn refuses_addresses(scripts: &Scripts) -> Option<Duration> {
    match scripts.fault_of(Some("takeip"))? {
        ScriptFault::Fails(_) => Some(Duration::ZERO),
        ScriptFault::Hangs => Some(Duration::from_secs(30)),
        ScriptFault::Slow(_) | ScriptFault::FailsLate(_) => None,
    }
}
