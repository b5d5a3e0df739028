//! The ideal cluster: which hosts could serve under given faults, and how soon. The times are the manual's.

use standin_base::time::Duration;
use standin_cluster::{Config, Fence};
use standin_sim_engine::world::ids::HostId;

use super::faults::{Faults, Trouble};
use crate::settings::Layout;

/// What the manual calls "at once". With the 433 ms of `timing = "normal"`, a failover takes "half a second".
pub(crate) const AT_ONCE: Duration = Duration::from_millis(100);
/// `docs/guides/reachability.md`.
const DEAD_PORT: Duration = Duration::from_millis(3_500);
/// `docs/guides/services.md`: how soon a unit's crash is noticed.
const UNIT_CRASH: Duration = Duration::from_millis(500);
/// `docs/reference/leases.md`: "a host cannot add an address".
const REFUSED_ADDRESS: Duration = Duration::from_secs(1);
/// The same page: "after an outage of all nodes the last holder is preferred".
pub(super) const LAST_HOLDER: Duration = Duration::from_secs(1);
/// The same page: "if single links fail, leadership moves".
const SINGLE_LINKS: Duration = Duration::from_secs(1);

const ABSENT: Trouble = Trouble::DAEMON.union(Trouble::STARTING);
/// With any of these, a host is of no use even to the client on its link.
const UNFIT: Trouble = ABSENT
    .union(Trouble::LINK)
    .union(Trouble::PORT)
    .union(Trouble::SERVICE)
    .union(Trouble::UNIT)
    .union(Trouble::DRAINED);

#[derive(Clone, Copy)]
pub(super) struct Ideal<'l>(pub(super) &'l Layout);

impl<'l> Ideal<'l> {
    pub(super) fn config(self) -> &'l Config {
        &self.0.files[0]
    }

    fn nodes(self) -> impl Iterator<Item = HostId> {
        self.config().nodes.iter().filter_map(move |node| self.0.host_at(*node))
    }

    fn servers(self) -> impl Iterator<Item = HostId> {
        self.nodes().filter(move |host| !self.config().witnesses.contains(&self.0.address(*host)))
    }

    /// A host that could take an address, and has none of the further trouble that this client `minds`.
    pub(super) fn candidate(self, faults: &Faults, minds: Trouble) -> Option<HostId> {
        let unfit = UNFIT | Trouble::REFUSAL | minds;
        self.servers().find(|host| !faults.has(*host, unfit) && self.has_quorum(faults, *host, ABSENT))
    }

    /// Whether a holder has no reason to stop. It "serves only while it reaches the leader", which any node with a quorum can be.
    pub(super) fn is_sound(self, faults: &Faults, host: HostId) -> bool {
        !faults.has(host, UNFIT | Trouble::ROUTE)
            && self.has_quorum(faults, host, ABSENT)
            && !self.misses_a_leader(faults, host)
    }

    fn is_pair(self) -> bool {
        self.config().nodes.len() == 2
    }

    /// Nodes with any of the trouble `absent` do not vote.
    fn has_quorum(self, faults: &Faults, host: HostId, absent: Trouble) -> bool {
        let voters = self.nodes().filter(|node| !faults.has(*node, absent) && faults.are_linked(host, *node));
        self.is_pair() || voters.count() > self.config().nodes.len() / 2
    }

    fn misses_a_leader(self, faults: &Faults, host: HostId) -> bool {
        !self.is_pair()
            && self
                .nodes()
                .any(|node| !faults.are_linked(host, node) && self.has_quorum(faults, node, Trouble::DAEMON))
    }

    /// How long the others wait for a silent host, and then take to serve.
    pub(super) fn failover(self) -> Duration {
        let config = self.config();
        let default = if self.0.no_packet_fence.is_empty() { Fence::Packets } else { Fence::Guard };
        config.lease_timing(self.0.hosts[0], config.fence.unwrap_or(default)).grant() + AT_ONCE
    }

    /// How long a cluster may take to notice these faults, or their repair, and to fail over.
    pub(super) fn reaction(self, faults: &Faults) -> Duration {
        let checks = self.config().checks.iter();
        let check = checks.map(|check| check.every.times(check.down_after.max(check.up_after).into())).max();
        let has_partial_links = self
            .nodes()
            .any(|host| self.has_quorum(faults, host, Trouble::DAEMON) && self.misses_a_leader(faults, host));
        let delays = [
            (faults.any_has(Trouble::SERVICE), check.unwrap_or_default()),
            (faults.any_has(Trouble::UNIT), UNIT_CRASH),
            (faults.any_has(Trouble::REFUSAL), REFUSED_ADDRESS),
            (has_partial_links, SINGLE_LINKS),
        ];
        let applying = delays.into_iter().filter(|(applies, _)| *applies);
        let time = applying.fold(self.failover(), |sum, (_, delay)| sum + delay);
        // A dead port that also carries the heartbeats is like a power loss.
        let is_hidden = faults.any_has(Trouble::ROUTE) || faults.any_has(Trouble::PORT) && !self.0.one_cable;
        if is_hidden { time.max(DEAD_PORT) } else { time }
    }
}
