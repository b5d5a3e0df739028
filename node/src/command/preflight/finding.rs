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
    /// The fault, if the text also lists the addresses that it affects.
    pub(crate) fault: Option<Fault>,
}

/// A fault of the host that stays the same whichever addresses it affects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    /// An interface cannot have IPv6 addresses.
    Ipv6Off { interface: String },
    /// Another program manages the addresses.
    OtherProgram { name: String },
}

impl Finding {
    /// A finding about a line of the configuration whose main file is at `main`.
    pub(super) fn in_file(file: &ClusterFile, main: &Path, finding: &LineFinding) -> Self {
        Self { place: Some(file.place(main, finding.line)), ..finding.describe().into() }
    }

    /// A finding that a fault of the host causes.
    pub(super) fn of_fault(fault: Fault, what: String) -> Self {
        Self { fault: Some(fault), ..what.into() }
    }

    /// Whether both report the same, perhaps at another line or for other addresses.
    pub(crate) fn is_same_as(&self, other: &Self) -> bool {
        self.fault == other.fault && (self.fault.is_some() || self.what == other.what)
    }
}

impl From<String> for Finding {
    fn from(what: String) -> Self {
        Self { place: None, what, firewall_commands: None, fault: None }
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fault_of_the_host_stays_the_same_for_other_addresses() {
        let ipv6_off = |interface: &str, what: &str| {
            Finding::of_fault(Fault::Ipv6Off { interface: interface.into() }, what.into())
        };

        assert!(ipv6_off("eth0", "one address").is_same_as(&ipv6_off("eth0", "two addresses")));
        assert!(!ipv6_off("eth0", "one address").is_same_as(&ipv6_off("eth1", "one address")));
    }

    #[test]
    fn a_finding_stays_the_same_at_another_line() {
        let at = |place: &str, what: &str| Finding { place: Some(place.into()), ..what.into() };

        assert!(at("standin.toml:3", "masked").is_same_as(&at("standin.toml:7", "masked")));
        assert!(!at("standin.toml:3", "masked").is_same_as(&at("standin.toml:3", "missing")));
    }
}
