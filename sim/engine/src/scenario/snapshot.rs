//! The snapshot beside a scenario: `lock_lost.snap` beside `lock_lost.scn`.
//!
//! A snapshot keeps the [`Form`] that it had before. `scenario accept` and
//! `cargo insta` write it, `scenario check` and a test compare with it. Each change is reviewed by
//! itself, so accepting answers with the difference that was accepted.

use std::io;
use std::path::{Path, PathBuf};

use super::holders::{Holders, WARNINGS};
use super::line_diff::difference;
use crate::outcome::Outcome;
use crate::trace::Line;
use crate::world::time::Moment;
use crate::world::tracing_events;

fn recorded_lines(outcome: &Outcome) -> impl Iterator<Item = &Line> {
    outcome.lines.iter().filter(|line| line.kind != tracing_events::KIND)
}

/// Lines of a difference shown by a check.
const SHOWN_MAX: usize = 24;
/// What a new snapshot begins with, so that `cargo insta` can read it.
const HEADER: &str = "---\nsource: scenario accept\n---\n";
/// The heading of a summary's table, by which a summary is known.
const TABLE: &str = "noticed since";

/// Precedes the trace hash in the first line.
const HASH: &str = "; trace hash ";

/// What a snapshot holds below its first line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Form {
    /// The moments that matter, and how often each kind was noticed.
    Summary,
    /// Every line of the trace.
    Trace,
    /// Which host took and released which address after each step, and the kinds of warnings.
    Holders,
}

/// The whole trace: a comment with the hash, then a line a trace line.
#[must_use]
pub fn trace_text(outcome: &Outcome) -> String {
    let lines = recorded_lines(outcome).map(|line| format!("{line}\n"));
    heading(outcome) + &lines.collect::<String>()
}

/// The trace in short. After the comment with the hash come the moments that matter: what was done,
/// when each expectation came true (`kept`), and the first notice after each action of every kind
/// that the start did not have. A table tells how often each kind was noticed.
#[must_use]
pub fn summary(outcome: &Outcome, kept: &[(Moment, &str)]) -> String {
    let mut moments = Vec::new();
    let none = vec![0; outcome.kinds.len()];
    let mut phases = vec![Phase { since: "start".to_owned(), counts: none.clone() }];
    for line in recorded_lines(outcome) {
        let last = phases.len() - 1;
        if line.host.is_none() {
            moments.push((line.at, short(line)));
            // The start is over when something else is done to daemons that have come up.
            let started = last > 0 || line.kind != "start" && phases[0].counts != none;
            if started && line.kind != "exited" {
                phases.push(Phase { since: seconds(line.at), counts: none.clone() });
            }
        } else if let Some(kind) = outcome.kinds.iter().position(|&(name, _)| name == line.kind) {
            phases[last].counts[kind] += 1;
            if phases[last].counts[kind] == 1 && phases[0].counts[kind] == 0 {
                moments.push((line.at, short(line)));
            }
        }
    }
    let blank = " ".repeat(outcome.nodes as usize);
    moments.extend(kept.iter().map(|&(at, text)| (at, format!("{:>11}  ok   {blank}  {text}", seconds(at)))));
    moments.sort_by_key(|&(at, _)| at);
    let moments: String = moments.iter().map(|(_, text)| format!("{text}\n")).collect();
    phases.retain(|phase| phase.counts != none);
    format!("{}{moments}\n{}", heading(outcome), table(&phases, &outcome.kinds))
}

/// [`Form::Holders`]. The trace hash would undo its purpose.
pub(super) fn holders_text(outcome: &Outcome, holders: &Holders) -> String {
    without_hash(&heading(outcome)) + &holders.text(outcome)
}

/// What was noticed since something was done.
struct Phase {
    since: String,
    /// How often, by kind.
    counts: Vec<u64>,
}

/// A column a phase. Kinds that were noticed equally often share a row.
fn table(phases: &[Phase], kinds: &[(&str, u64)]) -> String {
    let heads: Vec<_> = phases.iter().map(|phase| phase.since.clone()).collect();
    let mut rows = vec![(heads, TABLE.to_owned())];
    for (kind, (name, _)) in kinds.iter().enumerate().filter(|(_, (_, total))| *total > 0) {
        let cell = |phase: &Phase| match phase.counts[kind] {
            0 => "-".to_owned(),
            count => count.to_string(),
        };
        let cells: Vec<_> = phases.iter().map(cell).collect();
        match rows[1..].iter_mut().find(|(same, _)| *same == cells) {
            Some((_, names)) => *names += &format!(", {name}"),
            None => rows.push((cells, (*name).to_owned())),
        }
    }
    let row = |(cells, names): &(Vec<String>, String)| {
        let cells: String = cells.iter().map(|cell| format!(" {cell:>8}")).collect();
        format!("{cells}  {names}\n")
    };
    rows.iter().map(row).collect()
}

fn heading(outcome: &Outcome) -> String {
    let Outcome { protocol, seed, nodes, hash, simulated, .. } = outcome;
    format!("# {protocol}, nodes {nodes}, seed {seed}, {simulated}{HASH}{hash:016x}\n")
}

/// A trace line without its microseconds: they change with everything.
fn short(line: &Line) -> String {
    let (exact, text) = (line.at.to_string(), line.to_string());
    text.replacen(&exact, &seconds(line.at), 1)
}

/// `60.504`.
pub(super) fn seconds(at: Moment) -> String {
    format!("{}.{:03}", at.0 / 1_000_000, at.0 / 1_000 % 1_000)
}

/// Where the snapshot of a scenario lies.
#[must_use]
pub fn path_beside(scenario: &Path) -> PathBuf {
    scenario.with_extension("snap")
}

/// How a run compares with the one on record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Checked {
    /// They agree.
    Same,
    /// There is none on record.
    Missing,
    /// The first lines that differ.
    Differs(String),
}

/// What the snapshot beside a scenario holds; a summary, if there is none yet.
///
/// # Errors
/// If the snapshot cannot be read.
pub fn form(scenario: &Path) -> io::Result<Form> {
    Ok(match stored(scenario)? {
        None => Form::Summary,
        Some((_, text)) if text.lines().any(|line| line.ends_with(TABLE)) => Form::Summary,
        Some((_, text)) if text.lines().any(|line| line.starts_with(WARNINGS)) => Form::Holders,
        Some(_) => Form::Trace,
    })
}

/// Compares a trace or its summary with the snapshot beside its scenario.
///
/// # Errors
/// If the snapshot cannot be read.
pub fn check(scenario: &Path, text: &str) -> io::Result<Checked> {
    let text = &like_stored(scenario, text)?;
    Ok(match stored(scenario)? {
        None => Checked::Missing,
        Some((_, stored)) => difference(&stored, text, SHOWN_MAX).map_or(Checked::Same, Checked::Differs),
    })
}

/// Puts a trace or its summary on record. Answers with the whole difference to the one before, if
/// there is any.
///
/// # Errors
/// If the snapshot cannot be read or written.
pub fn accept(scenario: &Path, text: &str) -> io::Result<Option<String>> {
    let text = &like_stored(scenario, text)?;
    let (header, before) = stored(scenario)?.unwrap_or_else(|| (HEADER.to_owned(), String::new()));
    let difference = difference(&before, text, usize::MAX);
    if difference.is_some() {
        std::fs::write(path_beside(scenario), header + text)?;
    }
    Ok(difference)
}

/// Removes the trace hash from a snapshot if the stored one has none.
pub(super) fn like_stored(scenario: &Path, text: &str) -> io::Result<String> {
    let lacks_hash = stored(scenario)?.is_some_and(|(_, stored)| without_hash(&stored) == stored);
    Ok(if lacks_hash { without_hash(text) } else { text.to_owned() })
}

pub(super) fn without_hash(text: &str) -> String {
    let (first, rest) = text.split_at(text.find('\n').unwrap_or(text.len()));
    first.split_once(HASH).map_or(first, |(before, _)| before).to_owned() + rest
}

/// The header of `cargo insta`, if the snapshot has one, and the text below it.
fn stored(scenario: &Path) -> io::Result<Option<(String, String)>> {
    let bytes = match std::fs::read(path_beside(scenario)) {
        Ok(bytes) => bytes,
        Err(why) if why.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(why) => return Err(why),
    };
    let text = String::from_utf8_lossy(&bytes).replace("\r\n", "\n");
    let text = text.trim_prefix('\u{feff}').trim_end_matches('\n');
    if text.is_empty() {
        return Ok(None);
    }
    let header = text.strip_prefix("---\n").and_then(|rest| rest.split_once("\n---\n"));
    Ok(Some(match header {
        Some((header, text)) => (format!("---\n{header}\n---\n"), text.to_owned()),
        None => (String::new(), text.to_owned()),
    }))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    const TRACE: &str =
        "# ticker; trace hash 1\n      1.000000  n0   .  tick 1\n      2.000000  n0   .  tick 2\n";
    const SUMMARY: &str = "# ticker; trace hash 1\n\n    start  noticed since\n        2  tick\n";

    /// A scenario in a folder of its own, which is removed afterwards.
    fn beside(test: impl Fn(&Path) -> io::Result<()>) -> io::Result<()> {
        let directory = tempfile::tempdir()?;
        test(&directory.path().join("a.scn"))
    }

    #[test]
    fn snapshots_are_read_as_they_were_meant() -> io::Result<()> {
        beside(|scenario| {
            let header = "---\nsource: any.rs\ninput_file: a.scn\n---\n";
            let holders = "# ticker\nwarnings: none\n";
            for (text, of) in [(TRACE, Form::Trace), (SUMMARY, Form::Summary), (holders, Form::Holders)] {
                for stored in [
                    text.to_owned(),
                    format!("{header}{text}"),
                    format!("\u{feff}{header}{text}\n\n").replace('\n', "\r\n"),
                    text.trim_end().to_owned(),
                ] {
                    fs::write(path_beside(scenario), &stored)?;
                    assert_eq!((form(scenario)?, check(scenario, text)?), (of, Checked::Same), "{stored}");
                    assert_eq!(accept(scenario, text)?, None);
                    assert_eq!(fs::read_to_string(path_beside(scenario))?, stored);
                }
            }
            Ok(())
        })
    }

    #[test]
    fn the_hash_is_compared_only_if_the_snapshot_has_one() -> io::Result<()> {
        beside(|scenario| {
            let other = SUMMARY.replace("hash 1", "hash 2");
            fs::write(path_beside(scenario), SUMMARY)?;
            assert!(matches!(check(scenario, &other)?, Checked::Differs(_)));
            fs::write(path_beside(scenario), SUMMARY.replace("; trace hash 1", ""))?;
            assert_eq!(check(scenario, &other)?, Checked::Same);
            assert_eq!(accept(scenario, &other)?, None);
            assert!(matches!(check(scenario, TRACE)?, Checked::Differs(_)));
            Ok(())
        })
    }

    #[test]
    fn an_accepted_snapshot_keeps_its_header_or_has_none() -> io::Result<()> {
        beside(|scenario| {
            let written = || fs::read_to_string(path_beside(scenario));
            assert_eq!((form(scenario)?, check(scenario, SUMMARY)?), (Form::Summary, Checked::Missing));
            accept(scenario, SUMMARY)?;
            assert_eq!(written()?, format!("---\nsource: scenario accept\n---\n{SUMMARY}"));
            for header in ["", "---\nsource: any.rs\n---\n"] {
                fs::write(path_beside(scenario), format!("{header}{SUMMARY}"))?;
                let difference = accept(scenario, TRACE)?.unwrap_or_default();
                assert!(difference.contains("  -         2  tick\n"), "{difference}");
                assert_eq!(written()?, format!("{header}{TRACE}"));
            }
            Ok(())
        })
    }
}
