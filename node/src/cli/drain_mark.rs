//! `standin drain --persist` and `standin undrain` on a host whose daemon does not run: they change how it will start.

use std::fs::{self, File};
use std::io::{self, ErrorKind};

use serde_json::json;

use super::failure::{Failure, Outcome, WELL};
use super::table;
use crate::cluster::maintenance_files::{DRAINED_TEXT, drained};
use crate::cluster::sources::is_unconfigured;
use crate::os::{instance, lockfile};

/// Whether this host has a configuration and no daemon. One that hangs or is starting would miss the change. A host in
/// CTDB mode has only the package's template.
pub(super) fn awaits_daemon() -> bool {
    let pid_file = instance::run_directory().join("standind.pid");
    let has_daemon = pid_file.exists() && lockfile::has_writer(&pid_file);
    !has_daemon && !is_unconfigured(instance::config_file())
}

pub(super) fn exists() -> bool {
    drained().exists()
}

/// Creates the mark or removes it, durably.
pub(super) fn store(is_drained: bool, as_json: bool) -> Outcome {
    write(is_drained).map_err(|error| {
        let advice =
            if error.kind() == ErrorKind::PermissionDenied { ": run this command with `sudo`" } else { "" };
        Failure::refused(format!("{}: {error}{advice}", drained().display()))
    })?;
    if as_json {
        table::print_json(json!({ "drained": is_drained, "persists": is_drained, "running": false }));
    } else if is_drained {
        table::say("No daemon runs here. It will start drained, until `standin undrain`.");
    } else {
        table::say("No daemon runs here. It will no longer start drained.");
    }
    Ok(WELL)
}

fn write(is_drained: bool) -> io::Result<()> {
    if is_drained {
        fs::create_dir_all(instance::state_directory())?;
        fs::write(drained(), DRAINED_TEXT)?;
    } else {
        fs::remove_file(drained())?;
    }
    File::open(instance::state_directory())?.sync_all()
}
