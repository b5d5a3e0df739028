//! Tells a rival for this node's addresses from an unrelated cluster, which may run on a host that is still in `nodes`.
//!
//! Nodes with different node lists share no majority, so permits do not keep them apart. Instead, a node stays silent while
//! it hears that one with another list is serving. That must not happen for a cluster with entirely different addresses, so
//! the caller ignores the messages that this file finds unrelated.
//!
//! The caller is `node/receiving.rs`, which passes the other messages on to `Quorum::handle_foreign_message`.
//! `Message::ServedElsewhere` is the warning that nodes with another list are serving; `by_sender` says that its sender is
//! one of them, and does not merely pass it on. `node/sending.rs` appends `served_field` to this node's own warnings.
//!
//! A heartbeat's `Lists` have the sender's assigned addresses in `holds`. The *file* is this node's configuration. A node list
//! is *committed* once a cluster has agreed on it. The only state here is `Quorum::contested`: an address of the file that the
//! last heartbeat under another list has held or offered.

use core::net::{IpAddr, Ipv6Addr};

use standin_leases::Plant;
use standin_leases::lists::Lists;
use standin_leases::message::{Message, Report};
use standin_leases::ranks::Rank;

use super::Quorum;
use crate::api::config::Config;
use crate::settings::Settings;

impl Quorum {
    /// Whether a message under another node list may be about an address of this node's file. `fields` is what follows it in
    /// its datagram.
    ///
    /// For a heartbeat with lists it also sets `Quorum::contested`, which `served_field` puts into the reply.
    pub(crate) fn concerns_own_addresses(
        &mut self,
        message: &Message,
        fields: &[u8],
        settings: &Settings,
    ) -> bool {
        if let Message::Heartbeat { report: Report { lists: Some(lists), .. }, .. } = message {
            return self.heartbeat_concerns_own_addresses(lists, &settings.config);
        }

        // A node without a committed list waits for any cluster that serves.
        if let Message::ServedElsewhere { by_sender } = *message
            && self.membership.list().is_committed()
        {
            let is_rival = match served_address(fields) {
                Some(served) => own_addresses(&settings.config).any(|address| address == served),
                // A sender that serves and names no address may be a rival.
                None => by_sender,
            };
            // With the planted bug, which the simulator must find, every cluster counts as a rival.
            return is_rival || settings.plants.has(Plant::UnrelatedClusterSilences);
        }

        // Other messages do not show their sender's addresses.
        true
    }

    /// Judges the lists of a heartbeat, and remembers the address to name in a reply.
    fn heartbeat_concerns_own_addresses(&mut self, lists: &Lists, file: &Config) -> bool {
        let held = own_addresses(file).find(|address| lists.holds.contains(address));
        self.contested = held.or_else(|| own_addresses(file).find(|address| is_offered(lists, *address)));

        // A sender that holds nothing yet may be about to acquire this node's addresses.
        held.is_some() || lists.holds.is_empty()
    }

    /// The field after [`Message::ServedElsewhere`]: an address of this cluster, if possible one that the receiver wants.
    ///
    /// It is encoded as an IPv6 address, with IPv4 mapped into that, and is all zeros if the file has no address.
    pub(crate) fn served_field(&self, file: &Config) -> [u8; 16] {
        match self.contested.or_else(|| own_addresses(file).next()) {
            Some(IpAddr::V4(address)) => address.to_ipv6_mapped().octets(),
            Some(IpAddr::V6(address)) => address.octets(),
            None => [0; 16],
        }
    }
}

/// Whether the sender of a heartbeat is willing to serve an address.
fn is_offered(lists: &Lists, address: IpAddr) -> bool {
    lists.rank(address) != Rank::None
}

/// Decodes another node's [`Quorum::served_field`].
fn served_address(fields: &[u8]) -> Option<IpAddr> {
    let octets: &[u8; 16] = fields.first_chunk()?;
    Some(Ipv6Addr::from(*octets).to_canonical())
}

/// The virtual IPs of this node's file.
fn own_addresses(file: &Config) -> impl Iterator<Item = IpAddr> {
    file.addresses.iter().map(|section| section.address)
}

#[cfg(test)]
mod tests {
    use standin_base::time::Instant;

    use super::*;
    use crate::testing::startup;

    const SERVED: Message = Message::ServedElsewhere { by_sender: true };
    const UNRELATED_ADDRESS: [u8; 16] = [7; 16];

    #[test]
    fn a_blank_node_waits_for_any_cluster() {
        let mut quorum = Quorum::for_test();
        let settings = Settings::new(&startup());

        assert!(quorum.concerns_own_addresses(&SERVED, &[], &settings));
        assert!(quorum.concerns_own_addresses(&SERVED, &UNRELATED_ADDRESS, &settings));
    }

    #[test]
    fn a_node_with_a_list_waits_only_for_a_cluster_that_names_one_of_its_addresses() {
        let mut quorum = Quorum::for_test();
        let settings = Settings::new(&startup());
        let own_address = quorum.served_field(&settings.config);
        quorum.force_list(Instant::START, 1);

        assert!(quorum.concerns_own_addresses(&SERVED, &own_address, &settings));
        assert!(!quorum.concerns_own_addresses(&SERVED, &UNRELATED_ADDRESS, &settings));
        assert!(
            quorum.concerns_own_addresses(&SERVED, &[], &settings),
            "a sender without an address may be a rival"
        );
    }
}
