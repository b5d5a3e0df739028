//! Reads the configuration's files by the table of options, and reports all problems at once, each with its line.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::{Path, PathBuf};

use standin_core::text::{Piece, Problem, Problems, decode_strictly, nearest};
use standin_leases::lists::exceeded_limit;
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::options::{self, Origin, Parsed, Section, Spec};
use super::sources::{SIZE_MAX, Sources, how_to_create};
use super::{CHECKS_MAX, ClusterFile, key_line, link_sections};
use crate::config::toml_value::{PROBLEMS_MAX, Value, as_written, in_order, problem, stop_note};
use crate::config::words::{joined, quoted};
use crate::os::located_error::LocatedError;

/// Reads the file, and the files in the directory `standin.d` beside it.
///
/// # Errors
/// All that is wrong with them, for a person to read.
pub fn read(file: &Path) -> Result<ClusterFile, String> {
    read_with_sources(file).map(|(parsed, _)| parsed)
}

/// [`read`], and the bytes that were parsed.
pub(crate) fn read_with_sources(file: &Path) -> Result<(ClusterFile, Sources), String> {
    let sources = Sources::read(file)?;
    Ok((parse_sources(&sources)?, sources))
}

/// [`read`] for a simulation, which needs no `key-file`.
pub(crate) fn read_for_rehearsal(file: &Path) -> Result<ClusterFile, String> {
    parse_for_rehearsal(&Sources::read(file)?)
}

/// The same for files that have been read.
pub(crate) fn parse_for_rehearsal(sources: &Sources) -> Result<ClusterFile, String> {
    Ok(parse_sources_with(sources, KeyLine::Optional)?)
}

/// Whether a configuration must have `key-file`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum KeyLine {
    Required,
    /// No daemon will run with the result.
    Optional,
}

/// Parses files that have been read.
pub(crate) fn parse_sources(sources: &Sources) -> Result<ClusterFile, LocatedError> {
    // An empty configuration has its own advice.
    parse_sources_with(sources, if sources.set_nothing() { KeyLine::Optional } else { KeyLine::Required })
}

pub(super) fn parse_sources_with(sources: &Sources, key: KeyLine) -> Result<ClusterFile, LocatedError> {
    let mut texts = Vec::new();
    for source in sources.all() {
        texts.push(decode_strictly(&source.bytes).map_err(|problem| source.render(&problem.into()))?);
    }
    let files: Vec<_> = sources.all().zip(&texts).map(|(source, text)| (&*source.path, *text)).collect();
    parse_files(&files, key, Origin::Files).map_err(|Refusal { problems, lacks_key }| {
        let note = stop_note(problems.iter().map(Problems::len).sum());
        let wrong = sources.all().zip(problems).filter(|(_, problems)| !problems.is_empty());
        let report = LocatedError::join(wrong.map(|(source, problems)| source.render(&problems)));
        let report = report.unwrap_or_default().followed_by(note);
        if sources.set_nothing() {
            report.trimmed().followed_by(how_to_create())
        } else if lacks_key {
            report.trimmed().followed_by(&key_line::how_to_add(&sources.main))
        } else {
            report
        }
    })
}

/// Reads a file's text, which may lack `key-file`.
///
/// # Errors
/// All that is wrong with it, in the order of its lines.
pub fn parse(text: &str) -> Result<ClusterFile, Problems> {
    parse_text(text, Origin::Files)
}

/// [`parse`] for a text that was made from a command line, and that the user has not seen.
pub(crate) fn parse_arguments(text: &str) -> Result<ClusterFile, Problems> {
    parse_text(text, Origin::CommandLine)
}

fn parse_text(text: &str, origin: Origin) -> Result<ClusterFile, Problems> {
    parse_files(&[(Path::new(""), text)], KeyLine::Optional, origin)
        .map_err(|mut refusal| refusal.problems.remove(0))
}

/// Why a configuration is invalid.
struct Refusal {
    /// Those of each file.
    problems: Vec<Problems>,
    /// One of them is that there is no `key-file`.
    lacks_key: bool,
}

/// Parses the main file and its fragments as one configuration.
fn parse_files(files: &[(&Path, &str)], key: KeyLine, origin: Origin) -> Result<ClusterFile, Refusal> {
    let (mut documents, mut torn) = (Vec::<Document<'_>>::new(), Vec::new());
    for &(_, text) in files {
        let (table, errors) = DeTable::parse_recoverable(text);
        let lines_before = documents.last().map_or(0, |last| last.lines().end - 1);
        let line_ends = text.match_indices('\n').map(|(at, _)| at).collect();
        let document = Document { text, table: table.into_inner(), lines_before, line_ends };
        let errors = errors.iter().take(PROBLEMS_MAX - torn.len());
        torn.extend(errors.map(|error| document.shifted(misspelt(text, error))));
        documents.push(document);
    }
    let parsed = Parsed::new(files[0].0.into(), origin);
    let mut reading = Reading { parsed, found: Vec::new(), expanded: 0, key };
    let starts = documents.iter().zip(files).skip(1).map(|(one, (path, _))| (one.lines().start, path.into()));
    reading.parsed.file.fragments = starts.collect::<BTreeMap<usize, PathBuf>>();
    reading.documents(&documents);
    link_sections::share_options(&mut reading.parsed.file.addresses);
    reading.parsed.apply_node_limits();
    reading.parsed.file.recorder.fit_to(reading.parsed.file.addresses.len());
    let Reading { parsed, mut found, .. } = reading;
    let whole = too_many(&parsed.file).into_iter().chain(link_sections::conflicts(&parsed));
    found.extend(whole.map(|problem| (Kind::Wrong, problem)));
    // What could not be read there has been told, and what is missing may be there.
    found.retain(|(kind, problem)| {
        let told = torn.iter().any(|torn| torn.line == problem.line);
        !told && (torn.is_empty() || *kind == Kind::Wrong)
    });
    let lacks_key = found.iter().any(|(kind, _)| *kind == Kind::MissingKey);
    let all: Vec<_> = torn.into_iter().chain(found.into_iter().map(|(_, problem)| problem)).collect();
    if all.is_empty() {
        return Ok(parsed.file);
    }
    Err(Refusal { problems: documents.iter().map(|one| one.own(&all)).collect(), lacks_key })
}

/// One file. While the configuration is read, lines are counted through all files.
struct Document<'a> {
    text: &'a str,
    table: DeTable<'a>,
    lines_before: usize,
    /// The offset of each newline.
    line_ends: Vec<usize>,
}

impl Document<'_> {
    fn lines(&self) -> Range<usize> {
        self.lines_before + 1..self.lines_before + self.line_ends.len() + 2
    }

    fn line_at(&self, offset: usize) -> usize {
        self.lines_before + self.line_ends.partition_point(|end| *end < offset) + 1
    }

    fn shifted(&self, problem: Problem) -> Problem {
        Problem { line: problem.line + self.lines_before, ..problem }
    }

    fn problem(&self, span: Range<usize>, what: impl Into<String>, expected: impl Into<String>) -> Problem {
        self.shifted(problem(self.text, span, what, expected))
    }

    /// The problems that are in this file, with its own line numbers.
    fn own(&self, all: &[Problem]) -> Problems {
        let own = all.iter().filter(|problem| self.lines().contains(&problem.line));
        in_order(own.map(|one| Problem { line: one.line - self.lines_before, ..one.clone() }).collect())
    }
}

/// What one file has of a section.
#[derive(Clone, Copy)]
struct Part<'a> {
    document: &'a Document<'a>,
    table: &'a DeTable<'a>,
    /// The offset at which it begins.
    start: usize,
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
    MissingKey,
}

struct Reading {
    parsed: Parsed,
    found: Vec<(Kind, Problem)>,
    /// The bytes that repeating the options of ranges and lists for each address would add to the files.
    expanded: usize,
    key: KeyLine,
}

impl Reading {
    const fn has_stopped(&self) -> bool {
        self.found.len() >= PROBLEMS_MAX
    }

    fn documents<'a>(&mut self, documents: &'a [Document<'a>]) {
        let top = |document: &'a Document<'a>| Part { document, table: &document.table, start: 0 };
        self.section(Section::Top, &documents.iter().map(top).collect::<Vec<_>>());
        let checks = documents
            .iter()
            .filter_map(|one| Some(Value::of(one.text, one.table.get(Section::Check.name())?).items()));
        let name = |check: Value<'_>| Some(check.value.get("name")?.get_ref().as_str()?.to_owned());
        self.parsed.check_names = checks.flatten().filter_map(name).collect();
        for &section in &Section::ALL[1..] {
            let parts: Vec<_> = documents.iter().flat_map(|document| self.parts(section, document)).collect();
            for parts in parts.chunks(if section.repeats() { 1 } else { usize::MAX }) {
                if self.has_stopped() {
                    return;
                }
                self.section(section, parts);
            }
        }
    }

    /// Each occurrence of a section in a file.
    fn parts<'a>(&mut self, section: Section, document: &'a Document<'a>) -> Vec<Part<'a>> {
        let Some(value) = document.table.get(section.name()) else { return Vec::new() };
        let one = std::slice::from_ref(value);
        let all = value.get_ref().as_array().filter(|_| section.repeats()).map_or(one, |list| &list[..]);
        let mut parts = Vec::new();
        for value in all {
            if let Some(table) = value.get_ref().as_table() {
                parts.push(Part { document, table, start: value.span().start });
            } else if !self.has_stopped() {
                let what = format!("`{}` is a section", section.name());
                let expected = format!("{} on a line of its own, followed by its options", section.header());
                self.found.push((Kind::Wrong, document.problem(value.span(), what, expected)));
            }
        }
        parts
    }

    /// Reads the options of a section. One that does not repeat may have a part in each file.
    fn section(&mut self, section: Section, parts: &[Part<'_>]) {
        let (first, found_before) = (parts[0], self.found.len());
        let header = first.start..first.start + 1;
        self.parsed.begin(section, first.document.line_at(first.start));
        // What is told as misspelt is not missing too.
        let mut meant = Vec::new();
        for part in parts {
            for (name, value) in as_written(part.table) {
                if self.has_stopped() {
                    return;
                }
                let name_text = name.get_ref().as_ref();
                let is_section = Section::ALL[1..].iter().any(|section| section.name() == name_text);
                let is_option = options::of(section).any(|option| option.name == name_text);
                if !is_option && (!is_section || section != Section::Top) {
                    meant.extend(self.unknown(section, part.document, name, value));
                }
            }
        }
        for option in options::of(section) {
            let before = self.found.len();
            let is_set = self.option(option, parts);
            let is_key = option.name == key_line::OPTION;
            let is_required = if is_key { self.key == KeyLine::Required } else { option.is_required() };
            if !is_set && is_required && !meant.contains(&option.name) {
                let place = if section == Section::Top { "there is" } else { "this section has" };
                let what = format!("{place} no `{}`", option.name);
                let kind = if is_key { Kind::MissingKey } else { Kind::Missing };
                self.found.push((kind, first.document.problem(header.clone(), what, option.expected())));
            }
            if section == Section::Top && option.name == "nodes" {
                self.parsed.nodes_are_known = is_set && before == self.found.len();
            }
        }
        let is_there = |name: &&str| first.table.contains_key(*name) || meant.contains(name);
        if section == Section::Check && !options::KINDS.iter().any(is_there) {
            let expected = format!("one of {}", joined(options::KINDS, ", "));
            self.found
                .push((Kind::Missing, first.document.problem(header, "this check tests nothing", expected)));
        }
        if section == Section::Address {
            self.further_addresses(first, found_before);
        }
    }

    /// Reads a section with a range or a list again for each further address, up to its first problem.
    fn further_addresses(&mut self, part: Part<'_>, found_before: usize) {
        let further = std::mem::take(&mut self.parsed.further_addresses);
        let is_repeated = |name: &str| name != "address";
        let repeated = part.table.iter().filter(|(name, _)| is_repeated(name.get_ref()));
        self.expanded += further.len() * repeated.map(|(_, value)| value.span().len()).sum::<usize>();
        if self.expanded > SIZE_MAX && !further.is_empty() {
            let what =
                format!("the options of this section are too long for {} addresses", further.len() + 1);
            let expected = "at most 16 MiB in all, if they were written out for each address";
            self.found.push((Kind::Wrong, part.document.problem(part.start..part.start + 1, what, expected)));
        }
        for public in further {
            if self.found.len() > found_before {
                return;
            }
            self.parsed.begin(Section::Address, part.document.line_at(part.start));
            self.parsed.set_address(public);
            self.parsed.is_repeating = true;
            for option in options::of(Section::Address).filter(|option| is_repeated(option.name)) {
                self.option(option, &[part]);
            }
        }
    }

    /// Reads an option from the one part that may have it, and returns whether there is one.
    fn option(&mut self, option: &Spec, parts: &[Part<'_>]) -> bool {
        let mut set =
            parts.iter().filter_map(|one| Some((one.document, one.table.get_key_value(option.name)?)));
        let Some((document, (name, value))) = set.next() else { return false };
        for (other, (again, _)) in set {
            let what = format!(
                "`{}` is already set{}",
                option.name,
                self.parsed.see(document.line_at(name.span().start))
            );
            self.found.push((Kind::Wrong, other.problem(again.span(), what, "each option in one file only")));
        }
        let one = std::slice::from_ref(value);
        let items = value.get_ref().as_array().filter(|_| option.is_list).map_or(one, |list| &list[..]);
        if items.is_empty() && option.is_required() {
            let what = format!("the list `{}` is empty", option.name);
            self.found.push((Kind::Wrong, document.problem(value.span(), what, option.expected())));
        }
        for item in items {
            if self.has_stopped() {
                break;
            }
            self.parsed.line = document.line_at(item.span().start);
            if let Err(problem) =
                option.read_into(&mut self.parsed, document.text, &Value::of(document.text, item))
            {
                self.found.push((Kind::Wrong, document.shifted(problem)));
            }
        }
        true
    }

    fn unknown(
        &mut self,
        section: Section,
        document: &Document<'_>,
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
            let expected = "[[address]], [placement], [[check]], [commands], [claims] or [recorder]".into();
            (format!("{quoted} is not a section"), expected, meant)
        } else {
            let has_it = |other| options::of(other).any(|option| option.name == lower);
            let elsewhere = Section::ALL.into_iter().find(|&other| other != section && has_it(other));
            let here =
                if section == Section::Top { String::new() } else { format!(" of {}", section.header()) };
            let expected = match elsewhere {
                Some(Section::Top) => "it before the first section".into(),
                Some(section) => format!("it in the section {}", section.header()),
                None => {
                    format!("one of {}", joined(options::listed(section).map(|option| option.name), ", "))
                }
            };
            let meant = nearest(&lower, options::listed(section).map(|option| option.name));
            (format!("{quoted} is not an option{here}"), expected, meant.filter(|_| elsewhere.is_none()))
        };
        let problem = document.problem(name.span(), what, expected).or_nearest(meant);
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
        problem.expected = option.expected();
        // `yes`, `three`: quotes would not help.
        if option.is_unquoted {
            problem.what = format!("this is not a valid value of `{name}`");
        }
    }
    problem
}
