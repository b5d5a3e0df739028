//! `scenario check` and `scenario accept`: play scenarios on all cores, and compare or write their snapshots.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use super::command::{DIFFERS, Protocol, REFUSED, Said, Show, none_found, open, or_default, played};
use super::files::scenarios;
use super::report::{Report, ended};
use super::sentences::{self, Sentences};
use super::snapshot::{self, Checked, Form};
use crate::fan_out::fan_out;
use crate::outcome::Verdict;

/// Compares each run with its snapshot, and the sentences of all with theirs if a given directory has one.
pub(super) fn check(given: &[PathBuf], protocols: &[Protocol], out: &mut dyn Write) -> io::Result<u8> {
    let statuses = each(Task::Check, given, protocols, out)?;
    if !statuses.is_empty() {
        let failed = statuses.iter().filter(|status| **status != 0).count();
        writeln!(out, "{} checked, {failed} failed", statuses.len())?;
    }
    exit_status(&statuses, out)
}

/// Writes snapshots in this form, or else in the form that each has.
pub(crate) fn accept_as(
    form: Option<Form>,
    given: &[PathBuf],
    protocols: &[Protocol],
    out: &mut dyn Write,
) -> io::Result<u8> {
    exit_status(&each(Task::Accept(form), given, protocols, out)?, out)
}

/// [`Verb::Accept`](super::command::Verb::Accept) with the whole trace, whatever form is on record.
///
/// # Errors
/// As [`carry_out`](super::command::carry_out).
pub fn accept_traces(files: &[PathBuf], protocols: &[Protocol], out: &mut dyn Write) -> io::Result<u8> {
    accept_as(Some(Form::Trace), files, protocols, out)
}

/// Plays a scenario's file and answers with its snapshot, of the form on record.
///
/// # Errors
/// Why it has none: it cannot be read or understood, or its run fails.
pub fn snapshot(file: &Path, protocols: &[Protocol]) -> Result<String, String> {
    recorded(file, protocols).map(|recorded| recorded.snapshot)
}

/// What the snapshots record of a scenario that has passed.
#[derive(Debug)]
pub struct Recorded {
    /// The name of its protocol.
    pub protocol: &'static str,
    /// The form of its stored snapshot.
    pub form: Form,
    /// Its snapshot in that form.
    pub snapshot: String,
    /// What its daemons have logged.
    pub sentences: Sentences,
    /// The simulator's warnings about the file.
    pub warnings: Vec<String>,
}

/// Plays a scenario's file.
///
/// # Errors
/// As [`snapshot()`].
pub fn recorded(file: &Path, protocols: &[Protocol]) -> Result<Recorded, String> {
    let report = played(file, Show::Trace, protocols).map_err(|(_, said)| said)?;
    if report.outcome.verdict != Verdict::Passed {
        return Err(format!(
            "{}: {}\n{}",
            file.display(),
            ended(&report.outcome.verdict),
            report.repetition()
        ));
    }
    let form = snapshot::form(file).map_err(|why| unreadable(file, &why))?;
    Ok(Recorded {
        protocol: report.outcome.protocol,
        form,
        snapshot: snapshot::like_stored(file, &report.snapshot(form))
            .map_err(|why| unreadable(file, &why))?,
        sentences: Sentences::of(&report.outcome),
        warnings: report.warnings,
    })
}

#[derive(Clone, Copy)]
enum Task {
    Check,
    Accept(Option<Form>),
}

/// The status of the first file that has failed.
fn exit_status(statuses: &[u8], out: &mut dyn Write) -> io::Result<u8> {
    if statuses.is_empty() {
        return none_found(out);
    }
    Ok(statuses.iter().copied().find(|status| *status != 0).unwrap_or_default())
}

/// Returns a status for each snapshot.
fn each(task: Task, given: &[PathBuf], protocols: &[Protocol], out: &mut dyn Write) -> io::Result<Vec<u8>> {
    let (mut sentence_files, given): (Vec<_>, Vec<_>) =
        or_default(given).into_iter().partition(|path| sentences::protocol_of(path).is_some());
    for directory in &given {
        let possible = protocols.iter().map(|protocol| sentences::path(directory, protocol.name));
        sentence_files.extend(possible.filter(|path| path.exists()));
    }
    sentence_files.sort();
    sentence_files.dedup();

    let mut statuses = Vec::new();
    let mut logged = BTreeMap::new();
    let play = |file: &Path| one_scenario(task, file, protocols);
    on_all_cores(&scenarios(&given)?, &play, &mut |file, ((status, text), sentences)| {
        statuses.push(status);
        logged.insert(file.to_owned(), sentences);
        out.write_all(text.as_bytes())
    })?;
    for file in &sentence_files {
        let (status, text) = match (all_sentences(file, &mut logged, protocols)?, task) {
            (Err(why), _) => (DIFFERS, format!("FAILED  {}\n  {why}\n", file.display())),
            (Ok(text), Task::Check) => compared(file, snapshot::check(file, &text)),
            (Ok(text), Task::Accept(_)) => written(file, snapshot::accept(file, &text)),
        };
        statuses.push(status);
        out.write_all(text.as_bytes())?;
    }
    Ok(statuses)
}

/// Hands the results to `each` in the order of the files, until that fails.
fn on_all_cores<T: Send>(
    files: &[PathBuf],
    work: &(dyn Fn(&Path) -> T + Sync),
    each: &mut dyn FnMut(&Path, T) -> io::Result<()>,
) -> io::Result<()> {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let mut result = Ok(());
    let work = |place: u64| (place as usize, work(&files[place as usize]));
    let deliver = |(place, done): (usize, T)| {
        result = each(&files[place], done);
        result.is_ok()
    };
    fan_out(files.len() as u64, cores, || false, work, deliver);
    result
}

/// The sentences are none if the scenario fails.
fn one_scenario(task: Task, file: &Path, protocols: &[Protocol]) -> (Said, Option<Sentences>) {
    let report = match played(file, Show::Trace, protocols) {
        Ok(report) => report,
        Err(refusal) => return (refusal, None),
    };
    let (shown, verdict) = (file.display(), &report.outcome.verdict);
    let has_passed = *verdict == Verdict::Passed;
    let (status, mut text) = match (task, has_passed) {
        (Task::Check, true) => compared(
            file,
            snapshot::form(file).and_then(|form| snapshot::check(file, &report.snapshot(form))),
        ),
        (Task::Accept(form), true) => written(file, accept(file, &report, form)),
        (Task::Check, false) => (verdict.exit_status(), format!("FAILED  {shown}\n  {}\n", ended(verdict))),
        (Task::Accept(_), false) => {
            (verdict.exit_status(), format!("{shown}: not accepted, it fails\n  {}\n", ended(verdict)))
        }
    };
    if report.series.failed > 0 {
        text += &report.repetition();
    }
    ((status, text + &report.indented_warnings()), has_passed.then(|| Sentences::of(&report.outcome)))
}

fn accept(file: &Path, report: &Report, form: Option<Form>) -> io::Result<Option<String>> {
    let text = report.snapshot(form.map_or_else(|| snapshot::form(file), Ok)?);
    let is_new = !snapshot::path_beside(file).exists();
    snapshot::accept(file, &if is_new { snapshot::without_hash(&text) } else { text })
}

/// The text for a snapshot of sentences, or why there is none. Plays the scenarios that are not in `logged` yet.
fn all_sentences(
    file: &Path,
    logged: &mut BTreeMap<PathBuf, Option<Sentences>>,
    protocols: &[Protocol],
) -> io::Result<Result<String, String>> {
    let name = sentences::protocol_of(file).unwrap_or_default();
    let directory = file.parent().filter(|parent| *parent != Path::new("")).unwrap_or(Path::new("."));
    let mut files = scenarios(&[directory.to_owned()])?;
    files.retain(|file| open(file, protocols).is_ok_and(|(protocol, _)| protocol.name == name));
    if files.is_empty() {
        return Ok(Err(format!(
            "there is no scenario of the protocol `{name}` below {}",
            directory.display()
        )));
    }
    let unplayed = Vec::from_iter(files.iter().filter(|file| !logged.contains_key(*file)).cloned());
    let play = |file: &Path| recorded(file, protocols).ok().map(|recorded| recorded.sentences);
    on_all_cores(&unplayed, &play, &mut |file, sentences| {
        logged.insert(file.to_owned(), sentences);
        Ok(())
    })?;
    let mut all = Sentences::default();
    for file in &files {
        match &logged[file] {
            Some(sentences) => all.add(sentences),
            None => return Ok(Err(format!("it needs the log of {}, which fails", file.display()))),
        }
    }
    Ok(Ok(all.snapshot(name)))
}

fn compared(file: &Path, checked: io::Result<Checked>) -> Said {
    let shown = file.display();
    match checked {
        Ok(Checked::Same) => (0, format!("ok      {shown}\n")),
        Ok(Checked::Missing) => {
            let next = format!("scenario run {shown}, read it, then scenario accept {shown}");
            (DIFFERS, format!("FAILED  {shown}\n  there is no snapshot: {next}\n"))
        }
        Ok(Checked::Differs(lines)) => {
            let next = format!("if that is intended: scenario accept {shown}");
            (
                DIFFERS,
                format!("FAILED  {shown}\n  the run (+) differs from the snapshot (-); {next}\n{lines}"),
            )
        }
        Err(why) => (REFUSED, format!("FAILED  {shown}\n  {}", unreadable(file, &why))),
    }
}

fn written(file: &Path, difference: io::Result<Option<String>>) -> Said {
    match difference {
        Ok(None) => (0, format!("{}: unchanged\n", file.display())),
        Ok(Some(lines)) => (0, format!("{}: accepted\n{lines}", file.display())),
        Err(why) => (REFUSED, unreadable(file, &why)),
    }
}

/// What is wrong with a scenario's snapshot.
fn unreadable(file: &Path, why: &io::Error) -> String {
    format!("{}: {why}\n", snapshot::path_beside(file).display())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::scenario::command::{Verb, carry_out};
    use crate::test_protocol::TickerKit;

    #[test]
    fn the_sentences_of_a_directory_are_checked_once_they_are_accepted() -> io::Result<()> {
        let temporary = tempfile::tempdir()?;
        let directory = temporary.path();
        let (scenario, file) = (directory.join("a.scn"), sentences::path(directory, "ticker"));
        let said = |verb, path: &Path| -> io::Result<Said> {
            let mut out = Vec::new();
            let status = carry_out(verb, &[path.to_owned()], &[Protocol::of::<TickerKit>()], &mut out)?;
            Ok((status, String::from_utf8_lossy(&out).into_owned()))
        };
        fs::write(&scenario, "nodes 1\nat 1s look\nend 3.5s\n")?;
        said(Verb::Accept, directory)?;
        assert!(!file.exists() && said(Verb::Check, directory)?.1.ends_with("\n1 checked, 0 failed\n"));
        said(Verb::Accept, &file)?;
        assert!(fs::read_to_string(&file)?.ends_with("scenarios\ntick: N\n"));
        assert!(said(Verb::Check, directory)?.1.ends_with("\n2 checked, 0 failed\n"));

        fs::write(&scenario, "nodes 1\nat 1s poke n0\nend 3.5s\n")?;
        said(Verb::Accept, &scenario)?;
        let (status, text) = said(Verb::Check, directory)?;
        assert!(status == DIFFERS && text.contains("+ poked:\n") && text.ends_with("1 failed\n"), "{text}");

        fs::write(&scenario, "nodes 1\nexpect within 1s ticked n0 9\n")?;
        let (status, text) = said(Verb::Accept, &file)?;
        assert!(status == DIFFERS && text.contains("a.scn, which fails"), "{text}");
        assert!(said(Verb::Accept, &sentences::path(directory, "tikker"))?.1.contains("no scenario of"));
        Ok(())
    }
}
