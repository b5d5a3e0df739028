//! One value of a TOML file, what can be wrong with it, and where.

use std::fmt::Display;
use std::ops::{Range, RangeInclusive};

use standin_core::text::{Problem, Problems, nearest, parse_duration};
use standin_core::time::Duration;
use toml::Spanned;
use toml::de::{DeString, DeTable, DeValue};

use crate::config::words::quoted;

/// A value, and how it is written.
#[derive(Debug)]
pub(crate) struct Value<'a> {
    pub(crate) value: &'a DeValue<'a>,
    pub(crate) written: &'a str,
    /// The first of its bytes in the file.
    start: usize,
    /// The whole file.
    text: &'a str,
}

/// Why a value is not taken.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct InvalidValue {
    pub(crate) what: String,
    pub(crate) nearest: Option<String>,
    /// Which bytes of a text are to blame; all of it otherwise.
    pub(crate) part: Option<Range<usize>>,
    /// Which bytes of the file are to blame, if it is an item of a list.
    item: Option<Range<usize>>,
}

impl InvalidValue {
    pub(crate) fn says(what: impl Into<String>) -> Self {
        Self { what: what.into(), nearest: None, part: None, item: None }
    }

    /// Blames one of a list's [`items`](Value::items).
    pub(crate) fn at(self, item: &Value<'_>) -> Self {
        Self { item: Some(item.start..item.start + item.written.len()), ..self }
    }

    pub(crate) fn within(self, part: Range<usize>) -> Self {
        Self { part: Some(part), ..self }
    }

    pub(crate) fn meant(self, nearest: impl Into<String>) -> Self {
        self.or_meant(Some(nearest))
    }

    pub(crate) fn or_meant(self, nearest: Option<impl Into<String>>) -> Self {
        Self { nearest: nearest.map(Into::into), ..self }
    }
}

impl<'a> Value<'a> {
    /// A value of a file with this text.
    pub(crate) fn of(text: &'a str, value: &'a Spanned<DeValue<'a>>) -> Self {
        let span = value.span();
        Self { value: value.get_ref(), start: span.start, written: &text[span], text }
    }

    /// Its offset in the file.
    pub(crate) const fn start(&self) -> usize {
        self.start
    }

    /// The items of a list; any other value is a list of one.
    pub(crate) fn items(&self) -> Vec<Self> {
        let item = |item: &'a Spanned<DeValue<'a>>| {
            let Range { start, end } = item.span();
            // A list that is not closed may end before its items do.
            let written = start.checked_sub(self.start).and_then(|at| self.written.get(at..at + end - start));
            Self { value: item.get_ref(), start, written: written.unwrap_or_default(), text: self.text }
        };
        self.value.as_array().map_or_else(|| vec![Self { ..*self }], |list| list.iter().map(item).collect())
    }

    /// The keys of a table, each with its value. Both can be blamed with [`InvalidValue::at`].
    pub(crate) fn entries(&self) -> Result<Vec<(&'a str, Self, Self)>, InvalidValue> {
        let table = self.value.as_table().ok_or_else(|| self.is_no("a table"))?;
        let part = |value, span: Range<usize>| Self {
            value,
            text: self.text,
            start: span.start,
            written: &self.text[span],
        };
        let entries = table.iter().map(|(key, value)| {
            (key.get_ref().as_ref(), part(value.get_ref(), key.span()), part(value.get_ref(), value.span()))
        });
        Ok(entries.collect())
    }

    /// What is wrong with it, where it stands.
    pub(crate) fn problem(&self, text: &str, invalid: InvalidValue, expected: &str) -> Problem {
        let InvalidValue { what, nearest, part, item } = invalid;
        // Within the quotes, unless something there is not written as itself.
        let plain = self.value.as_str().is_some_and(|inner| inner.len() + 2 == self.written.len());
        let span = match part {
            Some(part) if plain => self.start + 1 + part.start..self.start + 1 + part.end,
            _ => item.unwrap_or(self.start..self.start + self.written.len()),
        };
        problem(text, span, what, expected).or_nearest(nearest)
    }

    /// The value as it is written, and what is wrong with it: `is too long`.
    pub(crate) fn wrong(&self, what: impl Display) -> InvalidValue {
        let text = self.value.as_str().unwrap_or(self.written);
        InvalidValue::says(format!("{} {what}", quoted(text.lines().next().unwrap_or_default())))
    }

    pub(crate) fn is_no(&self, kind: &str) -> InvalidValue {
        let is = match self.value {
            DeValue::String(_) => "text",
            DeValue::Integer(_) | DeValue::Float(_) => "a number",
            DeValue::Boolean(_) => "true or false",
            DeValue::Datetime(_) => "a date",
            DeValue::Array(_) => "a list",
            DeValue::Table(_) => "a section",
        };
        self.wrong(format!("is {is}, not {kind}"))
    }

    pub(crate) fn text(&self) -> Result<&'a str, InvalidValue> {
        self.value.as_str().ok_or_else(|| {
            let plain = matches!(self.value, DeValue::Integer(_) | DeValue::Float(_) | DeValue::Boolean(_));
            let wrong = self.is_no("text in quotes");
            if plain { wrong.meant(format!("\"{}\"", self.written)) } else { wrong }
        })
    }

    pub(crate) fn yes_no(&self) -> Result<bool, InvalidValue> {
        self.value.as_bool().ok_or_else(|| {
            let wrong = self.is_no("true or false");
            match self.value.as_str().map(str::to_ascii_lowercase).as_deref() {
                Some("yes" | "true" | "on" | "1") => wrong.meant("true"),
                Some("no" | "false" | "off" | "0") => wrong.meant("false"),
                _ => wrong,
            }
        })
    }

    pub(crate) fn number(&self, within: RangeInclusive<u64>) -> Result<u64, InvalidValue> {
        let Some(number) = self.value.as_integer() else {
            let bare = self.value.as_str().filter(|text| text.parse::<u64>().is_ok());
            return Err(self.is_no("a whole number").or_meant(bare));
        };
        let number = u64::from_str_radix(number.as_str(), number.radix()).ok();
        number.filter(|number| within.contains(number)).ok_or_else(|| {
            let (least, most) = within.into_inner();
            self.wrong(format!("is not between {least} and {most}"))
        })
    }

    /// What one of a few words stands for.
    pub(crate) fn one_of<T: Copy>(&self, words: &[(&str, T)]) -> Result<T, InvalidValue> {
        let text = self.text()?;
        let found = words.iter().find(|(word, _)| *word == text).map(|(_, meaning)| *meaning);
        let meant = || nearest(text, words.iter().map(|(word, _)| *word)).map(|word| format!("\"{word}\""));
        found.ok_or_else(|| self.wrong("is not a valid choice").or_meant(meant()))
    }

    /// The time that was read of this value, if it is within the bounds.
    pub(crate) fn bounded(
        &self,
        time: Duration,
        within: RangeInclusive<Duration>,
    ) -> Result<Duration, InvalidValue> {
        let what = if time < *within.start() { "is too short" } else { "is too long" };
        if within.contains(&time) { Ok(time) } else { Err(self.wrong(what)) }
    }

    pub(crate) fn duration(&self) -> Result<Duration, InvalidValue> {
        // Redis counts most of its times in milliseconds, and some in seconds.
        if let DeValue::Integer(_) = self.value {
            let unit = if self.written.len() > 3 { "ms" } else { "s" };
            let meant = format!("\"{}{unit}\"", self.written);
            return Err(self.wrong("has no unit").meant(meant));
        }
        let text = self.text()?;
        parse_duration(text).map_err(|wrong| {
            self.wrong(format!("is not a duration: {}", wrong.why)).within(wrong.start..wrong.end)
        })
    }
}

/// A reader stops after so many problems: locating each takes time in proportion to the file's size.
pub(crate) const PROBLEMS_MAX: usize = 100;

/// The entries of a table in the order of the file, so that a reader that stops has found the first problems.
pub(crate) fn as_written<'a, 'i>(
    table: &'a DeTable<'i>,
) -> Vec<(&'a Spanned<DeString<'i>>, &'a Spanned<DeValue<'i>>)> {
    let mut entries: Vec<_> = table.iter().collect();
    entries.sort_by_cached_key(|(name, _)| name.span().start);
    entries
}

/// The line to add after `count` problems if the reader has stopped there.
pub(crate) const fn stop_note(count: usize) -> &'static str {
    if count < PROBLEMS_MAX { "" } else { "too many errors: the rest was not checked\n" }
}

/// These problems in the order of their places.
pub(crate) fn in_order(mut found: Vec<Problem>) -> Problems {
    found.sort_by_key(|problem| (problem.line, problem.column));
    let mut problems = Problems::new();
    found.into_iter().for_each(|problem| problems.push(problem));
    problems
}

/// A place that is no TOML.
pub(crate) fn misspelt(text: &str, error: &toml::de::Error) -> Problem {
    let span = error.span().unwrap_or(0..0);
    let what = error.message().split_once(", expected ").map_or(error.message(), |(what, _)| what);
    problem(text, span, what, "`name = value` on one line, with text in quotes")
}

/// A problem with these bytes of the text, or with those of them in the first line.
pub(crate) fn problem(
    text: &str,
    span: Range<usize>,
    what: impl Into<String>,
    expected: impl Into<String>,
) -> Problem {
    let start = text.floor_char_boundary(span.start);
    let end = text.floor_char_boundary(span.end).max(start);
    let before = &text[..start];
    let line_start = before.rfind('\n').map_or(0, |at| at + 1);
    // Between the two bytes of a line's end is behind the line.
    let line = text[line_start..].lines().next().unwrap_or_default();
    let start = start.min(line_start + line.len());
    let width = text[start..end].lines().next().unwrap_or_default().chars().count();
    Problem {
        line: before.matches('\n').count() + 1,
        column: text[line_start..start].chars().count() + 1,
        width: width.max(1),
        what: what.into(),
        expected: expected.into(),
        nearest: None,
    }
}
