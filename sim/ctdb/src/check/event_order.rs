//! With leases, an address's `takeip` follows its previous holder's `releaseip`, and waits for nothing else.
//!
//! The order is judged only between two nodes that have heard each other without delay since before the release.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::rc::Rc;

use standin_base::time::Duration;
use standin_ctdb::Ctdb;
use standin_ctdb::notice::Notice;
use standin_ctdb::types::Pnn;
use standin_sim_engine::check::{Checker, Violation};
use standin_sim_engine::kit_helpers::name_and_promise;
use standin_sim_engine::world::ids::{HostId, Net};
use standin_sim_engine::world::network::Weather;
use standin_sim_engine::world::time::Moment;
use standin_sim_engine::world::{News, World};

use super::super::build::Cluster;
use super::SLACK;
use super::reachability::Shared;
use super::view::{node_is, shrunk, stretched};

/// How long two nodes must have been in touch before a release, so that each has the other's present report.
const IN_TOUCH: Duration = Duration::from_secs(1);
/// How long a wait may outlast its reason: a duplicate of the last heartbeat can arrive a second late, and counts for a lease.
const AFTERMATH: Duration = Duration::from_secs(2);
const LOOK_EVERY: Duration = Duration::from_millis(100);

/// The checker.
#[derive(Debug, Default)]
pub(super) struct EventOrder {
    cluster: Rc<Cluster>,
    truth: Shared,
    /// When each node last released each address.
    released: BTreeMap<(HostId, IpAddr), Moment>,
    /// The addresses that nodes have taken, and whose `takeip` is not queued yet.
    waits: BTreeMap<(HostId, IpAddr), Wait>,
    /// Which hosts drop all datagrams. Their heartbeats use TCP after a delay.
    without_udp: Vec<bool>,
    damages_datagrams: bool,
    /// When one of those two last changed.
    datagrams_changed: Moment,
    next_look: Option<Moment>,
    has_seen_order_kept: bool,
    looked: u64,
}

#[derive(Clone, Copy, Debug)]
struct Wait {
    since: Moment,
    last_justified: Moment,
}

impl EventOrder {
    pub(super) fn new(cluster: Rc<Cluster>, truth: Shared) -> Self {
        Self { cluster, truth, ..Self::default() }
    }

    fn limit(&self) -> Duration {
        self.cluster.tunables().event_script_timeout()
    }

    fn takeip_queued(
        &mut self,
        world: &World<Ctdb>,
        taker: HostId,
        address: IpAddr,
    ) -> Result<(), Violation> {
        let Some(wait) = self.waits.remove(&(taker, address)) else { return Ok(()) };
        self.looked += 1;
        if world.now().since(wait.since) >= shrunk(self.limit()) {
            return Ok(());
        }

        for other in world.members().filter(|other| *other != taker) {
            if let Some(&released) = self.released.get(&(other, address))
                && is_releasing(world, other, address)
                && self.has_heard(world, taker, other, released)
            {
                let what = format!("{taker} runs takeip for {address} before {other} has finished releaseip");
                return Err(Violation::safety("takeip-follows-releaseip", what));
            }
        }
        self.has_seen_order_kept |= wait.last_justified > wait.since;
        Ok(())
    }

    /// Whether a node has received another's heartbeats in time, from before a release until now.
    fn has_heard(&self, world: &World<Ctdb>, taker: HostId, other: HostId, released: Moment) -> bool {
        let truth = self.truth.borrow();
        let then = Moment(released.0.saturating_sub(IN_TOUCH.0));
        let takes_part = |host| {
            truth.steady_since(host, then) && node_is(world, host, |machine| self.uses_common_leases(machine))
        };
        let datagrams_are_fine = !self.damages_datagrams && self.datagrams_changed < then;
        datagrams_are_fine
            && truth.in_touch_since(taker, other, then)
            && takes_part(taker)
            && takes_part(other)
    }

    /// Heartbeats do not count between nodes whose nodes files differ.
    fn uses_common_leases(&self, machine: &Ctdb) -> bool {
        let nodes = (0..machine.node_count()).filter_map(|number| machine.address(Pnn(number)));
        machine.goes_by_leases() && nodes.eq(self.cluster.addresses.iter().copied())
    }

    /// Whether a node can have reason to believe that another has yet to finish `releaseip`.
    fn is_justified(&self, world: &World<Ctdb>, taker: HostId, address: IpAddr) -> bool {
        let network = world.network();
        let is_late = |host| network.weather(Net::Private, host, host) != Weather::CALM;
        let is_awaited = |other: HostId| {
            let there = world.host(other);
            let has_address = there.kernel.holds(address) || is_releasing(world, other, address);
            other != taker && there.runs() && has_address && network.open(Net::Private, other, taker)
        };
        self.damages_datagrams || world.members().any(|host| is_late(host) || is_awaited(host))
    }
}

fn is_releasing(world: &World<Ctdb>, host: HostId, address: IpAddr) -> bool {
    node_is(world, host, |machine| machine.pending_releases().any(|pending| pending == address))
}

fn is_waiting(world: &World<Ctdb>, host: HostId, address: IpAddr) -> bool {
    node_is(world, host, |machine| machine.waiting_takes().any(|waiting| waiting == address))
}

impl Checker<Ctdb> for EventOrder {
    name_and_promise!(
        "event-order",
        "By leases, `takeip` waits for the previous holder's `releaseip`, and for nothing else."
    );

    fn news(&mut self, world: &World<Ctdb>, news: &News<Ctdb>) -> Result<(), Violation> {
        let now = world.now();
        match *news {
            News::Started(host) => self.waits.retain(|(taker, _), _| *taker != host),
            News::Notice(host, Notice::Taken { address, .. })
                if node_is(world, host, Ctdb::goes_by_leases) =>
            {
                self.waits.entry((host, address)).or_insert(Wait { since: now, last_justified: now });
                self.next_look.get_or_insert(now + LOOK_EVERY);
            }
            News::Notice(host, Notice::Released { address, .. }) => {
                self.waits.remove(&(host, address));
                self.released.insert((host, address), now);
            }
            News::Notice(host, Notice::TakeipQueued { address }) => {
                return self.takeip_queued(world, host, address);
            }
            _ => {}
        }
        Ok(())
    }

    fn stepped(&mut self, world: &World<Ctdb>) {
        let without_udp: Vec<bool> = world.members().map(|host| world.host(host).drops_datagrams()).collect();
        let damages_datagrams = world.members().any(|host| world.host(host).datagram_fault().is_some());
        self.without_udp.resize(without_udp.len(), false);
        if without_udp != self.without_udp || damages_datagrams != self.damages_datagrams {
            self.without_udp = without_udp;
            self.damages_datagrams = damages_datagrams;
            self.datagrams_changed = world.now();
        }
    }

    fn due(&self) -> Option<Moment> {
        self.next_look
    }

    fn look(&mut self, world: &World<Ctdb>) -> Result<(), Violation> {
        let now = world.now();
        for ((host, address), mut wait) in std::mem::take(&mut self.waits) {
            if !is_waiting(world, host, address) {
                continue;
            }
            self.looked += 1;
            if self.is_justified(world, host, address) {
                wait.last_justified = now;
            }

            let is_steady = self.truth.borrow().steady_since(host, wait.since);
            let is_needless = now.since(wait.last_justified) > AFTERMATH;
            let is_overdue = now.since(wait.since) > stretched(self.limit()) + SLACK;
            if is_steady && (is_needless || is_overdue) {
                let why =
                    if is_needless { "no node that it hears is releasing it" } else { "its time is over" };
                let what =
                    format!("{host}'s takeip for {address} has waited since {}, although {why}", wait.since);
                return Err(Violation::liveness("takeip-waits-for-a-reason", what));
            }
            self.waits.insert((host, address), wait);
        }
        self.next_look = (!self.waits.is_empty()).then(|| now + LOOK_EVERY);
        Ok(())
    }

    fn sometimes(&self) -> Vec<(&'static str, bool)> {
        vec![("a takeip waits for a slow releaseip", self.has_seen_order_kept)]
    }
}
