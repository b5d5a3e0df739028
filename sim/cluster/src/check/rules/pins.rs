//! In a calm cluster, an address that was pinned on its holder stays there until an operator moves or unpins it.

use std::net::IpAddr;

use standin_base::time::Duration;
use standin_sim_engine::check::Violation;
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

use super::address_checks::Demands;
use crate::check::Verdict;
use crate::check::observe::observer::Observer;
use crate::check::observe::pins::Kind;
use crate::daemon::{RunsCluster as _, Simulated};
use crate::options::group_of;

/// By then the leader knows of a pin, and a failback that it had ordered before has reached the holder.
const SPREAD: Duration = Duration::from_millis(500);
/// A request that has not been done by then was refused.
const ANSWERED: Duration = Duration::from_secs(6);

#[derive(Default)]
pub(super) struct PinnedAddresses {
    /// How many requests have been looked at.
    followed: usize,
    /// Each with its holder, and the time of the request.
    pinned: Vec<(IpAddr, HostId, Moment)>,
}

impl PinnedAddresses {
    /// Notes which addresses the latest requests have pinned.
    pub(super) fn follow(&mut self, seen: &Observer, world: &World<impl Simulated>) {
        while let Some(one) = seen.requests.pins.all().get(self.followed) {
            if world.now() < one.done.map_or(one.asked + ANSWERED, |done| done + SPREAD) {
                break;
            }
            if let Some(machine) =
                world.host(one.host).cluster().filter(|_| one.kind == Kind::Pin && one.done.is_some())
            {
                let was_there = |address: &IpAddr| {
                    let mut all = seen.addresses(world);
                    all.any(|(other, holders)| other == *address && holders.since < one.asked)
                };
                let assigned = machine.assigned_addresses().filter(|address| one.addresses.contains(address));
                self.pinned.extend(assigned.filter(was_there).map(|address| (address, one.host, one.asked)));
            }
            self.followed += 1;
        }
    }

    pub(super) fn check(&self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        for &(address, host, asked) in &self.pinned {
            let Some(from) = seen.horizon(asked) else { continue };
            let Some((nodes, file)) = seen.calm(from) else { continue };
            let (group, pins) = (group_of(file, address), &seen.requests.pins);
            let must_stay = !group.is_empty()
                && nodes.contains(host)
                && seen.is_eligible(host, from)
                && Demands::of(seen, file, address).are_met(host, from)
                && !pins.may_be_moved(&group, from)
                && !pins.may_be_unpinned(&group, from);
            if must_stay
                && let Some(other) = world
                    .public_holders(address)
                    .find(|other| *other != host && !world.is_added_by_hand(*other, address))
            {
                let what = format!(
                    "{address} has moved to {other}, although it is pinned on {host}, which is eligible"
                );
                return Err(Violation::liveness("pinned-address-stays", what));
            }
        }
        Ok(())
    }
}
