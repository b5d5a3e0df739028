//! Tells a rival for this node's addresses from an unrelated cluster, which may run on a host that is still in `nodes`.

use core::net::{IpAddr, Ipv6Addr};

use standin_leases::Plant;
use standin_leases::message::{Message, Report};
use standin_leases::ranks::Rank;

use super::Quorum;
use crate::api::config::Config;
use crate::settings::Settings;

impl Quorum {
    /// Whether a message under another node list is about an address of this node's file, as far as it shows.
    pub(crate) fn concerns_own_addresses(
        &mut self,
        message: &Message,
        fields: &[u8],
        settings: &Settings,
    ) -> bool {
        let own = || settings.config.addresses.iter().map(|one| one.address);
        if let Message::Heartbeat { report: Report { lists: Some(lists), .. }, .. } = message {
            let holds = |address: &IpAddr| lists.holds.contains(address);
            let could = |address: &IpAddr| lists.rank(*address) != Rank::None;
            let held = own().find(holds);
            self.contested = held.or_else(|| own().find(could));
            held.is_some() || lists.holds.is_empty()
        } else if matches!(message, Message::ServedElsewhere { .. }) && self.membership.list().is_committed()
        {
            let named = fields.first_chunk().map(|octets: &[u8; 16]| Ipv6Addr::from(*octets).to_canonical());
            // A sender that names no address may be a rival.
            let is_unknown = named.is_none() && *message == Message::ServedElsewhere { by_sender: true };
            is_unknown
                || own().any(|address| Some(address) == named)
                || settings.plants.has(Plant::UnrelatedClusterSilences)
        } else {
            true
        }
    }

    /// The field after [`Message::ServedElsewhere`]: an address of this cluster, if possible one that the receiver wants.
    pub(crate) fn served_field(&self, file: &Config) -> [u8; 16] {
        match self.contested.or_else(|| file.addresses.first().map(|one| one.address)) {
            Some(IpAddr::V4(four)) => four.to_ipv6_mapped().octets(),
            Some(IpAddr::V6(six)) => six.octets(),
            None => [0; 16],
        }
    }
}

#[cfg(test)]
mod tests {
    use standin_base::time::Instant;

    use super::*;
    use crate::testing::startup;

    #[test]
    fn a_node_with_a_list_waits_only_for_a_cluster_that_names_one_of_its_addresses() {
        let (mut quorum, settings) = (Quorum::for_test(), Settings::new(&startup()));
        let (message, own) =
            (Message::ServedElsewhere { by_sender: true }, quorum.served_field(&settings.config));
        assert!(quorum.concerns_own_addresses(&message, &[], &settings), "a blank node waits for any");
        quorum.force_list(Instant::START, 1);
        for (field, waits) in [(&own[..], true), (&[7; 16], false), (&[], true)] {
            assert_eq!(quorum.concerns_own_addresses(&message, field, &settings), waits, "{field:?}");
        }
    }
}
