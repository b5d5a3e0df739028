//! Where the record of moves is in CTDB mode, and how it is read.

use std::path::{Path, PathBuf};

use crate::os::instance;
pub use crate::runtime::moves_file::{Move, parse, read};

/// Where a daemon with this control socket keeps its record: beside the socket, unless that is gone with the
/// next boot.
#[must_use]
pub fn file_of(socket: &Path) -> PathBuf {
    lasting_folder(socket).join("moves.json")
}

/// Where a daemon with this control socket keeps what is to outlive it.
fn lasting_folder(socket: &Path) -> PathBuf {
    if socket.starts_with("/run") || socket.starts_with("/var/run") {
        instance::state_directory().into()
    } else {
        socket.parent().map(PathBuf::from).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_record_outlives_a_boot() {
        assert_eq!(file_of(Path::new("/run/standin/ctdbd.socket")), Path::new("/var/lib/standin/moves.json"));
        assert_eq!(file_of(Path::new("/srv/ctdb/run/ctdbd.socket")), Path::new("/srv/ctdb/run/moves.json"));
    }
}
