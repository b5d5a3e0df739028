//! Reads `exceptions.txt`, whose first lines describe its format.

use std::iter::Peekable;

use standin_base::text::parse_duration;
use standin_base::time::Duration;
use standin_sim_engine::bursts::Exception;

use super::exceptions::{CONDITIONS, Case, Condition, Entry, Pattern, is_called};
use super::table;
use crate::oracle::Harm;

/// An error begins with the number of its line.
pub(super) fn parse(text: &'static str) -> Result<Vec<Entry>, String> {
    let all = (1..).zip(text.trim_prefix('\u{feff}').lines().map(str::trim));
    let rest = Vec::from_iter(all.filter(|(_, line)| !line.is_empty() && !line.starts_with('#')));
    let mut lines = Lines { rest: rest.into_iter().peekable(), number: 0 };
    let mut entries = Vec::new();
    while lines.rest.peek().is_some() {
        entries.push(lines.entry()?);
    }
    Ok(entries)
}

struct Lines {
    rest: Peekable<std::vec::IntoIter<(usize, &'static str)>>,
    /// Of the last one that was read.
    number: usize,
}

impl Lines {
    fn entry(&mut self) -> Result<Entry, String> {
        let is_defect = self.next_is("defect");
        let name = self.field(if is_defect { "defect" } else { "limit" }, Ok)?;
        let sentence = self.field("text", Ok)?;
        let reason = self.field(if is_defect { "cause" } else { "why" }, Ok)?;
        let mut cases = vec![self.case()?];
        while self.next_is("case") {
            cases.push(self.case()?);
        }
        Ok(Entry { exception: Exception { name, is_defect, sentence }, reason, cases })
    }

    fn case(&mut self) -> Result<Case, String> {
        Ok(Case {
            name: self.field("case", Ok)?,
            conditions: self.field("cluster", |text| list(text, condition))?,
            faults: self.field("faults", |text| list(text, pattern))?,
            harms: self.field("harm", |text| list(text, harm))?,
        })
    }

    fn next_is(&mut self, key: &str) -> bool {
        self.rest.peek().is_some_and(|(_, line)| line.split_whitespace().next() == Some(key))
    }

    fn field<T>(&mut self, key: &str, parse: fn(&'static str) -> Result<T, String>) -> Result<T, String> {
        let (number, line) = self.rest.next().unwrap_or((self.number + 1, ""));
        self.number = number;
        let result = match line.split_once(char::is_whitespace) {
            Some((found, value)) if found == key => parse(value.trim()),
            _ => Err(format!("expected `{key}` and a value")),
        };
        result.map_err(|error| format!("{number}: {error}"))
    }
}

fn list<T>(text: &'static str, parse: fn(&'static str) -> Result<T, String>) -> Result<Vec<T>, String> {
    text.split(',').map(str::trim).map(parse).collect()
}

fn condition(word: &str) -> Result<Condition, String> {
    let found = CONDITIONS.iter().copied().find(|(name, _)| *name == word);
    found.ok_or_else(|| {
        let names = Vec::from_iter(CONDITIONS.iter().map(|(name, _)| name));
        format!("unknown cluster `{word}`; expected one of {names:?}")
    })
}

fn pattern(text: &'static str) -> Result<Pattern, String> {
    let may_repeat = text.starts_with("also ");
    let text = text.trim_start_matches("also ");
    let (words, on_holder) = match text.split_once('@') {
        None => (text, None),
        Some((words, "holder")) => (words, Some(true)),
        Some((words, "other")) => (words, Some(false)),
        Some((_, role)) => return Err(format!("unknown role `{role}`; expected `holder` or `other`")),
    };
    let words: Vec<_> = words.split('|').collect();
    match words.iter().find(|word| !table::all().any(|kind| is_called(kind, word))) {
        Some(word) => Err(format!("unknown fault `{word}`; expected a name in table.rs")),
        None => Ok(Pattern { words, on_holder, may_repeat }),
    }
}

fn harm(text: &str) -> Result<(Harm, Option<Duration>), String> {
    let (name, bound) = text.split_once(' ').unwrap_or((text, "0s"));
    let harm = Harm::ALL.into_iter().find(|harm| harm.name() == name);
    let harm = harm
        .ok_or_else(|| format!("unknown harm `{name}`; expected one of {:?}", Harm::ALL.map(Harm::name)))?;
    if bound == "lasting" {
        return Ok((harm, None));
    }
    let bound = parse_duration(bound)
        .map_err(|_| format!("invalid bound `{bound}`; expected a time or `lasting`"))?;
    Ok((harm, Some(bound)))
}
