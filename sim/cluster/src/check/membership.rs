//! Which nodes may be the voters, by the manual's rules for changes of `nodes`.
//!
//! From outside one cannot tell how far a change has come, so this keeps every set of voters that the files and the running
//! daemons allow for. Promises are made only to a majority of all of them. Once all nodes have run with one file for long
//! enough, its nodes are the only set.

use standin_base::time::Duration;
use standin_leases::timing::KERNEL_FENCE;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

use super::host_set::HostSet;
use super::observer::{Daemon, Hosts};
use super::timeline::before;

/// For this long the others may not know that a daemon has ended, or has loaded another file.
const HEARSAY: Duration = Duration::from_millis(1_500);
/// How long one node takes to get or lose its vote.
const STEP: Duration = Duration::from_secs(1);
/// A node of a pair may serve alone until all nodes of a larger file have run for this long.
const PAIR_ENDS: Duration = Duration::from_secs(10);
/// The most sets that are followed; eight hosts have no more.
const SETS_MAX: usize = 256;

#[derive(Clone, Debug, Default)]
struct Host {
    /// It has started without a node list of its own, and has not joined the cluster yet.
    is_new: bool,
    /// The nodes that it may take for the cluster's meanwhile.
    trusts: Vec<HostSet>,
    has_started: bool,
    /// Its list was removed or replaced, or it was a voter and has restarted before it could store one.
    has_forgotten: bool,
    /// The list that it has started with is a backup, or another host's.
    is_restored: bool,
    /// Its list may be that of another cluster.
    is_foreign: bool,
    list_replacements: u32,
    /// The nodes of the pairs that its daemon's files have named.
    pair: HostSet,
    /// The nodes of its earlier files, each with the time of its replacement.
    earlier: Vec<(HostSet, Moment)>,
}

/// Voters that are no longer in force.
#[derive(Clone, Debug)]
struct Former {
    voters: HostSet,
    /// The hosts whose disk may still name them.
    followers: HostSet,
    /// No change has ended them: their hosts were lost, and others have founded a new cluster.
    is_abandoned: bool,
}

#[derive(Debug, Default)]
pub(super) struct Membership {
    hosts: Vec<Host>,
    possible: Vec<HostSet>,
    /// The nodes of the last file that a majority has agreed on.
    target: HostSet,
    former: Vec<Former>,
    /// Hosts that trust their file may have founded a second cluster.
    has_rival: bool,
    /// The nodes of all such clusters so far, which may still have their list.
    rivals: HostSet,
    /// When a cluster was last founded, or two have merged.
    founded: Moment,
    /// A change may have begun, even if it has touched no vote yet.
    is_changing: bool,
    /// When `possible` last grew.
    grown: Moment,
    /// When the last change was surely complete.
    completed: Moment,
}

impl Membership {
    pub(super) fn new(hosts: usize) -> Self {
        Self { hosts: vec![Host::default(); hosts], ..Self::default() }
    }

    /// A daemon has started, with these voters on its disk.
    pub(super) fn started(&mut self, host: HostId, stored: Option<HostSet>, list_replacements: u32) {
        let it = &mut self.hosts[host.index()];
        let is_replaced =
            std::mem::replace(&mut it.list_replacements, list_replacements) != list_replacements;
        let was_voter = std::mem::replace(&mut it.has_started, true)
            && self.possible.iter().all(|voters| voters.contains(host));
        it.pair = HostSet::default();
        if is_replaced || stored.is_none() {
            (it.is_new, it.is_foreign, it.trusts) = (true, false, stored.into_iter().collect());
            it.has_forgotten |= is_replaced || was_voter;
            it.is_restored |= stored.is_some();
            self.former.iter_mut().for_each(|former| former.followers = former.followers.without(host));
        }
    }

    /// A daemon has loaded a file with these `nodes`, at its start or later.
    pub(super) fn loaded(
        &mut self,
        now: Moment,
        host: HostId,
        (previous, nodes): (HostSet, HostSet),
        has_list: bool,
    ) {
        let it = &mut self.hosts[host.index()];
        it.earlier.retain(|(_, until)| now.since(*until) < HEARSAY);
        it.earlier.extend((previous != nodes && !previous.is_empty()).then_some((previous, now)));
        if nodes.len() == 2 {
            it.pair = it.pair | nodes;
        }
        if it.is_new && (!has_list || it.has_forgotten) && !it.trusts.contains(&nodes) {
            it.trusts.push(nodes);
        }
    }

    pub(super) fn update(&mut self, hosts: &Hosts) {
        let is_recent = |host: &HostId| {
            let it = hosts.get(*host);
            it.daemon.value != Daemon::Down
                || !it.nodes.value.is_empty() && hosts.now.since(it.daemon.since) < HEARSAY
        };
        let present = (0..self.hosts.len() as u32).map(HostId).filter(is_recent).collect();
        self.find_other_clusters(hosts, present);
        self.follow_changes(hosts, present);
        self.complete_change(hosts);
    }

    /// Hosts that trust their file found a cluster, or revive a former one, unless they reach the present one.
    fn find_other_clusters(&mut self, hosts: &Hosts, present: HostSet) {
        let can_run = |hosts: HostSet, voters: HostSet| {
            hosts.is_majority_of(voters) || voters.len() == 2 && !(hosts & voters).is_empty()
        };
        let trusted: Vec<_> =
            present.iter().flat_map(|host| self.hosts[host.index()].trusts.clone()).collect();
        for nodes in trusted {
            if self.settled() == Some(nodes) || self.has_rival && self.possible.contains(&nodes) {
                continue;
            }
            let founders = (present & nodes).filter(|host| self.hosts[host.index()].trusts.contains(&nodes));
            let followers = match self.former.iter().find(|former| former.voters == nodes) {
                _ if self.possible.contains(&nodes) => nodes,
                former => former.map(|former| former.followers).unwrap_or_default(),
            };
            let revives = nodes != self.target
                && !can_run(founders, nodes)
                && founders.iter().any(|host| self.hosts[host.index()].has_forgotten)
                && (founders | followers & present).is_majority_of(nodes);
            if !revives && !can_run(founders, nodes) || self.reach_cluster(hosts, founders, nodes) {
                continue;
            }
            let still_runs = |voters: &HostSet| {
                let strangers = founders.filter(|host| !self.hosts[host.index()].trusts.contains(voters));
                // Founders that it lists may also give it a majority again, before they have one of their own.
                can_run(present - strangers, *voters)
                    || present.is_majority_of(*voters) && !((present - founders) & *voters).is_empty()
                    // During a change, a node that was left running may offer a list in which they await their vote.
                    || self.is_changing
                        && !(founders & *voters).is_empty()
                        && !((hosts.running - founders) & *voters).is_empty()
            };
            // A daemon that has been part of a cluster need not follow a reloaded file, even before it has stored a list.
            let may_stay = |host: HostId| {
                self.hosts[host.index()]
                    .trusts
                    .iter()
                    .any(|voters| *voters != nodes && self.possible.contains(voters))
            };
            if self.has_rival
                || revives
                || self.possible.iter().any(still_runs)
                || founders.iter().any(may_stay)
            {
                self.add_rival(hosts.now, nodes);
            } else {
                self.found(hosts.now, nodes, founders);
            }
        }
        let wakes =
            |former: &mut Former| former.is_abandoned && can_run(former.followers & present, former.voters);
        for former in self.former.extract_if(.., wakes).collect::<Vec<_>>() {
            self.add_rival(hosts.now, former.voters);
        }
    }

    /// Whether each of `founders` can talk to one of `nodes` that belongs to a running majority.
    fn reach_cluster(&self, hosts: &Hosts, founders: HostSet, nodes: HostSet) -> bool {
        let Some(from) = before(hosts.now, hosts.reaction()) else { return false };
        let members = hosts.steady(from).filter(|host| !self.hosts[host.index()].is_new && self.counts(host));
        let serving = (members & nodes).filter(|host| {
            let clique = hosts.clique(host, members, from);
            self.is_majority(clique)
        });
        founders.iter().all(|founder| {
            let it = hosts.get(founder);
            it.daemon.was(Daemon::Running, it.started.max(from))
                && serving.iter().any(|host| hosts.are_linked(founder, host, it.started.max(from)))
        })
    }

    fn add_rival(&mut self, now: Moment, voters: HostSet) {
        (self.has_rival, self.rivals, self.grown) = (true, self.rivals | voters, now);
        if !self.possible.contains(&voters) {
            self.possible.push(voters);
        }
    }

    /// A quorum of these `voters` was forced among these `nodes`. Until all have met, that is a second cluster.
    pub(super) fn forced(&mut self, now: Moment, voters: HostSet, nodes: HostSet) {
        self.add_rival(now, voters);
        (self.rivals, self.is_changing) = (self.rivals | nodes, true);
    }

    /// A cluster begins where none runs.
    fn found(&mut self, now: Moment, nodes: HostSet, founders: HostSet) {
        for host in (0..self.hosts.len() as u32).map(HostId).filter(|host| !founders.contains(*host)) {
            self.hosts[host.index()].is_foreign |= self.possible.iter().any(|voters| voters.contains(host));
        }
        self.retire(nodes, founders, true);
        self.founded = now;
    }

    /// Makes `nodes` the only voters; the `informed` hosts know that.
    fn retire(&mut self, nodes: HostSet, informed: HostSet, is_abandoned: bool) {
        for voters in std::mem::replace(&mut self.possible, vec![nodes]) {
            self.former.retain(|former| former.voters != voters && former.voters != nodes);
            self.former.extend((voters != nodes).then_some(Former {
                voters,
                followers: voters - informed,
                is_abandoned,
            }));
        }
        self.target = nodes;
    }

    /// A vote may be added or removed if a majority has read a file that says so, and a majority of the result runs.
    fn follow_changes(&mut self, hosts: &Hosts, present: HostSet) {
        let mut files: Vec<(HostSet, HostSet)> = Vec::new();
        for host in present.iter() {
            let earlier = self.hosts[host.index()]
                .earlier
                .iter()
                .filter(|(_, until)| hosts.now.since(*until) < HEARSAY);
            for nodes in earlier.map(|(nodes, _)| *nodes).chain([hosts.get(host).nodes.value]) {
                match files.iter_mut().find(|(known, _)| *known == nodes) {
                    Some((_, readers)) => *readers = readers.with(host),
                    None => files.push((nodes, HostSet::default().with(host))),
                }
            }
        }
        let mut next = 0;
        while let Some(&voters) = self.possible.get(next) {
            next += 1;
            for &(nodes, readers) in files.iter().filter(|(nodes, _)| *nodes != voters) {
                let alone =
                    voters.len() == 2 && !(readers & voters).is_empty() && !is_pair_linked(hosts, voters);
                if !readers.is_majority_of(voters) && !alone {
                    continue;
                }
                self.is_changing = true;
                let added = ((nodes - voters) & present).iter().map(|host| voters.with(host));
                for step in added.chain((voters - nodes).iter().map(|host| voters.without(host))) {
                    let runs = present.is_majority_of(step) || step == nodes && nodes.len() == 2;
                    if runs && !self.possible.contains(&step) && self.possible.len() <= SETS_MAX {
                        // Beyond the limit nothing is promised: the empty set has no majority.
                        self.possible.push(if self.possible.len() < SETS_MAX {
                            step
                        } else {
                            HostSet::default()
                        });
                        (self.target, self.grown) = (nodes, hosts.now);
                    }
                }
            }
        }
    }

    /// Once a majority of all possible voters has run with one file for long enough, its nodes are in force.
    fn complete_change(&mut self, hosts: &Hosts) {
        let is_plain =
            |it: &Host| !it.is_new && !it.is_foreign && (it.pair.is_empty() || it.pair == self.target);
        if self.settled().is_some()
            && !self.is_changing
            && hosts.running.iter().all(|host| is_plain(&self.hosts[host.index()]))
            && self.former.iter().all(|former| (former.followers & hosts.running).is_empty())
        {
            return;
        }
        let voters = self.possible.iter().fold(HostSet::default(), |all, voters| all | *voters);
        let Some(nodes) = (voters & hosts.running).iter().next().map(|host| hosts.get(host).nodes.value)
        else {
            return;
        };
        let concerned = (voters | nodes) & hosts.running;
        let count = self.hosts.len();
        let have_agreed = |span: Duration| {
            before(hosts.now, span).is_some_and(|from| {
                let has_read = |host| {
                    hosts.get(host).nodes.was(nodes, from) && hosts.get(host).disk_fails.was(false, from)
                };
                let ready = (hosts.steady(from) & concerned).filter(has_read);
                // Until it ended, a daemon with another file has held the change up.
                let has_objected = |host: HostId| {
                    host.index() < count
                        && hosts.get(host).daemon.since > from
                        && !hosts.get(host).nodes.was(nodes, from)
                };
                ready == concerned
                    && !((voters | nodes) - concerned).iter().any(has_objected)
                    && ready.iter().next().is_some_and(|first| hosts.clique(first, ready, from) == ready)
            })
        };
        if self.settled().is_none() {
            let steps =
                self.possible.iter().map(|voters| ((*voters - nodes) | (nodes - *voters)).len()).max();
            let is_slow = concerned.iter().any(|host| hosts.get(host).has_kernel_fence);
            let step = if is_slow { STEP + KERNEL_FENCE } else { STEP };
            let can_commit = |voters: &HostSet| {
                let is_survivor = |host: HostId| voters.len() == 2 && self.pair(host) == *voters;
                // A host that has lost its list takes one that its file does not match only if it hears all nodes.
                let votes = concerned.filter(|host| {
                    !self.hosts[host.index()].has_forgotten
                        || *voters == nodes
                        || (nodes - concerned).is_empty()
                });
                (votes.is_majority_of(*voters) || (votes & *voters).iter().any(is_survivor))
                    && (nodes - *voters - concerned).is_empty()
            };
            if !self.possible.iter().all(can_commit)
                || !concerned.is_majority_of(nodes)
                || !have_agreed(hosts.reaction() + step.times(steps.unwrap_or(0).into()))
            {
                return;
            }
            let had_rival = std::mem::take(&mut self.has_rival);
            if had_rival {
                self.founded = hosts.now;
                let absent = (voters - concerned).iter().filter(|host| host.index() < self.hosts.len());
                absent
                    .collect::<Vec<_>>()
                    .into_iter()
                    .for_each(|host| self.hosts[host.index()].is_foreign = true);
            }
            self.retire(nodes, concerned & nodes, had_rival);
            self.completed = hosts.now;
        }
        if self.settled() != Some(nodes) || !concerned.is_majority_of(nodes) || !have_agreed(hosts.reaction())
        {
            return;
        }
        self.is_changing = false;
        let pair_ends = nodes.len() > 2 && (nodes - concerned).is_empty() && have_agreed(PAIR_ENDS);
        for host in (concerned & nodes).iter() {
            let it = &mut self.hosts[host.index()];
            (it.is_new, it.has_forgotten, it.is_foreign, it.trusts) = (false, false, false, Vec::new());
            it.is_restored = false;
            if pair_ends {
                it.pair = HostSet::default();
            }
        }
        self.former.iter_mut().for_each(|former| former.followers = former.followers - (concerned & nodes));
    }

    /// The voters, unless a change may be under way.
    pub(super) fn settled(&self) -> Option<HostSet> {
        (self.possible.len() == 1 && !self.has_rival).then(|| self.possible[0])
    }

    /// Whether no node may have got its vote since `from`. Addresses fail back to it only some time after that.
    pub(super) fn was_settled(&self, from: Moment) -> bool {
        self.settled().is_some() && self.completed <= from
    }

    /// Whether the voters have been the same throughout the run, so that every node has kept its number.
    pub(super) fn has_never_changed(&self) -> bool {
        self.grown == Moment::START && self.former.is_empty()
    }

    /// Whether hosts that trust their file may have founded a second cluster.
    pub(super) const fn has_rival(&self) -> bool {
        self.has_rival
    }

    /// Whether a host that has lost its list may vote for an earlier one than that of these voters: its list comes from
    /// elsewhere, or its file is outdated.
    pub(super) fn may_revive_before(&self, voters: HostSet) -> bool {
        let is_outdated = |nodes: &HostSet| !(voters - *nodes).is_empty();
        self.hosts.iter().any(|it| it.is_restored || it.has_forgotten && it.trusts.iter().any(is_outdated))
    }

    /// Whether a host may ever have been a node of such a cluster.
    pub(super) fn was_rival(&self, host: HostId) -> bool {
        self.rivals.contains(host)
    }

    /// Whether there has been exactly one cluster since `from`.
    pub(super) fn is_one_cluster(&self, from: Moment) -> bool {
        !self.has_rival && !self.possible.is_empty() && self.founded <= from
    }

    /// Whether a host goes by this cluster's list, or by a file that names its nodes.
    pub(super) fn counts(&self, host: HostId) -> bool {
        let it = &self.hosts[host.index()];
        !it.is_foreign
            && it.trusts.iter().all(|nodes| *nodes == self.target)
            && (!it.has_forgotten || self.settled().is_some())
    }

    /// Whether a host helps to make a majority. One without a list joins an unfinished change only once that has a majority.
    pub(super) fn adds_to_majority(&self, host: HostId) -> bool {
        self.counts(host) && !(self.is_changing && self.hosts[host.index()].is_new)
    }

    /// Whether a host is a voter, and no change under way removes it.
    pub(super) fn stays(&self, host: HostId) -> bool {
        self.target.contains(host) && self.possible.iter().all(|voters| voters.contains(host))
    }

    /// Whether these hosts are a majority, however far a change has come.
    pub(super) fn is_majority(&self, hosts: HostSet) -> bool {
        self.possible.iter().all(|voters| hosts.is_majority_of(*voters))
    }

    /// The nodes of the pairs whose rule a daemon may use; empty if it may not serve alone.
    pub(super) fn pair(&self, host: HostId) -> HostSet {
        self.hosts[host.index()].pair
    }
}

/// Whether both nodes of a pair have known of each other for a while.
fn is_pair_linked(hosts: &Hosts, pair: HostSet) -> bool {
    before(hosts.now, hosts.reaction()).is_some_and(|from| {
        let steady = hosts.steady(from) & pair;
        steady.iter().next().is_some_and(|first| hosts.clique(first, steady, from) == pair)
    })
}
