//! Encodes and decodes beacons: the Ethernet frames in which a node lists the addresses that it holds or wants.
//!
//! A frame has these parts, in this order:
//!
//! 1. The *header* names the [`Sender`], its node list and the length of its grant.
//! 2. Each *section* is a list of addresses with one [`Mark`], such as "held".
//! 3. The *trailer* identifies the sender's daemon, and has its clock reading and its [echoes](Echo).
//! 4. Reports on gateways may follow.
//!
//! A *pair* is a cluster of two voters. Its nodes, each the other's *partner*, keep serving when heartbeats fail, so they
//! rely on beacons to avoid split brain. Separate clusters on one link rely on them too. Dropping a frame could therefore
//! hide a holder, and [`decode`] accepts every beacon whose header and sections are complete. Anybody on the link can send
//! a frame, so it also limits the number of addresses.
//!
//! The format is frozen, and fields are only appended. `docs/development/beacons.md` says when frames are sent. Older releases
//! skip a section of an unknown kind, so a new mark must not be needed to block an address.
//!
//! `mod.rs` builds the header, `marks.rs` calls `pack`, `link.rs` calls `encode`, and `receiving.rs` calls `decode`. The
//! lists of addresses are encoded as in heartbeats, by `standin_leases::lists`. A *grant* is the longest time for which a
//! node may serve without renewing its lease.
//!
//! # Layout
//!
//! The EtherType is 0x88B5, and numbers are little-endian. A frame has at most 1,200 bytes and 1,024 addresses.
//!
//! | bytes | field |
//! |--:|---|
//! | 4 | `SBCN` |
//! | 1 | flags: 1 ping, 2 reply, 4 the sender hears its partner on this link, 8 it is in a pair, 16 the reply is late, 32 it needs a majority, 64 it has heard a partner of its own cluster within 1.5 s, 128 it is in a pair and some demotion is queued or runs |
//! | 1 | number of sections |
//! | 16 | the sender's first node address; IPv4 is mapped |
//! | 4 | its grant in microseconds |
//! | 8, 8 | the name of its node list; when its cluster was founded, or 0 |
//! | 8, 4 | that list's term and number |
//! | 1, 4, any | each section: a mark, an age in milliseconds, and an address list as in heartbeats |
//! | 8, 4 | a number that identifies its daemon; in a pair the digest of the two voters, else 0 |
//! | 4 | its clock in milliseconds |
//! | 1, any | the number of echoes, at most 3; for each, another holder's daemon and its last clock reading |
//! | 1, any | only while a pair is apart: the length and value of tag 13 of a heartbeat (`transport/heartbeat.rs`) |
//!
//! The marks are 1 *held*, 2 *wanted*, 3 *asked*, 4 *standby* and 5 *impaired standby*. A standby's age is 1 if it has the full
//! rank, and 2 if it has that rank but is outweighed. Otherwise only a node that is a quorum alone states ages, and only of
//! addresses that it already serves.

use alloc::vec::Vec;
use core::net::{IpAddr, Ipv6Addr};

use standin_base::bytes::{Reader, Writer};
use standin_base::time::{Duration, Instant};
use standin_leases::lists::{Addresses, fitting_addresses, put_addresses, take_addresses};
use standin_leases::node_list::GENERATION_SHIFT;
use standin_leases::ranks::Rank;

use crate::api::beacon_types::{BEACON_BYTES_MAX, BEACON_MAGIC};
use crate::reachability::gateway_reports;

/// The most addresses in one frame, which bounds the work that it causes.
const ADDRESSES_MAX: usize = 1_024;
/// What `encode_header` writes.
const HEADER_BYTES: usize = 54;
/// What `encode_trailer` writes, without echoes.
const TRAILER_BYTES: usize = 17;
/// The most echoes in one frame.
pub(super) const ECHOES_MAX: usize = 3;
/// The size of an [`Echo`].
const ECHO_BYTES: usize = 12;
/// The room that each frame leaves for echoes, and for the reports on gateways with their length byte.
const RESERVED_BYTES: usize = ECHOES_MAX * ECHO_BYTES + 1 + gateway_reports::BYTES_MAX;
/// The room for sections in one frame.
const BODY_BYTES_MAX: usize = BEACON_BYTES_MAX - HEADER_BYTES - TRAILER_BYTES - RESERVED_BYTES;
/// The size of a section without its addresses: the mark, the age and the length of the address list.
const SECTION_BYTES: usize = 9;
/// `Duration` and `Instant` count microseconds. A frame states its grant in those, but ages and stamps in milliseconds.
const MICROS_PER_MILLI: u64 = 1_000;

// The first byte of a section encodes its mark.
const KIND_HELD: u8 = 1;
const KIND_WANTED: u8 = 2;
const KIND_ASKED: u8 = 3;
const KIND_STANDBY: u8 = 4;
const KIND_IMPAIRED: u8 = 5;

// A standby has no age, so a section of `KIND_STANDBY` uses that field for the sender's fitness.
const STANDBY_LAST_RESORT: u32 = 0;
const STANDBY_READY: u32 = 1;
const STANDBY_OUTWEIGHED: u32 = 2;

bitflags::bitflags! {
    /// The flags in the header of a frame.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub(crate) struct Flags: u8 {
        /// The other nodes of the sender's list are to reply.
        const PING = 1;
        /// The frame replies to a ping.
        const REPLY = 2;
        /// The sender is in a pair, and receives its partner's beacons on this link.
        const HEARS_PARTNER = 4;
        /// Encodes [`Sender::is_paired`].
        const PAIRED = 8;
        /// The sender of this reply has just stalled, so the ping may be of any age.
        const LATE = 16;
        /// Encodes [`Sender::needs_majority`].
        const MAJORITY = 32;
        /// Encodes [`Sender::has_partner`].
        const HAS_PARTNER = 64;
        /// The sender is in a pair, and the demotion of some address is queued or runs there.
        const DEMOTING = 128;
    }
}

/// The flags that describe the sender. In a decoded [`Header`] they are fields of the [`Sender`] instead.
const SENDER_FLAGS: Flags = Flags::PAIRED.union(Flags::MAJORITY).union(Flags::HAS_PARTNER);

/// What a beacon says of an address. `Time` is a point in time at the sender, and an age in a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Mark<Time> {
    /// The sender serves the address, and has served its group since this time. `Instant::NEVER` is sent as an age of zero,
    /// which states no age.
    Held(Time),
    /// The sender is in a pair, and is about to acquire the address or is still releasing it.
    Wanted,
    /// The sender asks whether another cluster serves the address.
    Asked,
    /// The sender leaves the address to its partner, but could serve its whole group as a last resort.
    Standby,
    /// The sender is a standby, and none of the group's `serve-last` checks is down.
    Ready,
    /// The sender is a standby, but is impaired.
    Impaired,
    /// The sender would be `Ready`, but its failed weighted checks would cost it the group.
    Outweighed,
}

/// How well a node of a pair could serve a group, the worst first.
///
/// The levels follow the [`Rank`]s by which a leader places addresses. Beacons carry no scores, so `Outweighed` stands in for
/// a low score.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) enum Fitness {
    /// No holder yields to such a node, so its beacons do not say that it stands by.
    #[default]
    Useless,
    /// The node may be cut off from some clients, or has lately failed to serve the group.
    Impaired,
    /// One of the group's `serve-last` checks is down, or a failed service may be tried again.
    LastResort,
    /// The node has the full rank, but its failed weighted checks would cost it the group.
    Outweighed,
    /// Nothing speaks against the node.
    Full,
}

impl Fitness {
    pub(super) const fn from_rank(rank: Rank, is_outweighed: bool) -> Self {
        match rank {
            Rank::None | Rank::Useless | Rank::CutOff => Self::Useless,
            Rank::Impaired => Self::Impaired,
            Rank::LastResort => Self::LastResort,
            Rank::Full if is_outweighed => Self::Outweighed,
            Rank::Full => Self::Full,
        }
    }

    /// The mark with which a standby announces this fitness.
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
    /// The fitness that this mark announces, if it is the mark of a standby.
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
    /// Blocks like any other held address, but is sent with an age of zero.
    pub(super) const HELD_WITHOUT_AGE: Self = Self::Held(Instant::NEVER);

    /// Converts the mark for a frame that is sent `now`. Hosts share no clock, so a frame states ages.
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

/// The node that sends a beacon, and the node list that it uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Sender {
    /// The node's own address, not a virtual IP.
    pub(super) address: IpAddr,
    /// Identifies the node list: nodes with equal names use the same list.
    pub(super) list_name: u64,
    /// When the cluster was founded, which tells clusters apart, or [`Self::UNKNOWN_FOUNDING`].
    pub(super) founded: u64,
    /// The leader's term in which the list was made, and the list's number in that term.
    pub(super) version: (u64, u32),
    /// Whether the node is one of a pair.
    pub(super) is_paired: bool,
    /// Whether the node needs grants from other voters to serve an address.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) needs_majority: bool,
    /// Whether the node is in a pair, and has lately received heartbeats or beacons from a partner of its own cluster.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) has_partner: bool,
    /// Tells the node's daemon from all others, also from that of a cloned host. Without a trailer it is
    /// [`Self::UNKNOWN_DAEMON`].
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) daemon: u64,
    /// In a pair, a digest of the two voters. Outside a pair, or without a trailer, it is [`Self::UNKNOWN_PAIR`].
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) pair: u32,
}

impl Sender {
    // A frame has no way to leave a field out, so these values stand for a missing one.
    pub(super) const UNKNOWN_FOUNDING: u64 = 0;
    pub(super) const UNKNOWN_DAEMON: u64 = 0;
    pub(super) const UNKNOWN_PAIR: u32 = 0;

    /// Whether the node can serve without any other, as a single voter or a node of a pair can.
    pub(super) const fn is_quorum_alone(&self) -> bool {
        self.is_paired || !self.needs_majority
    }

    /// Whether the node knows when its cluster was founded. It learns that when the first node list is committed.
    pub(super) const fn knows_cluster(&self) -> bool {
        self.founded != Self::UNKNOWN_FOUNDING
    }

    /// How often an operator has forced the quorum of the node's cluster, to go on without its lost voters.
    pub(super) const fn generation(&self) -> u64 {
        let (term, _) = self.version;
        // Forcing the quorum raises the high bits of the term.
        term >> GENERATION_SHIFT
    }

    /// Whether both are the same daemon. A cloned host has the same node address, but another daemon.
    pub(super) fn is_same_daemon(&self, other: &Self) -> bool {
        self.address == other.address && self.daemon == other.daemon
    }

    /// Whether both could be in the same pair. A sender that does not name its pair's voters could be in any.
    pub(super) const fn may_share_pair(&self, other: &Self) -> bool {
        self.pair == other.pair || self.pair == Self::UNKNOWN_PAIR || other.pair == Self::UNKNOWN_PAIR
    }
}

/// A reading of a daemon's clock, in milliseconds. It wraps around.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Stamp(u32);

impl Stamp {
    pub(super) const fn at(now: Instant) -> Self {
        Self((now.0 / MICROS_PER_MILLI) as u32)
    }

    /// How long ago this daemon's own clock had this reading.
    pub(super) fn age(self, now: Instant) -> Duration {
        Duration::from_millis(Self::at(now).0.wrapping_sub(self.0).into())
    }
}

/// Returns another daemon's latest clock reading to it, which proves that the sender hears that daemon.
///
/// Only daemons that hold the same address echo each other: see [`conflicts`](super::conflicts).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Echo {
    pub(super) daemon: u64,
    pub(super) stamp: Stamp,
}

/// The echoes of one frame.
pub(super) type Echoes = [Option<Echo>; ECHOES_MAX];

/// Everything in a frame except its sections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Header<'a> {
    pub(super) sender: Sender,
    /// The length of the sender's grant, which bounds how long it may serve after this beacon.
    pub(super) grant: Duration,
    pub(crate) flags: Flags,
    /// The sender's clock when it sent the frame.
    pub(super) sent: Stamp,
    pub(super) echoes: Echoes,
    /// The [reports on gateways](gateway_reports), which a pair sends here while its heartbeats fail.
    pub(super) gateways: &'a [u8],
}

/// The fields that follow the sections.
struct Trailer {
    daemon: u64,
    pair: u32,
    sent: Stamp,
    echoes: Echoes,
}

impl Trailer {
    /// Stands in for the trailer of a frame that ends before it is complete.
    const MISSING: Self = Self {
        daemon: Sender::UNKNOWN_DAEMON,
        pair: Sender::UNKNOWN_PAIR,
        sent: Stamp(0),
        echoes: [None; ECHOES_MAX],
    };
}

/// The addresses of one frame, by their marks.
pub(crate) type Sections<Time> = Vec<(Mark<Time>, Addresses)>;

/// Divides marked addresses into frames, each of which can be decoded without the others.
pub(super) fn pack(mut marked: Vec<(Mark<Instant>, IpAddr)>) -> Vec<Sections<Instant>> {
    // Sorting brings equal marks together, and adjacent addresses, which take less room.
    marked.sort_unstable();

    // The room that is left in the last frame. There is none before the first.
    let mut bytes_left: usize = 0;
    let mut addresses_left = 0;
    let mut frames: Vec<Sections<Instant>> = Vec::new();

    for same_mark in marked.chunk_by(|(mark, _), (next_mark, _)| mark == next_mark) {
        let (mark, _) = same_mark[0];
        let addresses: Vec<IpAddr> = same_mark.iter().map(|(_, address)| *address).collect();

        let mut unpacked = &addresses[..];
        while !unpacked.is_empty() {
            let candidates = &unpacked[..unpacked.len().min(addresses_left)];
            let room = bytes_left.saturating_sub(SECTION_BYTES);
            let (fitting_count, encoded_bytes) = fitting_addresses(candidates, room);

            if fitting_count > 0
                && let Some(frame) = frames.last_mut()
            {
                frame.push((mark, unpacked[..fitting_count].iter().copied().collect()));
                unpacked = &unpacked[fitting_count..];
                bytes_left -= SECTION_BYTES + encoded_bytes;
                addresses_left -= fitting_count;
            } else {
                // Nothing fits into the last frame, or there is none yet. The next pass fills the new one.
                frames.push(Vec::new());
                bytes_left = BODY_BYTES_MAX;
                addresses_left = ADDRESSES_MAX;
            }
        }
    }
    frames
}

/// Encodes one of the frames that [`pack`] has returned. Ages count up to `now`.
pub(super) fn encode(now: Instant, header: &Header<'_>, sections: &[(Mark<Instant>, Addresses)]) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(128);
    let mut out = Writer::new(&mut bytes);

    encode_header(&mut out, header, sections.len());
    for (mark, addresses) in sections {
        encode_mark(&mut out, mark.aged(now));
        put_addresses(&mut out, addresses);
    }
    encode_trailer(&mut out, header);

    if !header.gateways.is_empty() {
        out.u8(header.gateways.len() as u8);
        out.bytes(header.gateways);
    }
    bytes
}

fn encode_header(out: &mut Writer<'_>, header: &Header<'_>, section_count: usize) {
    let sender = &header.sender;
    let (term, number_in_term) = sender.version;
    let address = match sender.address {
        IpAddr::V4(ipv4) => ipv4.to_ipv6_mapped(),
        IpAddr::V6(ipv6) => ipv6,
    };

    let mut flags = header.flags;
    flags.set(Flags::PAIRED, sender.is_paired);
    flags.set(Flags::MAJORITY, sender.needs_majority);
    flags.set(Flags::HAS_PARTNER, sender.has_partner);

    out.bytes(&BEACON_MAGIC);
    out.u8(flags.bits());
    out.u8(section_count as u8);
    out.bytes(&address.octets());
    out.u32_le(header.grant.0.try_into().unwrap_or(u32::MAX));
    out.u64_le(sender.list_name);
    out.u64_le(sender.founded);
    out.u64_le(term);
    out.u32_le(number_in_term);
}

fn encode_mark(out: &mut Writer<'_>, mark: Mark<Duration>) {
    let (kind, age_field) = match mark {
        Mark::Held(age) => (KIND_HELD, (age.0 / MICROS_PER_MILLI).try_into().unwrap_or(u32::MAX)),
        Mark::Wanted => (KIND_WANTED, 0),
        Mark::Asked => (KIND_ASKED, 0),
        Mark::Standby => (KIND_STANDBY, STANDBY_LAST_RESORT),
        Mark::Ready => (KIND_STANDBY, STANDBY_READY),
        Mark::Outweighed => (KIND_STANDBY, STANDBY_OUTWEIGHED),
        Mark::Impaired => (KIND_IMPAIRED, 0),
    };
    out.u8(kind);
    out.u32_le(age_field);
}

fn encode_trailer(out: &mut Writer<'_>, header: &Header<'_>) {
    out.u64_le(header.sender.daemon);
    out.u32_le(header.sender.pair);
    out.u32_le(header.sent.0);

    out.u8(header.echoes.iter().flatten().count() as u8);
    for echo in header.echoes.iter().flatten() {
        out.u64_le(echo.daemon);
        out.u32_le(echo.stamp.0);
    }
}

/// Decodes a frame, or returns `None` if it is not a beacon.
///
/// Unknown flags, unknown marks and trailing bytes are ignored, so that later releases can add them.
pub(crate) fn decode(bytes: &[u8]) -> Option<(Header<'_>, Sections<Duration>)> {
    let bytes = &bytes[..bytes.len().min(BEACON_BYTES_MAX)];
    let mut reader = Reader::new(bytes.strip_prefix(&BEACON_MAGIC)?);

    let flags = Flags::from_bits_truncate(reader.u8().ok()?);
    let section_count = reader.u8().ok()?;
    let address = Ipv6Addr::from(*reader.array::<16>().ok()?).to_canonical();
    let grant = Duration(reader.u32_le().ok()?.into());
    let list_name = reader.u64_le().ok()?;
    let founded = reader.u64_le().ok()?;
    let term = reader.u64_le().ok()?;
    let number_in_term = reader.u32_le().ok()?;

    let sections = decode_sections(&mut reader, section_count)?;

    // Release 0.4.0 sends no trailer. Such a sender may serve its addresses, so its marks count all the same.
    let trailer = decode_trailer(&mut reader).unwrap_or(Trailer::MISSING);
    let gateways = reader.u8().and_then(|length| reader.bytes(length.into())).unwrap_or_default();

    let sender = Sender {
        address,
        list_name,
        founded,
        version: (term, number_in_term),
        is_paired: flags.contains(Flags::PAIRED),
        needs_majority: flags.contains(Flags::MAJORITY),
        has_partner: flags.contains(Flags::HAS_PARTNER),
        daemon: trailer.daemon,
        pair: trailer.pair,
    };
    let header = Header {
        sender,
        grant,
        flags: flags - SENDER_FLAGS,
        sent: trailer.sent,
        echoes: trailer.echoes,
        gateways,
    };
    Some((header, sections))
}

/// Returns `None` if a section is damaged, or if there are more than [`ADDRESSES_MAX`] addresses.
fn decode_sections(reader: &mut Reader<'_>, count: u8) -> Option<Sections<Duration>> {
    let mut sections = Vec::new();
    let mut addresses_left = ADDRESSES_MAX;

    for _ in 0..count {
        let kind = reader.u8().ok()?;
        let age_field = reader.u32_le().ok()?;
        let addresses = take_addresses(reader).ok()?;

        // A section with an unknown mark has caused work too, so it counts towards the limit.
        addresses_left = addresses_left.checked_sub(addresses.len())?;
        if let Some(mark) = decode_mark(kind, age_field) {
            sections.push((mark, addresses));
        }
    }
    Some(sections)
}

/// Returns `None` for a mark that this release does not know.
fn decode_mark(kind: u8, age_field: u32) -> Option<Mark<Duration>> {
    match kind {
        KIND_HELD => Some(Mark::Held(Duration::from_millis(age_field.into()))),
        KIND_WANTED => Some(Mark::Wanted),
        KIND_ASKED => Some(Mark::Asked),
        KIND_STANDBY => match age_field {
            STANDBY_LAST_RESORT => Some(Mark::Standby),
            STANDBY_OUTWEIGHED => Some(Mark::Outweighed),
            _ => Some(Mark::Ready),
        },
        KIND_IMPAIRED => Some(Mark::Impaired),
        _ => None,
    }
}

/// Returns `None` if the frame ends early.
fn decode_trailer(reader: &mut Reader<'_>) -> Option<Trailer> {
    let daemon = reader.u64_le().ok()?;
    let pair = reader.u32_le().ok()?;
    let sent = Stamp(reader.u32_le().ok()?);
    let echo_count = reader.u8().ok()?;

    let mut echoes = Echoes::default();
    for slot in echoes.iter_mut().take(echo_count.into()) {
        let daemon = reader.u64_le().ok()?;
        let stamp = Stamp(reader.u32_le().ok()?);
        *slot = Some(Echo { daemon, stamp });
    }
    Some(Trailer { daemon, pair, sent, echoes })
}

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeSet;
    use core::net::Ipv4Addr;

    use proptest::collection::vec;
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    const NOW: Instant = Instant(9_000_000);
    const HEADER: Header<'_> = Header {
        sender: Sender {
            address: ipv4(0x0a00_0001),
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
        echoes: [Some(Echo { daemon: 0x66, stamp: Stamp(0x77) }), None, None],
        gateways: &[],
    };
    /// The encoded trailer of [`HEADER`].
    const TRAILER: &[u8] = b"\x33\0\0\0\0\0\0\0\x44\0\0\0\x55\0\0\0\x01\x66\0\0\0\0\0\0\0\x77\0\0\0";
    /// A frame without its trailer: [`HEADER`], 192.0.2.10 held for one second, and `fd00::7` wanted.
    const FROZEN: &[u8] = b"SBCN\x01\x02\0\0\0\0\0\0\0\0\0\0\xff\xff\x0a\0\0\x01\x68\x9b\x06\0\
        \x11\0\0\0\0\0\0\0\x22\0\0\0\0\0\0\0\x03\0\0\0\0\0\0\0\x04\0\0\0\
        \x01\xe8\x03\0\0\x01\0\0\0\x04\xc0\0\x02\0\x0a\
        \x02\0\0\0\0\x01\0\0\0\x06\xfd\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\x07";

    const fn ipv4(bits: u32) -> IpAddr {
        IpAddr::V4(Ipv4Addr::from_bits(bits))
    }

    fn ipv6(low: u32) -> IpAddr {
        Ipv6Addr::from_bits((0xfd << 120) | u128::from(low)).into()
    }

    #[test]
    fn the_format_is_frozen() {
        let frames =
            pack([(Mark::Wanted, ipv6(7)), (Mark::Held(Instant(8_000_000)), ipv4(0xc000_020a))].into());
        assert_eq!(encode(NOW, &HEADER, &frames[0]), [FROZEN, TRAILER].concat());
    }

    #[test]
    fn the_size_constants_match_the_encoding() {
        assert_eq!(encode(NOW, &HEADER, &[]).len(), HEADER_BYTES + TRAILER_BYTES + ECHO_BYTES);
    }

    #[test]
    fn a_frame_that_ends_before_its_last_section_is_refused() {
        for length in 0..FROZEN.len() {
            assert_eq!(decode(&FROZEN[..length]), None, "{length} bytes");
        }
    }

    #[test]
    fn an_incomplete_trailer_is_ignored() {
        assert_eq!(decode(&[FROZEN, &[0; 9]].concat()).unwrap(), decode(FROZEN).unwrap());
    }

    #[test]
    fn captured_frames_of_0_4_0_are_decoded() {
        let capture = include_bytes!("../../../../tests/frozen/files/55affbe2/pair/beacons.pcap");

        // This release sends no trailer.
        for sender in decode_capture(capture) {
            assert_eq!(sender.daemon, 0);
            assert_eq!(sender.pair, 0);
        }
    }

    #[test]
    fn captured_frames_of_0_5_0_are_decoded() {
        let capture = include_bytes!("../../../../tests/frozen/files/6d48baaa/pair/beacons.pcap");

        for sender in decode_capture(capture) {
            assert_ne!(sender.daemon, 0);
            assert_ne!(sender.pair, 0);
        }
    }

    /// Checks that a pcap file shows a pair in which 10.89.0.1 holds 10.89.1.10. Returns the sender of each frame.
    fn decode_capture(capture: &[u8]) -> Vec<Sender> {
        const ETHERNET_HEADER_BYTES: usize = 14;

        let mut senders = Vec::new();
        let mut held = BTreeSet::new();
        let starts = (0..capture.len()).filter(|offset| capture[*offset..].starts_with(b"SBCN"));
        for start in starts {
            // The frame's length is in the four bytes before the Ethernet header. These frames need only the first.
            let length = usize::from(capture[start - ETHERNET_HEADER_BYTES - 4]) - ETHERNET_HEADER_BYTES;
            let (header, sections) = decode(&capture[start..][..length]).unwrap();
            assert!(header.sender.is_paired);

            senders.push(header.sender);
            for (mark, addresses) in sections {
                if matches!(mark, Mark::Held(_)) {
                    held.extend(addresses.into_iter().map(|address| (header.sender.address, address)));
                }
            }
        }

        assert_eq!(held, [(ipv4(0x0a59_0001), ipv4(0x0a59_010a))].into());
        senders
    }

    /// The number of frames for 5,000 held addresses that are `step` apart.
    fn frame_count(step: u32, distinct_ages: u32) -> usize {
        let marked = (0..5_000).map(|index| {
            let since = Instant((index % distinct_ages).into());
            (Mark::Held(since), ipv4(index * step))
        });
        pack(marked.collect()).len()
    }

    /// The manual states these numbers.
    #[test]
    fn five_thousand_addresses_take_few_frames() {
        assert_eq!(frame_count(1, 1), 5, "adjacent addresses");
        assert_eq!(frame_count(256, 1), 30, "each in another /24");
        assert_eq!(frame_count(256, 5_000), 74, "each in another /24, and of another age");
    }

    proptest! {
        #![proptest_config(ProptestConfig {
            rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::with_cases(64)
        })]

        #[test]
        fn every_address_arrives_with_its_mark(
            drawn in vec((0_usize..5, any::<bool>(), any::<u32>()), 0..2_500), shift in 8_u32..24,
        ) {
            // The greater the shift, the closer together the addresses lie.
            let marks = [Mark::Held(Instant::START), Mark::Wanted, Mark::Asked, Mark::Standby, Mark::Ready];
            let mut sent = BTreeSet::new();
            for (mark_index, is_ipv6, bits) in drawn {
                let address = if is_ipv6 { ipv6(bits >> shift) } else { ipv4(bits >> shift) };
                sent.insert((marks[mark_index], address));
            }

            let sent_header = Header { gateways: &[7; gateway_reports::BYTES_MAX], ..HEADER };
            let mut received = Vec::new();
            for frame in pack(sent.iter().copied().collect()) {
                let bytes = encode(NOW, &sent_header, &frame);
                let (header, sections) = decode(&bytes).unwrap();
                prop_assert_eq!(header, sent_header);
                for (mark, addresses) in sections {
                    received.extend(addresses.into_iter().map(|address| (mark, address)));
                }
            }

            let expected: Vec<_> = sent.into_iter().map(|(mark, address)| (mark.aged(NOW), address)).collect();
            prop_assert_eq!(received, expected);
        }

        #[test]
        fn a_damaged_frame_is_refused_or_small(
            damage in vec((0..FROZEN.len(), any::<u8>()), 1..6), tail in vec(any::<u8>(), 0..2_000),
        ) {
            let mut bytes = [FROZEN, &tail].concat();
            for (offset, byte) in damage {
                bytes[offset] = byte;
            }

            if let Some((_, sections)) = decode(&bytes) {
                let address_count: usize = sections.iter().map(|(_, addresses)| addresses.len()).sum();
                prop_assert!(address_count <= ADDRESSES_MAX);
            }
        }
    }
}
