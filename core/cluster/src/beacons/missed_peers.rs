//! Decides which peers this node misses on a link, and so whether it has a reason to [probe](super::probing) the gateway.
//!
//! This node *misses* a peer on a link if the peer should be there, but its replies to pings or its heartbeats fail there. That
//! alone does not show whose port is at fault. The rule of the [gateway](crate::reachability::gateway) decides that: it counts
//! against this node if its probes fail while a peer that it misses gets answers.
//!
//! `check_gateways` in `probing.rs` builds a `Neighbours` for each check, and passes it each link that has a carrier. It
//! reads:
//!
//! - `Link::contacts` (`link.rs`): when each peer last replied. `dead_ports.rs` counts its `missed_pings`, calls it *lost*
//!   after a whole burst of them, and sets `Link::is_suspect` if the losses point at this node's port.
//! - `DeadPorts::expects_replies_from`: the peer replies to pings, and should be on the link. `may_be_absent`: it need not be.
//! - `Link::heartbeat_path_works`: whether heartbeats pass on this link; `None` if they have no path here.
//! - `Link::default_route`: whether the host may have lost a default route that it had, or has to check that.
//! - `Link::probation`: the link has yet to show that it works.
//!
//! A *demotion* is the gateway rule's verdict against this node, and its *voucher* is the peer whose answers have caused it.

use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::sorted::SortedMap;
use standin_base::time::{Duration, Instant};

use super::Parts;
use super::dead_ports::DeadPorts;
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
        let links_with_misses = links
            .values()
            .filter(|link| link.contacts.values().any(|contact| contact.missed_pings > 0))
            .count();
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

        // A host needs a default route if it has had one, or if it has no own address on the link. A single node
        // does not care, since nobody could take its addresses over.
        let has_peers = peers.iter().next().is_some();
        let is_unnumbered = !local.has_own_address(&link.name);
        let needs_route = is_unnumbered || link.default_route.may_be_lost();
        let mut has_lost_route = has_peers && needs_route && link.gateway.lacks_default_route();

        let is_in_doubt = link.is_suspect || link.probation.is_running() || self.is_losing_a_peer(link);
        // `Answer` asks whether the gateway answers. `Routes` only asks whether the host has a default route, which takes far
        // fewer probes.
        let need = if is_in_doubt || has_lost_route || !missed.is_empty() {
            Need::Answer
        } else if has_peers && (is_unnumbered || link.default_route.needs_probe()) {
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

        // The last probe left out the gateway in `routes`, which matters now, so the next probe must not wait.
        if link.gateway.was_spared && link.asks_configured_gateway() {
            link.gateway.was_spared = false;
            link.gateway.outdate(self.now);
        }

        // A demotion can end once the peer that caused it has left the cluster, or replies again.
        link.gateway.end_demotion_if(|voucher, demoted| {
            peers.get(voucher).is_none()
                || link.contacts.get(&voucher).is_some_and(|contact| contact.replied > Some(demoted))
        });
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
        let carries_heartbeats = link.heartbeat_path_works(node, peer, self.parts).is_some();
        // `is_mutual` gets a later time, so that beacons count as overdue as early as heartbeats do.
        carries_heartbeats || !link.is_mutual(self.now + lead_time(self.parts), node)
    }

    fn misses_running_peer(&self, link: &Link, node: IpAddr, peer: &Peer) -> bool {
        if peer.state.witness || !self.ports.expects_replies_from(node, &link.name) {
            return false;
        }

        let contact = link.contacts.get(&node);
        let path_works = link.heartbeat_path_works(node, peer, self.parts);
        let is_reply_overdue = match contact.and_then(|contact| contact.replied) {
            // While the gateway is silent, the return of the peer's heartbeats does not show that this link works.
            Some(replied) if replied < peer.up_since && link.gateway.is_silent() => true,
            Some(replied) => self.now.since(replied.max(peer.up_since)) > NEXT_REPLY_WITHIN,
            // Where beacons are filtered, heartbeats on the link show as much as a reply.
            None => self.now.since(peer.up_since) > FIRST_REPLY_WITHIN && path_works != Some(true),
        };
        is_reply_overdue || contact.is_some_and(Contact::is_lost) || path_works == Some(false)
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
            .any(|contact| contact.missed_pings == 0 && contact.has_replied_within(self.now, REPLY_EVERY));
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

/// How long before a pair is apart the partner counts as overdue, so that the first result of a probe is known by the takeover.
pub(super) fn lead_time(parts: &Parts<'_>) -> Duration {
    Duration(parts.pace.timing().grant().0 / 2)
}
