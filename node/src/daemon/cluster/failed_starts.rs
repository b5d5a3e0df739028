//! The file that remembers the units and holder's checks whose last start has failed on this host.
//!
//! Each line is `unit NAME` or `check NAME`. A line that fits nothing in the configuration is dropped.

use std::path::PathBuf;

use standin_cluster::Done;

use super::newest_text::NewestText;
use crate::os::instance;
use crate::runtime::jobs::files;

fn path() -> PathBuf {
    instance::state_directory().join("failed-starts")
}

/// Its lines; none if it cannot be read. Blocks.
pub(super) fn read() -> Vec<String> {
    let bytes = files::read_now(&path()).unwrap_or_default();
    String::from_utf8_lossy(&bytes).lines().map(str::to_owned).collect()
}

/// Replaces the file.
pub(super) fn store(lines: Vec<String>) -> impl Future<Output = Done> {
    static NEWEST: NewestText = NewestText::new();

    NEWEST.set(lines.into_iter().map(|line| line + "\n").collect());
    NEWEST.write(|text| async move { Done::Written(files::write(&path(), text.as_bytes()).await) })
}
