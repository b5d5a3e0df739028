//! Where addresses go by leases: the leader spreads them by CTDB's own algorithm, but for what the file
//! `placement` and operators want.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::net::IpAddr;

use super::super::super::config::Preference;
use super::super::super::context::Wake;
use super::super::super::control_answers::Answer;
use super::super::super::ipalloc::{self, Algorithm, NodeView, Problem};
use super::super::super::notice::Notice;
use super::super::super::pending_requests::Asker;
use super::super::super::tunables::Tunables;
use super::super::super::types::Pnn;
use super::super::super::wire::{PublicIp, PublicIpList, WireAddr};
use super::super::{Daemon, Out};
use super::give_up::WAITING_MAX;
use crate::leases::Member;
use crate::leases::message::{Addresses, Lists, Report};
use crate::time::{Duration, Instant};

/// Up to so many addresses are spread by CTDB's own algorithm: of more it takes longer than a leader may.
const BY_CTDB_MAX: usize = 500;
/// How long an operator who moves an address waits for it.
const MOVE_MAX: Duration = Duration::from_secs(3);
/// How long a start lasts at most: until then nodes that come get their share, even where addresses are to stay.
const START_MAX: Duration = Duration::from_secs(120);
/// How long a start lasts at most once all nodes are here.
const SETTLES: Duration = Duration::from_secs(3);

/// A node as the leases know it.
pub(in super::super) const fn member(pnn: Pnn) -> Member {
    Member(pnn.0)
}

/// What is wanted of addresses that go by leases.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(in super::super) struct Placement {
    /// What the file says.
    preferences: Vec<Preference>,
    /// Addresses that operators have moved to this node. That ends when it cannot serve them.
    wants: BTreeSet<IpAddr>,
    /// Where operators have moved addresses, as far as this node has heard.
    moved: BTreeMap<IpAddr, Pnn>,
    /// Counts changes of what is wanted.
    changes: u64,
    /// Since when the move of each address waits.
    since: BTreeMap<IpAddr, Instant>,
    /// The cluster has started: from now on addresses stay where they are, if the file says so.
    pub(in super::super) started: bool,
    /// When the cluster will have started, at the latest.
    starts_until: Option<Instant>,
    /// Nodes that could serve something, and since when.
    well: BTreeMap<Member, Instant>,
    /// The last order of an operator for an address: where it was to go, and when that was heard. None once a
    /// leader by CTDB's rules has placed it.
    #[cfg_attr(feature = "serde", serde(default))]
    ordered: BTreeMap<IpAddr, (Pnn, Instant)>,
    /// Takeover runs were last switched off by an operator's tool, not by a leader for its own run.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(in super::super) operator_moves: bool,
}

impl Daemon {
    /// An address was placed by RELEASE_IP or TAKEOVER_IP: remembers whether an operator wants it there. While one
    /// moves addresses no other node may, so what comes from a node then is a client's there.
    pub(in super::super) fn note_order(&mut self, now: Instant, asker: Option<Asker>, ip: &PublicIp) {
        let by_operator = match asker {
            Some(Asker::Client(..)) => true,
            Some(Asker::Node(..)) => {
                self.placement.operator_moves && self.timers.at(Wake::TakeoverRunsOn).is_some()
            }
            Some(Asker::Own(_)) => false,
            None => return,
        };
        let (address, Placement { preferences, ordered, .. }) = (ip.address.ip(), &mut self.placement);
        if !by_operator {
            ordered.remove(&address);
        } else if self.addresses.get(address).is_some() {
            ordered.insert(address, (ip.pnn, now));
            // Its group comes along.
            let group =
                preferences.iter().find(|one| one.address == address).and_then(|one| one.group.as_ref());
            let others = preferences.iter().filter(|one| group.is_some() && one.group.as_ref() == group);
            ordered.extend(others.map(|one| (one.address, (ip.pnn, now))));
        }
    }

    /// An operator wants an address here: the leader moves it, and `asker` is told when it has come.
    pub(in super::super) fn move_here(
        &mut self,
        now: Instant,
        out: Out<'_>,
        asker: Option<Asker>,
        (to, address): (Pnn, IpAddr),
    ) -> Option<Answer> {
        if self.addresses.get(address).is_none() && self.state.is_me(to) {
            return Some(Answer::OK);
        }
        let able = self.addresses.could_serve(self.offers()).any(|able| able == address);
        if !self.state.is_me(to) || !able || self.takes.len() >= WAITING_MAX {
            out.notice(Notice::TakeFailed { address, status: -1 });
            return Some(Answer::REFUSED);
        }
        if self.placement.wants.insert(address) {
            self.placement.changes += 1;
        }
        if self.rules.leased(address) == Some(true) && self.kernel.holds(address) {
            return Some(Answer::OK);
        }
        self.takes.extend(asker.map(|asker| (address, asker)));
        self.placement.since.insert(address, now);
        None
    }

    /// Refuses the requests that wait for an address which has not come.
    pub(in super::super) fn end_late_moves(&mut self, now: Instant, out: Out<'_>) {
        let late = |_: &IpAddr, since: &mut Instant| now.since(*since) >= MOVE_MAX;
        let late: Vec<IpAddr> =
            self.placement.since.extract_if(.., late).map(|(address, _)| address).collect();
        for address in late {
            let waiting = self.end_takes(address);
            if !waiting.is_empty() {
                self.placement.want_no_more(address);
                self.placement.ordered.remove(&address);
            }
            self.reply_all(out, waiting, &Answer::REFUSED);
        }
    }

    /// A cluster starts with a node's first lease, unless another says that it has started. Each notes that for itself:
    /// any may lead next.
    pub(in super::super) fn note_start(&mut self, now: Instant, all_are_here: bool) {
        let until = self.placement.starts_until.get_or_insert(now + START_MAX);
        if all_are_here {
            *until = (*until).min(now + SETTLES);
        }
        self.placement.started |= now >= *until;
    }

    /// Which node is to have each address, over what the nodes that are heard could serve.
    pub(in super::super) fn lease_goal(
        &mut self,
        now: Instant,
        mut reports: Vec<(Member, Report)>,
    ) -> BTreeMap<IpAddr, Member> {
        self.hold_back(now, &mut reports);
        let reports = &reports[..];
        let wants = |(member, report): &(Member, Report)| {
            let pnn = Pnn(member.0);
            report.lists().wants.iter().map(move |address| (*address, pnn)).collect::<Vec<_>>()
        };
        // Of two that want it, it was last moved to the one that does not have it yet.
        let mut moved: Vec<(IpAddr, Pnn)> = reports.iter().flat_map(wants).collect();
        let has = |(address, pnn): &(IpAddr, Pnn)| {
            reports
                .iter()
                .any(|(from, report)| *from == member(*pnn) && report.lists().holds.contains(address))
        };
        moved.sort_by_key(|one| !has(one));
        self.placement.moved = moved.into_iter().collect();
        let tunables = &self.config.tunables;
        let stays = tunables.no_ip_failback() && self.placement.started;
        let number = |node| self.state.find(node).map(member);
        self.placement.goal((self.state.all(), &number), reports, tunables, stays)
    }
}

impl Daemon {
    /// So many nodes have been well for long enough to have addresses back.
    pub(in super::super) fn settled(&self, now: Instant) -> usize {
        self.placement.well.values().filter(|since| self.is_settled(now, **since)).count()
    }

    fn is_settled(&self, now: Instant, since: Instant) -> bool {
        let after = self.config.cluster.as_ref().map_or(Duration::ZERO, |cluster| cluster.return_home_after);
        !self.placement.started || now.since(since) >= after
    }

    /// A node that has just come back gets nothing that another can serve, but keeps what it has: its switch port may not
    /// forward yet, or its cable flap.
    fn hold_back(&mut self, now: Instant, reports: &mut [(Member, Report)]) {
        let well = |(member, report): &(Member, Report)| {
            let is_well = report.leased && !report.lists().offers.is_empty();
            is_well.then(|| (*member, self.placement.well.get(member).copied().unwrap_or(now)))
        };
        self.placement.well = reports.iter().filter_map(well).collect();
        // A new leader knows no node for long: those that it found well count.
        let first = self.placement.well.values().min().map_or(now, |first| *first + Duration::from_secs(1));
        let settled: BTreeSet<Member> = self
            .placement
            .well
            .iter()
            .filter(|(_, since)| self.is_settled(now, **since) || **since <= first)
            .map(|(member, _)| *member)
            .collect();
        if settled.len() == self.placement.well.len() {
            return;
        }
        let offered = reports.iter().filter(|(member, _)| settled.contains(member));
        let offered: Addresses =
            offered.flat_map(|(_, report)| report.lists().offers.iter().copied()).collect();
        for (_, report) in reports.iter_mut().filter(|(member, _)| !settled.contains(member)) {
            report.offer_as_last_resort(|lists, address| {
                offered.contains(address) && !lists.holds.contains(address)
            });
        }
    }
}

/// What no node offers goes to one on which something is amiss, and last to one whose kernel could not have it lately:
/// these offer it now. How many addresses are offered then.
fn with_last_resorts(reports: &[(Member, Report)]) -> (Vec<(Member, Report)>, usize) {
    let mut reports = reports.to_vec();
    let mut offered: Addresses = leased(&reports).flat_map(|lists| lists.offers.iter().copied()).collect();
    let last: [fn(&Lists) -> &Addresses; 2] = [|lists| &lists.failed, |lists| &lists.refused];
    for list in last {
        let more: Addresses =
            leased(&reports).flat_map(list).filter(|address| !offered.contains(*address)).copied().collect();
        if more.is_empty() {
            continue;
        }
        for (_, report) in reports.iter_mut().filter(|(_, report)| report.leased) {
            if let Some(lists) = &mut report.lists {
                let these: Vec<IpAddr> =
                    list(lists).iter().filter(|one| more.contains(*one)).copied().collect();
                Arc::make_mut(lists).offers.extend(these);
            }
        }
        offered.extend(more);
    }
    let count = offered.iter().len();
    (reports, count)
}

/// The addresses of nodes that have a lease.
fn leased(reports: &[(Member, Report)]) -> impl Iterator<Item = &Lists> {
    reports.iter().filter(|(_, report)| report.leased).map(|(_, report)| report.lists())
}

/// Which node would have each address by leases: `nodes` by number, with the address of each, what it has and what it could
/// serve. `moved`: where operators have moved addresses.
#[must_use]
pub fn plan_by_leases(
    preferences: Vec<Preference>,
    mut moved: BTreeMap<IpAddr, Pnn>,
    nodes: (&[IpAddr], &[NodeView]),
    tunables: &Tunables,
) -> BTreeMap<IpAddr, Pnn> {
    let (node_addresses, nodes) = nodes;
    moved.retain(|address, to| nodes.get(to.0 as usize).is_some_and(|node| node.available.contains(address)));
    let placement = Placement { preferences, moved, ..Placement::default() };
    let all = || (0..).map(Pnn).zip(nodes);
    let report = |(pnn, node): (Pnn, &NodeView)| {
        let holds = node.known.iter().filter(|(_, owner)| *owner == Some(pnn)).map(|(address, _)| *address);
        let (holds, offers) = (holds.collect(), node.available.iter().copied().collect());
        let lists = Some(Arc::new(Lists { holds, offers, ..Lists::default() }));
        (member(pnn), Report { leased: true, lists, ..Report::default() })
    };
    // A node that could serve nothing and has nothing is as good as lost.
    let is_heard = |(_, node): &(Pnn, &NodeView)| !node.known.is_empty() || !node.available.is_empty();
    let reports: Vec<_> = all().filter(is_heard).map(report).collect();
    let number = |node| Some(Member(node_addresses.iter().position(|other| *other == node)? as u32));
    let goal =
        placement.goal((all().map(|(pnn, _)| pnn), &number), &reports, tunables, tunables.no_ip_failback());
    goal.into_iter().map(|(address, to)| (address, Pnn(to.0))).collect()
}

impl Placement {
    /// The leader spreads addresses by CTDB's own algorithm, but for those that want something.
    fn goal(
        &self,
        (nodes, number): (impl Iterator<Item = Pnn>, &dyn Fn(IpAddr) -> Option<Member>),
        reports: &[(Member, Report)],
        tunables: &Tunables,
        stays: bool,
    ) -> BTreeMap<IpAddr, Member> {
        let (reports, offered) = with_last_resorts(reports);
        let reports = &reports[..];
        let fixed = self.fixed(reports, number, stays);
        let able =
            |report: &Report| if report.leased { report.lists().offers.clone() } else { Addresses::new() };
        let view = |pnn: Pnn| {
            let Some((_, report)) = reports.iter().find(|(from, _)| *from == member(pnn)) else {
                return NodeView { known: Vec::new(), available: Vec::new() };
            };
            let able = able(report);
            let mut all = able.clone();
            all.extend(report.lists().holds.iter().copied());
            let owner = |address: &IpAddr| report.lists().holds.contains(address).then_some(pnn);
            let may_come = |address: &&IpAddr| fixed.get(*address).is_none_or(|to| *to == member(pnn));
            NodeView {
                known: all.iter().map(|address| (*address, owner(address))).collect(),
                available: able.iter().filter(may_come).copied().collect(),
            }
        };
        let problem = Problem {
            algorithm: Algorithm::from_tunable(tunables.ip_alloc_algorithm()),
            no_ip_takeover: tunables.no_ip_takeover(),
            no_ip_failback: stays,
            forced: Vec::new(),
            nodes: nodes.map(view).collect(),
        };
        let many = offered > BY_CTDB_MAX;
        let plan = if many { ipalloc::allocate_evenly(&problem) } else { ipalloc::allocate(&problem) };
        let plan = plan.assignments;
        plan.into_iter().filter_map(|(address, to)| Some((address, member(to?)))).collect()
    }

    /// Where operators have moved addresses that stay there.
    pub(in super::super) fn moved(&self, me: Pnn) -> PublicIpList {
        let mut moved = self.moved.clone();
        // The leader may not have heard of it yet.
        moved.extend(self.wants.iter().map(|address| (*address, me)));
        let one = |(address, pnn)| PublicIp { pnn, address: WireAddr::public(address) };
        PublicIpList { ips: moved.into_iter().map(one).collect() }
    }

    /// What the file says.
    pub(in super::super) fn prefer(&mut self, preferences: Vec<Preference>) {
        self.preferences = preferences;
        self.changes += 1;
    }

    /// Nodes have other numbers.
    pub(in super::super) fn forget_nodes(&mut self) {
        self.moved.clear();
        self.ordered.clear();
    }

    /// Another node leads.
    pub(in super::super) fn forget_moves_of_others(&mut self) {
        self.moved.clear();
    }

    /// The last order of an operator for an address.
    pub(in super::super) fn ordered(&self, address: IpAddr) -> Option<(Pnn, Instant)> {
        self.ordered.get(&address).copied()
    }

    /// Addresses that operators have moved here.
    pub(in super::super) fn wants(&self) -> impl Iterator<Item = IpAddr> {
        self.wants.iter().copied()
    }

    /// An address was moved elsewhere, or cannot be here.
    pub(in super::super) fn want_no_more(&mut self, address: IpAddr) {
        if self.wants.remove(&address) {
            self.changes += 1;
        }
    }

    /// An address has come: its move is over.
    pub(in super::super) fn has_come(&mut self, address: IpAddr) {
        self.since.remove(&address);
    }

    /// Forgets what operators have moved here and is not `kept`.
    pub(in super::super) fn want_only(&mut self, kept: &Addresses) {
        let since = &self.since;
        self.wants.retain(|address| kept.contains(address) || since.contains_key(address));
    }

    /// How many addresses the file names: all of the cluster's, on a witness too.
    pub(in super::super) const fn addresses_in_file(&self) -> usize {
        self.preferences.len()
    }

    /// Grows with each change of what is wanted.
    pub(in super::super) const fn changes(&self) -> u64 {
        self.changes
    }

    /// Addresses that may be on one node only, and which. `stays`: what is served stays where it is.
    fn fixed(
        &self,
        reports: &[(Member, Report)],
        number: &dyn Fn(IpAddr) -> Option<Member>,
        stays: bool,
    ) -> BTreeMap<IpAddr, Member> {
        let mut fixed: BTreeMap<IpAddr, Member> = BTreeMap::new();
        // A group is placed with its first address.
        let mut groups: Vec<Vec<&Preference>> = Vec::new();
        let mut places = BTreeMap::new();
        for one in &self.preferences {
            let known = one.group.as_ref().map(|name| *places.entry(name).or_insert(groups.len()));
            match known.and_then(|place| groups.get_mut(place)) {
                Some(group) => group.push(one),
                None => groups.push(Vec::from([one])),
            }
        }
        for group in groups {
            let one = group[0];
            let serves_all = |report: &Report| {
                // What no node offers is no reason to part the others.
                let offered =
                    |address| reports.iter().any(|(_, report)| report.lists().offers.contains(address));
                group.iter().all(|one| !offered(&one.address) || report.lists().offers.contains(&one.address))
            };
            let able: Vec<&(Member, Report)> =
                reports.iter().filter(|(_, report)| report.leased && serves_all(report)).collect();
            let count = |report: &Report| {
                group.iter().filter(|one| report.lists().holds.contains(&one.address)).count()
            };
            let holder =
                able.iter().filter(|(_, report)| count(report) > 0).max_by_key(|(_, report)| count(report));
            let holder = holder.map(|(member, _)| *member);
            let wanted = group.iter().flat_map(|one| &one.nodes).filter_map(|node| number(*node));
            let best = wanted.into_iter().find(|wanted| able.iter().any(|(member, _)| member == wanted));
            let by_hand = group.iter().find_map(|one| self.moved.get(&one.address)).map(|pnn| member(*pnn));
            let by_hand = by_hand.filter(|wanted| able.iter().any(|(member, _)| member == wanted));
            let least = || {
                let load = |report: &Report| report.lists().holds.len();
                able.iter().min_by_key(|(member, report)| (load(report), *member)).map(|(member, _)| *member)
            };
            let alone = group.len() == 1;
            let to = by_hand
                .or(if stays { holder.or(best) } else { best.or(holder) })
                .or_else(|| if alone { None } else { least() });
            // An address that wants nothing in particular is spread with the others.
            let is_spread = alone && one.nodes.is_empty() && by_hand.is_none();
            if let Some(to) = to.filter(|_| !is_spread) {
                fixed.extend(group.iter().map(|one| (one.address, to)));
            }
        }
        for (address, to) in &self.moved {
            let able = |(from, report): &(Member, Report)| {
                *from == member(*to) && report.leased && report.lists().offers.contains(address)
            };
            if reports.iter().any(able) {
                fixed.entry(*address).or_insert(member(*to));
            }
        }
        fixed
    }
}
