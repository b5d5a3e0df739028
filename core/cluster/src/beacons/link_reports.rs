//! What this node tells the others of its links to the clients, so that every status can show it.

use alloc::vec::Vec;

use standin_base::time::{Duration, Instant};

use super::Beacons;
use super::link::Link;
use crate::addresses::local::LocalAddresses;
use crate::api::status::InterfaceStatus;
use crate::changes::Changed;
use crate::transport::wire::LinkReport;

const UPDATE_EVERY: Duration = Duration::from_millis(500);

#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct LinkReports {
    all: Vec<LinkReport>,
    due: Instant,
}

impl Beacons {
    pub(crate) fn poll_link_reports(&mut self, now: Instant, local: &LocalAddresses) -> Changed {
        if now < self.reports.due {
            return Changed::NOTHING;
        }
        self.update_link_reports(now, local)
    }

    #[inline(never)]
    fn update_link_reports(&mut self, now: Instant, local: &LocalAddresses) -> Changed {
        let (before, shares) = (core::mem::take(&mut self.reports.all), local.shares_networks());
        let report = |InterfaceStatus { name, up, problem }| {
            let (link, in_network) = (self.links.get(&name), shares.get(&name).copied());
            let contacts =
                link.filter(|_| in_network == Some(false)).into_iter().flat_map(|link| &link.contacts);
            LinkReport {
                has_existed: local.has_existed(&name),
                in_network,
                reached: contacts
                    .filter(|(_, contact)| contact.replied.is_some())
                    .map(|(at, _)| *at)
                    .collect(),
                lost: link.filter(|_| up && problem.is_none()).into_iter().flat_map(Link::lost).collect(),
                addresses: local.specific_to(&name),
                interface: name,
            }
        };
        self.reports = LinkReports {
            all: local.interfaces().into_iter().map(report).collect(),
            due: now + UPDATE_EVERY,
        };
        Changed::STATE.when(before != self.reports.all)
    }

    pub(crate) fn link_reports(&self) -> &[LinkReport] {
        &self.reports.all
    }
}
