//! The jobs that run hooks, and their environment.

use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use standin_base::host::Placed;

use crate::addresses::serials::Serial;
use crate::api::config::HookConfig;
use crate::api::host::Job;

pub(super) fn address_variables(
    place: &Placed,
    serial: Serial,
    reason: String,
) -> [(&'static str, String); 6] {
    let [serial, metric] = serial.variables();
    [
        serial,
        metric,
        ("ADDRESS", place.address.to_string()),
        ("PREFIX", place.prefix.to_string()),
        ("INTERFACE", place.interface.clone()),
        ("REASON", reason),
    ]
}

pub(super) fn environment<const N: usize>(variables: [(&str, String); N]) -> Vec<(String, String)> {
    variables.into_iter().map(|(name, value)| (["STANDIN_", name].concat(), value)).collect()
}

pub(super) fn job<const N: usize>(
    config: &HookConfig,
    name: &str,
    command: &str,
    variables: [(&str, String); N],
) -> Job {
    let environment = environment(variables);
    Job::Hook { name: name.into(), command: command.into(), environment, timeout: config.timeout }
}
