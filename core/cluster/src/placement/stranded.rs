//! An address may have no server but a node that the leader cannot reach. Another leader may reach it.
//!
//! If single links fail, the leader therefore hands leadership to a node that reaches that server, within about a second. It
//! does so at most every 30 s, and not if that node reaches fewer nodes, or would lose the only possible server of another
//! address.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::{Duration, Instant};
use standin_leases::message::Report;
use standin_leases::node_list::NodeList;
use standin_leases::{Leases, Member};

use crate::api::config::Config;
use crate::quorum::{PlacementParts, Quorum};

/// By then the other nodes report whether they have lost that node too, and it has not been excluded yet.
const WAIT: Duration = Duration::from_millis(400);
/// That node may be unable to serve as well, and leaders must not keep taking turns for it.
const PAUSE: Duration = Duration::from_secs(30);

#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Stranded {
    /// The unreachable voters whose files let them serve an address that has no place.
    servers: Vec<Member>,
    /// While there are any: the nodes that alone offer one of their addresses, which the next leader must not lose.
    sole_servers: Vec<Member>,
    not_before: Instant,
}

impl Stranded {
    /// Follows a new placement.
    pub(super) fn placed(
        &mut self,
        now: Instant,
        (goal, reports): (&BTreeMap<IpAddr, Member>, &[(Member, Report)]),
        config: &Config,
        leases: &Leases,
        list: &NodeList,
    ) {
        let is_needed = |node| config.addresses_for(node).any(|one| !goal.contains_key(&one.address));
        let unreachable = leases.others().filter(|other| !leases.is_live(now, *other));
        let servers: Vec<_> =
            unreachable.filter(|it| list.get(*it).is_some_and(|entry| is_needed(entry.address))).collect();
        if servers.iter().any(|server| !self.servers.contains(server)) {
            self.not_before = self.not_before.max(now + WAIT);
        }
        let is_sole_server = |node: &Member| {
            let has_standby = |address| {
                reports.iter().any(|(other, it)| other != node && it.lists().offers.contains(address))
            };
            !servers.is_empty() && goal.iter().any(|(address, to)| to == node && !has_standby(address))
        };
        self.sole_servers = reports.iter().map(|(node, _)| *node).filter(is_sole_server).collect();
        self.servers = servers;
    }

    /// Hands leadership over if that is due.
    pub(super) fn poll(&mut self, now: Instant, quorum: &mut Quorum) {
        let PlacementParts { leases, effects, .. } = quorum.for_placement();
        if !leases.leads() {
            self.servers.clear();
        } else if now >= self.not_before
            && self
                .servers
                .iter()
                .any(|server| leases.transfer_leadership_towards(now, *server, &self.sole_servers, effects))
        {
            self.not_before = now + PAUSE;
        }
    }
}
