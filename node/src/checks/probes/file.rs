//! Checks of a file: whether it exists, or which number it contains.

use std::fs::{self, OpenOptions};
use std::io::{self, ErrorKind, Read as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use nix::libc::{O_NOCTTY, O_NONBLOCK};
use standin_cluster::FileProbe;

use super::{Verdict, failed, not_started};
use crate::os::blocking::on_file;

/// The bytes that are read of a file.
const START: u64 = 128;

pub(super) async fn test(probe: FileProbe) -> Verdict {
    on_file(&PathBuf::from(&probe.path), move |path| test_now(path, &probe)).await.map_err(not_started)?
}

fn test_now(path: &Path, probe: &FileProbe) -> Verdict {
    let shown = path.display();
    let is_missing =
        |error: &io::Error| matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory);
    let number = match (probe.at_least, probe.at_most) {
        (None, None) => match fs::metadata(path) {
            Err(error) if is_missing(&error) => return Err(failed(format!("{shown} does not exist"))),
            found => found.map(|_| 0),
        },
        _ => read_number(path).or_else(|error| if is_missing(&error) { Ok(0) } else { Err(error) }),
    };
    let number = number.map_err(|error| not_started(format!("{shown}: {error}")))?;
    match (probe.at_least, probe.at_most) {
        (Some(least), _) if number < least => {
            Err(failed(format!("{shown} has {number} (expected at least {least})")))
        }
        (_, Some(most)) if number > most => {
            Err(failed(format!("{shown} has {number} (expected at most {most})")))
        }
        _ => Ok(()),
    }
}

fn read_number(path: &Path) -> io::Result<i64> {
    let mut start = Vec::new();
    // A named pipe without a writer would block for ever.
    let file = OpenOptions::new().read(true).custom_flags(O_NONBLOCK | O_NOCTTY).open(path)?;
    file.take(START).read_to_end(&mut start)?;
    Ok(leading_number(&String::from_utf8_lossy(&start)))
}

/// The number at the start of a text, as C's `strtol` with base 0 reads it.
pub(super) fn leading_number(text: &str) -> i64 {
    let text = text.trim_ascii_start();
    let sign = if text.starts_with('-') { -1 } else { 1 };
    let (digits, base) = match text.strip_prefix(['-', '+']).unwrap_or(text) {
        hex if hex.starts_with("0x") || hex.starts_with("0X") => (&hex[2..], 16),
        octal if octal.starts_with('0') => (octal, 8),
        decimal => (decimal, 10),
    };
    let digits = digits.chars().map_while(|digit| digit.to_digit(base));
    digits.fold(0, |sum: i64, digit| sum.saturating_mul(base.into()).saturating_add(sign * i64::from(digit)))
}
