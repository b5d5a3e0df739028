//! The new `standin.toml`, option by option. Each is tried with the reader that `standin check` uses: what that refuses is
//! told and left out, so that the file is always accepted.

use std::fmt::Display;
use std::net::IpAddr;

use standin_core::time::Duration;
use toml_writer::{ToTomlKey as _, ToTomlValue as _, TomlKeyBuilder};

use super::comments::Comments;
use super::notes::{Kind, Notes, Place, quoted as shown};
use crate::config;
use crate::config::words::joined;
use crate::os::instance;

/// A section, and where it comes from.
#[derive(Debug)]
pub(super) struct Section {
    header: &'static str,
    place: Place,
    /// Without one of these the section is left out.
    required: Vec<String>,
    optional: Vec<String>,
    /// These refer to other sections, so only the whole file can be tried with them.
    linked: Vec<String>,
}

impl Section {
    pub(super) fn new(header: &'static str, place: Place) -> Self {
        Self { header, place, required: Vec::new(), optional: Vec::new(), linked: Vec::new() }
    }

    pub(super) fn required(mut self, name: &str, value: impl AsRef<str>) -> Self {
        self.required.push(format!("{name} = {}", value.as_ref()));
        self
    }

    pub(super) fn optional(mut self, name: &str, value: Option<String>) -> Self {
        self.optional.extend(value.map(|value| format!("{name} = {value}")));
        self
    }

    pub(super) fn linked(mut self, name: &str, value: Option<String>) -> Self {
        self.linked.extend(value.map(|value| format!("{name} = {value}")));
        self
    }

    /// Why a file with these nodes would be refused for the required options.
    pub(super) fn problem(&self, nodes: &[IpAddr]) -> Option<String> {
        let required: Vec<&str> = self.required.iter().map(String::as_str).collect();
        refused(&(top(nodes) + &self.written(&required)))
    }

    fn written(&self, options: &[&str]) -> String {
        format!("{}\n{}\n", self.header, options.join("\n"))
    }
}

/// A file in the making.
#[derive(Debug)]
pub(super) struct Draft {
    pub(super) nodes: Vec<IpAddr>,
    pub(super) timing: Option<String>,
    pub(super) announcement_rate: Option<u64>,
    pub(super) sections: Vec<Section>,
}

impl Draft {
    /// The whole file.
    ///
    /// # Errors
    /// If it would describe no cluster: too many nodes, addresses or checks.
    pub(super) fn write(&self, notes: &mut Notes) -> Result<String, String> {
        let top = top(&self.nodes);
        check_nodes(&self.nodes)?;
        let mut comments = Comments::new(notes, &self.sections.iter().map(|one| one.place).collect());
        let general = [
            Some(top.trim_end().to_owned()),
            Some(format!("key-file = {}", quoted(&instance::key_file().to_string_lossy()))),
            self.timing.as_ref().map(|timing| format!("timing = {timing}")),
            self.announcement_rate.map(|rate| format!("announcement-rate = {rate}")),
        ];
        let mut text: String =
            general.iter().flatten().map(|line| comments.explained(line, Place::END)).collect();
        for section in &self.sections {
            let fits = |kept: &[&str]| refused(&(top.clone() + &section.written(kept)));
            let all = section.required.iter().chain(&section.optional).map(String::as_str);
            let mut kept: Vec<&str> = all.collect();
            // Option by option only where something is wrong.
            if fits(&kept).is_some() {
                kept = section.required.iter().map(String::as_str).collect();
                if let Some(why) = fits(&kept) {
                    notes.add(Kind::Missing, section.place, format!("omitted: {why}"));
                    continue;
                }
                for option in &section.optional {
                    kept.push(option);
                    if let Some(why) = fits(&kept) {
                        kept.pop();
                        let what = format!("{} is omitted: {why}", shown(option));
                        notes.add(Kind::Missing, section.place, what);
                    }
                }
            }
            kept.extend(section.linked.iter().map(String::as_str));
            if !kept.is_empty() {
                text.extend(["\n", section.header, "\n"]);
                text.extend(kept.iter().map(|line| comments.explained(line, section.place)));
            }
        }
        text += &comments.others();
        refused(&text).map_or(Ok(text), Err)
    }
}

/// Refuses nodes that make no cluster.
///
/// # Errors
/// What `standin check` reports about them.
pub(super) fn check_nodes(nodes: &[IpAddr]) -> Result<(), String> {
    refused(&top(nodes)).map_or(Ok(()), Err)
}

fn top(nodes: &[IpAddr]) -> String {
    format!("nodes = {}\n", list(nodes))
}

/// Why `standin check` would not take this file.
fn refused(text: &str) -> Option<String> {
    let problems = config::parse(text).err()?;
    let problem = problems.iter().next()?;
    Some(format!("{} (expected {})", problem.what, problem.expected))
}

/// A text in quotes.
pub(crate) fn quoted(text: &str) -> String {
    text.to_toml_value()
}

/// A list of texts.
pub(super) fn list(texts: &[impl ToString]) -> String {
    format!("[{}]", joined(texts.iter().map(|text| quoted(&text.to_string())), ", "))
}

/// An inline table; none if it is empty.
pub(super) fn table(entries: &[(impl ToString, impl Display)]) -> Option<String> {
    let entry = |(key, value): &(_, _)| {
        let key = ToString::to_string(key);
        format!("{} = {value}", TomlKeyBuilder::new(&key).as_basic().to_toml_key())
    };
    (!entries.is_empty()).then(|| format!("{{ {} }}", joined(entries.iter().map(entry), ", ")))
}

/// The interfaces of an address: most have one.
pub(super) fn interfaces(names: &[impl ToString]) -> String {
    if let [name] = names { quoted(&name.to_string()) } else { list(names) }
}

/// A span of time, in quotes.
pub(super) fn duration(time: Duration) -> String {
    let micros = time.as_micros();
    if micros.is_multiple_of(1_000_000) {
        format!("\"{}s\"", micros / 1_000_000)
    } else {
        format!("\"{}ms\"", micros / 1_000)
    }
}

/// A name that sections may have: letters, digits, `-`, `_` and `.`; none of those that are taken.
pub(super) fn name(text: &str, taken: &mut Vec<String>) -> String {
    let fits =
        |letter: char| if letter.is_ascii_alphanumeric() || "-_.".contains(letter) { letter } else { '-' };
    let mut name: String = text.chars().map(fits).take(56).collect();
    if name.is_empty() {
        name.push_str("unnamed");
    }
    let first = name.clone();
    let mut count = 1;
    while taken.contains(&name) {
        count += 1;
        name = format!("{first}-{count}");
    }
    taken.push(name.clone());
    name
}
