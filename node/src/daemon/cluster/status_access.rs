//! The group whose members may ask how the cluster is, without being root.

use std::fs::{Permissions, set_permissions};
use std::os::unix::fs::{PermissionsExt as _, chown};
use std::path::{Path, PathBuf};

use super::checks;
use crate::config::ClusterFile;
use crate::os::instance;
use crate::os::worker::{RUN_FILES, Worker};
use crate::runtime::private_files::{private_path, set_group, share};
use crate::state_files::{history, last_reload};

impl ClusterFile {
    /// Opens the read-only sockets and the private files to the group, and to no other.
    ///
    /// Blocks: a directory service may answer late.
    pub(super) fn grant_status_access(&self, sockets: &[PathBuf]) {
        let group =
            self.find_status_group().inspect_err(|problem| tracing::warn!("{problem}")).ok().flatten();
        share_private_files(group.as_ref().map(|group| group.gid.as_raw()));
        let (group, mode) = group.map_or((0, 0o600), |group| (group.gid.as_raw(), 0o660));
        for path in sockets {
            let done = chown(path, None, Some(group))
                .and_then(|()| set_permissions(path, Permissions::from_mode(mode)));
            if let Err(error) = done {
                tracing::warn!("{}: {error}: only root can use it", path.display());
            }
        }
    }
}

/// Each directory has its own thread, so that a hung disk does not keep the sockets open to a former group.
fn share_private_files(group: Option<u32>) {
    static STATE_FILES: Worker = Worker::new("state-access");
    // A file that does not exist yet is shared when it is written.
    let update = |directory: &Path, name: &str| _ = share(&private_path(&directory.join(name)));
    set_group(group);
    RUN_FILES.submit("access", move || {
        [checks::STATES, last_reload::NAME].iter().for_each(|name| update(instance::run_directory(), name));
    });
    STATE_FILES.submit("access", move || {
        for name in ["moves.json", history::NAME] {
            update(instance::state_directory(), name);
        }
    });
}
