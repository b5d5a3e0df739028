//! What the tests of the shared history have in common. Hosts are numbers, and times are seconds.

mod accounts;
#[cfg(feature = "serde")]
mod format;
mod merging;

use alloc::vec::Vec;
use core::net::{IpAddr, Ipv4Addr};

use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use standin_base::failure::Failure;
use standin_base::time::{Duration, Instant};
use standin_leases::addresses::history::MoveStage;
use standin_leases::addresses::reason::{Obstacle, Reason};
use standin_leases::addresses::service_fault::ServiceFault;

use super::SharedHistory;
use crate::api::cause::{Cause, CauseLabel, CauseNode, UnixMicros};
use crate::api::host::MoveRecord;

const ADDRESS: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1));
const SECRET: &str = "hunter2";

fn seeded(cases: u32) -> ProptestConfig {
    ProptestConfig {
        rng_seed: RngSeed::Fixed(1),
        failure_persistence: None,
        ..ProptestConfig::with_cases(cases)
    }
}

/// Some time in 2027.
fn at(seconds: i64) -> UnixMicros {
    UnixMicros((1_800_000_000 + seconds) * 1_000_000)
}

fn second(number: u64) -> Instant {
    Instant::START + Duration::from_secs(number)
}

fn host(number: u8) -> IpAddr {
    IpAddr::from([10, 0, 0, number])
}

fn address(number: u32) -> IpAddr {
    Ipv4Addr::from_bits(0x0a40_0000 + number).into()
}

fn node(number: u8) -> CauseNode {
    CauseNode::Host { address: host(number), name: None }
}

fn lost(number: u8) -> Cause {
    Reason::Ineligible(node(number), Obstacle::Lost { heard: None }).into()
}

fn unhealthy(number: u8) -> Cause {
    let failure = Some(Failure::private(SECRET));
    let check = Some(ServiceFault::CheckDown { check: "web".into(), serves_last: false, failure });
    Reason::Ineligible(node(number), Obstacle::Unhealthy { check }).into()
}

/// A holder and its serial. Host 0 is none, and serial 0 is unknown.
type Held = (u8, u64);

const NOBODY: Held = (0, 0);

/// What a node with a quorum records when [`ADDRESS`] has taken a second to move.
fn entry(began: i64, (from, from_serial): Held, (to, to_serial): Held, why: Cause) -> MoveRecord {
    MoveRecord {
        unix_micros: at(began).0,
        address: ADDRESS,
        from: (from > 0).then_some(from.into()),
        to: (to > 0).then_some(to.into()),
        from_address: (from > 0).then(|| host(from)),
        to_address: (to > 0).then(|| host(to)),
        cause: why.reason().map_or(CauseLabel::Unknown, Reason::label),
        why,
        downtime: (from > 0 && to > 0).then_some(Duration::from_secs(1)),
        at_most: false,
        stage: MoveStage::Final,
        is_move: from != to,
        is_outage: to == 0,
        from_serial: (from_serial > 0).then_some(from_serial),
        to_serial: (to_serial > 0).then_some(to_serial),
        had_quorum: true,
        at_least: false,
        ended_micros: at(if from > 0 { began + 1 } else { began }).0,
    }
}

/// The first placement.
fn placed(began: i64, to: Held) -> MoveRecord {
    entry(began, NOBODY, to, Reason::First(node(to.0)).into())
}

/// The failover that gives the address the serial after this one. Hosts 1 and 2 take turns.
fn failover(serial: u64) -> MoveRecord {
    let holder = |serial: u64| (2 - (serial % 2) as u8, serial);
    entry(10 * serial as i64, holder(serial), holder(serial + 1), lost(holder(serial).0))
}

/// Records an entry two seconds after its end.
fn write(history: &mut SharedHistory, entry: MoveRecord) {
    history.record(UnixMicros(entry.ended_micros.saturating_add(2_000_000)), &[entry]);
}

fn history_of(author: u8, entries: impl IntoIterator<Item = MoveRecord>) -> SharedHistory {
    let mut history = SharedHistory::new(host(author));
    for entry in entries {
        write(&mut history, entry);
    }
    history
}

/// One history fetches another as a host would have it do. Returns the replies.
fn fetch(history: &mut SharedHistory, other: &SharedHistory) -> Vec<super::HistoryReply> {
    let peer = host(200);
    history.peer_reported(peer, Some(other.digest()));

    let mut replies = Vec::new();
    while let Some(fetch) = history.poll(Instant::START) {
        let reply = other.answer(&fetch.request);
        history.receive(Instant::START, peer, reply.clone());
        replies.push(reply);
    }

    history.peer_reported(peer, None);
    replies
}

fn merged(history: &SharedHistory, other: &SharedHistory) -> SharedHistory {
    let mut merged = history.clone();
    fetch(&mut merged, other);
    merged
}

/// Any entry about a few addresses, hosts and serials, whether or not it makes sense.
fn any_entry() -> impl Strategy<Value = MoveRecord> {
    let held = || (0..4_u8, 0..5_u64);
    let causes = prop::sample::select(Vec::from([
        lost(1),
        unhealthy(2),
        Cause::UnservedAtStart,
        Reason::Manual.into(),
    ]));
    let stages = prop::sample::select(Vec::from([
        MoveStage::Final,
        MoveStage::Final,
        MoveStage::Provisional,
        MoveStage::Resolved,
        MoveStage::Withdrawn,
    ]));
    let downtime = prop::option::of(prop_oneof![9 => 0..30_000_000_u64, 1 => any::<u64>()]);
    let damaged_time = prop::option::weighted(0.05, any::<i64>());

    (0..100_i64, held(), held(), causes, stages, downtime, damaged_time, 0..3_u32, any::<[bool; 3]>())
        .prop_map(
            |(
                began,
                from,
                to,
                why,
                stage,
                downtime,
                damaged_time,
                number,
                [had_quorum, at_most, at_least],
            )| {
                let entry = entry(began, from, to, why);
                MoveRecord {
                    address: address(number),
                    ended_micros: damaged_time.unwrap_or(entry.ended_micros),
                    downtime: downtime.map(Duration),
                    stage,
                    had_quorum,
                    at_most,
                    at_least,
                    ..entry
                }
            },
        )
}

fn any_history(author: u8) -> impl Strategy<Value = SharedHistory> {
    prop::collection::vec(any_entry(), 0..20).prop_map(move |entries| history_of(author, entries))
}
