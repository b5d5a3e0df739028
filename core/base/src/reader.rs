//! Who reads a report. Every value is worded last, for a [`Reader`], which decides what is shown and how commands are spelled.

use alloc::borrow::Cow;
use alloc::format;
use alloc::string::{String, ToString as _};
use core::fmt;

/// The state directory of the default instance.
pub const STATE_DIRECTORY: &str = "/var/lib/standin";

/// Who can see a text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Audience {
    /// Root and `status-group`, who may see everything: the log, the control socket, hooks and private files.
    Operator,
    /// Every user of the host. A mark shows where something is left out.
    PublicFile,
    /// Everybody who can reach the status page. Its footer says where the details are, so a sentence need not.
    Page,
}

/// For whom a value is worded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reader<'a> {
    /// What the reader may see.
    pub audience: Audience,
    /// The `--instance` with which the reader reaches this host's daemon.
    pub instance: Option<&'a str>,
}

impl<'a> Reader<'a> {
    /// An operator of the default instance.
    pub const OPERATOR: Reader<'static> = Reader { audience: Audience::Operator, instance: None };

    /// Suggests `standin ARGUMENTS` on this host.
    #[must_use]
    pub fn command(self, arguments: impl fmt::Display) -> Suggested<'a> {
        Suggested { host: Host::This { instance: self.instance }, arguments: arguments.to_string() }
    }

    /// Where this host's daemon keeps what outlives a reboot.
    #[must_use]
    pub fn state_directory(self) -> Cow<'static, str> {
        match self.instance {
            Some(name) => format!("{STATE_DIRECTORY}/instances/{name}").into(),
            None => STATE_DIRECTORY.into(),
        }
    }
}

/// A command of `standin` that a message suggests. It prints in backticks.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Suggested<'a> {
    host: Host<'a>,
    arguments: String,
}

/// Where a command is to run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Host<'a> {
    This {
        instance: Option<&'a str>,
    },
    /// This host does not know the instances of another.
    Other,
}

impl Suggested<'static> {
    /// Suggests `standin ARGUMENTS` on another host, or on each of several.
    #[must_use]
    pub fn elsewhere(arguments: impl fmt::Display) -> Self {
        Self { host: Host::Other, arguments: arguments.to_string() }
    }
}

impl fmt::Display for Suggested<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.host {
            Host::This { instance: Some(name) } => {
                write!(f, "`standin --instance {name} {}`", self.arguments)
            }
            Host::This { instance: None } | Host::Other => write!(f, "`standin {}`", self.arguments),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_command_for_this_host_names_the_instance() {
        let reader = Reader { instance: Some("web"), ..Reader::OPERATOR };

        assert_eq!(reader.command("reload").to_string(), "`standin --instance web reload`");
        assert_eq!(Reader::OPERATOR.command("reload").to_string(), "`standin reload`");
        assert_eq!(Suggested::elsewhere("check").to_string(), "`standin check`");
    }
}
