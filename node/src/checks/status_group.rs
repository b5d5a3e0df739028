//! Looks up the group of `status-group`.

use nix::unistd::Group;

use crate::config::ClusterFile;
use crate::os::instance;

impl ClusterFile {
    /// What is wrong with `status-group` on this host.
    #[must_use]
    pub fn status_group_problem(&self) -> Option<String> {
        self.find_status_group().err()
    }

    pub(crate) fn find_status_group(&self) -> Result<Option<Group>, String> {
        let Some(name) = &self.status_group else { return Ok(None) };
        Group::from_name(name).ok().flatten().map(Some).ok_or_else(|| {
            let status = instance::command("status");
            format!("`status-group`: there is no group {name} here, so only root can run {status} (`groupadd {name}`)")
        })
    }
}
