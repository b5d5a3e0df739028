//! Addresses that an operator adds or deletes by hand, without telling the daemon.

use std::net::IpAddr;

use standin_base::host::{Fact, Placed};
use standin_base::machine::Machine;

use super::World;
use super::fault::{AddressRef, Target};
use super::ids::{HostId, Net};

impl<M: Machine> World<M> {
    pub(super) fn address_del(&mut self, who: Target, which: AddressRef) {
        let Some(address) = self.which(which) else { return };
        self.each_awake(who, |world, host| {
            let kernel = &mut world.hosts[host.index()].kernel;
            let there: Vec<Placed> = kernel.addresses().filter(|placed| placed.address == address).collect();
            let mut facts = Vec::new();
            for placed in there {
                facts.extend(kernel.drop_address(&placed).unwrap_or_default());
            }
            if !facts.is_empty() {
                world.kernel_changed(host, facts);
            }
        });
    }

    pub(super) fn address_add(&mut self, who: Target, net: Net, which: AddressRef, bits: Option<u8>) {
        let Some(address) = self.which(which) else { return };
        let prefix = bits.unwrap_or_else(|| self.usual_bits(address));
        self.each_awake(who, |world, host| {
            let Some(interface) = world.hosts[host.index()].plug(world.network.of_interface(net)) else {
                return;
            };
            let placed = Placed { interface, address, prefix };
            if let Ok(facts) = world.hosts[host.index()].kernel.at(world.now).add_address(&placed) {
                world.added_by_hand.push((host, placed.clone()));
                world.kernel_changed(host, facts);
            }
        });
    }

    /// Whether an address is on a host because an operator has added it there.
    #[must_use]
    pub fn is_added_by_hand(&self, host: HostId, address: IpAddr) -> bool {
        self.added_by_hand.iter().any(|(on, placed)| (*on, placed.address) == (host, address))
    }

    fn which(&self, which: AddressRef) -> Option<IpAddr> {
        match which {
            AddressRef::Given(address) => Some(address),
            AddressRef::Watched(number) => {
                let watched = self.watched();
                let at = (number as usize).checked_rem(watched.len())?;
                Some(watched[at])
            }
        }
    }

    /// The network bits an address has on some host, else those most networks have.
    fn usual_bits(&self, address: IpAddr) -> u8 {
        let everywhere = self.hosts.iter().flat_map(|host| host.kernel.addresses());
        let elsewhere = everywhere.filter(|placed| placed.address == address).map(|placed| placed.prefix);
        elsewhere.min().unwrap_or(if address.is_ipv4() { 24 } else { 64 })
    }

    /// An address that was added by hand and has vanished since is no stray: if it comes back, a
    /// daemon put it there.
    pub(super) fn forget_vanished(&mut self, host: HostId, facts: &[Fact]) {
        if !self.added_by_hand.is_empty() {
            let gone = |placed: &Placed| {
                facts.iter().any(|fact| matches!(fact, Fact::Vanished(vanished) if vanished == placed))
            };
            self.added_by_hand.retain(|(stray, placed)| *stray != host || !gone(placed));
        }
    }

    /// Deletes the addresses that were added by hand, and no secondaries with them.
    pub(super) fn drop_added_by_hand(&mut self) {
        for (host, placed) in std::mem::take(&mut self.added_by_hand) {
            if let Ok(facts) = self.hosts[host.index()].kernel.drop_promoting(&placed, true) {
                self.kernel_changed(host, facts);
            }
        }
    }
}
