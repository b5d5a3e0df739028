//! Checks and scores of single addresses: the options that seeds draw, and roles that change hands.

use standin_base::rng::Rng;
use standin_cluster::Config;
use standin_sim_engine::plan::fault_families::pick;
use standin_sim_engine::world::ids::HostId;

use super::super::options::is_for_addresses;
use super::script::{Script, joined, sample, without};

/// The option `address-checks`.
pub(super) fn required(rng: &mut Rng, config: &Config) -> Option<String> {
    for_some_addresses(rng, config, |rng| {
        let names: Vec<_> = config.checks.iter().map(|check| &check.name).collect();
        let count = pick(rng, &[1, 1, 2]);
        sample(rng, &names, count).into_iter().cloned().collect()
    })
}

/// The option `weights`, with ties, sums that decide, and sums beyond the range of scores.
pub(super) fn weights(rng: &mut Rng, config: &Config) -> Option<String> {
    for_some_addresses(rng, config, |rng| {
        let weight = |name| format!("{name}={}", pick(rng, &[5, 10, 20, 200, -5, -10, -60, -200]));
        config.checks.iter().map(|check| &check.name).map(weight).collect()
    })
}

/// The option `priority`.
pub(super) fn priority(rng: &mut Rng, config: &Config, nodes: &[HostId]) -> Option<String> {
    for_some_addresses(rng, config, |rng| {
        let count = rng.between(1, 3) as usize;
        let hosts = sample(rng, nodes, count).into_iter();
        hosts.map(|host| format!("{host}={}", pick(rng, &[1, 90, 95, 110, 112, 150, 254]))).collect()
    })
}

/// The option `no-preempt`.
pub(super) fn no_preempt(rng: &mut Rng, config: &Config) -> Option<String> {
    let first = &config.addresses[..config.addresses.len().min(2)];
    Some(first[rng.index(first.len())?].address.to_string())
}

/// The first one or two addresses, so that the options meet, each with its words. Of a group only one has any.
fn for_some_addresses(
    rng: &mut Rng,
    config: &Config,
    mut words: impl FnMut(&mut Rng) -> Vec<String>,
) -> Option<String> {
    let mut some: Vec<_> = config.addresses.iter().take(pick(rng, &[1, 2, 2])).collect();
    some.dedup_by(|one, other| one.group.is_some() && one.group == other.group);
    let items = some.into_iter().map(|one| (one.address, words(rng))).filter(|(_, words)| !words.is_empty());
    let items: Vec<_> = items.map(|(address, words)| format!("{address} {}", words.join(" "))).collect();
    (!items.is_empty()).then(|| joined(items, ", "))
}

impl<'l> Script<'l> {
    /// The checks that addresses name.
    pub(super) fn address_checks(&self) -> Vec<&'l String> {
        let names = self.config().checks.iter().map(|check| &check.name);
        names.filter(|name| is_for_addresses(self.config(), name)).collect()
    }
}

/// A check passes on one host only, like the primary of a database, and then on others. Meanwhile it may pass on none or on
/// two, a daemon may restart, and the files may change.
pub(super) fn switch_roles(it: &mut Script<'_>) {
    let mut checks = it.address_checks();
    let is_role = |name: &&String| it.config().checks.iter().any(|check| check.role && check.name == **name);
    // Otherwise the operator has forgotten `role = true`.
    if checks.iter().any(is_role) {
        checks.retain(is_role);
    }
    let (check, servers) = (it.pick(&checks), it.servers());
    let mut primary = it.pick(&servers);
    for host in without(&servers, &[primary]) {
        it.say(&format!("check-fail {host} {check}"));
    }
    for _ in 0..it.rng.between(1, 2) {
        it.rest();
        let next = it.pick(&without(&servers, &[primary]));
        if it.chance(20) {
            it.say(&format!("restart-gracefully {next}"));
            it.wait(100, 3_000);
        }
        let mut steps = [format!("check-fail {primary} {check}"), format!("check-fine {next} {check}")];
        if it.chance(30) {
            steps.reverse();
        }
        for step in steps {
            it.say(&step);
            it.wait(1, 2_000);
        }
        primary = next;
    }
    if it.chance(30) {
        let (config, nodes) = (it.config(), it.nodes.clone());
        let (option, value) = match it.rng.below(3) {
            0 => ("address-checks", required(&mut it.rng, config)),
            1 => ("weights", weights(&mut it.rng, config)),
            _ => ("priority", priority(&mut it.rng, config, &servers)),
        };
        let value = value.filter(|_| it.chance(70)).unwrap_or_else(|| "none".to_owned());
        it.roll_out(&nodes, &[format!("{option} {value}")]);
    }
    it.rest();
    it.say(&format!("check-fine all {check}"));
}
