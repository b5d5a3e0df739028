//! A host's file without any instance, such as an empty copy.

use std::path::Path;

use standin_base::manual;

use super::super::notes::Notes;
use super::host::{self, Host};

/// Reads a file like [`host::hosts`].
///
/// # Errors
/// Also if it has no instance: its host would get a default priority, and none of its checks.
pub(in super::super) fn hosts_with_instances(path: &Path, notes: &mut Notes) -> Result<Vec<Host>, String> {
    let first_file = notes.files().len();
    let hosts = host::hosts(path, notes)?;
    if hosts.iter().flat_map(|host| &host.blocks).any(|block| block.keyword() == "vrrp_instance") {
        return Ok(hosts);
    }

    let path = path.display();
    let has_blocks = !hosts.iter().all(Host::is_empty);
    let cause = notes.first_problem_from(first_file);
    if !has_blocks && cause.is_none() {
        return Err(format!("{path}: the file is empty, or has only comments (expected a `vrrp_instance`)"));
    }

    let mut error = format!("{path}: there is nothing to import (expected a `vrrp_instance`)");
    if !has_blocks {
        error += &manual::installed("; Pacemaker is migrated by hand: see docs/guides/pacemaker.md");
    }
    error.extend(cause.map(|cause| format!("\n{cause}")));
    Err(error)
}
