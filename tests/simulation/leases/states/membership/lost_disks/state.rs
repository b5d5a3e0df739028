//! A state of the search, and the steps from one to the next.

use standin_core::time::{Duration, Instant};
use standin_leases::node_list::ListVersion;

use super::super::hosts::{Host, Hosts, Set, Stored, has, members};
use super::super::lists::nodes;
use super::super::search::GRACE;
use super::{Case, Loss};

/// Lists that have not changed for this long will not: the end of a lease, a start-up silence,
/// an election, and the wait between two lists.
const QUIET: Duration = Duration::from_secs(4);
/// The time in which connected hosts learn of a commit and store it.
const SPREAD: Duration = Duration::from_millis(10);

#[derive(Clone, Copy, Debug)]
pub(super) enum Step {
    /// A host reads the new file, and starts if it is new. Leaving hosts read it only if their consent is needed.
    Edit(usize),
    /// A host restarts with the new file and without a list.
    LoseDisk(usize),
    /// A host restarts with the cluster's first list.
    Restore(usize),
    /// Time passes until a list changes, while these hosts are cut off from the others.
    Wait(Set),
    /// The network heals, the hosts of the new file read it, and the others stop.
    Repair,
}

#[derive(Clone, Debug)]
pub(super) struct State {
    pub(super) cluster: Hosts,
    /// How many disks have been lost or restored.
    pub(super) losses: u8,
    backup: Option<Stored>,
    pub(super) path: Vec<(Instant, Step)>,
}

impl State {
    /// A cluster that has committed its first list and serves.
    pub(super) fn first(case: &Case) -> Self {
        let hosts = vec![Host::default(); (case.from | case.to).ilog2() as usize + 1];
        let mut cluster = Hosts { hosts, plants: case.plants, ..Hosts::default() };
        for at in members(case.from) {
            cluster.edit(at, case.from);
            cluster.start(at);
        }
        cluster.run_for(QUIET);
        assert!(cluster.is_served() && cluster.has_arrived_at(case.from), "{case}");
        Self { backup: cluster.hosts[0].disk.clone(), cluster, losses: 0, path: Vec::new() }
    }

    pub(super) fn steps(&self, case: &Case) -> Vec<Step> {
        let hosts = &self.cluster.hosts;
        // A partition is named by its side without the first host.
        let mut steps: Vec<Step> = (0..1 << hosts.len()).step_by(2).map(Step::Wait).collect();
        let readers = if case.majority_stays() { case.to } else { case.from | case.to };
        steps.extend(members(readers).filter(|at| hosts[*at].file != case.to).map(Step::Edit));
        let disks = members(case.to).filter(|at| self.losses < case.losses && hosts[*at].disk.is_some());
        match case.loss {
            Loss::Afterwards if self.losses == 0 && !self.is_complete(case) => {}
            Loss::AnyTime | Loss::Afterwards => steps.extend(disks.map(Step::LoseDisk)),
            Loss::Restored => steps.extend(disks.filter(|at| has(case.from, *at)).map(Step::Restore)),
        }
        steps
    }

    pub(super) fn after(&self, step: Step, case: &Case) -> Self {
        let mut next = self.clone();
        next.path.push((self.cluster.now, step));
        match step {
            Step::Edit(at) => next.edit(1 << at, case),
            Step::LoseDisk(at) => {
                next.replace_disk(at, None);
                next.edit(1 << at, case);
            }
            Step::Restore(at) => {
                next.replace_disk(at, self.backup.clone());
                next.cluster.start(at);
            }
            Step::Wait(apart) => {
                next.cluster.apart = apart;
                if next.wait(case) && !case.splits_commits {
                    next.cluster.run_for(SPREAD);
                }
            }
            Step::Repair => {
                next.cluster.apart = 0;
                members(case.from & !case.to).for_each(|at| next.cluster.crash(at));
                next.edit(case.to, case);
            }
        }
        next
    }

    fn replace_disk(&mut self, at: usize, disk: Option<Stored>) {
        self.cluster.crash(at);
        self.cluster.hosts[at].disk = disk;
        self.losses += 1;
    }

    fn edit(&mut self, hosts: Set, case: &Case) {
        for at in members(hosts) {
            self.cluster.hosts[at].joins_only = case.joins_only;
            self.cluster.edit(at, case.to);
            if self.cluster.hosts[at].daemon.is_none() {
                self.cluster.start(at);
            }
        }
    }

    /// Lets time pass until a host changes its list. Returns false if none will.
    pub(super) fn wait(&mut self, case: &Case) -> bool {
        let cluster = &mut self.cluster;
        let start = cluster.now;
        loop {
            cluster.tick();
            if cluster.daemons().any(|(_, daemon)| daemon.activated_at > start) {
                return true;
            }
            let may_resign = || {
                cluster
                    .daemons()
                    .any(|(at, daemon)| daemon.leases.leads() && cluster.hosts[at].file != case.to)
            };
            let waited = cluster.now.since(start);
            if waited >= QUIET && (!may_resign() || waited >= QUIET + GRACE) {
                return false;
            }
        }
    }

    /// Whether the hosts of the new file are the voters of one list, are all active, and serve.
    pub(super) fn is_complete(&self, case: &Case) -> bool {
        let cluster = &self.cluster;
        let list = |at: usize| {
            let daemon = cluster.hosts[at].daemon.as_ref().filter(|it| it.leases.is_active(cluster.now))?;
            Some(daemon.membership.list())
        };
        let first = members(case.to).find_map(list);
        first.is_some()
            && members(case.to).all(|at| list(at) == first)
            && cluster.has_arrived_at(case.to)
            && cluster.is_served()
    }

    /// What tells states apart: the files and lists of the running hosts. Of clusters and versions only the order counts.
    pub(super) fn key(&self, case: &Case) -> Vec<u8> {
        let mut key = vec![self.losses, (case.loss == Loss::Afterwards && self.is_complete(case)).into()];
        let mut versions = vec![(0, ListVersion::default())];
        for (at, daemon) in self.cluster.daemons() {
            let (host, membership) = (&self.cluster.hosts[at], &daemon.membership);
            let list = membership.known_lists(self.cluster.now, &daemon.leases).next().expect("its own").list;
            key.extend([at as u8, host.file, host.joins_only.into()]);
            key.extend([nodes(list, |_| true), nodes(list, |it| it.votes), nodes(list, |it| it.stays)]);
            versions.push((membership.advertisement().founded, list.version));
        }
        for version in &versions {
            key.push(versions.iter().filter(|other| other.0 < version.0).count() as u8);
            key.push(versions.iter().filter(|other| *other < version).count() as u8);
            key.push((version.1 == ListVersion::default()).into());
        }
        key
    }
}
