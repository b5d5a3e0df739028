//! The beacons that a daemon has sent lately. They are decoded as the manual specifies, without the daemon's frame decoder.

use std::collections::VecDeque;
use std::net::{IpAddr, Ipv6Addr};

use standin_base::bytes::Reader;
use standin_base::time::Duration;
use standin_cluster::{AddressState, Beacon};
use standin_leases::lists::{Addresses, take_addresses};
use standin_sim_engine::world::time::Moment;

pub(crate) const PING: u8 = 1;
pub(crate) const REPLY: u8 = 2;
pub(crate) const HEARS_PARTNER: u8 = 4;
pub(crate) const PAIRED: u8 = 8;
pub(crate) const LATE: u8 = 16;
pub(crate) const MAJORITY: u8 = 32;

/// For how long a capture keeps a round.
pub(crate) const KEPT: Duration = Duration::from_secs(6);
/// The life cycle of so many addresses is followed. With all of a thousand, each change would cost as much as a failover.
pub(crate) const FOLLOWED: usize = 6;
const BYTES_MAX: usize = 1_200;
const ADDRESSES_MAX: usize = 1_024;
/// A section with one block of addresses takes no more, together with the room for echoes and gateways.
const SECTION_BYTES_MAX: usize = 161;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mark {
    Held,
    Wanted,
    Asked,
    Standby,
}

/// The frames of one round, or a single ping or reply.
#[derive(Clone, Debug)]
pub(crate) struct Round {
    pub(crate) at: Moment,
    /// The position of its interface in the layout.
    pub(crate) port: usize,
    pub(crate) to: Option<[u8; 6]>,
    flags: u8,
    pub(crate) sender: IpAddr,
    pub(crate) grant: Duration,
    pub(crate) list_name: u64,
    pub(crate) founded: u64,
    pub(crate) version: (u64, u32),
    pub(crate) sections: Vec<(Mark, Duration, Addresses)>,
    /// The wanted addresses that the sender's heartbeats do not name.
    pub(crate) unassigned: Vec<IpAddr>,
    /// The states of the [followed](FOLLOWED) addresses when it was sent; none while the sender's lists were outdated.
    pub(crate) states: Vec<(IpAddr, AddressState)>,
    /// It has got past the sender's port.
    pub(crate) has_left: bool,
    /// Its last frame has no room left.
    is_full: bool,
}

impl Round {
    /// None if the frame breaks the specification.
    pub(super) fn decode(at: Moment, port: usize, beacon: &Beacon) -> Option<Self> {
        let mut from = Reader::new(beacon.payload.strip_prefix(b"SBCN")?);
        let [flags, count] = *from.array().ok()?;
        let mut it = Self {
            at,
            port,
            to: beacon.mac,
            flags,
            sender: Ipv6Addr::from(*from.array::<16>().ok()?).to_canonical(),
            grant: Duration(from.u32_le().ok()?.into()),
            list_name: from.u64_le().ok()?,
            founded: from.u64_le().ok()?,
            version: (from.u64_le().ok()?, from.u32_le().ok()?),
            sections: Vec::new(),
            unassigned: Vec::new(),
            states: Vec::new(),
            has_left: false,
            is_full: false,
        };
        for _ in 0..count {
            let (mark, age) = match (from.u8().ok()?, from.u32_le().ok()?) {
                (1, age) if age == 0 || !it.has(MAJORITY) => (Mark::Held, age),
                (2, 0) if it.has(PAIRED) => (Mark::Wanted, 0),
                (3, 0) => (Mark::Asked, 0),
                (4, 0..=2) | (5, 0) if it.has(PAIRED) => (Mark::Standby, 0),
                _ => return None,
            };
            it.sections.push((mark, Duration::from_millis(age.into()), take_addresses(&mut from).ok()?));
        }
        // The daemon, the pair and the clock; then the echoes.
        from.skip(16).ok()?;
        let echoes = from.u8().ok().filter(|count| *count <= 3)?;
        from.skip(12 * usize::from(echoes)).ok()?;
        if it.has(PAIRED) && !from.is_empty() {
            let gateways = from.u8().ok().filter(|length| (8..=60).contains(length))?;
            from.skip(gateways.into()).ok()?;
        }
        let (bytes, addresses) =
            (beacon.payload.len(), it.sections.iter().map(|one| one.2.len()).sum::<usize>());
        it.is_full = bytes + SECTION_BYTES_MAX > BYTES_MAX || addresses == ADDRESSES_MAX;
        let fits = from.is_empty() && bytes <= BYTES_MAX && addresses <= ADDRESSES_MAX;
        (fits && if it.has(REPLY) { count == 0 } else { !it.has(LATE) }).then_some(it)
    }

    pub(crate) const fn has(&self, flag: u8) -> bool {
        self.flags & flag != 0
    }

    pub(crate) fn marks(&self, mark: Mark, address: IpAddr) -> bool {
        self.sections.iter().any(|(one, _, all)| *one == mark && all.contains(&address))
    }

    pub(crate) fn marked(&self, mark: Mark) -> impl Iterator<Item = IpAddr> {
        self.sections.iter().filter(move |one| one.0 == mark).flat_map(|one| one.2.iter().copied())
    }

    /// Whether it holds or wants one of these addresses.
    pub(crate) fn blocks(&self, group: &[IpAddr]) -> bool {
        group.iter().any(|one| self.marks(Mark::Held, *one) || self.marks(Mark::Wanted, *one))
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Capture {
    /// The newest first.
    pub(crate) rounds: VecDeque<Round>,
    pub(crate) malformed: Option<Vec<u8>>,
}

impl Capture {
    pub(super) fn record(&mut self, new: Round) {
        while self.rounds.back().is_some_and(|old| new.at.since(old.at) > KEPT) {
            self.rounds.pop_back();
        }
        match self
            .rounds
            .front_mut()
            .filter(|it| it.is_full && (it.at, it.port, it.to) == (new.at, new.port, new.to))
        {
            Some(round) if !new.sections.is_empty() => {
                round.sections.extend(new.sections);
                round.unassigned.extend(new.unassigned);
                round.is_full = new.is_full;
            }
            _ => self.rounds.push_front(new),
        }
    }
}
