//! The name that an operator has given a node. It is only shown: it is never resolved, sent or decided on.

use alloc::string::String;
use core::fmt;

/// A node's name: a letter, then letters, digits, `-`, `_` and `.`. So it is neither a number nor an IP address.
#[derive(Clone, Copy, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "serde", serde(try_from = "String", into = "String"))]
pub struct HostName {
    bytes: [u8; Self::LENGTH_MAX],
    length: u8,
}

impl HostName {
    /// The most characters in a name.
    pub const LENGTH_MAX: usize = 63;

    /// Checks a name.
    ///
    /// # Errors
    /// Which rule it breaks.
    pub fn new(text: &str) -> Result<Self, &'static str> {
        if !text.starts_with(|first: char| first.is_ascii_alphabetic()) {
            return Err("a name starts with a letter, so that it cannot be taken for a number or an address");
        }
        if !text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte)) {
            return Err("a name has only ASCII letters, digits, `-`, `_` and `.`");
        }
        let mut bytes = [0; Self::LENGTH_MAX];
        bytes
            .get_mut(..text.len())
            .ok_or("a name has at most 63 characters")?
            .copy_from_slice(text.as_bytes());
        Ok(Self { bytes, length: text.len() as u8 })
    }

    /// The name as the file has it.
    #[must_use]
    pub fn as_str(&self) -> &str {
        core::str::from_utf8(&self.bytes[..self.length.into()]).unwrap_or_default()
    }

    /// Whether a text is this name. As in DNS, case does not matter.
    #[must_use]
    pub fn matches(&self, text: &str) -> bool {
        self.as_str().eq_ignore_ascii_case(text)
    }
}

impl fmt::Display for HostName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

impl fmt::Debug for HostName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self.as_str(), f)
    }
}

impl TryFrom<String> for HostName {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        Self::new(&text)
    }
}

impl From<HostName> for String {
    fn from(name: HostName) -> Self {
        name.as_str().into()
    }
}
