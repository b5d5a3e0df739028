//! The details of each kind of [`Probe`](crate::Probe). The machine only compares them; the host runs them.

use alloc::string::String;
use alloc::vec::Vec;

/// A command that must exit with 0.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct ProgramProbe {
    /// The program and its arguments; or, with `shell`, one text for `/bin/sh`.
    pub words: Vec<String>,
    /// Whether the shell interprets `words`.
    pub shell: bool,
    /// Who runs it, as `user` or `user:group`; none for the daemon's own user.
    pub user: Option<String>,
}

/// A GET request that must be answered as expected.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct HttpProbe {
    /// An `http` or `https` URL.
    pub url: String,
    /// The `Host` header and the name in the server's certificate, if they are not the URL's.
    pub host: Option<String>,
    /// The status codes that pass; empty for 200 to 299.
    pub statuses: Vec<u16>,
    /// Text that the body must contain.
    pub body: Option<String>,
    /// The file with the trusted certificates; none for the system's.
    pub ca_file: Option<String>,
    /// Whether any certificate is accepted.
    pub insecure: bool,
}

/// A file that must exist or, if there is a bound, contain a number within the bounds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct FileProbe {
    /// An absolute path.
    pub path: String,
    /// The lowest number that passes.
    pub at_least: Option<i64>,
    /// The highest number that passes.
    pub at_most: Option<i64>,
}
