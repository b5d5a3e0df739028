//! No address is on two hosts, unless a broken [`Assumption`] explains why it is on these two at this time.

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
use crate::check::observe::observer::{Daemon, Holders, Link, Observer};
use crate::check::observe::timeline::before;
use crate::check::{Coverage, Rule, Verdict};
use crate::daemon::{Simulated, daemon};

/// How long a split brain may last that a wrong clock has caused: until the lease whose grant was cut short is over.
const CLOCK_AFTERMATH: Duration = Duration::from_secs(4);
/// How long a host takes to learn of a later list of its cluster over a clear link, and to release its addresses.
const LEARNING: Duration = Duration::from_millis(500);

#[derive(Default)]
pub(super) struct OneHolder {
    /// For each address, the last host that had it alone.
    sole: Vec<Option<HostId>>,
    exceptions: SortedSet<Assumption>,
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
        let [one, other] = self.hosts;
        if self.hosts.iter().any(|host| world.is_added_by_hand(*host, self.address)) {
            return Some(Assumption::ManualAddress);
        } else if self.hosts.iter().any(|host| self.outlasts_lease(seen, world, *host)) {
            return Some(Assumption::Fence);
        }
        let pair = (serves_alone(seen, one, other, self.since) || serves_alone(seen, other, one, self.since))
            .then_some(Assumption::Pair);
        let apart = self.separation(seen).or(pair).filter(|_| !self.have_met(seen));
        apart
            .or_else(|| self.follows_wrong_clock(seen).then_some(Assumption::Clocks))
            .or_else(|| self.follows_double_vote(seen).then_some(Assumption::Clone))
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

/// Whether `host` may serve as the survivor of a pair although `other` does.
fn serves_alone(seen: &Observer, host: HostId, other: HostId, since: Moment) -> bool {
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
        && seen.assumptions.on(host).is_unprotected(seen, [host, other], since)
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

    fn coverage(&self) -> Option<(&'static str, Coverage)> {
        Some(("no-split-brain", self.coverage))
    }
}
