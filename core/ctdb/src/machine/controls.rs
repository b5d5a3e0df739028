//! Controls that this node is to answer: one table of all there are.

use alloc::boxed::Box;
use alloc::format;

use standin_base::bytes::Wire;
use standin_base::time::{Duration, Instant};

use super::super::context::Wake;
use super::super::control_answers::Answer;
use super::super::events::{CHECK_OUTPUT, Event, HOST_STATE, MOVES_OF};
use super::super::jobs::{Purpose, Reloader};
use super::super::notice::{By, FlagsCause, Notice, Oddity, Stop};
use super::super::pending_requests::Asker;
use super::super::public_addresses::Deleted;
use super::super::tunables::TUNABLES;
use super::super::types::{Capabilities, ControlFlags, NodeFlags, Opcode, RunState, SrvId};
use super::super::wire::{
    AllTunables, ControlRequest, NodeFlagChange, ReplyData, RequestData, Seconds, StatisticsList, Text,
    TunableNames, TunableSet, VnnMap, WireAddr,
};
use super::super::{control_answers, tunables};
use super::event_start::After;
use super::{Daemon, Out};

/// The asker, and what stands beside the payload.
#[derive(Clone, Copy, Debug)]
pub(super) struct Question {
    pub(super) asker: Asker,
    pub(super) flags: ControlFlags,
    /// What a client registers.
    pub(super) srvid: SrvId,
}

impl Question {
    /// The asker, if it waits for an answer.
    const fn wanting(self) -> Option<Asker> {
        if self.flags.contains(ControlFlags::NOREPLY) { None } else { Some(self.asker) }
    }
}

impl Daemon {
    /// A control addressed to us, in bytes.
    pub(super) fn control(&mut self, now: Instant, out: Out<'_>, asker: Asker, request: &ControlRequest<'_>) {
        // Looked at where it is: what was just written is slow to move.
        let read = request.decode_data();
        let Ok(data) = &read else {
            if let Asker::Node(pnn, _) = asker {
                out.notice(Notice::PacketRefused { pnn, why: Oddity::Payload { opcode: request.opcode } });
            }
            return self.reply_all(out, (!request.wants_no_reply()).then_some(asker), &Answer::REFUSED);
        };
        self.asked(now, out, Question { asker, flags: request.flags, srvid: request.srvid }, data);
    }

    /// A control addressed to us.
    pub(super) fn asked(&mut self, now: Instant, out: Out<'_>, question: Question, data: &RequestData) {
        if let Some(answer) = self.answer(now, out, question, data) {
            self.reply_all(out, question.wanting(), &answer);
        }
    }

    /// Every control there is, and who answers it; `None` if the answer comes later, or never. A new opcode
    /// that has no line here does not compile.
    #[expect(clippy::too_many_lines, reason = "a table, one line a control")]
    fn answer(
        &mut self,
        now: Instant,
        out: Out<'_>,
        question: Question,
        data: &RequestData,
    ) -> Option<Answer> {
        let asker = question.wanting();
        Some(match data {
            // What nodes ask each other in every round.
            RequestData::GetCapabilities => Answer::data(ReplyData::Capabilities(self.config.capabilities)),
            RequestData::GetNodemap => control_answers::node_map(&self.state, self.config.port),
            RequestData::GetRecMode => Answer::status(self.state.recovery_mode as i32),
            RequestData::GetVnnMap => Answer::data(ReplyData::VnnMap(VnnMap {
                generation: self.state.generation,
                map: self.state.vnn_map.clone(),
            })),

            // The daemon itself.
            RequestData::Ping => Answer::status(self.clients.count() as i32),
            RequestData::GetPid => Answer::status(self.config.pid.cast_signed()),
            RequestData::GetPnn => Answer::status(self.state.own().0 as i32),
            RequestData::GetRunState => Answer::data(ReplyData::RunState(self.state.runstate)),
            RequestData::Uptime => Answer::data(ReplyData::Uptime(self.uptime(now))),
            RequestData::EchoData(echo) => Answer::data(ReplyData::Echo(echo.clone())),
            RequestData::ProcessExists(pid) => self.process_asked(out, pid.0),
            RequestData::CheckPidSrvId(asked) => self.process_listens(*asked),
            RequestData::GetDebug => Answer::data(ReplyData::DebugLevel(self.config.debug_level)),
            RequestData::SetDebug(level) => {
                self.config.debug_level = *level;
                Answer::OK
            }
            RequestData::Statistics => Answer::data(ReplyData::Statistics(Box::new(self.statistics(now)))),
            RequestData::StatisticsReset => {
                self.counters.reset(now, self.state.recoveries);
                Answer::OK
            }
            RequestData::GetStatHistory => {
                Answer::data(ReplyData::StatisticsList(StatisticsList { entries: self.counters.past() }))
            }
            RequestData::DumpMemory => Answer::data(ReplyData::Raw(self.memory_report().into_bytes())),
            RequestData::Shutdown => {
                self.stop(now, out, Stop::Asked(self.by(question.asker)));
                return None;
            }

            // Tunables.
            RequestData::ListTunables => {
                let names = Text::from(tunables::list_text().as_str());
                Answer::data(ReplyData::TunableNames(TunableNames { names }))
            }
            RequestData::GetAllTunables => {
                let values = *self.config.tunables.values();
                Answer::data(ReplyData::AllTunables(Box::new(AllTunables(values))))
            }
            RequestData::GetTunable(wanted) => control_answers::tunable(&self.config, wanted),
            RequestData::SetTunable(wanted) => self.tunable_asked(out, wanted),

            // What a node may be and how it is.
            RequestData::SetLmasterRole(role) => self.set_role(Capabilities::LMASTER, role.0),
            RequestData::SetLeaderRole(role) => self.set_role(Capabilities::LEADER, role.0),
            RequestData::ModifyFlags(change) => self.flags_told(now, out, question, change),
            RequestData::DisableNode | RequestData::EnableNode => {
                self.timers.cancel(Wake::Enable);
                let disables = matches!(data, RequestData::DisableNode);
                self.own_flag_asked(out, question, NodeFlags::PERMANENTLY_DISABLED, disables)
            }
            RequestData::ContinueNode => {
                self.end_handover(now, out);
                self.own_flag_asked(out, question, NodeFlags::STOPPED, false)
            }
            RequestData::StopNode => return self.stop_asked(now, out, (asker, self.by(question.asker))),
            RequestData::SetBanState(ban) => {
                return self.ban_asked(now, out, *ban, (asker, self.by(question.asker)));
            }
            RequestData::GetBanState => Answer::data(ReplyData::BanState(self.ban_state())),
            RequestData::Startup => {
                self.tell_all_tickles(now, out);
                Answer::OK
            }

            // The nodes file.
            RequestData::GetNodesFile => {
                self.jobs.read_file(out, Purpose::ShowNodes(asker), &self.config.nodes_file);
                return None;
            }
            RequestData::ReloadNodesFile => {
                self.jobs.read_file(out, Purpose::Reload(Reloader::Control(asker)), &self.config.nodes_file);
                return None;
            }

            // Recoveries.
            RequestData::SetRecMode(mode) => return self.recovery_mode_asked(now, out, *mode, asker),
            RequestData::SetVnnMap(map) => self.vnn_map_asked(out, map),
            RequestData::GetReclockFile => match self.config.cluster_lock.as_deref() {
                Some(name) => Answer::data(ReplyData::Text(Text::from(name))),
                None => Answer::OK,
            },
            RequestData::StartRecovery => {
                self.start_recovery_asked(now, out, asker);
                return None;
            }
            RequestData::EndRecovery if !self.may_run(Event::Recovered) => Answer::REFUSED,
            RequestData::EndRecovery => {
                self.run_event(now, out, Event::Recovered, After::Recovered(asker));
                return None;
            }
            // A recovery daemon of its own would say so; ours cannot be missing.
            RequestData::RecdPing => Answer::OK,
            RequestData::RecdReclockLatency(waited) => {
                self.counters.lock_waited(waited.0);
                Answer::OK
            }

            // Takeover runs and public addresses.
            RequestData::GetPublicIps if question.flags.contains(ControlFlags::AVAILABLE_ONLY) => {
                Answer::data(ReplyData::PublicIps(self.offered()))
            }
            RequestData::GetPublicIps => Answer::data(ReplyData::PublicIps(self.addresses.known())),
            RequestData::GetPublicIpInfo(address) => match self.addresses.info(address.ip()) {
                Some(info) => Answer::data(ReplyData::PublicIpInfo(info)),
                None => Answer::REFUSED,
            },
            // Before it serves anything a node has nothing to prepare.
            RequestData::StartIpReallocate if self.state.runstate < RunState::Running => Answer::OK,
            RequestData::StartIpReallocate => {
                self.run_event(now, out, Event::StartIpReallocate, After::Reallocated(asker));
                return None;
            }
            RequestData::ReleaseIp(ip) => return self.release_asked(now, out, asker, ip),
            RequestData::TakeoverIp(ip) => return self.takeover_asked(now, out, asker, ip),
            RequestData::IpReallocated => {
                self.announce_kept(now, out);
                self.reallocation_asked(now, out, asker);
                return None;
            }
            RequestData::AddPublicIp(asked) if self.state.find(asked.address.ip()).is_some() => {
                Answer::failed("a node's own address cannot be public")
            }
            RequestData::AddPublicIp(asked) => {
                // This host may have it already.
                self.reconciler.mark(asked.address.ip());
                Answer::yes_or_no(self.addresses.add_asked(asked, &self.kernel).is_ok())
            }
            RequestData::DelPublicIp(asked) => {
                Answer::yes_or_no(self.addresses.delete(asked.address.ip()) != Deleted::Unknown)
            }
            RequestData::ReloadPublicIps => {
                let purpose = Purpose::ReloadAddresses(Reloader::Control(asker));
                self.jobs.read_file(out, purpose, &self.config.public_addresses_file);
                return None;
            }
            RequestData::GetIfaces => Answer::data(ReplyData::Interfaces(self.addresses.interfaces())),
            RequestData::SetIfaceLinkState(asked) => {
                Answer::yes_or_no(self.addresses.set_link_asked(asked).is_some())
            }
            RequestData::SendGratuitousArp(asked) => {
                self.gratuitous_arp_asked(now, out, asked);
                Answer::OK
            }

            // Clients' connections to public addresses.
            RequestData::TcpClient(connection) => {
                self.tcp_client_asked(now, out, question.asker, *connection)
            }
            RequestData::TcpAdd(connection) => {
                self.addresses.add_tickle(*connection, false);
                Answer::OK
            }
            RequestData::TcpAddDelayedUpdate(connection) => {
                Answer::yes_or_no(self.addresses.add_tickle(*connection, true))
            }
            RequestData::TcpRemove(connection) => {
                self.addresses.remove_tickle(connection);
                Answer::OK
            }
            RequestData::GetTcpTickleList(address) => match self.addresses.tickles(*address) {
                Some(list) => Answer::data(ReplyData::Tickles(list)),
                None => Answer::status(1),
            },
            RequestData::SetTcpTickleList(list) => {
                self.addresses.set_tickles(list);
                Answer::OK
            }

            // Server ids and tunnels, which only clients register.
            RequestData::RegisterSrvId
            | RequestData::DeregisterSrvId
            | RequestData::RegisterNotify(_)
            | RequestData::DeregisterNotify(_)
            | RequestData::TunnelRegister
            | RequestData::TunnelDeregister => self.registration_asked(question.asker, question.srvid, data),

            // Databases: as a node without any, or as one that rehearses.
            RequestData::DbAttach(_)
            | RequestData::DbAttachPersistent(_)
            | RequestData::DbAttachReplicated(_)
            | RequestData::GetDbMap
            | RequestData::GetDbName(_)
            | RequestData::GetDbPath(_)
            | RequestData::GetDbSeqNum(_)
            | RequestData::DbFreeze(_)
            | RequestData::DbThaw(_)
            | RequestData::DbTransactionStart(_)
            | RequestData::DbTransactionCommit(_)
            | RequestData::DbTransactionCancel(_)
            | RequestData::DbPull(_)
            | RequestData::WipeDatabase(_)
            | RequestData::DbPushStart(_)
            | RequestData::DbPushConfirm(_)
            | RequestData::DbSetHealthy(_)
            | RequestData::UpdateRecord(_)
            | RequestData::TryDeleteRecords(_)
            | RequestData::TraverseAll(_)
            | RequestData::TraverseAllExt(_) => {
                self.databases_asked(now, out, asker, data).unwrap_or(Answer::REFUSED)
            }
            // Nothing is frozen where there are none.
            RequestData::Freeze => Answer::OK,

            // What `standin` asks besides.
            RequestData::Raw { opcode: Opcode::NODE_REPORT, .. } => {
                self.jobs.read_file(out, Purpose::Report(asker), CHECK_OUTPUT);
                return None;
            }
            RequestData::Raw { opcode: Opcode::HOST_STATE, .. } => {
                self.jobs.read_file(out, Purpose::HostTells(asker), HOST_STATE);
                return None;
            }
            RequestData::Raw { opcode: Opcode::ADDRESS_MOVES, data } => match WireAddr::from_bytes(data) {
                Ok(address) => {
                    let name = format!("{MOVES_OF}{}", address.ip());
                    self.jobs.read_file(out, Purpose::HostTells(asker), &name);
                    return None;
                }
                Err(_) => Answer::REFUSED,
            },
            RequestData::Raw { opcode: Opcode::DISABLE_NODE_FOR, data } => match Seconds::from_bytes(data) {
                Ok(Seconds(seconds)) => {
                    self.timers.set(Wake::Enable, now + Duration::from_secs(seconds.into()));
                    self.own_flag_asked(out, question, NodeFlags::PERMANENTLY_DISABLED, true)
                }
                Err(_) => Answer::REFUSED,
            },

            // Sent by us only; for clients without a connection of ours; or of a version to come.
            RequestData::TraverseData(_)
            | RequestData::TcpClientDisconnected(_)
            | RequestData::TcpClientPassed(_)
            | RequestData::Raw { .. } => Answer::REFUSED,
        })
    }

    /// The asker, in a notice's words.
    fn by(&self, asker: Asker) -> By {
        match asker {
            Asker::Client(..) => By::Client,
            Asker::Node(pnn, _) => By::Node(pnn),
            Asker::Own(_) => By::Node(self.state.own()),
        }
    }

    fn tunable_asked(&mut self, out: Out<'_>, wanted: &TunableSet) -> Answer {
        let name = wanted.name.as_str().unwrap_or_default();
        let Some(tunable) = tunables::position(name).map(|at| &TUNABLES[at]) else { return Answer::REFUSED };
        self.set_tunable(out, tunable.name, wanted.value);
        Answer::status(i32::from(tunable.obsolete))
    }

    /// DISABLE_NODE and the like: a flag of our own.
    fn own_flag_asked(&mut self, out: Out<'_>, question: Question, flag: NodeFlags, on: bool) -> Answer {
        self.set_own_flag(out, flag, on, FlagsCause::Told(self.by(question.asker)));
        self.prompt();
        Answer::OK
    }

    /// MODIFY_FLAGS. A node owns its flags: what others say of ours is ignored, what they say of a node we
    /// have no connection to as well, and whether we are connected is ours alone to know.
    fn flags_told(
        &mut self,
        now: Instant,
        out: Out<'_>,
        question: Question,
        change: &NodeFlagChange,
    ) -> Answer {
        let Some(node) = self.state.node(change.pnn) else { return Answer::REFUSED };
        if !self.state.is_me(change.pnn) && node.is_connected() {
            let own = node.flags & NodeFlags::DISCONNECTED;
            let flags = own | (change.new - NodeFlags::DISCONNECTED);
            self.adopt_flags(now, out, change.pnn, flags, FlagsCause::Told(self.by(question.asker)));
        }
        Answer::OK
    }
}
