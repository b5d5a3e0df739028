//! What nodes say to each other: small datagrams, any of which may be lost, late or doubled.
//!
//! This is version 2. Version 1 (`version_1`) is what nodes up to 0.2.0 speak. A datagram may be longer than what is
//! read here: a later node says more.

pub(super) mod version_1;

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::net::IpAddr;

use super::Member;
pub use super::lists::{Addresses, Lists};
use super::lists::{put_addresses, take_addresses};
use super::members::Members;
use super::node_list::{Made, NodeList};
use crate::bytes::layout::{By, Form as _, layouts, variants};
use crate::bytes::{DecodeError, Reader, Writer};
use crate::time::Duration;

pub use crate::compat::leases::*;

/// A term of leadership. The later one has the higher number; of equals the order of leaders counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Term {
    /// Counted up with each election.
    pub number: u64,
    /// The node that stands, or leads.
    pub leader: Member,
    /// In which life.
    pub life: u64,
}

/// What a node says of itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Report {
    /// Its life.
    pub life: u64,
    /// The last order that it has taken.
    pub order: u64,
    /// Whether it has a lease.
    pub leased: bool,
    /// The nodes that it hears.
    pub hears: Members,
    /// Those of them that say they hear it.
    pub reaches: Members,
    /// What the machine that drives it says of its node; passed on unread.
    pub word: u64,
    /// [`Lists::digest`] of `lists`.
    pub digest: u64,
    /// Its addresses; none if the receiver knows them by their digest.
    #[cfg_attr(feature = "serde", serde(with = "super::serde_as::optional_lists"))]
    pub lists: Option<Arc<Lists>>,
}

impl Report {
    /// What it could serve of `these` is for others, if one of them can.
    pub fn offer_as_last_resort(&mut self, these: impl Fn(&Lists, &IpAddr) -> bool) {
        if let Some(lists) = &mut self.lists {
            let lists = Arc::make_mut(lists);
            let (last, offers): (Addresses, Addresses) =
                lists.offers.iter().copied().partition(|address| these(lists, address));
            lists.offers = offers;
            lists.refused.extend(last);
        }
    }

    /// Its addresses.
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
        };
        self.lists.as_deref().unwrap_or(&NONE)
    }
}

/// A datagram's content.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Message {
    /// Asks for a lease.
    Heartbeat {
        /// Counted up.
        number: u64,
        /// For how long, fence included.
        asks: Duration,
        /// The newest term known.
        term: Term,
        /// What the sender has.
        report: Report,
        /// If the sender leads that term: the nodes that all others are to grant nothing.
        shuns: Members,
    },
    /// Grants it.
    Answer {
        /// The heartbeat's; 0 grants nothing.
        number: u64,
        /// Of the node that asked.
        life: u64,
        /// The newest term known.
        term: Term,
        /// The digest of that node's addresses, as far as they are known here.
        knows: u64,
    },
    /// Says that this life of the receiver is over: a majority has said that its lease ended.
    Over {
        /// Which life.
        life: u64,
    },
    /// Asks whether the lease of a node has ended as the receiver counts.
    HasEnded {
        /// Whose lease.
        of: Member,
        /// Counted up; the answer repeats it.
        number: u64,
        /// The term whose leader asks.
        term: Term,
        /// For how long the answer counts: longer where answers came too late.
        lasts: Duration,
    },
    /// That lease has ended, and the node's heartbeats are not granted while the answer counts.
    Ended {
        /// Whose lease.
        of: Member,
        /// The question's.
        number: u64,
        /// The question's; by version 1 only the life in it.
        term: Term,
    },
    /// Asks for a vote.
    Candidate {
        /// For which term.
        term: Term,
        /// Whether the vote is meant; first a node asks whether it would get it.
        real: bool,
        /// How many others it reaches.
        reaches: u32,
    },
    /// Gives it.
    Vote {
        /// For which term.
        term: Term,
        /// As asked.
        real: bool,
        /// What the voter has.
        report: Report,
    },
    /// Says that the leader of this term stops: others may stand at once.
    Resigned {
        /// Which term.
        term: Term,
        /// The node that is to stand first.
        successor: Option<Member>,
    },
    /// Says that a majority found the lease of this life ended: a node that hears from it again tells it so.
    Gone {
        /// Whose lease.
        of: Member,
        /// Which life.
        life: u64,
        /// The term whose leader says it.
        term: Term,
    },
    /// Says that addresses are served by another list of voters than the receiver's: a node without a lease waits.
    ServedElsewhere {
        /// The sender has a lease by that list itself; else it has heard from one that has.
        by_sender: bool,
    },
    /// Says which addresses the receiver is to have, and no others.
    Order {
        /// The term whose leader says it.
        term: Term,
        /// Of the receiver.
        life: u64,
        /// The receiver's last heartbeat that the leader has heard. One from before its lease voids the order.
        answers: u64,
        /// Counted up.
        number: u64,
        /// All of them.
        addresses: Addresses,
    },
    /// Says the cluster's nodes. What this and [`Message::Kept`] say counts whatever list the datagram names.
    Nodes {
        /// The list.
        list: Box<NodeList>,
        /// The sender goes by it; else it wants to know which nodes have kept it.
        in_use: bool,
    },
    /// Says that a list is on the sender's disk.
    Kept {
        /// Which list.
        made: Made,
    },
}

/// `SLEA`.
const MAGIC: u32 = 0x534c_4541;
/// The version of this format.
pub const VERSION: u32 = 2;

/// A datagram that was read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Said {
    /// By which version.
    pub version: u32,
    /// The node that sent it.
    pub from: Member,
    /// Names the list of voters that it goes by.
    pub voters: u64,
    /// What it says.
    pub message: Message,
}

impl Message {
    /// Appends the datagram. `voters` names the list of voters that the sender goes by.
    pub fn encode(&self, from: Member, voters: u64, out: &mut Vec<u8>) {
        let mut out = Writer::new(out);
        out.all_u32_le([MAGIC, VERSION, from.0]);
        out.u64_le(voters);
        Version2.put(&mut out, self);
    }

    /// Of a heartbeat that has lists: their digest, and the same heartbeat for a node that knows them.
    #[must_use]
    pub fn without_lists(&self) -> Option<(u64, Self)> {
        let &Self::Heartbeat { number, asks, term, ref report, shuns } = self else { return None };
        report.lists.as_ref()?;
        Some((
            report.digest,
            Self::Heartbeat { number, asks, term, report: Report { lists: None, ..*report }, shuns },
        ))
    }

    /// Reads a datagram of either version.
    ///
    /// # Errors
    /// If it is none of this protocol, or ends too early.
    pub fn decode(datagram: &[u8]) -> Result<Said, DecodeError> {
        let mut from = Reader::new(datagram);
        let (magic, version) = (from.u32_le()?, from.u32_le()?);
        if magic != MAGIC || !matches!(version, version_1::VERSION | VERSION) {
            return Err(DecodeError::BadValue { field: "version", value: version.into() });
        }
        let (sender, voters) = (Member(from.u32_le()?), from.u64_le()?);
        let message = if version == VERSION {
            Version2.take(&mut from)?
        } else {
            let message = version_1::Version1.take(&mut from)?;
            from.finish()?;
            message
        };
        Ok(Said { version, from: sender, voters, message })
    }
}

variants! {
    struct Version2 for Message by "kind";
    1 => Heartbeat { number, asks: MICROS, term, shuns: MEMBERS, report: REPORT };
    2 => Answer { number, life, term, knows };
    3 => Over { life };
    4 => HasEnded { of, number, term, lasts: MICROS };
    5 => Ended { of, number, term };
    6 => Candidate { real: YES_OR_NO, reaches, term };
    7 => Vote { real: YES_OR_NO, term, report: REPORT };
    8 => Resigned { successor: MEMBER_OR_NONE, term };
    9 => Order { term, life, answers, number, addresses: By(put_addresses, take_addresses) };
    10 => Gone { of, life, term };
    11 => ServedElsewhere { by_sender: YES_OR_NO };
    12 => Nodes { in_use: YES_OR_NO, list };
    13 => Kept { made };
}

layouts! {
    Member { 0 }
    Term { number, leader, life }
    Made { number, term }
}

const MICROS: By<Duration> = By(|out, span| out.u64_le(span.0), |from| from.u64_le().map(Duration));
const YES_OR_NO: By<bool> = By(|out, yes| out.u32_le(u32::from(*yes)), |from| Ok(from.u32_le()? != 0));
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
    // Their length comes first; none at all is shorter than any.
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
