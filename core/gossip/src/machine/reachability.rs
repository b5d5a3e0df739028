//! Whether a node without data reaches the others, and clients reach it. Nothing else would show a fault here
//! before the day on which its vote is needed.

use alloc::boxed::Box;
use alloc::string::ToString as _;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::{Duration, Instant};

use super::super::config::Role;
use super::super::notice::Notice;
use super::super::table::{Ix, Node};
use super::{Gossip, Out};

/// An address counts as working until a ping has waited this long.
const OVERDUE: Duration = Duration::from_secs(1);
/// How often the log says that nodes are not reached.
const TOLD_AGAIN: Duration = Duration::from_secs(600);

/// The faults that were found, and which of them are in the log.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Reachability {
    /// Where several nodes connect from that answer elsewhere.
    proxy: Option<IpAddr>,
    /// While nodes are heard and not reached: when the log says so.
    warn_at: Option<Instant>,
    told_of_hostname: bool,
    #[cfg_attr(feature = "serde", serde(default))]
    told_of_slots: bool,
}

fn is_overdue(now: Instant, node: &Node) -> bool {
    node.ping_sent.get().is_some_and(|sent| now.since(sent) > OVERDUE)
}

impl Gossip {
    /// Whether a node's known address is better than the one that its connection comes from.
    pub(super) fn keeps_address(&self, now: Instant, at: Ix, seen: Option<IpAddr>) -> bool {
        let node = self.table.get(at);
        // A node that is back gets time to answer where it did. After that the proxy may be its host's second address.
        let is_back = node.dialled.get().is_some_and(|at| now.since(at) < self.config.node_timeout.times(4));
        !self.keeps_data()
            && node.address.ip.is_some()
            && (!is_overdue(now, node) || is_back && seen == self.reachability.proxy)
    }

    /// Whether our link to a node is open. CLUSTER NODES says `connected` of a link that is being dialled, too.
    #[must_use]
    pub fn is_connected_to(&self, node: &Node) -> bool {
        node.outbound.and_then(|link| self.links.get(link)).is_some_and(|link| link.open)
    }

    /// Whether what is sent on our link to a node arrives, as far as we can tell.
    pub(super) fn reaches(&self, now: Instant, node: &Node) -> bool {
        self.is_connected_to(node) && !is_overdue(now, node)
    }

    /// Once a second.
    pub(super) fn check_reachability(&mut self, now: Instant, out: Out<'_>) {
        let timeout = self.config.node_timeout;
        let (mut unreached, mut detours) = (Vec::new(), Vec::new());
        for (_, node) in self.table.iter() {
            let Some(link) = node.inbound.and_then(|link| self.links.get(link)) else { continue };
            if self.reaches(now, node) {
                detours.extend(link.remote.filter(|_| link.remote != node.address.ip));
            } else if node.ping_sent.get().is_some_and(|sent| link.heard > sent + OVERDUE)
                && !node.is_failing()
            {
                unreached.extend(Self::dial_address(node));
            }
        }
        detours.sort_unstable();
        let found = &mut self.reachability;
        found.proxy = detours.windows(2).find(|two| two[0] == two[1]).map(|two| two[0]).or(found.proxy);
        match unreached.first() {
            None => found.warn_at = None,
            Some(&first) if *found.warn_at.get_or_insert(now + timeout) <= now => {
                found.warn_at = Some(now + TOLD_AGAIN);
                out.notice(Notice::NotReached { nodes: unreached.len() as u32, first });
            }
            Some(_) => {}
        }
        if self.lacks_hostname() && !core::mem::replace(&mut self.reachability.told_of_hostname, true) {
            out.notice(Notice::HostnameMissing);
        }
        // `redis-cli --cluster create` deals slots out before the nodes meet, and a stored table may have any number.
        let slots = self.table.me().slots().len();
        let too_many = self.config.role == Role::Witness && slots > 1;
        if !core::mem::replace(&mut self.reachability.told_of_slots, too_many) && too_many {
            out.notice(Notice::SlotsWithoutKeys { slots });
        }
        if self.table.me().hostname != self.own_hostname() {
            self.table.me_mut().hostname = self.own_hostname();
            self.broadcast_pong(now);
        }
    }

    fn lacks_hostname(&self) -> bool {
        let is_named =
            |node: &Node| node.hostname.as_deref().is_some_and(|name| name.parse::<IpAddr>().is_err());
        self.config.hostname.is_none()
            && !self.keeps_data()
            && self.table.iter().any(|(at, node)| at != Ix::ME && is_named(node))
    }

    /// Nodes that tell clients hostnames say `?` for a node without one. An IPv4 address is a valid hostname.
    pub(super) fn own_hostname(&self) -> Option<Box<str>> {
        let address = self.table.me().address.ip.filter(|ip| ip.is_ipv4() && self.lacks_hostname());
        address.map(|ip| ip.to_string().into()).or_else(|| self.config.hostname.clone())
    }
}
