//! What the file says, for CTDB's own tools: in the files of ctdbd, in a folder of their own. The daemon reads none of them.

use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, PermissionsExt as _};
use std::path::Path;

use nix::errno::Errno;
use nix::fcntl::{AT_FDCWD, RenameFlags, renameat2};

use super::{Address, ClusterFile};

/// The event script in whose place the daemon runs checks and commands.
pub(super) const SCRIPT: &str = "50.standin.script";

impl ClusterFile {
    /// The files by their names in the folder. A witness serves no address.
    fn tools_files(&self, witness: bool) -> [(&'static str, String); 2] {
        let addresses: &[Address] = if witness { &[] } else { &self.addresses };
        [
            ("nodes", self.nodes.iter().map(|node| format!("{node}\n")).collect()),
            ("public_addresses", addresses.iter().map(|address| format!("{}\n", address.public)).collect()),
        ]
    }

    /// Writes the folder anew.
    ///
    /// # Errors
    /// If it cannot be written; what is there stays then.
    pub(super) fn write_base(&self, folder: &Path, witness: bool) -> io::Result<()> {
        remove(folder)?;
        let events = folder.join("events/legacy");
        DirBuilder::new().recursive(true).mode(0o755).create(&events)?;
        for (name, text) in self.tools_files(witness) {
            fs::write(folder.join(name), text)?;
        }
        let script = events.join(SCRIPT);
        fs::write(&script, "#!/bin/sh\n# standind itself runs what standin.toml says for each event.\n")?;
        fs::set_permissions(&script, fs::Permissions::from_mode(0o755))
    }
}

/// Puts a folder in another's place, at once for programs that read there.
pub(super) fn replace(new: &Path, old: &Path) -> io::Result<()> {
    match renameat2(AT_FDCWD, new, AT_FDCWD, old, RenameFlags::RENAME_EXCHANGE) {
        Ok(()) => remove(new),
        Err(Errno::ENOENT) => fs::rename(new, old),
        // Not every file system can.
        Err(Errno::EINVAL | Errno::ENOSYS) => remove(old).and_then(|()| fs::rename(new, old)),
        Err(errno) => Err(errno.into()),
    }
}

fn remove(folder: &Path) -> io::Result<()> {
    match fs::remove_dir_all(folder) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}
