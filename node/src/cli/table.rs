//! What is printed: columns for people, objects for programs.

use std::fmt::Display;
use std::io::{self, Write as _};
use std::iter::once;
use std::process::exit;

use crate::os::instance;

/// Rows of words below their titles, as wide as they have to be.
pub(crate) fn print<const N: usize>(titles: [&str; N], rows: impl Iterator<Item = [String; N]>) {
    let rows: Vec<_> = once(titles.map(str::to_owned)).chain(rows).collect();
    let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max().unwrap_or(0);
    let widths: [usize; N] = std::array::from_fn(width);
    for row in &rows {
        let cells: Vec<_> = row.iter().zip(widths).map(|(cell, width)| format!("{cell:width$}")).collect();
        say(cells.join("  ").trim_end());
    }
}

/// One JSON object on a line of its own, with the version of its form.
pub(crate) fn print_json(mut object: serde_json::Value) {
    object["version"] = 1.into();
    say(object);
}

/// `2026-12-18 21:35:33` of a time as the log has it.
pub(crate) fn moment(timestamp: &str) -> String {
    timestamp.get(..19).unwrap_or(timestamp).replace('T', " ")
}

/// Prints text in lines of at most 100 columns. A command in backticks stays on one line.
pub(crate) fn paragraph(text: &str) {
    const COLUMNS: usize = 100;
    let (mut line, mut is_quoted) = (String::new(), false);
    let is_break = |letter| {
        is_quoted ^= letter == '`';
        letter == ' ' && !is_quoted
    };
    for word in text.split_inclusive(is_break) {
        if !line.is_empty() && line.len() + word.trim_end().len() > COLUMNS {
            say(line.trim_end());
            line.clear();
        }
        line += word;
    }
    say(line);
}

/// A line. Its reader may go away (`| head`): that is the end, and no error.
pub(crate) fn say(line: impl Display) {
    if writeln!(io::stdout(), "{}", instance::in_commands(line.to_string())).is_err() {
        exit(0);
    }
}
