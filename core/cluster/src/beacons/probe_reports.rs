//! Exchanges the results of [probes](super::probing) with the peers.
//!
//! A *report* says whether a node's gateway on one link answers. Reports travel in heartbeats, and in beacons while a pair has
//! no heartbeats. In a larger cluster each node also [relays](crate::reachability::relay) the reports of others, for peers that
//! cannot hear each other. Hosts may name their interfaces differently, so a report names its link by a [`LinkId`].
//!
//! This file has no state, and is called whenever a heartbeat or a beacon is sent or received. Each link's `gateway` makes this
//! node's report, and judges those of peers. In a heartbeat, reports are among the *tagged fields*, the optional parts at its
//! end.
//!
//! A report's `Finding` is `Vouches` if the gateway has answered, and `Silent` if it has not. `while_apart` is the finding from
//! the time when the two nodes of a *pair*, a cluster of two voters, could not hear each other.

use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::Instant;

use super::{Beacons, Parts};
use crate::addresses::local::LocalAddresses;
use crate::reachability::gateway_reports::{self, Finding, LinkId, Report};
use crate::reachability::relay;
use crate::transport::datagram;

impl Beacons {
    /// This node's encoded reports. There are none while it has no reason to probe.
    pub(crate) fn gateway_reports(&self, now: Instant) -> Vec<u8> {
        let reports = self
            .links
            .values()
            .filter_map(|link| link.gateway.report(now, || self.reachability.link_id(&link.name)))
            .collect();
        gateway_reports::encode(reports)
    }

    /// Fills the rest of a heartbeat's fields, which begin at `start`, with the reports of other nodes.
    ///
    /// It may take all the room that is left, so fields that matter more have to be appended first.
    pub(crate) fn put_relayed(&self, now: Instant, start: usize, fields: &mut Vec<u8>) {
        // A pair has no third node to tell.
        if self.partner.is_none() {
            let room = datagram::FIELDS_MAX.saturating_sub(fields.len() - start);
            self.reachability.relay.put_field(now, room, fields);
        }
    }

    /// Takes in a peer's own encoded reports, from a heartbeat or a beacon.
    #[inline(never)]
    pub(crate) fn gateway_reports_received(
        &mut self,
        now: Instant,
        from: IpAddr,
        bytes: &[u8],
        local: &LocalAddresses,
    ) {
        for report in gateway_reports::decode(bytes) {
            self.pass_report_to_links(now, from, &report, local);
        }
        // A report can decide which node of a pair keeps an address that both hold.
        self.inform_pair_rule(local);
    }

    /// Takes in a peer's own reports and those that it relays, given the tagged fields of its newest heartbeat.
    pub(crate) fn gateway_fields_received(
        &mut self,
        now: Instant,
        from: IpAddr,
        fields: &[u8],
        parts: &Parts<'_>,
    ) {
        let reports = datagram::field(fields, gateway_reports::TAG);
        if let Some(reports) = reports {
            self.gateway_reports_received(now, from, reports, parts.local);
        }
        if let Some(peer) = parts.peers.get(from) {
            // The relay keeps the reports, to pass them on in this node's heartbeats.
            self.reachability.relay.hear(now, peer.member, reports);
        }

        for (origin, report) in relay::relayed(fields) {
            // If the origin's own heartbeats arrive, they are newer than what a third node relays.
            let Some((node, peer)) = parts.peers.by_member(origin) else { continue };
            if !peer.up {
                self.pass_report_to_links(now, node, &report, parts.local);
            }
        }
    }

    /// Passes a report to the gateway rule of each interface on its link that has a carrier.
    fn pass_report_to_links(&mut self, now: Instant, from: IpAddr, report: &Report, local: &LocalAddresses) {
        for name in interfaces_on(report.link, local) {
            if let Some(link) = self.links.get_mut(name)
                && link.is_up
            {
                link.gateway.hear(now, from, report);
            }
        }
    }

    /// Whether the tagged fields of the partner's heartbeat show that, while the pair was apart, its gateway was silent on a
    /// link where this node's answered.
    pub(crate) fn was_partner_cut_off(&self, fields: &[u8], local: &LocalAddresses) -> bool {
        if self.partner.is_none() {
            return false;
        }

        let reports = datagram::field(fields, gateway_reports::TAG).unwrap_or_default();
        gateway_reports::decode(reports)
            .filter(|report| report.while_apart == Finding::Silent)
            .flat_map(|report| interfaces_on(report.link, local))
            .filter_map(|name| self.links.get(name))
            .any(|link| link.gateway.while_apart() == Finding::Vouches)
    }
}

/// This host's interfaces on the link that a report names.
fn interfaces_on(id: LinkId, local: &LocalAddresses) -> &[String] {
    let Some(config) = local.configured(id.address) else { return &[] };
    // A `LinkId` is a virtual IP and the index of one of its `links`. An address without those has only one link.
    match config.links.get(usize::from(id.position)) {
        Some(link) => &link.interfaces,
        None => &config.interfaces,
    }
}
