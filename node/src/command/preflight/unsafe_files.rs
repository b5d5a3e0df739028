//! What root would run although another user can change it. A draft itself may be anywhere and anybody's, since the daemon
//! will use a copy.

use std::path::Path;

use standin_cluster::Status;

use crate::checks::unsafe_files::{Executables, of_configuration, trusted_by_daemon};
use crate::config::ClusterFile;
use crate::os::instance;

/// What a reload or a first start would refuse, a line each. No command of the file may be tried unless this is empty.
pub(in crate::command) fn refusals(path: &Path, file: &ClusterFile, running: Option<&Status>) -> Vec<String> {
    let trusted = trusted_by_daemon();
    let mut findings = installed(path, running).map_or_default(|main| of_configuration(main, &trusted));
    findings.extend(Executables::of_this_host(file).findings(&trusted));
    findings
}

/// Why a daemon could not use a draft where it is.
pub(super) fn draft_advice(path: &Path, running: Option<&Status>) -> Option<String> {
    if installed(path, running).is_some() {
        return None;
    }
    let finding = of_configuration(path, &trusted_by_daemon()).into_iter().next()?;
    Some(format!("a daemon would refuse to use this file in place: {finding}"))
}

/// The path by which the daemon reads this file, unless it is a draft.
fn installed<'a>(path: &Path, running: Option<&'a Status>) -> Option<&'a Path> {
    let real = path.canonicalize().ok()?;
    let active = running.and_then(|status| status.config_file.as_deref()).map(Path::new);
    active
        .into_iter()
        .chain([instance::config_file()])
        .find(|main| main.canonicalize().is_ok_and(|main| main == real))
}
