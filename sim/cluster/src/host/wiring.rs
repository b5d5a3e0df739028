//! Builds the hosts of a run, with their interfaces and files.

use std::net::IpAddr;
use std::rc::Rc;

use standin_base::host::Placed;
use standin_base::time::Duration;
use standin_sim_engine::kit_helpers::{STRANGER, second_address, usual_address};
use standin_sim_engine::world::fault::interface_name;
use standin_sim_engine::world::ids::{HostId, Net};
use standin_sim_engine::world::kernel::Kernel;
use standin_sim_engine::world::{Translator, World};

use super::{Files, State, provider_mut};
use crate::daemon::Simulated;
use crate::settings::Layout;
use crate::{provider, reach};

/// The hosts on their networks, with their files.
pub(crate) fn world<M: Simulated>(
    seed: u64,
    layout: &Rc<Layout>,
    translator: Rc<dyn Translator<M>>,
) -> World<M> {
    let mut world = World::new(seed, translator);
    world.set_host_model(layout.clone());
    world.one_cable = layout.one_cable;
    world.separate_announcements();
    if layout.one_network {
        world.share_one_network();
    }
    if let Some(limit) = layout.router_limit {
        world.make_client_a_strict_router(limit);
    }
    if !layout.oracle.is_empty() {
        world.keep_client_history();
    }
    // As the daemon sets it for the streams of other nodes.
    world.accepted_idle_max = Some(Duration::from_secs(5));
    for (number, (address, config)) in (0..).zip(layout.hosts.iter().zip(&layout.files)) {
        let mut kernel = kernel(layout, *address, number);
        if let Some(second) = layout.interfaces.get(1) {
            kernel = kernel.plugged(second, Net::Public, second_address(number), 16);
        }
        let host = world.add_member(kernel);
        let files = Files { config: config.clone(), ..Files::default() };
        world.disk(host).typed.set(files);
        world.attachment(host).set(State::default());
    }
    let stranger = usual_address(Net::Private, layout.hosts[0].is_ipv6(), STRANGER);
    world.add_stranger(kernel(layout, stranger, STRANGER));
    layout.vips().into_iter().for_each(|address| world.watch(address));
    provider_mut(&mut world).latency = layout.provider_latency;
    provider::follow_files(&mut world);
    world
}

fn kernel(layout: &Layout, own: IpAddr, host: u32) -> Kernel {
    let prefix = if own.is_ipv4() { 16 } else { 64 };
    let public = usual_address(Net::Public, false, host);
    let name = &layout.interfaces_of(HostId(host))[0];
    let mut kernel = Kernel::new();
    if !layout.one_network {
        kernel = kernel.plugged(interface_name(Net::Private), Net::Private, own, prefix);
    }
    kernel = kernel.plugged(name, Net::Public, public, 16);
    let ipv6 = layout.dual_stack.then(|| (reach::own_ipv6_address(host), 64));
    for (address, prefix) in [(own, prefix)].into_iter().chain(ipv6) {
        if !kernel.holds(address) {
            let placed = Placed { interface: name.clone(), address, prefix };
            kernel.add_address(&placed).expect("the interface exists, and lacks the address");
        }
    }
    kernel.promote_secondaries = true;
    kernel.nonlocal_bind = layout.nonlocal_bind;
    kernel.duplicate_detection = layout.duplicate_detection;
    kernel
}
