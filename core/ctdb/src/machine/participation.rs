//! Whether this node takes part: flags, recovery mode, bans, stops, and what they do to its addresses.

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::machine::JobId;
use standin_base::time::{Duration, Instant};

use super::super::context::Wake;
use super::super::control_answers::Answer;
use super::super::notice::{BanCause, By, DropCause, FlagsCause, Notice};
use super::super::pending_requests::Asker;
use super::super::plant::Plant;
use super::super::types::{Generation, NodeFlags, Pnn, RecoveryMode, RunState};
use super::super::wire::BanState;
use super::{Daemon, Out};

/// How long a leader delays its stop or ban while its addresses move: half of the `ctdb` tool's timeout.
const HANDOVER_MAX: Duration = Duration::from_secs(5);

/// What keeps this node from taking part, and what is being done about it.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Standing {
    /// The length of the ban in force; 0 for none.
    pub(super) ban_seconds: u32,
    dropping: Option<Dropping>,
    /// Requests that wait until addresses that go by leases are gone.
    #[cfg_attr(feature = "serde", serde(default))]
    leaves: Vec<Asker>,
    /// A recovery lasts too long: what is under way here goes as soon as it has come.
    pub(super) gave_up: bool,
    /// Requests for normal mode that wait for news of the lock.
    pub(super) lock_check: Option<(JobId, Vec<Asker>)>,
    /// A stop or ban that waits until other nodes have this leader's addresses.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) handover: Option<Handover>,
    /// This node has become inactive during this input: if it leads, another node has to.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) steps_down: bool,
}

/// A request to stop or ban the leader.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Handover {
    /// The length of the ban; none for a stop.
    ban_seconds: Option<u32>,
    asker: Option<Asker>,
    by: By,
    /// A takeover run has ended, and left this node no address.
    pub(super) moved: bool,
}

/// All addresses are being given up, one after the other.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Dropping {
    cause: DropCause,
    left: VecDeque<IpAddr>,
    /// Requests that wait for the end.
    askers: Vec<Asker>,
}

impl Standing {
    /// Whether addresses are being given up just now.
    pub(super) const fn is_dropping(&self) -> bool {
        self.dropping.is_some()
    }
}

impl Daemon {
    fn set_flags(&mut self, out: Out<'_>, pnn: Pnn, to: NodeFlags, cause: FlagsCause) {
        let Some(node) = self.state.node_mut(pnn) else { return };
        let from = core::mem::replace(&mut node.flags, to);
        if from != to {
            out.notice(Notice::FlagsChanged { pnn, from, to, cause });
        }
    }

    pub(super) fn set_own_flag(&mut self, out: Out<'_>, flag: NodeFlags, on: bool, cause: FlagsCause) {
        let mut flags = self.state.own_flags();
        flags.set(flag, on);
        self.set_flags(out, self.state.own(), flags, cause);
    }

    /// This node follows that leader, or none; false if it did already.
    pub(super) fn set_leader(&mut self, now: Instant, out: Out<'_>, to: Option<Pnn>) -> bool {
        let from = core::mem::replace(&mut self.state.leader, to);
        if from != to {
            out.notice(Notice::LeaderChanged { from, to });
            self.state.former_leader = from.or(self.state.former_leader);
            self.state.leader_since = now;
        }
        from != to
    }

    /// Another node's flags are these. A node that becomes well while we start forces a recovery.
    pub(super) fn adopt_flags(
        &mut self,
        now: Instant,
        out: Out<'_>,
        pnn: Pnn,
        flags: NodeFlags,
        cause: FlagsCause,
    ) {
        if self.state.node(pnn).is_none_or(|node| node.flags == flags) {
            return;
        }
        self.set_flags(out, pnn, flags, cause);
        let recovered = self.config.fixes.calm_start && self.state.generation != Generation::INVALID;
        if flags.is_empty() && self.state.runstate <= RunState::Startup && !recovered {
            self.set_recovery_mode(now, out, RecoveryMode::Active, false);
        }
        self.prompt();
    }

    pub(super) fn set_recovery_mode(&mut self, now: Instant, out: Out<'_>, to: RecoveryMode, timed: bool) {
        if to == RecoveryMode::Normal {
            self.timers.cancel(Wake::DropAll);
            self.standing.gave_up = false;
        }
        if core::mem::replace(&mut self.state.recovery_mode, to) == to {
            return;
        }
        out.notice(Notice::RecoveryModeChanged { to });
        let timed = timed && !self.config.plants.has(Plant::DropAllForgotten);
        if to == RecoveryMode::Active && timed {
            self.timers.set(Wake::DropAll, now + self.config.tunables.recovery_drop_all_ips());
        }
    }

    /// SET_BAN_STATE; answered late if addresses have to go first.
    pub(super) fn ban_asked(
        &mut self,
        now: Instant,
        out: Out<'_>,
        ban: BanState,
        (asker, by): (Option<Asker>, By),
    ) -> Option<Answer> {
        if !self.state.is_me(ban.pnn) {
            return Some(Answer::failed("that is another node's ban"));
        }
        self.end_handover(now, out);
        if ban.seconds == 0 {
            self.unban(out, FlagsCause::Told(by));
            return Some(Answer::OK);
        }
        if !self.config.tunables.enable_bans() {
            return Some(Answer::OK);
        }
        if self.begin_handover(now, out, Some(ban.seconds), (asker, by)) {
            return None;
        }
        let was = self.state.own_flags().contains(NodeFlags::BANNED);
        self.ban(now, out, ban.seconds, BanCause::Told(by), asker);
        was.then_some(Answer::OK)
    }

    pub(super) fn ban_self(&mut self, now: Instant, out: Out<'_>, cause: BanCause) {
        let seconds = self.config.tunables.recovery_ban_period().as_secs() as u32;
        self.ban(now, out, seconds, cause, None);
    }

    /// Bans this node, or begins its ban anew. `asker` is answered once the addresses are gone,
    /// unless it was banned before.
    fn ban(&mut self, now: Instant, out: Out<'_>, seconds: u32, cause: BanCause, asker: Option<Asker>) {
        if !self.config.tunables.enable_bans() {
            return self.reply_all(out, asker, &Answer::OK);
        }
        let was = self.state.own_flags().contains(NodeFlags::BANNED);
        out.notice(Notice::Banned { seconds, cause });
        self.standing.ban_seconds = seconds;
        if !self.config.plants.has(Plant::BanUnending) {
            self.timers.set(Wake::BanEnd, now + Duration::from_secs(seconds.into()));
        }
        self.set_own_flag(out, NodeFlags::BANNED, true, FlagsCause::Ban);
        if !was {
            self.become_inactive(now, out, asker);
        }
    }

    /// The ban is over: by its timer, or by an operator.
    pub(super) fn unban(&mut self, out: Out<'_>, cause: FlagsCause) {
        self.timers.cancel(Wake::BanEnd);
        self.standing.ban_seconds = 0;
        if self.state.own_flags().contains(NodeFlags::BANNED) {
            out.notice(Notice::Unbanned);
            self.set_own_flag(out, NodeFlags::BANNED, false, cause);
        }
    }

    /// How long this node is banned for, as GET_BAN_STATE tells it.
    pub(super) fn ban_state(&self) -> BanState {
        BanState { pnn: self.state.me.unwrap_or(Pnn::UNKNOWN), seconds: self.standing.ban_seconds }
    }

    /// STOP_NODE; answered when the addresses are gone.
    pub(super) fn stop_asked(
        &mut self,
        now: Instant,
        out: Out<'_>,
        (asker, by): (Option<Asker>, By),
    ) -> Option<Answer> {
        self.end_handover(now, out);
        if self.state.own_flags().contains(NodeFlags::STOPPED) {
            return Some(Answer::OK);
        }
        if !self.begin_handover(now, out, None, (asker, by)) {
            self.stop_node(now, out, asker, by);
        }
        None
    }

    fn stop_node(&mut self, now: Instant, out: Out<'_>, asker: Option<Asker>, by: By) {
        self.set_own_flag(out, NodeFlags::STOPPED, true, FlagsCause::Told(by));
        self.become_inactive(now, out, asker);
    }

    /// Delays a stop or ban of the leader until it has moved its addresses: the next leader may be a ctdbd, which needs
    /// a second or more. False if there is nothing to move, or no node to move it to.
    fn begin_handover(
        &mut self,
        now: Instant,
        out: Out<'_>,
        ban_seconds: Option<u32>,
        (asker, by): (Option<Asker>, By),
    ) -> bool {
        let (state, config, held) = (&self.state, &self.config, self.addresses.held());
        let by_runs = config.fixes.run_after_change && !config.failover_disabled && !self.rules.are_leases();
        let leads =
            state.is_leader() && !state.own_flags().is_inactive() && state.runstate == RunState::Running;
        let has_taker = state.active().any(|pnn| !state.is_me(pnn) && !state.is_unfit(pnn));
        if held == 0 || !by_runs || !leads || !has_taker || config.plants.has(Plant::StopsWithoutHandover) {
            return false;
        }
        out.notice(Notice::HandingOver { held, ban: ban_seconds.is_some() });
        self.standing.handover = Some(Handover { ban_seconds, asker, by, moved: false });
        self.timers.set(Wake::HandOver, now + HANDOVER_MAX);
        self.ask_for_takeover(out);
        true
    }

    /// Carries out the stop or ban that was delayed, if any. Later requests call this first, to keep their order.
    pub(super) fn end_handover(&mut self, now: Instant, out: Out<'_>) {
        let Some(Handover { ban_seconds, asker, by, .. }) = self.standing.handover.take() else { return };
        self.timers.cancel(Wake::HandOver);
        let Some(seconds) = ban_seconds else { return self.stop_node(now, out, asker, by) };
        let was = self.state.own_flags().contains(NodeFlags::BANNED);
        self.ban(now, out, seconds, BanCause::Told(by), asker.filter(|_| !was));
        self.reply_all(out, asker.filter(|_| was), &Answer::OK);
    }

    fn become_inactive(&mut self, now: Instant, out: Out<'_>, asker: Option<Asker>) {
        self.standing.steps_down = self.config.fixes.run_after_change;
        self.state.generation = Generation::INVALID;
        self.set_recovery_mode(now, out, RecoveryMode::Active, false);
        if self.config.plants.has(Plant::KeptWhenInactive) {
            return self.reply_all(out, asker, &Answer::OK);
        }
        self.drop_all(now, out, DropCause::Inactive, asker);
        self.prompt();
    }

    /// Gives up every public address, one after the other.
    pub(super) fn drop_all(&mut self, now: Instant, out: Out<'_>, cause: DropCause, asker: Option<Asker>) {
        // The `shutdown` event does so itself.
        if self.config.failover_disabled || self.state.runstate == RunState::Shutdown {
            return self.reply_all(out, asker, &Answer::OK);
        }
        if self.rules.are_leases() {
            // This node offers none from now on, and its leader moves them: the asker hears when they are gone.
            if cause == DropCause::Inactive {
                self.standing.leaves.extend(asker);
                self.answer_once_empty(out);
            }
            return;
        }
        out.notice(Notice::DroppingAll { cause, held: self.addresses.held() });
        self.standing.gave_up |= cause == DropCause::RecoveryTooLong;
        let left = self.addresses.to_drop().into();
        match &mut self.standing.dropping {
            Some(dropping) => dropping.askers.extend(asker),
            None => {
                self.standing.dropping = Some(Dropping { cause, left, askers: asker.into_iter().collect() });
                self.drop_next(now, out);
            }
        }
    }

    /// Requests that had this node give up its addresses by leases are answered once it has none.
    pub(super) fn answer_once_empty(&mut self, out: Out<'_>) {
        if !self.standing.leaves.is_empty() && self.addresses.held() == 0 {
            let askers = core::mem::take(&mut self.standing.leaves);
            self.reply_all(out, askers, &Answer::OK);
        }
    }

    /// The next address to give up; after the last one the askers are answered.
    pub(super) fn drop_next(&mut self, now: Instant, out: Out<'_>) {
        let active = !self.state.own_flags().is_inactive();
        let normal = self.state.recovery_mode == RecoveryMode::Normal;
        while let Some(dropping) = &mut self.standing.dropping {
            let over = match dropping.cause {
                DropCause::Inactive => active,
                DropCause::RecoveryTooLong => normal,
            };
            if over {
                dropping.left.clear();
            }
            let Some(address) = dropping.left.pop_front() else {
                let askers = core::mem::take(&mut dropping.askers);
                self.standing.dropping = None;
                self.reply_all(out, askers, &Answer::OK);
                return self.answer_conflicts(out);
            };
            if self.begin_drop(now, out, address) {
                return;
            }
        }
    }

    /// The sender of the TAKEOVER_IP that banned us is answered once the addresses are gone.
    pub(super) fn answer_conflicts(&mut self, out: Out<'_>) {
        if !self.standing.is_dropping() {
            let askers = core::mem::take(&mut self.conflicts);
            self.reply_all(out, askers, &Answer::REFUSED);
        }
    }
}
