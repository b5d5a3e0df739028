//! Passes gateway reports on between nodes that may not hear each other.
//!
//! A holder behind a dead port can keep its lease through a witness on another network, and then does not hear the server that
//! vouches. So while one report says "silent", every node repeats the fresh reports that it has first-hand.
//! The repeating node needs no interface on that link.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use standin_base::bytes::Reader;
use standin_base::time::{Duration, Instant};
use standin_leases::Member;

use super::gateway_reports::{self, Finding, Report};
use crate::transport::datagram;

/// The tag of the heartbeat's field. Each entry is a u16 with the origin's number, and its report with the age by now.
const TAG: u8 = 16;
/// The most bytes of that field: twelve reports with IPv4, or five with IPv6.
const BYTES_MAX: usize = 120;
/// The origin repeats its reports with each heartbeat.
const FRESH_FOR: Duration = Duration::from_millis(500);

#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Relay {
    /// By a node's number: when its last heartbeat arrived, and the reports in that.
    heard: BTreeMap<u32, (Instant, Vec<u8>)>,
}

impl Relay {
    /// Takes in the `reports` of a peer's newest heartbeat.
    pub(crate) fn hear(&mut self, now: Instant, from: Member, reports: Option<&[u8]>) {
        self.heard.retain(|origin, (at, _)| *origin != from.0 && now.since(*at) < FRESH_FOR);
        if let Some(reports) = reports {
            self.heard.insert(from.0, (now, reports.to_vec()));
        }
    }

    /// Appends the field, if there is something to pass on. It takes at most `room` bytes, and has the newest reports.
    pub(crate) fn put_field(&self, now: Instant, room: usize, fields: &mut Vec<u8>) {
        let mut all = Vec::new();
        for (origin, (at, bytes)) in self.heard.iter().filter(|(_, (at, _))| now.since(*at) < FRESH_FOR) {
            let Ok(origin) = u16::try_from(*origin) else { continue };
            for report in gateway_reports::decode(bytes) {
                all.push((origin, Report { age: report.age + now.since(*at), ..report }));
            }
        }
        if !all.iter().any(|(_, report)| report.latest == Finding::Silent) {
            return;
        }
        all.sort_by_key(|(_, report)| report.age);
        // The tag and the length take two bytes.
        let limit = room.saturating_sub(2).min(BYTES_MAX);
        let mut value = Vec::new();
        for (origin, report) in all {
            let entry = [&origin.to_le_bytes()[..], &report.to_bytes()].concat();
            if value.len() + entry.len() <= limit {
                value.extend(entry);
            }
        }
        if !value.is_empty() {
            datagram::put_field(fields, TAG, &value);
        }
    }
}

/// The reports that a heartbeat with these tagged fields passes on, each with its origin.
pub(crate) fn relayed(fields: &[u8]) -> impl Iterator<Item = (Member, Report)> {
    let mut from = Reader::new(datagram::field(fields, TAG).unwrap_or_default());
    core::iter::from_fn(move || {
        let origin = Member(from.u16_le().ok()?.into());
        Some((origin, Report::read(&mut from)?))
    })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    const SILENT: [u8; 8] = [2, 0, 5, 0, 192, 0, 2, 10];
    const VOUCHES: [u8; 8] = [4, 0, 1, 0, 192, 0, 2, 10];

    fn field(relay: &Relay, millis: u64, room: usize) -> Vec<u8> {
        let mut fields = Vec::new();
        relay.put_field(Instant::START + Duration::from_millis(millis), room, &mut fields);
        fields
    }

    #[test]
    fn fresh_reports_are_passed_on_with_their_age_while_one_is_silent() {
        let mut relay = Relay::default();
        relay.hear(Instant::START, Member(1), Some(&VOUCHES));
        assert_eq!(field(&relay, 0, 255), b"");
        relay.hear(Instant::START, Member(258), Some(&SILENT));
        let frozen = [16, 20, 1, 0, 4, 0, 21, 0, 192, 0, 2, 10, 2, 1, 2, 0, 25, 0, 192, 0, 2, 10];
        assert_eq!(field(&relay, 20, 255), frozen);
        assert!(relayed(&frozen).map(|(origin, _)| origin).eq([Member(1), Member(258)]));
        assert_eq!(field(&relay, 500, 255), b"");
        relay.hear(Instant::START, Member(258), None);
        assert_eq!(field(&relay, 20, 255), b"");
    }

    proptest! {
        #![proptest_config(ProptestConfig {
            rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::with_cases(64)
        })]

        #[test]
        fn any_bytes_fit_the_room(bytes in proptest::collection::vec(any::<u8>(), 0..=255), room in 0..=255_usize) {
            let mut relay = Relay::default();
            relay.hear(Instant::START, Member(0), Some(&bytes));
            let fields = field(&relay, 0, room);
            prop_assert!(fields.len() <= room);
            prop_assert!(relayed(&fields).all(|(origin, _)| origin == Member(0)));
            prop_assert!(relayed(&bytes).count() <= bytes.len() / 10);
        }
    }
}
