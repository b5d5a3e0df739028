//! The messages of the lease protocol, and their wire format (version 2).
//!
//! Each message is one datagram, which may be lost, delayed or duplicated. Three exchanges keep an address on one node:
//!
//! 1. **Leases.** Every node sends *heartbeats*, and each voter replies with a *grant*: it will not declare the sender's lease
//!    expired for the requested time. A node serves addresses only while it has grants from a majority, which are its *lease*.
//! 2. **Assignments.** The elected leader sends each node an *assignment*, the complete set of addresses that it may hold. The
//!    node's next [`Report`] shows what it holds, and what it has not released yet.
//! 3. **Revocations.** The leader reassigns the addresses of a silent node only after a majority has answered its *expiry
//!    query* with a *confirmation* that their grants have run out. It then announces the *revocation* of that node's lease.
//!
//! A delayed message must not be mistaken for a current one. So messages name the [`Term`] of their leader, the number of the
//! request that they answer, and the *incarnation* of their node, a number that increases with each start and each lost lease.
//!
//! A decoder ignores trailing bytes, so that later releases can append fields. But `core/cluster` already appends its own
//! (`transport/datagram.rs`): a trailer to every datagram, and address lists to grants. It finds those lists at a fixed offset,
//! `GRANT_BYTES`, so a new field in `Grant` would break it. `docs/development/lease-protocol.md` lists the bytes.
//!
//! The cluster machine and the CTDB machine encode and decode the datagrams. `dispatch.rs` routes each message to its handler,
//! except the two about node lists, which `membership.rs` handles. A report's address lists are in `lists.rs`.

mod obsolete;
pub mod text;

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::bytes::layout::{By, Form as _, layouts, variants};
use standin_base::bytes::{DecodeError, Reader, Writer};
use standin_base::time::Duration;

pub use self::obsolete::ObsoleteHeartbeat;
use super::Member;
pub use super::lists::{Addresses, Lists};
use super::lists::{CheckResults, put_addresses, take_addresses};
use super::members::Members;
use super::node_list::{ListVersion, NodeList};
use super::ranks::Rank;

/// A term of leadership. Terms are ordered by number, then by leader, then by incarnation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Term {
    /// Increases with each election.
    pub number: u64,
    /// The candidate or leader.
    pub leader: Member,
    /// The incarnation of the candidate or leader.
    #[cfg_attr(feature = "serde", serde(alias = "life"))]
    pub incarnation: u64,
}

/// A node's report of its own state, carried by heartbeats and votes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Report {
    /// The node's incarnation.
    #[cfg_attr(feature = "serde", serde(alias = "life"))]
    pub incarnation: u64,
    /// The number of the last assignment that the node has accepted.
    #[cfg_attr(feature = "serde", serde(alias = "order"))]
    pub assignment: u64,
    /// Whether the node holds a lease.
    pub leased: bool,
    /// The nodes from which it has recently received a message.
    pub hears: Members,
    /// The nodes to which it has an unexpired grant, which implies a link that works both ways.
    pub reaches: Members,
    /// The flags of [`Leases::set_flags`](super::Leases::set_flags), which the protocol only carries.
    #[cfg_attr(feature = "serde", serde(alias = "word"))]
    pub flags: u64,
    /// [`Lists::digest`] of `lists`.
    pub digest: u64,
    /// The node's address lists, or `None` if the receiver already knows them by their digest.
    #[cfg_attr(feature = "serde", serde(with = "super::serde_as::optional_lists"))]
    pub lists: Option<Arc<Lists>>,
}

impl Report {
    /// Lowers the selected addresses from the full rank to impaired, so that the node gets them only if no other can serve them.
    pub fn impair_offers(&mut self, is_selected: impl Fn(&Lists, IpAddr) -> bool) {
        // Each list holds the addresses of one rank (`ranks.rs`). Stored reports share the lists, so this may copy them.
        if let Some(lists) = &mut self.lists {
            Arc::make_mut(lists).lower(Rank::Impaired, |lists, address| {
                lists.rank(address) == Rank::Full && is_selected(lists, address)
            });
        }
    }

    /// The node's address lists, or empty ones if the report omits them.
    #[must_use]
    pub fn lists(&self) -> &Lists {
        static EMPTY: Lists = Lists {
            holds: Addresses::new(),
            coming: Addresses::new(),
            leaving: Addresses::new(),
            offers: Addresses::new(),
            refused: Addresses::new(),
            failed: Addresses::new(),
            wants: Addresses::new(),
            checks: CheckResults::new(),
            useless: Addresses::new(),
            cut_off: Addresses::new(),
        };
        self.lists.as_deref().unwrap_or(&EMPTY)
    }
}

/// A protocol message.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Message {
    /// Requests a grant from a voter, and reports the sender's state.
    Heartbeat {
        /// Increases with each heartbeat.
        number: u64,
        /// The requested length of the grant: the sender's lease, plus the time by which its fence may be late.
        #[cfg_attr(feature = "serde", serde(alias = "asks"))]
        requested: Duration,
        /// The sender's latest term.
        term: Term,
        /// The sender's report.
        report: Report,
        /// If the sender leads that term, the nodes that it excludes: nobody may grant to them.
        #[cfg_attr(feature = "serde", serde(alias = "shuns"))]
        excluded: Members,
    },
    /// The reply to a heartbeat: a grant or a denial. The sender of a grant will not confirm the expiry of the requester's
    /// lease until the requested time has passed.
    #[cfg_attr(feature = "serde", serde(alias = "Answer"))]
    Grant {
        /// The number of the granted heartbeat; 0 is a denial.
        number: u64,
        /// The requester's incarnation.
        #[cfg_attr(feature = "serde", serde(alias = "life"))]
        incarnation: u64,
        /// The sender's latest term.
        term: Term,
        /// The digest of the requester's lists as known to the sender.
        #[cfg_attr(feature = "serde", serde(alias = "knows"))]
        known_digest: u64,
    },
    /// Tells the receiver that its incarnation was revoked, so that it releases all addresses.
    #[cfg_attr(feature = "serde", serde(alias = "Over"))]
    Revoked {
        /// The revoked incarnation.
        #[cfg_attr(feature = "serde", serde(alias = "life"))]
        incarnation: u64,
    },
    /// An expiry query: the leader asks whether the receiver's grant to a node has expired.
    #[cfg_attr(feature = "serde", serde(alias = "HasEnded"))]
    ExpiryQuery {
        /// The node in question.
        #[cfg_attr(feature = "serde", serde(alias = "of"))]
        node: Member,
        /// The query's number, repeated in the confirmation.
        number: u64,
        /// The leader's term.
        term: Term,
        /// How long the confirmation must stay valid. It grows when confirmations arrive too late.
        #[cfg_attr(feature = "serde", serde(alias = "lasts"))]
        validity: Duration,
    },
    /// An expiry confirmation: the sender's grant to the node has expired. The sender gives that node no new grant while the
    /// confirmation is valid, so the leader can add up confirmations that were sent at different times.
    #[cfg_attr(feature = "serde", serde(alias = "Ended"))]
    ExpiryConfirmation {
        /// The node in question.
        #[cfg_attr(feature = "serde", serde(alias = "of"))]
        node: Member,
        /// The query's number.
        number: u64,
        /// The query's term.
        term: Term,
    },
    /// Requests a vote or a pre-vote. A pre-vote binds nobody: it only shows whether the candidate could win.
    Candidate {
        /// The term that the sender campaigns for.
        term: Term,
        /// True for a vote, false for a pre-vote.
        #[cfg_attr(feature = "serde", serde(alias = "real"))]
        is_binding: bool,
        /// How many other nodes the candidate reaches.
        reaches: u32,
    },
    /// A vote or a pre-vote.
    Vote {
        /// The term of the request.
        term: Term,
        /// True for a vote, false for a pre-vote.
        #[cfg_attr(feature = "serde", serde(alias = "real"))]
        is_binding: bool,
        /// The voter's report.
        report: Report,
    },
    /// The leader steps down, so an election can start immediately.
    Resigned {
        /// The term that ends.
        term: Term,
        /// The node that should campaign first.
        successor: Option<Member>,
    },
    /// Announces a revocation: a majority has confirmed that this incarnation's lease expired. With the zero term it
    /// is a [death notice](super::Leases::death_notice).
    #[cfg_attr(feature = "serde", serde(alias = "Gone"))]
    Revocation {
        /// The revoked node.
        #[cfg_attr(feature = "serde", serde(alias = "of"))]
        node: Member,
        /// The revoked incarnation.
        #[cfg_attr(feature = "serde", serde(alias = "life"))]
        incarnation: u64,
        /// The leader's term.
        term: Term,
    },
    /// Warns that nodes with a different voter list are serving addresses, so a node without a lease must defer to them.
    ServedElsewhere {
        /// Whether the sender holds a lease under that list itself, rather than passing the warning on.
        by_sender: bool,
    },
    /// An assignment: the complete set of addresses that the receiver may hold.
    #[cfg_attr(feature = "serde", serde(alias = "Order"))]
    Assignment {
        /// The leader's term.
        term: Term,
        /// The receiver's incarnation.
        #[cfg_attr(feature = "serde", serde(alias = "life"))]
        incarnation: u64,
        /// The receiver's last heartbeat that the leader has granted. If that predates the receiver's lease, the
        /// assignment is void.
        #[cfg_attr(feature = "serde", serde(alias = "answers"))]
        granted_heartbeat: u64,
        /// Increases with each assignment.
        number: u64,
        /// The assigned addresses.
        addresses: Addresses,
    },
    /// Carries a node list. This and [`Message::ListStored`] are accepted whichever list the envelope names.
    #[cfg_attr(feature = "serde", serde(alias = "Nodes"))]
    NodeList {
        /// The list.
        list: Box<NodeList>,
        /// True if the list is committed; false if it is proposed and the sender wants an acknowledgement.
        #[cfg_attr(feature = "serde", serde(alias = "in_use"))]
        is_committed: bool,
    },
    /// Acknowledges that a proposed list is stored durably.
    #[cfg_attr(feature = "serde", serde(alias = "Kept"))]
    ListStored {
        /// The list's version.
        #[cfg_attr(feature = "serde", serde(alias = "made"))]
        version: ListVersion,
    },
}

/// The number that begins each datagram: `SLEA` in ASCII.
const MAGIC: u32 = 0x534c_4541;
/// The version of this format.
const VERSION: u32 = 2;
/// The previous version, which this release never sends.
const OBSOLETE_VERSION: u32 = 1;
/// The kind of [`Message::ServedElsewhere`], which has the same layout in both versions.
const SERVED_ELSEWHERE: u32 = 11;

/// A decoded datagram: a message with its header.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Envelope {
    /// The sender.
    pub from: Member,
    /// Identifies the sender's voter list. With a `Membership`, this is the list's name (`NodeList::name`).
    pub voters: u64,
    /// The message.
    pub message: Message,
}

impl Message {
    /// Appends the datagram to `out`. `voters` identifies the sender's voter list.
    pub fn encode(&self, from: Member, voters: u64, out: &mut Vec<u8>) {
        let mut out = Writer::new(out);
        out.all_u32_le([MAGIC, VERSION, from.0]);
        out.u64_le(voters);
        Version2.put(&mut out, self);
    }

    /// If this is a heartbeat with address lists, returns their digest and a copy of the heartbeat without them. That shorter copy
    /// suffices for a receiver that has acknowledged the digest.
    #[must_use]
    pub fn without_lists(&self) -> Option<(u64, Self)> {
        if let &Self::Heartbeat { number, requested: asks, term, ref report, excluded: shuns } = self
            && report.lists.is_some()
        {
            let report = Report { lists: None, ..*report };
            Some((report.digest, Self::Heartbeat { number, requested: asks, term, report, excluded: shuns }))
        } else {
            None
        }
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

#[cfg(test)]
mod tests;
