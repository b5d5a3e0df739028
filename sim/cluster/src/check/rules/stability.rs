//! No outage and no move without need: starts, reloads and changes of `nodes` end no lease; a daemon that stops serves until
//! its exit; and without `return-home` an address stays where it is, also when the other node of a pair boots unheard, or
//! the two have been split.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::rc::Rc;

use standin_base::time::Duration;
use standin_cluster::{ClaimAction, Notice};
use standin_sim_engine::check::Violation;
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

use super::address_checks::Demands;
use crate::check::observe::observer::{Daemon, Holders, Link, Observer};
use crate::check::observe::reunion::Reunion;
use crate::check::{Rule, Verdict};
use crate::daemon::Simulated;
use crate::host;
use crate::options::group_of;

/// How long an address may be out while the daemon that had it is still stopping.
const HANDOVER: Duration = Duration::from_millis(500);
/// Addresses are spread over the nodes of a new cluster until all have been there for this long.
const START_UP: Duration = Duration::from_secs(3);
/// For so long after a restart, a heartbeat of the previous daemon can be too young to count as stale. Its claims are then obeyed.
const STALE_AFTER: Duration = Duration::from_millis(150);

#[derive(Clone, Debug, Default)]
struct HostState {
    /// When a daemon there was first part of a cluster whose start-up was over.
    established: Option<Moment>,
    /// How often the host had rebooted or got another node list at its daemon's start. The next daemon knows nothing of the
    /// start-up if this has changed, or if the disk has ever failed.
    resets: u32,
    has_disk_failed: bool,
    /// What it served when it was told to stop.
    last_served: Vec<IpAddr>,
    /// When a daemon last started there.
    started: Moment,
    /// That daemon could not hear its partner at its start, and their link has changed so often since.
    deaf: Option<(Link, u32)>,
}

#[derive(Default)]
pub(super) struct Stability {
    hosts: Vec<HostState>,
    reunion: Reunion,
    /// What reloads have added. It is placed anew once the files agree and no pause is in effect.
    added: BTreeSet<IpAddr>,
    looked: u64,
}

/// The other node, if this one is in a pair.
pub(super) fn partner(seen: &Observer, host: HostId) -> Option<HostId> {
    let pair = seen.membership.settled().filter(|pair| pair.len() == 2 && pair.contains(host))?;
    pair.without(host).iter().find(|other| other.index() < seen.layout.hosts.len())
}

/// Whether a host has called `release` since `from`. Its daemon waits for that before it exits.
fn has_released_claim(world: &World<impl Simulated>, host: HostId, from: Moment) -> bool {
    let mut calls = host::provider(world).calls.iter();
    calls.any(|call| call.host == host && call.action == ClaimAction::Release && call.ends >= from)
}

impl Stability {
    fn lease_lost(&mut self, seen: &Observer, host: HostId) -> Verdict {
        let Some(from) = seen.horizon(seen.hosts.now).filter(|from| seen.is_undisturbed(*from)) else {
            return Ok(());
        };
        let is_wanted =
            |other: HostId| seen.hosts.get(other).nodes.value.contains(host) && seen.membership.counts(other);
        if seen.hosts.steady(from).contains(host)
            && seen.membership.stays(host)
            && seen.hosts.running.iter().all(is_wanted)
        {
            let what =
                format!("{host} has lost its lease, although no daemon or link has failed since {from}");
            return Err(Violation::safety("lease-is-kept", what));
        }
        Ok(())
    }

    fn releasing(
        &mut self,
        seen: &Observer,
        world: &World<impl Simulated>,
        host: HostId,
        address: IpAddr,
    ) -> Verdict {
        let (it, established) = (seen.hosts.get(host), self.hosts[host.index()].established);
        let Some(from) = seen.horizon(world.now()).filter(|_| !it.file.return_home) else { return Ok(()) };
        let demands = Demands::of(seen, &it.file, address);
        let has_served = |from: Moment| {
            established.is_some_and(|established| established <= from)
                && seen.hosts.steady(from).contains(host)
                && seen.is_eligible(host, from)
                && demands.are_met(host, from)
                && !demands.may_preempt(host, from)
        };
        let group = group_of(&it.file, address);
        if group.is_empty()
            || group.iter().any(|one| self.added.contains(one))
            || !has_served(from)
            || seen.requests.was_moved(&group)
            || world.is_added_by_hand(host, address)
        {
            return Ok(());
        }
        let has_kept = seen
            .addresses(world)
            .any(|(one, holders)| one == address && holders.was(Holders::One(host), from));
        let is_calm = has_kept && seen.agreed(from).is_some_and(|(nodes, _)| nodes.contains(host));
        let has_met = partner(seen, host).is_some_and(|other| {
            let there = seen.hosts.get(other);
            self.hosts[other.index()].deaf == Some((Link::Clear, 1))
                && there.daemon.was(Daemon::Running, there.started)
                && there.loaded == there.started
                && Rc::ptr_eq(&there.file, &it.file)
                && seen.membership.counts(other)
                // Neither of two daemons that start together has served first.
                && there.started.since(it.started.min(there.started)) > STALE_AFTER
                && has_served(there.started)
                && world.now().since(there.started) > STALE_AFTER
        });
        let was_split =
            self.reunion.served_since(host, address).zip(partner(seen, host)).is_some_and(|(from, other)| {
                let there = seen.hosts.get(other);
                has_served(from)
                    && seen.hosts.steady(from).contains(other)
                    && there.loaded <= from
                    && Rc::ptr_eq(&there.file, &it.file)
            });
        if is_calm || has_met || was_split {
            let what = format!(
                "{host} releases {address} without `return-home`, although it has been eligible throughout"
            );
            return Err(Violation::safety("address-stays", what));
        }
        Ok(())
    }

    fn check_stopping(&mut self, seen: &Observer, world: &World<impl Simulated>, host: HostId) -> Verdict {
        let it = seen.hosts.get(host);
        let Some(from) = it.stopping.and_then(|stopping| seen.horizon(stopping)) else { return Ok(()) };
        let is_plain = |other: HostId| {
            let there = seen.hosts.get(other);
            there.loaded <= from
                && there.eligibility.is_steady(from)
                && (other == host || there.stopping.is_none())
        };
        if !seen.is_undisturbed(from)
            || seen.membership.settled().is_none()
            || !seen.can_serve(host, from)
            || it.eligibility.had_slow_hooks
            || has_released_claim(world, host, from)
            || !seen.hosts.running.iter().all(is_plain)
        {
            return Ok(());
        }
        self.looked += 1;
        for (address, holders) in seen.addresses(world) {
            // What no other node can serve is released at once, and the exit then waits for the units of other addresses.
            let has_successor = || {
                let demands = Demands::of(seen, &it.file, address);
                let mut others = seen.hosts.running.without(host).iter();
                others.any(|other| {
                    it.nodes.value.contains(other)
                        && seen.can_serve(other, from)
                        && demands.permit(other, from)
                })
            };
            let down = world.now().since(holders.since);
            let is_out = holders.value == Holders::None
                && down > HANDOVER
                && (down > HANDOVER + seen.hosts.unit_delay || has_successor());
            if is_out && self.hosts[host.index()].last_served.contains(&address) {
                let what = format!(
                    "{host} is still stopping, and {address} has been on no host since {}",
                    holders.since
                );
                return Err(Violation::liveness("served-until-exit", what));
            }
        }
        Ok(())
    }

    /// Notes when the cluster's start-up is surely over: all its nodes have been ready to serve for a while.
    fn follow_start_up(&mut self, seen: &Observer) {
        if seen.hosts.running.iter().all(|host| self.hosts[host.index()].established.is_some()) {
            return;
        }
        let from =
            crate::check::observe::timeline::before(seen.hosts.now, START_UP).and_then(|at| seen.horizon(at));
        let Some((from, (nodes, file))) = from.and_then(|from| Some((from, seen.calm(from)?))) else {
            return;
        };
        let has_arrived =
            |host| seen.is_eligible(host, from) || file.witnesses.contains(&seen.layout.address(host));
        if Some(nodes) == seen.membership.settled() && nodes.iter().all(has_arrived) {
            for host in nodes.iter() {
                self.hosts[host.index()].established.get_or_insert(seen.hosts.now);
            }
        }
    }
}

impl Rule for Stability {
    const NAME: &'static str = "stability";
    const PROMISE: &'static str = "Starts, stops, reloads and new nodes cause no needless downtime or move.";

    fn changed(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        self.hosts.resize(seen.layout.hosts.len(), HostState::default());
        self.reunion.follow(seen, world);
        for (host, state) in world.members().zip(&mut self.hosts) {
            state.has_disk_failed |= !world.host(host).disk.works();
            let started = seen.hosts.get(host).started;
            if state.started == started && state.deaf.is_none() {
                continue;
            }
            let link = partner(seen, host).map(|other| seen.hosts.link(host, other).value);
            if state.started != started {
                let deaf = link.filter(|link| *link == Link::Severed).map(|link| (link, 0));
                let files = host::files(world, host);
                let resets = world.host(host).power_losses + files.list_replacements;
                let has_disk_failed = state.has_disk_failed;
                if resets != state.resets || has_disk_failed || files.copied_from.is_some() {
                    state.established = None;
                }
                let established = state.established;
                *state = HostState {
                    established,
                    resets,
                    has_disk_failed,
                    started,
                    deaf,
                    last_served: Vec::new(),
                };
            }
            state.deaf = state
                .deaf
                .zip(link)
                .map(|((known, changes), link)| (link, changes + u32::from(known != link)));
        }
        Ok(())
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "other events cost no client anything")]
    fn notice(
        &mut self,
        seen: &Observer,
        world: &World<impl Simulated>,
        host: HostId,
        notice: &Notice,
    ) -> Verdict {
        match notice {
            Notice::LeaseLost => {
                self.looked += 1;
                self.lease_lost(seen, host)
            }
            Notice::Releasing { address } => {
                self.looked += 1;
                self.releasing(seen, world, host, *address)
            }
            Notice::Reloaded { .. } => {
                let it = seen.hosts.get(host);
                let known: BTreeSet<_> = it.previous_file.addresses.iter().map(|one| one.address).collect();
                self.added.extend(
                    it.file.addresses.iter().map(|one| one.address).filter(|one| !known.contains(one)),
                );
                Ok(())
            }
            Notice::Stopping => {
                let served = seen.addresses(world).filter(|(address, holders)| {
                    holders.value == Holders::One(host) && !world.is_added_by_hand(host, *address)
                });
                self.hosts[host.index()].last_served = served.map(|(address, _)| address).collect();
                Ok(())
            }
            _ => Ok(()),
        }
    }

    fn tick(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        self.changed(seen, world)?;
        self.follow_start_up(seen);
        if !self.added.is_empty()
            && let Some(from) = seen.horizon(world.now()).and_then(|at| seen.horizon(at))
            && seen.agreed(from).is_some_and(|(nodes, _)| !seen.may_be_paused(nodes, from))
        {
            self.added.clear();
        }
        seen.hosts.running.iter().try_for_each(|host| self.check_stopping(seen, world, host))
    }

    fn looked(&self) -> u64 {
        self.looked
    }
}
