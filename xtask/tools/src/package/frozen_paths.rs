//! Packages keep the paths that other programs read: units, scripts, alert rules and the like.

use std::fs;
use std::io;
use std::path::Path;
use std::process::Command;

use super::tools::output;
use super::tree::DOCS;
use crate::failure::at;

const LIST: &str = "tests/frozen/surface/lists/package.paths.txt";
/// The endings of files that only people read.
const FOR_PEOPLE: [&str; 8] =
    [".html", ".svg", ".png", ".scn", ".gz", "/copyright", "/LICENSE-MIT", "/LICENSE-APACHE"];

/// Compares the directories `etc` and `usr` in `files` with the list's paths for this format.
pub(super) fn check(root: &Path, format: &str, files: &Path) -> io::Result<()> {
    let list = root.join(LIST);
    let list = fs::read_to_string(&list).map_err(|error| io::Error::other(at(&list)(error)))?;
    // A broken link does not count.
    let found = output(
        Command::new("find").args(["etc", "usr", "-xtype", "f", "-printf", "/%p\n"]).current_dir(files),
    )?;
    let findings = findings(&listed(&list, format), &found.lines().collect::<Vec<_>>());
    if findings.is_empty() {
        return Ok(());
    }
    Err(io::Error::other(format!("the {format} differs from {LIST}:\n{}", findings.join("\n"))))
}

fn listed<'a>(list: &'a str, format: &str) -> Vec<&'a str> {
    let lines = list.lines().filter(|line| line.starts_with('/'));
    let path = |line: &'a str| match line.split_once(' ') {
        Some((path, formats)) => formats.split(' ').any(|each| each == format).then_some(path),
        None => Some(line),
    };
    lines.filter_map(path).collect()
}

fn findings(listed: &[&str], found: &[&str]) -> Vec<String> {
    let gone = listed.iter().filter(|path| !found.contains(path));
    let new = found.iter().filter(|path| !listed.contains(path) && !is_for_people(path));
    gone.map(|path| format!("{path} is gone: keep a link or a copy there"))
        .chain(new.map(|path| format!("{path} is new: add it to the list")))
        .collect()
}

/// Files that only people read need not be listed.
fn is_for_people(path: &str) -> bool {
    // Outside of its directory `docs`, the manual has the site's scripts and the source files that it links to.
    let in_manual = path.strip_prefix(&format!("/{DOCS}/"));
    in_manual.is_some_and(|rest| !rest.starts_with("docs/"))
        || FOR_PEOPLE.iter().any(|ending| path.ends_with(ending))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_moved_file_is_reported() {
        let listed = listed("# Comment\n/alerts.yml\n/here rpm deb\n/elsewhere rpm\n", "deb");
        assert_eq!(findings(&listed, &["/alerts.yml", "/here", "/page.html"]), [""; 0]);
        assert_eq!(
            findings(&listed, &["/new/alerts.yml", "/here"]),
            [
                "/alerts.yml is gone: keep a link or a copy there",
                "/new/alerts.yml is new: add it to the list"
            ]
        );
    }

    /// This needs no package, so the everyday tests notice a move too.
    #[test]
    fn the_manual_has_the_files_that_other_programs_read() {
        let root = crate::root();
        let list = fs::read_to_string(root.join(LIST)).unwrap();
        for path in list.lines().filter_map(|path| path.strip_prefix("/usr/share/doc/standin/")) {
            assert!(root.join(path).is_file(), "{path} is gone, but {LIST} has it: keep a link there");
        }
    }
}
