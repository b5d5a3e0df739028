//! The snapshot of log sentences: `PROTOCOL-sentences.snap` in a directory has each distinct sentence that the daemons
//! log in that protocol's scenarios below it, with numbers and addresses masked.
//!
//! It exists only where it has been accepted by name. A reworded sentence then changes one file.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};

use crate::outcome::Outcome;

const SUFFIX: &str = "-sentences.snap";
const ADDRESS: &str = "ADDRESS";

/// The distinct sentences of some runs, each after the name of its event.
#[derive(Clone, Debug, Default)]
pub struct Sentences(BTreeSet<String>);

impl Sentences {
    /// Those in the trace of a run.
    #[must_use]
    pub fn of(outcome: &Outcome) -> Self {
        let is_event = |kind: &str| outcome.kinds.iter().any(|(name, _)| *name == kind);
        let events = outcome.lines.iter().filter(|line| line.host.is_some() && is_event(&line.kind));
        Self(events.map(|line| format!("{}: {}", line.kind, masked(&line.text))).collect())
    }

    /// Adds those of another run.
    pub fn add(&mut self, other: &Self) {
        self.0.extend(other.0.iter().cloned());
    }

    /// The text of their snapshot.
    #[must_use]
    pub fn snapshot(&self, protocol: &str) -> String {
        let lines: String = self.0.iter().map(|line| format!("{}\n", line.trim_end())).collect();
        format!("# {protocol}, the log sentences of its scenarios\n{lines}")
    }
}

/// Where a directory has the snapshot for a protocol.
#[must_use]
pub fn path(directory: &Path, protocol: &str) -> PathBuf {
    directory.join(format!("{protocol}{SUFFIX}"))
}

/// The protocol of such a snapshot; none for any other file.
pub(super) fn protocol_of(file: &Path) -> Option<&str> {
    file.file_name()?.to_str()?.strip_suffix(SUFFIX)
}

/// A list of addresses counts as one.
fn masked(sentence: &str) -> String {
    let mut words: Vec<String> = Vec::new();
    for word in sentence.split_whitespace().map(masked_word) {
        if word.starts_with(ADDRESS) {
            words.pop_if(|previous| previous.strip_suffix(',') == Some(ADDRESS));
        }
        words.push(word);
    }
    words.join(" ")
}

fn masked_word(word: &str) -> String {
    let core = word.trim_start_matches(['(', '`']).trim_end_matches([')', '`', ',', ';', ':', '.']);
    let without_prefix = core.split('/').next().unwrap_or_default();
    if without_prefix.parse::<IpAddr>().is_ok() || core.parse::<SocketAddr>().is_ok() {
        return word.replacen(core, ADDRESS, 1);
    }
    // The unit too: a time can have several, as in `1m30s`.
    if core.starts_with(|first: char| first.is_ascii_digit()) {
        return word.replacen(core, "N", 1);
    }
    let mut masked = String::new();
    let mut is_in_number = false;
    for char in word.chars() {
        match (char.is_ascii_digit(), is_in_number) {
            (false, _) => masked.push(char),
            (true, false) => masked.push('N'),
            (true, true) => {}
        }
        is_in_number = char.is_ascii_digit();
    }
    masked
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_times_and_addresses_are_masked() {
        for (sentence, expected) in [
            ("node 10.0.0.1; 2 of 3 nodes connected", "node ADDRESS; N of N nodes connected"),
            ("no connection to [fd00::a]:4379 for 1m30s: refused", "no connection to ADDRESS for N: refused"),
            ("10.1.0.10, fd01::1a/64, 10.1.0.12 on eth12 (n0)", "ADDRESS on ethN (nN)"),
            ("down for 0.25 s (at 10.0.0.2).", "down for N s (at ADDRESS)."),
            ("", ""),
        ] {
            assert_eq!(masked(sentence), expected);
        }
    }
}
