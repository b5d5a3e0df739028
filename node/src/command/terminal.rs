//! The terminal that standard output goes to, if any: its width, its colours, and questions. For a
//! [remote caller](caller), it is that one's terminal.

use std::env;
use std::io::{self, IsTerminal, Write as _};
use std::os::fd::AsFd;

use serde::{Deserialize, Serialize};

use super::failure::{Failure, Outcome};
use super::remote::caller;
use crate::report::Tone;

/// Text is not wrapped more narrowly or more widely than this.
const WIDTH_MIN: usize = 40;
const WIDTH_MAX: usize = 140;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Colour {
    Red = 31,
    Green = 32,
    Yellow = 33,
    Cyan = 36,
}

impl From<Tone> for Colour {
    fn from(tone: Tone) -> Self {
        match tone {
            Tone::Bad => Self::Red,
            Tone::Warning => Self::Yellow,
            Tone::Planned => Self::Cyan,
            Tone::Good => Self::Green,
        }
    }
}

/// What the output is fitted to.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Screen {
    /// The columns of standard output; none for a pipe or a file.
    columns: Option<usize>,
    /// The same for standard error.
    error_columns: Option<usize>,
    has_colours: bool,
}

impl Screen {
    pub(super) fn current() -> Self {
        if let Some(caller) = caller::get() {
            return caller.screen;
        }

        let columns = columns_of(io::stdout());
        let is_refused = env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
        let is_dumb = env::var_os("TERM").is_some_and(|name| name == "dumb");
        Self {
            columns,
            error_columns: columns_of(io::stderr()),
            has_colours: columns.is_some() && !is_refused && !is_dumb,
        }
    }
}

pub(super) fn is_terminal() -> bool {
    Screen::current().columns.is_some()
}

/// The columns to fill; none for a pipe or a file.
pub(super) fn width() -> Option<usize> {
    Screen::current().columns.map(usable_width)
}

/// The same for standard error.
pub(super) fn error_width() -> Option<usize> {
    Screen::current().error_columns.map(usable_width)
}

fn usable_width(columns: usize) -> usize {
    columns.clamp(WIDTH_MIN, WIDTH_MAX)
}

fn columns_of(stream: impl AsFd + IsTerminal) -> Option<usize> {
    let measured = || terminal_size::terminal_size_of(&stream).map(|(width, _)| usize::from(width.0));
    let declared = || env::var("COLUMNS").ok()?.parse().ok();
    stream.is_terminal().then(|| measured().or_else(declared).unwrap_or(80))
}

/// Text in a bold colour, unless that is unwanted (`NO_COLOR`) or cannot be shown.
pub(super) fn paint(text: &str, colour: Colour) -> String {
    if Screen::current().has_colours {
        format!("\x1b[1;{}m{text}\x1b[0m", colour as u8)
    } else {
        text.to_owned()
    }
}

/// Fails with a message that begins with `refused`, unless the user answers yes.
pub(super) fn confirm(question: &str, refused: &str) -> Outcome<()> {
    if let Some(caller) = caller::get() {
        return caller.confirm(question, refused);
    }
    if !io::stdin().is_terminal() {
        return Err(Failure::refused(format!(
            "{refused}: there is no terminal to ask on; confirm with `--yes`"
        )));
    }
    if super::table::has_lost_output() {
        return Err(Failure::refused(format!("{refused}: what is to be confirmed could not be shown")));
    }
    let _ = write!(io::stderr(), "{} ", super::wrap::for_stderr(&format!("{question} [y/N]")));
    let mut answer = String::new();
    io::stdin().read_line(&mut answer).map_err(|error| Failure::refused(format!("{refused}: {error}")))?;
    match answer.trim().to_lowercase().as_str() {
        "y" | "yes" => Ok(()),
        _ => Err(Failure::refused(format!("{refused}: not confirmed"))),
    }
}
