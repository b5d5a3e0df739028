//! Version 1 of the wire format, spoken by releases up to 0.2.0. It carries neither a node's links nor the heartbeat
//! that an assignment refers to, and every heartbeat lists all addresses.
//!
//! It has the same header as version 2, and these differences:
//!
//! | where | version 1 |
//! |---|---|
//! | REPORT | u64 incarnation, u64 last assignment, ADDRESSES assigned, not released yet, offered |
//! | ADDRESSES | u32 count (3,000 at most), 16 bytes each, IPv4 mapped into IPv6 |
//! | heartbeat, grant, vote request, resignation | no excluded SET; no digest; no count; no successor |
//! | confirmation, assignment | u64 incarnation of the leader in place of TERM; no last heartbeat |
//!
//! **Version negotiation** applies in CTDB mode; a `standin.toml` cluster rejects version 1. A node sends each message
//! in both versions until it has received a version 2 heartbeat from the peer. From then on it ignores that peer's
//! version 1, except for a heartbeat of a later incarnation. A version 1 node is assumed to receive from all nodes and
//! to exclude none.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::bytes::layout::{By, Form as _, variants};
use standin_base::bytes::{DecodeError, Reader, Writer};

use super::{Addresses, FLAG, Lists, MAGIC, MICROS, Member, Message, Report, Term};
use crate::members::Members;
use crate::timing::CONFIRMATION_VALIDITY;

pub(crate) const VERSION: u32 = 1;
/// The most addresses that fit into a datagram.
pub(crate) const ADDRESSES_MAX: u32 = 3_000;

impl Message {
    /// Whether version 1 can encode this message.
    #[must_use]
    pub const fn has_version_1(&self) -> bool {
        !matches!(self, Self::Nodes { .. } | Self::Kept { .. })
    }

    /// Appends the datagram in version 1 to `out`.
    pub fn encode_version_1(&self, from: Member, voters: u64, out: &mut Vec<u8>) {
        let mut out = Writer::new(out);
        out.all_u32_le([MAGIC, VERSION, from.0]);
        out.u64_le(voters);
        Version1.put(&mut out, self);
    }
}

// Missing fields get harmless defaults: the sender receives from all nodes and holds a lease.
variants! {
    pub(super) struct Version1 for Message by "kind", never Nodes, Kept;
    1 => Heartbeat { number, asks: MICROS, term, report: REPORT } lacks { shuns: Members::default() };
    2 => Answer { number, life, term } lacks { knows: 0 };
    3 => Over { life };
    4 => HasEnded { of, number, term } lacks { lasts: CONFIRMATION_VALIDITY };
    5 => Ended { of, number, term: INCARNATION_ONLY };
    6 => Candidate { real: FLAG, term } lacks { reaches: u32::MAX };
    7 => Vote { real: FLAG, term, report: REPORT };
    8 => Resigned { term } lacks { successor: None };
    9 => Order { term, life, number, addresses: By(put_addresses, take_addresses) } lacks { answers: u64::MAX };
    10 => Gone { of, life, term };
    11 => ServedElsewhere { by_sender: FLAG };
}

const INCARNATION_ONLY: By<Term> =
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

/// Encodes each address as 16 bytes, IPv4 mapped into IPv6.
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
