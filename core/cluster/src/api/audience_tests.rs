//! Every kind of problem, warning and risk, with a secret in each private field: only an operator may see it.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;
use core::net::{IpAddr, Ipv4Addr};

use standin_base::failure::{Ending, Failure};
use standin_base::private::Private;
use standin_base::reader::{Audience, Reader};
use standin_leases::addresses::link_problem::LinkProblem;
use standin_leases::addresses::service_fault::ServiceFault;

use super::cause::Cause;
use super::failed_drills::DrillStage;
use super::problems::{Problem, Warning};
use super::risks::Risk;
use super::service_types::MissingService;
use super::status::NodeName;

const SECRET: &str = "hunter2";
const PAGE: Reader<'static> = Reader { audience: Audience::Page, instance: None };
const PUBLIC_FILE: Reader<'static> = Reader { audience: Audience::PublicFile, instance: None };
const ADDRESS: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 10));
const NODE: NodeName = node(0);

const fn node(number: u8) -> NodeName {
    NodeName {
        number: number as u32,
        address: IpAddr::V4(Ipv4Addr::new(10, 0, 0, number + 1)),
        host_name: None,
    }
}

fn name() -> String {
    "web".into()
}

fn secret() -> Private {
    Private::new(SECRET)
}

/// One with a public ending, and one without.
fn failures() -> [Failure; 2] {
    [Failure { ending: Some(Ending::Exited(1)), details: secret() }, Failure::private(SECRET)]
}

fn private_problems() -> Vec<Problem> {
    let mut faults = vec![ServiceFault::Unknown(secret())];
    for failure in failures() {
        faults.extend([
            ServiceFault::CheckDown { check: name(), serves_last: false, failure: Some(failure.clone()) },
            ServiceFault::HolderCheckFailed { check: name(), failure: failure.clone() },
            ServiceFault::UnitFailed { unit: name(), failure },
        ]);
    }
    faults.into_iter().map(|fault| Problem::Unhealthy { reason: Some(fault) }).collect()
}

fn public_problems() -> Vec<Problem> {
    vec![
        Problem::Lost,
        Problem::NoAnswer,
        Problem::OtherNodeList,
        Problem::ObsoleteVersion,
        Problem::Starting,
        Problem::ShuttingDown,
        Problem::Drained { seconds_left: Some(1) },
        Problem::Stopped,
        Problem::Banned,
        Problem::NoMajority,
        Problem::FewerAddresses,
        Problem::CannotVote { port: 1 },
    ]
}

fn private_warnings() -> Vec<Warning> {
    let mut all = vec![
        Warning::NotReloaded { file: secret(), valid: true },
        Warning::NotReloaded { file: secret(), valid: false },
        Warning::RoutesFailed { node: NODE, addresses: vec![ADDRESS], problem: secret() },
        Warning::EndpointDown { node: NODE, problem: secret() },
    ];
    for failure in failures() {
        all.extend([
            Warning::ClaimFailing { node: NODE, addresses: vec![ADDRESS], problem: failure.clone() },
            Warning::HookFailed {
                node: NODE,
                hook: name(),
                address: None,
                problem: failure.clone(),
                others: 1,
            },
            Warning::CheckDown { check: name(), node: NODE, failure: Some(failure.clone()) },
            Warning::CheckCannotRun { check: name(), node: NODE, failure: failure.clone() },
            Warning::UnitFailed { node: NODE, unit: name(), problem: failure },
        ]);
    }
    all
}

fn public_warnings() -> Vec<Warning> {
    vec![
        Warning::UdpBlocked { from: NODE, to: NODE, port: 1 },
        Warning::PathDown { nodes: [NODE; 2], addresses: [ADDRESS; 2], port: 1 },
        Warning::OtherHolder { address: ADDRESS, mac: name(), node: NODE },
        Warning::ProxyArp { addresses: vec![ADDRESS], mac: name(), node: NODE },
        Warning::NodesPending,
        Warning::GroupSplit { group: name(), nodes: vec![NODE] },
        Warning::ConfigDiffers { node: NODE, sections: vec![name()] },
        Warning::NotVoting { node: NODE, pair: true },
        Warning::NodeListNotStored { node: NODE },
        Warning::QuorumForced { without: vec![NODE], split_brain_possible: true },
        Warning::AnnouncementsDropped { node: NODE, addresses: vec![ADDRESS] },
        Warning::GuardMissing { node: NODE },
        Warning::InterfaceUnreachable { node: NODE, interface: name(), problem: LinkProblem::NoLink },
        Warning::Paused { by: Some(NODE), seconds_since: 1, seconds_left: Some(1) },
        Warning::TimingTooShort { node: NODE, stall: true, measured_ms: 2, tolerated_ms: 1 },
        Warning::TimingPending { configured_ms: 2, active_ms: 1 },
        Warning::CheckDownEverywhere { check: name(), addresses: vec![ADDRESS] },
        Warning::RoleConflict { check: name(), nodes: vec![NODE] },
        Warning::Unheard { from: NODE, to: NODE, port: 1 },
        Warning::OtherCluster { holder: ADDRESS, addresses: vec![ADDRESS] },
        Warning::LinkSilent { node: NODE, interface: name() },
        Warning::TcpBlocked { from: vec![NODE], to: NODE, port: 1 },
        Warning::Disconnected { nodes: [NODE; 2], port: 1 },
        Warning::NothingArrives { port: 1 },
        Warning::OtherNetwork { node: NODE, interface: name() },
        Warning::SplitBrain { holder: ADDRESS, addresses: vec![ADDRESS] },
        Warning::FormerPartner { at: ADDRESS },
        Warning::PermitRefused { addresses: vec![ADDRESS], voters: vec![ADDRESS] },
        Warning::AddressReadded { node: NODE, addresses: vec![ADDRESS] },
        Warning::NoInterface { node: NODE, addresses: vec![ADDRESS] },
        Warning::Unavailable { node: NODE, addresses: vec![ADDRESS], why: MissingService::CheckDown(name()) },
        Warning::AwaitsContact,
        Warning::ApplyUnfinished,
        Warning::TcpStalled { from: vec![NODE], to: NODE },
        Warning::UnitStopping { node: NODE, unit: name(), timeout_ms: 1 },
        Warning::DrillUnfinished { moves: vec![(ADDRESS, NODE)], earlier_pins: vec![ADDRESS] },
        Warning::NoBeacons { interfaces: vec![name()] },
    ]
}

fn flapping() -> Risk {
    let why = Cause::of_stored("a check was down", Some(SECRET));
    Risk::Flapping { addresses: vec![ADDRESS], failovers: 3, why: Some(why) }
}

fn private_risks() -> Vec<Risk> {
    let mut all = vec![
        flapping(),
        Risk::CannotRestart { nodes: vec![NODE], why: secret() },
        Risk::CannotStore { node: NODE, why: secret() },
        Risk::RecorderStopped { node: NODE, why: secret() },
        Risk::UnsafeFiles { node: NODE, why: secret() },
    ];
    all.extend(failures().map(|problem| Risk::FailedStart {
        node: NODE,
        name: name(),
        is_check: true,
        problem,
    }));
    for stage in [DrillStage::Takeover, DrillStage::Test] {
        all.extend(failures().map(|problem| Risk::FailedDrill {
            node: NODE,
            addresses: vec![ADDRESS],
            seconds_ago: 1,
            stage,
            problem,
        }));
    }
    all
}

fn public_risks() -> Vec<Risk> {
    vec![
        Risk::NoSpareVote { voting: 2, voters: 3, up: 2 },
        Risk::QuorumDependsOn { node: NODE },
        Risk::NoStandby { node: NODE, addresses: vec![ADDRESS], failing: vec![] },
        Risk::SlowLink { measured_ms: 2, tolerated_ms: 1 },
        Risk::UnitExited { node: NODE, unit: name() },
        Risk::LocalRoute { node: NODE, addresses: vec![ADDRESS] },
        Risk::NoRoute { node: NODE, addresses: vec![ADDRESS], seconds: 30 },
        Risk::RouterSilent { node: NODE, addresses: vec![ADDRESS], router: None, seconds: 30 },
        Risk::FenceFallback { node: NODE },
    ]
}

/// Each way of wording each sample that has a secret.
fn private_texts(reader: Reader<'_>) -> Vec<String> {
    let mut texts: Vec<String> = private_problems().iter().map(|problem| problem.describe(reader)).collect();
    for warning in private_warnings() {
        texts.extend([warning.describe(reader), warning.describe_for(&[node(0), node(1)], reader)]);
    }
    for risk in private_risks() {
        texts.extend([risk.describe(reader), risk.describe_for(&[node(0), node(1)], reader)]);
    }
    texts
}

fn public_texts(reader: Reader<'_>) -> Vec<String> {
    let mut texts: Vec<String> = public_problems().iter().map(|problem| problem.describe(reader)).collect();
    texts.extend(public_warnings().iter().map(|warning| warning.describe(reader)));
    texts.extend(public_risks().iter().map(|risk| risk.describe(reader)));
    texts
}

#[test]
fn every_kind_has_a_sample() {
    let mut sampled = BTreeSet::new();
    sampled.extend(private_problems().iter().chain(&public_problems()).map(Problem::kind));
    sampled.extend(private_warnings().iter().chain(&public_warnings()).map(Warning::kind));
    sampled.extend(private_risks().iter().chain(&public_risks()).map(Risk::kind));

    assert_eq!(sampled, [Problem::KINDS, Warning::KINDS, Risk::KINDS].concat().into_iter().collect());
}

#[test]
fn an_operator_sees_every_secret() {
    for text in private_texts(Reader::OPERATOR) {
        assert!(text.contains(SECRET), "{text}");
    }
}

#[test]
fn no_other_audience_sees_a_secret() {
    for text in [PAGE, PUBLIC_FILE].into_iter().flat_map(private_texts) {
        assert!(!text.contains(SECRET), "{text}");
    }
}

#[test]
fn debug_output_has_no_secret() {
    let text = format!("{:?} {:?} {:?}", private_problems(), private_warnings(), private_risks());

    assert!(!text.contains(SECRET), "{text}");
}

#[test]
fn the_other_kinds_read_the_same_for_everybody() {
    for reader in [PAGE, PUBLIC_FILE] {
        assert_eq!(public_texts(reader), public_texts(Reader::OPERATOR));
    }
}

#[test]
fn private_details_keep_findings_apart_only_for_an_operator() {
    let failed = |number, details| Warning::UnitFailed {
        node: node(number),
        unit: name(),
        problem: Failure::private(details),
    };

    assert!(failed(0, "a").is_alike(&failed(1, "a"), Reader::OPERATOR));
    assert!(!failed(0, "a").is_alike(&failed(1, "b"), Reader::OPERATOR));
    assert!(failed(0, "a").is_alike(&failed(1, "b"), PAGE));
}

#[test]
fn flapping_can_omit_its_cause() {
    assert!(!flapping().describe_without_cause(Reader::OPERATOR).contains(SECRET));
}
