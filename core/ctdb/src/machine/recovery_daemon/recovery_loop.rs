//! The recovery loop: a look at the cluster, once a second, from every node.
//!
//! Read from the top: [`round_due`](RecoveryDaemon::round_due) asks for capabilities, then the addresses
//! of this node are checked; the leader goes on to node maps, flags, recovery modes and VNN maps,
//! and ends in a recovery, a takeover run, or nothing. (ctdbd's recovery daemon, step by step.)

use alloc::boxed::Box;
use alloc::vec::Vec;

use super::super::super::context::Wake;
use super::super::super::notice::{BanCause, Credit, FlagsCause, Notice, RecoveryStep, Trigger};
use super::super::super::pending_requests::{Gather, Task, Ticket};
use super::super::super::recovery_triggers::{self, Active, Due, Seen};
use super::super::super::self_messages::Heard;
use super::super::super::types::{Capabilities, NodeFlags, Pnn, RecoveryMode, SrvId};
use super::super::super::wire::{NodeFlagChange, NodeMap, ReplyData, RequestData, SrvIdMessage, VnnMap};
use super::rounds::Stage;
use super::takeover_run::{Over, Then};
use super::{Access, RecoveryDaemon};

/// Requests for a takeover run that wait at a time. (Our limit; more would be answered the same.)
const RUNS_MAX: usize = 1024;

impl RecoveryDaemon {
    pub(in super::super) fn round_due(&mut self, via: &mut Access<'_>) {
        self.rounds.started = via.now;
        via.daemon.remember_counts(via.now);
        self.rounds.inactive = via.daemon.state.own_flags().is_inactive();
        if self.election.on || self.election.is_forcing() {
            return self.end_round(via);
        }
        via.daemon.lead_again_if_alone(via.out);
        self.start_leader_timers(via);
        self.ban_misbehaving(via);
        if via.daemon.state.own_flags().is_inactive() {
            via.daemon.could_lead_since = via.daemon.state.time_of_day(via.now);
            if via.daemon.state.recovery_mode == RecoveryMode::Normal {
                via.daemon.set_recovery_mode(via.now, via.out, RecoveryMode::Active, true);
            }
            return self.end_round(via);
        }
        let me = via.daemon.state.own();
        let own = via.daemon.config.capabilities;
        if let Some(node) = via.daemon.state.node_mut(me) {
            node.capabilities = own;
        }
        via.daemon.look_for_databases(via.now, via.out);
        let gather = via.ask_others(Pnn::BROADCAST_ACTIVE, &RequestData::GetCapabilities);
        self.rounds.stage = Stage::Capabilities(gather);
        self.next_stage_if_complete(via);
    }

    /// An answer to something the loop has asked.
    pub(super) fn round_answer(&mut self, via: &mut Access<'_>, from: Pnn, ticket: Ticket, heard: Heard) {
        let is_mode = matches!(self.rounds.stage, Stage::Modes(..));
        let failed =
            if is_mode { RecoveryMode::try_from(heard.status as u32).is_err() } else { heard.is_failure() };
        if !self.rounds.stage.gather().is_some_and(|gather| gather.takes(ticket, from, failed)) {
            return;
        }
        match &mut self.rounds.stage {
            Stage::Resting => {}
            Stage::Capabilities(_) => via.daemon.capabilities_heard(from, &heard),
            Stage::NodeMaps(_, differing) => {
                if let ReplyData::NodeMap(map) = heard.data
                    && !via.daemon.state.agrees_with(&map)
                {
                    differing.push((from, map));
                }
            }
            Stage::Modes(_, active) => {
                if heard.status == RecoveryMode::Active as i32 {
                    active.get_or_insert(from);
                }
            }
            Stage::Maps(_, seen) => {
                if let ReplyData::VnnMap(map) = heard.data
                    && map != seen.vnn_map
                    && let Some(node) = seen.active.iter_mut().find(|node| node.pnn == from)
                {
                    node.vnn_map = Some(map);
                }
            }
            Stage::Recovery(_) => self.recovery_heard(via, from, &heard),
            Stage::Takeover(_) => self.takeover_heard(via, from, ticket, heard, failed),
        }
        self.next_stage_if_complete(via);
    }

    #[inline]
    fn next_stage_if_complete(&mut self, via: &mut Access<'_>) {
        // After nearly every answer there are others to come.
        if self.rounds.stage.is_complete() {
            self.next_stages(via);
        }
    }

    #[inline(never)]
    fn next_stages(&mut self, via: &mut Access<'_>) {
        while self.rounds.stage.is_complete() {
            match core::mem::take(&mut self.rounds.stage) {
                Stage::Resting => return,
                Stage::Capabilities(gather) => self.capabilities_known(via, &gather),
                Stage::NodeMaps(gather, differing) => self.node_maps_known(via, &gather, &differing),
                Stage::Modes(gather, active) => self.modes_known(via, &gather, active),
                Stage::Maps(gather, seen) => self.maps_known(via, &gather, &seen),
                Stage::Recovery(recovery) => {
                    if self.recovery_step(via, *recovery) {
                        self.run_takeover(via, Then::EndRecovery);
                    }
                }
                Stage::Takeover(takeover) => {
                    let over = self.takeover_step(via, *takeover);
                    self.takeover_over(via, over);
                }
            }
        }
    }

    fn capabilities_known(&mut self, via: &mut Access<'_>, gather: &Gather) {
        if gather.has_failed() {
            return self.end_round(via);
        }
        if via.daemon.state.recovery_mode == RecoveryMode::Normal {
            if !via.daemon.state.is_leader() {
                self.rounds.runs_wanted.clear();
                self.hand_over_balancing(via);
            }
            via.daemon.check_addresses(via.now, via.out);
        }
        if !via.daemon.state.is_leader() {
            return self.end_round(via);
        }
        let gather = via.ask_others(Pnn::BROADCAST_CONNECTED, &RequestData::GetNodemap);
        self.rounds.stage = Stage::NodeMaps(gather, Vec::new());
    }

    fn node_maps_known(&mut self, via: &mut Access<'_>, gather: &Gather, differing: &[(Pnn, NodeMap)]) {
        if gather.has_failed() {
            for &pnn in &gather.failed {
                self.credit(via, pnn, 1, Credit::Unreachable);
            }
            return self.end_round(via);
        }
        self.sync_flags(via, differing);
        let me = via.daemon.state.own();
        let numbers_differ =
            |map: &NodeMap| !map.nodes.iter().map(|entry| entry.pnn).eq(via.daemon.state.all());
        let numbers = |map: &NodeMap| map.nodes.iter().map(|entry| entry.pnn).collect();
        let others = differing.iter().filter(|(_, map)| numbers_differ(map));
        self.rounds.other_lines = others.map(|(pnn, map)| (*pnn, numbers(map))).collect();
        let gather = via.ask_others(Pnn::BROADCAST_ACTIVE, &RequestData::GetRecMode);
        let own = (via.daemon.state.recovery_mode == RecoveryMode::Active).then_some(me);
        self.rounds.stage = Stage::Modes(gather, own);
    }

    /// Every node knows its own flags best: the leader believes them and tells all nodes.
    fn sync_flags(&mut self, via: &mut Access<'_>, differing: &[(Pnn, NodeMap)]) {
        let silent = NodeFlags::DISCONNECTED;
        for pnn in via.daemon.state.all() {
            let place = pnn.0 as usize;
            let own =
                differing.iter().find(|(from, _)| *from == pnn).and_then(|(_, map)| map.nodes.get(place));
            let Some(node) = via.daemon.state.node(pnn).copied() else { continue };
            let mut push = false;
            let mut flags = node.flags;
            if let Some(own) = own.filter(|_| node.is_connected()) {
                flags = own.flags - silent;
                push = flags != node.flags;
            }
            push |= differing.iter().filter(|(from, _)| *from != pnn).any(|(_, map)| {
                let seen = map.nodes.get(place).map(|entry| entry.flags);
                seen.is_some_and(|seen| !seen.contains(silent) && seen != flags - silent)
            });
            if push && node.is_connected() {
                via.daemon.adopt_flags(via.now, via.out, pnn, flags, FlagsCause::Itself);
                let change = RequestData::ModifyFlags(NodeFlagChange { pnn, new: flags, old: flags });
                via.daemon.ask(via.now, via.out, &via.daemon.state.others(), &change, Task::Unread);
            }
        }
    }

    fn modes_known(&mut self, via: &mut Access<'_>, gather: &Gather, in_recovery: Option<Pnn>) {
        let (state, other_lines) = (&via.daemon.state, &self.rounds.other_lines);
        let node = |pnn: Pnn| Active {
            pnn,
            capabilities: state.node(pnn).map_or_else(Capabilities::empty, |node| node.capabilities),
            mode: (in_recovery == Some(pnn)).then_some(RecoveryMode::Active),
            lines: other_lines.iter().find(|(from, _)| *from == pnn).map(|(_, lines)| lines.clone()),
            vnn_map: None,
        };
        let seen = Seen {
            me: state.own(),
            unfinished: self.rounds.unfinished,
            without_lock: via.daemon.config.cluster_lock.is_some() && !self.election.holds_lock(),
            recoveries_off: via.daemon.timers.at(Wake::RecoveriesOn).is_some(),
            lines: state.nodes.len() as u32,
            vnn_map: VnnMap { generation: state.generation, map: state.vnn_map.clone() },
            active: state.active().map(node).collect(),
        };
        let known = recovery_triggers::trigger(&seen).is_some();
        if gather.has_failed() && !known {
            return self.end_round(via);
        }
        if seen.recoveries_off || known {
            return self.judged(via, &seen);
        }
        let gather = via.ask_others(Pnn::BROADCAST_ACTIVE, &RequestData::GetVnnMap);
        self.rounds.stage = Stage::Maps(gather, Box::new(seen));
    }

    fn maps_known(&mut self, via: &mut Access<'_>, gather: &Gather, seen: &Seen) {
        if gather.has_failed() && recovery_triggers::trigger(seen).is_none() {
            return self.end_round(via);
        }
        self.judged(via, seen);
    }

    fn judged(&mut self, via: &mut Access<'_>, seen: &Seen) {
        if !via.daemon.state.is_leader() {
            return self.end_round(via);
        }
        if let Some((trigger, culprit)) = recovery_triggers::trigger(seen) {
            if let Some(culprit) = culprit {
                self.credit(via, culprit, 1, Credit::Recovery);
            }
            return self.recover(via, trigger);
        }
        let changed = via.daemon.changed && via.daemon.config.fixes.run_after_change;
        let due = Due {
            runs_off: via.daemon.timers.at(Wake::TakeoverRunsOn).is_some(),
            requested: changed
                || self.rounds.balance_at.is_some_and(|at| at <= via.now)
                || !self.rounds.runs_wanted.is_empty(),
            last_failed: self.rounds.run_failed,
        };
        if recovery_triggers::wants_takeover(due) {
            let asked = core::mem::take(&mut self.rounds.runs_wanted);
            return self.run_takeover(via, Then::Answer(asked));
        }
        self.end_round(via);
    }

    /// Begins a recovery, if this node may lead one.
    fn recover(&mut self, via: &mut Access<'_>, trigger: Trigger) {
        self.rounds.unfinished = true;
        if via.daemon.timers.at(Wake::RecoveriesOn).is_some() || self.election.on {
            return self.end_round(via);
        }
        self.ban_misbehaving(via);
        if via.daemon.state.own_flags().is_inactive() {
            return self.end_round(via);
        }
        via.out.notice(Notice::RecoveryStarted(trigger));
        if let Trigger::OtherNodes(pnn) = trigger {
            via.daemon.nodes_differ(via.now, via.out, pnn, None);
        }
        self.rounds.worked = via.now;
        if via.daemon.config.cluster_lock.is_none() || self.election.holds_lock() {
            return self.begin_recovery(via);
        }
        via.out.notice(Notice::RecoveryFailed { step: RecoveryStep::Begin, pnn: None });
        via.daemon.ban_self(via.now, via.out, BanCause::RecoveryLock);
        // Where bans are off it would lead without the lock for ever, and the cluster not recover.
        if via.daemon.config.fixes.holder_leads && !via.daemon.state.own_flags().is_inactive() {
            self.force_election(via);
        }
        self.end_round(via);
    }

    fn run_takeover(&mut self, via: &mut Access<'_>, then: Then) {
        let over = self.begin_takeover(via, then);
        self.takeover_over(via, over);
    }

    /// What a takeover run was for goes on, if the run is over.
    fn takeover_over(&mut self, via: &mut Access<'_>, over: Option<Over>) {
        match over {
            None => {}
            Some(Over { then: Then::EndRecovery, .. }) => self.end_recovery(via),
            Some(Over { then: Then::Answer(asked), well }) => {
                self.answer_all(via, asked, well);
                self.end_round(via);
            }
        }
    }

    /// A takeover run is asked for; only the leader acts. A node that may be about to get the cluster lock keeps the
    /// request: `ctdb stop` sends one just as the stopped leader releases the lock, and would repeat it only after 10 s.
    pub(super) fn takeover_wanted(&mut self, via: &mut Access<'_>, asked: SrvIdMessage) {
        let leads = via.daemon.state.is_leader();
        let may_lead =
            via.daemon.config.fixes.run_after_change && self.election.wants_lock() && asked.srvid != SrvId(0);
        let is_new = self.rounds.runs_wanted.len() < RUNS_MAX && !self.rounds.runs_wanted.contains(&asked);
        if is_new && (leads || may_lead) {
            self.rounds.runs_wanted.push(asked);
        }
        if leads {
            via.out.notice(Notice::TakeoverRequested { by: asked.pnn });
            self.prompt(via);
        }
    }
}
