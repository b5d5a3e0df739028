//! Starts a daemon again some time after it has failed, as systemd's `Restart=on-failure` does.

use standin_base::machine::Machine;

use super::ids::HostId;
use super::{Event, World};

impl<M: Machine> World<M> {
    /// The host's daemon has exited with an error.
    pub(super) fn schedule_restart(&mut self, host: HostId) {
        if let Some(delay) = self.restarts_after {
            self.schedule.push(self.now + delay, Event::Restart { host, life: self.host(host).lives });
        }
    }

    pub(super) fn restart_due(&mut self, host: HostId, life: u32) {
        match self.host(host) {
            there if there.lives != life => {}
            there if there.suspended.is_some() => self.schedule_restart(host),
            _ => self.start(host),
        }
    }
}
