//! The beacon frame. Its format is frozen: `docs/development/beacons.md` specifies it.

use alloc::vec::Vec;
use core::net::{IpAddr, Ipv6Addr};

use standin_base::bytes::{Reader, Writer};
use standin_base::time::{Duration, Instant};
use standin_leases::lists::{Addresses, fitting_addresses, put_addresses, take_addresses};
use standin_leases::node_list::GENERATION_SHIFT;
use standin_leases::ranks::Rank;

use super::gateway_reports;
use crate::api::beacon_types::{BEACON_BYTES_MAX, BEACON_MAGIC};

/// The most addresses in one frame, which bounds the work that it causes.
const ADDRESSES_MAX: usize = 1_024;
/// The header and the trailer, without echoes.
const HEADER_BYTES: usize = 54 + 17;
/// The most echoes in one frame.
pub(super) const ECHOES_MAX: usize = 3;
const ECHO_BYTES: usize = 12;
/// The room that each frame leaves for echoes and for the reports on gateways.
const RESERVED_BYTES: usize = ECHOES_MAX * ECHO_BYTES + 1 + gateway_reports::BYTES_MAX;
/// A section's mark, age and number of blocks.
const SECTION_BYTES: usize = 9;

bitflags::bitflags! {
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub(crate) struct Flags: u8 {
        /// The other nodes of the sender's list are to reply.
        const PING = 1;
        const REPLY = 2;
        /// The sender is in a pair, and receives its partner's beacons on this link.
        const HEARS_PARTNER = 4;
        /// [`Sender::is_paired`].
        const PAIRED = 8;
        /// The sender of this reply has just stalled, so the ping may be of any age.
        const LATE = 16;
        /// [`Sender::needs_majority`].
        const MAJORITY = 32;
        /// [`Sender::has_partner`].
        const HAS_PARTNER = 64;
        /// The sender is in a pair, and the demotion of some address is queued or runs there.
        const DEMOTING = 128;
    }
}

/// What a beacon says of an address. `Time` is a point in time at the sender, and an age in a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Mark<Time> {
    /// The sender serves it, and has served its group since then.
    Held(Time),
    /// The sender is in a pair, and is about to acquire it or is still releasing it.
    Wanted,
    /// The sender asks whether another cluster serves it.
    Asked,
    /// The sender leaves it to its partner, but could serve its whole group.
    Standby,
    /// The same, and none of the group's `serve-last` checks is down.
    Ready,
    /// The same, but the sender is impaired.
    Impaired,
    /// As `Ready`, but failed weighted checks would cost the sender the group.
    Outweighed,
}

/// How well a node of a pair could serve a group, the worst first. These are the leader's ranks, and a trace of its scores.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) enum Fitness {
    /// No holder yields to it, so its beacons do not say that it stands by.
    #[default]
    Useless,
    Impaired,
    LastResort,
    Outweighed,
    Full,
}

impl Fitness {
    pub(super) const fn of(rank: Rank, is_outweighed: bool) -> Self {
        match rank {
            Rank::None | Rank::Useless | Rank::CutOff => Self::Useless,
            Rank::Impaired => Self::Impaired,
            Rank::LastResort => Self::LastResort,
            Rank::Full if is_outweighed => Self::Outweighed,
            Rank::Full => Self::Full,
        }
    }

    /// The mark of such a standby.
    pub(super) const fn mark<Time>(self) -> Option<Mark<Time>> {
        match self {
            Self::Useless => None,
            Self::Impaired => Some(Mark::Impaired),
            Self::LastResort => Some(Mark::Standby),
            Self::Outweighed => Some(Mark::Outweighed),
            Self::Full => Some(Mark::Ready),
        }
    }
}

impl<Time> Mark<Time> {
    /// What it states, if it is a standby's.
    pub(super) const fn fitness(&self) -> Option<Fitness> {
        match self {
            Self::Impaired => Some(Fitness::Impaired),
            Self::Standby => Some(Fitness::LastResort),
            Self::Outweighed => Some(Fitness::Outweighed),
            Self::Ready => Some(Fitness::Full),
            Self::Held(_) | Self::Wanted | Self::Asked => None,
        }
    }
}

impl Mark<Instant> {
    /// This mark in a frame that is sent now.
    #[must_use]
    pub fn aged(self, now: Instant) -> Mark<Duration> {
        match self {
            Self::Held(since) => Mark::Held(now.since(since)),
            Self::Wanted => Mark::Wanted,
            Self::Asked => Mark::Asked,
            Self::Standby => Mark::Standby,
            Self::Ready => Mark::Ready,
            Self::Impaired => Mark::Impaired,
            Self::Outweighed => Mark::Outweighed,
        }
    }
}

/// A node, and the node list that it uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Sender {
    pub(super) address: IpAddr,
    pub(super) list_name: u64,
    /// When its cluster was founded; 0 if that is unknown.
    pub(super) founded: u64,
    /// The term in which the list was made, and its number in that term.
    pub(super) version: (u64, u32),
    /// It follows the rule of a pair.
    pub(super) is_paired: bool,
    /// It is no quorum alone.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) needs_majority: bool,
    /// It is in a pair, and has lately received heartbeats or beacons from a partner of its own cluster.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) has_partner: bool,
    /// Tells its daemon from all others, also from that of a cloned host.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) daemon: u64,
    /// In a pair, a digest of the two voters.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) pair: u32,
}

impl Sender {
    pub(super) const fn is_quorum_alone(&self) -> bool {
        self.is_paired || !self.needs_majority
    }

    /// Whether it knows when its cluster was founded. It learns that when the first node list is committed.
    pub(super) const fn knows_cluster(&self) -> bool {
        self.founded != 0
    }

    /// How often the quorum of its cluster has been forced.
    pub(super) const fn generation(&self) -> u64 {
        self.version.0 >> GENERATION_SHIFT
    }

    /// Whether both could be in the same pair. A sender that does not name its pair's voters could be in any.
    pub(super) const fn may_share_pair(&self, other: &Self) -> bool {
        self.pair == other.pair || self.pair == 0 || other.pair == 0
    }
}

/// A reading of a daemon's clock, in milliseconds. It wraps around.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Stamp(u32);

impl Stamp {
    pub(super) const fn of(now: Instant) -> Self {
        Self((now.0 / 1_000) as u32)
    }

    /// How long ago this daemon's own clock had this reading.
    pub(super) fn age(self, now: Instant) -> Duration {
        Duration::from_millis(Self::of(now).0.wrapping_sub(self.0).into())
    }
}

/// The last stamps that have arrived from other daemons, which hold some of the sender's addresses.
pub(super) type Echoes = [Option<(u64, Stamp)>; ECHOES_MAX];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Header<'a> {
    pub(super) sender: Sender,
    pub(super) grant: Duration,
    pub(crate) flags: Flags,
    pub(super) sent: Stamp,
    pub(super) echoes: Echoes,
    /// The [reports on gateways](gateway_reports) of a pair's node that is apart.
    pub(super) gateways: &'a [u8],
}

/// The addresses of one frame.
pub(crate) type Sections<Time> = Vec<(Mark<Time>, Addresses)>;

/// Divides marked addresses into frames.
pub(super) fn pack(mut all: Vec<(Mark<Instant>, IpAddr)>) -> Vec<Sections<Instant>> {
    all.sort_unstable();
    let (mut frames, mut bytes_left, mut count_left) = (Vec::<Sections<Instant>>::new(), 0_usize, 0);
    for alike in all.chunk_by(|one, next| one.0 == next.0) {
        let addresses: Vec<IpAddr> = alike.iter().map(|(_, address)| *address).collect();
        let mut left = &addresses[..];
        while !left.is_empty() {
            let (count, bytes) = fitting_addresses(
                &left[..left.len().min(count_left)],
                bytes_left.saturating_sub(SECTION_BYTES),
            );
            if let Some(frame) = frames.last_mut().filter(|_| count > 0) {
                frame.push((alike[0].0, left[..count].iter().copied().collect()));
                (left, bytes_left, count_left) =
                    (&left[count..], bytes_left - SECTION_BYTES - bytes, count_left - count);
            } else {
                frames.push(Vec::new());
                (bytes_left, count_left) = (BEACON_BYTES_MAX - HEADER_BYTES - RESERVED_BYTES, ADDRESSES_MAX);
            }
        }
    }
    frames
}

pub(super) fn encode(now: Instant, header: &Header<'_>, sections: &[(Mark<Instant>, Addresses)]) -> Vec<u8> {
    let Sender { address, list_name, founded, version, is_paired, needs_majority, has_partner, daemon, pair } =
        header.sender;
    let mut flags = header.flags;
    flags.set(Flags::PAIRED, is_paired);
    flags.set(Flags::MAJORITY, needs_majority);
    flags.set(Flags::HAS_PARTNER, has_partner);
    let mut bytes = Vec::with_capacity(128);
    let mut out = Writer::new(&mut bytes);
    out.bytes(&BEACON_MAGIC);
    out.bytes(&[flags.bits(), sections.len() as u8]);
    out.bytes(&match address {
        IpAddr::V4(four) => four.to_ipv6_mapped().octets(),
        IpAddr::V6(six) => six.octets(),
    });
    out.u32_le(header.grant.0.try_into().unwrap_or(u32::MAX));
    [list_name, founded, version.0].into_iter().for_each(|number| out.u64_le(number));
    out.u32_le(version.1);
    for (mark, addresses) in sections {
        let (kind, millis) = match mark.aged(now) {
            Mark::Held(age) => (1, (age.0 / 1_000).try_into().unwrap_or(u32::MAX)),
            Mark::Wanted => (2, 0),
            Mark::Asked => (3, 0),
            Mark::Standby => (4, 0),
            Mark::Ready => (4, 1),
            Mark::Outweighed => (4, 2),
            Mark::Impaired => (5, 0),
        };
        out.u8(kind);
        out.u32_le(millis);
        put_addresses(&mut out, addresses);
    }
    out.u64_le(daemon);
    out.all_u32_le([pair, header.sent.0]);
    out.u8(header.echoes.iter().flatten().count() as u8);
    for (daemon, stamp) in header.echoes.into_iter().flatten() {
        out.u64_le(daemon);
        out.u32_le(stamp.0);
    }
    if !header.gateways.is_empty() {
        out.u8(header.gateways.len() as u8);
        out.bytes(header.gateways);
    }
    bytes
}

/// None for anything but a beacon. Unknown flags, unknown marks and trailing bytes are left to later releases.
pub(crate) fn decode(bytes: &[u8]) -> Option<(Header<'_>, Sections<Duration>)> {
    let mut from = Reader::new(bytes[..bytes.len().min(BEACON_BYTES_MAX)].strip_prefix(&BEACON_MAGIC)?);
    let [flags, count] = *from.array().ok()?;
    let address = Ipv6Addr::from(*from.array::<16>().ok()?).to_canonical();
    let grant = Duration(from.u32_le().ok()?.into());
    let (list_name, founded) = (from.u64_le().ok()?, from.u64_le().ok()?);
    let (version, flags) = ((from.u64_le().ok()?, from.u32_le().ok()?), Flags::from_bits_truncate(flags));
    let (mut sections, mut count_left) = (Vec::new(), ADDRESSES_MAX);
    for _ in 0..count {
        let (kind, millis, addresses) =
            (from.u8().ok()?, from.u32_le().ok()?, take_addresses(&mut from).ok()?);
        count_left = count_left.checked_sub(addresses.len())?;
        let mark = match kind {
            1 => Mark::Held(Duration::from_millis(millis.into())),
            2 => Mark::Wanted,
            3 => Mark::Asked,
            4 if millis == 0 => Mark::Standby,
            4 if millis == 2 => Mark::Outweighed,
            4 => Mark::Ready,
            5 => Mark::Impaired,
            _ => continue,
        };
        sections.push((mark, addresses));
    }
    // Whoever has sent a frame that ends here may serve its addresses, so the marks count all the same.
    let (daemon, pair, sent, echoes) = decode_trailer(&mut from).unwrap_or_default();
    let gateways = from.u8().and_then(|length| from.bytes(length.into())).unwrap_or_default();
    let of_sender = [Flags::PAIRED, Flags::MAJORITY, Flags::HAS_PARTNER];
    let [is_paired, needs_majority, has_partner] = of_sender.map(|flag| flags.contains(flag));
    let sender =
        Sender { address, list_name, founded, version, is_paired, needs_majority, has_partner, daemon, pair };
    Some((
        Header { sender, grant, flags: flags - Flags::from_iter(of_sender), sent, echoes, gateways },
        sections,
    ))
}

/// The daemon, its pair, the time of sending and the echoes; none if the frame ends early.
fn decode_trailer(from: &mut Reader<'_>) -> Option<(u64, u32, Stamp, Echoes)> {
    let (daemon, pair, sent) = (from.u64_le().ok()?, from.u32_le().ok()?, Stamp(from.u32_le().ok()?));
    let mut echoes = Echoes::default();
    for echo in echoes.iter_mut().take(from.u8().ok()?.into()) {
        *echo = Some((from.u64_le().ok()?, Stamp(from.u32_le().ok()?)));
    }
    Some((daemon, pair, sent, echoes))
}

#[cfg(test)]
mod tests {
    use core::net::Ipv4Addr;

    use proptest::collection::vec;
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    const NOW: Instant = Instant(9_000_000);
    const HEADER: Header<'_> = Header {
        sender: Sender {
            address: four(0x0a00_0001),
            list_name: 0x11,
            founded: 0x22,
            version: (3, 4),
            is_paired: false,
            needs_majority: false,
            has_partner: false,
            daemon: 0x33,
            pair: 0x44,
        },
        grant: Duration(0x0006_9b68),
        flags: Flags::PING,
        sent: Stamp(0x55),
        echoes: [Some((0x66, Stamp(0x77))), None, None],
        gateways: &[],
    };
    const TRAILER: &[u8] = b"\x33\0\0\0\0\0\0\0\x44\0\0\0\x55\0\0\0\x01\x66\0\0\0\0\0\0\0\x77\0\0\0";
    const FROZEN: &[u8] = b"SBCN\x01\x02\0\0\0\0\0\0\0\0\0\0\xff\xff\x0a\0\0\x01\x68\x9b\x06\0\
        \x11\0\0\0\0\0\0\0\x22\0\0\0\0\0\0\0\x03\0\0\0\0\0\0\0\x04\0\0\0\
        \x01\xe8\x03\0\0\x01\0\0\0\x04\xc0\0\x02\0\x0a\
        \x02\0\0\0\0\x01\0\0\0\x06\xfd\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\x07";

    const fn four(bits: u32) -> IpAddr {
        IpAddr::V4(Ipv4Addr::from_bits(bits))
    }

    fn six(low: u32) -> IpAddr {
        Ipv6Addr::from_bits(0xfd << 120 | u128::from(low)).into()
    }

    #[test]
    fn the_format_is_frozen() {
        let frames =
            pack([(Mark::Wanted, six(7)), (Mark::Held(Instant(8_000_000)), four(0xc000_020a))].into());
        assert_eq!(encode(NOW, &HEADER, &frames[0]), [FROZEN, TRAILER].concat());
        assert_eq!(encode(NOW, &HEADER, &[]).len(), HEADER_BYTES + ECHO_BYTES);
        assert!((0..FROZEN.len()).all(|length| decode(&FROZEN[..length]).is_none()));
        assert_eq!(decode(&[FROZEN, &[0; 9]].concat()).unwrap(), decode(FROZEN).unwrap());
    }

    #[test]
    fn captured_frames_of_0_4_0_are_decoded() {
        decode_capture(include_bytes!("../../../../tests/frozen/files/55affbe2/pair/beacons.pcap"), false);
    }

    #[test]
    fn captured_frames_of_0_5_0_are_decoded() {
        decode_capture(include_bytes!("../../../../tests/frozen/files/6d48baaa/pair/beacons.pcap"), true);
    }

    fn decode_capture(capture: &[u8], has_trailer: bool) {
        let starts = (0..capture.len()).filter(|at| capture[*at..].starts_with(b"SBCN"));
        let mut held = alloc::collections::BTreeSet::new();
        for start in starts {
            // The record's header ends with the length, and the Ethernet header has 14 bytes.
            let length = usize::from(capture[start - 18]) - 14;
            let (header, sections) = decode(&capture[start..][..length]).unwrap();
            assert!(header.sender.is_paired);
            assert_eq!([header.sender.daemon != 0, header.sender.pair != 0], [has_trailer; 2]);
            for (_, addresses) in sections.into_iter().filter(|(mark, _)| matches!(mark, Mark::Held(_))) {
                held.extend(addresses.into_iter().map(|address| (header.sender.address, address)));
            }
        }
        assert_eq!(held, [(four(0x0a59_0001), four(0x0a59_010a))].into());
    }

    /// The manual states these numbers.
    #[test]
    fn five_thousand_addresses_take_few_frames() {
        let frames = |step: u32, ages: u32| {
            pack((0..5_000).map(|at| (Mark::Held(Instant((at % ages).into())), four(at * step))).collect())
                .len()
        };
        assert_eq!([frames(1, 1), frames(256, 1), frames(256, 5_000)], [5, 30, 74]);
    }

    proptest! {
        #![proptest_config(ProptestConfig {
            rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::with_cases(64)
        })]

        #[test]
        fn every_address_arrives_with_its_mark(
            drawn in vec((0_usize..5, any::<bool>(), any::<u32>()), 0..2_500), range in 8_u32..24,
        ) {
            let marks = [Mark::Held(Instant::START), Mark::Wanted, Mark::Asked, Mark::Standby, Mark::Ready];
            let full = Header { gateways: &[7; gateway_reports::BYTES_MAX], ..HEADER };
            let one = |(mark, is_six, bits): (usize, bool, u32)| {
                (marks[mark], if is_six { six(bits >> range) } else { four(bits >> range) })
            };
            let sent: alloc::collections::BTreeSet<_> = drawn.into_iter().map(one).collect();
            let mut received = Vec::new();
            for frame in pack(sent.iter().copied().collect()) {
                let bytes = encode(NOW, &full, &frame);
                let (header, sections) = decode(&bytes).unwrap();
                prop_assert_eq!(header, full);
                for (mark, addresses) in sections {
                    received.extend(addresses.into_iter().map(|address| (mark, address)));
                }
            }
            prop_assert!(sent.into_iter().map(|(mark, address)| (mark.aged(NOW), address)).eq(received));
        }

        #[test]
        fn a_damaged_frame_is_refused_or_small(
            damage in vec((0..FROZEN.len(), any::<u8>()), 1..6), tail in vec(any::<u8>(), 0..2_000),
        ) {
            let mut bytes = [FROZEN, &tail].concat();
            damage.into_iter().for_each(|(at, byte)| bytes[at] = byte);
            let sections = decode(&bytes).into_iter().flat_map(|(_, sections)| sections);
            prop_assert!(sections.map(|(_, addresses)| addresses.len()).sum::<usize>() <= ADDRESSES_MAX);
        }
    }
}
