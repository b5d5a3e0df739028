//! By leases a public address is served again within seconds, whatever else is broken: for as long as a majority of
//! all nodes can talk to each other, and one of them could serve it.
//!
//! The other promises about served addresses are looked at once all is healed. Here only what is broken itself is left
//! out: a host that is slow, or whose network loses or delays packets, does not count as one that can talk.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::rc::Rc;

use standin_base::time::Duration;
use standin_ctdb::Ctdb;
use standin_ctdb::files::public_addresses::PublicAddress;
use standin_ctdb::notice::Notice;
use standin_ctdb::types::{NodeFlags, Pnn, RunState};
use standin_sim_engine::check::{Checker, Violation};
use standin_sim_engine::kit_helpers::name_and_promise;
use standin_sim_engine::world::ids::{HostId, Net};
use standin_sim_engine::world::kernel::Interface;
use standin_sim_engine::world::network::Weather;
use standin_sim_engine::world::time::Moment;
use standin_sim_engine::world::{News, World};

use super::super::build::Cluster;
use super::super::facts::own_flags;
use super::view::{listed, node, node_is};

/// How long an address may be out while nothing else changes. A leader waits a second for a node that it cannot deal
/// with, then has all shun it until its lease is surely over, a second later at least; and before that another may have
/// had to be elected, which takes a lease and the fence.
const GRACE: Duration = Duration::from_secs(4);
/// How long a node waits at most before it tries an address again that its kernel has refused.
const TRIES_AGAIN: Duration = Duration::from_secs(16);
/// How long it is a last resort at most. It gets no try meanwhile if the address stays with another that refuses it.
const WITHHELD_MAX: Duration = Duration::from_secs(160);
/// After this it is looked again whether an address has to be served: not all that matters is news.
const LOOK_AGAIN: Duration = Duration::from_secs(1);
/// By how much clocks may run wrong, in parts of a million.
const DRIFT_MAX: u32 = 10_000;

/// A host, as far as it matters to the others.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Standing {
    life: u32,
    clock_jumps: u32,
    brisk: bool,
    flags: Option<NodeFlags>,
    /// The node can vote, and neither its host nor its port delays it.
    talks: bool,
    /// The node goes by CTDB's rules, or by another nodes file than the cluster's: then others may have to.
    is_odd: bool,
    /// Nothing is delayed or lost at its port.
    calm: bool,
    scripts_fail: bool,
    /// Interfaces on which the node could serve public addresses.
    could_serve_on: Vec<String>,
    /// The public addresses in its file.
    known: Vec<IpAddr>,
    /// Interfaces without a link, which its monitor scripts have not told it yet, and how many addresses each has.
    unaware_of: Vec<(String, usize)>,
}

impl Standing {
    fn of(cluster: &Cluster, world: &World<Ctdb>, host: HostId) -> Self {
        let there = world.host(host);
        let votes = |machine: &Ctdb| {
            matches!(machine.runstate(), RunState::FirstRecovery | RunState::Startup | RunState::Running)
        };
        let machine = node(world, host).map(|(machine, _)| machine);
        let calm = world.network().weather(Net::Private, host, host) == Weather::CALM;
        let steady = calm
            && there.brisk()
            && there.clock.drift_ppm().unsigned_abs() <= DRIFT_MAX
            && there.kernel.usable(cluster.address(host));
        let talks = steady && machine.is_some_and(votes);
        Self {
            life: there.lives,
            clock_jumps: there.clock.jumps(),
            brisk: there.brisk(),
            flags: own_flags(world, host),
            talks,
            is_odd: machine.is_some_and(|machine| is_odd(cluster, machine)),
            calm,
            scripts_fail: there.scripts.have_fault(),
            known: machine
                .map_or_else(Vec::new, |machine| machine.public_addresses().map(|it| it.address).collect()),
            unaware_of: machine.map_or_else(Vec::new, |machine| unaware_of(world, host, machine)),
            could_serve_on: machine
                .filter(|_| talks)
                .map_or_else(Vec::new, |machine| could_serve_on(world, host, machine)),
        }
    }
}

fn is_odd(cluster: &Cluster, machine: &Ctdb) -> bool {
    let nodes = (0..machine.node_count()).filter_map(|number| machine.address(Pnn(number)));
    machine.leases_in_force().is_none()
        || machine.config().tunables.no_ip_takeover()
        || !nodes.eq(cluster.addresses.iter().copied())
}

/// The interfaces that have a link, in the node's eyes as well: it learns of links by its monitor scripts. None while its
/// kernel takes no address.
fn could_serve_on(world: &World<Ctdb>, host: HostId, machine: &Ctdb) -> Vec<String> {
    let fit = machine.runstate() == RunState::Running
        && !machine.gives_away()
        && !world.host(host).kernel.refuses_addresses
        && own_flags(world, host).is_some_and(|flags| flags.is_empty());
    let up = |name: &str| world.host(host).kernel.interface(name).is_some_and(Interface::is_up);
    let links = machine.links().filter(|(name, known_up)| fit && *known_up && up(name));
    links.map(|(name, _)| name.to_owned()).collect()
}

fn unaware_of(world: &World<Ctdb>, host: HostId, machine: &Ctdb) -> Vec<(String, usize)> {
    let down = world.host(host).kernel.interfaces().iter().filter(|interface| !interface.is_up());
    let unaware = down.filter(|interface| machine.links().any(|(known, up)| known == interface.name && up));
    unaware.map(|interface| (interface.name.clone(), interface.addresses.len())).collect()
}

/// All that decides whether an address has to be served.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Conditions {
    hosts: Vec<Standing>,
    /// Ways that are cut.
    cut: Vec<(HostId, HostId)>,
    /// The node that last said which node serves which address.
    leader: Option<HostId>,
}

impl Conditions {
    fn of(cluster: &Cluster, world: &World<Ctdb>, leader: Option<HostId>) -> Self {
        let pair = |one| world.members().map(move |other| (one, other));
        let cut = |(one, other): &(HostId, HostId)| !world.network().open(Net::Private, *one, *other);
        Self {
            hosts: world.members().map(|host| Standing::of(cluster, world, host)).collect(),
            cut: world.members().flat_map(pair).filter(cut).collect(),
            leader,
        }
    }

    /// The nodes of every majority in which each can talk to each.
    fn talking_majority(&self) -> Vec<HostId> {
        let talking: Vec<HostId> =
            (0..).map(HostId).zip(&self.hosts).filter(|(_, host)| host.talks).map(|(host, _)| host).collect();
        let is_cut = |one, other| self.cut.contains(&(one, other)) || self.cut.contains(&(other, one));
        majority_of(&talking, self.hosts.len() / 2 + 1, is_cut)
    }

    /// The hosts that could serve an address, of those in a majority that have to have it served.
    fn owed_by(&self, world: &World<Ctdb>, majority: &[HostId], public: &PublicAddress) -> Vec<HostId> {
        let is_slow = |leader: HostId| !self.hosts[leader.index()].calm;
        // Where its network is slow, a leader cannot ask in time whether a lease has ended.
        let excused = self.leader.is_some_and(is_slow)
            || self.hosts.iter().any(|host| host.is_odd)
            || self.unaware(world, public.address).any(|host| host.scripts_fail);
        let could = |host: &&HostId| {
            let on = &self.hosts[host.index()].could_serve_on;
            on.iter().any(|name| public.interfaces.contains(name))
                && node_is(world, **host, |machine| machine.knows_public_address(public.address))
        };
        majority.iter().filter(|_| !excused).filter(could).copied().collect()
    }

    /// Hosts that have an address on an interface without a link and do not know it.
    fn unaware(&self, world: &World<Ctdb>, address: IpAddr) -> impl Iterator<Item = &Standing> {
        let has = move |host: HostId, name: &str| {
            let interface = world.host(host).kernel.interface(name);
            interface.is_some_and(|interface| interface.addresses.iter().any(|held| held.address == address))
        };
        let unaware = (0..).map(HostId).zip(&self.hosts);
        let unaware =
            unaware.filter(move |(host, there)| there.unaware_of.iter().any(|(name, _)| has(*host, name)));
        unaware.map(|(_, there)| there)
    }

    /// How long an address may be out.
    fn grace(&self, world: &World<Ctdb>, address: IpAddr, scripts_max: Duration) -> Duration {
        // Scripts that hung may still do so.
        if self.unaware(world, address).next().is_some() { GRACE + scripts_max } else { GRACE }
    }
}

/// The hosts of every group of `majority` or more without a cut between any two. Each host gathers one group, the first
/// that fits: of up to five nodes none is missed.
fn majority_of(hosts: &[HostId], majority: usize, is_cut: impl Fn(HostId, HostId) -> bool) -> Vec<HostId> {
    let mut all: Vec<HostId> = Vec::new();
    for &first in hosts {
        let mut group = vec![first];
        for &host in hosts.iter().filter(|host| **host != first) {
            if !group.iter().any(|known| is_cut(*known, host)) {
                group.push(host);
            }
        }
        if group.len() >= majority {
            all.extend(group);
        }
    }
    all.sort_unstable();
    all.dedup();
    all
}

/// The checker.
#[derive(Debug, Default)]
pub(super) struct Meanwhile {
    cluster: Rc<Cluster>,
    public: BTreeMap<IpAddr, PublicAddress>,
    /// Addresses that no host serves, and since when.
    out: BTreeMap<IpAddr, Moment>,
    /// Kept while there are such addresses, with the time of their last change.
    conditions: (Conditions, Moment),
    leader: Option<HostId>,
    /// When each host last failed to add an address.
    failures: BTreeMap<(HostId, IpAddr), Moment>,
    due: Option<Moment>,
    looked: u64,
    /// How long addresses were out that had to be served.
    outages: Vec<u64>,
}

impl Meanwhile {
    pub(super) fn new(cluster: Rc<Cluster>) -> Self {
        let public = cluster.public().iter().map(|public| (public.entry.address, public.entry.clone()));
        Self { public: public.collect(), cluster, ..Self::default() }
    }

    /// When a host tries again an address that it has failed to add, at the latest.
    fn retry_at(&self, host: HostId, address: IpAddr) -> Option<Moment> {
        let own = *self.failures.get(&(host, address))?;
        let last = self.failures.iter().filter(|((_, of), _)| *of == address).map(|(_, at)| *at).max()?;
        Some((own + WITHHELD_MAX).min(last + TRIES_AGAIN))
    }

    /// Notes which addresses are out.
    fn look_at_addresses(&mut self, world: &World<Ctdb>) {
        let now = world.now();
        let (conditions, since_then) = &self.conditions;
        let majority = conditions.talking_majority();
        for (&address, public) in &self.public {
            if world.public_holders(address).next().is_none() {
                self.out.entry(address).or_insert(now);
            } else if let Some(since) = self.out.remove(&address)
                && !conditions.owed_by(world, &majority, public).is_empty()
            {
                self.outages.push(now.since(since.max(*since_then)).0);
            }
        }
    }

    /// Whether addresses have been out for too long. `moved`: others may be out than before.
    fn look_at_all(&mut self, world: &World<Ctdb>, moved: bool) -> Result<(), Violation> {
        let now = world.now();
        if moved {
            self.look_at_addresses(world);
        }
        if self.out.is_empty() {
            self.due = None;
            return Ok(());
        }
        let conditions = Conditions::of(&self.cluster, world, self.leader);
        if conditions != self.conditions.0 {
            self.conditions = (conditions, now);
        } else if !moved && self.due.is_some_and(|due| now < due) {
            return Ok(());
        }
        self.due = Some(now + LOOK_AGAIN);
        let majority = self.conditions.0.talking_majority();
        for (address, since) in &self.out {
            let able = self.conditions.0.owed_by(world, &majority, &self.public[address]);
            if able.is_empty() {
                continue;
            }
            self.looked += 1;
            let scripts_max = self.cluster.tunables().event_script_timeout();
            let tried = able.iter().map(|host| self.retry_at(*host, *address)).min().flatten();
            let ends = (*since).max(self.conditions.1).max(tried.unwrap_or(*since))
                + self.conditions.0.grace(world, *address, scripts_max);
            if ends <= now {
                let majority = listed(&majority);
                let (able, out) = (listed(&able), now.since(*since));
                let what = format!(
                    "{address} has been on no host for {out}, though {majority} can talk to each other and {able} could serve it"
                );
                return Err(Violation::safety("majority-serves", what));
            }
            self.due = self.due.map(|due| due.min(ends));
        }
        Ok(())
    }
}

impl Checker<Ctdb> for Meanwhile {
    name_and_promise!(
        "served-while-faults-last",
        "By leases an address is out for seconds at most while a majority can talk."
    );

    fn news(&mut self, world: &World<Ctdb>, news: &News<Ctdb>) -> Result<(), Violation> {
        if let News::Notice(host, Notice::LeasesLed) = news {
            self.leader = Some(*host);
        }
        if let News::Notice(host, Notice::TakeFailed { address, .. }) = news {
            self.failures.insert((*host, *address), world.now());
        }
        self.look_at_all(world, matches!(news, News::Changed))
    }

    fn due(&self) -> Option<Moment> {
        self.due
    }

    fn look(&mut self, world: &World<Ctdb>) -> Result<(), Violation> {
        self.look_at_all(world, true)
    }

    fn figures(&self) -> Vec<(&'static str, Vec<u64>)> {
        vec![("address out while a majority could serve it", self.outages.clone())]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn majority(nodes: u32, cuts: &[(u32, u32)]) -> Vec<u32> {
        let hosts: Vec<HostId> = (0..nodes).map(HostId).collect();
        let is_cut =
            |one: HostId, other: HostId| cuts.contains(&(one.0, other.0)) || cuts.contains(&(other.0, one.0));
        majority_of(&hosts, nodes as usize / 2 + 1, is_cut).iter().map(|host| host.0).collect()
    }

    #[test]
    fn a_majority_is_one_in_which_each_talks_to_each() {
        assert_eq!(majority(3, &[]), [0, 1, 2]);
        assert_eq!(majority(3, &[(0, 1)]), [0, 1, 2], "each of two talks to n2");
        assert_eq!(majority(3, &[(0, 1), (0, 2)]), [1, 2]);
        assert_eq!(majority(4, &[(0, 1), (2, 3)]), [0; 0]);
        // A ring of five: no three of them talk to each other.
        assert_eq!(majority(5, &[(0, 1), (1, 2), (2, 3), (3, 4), (4, 0)]), [0; 0]);
        assert_eq!(majority(5, &[(0, 2), (0, 3), (1, 3)]), [0, 1, 2, 3, 4]);
    }
}
