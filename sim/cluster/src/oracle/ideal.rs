//! The ideal cluster: which hosts could serve under given faults, and how soon. The times are the manual's.

use standin_base::time::Duration;
use standin_cluster::{Config, Fence};
use standin_sim_engine::world::ids::HostId;

use super::faults::{Faults, Trouble};
use crate::settings::{Layout, long_timing};

/// What the manual calls "at once". With the 433 ms of `timing = "normal"`, a failover takes "half a second".
pub(crate) const AT_ONCE: Duration = Duration::from_millis(100);
/// `docs/guides/reachability.md`.
const DEAD_PORT: Duration = Duration::from_millis(3_500);
/// `docs/guides/services.md`: how soon a unit's crash is noticed.
const UNIT_CRASH: Duration = Duration::from_millis(500);
/// `docs/reference/guarantees.md`: "a host cannot add an address".
const REFUSED_ADDRESS: Duration = Duration::from_secs(1);
/// `docs/guides/placement.md`: after an outage of all nodes, the leader waits for the last holder.
pub(super) const LAST_HOLDER: Duration = Duration::from_secs(1);
/// `core/cluster/src/placement/stranded.rs`: if single links fail, the leader hands leadership over.
const SINGLE_LINKS: Duration = Duration::from_secs(1);
/// `docs/guides/network.md`: while UDP is blocked, the nodes must connect again by TCP after a further fault.
pub(super) const WITHOUT_UDP: Duration = Duration::from_secs(2);
/// `docs/development/beacons.md`: the notice that a node of a pair gives before it takes an address without consent.
const NOTICE: Duration = Duration::from_millis(300);

const ABSENT: Trouble = Trouble::DAEMON.union(Trouble::STARTING);
/// With any of these, a host is of no use even to the client on its link.
pub(super) const UNFIT: Trouble = ABSENT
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

    /// What a long `timing` adds to a start-up.
    pub(super) fn long_timing(self) -> Duration {
        long_timing(self.config())
    }

    pub(super) fn nodes(self) -> impl Iterator<Item = HostId> {
        self.config().nodes.iter().filter_map(move |node| self.0.host_at(*node))
    }

    pub(super) fn servers(self) -> impl Iterator<Item = HostId> {
        self.nodes().filter(move |host| !self.config().witnesses.contains(&self.0.address(*host)))
    }

    /// A host that could take an address, and has none of the further trouble that this client `minds`.
    pub(super) fn candidate(self, faults: &Faults, minds: Trouble) -> Option<HostId> {
        self.candidates(faults, minds).next()
    }

    /// All such hosts.
    pub(super) fn candidates(self, faults: &Faults, minds: Trouble) -> impl Iterator<Item = HostId> {
        let unfit = UNFIT | Trouble::REFUSAL | Trouble::UNCLAIMABLE | Trouble::WEIGHT | minds;
        self.servers().filter(move |host| !faults.has(*host, unfit) && self.has_quorum(faults, *host, ABSENT))
    }

    /// Whether a holder has no reason to stop.
    pub(super) fn is_sound(self, faults: &Faults, host: HostId) -> bool {
        !faults.has(host, UNFIT | Trouble::ROUTE | Trouble::WORSE | Trouble::WEIGHT)
            && !self.may_lose_its_lease(faults, host)
    }

    /// A node "serves only while it reaches the leader", which any node with a quorum can be.
    pub(super) fn may_lose_its_lease(self, faults: &Faults, host: HostId) -> bool {
        !self.has_quorum(faults, host, ABSENT) || self.misses_a_leader(faults, host)
    }

    /// Whether a host exchanges heartbeats with no other node.
    pub(super) fn is_isolated(self, faults: &Faults, host: HostId) -> bool {
        self.nodes().all(|node| node == host || !faults.are_linked(host, node))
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

    /// How long a planned move may take. A message that is lost is repeated.
    pub(super) fn planned_move(self, faults: &Faults) -> Duration {
        if faults.any_has(Trouble::LOSS) { self.failover() } else { AT_ONCE }
    }

    /// The budget of a failover that would take `reaction` on a sound network. `faults` are those of its time,
    /// `earlier` the ones that it has found, and `remaining` the ones that are left after the failover time.
    pub(super) fn budget(self, reaction: Duration, [earlier, faults, remaining]: [&Faults; 3]) -> Duration {
        let mut budget = reaction;
        let lacks_only_heartbeats =
            !remaining.cuts.is_empty() && !remaining.serious().any_has(Trouble::all());
        // A single fault that takes heartbeats and beacons at once, such as a power loss, gets no more time.
        let is_total = earlier.serious().are_repaired()
            && !lacks_only_heartbeats
            && !(self.0.one_network && self.0.interfaces.len() > 1);
        if self.is_pair() && !faults.cuts.is_empty() && !is_total {
            budget = budget + (self.failover() - AT_ONCE) + NOTICE;
        }
        if faults.any_has(Trouble::LOSS) {
            budget = budget.times(2);
        }
        if faults.any_has(Trouble::NO_UDP) && faults.could_break_a_stream() {
            budget = budget + WITHOUT_UDP;
        }
        budget
    }

    /// How long the slowest check takes to go down, or to come up.
    pub(super) fn check_time(self) -> Duration {
        let checks = self.config().checks.iter();
        checks.map(|it| it.every.times(it.down_after.max(it.up_after).into())).max().unwrap_or_default()
    }

    /// How much longer a check takes to go down if its runs hang.
    pub(super) fn hang_time(self) -> Duration {
        let checks = self.config().checks.iter();
        checks.map(|check| check.timeout.times(check.down_after.into())).max().unwrap_or_default()
    }

    /// How long a cluster may take to notice these faults, or their repair, and to fail over.
    pub(super) fn reaction(self, faults: &Faults) -> Duration {
        let has_partial_links = self
            .nodes()
            .any(|host| self.has_quorum(faults, host, Trouble::DAEMON) && self.misses_a_leader(faults, host));
        let delays = [
            (faults.any_has(Trouble::SERVICE | Trouble::WEIGHT), self.check_time()),
            (faults.any_has(Trouble::HUNG), self.hang_time()),
            (faults.any_has(Trouble::UNIT), UNIT_CRASH),
            (faults.any_has(Trouble::REFUSAL), REFUSED_ADDRESS),
            (has_partial_links, SINGLE_LINKS + self.long_timing()),
        ];
        let applying = delays.into_iter().filter(|(applies, _)| *applies);
        let time = applying.fold(self.failover(), |sum, (_, delay)| sum + delay);
        // A dead port that also carries the heartbeats is like a power loss.
        let is_hidden = faults.any_has(Trouble::ROUTE | Trouble::OWN_ADDRESS)
            || faults.any_has(Trouble::PORT) && !self.0.one_cable;
        if is_hidden { time.max(DEAD_PORT + self.long_timing()) } else { time }
    }
}
