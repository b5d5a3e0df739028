//! `standin import`: a configuration file from those of keepalived or CTDB.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write as _};
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use crate::cli::import::{self, Imported};
use serde_json::json;

use super::failure::{Failure, Outcome, WELL};
use super::table;

/// Writes the file, and what it leaves out to standard error.
pub(crate) fn import(
    files: &[PathBuf],
    nodes: &[IpAddr],
    output: Option<&Path>,
    overwrite: bool,
    as_json: bool,
) -> Outcome {
    let Imported { toml, notes } = import::import(files, nodes).map_err(Failure::config)?;
    if let Some(path) = output {
        write(path, &toml, overwrite)?;
    }
    if as_json {
        table::print_json(json!({ "toml": toml, "notes": notes }));
        return Ok(WELL);
    }
    if output.is_none() {
        io::stdout().write_all(toml.as_bytes()).map_err(Failure::refused)?;
    }
    let _ = io::stderr().write_all(import::report(&notes).as_bytes());
    Ok(WELL)
}

/// Writes it beside the old file, which stays if that fails.
fn write(path: &Path, toml: &str, overwrite: bool) -> Outcome<()> {
    let refused = |error: io::Error| {
        let there = if error.kind() == ErrorKind::AlreadyExists { " (expected --overwrite)" } else { "" };
        Failure::refused(format_args!("{}: {error}{there}", path.display()))
    };
    if !overwrite {
        return File::create_new(path).and_then(|mut file| file.write_all(toml.as_bytes())).map_err(refused);
    }
    let mut aside = path.as_os_str().to_owned();
    aside.push(".new");
    let written = fs::write(&aside, toml).and_then(|()| fs::rename(&aside, path));
    written.inspect_err(|_| drop(fs::remove_file(&aside))).map_err(refused)
}
