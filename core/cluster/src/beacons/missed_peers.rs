//! Decides which peers this node misses on a link, and so whether it has a reason to [probe](super::probing) the gateway.
//!
//! This node *misses* a peer on a link if the peer should be there, but its replies to pings or its heartbeats fail there. That
//! alone does not show whose port is at fault. The rule of the [gateway](crate::reachability::gateway) decides that: it counts
//! against this node if its probes fail while a peer that it misses gets answers.
//!
//! `check_gateways` in `probing.rs` builds a `Neighbours` for each check, and passes it each link that has a carrier. This
//! file keeps no state: its findings go to `Link::gateway`. A peer that is missed by mistake can cost this node its
//! addresses once the gateway is silent too, so a peer that need not be on the link must not count.
//!
//! A link's `contacts` record what has arrived from each peer. A peer is *lost* once it has missed a whole burst of pings.
//! `Peer::up` means that its heartbeats arrive, on whatever link.

use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::sorted::SortedMap;
use standin_base::time::{Duration, Instant};

use super::Parts;
use super::dead_ports::{DeadPorts, HeartbeatPath};
use super::link::{Contact, Link};
use crate::reachability::gateway::{Company, Need};
use crate::transport::peers::Peer;

/// Probes begin after so many unanswered pings, so that their results are known when the peer counts as lost.
const PINGS_BEFORE_PROBES: u8 = 8;
/// Probes begin sooner if several links miss replies, since those links take turns at probing.
const PINGS_BEFORE_SHARED_PROBES: u8 = 1;
/// A peer that has never replied is missed this long after it came up.
const FIRST_REPLY_WITHIN: Duration = Duration::from_millis(500);
/// A peer is missed this long after its last reply. It gets no burst of pings while a heartbeat path on the link works.
const NEXT_REPLY_WITHIN: Duration = Duration::from_secs(10);
/// A peer that answers the regular ping of each second has always replied within this time.
const REPLY_EVERY: Duration = Duration::from_millis(1_300);

/// What this node knows of its peers at one check of the gateways.
pub(super) struct Neighbours<'a> {
    now: Instant,
    parts: &'a Parts<'a>,
    ports: &'a DeadPorts,
    /// The partner of a pair, if its heartbeats are overdue.
    overdue_partner: Option<IpAddr>,
    pings_before_probes: u8,
}

impl<'a> Neighbours<'a> {
    pub(super) fn new(
        now: Instant,
        parts: &'a Parts<'a>,
        ports: &'a DeadPorts,
        links: &SortedMap<String, Link>,
        overdue_partner: Option<IpAddr>,
    ) -> Self {
        let links_with_misses =
            links.values().filter(|link| link.contacts.values().any(Contact::has_missed_ping)).count();
        let pings_before_probes =
            if links_with_misses > 1 { PINGS_BEFORE_SHARED_PROBES } else { PINGS_BEFORE_PROBES };
        Self { now, parts, ports, overdue_partner, pings_before_probes }
    }

    /// Tells the rule of a link's gateway whom this node misses there, and why it would probe.
    pub(super) fn inform_gateway_rule(&self, link: &mut Link) {
        let peers = self.parts.peers;
        let local = self.parts.local;
        link.follow_host(local);

        let mut missed: Vec<IpAddr> = peers
            .iter()
            .filter(|(node, peer)| self.misses(link, *node, peer))
            .map(|(node, _)| node)
            .collect();

        let mut has_lost_route = self.has_lost_needed_route(link);
        let need = if has_lost_route || !missed.is_empty() || self.is_port_in_doubt(link) {
            Need::Answer
        } else if self.has_to_watch_route(link) {
            // This only asks whether the host has a default route, which takes far fewer probes than awaiting an answer.
            Need::Routes
        } else {
            Need::None
        };

        let awaits_route = has_lost_route && link.default_route.may_be_lost();
        if local.has_reported_problem(&link.name) && !awaits_route {
            // This node is impaired already, and the kernel knows of the repair before a probe does.
            missed.clear();
            has_lost_route = false;
        }
        link.gateway.company = self.company(link);
        link.gateway.follow(self.now, missed, has_lost_route, need);

        link.probe_spared_gateway_if_needed(self.now);

        // The rule's verdict against this node rests on the answers that one peer, the voucher, gets from the gateway. It
        // can end once that peer has left the cluster, or replies again.
        link.gateway.end_demotion_if(|voucher, demoted_at| {
            peers.get(voucher).is_none()
                || link.contacts.get(&voucher).is_some_and(|contact| contact.replied > Some(demoted_at))
        });
    }

    /// A single node does not care about its routes, since nobody could take its addresses over.
    fn has_peers(&self) -> bool {
        self.parts.peers.iter().next().is_some()
    }

    /// Whether the last probe found no default route, although the host has had one or has no own address on the link.
    fn has_lost_needed_route(&self, link: &Link) -> bool {
        let needs_route = !self.parts.local.has_own_address(&link.name) || link.default_route.may_be_lost();
        self.has_peers() && needs_route && link.gateway.lacks_default_route()
    }

    /// Whether probes have to look for the default route, even though nothing fails.
    fn has_to_watch_route(&self, link: &Link) -> bool {
        self.has_peers()
            && (!self.parts.local.has_own_address(&link.name) || link.default_route.needs_probe())
    }

    /// Whether pings point at this node's port, the link has yet to show that it works, or a peer is about to be lost.
    fn is_port_in_doubt(&self, link: &Link) -> bool {
        link.is_suspect || link.probation.is_running() || self.is_losing_a_peer(link)
    }

    /// Whether beacons or a heartbeat path to a peer fail on a link.
    fn misses(&self, link: &Link, node: IpAddr, peer: &Peer) -> bool {
        if self.overdue_partner == Some(node) {
            self.misses_overdue_partner(link, node, peer)
        } else if peer.up {
            self.misses_running_peer(link, node, peer)
        } else {
            self.misses_peer_without_heartbeats(link, node, peer)
        }
    }

    /// The partner is missed on each link that should carry its heartbeats, and where its beacons are overdue too.
    fn misses_overdue_partner(&self, link: &Link, node: IpAddr, peer: &Peer) -> bool {
        let carries_heartbeats = link.heartbeat_path(node, peer, self.parts) != HeartbeatPath::Absent;
        // Looking ahead makes beacons count as overdue as early as heartbeats do.
        let soon = self.now + lead_time(self.parts);
        carries_heartbeats || !link.hears_partner_both_ways(soon, node)
    }

    fn misses_running_peer(&self, link: &Link, node: IpAddr, peer: &Peer) -> bool {
        if peer.state.witness || !self.ports.expects_replies_from(node, &link.name) {
            return false;
        }

        let contact = link.contacts.get(&node);
        let path = link.heartbeat_path(node, peer, self.parts);
        let is_reply_overdue = match contact.and_then(|contact| contact.replied) {
            // While the gateway is silent, the return of the peer's heartbeats does not show that this link works.
            Some(replied) if replied < peer.up_since && link.gateway.is_silent() => true,
            Some(replied) => self.now.since(replied.max(peer.up_since)) > NEXT_REPLY_WITHIN,
            // Where beacons are filtered, heartbeats on the link show as much as a reply.
            None => self.now.since(peer.up_since) > FIRST_REPLY_WITHIN && path != HeartbeatPath::Working,
        };
        is_reply_overdue || contact.is_some_and(Contact::is_lost) || path == HeartbeatPath::Broken
    }

    /// Such a peer is missed only if it may serve on the link and another node still hears it. Only then could that node
    /// relay its reports.
    fn misses_peer_without_heartbeats(&self, link: &Link, node: IpAddr, peer: &Peer) -> bool {
        if link.contacts.get(&node).is_some_and(|contact| contact.has_replied_within(self.now, REPLY_EVERY)) {
            return false;
        }

        let is_witness = self.parts.settings.config.witnesses.contains(&node);
        let is_heard_by_others =
            self.parts.peers.iter().any(|(_, other)| other.up && other.still_hears(peer));
        is_heard_by_others && !is_witness && !self.ports.may_be_absent(node, &link.name)
    }

    /// Whether a running peer has missed enough pings for probes to begin, but is not lost yet.
    fn is_losing_a_peer(&self, link: &Link) -> bool {
        link.contacts.iter().any(|(node, contact)| {
            contact.missed_pings >= self.pings_before_probes
                && !contact.is_lost()
                && self.parts.peers.get(*node).is_some_and(|peer| peer.up)
        })
    }

    /// Whether other nodes reply to this one on a link.
    fn company(&self, link: &Link) -> Company {
        // With fewer than three nodes, no side of a link can be larger than the other.
        let peers = self.parts.peers;
        if peers.iter().nth(1).is_none() {
            return Company::Unknown;
        }

        let has_replies = link
            .contacts
            .values()
            .any(|contact| !contact.has_missed_ping() && contact.has_replied_within(self.now, REPLY_EVERY));
        if has_replies {
            Company::Present
        } else if link.lost_peers().next().is_some() {
            let unheard = peers.iter().filter(|(_, peer)| !peer.up).map(|(node, _)| node).collect();
            Company::Lost { unheard }
        } else {
            Company::Unknown
        }
    }
}

/// How long before a takeover the partner of a pair counts as overdue, so that the first result of a probe is known by then.
///
/// The takeover follows a grant without heartbeats, which is the longest time for which a node may serve without a renewal.
pub(super) fn lead_time(parts: &Parts<'_>) -> Duration {
    Duration(parts.pace.timing().grant().0 / 2)
}
