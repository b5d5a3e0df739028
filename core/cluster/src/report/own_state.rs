//! The state and the details that this node sends to its peers.

use alloc::vec::Vec;

use standin_base::time::{Duration, Instant};
use standin_leases::membership::nodes_digest;

use super::Overview;
use crate::api::node_flags::NodeFlags;
use crate::health::checks::Health;
use crate::transport::Transport;
use crate::transport::heartbeat::NodeState;
use crate::transport::wire::{Details, LastList};

impl Overview<'_> {
    /// This node's state, as its heartbeats are to report it.
    pub(crate) fn own_state(&self, cluster_started: bool, stopping: bool) -> NodeState {
        let (health, mut flags) = (self.health.checks().health(), self.maintenance.drains().flags());
        flags.set(NodeFlags::UNHEALTHY, health != Health::Healthy || self.addresses.local().has_no_link());
        NodeState {
            flags,
            cluster_started,
            witness: self.addresses.local().configured_count() == 0,
            file: nodes_digest(&self.settings.config.nodes),
            starting: health == Health::Starting,
            stopping,
            storage_failed: self.quorum.membership().advertisement().storage_failed,
            drain_persists: self.maintenance.drain_persists(),
            drained_since: self.maintenance.drained_since(),
            has_failed_run: self.health.checks().statuses().any(|check| check.failures > 0),
            turn: self.addresses.services().turn(),
        }
    }

    pub(crate) fn details(&self, now: Instant, transport: &Transport, router_watch: &[u8]) -> Details {
        Details {
            checks: self.health.checks().statuses().cloned().collect(),
            failed_checks: self.health.checks().last_failures().cloned().collect(),
            interfaces: self.addresses.local().interfaces(),
            addresses: self.settings.config.addresses_of(self.settings.endpoint.ip()).len() as u32,
            sections: self.settings.config.sections.clone(),
            drain_left: self.maintenance.drains().drain_left(now).map(Duration::as_micros),
            drained_from: self.maintenance.drains().drained_from(),
            orders: self.maintenance.orders(),
            keeps_orders: true,
            udp_blocked: self
                .peers
                .iter()
                .filter(|(_, peer)| peer.path.udp_blocked)
                .map(|(at, _)| at)
                .collect(),
            other_holders: self.host.other_holders.clone(),
            responders: self.host.responders.clone(),
            fence: Some(self.pace.fence()),
            fence_fallback: self.pace.fallback_reason(self.host, self.settings).cloned(),
            unannounced: self.addresses.local().unannounced().collect(),
            silent_paths: transport.silent_paths(self.peers),
            claims: self.addresses.claim_failures(),
            doubted_claims: self.addresses.claims().doubted(),
            unknown_verifies: self.addresses.claims().unknown_verifies(),
            services: self.addresses.services().statuses().into(),
            retries: self.addresses.services().retries(),
            remarks: self.health.checks().remarks().chain(self.addresses.services().remarks()).collect(),
            failed_drills: LastList(self.addresses.failed_drills().all().into()),
            version: self.settings.version.clone(),
            last_stall: self.pace.last_stall(),
            timing_misfit: self.pace.misfit(),
            failed_hook: self.host.failed_hook.clone(),
            verdict: self.host.verdict.clone(),
            lacks_guard: self.host.lacks_guard,
            cannot_restart: self.host.cannot_restart.clone(),
            cannot_store: self.host.cannot_store.clone(),
            recorder_stopped: self.host.recorder_stopped.clone(),
            history: self.host.history.map(|digest| digest.0),
            local_routes: self.host.local_routes.clone(),
            endpoint_failure: self.host.endpoint.problem().cloned(),
            router_watch: router_watch.into(),
            withdrawn: self.quorum.lately_withdrawn().iter().copied().collect(),
            blocked_streams: transport.blocked_streams().into(),
            shared_checks: Vec::new(),
            redials: true,
            unplaced: self.addresses.local().unplaced().collect(),
            readded: self.addresses.local().readded().collect(),
            links: self.beacons.link_reports().into(),
            unrouted: self.addresses.routes().withheld().map(|(address, _)| address).collect(),
            route_problem: self
                .addresses
                .routes()
                .withheld()
                .next()
                .map(|(_, why)| why.clone())
                .unwrap_or_default(),
        }
    }
}
