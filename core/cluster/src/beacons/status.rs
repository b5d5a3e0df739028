//! Reports what beacons have shown, for the status and for the history of moves.
//!
//! Beacons pass on the clients' link, so they can show a holder whose heartbeats do not arrive. The status uses them to
//! name such a holder, to warn of split brain, and to say whether a *pair* (two voters, each the other's *partner*) is
//! *protected*: whether beacons would prevent split brain if its heartbeats failed.
//!
//! This file only reads the state of [`Beacons`]. The rules that prevent split brain are in [`pair_rule`](super::pair_rule)
//! and [`rivals`](super::rivals).
//!
//! A link's `contacts` record what has arrived from each node, which is *lost* once it has left a whole burst of pings
//! unanswered. A *rival* is a host that this node's leases do not bind. `Peer::up` means that a node's heartbeats arrive.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::private::Private;
use standin_base::time::Instant;
use standin_leases::Member;

use super::Beacons;
use super::conflicts::Contested;
use super::partner::Partner;
use super::rivals::RivalClaims;
use crate::api::beacon_types::BeaconStatus;
use crate::api::config::AddressConfig;
use crate::api::status::{NodeStatus, Status, Warning};
use crate::settings::Settings;
use crate::transport::peers::Peers;

impl Beacons {
    /// The partner of a pair, if its heartbeats do not arrive and its beacons say that it serves an address.
    pub(crate) fn unheard_holder(&self, now: Instant, address: IpAddr, peers: &Peers) -> Option<Member> {
        let partner = self.partner.as_ref()?;
        let service = partner.rule.partner_service(address)?;
        let peer = peers.get(partner.address)?;

        let is_unheard = !peer.up && !peer.has_stopped();
        (is_unheard && now < service.valid_until).then_some(peer.member)
    }

    /// When the partner's beacons last said that it serves an address.
    pub(crate) fn partner_last_held(&self, address: IpAddr) -> Option<Instant> {
        let partner = self.partner.as_ref()?;
        Some(partner.rule.partner_service(address)?.heard_at)
    }

    /// When the last reply to a beacon arrived from the nodes that have since stopped replying on an interface.
    ///
    /// That dates the failure of a switch port: the port of `peer`, or this node's own if `peer` is `None`. Returns `None`
    /// if this node has missed no reply.
    pub(crate) fn last_reply_before_silence(&self, interface: &str, peer: Option<IpAddr>) -> Option<Instant> {
        // Hosts may have different names for one link, so an unknown name stands for every link.
        let is_known = self.links.contains_key(interface);
        self.links
            .values()
            .filter(|link| !is_known || link.name == interface)
            .flat_map(|link| link.contacts.iter())
            .filter(|(node, contact)| contact.has_missed_ping() && peer.is_none_or(|peer| peer == **node))
            .filter_map(|(_, contact)| contact.replied)
            .max()
    }

    /// Completes a status that already lists the nodes and the addresses.
    pub(crate) fn add_to_status(
        &self,
        now: Instant,
        status: &mut Status,
        settings: &Settings,
        peers: &Peers,
    ) {
        for entry in &mut status.addresses {
            let is_holder_unknown = entry.node.is_none();
            if is_holder_unknown {
                entry.node = self.unheard_holder(now, entry.address, peers).map(|member| member.0);
            }
        }

        let servable: Vec<_> = settings.config.addresses_for(settings.endpoint.ip()).collect();
        status.beacons =
            if servable.is_empty() { Vec::new() } else { self.interface_statuses(now, &status.nodes, peers) };

        // Beacons have evidently not protected an address that is on two hosts.
        let split_brain_warnings = self.split_brain_warnings();
        let is_split = !split_brain_warnings.is_empty() || self.shares_address_with_rival(now, status);
        status.protected = self
            .partner
            .as_ref()
            .map(|partner| !is_split && self.protects_pair(now, partner, &servable, settings, peers));

        status.warnings.extend(split_brain_warnings);
        self.add_other_warnings(now, status);
        self.add_silent_link_warnings(status);
    }

    /// For each interface that should carry beacons: the nodes that they reach, and why it could not be opened, if so.
    fn interface_statuses(&self, now: Instant, nodes: &[NodeStatus], peers: &Peers) -> Vec<BeaconStatus> {
        self.requested
            .iter()
            .map(|interface| {
                let reached =
                    nodes.iter().filter(|node| self.reaches_node(now, interface, node.address, peers));
                BeaconStatus {
                    interface: interface.clone(),
                    reaches: reached.map(|node| node.number).collect(),
                    problem: self.failures.get(interface).map(Private::new),
                }
            })
            .collect()
    }

    /// Whether beacons pass in both directions between this node and another on an interface.
    fn reaches_node(&self, now: Instant, interface: &str, node: IpAddr, peers: &Peers) -> bool {
        let Some(link) = self.links.get(interface) else { return false };
        let Some(contact) = link.contacts.get(&node) else { return false };
        if !link.is_up || !contact.is_two_way(now) || contact.is_lost() {
            return false;
        }

        // The last replies of a dead partner stay valid for a while. So once its heartbeats have ended, it counts as
        // reached only if its beacons have gone on.
        match peers.get(node) {
            Some(peer) if !peer.up && self.partner_address() == Some(node) => {
                contact.outlasts_heartbeats(now, peer.heard)
            }
            _ => true,
        }
    }

    /// Whether beacons reach the partner for each address that both nodes may serve. `servable` are those that this node may.
    fn protects_pair(
        &self,
        now: Instant,
        partner: &Partner,
        servable: &[&AddressConfig],
        settings: &Settings,
        peers: &Peers,
    ) -> bool {
        let config = &settings.config;
        // A partner is replaced if a node of another cluster has taken its place.
        if config.addresses_of(settings.endpoint.ip()).is_empty() || partner.is_replaced() {
            return false;
        }

        // An address that only one of the two may serve needs no beacons.
        let limits = config.node_limits();
        let mut shared = servable
            .iter()
            .filter(|entry| limits.get(&entry.address).is_none_or(|nodes| nodes.contains(&partner.address)));
        shared.all(|entry| {
            entry.interfaces.iter().any(|interface| self.reaches_node(now, interface, partner.address, peers))
        })
    }

    /// Whether another cluster holds an address that also has a holder in this one.
    fn shares_address_with_rival(&self, now: Instant, status: &Status) -> bool {
        status
            .addresses
            .iter()
            .any(|entry| entry.node.is_some() && self.rivals.is_held_elsewhere(now, entry.address))
    }

    /// One warning for each host whose beacons hold addresses that this node holds too.
    fn split_brain_warnings(&self) -> Vec<Warning> {
        let mut by_holder: BTreeMap<IpAddr, BTreeSet<IpAddr>> = BTreeMap::new();
        for link in self.links.values() {
            for Contested { holder, address } in link.conflicts.contested() {
                by_holder.entry(holder).or_default().insert(address);
            }
        }
        if let Some(partner) = &self.partner {
            for address in partner.rule.contested_addresses() {
                by_holder.entry(partner.address).or_default().insert(address);
            }
        }

        by_holder
            .into_iter()
            .map(|(holder, addresses)| Warning::SplitBrain {
                holder,
                addresses: addresses.into_iter().collect(),
            })
            .collect()
    }

    /// Warns of links that pass no beacons, of former partners that still act as nodes of a pair, and of other clusters.
    fn add_other_warnings(&self, now: Instant, status: &mut Status) {
        if let Some(warning) = self.track_record.warning() {
            status.warnings.push(warning);
        }

        for former_partner in self.former.running_old_list(now) {
            status.warnings.push(Warning::FormerPartner { at: former_partner });
        }

        // Without a lease this node cannot serve anyway, and may be joining the cluster whose holders it hears.
        let has_lease = status.majority == Some(true);
        if has_lease {
            for RivalClaims { holder, addresses } in self.rivals.claims_by_holder() {
                status.warnings.push(Warning::OtherCluster { holder, addresses });
            }
        }
    }

    /// Warns of nodes that are lost on a link whose two ends seem to work. A node that knows of a problem with its interface
    /// reports that itself.
    fn add_silent_link_warnings(&self, status: &mut Status) {
        for link in self.links.values().filter(|link| self.followed.is_interface_sound(&link.name)) {
            for node in &status.nodes {
                if link.lost_peers().any(|lost| lost == node.address) && is_up_with_working_interfaces(node) {
                    status
                        .warnings
                        .push(Warning::LinkSilent { node: node.name(), interface: link.name.clone() });
                }
            }
        }
    }
}

fn is_up_with_working_interfaces(node: &NodeStatus) -> bool {
    node.up && node.interfaces.iter().all(|interface| interface.up && interface.problem.is_none())
}
