//! The frozen codec for what releases up to 0.8.0 record only as text: marks, and two facts in log events.
//!
//! **The strings here never change**, and are not the words that people see. Marks are still written in this code, because
//! `standin incident` of 0.8.0 reads those of other nodes. Whatever is not a code is kept as it is, and decides nothing.

use crate::events::Logged;
use crate::mark::{Detail, Failover, Fate, Mark, Trigger, Trouble};

const TRIGGERS: [(Trigger, &str); 14] = [
    (Trigger::LeaseLapsed, "lease lapsed"),
    (Trigger::QuorumRegained, "quorum regained"),
    (Trigger::CablePulled, "cable pulled"),
    (Trigger::DaemonCrashed, "daemon crashed"),
    (Trigger::Failover(Failover::Lost), "failover from a lost node"),
    (Trigger::Failover(Failover::NoQuorum), "failover from a node without quorum"),
    (Trigger::Failover(Failover::Unhealthy), "failover from an unhealthy node"),
    (Trigger::Failover(Failover::Check), "failover after a failed check"),
    (Trigger::Failover(Failover::Score), "failover to a node with a higher score"),
    (Trigger::Failover(Failover::NoLink), "failover from a node without a link"),
    (Trigger::Failover(Failover::Refused), "failover from a node that could not serve"),
    (Trigger::Failover(Failover::Claim), "a claim was lost"),
    (Trigger::Failover(Failover::Vanished), "an address vanished"),
    (Trigger::Failover(Failover::OtherInterface), "an address changed its interface"),
];
const TROUBLES: [(Trouble, Template); 7] = [
    (Trouble::Service, Template("a check or service failed on ", "")),
    (Trouble::LowerScore, Template("", " had a lower score")),
    (Trouble::CutOff, Template("", " cut off from the clients")),
    (Trouble::Refused, Template("", " could not serve")),
    (Trouble::ClaimLost, Template("", " lost a claim")),
    (Trouble::Vanished, Template("an address vanished from ", "")),
    (Trouble::OtherInterface, Template("an address changed its interface on ", "")),
];
const NODE_LOST: Template = Template("node ", " lost");
const NO_LINK: Template = Template("no link on ", "");
const CHECK_FAILED: Template = Template("check ", " failed on ");
const OTHERS: Template = Template("and ", " more ");
const NOT_SERVED: &str = "not served";
const SPREAD: &str = "moved to other nodes";
const SERVED_AGAIN: Template = Template("served again by ", "");
const MOVED: Template = Template("moved to ", "");
const DETAILS: Template = Template(" (", ")");
const BETWEEN_DETAILS: &str = "; ";

/// What precedes a value, and what follows it.
#[derive(Clone, Copy)]
struct Template(&'static str, &'static str);

impl Template {
    fn fill(self, value: impl std::fmt::Display) -> String {
        format!("{}{value}{}", self.0, self.1)
    }

    /// The value in a code that has nothing else.
    fn read(self, code: &str) -> Option<&str> {
        code.strip_prefix(self.0)?.strip_suffix(self.1)
    }

    /// The value at the beginning of a code, and the rest.
    fn take(self, code: &str) -> Option<(&str, &str)> {
        code.strip_prefix(self.0)?.split_once(self.1)
    }
}

impl Mark {
    /// Its code in a recording or a catalogue.
    #[must_use]
    pub fn encode(&self) -> String {
        let mut code = self.trigger.encode();
        if !self.details.is_empty() {
            let details: Vec<_> = self.details.iter().map(Detail::encode).collect();
            code += &DETAILS.fill(details.join(BETWEEN_DETAILS));
        }
        code
    }

    /// Reads the code of any release.
    #[must_use]
    pub fn decode(code: &str) -> Self {
        let parts = code.strip_suffix(DETAILS.1).and_then(|open| open.split_once(DETAILS.0));
        let (trigger, details) = parts.unwrap_or((code, ""));
        Self {
            trigger: Trigger::decode(trigger).unwrap_or_else(|| Trigger::Unknown(trigger.into())),
            details: details
                .split_terminator(BETWEEN_DETAILS)
                .map(|code| Detail::decode(code).unwrap_or_else(|| Detail::Unknown(code.into())))
                .collect(),
        }
    }
}

impl Trigger {
    fn encode(&self) -> String {
        if let Self::NodeLost(node) = self {
            NODE_LOST.fill(node)
        } else if let Self::Unknown(code) = self {
            code.clone()
        } else {
            TRIGGERS.into_iter().find(|(trigger, _)| trigger == self).map_or_default(|(_, code)| code.into())
        }
    }

    fn decode(code: &str) -> Option<Self> {
        if let Some(node) = NODE_LOST.read(code) {
            return node.parse().ok().map(Self::NodeLost);
        }
        TRIGGERS.into_iter().find(|(_, known)| *known == code).map(|(trigger, _)| trigger)
    }
}

impl Detail {
    /// Its part of a mark's code.
    #[must_use]
    pub fn encode(&self) -> String {
        match self {
            Self::NoLink { interface } => NO_LINK.fill(interface),
            Self::CheckFailed { check, node } => CHECK_FAILED.fill(check) + node,
            Self::Trouble { trouble, node } => TROUBLES
                .into_iter()
                .find(|(known, _)| known == trouble)
                .map_or_default(|(_, template)| template.fill(node)),
            Self::Addresses { first, others: 0, fate } => format!("{first} {}", fate.encode()),
            Self::Addresses { first, others, fate } => {
                format!("{first} {}{}", OTHERS.fill(others), fate.encode())
            }
            Self::Unknown(code) => code.clone(),
        }
    }

    fn decode(code: &str) -> Option<Self> {
        if let Some(interface) = NO_LINK.read(code) {
            return Some(Self::NoLink { interface: interface.into() });
        }
        if let Some((check, node)) = CHECK_FAILED.take(code) {
            return Some(Self::CheckFailed { check: check.into(), node: node.into() });
        }
        for (trouble, template) in TROUBLES {
            if let Some(node) = template.read(code) {
                return Some(Self::Trouble { trouble, node: node.into() });
            }
        }

        let (first, rest) = code.split_once(' ')?;
        let (others, fate) = OTHERS.take(rest).unwrap_or(("0", rest));
        Some(Self::Addresses {
            first: first.parse().ok()?,
            others: others.parse().ok()?,
            fate: Fate::decode(fate)?,
        })
    }
}

impl Fate {
    fn encode(&self) -> String {
        match self {
            Self::NotServed => NOT_SERVED.into(),
            Self::Spread => SPREAD.into(),
            Self::ServedAgain(node) => SERVED_AGAIN.fill(node),
            Self::Moved(node) => MOVED.fill(node),
        }
    }

    fn decode(code: &str) -> Option<Self> {
        Some(match code {
            NOT_SERVED => Self::NotServed,
            SPREAD => Self::Spread,
            _ if let Some(node) = SERVED_AGAIN.read(code) => Self::ServedAgain(node.into()),
            _ => Self::Moved(MOVED.read(code)?.into()),
        })
    }
}

/// Whether an earlier release's `check-down` or `address-check-down` is about a timeout.
pub(crate) fn has_timed_out(line: &Logged) -> bool {
    line.text.split_once(": ").is_some_and(|(_, failure)| failure.starts_with("timed out"))
}

/// The reason in an earlier release's `moved`, without the time at which a lost node was last heard.
pub(crate) fn brief_reason(line: &Logged) -> &str {
    line.subject.split_once(": last heard").map_or(&line.subject, |(reason, _)| reason)
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;

    use super::*;

    #[test]
    fn a_mark_of_0_8_0_becomes_values() {
        let code = "failover after a failed check (check web failed on a; fd00::5 and 2 more moved to b)";
        let first = IpAddr::from([0xfd00, 0, 0, 0, 0, 0, 0, 5]);
        let details = vec![
            Detail::CheckFailed { check: "web".into(), node: "a".into() },
            Detail::Addresses { first, others: 2, fate: Fate::Moved("b".into()) },
        ];

        assert_eq!(Mark::decode(code), Mark { trigger: Trigger::Failover(Failover::Check), details });
    }

    #[test]
    fn the_marks_of_0_8_0_are_known_and_restored() {
        for code in [
            "node 10.0.0.1 lost",
            "lease lapsed",
            "quorum regained",
            "daemon crashed",
            "cable pulled (no link on eth0)",
            "failover from a lost node (10.0.1.1 and 1 more moved to other nodes)",
            "failover from a node without quorum (10.0.1.1 not served)",
            "failover from an unhealthy node (a check or service failed on a; 10.0.1.1 moved to b)",
            "failover after a failed check (check web failed on a; 10.0.1.1 moved to b)",
            "failover to a node with a higher score (a had a lower score; 10.0.1.1 moved to b)",
            "failover from a node without a link (a cut off from the clients; 10.0.1.1 moved to b)",
            "failover from a node that could not serve (a could not serve; 10.0.1.1 moved to b)",
            "a claim was lost (a lost a claim; 10.0.1.1 served again by a)",
            "an address vanished (an address vanished from a; 10.0.1.1 served again by a)",
            "an address changed its interface (an address changed its interface on a)",
        ] {
            let mark = Mark::decode(code);

            assert!(!format!("{mark:?}").contains("Unknown"), "{mark:?}");
            assert_eq!(mark.encode(), code);
        }
    }

    #[test]
    fn an_unknown_mark_is_kept() {
        let mark = Mark::decode("flood (water in rack 3)");

        assert_eq!(mark.trigger, Trigger::Unknown("flood".into()));
        assert_eq!(mark.details, [Detail::Unknown("water in rack 3".into())]);
    }

    #[test]
    fn an_earlier_log_event_shows_a_timeout() {
        let line = |text: &str| Logged { text: text.into(), ..Logged::default() };

        assert!(has_timed_out(&line("check web is down on this node: timed out")));
        assert!(!has_timed_out(&line("check web is down: exited with status 1: timed out")));
    }

    #[test]
    fn an_earlier_reason_loses_its_time() {
        let subject = "node a was lost: last heard at 10:00:00.000".into();

        assert_eq!(brief_reason(&Logged { subject, ..Logged::default() }), "node a was lost");
    }
}
