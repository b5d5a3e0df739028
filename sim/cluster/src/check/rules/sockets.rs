//! The sockets of a released address stay until another node takes it, are silent meanwhile, and never come back after that.
//!
//! Each host that has served an address counts as having connections to it, so every run checks this, with clients or without.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::ops::RangeInclusive;
use std::sync::Arc;

use standin_base::time::Duration;
use standin_cluster::{AddressState, Config, Notice};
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
use crate::daemon::{Simulated, daemon};
use crate::host;

/// The time in which a daemon acts on what it has heard, or on a timer.
const REACTION: Duration = Duration::from_millis(500);

/// The time in which two daemons connect again.
const REDIAL: Duration = Duration::from_secs(4);

/// On a calm network, a heartbeat can overtake those that were sent up to this long before it.
const OVERTAKING: Duration = Duration::from_millis(1);

/// The sockets that a host has for an address.
#[derive(Clone, Copy, Debug)]
struct Tenure {
    /// The host's losses of all sockets when it began.
    losses: u32,
    acquired: Moment,
    /// Every node has seen it. Until then one may remember an earlier holder, and say so.
    is_known: bool,
    /// When its daemon began the release. `keep-connections` counts from then, even if a stall delays the end.
    releasing: Option<Moment>,
    /// When its daemon last logged the release, and the start of that daemon.
    released: Option<(Moment, u32)>,
    /// That was only a lapse, which `keep-connections` does not limit.
    is_lapse: bool,
    /// The manual lets the daemon destroy them.
    may_end: bool,
    /// When another host was first assigned the address.
    reassigned: Option<Moment>,
    /// The host that has served the address since the release, and from when on.
    successor: Option<(HostId, Moment)>,
}

#[derive(Default)]
pub(super) struct Sockets {
    tenures: BTreeMap<(IpAddr, HostId), Tenure>,
    /// Until when the provider does not route an address to its host, which therefore does not serve it yet.
    unclaimed: BTreeMap<(IpAddr, HostId), Moment>,
    /// A host has begun to add these addresses, and has not failed.
    added: BTreeSet<(IpAddr, HostId)>,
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

/// Whether a host that was assigned an address `since` then may have served it unnoticed, for all that the others know.
fn may_have_served(seen: &Observer, since: Moment) -> bool {
    seen.horizon(since).is_none_or(|from| !seen.is_undisturbed(from))
}

/// Whether a host's TCP connection to another may be down.
fn may_lack_stream(seen: &Observer, host: HostId, other: HostId) -> bool {
    before(seen.hosts.now, REDIAL).is_none_or(|from| {
        let steady = seen.hosts.steady(from);
        let is_clear = seen.hosts.link(host, other).was(Link::Clear, from);
        !(is_clear && steady.contains(host) && steady.contains(other))
    })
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
    let kept_since = it.released.map(|(at, _)| it.releasing.map_or(at, |began| began.min(at)));
    let kept_for = kept_since.map_or(Duration::ZERO, |at| world.now().since(at));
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
    (address, host): (IpAddr, HostId),
    (successor, since): (HostId, Moment),
) -> Option<&'static str> {
    let voters = seen.membership.settled().filter(|_| seen.membership.has_never_changed())?;
    let steady = seen.hosts.steady(since);
    let heard_from = before(world.now(), REACTION)?;
    // A node remembers the holders only of the addresses in its file.
    let remembers = |voter: HostId| {
        let it = seen.hosts.get(voter);
        let has = |file: &Config| file.addresses.iter().any(|one| one.address == address);
        steady.contains(voter) && has(&it.file) && (it.loaded <= since || has(&it.previous_file))
    };
    if !seen.membership.is_one_cluster(since) || !voters.contains(host) || !voters.contains(successor) {
        None
    } else if voters.len() > 2 && voters.without(host).iter().all(remembers) {
        Some("a majority has permitted that")
    } else {
        let is_heard = steady.contains(successor)
            && seen.hosts.steady(heard_from).contains(host)
            && seen.hosts.link(host, successor).was(Link::Clear, heard_from);
        is_heard.then_some("it hears that node")
    }
}

impl Sockets {
    /// Whether `host` may be unable to pass its clients on to a daemon that offers an address, or has only just ceased to.
    fn must_reset_clients(
        &self,
        seen: &Observer,
        world: &World<impl Simulated>,
        host: HostId,
        address: IpAddr,
    ) -> bool {
        let others =
            self.offered.iter().filter(|(other, _)| **other != host && may_lack_stream(seen, host, **other));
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
            let has_successor = it.reassigned.is_some_and(|since| may_have_served(seen, since))
                || resets_clients && self.must_reset_clients(seen, world, host, address);
            let must_stay = it.is_known
                && it.losses == socket_losses(world, host)
                && !it.may_end
                && !has_own_reason(seen, world, (address, host), &it)
                && !has_successor;
            if must_stay {
                let what = format!(
                    "{host} destroys the sockets of {address}, although no other node has had it since {}",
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
            && let Some(why) = informant(seen, world, key, successor)
        {
            let (other, since) = successor;
            let what = format!(
                "{host} serves {address} with its old sockets, although {other} has served it at {since}, and {why}"
            );
            return Err(Violation::safety("old-connections-stay-dead", what));
        }
        let (is_known, may_end) = old.map_or((false, false), |old| (old.is_known, old.may_end));
        let acquired = old.map_or(now, |old| old.acquired);
        let reassigned = old.and_then(|old| old.reassigned);
        let tenure = Tenure {
            losses,
            acquired,
            is_known,
            releasing: None,
            released: None,
            is_lapse: false,
            may_end,
            reassigned,
            successor: None,
        };
        self.tenures.insert(key, tenure);
        self.taken(address, host);
        // Heartbeats report an address with an unverified claim as coming, and only count its arrival.
        if host::active_config(world, host).addresses.iter().any(|one| one.claim.is_some()) {
            for address in self.seen_as_coming(host, now) {
                self.taken(address, host);
            }
        }
        for (_, other) in self.tenures.range_mut(on_any_host(address)) {
            other.successor = other.successor.or(other.released.map(|_| (host, now)));
        }
        Ok(())
    }

    /// A host has had an address, or may have, so the others may destroy their sockets.
    fn taken(&mut self, address: IpAddr, host: HostId) {
        self.tenures.range_mut(on_any_host(address)).for_each(|((_, at), it)| it.may_end |= *at != host);
    }

    /// The addresses that a peer may last have seen coming to a host, when that host's next heartbeat arrives.
    fn seen_as_coming(&self, host: HostId, now: Moment) -> Vec<IpAddr> {
        let sent = self.offered.get(&host).into_iter().flatten();
        sent.filter(|(_, replaced)| *replaced == Moment::NEVER || now.since(*replaced) < OVERTAKING)
            .flat_map(|(lists, _)| lists.coming.iter().copied())
            .collect()
    }

    fn last_lists(&self, host: HostId) -> Arc<Lists> {
        let last = self.offered.get(&host).and_then(|all| all.last());
        last.map(|(lists, _)| Arc::clone(lists)).unwrap_or_default()
    }

    /// Follows a change of a host's lists.
    fn follow_assignment(&mut self, sent: &Sent<'_>, lists: &Lists) {
        let host = sent.host;
        let earlier = self.last_lists(host);
        for address in &lists.holds {
            for (_, it) in self.tenures.range_mut(on_any_host(*address)).filter(|((_, at), _)| *at != host) {
                it.reassigned.get_or_insert(sent.at);
            }
        }
        // Heartbeats say that the host has had some address without reporting that, but not which.
        let is_unreported = |address: &IpAddr| {
            let is_given_up = earlier.coming.contains(address) && !lists.holds.contains(address);
            // A repeated attempt logs no beginning, but keeps the address leaving until its result is known.
            let is_retried = || sent.daemon.address_state(*address) == AddressState::Leaving;
            is_given_up && (self.added.contains(&(*address, host)) || is_retried())
        };
        if earlier.holds.iter().any(is_unreported) {
            earlier.coming.iter().for_each(|address| self.taken(*address, host));
        }
    }

    /// Judges the sockets of an address that a host has released.
    fn check_kept(
        seen: &Observer,
        world: &World<impl Simulated>,
        key: (IpAddr, HostId),
        it: &Tenure,
        unclaimed: &BTreeMap<(IpAddr, HostId), Moment>,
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
                && unclaimed.get(&(address, successor.0)).is_none_or(|until| *until <= from)
                && is_believed(successor.0)
                && informant(seen, world, key, successor).is_some()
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
            self.follow_assignment(sent, lists);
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
            // A repeated attempt logs only its success.
            self.added.insert((*address, host));
            // The jobs of the same input precede its notices, and may be removing the address again.
            let mut recent = host::clients(world).destructions.iter().rev();
            let last = recent.find(|it| (it.address, it.host) == (*address, host));
            let has_ended = last.is_some_and(|it| it.until >= world.now())
                && daemon(world, host)
                    .is_some_and(|(it, _)| it.address_state(*address) != AddressState::Open);
            self.follow_destructions(seen, world)?;
            self.acquired(seen, world, (*address, host))?;
            if has_ended {
                self.tenures.remove(&(*address, host));
            }
        } else if let Notice::Claiming { address } = notice {
            self.unclaimed.insert((*address, host), Moment::NEVER);
        } else if let Notice::Claimed { address, .. } = notice {
            self.unclaimed.insert((*address, host), world.now());
        } else if let Notice::Acquiring { address, .. } = notice {
            self.unclaimed.remove(&(*address, host));
            self.added.insert((*address, host));
            // The heartbeats of the same input precede its notices, and may have given the address up already.
            if !self.last_lists(host).holds.contains(address) {
                self.taken(*address, host);
            }
        } else if let Notice::AcquireFailed { address } = notice {
            self.added.remove(&(*address, host));
        } else if let Notice::Releasing { address } = notice
            && let Some(it) = self.tenures.get_mut(&(*address, host))
        {
            it.releasing.get_or_insert(world.now());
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
            let is_served = it.releasing.is_none()
                && it.released.is_none()
                && self.unclaimed.get(key) != Some(&Moment::NEVER);
            if calm.is_some_and(|calm| is_served && it.acquired <= calm.from) {
                it.is_known = true;
                it.may_end = world.is_guard_killed(key.1);
                it.reassigned = None;
            }
            it.is_known &= seen.membership.has_never_changed();
            it.may_end |= it.released.is_some() && has_own_reason(seen, world, *key, it);
            Self::check_kept(seen, world, *key, it, &self.unclaimed)?;
        }
        Ok(())
    }

    fn looked(&self) -> u64 {
        self.looked
    }
}
