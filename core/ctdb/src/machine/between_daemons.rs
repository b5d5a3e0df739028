//! Between the two daemons: how the recovery daemon reaches the daemon, and what it hears of it.

use standin_base::time::Instant;

use super::daemon::Daemon;
use super::{Ctdb, Out};

/// What the recovery daemon, or the quorum of the leases, has of the daemon while it handles something.
pub(super) struct Access<'a> {
    pub(super) daemon: &'a mut Daemon,
    pub(super) now: Instant,
    pub(super) out: Out<'a>,
}

/// [`Access`] to the daemon of this machine.
macro_rules! via {
    ($self:ident, $now:expr, $out:expr) => {
        &mut Access { daemon: &mut $self.daemon, now: $now, out: &mut *$out }
    };
}
pub(super) use via;

impl Ctdb {
    /// Does what follows from ended events, and passes on what the daemon has noted for the recovery daemon.
    /// To be called after each piece of an input that the daemon handled.
    #[inline]
    pub(super) fn settle(&mut self, now: Instant, out: Out<'_>) {
        let noted = &self.daemon;
        if noted.prompted
            || !noted.ended.is_empty()
            || noted.ending.is_some()
            || !noted.lost.is_empty()
            || !noted.forgiven.is_empty()
        {
            self.act_on_notes(now, out);
        }
    }

    #[inline(never)]
    fn act_on_notes(&mut self, now: Instant, out: Out<'_>) {
        while let Some((event, after, ended)) = self.daemon.ended.pop_front() {
            self.daemon.event_ended(now, out, event, after, ended);
        }
        for pnn in core::mem::take(&mut self.daemon.lost) {
            self.recovery.recovery_without(pnn);
        }
        for pnn in core::mem::take(&mut self.daemon.forgiven) {
            self.recovery.forgive(pnn);
        }
        if let Some(status) = self.daemon.ending.take() {
            self.recovery.resign(via!(self, now, out));
            self.daemon.end_all(now, out, status);
        }
        if core::mem::take(&mut self.daemon.prompted) {
            self.recovery.prompt(via!(self, now, out));
        }
    }
}
