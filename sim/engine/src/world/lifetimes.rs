//! Addresses whose kernel acts by itself: it looks for duplicates of new ones, and takes off those that a daemon does not
//! renew.

use standin_base::fencing::Renewal;
use standin_base::host::{AddressError, Fact, Placed};
use standin_base::machine::Machine;
use standin_base::time::{Duration, Instant};

use super::fault::Target;
use super::ids::HostId;
use super::{Event, World};

/// A daemon renews lifetimes this often.
const RENEW_EVERY: Duration = Duration::from_millis(150);

impl<M: Machine> World<M> {
    /// From now on daemons of these hosts have the kernel end public addresses that they do not renew. There is no guard.
    pub fn let_addresses_expire(&mut self, who: Target) {
        self.each(who, Self::start_lifetimes);
    }

    fn start_lifetimes(&mut self, host: HostId) {
        let there = &mut self.hosts[host.index()];
        there.expires = true;
        if !std::mem::replace(&mut there.renews, true) {
            self.schedule.push(self.now + RENEW_EVERY, Event::Renewal { host });
        }
    }

    /// Carries out a daemon's instruction, as often as a real host does. `now` is the time on that daemon's clock.
    pub(super) fn renew_lifetimes(&mut self, host: HostId, now: Instant, renewal: &Renewal) {
        let there = &mut self.hosts[host.index()];
        there.expires = true;
        if now < renewal.end && there.renewed.is_none_or(|at| self.now.since(at) >= RENEW_EVERY) {
            there.renewed = Some(self.now);
            let public = self.watched().to_vec();
            let is_renewed = |address| renewal.addresses.contains(&address);
            self.hosts[host.index()].kernel.at(self.now).renew_some(&public, true, is_renewed);
            self.schedule_kernel(host);
        }
    }

    /// A daemon puts a public address on: for good, unless it has a lease that can end.
    pub(super) fn put_public(&mut self, host: HostId, placed: &Placed) -> Result<Vec<Fact>, AddressError> {
        let there = &self.hosts[host.index()];
        let lease = there.machine().filter(|_| there.expires).and_then(Machine::address_lease);
        let expires = lease.is_some_and(|lease| lease.end != Instant::NEVER);
        let public = if expires { self.watched().to_vec() } else { Vec::new() };
        let kernel = self.hosts[host.index()].kernel.at(self.now);
        kernel.put(placed, kernel.public_options(placed, expires, &public))
    }

    /// A daemon that has a lease and is not held up renews what is on its host.
    pub(super) fn renewal_due(&mut self, host: HostId) {
        self.schedule.push(self.now + RENEW_EVERY, Event::Renewal { host });
        let there = &self.hosts[host.index()];
        let lease =
            there.machine().filter(|_| there.expires && there.brisk()).and_then(Machine::address_lease);
        if let (Some(lease), Some(now)) = (lease, there.machine_time(self.now))
            && now < lease.end
        {
            let public = self.watched().to_vec();
            self.hosts[host.index()].kernel.at(self.now).renew(&public, lease.end != Instant::NEVER);
            self.schedule_kernel(host);
        }
    }

    /// Has the kernel do in time what it does by itself. A host that sleeps does so when it wakes.
    pub(super) fn schedule_kernel(&mut self, host: HostId) {
        let there = &mut self.hosts[host.index()];
        if let Some(next) = there.kernel.next_change()
            && there.kernel_due.is_none_or(|due| next < due)
        {
            there.kernel_due = Some(next);
            self.schedule.push(next.max(self.now), Event::Kernel { host });
        }
    }

    pub(super) fn kernel_due(&mut self, host: HostId) {
        let there = &mut self.hosts[host.index()];
        if there.kernel_due.is_none_or(|due| due > self.now) {
            return;
        }
        there.kernel_due = None;
        if there.awake() {
            let facts = there.kernel.passed(self.now);
            self.kernel_changed(host, facts);
        }
    }
}
