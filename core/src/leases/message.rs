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
use crate::bytes::{DecodeError, Reader, Writer};
use crate::time::Duration;

/// A term of leadership. The later one has the higher number; of equals the order of leaders counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Term {
    /// Counted up with each election.
    pub number: u64,
    /// Who stands, or leads.
    pub leader: Member,
    /// In which life.
    pub life: u64,
}

/// What a node says of itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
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
        /// Which.
        life: u64,
    },
    /// Asks whether the lease of a node has ended as the receiver counts.
    HasEnded {
        /// Whose.
        of: Member,
        /// Counted up; the answer repeats it.
        number: u64,
        /// Whose leader asks.
        term: Term,
        /// For how long the answer counts: longer where answers came too late.
        lasts: Duration,
    },
    /// It has, and its heartbeats are not granted while the answer counts.
    Ended {
        /// Whose.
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
        /// Which.
        term: Term,
        /// Who is to stand first.
        successor: Option<Member>,
    },
    /// Says that a majority found the lease of this life ended: who hears from it again tells it so.
    Gone {
        /// Whose.
        of: Member,
        /// Which.
        life: u64,
        /// Whose leader says it.
        term: Term,
    },
    /// Says that addresses are served by another list of voters than the receiver's: who has no lease waits.
    ServedElsewhere {
        /// The sender has a lease by that list itself; else it has heard from one that has.
        by_sender: bool,
    },
    /// Says which addresses the receiver is to have, and no others.
    Order {
        /// Whose leader says it.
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
    /// Says who belongs to the cluster. What this and [`Message::Kept`] say counts whatever list the datagram names.
    Nodes {
        /// The list.
        list: Box<NodeList>,
        /// The sender goes by it; else it wants to know who has kept it.
        in_use: bool,
    },
    /// Says that a list is on the sender's disk.
    Kept {
        /// Which.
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
    /// Who sent it.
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
        match self {
            Self::Heartbeat { number, asks, term, report, shuns } => {
                out.u32_le(1);
                out.u64_le(*number);
                out.u64_le(asks.0);
                put_term(&mut out, term);
                put_members(&mut out, *shuns);
                put_report(&mut out, report);
            }
            Self::Answer { number, life, term, knows } => {
                out.u32_le(2);
                out.u64_le(*number);
                out.u64_le(*life);
                put_term(&mut out, term);
                out.u64_le(*knows);
            }
            Self::Over { life } => {
                out.u32_le(3);
                out.u64_le(*life);
            }
            Self::HasEnded { of, number, term, lasts } => {
                out.all_u32_le([4, of.0]);
                out.u64_le(*number);
                put_term(&mut out, term);
                out.u64_le(lasts.0);
            }
            Self::Ended { of, number, term } => {
                out.all_u32_le([5, of.0]);
                out.u64_le(*number);
                put_term(&mut out, term);
            }
            Self::Candidate { term, real, reaches } => {
                out.all_u32_le([6, u32::from(*real), *reaches]);
                put_term(&mut out, term);
            }
            Self::Vote { term, real, report } => {
                out.all_u32_le([7, u32::from(*real)]);
                put_term(&mut out, term);
                put_report(&mut out, report);
            }
            Self::Resigned { term, successor } => {
                out.all_u32_le([8, successor.map_or(u32::MAX, |successor| successor.0)]);
                put_term(&mut out, term);
            }
            Self::Order { term, life, answers, number, addresses } => {
                out.u32_le(9);
                put_term(&mut out, term);
                out.u64_le(*life);
                out.u64_le(*answers);
                out.u64_le(*number);
                put_addresses(&mut out, addresses);
            }
            Self::Gone { of, life, term } => {
                out.all_u32_le([10, of.0]);
                out.u64_le(*life);
                put_term(&mut out, term);
            }
            Self::ServedElsewhere { by_sender } => out.all_u32_le([11, u32::from(*by_sender)]),
            Self::Nodes { list, in_use } => {
                out.all_u32_le([12, u32::from(*in_use)]);
                list.encode(&mut out);
            }
            Self::Kept { made: Made { term, number } } => {
                out.all_u32_le([13, *number]);
                put_term(&mut out, term);
            }
        }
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
        let (sender, voters, kind) = (Member(from.u32_le()?), from.u64_le()?, from.u32_le()?);
        let message = if version == VERSION {
            Self::read(kind, &mut from)?
        } else {
            let message = version_1::read(kind, &mut from)?;
            from.finish()?;
            message
        };
        Ok(Said { version, from: sender, voters, message })
    }

    fn read(kind: u32, from: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(match kind {
            1 => {
                let (number, asks, term) = (from.u64_le()?, Duration(from.u64_le()?), take_term(from)?);
                let shuns = take_members(from)?;
                Self::Heartbeat { number, asks, term, report: take_report(from)?, shuns }
            }
            2 => Self::Answer {
                number: from.u64_le()?,
                life: from.u64_le()?,
                term: take_term(from)?,
                knows: from.u64_le()?,
            },
            3 => Self::Over { life: from.u64_le()? },
            4 => Self::HasEnded {
                of: Member(from.u32_le()?),
                number: from.u64_le()?,
                term: take_term(from)?,
                lasts: Duration(from.u64_le()?),
            },
            5 => Self::Ended { of: Member(from.u32_le()?), number: from.u64_le()?, term: take_term(from)? },
            6 => {
                let (real, reaches) = (from.u32_le()? != 0, from.u32_le()?);
                Self::Candidate { real, reaches, term: take_term(from)? }
            }
            7 => Self::Vote { real: from.u32_le()? != 0, term: take_term(from)?, report: take_report(from)? },
            8 => {
                let successor = Some(from.u32_le()?).filter(|successor| *successor != u32::MAX).map(Member);
                Self::Resigned { successor, term: take_term(from)? }
            }
            9 => Self::Order {
                term: take_term(from)?,
                life: from.u64_le()?,
                answers: from.u64_le()?,
                number: from.u64_le()?,
                addresses: take_addresses(from)?,
            },
            10 => Self::Gone { of: Member(from.u32_le()?), life: from.u64_le()?, term: take_term(from)? },
            11 => Self::ServedElsewhere { by_sender: from.u32_le()? != 0 },
            12 => Self::Nodes { in_use: from.u32_le()? != 0, list: Box::new(NodeList::decode(from)?) },
            13 => {
                let number = from.u32_le()?;
                Self::Kept { made: Made { term: take_term(from)?, number } }
            }
            _ => return Err(DecodeError::BadValue { field: "kind", value: kind.into() }),
        })
    }
}

pub(super) fn put_term(out: &mut Writer<'_>, term: &Term) {
    out.u64_le(term.number);
    out.u32_le(term.leader.0);
    out.u64_le(term.life);
}

pub(super) fn take_term(from: &mut Reader<'_>) -> Result<Term, DecodeError> {
    Ok(Term { number: from.u64_le()?, leader: Member(from.u32_le()?), life: from.u64_le()? })
}

fn put_members(out: &mut Writer<'_>, members: Members) {
    members.0.into_iter().for_each(|word| out.u64_le(word));
}

fn take_members(from: &mut Reader<'_>) -> Result<Members, DecodeError> {
    Ok(Members([from.u64_le()?, from.u64_le()?, from.u64_le()?, from.u64_le()?]))
}

fn put_report(out: &mut Writer<'_>, report: &Report) {
    let Report { life, order, leased, hears, reaches, word, digest, lists } = report;
    out.u64_le(*life);
    out.u64_le(*order);
    out.u32_le(u32::from(*leased));
    put_members(out, *hears);
    put_members(out, *reaches);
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
    let (hears, reaches) = (take_members(from)?, take_members(from)?);
    let (word, digest) = (from.u64_le()?, from.u64_le()?);
    let length = from.u32_le()?;
    let lists = from.bytes(from.room_for(length, 1)?)?;
    let report = Report { life, order, leased, hears, reaches, word, digest, lists: None };
    if lists.is_empty() {
        return Ok(report);
    }
    let (digest, lists) = Lists::decode(lists)?;
    Ok(Report { digest, lists: Some(lists), ..report })
}

#[cfg(test)]
mod tests;
