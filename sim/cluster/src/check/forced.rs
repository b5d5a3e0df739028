//! Forced quorums: when one must be refused, and what changes for the other rules.
//!
//! Two hosts may hold an address under node lists of different generations, but only until the one with the earlier list
//! could have learnt of the later. That takes less than a start-up silence, so hosts that boot within reach never serve.

use std::collections::BTreeMap;
use std::net::IpAddr;

use standin_base::time::Duration;
use standin_cluster::{Cluster, Notice};
use standin_leases::node_list::NodeList;
use standin_sim_engine::check::Violation;
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

use super::super::host;
use super::super::settings::Layout;
use super::host_set::HostSet;
use super::observer::{Daemon, Hosts, Link, Observer};
use super::timeline::{Since, before};
use super::{Rule, Verdict};
use crate::daemon::{RunsCluster as _, Simulated};

/// How long a host takes to learn of a forced list over a clear link, and to release its addresses.
const LEARNING: Duration = Duration::from_millis(500);

#[derive(Debug, Default)]
struct Host {
    /// The list that its daemon uses, with the nodes and the voters that are hosts.
    list: Since<Option<NodeList>>,
    nodes: HostSet,
    voters: HostSet,
    /// A later list omits it.
    has_left: bool,
}

/// Which generation each host follows. Empty until a quorum is forced.
#[derive(Debug, Default)]
pub(super) struct Forced {
    /// When that last happened.
    pub(super) last: Option<Moment>,
    hosts: Vec<Host>,
    /// The generation under which a host has last acquired an address, since the first force.
    acquired: BTreeMap<(HostId, IpAddr), u64>,
}

impl Forced {
    pub(super) fn refresh(&mut self, layout: &Layout, world: &World<impl Simulated>) {
        for (host, it) in world.members().zip(&mut self.hosts) {
            let list = world.host(host).cluster().and_then(Cluster::node_list);
            if list != it.list.value.as_ref() {
                let entries = || list.iter().flat_map(|list| list.iter()).map(|(_, entry)| entry);
                *it = Host {
                    list: Since { value: list.cloned(), since: world.now() },
                    nodes: entries().filter_map(|it| layout.host_at(it.address)).collect(),
                    voters: entries()
                        .filter(|it| it.votes)
                        .filter_map(|it| layout.host_at(it.address))
                        .collect(),
                    has_left: false,
                };
            }
        }
    }

    pub(super) fn notice(
        &mut self,
        layout: &Layout,
        world: &World<impl Simulated>,
        host: HostId,
        notice: &Notice,
    ) {
        if matches!(notice, Notice::QuorumForced { .. }) {
            self.last = Some(world.now());
            self.hosts.resize_with(layout.hosts.len(), Host::default);
        } else if self.last.is_none() {
            return;
        }
        self.refresh(layout, world);
        let it = &mut self.hosts[host.index()];
        it.has_left |= matches!(notice, Notice::LeftCluster);
        if let (Notice::Acquiring { address, .. } | Notice::Acquired { address, .. }, Some(list)) =
            (notice, &it.list.value)
        {
            self.acquired.insert((host, *address), list.generation());
        }
    }

    /// The nodes of a host's list, once a quorum has been forced.
    pub(super) fn nodes_of(&self, host: HostId) -> HostSet {
        self.hosts[host.index()].nodes
    }

    fn generation(&self, host: HostId, address: IpAddr) -> u64 {
        self.acquired.get(&(host, address)).copied().unwrap_or(0)
    }

    /// Whether two hosts have acquired an address on different sides of a force.
    pub(super) fn divides(&self, one: HostId, other: HostId, address: IpAddr) -> bool {
        self.generation(one, address) != self.generation(other, address)
    }

    /// Whether that is so, and the one with the earlier list has had no time to learn of the later.
    pub(super) fn excuses(&self, hosts: &Hosts, mut holders: [HostId; 2], address: IpAddr) -> bool {
        holders.sort_by_key(|host| self.generation(*host, address));
        let [earlier, later] = holders;
        let have_met = |from: Moment| {
            let [old, new] = holders.map(|host| &self.hosts[host.index()]);
            let lists = old.list.value.as_ref().zip(new.list.value.as_ref());
            holders.iter().all(|host| hosts.get(*host).daemon.was(Daemon::Running, from))
                && hosts.link(earlier, later).was(Link::Clear, from)
                && old.list.since.max(new.list.since) <= from
                && lists.is_some_and(|(old, new)| old.is_of_same_cluster(new))
                && old.nodes.contains(later)
                && !new.has_left
        };
        self.divides(earlier, later, address) && !before(hosts.now, LEARNING).is_some_and(have_met)
    }

    /// The voters of a forced list, if since `from` they have all run with it, connected, and no other host has reached them.
    pub(super) fn quorum(&self, hosts: &Hosts, from: Moment) -> Option<HostSet> {
        let holds = |it: &&Host| {
            let is_complete = |list: &NodeList| {
                list.is_forced()
                    && list.voters().count() == it.voters.len() as usize
                    && list.iter().all(|(_, entry)| entry.stays || !entry.votes)
            };
            let takes_part = |host: HostId| {
                let other = &self.hosts[host.index()];
                other.list.value == it.list.value
                    && other.list.since <= from
                    && !other.has_left
                    && hosts.steady(from).contains(host)
                    && it.voters.without(host).iter().all(|voter| hosts.are_linked(host, voter, from))
            };
            let is_away = |host: HostId| {
                hosts.get(host).daemon.was(Daemon::Down, from)
                    || it.voters.iter().all(|voter| hosts.link(host, voter).was(Link::Severed, from))
            };
            it.list.value.as_ref().is_some_and(is_complete)
                && (0..self.hosts.len() as u32)
                    .map(HostId)
                    .all(|host| if it.voters.contains(host) { takes_part(host) } else { is_away(host) })
        };
        self.hosts.iter().find(holds).map(|it| it.voters)
    }
}

#[derive(Default)]
pub(super) struct Refusals {
    /// The hosts that were an undisturbed majority at the last tick, and its time.
    majority: (HostSet, Moment),
    looked: u64,
}

impl Rule for Refusals {
    const NAME: &'static str = "forced-quorum";
    const PROMISE: &'static str = "No quorum is forced beside a majority, or while another host answers.";

    fn notice(
        &mut self,
        seen: &Observer,
        world: &World<impl Simulated>,
        host: HostId,
        notice: &Notice,
    ) -> Verdict {
        let Notice::QuorumForced { probed, .. } = notice else { return Ok(()) };
        self.looked += 1;
        let (majority, at) = self.majority;
        let why = if majority.contains(host) && seen.hosts.get(host).daemon.was(Daemon::Running, at) {
            "it is part of a majority"
        } else if *probed && host::activity(world, host).is_some_and(|it| it.unanswered_probes == 0) {
            "another host answers for an address"
        } else {
            return Ok(());
        };
        Err(Violation::safety("force-is-refused", format!("{host} has forced a quorum, although {why}")))
    }

    fn tick(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        let is_asked = |host| host::activity(world, host).is_some_and(|it| !it.unanswered.is_empty());
        let from = seen.horizon(world.now()).filter(|_| world.members().any(is_asked));
        let steady = from.and_then(|from| Some(seen.agreed(from)?.0 & seen.hosts.steady(from)));
        let majority = steady.filter(|steady| seen.membership.is_majority(*steady));
        self.majority = (majority.unwrap_or_default(), world.now());
        Ok(())
    }

    fn looked(&self) -> u64 {
        self.looked
    }
}
