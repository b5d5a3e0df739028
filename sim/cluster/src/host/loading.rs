//! How a daemon reads its file. All hosts may have the same one, and yet use interfaces of different names.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::LazyLock;

use standin_base::time::Duration;
use standin_cluster::{Config, Done, Fact};
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::{News, World};

use super::{Files, active_config, activity, faults, faults_mut, files, files_mut};
use crate::daemon::{RunsCluster as _, Simulated};
use crate::reach::has_own_address;
use crate::settings::Layout;

/// How often a daemon looks for the network of an address without `interface`.
const CHOOSE_EVERY: Duration = Duration::from_secs(1);

static RENAMED: LazyLock<[String; 1]> = LazyLock::new(|| ["renamed0".to_owned()]);

/// What a host calls its interfaces on the clients' network. A clone has the names of its original.
pub(crate) fn interfaces<'l>(
    layout: &'l Layout,
    world: &World<impl Simulated>,
    host: HostId,
) -> &'l [String] {
    if faults(world, host).is_renamed {
        return &*RENAMED;
    }
    layout.interfaces_of(world.original_of(host).unwrap_or(host))
}

/// Changes the name of a host's interface on the clients' network, or changes it back. Only a daemon that has chosen that
/// itself can follow, so nothing happens without `omit-interface`.
pub(crate) fn rename_interface(
    layout: &Layout,
    world: &mut World<impl Simulated>,
    host: HostId,
    is_new: bool,
) {
    if !layout.omits_interface || faults(world, host).is_renamed == is_new {
        return;
    }
    let old = interfaces(layout, world, host)[0].clone();
    faults_mut(world, host).is_renamed = is_new;
    world.rename_interface(host, &old, &interfaces(layout, world, host)[0]);
    let at = world.now() + CHOOSE_EVERY;
    files_mut(world, host).next_search = Some(at);
    world.wake_model_at(at);
}

/// Whether a host's daemon has found no interface for its addresses yet.
pub(crate) fn awaits_network(world: &World<impl Simulated>, host: HostId) -> bool {
    files(world, host).next_search.is_some()
}

/// Whether a host's daemon can know its interface on the clients' network, given that the file has addresses. One that only
/// votes chooses none. It knows that by a node address there, and need not forget it when the address goes.
pub(crate) fn has_interface(layout: &Layout, world: &World<impl Simulated>, host: HostId) -> bool {
    let config = active_config(world, host);
    let (node, name) =
        (layout.address(world.original_of(host).unwrap_or(host)), &interfaces(layout, world, host)[0]);
    if !layout.interfaces_differ() || config.addresses.iter().any(|one| one.interfaces.contains(name)) {
        return true;
    }
    let mut own = config.additional_addresses.get(&node).into_iter().flatten().chain([&node]);
    config.only_votes(node)
        && (own.any(|one| world.host(host).kernel.interface_of(*one).is_some_and(|it| it.name == *name))
            || activity(world, host).is_some_and(|it| it.beacon_interfaces.contains(name)))
}

/// A daemon's configuration without what depends on its host, so that equal files compare equal.
pub(crate) fn as_written(layout: &Layout, active: &Config) -> Config {
    let mut config = active.clone();
    for one in config.addresses.iter_mut().filter(|one| one.interfaces_differ) {
        one.interfaces_differ = false;
        one.interfaces.clone_from(&layout.interfaces);
    }
    config
}

/// The file as the daemon of the node `host` completes it, which has found interfaces of these `names`.
fn complete(layout: &Layout, host: HostId, file: &Config, names: &[String]) -> Config {
    let mut config = file.clone();
    if layout.interfaces_differ() {
        let own: BTreeSet<_> = file.addresses_for(layout.address(host)).map(|one| one.address).collect();
        for one in &mut config.addresses {
            one.interfaces_differ = true;
            one.interfaces = if own.contains(&one.address) { names.to_vec() } else { Vec::new() };
        }
    }
    config
}

/// Whether the interface of the addresses is named in the file, or has the host's own address in their network.
fn has_network(layout: &Layout, world: &World<impl Simulated>, host: HostId) -> bool {
    !layout.omits_interface || has_own_address(world, host, &interfaces(layout, world, host)[0])
}

/// The addresses that a host may serve, and for which its daemon has no interface that exists.
fn unplaced(world: &World<impl Simulated>, host: HostId) -> impl Iterator<Item = IpAddr> {
    let own = world.host(host).cluster().into_iter().flat_map(|it| it.config().addresses_for(it.address()));
    let exists = move |name: &String| world.host(host).kernel.interface(name).is_some();
    own.filter(move |one| !one.interfaces.iter().any(exists)).map(|one| one.address)
}

/// A daemon is about to start, and looks at its host's networks.
pub(super) fn before_start(layout: &Layout, world: &mut World<impl Simulated>, host: HostId) {
    if layout.omits_interface {
        let next_search = (!has_network(layout, world, host)).then(|| world.now() + CHOOSE_EVERY);
        let is_renamed = faults(world, host).is_renamed;
        let files = files_mut(world, host);
        (files.next_search, files.starts_renamed) = (next_search, is_renamed);
        next_search.into_iter().for_each(|at| world.wake_model_at(at));
    }
}

pub(super) fn first_config(layout: &Layout, host: HostId, files: &Files) -> Config {
    let node = files.copied_from.unwrap_or(host);
    let names = if files.starts_renamed { &*RENAMED } else { layout.interfaces_of(node) };
    complete(layout, node, &files.config, if files.next_search.is_none() { names } else { &[] })
}

pub(super) fn reload(layout: &Layout, world: &World<impl Simulated>, host: HostId) -> Done {
    let files = files(world, host);
    let refusal = |why: &str| Done::Config(Err(vec![format!("{}:1:1: {why}", files.config.file)]));
    if files.broken {
        return refusal("this is not TOML");
    }
    let (node, is_there) = (files.copied_from.unwrap_or(host), has_network(layout, world, host));
    if !is_there {
        // A network that is down must not keep a daemon from reloading. Only a change can be a mistake.
        let places = |config: &Config| -> BTreeMap<_, _> {
            config.addresses_for(layout.address(node)).map(|one| (one.address, one.prefix)).collect()
        };
        let known = places(active_config(world, host));
        if places(&files.config).iter().any(|(address, prefix)| known.get(address) != Some(prefix)) {
            return refusal("no interface is in the network of an address");
        }
    }
    let names = if is_there || !awaits_network(world, host) { interfaces(layout, world, host) } else { &[] };
    let mut config = complete(layout, node, &files.config, names);
    config.host.node = config.nodes.iter().copied().find(|node| world.host(host).kernel.holds(*node));
    Done::Config(Ok(config.into()))
}

/// Reports the interfaces of a daemon that has started without its network, once that is there.
pub(super) fn search(layout: &Layout, world: &mut World<impl Simulated>, host: HostId) {
    let now = world.now();
    if files(world, host).next_search.is_none_or(|at| now < at) || !world.host(host).runs() {
        return;
    }
    files_mut(world, host).next_search = Some(now + CHOOSE_EVERY);
    world.wake_model_at(now + CHOOSE_EVERY);
    if world.host(host).brisk() && has_network(layout, world, host) {
        let names = interfaces(layout, world, host);
        let chosen = unplaced(world, host).map(|address| (address, names.to_vec())).collect();
        world.report_soon(host, Fact::InterfacesChosen(chosen));
    }
}

/// The machine has handled an input, which may have given it its interfaces.
pub(super) fn turned(world: &mut World<impl Simulated>, host: HostId) {
    if awaits_network(world, host) && unplaced(world, host).next().is_none() {
        files_mut(world, host).next_search = None;
        world.news.push(News::Changed);
    }
}
