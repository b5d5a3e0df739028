//! The group whose members may ask how the cluster is, without being root.

use std::fs::{Permissions, set_permissions};
use std::os::unix::fs::{PermissionsExt as _, chown};
use std::path::Path;

use nix::unistd::Group;

use super::ClusterFile;
use crate::ctdb::settings::STATUS_SOCKET;

impl ClusterFile {
    /// What is wrong with `status-group` on this host.
    #[must_use]
    pub fn status_group_problem(&self) -> Option<String> {
        self.find_status_group().err()
    }

    fn find_status_group(&self) -> Result<Option<Group>, String> {
        let Some(name) = &self.status_group else { return Ok(None) };
        Group::from_name(name).ok().flatten().map(Some).ok_or_else(|| format!(
"`status-group`: there is no group {name} here, so only root can run `standin status` (`groupadd {name}`)"
))
    }

    /// Lets the group use the daemon's socket for questions, and no other. Directories of groups may answer late.
    pub(super) fn open_status_socket(&self, run: &Path) {
        let group =
            self.find_status_group().inspect_err(|problem| tracing::warn!("{problem}")).ok().flatten();
        let (path, mode) = (run.join(STATUS_SOCKET), if group.is_some() { 0o660 } else { 0o600 });
        let done = chown(&path, None, Some(group.map_or(0, |group| group.gid.as_raw())))
            .and_then(|()| set_permissions(&path, Permissions::from_mode(mode)));
        if let Err(error) = done {
            tracing::warn!("{}: {error}: only root can run `standin status`", path.display());
        }
    }
}
