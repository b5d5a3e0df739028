//! Routes operators' requests, and passes a reloaded configuration to the parts.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::Instant;
use standin_leases::lists::Addresses;
use standin_leases::{Member, Plant};

use super::Node;
use crate::api::attribution::Attribution;
use crate::api::config::Config;
use crate::api::control::{Maintenance, Request, RequestId, Response};
use crate::api::failed_drills::FailedDrill;
use crate::api::host::Job;
use crate::api::notice::Notice;
use crate::api::status::OtherHolder;
use crate::changes::Changed;
use crate::commands::reload::Outcome;
use crate::commands::{check_request, forward_timeout, outcome_unknown, renumbering};
use crate::context::Context;
use crate::health::checks::FirstRuns;
use crate::maintenance::pause::Phase;
use crate::transport::replies::{Requester, respond};
use crate::transport::wire::Command;

impl Node {
    #[inline(never)]
    pub(super) fn request(&mut self, cx: &mut Context<'_>, id: RequestId, request: Request) {
        if let Err(reason) = check_request(cx.now, &request, &overview!(self), &self.transport) {
            return self.commands.refuse_or_postpone(
                cx,
                (id, request),
                reason,
                &overview!(self),
                &mut self.transport,
            );
        }
        let (node, command, by) = match request {
            Request::Status => {
                return respond(cx, id, Response::Status { status: Box::new(self.status(cx.now)) });
            }
            Request::Reload => return self.commands.request_reload(cx, Some(id), false),
            Request::ForceReload => return self.commands.request_reload(cx, Some(id), true),
            Request::ReloadEdited { force } => return self.commands.request_reload_of_edit(cx, id, force),
            Request::ForceQuorum { dry_run, no_probe } => {
                return self.commands.force_requested(cx, id, dry_run, !no_probe, &overview!(self));
            }
            Request::Connections { address } => {
                return respond(
                    cx,
                    id,
                    Response::Connections { connections: self.clients.registered(address) },
                );
            }
            Request::AddConnection(connection) | Request::RemoveConnection(connection) => {
                let open = matches!(request, Request::AddConnection(_));
                return self.clients.register_connection(
                    cx,
                    id,
                    connection,
                    open,
                    &mut self.transport,
                    &self.addresses,
                );
            }
            Request::Pause { seconds, by } => return self.pause(cx, id, Phase::Paused, seconds, by),
            Request::Resume => return self.pause(cx, id, Phase::Ended, None, None),
            Request::Drain { node, state, seconds, by, .. } => {
                (node, Command::Drain { state, seconds, persists: false }, by)
            }
            Request::DrainPersistently { node, seconds: None, by, .. } => {
                (node, Command::DrainPersistently, by)
            }
            Request::DrainPersistently { node, seconds, by, .. } => {
                (node, Command::Drain { state: Maintenance::Drained, seconds, persists: true }, by)
            }
            Request::Undrain { node, state } => {
                self.commands.cancel_drains(cx, node, &mut self.transport);
                (node, Command::Undrain { state }, None)
            }
            Request::Move { address, node, by } => {
                (node, Command::MoveHere { address: address.to_canonical() }, by)
            }
            Request::Pin { addresses, node } => (node, Command::Pin { addresses }, None),
            Request::Unpin { addresses, node } => (node, Command::Unpin { addresses }, None),
            Request::DrillFailed { node, address, stage, problem } => {
                (node, Command::DrillFailed { address: address.to_canonical(), stage, problem }, None)
            }
            Request::DrillPassed { node, addresses, tested } => {
                (node, Command::DrillPassed { addresses, tested }, None)
            }
            Request::ForgetDrills { node, address } => (node, Command::ForgetDrills { address }, None),
        };

        self.commands.attributions.remember(Requester::Client(id), by);
        if Member(node) == self.quorum.me() {
            self.execute(cx, Requester::Client(id), command);
        } else if let Err(reason) = self.commands.forward(
            cx,
            (id, node, command),
            &self.settings,
            &self.peers,
            &mut self.transport,
            &self.addresses,
        ) {
            self.transport.reply(cx, Requester::Client(id), Err(reason));
        }
    }

    /// Carries out another node's command, unless that node has reported a timeout by now: TCP may deliver it much later.
    pub(super) fn command_received(
        &mut self,
        cx: &mut Context<'_>,
        (from, id): (IpAddr, u64),
        command: Command,
        expires: u64,
    ) {
        let expires = self.peers.get(from).and_then(|peer| peer.clock_lead.local_time(expires));
        let expires = expires.unwrap_or(Instant::NEVER);
        // A move that is read right after a stall may have waited for its end, and its sender has then reported this node as lost.
        let is_from_a_lapse = matches!(command, Command::MoveHere { .. }) && cx.now < self.clock.lapse_ends;
        if cx.now >= expires || is_from_a_lapse {
            self.transport.reply(
                cx,
                Requester::Peer(from, id),
                Err("the request has arrived too late".into()),
            );
        } else if self.is_overtaken(cx.now, &command, expires) {
            let reason = "the request was delayed, and another move has replaced it";
            self.transport.reply(cx, Requester::Peer(from, id), Err(reason.into()));
        } else if self.transport.streams().is_ready(from) {
            self.execute(cx, Requester::Peer(from, id), command);
        } else {
            self.commands.defer(cx.now, from, id, command, expires);
        }
    }

    /// Whether a command is a move that would undo one which has happened while it was under way.
    fn is_overtaken(&self, now: Instant, command: &Command, expires: Instant) -> bool {
        let Command::MoveHere { address } = *command else { return false };
        let timeout = forward_timeout(command, &self.settings, &self.addresses);
        let requested = Instant(expires.0.saturating_sub(timeout.0));
        self.commands.is_move_overtaken(now, address, requested)
    }

    /// Carries out a command that concerns this node.
    pub(super) fn execute(&mut self, cx: &mut Context<'_>, requester: Requester, command: Command) {
        match command {
            Command::MoveHere { address } => self.move_here(cx, requester, address),
            Command::Pin { addresses } => self.pin(cx, requester, &addresses),
            Command::Unpin { addresses } => self.unpin(cx, requester, &addresses),
            Command::DrillFailed { address, stage, problem } => {
                let drill =
                    FailedDrill { address, unix_micros: self.host.unix_micros(cx.now), stage, problem };
                match self.addresses.failed_drills_mut().record(cx, drill, &self.settings) {
                    Ok(changed) => self.answer_drill(cx, requester, changed),
                    Err(refusal) => self.transport.reply(cx, requester, Err(refusal)),
                }
            }
            Command::DrillPassed { addresses, tested } => {
                let tested = if tested { &addresses[..] } else { &[] };
                let changed = self.addresses.failed_drills_mut().pass(cx, &addresses, tested, &self.settings);
                self.answer_drill(cx, requester, changed);
            }
            Command::ForgetDrills { address } => {
                let changed = self.addresses.failed_drills_mut().forget(cx, address, &self.settings);
                self.answer_drill(cx, requester, changed);
            }
            Command::Drain { .. } | Command::DrainPersistently | Command::Undrain { .. } => {
                let by = self.commands.attributions.take(requester);
                self.changes.record(self.maintenance.change_drain(
                    cx,
                    (requester, command, by),
                    self.settings.reader(),
                    &self.peers,
                    &self.host,
                    &mut self.transport,
                ));
            }
        }
    }

    /// Reports a change of the failed drills, and answers its request once that is stored.
    fn answer_drill(&mut self, cx: &mut Context<'_>, requester: Requester, changed: Changed) {
        self.changes.record(changed);
        self.addresses.failed_drills_mut().answer_once_stored(
            cx,
            requester,
            &self.settings,
            &mut self.transport,
        );
    }

    /// Pins only what is assigned to this node: the pin of another address would move that here.
    fn pin(&mut self, cx: &mut Context<'_>, requester: Requester, addresses: &[IpAddr]) {
        for address in self.settings.config.with_groups(addresses.iter().copied()) {
            if self.quorum.leases().serves(address) && !self.settings.plants.has(Plant::PinIsIgnored) {
                self.own.pin(address);
            }
        }
        self.transport.reply(cx, requester, Ok(()));
    }

    fn unpin(&mut self, cx: &mut Context<'_>, requester: Requester, addresses: &[IpAddr]) {
        let mut all = self.settings.config.with_groups(addresses.iter().copied());
        if self.settings.plants.has(Plant::UnpinForgetsTheGroup) {
            all.retain(|address| addresses.contains(address));
        }
        let is_meant = |address| all.contains(&address);
        let reason = format!("{} has cancelled the move", self.settings.reader().command("unpin"));
        self.commands.cancel_postponed_moves(cx, is_meant, &reason, &mut self.transport);
        self.cancel_moves(cx, is_meant, &reason);
        all.iter().for_each(|address| self.own.unpin(*address));
        self.transport.reply(cx, requester, Ok(()));
    }

    fn move_here(&mut self, cx: &mut Context<'_>, requester: Requester, address: IpAddr) {
        let group = match self.commands.accept_move(cx.now, requester, address, &overview!(self)) {
            Ok(group) => group,
            Err(refusal) => {
                return self.commands.refuse_or_postpone_move(
                    cx,
                    (requester, address),
                    refusal,
                    &overview!(self),
                    &mut self.transport,
                );
            }
        };
        self.addresses.try_service_now(cx.now, address);
        if !self.settings.plants.has(Plant::CrossedMoveIsLost) {
            // A repeated move adds no pin, so there is none that the leader could have missed.
            let unpinned = group.iter().copied().filter(|address| !self.own.is_pinned(*address));
            self.commands.crossed_moves.moved_here(cx.now, unpinned, self.quorum.leases());
        }

        let by = self.commands.attributions.take(requester);
        self.changes.record(self.maintenance.movers.moved(group.clone(), by));
        for member_of_group in group {
            self.own.pin(member_of_group);
            self.moves.manual_move(cx.now, member_of_group, self.quorum.me());
        }
        if self.addresses.local().serves(address) {
            self.move_arrived(cx, address);
        }
    }

    /// An address is served here now, or its claim has changed.
    pub(super) fn move_arrived(&mut self, cx: &mut Context<'_>, address: IpAddr) {
        if self.commands.awaits_move(address, &self.settings) {
            self.poll_manual_moves(cx);
        }
    }

    fn poll_manual_moves(&mut self, cx: &mut Context<'_>) {
        for address in self.commands.poll_moves(cx, &overview!(self), &mut self.transport) {
            self.own.unpin(address);
        }
    }

    /// A peer has begun to ask for these addresses. Of two moves that overlap, the later one wins.
    pub(super) fn moves_replaced(
        &mut self,
        cx: &mut Context<'_>,
        by: IpAddr,
        member: Member,
        wanted: &Addresses,
    ) {
        self.commands.record_moves_elsewhere(cx.now, wanted, self.addresses.local());
        for address in self.commands.crossed_moves.moved_elsewhere(wanted, self.quorum.leases()) {
            self.own.unpin(address);
        }

        let reason = format!("a later move to node {by} has replaced this one");
        let is_wanted = |address| wanted.contains(&address);
        self.commands.cancel_postponed_moves(cx, is_wanted, &reason, &mut self.transport);
        // If the two have crossed, each node sees the other's as the later one, and only one may give way.
        let have_crossed = self.quorum.leases().last_granted_by(member) < Some(self.commands.last_move());
        if !have_crossed || by < self.settings.endpoint.ip() {
            self.cancel_moves(cx, is_wanted, &reason);
        }
    }

    /// The lease has ended. A move that went on with the next one would happen after its requester has given up.
    #[inline(never)]
    pub(super) fn moves_lapsed(&mut self, cx: &mut Context<'_>) {
        let unknown = outcome_unknown(&self.settings);
        let reason = format!("node {} has lost its lease; {unknown}", self.settings.endpoint.ip());
        self.commands.cancel_postponed_moves(cx, |_| true, &reason, &mut self.transport);
        self.cancel_moves(cx, |_| true, &reason);
        self.clock.lapse_ends = self.clock.grace_ends;
    }

    fn cancel_moves(&mut self, cx: &mut Context<'_>, these: impl Fn(IpAddr) -> bool, reason: &str) {
        for address in self.commands.cancel_moves(cx, these, reason, &self.settings, &mut self.transport) {
            self.own.unpin(address);
        }
    }

    fn pause(
        &mut self,
        cx: &mut Context<'_>,
        client: RequestId,
        phase: Phase,
        seconds: Option<u32>,
        by: Option<Attribution>,
    ) {
        let changed = self.maintenance.request_pause(
            cx,
            (client, phase, seconds, by),
            &self.host,
            &self.peers,
            &mut self.transport,
            &mut self.quorum,
        );
        self.follow_pause(changed);
    }

    /// Has the addresses placed again if the pause has changed.
    pub(super) fn follow_pause(&mut self, changed: Changed) {
        if changed != Changed::NOTHING {
            self.assignment.set_paused(self.maintenance.is_paused());
            self.changes.record(changed);
        }
    }

    /// Goes on with the requests that wait, and refuses those whose time is over.
    pub(super) fn poll_commands(&mut self, cx: &mut Context<'_>) {
        for (requester, address) in
            self.commands.poll_postponed_moves(cx, &overview!(self), &mut self.transport)
        {
            self.move_here(cx, requester, address);
        }
        self.poll_manual_moves(cx);
        for (id, request) in self.commands.poll_postponed_drains(cx, &overview!(self), &mut self.transport) {
            self.request(cx, id, request);
        }
        self.commands.poll_forwarded(cx, &self.settings, &self.peers, &mut self.transport);
        self.maintenance.poll_stored_drain(cx, &self.host, self.settings.reader(), &mut self.transport);
        self.addresses.failed_drills_mut().poll_requests(cx, &self.settings, &mut self.transport);
        self.poll_reload(cx);
        if self.assignment.poll_rollout(cx.now, &self.settings.config, &self.peers, &self.quorum) {
            self.moves.reloaded(cx.now, &self.settings.config);
        }
        while let Some(id) = self.commands.next_force(cx, &overview!(self)) {
            self.decide_force(cx, id, Ok(Vec::new()));
        }
    }

    /// Answers a `force-quorum`, knowing who else answers for the addresses.
    pub(super) fn decide_force(
        &mut self,
        cx: &mut Context<'_>,
        id: RequestId,
        holders: Result<Vec<OtherHolder>, String>,
    ) {
        let Some(decision) = self.commands.judge_force(cx.now, id, holders, &overview!(self)) else { return };
        if decision.forces {
            self.addresses.quorum_forced();
            self.commands.force(cx, decision.probed, &self.host, &mut self.quorum);
            // No heartbeat may carry the new term under the old list's name.
            self.apply_lease_effects(cx);
        }
        respond(cx, id, decision.response);
    }

    pub(super) fn config_loaded(&mut self, cx: &mut Context<'_>, result: Result<Box<Config>, Vec<String>>) {
        match result.and_then(|config| renumbering::adapt(config, &self.settings)) {
            // No check is started on a node that is exiting.
            Ok(config) if self.shutdown.is_releasing() => {
                self.end_reload(cx, Outcome::Accepted(config, FirstRuns::new()));
            }
            Ok(config) => {
                self.commands.try_config(cx, config, &overview!(self));
                self.poll_reload(cx);
            }
            Err(errors) => self.end_reload(cx, Outcome::Invalid(errors)),
        }
    }

    pub(super) fn poll_reload(&mut self, cx: &mut Context<'_>) {
        if let Some(outcome) = self.commands.poll_reload(cx, &overview!(self), &mut self.transport) {
            self.end_reload(cx, outcome);
        }
    }

    fn end_reload(&mut self, cx: &mut Context<'_>, outcome: Outcome) {
        let response = match outcome {
            Outcome::Accepted(mut config, first_runs) => {
                cx.run(Job::ActivateConfig);
                cx.notice(Notice::Reloaded { file: config.file.clone() });
                let mut needs_restart =
                    config.needs_restart_since(self.settings.configured_fence, self.settings.configured_port);
                needs_restart
                    .iter()
                    .for_each(|change| cx.notice(Notice::RestartNeeded { change: change.clone() }));
                let host = core::mem::take(&mut config.host);
                // The instance is fixed at the start, and is no change of the file.
                config.host.instance.clone_from(&self.settings.config.host.instance);
                needs_restart.extend(host.needs_restart);
                if !host.is_edited && *config == self.settings.config {
                    self.addresses.accept_losses();
                }
                if !self.commands.is_reload_of_edit() {
                    self.addresses.forget_failed_starts();
                }
                self.assignment.reloading(&config);
                self.reconfigure(cx, *config, &first_runs);
                Response::Reloaded { errors: Vec::new(), needs_restart }
            }
            Outcome::Invalid(errors) => {
                cx.notice(Notice::ReloadFailed { errors: errors.clone(), can_be_forced: false });
                Response::Reloaded { errors, needs_restart: Vec::new() }
            }
            Outcome::Refused(refusal) => {
                let reader = self.settings.reader();
                let errors = [refusal.describe("reload", reader)].into();
                cx.notice(Notice::ReloadFailed { errors, can_be_forced: true });
                return self.commands.refuse_reload(cx, &refusal, reader);
            }
        };
        self.commands.finish_reload(cx, &response);
    }

    /// Uses this configuration from now on. Its `nodes` take effect when the cluster commits them.
    pub(super) fn reconfigure(&mut self, cx: &mut Context<'_>, config: Config, first_runs: &FirstRuns) {
        let before = self.settings.replace(config);
        let (added, removed) = self.apply_config(cx, first_runs);
        if !before.additional_addresses.is_empty() || !self.settings.config.additional_addresses.is_empty() {
            self.transport.update_paths(cx, &self.settings, self.quorum.membership(), &self.peers);
        }
        if added + removed > 0 {
            cx.notice(Notice::AddressesReloaded { added, removed });
        }
        if (&before.addresses, before.return_home)
            != (&self.settings.config.addresses, self.settings.config.return_home)
        {
            self.moves.reloaded(cx.now, &self.settings.config);
        }
        self.alerts.compare_files(cx, &self.settings, &self.peers);
        self.changes.record(self.pace.follow_timing(cx, &self.settings, &self.peers, &mut self.quorum));
        self.clients.reconfigure_resets(
            cx,
            &self.settings,
            &self.peers,
            &mut self.transport,
            &self.addresses,
        );
        self.doubt_new_promotions(cx.now, &before.hooks);
        let (local, serials) = (self.addresses.local(), self.addresses.serials());
        let held = local.held().filter(|place| local.configured(place.address).is_some());
        let held = held.map(|place| (place, serials.current(place.address)));
        // `standin apply` reloads hosts that nobody has looked at.
        let forgets_all = !self.commands.is_reload_of_edit();
        self.hooks.reloaded(cx, [&before.hooks, &self.settings.config.hooks], held, forgets_all);
        if forgets_all || before.hooks.verdict != self.settings.config.hooks.verdict {
            self.verdicts.forget_failure(cx.now);
        }
        if forgets_all || before.hooks.own_down != self.settings.config.hooks.own_down {
            self.changes.record(self.host.set_failed_hook(None));
        }
        self.changes.record(Changed::STATE.when(!forgets_all));
        if forgets_all {
            self.router_watch.forget();
        }
        let changed =
            self.router_watch.reloaded(cx.now, &before, &self.settings, &self.addresses, &self.peers);
        self.changes.record(changed);
    }

    /// Completes the active configuration.
    pub(super) fn interfaces_chosen(
        &mut self,
        cx: &mut Context<'_>,
        mut chosen: BTreeMap<IpAddr, Vec<String>>,
    ) {
        let mut config = self.settings.config.clone();
        for one in &mut config.addresses {
            // An address stays on an interface that exists, even if another fits better by now.
            let has_interface = one.interfaces.iter().any(|name| self.addresses.local().has_interface(name));
            if let Some(names) = chosen.remove(&one.address).filter(|_| !has_interface) {
                one.interfaces = names;
            }
        }
        if config != self.settings.config {
            self.reconfigure(cx, config, &FirstRuns::new());
        }
    }

    /// Passes each part its share of the configuration. Returns how many addresses were added and removed.
    pub(super) fn apply_config(&mut self, cx: &mut Context<'_>, first_runs: &FirstRuns) -> (u32, u32) {
        self.health.configure(cx, self.shutdown.is_releasing(), &self.settings, first_runs);
        self.assignment.configure(&self.settings.config);
        let (counts, changed) = self.addresses.configure(cx, &self.settings);
        self.changes.record(changed);
        counts
    }
}
