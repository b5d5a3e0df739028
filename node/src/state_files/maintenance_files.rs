//! What `drain` and `pause` keep in the state directory, and the limit for long grants.
//!
//! `pause-version` has one decimal number, which orders `pause` and `resume` commands.
//! `grant-limit` has one too: the longest `timing` for which this node may have given grants, in microseconds. If the
//! kernel fence or many addresses make grants longer, a second line says by how much.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::PathBuf;

use standin_cluster::Startup;
use standin_core::host::FileError;
use standin_core::time::Duration;
use standin_leases::timing::{KERNEL_FENCE, Timing};

use super::drain_file;
use crate::os::instance;
use crate::runtime::jobs::files;

fn pause_version() -> PathBuf {
    instance::state_directory().join("pause-version")
}

fn grant_limit() -> PathBuf {
    instance::state_directory().join("grant-limit")
}

/// Reads the files. Blocks.
pub(crate) fn read(startup: &mut Startup) {
    if let Some(record) = drain_file::read() {
        startup.drain_persists = true;
        startup.drain_record = record;
    }
    let text = files::read_now(&pause_version()).unwrap_or_default();
    startup.pause_version = String::from_utf8_lossy(&text).trim().parse().unwrap_or(0);
    // In doubt the start-up silence is the longest.
    (startup.grant_limit, startup.grant_allowance) = match fs::symlink_metadata(grant_limit()) {
        Err(error) if is_missing(&error) => (Duration::ZERO, Duration::ZERO),
        _ => {
            let text = files::read_now(&grant_limit()).unwrap_or_default();
            parse_grant_limit(&String::from_utf8_lossy(&text)).unwrap_or((Timing::FAILOVER_MAX, KERNEL_FENCE))
        }
    };
}

fn parse_grant_limit(text: &str) -> Option<(Duration, Duration)> {
    let (limit, allowance) = text.trim().split_once('\n').unwrap_or((text, "0"));
    let micros = |line: &str| line.trim().parse().ok().map(Duration::from_micros);
    micros(limit).zip(micros(allowance))
}

pub(crate) async fn store_pause_version(version: u64) -> Result<(), FileError> {
    files::write(&pause_version(), format!("{version}\n").as_bytes()).await
}

pub(crate) async fn store_grant_limit(limit: Duration, allowance: Duration) -> Result<(), FileError> {
    let text = format!("{}\n{}\n", limit.as_micros(), allowance.as_micros());
    files::write(&grant_limit(), text.as_bytes()).await
}

pub(crate) fn is_missing(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_grant_limit_has_an_optional_allowance() {
        assert_eq!(parse_grant_limit("1000000\n"), Some((Duration::from_secs(1), Duration::ZERO)));
        assert_eq!(parse_grant_limit("0\n2500000\n"), Some((Duration::ZERO, KERNEL_FENCE)));
        for damaged in ["", "1\nx\n", "1\n2\n3\n"] {
            assert_eq!(parse_grant_limit(damaged), None);
        }
    }
}
