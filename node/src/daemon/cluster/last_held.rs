//! The file with the addresses that this host of a pair has held last, if its beacons have never passed.
//!
//! It has one address a line, between `standin-last-held 1` and `end`. It is always safe to lose it, so it is written in
//! place, and removed if that fails. The guard removes it when it sends a death notice.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::net::IpAddr;
use std::path::PathBuf;

use super::beacon_record::{END, lines_between, read_or_default};
use crate::os::instance;
use crate::os::worker::Worker;
use crate::runtime::jobs::files;

const HEADER: &str = "standin-last-held 1";

static WRITER: Worker = Worker::new("last-held");

pub(super) fn path() -> PathBuf {
    instance::state_directory().join("last-held")
}

/// The stored addresses; none if the file is unusable. Blocks.
pub(super) fn read() -> BTreeSet<IpAddr> {
    read_or_default(&path(), parse)
}

/// Replaces the file on another thread.
pub(super) fn store(addresses: BTreeSet<IpAddr>) {
    WRITER.submit("addresses", move || {
        if let Err(error) = write(&addresses) {
            let _ = fs::remove_file(path());
            files::told(&path(), &error);
        }
    });
}

/// Waits for the last write, for a second at most. Blocks.
pub(super) fn flush() {
    WRITER.flush();
}

fn write(addresses: &BTreeSet<IpAddr>) -> io::Result<()> {
    let mut file = File::create(path())?;
    file.write_all(format(addresses).as_bytes())?;
    file.sync_all()?;
    File::open(instance::state_directory())?.sync_all()
}

fn format(addresses: &BTreeSet<IpAddr>) -> String {
    let lines: String = addresses.iter().map(|address| address.to_string() + "\n").collect();
    format!("{HEADER}\n{lines}{END}\n")
}

fn parse(text: &str) -> Result<BTreeSet<IpAddr>, String> {
    lines_between(HEADER, text)?
        .map(|(line, number)| line.parse().map_err(|_| format!("line {number} is not an address")))
        .collect()
}

#[cfg(test)]
mod tests {
    use standin_core::rng::Rng;

    use super::*;

    #[test]
    fn version_1_is_read() {
        let addresses = ["192.0.2.10", "fd00::a"].map(|address| address.parse().unwrap());
        assert_eq!(parse("standin-last-held 1\n192.0.2.10\nfd00::a\nend\n"), Ok(addresses.into()));
    }

    #[test]
    fn addresses_are_read_back_whole_or_not_at_all() {
        let mut rng = Rng::new(1, 0);
        for _ in 0..100 {
            let mut addresses = BTreeSet::new();
            for _ in 0..rng.below(4) {
                addresses.insert(IpAddr::from((rng.bits() as u32).to_be_bytes()));
                addresses.insert(IpAddr::from(u128::from(rng.bits()).to_le_bytes()));
            }

            let text = format(&addresses);
            assert_eq!(parse(&text), Ok(addresses));
            for length in 0..text.len() {
                assert!(parse(&text[..length]).is_err(), "{:?}", &text[..length]);
            }
        }
    }
}
