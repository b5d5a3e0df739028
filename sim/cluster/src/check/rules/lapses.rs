//! Addresses are kept behind the packet fence during a lapse: for three seconds at most, and so that a short stall of the whole
//! network removes none.

use std::collections::BTreeMap;
use std::net::IpAddr;

use standin_base::time::Duration;
use standin_cluster::{Cluster, Config, Fence, Notice};
use standin_sim_engine::check::Violation;
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

use crate::check::observe::calm::{Calm, Degree};
use crate::check::observe::host_set::HostSet;
use crate::check::observe::observer::{Daemon, Link, Observer};
use crate::check::{Rule, TICK, Verdict};
use crate::daemon::{RunsCluster as _, Simulated};

/// How long the manual says that addresses are kept.
const KEPT_FOR: Duration = Duration::from_secs(3);
/// For clocks that drift, and the removal itself.
const SLACK: Duration = Duration::from_millis(500);

/// What has happened to the leases since the cluster was last calm.
#[derive(Debug)]
struct Stall {
    calm: Calm,
    /// The nodes that have lost their lease while all links were cut.
    lapsed: HostSet,
    /// When the first of them got another.
    ended: Option<Moment>,
}

#[derive(Default)]
pub(super) struct Lapses {
    /// The addresses that are kept, and since when.
    kept: BTreeMap<(HostId, IpAddr), Moment>,
    stall: Option<Stall>,
    looked: u64,
}

/// Whether all links between some nodes have been in one state since `from`.
fn are_all(seen: &Observer, nodes: HostSet, link: Link, from: Moment) -> bool {
    nodes.iter().all(|one| nodes.without(one).iter().all(|other| seen.hosts.link(one, other).was(link, from)))
}

/// Whether nothing in a file moves an address from an eligible holder.
fn is_static(file: &Config) -> bool {
    !file.return_home
        && file.addresses.iter().all(|one| {
            one.claim.is_none() && one.checks.is_empty() && one.priority.is_empty() && one.weights.is_empty()
        })
}

/// Whether `keep-connections` has passed after a stall of this length. The sockets are then destroyed, without their address.
fn ends_connections(file: &Config, stall: Duration) -> bool {
    file.keep_connections > Duration::ZERO && file.keep_connections <= stall
}

impl Stall {
    /// Whether the network has stalled and returned as a whole, and nothing else has happened to any node.
    fn is_harmless(&self, seen: &Observer, world: &World<impl Simulated>) -> bool {
        let Calm { nodes, from, until, .. } = self.calm;
        let is_untouched = |host: HostId| {
            let (it, there) = (seen.hosts.get(host), world.host(host));
            let addresses: Vec<IpAddr> = it.file.addresses.iter().map(|one| one.address).collect();
            it.daemon.was(Daemon::Running, from)
                && it.stopping.is_none()
                && it.loaded <= from
                && is_static(&it.file)
                && !ends_connections(&it.file, world.now().since(until))
                && (seen.is_eligible(host, from) || it.file.witnesses.contains(&seen.layout.address(host)))
                && seen.requests.is_steady(host, from)
                && !seen.requests.was_moved(&addresses)
                && there.cluster().and_then(Cluster::fence) == Some(Fence::Packets)
        };
        self.lapsed == nodes
            && world.now().since(until) < KEPT_FOR
            && seen.hosts.running == nodes
            && self.ended.is_some_and(|ended| are_all(seen, nodes, Link::Clear, ended))
            && nodes.iter().all(is_untouched)
    }
}

impl Rule for Lapses {
    const NAME: &'static str = "lapses";
    const PROMISE: &'static str =
        "A short stall of the whole network removes no address, and a long one removes all.";

    fn notice(
        &mut self,
        seen: &Observer,
        world: &World<impl Simulated>,
        host: HostId,
        notice: &Notice,
    ) -> Verdict {
        match (notice, &mut self.stall) {
            (Notice::AddressFenced { address }, _) => _ = self.kept.insert((host, *address), world.now()),
            (Notice::Acquired { address, .. } | Notice::Released { address }, stall) => {
                let was_kept = self.kept.remove(&(host, *address)).is_some();
                self.looked +=
                    u64::from(was_kept && stall.as_ref().is_some_and(|stall| stall.ended.is_some()));
            }
            (Notice::LeaseLost, Some(stall))
                if are_all(seen, stall.calm.nodes, Link::Severed, stall.calm.until + TICK) =>
            {
                stall.lapsed = stall.lapsed.with(host);
            }
            (Notice::LeaseAcquired, Some(stall)) if stall.lapsed == stall.calm.nodes => {
                stall.ended.get_or_insert(world.now());
            }
            (Notice::LeaseLost | Notice::LeaseAcquired | Notice::FenceChosen { .. }, _) => self.stall = None,
            (Notice::Releasing { address }, Some(stall))
                if self.kept.contains_key(&(host, *address)) && stall.is_harmless(seen, world) =>
            {
                let what =
                    format!("{host} removes {address}, although only the whole network has stalled briefly");
                return Err(Violation::safety("stall-removes-nothing", what));
            }
            _ => {}
        }
        Ok(())
    }

    fn tick(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        let now = world.now();
        if let Some(calm) = seen.calms.current(Degree::Still) {
            self.stall =
                (calm.nodes.len() > 2).then_some(Stall { calm, lapsed: HostSet::default(), ended: None });
        }
        self.kept.retain(|(host, address), since| {
            seen.hosts.get(*host).daemon.was(Daemon::Running, *since)
                && world.host(*host).kernel.holds(*address)
                && !world.is_added_by_hand(*host, *address)
        });
        self.looked += self.kept.len() as u64;
        match self.kept.iter().find(|(_, since)| now.since(**since) > KEPT_FOR + SLACK) {
            Some(((host, address), since)) => {
                let what = format!("{host} has kept {address} behind its fence since {since}");
                Err(Violation::liveness("fenced-address-goes", what))
            }
            None => Ok(()),
        }
    }

    fn looked(&self) -> u64 {
        self.looked
    }
}
