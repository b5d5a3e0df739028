//! `standin key`.

use std::path::Path;

use serde_json::json;

use standin_cluster::Suggested;

use super::failure::{Failure, Outcome, WELL};
use super::table;
use crate::os::instance;
use crate::runtime::cluster_key::key_file::{self, Existing};

/// Makes a key.
pub(crate) fn make(file: Option<&Path>, existing: Existing, as_json: bool) -> Outcome {
    let path = file.unwrap_or(instance::key_file());
    key_file::make(path, existing).map_err(Failure::refused)?;
    let shown = path.display();
    if as_json {
        table::print_json(json!({ "file": path }));
        return Ok(WELL);
    }
    match existing {
        Existing::None | Existing::Replaced if file.is_none() && instance::name().is_some() => {
            table::sentence(format_args!(
                "{shown} has a new key. Copy it to {0} on the other nodes, readable only by root. On all, standin.toml must have \
                 `key-file = \"{0}\"`.",
                key_file::PATH
            ));
        }
        Existing::None | Existing::Replaced => table::sentence(format_args!(
            "{shown} has a new key. Copy this file to the other nodes, readable only by root. standin.toml must have \
             `key-file = \"{shown}\"`."
        )),
        Existing::Kept => table::sentence(format_args!(
            "{shown} has a new key, and the old one below it. Copy this file to the other nodes and run {reload} on \
             each. Once {status} no longer reports a node without it, remove the old line in the same way.",
            reload = Suggested::elsewhere("reload"),
            status = instance::command("status")
        )),
    }
    Ok(WELL)
}
