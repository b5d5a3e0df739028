//! No address is on two hosts, unless a broken [`Assumption`] explains why it is on these two at this time.

use std::cmp::Reverse;
use std::net::IpAddr;

use standin_base::sorted::SortedSet;
use standin_base::time::Duration;
use standin_sim_engine::check::Violation;
use standin_sim_engine::kit_helpers::hosts_in_sentence;
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

use crate::check::observe::assumptions::Assumption;
use crate::check::observe::host_set::HostSet;
use crate::check::observe::lists::Known;
use crate::check::observe::observer::{Daemon, Holders, Link, Observer};
use crate::check::observe::protection::{CONFLICT_ENDS, are_partners};
use crate::check::observe::timeline::before;
use crate::check::{Coverage, Rule, Verdict};
use crate::daemon::{Simulated, daemon};

/// How long a split brain may last that a wrong clock has caused: until the lease whose grant was cut short is over.
const CLOCK_AFTERMATH: Duration = Duration::from_secs(4);
/// How long a host takes to learn of a later list of its cluster over a clear link, and to release its addresses.
const LEARNING: Duration = Duration::from_millis(500);
/// How long a node that has missed the end of its pair may serve beside a node that knows of it.
const YIELDING: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct OneHolder {
    /// For each address, the last host that had it alone.
    sole: Vec<Option<HostId>>,
    exceptions: SortedSet<Assumption>,
    /// The faults of beacons that have broken the assumption of a pair.
    faults: SortedSet<&'static str>,
    coverage: Coverage,
    looked: u64,
}

/// Two hosts that answer for one address.
#[derive(Clone, Copy)]
struct Conflict {
    address: IpAddr,
    hosts: [HostId; 2],
    /// The host that had the address alone before.
    first: Option<HostId>,
    since: Moment,
}

impl Conflict {
    /// The broken assumption that explains it.
    fn exception(self, seen: &Observer, world: &World<impl Simulated>) -> Option<Assumption> {
        if self.hosts.iter().any(|host| world.is_added_by_hand(*host, self.address)) {
            return Some(Assumption::ManualAddress);
        } else if self.hosts.iter().any(|host| self.outlasts_lease(seen, world, *host)) {
            return Some(Assumption::Fence);
        } else if self.one_must_have_yielded(seen, world) {
            return None;
        }
        let apart =
            self.separation(seen).or_else(|| self.exception_of_pair(seen)).filter(|_| !self.have_met(seen));
        apart
            .or_else(|| self.follows_wrong_clock(seen).then_some(Assumption::Clocks))
            .or_else(|| self.follows_double_vote(seen).then_some(Assumption::Clone))
    }

    /// Each host that may serve as the survivor of a pair, with the other.
    fn survivors(self, seen: &Observer) -> impl Iterator<Item = [HostId; 2]> {
        let [one, other] = self.hosts;
        [[one, other], [other, one]].into_iter().filter(|[host, other]| serves_alone(seen, *host, *other))
    }

    fn beacon_fault(self, seen: &Observer) -> Option<&'static str> {
        self.survivors(seen)
            .find_map(|hosts| seen.assumptions.on(hosts[0]).beacon_fault(seen, hosts, self.since))
    }

    fn exception_of_pair(self, seen: &Observer) -> Option<Assumption> {
        let lacks_timing =
            |[host, other]: [HostId; 2]| seen.assumptions.on(host).lacks_timing_of(other, self.since);
        match () {
            () if self.beacon_fault(seen).is_some() => Some(Assumption::Pair),
            () if self.survivors(seen).any(lacks_timing) => Some(Assumption::PairTiming),
            () => self
                .survivors(seen)
                .any(|hosts| self.is_about_to_yield(seen, hosts))
                .then_some(Assumption::PairNodes),
        }
    }

    /// Whether `host` has missed the end of its pair, and the two have not had a second to settle their conflict. A daemon
    /// that has seen the pair end knows better than to begin one.
    fn is_about_to_yield(self, seen: &Observer, [host, other]: [HostId; 2]) -> bool {
        let Some((old, new)) = seen.lists.served_under(host).zip(seen.lists.served_under(other)) else {
            return false;
        };
        let run = |from| self.hosts.iter().all(|it| seen.hosts.get(*it).daemon.was(Daemon::Running, from));
        let changed = seen.lists.get(other).since;
        let knows_better = self.first == Some(host)
            && seen.lists.previous(other).is_some_and(|it| it.voters == old.voters)
            && run(changed)
            && seen.client_link.connects(host, other, changed)
            && seen.client_link.is_prompt(changed);
        let has_lasted = before(seen.hosts.now, YIELDING).is_some_and(|from| self.since <= from && run(from));
        old.list.version < new.list.version && !are_partners(seen, self.hosts) && !knows_better && !has_lasted
    }

    /// Whether the two have heard each other's beacons for long enough, and the one of the lower rank is a quorum alone.
    /// Whatever has caused the conflict then no longer explains it.
    fn one_must_have_yielded(self, seen: &Observer, world: &World<impl Simulated>) -> bool {
        let [one, other] = self.hosts;
        let slowest = if are_partners(seen, self.hosts) {
            seen.hosts.longest_grant(self.hosts).times(3)
        } else {
            Duration::ZERO
        };
        let Some(from) = before(seen.hosts.now, CONFLICT_ENDS.max(slowest)) else { return false };
        let is_steady = |host: &HostId| {
            let it = seen.hosts.get(*host);
            it.daemon.was(Daemon::Running, from)
                && it.loaded.max(seen.lists.get(*host).since) <= from
                && daemon(world, *host)
                    .is_some_and(|(it, _)| it.assigned_addresses().any(|one| one == self.address))
        };
        let rank = |it: &&Known| (it.list.founded().map(Reverse), it.list.generation(), it.needs_majority());
        let lower = self.hosts.into_iter().filter_map(|host| seen.lists.of(host)).min_by_key(rank);
        self.since <= from
            && seen.client_link.connects(one, other, from)
            && lower.is_some_and(|it| !it.needs_majority())
            && self.hosts.iter().all(is_steady)
    }

    /// Whether a host answers only because its fence does not hold. That of the rightful holder explains nothing.
    fn outlasts_lease(self, seen: &Observer, world: &World<impl Simulated>, host: HostId) -> bool {
        let is_rightful = daemon(world, host).is_some_and(|(machine, now)| {
            machine.lease_end() > Some(now) && machine.assigned_addresses().any(|it| it == self.address)
        });
        seen.assumptions.on(host).is_unfenced(world.now()) && !is_rightful
    }

    /// Whether one of their voters may count in two majorities, because a peer has accepted its clone.
    fn follows_double_vote(self, seen: &Observer) -> bool {
        let lists = self.hosts.into_iter().filter_map(|host| seen.lists.served_under(host));
        let voters = lists.fold(HostSet::default(), |all, known| all | known.voters) & seen.hosts.everyone();
        voters.iter().any(|voter| seen.assumptions.on(voter).votes_twice.applies(seen.hosts.now))
    }

    /// Why the two have the address under lists with different majorities, unless one has had time to learn better.
    fn separation(self, seen: &Observer) -> Option<Assumption> {
        let [one, other] = self.hosts.map(|host| seen.lists.served_under(host));
        let has_learnt = |host: HostId, of: HostId| {
            let (from, old, new) =
                (before(seen.hosts.now, LEARNING)?, seen.lists.of(host)?, seen.lists.of(of)?);
            let is_update =
                old.list.is_of_same_cluster(&new.list) && old.list.generation() < new.list.generation();
            (is_update && self.sends_heartbeats(seen, [host, of], from)).then_some(())
        };
        let [host, of] = self.hosts;
        seen.lists
            .separation(one?, other?)
            .filter(|_| has_learnt(host, of).or_else(|| has_learnt(of, host)).is_none())
    }

    /// Whether one has been sending heartbeats to the other for a while. That ends a conflict between any two lists.
    fn have_met(self, seen: &Observer) -> bool {
        let [one, other] = self.hosts;
        let from = seen.horizon(seen.hosts.now).filter(|from| self.since.max(seen.hosts.disturbed) <= *from);
        from.is_some_and(|from| {
            [[one, other], [other, one]].into_iter().any(|way| self.sends_heartbeats(seen, way, from))
        })
    }

    fn sends_heartbeats(self, seen: &Observer, [host, to]: [HostId; 2], from: Moment) -> bool {
        let is_steady = |host: &HostId| {
            let (it, list) = (seen.hosts.get(*host), seen.lists.get(*host));
            it.daemon.was(Daemon::Running, from)
                && it.stopping.is_none()
                && list.since <= from
                && !list.has_left
        };
        self.hosts.iter().all(is_steady)
            && seen.hosts.link(host, to).was(Link::Clear, from)
            && seen.lists.of(host).is_some_and(|known| known.nodes.contains(to))
    }

    /// Whether it began while the clock of a holder or of one of their voters could cut a grant short. A wrong rate or a
    /// small jump does that only to a grant that is not renewed.
    fn follows_wrong_clock(self, seen: &Observer) -> bool {
        let lists = self.hosts.into_iter().filter_map(|host| seen.lists.served_under(host));
        let concerned = lists.fold(HostSet::from_iter(self.hosts), |all, known| all | known.voters);
        let was_not_renewed =
            self.first.is_none_or(|first| seen.assumptions.on(first).misses_renewals.applies(self.since));
        let is_wrong = |host: HostId| {
            let it = seen.assumptions.on(host);
            it.clock_jumped.applies(self.since) || it.clock_drifts.applies(self.since) && was_not_renewed
        };
        seen.hosts.now.since(self.since) < CLOCK_AFTERMATH + seen.hosts.long_timing
            && (concerned & seen.hosts.everyone()).iter().any(is_wrong)
    }
}

/// Whether `host` is in a pair, and no heartbeats tell it that `other` serves.
fn serves_alone(seen: &Observer, host: HostId, other: HostId) -> bool {
    let (pair, now) = (seen.membership.pair(host), seen.hosts.now);
    let is_cut_off = |from: HostId| seen.assumptions.on(host).is_cut_off(from, now);
    // A replaced host knows only its former partner.
    let is_lost = |partner: HostId| {
        !seen.hosts.running.contains(partner)
            || is_cut_off(partner)
            || now.since(seen.hosts.get(partner).started) < seen.hosts.reaction()
    };
    !pair.is_empty()
        && seen.assumptions.on(host).serves_in_pair.applies(now)
        && (is_cut_off(other) || !pair.contains(other) && pair.without(host).iter().any(is_lost))
}

impl Rule for OneHolder {
    const NAME: &'static str = "one-holder";
    const PROMISE: &'static str = "No address is on two hosts at once, apart from the documented exceptions.";

    fn changed(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        self.looked += 1;
        self.sole.resize(seen.holders.len(), None);
        for ((address, known), sole) in seen.addresses(world).zip(&mut self.sole) {
            let holders: Vec<_> = match known.value {
                Holders::None => continue,
                Holders::One(host) => {
                    *sole = Some(host);
                    continue;
                }
                Holders::Several => world.public_holders(address).collect(),
            };
            for (at, &one) in holders.iter().enumerate() {
                for &other in &holders[at + 1..] {
                    let conflict =
                        Conflict { address, hosts: [one, other], first: *sole, since: known.since };
                    let Some(exception) = conflict.exception(seen, world) else {
                        let what = format!(
                            "{address} is on {} at the same time",
                            hosts_in_sentence(&conflict.hosts)
                        );
                        return Err(Violation::safety("no-split-brain", what));
                    };
                    self.exceptions.insert(exception);
                    self.faults.extend(conflict.beacon_fault(seen).filter(|_| exception == Assumption::Pair));
                }
            }
        }
        Ok(())
    }

    fn tick(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        // Only the time in which no exception was possible for any address counts as checked.
        self.coverage.count(!seen.assumptions.any_is_broken);
        self.changed(seen, world)
    }

    fn looked(&self) -> u64 {
        self.looked
    }

    fn exceptions(&self) -> Vec<Assumption> {
        self.exceptions.iter().copied().collect()
    }

    fn excusing_faults(&self) -> Vec<&'static str> {
        self.faults.iter().copied().collect()
    }

    fn coverage(&self) -> Option<(&'static str, Coverage)> {
        Some(("no-split-brain", self.coverage))
    }
}
