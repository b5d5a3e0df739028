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
use super::lists::{Lists, share_addresses};
use super::observer::{Daemon, Hosts};
use super::timeline::before;
use crate::settings::Layout;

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

    /// It has had another cluster's list, or has abstained, and may not have joined yet.
    is_foreign: bool,
    /// When it last ran without a committed list of this cluster.
    outside_at: Option<Moment>,
    list_replacements: u32,
    /// The nodes of the pairs that its daemon's files and node lists have named.
    pair: HostSet,
    /// The nodes of its earlier files, each with the time of its replacement.
    earlier: Vec<(HostSet, Moment)>,
}

#[derive(Debug, Default)]
pub(crate) struct Membership {
    hosts: Vec<Host>,
    possible: Vec<HostSet>,
    /// The nodes of the last file that a majority has agreed on.
    target: HostSet,
    /// The branch of lists that this follows, and when its cluster was founded, once it has been.
    cluster: (usize, Option<u64>),
    /// A second cluster for the same addresses is active.
    has_rival: bool,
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
    pub(crate) fn new(hosts: usize) -> Self {
        Self { hosts: vec![Host::default(); hosts], ..Self::default() }
    }

    /// A daemon has started, with these voters on its disk.
    pub(crate) fn started(&mut self, host: HostId, stored: Option<HostSet>, list_replacements: u32) {
        let it = &mut self.hosts[host.index()];
        let is_replaced =
            std::mem::replace(&mut it.list_replacements, list_replacements) != list_replacements;
        let was_voter = std::mem::replace(&mut it.has_started, true)
            && self.possible.iter().all(|voters| voters.contains(host));
        it.pair = HostSet::default();
        if is_replaced || stored.is_none() {
            (it.is_new, it.is_foreign, it.trusts) = (true, false, stored.into_iter().collect());
            it.has_forgotten |= is_replaced || was_voter;
        }
    }

    /// A daemon has loaded a file with these `nodes`, at its start or later.
    pub(crate) fn loaded(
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

    pub(crate) fn update(&mut self, hosts: &Hosts) {
        let is_recent = |host: &HostId| {
            let it = hosts.get(*host);
            it.daemon.value != Daemon::Down
                || !it.nodes.value.is_empty() && hosts.now.since(it.daemon.since) < HEARSAY
        };
        let present = (0..self.hosts.len() as u32).map(HostId).filter(is_recent).collect();

        self.follow_changes(hosts, present);
        self.complete_change(hosts);
    }

    /// Follows the cluster that is active. If that is another than before, nothing that was known of its voters holds.
    pub(crate) fn follow_lists(&mut self, layout: &Layout, hosts: &Hosts, lists: &Lists) {
        let active = || {
            let all = lists.active(before(hosts.now, HEARSAY).unwrap_or(Moment::START));
            all.filter(|(host, _)| share_addresses(&hosts.get(*host).file, &layout.files[host.index()]))
                .map(|(_, known)| known)
        };
        let first =
            || hosts.running.iter().find_map(|host| lists.of(host)).filter(|_| self.possible.is_empty());
        if let Some(current) = active().max_by_key(|known| known.list.version).or_else(first) {
            let had_rival =
                std::mem::replace(&mut self.has_rival, active().any(|other| !other.continues(current)));
            let (branch, founded) =
                std::mem::replace(&mut self.cluster, (current.branch, current.list.founded()));
            let is_another = branch != current.branch || founded.is_some() && founded != self.cluster.1;
            if self.possible.is_empty() {
                (self.possible, self.target, self.founded) =
                    (vec![current.voters], current.voters, hosts.now);
            } else if had_rival || self.has_rival || is_another {
                (self.possible, self.target) =
                    (vec![current.voters, lists.head(current.branch).voters], current.voters);
                self.possible.dedup();
                (self.founded, self.grown, self.completed, self.is_changing) =
                    (hosts.now, hosts.now, hosts.now, true);
            }
        }
        for (host, it) in (0..).map(HostId).zip(&mut self.hosts) {
            let Some(known) = lists.of(host) else { continue };
            if known.list.is_pair() && known.voters.contains(host) {
                it.pair = it.pair | known.voters;
            }
            let (branch, founded) = self.cluster;
            let is_foreign = match known.list.founded() {
                None => hosts.get(host).file.new_cluster == Some(false),
                Some(its) => known.branch != branch || founded.is_some_and(|founded| founded != its),
            };
            it.is_foreign |= is_foreign;
            if is_foreign || !known.list.is_committed() {
                it.outside_at = Some(hosts.now);
            }
        }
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
        // Hosts without this cluster's list join it only once it has a quorum without them.
        let votes = concerned.filter(|host| {
            self.hosts[host.index()].outside_at.is_none_or(|at| hosts.now.since(at) >= hosts.reaction())
        });
        if self.has_rival {
            return;
        }
        if self.settled().is_none() {
            let steps =
                self.possible.iter().map(|voters| ((*voters - nodes) | (nodes - *voters)).len()).max();
            let is_slow = concerned.iter().any(|host| hosts.get(host).has_kernel_fence);
            let step = if is_slow { STEP + KERNEL_FENCE } else { STEP };
            let can_commit = |voters: &HostSet| {
                let is_survivor = |host: HostId| voters.len() == 2 && self.pair(host) == *voters;

                (votes.is_majority_of(*voters) || (votes & *voters).iter().any(is_survivor))
                    && (nodes - *voters - concerned).is_empty()
            };
            if !self.possible.iter().all(can_commit)
                || !concerned.is_majority_of(nodes)
                || !have_agreed(hosts.reaction() + step.times(steps.unwrap_or(0).into()))
            {
                return;
            }
            (self.possible, self.target, self.completed) = (vec![nodes], nodes, hosts.now);
        }
        if self.settled() != Some(nodes) || !votes.is_majority_of(nodes) || !have_agreed(hosts.reaction()) {
            return;
        }
        self.is_changing = false;
        let pair_ends = nodes.len() > 2 && (nodes - concerned).is_empty() && have_agreed(PAIR_ENDS);
        for host in (votes & nodes).iter() {
            let it = &mut self.hosts[host.index()];
            (it.is_new, it.has_forgotten, it.is_foreign, it.trusts) = (false, false, false, Vec::new());

            if pair_ends {
                it.pair = HostSet::default();
            }
        }
    }

    /// The voters, unless a change may be under way.
    pub(crate) fn settled(&self) -> Option<HostSet> {
        (self.possible.len() == 1 && !self.has_rival).then(|| self.possible[0])
    }

    /// Whether no node may have got its vote since `from`. Addresses fail back to it only some time after that.
    pub(crate) fn was_settled(&self, from: Moment) -> bool {
        self.settled().is_some() && self.completed <= from
    }

    /// Whether the voters have been the same throughout the run, so that every node has kept its number.
    pub(crate) fn has_never_changed(&self) -> bool {
        self.grown == Moment::START
    }

    /// Whether a second cluster for the same addresses is active.
    pub(crate) const fn has_rival(&self) -> bool {
        self.has_rival
    }

    /// Whether there has been exactly one cluster since `from`.
    pub(crate) fn is_one_cluster(&self, from: Moment) -> bool {
        !self.has_rival && !self.possible.is_empty() && self.founded <= from
    }

    /// Whether a host goes by this cluster's list, or by a file that names its nodes.
    pub(crate) fn counts(&self, host: HostId) -> bool {
        let it = &self.hosts[host.index()];
        !it.is_foreign
            && it.trusts.iter().all(|nodes| *nodes == self.target)
            && (!it.has_forgotten || self.settled().is_some())
    }

    /// Whether a host helps to make a majority. One without a list joins an unfinished change only once that has a majority.
    pub(crate) fn adds_to_majority(&self, host: HostId) -> bool {
        self.counts(host) && !(self.is_changing && self.hosts[host.index()].is_new)
    }

    /// Whether a host is a voter, and no change under way removes it.
    pub(crate) fn stays(&self, host: HostId) -> bool {
        self.target.contains(host) && self.possible.iter().all(|voters| voters.contains(host))
    }

    /// Whether these hosts are a majority, however far a change has come.
    pub(crate) fn is_majority(&self, hosts: HostSet) -> bool {
        self.possible.iter().all(|voters| hosts.is_majority_of(*voters))
    }

    /// The nodes of the pairs whose rule a daemon may use; empty if it may not serve alone.
    pub(crate) fn pair(&self, host: HostId) -> HostSet {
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
