//! The file's text, read by the table of options: everything wrong is told in one go, each in its line.

use std::path::Path;

use standin_core::leases::lists::exceeded_limit;
use standin_core::text::{Piece, Problem, Problems, nearest};
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::options::{self, Parsed, Section, Spec};
use super::{CHECKS_MAX, ClusterFile, link_sections};
use crate::config::toml_value::{Value, in_order, problem, text_of};
use crate::config::words::{joined, quoted};
use crate::runtime::jobs::files;

/// Reads the file.
///
/// # Errors
/// All that is wrong with it, for a person to read.
pub fn read(file: &Path) -> Result<ClusterFile, String> {
    read_with_bytes(file).map(|(parsed, _)| parsed)
}

/// [`read`], and the bytes that were parsed.
pub(super) fn read_with_bytes(file: &Path) -> Result<(ClusterFile, Vec<u8>), String> {
    let shown = file.display().to_string();
    let bytes = files::read_now(file)
        .map_err(|error| format!("{shown}: {error}\n`standind --template` prints a template"))?;
    let read = text_of(&bytes).map_err(Problems::from).and_then(|text| parse(&text));
    Ok((read.map_err(|problems| problems.render(&shown, &bytes))?, bytes))
}

/// The mark that some editors put before a text.
const MARK: &str = "\u{feff}";

/// Reads a file's text.
///
/// # Errors
/// All that is wrong with it, in the order of its lines.
pub fn parse(text: &str) -> Result<ClusterFile, Problems> {
    let text = text.strip_prefix(MARK).unwrap_or(text);
    let (table, errors) = DeTable::parse_recoverable(text);
    let torn: Vec<Problem> = errors.iter().map(|error| misspelt(text, error)).collect();
    let mut reading = Reading { text, counted: (0, 1), parsed: Parsed::default(), found: Vec::new() };
    reading.file(table.get_ref());
    let Reading { parsed, mut found, .. } = reading;
    found.extend(too_many(&parsed.file).into_iter().map(|problem| (Kind::Wrong, problem)));
    found.extend(link_sections::conflicts(&parsed.file.addresses).into_iter().map(|it| (Kind::Wrong, it)));
    // What could not be read there has been told, and what is missing may be there.
    found.retain(|(kind, problem)| {
        let told = torn.iter().any(|torn| torn.line == problem.line);
        !told && (torn.is_empty() || *kind == Kind::Wrong)
    });
    in_order(torn.into_iter().chain(found.into_iter().map(|(_, problem)| problem)).collect())
        .into_result(parsed.file)
}

/// More addresses or checks than a cluster can have.
fn too_many(file: &ClusterFile) -> Vec<Problem> {
    let problem =
        |line, what: String, expected: &str| Piece { text: "", line, column: 1 }.problem(what, expected);
    let (addresses, checks) = (file.addresses.len(), file.checks.len());
    let expected = exceeded_limit(&file.addresses.iter().map(|one| one.public.address).collect());
    let addresses = expected.map(|expected| {
        let line = file.addresses.last().map_or(1, |last| last.line);
        problem(line, format!("{addresses} addresses are too many"), expected)
    });
    let most = format!("at most {CHECKS_MAX}");
    let checks = (checks > CHECKS_MAX).then(|| problem(1, format!("{checks} checks are too many"), &most));
    addresses.into_iter().chain(checks).collect()
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Wrong,
    Missing,
}

struct Reading<'a> {
    text: &'a str,
    /// Where the last section begins, and its line: the next is counted from there.
    counted: (usize, usize),
    parsed: Parsed,
    found: Vec<(Kind, Problem)>,
}

impl<'a> Reading<'a> {
    fn file(&mut self, table: &'a DeTable<'a>) {
        self.section(Section::Top, table, 0);
        let checks = table.get(Section::Check.name()).map(|checks| Value::of(self.text, checks).items());
        let name = |check: &Value<'_>| Some(check.value.get("name")?.get_ref().as_str()?.to_owned());
        self.parsed.check_names = checks.iter().flatten().filter_map(name).collect();
        for section in &Section::ALL[1..] {
            let Some(value) = table.get(section.name()) else { continue };
            let one = std::slice::from_ref(value);
            let all = value.get_ref().as_array().filter(|_| section.repeats()).map_or(one, |list| &list[..]);
            for value in all {
                match value.get_ref().as_table() {
                    Some(table) => self.section(*section, table, value.span().start),
                    None => self.no_section(*section, value),
                }
            }
        }
    }

    fn no_section(&mut self, section: Section, value: &Spanned<DeValue<'_>>) {
        let what = format!("`{}` is a section", section.name());
        let expected = format!("{} on a line of its own, followed by its options", section.header());
        self.found.push((Kind::Wrong, problem(self.text, value.span(), what, expected)));
    }

    /// Reads the options of a section that begins at this byte.
    fn section(&mut self, section: Section, table: &'a DeTable<'a>, start: usize) {
        let (before, line) = Some(self.counted).filter(|(before, _)| *before <= start).unwrap_or((0, 1));
        self.counted = (start, line + self.text[before..start].matches('\n').count());
        self.parsed.begin(section, self.counted.1);
        // What is told as misspelt is not missing too.
        let mut meant = Vec::new();
        for (name, value) in table {
            let name_text = name.get_ref().as_ref();
            let is_section = Section::ALL[1..].iter().any(|section| section.name() == name_text);
            let is_option = options::of(section).any(|option| option.name == name_text);
            if !is_option && (!is_section || section != Section::Top) {
                meant.extend(self.unknown(section, name, value));
            }
        }
        for option in options::of(section) {
            let before = self.found.len();
            match table.get(option.name) {
                Some(value) => self.option(option, value),
                None if option.is_required() && !meant.contains(&option.name) => {
                    self.missing(section, option, start);
                }
                None => {}
            }
            if option.name == "nodes" {
                self.parsed.nodes_are_known = table.contains_key(option.name) && before == self.found.len();
            }
        }
        let is_there = |name: &&str| table.contains_key(*name) || meant.contains(name);
        if section == Section::Check && !options::KINDS.iter().any(is_there) {
            let what = "this check tests nothing";
            let missing = problem(
                self.text,
                start..start + 1,
                what,
                format!("one of {}", joined(options::KINDS, ", ")),
            );
            self.found.push((Kind::Missing, missing));
        }
    }

    fn option(&mut self, option: &Spec, value: &'a Spanned<DeValue<'a>>) {
        let one = std::slice::from_ref(value);
        let items = value.get_ref().as_array().filter(|_| option.is_list).map_or(one, |list| &list[..]);
        if items.is_empty() && option.is_required() {
            let what = format!("the list `{}` is empty", option.name);
            self.found.push((Kind::Wrong, problem(self.text, value.span(), what, option.takes)));
        }
        for item in items {
            if let Err(problem) = option.read_into(&mut self.parsed, self.text, &Value::of(self.text, item)) {
                self.found.push((Kind::Wrong, problem));
            }
        }
    }

    fn missing(&mut self, section: Section, option: &Spec, start: usize) {
        let place = if section == Section::Top { "there is" } else { "this section has" };
        let what = format!("{place} no `{}`", option.name);
        self.found.push((Kind::Missing, problem(self.text, start..start + 1, what, option.takes)));
    }

    fn unknown(
        &mut self,
        section: Section,
        name: &Spanned<std::borrow::Cow<'_, str>>,
        value: &Spanned<DeValue<'_>>,
    ) -> Option<&'static str> {
        let text = name.get_ref().as_ref();
        let quoted = quoted(text);
        let is_section = section == Section::Top && (value.get_ref().is_table() || is_list_of_tables(value));
        let lower = text.to_ascii_lowercase().replace('_', "-");
        let (what, expected, meant) = if is_section {
            let names = Section::ALL[1..].iter().map(|section| section.name());
            let meant = nearest(&lower, names).and_then(|name| {
                Section::ALL.iter().find(|section| section.name() == name).map(|section| section.header())
            });
            let expected = "[[address]], [placement], [[check]], [commands] or [claims]".into();
            (format!("{quoted} is not a section"), expected, meant)
        } else {
            let has_it = |other| options::of(other).any(|option| option.name == lower);
            let elsewhere = Section::ALL.into_iter().find(|&other| other != section && has_it(other));
            let here =
                if section == Section::Top { String::new() } else { format!(" of {}", section.header()) };
            let expected = match elsewhere {
                Some(Section::Top) => "it before the first section".into(),
                Some(section) => format!("it in the section {}", section.header()),
                None => format!("one of {}", joined(options::of(section).map(|option| option.name), ", ")),
            };
            let meant = nearest(&lower, options::of(section).map(|option| option.name));
            (format!("{quoted} is not an option{here}"), expected, meant.filter(|_| elsewhere.is_none()))
        };
        let problem = problem(self.text, name.span(), what, expected).or_nearest(meant);
        self.found.push((Kind::Wrong, problem));
        meant
    }
}

fn is_list_of_tables(value: &Spanned<DeValue<'_>>) -> bool {
    value.get_ref().as_array().is_some_and(|list| list.iter().any(|item| item.get_ref().is_table()))
}

/// A place that is no TOML. What should stand there is known if its line names an option.
fn misspelt(text: &str, error: &toml::de::Error) -> Problem {
    let mut problem = crate::config::toml_value::misspelt(text, error);
    let line = text.lines().nth(problem.line - 1).unwrap_or_default();
    let name = line.split_once('=').map_or(line, |(name, _)| name).trim();
    if line.contains(['“', '”', '„', '‘', '’']) {
        problem.what = "these are typographic quotes".into();
        problem.expected = "straight quotes: \"…\"".into();
    } else if error.message() == "duplicate key" {
        let section =
            Section::ALL.iter().find(|section| section.repeats() && name == format!("[{}]", section.name()));
        problem.expected = section.map_or("each name once in its section".into(), |section| {
            format!("{}, with double brackets, for a section that repeats", section.header())
        });
    } else if let Some(option) = options::all().find(|option| option.name == name) {
        problem.expected = option.takes.into();
        // `yes`, `three`: quotes would not help.
        if option.takes.starts_with("true") || option.takes.starts_with("a number") {
            problem.what = format!("this is not a valid value of `{name}`");
        }
    }
    problem
}
