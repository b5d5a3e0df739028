//! A recovery, as the leader runs it: one step after the other, every node of the step at once.
//!
//! We keep no databases. Unless told that it shall recover those of others (`restoring`), a leader
//! that finds one at another node gives the recovery up, and leading as well, while such a node takes
//! part and may lead.

use alloc::boxed::Box;
use alloc::vec::Vec;

use standin_base::time::Duration;

use super::super::super::config::Databases;
use super::super::super::context::Wake;
use super::super::super::notice::{Notice, RecoveryStep};
use super::super::super::pending_requests::{Gather, Task};
use super::super::super::plant::Plant;
use super::super::super::self_messages::Heard;
use super::super::super::types::{Capabilities, Generation, Pnn, RecoveryMode};
use super::super::super::wire::{MessageData, NodeFlagChange, ReplyData, RequestData, VnnMap};
use super::database_recovery::{Progress, Restoring};
use super::rounds::Stage;
use super::{Access, RecoveryDaemon};

/// A recovery under way.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Recovery {
    pub(super) gather: Gather,
    step: RecoveryStep,
    /// The nodes that say of themselves that they are active.
    pub(super) participants: Vec<Pnn>,
    /// The nodes that have a database, in the order of their answers.
    keepers: Vec<Pnn>,
    pub(super) generation: Generation,
    pub(super) restoring: Restoring,
}

impl Recovery {
    pub(super) const fn step(&self) -> RecoveryStep {
        self.step
    }
}

impl RecoveryDaemon {
    pub(super) fn begin_recovery(&mut self, via: &mut Access<'_>) {
        let me = via.daemon.state.own();
        let others: Vec<_> = via.daemon.state.active().filter(|&pnn| pnn != me).collect();
        self.rounds.stage = Stage::Recovery(Box::new(Recovery {
            gather: via.daemon.ask(via.now, via.out, &others, &RequestData::GetCapabilities, Task::Round),
            step: RecoveryStep::Roles,
            participants: Vec::new(),
            keepers: Vec::new(),
            generation: Generation::INVALID,
            restoring: Restoring::default(),
        }));
    }

    fn enter(&mut self, step: RecoveryStep, recovery: Recovery) {
        self.rounds.stage = Stage::Recovery(Box::new(Recovery { step, ..recovery }));
    }

    /// Begins a step in which every participant is asked the same.
    fn ask_all(&mut self, via: &mut Access<'_>, recovery: Recovery, step: RecoveryStep, data: &RequestData) {
        let how = via.asking_for(via.daemon.config.tunables.recover_timeout());
        let gather = via.ask_each(&recovery.participants, data, how);
        self.enter(step, Recovery { gather, ..recovery });
    }

    /// An answer within a recovery; the gathering has counted it.
    pub(super) fn recovery_heard(&mut self, via: &mut Access<'_>, from: Pnn, heard: &Heard) {
        let Stage::Recovery(recovery) = &mut self.rounds.stage else { return };
        match (recovery.step, &heard.data) {
            (RecoveryStep::Roles | RecoveryStep::Capabilities, ReplyData::Capabilities(_)) => {
                via.daemon.capabilities_heard(from, heard);
            }
            (RecoveryStep::NodeMaps, ReplyData::NodeMap(map)) => {
                let own = map.nodes.get(from.0 as usize);
                if own.is_some_and(|own| !own.flags.is_inactive()) {
                    recovery.participants.push(from);
                }
            }
            (RecoveryStep::Databases, ReplyData::DbMap(map)) if !map.databases.is_empty() => {
                recovery.keepers.push(from);
                if !recovery.restoring.note(from, map) {
                    recovery.gather.failed.push(from);
                }
                via.daemon.databases_heard(via.out, from, heard);
            }
            (RecoveryStep::Data, data) => {
                let fits = heard.is_failure() || recovery.restoring.accepts(from, data);
                if !fits {
                    recovery.gather.failed.push(from);
                }
            }
            _ => {}
        }
    }

    /// Every answer of a step is in: the next one. True after the last: what is left is a takeover run.
    pub(super) fn recovery_step(&mut self, via: &mut Access<'_>, mut recovery: Recovery) -> bool {
        if recovery.step == RecoveryStep::Data {
            let progress = self.next_database_step(via, &mut recovery);
            self.databases_go_on(via, recovery, progress);
            return false;
        }
        let forgiven = |pnn: &Pnn| {
            recovery.step == RecoveryStep::Flags
                && via.daemon.state.node(*pnn).is_some_and(|node| node.flags.is_inactive())
        };
        if let Some(&pnn) = recovery.gather.failed.iter().find(|pnn| !forgiven(pnn)) {
            self.recovery_failed(via, recovery.step, Some(pnn));
            return false;
        }
        match recovery.step {
            RecoveryStep::Begin | RecoveryStep::Roles => {
                recovery.gather = self.flags_to_all(via);
                self.enter(RecoveryStep::Flags, recovery);
            }
            RecoveryStep::Flags => {
                recovery.participants.push(via.daemon.state.own());
                let how = via.asking_for(via.daemon.config.tunables.recover_timeout());
                recovery.gather = via.ask_each(&via.daemon.state.others(), &RequestData::GetNodemap, how);
                self.enter(RecoveryStep::NodeMaps, recovery);
            }
            RecoveryStep::NodeMaps => {
                recovery.participants.sort_unstable();
                self.ask_all(via, recovery, RecoveryStep::Capabilities, &RequestData::GetCapabilities);
            }
            RecoveryStep::Capabilities => {
                self.ask_all(via, recovery, RecoveryStep::Databases, &RequestData::GetDbMap);
            }
            RecoveryStep::Databases => {
                if recovery.keepers.is_empty() {
                    via.daemon.databases_missing(via.out);
                }
                if let Some(&pnn) = recovery.keepers.first()
                    && via.daemon.config.databases == Databases::None
                    && via.daemon.leave_leading_to(via.out, &recovery.keepers)
                {
                    self.recovery_failed(via, RecoveryStep::Databases, Some(pnn));
                    return false;
                }
                let active = RequestData::SetRecMode(RecoveryMode::Active);
                self.ask_all(via, recovery, RecoveryStep::Active, &active);
            }
            RecoveryStep::Active => {
                self.ask_all(via, recovery, RecoveryStep::Start, &RequestData::StartRecovery);
            }
            RecoveryStep::Start => {
                recovery.generation = self.new_generation(via);
                let map = self.new_vnn_map(via, &recovery);
                self.ask_all(via, recovery, RecoveryStep::VnnMap, &RequestData::SetVnnMap(map));
            }
            RecoveryStep::VnnMap | RecoveryStep::Data => {
                let progress = self.next_database(via, &mut recovery);
                self.databases_go_on(via, recovery, progress);
            }
            RecoveryStep::Normal => {
                self.ask_all(via, recovery, RecoveryStep::End, &RequestData::EndRecovery);
            }
            RecoveryStep::End => {
                let Recovery { generation, participants, .. } = recovery;
                via.out.notice(Notice::RecoveryFinished { generation, nodes: participants.len() as u32 });
                return true;
            }
        }
        false
    }

    /// Databases are being recovered, or that is over.
    fn databases_go_on(&mut self, via: &mut Access<'_>, recovery: Recovery, progress: Progress) {
        match progress {
            Progress::UnderWay => self.enter(RecoveryStep::Data, recovery),
            Progress::Recovered => {
                let normal = RequestData::SetRecMode(RecoveryMode::Normal);
                self.ask_all(via, recovery, RecoveryStep::Normal, &normal);
            }
            Progress::Failed(pnn) => self.recovery_failed(via, RecoveryStep::Data, pnn),
        }
    }

    /// The leader's view of every connected node's flags, to every connected node.
    fn flags_to_all(&mut self, via: &mut Access<'_>) -> Gather {
        let nodes: Vec<_> = via.daemon.state.connected().collect();
        let others = via.daemon.state.others();
        let how = via.daemon.asking(Task::Round);
        for &pnn in &nodes {
            let flags = via.daemon.state.node(pnn).map_or_else(Default::default, |node| node.flags);
            let change = RequestData::ModifyFlags(NodeFlagChange { pnn, new: flags, old: flags });
            via.ask_each(&others, &change, how);
        }
        Gather::new(how.ticket.serial, (nodes.len() * others.len()) as u32)
    }

    /// Random, but neither invalid nor the present one.
    fn new_generation(&mut self, via: &Access<'_>) -> Generation {
        loop {
            let drawn = Generation(self.rng.bits() as u32);
            if drawn != Generation::INVALID && drawn != via.daemon.state.generation && drawn.0 != 0 {
                return drawn;
            }
        }
    }

    /// Where no node is a location master, one that keeps data stands in, else this one.
    fn new_vnn_map(&self, via: &Access<'_>, recovery: &Recovery) -> VnnMap {
        let Recovery { participants, generation, keepers, .. } = recovery;
        let is_master = |pnn: &Pnn| {
            via.daemon.state.node(*pnn).is_some_and(|node| node.capabilities.contains(Capabilities::LMASTER))
        };
        let mut map: Vec<_> = participants.iter().copied().filter(is_master).collect();
        if map.is_empty() {
            map.push(keepers.first().copied().unwrap_or(via.daemon.state.own()));
        }
        VnnMap { generation: *generation, map }
    }

    /// The takeover run after a recovery is over, well or not.
    pub(super) fn end_recovery(&mut self, via: &mut Access<'_>) {
        via.daemon.tell(via.out, Pnn::BROADCAST_CONNECTED, &MessageData::Reconfigure);
        self.rounds.unfinished = false;
        self.rounds.culprits.clear();
        let pause = via.daemon.config.tunables.rerecovery_timeout();
        if pause > Duration::ZERO && !via.daemon.config.plants.has(Plant::NoRerecoveryPause) {
            via.daemon.timers.set(Wake::RecoveriesOn, via.now + pause);
        }
        self.end_round(via);
    }

    pub(super) fn recovery_failed(&mut self, via: &mut Access<'_>, step: RecoveryStep, pnn: Option<Pnn>) {
        via.out.notice(Notice::RecoveryFailed { step, pnn });
        self.end_round(via);
    }
}
