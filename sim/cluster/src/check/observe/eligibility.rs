//! Whether a host can serve addresses, judged by the faults of its services and its kernel. For a while after a fault has
//! begun or ended, neither that nor the opposite is certain.

use std::net::IpAddr;

use standin_base::sorted::SortedMap;
use standin_base::time::Duration;
use standin_cluster::{CheckConfig, Cluster, Config};
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::kernel::Interface;
use standin_sim_engine::world::kernel::Kernel;
use standin_sim_engine::world::scripts::ScriptFault;
use standin_sim_engine::world::time::Moment;

use super::reach::Reach;
use super::timeline::{Lingering, Since};
use crate::daemon::{RunsCluster as _, Simulated};
use crate::host;
use crate::options::{is_for_addresses, never_passes};
use crate::script_faults;

/// The longest pause before an address that the kernel has refused is tried again, if no other node can serve it.
const RETRY_MAX: Duration = Duration::from_secs(16);
/// The same if another node can.
const WITHHELD_MAX: Duration = Duration::from_secs(160);

/// What is known of one check.
#[derive(Clone, Copy, Debug, Default)]
struct Check {
    /// Addresses name it, so it does not count for the host.
    for_addresses: bool,
    may_be_down: Lingering,
    /// Whether its runs fail, and the time until it is surely down then.
    fails: Since<Option<Duration>>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Eligibility {
    /// The checks of its file, by name.
    checks: SortedMap<String, Check>,
    /// A bit for each interface on the clients' network that has a link.
    links: Since<u8>,
    /// Its daemon has not found the interface of its addresses yet.
    pub(crate) awaits_network: Since<bool>,
    /// A check that keeps it from serving may be down, or a check may lack its first result.
    may_be_unhealthy: Lingering,
    /// Any check of the host may be down.
    may_be_degraded: Lingering,
    /// The first check that fails and keeps it from serving, and the time until it is surely down.
    failing: Since<Option<(usize, Duration)>>,
    /// When its checks have surely all run once.
    checked: Moment,
    refuses: Lingering,
    withholds: Lingering,
    /// It has logged that it leaves an address to others because of its claim, and has not been reloaded since.
    pub(crate) claim_refused: Lingering,
    /// A unit or a holder's check has failed, and its file still has some; and when that last ended.
    pub(crate) service_failed: bool,
    pub(crate) service_removed: Moment,
    /// Its kernel drops its announcements.
    pub(crate) is_mute: Since<bool>,
    pub(crate) reach: Reach,
    /// Hooks have been slow at some time, so that some may still wait.
    pub(crate) had_slow_hooks: bool,
}

impl Eligibility {
    pub(crate) fn follow_kernel(&mut self, now: Moment, kernel: &Kernel, interfaces: &[String]) {
        let is_up = |name: &String| kernel.interface(name).is_some_and(Interface::is_up);
        self.links.set(now, interfaces.iter().fold(0, |bits, name| bits << 1 | u8::from(is_up(name))));
    }

    pub(crate) fn follow_faults(
        &mut self,
        world: &World<impl Simulated>,
        host: HostId,
        checks: &[CheckConfig],
    ) {
        let (now, there, faults) = (world.now(), world.host(host), host::faults(world, host));
        let fault =
            |check: &CheckConfig| match faults.stopped.contains(&check.name) || never_passes(&check.probe) {
                true => Some(ScriptFault::Fails(1)),
                false => (faults.checks.get(&check.name).copied())
                    .or_else(|| script_faults::of_checks(&there.scripts)),
            };
        let recovery = checks.iter().map(|check| check.timeout + check.every.times(check.up_after.into()));
        let recovery = recovery.max().unwrap_or_default();
        // An inverted check passes when it times out.
        let surely_fails = |check: &CheckConfig| match fault(check) {
            None | Some(ScriptFault::Slow(_)) => false,
            Some(ScriptFault::Hangs) => !check.invert,
            Some(ScriptFault::Fails(_) | ScriptFault::FailsLate(_)) => true,
        };
        let delay =
            |check: &CheckConfig| check.every.max(check.timeout).times(u64::from(check.down_after) + 1);
        for check in checks {
            if let Some(known) = self.checks.get_mut(&check.name) {
                known.may_be_down.update(now, fault(check).is_some(), recovery);
                known.fails.set(now, surely_fails(check).then(|| delay(check)));
            }
        }
        let of_host = |check: &CheckConfig| self.checks.get(&check.name).is_some_and(|it| !it.for_addresses);
        let faulty = || checks.iter().filter(|check| of_host(check) && fault(check).is_some());
        self.may_be_unhealthy.update(now, faulty().any(|check| !check.serve_last), recovery);
        self.may_be_degraded.update(now, faulty().next().is_some(), recovery);
        let fails =
            |(_, check): &(usize, &CheckConfig)| of_host(check) && !check.serve_last && surely_fails(check);
        self.failing.set(now, checks.iter().enumerate().find(fails).map(|(at, check)| (at, delay(check))));

        let refuses =
            there.kernel.refuses_addresses || script_faults::refuses_addresses(&there.scripts).is_some();
        self.refuses.update(now, refuses, RETRY_MAX);
        self.withholds.update(now, refuses || faults.drops_announcements, WITHHELD_MAX);
        self.is_mute.set(now, faults.drops_announcements);
        self.had_slow_hooks |= !faults.hooks.is_empty()
            || ["address-up", "address-down", "start"]
                .iter()
                .any(|hook| script_faults::of_hook(&there.scripts, hook).is_some());
    }

    /// A daemon that has been stalled `since` runs again. Its checks have made no progress meanwhile.
    pub(crate) fn stall_ended(
        &mut self,
        world: &World<impl Simulated>,
        host: HostId,
        checks: &[CheckConfig],
        since: Moment,
    ) {
        let now = world.now();
        self.failing.since = now;
        self.checks.values_mut().for_each(|check| check.fails.since = now);
        let of_checks = self.checks.values_mut().map(|check| &mut check.may_be_down);
        for doubt in of_checks.chain([&mut self.may_be_unhealthy, &mut self.may_be_degraded]) {
            doubt.update(now, doubt.applies(since), Duration::ZERO);
        }
        self.follow_faults(world, host, checks);
    }

    /// A daemon has started, or has loaded another file: its checks begin anew.
    pub(crate) fn loaded(
        &mut self,
        world: &World<impl Simulated>,
        host: HostId,
        file: &Config,
        node: IpAddr,
    ) {
        let (now, checks) = (world.now(), &*file.checks_for(node));
        let before = std::mem::take(&mut self.checks);
        for check in checks {
            let known = before.get(&check.name).copied().unwrap_or_default();
            let (for_addresses, mut may_be_down) = (is_for_addresses(file, &check.name), known.may_be_down);
            // A new check has run before the reload, perhaps during a fault that is over by now.
            let mut results = world.host(host).cluster().into_iter().flat_map(Cluster::checks);
            let begins_down = !before.contains_key(&check.name)
                && results.any(|it| it.name == check.name && it.up == Some(false));
            if may_be_down.applies(now) || begins_down {
                may_be_down.update(now, true, Duration::ZERO);
                // A check keeps its state when it begins to count for the host.
                if (known.for_addresses || begins_down) && !for_addresses {
                    self.may_be_unhealthy.update(now, true, Duration::ZERO);
                    self.may_be_degraded.update(now, true, Duration::ZERO);
                }
            }
            self.checks.insert(check.name.clone(), Check { for_addresses, may_be_down, ..Check::default() });
        }
        for doubt in [&mut self.may_be_unhealthy, &mut self.may_be_degraded] {
            doubt.update(now, doubt.applies(now), Duration::ZERO);
        }
        self.follow_faults(world, host, checks);
        self.failing.since = now;
        if self.may_be_degraded.applies(now)
            || self.checks.values().any(|check| check.may_be_down.applies(now))
        {
            self.checked = now + checks.iter().map(|check| check.timeout).max().unwrap_or_default();
        }
    }

    /// Whether a check has surely been up since `from`, or surely down.
    pub(crate) fn is_up(&self, check: &str, from: Moment) -> Option<bool> {
        let Check { may_be_down, fails, .. } = self.checks.get(check)?;
        let is_down = fails.value.is_some_and(|delay| fails.since + delay <= from);
        (is_down || !may_be_down.applies(from)).then_some(!is_down)
    }

    /// Whether it has surely been able to serve since `from`, at least as a last resort.
    pub(crate) fn can_serve(&self, from: Moment) -> bool {
        self.links.value != 0
            && self.links.since.max(self.checked) <= from
            && self.awaits_network.was(false, from)
            && !self.may_be_unhealthy.applies(from)
            && !self.refuses.applies(from)
    }

    /// Whether nothing but its checks can have kept it from serving since `from`.
    pub(crate) fn is_connected(&self, from: Moment) -> bool {
        self.links.value != 0
            && self.links.since <= from
            && !self.may_refuse(from)
            && !self.may_withhold(from)
    }

    /// Whether it has surely had no link since `from`.
    pub(crate) fn has_no_link(&self, from: Moment) -> bool {
        self.links.was(0, from)
    }

    /// Whether all checks of the host have been up since `from`, and no address was withheld.
    pub(crate) fn is_flawless(&self, from: Moment) -> bool {
        !self.may_be_degraded.applies(from) && !self.may_withhold(from)
    }

    /// Whether its kernel may have refused an address since `from`.
    pub(crate) fn may_refuse(&self, from: Moment) -> bool {
        self.refuses.applies(from)
    }

    /// Whether it may have had an address that it cannot announce, or that clients cannot reach, since `from`.
    pub(crate) fn may_withhold(&self, from: Moment) -> bool {
        self.withholds.applies(from)
            || self.claim_refused.applies(from)
            || !self.awaits_network.was(false, from)
            || self.service_failed
            || from < self.service_removed
            || !self.reach.is_flawless(from)
    }

    /// Whether a check that keeps it from serving began to fail at that moment.
    pub(crate) fn began_to_fail(&self, at: Moment) -> bool {
        self.failing.value.is_some() && self.failing.since == at
    }

    /// Why it has surely been unable to serve since `from`.
    pub(crate) fn obstacle(&self, from: Moment) -> Option<&'static str> {
        match self.failing.value {
            _ if self.has_no_link(from) => Some("has no link"),
            Some((_, delay)) if self.failing.since + delay <= from => Some("has a check that is down"),
            _ => None,
        }
    }

    /// Whether its eligibility has surely been the same since `from`.
    pub(crate) fn is_steady(&self, from: Moment) -> bool {
        let mut of_addresses = self.checks.iter().filter(|(_, check)| check.for_addresses);
        let are_decided =
            of_addresses.all(|(name, _)| self.checked <= from && self.is_up(name, from).is_some());
        self.links.since <= from && self.is_flawless(from) && are_decided || self.obstacle(from).is_some()
    }
}
