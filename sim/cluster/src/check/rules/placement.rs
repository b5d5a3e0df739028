//! In a calm cluster addresses are where the file and the operators want them: groups together, on their preferred nodes,
//! not on a node that may serve nothing, and where they were moved.

use std::collections::BTreeMap;
use std::net::IpAddr;

use standin_base::time::Duration;
use standin_cluster::Config;
use standin_sim_engine::check::Violation;
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

use super::address_checks::{Demands, check_alarms, check_holder};
use super::pins::PinnedAddresses;
use crate::check::observe::host_set::HostSet;
use crate::check::observe::observer::{Holders, Observer};
use crate::check::observe::requests::Move;
use crate::check::observe::timeline::before;
use crate::check::{Rule, Verdict};
use crate::daemon::Simulated;
use crate::options::group_of;
use crate::options::{barred_addresses, is_for_addresses, limits_nodes};
use crate::{host, provider};

/// How long a move may take, with its group.
const MOVE: Duration = Duration::from_millis(500);
/// How long a daemon tries to move an address.
const MOVE_TIMEOUT: Duration = Duration::from_secs(3);
/// How often the placement of a calm cluster is looked at.
const EVERY: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct Placement {
    /// How many moves have been judged.
    judged: usize,
    due: Moment,
    looked: u64,
    pins: PinnedAddresses,
}

/// The node whose daemon serves an address.
fn server(world: &World<impl Simulated>, nodes: HostSet, address: IpAddr) -> Option<HostId> {
    world
        .public_holders(address)
        .find(|host| nodes.contains(*host) && !world.is_added_by_hand(*host, address))
}

/// Whether an address of a group has a claim.
pub(super) fn is_claimed(file: &Config, group: &[IpAddr]) -> bool {
    group.iter().any(|address| provider::has_claim(file, *address))
}

/// Whether a claim of a group may have taken longer than a move waits.
fn may_wait_for_claim(world: &World<impl Simulated>, file: &Config, group: &[IpAddr]) -> bool {
    let calls = host::provider(world);
    is_claimed(file, group)
        && (calls.was_meddled_with
            || provider::spacing_time(file) > Duration::ZERO
            || calls.calls.iter().any(|call| call.fault.is_some())
            || provider::queue_time(file, provider::CALL.1) > Duration::ZERO)
}

/// Whatever happens to the others, a host has no address that its file leaves to other nodes.
fn check_limits(seen: &Observer, world: &World<impl Simulated>, from: Moment) -> Verdict {
    for host in seen.hosts.steady(from).iter() {
        let it = seen.hosts.get(host);
        if it.loaded > from || !limits_nodes(&it.file) {
            continue;
        }
        let barred = barred_addresses(&it.file, seen.layout.address(host));
        for (address, holders) in seen.addresses(world) {
            if holders.value == Holders::One(host)
                && holders.since > it.started
                && barred.contains(&address)
                && !world.is_added_by_hand(host, address)
            {
                let what = format!("{host} serves {address}, although it is not one of its nodes");
                return Err(Violation::safety("address-on-its-nodes", what));
            }
        }
    }
    Ok(())
}

impl Placement {
    fn check_addresses(&mut self, seen: &Observer, world: &World<impl Simulated>, from: Moment) -> Verdict {
        let Some((nodes, file)) = seen.calm(from) else { return Ok(()) };
        self.looked += 1;
        let (mut groups, may_be_paused) = (BTreeMap::new(), seen.may_be_paused(nodes, from));
        // During a pause only checks do not count.
        let must_be_idle = |host| {
            !may_be_paused
                || seen.requests.is_drained(host, from, world.now())
                || seen.hosts.get(host).eligibility.has_no_link(from)
        };
        for one in &file.addresses {
            let (address, Some(host)) = (one.address, server(world, nodes, one.address)) else { continue };
            if let Some(obstacle) = seen.obstacle(host, from).filter(|_| must_be_idle(host)) {
                let what = format!("{host} serves {address}, although it {obstacle}");
                return Err(Violation::liveness("ineligible-node-is-idle", what));
            }
            if !may_be_paused
                && (!one.checks.is_empty() || !one.priority.is_empty() || !one.weights.is_empty())
            {
                check_holder(seen, world, (nodes, file), (address, host), from)?;
            }
            let first = one.group.as_ref().map(|group| *groups.entry(group).or_insert((address, host)));
            if let Some((first, other)) = first.filter(|(_, other)| *other != host) {
                let what = format!("{first} on {other} and {address} on {host} are a group");
                return Err(Violation::liveness("group-on-one-node", what));
            }
        }
        if file.checks.iter().any(|check| is_for_addresses(file, &check.name)) {
            check_alarms(seen, world, (nodes, file), from)?;
        }
        Ok(())
    }

    fn check_preferences(seen: &Observer, world: &World<impl Simulated>, from: Moment) -> Verdict {
        let Some((_, file)) = seen.calm(from).filter(|(_, file)| file.return_home) else { return Ok(()) };
        let Some(from) = before(from, file.return_home_after) else { return Ok(()) };
        let Some((nodes, _)) = seen.calm(from) else { return Ok(()) };
        if seen.may_be_paused(nodes, from) || !seen.membership.was_settled(from) {
            return Ok(());
        }
        for one in file.addresses.iter().filter(|one| !one.prefer.is_empty()) {
            let mut preferred = one.prefer.iter().filter_map(|node| seen.layout.host_at(*node));
            let demands = Demands::of(seen, file, one.address);
            let Some(host) = server(world, nodes, one.address) else { continue };
            let group = group_of(file, one.address);
            // A host that has failed a drill keeps the address, but does not get it.
            let best = preferred.find(|node| {
                nodes.contains(*node)
                    && seen.obstacle(*node, from).is_none()
                    && demands.are_met(*node, from)
                    && (*node == host || !seen.drills.has_failed(*node, &group, from))
            });
            let Some(best) = best else { continue };
            if host == best || demands.has_scores() || seen.drills.may_have_failed(best, &group, from) {
                continue;
            }
            // The manual does not say which address of a group decides.
            let mut rivals = file.addresses.iter().filter(|other| group.contains(&other.address));
            let is_unanimous = rivals.all(|other| other.prefer.is_empty() || other.prefer == one.prefer);
            let may_wait = is_claimed(file, &group) && provider::may_lack_answer(world, best, from);
            if is_unanimous && !may_wait && !seen.requests.pins.may_be_pinned(&group, from) {
                let what =
                    format!("{} is on {host}, although it prefers {best}, which is eligible", one.address);
                return Err(Violation::liveness("preferred-node-serves", what));
            }
        }
        Ok(())
    }

    fn check_move(
        &mut self,
        seen: &Observer,
        world: &World<impl Simulated>,
        index: usize,
        done: bool,
    ) -> Verdict {
        let Move { address, to, on, asked, .. } = seen.requests.moves[index];
        // A move that is done has to hold even if the cluster had only just become calm.
        let from = if done { before(asked, MOVE) } else { seen.horizon(asked) };
        let Some((from, (nodes, file))) = from.and_then(|from| Some((from, seen.calm(from)?))) else {
            return Ok(());
        };
        let group = group_of(file, address);
        let competes = |(other, one): (usize, &Move)| {
            let ended = one.answer.filter(|(_, done)| *done).map_or(one.asked + MOVE_TIMEOUT, |(at, _)| at);
            other != index && group.contains(&one.address) && ended + MOVE > asked
        };
        if group.is_empty()
            || !nodes.contains(on)
            || !nodes.contains(to)
            || !seen.is_eligible(to, from)
            || !Demands::of(seen, file, address).are_met(to, from)
            || seen.requests.moves.iter().enumerate().any(competes)
            || seen.requests.pins.may_be_unpinned(&group, before(asked, MOVE).unwrap_or(Moment::START))
            || !done && seen.client_link.has_lost_route(to)
            || !done && may_wait_for_claim(world, file, &group)
        {
            return Ok(());
        }
        self.looked += 1;
        let what = match group.iter().find(|one| !world.host(to).kernel.holds(**one)) {
            _ if !done => format!("the move of {address} to {to}, which is eligible, was refused"),
            Some(missing) => format!("{address} was moved to {to}, which does not have {missing}"),
            None => return Ok(()),
        };
        Err(Violation::liveness("move-arrives", what))
    }
}

impl Rule for Placement {
    const NAME: &'static str = "placement";
    const PROMISE: &'static str = "Addresses follow health checks, drains, groups, preferences and moves.";

    fn tick(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        let now = world.now();
        seen.horizon(now).map_or(Ok(()), |from| check_limits(seen, world, from))?;
        while let Some(one) = seen.requests.moves.get(self.judged) {
            match one.answer {
                Some((at, done)) if !done || at + MOVE <= now => {
                    self.check_move(seen, world, self.judged, done)?;
                }
                None if now.since(one.asked) > MOVE_TIMEOUT.times(2) => {}
                _ => break,
            }
            self.judged += 1;
        }
        self.pins.follow(seen, world);
        let is_moving = self.judged < seen.requests.moves.len() || now.since(seen.changed) < MOVE;
        let Some(from) = seen.horizon(now).filter(|_| now >= self.due && !is_moving) else { return Ok(()) };
        self.due = now + EVERY;
        self.check_addresses(seen, world, from)?;
        self.pins.check(seen, world)?;
        Self::check_preferences(seen, world, from)
    }

    fn looked(&self) -> u64 {
        self.looked
    }
}
