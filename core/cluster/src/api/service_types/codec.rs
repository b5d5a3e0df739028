//! A [`MissingService`] as one string, on the control socket and in snapshots.
//!
//! **These strings are frozen**, because 0.8.0 sends and stores them. They are not the words that people see, which may change.

use alloc::format;
use alloc::string::String;

use super::MissingService;

impl From<MissingService> for String {
    fn from(missing: MissingService) -> Self {
        match missing {
            MissingService::CheckDown(name) => format!("check {name} is down"),
            MissingService::CheckPending(name) => format!("check {name} has not passed yet"),
            MissingService::UnitStopOverdue(name) => format!("unit {name} is still stopping"),
            MissingService::UnitFailed(name) => format!("unit {name} has failed"),
            MissingService::UnitStopping(name) => format!("unit {name} is stopping"),
            MissingService::UnitStarting(name) => format!("unit {name} is starting"),
            MissingService::Other(sentence) => sentence,
        }
    }
}

impl From<String> for MissingService {
    fn from(encoded: String) -> Self {
        let name =
            |before: &str, after: &str| Some(encoded.strip_prefix(before)?.strip_suffix(after)?.into());
        let known = (name("check ", " is down").map(Self::CheckDown))
            .or_else(|| name("check ", " has not passed yet").map(Self::CheckPending))
            .or_else(|| name("unit ", " is still stopping").map(Self::UnitStopOverdue))
            .or_else(|| name("unit ", " has failed").map(Self::UnitFailed))
            .or_else(|| name("unit ", " is stopping").map(Self::UnitStopping))
            .or_else(|| name("unit ", " is starting").map(Self::UnitStarting));
        known.unwrap_or(Self::Other(encoded))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_strings_of_0_8_0_are_decoded_and_restored() {
        for (encoded, missing) in [
            ("check web is down", MissingService::CheckDown("web".into())),
            ("check web has not passed yet", MissingService::CheckPending("web".into())),
            ("unit a.service is still stopping", MissingService::UnitStopOverdue("a.service".into())),
            ("unit a.service has failed", MissingService::UnitFailed("a.service".into())),
            ("unit a.service is stopping", MissingService::UnitStopping("a.service".into())),
            ("unit a.service is starting", MissingService::UnitStarting("a.service".into())),
            ("unit a.service is frozen", MissingService::Other("unit a.service is frozen".into())),
        ] {
            assert_eq!(MissingService::from(String::from(encoded)), missing);
            assert_eq!(String::from(missing), encoded);
        }
    }
}
