//! Which texts of a [`Status`] can contain the output of a program, a command or a path.
//!
//! A new field of the status, a node or an address, and a new kind of problem or warning, does not compile until it is sorted in here.

use alloc::string::String;

use super::service_types::{Remark, RemarkKind, ServiceStatus};
use super::status::{AddressStatus, CheckStatus, NodeStatus, Problem, Status, Warning};

/// The kinds of such text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PrivateText {
    /// How a check, hook, claim or unit has failed, or any other error of a host.
    Failure,
    /// Why a node is unhealthy. It names a check, and then says how that has failed.
    Health,
    /// The reason for a move, which may end with a failure.
    Reason,
    /// The path of a configuration file.
    ConfigFile,
    /// The path of the key file.
    KeyFile,
    /// The state directory and its error.
    StateDirectory,
}

type Visit<'a> = &'a mut dyn FnMut(PrivateText, &mut String);

fn failures<'a>(texts: impl IntoIterator<Item = &'a mut String>, visit: Visit<'_>) {
    texts.into_iter().for_each(|text| visit(PrivateText::Failure, text));
}

impl Status {
    /// Lets the caller replace each private text.
    pub fn visit_private_texts(&mut self, visit: Visit<'_>) {
        let Self {
            nodes,
            addresses,
            warnings,
            config_file,
            key,
            beacons,
            this_node: _,
            leader: _,
            majority: _,
            quorum_lost: _,
            pair: _,
            fence: _,
            configured_fence: _,
            configured_port: _,
            log_lines_dropped: _,
            timing: _,
            reload_expected: _,
            node_lists: _,
            waits_to_join: _,
            missing_founders: _,
            protected: _,
            held_back: _,
            recent_offers: _,
            shared_failures: _,
            standby_checks: _,
            stores_timed_drains: _,
            no_leases: _,
        } = self;
        nodes.iter_mut().for_each(|node| of_node(node, visit));
        addresses.iter_mut().for_each(|address| of_address(address, visit));
        warnings.iter_mut().for_each(|warning| of_warning(warning, visit));
        config_file.iter_mut().for_each(|path| visit(PrivateText::ConfigFile, path));
        key.iter_mut().flat_map(|key| &mut key.file).for_each(|path| visit(PrivateText::KeyFile, path));
        failures(beacons.iter_mut().flat_map(|link| &mut link.problem), visit);
    }
}

fn of_node(node: &mut NodeStatus, visit: Visit<'_>) {
    let NodeStatus {
        problems,
        checks,
        fence_fallback,
        cannot_restart,
        cannot_store,
        recorder_stopped,
        unsafe_files,
        remarks,
        number: _,
        address: _,
        host_name: _,
        up: _,
        witness: _,
        votes: _,
        healthy: _,
        // Their problems are the machine's own sentences.
        interfaces: _,
        fence: _,
        paths: _,
        drain_persists: _,
        drained_since_unix_micros: _,
        shut_down_unix_micros: _,
        local_routes: _,
        version: _,
    } = node;
    for problem in problems {
        match problem {
            Problem::Unhealthy { reason } => {
                reason.iter_mut().for_each(|why| visit(PrivateText::Health, why));
            }
            Problem::Lost
            | Problem::NoAnswer
            | Problem::OtherNodeList
            | Problem::ObsoleteVersion
            | Problem::Starting
            | Problem::ShuttingDown
            | Problem::Drained { seconds_left: _ }
            | Problem::Stopped
            | Problem::Banned
            | Problem::NoMajority
            | Problem::FewerAddresses
            | Problem::CannotVote { port: _ } => {}
        }
    }
    failures(checks.iter_mut().map(|CheckStatus { failure, .. }| failure), visit);
    failures([fence_fallback, cannot_restart, recorder_stopped, unsafe_files].into_iter().flatten(), visit);
    cannot_store.iter_mut().for_each(|why| visit(PrivateText::StateDirectory, why));
    for Remark { kind, detail, name: _, is_check: _ } in remarks {
        match kind {
            RemarkKind::FailedStart | RemarkKind::CannotRun => visit(PrivateText::Failure, detail),
            // The detail is the name of a unit.
            RemarkKind::Exited | RemarkKind::PartFailed => {}
        }
    }
}

fn of_address(address: &mut AddressStatus, visit: Visit<'_>) {
    let AddressStatus {
        claim,
        recent_failure,
        last_move,
        services,
        address: _,
        node: _,
        serial: _,
        moved_by_hand: _,
        nodes: _,
        group: _,
        fails_back_to: _,
        eligible: _,
        last_resort: _,
        checks: _,
        standby: _,
        scores: _,
        follows_role: _,
        guessed_checks: _,
        failing_checks: _,
        recent_failovers: _,
        // It only names a unit or a check.
        service_outage: _,
        router: _,
        pending_hook: _,
    } = address;
    failures(claim.iter_mut().flat_map(|claim| &mut claim.problem), visit);
    let failed = services.iter_mut().filter(|one| !one.is_slow_to_stop());
    failures(failed.flat_map(|ServiceStatus { problem, .. }| problem), visit);
    let reasons = recent_failure.iter_mut().chain(last_move.as_mut().map(|last| &mut last.why));
    reasons.for_each(|why| visit(PrivateText::Reason, why));
}

fn of_warning(warning: &mut Warning, visit: Visit<'_>) {
    match warning {
        Warning::NotReloaded { file, .. } => visit(PrivateText::ConfigFile, file),
        Warning::RoutesFailed { problem, .. }
        | Warning::EndpointDown { problem, .. }
        | Warning::ClaimFailing { problem, .. }
        | Warning::HookFailed { problem, .. }
        | Warning::UnitFailed { problem, .. }
        | Warning::CheckCannotRun { failure: problem, .. } => visit(PrivateText::Failure, problem),
        Warning::CheckDown { failure, .. } => failures(failure, visit),
        Warning::UdpBlocked { .. }
        | Warning::PathDown { .. }
        | Warning::OtherHolder { .. }
        | Warning::NodesPending
        | Warning::GroupSplit { .. }
        | Warning::ConfigDiffers { .. }
        | Warning::NotVoting { .. }
        | Warning::NodeListNotStored { .. }
        | Warning::QuorumForced { .. }
        | Warning::AnnouncementsDropped { .. }
        | Warning::GuardMissing { .. }
        | Warning::InterfaceUnreachable { .. }
        | Warning::Paused { .. }
        | Warning::TimingTooShort { .. }
        | Warning::TimingPending { .. }
        | Warning::CheckDownEverywhere { .. }
        | Warning::RoleConflict { .. }
        | Warning::Unheard { .. }
        | Warning::OtherCluster { .. }
        | Warning::LinkSilent { .. }
        | Warning::TcpBlocked { .. }
        | Warning::Disconnected { .. }
        | Warning::NothingArrives { .. }
        | Warning::OtherNetwork { .. }
        | Warning::SplitBrain { .. }
        | Warning::FormerPartner { .. }
        | Warning::PermitRefused { .. }
        | Warning::AddressReadded { .. }
        | Warning::NoInterface { .. }
        | Warning::Unavailable { .. }
        | Warning::AwaitsContact
        | Warning::NoBeacons { .. }
        | Warning::ApplyUnfinished
        | Warning::DrillUnfinished { .. }
        | Warning::TcpStalled { .. }
        | Warning::UnitStopping { .. } => {}
    }
}
