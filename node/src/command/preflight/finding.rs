//! One thing that the preflight has found, in the parts that commands treat differently.

use std::fmt;
use std::path::Path;

use serde::{Serialize, Serializer};

use crate::config::ClusterFile;
use crate::config::file::finding::Finding as LineFinding;
use crate::os::located_error::LocatedLine;

/// An error or a warning. It prints, and is serialised, as one text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Finding {
    /// `FILE:LINE`, if it is about a line of the configuration.
    pub(crate) place: Option<String>,
    /// What is wrong. It stays the same when that line moves.
    pub(crate) what: String,
    /// What opens another host's firewall, each command on a new line.
    pub(crate) firewall_commands: Option<String>,
}

impl Finding {
    /// A finding about a line of the configuration whose main file is at `main`.
    pub(super) fn in_file(file: &ClusterFile, main: &Path, finding: &LineFinding) -> Self {
        Self { place: Some(file.place(main, finding.line)), ..finding.describe().into() }
    }
}

impl From<String> for Finding {
    fn from(what: String) -> Self {
        Self { place: None, what, firewall_commands: None }
    }
}

impl From<&str> for Finding {
    fn from(what: &str) -> Self {
        what.to_owned().into()
    }
}

impl From<LocatedLine<'_>> for Finding {
    fn from(line: LocatedLine<'_>) -> Self {
        Self { place: line.place.map(String::from), ..line.what.into() }
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(place) = &self.place {
            write!(f, "{place}: ")?;
        }
        f.write_str(&self.what)?;
        if let Some(commands) = &self.firewall_commands {
            write!(f, ". To open its firewall, run there:{commands}")?;
        }
        Ok(())
    }
}

impl Serialize for Finding {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

/// Lets a list of findings take plain sentences too.
pub(crate) trait AddFindings {
    fn add(&mut self, finding: impl Into<Finding>);

    fn add_all(&mut self, findings: impl IntoIterator<Item = impl Into<Finding>>) {
        for finding in findings {
            self.add(finding);
        }
    }
}

impl AddFindings for Vec<Finding> {
    fn add(&mut self, finding: impl Into<Finding>) {
        self.push(finding.into());
    }
}
