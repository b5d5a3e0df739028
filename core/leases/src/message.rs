//! The messages between nodes: datagrams, any of which may be lost, delayed or duplicated.
//!
//! This is version 2. Trailing bytes are ignored, so that later releases can append fields.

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
    /// Its incarnation.
    pub life: u64,
}

/// A node's report of its own state, carried by heartbeats and votes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Report {
    /// Its incarnation.
    pub life: u64,
    /// The number of the last assignment that it accepted.
    pub order: u64,
    /// Whether it holds a lease.
    pub leased: bool,
    /// The nodes from which it has recently received a message.
    pub hears: Members,
    /// The nodes to which it has an unexpired grant, which implies a link that works both ways.
    pub reaches: Members,
    /// The caller's flags, opaque to the protocol.
    pub word: u64,
    /// [`Lists::digest`] of `lists`.
    pub digest: u64,
    /// Its address lists; `None` if the receiver knows them by their digest.
    #[cfg_attr(feature = "serde", serde(with = "super::serde_as::optional_lists"))]
    pub lists: Option<Arc<Lists>>,
}

impl Report {
    /// Lowers `these` addresses from the full rank to impaired: the node gets them only if no other can serve them.
    pub fn impair_offers(&mut self, these: impl Fn(&Lists, IpAddr) -> bool) {
        if let Some(lists) = self.lists.as_mut().map(Arc::make_mut) {
            lists.lower(Rank::Impaired, |lists, one| lists.rank(one) == Rank::Full && these(lists, one));
        }
    }

    /// Its address lists; empty if they were omitted.
    #[must_use]
    pub fn lists(&self) -> &Lists {
        static NONE: Lists = Lists {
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
        self.lists.as_deref().unwrap_or(&NONE)
    }
}

/// A protocol message.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Message {
    /// Requests a grant.
    Heartbeat {
        /// Increases with each heartbeat.
        number: u64,
        /// The requested length: lease plus fence.
        asks: Duration,
        /// The sender's latest term.
        term: Term,
        /// The sender's report.
        report: Report,
        /// If the sender leads that term, the nodes that it excludes: nobody may grant to them.
        shuns: Members,
    },
    /// A grant, or a denial.
    Answer {
        /// The number of the granted heartbeat; 0 is a denial.
        number: u64,
        /// The requester's incarnation.
        life: u64,
        /// The sender's latest term.
        term: Term,
        /// The digest of the requester's lists as known to the sender.
        knows: u64,
    },
    /// Tells the receiver that its incarnation was revoked.
    Over {
        /// The revoked incarnation.
        life: u64,
    },
    /// An expiry query: has the receiver's grant to a node expired?
    HasEnded {
        /// The node in question.
        of: Member,
        /// The query's number, repeated in the confirmation.
        number: u64,
        /// The leader's term.
        term: Term,
        /// How long the confirmation must stay valid. It grows when confirmations arrive too late.
        lasts: Duration,
    },
    /// An expiry confirmation: the grant has expired, and no other is given while this is valid.
    Ended {
        /// The node in question.
        of: Member,
        /// The query's number.
        number: u64,
        /// The query's term.
        term: Term,
    },
    /// Requests a vote or a pre-vote.
    Candidate {
        /// The term that the sender campaigns for.
        term: Term,
        /// True for a vote, false for a pre-vote.
        real: bool,
        /// How many other nodes the candidate reaches.
        reaches: u32,
    },
    /// A vote or a pre-vote.
    Vote {
        /// The term of the request.
        term: Term,
        /// True for a vote, false for a pre-vote.
        real: bool,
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
    Gone {
        /// The revoked node.
        of: Member,
        /// Its incarnation.
        life: u64,
        /// The leader's term.
        term: Term,
    },
    /// Nodes with a foreign voter list are serving, so a node without a lease must defer.
    ServedElsewhere {
        /// Whether the sender holds a lease under that list itself, rather than passing the warning on.
        by_sender: bool,
    },
    /// An assignment: the complete set of addresses that the receiver may hold.
    Order {
        /// The leader's term.
        term: Term,
        /// The receiver's incarnation.
        life: u64,
        /// The receiver's last heartbeat that the leader has granted. If that predates the receiver's lease, the
        /// assignment is void.
        answers: u64,
        /// Increases with each assignment.
        number: u64,
        /// The assigned addresses.
        addresses: Addresses,
    },
    /// Carries a node list. This and [`Message::Kept`] are accepted whichever list the envelope names.
    Nodes {
        /// The list.
        list: Box<NodeList>,
        /// True if the list is committed; false if it is proposed and the sender wants an acknowledgement.
        in_use: bool,
    },
    /// Acknowledges that a proposed list is stored durably.
    Kept {
        /// The list's version.
        made: ListVersion,
    },
}

/// `SLEA`.
const MAGIC: u32 = 0x534c_4541;
/// The version of this format.
const VERSION: u32 = 2;
const OBSOLETE_VERSION: u32 = 1;
/// The kind of [`Message::ServedElsewhere`], which has the same layout in both versions.
const SERVED_ELSEWHERE: u32 = 11;

/// A decoded datagram: a message with its header.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Envelope {
    /// The sender.
    pub from: Member,
    /// Identifies the sender's voter list.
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

    /// For a heartbeat with lists: their digest, and the same heartbeat without them.
    #[must_use]
    pub fn without_lists(&self) -> Option<(u64, Self)> {
        let &Self::Heartbeat { number, asks, term, ref report, shuns } = self else { return None };
        report.lists.as_ref()?;
        Some((
            report.digest,
            Self::Heartbeat { number, asks, term, report: Report { lists: None, ..*report }, shuns },
        ))
    }

    /// Decodes a datagram.
    ///
    /// # Errors
    /// If it is not of this protocol and version, or is truncated.
    pub fn decode(datagram: &[u8]) -> Result<Envelope, DecodeError> {
        let mut from = Reader::new(datagram);
        let magic = from.u32_le()?;
        let version = from.u32_le()?;
        let unknown = DecodeError::BadValue { field: "version", value: version.into() };
        if magic != MAGIC {
            return Err(unknown);
        }

        let sender = Member(from.u32_le()?);
        let voters = from.u64_le()?;
        // A pair of 0.8.0 in CTDB mode sends this warning only in version 1, and nodes with a longer nodes file must obey it.
        let is_warning = version == OBSOLETE_VERSION && from.clone().u32_le() == Ok(SERVED_ELSEWHERE);
        if version != VERSION && !is_warning {
            return Err(unknown);
        }
        Ok(Envelope { from: sender, voters, message: Version2.take(&mut from)? })
    }
}

variants! {
    struct Version2 for Message by "kind";
    1 => Heartbeat { number, asks: MICROS, term, shuns: MEMBERS, report: REPORT };
    2 => Answer { number, life, term, knows };
    3 => Over { life };
    4 => HasEnded { of, number, term, lasts: MICROS };
    5 => Ended { of, number, term };
    6 => Candidate { real: FLAG, reaches, term };
    7 => Vote { real: FLAG, term, report: REPORT };
    8 => Resigned { successor: MEMBER_OR_NONE, term };
    9 => Order { term, life, answers, number, addresses: By(put_addresses, take_addresses) };
    10 => Gone { of, life, term };
    11 => ServedElsewhere { by_sender: FLAG };
    12 => Nodes { in_use: FLAG, list };
    13 => Kept { made };
}

layouts! {
    Member { 0 }
    Term { number, leader, life }
    ListVersion { number, term }
}

const MICROS: By<Duration> = By(|out, span| out.u64_le(span.0), |from| from.u64_le().map(Duration));
const FLAG: By<bool> = By(|out, yes| out.u32_le(u32::from(*yes)), |from| Ok(from.u32_le()? != 0));
const MEMBER_OR_NONE: By<Option<Member>> = By(
    |out, member| out.u32_le(member.map_or(u32::MAX, |member| member.0)),
    |from| Ok(Some(from.u32_le()?).filter(|member| *member != u32::MAX).map(Member)),
);
const MEMBERS: By<Members> = By(
    |out, members| members.0.into_iter().for_each(|word| out.u64_le(word)),
    |from| Ok(Members([from.u64_le()?, from.u64_le()?, from.u64_le()?, from.u64_le()?])),
);
const REPORT: By<Report> = By(put_report, take_report);

fn put_report(out: &mut Writer<'_>, report: &Report) {
    let Report { life, order, leased, hears, reaches, word, digest, lists } = report;
    out.u64_le(*life);
    out.u64_le(*order);
    out.u32_le(u32::from(*leased));
    MEMBERS.put(out, hears);
    MEMBERS.put(out, reaches);
    out.u64_le(*word);
    out.u64_le(*digest);
    // The length comes first. Zero means omitted: even empty lists encode to more.
    let at = out.position();
    out.u32_le(0);
    if let Some(lists) = lists {
        lists.encode(out);
        out.patch_count_le(at, out.position() - at - 4);
    }
}

fn take_report(from: &mut Reader<'_>) -> Result<Report, DecodeError> {
    let (life, order, leased) = (from.u64_le()?, from.u64_le()?, from.u32_le()? != 0);
    let (hears, reaches) = (MEMBERS.take(from)?, MEMBERS.take(from)?);
    let (word, digest) = (from.u64_le()?, from.u64_le()?);
    let lists = from.counted_le()?;
    let report = Report { life, order, leased, hears, reaches, word, digest, lists: None };
    if lists.is_empty() {
        return Ok(report);
    }
    let (digest, lists) = Lists::decode(lists)?;
    Ok(Report { digest, lists: Some(lists), ..report })
}

#[cfg(test)]
mod tests;
