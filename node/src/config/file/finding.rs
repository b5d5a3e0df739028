//! What is wrong with a line of a valid configuration on this host.

use std::fmt;

/// An error or a warning about a line. It prints as `4: … (expected …)`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// Counted through all files.
    pub(crate) line: usize,
    pub(crate) what: String,
    /// What would be right, read after the word "expected".
    pub(crate) expected: Option<String>,
}

impl Finding {
    pub(crate) fn new(line: usize, what: impl Into<String>) -> Self {
        Self { line, what: what.into(), expected: None }
    }

    pub(crate) fn expecting(self, expected: impl Into<String>) -> Self {
        Self { expected: Some(expected.into()), ..self }
    }

    /// The text without the line.
    pub(crate) fn describe(&self) -> String {
        match &self.expected {
            Some(expected) => format!("{} (expected {expected})", self.what),
            None => self.what.clone(),
        }
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.line, self.describe())
    }
}
