//! The sockets of a released address stay until another node takes it, are silent meanwhile, and never come back after that.
//!
//! Each host that has served an address counts as having connections to it, so every run checks this, with clients or without.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::ops::RangeInclusive;
use std::sync::Arc;

use standin_base::time::Duration;
use standin_cluster::{Cluster, Notice};
use standin_leases::lists::Lists;
use standin_leases::message::Message;
use standin_sim_engine::check::Violation;
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

use crate::check::observe::calm::Degree;
use crate::check::observe::observer::{Daemon, Holders, Link, Observer};
use crate::check::observe::timeline::before;
use crate::check::observe::wire::Sent;
use crate::check::{Rule, Verdict};
use crate::clients::{Destruction, socket_losses};
use crate::daemon::{RunsCluster as _, Simulated};
use crate::host;

/// The time in which a daemon acts on what it has heard, or on a timer.
const REACTION: Duration = Duration::from_millis(500);

/// The sockets that a host has for an address.
#[derive(Clone, Copy, Debug)]
struct Tenure {
    /// The host's losses of all sockets when it began.
    losses: u32,
    acquired: Moment,
    /// Every node has seen it. Until then one may remember an earlier holder, and say so.
    is_known: bool,
    /// When its daemon last logged the release, and the start of that daemon.
    released: Option<(Moment, u32)>,
    /// That was only a lapse, which `keep-connections` does not limit.
    is_lapse: bool,
    /// The manual lets the daemon destroy them.
    may_end: bool,
    /// The host that has served the address since the release, and from when on.
    successor: Option<(HostId, Moment)>,
}

#[derive(Default)]
pub(super) struct Sockets {
    tenures: BTreeMap<(IpAddr, HostId), Tenure>,
    /// The provider does not route these addresses to their hosts, which therefore do not serve them yet.
    unclaimed: BTreeSet<(IpAddr, HostId)>,
    /// Until when a destruction runs.
    destroying: BTreeMap<(IpAddr, HostId), Moment>,
    /// The start of each daemon, and the digest of the lists that it has sent last.
    reported: BTreeMap<HostId, (u32, u64)>,
    /// The lists that each daemon has sent lately, each with when it was replaced.
    offered: BTreeMap<HostId, Vec<(Arc<Lists>, Moment)>>,
    /// How many destructions have been judged.
    judged: usize,
    looked: u64,
}

const fn on_any_host(address: IpAddr) -> RangeInclusive<(IpAddr, HostId)> {
    (address, HostId(0))..=(address, HostId(u32::MAX))
}

/// Whether a daemon other than that of `host` has an address in its assignment.
fn is_assigned_elsewhere(world: &World<impl Simulated>, host: HostId, address: IpAddr) -> bool {
    let others = world.members().filter(|other| *other != host);
    let mut leases = others.filter_map(|other| world.host(other).cluster().and_then(Cluster::leases));
    leases.any(|leases| leases.lists().holds.contains(&address))
}

/// Whether the manual lets a host destroy the sockets of an address for a reason of its own.
fn has_own_reason(
    seen: &Observer,
    world: &World<impl Simulated>,
    key: (IpAddr, HostId),
    it: &Tenure,
) -> bool {
    let ((address, host), there) = (key, seen.hosts.get(key.1));
    let file = host::active_config(world, host);
    let kept_for = it.released.map_or(Duration::ZERO, |(at, _)| world.now().since(at));
    let is_fenced = world.host(host).has_packet_fence() && there.stopping.is_none();
    kept_for + REACTION + Duration(kept_for.0 / 50) >= file.keep_connections
        || there.daemon.value == Daemon::Unreliable
        || address.is_ipv6() && !is_fenced
        || file.addresses_for(seen.layout.address(host)).all(|one| one.address != address)
}

/// Why a host must have learnt by now that `successor` has served its address `since` then.
fn informant(
    seen: &Observer,
    world: &World<impl Simulated>,
    host: HostId,
    (successor, since): (HostId, Moment),
) -> Option<&'static str> {
    let voters = seen.membership.settled().filter(|_| seen.membership.has_never_changed())?;
    let steady = seen.hosts.steady(since);
    let heard_from = before(world.now(), REACTION)?;
    if !seen.membership.is_one_cluster(since) || !voters.contains(host) || !voters.contains(successor) {
        None
    } else if voters.len() > 2 && voters.without(host) & steady == voters.without(host) {
        Some("a majority has permitted that")
    } else {
        let is_heard = steady.contains(successor)
            && seen.hosts.steady(heard_from).contains(host)
            && seen.hosts.link(host, successor).was(Link::Clear, heard_from);
        is_heard.then_some("it hears that node")
    }
}

impl Sockets {
    /// Whether another daemon offers an address, or has withdrawn that too recently for `host` to know.
    fn has_possible_successor(&self, world: &World<impl Simulated>, host: HostId, address: IpAddr) -> bool {
        let others = self.offered.iter().filter(|(other, _)| **other != host && world.host(**other).runs());
        others.flat_map(|(_, all)| all).any(|(lists, replaced)| {
            (*replaced == Moment::NEVER || world.now().since(*replaced) < REACTION)
                && (lists.offers.contains(&address) || lists.failed.contains(&address))
        })
    }

    fn follow_destructions(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        let all = &host::clients(world).destructions;
        for &Destruction { host, address, until, resets_clients } in
            &all[std::mem::replace(&mut self.judged, all.len())..]
        {
            self.destroying.insert((address, host), until);
            let Some(it) = self.tenures.remove(&(address, host)) else { continue };
            let has_successor = is_assigned_elsewhere(world, host, address)
                || resets_clients && self.has_possible_successor(world, host, address);
            let must_stay = it.is_known
                && it.losses == socket_losses(world, host)
                && !it.may_end
                && !has_own_reason(seen, world, (address, host), &it)
                && !has_successor;
            if must_stay {
                let what = format!(
                    "{host} destroys the sockets of {address}, although no other node has been assigned it since {}",
                    it.acquired
                );
                return Err(Violation::safety("connections-survive", what));
            }
        }
        Ok(())
    }

    fn acquired(&mut self, seen: &Observer, world: &World<impl Simulated>, key: (IpAddr, HostId)) -> Verdict {
        let ((address, host), now) = (key, world.now());
        let losses = socket_losses(world, host);
        let old = self.tenures.get(&key).filter(|old| old.losses == losses).copied();
        if self.destroying.remove(&key).is_some_and(|until| now < until) {
            let what = format!("{host} serves {address} while it still destroys its sockets");
            return Err(Violation::safety("connections-survive", what));
        }
        self.looked += u64::from(old.is_some_and(|old| old.released.is_some()));
        // With `keep-connections = "0s"` only a release destroys them, and a short lapse is none.
        let keeps = host::active_config(world, host).keep_connections > Duration::ZERO;
        if let Some(successor) = old.and_then(|old| old.successor).filter(|_| keeps)
            && let Some(why) = informant(seen, world, host, successor)
        {
            let (other, since) = successor;
            let what = format!(
                "{host} serves {address} with its old sockets, although {other} has served it at {since}, and {why}"
            );
            return Err(Violation::safety("old-connections-stay-dead", what));
        }
        let (is_known, may_end) = old.map_or((false, false), |old| (old.is_known, old.may_end));
        let acquired = old.map_or(now, |old| old.acquired);
        let tenure =
            Tenure { losses, acquired, is_known, released: None, is_lapse: false, may_end, successor: None };
        self.tenures.insert(key, tenure);
        self.assigned(address, host);
        for (_, other) in self.tenures.range_mut(on_any_host(address)) {
            other.successor = other.successor.or(other.released.map(|_| (host, now)));
        }
        Ok(())
    }

    /// An address is assigned to a host, so the others may destroy their sockets.
    fn assigned(&mut self, address: IpAddr, host: HostId) {
        self.tenures.range_mut(on_any_host(address)).for_each(|((_, at), it)| it.may_end |= *at != host);
    }

    /// Judges the sockets of an address that a host has released.
    fn check_kept(
        seen: &Observer,
        world: &World<impl Simulated>,
        key: (IpAddr, HostId),
        it: &Tenure,
    ) -> Verdict {
        let ((address, host), now) = (key, world.now());
        let (Some((released, life)), Some(from)) = (it.released, before(now, REACTION)) else {
            return Ok(());
        };
        let there = world.host(host);
        if released > from || there.kernel.holds(address) || !there.awake() {
            return Ok(());
        }
        let is_steady = seen.hosts.steady(from).contains(host) && there.lives == life;
        let has_exited = !there.runs() && there.lives == life && seen.hosts.get(host).stopping.is_some();
        if address.is_ipv6() && (is_steady || has_exited) && !there.drops_packets_of(address) {
            let what = format!("the sockets of {address} on {host} can send, although it has released that");
            return Err(Violation::safety("kept-sockets-are-silent", what));
        }
        let holder = seen.addresses(world).find(|(one, _)| *one == address).map(|(_, holders)| holders);
        // A restarted daemon may be a clone, so it is ignored until the grants of its predecessor have ended.
        let is_believed = |other| {
            before(from, seen.hosts.reaction()).is_some_and(|at| seen.hosts.steady(at).contains(other))
        };
        let is_taken = holder.zip(it.successor).is_some_and(|(holders, successor)| {
            holders.was(Holders::One(successor.0), from)
                && seen.hosts.link(host, successor.0).was(Link::Clear, from)
                && is_believed(successor.0)
                && informant(seen, world, host, successor).is_some()
        });
        let time = host::active_config(world, host).keep_connections;
        let is_over =
            now.since(released.max(seen.hosts.get(host).loaded)) > time + Duration(time.0 / 50) + REACTION;
        if is_steady && (is_taken || is_over && !it.is_lapse && seen.hosts.steady(released).contains(host)) {
            let why = if is_taken { "another node serves it" } else { "`keep-connections` has passed" };
            let what = format!("{host} still has sockets of {address}, although {why}");
            return Err(Violation::liveness("kept-sockets-go", what));
        }
        Ok(())
    }
}

impl Rule for Sockets {
    const NAME: &'static str = "sockets";
    const PROMISE: &'static str = "Connections survive unless another node takes their address.";

    const READS_WIRE: bool = true;

    fn sent(&mut self, _: &Observer, sent: &Sent<'_>) -> Verdict {
        if let Message::Heartbeat { report, .. } = &sent.envelope.message
            && let Some(lists) = &report.lists
            && self.reported.insert(sent.host, (sent.life, report.digest)) != Some((sent.life, report.digest))
        {
            lists.holds.iter().for_each(|address| self.assigned(*address, sent.host));
            let offered = self.offered.entry(sent.host).or_default();
            offered.iter_mut().for_each(|(_, replaced)| *replaced = sent.at.min(*replaced));
            offered.retain(|(_, replaced)| sent.at.since(*replaced) < REACTION);
            offered.push((Arc::clone(lists), Moment::NEVER));
        }
        Ok(())
    }

    fn changed(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        // A daemon that is killed together with its guard leaves no word of its sockets.
        for host in world.members().filter(|host| world.is_guard_killed(*host)) {
            self.tenures.iter_mut().for_each(|((_, at), it)| it.may_end |= *at == host);
        }
        self.follow_destructions(seen, world)
    }

    fn notice(
        &mut self,
        seen: &Observer,
        world: &World<impl Simulated>,
        host: HostId,
        notice: &Notice,
    ) -> Verdict {
        if let Notice::Acquired { address, .. } = notice {
            self.follow_destructions(seen, world)?;
            self.acquired(seen, world, (*address, host))?;
        } else if let Notice::Claiming { address } = notice {
            self.unclaimed.insert((*address, host));
        } else if let Notice::Claimed { address, .. } | Notice::Acquiring { address, .. } = notice {
            self.unclaimed.remove(&(*address, host));
        } else if let Notice::Released { address } | Notice::AddressFenced { address } = notice
            && let Some(it) = self.tenures.get_mut(&(*address, host))
        {
            it.released.get_or_insert((world.now(), world.host(host).lives));
            it.is_lapse = matches!(notice, Notice::AddressFenced { .. });
        }
        Ok(())
    }

    fn tick(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        self.follow_destructions(seen, world)?;
        self.tenures.retain(|(_, host), it| it.losses == socket_losses(world, *host));
        let calm =
            seen.calms.current(Degree::Still).filter(|calm| seen.membership.settled() == Some(calm.nodes));
        for (key, it) in &mut self.tenures {
            let is_served = it.released.is_none() && !self.unclaimed.contains(key);
            if calm.is_some_and(|calm| is_served && it.acquired <= calm.from) {
                it.is_known = true;
                it.may_end = world.is_guard_killed(key.1);
            }
            it.is_known &= seen.membership.has_never_changed();
            it.may_end |= it.released.is_some() && has_own_reason(seen, world, *key, it);
            Self::check_kept(seen, world, *key, it)?;
        }
        Ok(())
    }

    fn looked(&self) -> u64 {
        self.looked
    }
}
