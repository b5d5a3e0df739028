//! The downtime that a daemon reports is what the clients had, including the time until the failure was detected.
//!
//! Compared are the failovers after one failure in a calm cluster: the holder's daemon has ended, a check of its host fails,
//! or its switch port is dead.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use standin_base::sorted::SortedMap;
use standin_base::time::Duration;
use standin_cluster::{Cause, Notice, Reader};
use standin_leases::addresses::link_problem::{self, LinkProblem};
use standin_leases::addresses::reason::Obstacle;
use standin_sim_engine::check::Violation;
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

use crate::check::observe::calm::{Calm, Degree};
use crate::check::observe::observer::{Daemon, Holders, Link, Observer};
use crate::check::{Rule, Verdict};
use crate::daemon::Simulated;
use crate::provider::has_claim;

/// By how much a report may fall short: the latency of a heartbeat, and the drift of clocks.
const SHORTFALL: Duration = Duration::from_millis(200);
/// By how much it may be too long, besides the interval of a check: a few lost heartbeats at either end.
const EXCESS: Duration = Duration::from_secs(1);
const BEACON_INTERVAL: Duration = Duration::from_secs(1);

/// One step of a run that found the cluster calm, and was the last so far.
#[derive(Debug)]
struct Incident {
    at: Moment,
    calm_since: Moment,
    addresses: BTreeMap<IpAddr, Failover>,
    /// The hosts that have reported a move of an address since.
    reported: BTreeSet<(HostId, IpAddr)>,
    /// The hosts between which beacons passed before.
    linked: Vec<(HostId, HostId)>,
}

#[derive(Clone, Copy, Debug)]
struct Failover {
    from: HostId,
    /// When `from` stopped answering.
    left: Option<Moment>,
    /// The next host whose kernel had the address, and since when.
    arrived: Option<(HostId, Moment)>,
    /// The next host whose claim was verified, and when.
    claimed: Option<(HostId, Moment)>,
}

#[derive(Default)]
pub(super) struct Downtime {
    /// The calm at the last tick, and the holder of each address.
    calm: Option<(Calm, Vec<(IpAddr, HostId)>)>,
    linked: Vec<(HostId, HostId)>,
    /// The steps of the run that have been seen.
    steps: u64,
    incident: Option<Incident>,
    /// When each host last acquired or lost a lease.
    leases: SortedMap<HostId, Moment>,
    /// The addresses whose last claim has not been verified.
    unverified: BTreeSet<IpAddr>,
    looked: u64,
}

impl Downtime {
    fn follow_steps(&mut self, seen: &Observer) {
        if std::mem::replace(&mut self.steps, seen.steps) != seen.steps {
            self.incident =
                self.calm.take().filter(|(calm, _)| calm.had_one_fault(seen)).map(|(calm, holders)| {
                    let failover = |(address, from)| {
                        (address, Failover { from, left: None, arrived: None, claimed: None })
                    };
                    let addresses = holders.into_iter().map(failover).collect();
                    let linked = std::mem::take(&mut self.linked);
                    Incident {
                        at: seen.stepped,
                        calm_since: calm.from,
                        addresses,
                        reported: BTreeSet::new(),
                        linked,
                    }
                });
        }
    }

    /// Only a claim that was verified until the failure, and then on the next host, has a known downtime.
    fn follow_claim(&mut self, seen: &Observer, host: HostId, address: IpAddr, is_verified: bool) {
        self.follow_steps(seen);
        self.calm = None;
        if is_verified {
            self.unverified.remove(&address);
        } else {
            self.unverified.insert(address);
        }
        let Some(Incident { addresses, .. }) = &mut self.incident else { return };
        let Some(failover) = addresses.get_mut(&address) else { return };
        if failover.from == host {
            addresses.remove(&address);
        } else if is_verified {
            failover.claimed.get_or_insert((host, seen.hosts.now));
        }
    }
}

fn is_dead_port(cause: &Cause) -> bool {
    matches!(
        cause.obstacle(),
        Some(Obstacle::Unreachable { problem: LinkProblem::Known(link_problem::Verdict::CutOff), .. })
    )
}

impl Incident {
    /// The least and the most downtime that a true report of a move between these hosts can have.
    fn bounds(
        &self,
        seen: &Observer,
        address: IpAddr,
        (from, to): (HostId, HostId),
        why: &Cause,
    ) -> Option<[Duration; 2]> {
        let failover = self.addresses.get(&address).filter(|failover| failover.from == from)?;
        let holder = seen.hosts.get(from);
        // An address with a claim is down until the provider has confirmed that.
        let arrival = if has_claim(&holder.file, address) { failover.claimed } else { failover.arrived };
        let (_, arrived) = arrival.filter(|(host, _)| *host == to)?;
        let whole = arrived.since(self.at);
        if matches!(why.obstacle(), Some(Obstacle::Lost { .. })) && holder.daemon.was(Daemon::Down, self.at) {
            return Some([arrived.since(failover.left?), whole + EXCESS]);
        }
        if is_dead_port(why) {
            let has_failed =
                self.linked.contains(&(from, to)) && seen.client_link.passage(from, to).since == self.at;
            return has_failed.then_some([whole, whole + BEACON_INTERVAL + EXCESS]);
        }
        let interval = holder.file.checks.iter().map(|check| check.every.max(check.timeout)).max()?;
        let is_unhealthy = matches!(why.obstacle(), Some(Obstacle::Unhealthy { .. }));
        let has_failed =
            is_unhealthy && why.failed_check().is_some() && holder.eligibility.began_to_fail(self.at);
        has_failed.then_some([whole, whole + interval + EXCESS])
    }
}

impl Rule for Downtime {
    const NAME: &'static str = "downtime";
    const PROMISE: &'static str = "The downtime that a node reports includes the time to detect the failure.";

    fn changed(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        self.follow_steps(seen);
        let addresses = self.incident.iter_mut().flat_map(|incident| &mut incident.addresses);
        for (address, failover) in addresses.filter(|(_, failover)| failover.arrived.is_none()) {
            if world.public_holders(*address).all(|host| host != failover.from) {
                failover.left.get_or_insert(world.now());
            }
            let has_it = |host: &HostId| *host != failover.from && world.host(*host).kernel.holds(*address);
            failover.arrived = world.members().find(has_it).map(|host| (host, world.now()));
        }
        Ok(())
    }

    fn tick(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        self.follow_steps(seen);
        let Some(calm) = seen.calms.current(Degree::Still) else {
            self.calm = None;
            return Ok(());
        };
        match &mut self.calm {
            Some((known, _)) => *known = calm,
            None => {
                let holders = seen.addresses(world).filter_map(|(address, holders)| {
                    let Holders::One(host) = holders.value else { return None };
                    (!self.unverified.contains(&address)).then_some((address, host))
                });
                self.calm = Some((calm, holders.collect()));
                let pairs = world.members().flat_map(|one| world.members().map(move |other| (one, other)));
                self.linked =
                    pairs.filter(|(one, other)| seen.client_link.connects(*one, *other, calm.from)).collect();
            }
        }
        Ok(())
    }

    fn notice(
        &mut self,
        seen: &Observer,
        world: &World<impl Simulated>,
        host: HostId,
        notice: &Notice,
    ) -> Verdict {
        if matches!(notice, Notice::LeaseAcquired | Notice::LeaseLost) {
            self.leases.insert(host, world.now());
        } else if let Notice::Claiming { address }
        | Notice::ClaimLost { address }
        | Notice::Claimed { address, .. } = notice
        {
            self.follow_claim(seen, host, *address, matches!(notice, Notice::Claimed { .. }));
        } else if matches!(notice, Notice::Releasing { .. } | Notice::Acquiring { .. }) {
            // An address that fails back between the last tick and the next step.
            self.follow_steps(seen);
            self.calm = None;
        }
        let Notice::Moved {
            addresses,
            from_address: Some(from),
            to_address: Some(to),
            unserved,
            why,
            line,
            ..
        } = notice
        else {
            return Ok(());
        };
        self.follow_steps(seen);
        let (Some(incident), Some(from), Some(to)) =
            (&mut self.incident, seen.layout.host_at(*from), seen.layout.host_at(*to))
        else {
            return Ok(());
        };
        let since = incident.calm_since;
        if seen.may_be_paused(seen.hosts.running, since) {
            return Ok(());
        }
        let is_witnessed = |other: HostId| {
            seen.hosts.steady(since).contains(other)
                && self.leases.get(&other).is_some_and(|changed| *changed <= since)
                && seen.hosts.link(host, other).was(Link::Clear, since)
        };
        let is_dead = seen.hosts.get(from).daemon.value == Daemon::Down;
        // Only the first report counts: an address may return, and leave again.
        let is_first = addresses.iter().filter(|address| incident.reported.insert((host, **address))).count()
            == addresses.len();
        if !(is_first && is_witnessed(host) && is_witnessed(to) && (is_dead || is_witnessed(from))) {
            return Ok(());
        }
        // A node that has missed no beacon cannot date a dead port, and reports no downtime.
        if is_dead_port(why) && host != from && host != to && !line.has_downtime() {
            return Ok(());
        }
        let bounds = addresses.iter().map(|address| incident.bounds(seen, *address, (from, to), why));
        let longest =
            |[least, most]: [Duration; 2], [low, high]: [Duration; 2]| [least.max(low), most.max(high)];
        let bounds = bounds.collect::<Option<Vec<_>>>().and_then(|all| all.into_iter().reduce(longest));
        let Some([least, most]) = bounds else { return Ok(()) };
        self.looked += 1;
        // Clocks may differ by 1 %.
        let drift = Duration(most.0 / 50);
        if *unserved + SHORTFALL + drift < least || *unserved > most + drift {
            let text = line.describe(Reader::OPERATOR);
            let what =
                format!("{host} has recorded \"{text}\", but the downtime was between {least} and {most}");
            return Err(Violation::safety("reported-downtime-is-true", what));
        }
        Ok(())
    }

    fn looked(&self) -> u64 {
        self.looked
    }
}
