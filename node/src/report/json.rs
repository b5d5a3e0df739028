//! The objects of `standin status --json` and `standin addresses --json`. They are for operators, so private text is complete.
//!
//! The names of the fields are part of the released interface. They are printed in alphabetical order.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::ops::Not;

use serde::Serialize;
use standin_cluster::{
    AddressStatus, Attribution, BeaconStatus, CheckStatus, ClaimStatus, DrillStage, FailedDrillStatus,
    Failure, HeldBack, HostList, HostName, NodeStatus, PathStatus, PendingHook, Private, Problem, Remark,
    Risk, RouterStatus, Score, ServiceOutage, ServiceStatus, SharedFailure, Status, TimingStatus, Warning,
};

use super::{Advice, OnDisk, forced_quorum, is_paused, next_steps, nodes, notes, risks, times, warnings};
use crate::os::instance;

/// `standin status --json`.
#[derive(Serialize)]
pub(crate) struct StatusJson<'a> {
    well: bool,
    this_node: u32,
    majority: Option<bool>,
    nodes: Vec<NodeJson<'a>>,
    addresses: Vec<AddressJson<'a>>,
    unserved: Vec<IpAddr>,
    troubles: Vec<String>,
    risks: Vec<String>,
    key: Option<KeyJson<'a>>,
    fence: Option<FenceJson<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    no_leases: Option<String>,
    #[serde(skip_serializing_if = "Not::not")]
    holders_unknown: bool,
    #[serde(flatten)]
    with_file: Option<StatusWithFile<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    timing: Option<TimingJson>,
    #[serde(skip_serializing_if = "Option::is_none")]
    log_lines_dropped: Option<u64>,
    #[serde(skip_serializing_if = "Not::not")]
    quorum_lost: bool,
    #[serde(skip_serializing_if = "Not::not")]
    quorum_forced: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    protected: Option<bool>,
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    beacons: &'a [BeaconStatus],
    #[serde(skip_serializing_if = "Not::not")]
    waits_to_join: bool,
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    missing_founders: &'a [IpAddr],
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    node_lists: &'a [HostList],
    #[serde(skip_serializing_if = "Vec::is_empty")]
    advice: Vec<String>,
}

/// The fields that only a daemon with a `standin.toml` has.
#[derive(Serialize)]
struct StatusWithFile<'a> {
    unavailable: Vec<IpAddr>,
    trouble_kinds: Vec<&'static str>,
    risk_kinds: Vec<&'static str>,
    next_steps: Vec<String>,
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    held_back: &'a [HeldBack],
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    shared_failures: &'a [SharedFailure],
    paused: bool,
    pause: Option<PauseJson>,
    #[serde(skip_serializing_if = "Option::is_none")]
    paused_by: Option<&'a Attribution>,
}

impl<'a> StatusJson<'a> {
    /// The caller finds the last moves, since they may have to be read from the stored history.
    pub(crate) fn new(
        status: &'a Status,
        on_disk: &OnDisk,
        advice: &[Advice],
        mut last_moves: BTreeMap<IpAddr, MoveJson>,
    ) -> Self {
        let reader = instance::operator();
        let has_file = status.config_file.is_some();

        let addresses = status.addresses.iter().map(|address| AddressJson {
            with_file: has_file.then(|| AddressWithFile {
                recent_failovers: address.recent_failovers,
                follows_role: address.follows_role,
                fails_back_to: address.fails_back_to,
                last_move: last_moves.remove(&address.address),
            }),
            ..AddressJson::new(status, address)
        });
        let with_file = has_file.then(|| StatusWithFile {
            unavailable: status.unavailable().collect(),
            trouble_kinds: status.warnings.iter().map(Warning::kind).collect(),
            risk_kinds: status.risks().iter().map(Risk::kind).collect(),
            next_steps: next_steps::sentences(status, reader),
            held_back: &status.held_back,
            shared_failures: &status.shared_failures,
            paused: is_paused(status),
            pause: status.warnings.iter().find_map(PauseJson::of),
            paused_by: status.paused_by.as_ref(),
        });

        Self {
            well: status.is_healthy(),
            this_node: status.this_node,
            majority: status.majority,
            nodes: status.nodes.iter().map(|node| NodeJson::new(status, node)).collect(),
            addresses: addresses.collect(),
            unserved: status.unserved().collect(),
            troubles: warnings::sentences(status, on_disk, reader),
            risks: risks::sentences(status, reader),
            key: KeyJson::of(status),
            fence: status.node(status.this_node).and_then(FenceJson::of),
            no_leases: notes::without_leases(status),
            holders_unknown: !status.knows_holders(),
            with_file,
            timing: status.timing.map(|timing| TimingJson { timing, fits: timing.fits() }),
            log_lines_dropped: (status.log_lines_dropped > 0).then_some(status.log_lines_dropped),
            quorum_lost: status.quorum_lost,
            quorum_forced: forced_quorum(status).is_some(),
            protected: status.protected,
            beacons: &status.beacons,
            waits_to_join: status.waits_to_join,
            missing_founders: &status.missing_founders,
            node_lists: &status.node_lists,
            advice: advice.iter().map(Advice::paragraph).collect(),
        }
    }
}

#[derive(Serialize)]
struct NodeJson<'a> {
    number: u32,
    address: IpAddr,
    witness: bool,
    up: bool,
    healthy: Option<bool>,
    drained: bool,
    drained_seconds_left: Option<u32>,
    leads: bool,
    problems: Vec<String>,
    fence: Option<FenceJson<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    name: Option<HostName>,
    #[serde(flatten)]
    with_file: Option<NodeWithFile<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    shut_down_at: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    cannot_restart: Option<&'a Private>,
    #[serde(skip_serializing_if = "Option::is_none")]
    cannot_store: Option<&'a Private>,
    #[serde(skip_serializing_if = "Option::is_none")]
    recorder_stopped: Option<&'a Private>,
    #[serde(skip_serializing_if = "Option::is_none")]
    unsafe_files: Option<&'a Private>,
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    local_routes: &'a [IpAddr],
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    remarks: &'a [Remark],
    #[serde(skip_serializing_if = "Vec::is_empty")]
    failed_drills: Vec<FailedDrillJson<'a>>,
    #[serde(skip_serializing_if = "Not::not")]
    drain_persists: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    drained_since: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    drained_by: Option<&'a Attribution>,
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    paths: &'a [PathStatus],
    #[serde(skip_serializing_if = "Vec::is_empty")]
    address_checks: Vec<&'a CheckStatus>,
}

/// The fields of a node that only a daemon with a `standin.toml` has.
#[derive(Serialize)]
struct NodeWithFile<'a> {
    version: Option<&'a str>,
    problem_kinds: Vec<&'static str>,
}

impl<'a> NodeJson<'a> {
    fn new(status: &Status, node: &'a NodeStatus) -> Self {
        Self {
            number: node.number,
            address: node.address,
            witness: node.witness,
            up: node.up,
            healthy: node.healthy,
            drained: node.drained().is_some(),
            drained_seconds_left: node.drained().flatten(),
            leads: status.leader == Some(node.number),
            problems: nodes::problems(status, node, instance::operator()),
            fence: FenceJson::of(node),
            name: node.host_name,
            with_file: status.config_file.is_some().then(|| NodeWithFile {
                version: node.version.as_deref(),
                problem_kinds: node.problems.iter().map(Problem::kind).collect(),
            }),
            shut_down_at: node.shut_down_unix_micros.map(times::timestamp_of),
            cannot_restart: node.cannot_restart.as_ref(),
            cannot_store: node.cannot_store.as_ref(),
            recorder_stopped: node.recorder_stopped.as_ref(),
            unsafe_files: node.unsafe_files.as_ref(),
            local_routes: &node.local_routes,
            remarks: &node.remarks,
            failed_drills: node.failed_drills.iter().map(FailedDrillJson::new).collect(),
            drain_persists: node.drain_persists,
            drained_since: node.drained_since_unix_micros.map(times::timestamp_of),
            drained_by: node.drained_by.as_ref(),
            paths: &node.paths,
            address_checks: nodes::address_checks(node).collect(),
        }
    }
}

#[derive(Serialize)]
struct FailedDrillJson<'a> {
    address: IpAddr,
    time: String,
    seconds_ago: u32,
    stage: DrillStage,
    problem: &'a Failure,
}

impl<'a> FailedDrillJson<'a> {
    fn new(drill: &'a FailedDrillStatus) -> Self {
        Self {
            address: drill.address,
            time: times::timestamp_of(drill.unix_micros),
            seconds_ago: drill.seconds_ago,
            stage: drill.stage,
            problem: &drill.problem,
        }
    }
}

/// An address, as both commands have it.
#[derive(Serialize)]
pub(crate) struct AddressJson<'a> {
    address: IpAddr,
    node: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    node_name: Option<HostName>,
    #[serde(skip_serializing_if = "Option::is_none")]
    serial: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    nodes: Option<&'a [u32]>,
    #[serde(skip_serializing_if = "Not::not")]
    moved_by_hand: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    moved_by: Option<&'a Attribution>,
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    checks: &'a [String],
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    services: &'a [ServiceStatus],
    #[serde(skip_serializing_if = "Option::is_none")]
    service_outage: Option<&'a ServiceOutage>,
    #[serde(skip_serializing_if = "Option::is_none")]
    waiting_hook: Option<&'a PendingHook>,
    #[serde(skip_serializing_if = "Option::is_none")]
    claim: Option<&'a ClaimStatus>,
    #[serde(skip_serializing_if = "Option::is_none")]
    router: Option<RouterStatus>,
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    scores: &'a [Score],
    #[serde(flatten)]
    with_file: Option<AddressWithFile>,
}

/// The fields of an address that only `standin status` has, and only with a `standin.toml`.
#[derive(Serialize)]
struct AddressWithFile {
    recent_failovers: u32,
    follows_role: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    fails_back_to: Option<u32>,
    last_move: Option<MoveJson>,
}

impl<'a> AddressJson<'a> {
    /// With the fields of `standin addresses --json`.
    pub(crate) fn new(status: &Status, address: &'a AddressStatus) -> Self {
        Self {
            address: address.address,
            node: address.node,
            node_name: address.node.and_then(|node| status.node(node)?.host_name),
            serial: address.serial,
            nodes: address.nodes.as_deref(),
            moved_by_hand: address.moved_by_hand,
            moved_by: address.moved_by.as_ref(),
            checks: &address.checks,
            services: &address.services,
            service_outage: address.service_outage.as_ref(),
            waiting_hook: address.pending_hook.as_ref().filter(|hook| hook.waits_for.is_some()),
            claim: address.claim.as_ref(),
            router: address.router,
            scores: &address.scores,
            with_file: None,
        }
    }
}

/// A move or an outage, with the field names of `standin why --json`.
#[derive(Serialize)]
pub(crate) struct MoveJson {
    pub(crate) time: String,
    /// The move happened at an unknown time before that.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) or_before: bool,
    pub(crate) from_address: Option<IpAddr>,
    pub(crate) to_address: Option<IpAddr>,
    pub(crate) why: String,
}

/// As `standin check` has it.
#[derive(Serialize)]
struct FenceJson<'a> {
    uses: &'static str,
    why: Option<&'a Private>,
}

impl<'a> FenceJson<'a> {
    fn of(node: &'a NodeStatus) -> Option<Self> {
        Some(Self { uses: node.fence?.name(), why: node.fence_fallback.as_ref() })
    }
}

#[derive(Serialize)]
struct KeyJson<'a> {
    file: Option<&'a str>,
    accept_without_key: bool,
    nodes_lacking_it: Vec<u32>,
}

impl<'a> KeyJson<'a> {
    fn of(status: &'a Status) -> Option<Self> {
        let key = status.key.as_ref()?;
        Some(Self {
            file: key.file.as_deref(),
            accept_without_key: key.accept_without_key,
            nodes_lacking_it: status.nodes_lacking_key().map(|node| node.number).collect(),
        })
    }
}

#[derive(Serialize)]
struct TimingJson {
    #[serde(flatten)]
    timing: TimingStatus,
    fits: bool,
}

#[derive(Serialize)]
struct PauseJson {
    by: Option<u32>,
    seconds_since: u32,
    seconds_left: Option<u32>,
}

impl PauseJson {
    fn of(warning: &Warning) -> Option<Self> {
        let Warning::Paused { by, seconds_since, seconds_left } = *warning else { return None };
        Some(Self { by: by.map(|node| node.number), seconds_since, seconds_left })
    }
}
