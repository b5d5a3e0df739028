//! The status as the result of a Nagios plugin.

use standin_cluster::{Level, Reader, Status};

use super::verdict::{activity, duplicate, lacking};
use super::{OnDisk, nodes, notes, risks, warnings};
use crate::config::words::{counted, joined};

/// The state of a service in Nagios. Its number is the plugin's exit status.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Code {
    Ok = 0,
    Warning = 1,
    Critical = 2,
    Unknown = 3,
}

impl Code {
    pub(crate) fn of(status: &Status) -> Self {
        match status.level() {
            Level::Healthy | Level::Starting => Self::Ok,
            Level::Maintenance | Level::Risk => Self::Warning,
            Level::Outage => Self::Critical,
            Level::Unknown => Self::Unknown,
        }
    }

    /// The word with which the plugin's line begins.
    const fn word(self) -> &'static str {
        match self {
            Self::Ok => "OK",
            Self::Warning => "WARNING",
            Self::Critical => "CRITICAL",
            Self::Unknown => "UNKNOWN",
        }
    }
}

/// The plugin's output. Nagios ends the message at a line break, and takes what follows a `|` for performance data.
pub(crate) fn line(code: Code, text: &str) -> String {
    let escaped = text.chars().map(|character| match character {
        '|' => '¦',
        '\u{2028}' | '\u{2029}' => ' ',
        _ if character.is_control() => ' ',
        _ => character,
    });
    format!("{}: {}", code.word(), String::from_iter(escaped))
}

/// The message for the [`line()`].
pub(crate) fn text(status: &Status, on_disk: &OnDisk, reader: Reader<'_>) -> String {
    let mut all = Vec::from_iter(headline(status));
    for node in status.nodes.iter().filter(|node| !node.problems.is_empty()) {
        all.push(format!("node {}: {}", node.name(), nodes::state(status, node, reader)));
    }
    all.extend(warnings::sentences(status, on_disk, reader));
    all.extend(risks::sentences(status, reader));
    all.extend(notes::without_leases(status));
    all.join("; ")
}

fn headline(status: &Status) -> Option<String> {
    let served = counted(status.addresses.len(), "address is", "addresses are");
    let unserved = joined(status.unserved(), ", ");
    let without_service = joined(status.without_service(), ", ");

    Some(match Code::of(status) {
        Code::Ok if status.unavailable().next().is_none() => format!("{served} served"),
        Code::Ok => format!("{served} served; a service is {}", activity(status)),
        Code::Warning => return None,
        Code::Critical if unserved.is_empty() && without_service.is_empty() => return duplicate(status),
        Code::Critical if unserved.is_empty() => format!("not available: {without_service}"),
        Code::Critical if status.knows_holders() => format!("not served: {unserved}"),
        Code::Critical => format!("no {}, and no node is known to serve {unserved}", lacking(status)),
        Code::Unknown => format!("this node has no quorum, and cannot know who serves {unserved}"),
    })
}

#[cfg(test)]
mod tests {
    use standin_cluster::{AddressStatus, NodeStatus, Problem, Warning};

    use super::*;

    #[test]
    fn without_a_quorum_nagios_is_critical_unless_others_are_known_to_have_one() {
        for (up, problem, quorum_lost, expected) in [
            (false, Some(Problem::Lost), true, 2),
            (false, Some(Problem::Lost), false, 2),
            (true, Some(Problem::NoMajority), false, 2),
            (true, Some(Problem::ShuttingDown), false, 2),
            (false, Some(Problem::OtherNodeList), true, 2),
            (false, Some(Problem::OtherNodeList), false, 3),
            (true, None, false, 3),
        ] {
            let mut status = Status::default();
            (status.majority, status.quorum_lost) = (Some(false), quorum_lost);
            status.addresses.push(AddressStatus::new([192, 0, 2, 10].into()));
            status.nodes.extend((0..5).map(|at| NodeStatus::new(at.into(), [10, 0, 0, at + 1].into())));
            (status.nodes[0].up, status.nodes[1].up) = (true, up);
            status.nodes[1].problems.extend(problem);
            assert_eq!(Code::of(&status) as u8, expected, "{status:?}");
        }
    }

    #[test]
    fn nothing_cuts_the_line() {
        assert_eq!(line(Code::Warning, "503 |time=1s\r\nnext"), "WARNING: 503 ¦time=1s  next");
    }

    #[test]
    fn split_brain_is_critical() {
        let address = [192, 0, 2, 10].into();
        let mut status = Status { majority: Some(true), ..Status::default() };
        status.addresses.push(AddressStatus { node: Some(0), ..AddressStatus::new(address) });
        status.warnings.push(Warning::SplitBrain { holder: [10, 0, 0, 2].into(), addresses: vec![address] });
        assert_eq!(Code::of(&status), Code::Critical);
        assert_eq!(headline(&status).unwrap(), "an address is on two hosts (split brain)");
    }
}
