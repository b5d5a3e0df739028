//! Which hosts could form a working majority, as faults leave them.

use standin_base::machine::Machine;

use super::World;
use super::host::Pace;
use super::ids::{HostId, Net};
use super::network::Weather;

impl<M: Machine> World<M> {
    /// Changes whenever power, a process, a clock or a network does.
    pub(crate) const fn revision(&self) -> u64 {
        self.topology
    }

    /// The members that run and all reach each other, if they include a majority of the first `servers` hosts, and the
    /// other hosts are plainly broken: down, paused or cut off. None while a host is merely degraded, or the network has
    /// no clear majority; protocols promise little then.
    pub(crate) fn healthy_majority(&self, servers: u32) -> Option<Vec<HostId>> {
        if self.members().any(|host| self.is_degraded(host)) {
            return None;
        }
        let is_up = |host: &HostId| {
            let there = self.host(*host);
            there.brisk() && there.kernel.answers_on(Net::Private).next().is_some()
        };
        let up: Vec<_> = self.members().filter(is_up).collect();
        let is_open = |from, to| self.network.open(Net::Private, from, to);
        let are_connected = |one, other| is_open(one, other) && is_open(other, one);
        let reaches_majority = |host: HostId, among: &[HostId]| {
            let reached = among.iter().filter(|other| other.0 < servers && are_connected(host, **other));
            reached.count() > servers as usize / 2
        };
        let healthy: Vec<_> = up.iter().copied().filter(|host| reaches_majority(*host, &up)).collect();
        let is_whole = healthy.iter().all(|one| healthy.iter().all(|other| are_connected(*one, *other)));
        (is_whole && reaches_majority(*healthy.first()?, &healthy)).then_some(healthy)
    }

    fn is_degraded(&self, host: HostId) -> bool {
        let there = self.host(host);
        there.process.as_ref().is_some_and(|process| matches!(process.pace, Pace::Slow(_)))
            || there.disk.full
            || there.disk.fault.is_some()
            || there.datagram_fault.is_some()
            || there.clock.drift_ppm() != 0
            || there.set_back.0 != 0
            || self.network.weather(Net::Private, host, host) != Weather::CALM
    }
}
