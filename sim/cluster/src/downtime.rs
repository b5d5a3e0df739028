//! Why an address of a cluster is down, for reports. No invariant depends on it.

use std::cell::LazyCell;
use std::net::IpAddr;

use standin_cluster::AddressStatus;
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::HostId;

use super::{host, provider};
use crate::daemon::{Simulated, daemon};
use crate::reach::reaches_client;

const NO_QUORUM: &str = "no quorum: without a working majority no node may serve, to rule out split brain";
const NO_ELIGIBLE_NODE: &str = "no eligible node: all were down, drained, unhealthy or without a link";
const UNCLAIMED: &str = "claim: a node had the address, but the provider did not route it there";
const BROKEN_HOLDER: &str = "holder: a node had the address, but its service or its switch port did not work";
const FAILOVER: &str = "failover: from a fault until another node had taken over";

/// The cause that applies to each address now, should a client get no answer from it.
pub(super) fn causes(world: &World<impl Simulated>) -> Vec<(IpAddr, &'static str)> {
    let has_lease = |host: &HostId| daemon(world, *host).is_some_and(|(it, now)| it.lease_end() > Some(now));
    // The leader's view decides where addresses go.
    let observer = host::leaders(world).find(has_lease).or_else(|| world.members().find(has_lease));
    let status = LazyCell::new(|| host::status(world, observer?));
    let has_candidate = |address: IpAddr| {
        let is_servable = |one: &AddressStatus| !(one.eligible.is_empty() && one.last_resort.is_empty());
        status
            .iter()
            .flat_map(|status| &status.addresses)
            .any(|one| one.address == address && is_servable(one))
    };
    let is_unclaimed = |address: IpAddr| {
        let claims =
            |host: HostId| has_lease(&host) && provider::has_claim(host::active_config(world, host), address);
        let mut holders = world.public_holders(address);
        holders.any(|host| claims(host) && host::provider(world).routes_to(address) != Some(host))
    };
    let has_broken_holder = |address: IpAddr| {
        let is_broken = |host: HostId| !world.has_service(host, address) || !reaches_client(world, host);
        world.members().any(|host| world.host(host).answers_for(address) && is_broken(host))
    };
    let cause = |address: IpAddr| match observer {
        None => NO_QUORUM,
        Some(_) if is_unclaimed(address) => UNCLAIMED,
        Some(_) if has_broken_holder(address) => BROKEN_HOLDER,
        Some(_) if world.public_holders(address).next().is_some() || has_candidate(address) => FAILOVER,
        Some(_) => NO_ELIGIBLE_NODE,
    };
    world.watched().iter().map(|address| (*address, cause(*address))).collect()
}

#[cfg(test)]
mod tests;
