//! Who served each address before the two nodes of a pair lost each other.

use std::net::IpAddr;

use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

use super::observer::{Holders, Link, Observer};
use super::timeline::Since;
use crate::daemon::Simulated;

/// The last clean split of a pair: their link was clear, then severed, and has since been nothing but clear again.
#[derive(Default)]
pub(crate) struct Reunion {
    link: Since<Link>,
    split: Option<Split>,
}

struct Split {
    /// The link had been clear since then.
    from: Moment,
    /// The addresses that had had one holder since then.
    served: Vec<(IpAddr, HostId)>,
}

impl Reunion {
    pub(crate) fn follow(&mut self, seen: &Observer, world: &World<impl Simulated>) {
        let pair = seen.membership.settled().filter(|pair| pair.len() == 2);
        let mut hosts =
            pair.iter().flat_map(|pair| pair.iter()).filter(|host| host.index() < seen.layout.hosts.len());
        let Some((one, other)) = hosts.next().zip(hosts.next()) else { return self.split = None };
        let link = seen.hosts.link(one, other);
        let before = std::mem::replace(&mut self.link, link);
        match (before.value, link.value) {
            (was, is) if was == is => {}
            (Link::Clear, Link::Severed) => {
                self.split = seen.horizon(world.now()).filter(|from| before.since <= *from).map(|from| {
                    let sole = |(address, holders): (IpAddr, Since<Holders>)| match holders.value {
                        Holders::One(host) if holders.since <= from => Some((address, host)),
                        Holders::None | Holders::One(_) | Holders::Several => None,
                    };
                    Split { from, served: seen.addresses(world).filter_map(sole).collect() }
                });
            }
            (Link::Severed, Link::Clear) => {}
            _ => self.split = None,
        }
    }

    /// Since when all must have been calm for `host` to keep an address, if it served it before the split.
    pub(crate) fn served_since(&self, host: HostId, address: IpAddr) -> Option<Moment> {
        self.split.as_ref().filter(|split| split.served.contains(&(address, host))).map(|split| split.from)
    }
}
