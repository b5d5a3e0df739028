//! What beacons promise besides a pair's single holder: a second cluster takes no served address, a holder keeps its addresses
//! without heartbeats, only a dead port moves an address, and the status says whether a pair is protected.
//! The submodules check the beacons themselves.

mod frames;
mod shown;
mod waits;
mod wire;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::rc::Rc;

use standin_base::time::Duration;
use standin_cluster::{AddressState, Notice};
use standin_sim_engine::check::Violation;
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

use self::shown::Reached;
use self::wire::{Logged, PERIOD, Wire};
use super::address_checks::Demands;
use super::stability::partner;
use crate::beacons::capture::{PING, REPLY};
use crate::check::observe::assumptions::Assumption;
use crate::check::observe::client_link::{NOTICE, Passage, delay, is_cut_off};
use crate::check::observe::observer::{Daemon, Holders, Observer};
use crate::check::observe::timeline::before;
use crate::check::observe::wire::is_read;
use crate::check::{Rule, TICK, Verdict, counted};
use crate::daemon::{RunsCluster as _, Simulated};
use crate::host;
use crate::options::{group_of, permits, units_of};
use crate::reach::reaches_client;

/// A dead port costs at most 4 s. This is two ticks less: one to see it fail, and one to see the result.
const DEAD_PORT: Duration = Duration::from_millis(3_500);
/// How long the status takes to follow the link.
const STATUS_LAG: Duration = Duration::from_millis(3_500);
/// The interval between a holder's broadcasts.
const BROADCAST: Duration = Duration::from_secs(1);

type Invariant = fn(String) -> Violation;

const TRUE: Invariant = |what| Violation::safety("beacon-is-true", what);
const ANSWERED: Invariant = |what| Violation::safety("beacon-is-answered", what);
const REGULAR: Invariant = |what| Violation::safety("beacons-are-regular", what);
const BOUNDED: Invariant = |what| Violation::safety("beacons-are-bounded", what);
const SHOWN: Invariant = |what| Violation::safety("status-follows-beacons", what);
const WAITS: Invariant = |what| Violation::safety("pair-waits", what);
const TAKES_OVER: Invariant = |what| Violation::liveness("pair-takes-over", what);
const RIVAL_WAITS: Invariant = |what| Violation::safety("second-cluster-waits", what);
const FAILS_OVER: Invariant = |what| Violation::liveness("dead-port-fails-over", what);
const STAYS: Invariant = |what| Violation::safety("holder-stays-while-apart", what);

#[derive(Default)]
pub(super) struct Beacons {
    /// The addresses that each branch of node lists has acquired.
    acquired: BTreeSet<(usize, IpAddr)>,
    /// The host that has had an address alone for a while, and has not released it since.
    senior: BTreeMap<IpAddr, (HostId, Moment)>,
    /// Those of them that are being given up, and wait for their units.
    leaving: BTreeSet<(HostId, IpAddr)>,
    /// When beacons had last passed between all nodes for a while.
    intact: Option<Moment>,
    status_due: Moment,
    /// When an address was last on two hosts.
    split: Option<Moment>,
    logged: Vec<Logged>,
    reached: Reached,
    ticks: usize,
    looked: u64,
}

fn require(holds: bool, invariant: Invariant, host: HostId, what: std::fmt::Arguments<'_>) -> Verdict {
    if holds { Ok(()) } else { Err(invariant(format!("{host} {what}"))) }
}

/// The partner of a host, if it has served an address for a while, and its heartbeats have told the host so.
fn heard_holder(
    seen: &Observer,
    world: &World<impl Simulated>,
    host: HostId,
    address: IpAddr,
) -> Option<HostId> {
    let (other, from) = (partner(seen, host)?, seen.horizon(world.now())?);
    let is_steady = |it: HostId| seen.hosts.steady(from).contains(it) && seen.lists.get(it).since <= from;
    let applies = seen.hosts.hears(host, other, from)
        && is_steady(host)
        && is_steady(other)
        && seen.lists.of(host)?.list == seen.lists.of(other)?.list
        && !world.is_added_by_hand(other, address)
        && seen.addresses(world).any(|(one, it)| one == address && it.was(Holders::One(other), from));
    applies.then_some(other)
}

impl Beacons {
    /// Checks each round a tick after it was sent, when its answers are known. For the rest, the hosts take turns.
    fn check_wire(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        self.follow_clones(seen, world);
        self.follow_lags(seen, world);
        self.ticks += 1;
        let wire = Wire { seen, world, logged: &self.logged };
        for host in seen.hosts.running.iter() {
            if let Some(bytes) = host::activity(world, host).and_then(|it| it.beacons.malformed.as_ref()) {
                return require(false, TRUE, host, format_args!("has sent a malformed beacon: {bytes:02x?}"));
            }
            let due = || {
                wire.sent(host, wire.ago(TICK.times(2)))
                    .filter(|it| it.at < wire.ago(TICK) && wire.is_steady(host, it.at))
            };
            for round in due() {
                require(
                    seen.hosts.get(host).file.beacons,
                    BOUNDED,
                    host,
                    format_args!("sends beacons, which its file disables"),
                )?;
                counted(seen, wire.check_header(host, round))?;
                counted(seen, wire.check_answers(host, round))?;
                wire.check_wants(host, round)?;
                if !round.has(PING | REPLY) {
                    wire.check_takeover(host, round)?;
                }
            }
            if self.ticks % self.logged.len().max(4) == host.index() && wire.is_steady(host, wire.ago(PERIOD))
            {
                wire.ports(host).try_for_each(|port| counted(seen, wire.check_period(host, port)))?;
                // In a long calm, the status has nothing new to show.
                if seen.hosts.get(host).file.beacons
                    && seen.changed.max(seen.stepped) > wire.ago(STATUS_LAG.times(2))
                    && let Some(status) = host::status(world, host)
                {
                    wire.check_status(host, &status, &mut self.reached)?;
                }
            }
        }
        Ok(())
    }

    fn follow_clones(&mut self, seen: &Observer, world: &World<impl Simulated>) {
        self.logged.resize(seen.layout.hosts.len(), Logged::default());
        for original in world.members().filter_map(|host| world.original_of(host)) {
            self.logged[original.index()].cloned = Some(world.now());
        }
    }

    fn follow_lags(&mut self, seen: &Observer, world: &World<impl Simulated>) {
        for host in seen.hosts.running.iter() {
            let (daemon, wire) = (seen.hosts.get(host).daemon, Wire { seen, world, logged: &self.logged });
            if daemon.value == Daemon::Unreliable && wire.sent(host, daemon.since).next().is_some() {
                self.logged[host.index()].lagged = Some(world.now());
            }
        }
    }

    fn follow_log(
        &mut self,
        seen: &Observer,
        world: &World<impl Simulated>,
        host: HostId,
        notice: &Notice,
    ) -> Verdict {
        self.follow_clones(seen, world);
        let (now, grant) = (Some(world.now()), &mut self.logged[host.index()].grant);
        *grant = seen.hosts.get(host).longest_grant.max(*grant);
        if let Notice::Acquiring { address, .. } = notice {
            Wire { seen, world, logged: &self.logged }.check_acquisition(host, *address)?;
            self.logged[host.index()].acquiring = now;
        } else if let Notice::Yielding { addresses, .. } = notice {
            let wire = Wire { seen, world, logged: &self.logged };
            addresses.iter().try_for_each(|address| wire.check_yielding(host, *address))?;
        } else if matches!(notice, Notice::LeaseAcquired | Notice::LeaseLost) {
            self.logged[host.index()].lease_since = now.filter(|_| matches!(notice, Notice::LeaseAcquired));
        } else if matches!(notice, Notice::OtherCluster { .. }) {
            self.logged[host.index()].other_cluster = now;
        } else if matches!(notice, Notice::Reloaded { .. }) {
            self.logged[host.index()].reloaded = now;
        }
        Ok(())
    }

    /// The host of another cluster whose address a new, restored or forced one is acquiring.
    fn robbed(
        &mut self,
        seen: &Observer,
        world: &World<impl Simulated>,
        host: HostId,
        address: IpAddr,
    ) -> Option<HostId> {
        let own = seen.lists.of(host).filter(|own| self.acquired.insert((own.branch, address)))?;
        let holder =
            world.public_holders(address).find(|it| *it != host && !world.is_added_by_hand(*it, address))?;
        let began = match seen.lists.separation(own, seen.lists.of(holder)?)? {
            Assumption::ForcedQuorum => seen.lists.get(host).voters_since,
            Assumption::NodeList => seen.hosts.get(host).started,
            Assumption::Pair
            | Assumption::PairNodes
            | Assumption::PairTiming
            | Assumption::Clocks
            | Assumption::Fence
            | Assumption::ManualAddress
            | Assumption::Clone => return None,
        };
        let from = before(began, BROADCAST)?;
        let has_served =
            seen.addresses(world).any(|(one, it)| one == address && it.was(Holders::One(holder), from));
        let applies = has_served
            && [host, holder].iter().all(|it| seen.hosts.get(*it).daemon.was(Daemon::Running, began))
            && seen.client_link.connects(host, holder, began)
            && delay(world, host, holder).times(2) < NOTICE;
        applies.then_some(holder)
    }

    /// Whether a host is the eligible and senior holder of an address's group, in a pair that is apart.
    fn must_keep(
        &self,
        seen: &Observer,
        world: &World<impl Simulated>,
        host: HostId,
        address: IpAddr,
    ) -> Option<bool> {
        let (it, other, from) = (seen.hosts.get(host), partner(seen, host)?, seen.horizon(world.now())?);
        let group = group_of(&it.file, address);
        let is_senior = |one: &IpAddr| {
            self.senior
                .get(one)
                .is_some_and(|(holder, since)| *holder == host && it.daemon.was(Daemon::Running, *since))
                && !world.is_added_by_hand(host, *one)
        };
        // A move may still be agreed during the first grant, but then the partner waits for the release.
        let is_contested =
            world.host(other).cluster().is_some_and(|it| it.assigned_addresses().any(|one| one == address));
        let apart_for =
            Duration(seen.hosts.longest_grant([host, other]).0 / if is_contested { 2 } else { 1 });
        let demands = Demands::of(seen, &it.file, address);
        Some(
            seen.hosts.are_apart(host, other, before(world.now(), apart_for)?)
                && seen.membership.is_one_cluster(from)
                && it.stopping.is_none()
                && Rc::ptr_eq(&it.file, &seen.hosts.get(other).file)
                && seen.is_eligible(host, from)
                && demands.are_met(host, from)
                && !demands.may_be_outweighed(host, other, from)
                && !seen.drills.may_yield(world, host, &group, from)
                && !group.is_empty()
                && group.iter().all(is_senior),
        )
    }

    fn check_giving_up(
        &mut self,
        seen: &Observer,
        world: &World<impl Simulated>,
        host: HostId,
        address: IpAddr,
    ) -> Verdict {
        self.looked += 1;
        if self.must_keep(seen, world, host, address) == Some(true) {
            let what = format!(
                "{host} gives {address} up while it is apart from its partner, although it is eligible"
            );
            return Err(STAYS(what));
        }
        Ok(())
    }

    /// A release that waits for units is judged when it is decided, since it cannot be called off.
    fn follow_releases(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        let is_leaving = |(host, address): &(HostId, IpAddr)| {
            world.host(*host).cluster().is_some_and(|it| it.address_state(*address) == AddressState::Leaving)
        };
        let waits = |(host, address): &(HostId, IpAddr)| {
            units_of(&seen.hosts.get(*host).file, *address).next().is_some()
        };
        self.leaving.retain(is_leaving);
        let held = self.senior.iter().map(|(address, (host, _))| (*host, *address));
        for (host, address) in Vec::from_iter(held.filter(is_leaving).filter(waits)) {
            if self.leaving.insert((host, address)) {
                self.check_giving_up(seen, world, host, address)?;
            }
        }
        Ok(())
    }

    fn check_dead_ports(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        let Some((intact, from)) = self
            .intact
            .filter(|at| world.now().since(*at) > DEAD_PORT)
            .and_then(|at| Some((at, seen.horizon(at)?)))
        else {
            return Ok(());
        };
        let Some((nodes, file)) = seen.agreed(from) else { return Ok(()) };
        let (link, nodes) = (&seen.client_link, nodes & seen.hosts.steady(from));
        let is_dead = |host: &HostId| {
            !reaches_client(world, *host)
                && seen.stepped <= intact + TICK
                && nodes.iter().all(|other| link.passage(*host, other).value == Passage::Closed)
        };
        let can_tell = |other: &HostId| {
            seen.is_eligible(*other, from) && nodes.iter().any(|third| link.connects(*other, third, from))
        };
        let Some((host, other)) = nodes.iter().find(is_dead).zip(nodes.iter().find(can_tell)) else {
            return Ok(());
        };
        self.looked += 1;
        for (address, holders) in seen.addresses(world) {
            if holders.was(Holders::One(host), intact)
                && !world.is_added_by_hand(host, address)
                && Demands::of(seen, file, address).are_met(other, from)
            {
                let what =
                    format!("{host} keeps {address} behind a dead port, although {other} can serve it");
                return Err(FAILS_OVER(what));
            }
        }
        Ok(())
    }

    fn check_status(&mut self, seen: &Observer, world: &World<impl Simulated>, from: Moment) -> Verdict {
        let steady = seen.hosts.steady(from).filter(|host| seen.lists.get(host).since <= from);
        let pair = |host: HostId| {
            seen.lists.of(host).map(|known| known.voters).filter(|all| all.len() == 2 && all.contains(host))
        };
        for host in steady.iter() {
            let Some(other) =
                pair(host).and_then(|all| (all.without(host) & seen.hosts.everyone()).iter().next())
            else {
                continue;
            };
            let is_closed = seen.client_link.passage(host, other).was(Passage::Closed, from)
                || seen.hosts.get(other).daemon.was(Daemon::Down, from);
            let is_open = steady.contains(other)
                && seen.lists.of(other).map(|it| &it.list) == seen.lists.of(host).map(|it| &it.list)
                && seen.lists.active(from).any(|(it, _)| it == other)
                && seen.hosts.link(host, other).since <= from
                && seen.client_link.connects(host, other, from)
                && self.split < Some(from)
                && seen.hosts.get(host).file.witnesses.is_empty();
            let file = &seen.hosts.get(host).file;
            let is_shared =
                |address| [host, other].iter().all(|it| permits(file, address, seen.layout.address(*it)));
            if (is_closed || is_open)
                && file.addresses.iter().any(|one| is_shared(one.address))
                && world.clone_of(other).is_none()
                && let Some(shown) = host::status(world, host).and_then(|status| status.protected)
            {
                self.looked += 1;
                if shown != is_open {
                    let what = format!(
                        "the status on {host} has `protected` {shown}, which has been wrong since {from}"
                    );
                    return Err(Violation::safety("protected-is-true", what));
                }
            }
        }
        Ok(())
    }
}

impl Rule for Beacons {
    const NAME: &'static str = "beacons";
    const PROMISE: &'static str =
        "Beacons keep a served address where it is, unless its holder's switch port is dead.";

    fn notice(
        &mut self,
        seen: &Observer,
        world: &World<impl Simulated>,
        host: HostId,
        notice: &Notice,
    ) -> Verdict {
        if let Notice::Acquiring { address, .. } = notice
            && let Some(holder) = self.robbed(seen, world, host, *address)
        {
            let what = format!("{host} acquires {address}, which {holder} serves for another cluster");
            return Err(RIVAL_WAITS(what));
        } else if let Notice::Acquiring { address, .. } = notice
            && let Some(holder) = heard_holder(seen, world, host, *address)
        {
            let what = format!("{host} acquires {address}, although the heartbeats of {holder} name it");
            return Err(Violation::safety("heard-holder-is-respected", what));
        } else if let Notice::Releasing { address } | Notice::AddressFenced { address } = notice {
            if !self.leaving.contains(&(host, *address)) {
                self.check_giving_up(seen, world, host, *address)?;
            }
            if self.senior.get(address).is_some_and(|(holder, _)| *holder == host) {
                self.senior.remove(address);
            }
        } else if let Notice::InterfaceUnreachable { problem, .. } = notice
            && is_cut_off(problem)
            && seen.horizon(world.now()).is_some_and(|from| {
                seen.hosts.get(host).daemon.was(Daemon::Running, from)
                    && seen.hosts.get(host).eligibility.reach.may_be_cut_off.was(false, from)
            })
        {
            let what = format!(
                "{host} counts itself as cut off, although it reaches the gateway or the other nodes"
            );
            return Err(Violation::safety("working-port-is-kept", what));
        }
        if is_read(seen) { self.follow_log(seen, world, host, notice) } else { Ok(()) }
    }

    fn changed(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        if seen.holders.iter().any(|it| it.value == Holders::Several) {
            self.split = Some(world.now());
        }
        self.follow_releases(seen, world)
    }

    fn tick(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        if is_read(seen) {
            self.check_wire(seen, world)?;
        }
        self.changed(seen, world)?;
        let now = world.now();
        let Some(from) = seen.horizon(now) else { return Ok(()) };
        for (address, holders) in
            seen.addresses(world).filter(|_| seen.membership.settled().is_some_and(|all| all.len() == 2))
        {
            match holders.value {
                Holders::One(host) if holders.since <= from => _ = self.senior.insert(address, (host, from)),
                Holders::None | Holders::One(_) => _ = self.senior.remove(&address),
                Holders::Several => {}
            }
        }
        if let Some((nodes, _)) = seen.agreed(from)
            && nodes
                .iter()
                .all(|one| nodes.without(one).iter().all(|other| seen.client_link.connects(one, other, from)))
        {
            self.intact = Some(now);
        }
        if let Some(from) = before(now, STATUS_LAG).filter(|_| now >= self.status_due) {
            self.status_due = now + STATUS_LAG;
            self.check_status(seen, world, from)?;
        }
        self.check_dead_ports(seen, world)
    }

    fn looked(&self) -> u64 {
        self.looked
    }
}
