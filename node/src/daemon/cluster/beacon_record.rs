//! The file that remembers on which interfaces the beacons of a pair's other node have ever arrived.
//!
//! ```text
//! standin-beacons 1
//! partner 10.0.0.2
//! passed eth0
//! none eth1
//! end
//! ```

use std::path::{Path, PathBuf};

use standin_cluster::{BeaconRecord, Done, Passage};

use super::newest_text::NewestText;
use crate::os::instance;
use crate::runtime::jobs::files;

const HEADER: &str = "standin-beacons 1";
/// The last line, without which a file has been cut short.
pub(super) const END: &str = "end";

fn path() -> PathBuf {
    instance::state_directory().join("beacons")
}

/// The stored record. Without a usable one, the daemon finds the verdicts again. Blocks.
pub(super) fn read() -> BeaconRecord {
    read_or_default(&path(), parse)
}

/// Reads a file that the daemon can do without, and warns if that is unusable. Blocks.
pub(super) fn read_or_default<T: Default>(path: &Path, parse: fn(&str) -> Result<T, String>) -> T {
    let result = match files::read_if_there(path) {
        Ok(None) => Ok(T::default()),
        Ok(Some(bytes)) => parse(&String::from_utf8_lossy(&bytes)),
        Err(error) => Err(error.to_string()),
    };
    result.unwrap_or_else(|why| {
        tracing::warn!("ignoring {}: {why}", path.display());
        T::default()
    })
}

/// The lines of a complete file between its header and [`END`], each with its number.
pub(super) fn lines_between<'a>(
    header: &str,
    text: &'a str,
) -> Result<impl Iterator<Item = (&'a str, usize)> + use<'a>, String> {
    let rest = text.strip_prefix(header).filter(|rest| rest.starts_with('\n'));
    let rest = rest.ok_or_else(|| format!("line 1 is not `{header}`"))?;
    let body =
        rest.strip_suffix(&format!("\n{END}\n")).ok_or_else(|| format!("its last line is not `{END}`"))?;
    Ok(body.lines().zip(1..).skip(1))
}

/// Replaces the file. Writes take turns, and each stores the newest record.
pub(super) fn store(record: &BeaconRecord) -> impl Future<Output = Done> + use<> {
    static NEWEST: NewestText = NewestText::new();

    NEWEST.set(format(record));
    NEWEST.write(|text| async move { Done::Written(files::write(&path(), text.as_bytes()).await) })
}

fn format(record: &BeaconRecord) -> String {
    let mut text = format!("{HEADER}\n");
    if let Some(partner) = record.partner {
        text += &format!("partner {partner}\n");
    }
    for (name, passage) in &record.interfaces {
        text += &match passage {
            Passage::Passed => format!("passed {name}\n"),
            Passage::Never => format!("none {name}\n"),
        };
    }
    text + END + "\n"
}

fn parse(text: &str) -> Result<BeaconRecord, String> {
    let mut record = BeaconRecord::default();
    for (line, number) in lines_between(HEADER, text)? {
        match line.split_once(' ') {
            Some(("partner", address)) if let Ok(address) = address.parse() => record.partner = Some(address),
            Some(("passed", name)) => _ = record.interfaces.insert(name.into(), Passage::Passed),
            Some(("none", name)) => _ = record.interfaces.insert(name.into(), Passage::Never),
            Some(_) | None => return Err(format!("line {number} is damaged")),
        }
    }
    Ok(record)
}

#[cfg(test)]
mod tests {
    use standin_core::rng::Rng;

    use super::*;

    #[test]
    fn version_1_is_read() {
        let record = BeaconRecord {
            partner: Some([10, 0, 0, 2].into()),
            interfaces: [("eth0".into(), Passage::Passed), ("eth1".into(), Passage::Never)].into(),
        };
        assert_eq!(parse("standin-beacons 1\npartner 10.0.0.2\npassed eth0\nnone eth1\nend\n"), Ok(record));
    }

    #[test]
    fn a_damaged_line_is_named() {
        assert_eq!(parse("standin-beacons 1\npartner 10.0\nend\n"), Err("line 2 is damaged".into()));
    }

    #[test]
    fn a_record_is_read_back_whole_or_not_at_all() {
        let mut rng = Rng::new(1, 0);
        for _ in 0..100 {
            let partner = [None, Some("10.0.0.2"), Some("fd00::2")][rng.below(3) as usize];
            let mut record =
                BeaconRecord { partner: partner.map(|it| it.parse().unwrap()), ..Default::default() };
            for _ in 0..rng.below(4) {
                let name = ["eth0", "eth0.100", "end", "backend", "none"][rng.below(5) as usize];
                record
                    .interfaces
                    .insert(name.into(), [Passage::Passed, Passage::Never][rng.below(2) as usize]);
            }

            let text = format(&record);
            assert_eq!(parse(&text), Ok(record));
            for length in 0..text.len() {
                assert!(parse(&text[..length]).is_err(), "{:?}", &text[..length]);
            }
        }
    }
}
