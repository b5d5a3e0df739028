//! What the file says about one address and its group: which faults concern it, and where it belongs.

use std::net::IpAddr;

use standin_cluster::{AddressConfig, CheckConfig, Config};
use standin_sim_engine::world::ids::HostId;

use super::faults::{Faults, Trouble};
use crate::options::{is_for_addresses, members_of_group};
use crate::settings::Layout;

/// `docs/reference/configuration.md`, `address.priority`.
const DEFAULT_PRIORITY: u8 = 100;

#[derive(Clone, Copy)]
pub(super) struct Needs<'l> {
    pub(super) layout: &'l Layout,
    pub(super) address: IpAddr,
}

impl<'l> Needs<'l> {
    fn config(self) -> &'l Config {
        &self.layout.files[0]
    }

    fn group(self) -> impl Iterator<Item = &'l AddressConfig> {
        members_of_group(self.config(), self.address)
    }

    fn own(self) -> Option<&'l AddressConfig> {
        self.group().find(|one| one.address == self.address)
    }

    /// Whether it can be on the link that has the gateway and the hosts' own addresses, and that cable faults strike.
    fn is_on_first_link(self) -> bool {
        self.own().is_none_or(|own| own.interfaces.contains(&self.layout.interfaces[0]))
    }

    /// Whether the client behind the gateway uses it.
    pub(super) fn has_routed_client(self) -> bool {
        self.address.is_ipv4() && self.is_on_first_link()
    }

    pub(super) fn has_units(self) -> bool {
        self.group().any(|one| !one.units.is_empty())
    }

    pub(super) fn preempts(self) -> bool {
        self.group().all(|one| one.preempt)
    }

    fn has_scores(self) -> bool {
        self.group().any(|one| !one.priority.is_empty() || !one.weights.is_empty())
    }

    /// A new cluster spreads its addresses, except where `preempt = false` applies.
    pub(super) fn may_leave_during_the_start_up(self) -> bool {
        self.preempts() || !self.has_scores()
    }

    /// Whether a check counts for the whole host, or for this address's rank.
    fn requires(self, check: &CheckConfig) -> bool {
        let names =
            |one: &AddressConfig| one.checks.iter().chain(&one.holder_checks).any(|it| *it == check.name);
        !is_for_addresses(self.config(), &check.name) || self.group().any(names)
    }

    /// Whether a holder gives it up when a check is down, even if no other host can take it.
    pub(super) fn cannot_serve_without(self, check: &CheckConfig) -> bool {
        self.requires(check) && !check.serve_last
    }

    /// The faults as they concern this address. What only others need becomes tolerable.
    pub(super) fn faults(self, all: &Faults) -> Faults {
        let is_bound = |one: &AddressConfig| one.interfaces == self.layout.interfaces[..1];
        let first_link = if self.own().is_some_and(is_bound) {
            Trouble::LINK
        } else if self.group().any(is_bound) {
            Trouble::WORSE
        } else {
            Trouble::TOLERABLE
        };
        let service = if self.config().all_checks().any(|check| self.requires(check)) {
            Trouble::SERVICE
        } else if self.group().any(|one| !one.weights.is_empty()) {
            Trouble::WEIGHT
        } else {
            Trouble::TOLERABLE
        };
        let unit = if self.has_units() { Trouble::UNIT } else { Trouble::TOLERABLE };

        let mut faults = all.clone();
        for trouble in &mut faults.hosts {
            for (any, own) in
                [(Trouble::FIRST_LINK, first_link), (Trouble::SERVICE, service), (Trouble::UNIT, unit)]
            {
                if trouble.contains(any) {
                    *trouble = (*trouble - any) | own;
                }
            }
        }
        faults
    }

    /// Whether the file lets it fail back from one healthy host to another: `docs/guides/placement.md`.
    pub(super) fn may_fail_back(self, from: HostId, to: HostId) -> bool {
        let [from, to] = [from, to].map(|host| self.layout.address(host));
        if self.has_scores() {
            let priority = |node| self.group().find_map(|one| one.priority.get(&node).copied());
            let [own, other] = [from, to].map(|node| priority(node).unwrap_or(DEFAULT_PRIORITY));
            if !self.preempts() {
                return false;
            } else if own != other {
                return other > own;
            }
        }
        let preferred = self.group().map(|one| &one.prefer).find(|nodes| !nodes.is_empty());
        let rank = |nodes: &[IpAddr], node| nodes.iter().position(|it| *it == node).unwrap_or(nodes.len());
        self.config().return_home && preferred.is_none_or(|nodes| rank(nodes, to) < rank(nodes, from))
    }
}
