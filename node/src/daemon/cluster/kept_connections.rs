//! The file in which a daemon that stops without a successor tells the next one which sockets it has left.
//!
//! Each line has an address, a space, and until when its sockets may stay, in microseconds since 1970. The file is in the
//! state directory, because systemd removes the run directory when the service is stopped.

use std::collections::BTreeMap;
use std::fs;
use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use crate::os::blocking::within;
use crate::os::instance;
use crate::runtime::jobs::files;

/// How long the exit waits for the disk.
const WRITE_TIMEOUT: Duration = Duration::from_secs(1);

fn path() -> PathBuf {
    instance::state_directory().join("kept-connections")
}

/// Reads the file and removes it. Blocks.
pub(super) fn take() -> BTreeMap<IpAddr, i64> {
    let Ok(bytes) = files::read_now(&path()) else { return BTreeMap::new() };
    // A file that stays would speak for a later daemon too.
    if fs::remove_file(path()).is_ok() { parse(&String::from_utf8_lossy(&bytes)) } else { BTreeMap::new() }
}

/// Writes the file, without a sync: no socket survives a reboot. Blocks.
pub(super) fn store(all: &BTreeMap<IpAddr, i64>) {
    let text = format(all);
    if let Err(error) = within(WRITE_TIMEOUT, move || fs::write(path(), text)).flatten() {
        tracing::warn!(%error, "cannot write {}: the next start closes the kept connections", path().display());
    }
}

fn format(all: &BTreeMap<IpAddr, i64>) -> String {
    all.iter().map(|(address, until)| format!("{address} {until}\n")).collect::<Vec<_>>().concat()
}

/// Skips damaged lines, whose sockets are then destroyed.
fn parse(text: &str) -> BTreeMap<IpAddr, i64> {
    let entry = |line: &str| {
        let (address, until) = line.trim().split_once(' ')?;
        Some((address.parse().ok()?, until.parse().ok()?))
    };
    text.lines().filter_map(entry).collect()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn format_1_is_read() {
        let expected = BTreeMap::from([([192, 0, 2, 10].into(), 1_798_761_600_000_000)]);
        assert_eq!(parse("192.0.2.10 1798761600000000\r\n192.0.2.1"), expected);
    }

    #[test]
    fn the_file_of_0_5_0_is_read() {
        let text = include_str!("../../../../tests/frozen/files/6d48baaa/pair/state/kept-connections");
        assert_eq!(parse(text), BTreeMap::from([([10, 89, 1, 10].into(), 1_798_843_146_166_638)]));
    }

    proptest! {
        #[test]
        fn entries_survive_the_file_beside_any_other_line(all: BTreeMap<IpAddr, i64>, noise in "[^ ]*") {
            prop_assert_eq!(parse(&format!("{noise}\n{}", format(&all))), all);
        }
    }
}
