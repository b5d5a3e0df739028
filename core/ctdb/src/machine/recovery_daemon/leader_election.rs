//! Which node leads: the leader's word once a second, its absence, elections with and without the
//! cluster lock.
//!
//! The leader is believed unchecked, as in ctdbd. With a cluster lock an election is a race for
//! it; without, the node whose recovery daemon is the oldest wins.

use alloc::vec::Vec;

use standin_base::host::{Job, LockNews};
use standin_base::machine::JobId;
use standin_base::time::Duration;

use super::super::super::config::Config;
use super::super::super::context::{Cx, Wake, cx};
use super::super::super::election_rules::{self, Candidate};
use super::super::super::jobs::Purpose;
use super::super::super::notice::{BanCause, LockDenied, Notice};
use super::super::super::pending_requests::{Gather, Task, Ticket};
use super::super::super::plant::Plant;
use super::super::super::self_messages::Heard;
use super::super::super::types::{Capabilities, Pnn, RecoveryMode, RunState};
use super::super::super::wire::{self, MessageData, NodeFlagChange, RequestData};
use super::rounds::Stage;
use super::{Access, RecoveryDaemon};

/// How often the leader says so.
const BROADCAST_EVERY: Duration = Duration::from_secs(1);
/// How long the cluster lock may go unanswered.
const LOCK_LIMIT: Duration = Duration::from_secs(120);
/// After how long an unanswered attempt to take it is reported.
const LOCK_SLOW: Duration = Duration::from_secs(1);
/// How long we wait before we contradict a candidate.
const VOTE_AFTER: Duration = Duration::from_millis(500);

/// How long the first election lasts in test mode.
const FIRST_TESTED: Duration = Duration::from_millis(500);

/// What we know of the election.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Election {
    /// An election is going on, as far as we know.
    pub(super) on: bool,
    lock: Lock,
    /// The latest attempt to take the lock was reported as slow.
    #[cfg_attr(feature = "serde", serde(default))]
    slow: bool,
    /// An election has been waited for already.
    practised: bool,
    /// All nodes are being put into recovery mode before an election of ours.
    forced: Option<Gather>,
}

/// The cluster lock and we.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
enum Lock {
    #[default]
    Free,
    Trying(JobId, Attempt),
    Held(JobId),
}

/// What an attempt to take the lock is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
enum Attempt {
    /// The node that gets it leads.
    Race,
    /// We have won an election by votes.
    Won,
}

impl Election {
    /// Whether the cluster lock is ours, as far as we know.
    pub(super) const fn holds_lock(&self) -> bool {
        matches!(self.lock, Lock::Held(_))
    }

    /// Whether an attempt to take the cluster lock is under way.
    pub(super) const fn wants_lock(&self) -> bool {
        matches!(self.lock, Lock::Trying(..))
    }

    /// Whether an attempt to take the cluster lock has been unanswered for too long.
    pub(super) const fn lock_hangs(&self) -> bool {
        self.slow && self.wants_lock()
    }

    /// Whether an election of ours waits for all nodes' recovery mode.
    pub(super) const fn is_forcing(&self) -> bool {
        self.forced.is_some()
    }
}

impl RecoveryDaemon {
    /// The round has found these timers idle, perhaps.
    pub(super) fn start_leader_timers(&mut self, via: &mut Access<'_>) {
        if via.daemon.timers.at(Wake::Broadcast).is_none() {
            via.daemon.timers.set(Wake::Broadcast, via.now + BROADCAST_EVERY);
        }
        if via.daemon.timers.at(Wake::LeaderTimeout).is_none() {
            via.daemon.timers.set(Wake::LeaderTimeout, via.now + leader_timeout(&via.daemon.config));
        }
    }

    pub(in super::super) fn broadcast_due(&mut self, via: &mut Access<'_>) {
        via.daemon.timers.set(Wake::Broadcast, via.now + BROADCAST_EVERY);
        // In ctdbd what has changed since the last round is not known here.
        let stale = !via.daemon.config.fixes.prompt_rounds;
        let inactive = if stale { self.rounds.inactive } else { via.daemon.state.own_flags().is_inactive() };
        let able = via.daemon.config.capabilities.contains(Capabilities::LEADER) && !inactive;
        if !able && !via.daemon.config.plants.has(Plant::LeadsInactive) {
            if via.daemon.state.is_leader() {
                self.follow(via, None);
            }
            self.release_lock(via);
        } else if via.daemon.state.is_leader() && !self.election.on {
            via.daemon.tell(via.out, Pnn::BROADCAST_CONNECTED, &MessageData::Leader(via.daemon.state.own()));
        }
    }

    /// A message says which node leads, or that an election has begun.
    pub(super) fn leader_heard(&mut self, via: &mut Access<'_>, said: Pnn) {
        if via.daemon.timers.at(Wake::LeaderTimeout).is_some_and(|at| at < via.now) {
            // This node has stood still, and the message has waited for it: ctdbd looks at its timers first.
            self.leader_missed(via);
        }
        via.daemon.timers.cancel(Wake::LeaderTimeout);
        let leader = said.known();
        if leader.is_none() && via.daemon.state.leader.is_some() {
            let began = !core::mem::replace(&mut self.election.on, true);
            if began {
                via.out.notice(Notice::ElectionStarted);
                if via.daemon.config.cluster_lock.is_some() {
                    self.race_for_lock(via);
                } else if via.daemon.config.fixes.holder_leads {
                    // No candidate may follow: the way to it may be cut by now.
                    self.wait_for_election(via);
                }
            }
            return;
        }
        self.follow(via, leader);
        via.daemon.timers.set(Wake::LeaderTimeout, via.now + leader_timeout(&via.daemon.config));
    }

    /// Another node leads, or none; what we did as the leader ends.
    fn follow(&mut self, via: &mut Access<'_>, leader: Option<Pnn>) {
        if !via.daemon.set_leader(via.now, via.out, leader) {
            return;
        }
        via.daemon.changed = true;
        if !via.daemon.state.is_leader() {
            self.give_up_leading(via);
        }
    }

    /// We lead no more: what we did as the leader ends.
    fn give_up_leading(&mut self, via: &mut Access<'_>) {
        match core::mem::take(&mut self.rounds.stage) {
            Stage::Recovery(recovery) => self.recovery_failed(via, recovery.step(), None),
            Stage::Takeover(takeover) => self.takeover_aborted(via, *takeover),
            stage @ (Stage::Resting
            | Stage::Capabilities(_)
            | Stage::NodeMaps(..)
            | Stage::Modes(..)
            | Stage::Maps(..)) => self.rounds.stage = stage,
        }
    }

    pub(in super::super) fn leader_missed(&mut self, via: &mut Access<'_>) {
        via.out.notice(Notice::LeaderMissed { last: via.daemon.state.leader });
        via.daemon.look_for_keepers(via.now, via.out);
        self.force_election(via);
    }

    /// Puts every active node into recovery mode; the election follows once all have answered.
    pub(super) fn force_election(&mut self, via: &mut Access<'_>) {
        if self.election.forced.is_some() {
            return;
        }
        let to: Vec<_> = via.daemon.state.active().collect();
        if to.is_empty() {
            // No node takes part, not even this one: there is none to ask.
            return self.elect(via);
        }
        let active = RequestData::SetRecMode(RecoveryMode::Active);
        self.election.forced = Some(via.daemon.ask(via.now, via.out, &to, &active, Task::Election));
    }

    /// A node has answered whether it is in recovery mode.
    pub(super) fn election_answer(&mut self, via: &mut Access<'_>, from: Pnn, ticket: Ticket, heard: &Heard) {
        let Some(gather) = &mut self.election.forced else { return };
        if !gather.takes(ticket, from, heard.is_failure()) || !gather.is_complete() {
            return;
        }
        let failed = gather.has_failed();
        self.election.forced = None;
        if failed {
            via.daemon.timers.set(Wake::LeaderTimeout, via.now + leader_timeout(&via.daemon.config));
            self.round_at_once(via);
        } else {
            self.elect(via);
        }
    }

    fn elect(&mut self, via: &mut Access<'_>) {
        if !core::mem::replace(&mut self.election.on, true) {
            via.out.notice(Notice::ElectionStarted);
        }
        via.daemon.tell(via.out, Pnn::BROADCAST_CONNECTED, &MessageData::Leader(Pnn::UNKNOWN));
        if via.daemon.config.cluster_lock.is_some() {
            return self.race_for_lock(via);
        }
        self.wait_for_election(via);
        self.vote(via);
    }

    fn wait_for_election(&mut self, via: &mut Access<'_>) {
        // The first is short in test mode.
        let first = !core::mem::replace(&mut self.election.practised, true);
        let timeout = if first && via.daemon.config.test_mode {
            FIRST_TESTED
        } else {
            election_timeout(&via.daemon.config)
        };
        via.daemon.timers.set(Wake::Election, via.now + timeout);
    }

    /// Says that we would lead.
    pub(in super::super) fn vote(&mut self, via: &mut Access<'_>) {
        let vote = self.candidate(via).vote(via.daemon.state.time_of_day(via.now));
        self.follow(via, via.daemon.state.me);
        via.daemon.tell(via.out, Pnn::BROADCAST_ALL, &MessageData::Election(vote));
    }

    fn candidate(&self, via: &Access<'_>) -> Candidate {
        let state = &via.daemon.state;
        Candidate {
            pnn: state.own(),
            flags: state.own_flags(),
            capable: via.daemon.config.capabilities.contains(Capabilities::LEADER),
            priority: via.daemon.could_lead_since,
            connected: state.all().filter(|&pnn| state.is_connected(pnn)).count() as u32,
        }
    }

    /// Another node says that it would lead.
    pub(super) fn election_heard(&mut self, via: &mut Access<'_>, other: &wire::Election) {
        if via.daemon.state.is_me(other.pnn) || via.daemon.state.node(other.pnn).is_none() {
            return;
        }
        self.wait_for_election(via);
        if !core::mem::replace(&mut self.election.on, true) {
            via.out.notice(Notice::ElectionStarted);
        }
        let mut wins = election_rules::wins(&self.candidate(via), other);
        if via.daemon.config.plants.has(Plant::YoungerWins) && via.daemon.can_lead() {
            wins = !wins;
        }
        if wins {
            if via.daemon.timers.at(Wake::Vote).is_none() {
                via.daemon.timers.set(Wake::Vote, via.now + VOTE_AFTER);
            }
            return;
        }
        via.daemon.timers.cancel(Wake::Vote);
        self.release_lock(via);
        self.follow(via, Some(other.pnn));
    }

    pub(in super::super) fn election_over(&mut self, via: &mut Access<'_>) {
        self.election.on = false;
        if via.daemon.state.is_leader()
            && via.daemon.config.cluster_lock.is_some()
            && !self.election.holds_lock()
        {
            self.try_lock(via, Attempt::Won);
        }
        self.round_at_once(via);
    }

    fn race_for_lock(&mut self, via: &mut Access<'_>) {
        if !via.daemon.can_lead() {
            self.release_lock(via);
            self.election.on = false;
        } else if self.election.holds_lock() {
            self.election.on = false;
            if via.daemon.config.fixes.holder_leads {
                self.follow(via, via.daemon.state.me);
            }
        } else {
            self.follow(via, None);
            self.try_lock(via, Attempt::Race);
        }
    }

    fn try_lock(&mut self, via: &mut Access<'_>, attempt: Attempt) {
        let Some(name) = via.daemon.config.cluster_lock.as_deref() else { return };
        if self.election.lock == Lock::Free {
            let what = Job::HoldLock { name: name.into() };
            self.election.lock =
                Lock::Trying(cx!(via.daemon, via.now, via.out).start(Purpose::Lock, what), attempt);
            via.daemon.timers.set(Wake::LockTry, via.now + LOCK_LIMIT);
            via.daemon.timers.set(Wake::LockSlow, via.now + LOCK_SLOW);
            self.election.slow = false;
        }
    }

    /// Names the lock in the log if the attempt to take it is still unanswered.
    pub(in super::super) fn lock_slow(&mut self, via: &mut Access<'_>) {
        if let (Lock::Trying(..), Some(name)) =
            (self.election.lock, via.daemon.config.cluster_lock.as_deref())
        {
            self.election.slow = true;
            via.out.notice(Notice::LockHangs { lock: name.into() });
        }
    }

    /// News of the lock we hold or want.
    pub(in super::super) fn lock_news(&mut self, via: &mut Access<'_>, job: JobId, news: LockNews) {
        if news != LockNews::Held {
            via.daemon.jobs.ended(job);
        }
        match self.election.lock {
            Lock::Trying(held, attempt) if held == job => self.lock_answered(via, job, attempt, news),
            Lock::Held(held) if held == job && news == LockNews::Lost => {
                self.election.lock = Lock::Free;
                via.out.notice(Notice::LockLost);
                if via.daemon.can_lead() {
                    self.force_election(via);
                }
            }
            Lock::Free | Lock::Trying(..) | Lock::Held(_) => {}
        }
    }

    /// The lock has not been answered for as long as a leader waits.
    pub(in super::super) fn lock_late(&mut self, via: &mut Access<'_>) {
        if let Lock::Trying(job, attempt) = self.election.lock {
            cx!(via.daemon, via.now, via.out).cancel(job);
            self.lock_answered(via, job, attempt, LockNews::TimedOut);
        }
    }

    fn lock_answered(&mut self, via: &mut Access<'_>, job: JobId, attempt: Attempt, news: LockNews) {
        let waited = via.daemon.waited(Wake::LockTry, LOCK_LIMIT, via.now);
        via.daemon.timers.cancel(Wake::LockTry);
        via.daemon.timers.cancel(Wake::LockSlow);
        self.election.on = false;
        self.election.lock = Lock::Free;
        if news == LockNews::Held {
            self.election.lock = Lock::Held(job);
            via.daemon.counters.lock_taken(waited);
            via.out.notice(Notice::LockTaken);
            if via.daemon.can_lead() {
                self.follow(via, via.daemon.state.me);
            } else {
                self.release_lock(via);
            }
        } else {
            via.out.notice(Notice::LockDenied(LockDenied::of(news).unwrap_or(LockDenied::Failed)));
            if attempt == Attempt::Won {
                via.daemon.ban_self(via.now, via.out, BanCause::ElectionLock);
            }
        }
        self.round_at_once(via);
    }

    /// Gives the lock up, or the attempt to take it.
    pub(super) fn release_lock(&mut self, via: &mut Access<'_>) {
        match self.election.lock {
            Lock::Free => return,
            Lock::Held(_) if via.daemon.config.plants.has(Plant::LockKept) => return,
            Lock::Trying(job, _) => {
                self.election.on = false;
                cx!(via.daemon, via.now, via.out).cancel(job);
            }
            Lock::Held(job) => {
                cx!(via.daemon, via.now, via.out).cancel(job);
                via.out.notice(Notice::LockReleased);
            }
        }
        self.election.lock = Lock::Free;
    }

    /// This node was stopped or banned. If it leads, it names a successor, and reports its flags so that the recovery
    /// starts at once. An election that is under way decides by itself.
    pub(in super::super) fn step_down(&mut self, via: &mut Access<'_>) {
        let state = &via.daemon.state;
        let (pnn, flags) = (state.me, state.own_flags());
        let leads = state.is_leader() && !self.election.on && state.runstate != RunState::Shutdown;
        let plants = via.daemon.config.plants;
        let Some(pnn) = pnn.filter(|_| leads && flags.is_inactive() && !plants.has(Plant::LeadsInactive))
        else {
            return;
        };
        self.hand_over(via);
        let change = RequestData::ModifyFlags(NodeFlagChange { pnn, new: flags, old: flags });
        via.daemon.ask(via.now, via.out, &via.daemon.state.others(), &change, Task::Unread);
    }

    /// Another node leads from now on. With a cluster lock that is the node that takes it; without, every
    /// node follows the named one, and no election holds clients up.
    pub(in super::super) fn hand_over(&mut self, via: &mut Access<'_>) {
        if !via.daemon.state.is_leader() {
            return;
        }
        let state = &via.daemon.state;
        let successor =
            state.active().filter(|&pnn| state.could_lead(pnn)).min_by_key(|&pnn| state.is_unfit(pnn));
        let named = successor.filter(|_| via.daemon.config.cluster_lock.is_none());
        self.release_lock(via);
        self.follow(via, named);
        if successor.is_some() {
            let leader = MessageData::Leader(named.unwrap_or(Pnn::UNKNOWN));
            via.daemon.tell(via.out, Pnn::BROADCAST_CONNECTED, &leader);
        }
    }
}

/// `ElectionTimeout`, at least a second.
fn election_timeout(config: &Config) -> Duration {
    config.tunables.election_timeout().max(Duration::from_secs(1))
}

/// `leader timeout`, at least a second.
fn leader_timeout(config: &Config) -> Duration {
    config.leader_timeout.max(Duration::from_secs(1))
}
