//! What a node tells the others of its gateways. Heartbeats and beacons carry the same bytes.

use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::bytes::{Reader, Writer};
use standin_base::time::Duration;

/// The tag of the heartbeat's field.
pub(crate) const TAG: u8 = 13;
/// The most bytes in one message: seven links with IPv4, or three with IPv6.
pub(crate) const BYTES_MAX: usize = 60;

const IPV6: u8 = 1;
const SILENT: u8 = 2;
const VOUCHES: u8 = 4;
const WAS_SILENT: u8 = 8;
const VOUCHED: u8 = 16;
const HAS_COMPANY: u8 = 32;

/// Names a link, since hosts may have different names for their interfaces.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct LinkId {
    /// A floating address on it.
    pub(crate) address: IpAddr,
    /// Its position among that address's links.
    pub(crate) position: u8,
}

/// What a node has found out about a gateway.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) enum Finding {
    #[default]
    Unknown,
    Silent,
    Vouches,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Report {
    pub(crate) link: LinkId,
    pub(crate) latest: Finding,
    /// How long ago the last probe was sent.
    pub(crate) age: Duration,
    /// The finding of a pair's node from before it met its partner again.
    pub(crate) while_apart: Finding,
    /// It cannot vouch for the gateway, but another node on the link replies to its beacons.
    pub(crate) has_company: bool,
}

impl Finding {
    const fn flag(self, silent: u8, vouches: u8) -> u8 {
        match self {
            Self::Unknown => 0,
            Self::Silent => silent,
            Self::Vouches => vouches,
        }
    }

    const fn of(flags: u8, silent: u8, vouches: u8) -> Self {
        match (flags & silent, flags & vouches) {
            (0, 0) => Self::Unknown,
            (0, _) => Self::Vouches,
            _ => Self::Silent,
        }
    }
}

impl Report {
    pub(crate) fn to_bytes(self) -> Vec<u8> {
        let Self { link, latest, age, while_apart, has_company } = self;
        let (family, octets) = match link.address {
            IpAddr::V4(address) => (0, address.octets().to_vec()),
            IpAddr::V6(address) => (IPV6, address.octets().to_vec()),
        };
        let mut bytes = Vec::new();
        let mut out = Writer::new(&mut bytes);
        let company = if has_company { HAS_COMPANY } else { 0 };
        out.u8(family | company | latest.flag(SILENT, VOUCHES) | while_apart.flag(WAS_SILENT, VOUCHED));
        out.u8(link.position);
        out.u16_le(age.0.div_ceil(1_000).try_into().unwrap_or(u16::MAX));
        out.bytes(&octets);
        bytes
    }

    /// None if it is cut short.
    pub(crate) fn read(from: &mut Reader<'_>) -> Option<Self> {
        let [flags, position] = *from.array().ok()?;
        let age = Duration::from_millis(from.u16_le().ok()?.into());
        let address = match flags & IPV6 {
            0 => IpAddr::from(*from.array::<4>().ok()?),
            _ => IpAddr::from(*from.array::<16>().ok()?),
        };
        Some(Self {
            link: LinkId { address, position },
            latest: Finding::of(flags, SILENT, VOUCHES),
            age,
            while_apart: Finding::of(flags, WAS_SILENT, VOUCHED),
            has_company: flags & HAS_COMPANY != 0,
        })
    }
}

/// The newest reports, as many as fit.
pub(crate) fn encode(mut reports: Vec<Report>) -> Vec<u8> {
    reports.sort_by_key(|report| report.age);
    let mut bytes = Vec::new();
    for entry in reports.into_iter().map(Report::to_bytes) {
        if bytes.len() + entry.len() <= BYTES_MAX {
            bytes.extend(entry);
        }
    }
    bytes
}

/// The reports up to the first that is cut short.
pub(crate) fn decode(bytes: &[u8]) -> impl Iterator<Item = Report> {
    let mut from = Reader::new(bytes);
    core::iter::from_fn(move || Report::read(&mut from))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    #[test]
    fn the_format_is_frozen() {
        let report = Report {
            link: LinkId { address: [192, 0, 2, 10].into(), position: 1 },
            latest: Finding::Vouches,
            age: Duration::from_millis(258),
            while_apart: Finding::Silent,
            has_company: false,
        };
        assert_eq!(encode([report].into()), [12, 1, 2, 1, 192, 0, 2, 10]);
        assert_eq!(encode([Report { has_company: true, ..report }].into())[0], 44);
        assert_eq!(decode(&encode([report; 20].into())).count(), 7);
    }

    proptest! {
        #![proptest_config(ProptestConfig {
            rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::with_cases(64)
        })]

        #[test]
        fn what_is_read_from_any_bytes_is_written_back(bytes in proptest::collection::vec(any::<u8>(), 0..=BYTES_MAX)) {
            let mut reports: Vec<_> = decode(&bytes).collect();
            reports.sort_by_key(|report| report.age);
            prop_assert!(decode(&encode(reports.clone())).eq(reports));
        }
    }
}
