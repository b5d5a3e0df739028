//! Prepares what this node tells its peers about its links to the clients, so that the status on every node can show it.
//!
//! There is one [`LinkReport`] for each interface of a floating address. It says whether the interface seems to lead to the
//! right network, and which nodes no longer reply to beacons there.
//!
//! The node polls the reports with each input, and sends them as a part of its state. They are only displayed, so a change
//! here moves no address. A node is *lost* on a link once it has left a whole burst of pings unanswered there.

use alloc::vec::Vec;

use standin_base::time::{Duration, Instant};

use super::Beacons;
use crate::addresses::local::LocalAddresses;
use crate::api::status::InterfaceStatus;
use crate::changes::Changed;
use crate::transport::wire::LinkReport;

/// The reports go through all configured addresses, so they are not computed anew with each input.
const UPDATE_EVERY: Duration = Duration::from_millis(500);

/// The cached reports, which are the field `reports` of `Beacons`.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct LinkReports {
    all: Vec<LinkReport>,
    /// When they are next updated.
    due: Instant,
}

impl Beacons {
    /// Updates the reports if that is due.
    pub(crate) fn poll_link_reports(&mut self, now: Instant, local: &LocalAddresses) -> Changed {
        if now < self.reports.due {
            return Changed::NOTHING;
        }
        self.update_link_reports(now, local)
    }

    #[inline(never)]
    fn update_link_reports(&mut self, now: Instant, local: &LocalAddresses) -> Changed {
        let shares_network = local.shares_networks();
        let mut reports = Vec::new();
        for interface in local.interfaces() {
            let in_network = shares_network.get(&interface.name).copied();
            reports.push(self.report_on(interface, in_network, local));
        }

        let has_changed = reports != self.reports.all;
        self.reports = LinkReports { all: reports, due: now + UPDATE_EVERY };
        // This has the node send its state to the peers again.
        Changed::STATE.when(has_changed)
    }

    /// The report on one interface. `in_network` says whether one of the host's own addresses there shares a network with a
    /// virtual IP; it is `None` if there is nothing to compare.
    fn report_on(
        &self,
        interface: InterfaceStatus,
        in_network: Option<bool>,
        local: &LocalAddresses,
    ) -> LinkReport {
        let mut reached = Vec::new();
        let mut lost = Vec::new();
        if let Some(link) = self.links.get(&interface.name) {
            // The host's addresses suggest the wrong network, but replies can show that it is the right link after all.
            let seems_miswired = in_network == Some(false);
            if seems_miswired {
                let replying = link.contacts.iter().filter(|(_, contact)| contact.replied.is_some());
                reached = replying.map(|(node, _)| *node).collect();
            }
            // A known problem of the interface already explains why nobody replies.
            if interface.up && interface.problem.is_none() {
                lost = link.lost_peers().collect();
            }
        }

        LinkReport {
            has_existed: local.has_existed(&interface.name),
            in_network,
            reached,
            lost,
            addresses: local.specific_to(&interface.name),
            interface: interface.name,
        }
    }

    /// The reports as of their last update.
    pub(crate) fn link_reports(&self) -> &[LinkReport] {
        &self.reports.all
    }
}
