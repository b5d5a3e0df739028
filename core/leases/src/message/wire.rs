//! The bytes of the lease protocol's messages (version 2), which the cluster machine and the CTDB machine send as datagrams.
//!
//! A datagram is a header (the magic, the version, the sender's number, and the identifier of its voter list), the kind of
//! message, and the message's fields. `docs/development/lease-protocol.md` says when each message is sent.
//!
//! Nodes of different releases exchange them, so no field may move. A decoder ignores trailing bytes, so that later releases can
//! append fields. But `core/cluster` already appends its own (`transport/datagram.rs`): a trailer to every datagram, and address
//! lists to grants. It finds those lists at a fixed offset, `GRANT_BYTES`, so a new field in `Grant` would break it.
//!
//! # Layout
//!
//! Numbers are little-endian, times are microseconds, and a flag is a u32 of 0 or 1. A truncated datagram is dropped.
//!
//! | part | bytes | fields |
//! |---|---|---|
//! | header | 24 | u32 0x534c4541, u32 version, u32 sender, u64 name of its voter list, u32 kind |
//! | TERM | 20 | u64 number, u32 leader, u64 its incarnation; compared in this order |
//! | SET | 32 | nodes 0 to 255: node n is bit n mod 8 of byte n / 8 |
//! | REPORT | 104 + n | u64 incarnation, u64 last assignment accepted, flag: has a lease, SET it receives from, SET it reaches, u64 flags, u64 digest of its lists, u32 n, and n bytes of lists (`lists.rs`). n is 0 if the lists are omitted |
//!
//! | kind | after the header |
//! |---|---|
//! | 1 heartbeat | u64 sequence number, u64 requested grant length, TERM, SET excluded by this leader, REPORT |
//! | 2 grant | u64 number and u64 incarnation of the heartbeat, TERM, u64 known digest of the receiver's lists |
//! | 3 revoked | u64 incarnation |
//! | 4 expiry query | u32 node, u64 query number, TERM, u64 validity of a confirmation |
//! | 5 expiry confirmation | u32 node, u64 query number, TERM |
//! | 6 vote request | flag: vote (else pre-vote), u32 how many nodes it reaches, TERM |
//! | 7 vote | the same flag, TERM, REPORT |
//! | 8 resignation | u32 successor or 0xffffffff, TERM |
//! | 9 assignment | TERM, u64 receiver's incarnation, u64 its last granted heartbeat, u64 sequence number, a set of addresses (`lists/address_sets.rs`) |
//! | 10 revocation | u32 node, u64 incarnation, TERM |
//! | 11 foreign list | flag: the sender holds a lease itself |
//! | 12 node list | flag: committed, and the list (`node_list/wire.rs`) |
//! | 13 list stored | u32 how many lists its leader had proposed before, TERM of that leader |
//!
//! The caller defines a report's flags: see `core/cluster/src/transport/heartbeat.rs`. It also supplies the name of the voter list,
//! which is `NodeList::name` with `standin.toml`, and `name_of` in `core/ctdb/src/machine/who_serves/majority.rs` in CTDB mode.

use alloc::vec::Vec;

use standin_base::bytes::layout::{By, Form as _, layouts, variants};
use standin_base::bytes::{DecodeError, Reader, Writer};
use standin_base::time::Duration;

use super::{Envelope, Message, Report, Term};
use crate::Member;
use crate::lists::{Lists, put_addresses, take_addresses};
use crate::members::Members;
use crate::node_list::ListVersion;

/// The number that begins each datagram: `SLEA` in ASCII.
pub(super) const MAGIC: u32 = 0x534c_4541;
/// The version of this format.
pub(super) const VERSION: u32 = 2;
/// The previous version, which this release never sends.
pub(super) const OBSOLETE_VERSION: u32 = 1;
/// The kind of [`Message::ServedElsewhere`], which has the same layout in both versions.
pub(super) const SERVED_ELSEWHERE: u32 = 11;

impl Message {
    /// Appends the datagram to `out`. `voters` identifies the sender's voter list.
    pub fn encode(&self, from: Member, voters: u64, out: &mut Vec<u8>) {
        let mut out = Writer::new(out);
        out.all_u32_le([MAGIC, VERSION, from.0]);
        out.u64_le(voters);
        Version2.put(&mut out, self);
    }

    /// Decodes a datagram.
    ///
    /// # Errors
    /// If the datagram is not of this protocol and version, or is truncated.
    pub fn decode(datagram: &[u8]) -> Result<Envelope, DecodeError> {
        let mut reader = Reader::new(datagram);
        let magic = reader.u32_le()?;
        let version = reader.u32_le()?;
        let unknown_format = DecodeError::BadValue { field: "version", value: version.into() };
        if magic != MAGIC {
            return Err(unknown_format);
        }

        let sender = Member(reader.u32_le()?);
        let voters = reader.u64_le()?;

        // A pair of 0.8.0 in CTDB mode sends this warning only in version 1, and nodes with a longer nodes file must obey it.
        let is_obsolete_warning =
            version == OBSOLETE_VERSION && reader.clone().u32_le() == Ok(SERVED_ELSEWHERE);
        if version != VERSION && !is_obsolete_warning {
            return Err(unknown_format);
        }

        let message = Version2.take(&mut reader)?;
        Ok(Envelope { from: sender, voters, message })
    }
}

// This table defines the codec `Version2`, whose `put` and `take` write and read a message without its header. Each row gives
// the number of a kind of message, and its fields in the order on the wire. A field is encoded by the codec after its colon, or
// else by the usual codec of its type, which for a number is little endian. "kind" names the field in the error for an unknown
// number. Both macros and `By` are from `standin_base::bytes::layout`. A row that omits a field does not compile.
variants! {
    struct Version2 for Message by "kind";
    1 => Heartbeat { number, requested: MICROS, term, excluded: MEMBERS, report: REPORT };
    2 => Grant { number, incarnation, term, known_digest };
    3 => Revoked { incarnation };
    4 => ExpiryQuery { node, number, term, validity: MICROS };
    5 => ExpiryConfirmation { node, number, term };
    6 => Candidate { is_binding: FLAG, reaches, term };
    7 => Vote { is_binding: FLAG, term, report: REPORT };
    8 => Resigned { successor: MEMBER_OR_NONE, term };
    9 => Assignment { term, incarnation, granted_heartbeat, number, addresses: By(put_addresses, take_addresses) };
    10 => Revocation { node, incarnation, term };
    11 => ServedElsewhere { by_sender: FLAG };
    12 => NodeList { is_committed: FLAG, list };
    13 => ListStored { version };
}

// The usual codecs of these types write the listed fields in this order. The macro also gives them `encode` and `decode`.
layouts! {
    Member { 0 }
    Term { number, leader, incarnation }
    ListVersion { number, term }
}

// Each `By` is a codec made of two functions: the first writes a value, and the second reads it.

/// A duration as a u64 of microseconds.
const MICROS: By<Duration> =
    By(|out, duration| out.u64_le(duration.0), |reader| reader.u64_le().map(Duration));
/// A `bool` as a u32 of 0 or 1.
const FLAG: By<bool> = By(|out, flag| out.u32_le(u32::from(*flag)), |reader| Ok(reader.u32_le()? != 0));
/// A node's number, or [`NO_MEMBER`].
const MEMBER_OR_NONE: By<Option<Member>> = By(put_optional_member, take_optional_member);
/// A set of nodes as 256 bits.
const MEMBERS: By<Members> = By(put_members, take_members);
/// The fixed fields of a report, followed by its address lists.
const REPORT: By<Report> = By(put_report, take_report);

/// The node number that stands for `None`.
const NO_MEMBER: u32 = u32::MAX;

fn put_optional_member(out: &mut Writer<'_>, member: &Option<Member>) {
    out.u32_le(member.map_or(NO_MEMBER, |member| member.0));
}

fn take_optional_member(reader: &mut Reader<'_>) -> Result<Option<Member>, DecodeError> {
    match reader.u32_le()? {
        NO_MEMBER => Ok(None),
        number => Ok(Some(Member(number))),
    }
}

fn put_members(out: &mut Writer<'_>, members: &Members) {
    for bits in members.0 {
        out.u64_le(bits);
    }
}

fn take_members(reader: &mut Reader<'_>) -> Result<Members, DecodeError> {
    Ok(Members([reader.u64_le()?, reader.u64_le()?, reader.u64_le()?, reader.u64_le()?]))
}

fn put_report(out: &mut Writer<'_>, report: &Report) {
    let Report { incarnation, assignment, leased, hears, reaches, flags, digest, lists } = report;
    out.u64_le(*incarnation);
    out.u64_le(*assignment);
    out.u32_le(u32::from(*leased));
    MEMBERS.put(out, hears);
    MEMBERS.put(out, reaches);
    out.u64_le(*flags);
    out.u64_le(*digest);

    // The length of the lists precedes them. Zero can mean that they are omitted, because even empty lists take some bytes.
    let length_position = out.position();
    out.u32_le(0);
    if let Some(lists) = lists {
        lists.encode(out);
        let length = out.position() - length_position - size_of::<u32>();
        out.patch_count_le(length_position, length);
    }
}

fn take_report(reader: &mut Reader<'_>) -> Result<Report, DecodeError> {
    let mut report = Report {
        incarnation: reader.u64_le()?,
        assignment: reader.u64_le()?,
        leased: reader.u32_le()? != 0,
        hears: MEMBERS.take(reader)?,
        reaches: MEMBERS.take(reader)?,
        flags: reader.u64_le()?,
        digest: reader.u64_le()?,
        lists: None,
    };

    let encoded_lists = reader.counted_le()?;
    if !encoded_lists.is_empty() {
        // The receiver computes the digest itself, so that it never acknowledges lists other than those that it has read.
        let decoded = Lists::decode(encoded_lists)?;
        report.digest = decoded.digest;
        report.lists = Some(decoded.lists);
    }
    Ok(report)
}
