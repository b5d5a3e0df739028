//! The node list that each daemon uses, as its heartbeats and its status show it, and how those lists descend from each other.
//!
//! Lists of one *branch* never have two majorities. Only a broken assumption begins another branch: a forced quorum, a host
//! that trusts a file or a restored list with other voters than the current ones, or a pair whose nodes change `nodes` apart.

use std::rc::Rc;

use standin_base::time::Duration;
use standin_cluster::{Cluster, Config, Notice};
use standin_leases::node_list::NodeList;
use standin_sim_engine::world::World;
use standin_sim_engine::world::disk::Disk;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

use super::assumptions::Assumption;
use super::host_set::{HostSet, Numbering};
use super::observer::{Hosts, Link};
use crate::daemon::{RunsCluster as _, Simulated, daemon};
use crate::host;
use crate::settings::Layout;

/// For this long a leader may still commit what a host has acknowledged before it lost its list.
const PROMISE_LASTS: Duration = Duration::from_secs(5);

/// Less than a start-up silence, so that no address has been acquired by then.
const LAG: Duration = Duration::from_millis(300);

/// A list that some daemon has used.
#[derive(Debug)]
pub(crate) struct Known {
    pub(crate) list: NodeList,
    pub(crate) nodes: HostSet,
    pub(crate) voters: HostSet,
    pub(crate) branch: usize,
    /// When a daemon last had a lease under it.
    pub(crate) leased_at: Option<Moment>,
    first_seen: Moment,
}

impl Known {
    pub(crate) fn needs_majority(&self) -> bool {
        self.voters.len() > 1 && !self.list.is_pair()
    }

    /// Whether nodes can go from one of the two lists to the other without releasing their addresses.
    pub(crate) fn continues(&self, other: &Self) -> bool {
        let is_first = self.list.founded().is_none() || other.list.founded().is_none();
        self.branch == other.branch && (is_first || self.list.is_of_same_cluster(&other.list))
    }

    /// Whether this list was stored in format 1, without an identity, so that a later one counts as its cluster's.
    pub(crate) fn is_upgraded_by(&self, other: &Self) -> bool {
        self.list.is_committed() && self.list.founded().is_none() && other.list.version > self.list.version
    }
}

#[derive(Debug)]
struct Branch {
    /// Its latest list.
    head: usize,
    cause: Assumption,
    /// The file of its first active node.
    file: Option<Rc<Config>>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Host {
    life: u32,
    list_replacements: u32,
    /// The list that its daemon uses, or has used last.
    last: Option<usize>,
    /// The list that the same daemon used before, unless it had been removed.
    previous: Option<usize>,
    runs: bool,
    /// When it last gave up a list that was not committed.
    pub(crate) blank_until: Moment,
    /// When it was last seen not to be active.
    pub(crate) active_since: Moment,
    /// Since when it uses that list.
    pub(crate) since: Moment,
    /// Since when it has had those voters, without starting over.
    pub(crate) voters_since: Moment,
    /// A later list omits it.
    pub(crate) has_left: bool,
    /// The list under which it last had addresses.
    served_under: Option<usize>,
    /// When it was last active, and under which list.
    active: Option<(Moment, usize)>,
    /// The same for the cluster in which it was active before that one.
    formerly_active: Option<(Moment, usize)>,
    /// When it lost or abandoned its list, unless it has caught up since.
    forgot: Option<Moment>,
}

#[derive(Debug, Default)]
pub(crate) struct Lists {
    known: Vec<Known>,
    branches: Vec<Branch>,
    hosts: Vec<Host>,
    /// Each running daemon that has gone over to another cluster, with the lists before and after.
    adoptions: Vec<(HostId, usize, usize)>,
    /// A voter has lost its list or never had one, or a second cluster was founded.
    pub(crate) any_lost: bool,
    /// The causes of the branches that have become active after another one with the same addresses.
    pub(crate) breaches: Vec<Assumption>,
}

impl Lists {
    pub(crate) fn new(hosts: usize) -> Self {
        Self { hosts: vec![Host::default(); hosts], ..Self::default() }
    }

    /// Returns whether any daemon uses another list than before, or has become active.
    pub(crate) fn refresh(
        &mut self,
        world: &World<impl Simulated>,
        hosts: &Hosts,
        numbering: &mut Numbering,
    ) -> bool {
        let (now, mut changed) = (world.now(), false);
        for host in world.members() {
            let list = world.host(host).cluster().and_then(Cluster::node_list);
            let is_same_daemon = self.get(host).life == world.host(host).lives;
            if list != self.of(host).map(|known| &known.list) || list.is_some() && !is_same_daemon {
                changed = true;
                match list.map(|list| self.intern(now, list, numbering)) {
                    Some(at) => self.switch(world, host, at),
                    None => self.hosts[host.index()].runs = false,
                }
            }
            changed |= self.follow_lease(world, hosts, host);
        }
        for host in world.members() {
            changed |= self.find_revival(now, host);
        }
        changed
    }

    pub(crate) fn notice(&mut self, host: HostId, notice: &Notice) {
        let it = &mut self.hosts[host.index()];
        it.has_left |= matches!(notice, Notice::LeftCluster);
        // A daemon that catches up on its inputs can give an address up again before it is next observed.
        if matches!(notice, Notice::Acquiring { .. }) {
            it.served_under = it.last;
        }
    }

    fn follow_lease(&mut self, world: &World<impl Simulated>, hosts: &Hosts, host: HostId) -> bool {
        let (now, it) = (world.now(), &mut self.hosts[host.index()]);
        let Some(((machine, clock), at)) = daemon(world, host).zip(it.last).filter(|_| it.runs) else {
            return false;
        };
        let known = &mut self.known[at];
        if machine.lease_end().is_some() {
            known.leased_at = Some(now);
        }
        if machine.assigned_addresses().next().is_some() {
            it.served_under = Some(at);
        }
        if !machine.leases().is_some_and(|leases| leases.is_active(clock)) {
            it.active_since = now;
            return false;
        }
        let (branch, file) = (known.branch, &hosts.get(host).file);
        it.forgot.take_if(|forgot| {
            now.since(*forgot) > PROMISE_LASTS
                && self.branches[branch].head == at
                && known.list.is_committed()
        });
        if self.branches[branch].file.is_none() {
            let mut others = self.branches.iter().filter_map(|other| other.file.as_ref());
            if others.any(|other| share_addresses(file, other)) {
                self.breaches.push(self.branches[branch].cause);
                self.any_lost = true;
            }
            self.branches[branch].file = Some(file.clone());
        }
        if it.active.is_some_and(|(_, before)| before != at && !self.known[before].continues(&self.known[at]))
        {
            it.formerly_active = it.active;
        }
        it.active.replace((now, at)).is_none_or(|(_, before)| before != at)
    }

    /// The index of a list. A new one is given its branch.
    fn intern(&mut self, now: Moment, list: &NodeList, numbering: &mut Numbering) -> usize {
        // An uncommitted list is judged anew each time, since the current voters may have changed.
        if let Some(at) = self.known.iter().rposition(|known| list.is_committed() && known.list == *list) {
            return at;
        }
        let nodes = numbering.set_of(list.iter().map(|(_, entry)| entry.address));
        let (voters, at) = (numbering.set_of(list.voter_addresses()), self.known.len());
        let branch = self
            .descent(list, voters, &numbering.layout)
            .unwrap_or_else(|cause| self.begin_branch(at, cause));
        self.known.push(Known {
            list: list.clone(),
            nodes,
            voters,
            branch,
            leased_at: None,
            first_seen: now,
        });
        if list.is_committed() {
            self.any_lost |= !self.head(branch).continues(&self.known[at]);
            self.branches[branch].head = at;
        }
        at
    }

    /// The branch of a new list, or why it begins one.
    fn descent(&self, list: &NodeList, voters: HostSet, layout: &Layout) -> Result<usize, Assumption> {
        if !list.is_committed() {
            let twins = (0..self.branches.len()).filter(|branch| self.head(*branch).voters == voters);
            let rank = |branch: &usize| (self.branches[*branch].file.is_some(), self.branches[*branch].head);
            return twins.max_by_key(rank).ok_or(Assumption::NodeList);
        }
        let leader = list.get(list.version.term.leader).and_then(|entry| layout.host_at(entry.address));
        let parent =
            &self.known[leader.and_then(|leader| self.get(leader).last).ok_or(Assumption::NodeList)?];
        let head = self.head(parent.branch);
        match () {
            () if list.generation() != parent.list.generation() => Err(Assumption::ForcedQuorum),
            () if parent.voters.len() == 2 && head.voters != parent.voters && voters != head.voters => {
                Err(Assumption::PairNodes)
            }
            () => Ok(parent.branch),
        }
    }

    fn begin_branch(&mut self, head: usize, cause: Assumption) -> usize {
        self.branches.push(Branch { head, cause, file: None });
        self.branches.len() - 1
    }

    /// A daemon has begun to use a list.
    fn switch(&mut self, world: &World<impl Simulated>, host: HostId, at: usize) {
        let (now, it, new) = (world.now(), &mut self.hosts[host.index()], &self.known[at]);
        let has_started = std::mem::replace(&mut it.life, world.host(host).lives) != it.life;
        let replacements = host::files(world, host).list_replacements;
        let is_replaced =
            has_started && std::mem::replace(&mut it.list_replacements, replacements) != replacements;
        let old = it.last.map(|old| &self.known[old]);
        let changes_cluster =
            old.is_none_or(|old| !old.list.is_of_same_cluster(&new.list) && !old.is_upgraded_by(new));
        if is_replaced
            || !new.list.is_committed()
            || changes_cluster && old.is_some_and(|old| old.list.is_committed())
        {
            it.forgot = Some(now);
            self.any_lost |= old.is_some_and(|old| old.list.is_committed() || old.voters != new.voters);
        }
        if !self.any_lost && new.list.is_committed() && self.branches[new.branch].head == at {
            // It is a founder or a new node, and has had nothing to forget.
            it.forgot = None;
        }
        if has_started || it.has_left || old.is_none_or(|old| old.voters != new.voters || !old.continues(new))
        {
            it.voters_since = now;
        }
        let is_adopted = !has_started && changes_cluster && new.list.is_committed();
        self.adoptions.extend(it.last.filter(|_| is_adopted).map(|old| (host, old, at)));
        if old.is_some_and(|old| !old.list.is_committed()) {
            it.blank_until = now;
        }
        it.previous = it.last.filter(|_| !has_started && !it.has_left);
        (it.last, it.runs, it.since, it.has_left) = (Some(at), true, now, false);
    }

    /// A superseded list gets a branch of its own if a host votes under it that cannot know better.
    fn find_revival(&mut self, now: Moment, host: HostId) -> bool {
        let it = self.get(host);
        let Some(at) = it.last.filter(|_| it.runs && !it.has_left && it.forgot.is_some()) else {
            return false;
        };
        let (known, head) = (&self.known[at], self.head(self.known[at].branch));
        // A host that merely lags behind a change follows it within moments.
        let revives =
            known.voters.contains(host) && head.voters != known.voters && now.since(head.first_seen) >= LAG;
        if revives {
            self.known[at].branch = self.begin_branch(at, Assumption::NodeList);
        }
        revives
    }

    pub(crate) fn get(&self, host: HostId) -> &Host {
        &self.hosts[host.index()]
    }

    /// The list that a host's daemon uses.
    pub(crate) fn of(&self, host: HostId) -> Option<&Known> {
        let it = self.hosts.get(host.index()).filter(|it| it.runs)?;
        Some(&self.known[it.last?])
    }

    /// The list that a running daemon has gone over from, as a member.
    pub(crate) fn previous(&self, host: HostId) -> Option<&Known> {
        Some(&self.known[self.get(host).previous?])
    }

    /// The list with this name in the headers of messages.
    pub(crate) fn named(&self, name: u64) -> Option<&NodeList> {
        self.known.iter().map(|known| &known.list).rfind(|list| list.name() == name)
    }

    /// Whether `to` has surely received heartbeats of `host` under one list since `from`, and could answer them.
    pub(crate) fn sends_to(&self, hosts: &Hosts, host: HostId, to: HostId, from: Moment) -> bool {
        let (it, steady) = (self.get(host), hosts.steady(from));
        it.since <= from
            && !it.has_left
            && self.of(host).is_some_and(|known| known.voters.contains(to))
            && steady.contains(host)
            && steady.contains(to)
            && hosts.link(host, to).was(Link::Clear, from)
    }

    /// Whether no operator has replaced a host's stored list since its daemon started.
    pub(crate) fn owns_stored_list(&self, host: HostId, disk: &Disk) -> bool {
        self.get(host).list_replacements == disk.typed.get::<host::Files>().list_replacements
    }

    /// Whether a list's cluster began with any address of this file.
    pub(crate) fn is_rival(&self, known: &Known, file: &Config) -> bool {
        self.branches[known.branch].file.as_ref().is_some_and(|its| share_addresses(file, its))
    }

    /// The list under which a host has its addresses.
    pub(crate) fn served_under(&self, host: HostId) -> Option<&Known> {
        Some(&self.known[self.get(host).served_under?])
    }

    /// The latest list of a branch.
    pub(crate) fn head(&self, branch: usize) -> &Known {
        &self.known[self.branches[branch].head]
    }

    /// The broken assumption that separates two lists, if one does.
    pub(crate) fn separation(&self, one: &Known, other: &Known) -> Option<Assumption> {
        (one.branch != other.branch).then(|| self.branches[one.branch.max(other.branch)].cause)
    }

    /// The hosts that have been active at some time since `from`, each with its list at that time.
    pub(crate) fn active(&self, from: Moment) -> impl Iterator<Item = (HostId, &Known)> {
        let all = (0..).map(HostId).zip(&self.hosts);
        all.filter_map(move |(host, it)| {
            Some((host, &self.known[it.active.filter(|(at, _)| *at >= from)?.1]))
        })
    }

    /// The same for the clusters that hosts have left since `from`, and then become active in another.
    pub(crate) fn formerly_active(&self, from: Moment) -> impl Iterator<Item = (HostId, &Known)> {
        let all = (0..).map(HostId).zip(&self.hosts);
        all.filter_map(move |(host, it)| {
            Some((host, &self.known[it.formerly_active.filter(|(at, _)| *at >= from)?.1]))
        })
    }

    /// The changes of cluster so far, from the one with this index.
    pub(crate) fn adoptions(&self, first: usize) -> impl Iterator<Item = (HostId, &Known, &Known)> {
        self.adoptions[first..].iter().map(|(host, old, new)| (*host, &self.known[*old], &self.known[*new]))
    }
}

/// Whether two files may be those of rivals. Clusters with other addresses are unrelated.
pub(crate) fn share_addresses(one: &Config, other: &Config) -> bool {
    let is_shared = |address| other.addresses.iter().any(|it| it.address == address);
    one.addresses.is_empty()
        || other.addresses.is_empty()
        || one.addresses.iter().any(|it| is_shared(it.address))
}
