//! The text of a configuration, and the options that `apply` sets for a while.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use standin_core::text::decode;

use crate::config::ClusterFile;
use crate::config::sources::{self, Sources};
use crate::runtime::jobs::files::read_now;

/// Ends the line of a temporary option, so that a later run can tell it from the operator's.
const TEMPORARY: &str = " # until `standin apply` has finished";
/// Begins a line of the operator's that a temporary option replaces.
const SUSPENDED: &str = "# suspended by `standin apply`: ";

/// The name of the main file.
pub(super) const MAIN: &str = "standin.toml";

/// This is lossy, so that a damaged file on another host can still be shown and replaced.
pub(super) fn text_of(bytes: &[u8]) -> String {
    decode(bytes).into_owned()
}

/// `standin.toml`, and the files of `standin.d` by name.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Files {
    pub(super) main: String,
    pub(super) fragments: BTreeMap<String, String>,
}

impl Files {
    /// Reads the main file, which counts as empty if it is missing, and its fragments.
    pub(super) fn read(main: &Path) -> Result<Self, String> {
        let text = |path: &Path| match read_now(path) {
            Ok(bytes) => Ok(text_of(&bytes)),
            Err(error) if error.kind() == ErrorKind::NotFound && path == main => Ok(String::new()),
            Err(error) => Err(format!("{}: {error}", path.display())),
        };
        let directory = sources::directory(main);
        let mut files = Self { main: text(main)?, fragments: BTreeMap::new() };
        for path in
            sources::fragments(&directory).map_err(|error| format!("{}: {error}", directory.display()))?
        {
            let name = if path.is_file() { path.file_name().and_then(|name| name.to_str()) } else { None };
            let name = name
                .ok_or_else(|| format!("{}: expected a regular file with a name in UTF-8", path.display()))?;
            files.fragments.insert(name.into(), text(&path)?);
        }
        Ok(files)
    }

    /// Each text with its path, if the main file is at `main`.
    pub(super) fn at(&self, main: &Path) -> impl Iterator<Item = (PathBuf, &str)> {
        let directory = sources::directory(main);
        let fragments = self.fragments.iter().map(move |(name, text)| (directory.join(name), text.as_str()));
        [(main.to_owned(), self.main.as_str())].into_iter().chain(fragments)
    }

    /// Each text with its path from the configuration's directory.
    pub(super) fn named(&self) -> impl Iterator<Item = (String, &str)> {
        self.at(Path::new(MAIN)).map(|(path, text)| (path.to_string_lossy().into(), text))
    }

    pub(super) fn parse(&self, main: &Path) -> Result<ClusterFile, String> {
        Sources::parse_texts(self.at(main))
    }

    /// Whether they have only comments, like the file that the package installs.
    pub(super) fn are_blank(&self) -> bool {
        let is_blank = |line: &str| line.trim().is_empty() || line.trim_start().starts_with('#');
        self.at(Path::new("")).all(|(_, text)| text.lines().all(is_blank))
    }

    /// The same with another value of an option that stands above all sections.
    pub(super) fn with_temporary(&self, option: &str, value: bool) -> Self {
        let sets_it = |line: &str| {
            line.split_once('=').is_some_and(|(name, _)| name.trim().trim_matches(['"', '\'']) == option)
        };
        let mut files =
            self.map_lines(|line| if sets_it(line) { format!("{SUSPENDED}{line}") } else { line.into() });
        files.main.insert_str(0, &format!("{option} = {value}{TEMPORARY}\n"));
        files
    }

    /// The files as the operator has written them.
    pub(super) fn without_temporary(&self) -> Self {
        self.map_lines(|line| match line.trim_end().ends_with(TEMPORARY) {
            true => String::new(),
            false => line.strip_prefix(SUSPENDED).unwrap_or(line).into(),
        })
    }

    pub(super) fn map_lines(&self, change: impl Fn(&str) -> String) -> Self {
        let mut files = self.clone();
        for text in files.fragments.values_mut().chain([&mut files.main]) {
            *text = text.split_inclusive('\n').map(&change).collect();
        }
        files
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_temporary_option_overrides_the_operators_and_leaves_no_trace() {
        let nodes = "key-file = '/key'\nnodes = ['10.0.0.1']";
        for (main, fragment) in [
            (nodes.to_owned(), ""),
            (format!("{nodes}\r\n  new-cluster=true # ours\r\n"), ""),
            (format!("# new-cluster = false\n{nodes}\n"), "\"new-cluster\" = true"),
        ] {
            let files = Files { main, fragments: [("a.toml".into(), fragment.into())].into() };
            let changed = files.with_temporary("new-cluster", false);
            assert_eq!(
                changed.parse(Path::new("standin.toml")).unwrap().new_cluster,
                Some(false),
                "{changed:?}"
            );
            assert_eq!(changed.without_temporary(), files);
        }
    }
}
