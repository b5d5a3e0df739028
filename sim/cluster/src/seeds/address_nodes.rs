//! Addresses that are limited to some nodes, and reloads that change those.

use standin_base::rng::Rng;
use standin_cluster::Config;
use standin_sim_engine::plan::fault_families::pick;
use standin_sim_engine::world::ids::HostId;

use super::script::{Script, joined, sample, without};

/// The option `address-nodes`. The addresses of groups have one node in common.
pub(super) fn limits(rng: &mut Rng, config: &Config, servers: &[HostId]) -> Option<String> {
    let common = servers[rng.index(servers.len())?];
    let limited = config.addresses.iter().take(pick(rng, &[1, 2, 8]));
    let items = limited.map(|one| {
        let first = if one.group.is_some() { common } else { pick(rng, servers) };
        let count = pick(rng, &[0, 1, 1, 2]);
        let others = sample(rng, &without(servers, &[first]), count);
        format!("{}@{}", one.address, joined(others.into_iter().chain([first]), "+"))
    });
    (!config.addresses.is_empty()).then(|| joined(items, ","))
}

pub(super) fn change(it: &mut Script<'_>) {
    let (config, servers) = (it.config(), it.servers());
    let value = limits(&mut it.rng, config, &servers).filter(|_| it.chance(80));
    it.roll_out(&it.nodes.clone(), &[format!("address-nodes {}", value.as_deref().unwrap_or("none"))]);
    it.rest();
}
