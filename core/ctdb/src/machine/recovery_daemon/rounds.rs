//! What the rounds of the recovery loop, recoveries and takeover runs share: when the next round begins, how
//! nodes are asked, and whose fault it was if something failed.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::sorted::SortedSet;
use standin_base::time::{Duration, Instant};

use super::super::super::ban_credits::Culprits;
use super::super::super::context::Wake;
use super::super::super::notice::{BanCause, By, Credit, Notice};
use super::super::super::pending_requests::{Gather, Task};
use super::super::super::recovery_triggers::Seen;
use super::super::super::types::Pnn;
use super::super::super::wire::{BanState, NodeMap, RequestData, SrvIdMessage};
use super::super::requests::Asking;
use super::recovery::Recovery;
use super::takeover_run::Takeover;
use super::{Access, RecoveryDaemon};

/// How far apart rounds begin at least, where one was asked for.
const PROMPT_GAP: Duration = Duration::from_millis(20);

/// The loop's state between and within rounds.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Rounds {
    pub(super) stage: Stage,
    /// When the last round began.
    pub(super) started: Instant,
    /// When the last recovery or takeover run began.
    pub(super) worked: Instant,
    /// The nodes that could serve when the last takeover run began.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) fit: Vec<Pnn>,
    /// That run was the first for a while, and has not moved anything.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) in_vain: bool,
    /// Something happened that the next round should not wait for.
    again: bool,
    /// We took no part, as the last round saw it.
    pub(super) inactive: bool,
    /// The last recovery did not finish.
    pub(super) unfinished: bool,
    /// The last takeover run failed.
    pub(super) run_failed: bool,
    /// The last run has left addresses where they are served: the next one is due then.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) balance_at: Option<Instant>,
    /// Addresses that the last run found on several nodes.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) served_twice: SortedSet<IpAddr>,
    /// Requests for a takeover run.
    pub(super) runs_wanted: Vec<SrvIdMessage>,
    /// Nodes that addresses are to move to.
    pub(super) forced: SortedSet<Pnn>,
    /// The nodes that are to blame for recoveries.
    pub(super) culprits: Culprits,
    /// The numbers of nodes files that are not as ours, as this round saw them.
    pub(super) other_lines: Vec<(Pnn, Vec<Pnn>)>,
}

/// Where in a round we are.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) enum Stage {
    #[default]
    Resting,
    Capabilities(Gather),
    /// The maps that are not as ours.
    NodeMaps(Gather, Vec<(Pnn, NodeMap)>),
    /// The first node in recovery.
    Modes(Gather, Option<Pnn>),
    /// What is known before the maps, and then with those that are not as ours.
    Maps(Gather, Box<Seen>),
    Recovery(Box<Recovery>),
    Takeover(Box<Takeover>),
}

impl Stage {
    pub(super) fn gather(&mut self) -> Option<&mut Gather> {
        match self {
            Self::Resting => None,
            Self::Capabilities(gather)
            | Self::NodeMaps(gather, _)
            | Self::Modes(gather, _)
            | Self::Maps(gather, _) => Some(gather),
            Self::Recovery(recovery) => Some(&mut recovery.gather),
            Self::Takeover(takeover) => Some(&mut takeover.gather),
        }
    }

    pub(super) fn is_complete(&mut self) -> bool {
        self.gather().is_some_and(|gather| gather.is_complete())
    }
}

impl Access<'_> {
    /// Begins a gathering of the recovery loop.
    pub(super) fn asking_for(&mut self, patience: Duration) -> Asking {
        Asking { patience, ..self.daemon.asking(Task::Round) }
    }

    /// Asks several nodes the same.
    pub(super) fn ask_each(&mut self, nodes: &[Pnn], data: &RequestData, how: Asking) -> Gather {
        nodes.iter().for_each(|&pnn| self.daemon.ask_one(self.now, self.out, pnn, data, how));
        Gather::new(how.ticket.serial, nodes.len() as u32)
    }

    /// Asks every other node that `to`, a broadcast, is for. Every node does so every second.
    pub(super) fn ask_others(&mut self, to: Pnn, data: &RequestData) -> Gather {
        let how = self.daemon.asking(Task::Round);
        let mut asked = 0;
        for pnn in self.daemon.state.all() {
            if self.daemon.state.is_meant(pnn, to) && !self.daemon.state.is_me(pnn) {
                self.daemon.ask_one(self.now, self.out, pnn, data, how);
                asked += 1;
            }
        }
        Gather::new(how.ticket.serial, asked)
    }

    /// Tells a node to ban itself.
    pub(super) fn ask_for_ban(&mut self, pnn: Pnn) {
        let seconds = self.daemon.config.tunables.recovery_ban_period().as_secs() as u32;
        let ban = RequestData::SetBanState(BanState { pnn, seconds });
        self.daemon.ask(self.now, self.out, &[pnn], &ban, Task::Unread);
    }
}

impl RecoveryDaemon {
    /// The next round need not wait, if that fix is on.
    pub(in super::super) fn prompt(&mut self, via: &mut Access<'_>) {
        if !via.daemon.config.fixes.prompt_rounds {
            return;
        }
        match (&self.rounds.stage, via.daemon.timers.at(Wake::Round)) {
            (Stage::Resting, Some(at)) => {
                let soon =
                    (self.rounds.started + self.gap(via, true)).max(via.now + Duration::from_micros(1));
                via.daemon.timers.set(Wake::Round, soon.min(at));
            }
            _ => self.rounds.again = true,
        }
    }

    /// How far apart rounds begin. Recoveries and takeover runs keep their distance, whatever
    /// asks: what failed may just need its time, and is paid for in credits; what a run could not
    /// put right, the next one cannot either. But no client waits for that once another node
    /// cannot serve, or after a single run that came too early to move anything.
    fn gap(&self, via: &Access<'_>, soon: bool) -> Duration {
        let interval = via.daemon.config.tunables.recover_interval().max(Duration::from_secs(1));
        let calm =
            !self.rounds.run_failed && (self.rounds.in_vain || via.now.since(self.rounds.worked) >= interval);
        let state = &via.daemon.state;
        let has_news = || state.is_leader() && self.rounds.fit.iter().any(|pnn| state.is_unfit(*pnn));
        if soon && !self.rounds.unfinished && (calm || has_news()) { PROMPT_GAP } else { interval }
    }

    /// An election has held the loop up, and is over: it goes on.
    pub(super) fn round_at_once(&mut self, via: &mut Access<'_>) {
        if matches!(self.rounds.stage, Stage::Resting) && via.daemon.timers.at(Wake::Round).is_some() {
            via.daemon.timers.set(Wake::Round, via.now + Duration::from_micros(1));
        }
    }

    pub(super) fn end_round(&mut self, via: &mut Access<'_>) {
        self.rounds.stage = Stage::Resting;
        let again = core::mem::take(&mut self.rounds.again);
        let gap = self.gap(via, again);
        // Never within this input: a driver takes a machine that stays due for one that spins.
        let next = (self.rounds.started + gap).max(via.now + Duration::from_micros(1));
        via.daemon.timers.set(Wake::Round, next);
    }

    /// Counts something against a node.
    pub(super) fn credit(&mut self, via: &mut Access<'_>, pnn: Pnn, how_many: u32, credit: Credit) {
        let grace = via.daemon.config.tunables.recovery_grace_period();
        let count = self.rounds.culprits.credit(&via.daemon.state, via.now, pnn, how_many, grace);
        let Some(count) = count else { return };
        via.out.notice(Notice::Credited { pnn, count, credit });
    }

    /// A node that has two credits for each node is told to ban itself.
    pub(super) fn ban_misbehaving(&mut self, via: &mut Access<'_>) {
        let count = via.daemon.state.nodes.len() as u32;
        while let Some(pnn) = self.rounds.culprits.misbehaving(count) {
            self.rounds.culprits.forget(pnn);
            if via.daemon.state.is_me(pnn) {
                via.daemon.ban_self(via.now, via.out, BanCause::Told(By::Node(pnn)));
            } else {
                via.ask_for_ban(pnn);
            }
        }
    }
}
