//! After an outage of all nodes, an address goes back to its last holder, which may still have its connections.
//!
//! There is no such outage while any node [may serve](LiveNode::may_serve), if only one that has lately failed to.
//!
//! Nodes do not recover at the same instant, so the others wait a moment for it. They do not where only one node at a time
//! can serve, as with a database's primary: there the gap between two holders is a switchover.
//!
//! A node of a pair gets its next lease at once, so its lapse looks like no outage. The last holder is preferred then too, and
//! awaited only between the heartbeat that reports its lapse and the one that reports its next lease.
//!
//! Every node follows the outages, because any may lead next.
//!
//! The wait lasts a second at most. If the last holder has just shut down, the end of its lease also ends the wait. Nobody
//! waits for a drained or impaired host. A gap counts as a switchover if the last holder has had no standby for ten seconds.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::{Duration, Instant};
use standin_leases::lists::{Addresses, Lists};
use standin_leases::message::Report;
use standin_leases::ranks::Rank;
use standin_leases::{Leases, Member};

use crate::addresses::last_holders::LastHolders;
use crate::api::config::Config;
use crate::api::node_flags::NodeFlags;
use crate::reachability::verdict::LinkProblem;
use crate::transport::heartbeat::NodeState;
use crate::transport::peers::{Peer, Peers};
use crate::transport::wire::Details;

/// How much later than the first node the last holder may become eligible.
const LAST_HOLDER_WAIT: Duration = Duration::from_secs(1);
/// After this long without a standby, the next gap counts as a switchover.
const ALONE_FOR: Duration = Duration::from_secs(10);

/// The addresses that no node could serve for a while.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Outages {
    /// Until when each may wait for its last holder ([`Instant::NEVER`] while no node can take it), and whether it had a standby.
    waits: BTreeMap<IpAddr, (Instant, bool)>,
    /// Since when each assigned address has had no standby.
    alone_since: BTreeMap<IpAddr, Instant>,
    followed: Option<Inputs>,
    /// When the first wait ends that the last placement has heeded.
    due: Option<Instant>,
}

/// What outages depend on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Inputs {
    /// The revision of all offers.
    offers: u64,
    has_lease: bool,
    /// Counted only around an outage. Peers die after the lease ends, and return after it does, with no offer changing.
    live_peers: Option<usize>,
    /// In a pair, the incarnations of this node and of its partner.
    #[cfg_attr(feature = "serde", serde(default))]
    incarnations: Option<(u64, u64)>,
}

impl Outages {
    /// Follows the nodes' offers. Returns whether a wait has ended, so that the addresses have to be placed again.
    #[inline]
    pub(super) fn poll(
        &mut self,
        now: Instant,
        config: &Config,
        leases: &Leases,
        last_holders: Option<&LastHolders>,
        peers: &Peers,
        own: &Details,
    ) -> bool {
        let has_lease = leases.lease_end().is_some();
        let live_peers = (!has_lease || !self.waits.is_empty())
            .then(|| leases.others().filter(|other| leases.is_live(now, *other)).count());
        let partner = leases.partner().and_then(|partner| leases.report_of(partner));
        let incarnations = partner.map(|report| (leases.incarnation(), report.incarnation));
        let inputs = Inputs { offers: leases.offers_changed(), has_lease, live_peers, incarnations };
        if last_holders.is_some() && self.followed != Some(inputs) {
            let before = self.followed.replace(inputs).and_then(|inputs| inputs.incarnations);
            let has_lapsed = before.zip(incarnations).is_some_and(|(before, after)| before != after);
            let last_holder = |address| peers.get(last_holders?.of(address)?);
            self.follow(now, config, &live_nodes(now, leases, peers, own), has_lapsed, last_holder);
        }
        self.due.take_if(|due| now >= *due).is_some()
    }

    #[inline(never)]
    fn follow<'a>(
        &mut self,
        now: Instant,
        config: &Config,
        nodes: &[LiveNode],
        has_lapsed: bool,
        last_holder: impl Fn(IpAddr) -> Option<&'a Peer>,
    ) {
        for address in config.addresses.iter().map(|one| one.address) {
            let is_lost =
                |peer: &Peer| !peer.has_stopped() && nodes.iter().all(|node| node.peer != Some(peer.member));
            let is_holder_lost = last_holder(address).is_some_and(is_lost);
            let able = nodes.iter().filter(|node| node.may_serve(address, is_holder_lost)).take(2).count();
            let is_held = nodes.iter().any(|node| node.lists.holds.contains(&address));
            if able > 1 {
                self.alone_since.remove(&address);
            } else if is_held {
                self.alone_since.entry(address).or_insert(now);
            }
            if able > 0 && is_held {
                self.waits.remove(&address);
                continue;
            } else if able == 0 || has_lapsed {
                let had_standby = self.had_standby(now, address);
                let until = if able == 0 { Instant::NEVER } else { now };
                self.waits.entry(address).or_insert((until, had_standby));
            }
            if let Some((until, _)) = self.waits.get_mut(&address) {
                let has_taker = nodes.iter().any(|node| node.rank(address) != Rank::None);
                *until =
                    if has_taker { wait_end(now, last_holder(address)).min(*until) } else { Instant::NEVER };
            }
        }
    }

    fn had_standby(&self, now: Instant, address: IpAddr) -> bool {
        self.alone_since.get(&address).is_none_or(|since| now.since(*since) < ALONE_FOR)
    }

    /// Counts it as an outage if a [shared failure](super::shared_failures) has left no eligible node in the `reports`. The
    /// standby's check may never go down, but the last holder is then preferred all the same. Nothing waits any longer for it.
    pub(super) fn count_shared_failures(
        &mut self,
        now: Instant,
        config: &Config,
        reports: &[(Member, Report)],
    ) {
        for address in config.addresses.iter().map(|one| one.address) {
            if !reports.iter().any(|(_, report)| is_eligible(report, address)) {
                let had_standby = self.had_standby(now, address);
                self.waits.entry(address).or_insert((now, had_standby));
            }
        }
    }

    /// Forgets the addresses that a reload has removed.
    pub(super) fn configure(&mut self, config: &Config) {
        let configured: Addresses = config.addresses.iter().map(|one| one.address).collect();
        self.waits.retain(|address, _| configured.contains(address));
        self.alone_since.retain(|address, _| configured.contains(address));
    }

    /// Makes the `reports` say that the last holder still holds an address, or while that is awaited that no other node
    /// offers it. An operator's move does not wait.
    pub(super) fn prefer_last_holders(
        &mut self,
        now: Instant,
        reports: &mut [(Member, Report)],
        last_holder: impl Fn(IpAddr) -> Option<Member>,
    ) {
        self.due = None;
        let is_pair = self.followed.is_some_and(|inputs| inputs.incarnations.is_some());
        let mut awaited = Addresses::new();
        for (&address, &(until, had_standby)) in
            self.waits.iter().filter(|(_, (until, _))| *until != Instant::NEVER)
        {
            let holder = reports.iter().find(|(_, report)| report.lists().holds.contains(&address));
            let Some(last) = holder.map(|(member, _)| *member).or_else(|| last_holder(address)) else {
                continue;
            };
            // A node that clients may not reach is no successor in a switchover.
            let is_outage = had_standby || !reports.iter().any(|(_, report)| is_eligible(report, address));
            let report = reports.iter_mut().find(|(member, _)| *member == last).map(|(_, report)| report);
            let may_return = report.as_ref().is_none_or(|report| may_return(report, address));
            let is_between_leases = report
                .as_ref()
                .is_some_and(|report| is_pair && !report.leased && report.lists().leaving.contains(&address));
            if let Some(report) = report.filter(|report| is_eligible(report, address)) {
                report.lists.iter_mut().for_each(|lists| _ = Arc::make_mut(lists).holds.insert(address));
            } else if is_between_leases {
                // This needs no deadline: the partner cannot acquire an address that is still leaving.
                awaited.insert(address);
            } else if now < until && is_outage && may_return {
                awaited.insert(address);
                self.due = Some(self.due.map_or(until, |due| due.min(until)));
            }
        }
        let all = reports.iter_mut().filter_map(|(_, report)| report.lists.as_mut());
        for lists in all.filter(|_| !awaited.is_empty()) {
            Arc::make_mut(lists)
                .lower(Rank::None, |lists, one| awaited.contains(&one) && !lists.wants.contains(&one));
        }
    }

    pub(super) const fn next_deadline(&self) -> Option<Instant> {
        self.due
    }
}

/// This node, or a peer to which it grants.
struct LiveNode {
    /// None for this node.
    peer: Option<Member>,
    has_lease: bool,
    lists: Arc<Lists>,
    /// The best rank that its worst link allows.
    link: Rank,
}

impl LiveNode {
    fn rank(&self, address: IpAddr) -> Rank {
        if self.has_lease { self.lists.rank(address) } else { Rank::None }
    }

    /// Whether clients might get an answer from it. A host in its back-off may have been repaired, but one without an uplink
    /// has not. One that seems to be cut off may be wrong, which is worth a try unless the last holder is about to return.
    fn may_serve(&self, address: IpAddr, is_holder_lost: bool) -> bool {
        let rank = self.rank(address);
        match if rank == Rank::Useless { self.link } else { rank } {
            Rank::None | Rank::Useless => false,
            Rank::CutOff => is_holder_lost,
            Rank::Impaired | Rank::LastResort | Rank::Full => true,
        }
    }
}

fn worst_link(details: &Details) -> Rank {
    let problems = details.interfaces.iter().filter_map(|interface| interface.problem.as_ref());
    problems.map(LinkProblem::best_rank).min().unwrap_or(Rank::Full)
}

fn live_nodes(now: Instant, leases: &Leases, peers: &Peers, own: &Details) -> Vec<LiveNode> {
    let has_lease = leases.lease_end().is_some();
    let this = LiveNode { peer: None, has_lease, lists: leases.lists(), link: worst_link(own) };
    let mut nodes = Vec::from([this]);
    for (_, peer) in peers.iter().filter(|(_, peer)| leases.is_live(now, peer.member)) {
        if let Some(Report { leased, lists: Some(lists), .. }) = leases.report_of(peer.member) {
            let link = peer.details.as_ref().map_or(Rank::Full, |(details, _)| worst_link(details));
            nodes.push(LiveNode {
                peer: Some(peer.member),
                has_lease: *leased,
                lists: Arc::clone(lists),
                link,
            });
        }
    }
    nodes
}

/// The end of a wait that begins now. If the last holder has only just shut down, the others have missed a handover rather than
/// had an outage. They then wait as for a dead holder, which is long enough for a restart.
fn wait_end(now: Instant, last_holder: Option<&Peer>) -> Instant {
    let stopped = last_holder.filter(|peer| peer.state.stopping);
    let lease_end = stopped.and_then(|peer| Some(peer.heard? + peer.requested)).filter(|end| now < *end);
    lease_end.unwrap_or(Instant::NEVER).min(now + LAST_HOLDER_WAIT)
}

fn is_eligible(report: &Report, address: IpAddr) -> bool {
    report.leased && offers(report.lists(), address)
}

/// Whether a node offers an address, if only despite a `serve-last` check.
fn offers(lists: &Lists, address: IpAddr) -> bool {
    lists.rank(address) >= Rank::LastResort
}

/// Whether a node that is not eligible may soon be: no operator has drained it, and the address has not failed there.
pub(super) fn may_return(report: &Report, address: IpAddr) -> bool {
    let is_drained = !(NodeState::decode(report.flags, None).flags - NodeFlags::UNHEALTHY).is_empty();
    !is_drained && !report.lists().rank(address).is_impaired()
}
