//! A healthy status is true. While a node has shown one for some seconds, the client reaches every address. If it names no
//! risk either, each node loses power in a copy of the world, and the client must reach every address again.

use std::collections::BTreeMap;
use std::net::IpAddr;

use standin_base::time::Duration;
use standin_cluster::{Alarm, CheckConfig, Config};
use standin_sim_engine::check::Violation;
use standin_sim_engine::kit_helpers::pass;
use standin_sim_engine::world::World;
use standin_sim_engine::world::fault::{Fault, Target};
use standin_sim_engine::world::host::Pace;
use standin_sim_engine::world::ids::{HostId, Net};
use standin_sim_engine::world::time::Moment;

use super::address_checks::may_be_down_on_standbys;
use crate::check::observe::assumptions::Assumption;
use crate::check::observe::faults::{self, fails_on_demand};
use crate::check::observe::host_set::HostSet;
use crate::check::observe::observer::{Daemon, Holders, Link, Observer};
use crate::check::observe::timeline::{Since, before};
use crate::check::observe::times::Times;
use crate::check::{Coverage, Rule, TICK, Verdict};
use crate::daemon::{RunsCluster as _, Simulated};
use crate::options::{is_for_addresses, members_of_group, permits};
use crate::{host, provider, reach};

/// Beyond the usual reaction: the time until a status shows a fault.
const NOTICED: Duration = Duration::from_secs(3);
/// For how long a client may keep asking a host that does not answer.
const NEIGHBOUR_CACHE: Duration = Duration::from_secs(60);
/// The inputs of a failover that follow each other: the last heartbeat, its expiry, two each for the pre-vote, the vote and
/// the expiry query, the assignment, and the kernel's answer.
const FAILOVER_INPUTS: u64 = 10;
/// Bounds on the cost of copies: trials in a run, and lost nodes in a trial.
const TRIALS_MAX: u32 = 3;
const VICTIMS_MAX: usize = 7;

#[derive(Default)]
pub(super) struct GreenLight {
    /// For each host: whether its status is healthy, and whether it names no risk either. False while nobody asks.
    shown: Vec<[Since<bool>; 2]>,
    /// For each watched address: whether the client gets no answer, and no hidden fault explains that.
    outages: Vec<Since<bool>>,
    /// The addresses for which the client may have missed an announcement, or heard a wrong one, and when that was last so.
    misled: BTreeMap<IpAddr, Moment>,
    /// A tick counts as checked if no address is excused.
    coverage: Coverage,
    /// The number of steps before the last trial, and of trials.
    tried: (u64, u32),
    looked: u64,
}

fn required(file: &Config, address: IpAddr) -> impl Iterator<Item = &CheckConfig> {
    file.checks
        .iter()
        .filter(move |check| members_of_group(file, address).any(|one| one.checks.contains(&check.name)))
}

/// For how long a status may be out of date.
fn allowance(seen: &Observer) -> Duration {
    let checks = seen.hosts.running.iter().flat_map(|host| &seen.hosts.get(host).file.checks);
    let delays = checks.map(|check| check.every.max(check.timeout).times(u64::from(check.down_after) + 1));
    seen.hosts.reaction() + NOTICED + delays.max().unwrap_or_default()
}

/// Whether a fault that no node observes keeps clients from an address on this host.
fn fails_unseen(seen: &Observer, world: &World<impl Simulated>, host: HostId, address: IpAddr) -> bool {
    let file = &seen.hosts.get(host).file;
    let is_watched = |name: &String| {
        let is_it = |check: &CheckConfig| check.name == *name && check.alarm != Alarm::Never;
        required(file, address).any(is_it) || !is_for_addresses(file, name) && file.checks.iter().any(is_it)
    };
    let is_behind_dead_port = !reach::reaches_client(world, host) && !faults::lacks_uplink(world, host);
    is_behind_dead_port
        || seen.hosts.get(host).eligibility.reach.awaits_endpoint(world.now())
        || faults::hides_a_failed_service(world, host, is_watched)
}

/// Whether the majority that is left without `victim` needs a link with more delay or loss than the timing tolerates.
fn needs_poor_link(seen: &Observer, world: &World<impl Simulated>, nodes: HostSet, victim: HostId) -> bool {
    let is_poor = |one, other| {
        let weather = world.network().weather(Net::Private, one, other);
        let round_trip = (weather.latency + weather.jitter).times(2);
        // Each tolerance applies alone, so loss and delay share one budget.
        let exceeds = |times: Times| {
            let loss = u64::from(weather.loss_ppm) * 100 / u64::from(2 * times.harmless_loss_ppm());
            loss + round_trip.0 * 100 / times.tolerated_round_trip().0 > 100
        };
        seen.hosts.link(one, other).value == Link::Impaired
            && world.host(one).cluster().map(Times::of).is_some_and(exceeds)
    };
    let rest = (nodes & seen.hosts.running).without(victim);
    rest.is_majority_of(nodes)
        && !rest.iter().any(|one| rest.filter(|other| !is_poor(one, other)).is_majority_of(nodes))
}

/// Whether a host's round trips to one of these nodes are all too long, which its status must name as a risk.
fn has_slow_link(world: &World<impl Simulated>, at: HostId, nodes: HostSet) -> bool {
    let Some(times) = world.host(at).cluster().map(Times::of) else { return false };
    nodes.without(at).iter().any(|other| {
        let weather = world.network().weather(Net::Private, at, other);
        weather.loss_ppm == 0 && weather.latency.times(2) > times.tolerated_round_trip()
    })
}

/// What the slowest of these daemons can add to a failover.
fn slowdown(world: &World<impl Simulated>, hosts: HostSet) -> Duration {
    let delay = |host| match world.host(host).process.as_ref()?.pace {
        Pace::Slow(delay) => Some(delay),
        Pace::Running | Pace::Stopped => None,
    };
    hosts.iter().filter_map(delay).max().unwrap_or_default().times(FAILOVER_INPUTS)
}

/// The first of `addresses` that the client does not reach within `limit` after a host has lost power.
fn lost_with(
    world: &World<impl Simulated>,
    victim: HostId,
    mut addresses: Vec<IpAddr>,
    limit: Duration,
    grant: Duration,
) -> Option<IpAddr> {
    let mut copy = world.scratch_copy();
    copy.inject(&Fault::PowerOff(Target::One(victim)));
    // The other nodes' leases outlast the loss of a vote that they need.
    pass(&mut copy, grant);
    while !addresses.is_empty() && copy.now() < world.now() + limit {
        pass(&mut copy, TICK);
        addresses.retain(|address| copy.client_served_by(*address).is_none());
    }
    // A link that flaps is a second fault.
    addresses.first().copied().filter(|_| copy.network().revision() == world.network().revision())
}

impl GreenLight {
    fn follow_client(&mut self, seen: &Observer, world: &World<impl Simulated>) {
        let now = world.now();
        self.outages.resize(world.watched().len(), Since::default());
        let has_wrong_entry = |address| {
            !world.public_holders(address).any(|host| world.client_neighbour(address) == Some(host))
        };
        // Once the entry is right, the cause excuses no later outage.
        self.misled
            .retain(|address, at| *at == now || has_wrong_entry(*address) && now < *at + NEIGHBOUR_CACHE);
        let mut is_checked = true;
        for (address, outage) in world.watched().iter().zip(&mut self.outages) {
            let is_misled = self.misled.contains_key(address) && has_wrong_entry(*address);
            let is_hidden = |host| is_misled || fails_unseen(seen, world, host, *address);
            let is_down = world.client_served_by(*address).is_none();
            let is_excused = is_down && world.public_holders(*address).any(is_hidden);
            outage.set(now, is_down && !is_excused);
            is_checked &= !is_excused;
        }
        self.coverage.count(is_checked);
    }

    fn check_served(
        &self,
        seen: &Observer,
        world: &World<impl Simulated>,
        at: HostId,
        from: Moment,
    ) -> Verdict {
        let file = &seen.hosts.get(at).file;
        for (address, outage) in world.watched().iter().zip(&self.outages).filter(|(_, it)| it.value) {
            let verifies = provider::recovery_time(file).times(provider::has_claim(file, *address).into());
            let since = outage.since.max(self.shown[at.index()][0].since).max(seen.hosts.get(at).loaded);
            if since + verifies <= from && file.addresses.iter().any(|one| one.address == *address) {
                let what = format!(
                    "the status on {at} has been healthy for {}, but the client does not reach {address}",
                    world.now().since(since)
                );
                return Err(Violation::safety("healthy-means-served", what));
            }
        }
        Ok(())
    }

    fn check_redundant(seen: &Observer, world: &World<impl Simulated>, at: HostId) -> Verdict {
        let it = seen.hosts.get(at);
        let nodes = it.nodes.value & seen.hosts.everyone();
        let servers = nodes.filter(|host| !it.file.witnesses.contains(&seen.layout.address(host)));
        let limit = seen.hosts.reaction() + NOTICED + provider::recovery_time(&it.file);
        // A second cluster breaks the assumption `node-list`. It may begin to serve once a node of its list falls silent.
        let rivals =
            (seen.hosts.running - nodes).filter(|_| seen.assumptions.broken.contains(&Assumption::NodeList));
        let holds_rival_back = |node| {
            rivals.iter().filter_map(|rival| seen.lists.of(rival)).any(|list| list.voters.contains(node))
        };
        let sees_delay = has_slow_link(world, at, nodes & seen.hosts.running);
        let may_fail = |node: &HostId| {
            !holds_rival_back(*node) && (sees_delay || !needs_poor_link(seen, world, nodes, *node))
        };
        for victim in nodes.iter().take(VICTIMS_MAX).filter(may_fail) {
            let is_promised = |address: &IpAddr| {
                let rest = servers
                    .without(victim)
                    .filter(|host| permits(&it.file, *address, seen.layout.address(host)));
                let is_hidden =
                    |host| fails_on_demand(world, host) || fails_unseen(seen, world, host, *address);
                world.client_served_by(*address).is_some()
                    && !rest.is_empty()
                    && !rest.iter().any(is_hidden)
                    && !required(&it.file, *address).any(may_be_down_on_standbys)
            };
            let promised = it.file.addresses.iter().map(|one| one.address).filter(is_promised).collect();
            let limit = limit + slowdown(world, nodes.without(victim));
            if let Some(address) = lost_with(world, victim, promised, limit, it.longest_grant) {
                let what = format!(
                    "the status on {at} is healthy and names no risk, but if {victim} lost power now, {address} would be down for over {limit}"
                );
                return Err(Violation::safety("no-risk-means-redundant", what));
            }
        }
        Ok(())
    }

    /// Whether the situation since the last step deserves a trial: if anything is amiss, and sometimes otherwise.
    fn wants_trial(&self, seen: &Observer, world: &World<impl Simulated>) -> bool {
        let is_amiss = |host: HostId| {
            let it = seen.hosts.get(host);
            !(it.nodes.value - seen.hosts.running).is_empty()
                || faults::fails_a_check(world, host)
                || it.disk_fails.value
                || it.eligibility.has_no_link(world.now())
                || faults::lacks_uplink(world, host)
        };
        self.tried.0 != seen.steps
            && self.tried.1 < TRIALS_MAX
            && (seen.steps % 8 == 7 || !seen.hosts.are_well || seen.hosts.running.iter().any(is_amiss))
    }
}

impl Rule for GreenLight {
    const NAME: &'static str = "green-light";
    const PROMISE: &'static str =
        "A healthy status means that clients are served; without a risk, any node may fail.";

    fn changed(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        let unheard = seen.hosts.everyone().filter(|host| faults::is_unheard(world, host));
        for (address, holders) in seen.addresses(world) {
            let misleads = match holders.value {
                Holders::None => false,
                Holders::One(host) => unheard.contains(host),
                Holders::Several => true,
            };
            if misleads {
                self.misled.insert(address, world.now());
            }
        }
        Ok(())
    }

    fn tick(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        let (now, wants_trial) = (world.now(), self.wants_trial(seen, world));
        self.changed(seen, world)?;
        self.follow_client(seen, world);
        // A status is costly, so only what has lasted for a second is followed.
        let recently = before(now, TICK.times(4)).unwrap_or(Moment::START);
        let is_asked =
            wants_trial && seen.stepped <= recently || self.outages.iter().any(|it| it.was(true, recently));
        self.shown.resize(seen.layout.hosts.len(), Default::default());
        for (at, [healthy, riskless]) in world.members().zip(&mut self.shown) {
            let runs = is_asked && seen.hosts.get(at).daemon.value == Daemon::Running;
            let status =
                runs.then(|| host::status(world, at)).flatten().filter(standin_cluster::Status::is_healthy);
            self.looked += u64::from(runs);
            healthy.set(now, status.is_some());
            riskless.set(now, status.is_some_and(|it| it.risks().is_empty()));
        }
        let Some(from) = before(now, allowance(seen)) else { return Ok(()) };
        let showing = |which: usize| {
            world.members().filter(|at| self.shown[at.index()][which].was(true, from)).collect::<HostSet>()
        };
        showing(0).iter().try_for_each(|at| self.check_served(seen, world, at, from))?;
        let Some(at) = showing(1)
            .iter()
            .next()
            .filter(|_| wants_trial && seen.stepped.max(seen.hosts.disturbed) <= from)
        else {
            return Ok(());
        };
        self.tried = (seen.steps, self.tried.1 + 1);
        Self::check_redundant(seen, world, at)
    }

    fn looked(&self) -> u64 {
        self.looked
    }

    fn coverage(&self) -> Option<(&'static str, Coverage)> {
        Some(("healthy-means-served", self.coverage))
    }
}
