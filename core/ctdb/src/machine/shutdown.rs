//! The end of the daemon: addresses and the lead go to other nodes first if there is the choice, then the
//! event `shutdown` runs.

use standin_base::time::{Duration, Instant};
use standin_base::timers::Timers;

use super::super::context::{Cx, Wake, cx};
use super::super::events::Event;
use super::super::notice::{Notice, Stop};
use super::super::types::{Pnn, RunState};
use super::super::wire::{MessageData, Seconds};
use super::event_start::After;
use super::{Daemon, Out};

/// What a departing node leaves of an operator's pause, so that a move which is under way can end.
const MOVE_SECONDS: u32 = 1;

/// How far a node is that was told to stop and takes part until it is not needed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) enum Leaving {
    /// No other node is well: this one serves better than none.
    Serving,
    /// The leader was asked to move the addresses; this node offers to host none.
    Moving,
    /// The addresses are with other nodes.
    Moved,
    /// The lead is, too: what clients left behind may have time to follow.
    Lingering,
}

impl Daemon {
    /// Ends in order, and first gives away what it serves if it has the choice.
    pub(super) fn stop(&mut self, now: Instant, out: Out<'_>, why: Stop) {
        if self.state.runstate == RunState::Shutdown {
            return;
        }
        out.notice(Notice::Stopping(why));
        self.has_begun_to_stop = self.leaving.is_none();
        let chosen = matches!(why, Stop::Ordered | Stop::Asked(_));
        if !chosen || !self.begin_leaving(now, out) {
            self.end(out, if chosen { 0 } else { super::EXIT_FATAL });
        }
    }

    /// Begins to leave; false if there is nothing to give away, or no node to give it to.
    fn begin_leaving(&mut self, now: Instant, out: Out<'_>) -> bool {
        let (held, limit) = (self.addresses.held(), self.config.shutdown_failover_timeout);
        let needed = held > 0 || self.state.is_leader();
        let able =
            self.config.fixes.run_after_change && !self.config.failover_disabled && limit > Duration::ZERO;
        // A second order ends the wait.
        if self.leaving.is_some() || !needed || !able || !self.has_company() {
            return false;
        }
        out.notice(Notice::Leaving { held });
        self.leaving = Some(if held > 0 { Leaving::Serving } else { Leaving::Moved });
        self.timers.set(Wake::Leave, now + limit);
        let pause_ends = self.timers.at(Wake::TakeoverRunsOn).filter(|_| self.placement.operator_moves);
        if held > 0 && pause_ends.is_some_and(|end| end.since(now) > Duration::from_secs(MOVE_SECONDS.into()))
        {
            // `ctdb moveip` has switched takeover runs off for 20 s, which is longer than this node waits.
            self.tell(out, Pnn::BROADCAST_CONNECTED, &MessageData::DisableIpCheck(Seconds(MOVE_SECONDS)));
        }
        true
    }

    /// Whether we and another node take part.
    pub(super) fn has_company(&self) -> bool {
        !self.state.own_flags().is_inactive() && self.state.active().any(|pnn| !self.state.is_me(pnn))
    }

    /// A takeover run has come to its end here.
    pub(super) fn run_seen(&mut self) {
        if self.leaving == Some(Leaving::Moving) && self.addresses.held() == 0 {
            self.leaving = Some(Leaving::Moved);
        }
        if let Some(handover) = &mut self.standing.handover {
            handover.moved = self.addresses.held() == 0;
        }
    }

    /// No more leading, the `shutdown` event, then out.
    pub(super) fn end(&mut self, out: Out<'_>, status: u8) {
        self.leaving = None;
        self.standing.handover = None;
        let begun = self.state.runstate >= RunState::Setup;
        self.state.runstate = RunState::Shutdown;
        if !begun {
            return self.exit(out, status);
        }
        self.ending = Some(status);
    }

    /// The recovery daemon leads no more: now the rest.
    pub(super) fn end_all(&mut self, now: Instant, out: Out<'_>, status: u8) {
        self.timers = Timers::new();
        self.requests.disarm();
        self.events.forget_waiting(&mut cx!(self, now, out));
        self.stopping = Some(status);
        self.shut_down(now, out);
    }

    /// Runs the last event, once no other is under way.
    pub(super) fn shut_down(&mut self, now: Instant, out: Out<'_>) {
        if let Some(status) = self.stopping.take_if(|_| self.events.is_idle()) {
            self.run_event(now, out, Event::Shutdown, After::Shutdown(status));
        }
    }
}
