//! What `standin drill` and `standin drill-host` exchange: lines of JSON, and empty lines that show that the sender is alive.
//!
//! The messages are internal types, so both sides must be of one release.

use std::net::IpAddr;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::client_test::{Answer, Subject};
use super::plan::Plan;
use super::report::Ending;

/// The first line that `drill-host` prints.
pub(super) const GREETING: &str = concat!("standin drill-host ", env!("CARGO_PKG_VERSION"));

/// Each side sends an empty line this often.
pub(super) const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(1);

/// What the caller sends.
#[derive(Serialize, Deserialize)]
pub(super) enum Order {
    Plan {
        address: Option<IpAddr>,
    },
    Begin {
        test: Option<TestLimits>,
    },
    /// The result of the run with this number.
    Tested {
        number: u64,
        answer: Answer,
    },
}

/// `--timeout` and `--at-most`.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct TestLimits {
    pub(super) timeout: Duration,
    pub(super) at_most: Option<Duration>,
}

/// What `drill-host` sends. Any event ends a run of the test that is still under way.
#[derive(Serialize, Deserialize)]
pub(super) enum Event {
    Planned(Box<Plan>),
    Progress(String),
    RunTest { number: u64, subject: Subject, limit: Duration },
    Ended { plan: Box<Plan>, ending: Box<Ending> },
    Failed { status: u8, what: String },
}

/// The line is no message that `drill-host` would send.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Invalid;

impl Event {
    /// Reads a line. None if it is no message, but a keepalive, the greeting, or a remark of sudo.
    pub(super) fn parse(line: &str) -> Result<Option<Self>, Invalid> {
        if !line.starts_with('{') {
            return Ok(None);
        }

        let event = serde_json::from_str(line).map_err(|_| Invalid)?;
        if let Self::Planned(plan) | Self::Ended { plan, .. } = &event
            && plan.rounds.iter().any(|round| round.tested.is_empty() || round.addresses.is_empty())
        {
            return Err(Invalid);
        }
        Ok(Some(event))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;
    use serde_json::json;

    use super::super::plan::tests::cluster;
    use super::*;

    fn planned() -> Event {
        Event::Planned(Box::new(Plan::new(cluster(), None).unwrap()))
    }

    #[test]
    fn keepalives_and_remarks_are_no_events() {
        for line in ["", GREETING, "sudo: unable to resolve host web1"] {
            assert!(Event::parse(line).unwrap().is_none(), "{line}");
        }
    }

    #[test]
    fn a_plan_arrives() {
        let event = Event::parse(&json!(planned()).to_string());

        assert!(matches!(event, Ok(Some(Event::Planned(plan))) if plan.has_moves()));
    }

    #[test]
    fn a_round_without_an_address_is_invalid() {
        for field in ["tested", "addresses"] {
            let mut event = json!(planned());
            event["Planned"]["rounds"][0][field] = json!([]);

            assert_eq!(Event::parse(&event.to_string()).err(), Some(Invalid), "{field}");
        }
    }

    #[test]
    fn a_test_gets_no_name_that_a_shell_or_ssh_would_interpret() {
        let request = |name: &str| {
            let node = json!({ "number": 1, "address": "10.0.0.2", "name": name });
            let request = json!({ "number": 0, "subject": ["192.0.2.10", node], "limit": Duration::ZERO });
            json!({ "RunTest": request }).to_string()
        };

        assert!(Event::parse(&request("web2")).is_ok());
        for name in ["a b", "$(a)", "-oProxyCommand", "a\0"] {
            assert_eq!(Event::parse(&request(name)).err(), Some(Invalid), "{name}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig {
            rng_seed: RngSeed::Fixed(192), failure_persistence: None, ..ProptestConfig::with_cases(128)
        })]

        #[test]
        fn a_damaged_message_is_never_skipped(at: prop::sample::Index, removed in 0..20_usize, added in "[ -~]{0,4}") {
            let mut line = json!(planned()).to_string();
            let start = 1 + at.index(line.len() - 1);
            line.replace_range(start..line.len().min(start + removed), &added);

            prop_assert!(!matches!(Event::parse(&line), Ok(None)));
        }
    }
}
