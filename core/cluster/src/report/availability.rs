//! Whether the service behind an address works on its holder. The status and the history both follow this.

use core::net::IpAddr;

use standin_leases::{Member, Plant};

use super::Overview;
use crate::api::service_types::{MissingService, ServiceOutage};
use crate::transport::Transport;
use crate::transport::wire::Details;

impl Overview<'_> {
    /// The details of a node, unless its changes cannot reach this one.
    pub(crate) fn current_details(&self, node: Member, transport: &Transport) -> Option<&Details> {
        match self.peers.by_member(node) {
            Some((at, peer)) => Some(&peer.details.as_ref().filter(|_| transport.streams().is_ready(at))?.0),
            None => (node == self.quorum.me()).then(|| self.own.details().0),
        }
    }

    /// Why an address is not available on `holder`, without the time. None also if this node has no details of it.
    pub(crate) fn service_outage(
        &self,
        holder: Member,
        address: IpAddr,
        transport: &Transport,
    ) -> Option<ServiceOutage> {
        let details = self.current_details(holder, transport)?;
        // In another file the address may need other checks and units.
        let has_same_file = || details.sections == self.settings.config.sections;
        if let Some(check) =
            self.health.criteria().blocking(address, &details.checks).filter(|_| has_same_file())
        {
            return Some(ServiceOutage {
                why: MissingService::CheckDown(check.name.clone()),
                failed: true,
                seconds: 0,
            });
        }
        let outage = self.addresses.services().outage(address, &details.services, has_same_file);
        outage.filter(|outage| outage.failed || !self.settings.plants.has(Plant::StartCountsAsAvailable))
    }
}
