//! Which code counts, and which lines and functions a profile's regions are.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::PathBuf;

use super::Lines;
use super::llvm::{Profile, Region};
use crate::failure::{Failure, at};

/// What is measured.
pub(super) const CRATES: [&str; 2] = ["core/cluster/src/", "core/leases/src/"];

/// Parts of the paths of files that do not count: tests, the model checker's helpers, planted bugs, adapters, and text.
const OMITTED_FILES: &[&str] = &[
    "test.rs",
    "tests.rs",
    "/tests/",
    "testing.rs",
    "relative.rs",
    "planted.rs",
    "reckless.rs",
    "serde_as",
    "/text.rs",
    "wire_text",
    "scenario_settings",
];
/// Implementations of these do not count.
const OMITTED_TRAITS: [&str; 4] = ["Display", "Debug", "Serialize", "Deserialize"];
/// Nor do functions of these names, which only the model checker calls.
const OMITTED_FUNCTIONS: [&str; 3] = ["shift", "renumber", "normalize"];

/// A function with a name. A closure counts only by its lines.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Function {
    pub(super) file: String,
    pub(super) line: usize,
    pub(super) name: String,
}

/// The measured files, each read once.
pub(super) struct Sources {
    root: PathBuf,
    files: BTreeMap<String, Source>,
}

impl Sources {
    pub(super) const fn new(root: PathBuf) -> Self {
        Self { root, files: BTreeMap::new() }
    }

    /// A line is reached if any region on it has run.
    pub(super) fn lines(&mut self, profile: &Profile) -> Result<Lines, Failure> {
        let mut all = Lines::new();
        self.each_region(profile, |file, _, region, has_run| {
            let lines = all.entry(file.to_owned()).or_default();
            (region.line..=region.last_line).for_each(|line| *lines.entry(line).or_default() |= has_run);
        })?;
        Ok(all)
    }

    /// The functions whose first region, which is the signature, has not run.
    pub(super) fn unentered(&mut self, profile: &Profile) -> Result<Vec<Function>, Failure> {
        let mut all = Vec::new();
        self.each_region(profile, |file, source, Region { line, column, .. }, has_run| {
            let text = source.lines.get(line - 1).and_then(|text| text.get(column - 1..));
            if let Some(name) = text.and_then(function_name).filter(|_| !has_run) {
                all.push(Function { file: file.to_owned(), line, name: name.to_owned() });
            }
        })?;
        Ok(all)
    }

    /// The lines that were not reached, as `grep -n` would print them.
    pub(super) fn listing(&self, lines: &Lines) -> String {
        let mut listing = String::new();
        for (file, lines) in lines {
            for (line, _) in lines.iter().filter(|(_, is_reached)| !**is_reached) {
                let text = self.files[file].lines.get(line - 1).map_or("", String::as_str);
                listing += &format!("{file}:{line}:{text}\n");
            }
        }
        listing
    }

    /// Visits the regions that count.
    fn each_region(
        &mut self,
        profile: &Profile,
        mut visit: impl FnMut(&str, &Source, Region, bool),
    ) -> Result<(), Failure> {
        for (file, regions) in
            profile.iter().filter(|(file, _)| !OMITTED_FILES.iter().any(|part| file.contains(part)))
        {
            if !self.files.contains_key(file) {
                let path = self.root.join(file);
                self.files.insert(file.clone(), Source::new(&fs::read_to_string(&path).map_err(at(&path))?));
            }
            let source = &self.files[file];
            for (region, has_run) in
                regions.iter().filter(|(region, _)| !source.omitted.contains(&region.line))
            {
                visit(file, source, *region, *has_run);
            }
        }
        Ok(())
    }
}

struct Source {
    lines: Vec<String>,
    /// The numbers of the lines in items that do not count.
    omitted: BTreeSet<usize>,
}

impl Source {
    /// Relies on rustfmt: an item ends with a brace that is indented like its first line.
    fn new(text: &str) -> Self {
        let (mut omitted, mut end) = (BTreeSet::new(), None);
        for (line, number) in text.lines().zip(1..) {
            let code = line.trim_start();
            if end.is_none() && begins_omitted_item(code) {
                end = Some(format!("{}}}", &line[..line.len() - code.len()]));
            }
            omitted.extend(end.as_ref().map(|_| number));
            end.take_if(|end| end == line);
        }
        Self { lines: text.lines().map(String::from).collect(), omitted }
    }
}

fn begins_omitted_item(code: &str) -> bool {
    let implemented =
        code.strip_prefix("impl").and_then(|rest| rest.split_once(" for ")).and_then(|(before, _)| {
            // The last name of the trait's path, without its lifetime.
            before.rsplit([' ', ':']).next()?.split('<').next()
        });
    code.ends_with('{')
        && (implemented.is_some_and(|name| OMITTED_TRAITS.contains(&name))
            || function_name(code).is_some_and(|name| OMITTED_FUNCTIONS.contains(&name)))
}

/// The name of the function whose signature this text begins with.
fn function_name(text: &str) -> Option<&str> {
    let (before, rest) = text.split_once("fn ")?;
    let is_signature =
        before.is_empty() || ["pub ", "pub(", "const "].iter().any(|word| before.starts_with(word));
    rest.split(['(', '<']).next().filter(|_| is_signature)
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "\
impl<T: Debug> fmt::Display for A<T> {
    fn fmt(&self) {
    }
}
impl<T: Debug> Other for A<T> {
    pub(crate) fn shift(&mut self) {
    }
    pub(in super::super) const fn used<U>(&self) {
        if a { b(|| c) }
    }
    fn unused() {
    }
}
";

    #[test]
    fn only_deciding_code_counts_and_a_closure_is_no_function() {
        let region = |line, column, last_line| Region { line, column, last_line, last_column: 99 };
        let regions = BTreeMap::from([
            (region(2, 5, 3), false),
            (region(6, 5, 7), false),
            (region(8, 5, 9), true),
            (region(9, 21, 9), false),
            (region(11, 5, 12), false),
        ]);
        let profile = Profile::from([("a.rs".into(), regions.clone()), ("a/tests.rs".into(), regions)]);
        let mut sources =
            Sources { root: PathBuf::new(), files: [("a.rs".into(), Source::new(TEXT))].into() };
        let (Ok(lines), Ok(unentered)) = (sources.lines(&profile), sources.unentered(&profile)) else {
            panic!("a file that does not count was read")
        };
        assert_eq!(lines, [("a.rs".into(), [(8, true), (9, true), (11, false), (12, false)].into())].into());
        assert_eq!(sources.listing(&lines), "a.rs:11:    fn unused() {\na.rs:12:    }\n");
        assert_eq!(unentered, [Function { file: "a.rs".into(), line: 11, name: "unused".into() }]);
        assert_eq!(function_name("pub(in super::super) const fn used<U>(&self) {"), Some("used"));
    }
}
