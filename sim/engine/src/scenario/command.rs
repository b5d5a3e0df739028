//! `scenario run`, `check`, `list` and `accept`: files in, text and a status out.

use std::ffi::OsStr;
use std::fs;
use std::io::{self, Read as _, Write};
use std::path::{Path, PathBuf};

use standin_base::text::{Piece, Problems, decode_strictly};

pub use super::files::{FOLDER, scenarios};
use super::json::tell;
use super::parse::{SIZE_MAX, ScenarioOf, check_size, parse, protocol, title};
pub use super::report::Report;
use super::report::{default_protocol_note, ended, report_on};
use super::series;
use super::snapshot_commands;
pub(crate) use super::snapshot_commands::accept_as;
#[doc(hidden, alias = "internal")]
pub use super::snapshot_commands::{Recorded, recorded};
pub use super::snapshot_commands::{accept_traces, snapshot};
use crate::kit::Kit;
use crate::outcome::Verdict;
use crate::picture::{self, Panel};
use crate::run::Run;

/// The status if a run is not the one on record, or none is: that of a broken safety promise.
pub const DIFFERS: u8 = 1;
/// The status if a file cannot be read, understood or written.
pub const REFUSED: u8 = 65;

/// What to do with scenarios.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verb {
    /// Play and show.
    Run(Show),
    /// Play and compare with the snapshot on record.
    Check,
    /// Tell names and titles.
    List,
    /// Put a snapshot on record, of the form it has there.
    Accept,
    /// Tell the story and what came of it as JSON lines ([`super::json`]); complaints too, as text.
    Tell,
}

/// How much of a run is shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Show {
    /// Expectations and verdict.
    Verdict,
    /// The trace too.
    Trace,
}

/// A protocol whose scenarios can be played.
#[derive(Clone, Copy, Debug)]
pub struct Protocol {
    pub(crate) name: &'static str,
    play: fn(&str, Show, u64) -> Result<Report, Problems>,
    record: fn(&str) -> Result<Report, Problems>,
    tell: fn(&str, &str) -> Result<String, Problems>,
}

impl Protocol {
    /// The protocol of a kit.
    #[must_use]
    pub const fn of<K: Kit>() -> Self {
        Self { name: K::NAME, play: series::run::<K>, record: record::<K>, tell: tell::<K> }
    }
}

/// Plays a scenario's text: all runs of a sweep, and the planted bugs that it `catches`.
///
/// # Errors
/// Everything that is wrong with it.
pub fn run_text<K: Kit>(text: &str, show: Show) -> Result<Report, Problems> {
    series::run::<K>(text, show, 1)
}

fn record<K: Kit>(text: &str) -> Result<Report, Problems> {
    let (kit, scenario) = prepare::<K>(text)?;
    Ok(report_on(Run::recorded(kit, &scenario.setup), scenario, text))
}

/// Plays scenarios and draws them as one SVG picture. The error is a status and a message.
pub(crate) fn draw(files: &[PathBuf], protocols: &[Protocol]) -> Result<String, (u8, String)> {
    let play = |file: &PathBuf| by_protocol(file, protocols, |protocol, text| (protocol.record)(text));
    let reports = files.iter().map(play).collect::<Result<Vec<_>, _>>()?;
    let mut panels = Vec::new();
    for (file, Report { title, outcome, .. }) in files.iter().zip(&reports) {
        if outcome.verdict != Verdict::Passed {
            return Err((
                outcome.verdict.exit_status(),
                format!("{}: {}", file.display(), ended(&outcome.verdict)),
            ));
        }
        let panel = Panel::new(title.as_deref().unwrap_or_default(), outcome);
        panels.push(panel.map_err(|why| (REFUSED, format!("{}: {why}", file.display())))?);
    }
    Ok(picture::svg(&panels))
}

/// Reads a scenario's text, and makes the kit for its run.
#[doc(hidden, alias = "internal")]
pub fn prepare<K: Kit>(text: &str) -> Result<(K, ScenarioOf<K>), Problems> {
    let scenario = parse::<K>(text)?;
    Ok((kit_for(&scenario)?, scenario))
}

pub(super) fn kit_for<K: Kit>(scenario: &ScenarioOf<K>) -> Result<K, Problems> {
    K::new(&scenario.setup).map_err(|wrong| Piece::START.problem(wrong.what, wrong.expected).into())
}

/// Reads a scenario's file, and makes the kit for its run.
///
/// # Errors
/// Everything that is wrong with the file, as text for people.
pub fn load<K: Kit>(file: &Path) -> Result<(K, ScenarioOf<K>), String> {
    by_protocol(file, &[Protocol::of::<K>()], |_, text| prepare::<K>(text)).map_err(|(_, said)| said)
}

/// Does one thing with every file, and with every scenario below each that is a folder; with
/// all below [`FOLDER`] if there are none. Answers with the status of the first that failed: that
/// of its [`Verdict`], [`DIFFERS`] or [`REFUSED`].
///
/// # Errors
/// If a folder cannot be read or `out` takes no more.
pub fn carry_out(
    verb: Verb,
    files: &[PathBuf],
    protocols: &[Protocol],
    out: &mut dyn Write,
) -> io::Result<u8> {
    let list =
        |file: &Path| Ok((0, format!("{}  {}\n", file.display(), title(&read(file)?).unwrap_or_default())));
    let run = |file: &Path, show| {
        played(file, show, protocols).map(|report| (report.outcome.verdict.exit_status(), ran(file, &report)))
    };
    let tell = |file: &Path| {
        let tell = |protocol: Protocol, text: &str| (protocol.tell)(&file.display().to_string(), text);
        by_protocol(file, protocols, tell).map(|told| (0, told))
    };
    match verb {
        Verb::List => each(files, "", &list, out),
        Verb::Run(show) => each(files, "\n", &|file| run(file, show), out),
        Verb::Tell => each(files, "", &tell, out),
        Verb::Check => snapshot_commands::check(files, protocols, out),
        Verb::Accept => accept_as(None, files, protocols, out),
    }
}

/// An exit status, and the text to print.
pub(super) type Said = (u8, String);

/// Does `work` with one scenario after the other, and prints `separator` between their texts.
fn each(
    given: &[PathBuf],
    separator: &str,
    work: &dyn Fn(&Path) -> Result<Said, Said>,
    out: &mut dyn Write,
) -> io::Result<u8> {
    let files = scenarios(&or_default(given))?;
    if files.is_empty() {
        return none_found(out);
    }
    let mut first_failure = None;
    for (place, file) in files.iter().enumerate() {
        let (status, text) = work(file).unwrap_or_else(|failed| failed);
        write!(out, "{}{text}", if place > 0 { separator } else { "" })?;
        first_failure = first_failure.or((status != 0).then_some(status));
    }
    Ok(first_failure.unwrap_or_default())
}

/// The paths that a command was given, or else [`FOLDER`].
pub(super) fn or_default(given: &[PathBuf]) -> Vec<PathBuf> {
    if given.is_empty() { vec![PathBuf::from(FOLDER)] } else { given.to_vec() }
}

pub(super) fn none_found(out: &mut dyn Write) -> io::Result<u8> {
    writeln!(out, "no scenario was found")?;
    Ok(REFUSED)
}

/// `scenario run --seeds`: plays a file with so many seeds, from its own on. Returns the exit status and the text to print.
#[doc(hidden, alias = "internal")]
#[must_use]
pub fn run_seeds(file: &Path, seeds: u64, protocols: &[Protocol]) -> (u8, String) {
    let report =
        match by_protocol(file, protocols, |protocol, text| (protocol.play)(text, Show::Verdict, seeds)) {
            Ok(report) => report,
            Err(refusal) => return refusal,
        };
    if report.outcome.verdict != Verdict::Passed {
        return (report.outcome.verdict.exit_status(), format!("FAILED  {}\n", ran(file, &report)));
    }
    let series = &report.series;
    let mut results = vec![format!("{} run{}", series.runs, if series.runs == 1 { "" } else { "s" })];
    if series.split_brains > 0 {
        results.push(format!("{} with an excused split brain", series.split_brains));
    }
    results.extend_from_slice(&series.caught);
    (0, format!("ok      {}: {}\n{}", file.display(), results.join("; "), report.indented_warnings()))
}

/// What `scenario run` prints of a file.
#[must_use]
pub fn ran(file: &Path, report: &Report) -> String {
    let heading = report.title.as_ref().map(|title| format!(": {title}")).unwrap_or_default();
    format!("{}{heading}\n{report}", file.display())
}

pub(super) fn played(file: &Path, show: Show, protocols: &[Protocol]) -> Result<Report, (u8, String)> {
    by_protocol(file, protocols, |protocol, text| (protocol.play)(text, show, 1))
}

/// Hands a file's text to its protocol. The error is a status and what is said about it.
fn by_protocol<T>(
    file: &Path,
    protocols: &[Protocol],
    what: impl Fn(Protocol, &str) -> Result<T, Problems>,
) -> Result<T, (u8, String)> {
    let (chosen, text) = open(file, protocols)?;
    what(chosen, &text).map_err(|problems| {
        let mut message = problems.render(&file.display().to_string(), &text);
        if protocols.len() > 1 && protocol(&text).is_none() {
            message += &format!("{}\n", default_protocol_note(chosen.name));
        }
        (REFUSED, message)
    })
}

/// A file's protocol and its text. The error is a status and what is said about it.
pub(crate) fn open(file: &Path, protocols: &[Protocol]) -> Result<(Protocol, String), (u8, String)> {
    let text = read(file)?;
    let Some(protocol) = protocol_of(file, &text, protocols) else {
        let names: Vec<_> = protocols.iter().map(|one| one.name).collect();
        let names = names.join(", ");
        return Err((REFUSED, format!("{}: unknown protocol; expected one of: {names}\n", file.display())));
    };
    Ok((protocol, text))
}

/// The protocol that a scenario names in its head, else the one that a directory of the file is named for, else the first.
fn protocol_of(file: &Path, text: &str, protocols: &[Protocol]) -> Option<Protocol> {
    let called = |name: &OsStr| protocols.iter().find(|protocol| name == protocol.name).copied();
    let named = |directory: &Path| {
        // Users may keep the scenarios of any protocol in a directory that is called `cluster`.
        let is_ours = directory.parent().is_some_and(|parent| parent.ends_with(FOLDER));
        called(directory.file_name()?).filter(|protocol| protocol.name != "cluster" || is_ours)
    };
    match protocol(text) {
        Some(name) => called(OsStr::new(name)),
        None => file.ancestors().skip(1).find_map(named).or_else(|| protocols.first().copied()),
    }
}

/// A file's text, unless it is too long for a scenario.
fn read(file: &Path) -> Result<String, (u8, String)> {
    let mut bytes = Vec::new();
    fs::File::open(file)
        .and_then(|open| open.take(SIZE_MAX as u64 + 1).read_to_end(&mut bytes))
        .map_err(|why| (REFUSED, format!("{}: {why}\n", file.display())))?;

    // The size comes first: the limit may have cut a character in two, which would be reported as a wrong encoding.
    check_size(&bytes).map_err(|problems| (REFUSED, format!("{}:{problems}\n", file.display())))?;
    let text =
        decode_strictly(&bytes).map_err(|problem| (REFUSED, format!("{}:{problem}\n", file.display())))?;
    Ok(text.to_owned())
}

#[cfg(test)]
mod tests {
    use std::slice::from_ref;

    use super::*;
    use crate::scenario::snapshot::Form;
    use crate::test_protocol::TickerKit;

    #[test]
    fn a_long_file_is_refused_for_its_size_even_if_the_limit_cuts_a_character() {
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(&file, "é".repeat(SIZE_MAX)).unwrap();

        let (_, message) = read(file.path()).unwrap_err();

        assert!(message.contains(":1:1: this is too long for a scenario"), "{message}");
    }

    #[test]
    fn a_report_tells_expectations_trace_and_hash() {
        let text = "# Poked.\nnodes 2\nat 1.5s poke n1\nexpect noticed n1 poked\nexpect within 1s ticked n0 2\nend 2.6s";
        let report = run_text::<TickerKit>(text, Show::Trace).unwrap_or_else(|problems| panic!("{problems}"));
        let hash = report.outcome.hash;
        let trace = "      1.000000  n0   ..  tick 1
      1.000000  n1   ..  tick 1
      1.500000  --   ..  poke n1
      1.500000  n1   ..  poked
      2.000000  n0   ..  tick 2
      2.000000  n1   ..  tick 2
";
        assert_eq!(
            report.to_string(),
            format!(
                "kept       +0.000s  expect noticed n1 poked\nkept       +0.500s  expect within 1s ticked n0 2\n\
                 {trace}trace hash {hash:016x}\ninvariants that held: ticked, bounded-work\npassed\n"
            )
        );
        let heading = format!("# ticker, nodes 2, seed 1, 2.6s; trace hash {hash:016x}\n");
        assert_eq!(report.snapshot(Form::Trace), format!("{heading}{trace}"));
        let summary = "      1.500  --   ..  poke n1
      1.500  n1   ..  poked
      1.500  ok       expect noticed n1 poked
      2.000  ok       expect within 1s ticked n0 2

    start    1.500  noticed since
        2        2  tick
        -        1  poked
";
        assert_eq!(report.snapshot(Form::Summary), format!("{heading}{summary}"));
        assert_eq!(report.title.as_deref(), Some("Poked."));
    }

    #[test]
    fn an_accepted_snapshot_passes_its_check() -> io::Result<()> {
        let temporary = tempfile::tempdir()?;
        let folder = temporary.path();
        fs::create_dir_all(folder.join("ticker"))?;
        let file = folder.join("ticker/tick.scn");
        let protocols = [Protocol::of::<TickerKit>()];
        let folders = [folder.to_owned()];
        let said = |verb: Verb, files: &[PathBuf]| -> io::Result<(u8, String)> {
            let mut out = Vec::new();
            let status = carry_out(verb, files, &protocols, &mut out)?;
            Ok((status, String::from_utf8_lossy(&out).replace(&*folder.to_string_lossy(), "…")))
        };

        fs::write(&file, "# Two ticks.\nnodes 1\nexpect within 3s ticked n0 2\nend 3.5s\n")?;
        assert_eq!(said(Verb::List, &folders)?, (0, "…/ticker/tick.scn  Two ticks.\n".to_owned()));
        let (status, text) = said(Verb::Check, &folders)?;
        assert!(status == DIFFERS && text.contains("there is no snapshot"), "{text}");
        let (status, text) = said(Verb::Accept, from_ref(&file))?;
        assert!(status == 0 && text.contains("  +         3  tick\n"), "{text}");
        let mut out = Vec::new();
        let status = accept_traces(from_ref(&file), &protocols, &mut out)?;
        let text = String::from_utf8_lossy(&out);
        assert!(status == 0 && text.contains("  +       1.000000  n0   .  tick 1\n"), "{text}");
        assert_eq!(said(Verb::Accept, from_ref(&file))?, (0, "…/ticker/tick.scn: unchanged\n".to_owned()));
        let all = (0, "ok      …/ticker/tick.scn\n1 checked, 0 failed\n".to_owned());
        assert_eq!(said(Verb::Check, &folders)?, all);

        fs::write(&file, "nodes 1\nset Every 2\nexpect within 5s ticked n0 2\nend 5s\n")?;
        let (status, text) = said(Verb::Check, &folders)?;
        assert!(status == DIFFERS && text.contains("  -       1.000000  n0   .  tick 1\n"), "{text}");
        fs::write(&file, "nodes 1\nexpect within 1.5s ticked n0 2\n")?;
        let (status, text) = said(Verb::Accept, &folders)?;
        assert!(status == 2 && text.contains("not accepted, it fails\n  liveness: expect: line 2"), "{text}");
        fs::write(&file, "nodes 1\nexpect\n")?;
        let (status, text) = said(Verb::Run(Show::Verdict), &folders)?;
        assert!(
            status == REFUSED && text.contains("…/ticker/tick.scn:2:7: a word is missing here"),
            "{text}"
        );
        Ok(())
    }
}
