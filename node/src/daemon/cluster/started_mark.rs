//! The file that tells the next daemon that the cluster's start-up is over, unless the host boots in between.
//!
//! It has the kernel's boot ID. It is in the state directory, because systemd removes the run directory when the service is stopped.

use std::fs;
use std::path::PathBuf;

use standin_cluster::Done;
use standin_core::host::FileError;

use crate::os::instance;
use crate::runtime::jobs::files;

const BOOT_ID: &str = "/proc/sys/kernel/random/boot_id";

fn path() -> PathBuf {
    instance::state_directory().join("started")
}

/// Whether the file was written since the last boot; none if the kernel does not identify that. Blocks.
pub(super) fn read() -> Option<bool> {
    let boot = fs::read(BOOT_ID).ok()?;
    Some(files::read_now(&path()).is_ok_and(|stored| is_of_boot(&stored, &boot)))
}

fn is_of_boot(stored: &[u8], boot: &[u8]) -> bool {
    stored.trim_ascii() == boot.trim_ascii()
}

/// Replaces the file.
pub(super) async fn store() -> Done {
    let Ok(boot) = fs::read(BOOT_ID) else { return Done::Written(Err(FileError::Other)) };
    Done::Written(files::write(&path(), &boot).await)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn format_1_counts_only_in_its_own_boot() {
        let boot = b"5d1c6f0e-8a0b-4f43-9c57-2f6f3b1f7a11\n";
        assert!(is_of_boot(b"5d1c6f0e-8a0b-4f43-9c57-2f6f3b1f7a11\r\n", boot));
        assert!(!is_of_boot(b"0b7e2a94-3c55-4d0e-b1a8-6e9d4c2f8b30\n", boot));
        assert!(!is_of_boot(b"", boot));
    }
}
