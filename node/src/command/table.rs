//! What is printed: columns for people, objects for programs.

use std::fmt::Display;
use std::io::{self, BufWriter, Write};
use std::iter::once;
use std::process::exit;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use serde::Serialize;

use super::failure::{OUT, WELL};
use super::remote::caller::{self, Channel};
use super::terminal::{self, Colour};
use super::wrap::{self, Break};
pub(super) use crate::report::times::{moment, timestamp_of};

const JSON_VERSION: u32 = 1;

/// Whether the command has nothing to do but print.
static ONLY_PRINTS: AtomicBool = AtomicBool::new(false);
/// Why a line could not be written.
static WRITE_ERROR: OnceLock<io::Error> = OnceLock::new();

/// From now on the process ends when its output fails. Any other command has to finish its work.
pub(super) fn end_with_output() {
    ONLY_PRINTS.store(true, Ordering::Relaxed);
}

/// Whether a line could not be written.
pub(super) fn has_lost_output() -> bool {
    WRITE_ERROR.get().is_some()
}

/// Rows of words below their titles, as wide as they have to be. Only a terminal gets wrapped lines.
pub(crate) fn print<const N: usize>(titles: [&str; N], rows: impl Iterator<Item = [String; N]>) {
    if terminal::is_terminal() {
        return print_wrapped(titles, rows);
    }
    let rows: Vec<_> = once(titles.map(str::to_owned)).chain(rows).collect();
    let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max().unwrap_or(0);
    let widths: [usize; N] = std::array::from_fn(width);
    for row in &rows {
        let cells: Vec<_> = row.iter().zip(widths).map(|(cell, width)| format!("{cell:width$}")).collect();
        say(cells.join("  ").trim_end());
    }
}

/// The same in wrapped lines.
pub(crate) fn print_wrapped<const N: usize>(titles: [&str; N], rows: impl Iterator<Item = [String; N]>) {
    let rows = once(titles.map(str::to_owned)).chain(rows);
    write_lines(&wrap::table(&Vec::from_iter(rows)));
}

/// A wrapped table with a [`cause`] below each row.
pub(super) fn print_with_causes<'a, const N: usize>(
    titles: [&str; N],
    rows: impl Iterator<Item = ([String; N], &'a str)>,
) {
    let (rows, causes): (Vec<_>, Vec<_>) = once((titles.map(str::to_owned), "")).chain(rows).unzip();
    for (lines, text) in wrap::table_rows(&rows).iter().zip(causes) {
        write_lines(lines);
        cause(text);
    }
}

/// Indented lines that explain the one before; none for an empty text.
pub(super) fn cause(text: &str) {
    if !text.is_empty() {
        write_lines(&wrap::lines(&format!("  {text}"), 4, Break::Word));
    }
}

/// Wrapped text that may begin with spaces. Its further lines are indented by two more.
pub(super) fn indented(text: &str) {
    let indent = text.len() - text.trim_start().len() + 2;
    write_lines(&wrap::lines(text, indent, Break::Word));
}

/// One JSON object on a line of its own, with the version of its form.
pub(crate) fn print_json(mut object: serde_json::Value) {
    object["version"] = JSON_VERSION.into();
    say(object);
}

/// The same for an object that is too large to be built in memory.
pub(super) fn print_large_json(object: &impl Serialize) {
    #[derive(Serialize)]
    struct Versioned<T> {
        #[serde(flatten)]
        object: T,
        version: u32,
    }

    write_with(|out| {
        serde_json::to_writer(&mut *out, &Versioned { object, version: JSON_VERSION })?;
        writeln!(out)
    });
}

/// Prints wrapped text. A command in backticks stays on one line.
pub(crate) fn paragraph(text: &str) {
    write_lines(&wrap::lines(text, 0, Break::Word));
}

/// Prints one of several statements in wrapped lines. Its further lines are indented.
pub(crate) fn item(text: impl Display) {
    write_lines(&wrap::lines(&text.to_string(), 2, Break::Clause));
}

/// An [`item`] that begins with a coloured label and a colon.
pub(super) fn labelled(label: &str, colour: Colour, text: impl Display) {
    let mut lines = wrap::lines(&format!("{label}: {text}"), 2, Break::Word);
    lines[0] = lines[0].replacen(label, &terminal::paint(label, colour), 1);
    write_lines(&lines);
}

/// A sentence that is wrapped on a terminal, and stays one line in a pipe. Indented lines after its first are never wrapped.
pub(super) fn sentence(text: impl Display) {
    if !terminal::is_terminal() {
        return say(text);
    }

    for (index, line) in text.to_string().split('\n').enumerate() {
        if index > 0 && is_verbatim(line) { say(wrap::printable(line)) } else { item(line) }
    }
}

/// A line of the errors about a file: a [`sentence`], unless it is indented.
pub(super) fn sentence_or_quotation(line: impl Display) {
    let line = line.to_string();
    if is_verbatim(&line) { say(line) } else { sentence(line) }
}

/// An indented line is a command to copy, or quotes a file.
fn is_verbatim(line: &str) -> bool {
    line.starts_with(' ')
}

/// An [`aside`] that begins with the program's name.
pub(super) fn error(text: &str) {
    aside(&format!("standin: {text}"));
}

/// Text for standard error. A terminal gets wrapped lines, apart from indented ones.
pub(super) fn aside(text: &str) {
    let fitted = |line: &str| if is_verbatim(line) { line.to_owned() } else { wrap::for_stderr(line) };
    let _ = writeln!(stderr(), "{}", Vec::from_iter(text.split('\n').map(fitted)).join("\n"));
}

/// The same for text whose indented lines are sentences too.
pub(super) fn indented_aside(text: &str) {
    for line in text.lines() {
        let _ = writeln!(stderr(), "{}", wrap::for_stderr(line));
    }
}

/// A line that is never wrapped. Its reader may go away (`| head`), which is no error.
pub(crate) fn say(line: impl Display) {
    write_lines(&[line.to_string()]);
}

/// Passes on what a node has written to its standard output.
pub(super) fn relay_output(bytes: &[u8]) {
    write_with(|out| out.write_all(bytes));
}

/// The same for standard error.
pub(super) fn relay_errors(bytes: &[u8]) {
    let _ = stderr().write_all(bytes);
}

fn write_lines(lines: &[String]) {
    write_with(|out| lines.iter().try_for_each(|line| writeln!(out, "{line}")));
}

fn write_with(write: impl FnOnce(&mut BufWriter<Box<dyn Write>>) -> io::Result<()>) {
    if has_lost_output() {
        return;
    }
    let mut out = BufWriter::new(stdout());
    let Err(error) = write(&mut out).and_then(|()| out.flush()) else { return };
    let has_no_reader = error.kind() == io::ErrorKind::BrokenPipe;
    if !has_no_reader {
        let _ = writeln!(stderr(), "standin: cannot write to standard output: {error}");
    }
    if ONLY_PRINTS.load(Ordering::Relaxed) {
        exit(if has_no_reader { WELL } else { OUT }.into());
    }
    let _ = WRITE_ERROR.set(error);
}

/// The standard output of this process, or of its remote caller.
fn stdout() -> Box<dyn Write> {
    if caller::get().is_some() { Box::new(Channel::Stdout) } else { Box::new(io::stdout().lock()) }
}

/// The same for standard error.
fn stderr() -> Box<dyn Write> {
    if caller::get().is_some() { Box::new(Channel::Stderr) } else { Box::new(io::stderr()) }
}
