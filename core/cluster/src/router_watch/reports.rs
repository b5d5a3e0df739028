//! A holder's findings as bytes in its details, and from there in the status.
//!
//! The bytes are a series of groups: a state, the router, the time of the first miss, and the addresses. A group without
//! addresses stands for all that no other group has, which keeps the details of a host with thousands of addresses short.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::bytes::{DecodeError, Reader, Writer};
use standin_base::time::Instant;

use super::PINGS_MAX;
use crate::api::router_types::{RouterState, RouterStatus};
use crate::api::status::Status;
use crate::transport::peers::Peers;

/// A state's position is its code, so new ones go last. Any other code means that there is no finding.
const STATES: [RouterState; 13] = [
    RouterState::Answers,
    RouterState::RouteWatched,
    RouterState::NotSent,
    RouterState::TooMany,
    RouterState::Missing,
    RouterState::NoRoute,
    RouterState::RouterSilent,
    RouterState::NeverRouted,
    RouterState::NewRoute,
    RouterState::OtherInterface,
    RouterState::Off,
    RouterState::LinkLocal,
    RouterState::Unknown,
];

/// What a holder has found for an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Report {
    pub(super) state: RouterState,
    pub(super) router: Option<IpAddr>,
    /// The first miss, in microseconds by the clock in the holder's heartbeats.
    pub(super) since: Option<u64>,
}

/// The reports by address. The key `None` stands for all other addresses.
type Reports = BTreeMap<Option<IpAddr>, Option<Report>>;

pub(super) fn encode(all: impl Iterator<Item = (IpAddr, Option<Report>)>) -> Vec<u8> {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    all.for_each(|(address, report)| groups.entry(report).or_default().push(address));
    // An address that has just arrived counts among the rest, so the rest is never a miss, and is too large to be an answer.
    let may_be_rest = |(report, addresses): &(&Option<Report>, &mut Vec<IpAddr>)| {
        addresses.len() > PINGS_MAX && report.is_none_or(|report| report.since.is_none())
    };
    let has_rest =
        groups.iter_mut().filter(may_be_rest).max_by_key(|(_, all)| all.len()).map(|(_, all)| all.clear());
    let mut bytes = Vec::new();
    let mut out = Writer::new(&mut bytes);
    for (report, addresses) in groups.iter().filter(|(report, _)| report.is_some() || has_rest.is_some()) {
        let code = STATES.iter().position(|state| Some(*state) == report.map(|report| report.state));
        out.u8(code.map_or(u8::MAX, |code| code as u8));
        put_address(&mut out, report.and_then(|report| report.router));
        out.u64_le(report.and_then(|report| report.since).unwrap_or(u64::MAX));
        out.count_le(addresses.len());
        addresses.iter().for_each(|address| put_address(&mut out, Some(*address)));
    }
    bytes
}

pub(super) fn decode(bytes: &[u8]) -> Result<Reports, DecodeError> {
    let (mut from, mut all) = (Reader::new(bytes), Reports::new());
    while !from.is_empty() {
        let (state, router) = (STATES.get(usize::from(from.u8()?)), take_address(&mut from)?);
        let since = Some(from.u64_le()?).filter(|since| *since != u64::MAX);
        let report = state.map(|&state| Report { state, router, since });
        let count = from.u32_le()?;
        if count == 0 {
            all.insert(None, report);
        }
        for _ in 0..count {
            all.insert(take_address(&mut from)?, report);
        }
    }
    Ok(all)
}

fn put_address(out: &mut Writer<'_>, address: Option<IpAddr>) {
    match address {
        None => out.u8(0),
        Some(IpAddr::V4(address)) => out.bytes(&[&[4], &address.octets()[..]].concat()),
        Some(IpAddr::V6(address)) => out.bytes(&[&[6], &address.octets()[..]].concat()),
    }
}

fn take_address(from: &mut Reader<'_>) -> Result<Option<IpAddr>, DecodeError> {
    Ok(match from.u8()? {
        0 => None,
        4 => Some((*from.array::<4>()?).into()),
        _ => Some((*from.array::<16>()?).into()),
    })
}

/// Gives each served address the finding of its holder. `own` are this node's findings.
pub(crate) fn add_to_status(now: Instant, status: &mut Status, own: &[u8], peers: &Peers) {
    let of_peers = peers.iter().filter_map(|(_, peer)| {
        Some((peer.member.0, &peer.details.as_ref()?.0.router_watch[..], Some(peer)))
    });
    for (node, bytes, peer) in of_peers.chain([(status.this_node, own, None)]) {
        let reports = decode(bytes).unwrap_or_default();
        let seconds = |since| {
            let since = peer.map_or(Some(Instant(since)), |peer| peer.local_time(since))?;
            u32::try_from(now.since(since.min(now)).as_secs()).ok()
        };
        for one in status.addresses.iter_mut().filter(|one| one.node == Some(node)) {
            let report = reports.get(&Some(one.address)).or_else(|| reports.get(&None)).copied().flatten();
            one.router = report.map(|Report { state, router, since }| RouterStatus {
                state,
                router,
                seconds: since.and_then(seconds),
            });
        }
    }
}
