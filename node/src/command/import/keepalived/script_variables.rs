//! The variables of the scripts that one command runs.

use std::collections::{BTreeMap, BTreeSet};

use super::script_calls::is_name;

/// Stands for the output of a command.
pub(super) const OUTPUT: &str = "$_";
/// Longer variables are not expanded.
const VALUE_MAX: usize = 256;

#[derive(Default)]
pub(super) struct Variables {
    /// The last value of each, expanded.
    current: BTreeMap<String, String>,
    /// All values that each is given anywhere. Branches, loops and functions can make any of them the one that is used.
    all: BTreeMap<String, BTreeSet<String>>,
}

/// Where the values of some variables can come from.
#[derive(Default)]
pub(super) struct Origins<'a> {
    pub(super) values: Vec<&'a str>,
    /// From the arguments of a script or a function, or the elements of an array.
    pub(super) has_argument: bool,
    /// From a command's output or from the environment.
    pub(super) has_unknown: bool,
}

impl Variables {
    pub(super) fn assign(&mut self, name: &str, value: &str) {
        let expanded = self.expanded(value);
        self.all.entry(name.to_owned()).or_default().extend([value.to_owned(), expanded.clone()]);
        self.current.insert(name.to_owned(), expanded);
    }

    /// A word with the variables that are known so far.
    pub(super) fn expanded(&self, word: &str) -> String {
        let mut parts = word.split('$');
        let mut text = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            let braced = part.strip_prefix('{').and_then(|part| part.split_once('}'));
            let (name, rest) = braced.unwrap_or(part.split_at(name_length(part)));
            let (name, default) =
                name.split_once(":-").map_or((name, None), |(name, default)| (name, Some(default)));
            match self.current.get(name).map(String::as_str).or(default) {
                Some(value) if text.len() + value.len() <= VALUE_MAX => text.extend([value, rest]),
                _ => text.extend(["$", part]),
            }
        }
        text
    }

    /// Follows the variables of a text through all assignments, but not those in `visited`, which it extends.
    pub(super) fn origins<'a>(&'a self, text: &'a str, visited: &mut BTreeSet<&'a str>) -> Origins<'a> {
        let mut origins = Origins::default();
        let mut names: Vec<&str> = names_in(text).collect();
        while let Some(name) = names.pop() {
            if name.starts_with(|first: char| first.is_ascii_digit()) || ["@", "*", "OPTARG"].contains(&name)
            {
                origins.has_argument = true;
            } else if let Some(values) = self.all.get(name) {
                if !visited.insert(name) {
                    continue;
                }
                // The elements of an array are read as a command of their own.
                origins.has_argument |= values.contains("");
                origins.values.extend(values.iter().map(String::as_str));
                names.extend(values.iter().flat_map(|value| names_in(value)));
            } else {
                origins.has_unknown = true;
            }
        }
        origins
    }
}

/// The variables that a text uses.
fn names_in(text: &str) -> impl Iterator<Item = &str> {
    let uses = text.split('$').skip(1).map(|part| part.trim_start_matches(['{', '!']));
    let names =
        uses.map(|part| if part.starts_with(['@', '*']) { &part[..1] } else { &part[..name_length(part)] });
    names.filter(|name| !name.is_empty())
}

fn name_length(text: &str) -> usize {
    text.find(|letter| !is_name(letter)).unwrap_or(text.len())
}
