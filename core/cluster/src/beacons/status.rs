//! What beacons add to the status and to the history of moves.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::Instant;
use standin_leases::Member;

use super::Beacons;
use super::partner::Partner;
use crate::api::beacon_types::BeaconStatus;
use crate::api::status::{NodeStatus, Status, Warning};
use crate::settings::Settings;
use crate::transport::peers::Peers;

impl Beacons {
    /// The partner of a pair, if its heartbeats do not arrive and its beacons say that it serves an address.
    pub(crate) fn unheard_holder(&self, now: Instant, address: IpAddr, peers: &Peers) -> Option<Member> {
        let partner = self.partner.as_ref()?;
        partner.rule.partner_held(address).filter(|(_, until)| now < *until)?;
        peers.get(partner.address).filter(|peer| !peer.up && !peer.has_stopped()).map(|peer| peer.member)
    }

    /// When the partner's beacons last said that it serves an address.
    pub(crate) fn partner_last_held(&self, address: IpAddr) -> Option<Instant> {
        Some(self.partner.as_ref()?.rule.partner_held(address)?.0)
    }

    /// When a reply last crossed a dead port: that of a `peer`, or else this node's own. `None` if this node has missed none.
    pub(crate) fn last_crossed(&self, interface: &str, peer: Option<IpAddr>) -> Option<Instant> {
        // Hosts may have different names for one link.
        let is_known = self.links.contains_key(interface);
        let links = self.links.values().filter(|link| !is_known || link.name == interface);
        let contacts = links.flat_map(|link| link.contacts.iter());
        let silent =
            contacts.filter(|(at, contact)| contact.misses > 0 && peer.is_none_or(|peer| peer == **at));
        silent.filter_map(|(_, contact)| contact.replied).max()
    }

    /// The hosts whose beacons hold addresses that this node holds too.
    fn duplicate_holders(&self) -> Vec<Warning> {
        let in_pair =
            self.partner.iter().flat_map(|it| it.rule.conflicts().map(|address| (it.address, address)));
        let mut all: BTreeMap<IpAddr, BTreeSet<IpAddr>> = BTreeMap::new();
        for (holder, address) in self.links.values().flat_map(|link| link.conflicts.iter()).chain(in_pair) {
            all.entry(holder).or_default().insert(address);
        }
        all.into_iter()
            .map(|(holder, all)| Warning::SplitBrain { holder, addresses: all.into_iter().collect() })
            .collect()
    }

    pub(crate) fn add_to_status(
        &self,
        now: Instant,
        status: &mut Status,
        settings: &Settings,
        peers: &Peers,
    ) {
        let (config, own) = (&settings.config, settings.endpoint.ip());
        let addresses: Vec<_> = config.addresses_for(own).collect();
        for one in status.addresses.iter_mut().filter(|one| one.node.is_none()) {
            one.node = self.unheard_holder(now, one.address, peers).map(|member| member.0);
        }
        let reaches = |name: &String, at: IpAddr| {
            let contact =
                self.links.get(name).filter(|link| link.is_up).and_then(|link| link.contacts.get(&at));
            let unheard = peers.get(at).filter(|peer| !peer.up && Some(at) == self.partner_address());
            contact.is_some_and(|contact| {
                contact.is_two_way(now)
                    && !contact.is_lost()
                    && unheard.is_none_or(|peer| contact.outlasts(now, peer.heard))
            })
        };
        let of_interface = |name: &String| BeaconStatus {
            interface: name.clone(),
            reaches: status.nodes.iter().filter(|it| reaches(name, it.address)).map(|it| it.number).collect(),
            problem: self.failures.get(name).cloned(),
        };
        status.beacons = self.requested.iter().filter(|_| !addresses.is_empty()).map(of_interface).collect();
        let duplicates = self.duplicate_holders();
        let is_split = !duplicates.is_empty()
            || status
                .addresses
                .iter()
                .any(|one| one.node.is_some() && self.rivals.is_held_elsewhere(now, one.address));
        status.protected = self.partner_address().map(|partner| {
            // An address that only one of the two may serve needs no beacons.
            let limits = config.node_limits();
            let mut shared = addresses
                .iter()
                .filter(|one| limits.get(&one.address).is_none_or(|it| it.contains(&partner)));
            !config.addresses_of(own).is_empty()
                && !is_split
                && !self.partner.as_ref().is_some_and(Partner::is_replaced)
                && shared.all(|one| one.interfaces.iter().any(|name| reaches(name, partner)))
        });
        status.warnings.extend(duplicates);
        status.warnings.extend(self.track_record.warning());
        status.warnings.extend(self.former.running(now).map(|at| Warning::FormerPartner { at }));
        let served = self.rivals.served().into_iter().filter(|_| status.majority == Some(true));
        status.warnings.extend(served.map(|(holder, addresses)| Warning::OtherCluster { holder, addresses }));
        // A node that knows of a problem with its interface reports that itself.
        let seems_well =
            |it: &&NodeStatus| it.up && it.interfaces.iter().all(|one| one.up && one.problem.is_none());
        for link in self.links.values().filter(|link| self.followed.working.get(&link.name) == Some(&true)) {
            let lost =
                status.nodes.iter().filter(|it| link.lost().any(|at| at == it.address)).filter(seems_well);
            status
                .warnings
                .extend(lost.map(|it| Warning::LinkSilent { node: it.name(), interface: link.name.clone() }));
        }
    }
}
