//! Version 1 of the messages, which nodes up to 0.2.0 speak: it does not say whom a node hears, nor which heartbeat an
//! order answers, and each heartbeat lists all addresses.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::net::IpAddr;

use super::super::members::Members;
use super::super::timing::PROMISE;
use super::{Addresses, Lists, MAGIC, Member, Message, Report, put_term, take_term};
use crate::bytes::{DecodeError, Reader, Writer};
use crate::time::Duration;

pub(in super::super) const VERSION: u32 = 1;
/// The most addresses a datagram may name: more do not fit into one.
pub(in super::super) const ADDRESSES_MAX: u32 = 3_000;

impl Message {
    /// Whether nodes of version 1 know of it.
    #[must_use]
    pub const fn has_version_1(&self) -> bool {
        !matches!(self, Self::Nodes { .. } | Self::Kept { .. })
    }

    /// Appends the datagram as version 1 has it.
    pub fn encode_version_1(&self, from: Member, voters: u64, out: &mut Vec<u8>) {
        let mut out = Writer::new(out);
        out.all_u32_le([MAGIC, VERSION, from.0]);
        out.u64_le(voters);
        match self {
            Self::Heartbeat { number, asks, term, report, .. } => {
                out.u32_le(1);
                out.u64_le(*number);
                out.u64_le(asks.0);
                put_term(&mut out, term);
                put_report(&mut out, report);
            }
            Self::Answer { number, life, term, .. } => {
                out.u32_le(2);
                out.u64_le(*number);
                out.u64_le(*life);
                put_term(&mut out, term);
            }
            Self::Over { life } => {
                out.u32_le(3);
                out.u64_le(*life);
            }
            Self::HasEnded { of, number, term, .. } => {
                out.all_u32_le([4, of.0]);
                out.u64_le(*number);
                put_term(&mut out, term);
            }
            Self::Ended { of, number, term } => {
                out.all_u32_le([5, of.0]);
                out.u64_le(*number);
                out.u64_le(term.life);
            }
            Self::Candidate { term, real, .. } => {
                out.all_u32_le([6, u32::from(*real)]);
                put_term(&mut out, term);
            }
            Self::Vote { term, real, report } => {
                out.all_u32_le([7, u32::from(*real)]);
                put_term(&mut out, term);
                put_report(&mut out, report);
            }
            Self::Resigned { term, .. } => {
                out.u32_le(8);
                put_term(&mut out, term);
            }
            Self::Order { term, life, number, addresses, .. } => {
                out.u32_le(9);
                put_term(&mut out, term);
                out.u64_le(*life);
                out.u64_le(*number);
                put_addresses(&mut out, addresses);
            }
            Self::Gone { of, life, term } => {
                out.all_u32_le([10, of.0]);
                out.u64_le(*life);
                put_term(&mut out, term);
            }
            Self::ServedElsewhere { by_sender } => out.all_u32_le([11, u32::from(*by_sender)]),
            Self::Nodes { .. } | Self::Kept { .. } => {}
        }
    }
}

/// What version 1 does not say is taken for what does no harm: its sender hears all, and has a lease.
pub(super) fn read(kind: u32, from: &mut Reader<'_>) -> Result<Message, DecodeError> {
    Ok(match kind {
        1 => Message::Heartbeat {
            number: from.u64_le()?,
            asks: Duration(from.u64_le()?),
            term: take_term(from)?,
            report: take_report(from)?,
            shuns: Members::default(),
        },
        2 => {
            Message::Answer { number: from.u64_le()?, life: from.u64_le()?, term: take_term(from)?, knows: 0 }
        }
        3 => Message::Over { life: from.u64_le()? },
        4 => Message::HasEnded {
            of: Member(from.u32_le()?),
            number: from.u64_le()?,
            term: take_term(from)?,
            lasts: PROMISE,
        },
        5 => {
            let (of, number) = (Member(from.u32_le()?), from.u64_le()?);
            Message::Ended {
                of,
                number,
                term: super::Term { life: from.u64_le()?, ..super::Term::default() },
            }
        }
        6 => Message::Candidate { real: from.u32_le()? != 0, term: take_term(from)?, reaches: u32::MAX },
        7 => Message::Vote { real: from.u32_le()? != 0, term: take_term(from)?, report: take_report(from)? },
        8 => Message::Resigned { term: take_term(from)?, successor: None },
        9 => Message::Order {
            term: take_term(from)?,
            life: from.u64_le()?,
            answers: u64::MAX,
            number: from.u64_le()?,
            addresses: take_addresses(from)?,
        },
        10 => Message::Gone { of: Member(from.u32_le()?), life: from.u64_le()?, term: take_term(from)? },
        11 => Message::ServedElsewhere { by_sender: from.u32_le()? != 0 },
        _ => return Err(DecodeError::BadValue { field: "kind", value: kind.into() }),
    })
}

fn put_report(out: &mut Writer<'_>, report: &Report) {
    let lists = report.lists();
    out.u64_le(report.life);
    out.u64_le(report.order);
    put_addresses(out, &lists.holds);
    put_addresses(out, &lists.leaving);
    put_addresses(out, &lists.offers);
}

fn take_report(from: &mut Reader<'_>) -> Result<Report, DecodeError> {
    let (life, order) = (from.u64_le()?, from.u64_le()?);
    let (holds, leaving, offers) = (take_addresses(from)?, take_addresses(from)?, take_addresses(from)?);
    let lists = Lists { holds, leaving, offers, ..Lists::default() };
    Ok(Report {
        life,
        order,
        leased: true,
        hears: Members::ALL,
        digest: lists.digest(),
        lists: Some(Arc::new(lists)),
        ..Report::default()
    })
}

/// Each as 16 bytes, IPv4 mapped into IPv6.
fn put_addresses(out: &mut Writer<'_>, addresses: &Addresses) {
    out.count_le(addresses.len());
    for address in addresses {
        let sixteen = match address {
            IpAddr::V4(four) => four.to_ipv6_mapped(),
            IpAddr::V6(six) => *six,
        };
        out.bytes(&sixteen.octets());
    }
}

fn take_addresses(from: &mut Reader<'_>) -> Result<Addresses, DecodeError> {
    let count = from.u32_le()?;
    if count > ADDRESSES_MAX {
        return Err(DecodeError::BadValue { field: "addresses", value: count.into() });
    }
    let one = |from: &mut Reader<'_>| {
        let octets: [u8; 16] = *from.array()?;
        Ok(IpAddr::from(octets).to_canonical())
    };
    (0..count).map(|_| one(from)).collect()
}
