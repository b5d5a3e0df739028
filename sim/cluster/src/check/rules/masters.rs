//! A host promotes no service beside another host's.
//!
//! A service counts as promoted from the start of MASTER or of the own `address-up`, until the next call or the own
//! `address-down` has ended, with whatever result.

use std::collections::BTreeMap;
use std::net::IpAddr;

use standin_base::time::Duration;
use standin_cluster::Notice;
use standin_leases::timing::with_drift;
use standin_sim_engine::check::Violation;
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

use crate::check::Verdict;
use crate::check::observe::observer::{Daemon, Link, Observer};
use crate::check::observe::timeline::before;
use crate::daemon::Simulated;
use crate::hooks::Role;
use crate::host;

/// Two daemons hear each other once their link has worked for this long.
const HEARD_AFTER: Duration = Duration::from_secs(1);

/// A host whose port works hears a gateway or a neighbour, and has ended its wait, within this time.
const CONTACT_WITHIN: Duration = Duration::from_secs(2);

/// A host's promotion of an address's service.
#[derive(Clone, Copy)]
struct Promotion {
    host: HostId,
    address: IpAddr,
    began: Moment,
}

#[derive(Default)]
pub(super) struct Masters {
    /// When each host last acquired each address that has such hooks.
    acquired: BTreeMap<(HostId, IpAddr), Moment>,
    /// The last moment from which each host's port has worked for [`CONTACT_WITHIN`].
    connected: BTreeMap<HostId, Moment>,
    /// The promotions until then have been judged.
    judged: Moment,
}

impl Masters {
    pub(super) fn notice(&mut self, seen: &Observer, now: Moment, host: HostId, notice: &Notice) {
        let hooks = &seen.hosts.get(host).file.hooks;
        if let Notice::Acquired { address, .. } = notice
            && (hooks.on_state.contains_key(address) || hooks.own_up.contains_key(address))
        {
            self.acquired.insert((host, *address), now);
        }
    }

    pub(super) fn tick(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        let judged = std::mem::replace(&mut self.judged, world.now());
        for (&(host, address), &acquired) in &self.acquired {
            if let Some(from) = before(world.now(), CONTACT_WITHIN)
                && seen.client_link.forwards(host).was(true, from)
            {
                self.connected.insert(host, from);
            }

            for began in roles(seen, world, host, address).filter_map(|role| role.promoted) {
                if began > judged && began >= acquired {
                    let promotion = Promotion { host, address, began };
                    judge(seen, world, promotion, acquired)?;
                    judge_isolation(seen, world, promotion)?;
                }
            }
        }
        Ok(())
    }

    /// Whether a holder has had a reason since `from` not to promote its service.
    pub(super) fn had_to_wait(
        &self,
        seen: &Observer,
        world: &World<impl Simulated>,
        holder: HostId,
        address: IpAddr,
        from: Moment,
    ) -> bool {
        let Some(&acquired) = self.acquired.get(&(holder, address)) else { return false };
        let awaited_demotion = from < acquired + seen.hosts.get(holder).file.hooks.timeout
            && seen
                .hosts
                .running
                .without(holder)
                .iter()
                .any(|host| owed_demotion(seen, world, host, address, from));

        let is_isolated = seen.hosts.running.len() == 1
            && seen.client_link.is_behind_dead_port(holder)
            && self.connected.get(&holder).is_none_or(|connected| *connected < acquired);
        let asks_gateway = seen.hosts.get(holder).file.beacons && !seen.layout.lacks_gateway;
        awaited_demotion || (is_isolated && asks_gateway && !seen.membership.pair(holder).is_empty())
    }
}

/// Whether a host's demotion of an address was still to come or running at `from`.
pub(super) fn owed_demotion(
    seen: &Observer,
    world: &World<impl Simulated>,
    host: HostId,
    address: IpAddr,
    from: Moment,
) -> bool {
    let Some(activity) = host::activity(world, host) else { return false };
    activity.hook_log.owed_own_down(address, from)
        || roles(seen, world, host, address).any(|role| role.was_promoted(from))
}

fn judge(seen: &Observer, world: &World<impl Simulated>, promotion: Promotion, acquired: Moment) -> Verdict {
    let Promotion { host, address, began } = promotion;
    let has_timed_out = with_drift(began.since(acquired)) >= seen.hosts.get(host).file.hooks.timeout;
    for other in seen.hosts.running.without(host).iter() {
        let is_master = roles(seen, world, other, address).any(|role| role.was_promoted(began));
        if is_master && !has_timed_out && hear_each_other(seen, [host, other], began) {
            let what = format!("{host} has promoted {address} before {other} had ended its demotion");
            return Err(Violation::safety("one-master", what));
        }
    }
    Ok(())
}

/// A standby that has lost its partner together with its gateway is not promoted while the partner goes on serving.
fn judge_isolation(seen: &Observer, world: &World<impl Simulated>, promotion: Promotion) -> Verdict {
    let Promotion { host, address, began } = promotion;
    let port = seen.client_link.forwards(host);
    let has_gateway =
        seen.hosts.get(host).file.beacons && seen.client_link.has_gateway(&seen.layout, host, port.since);
    if !port.was(false, began) || !has_gateway {
        return Ok(());
    }

    for partner in seen.membership.pair(host).without(host).iter() {
        let link = seen.hosts.link(host, partner);
        // If heartbeats had failed first, the gateway may have answered after that.
        let is_cut_off = link.was(Link::Severed, began) && link.since >= port.since;
        let is_master = roles(seen, world, partner, address)
            .any(|role| role.was_promoted(link.since) && role.was_promoted(began));
        if is_cut_off && is_master && world.public_holders(address).any(|holder| holder == partner) {
            let what = format!("{host} has promoted {address} beside {partner}, although it heard nobody");
            return Err(Violation::safety("isolated-standby-waits", what));
        }
    }
    Ok(())
}

/// What the hooks in a host's file have done to an address's service.
fn roles<M: Simulated>(
    seen: &Observer,
    world: &World<M>,
    host: HostId,
    address: IpAddr,
) -> impl Iterator<Item = Role> {
    let hooks = &seen.hosts.get(host).file.hooks;
    let mut roles = [None; 2];
    if let Some(activity) = host::activity(world, host) {
        if hooks.on_state.contains_key(&address) {
            roles[0] = activity.hook_log.states.get(&address).map(|calls| calls.role);
        }
        if hooks.own_down.contains_key(&address) {
            roles[1] = activity.hook_log.own_roles.get(&address).copied();
        }
    }
    roles.into_iter().flatten()
}

/// Whether two daemons of one cluster have run and heard each other for a while `at` that moment, and ever since.
fn hear_each_other(seen: &Observer, hosts: [HostId; 2], at: Moment) -> bool {
    let Some(from) = before(at, HEARD_AFTER + seen.hosts.grant_extension()) else { return false };
    let is_steady =
        |host| seen.hosts.get(host).daemon.was(Daemon::Running, from) && seen.membership.counts(host);
    let [one, other] = hosts;
    let by_beacons = seen.membership.pair(one).contains(other)
        && seen.membership.was_settled(from)
        && seen.client_link.connects(one, other, from);
    hosts.into_iter().all(is_steady)
        && (seen.hosts.link(one, other).was(Link::Clear, from) || by_beacons)
        && seen.membership.is_one_cluster(from)
}
