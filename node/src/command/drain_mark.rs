//! `standin drain` and `standin undrain` on a host whose daemon does not run: they change how it will start.

use std::io::{self, ErrorKind};

use serde_json::json;
use standin_cluster::{Attribution, rounded_up};
use standin_core::time::Duration;

use super::failure::{Failure, Outcome, WELL};
use super::table;
use crate::config::sources::is_unconfigured;
use crate::os::{instance, lockfile};
use crate::state_files::drain_file;

/// Whether this host has a configuration and no daemon. One that hangs or is starting would miss the change. A host in
/// CTDB mode has only the package's template.
pub(super) fn awaits_daemon() -> bool {
    let pid_file = instance::run_directory().join("standind.pid");
    let has_daemon = pid_file.exists() && lockfile::has_writer(&pid_file);
    !has_daemon && !is_unconfigured(instance::config_file())
}

pub(super) fn exists() -> bool {
    drain_file::path().exists()
}

/// Makes the next daemon start drained, for so many seconds from now or until it is undrained.
pub(super) fn store(seconds: Option<u32>, by: Attribution, as_json: bool) -> Outcome {
    let length = seconds.map(|seconds| Duration::from_secs(seconds.into()));
    drain_file::begin_now(length, by).map_err(|error| failure(&error))?;

    if as_json {
        table::print_json(json!({ "drained": true, "seconds": seconds, "persists": true, "running": false }));
    } else {
        let limit =
            seconds.map(|seconds| format!("for {} from now or ", rounded_up(seconds))).unwrap_or_default();
        table::sentence(format_args!(
            "No daemon runs here. It will start drained, {limit}until {}.",
            instance::command("undrain")
        ));
    }
    Ok(WELL)
}

pub(super) fn remove(as_json: bool) -> Outcome {
    drain_file::remove_now().map_err(|error| failure(&error))?;

    if as_json {
        table::print_json(json!({ "drained": false, "persists": false, "running": false }));
    } else {
        table::sentence("No daemon runs here. It will no longer start drained.");
    }
    Ok(WELL)
}

fn failure(error: &io::Error) -> Failure {
    let advice =
        if error.kind() == ErrorKind::PermissionDenied { ": run this command with `sudo`" } else { "" };
    Failure::refused(format!("{}: {error}{advice}", drain_file::path().display()))
}
