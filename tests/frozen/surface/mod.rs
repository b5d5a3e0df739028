//! Lists of what users rely on outside of Rust, which may only grow: commands, flags, options, JSON fields, metrics,
//! log events, exit statuses and the environment of hooks.
//!
//! The lists are in `lists/`. Each package with a program has a test module `surface` that uses this one, asks the
//! program what it offers, and compares that with a list.
#![allow(dead_code, reason = "each test program uses a part")]

pub(crate) mod commands;
pub(crate) mod exit_statuses;
pub(crate) mod json;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{env, fs};

/// Lines of a list. What follows ` = ` in a line is a sample value, not part of its name.
pub(crate) type Entries = BTreeSet<String>;

const DIRECTORY: &str = "tests/frozen/surface/lists";

/// One checked-in list.
pub(crate) struct List {
    path: PathBuf,
    pub(crate) entries: Entries,
    /// Add new entries to the file instead of failing.
    record: bool,
}

impl List {
    /// Opens `lists/NAME.txt`.
    pub(crate) fn open(name: &str) -> Self {
        let roots = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors();
        let directory = roots.map(|root| root.join(DIRECTORY)).find(|path| path.is_dir()).expect(DIRECTORY);
        Self::at(directory.join(format!("{name}.txt")), env::var_os("STANDIN_RECORD").is_some())
    }

    pub(crate) fn at(path: PathBuf, record: bool) -> Self {
        let text = fs::read_to_string(&path).unwrap_or_else(|error| {
            assert!(record, "{}: {error}", path.display());
            String::new()
        });
        Self { entries: text.lines().map(str::to_owned).collect(), path, record }
    }

    /// Every listed entry has to be among those that were found, and the other way round.
    pub(crate) fn compare(&self, found: &Entries) -> Result<(), String> {
        self.probe(found, |entry| is_among(entry, found))
    }

    /// Every listed entry has to pass `works`, and every entry that was found has to be listed.
    pub(crate) fn probe(&self, found: &Entries, works: impl Fn(&str) -> bool) -> Result<(), String> {
        let file = self.path.file_name().unwrap_or_default().display();
        let lines =
            |entries: &[&String]| entries.iter().map(|entry| format!("    {entry}\n")).collect::<String>();
        let gone: Vec<_> = self.entries.iter().filter(|entry| !works(entry)).collect();
        let new: Vec<_> = found.iter().filter(|entry| !is_among(entry, &self.entries)).collect();
        let mut report = String::new();
        if !gone.is_empty() {
            report += &format!(
                "Listed in {DIRECTORY}/{file}, but gone from the product:\n{}Restore it; a new name keeps the old one as \
                 an alias.\n",
                lines(&gone)
            );
        }
        if !new.is_empty() && self.record {
            let all: BTreeSet<_> = self.entries.iter().chain(new).collect();
            fs::write(&self.path, all.into_iter().map(|entry| format!("{entry}\n")).collect::<String>())
                .unwrap();
        } else if !new.is_empty() {
            report += &format!(
                "New, and not yet listed in {DIRECTORY}/{file}:\n{}Record it:\n    STANDIN_RECORD=1 cargo test --workspace \
                 --exclude standin-simulation --all-features --tests surface\n",
                lines(&new)
            );
        }
        if report.is_empty() { Ok(()) } else { Err(report) }
    }
}

/// Whether the entry is among these, or a more detailed one is: `key` is covered by `key.file: string`.
fn is_among(entry: &str, all: &Entries) -> bool {
    let name = entry.split(" = ").next().unwrap_or(entry);
    let mut details = all.range(name.to_owned()..).map_while(|other| other.strip_prefix(name));
    details.any(|rest| rest.is_empty() || rest.starts_with([':', '.', '[']) || rest.starts_with(" = "))
}

/// Fails with the reports of all comparisons that failed.
#[track_caller]
pub(crate) fn verify(results: impl IntoIterator<Item = Result<(), String>>) {
    let reports: Vec<String> = results.into_iter().filter_map(Result::err).collect();
    assert!(reports.is_empty(), "\n{}", reports.join("\n"));
}
