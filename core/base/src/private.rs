//! Text that may contain a secret: what a program has printed, or an error that quotes a command, a path or a URL.

use alloc::borrow::Cow;
use alloc::format;
use alloc::string::String;
use core::fmt;

use crate::reader::{Audience, Reader};

/// Stands for private text in a public file.
pub const WITHHELD: &str = "[details only for root and status-group]";

/// Text that only an [operator](Audience::Operator) may see. It has no `Display`: showing it takes a [`Reader`].
///
/// It is serialised whole, for the control socket and private files. Serialise [`Self::withheld`] for anybody else.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(transparent))]
pub struct Private(String);

impl Private {
    /// Keeps a text from everybody but operators.
    #[must_use]
    pub fn new(text: impl Into<String>) -> Self {
        Self(text.into())
    }

    /// Whether there is no text.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The text, for an operator or for another node of the cluster.
    #[must_use]
    pub fn for_operator(&self) -> &str {
        &self.0
    }

    /// The text, or what stands for it.
    #[must_use]
    pub fn show(&self, reader: Reader<'_>) -> Cow<'_, str> {
        match reader.audience {
            _ if self.is_empty() => "".into(),
            Audience::Operator => self.0.as_str().into(),
            Audience::PublicFile => WITHHELD.into(),
            Audience::Page => format!("see {}", reader.command("status")).into(),
        }
    }

    /// The end of a sentence that is complete without it: a colon and the text, or nothing.
    #[must_use]
    pub fn after_colon(&self, reader: Reader<'_>) -> String {
        if self.is_empty() || reader.audience == Audience::Page {
            return String::new();
        }
        format!(": {}", self.show(reader))
    }

    /// The value for a public file.
    #[must_use]
    pub fn withheld(&self) -> Self {
        if self.is_empty() { Self::default() } else { Self::new(WITHHELD) }
    }
}

/// A debug line may reach a trace or a panic's message, so it has no text either.
impl fmt::Debug for Private {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Private({} bytes)", self.0.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_operator_sees_the_text() {
        let secret = Private::new("hunter2");

        assert_eq!(secret.show(Reader::OPERATOR), "hunter2");
        for audience in [Audience::PublicFile, Audience::Page] {
            let reader = Reader { audience, instance: None };
            let shown = format!("{} {} {secret:?}", secret.show(reader), secret.after_colon(reader));
            assert!(!shown.contains("hunter2"), "{shown}");
        }
        assert_eq!(secret.withheld().for_operator(), WITHHELD);
    }
}
