//! A [`ServiceFault`] as one string: on the control socket, in stored moves and in recordings.
//!
//! **These codes are frozen**, because 0.8.0 sends and stores them. They are not the words that people see, which may change.
//! Whatever is not exactly a code is private, so an unknown string can only hide too much.

use alloc::format;
use alloc::string::String;

use standin_base::failure::Failure;
use standin_base::private::Private;

use super::ServiceFault;

const CHECK: &str = "check ";
const UNIT: &str = "unit ";
const IS_DOWN: &str = " is down";
const SERVES_LAST: &str = ", so this node serves only what no other can";
const RECOVERING: &str = "it is recovering, successes in a row: ";
const HAS_FAILED: &str = " has failed";
const STOPPING: &str = " is still stopping";
const FAILED: &str = " failed";
const NO_LINK: &str = "no link on ";
const BETWEEN_NAMES: &str = ", ";
const BEFORE_DETAILS: &str = ": ";

impl ServiceFault {
    /// The whole fault, with its private details.
    #[must_use]
    pub fn encode(&self) -> String {
        match self {
            Self::CheckDown { check, serves_last, failure: None } => encode_down(check, *serves_last),
            Self::CheckDown { check, serves_last, failure: Some(failure) } => {
                format!("{}{BEFORE_DETAILS}{}", encode_down(check, *serves_last), failure.encode())
            }
            Self::CheckRecovering { check, serves_last, successes } => {
                format!("{}{BEFORE_DETAILS}{RECOVERING}{successes}", encode_down(check, *serves_last))
            }
            Self::HolderCheckFailed { check, failure } => {
                format!("{CHECK}{check}{HAS_FAILED}{BEFORE_DETAILS}{}", failure.encode())
            }
            Self::UnitFailed { unit, failure } => {
                format!("{UNIT}{unit}{HAS_FAILED}{BEFORE_DETAILS}{}", failure.encode())
            }
            Self::UnitStopping { unit } => format!("{UNIT}{unit}{STOPPING}"),
            Self::ScriptFailed { script } => format!("{CHECK}{script}{FAILED}"),
            Self::NoLink { interfaces } => format!("{NO_LINK}{}", interfaces.join(BETWEEN_NAMES)),
            Self::Unknown(text) => text.for_operator().into(),
        }
    }

    /// Reads what [`Self::encode`] has written, in this release or another.
    #[must_use]
    pub fn decode(encoded: &str) -> Self {
        let known = match encoded.split_once(BEFORE_DETAILS) {
            Some((code, details)) => decode_with_details(code, details),
            None => decode_plain(encoded),
        };
        // A number such as `+01` is no code.
        known
            .filter(|fault| fault.encode() == encoded)
            .unwrap_or_else(|| Self::Unknown(Private::new(encoded)))
    }
}

fn encode_down(check: &str, serves_last: bool) -> String {
    format!("{CHECK}{check}{IS_DOWN}{}", if serves_last { SERVES_LAST } else { "" })
}

fn decode_plain(code: &str) -> Option<ServiceFault> {
    let serves_last = code.ends_with(SERVES_LAST);
    if let Some(check) = name_between(code.trim_suffix(SERVES_LAST), CHECK, IS_DOWN) {
        return Some(ServiceFault::CheckDown { check, serves_last, failure: None });
    }
    if let Some(unit) = name_between(code, UNIT, STOPPING) {
        return Some(ServiceFault::UnitStopping { unit });
    }
    if let Some(script) = name_between(code, CHECK, FAILED) {
        return Some(ServiceFault::ScriptFailed { script });
    }

    let interfaces = code.strip_prefix(NO_LINK)?.split(BETWEEN_NAMES).map(String::from).collect();
    Some(ServiceFault::NoLink { interfaces })
}

fn decode_with_details(code: &str, details: &str) -> Option<ServiceFault> {
    let failure = Failure::decode(details);
    if let Some(unit) = name_between(code, UNIT, HAS_FAILED) {
        return Some(ServiceFault::UnitFailed { unit, failure });
    }
    if let Some(check) = name_between(code, CHECK, HAS_FAILED) {
        return Some(ServiceFault::HolderCheckFailed { check, failure });
    }

    let serves_last = code.ends_with(SERVES_LAST);
    let check = name_between(code.trim_suffix(SERVES_LAST), CHECK, IS_DOWN)?;
    Some(match details.strip_prefix(RECOVERING).map(str::parse) {
        Some(Ok(successes)) => ServiceFault::CheckRecovering { check, serves_last, successes },
        _ => ServiceFault::CheckDown { check, serves_last, failure: Some(failure) },
    })
}

fn name_between(code: &str, before: &str, after: &str) -> Option<String> {
    Some(code.strip_prefix(before)?.strip_suffix(after)?.into())
}

/// What serde sees of a fault.
#[cfg(feature = "serde")]
#[derive(serde::Serialize, serde::Deserialize)]
#[serde(transparent)]
pub(super) struct Encoded(String);

#[cfg(feature = "serde")]
impl From<Encoded> for ServiceFault {
    fn from(encoded: Encoded) -> Self {
        Self::decode(&encoded.0)
    }
}

#[cfg(feature = "serde")]
impl From<ServiceFault> for Encoded {
    fn from(fault: ServiceFault) -> Self {
        Self(fault.encode())
    }
}

#[cfg(test)]
mod tests {
    use standin_base::failure::Ending;

    use super::*;

    #[test]
    fn the_strings_of_0_8_0_are_decoded_and_restored() {
        let failure = Failure { ending: Some(Ending::Exited(1)), details: Private::new("no: hunter2") };
        for (encoded, fault) in [
            (
                "check db is down",
                ServiceFault::CheckDown { check: "db".into(), serves_last: false, failure: None },
            ),
            (
                "check db is down, so this node serves only what no other can: exited with status 1: no: hunter2",
                ServiceFault::CheckDown {
                    check: "db".into(),
                    serves_last: true,
                    failure: Some(failure.clone()),
                },
            ),
            (
                "check db is down: it is recovering, successes in a row: 2",
                ServiceFault::CheckRecovering { check: "db".into(), serves_last: false, successes: 2 },
            ),
            (
                "check db has failed: exited with status 1: no: hunter2",
                ServiceFault::HolderCheckFailed { check: "db".into(), failure },
            ),
            (
                "unit db.service has failed: hunter2",
                ServiceFault::UnitFailed { unit: "db.service".into(), failure: Failure::private("hunter2") },
            ),
            ("unit db.service is still stopping", ServiceFault::UnitStopping { unit: "db.service".into() }),
            ("check 50.samba failed", ServiceFault::ScriptFailed { script: "50.samba".into() }),
            (
                "no link on eth0, eth1",
                ServiceFault::NoLink { interfaces: ["eth0".into(), "eth1".into()].into() },
            ),
        ] {
            assert_eq!(ServiceFault::decode(encoded), fault);
            assert_eq!(fault.encode(), encoded);
            assert!(!fault.withheld().encode().contains("hunter2"), "{encoded}");
        }
    }

    #[test]
    fn an_unknown_string_is_private() {
        for encoded in ["hunter2", "check db says hunter2", "probe db is down: hunter2"] {
            assert_eq!(ServiceFault::decode(encoded), ServiceFault::Unknown(Private::new(encoded)));
        }
    }
}
