//! The link between two hosts, from their heartbeat paths: it is as good as the best path that both files have.

use standin_cluster::Config;
use standin_sim_engine::kit_helpers::usual_address;
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::{HostId, Net};
use standin_sim_engine::world::network::Weather;
use standin_sim_engine::world::time::Moment;

use super::observer::Link;
use super::timeline::Since;
use crate::daemon::Simulated;
use crate::settings::Layout;

/// The networks of the first and of the second path.
const NETS: [Net; 2] = [Net::Private, Net::Public];

/// The best that a host's end of each path can be, if its datagrams allow for `at_best`.
pub(crate) fn ports(
    layout: &Layout,
    world: &World<impl Simulated>,
    host: HostId,
    file: &Config,
    at_best: Link,
) -> [Link; 2] {
    let kernel = &world.host(host).kernel;
    let has_second =
        !file.additional_addresses.is_empty() && kernel.usable(usual_address(Net::Public, false, host.0));
    [kernel.usable(layout.address(host)), has_second].map(|is_up| if is_up { at_best } else { Link::Severed })
}

/// The paths between two hosts.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Paths {
    each: [Since<Link>; 2],
    /// The one on the clients' link.
    pub(crate) on_client_link: Link,
    /// In each direction, whether no path carries anything.
    is_silent: [Since<bool>; 2],
    /// In each direction, whether the first path carries everything.
    pub(crate) is_clear: [Since<bool>; 2],
}

impl Paths {
    /// Whether nothing has passed in some direction since `from`.
    pub(crate) fn are_broken(&self, from: Moment) -> bool {
        self.is_silent.iter().any(|it| it.was(true, from))
    }

    /// Follows the networks and both hosts' [`ports`] and files, and updates their `link`. Returns whether that has changed,
    /// or now rests on a path that has worked for a shorter time.
    pub(crate) fn update(
        &mut self,
        (layout, world): (&Layout, &World<impl Simulated>),
        ends: [(HostId, [Link; 2], &Config); 2],
        link: &mut Since<Link>,
    ) -> bool {
        let ([(one, here, _), (other, there, _)], network) = (ends, world.network());
        let nodes = [one, other].map(|host| layout.address(host));
        let by_file = |file: &Config| match file.paths_between(nodes[0], nodes[1]).nth(1) {
            None => Link::Severed,
            Some(_) if nodes.iter().all(|node| file.nodes.contains(node)) => Link::Clear,
            // A node that is being removed may have kept its paths.
            Some(_) => Link::Impaired,
        };
        let limits = [Link::Clear, by_file(ends[0].2).max(by_file(ends[1].2))];
        for (index, net) in NETS.into_iter().enumerate() {
            let way = match (network.open(net, one, other), network.open(net, other, one)) {
                (true, true) if network.weather(net, one, other) == Weather::CALM => Link::Clear,
                (false, false) => Link::Severed,
                _ => Link::Impaired,
            };
            self.each[index].set(world.now(), way.max(here[index]).max(there[index]).max(limits[index]));
        }
        self.on_client_link = self.each[usize::from(!layout.one_network)].value;
        for (way, (from, to)) in [(one, other), (other, one)].into_iter().enumerate() {
            let is_calm =
                here[0].max(there[0]) == Link::Clear && network.weather(NETS[0], from, to) == Weather::CALM;
            self.is_clear[way].set(world.now(), is_calm && network.open(NETS[0], from, to));
            let mut paths = NETS.into_iter().zip(self.each);
            self.is_silent[way].set(
                world.now(),
                paths.all(|(net, path)| path.value == Link::Severed || !network.open(net, from, to)),
            );
        }
        let best = self.each.iter().map(|path| (path.value, path.since)).min();
        let (value, since) = best.unwrap_or((Link::Severed, Moment::START));
        let is_younger = value <= Link::Narrow && since > link.since;
        if link.set(world.now(), value) {
            return true;
        }
        if is_younger {
            link.since = since;
        }
        is_younger
    }
}
