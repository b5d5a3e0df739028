//! Version 1 of the messages, which nodes up to 0.2.0 speak: it does not say whom a node hears, nor which heartbeat an
//! order answers, and each heartbeat lists all addresses.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::net::IpAddr;

use super::super::members::Members;
use super::super::timing::PROMISE;
use super::{Addresses, Lists, MAGIC, MICROS, Member, Message, Report, Term, YES_OR_NO};
use crate::bytes::layout::{By, Form as _, variants};
use crate::bytes::{DecodeError, Reader, Writer};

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
        Version1.put(&mut out, self);
    }
}

// What version 1 does not say is taken for what does no harm: its sender hears all, and has a lease.
variants! {
    pub(super) struct Version1 for Message by "kind", never Nodes, Kept;
    1 => Heartbeat { number, asks: MICROS, term, report: REPORT } lacks { shuns: Members::default() };
    2 => Answer { number, life, term } lacks { knows: 0 };
    3 => Over { life };
    4 => HasEnded { of, number, term } lacks { lasts: PROMISE };
    5 => Ended { of, number, term: ONLY_ITS_LIFE };
    6 => Candidate { real: YES_OR_NO, term } lacks { reaches: u32::MAX };
    7 => Vote { real: YES_OR_NO, term, report: REPORT };
    8 => Resigned { term } lacks { successor: None };
    9 => Order { term, life, number, addresses: By(put_addresses, take_addresses) } lacks { answers: u64::MAX };
    10 => Gone { of, life, term };
    11 => ServedElsewhere { by_sender: YES_OR_NO };
}

const ONLY_ITS_LIFE: By<Term> =
    By(|out, term| out.u64_le(term.life), |from| Ok(Term { life: from.u64_le()?, ..Term::default() }));
const REPORT: By<Report> = By(put_report, take_report);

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
