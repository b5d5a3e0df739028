//! What a leader has every node do in a recovery: recovery mode, VNN map, the event at its start, and the
//! two looks at the cluster lock. Operators and leaders switch recoveries and takeover runs off, too.

use standin_base::host::{Job, LockNews};
use standin_base::time::{Duration, Instant};

use super::super::context::{Cx, Wake, cx};
use super::super::control_answers::Answer;
use super::super::events::Event;
use super::super::jobs::Purpose;
use super::super::notice::{Notice, Stop};
use super::super::pending_requests::{Asker, Task, Ticket};
use super::super::plant::Plant;
use super::super::self_messages::Heard;
use super::super::types::RecoveryMode;
use super::super::wire::{self, Disable, ReplyData, RequestData, VnnMap};
use super::event_start::After;
use super::{Daemon, Out};

/// How long a node that is told to end its recovery waits for news of the lock.
const LOCK_CHECK_LIMIT: Duration = Duration::from_secs(5);

impl Daemon {
    /// SET_RECMODE; answered late if the cluster lock has to be looked at.
    pub(super) fn recovery_mode_asked(
        &mut self,
        now: Instant,
        out: Out<'_>,
        to: RecoveryMode,
        asker: Option<Asker>,
    ) -> Option<Answer> {
        if to == RecoveryMode::Active {
            self.set_recovery_mode(now, out, to, true);
            return Some(Answer::OK);
        }
        if !self.store.is_of(self.state.generation) {
            return Some(Answer::failed("not all databases are recovered"));
        }
        let Some(name) = self.config.cluster_lock.as_deref() else {
            self.set_recovery_mode(now, out, to, false);
            return Some(Answer::OK);
        };
        self.timers.cancel(Wake::DropAll);
        if let Some((_, askers)) = &mut self.standing.lock_check {
            askers.extend(asker);
            return None;
        }
        let what = Job::HoldLock { name: name.into() };
        let job = cx!(self, now, out).start(Purpose::LockCheck, what);
        self.standing.lock_check = Some((job, asker.into_iter().collect()));
        self.timers.set(Wake::LockCheck, now + LOCK_CHECK_LIMIT);
        None
    }

    /// Whether the cluster lock is held is known, or will not be.
    pub(super) fn lock_checked(&mut self, now: Instant, out: Out<'_>, news: LockNews) {
        let Some((job, askers)) = self.standing.lock_check.take() else { return };
        let waited = self.waited(Wake::LockCheck, LOCK_CHECK_LIMIT, now);
        self.counters.lock_checked(waited);
        self.timers.cancel(Wake::LockCheck);
        if news == LockNews::Held || news == LockNews::TimedOut {
            cx!(self, now, out).cancel(job);
        }
        self.jobs.ended(job);
        let answer = match news {
            LockNews::Busy | LockNews::TimedOut => {
                self.set_recovery_mode(now, out, RecoveryMode::Normal, false);
                Answer::OK
            }
            LockNews::Held | LockNews::Lost => {
                Answer::failed("the cluster lock could be taken: it is broken")
            }
            LockNews::Failed => Answer::failed("the cluster lock cannot be tried"),
        };
        self.reply_all(out, askers, &answer);
    }

    /// SETVNNMAP: only in recovery.
    pub(super) fn vnn_map_asked(&mut self, out: Out<'_>, map: &VnnMap) -> Answer {
        let stale = self.config.plants.has(Plant::MapInNormalMode);
        if self.state.recovery_mode != RecoveryMode::Active && !stale {
            return Answer::failed("not in recovery mode");
        }
        self.state.generation = map.generation;
        self.state.vnn_map.clone_from(&map.map);
        out.notice(Notice::VnnMapSet { generation: map.generation, size: map.map.len() as u32 });
        Answer::OK
    }

    /// START_RECOVERY: first of all, is the leader's cluster lock ours?
    pub(super) fn start_recovery_asked(&mut self, now: Instant, out: Out<'_>, asker: Option<Asker>) {
        self.state.recovery_started = Some(now);
        match asker {
            Some(Asker::Node(pnn, _)) if self.state.is_connected(pnn) && !self.state.is_me(pnn) => {
                let how = self.asking(Task::LockName);
                self.lock_names.push((how.ticket.serial, asker));
                self.ask_one(now, out, pnn, &RequestData::GetReclockFile, how);
            }
            _ => self.run_event(now, out, Event::StartRecovery, After::StartRecovery(asker)),
        }
    }

    /// The leader has said which cluster lock it uses.
    pub(super) fn lock_name_answer(&mut self, now: Instant, out: Out<'_>, ticket: Ticket, heard: &Heard) {
        let Some(place) = self.lock_names.iter().position(|(serial, _)| *serial == ticket.serial) else {
            return;
        };
        let (_, asker) = self.lock_names.swap_remove(place);
        let theirs = if let ReplyData::Text(name) = &heard.data { name.as_str() } else { None };
        if !heard.is_failure() && theirs != self.config.cluster_lock.as_deref() {
            self.reply_all(out, asker, &Answer::failed("another cluster lock"));
            return self.stop(now, out, Stop::OtherLock);
        }
        self.run_event(now, out, Event::StartRecovery, After::StartRecovery(asker));
    }

    /// Takeover runs or recoveries are off for a while, or on again.
    pub(super) fn switch(
        &mut self,
        now: Instant,
        out: Out<'_>,
        what: Wake,
        disable: Disable,
        busy: bool,
        told: bool,
    ) {
        let Disable { answer_to, seconds } = disable;
        if busy && seconds > 0 {
            return self.answer_to(out, answer_to, wire::Answer::IN_PROGRESS);
        }
        if seconds == 0 {
            self.timers.cancel(what);
        } else {
            self.timers.set(what, now + Duration::from_secs(seconds.into()));
        }
        let notice = if what == Wake::TakeoverRunsOn {
            self.placement.operator_moves = told;
            Notice::TakeoverRunsDisabled { seconds }
        } else {
            Notice::RecoveriesDisabled { seconds }
        };
        if told {
            out.notice(notice);
        }
        self.answer_to(out, answer_to, wire::Answer(self.state.own().0 as i32));
    }
}
