//! Every single fault, in each layout, on each host, with and without a group: the history must tell what happened.
//!
//! The fault comes long after the start, lasts for eight seconds, and is then repaired. Each entry must name its kind and its host,
//! or a failback, or say that the node cannot know. Its downtime must be the client's.

use std::net::IpAddr;

use standin_base::time::Duration;
use standin_cluster::{Cause, MissingService, MoveRecord, MoveStage, Reader};
use standin_leases::addresses::family::Family;
use standin_leases::addresses::link_problem::{LinkProblem, Verdict};
use standin_leases::addresses::reason::{Obstacle, Reason};
use standin_leases::addresses::service_fault::ServiceFault;
use standin_sim_engine::kit_helpers;
use standin_sim_engine::plan::Setup;
use standin_sim_engine::world::availability::history::Sighting;
use standin_sim_engine::world::fault::Target;
use standin_sim_engine::world::ids::{HostId, Net};

use super::burst::{Burst, Fault, SETTLED, settled};
use super::table::{CHECK, KINDS, Kind, PEERS, UNIT};
use crate::host;

/// By then no node counts as having just become eligible.
const QUIET: Duration = Duration::from_secs(60);
const LASTING: Duration = Duration::from_secs(8);
/// By how much a downtime may differ from the client's.
const TOLERANCE: Duration = Duration::from_millis(250);
/// How much longer it may be if it is marked as an upper bound.
const BOUND_TOLERANCE: Duration = Duration::from_millis(1_500);
/// The same after a holder has fallen silent. Nobody can know whether it has answered clients until its lease ended.
const SILENCE_TOLERANCE: Duration = Duration::from_millis(500);
/// How much shorter it may be after a unit's crash, which counts from when it is noticed.
const UNIT_TOLERANCE: Duration = Duration::from_millis(600);

/// The number of nodes, whether the last is a witness, and the host of the fault. n0 is the holder.
const PLACES: [(u32, bool, u32); 8] = [
    (2, false, 0),
    (2, false, 1),
    (3, true, 0),
    (3, true, 1),
    (3, true, 2),
    (3, false, 0),
    (3, false, 1),
    (3, false, 2),
];

/// How many runs there are.
pub const EXPLANATIONS: usize = KINDS.len() * PLACES.len() * 4;

/// Whether the node says that it could not see what happened.
fn is_ignorance(cause: &Cause) -> bool {
    matches!(cause, Cause::WhileIsolated { .. })
        || matches!(cause.innermost(), Cause::PartnerMayHaveServed | Cause::OutOfSight { .. })
        || cause.is_unobserved()
}

fn says_lost(cause: &Cause) -> bool {
    matches!(cause.obstacle(), Some(Obstacle::Lost { .. }))
}

/// Whether the holder's heartbeats have stopped, from either side.
fn says_silence(cause: &Cause) -> bool {
    says_lost(cause) || matches!(cause.obstacle(), Some(Obstacle::NoQuorum))
}

fn says_no_link(cause: &Cause) -> bool {
    matches!(cause.obstacle(), Some(Obstacle::NoLink { .. }))
        || matches!(cause.reason(), Some(Reason::OtherInterface { .. }))
}

fn says_unit_failed(cause: &Cause, name: &str) -> bool {
    if let Cause::ServiceDown { missing: MissingService::UnitFailed(unit) } = cause.innermost() {
        return unit == name;
    }
    let fault = cause.obstacle().and_then(Obstacle::fault);
    matches!(fault, Some(ServiceFault::UnitFailed { unit, .. }) if unit == name)
}

/// Whether a cause is true of a kind of fault.
fn is_true_of(kind: &Kind, cause: &Cause) -> bool {
    let obstacle = cause.obstacle();
    let problem =
        if let Some(Obstacle::Unreachable { problem, .. }) = obstacle { Some(problem) } else { None };
    let verdict = problem.and_then(LinkProblem::verdict);
    let has_vanished = matches!(cause.reason(), Some(Reason::Restored { .. }));

    match kind.name {
        "power" | "crash" => says_lost(cause),
        "stop" | "restart" => matches!(obstacle, Some(Obstacle::ShuttingDown)),
        // A peer records the move before the stall is over.
        "pause" | "suspend" => says_lost(cause) || matches!(cause.innermost(), Cause::Stalled { .. }),
        // With one network, these take the heartbeats too.
        "cable" => says_no_link(cause) || says_silence(cause),
        "network-restart" => says_no_link(cause) || says_silence(cause) || has_vanished,
        "uplink" => problem == Some(&LinkProblem::Other(host::NO_UPLINK.into())) || says_silence(cause),
        "port" => verdict == Some(Verdict::CutOff) || says_silence(cause),
        "route" => {
            let has_lost_route = matches!(verdict, Some(Verdict::LostRoute | Verdict::LostIpv4Route));
            let has_lost_address = matches!(verdict, Some(Verdict::LostAddress(None | Some(Family::V6))));
            has_lost_route || has_lost_address || says_no_link(cause) || has_vanished
        }
        "own-address" => {
            matches!(verdict, Some(Verdict::LostAddress(None | Some(Family::V4)))) || says_silence(cause)
        }
        "isolation" | "link" | "one-way" => {
            says_silence(cause)
                || matches!(obstacle, Some(Obstacle::PermitLost))
                || matches!(cause, Cause::NoQuorum { .. })
        }
        "service" => cause.failed_checks().contains(&"web"),
        "unit-crash" | "broken-unit" | "dying-unit" => says_unit_failed(cause, "db.service"),
        "drain" => matches!(obstacle, Some(Obstacle::Drained { .. })),
        "move" => matches!(cause.reason(), Some(Reason::Manual)),
        _ => false,
    }
}

/// The nodes that a cause names: the former holder, and the one that has drained or outscored it.
fn named_nodes(cause: &Cause) -> Vec<IpAddr> {
    let mut nodes = Vec::from_iter(cause.blamed_node());
    if let Some(Obstacle::Drained { from: Some(other) } | Obstacle::LowerScore { best: (other, _), .. }) =
        cause.obstacle()
    {
        nodes.extend(other.address());
    }
    nodes
}

fn cluster(kind: &Kind, (nodes, has_witness): (u32, bool), networks: &str, is_group: bool) -> Setup {
    let mut settings = vec![
        ("vips", if is_group { "1+1" } else { "1" }),
        ("prefer", "10.1.0.10@n0+n1"),
        ("networks", networks),
        ("return-home", "true"),
        ("return-home-after", "1s"),
    ];
    if is_group {
        // A lost own address concerns only one family, and so one member.
        settings.extend([("groups", "10.1.0.10+fd01::10"), ("dual-stack", "true")]);
    }
    settings.extend(has_witness.then_some(("witnesses", "n2")));
    settings.extend([CHECK, UNIT].into_iter().filter(|setting| kind.needs == Some(*setting)));
    kit_helpers::setup(1, nodes, &settings)
}

/// For how long the client had no answer, each time that an address went from one host to another.
fn gaps(history: &[Sighting]) -> Vec<(HostId, HostId, Duration)> {
    let mut gaps = Vec::new();
    let mut last = None;
    for (seen, next) in history.iter().zip(&history[1..]) {
        last = seen.by.map(|host| (host, next.at)).or(last);
        if let Some(((from, left), to)) =
            last.zip(next.by).filter(|((from, _), to)| seen.by.is_none() || from != to)
        {
            gaps.push((from, to, next.at.since(left)));
        }
    }
    gaps
}

/// What is wrong with the reason of an entry that `at` has made.
fn wrong_reason(
    fault: &Fault,
    at: HostId,
    entry: &MoveRecord,
    own_address: impl Fn(HostId) -> IpAddr,
) -> Option<&'static str> {
    let Target::One(victim) = fault.host else { unreachable!("it strikes one host") };
    let is_cut = fault.kind.takes.contains(&PEERS);
    if is_ignorance(&entry.why) {
        (at != victim && !is_cut).then_some("does not know, although nothing kept it from seeing that")
    } else if let Some(Reason::Failback(node) | Reason::Preferred(node)) = entry.why.reason() {
        (entry.to != Some(0) || node.address() != Some(own_address(HostId(0)))).then_some("is no failback")
    } else if !is_true_of(fault.kind, &entry.why) {
        Some("names another kind of fault")
    } else {
        // A broken link has two ends, and the host of a move or a repair is that of the entry.
        let named = named_nodes(&entry.why);
        let is_named = named.contains(&own_address(victim))
            || is_cut
            || (entry.to == Some(victim.0) && named.is_empty());
        (!is_named).then_some("names another host")
    }
}

fn is_true_downtime(kind: &Kind, entry: &MoveRecord, actual: Duration) -> bool {
    let Some(recorded) = entry.downtime else { return true };
    let shortfall = if kind.needs == Some(UNIT) { UNIT_TOLERANCE } else { TOLERANCE };
    let excess = if entry.at_most {
        BOUND_TOLERANCE
    } else if says_lost(&entry.why) {
        SILENCE_TOLERANCE
    } else {
        TOLERANCE
    };
    actual <= recorded + shortfall && recorded <= actual + excess
}

/// Runs one of the [`EXPLANATIONS`], and returns what is wrong with its history.
///
/// # Panics
///
/// If a daemon crashes.
#[must_use]
pub fn wrong_explanations(number: usize) -> Vec<String> {
    let kind = &KINDS[number / (4 * PLACES.len())];
    let (nodes, has_witness, victim) = PLACES[number / 4 % PLACES.len()];
    let networks = ["1", "2"][number % 2];
    let is_group = number / 2 % 2 == 1;
    let setup = cluster(kind, (nodes, has_witness), networks, is_group);
    let mut player = settled(&setup).expect("its settings are valid");
    let mut burst = Burst { setup, faults: Vec::new(), end: SETTLED };
    burst.wait(&mut player, QUIET);
    let hosts = || (0..nodes).map(HostId);
    let earlier: Vec<usize> = hosts().map(|at| host::files(player.world(), at).moves.len()).collect();
    let peer = HostId((victim + 1) % nodes);
    let fault = Fault { kind, host: Target::One(HostId(victim)), peer, begin: burst.end, end: None };
    burst.begin(&mut player, fault);
    burst.wait(&mut player, LASTING);
    burst.repair(&mut player, 0);
    burst.wait(&mut player, LASTING);

    let net = if networks == "1" { Net::Public } else { Net::Private };
    let own_address = |host: HostId| kit_helpers::usual_address(net, false, host.0);
    let mut wrong = Vec::new();
    for (address, history) in player.world().client_history() {
        let gaps = gaps(&history);
        let mut unexplained: Vec<_> = gaps.iter().filter(|(from, to, _)| from != to).collect();
        for at in hosts() {
            let entries = host::files(player.world(), at).moves[earlier[at.index()]..].iter();
            for entry in entries.filter(|it| it.address == address && it.stage != MoveStage::Provisional) {
                let is_same = |(from, to, _): &&(HostId, HostId, _)| {
                    (entry.from, entry.to) == (Some(from.0), Some(to.0))
                };
                let actual: Vec<Duration> = gaps.iter().filter(is_same).map(|(.., gap)| *gap).collect();
                let is_true =
                    actual.is_empty() || actual.iter().any(|gap| is_true_downtime(kind, entry, *gap));
                let doubt = wrong_reason(&fault, at, entry, own_address)
                    .or((!is_true).then_some("has another downtime"));
                if let Some(doubt) = doubt {
                    let why = entry.why.describe(Reader::OPERATOR);
                    let downtime = entry.downtime;
                    wrong.push(format!(
                        "\"{why}\" for {address} on {at} {doubt}: {downtime:?} for {actual:?}"
                    ));
                }
                if !is_ignorance(&entry.why) {
                    unexplained.retain(|gap| !is_same(gap));
                }
            }
        }
        wrong.extend(
            unexplained
                .iter()
                .map(|(from, to, _)| format!("no node explains why {address} went from {from} to {to}")),
        );
    }
    if !wrong.is_empty() {
        wrong.push(burst.scenario(None));
    }
    wrong
}
