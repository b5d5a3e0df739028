//! Leaving without an outage: the addresses go to other nodes, then the lead, then the daemon ends.
//!
//! Leaving begins in [`stop`](Daemon::stop), and every input may bring it one step further. A leader that is
//! stopped or banned takes the same steps, and stays running.

use standin_base::time::{Duration, Instant};

use super::super::context::Wake;
use super::super::notice::Notice;
use super::between_daemons::{Access, via};
use super::shutdown::Leaving;
use super::{Ctdb, Out};

impl Ctdb {
    /// Takes the next step, if what it waits for has come.
    pub(super) fn leave_on(&mut self, now: Instant, out: Out<'_>) {
        let Some(step) = self.daemon.leaving else { return };
        let state = &self.daemon.state;
        let busy = self.recovery.is_moving_addresses() || self.recovery.is_recovering();
        let next = match step {
            _ if !self.daemon.has_company() => return self.daemon.end(out, 0),
            Leaving::Serving if state.active().any(|pnn| !state.is_me(pnn) && !state.is_unfit(pnn)) => {
                self.daemon.ask_for_takeover(out);
                Leaving::Moving
            }
            Leaving::Moved if !busy => {
                self.recovery.hand_over(via!(self, now, out));
                // Never due within this input: a driver takes such a machine for one that spins.
                let extra = self.daemon.config.shutdown_extra_timeout.max(Duration::from_micros(1));
                self.daemon.timers.set(Wake::Leave, now + extra);
                Leaving::Lingering
            }
            Leaving::Serving | Leaving::Moving | Leaving::Moved | Leaving::Lingering => return,
        };
        self.daemon.leaving = Some(next);
    }

    /// Ends a leader's handover once its addresses have moved, or cannot; then passes the lead on.
    pub(super) fn step_down(&mut self, now: Instant, out: Out<'_>) {
        if let Some(handover) = &self.daemon.standing.handover {
            let moved = handover.moved && !self.recovery.is_moving_addresses();
            if moved || !self.daemon.state.is_leader() || !self.daemon.has_company() {
                self.daemon.end_handover(now, out);
            }
        }
        if core::mem::take(&mut self.daemon.standing.steps_down) {
            self.recovery.step_down(via!(self, now, out));
        }
    }

    /// Leaving has lasted as long as it may.
    pub(super) fn leave_due(&mut self, now: Instant, out: Out<'_>) {
        let Some(step) = self.daemon.leaving else { return };
        if step != Leaving::Lingering {
            out.notice(Notice::LeftLate { held: self.daemon.addresses.held() });
            self.recovery.hand_over(via!(self, now, out));
        }
        self.daemon.end(out, 0);
    }
}
