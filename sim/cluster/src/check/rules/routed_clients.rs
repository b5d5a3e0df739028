//! While one host is out of reach of a client behind the gateway, another one serves. It keeps the clients when that host returns.
//! The oracle judges lost routes.

use std::net::IpAddr;
use std::rc::Rc;

use standin_base::time::Duration;
use standin_cluster::Notice;
use standin_sim_engine::check::Violation;
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

use super::address_checks::Demands;
use super::stability::partner;
use crate::check::observe::client_link::Passage;
use crate::check::observe::observer::{Holders, Link, Observer};
use crate::check::observe::timeline::before;
use crate::check::{Rule, TICK, Verdict};
use crate::daemon::Simulated;
use crate::host;
use crate::options::{group_of, is_for_addresses, limits_nodes};

/// What a dead port may cost, apart from long grants and the stopping of units.
const DEAD_PORT: Duration = Duration::from_millis(3_500);
/// Each further interface adds this, since they take turns at probing.
const FURTHER_INTERFACE: Duration = Duration::from_secs(1);
/// An isolated host stays quiet for a minute, by its own clock.
const QUIET_FOR: Duration = Duration::from_secs(55);

/// Until then it may announce what it has acquired again after these times.
const REPEATS: [Duration; 2] = [Duration::from_secs(3), Duration::from_secs(10)];

const HEARTBEAT: Duration = Duration::from_millis(100);

const YIELDS: fn(String) -> Violation = |what| Violation::liveness("impaired-holder-yields", what);
const FAILS_OVER: fn(String) -> Violation = |what| Violation::liveness("dead-port-fails-over", what);

#[derive(Default)]
pub(super) struct RoutedClients {
    /// The node of a divided pair that alone has reached the gateway, and when that was last so.
    keeper: Option<(HostId, Moment)>,
    acquired: Moment,
    /// When which host has acquired an address lately.
    acquisitions: Vec<(HostId, Moment)>,
    looked: u64,
}

/// Whether two hosts have run steadily with one file and one list since `from`.
fn are_peers(seen: &Observer, hosts: [HostId; 2], from: Moment) -> bool {
    let [one, other] = hosts.map(|host| seen.hosts.get(host));
    let is_steady =
        |host: HostId| seen.hosts.steady(from).contains(host) && seen.lists.get(host).since <= from;
    hosts.into_iter().all(is_steady)
        && [one, other].iter().all(|it| it.loaded <= from && it.stopping.is_none())
        && Rc::ptr_eq(&one.file, &other.file)
        && seen.membership.is_one_cluster(from)
}

/// Whether only `other` has reached the gateway since `from`, and no beacon has passed between the two.
fn is_cut_off(seen: &Observer, host: HostId, other: HostId, from: Moment) -> bool {
    let (link, file) = (&seen.client_link, &seen.hosts.get(host).file);
    link.reaches_gateway(host, from) == Some(false)
        && link.reaches_gateway(other, from) == Some(true)
        && link.passage(host, other).was(Passage::Closed, from)
        && seen.hosts.path_on_client_link(host, other) == Link::Severed
        && file.beacons
        && !limits_nodes(file)
        && are_peers(seen, [host, other], from)
}

/// Whether a `serve-last` check of a host has been down since `from`, while only beacons have connected it to its partner.
fn serves_last_apart(seen: &Observer, host: HostId, other: HostId, from: Moment) -> bool {
    let it = seen.hosts.get(host);
    let is_down =
        |name: &str| it.eligibility.is_up(name, from) == Some(false) && !is_for_addresses(&it.file, name);
    partner(seen, host) == Some(other)
        && it.file.checks.iter().any(|check| check.serve_last && is_down(&check.name))
        && seen.hosts.link(host, other).was(Link::Severed, from)
        && seen.client_link.connects(host, other, from)
        && !seen.may_be_paused(seen.hosts.everyone(), from)
        && are_peers(seen, [host, other], from)
}

impl RoutedClients {
    fn check_holder(
        &mut self,
        seen: &Observer,
        world: &World<impl Simulated>,
        [host, other]: [HostId; 2],
        from: Moment,
    ) -> Verdict {
        let is_agreed =
            || seen.agreed(from).is_some_and(|(nodes, _)| nodes.contains(host) && nodes.contains(other));
        let is_degraded = serves_last_apart(seen, host, other, from);
        let (invariant, fault) = if is_degraded {
            (YIELDS, "with a check that is down")
        } else if is_cut_off(seen, host, other, from) && is_agreed() {
            (FAILS_OVER, "without reaching the gateway")
        } else {
            return Ok(());
        };
        self.looked += 1;
        for (address, holders) in seen.addresses(world).filter(|_| seen.is_eligible(other, from)) {
            if holders.value == Holders::One(host)
                && !world.is_added_by_hand(host, address)
                && Demands::of(seen, &seen.hosts.get(host).file, address).are_met(other, from)
            {
                // During the start-up, a partner that has failed a drill is a last resort too.
                let group = group_of(&seen.hosts.get(other).file, address);
                if is_degraded && seen.drills.may_yield(world, other, &group, from) {
                    continue;
                }

                let what = format!("{host} has {address} {fault}, although {other} can serve it");
                return Err(invariant(what));
            }
        }
        Ok(())
    }

    fn check_isolated(
        &mut self,
        seen: &Observer,
        world: &World<impl Simulated>,
        host: HostId,
        from: Moment,
    ) -> Verdict {
        let is_divided = |other: &HostId| {
            is_cut_off(seen, host, *other, from) && seen.hosts.link(host, *other).was(Link::Severed, from)
        };
        let Some(other) = partner(seen, host).filter(is_divided) else { return Ok(()) };
        if !seen.client_link.is_behind_dead_port(host) {
            return Ok(());
        }
        self.keeper = Some((other, world.now()));
        let announces = host::activity(world, host).is_some_and(|it| world.now().since(it.announced) < TICK);
        let is_recent = world.now().since(seen.client_link.gateway_since(host)) < QUIET_FOR;
        if announces && is_recent && self.acquired < from && !self.may_repeat(world, host) {
            let what = format!(
                "{host} repeats an announcement, although it reaches neither {other} nor the gateway"
            );
            return Err(Violation::safety("isolated-host-takes-no-clients", what));
        }
        Ok(())
    }

    /// Whether a host's last announcement is one of the two repeats. Its clock may be 5 % off, and it polls with each heartbeat.
    fn may_repeat(&self, world: &World<impl Simulated>, host: HostId) -> bool {
        let Some(activity) = host::activity(world, host) else { return false };
        let mut own = self.acquisitions.iter().filter(|(by, _)| *by == host);
        own.any(|(_, acquired)| {
            let age = activity.announced.since(*acquired);
            REPEATS.iter().any(|due| age.0.abs_diff(due.0) <= due.0 / 20 + HEARTBEAT.0)
        })
    }

    /// Whether a host has to keep an address that its partner, which has just returned from isolation, holds too.
    fn must_keep(
        &self,
        seen: &Observer,
        world: &World<impl Simulated>,
        host: HostId,
        address: IpAddr,
    ) -> Option<bool> {
        let (other, from, file) =
            (partner(seen, host)?, seen.horizon(world.now())?, &seen.hosts.get(host).file);
        let demands = Demands::of(seen, file, address);
        Some(
            self.keeper.is_some_and(|(keeper, at)| keeper == host && world.now().since(at) < TICK.times(2))
                && world.public_holders(address).any(|it| it == other)
                && are_peers(seen, [host, other], from)
                && seen.is_eligible(host, from)
                && demands.are_met(host, from)
                && !(file.return_home || demands.may_preempt(host, from))
                && !seen.drills.may_yield(world, host, &group_of(file, address), from)
                && !seen.requests.was_moved(&group_of(file, address))
                && !world.is_added_by_hand(host, address),
        )
    }
}

impl Rule for RoutedClients {
    const NAME: &'static str = "routed-clients";
    const PROMISE: &'static str = "The host that reaches the gateway serves, and keeps its clients.";

    fn notice(
        &mut self,
        seen: &Observer,
        world: &World<impl Simulated>,
        host: HostId,
        notice: &Notice,
    ) -> Verdict {
        if matches!(notice, Notice::Acquired { .. }) {
            self.acquired = world.now();
            self.acquisitions.retain(|(_, at)| world.now().since(*at) < REPEATS[1].times(2));
            self.acquisitions.push((host, world.now()));
        } else if let Notice::Releasing { address } = notice
            && self.must_keep(seen, world, host, *address) == Some(true)
        {
            let what = format!("{host} leaves {address} to its partner, which was cut off from the gateway");
            return Err(Violation::safety("isolated-host-takes-no-clients", what));
        }
        Ok(())
    }

    fn tick(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        let turns = FURTHER_INTERFACE.times(seen.layout.interfaces.len().saturating_sub(1) as u64);
        let allowance = DEAD_PORT + turns + seen.hosts.unit_delay + seen.hosts.grant_extension().times(2);
        let Some(from) = before(world.now(), allowance) else { return Ok(()) };
        for host in seen.hosts.running.iter() {
            if let Some([Some(first), .., Some(sixth)]) =
                host::activity(world, host).map(|it| it.gateway_probes)
                && sixth.since(first) < Duration::from_secs(1)
            {
                let what = format!("{host} has probed its gateways six times within a second");
                return Err(Violation::safety("gateway-probes-are-bounded", what));
            }
            if !seen.hosts.get(host).eligibility.is_flawless(from) {
                self.check_isolated(seen, world, host, from)?;
                for other in seen.hosts.running.without(host).iter() {
                    self.check_holder(seen, world, [host, other], from)?;
                }
            }
        }
        Ok(())
    }

    fn looked(&self) -> u64 {
        self.looked
    }
}
