//! Whether a load balancer should send the clients of an address to this host.

use core::net::IpAddr;

use super::Overview;
use crate::addresses::life_cycle::AddressState;

/// What `holder-endpoint` answers for an address, provided that the lease has not ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HolderAnswer {
    /// This host serves it.
    Serving,
    /// This node does not hold it, or has given it up.
    Standby,
    /// It is in the kernel, but the packet fence drops its packets.
    Blocked,
    /// The provider has not confirmed its claim.
    Claiming,
    /// One of its units or checks is starting, stopping or down.
    Unavailable,
}

impl Overview<'_> {
    /// Unlike the status, this follows each input at once: it uses the checks and units themselves, not the last report of them.
    pub(crate) fn holder_answer(&self, address: IpAddr) -> HolderAnswer {
        let services = self.addresses.services();
        if self.addresses.state(address, self.quorum) != AddressState::Open
            || !self.addresses.local().serves(address)
        {
            HolderAnswer::Standby
        } else if self.addresses.blocked().contains(&address) {
            HolderAnswer::Blocked
        } else if self.addresses.claims().is_unverified(address) {
            HolderAnswer::Claiming
        } else if self.health.criteria().blocking(address, self.health.checks().statuses()).is_some()
            || services.outage(address, services.statuses(), || true).is_some()
        {
            HolderAnswer::Unavailable
        } else {
            HolderAnswer::Serving
        }
    }
}
