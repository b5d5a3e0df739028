//! Announcements: a client that can be reached asks the new holder soon after it has taken an
//! address.
//!
//! Single frames are not seen from here; their effect on a client's neighbour table is.

use std::collections::BTreeMap;
use std::net::IpAddr;

use standin_base::time::Duration;
use standin_ctdb::Ctdb;
use standin_ctdb::notice::Notice;
use standin_sim_engine::check::{Checker, Violation};
use standin_sim_engine::kit_helpers::name_and_promise;
use standin_sim_engine::world::ids::{HostId, Net};
use standin_sim_engine::world::time::Moment;
use standin_sim_engine::world::{News, World};

use super::reachability::Shared;
use super::view::held;

/// How long after a take a client may still ask another host: the rounds of the announcement.
const HEARD_WITHIN: Duration = Duration::from_millis(3_100);

/// The checker.
#[derive(Debug)]
pub(super) struct Announced {
    truth: Shared,
    /// Which host took each address, and when.
    taken: BTreeMap<IpAddr, (HostId, Moment)>,
    looked: u64,
}

impl Announced {
    pub(super) const fn new(truth: Shared) -> Self {
        Self { truth, taken: BTreeMap::new(), looked: 0 }
    }

    /// Whether a host alone answers for an address, and the client's packets pass both ways.
    fn alone(world: &World<Ctdb>, address: IpAddr, host: HostId) -> bool {
        let client = HostId(world.host_count() as u32 - 1);
        let open = |from, to| world.network().open(Net::Public, from, to);
        let alone = world.public_holders(address).eq([host]);
        alone && open(client, host) && open(host, client)
    }
}

impl Checker<Ctdb> for Announced {
    name_and_promise!("announcements", "A taken address is announced, so that clients find its new host.");

    fn news(&mut self, world: &World<Ctdb>, news: &News<Ctdb>) -> Result<(), Violation> {
        match news {
            News::Notice(host, Notice::Taken { address, .. })
                if world.watched().contains(address) && Self::alone(world, *address, *host) =>
            {
                self.taken.insert(*address, (*host, world.now()));
            }
            News::Notice(_, Notice::Releasing { address } | Notice::Released { address, .. }) => {
                self.taken.remove(address);
            }
            // A host that was cut off or had it for a while may have been asked meanwhile.
            News::Changed => self.taken.retain(|address, (host, _)| Self::alone(world, *address, *host)),
            _ => {}
        }
        Ok(())
    }

    fn due(&self) -> Option<Moment> {
        self.taken.values().map(|(_, at)| *at + HEARD_WITHIN).min()
    }

    fn look(&mut self, world: &World<Ctdb>) -> Result<(), Violation> {
        let now = world.now();
        let view = world.client_view();
        let over: Vec<_> = self.taken.extract_if(.., |_, (_, at)| now.since(*at) >= HEARD_WITHIN).collect();
        for (address, (host, at)) in over {
            self.looked += 1;
            let asks = view.iter().find(|(watched, _)| *watched == address).and_then(|(_, it)| it.served_by);
            // A node that believes that it holds the address, cut off as a rule, may announce it late;
            // whether it may believe so is judged elsewhere.
            let mut others = world.members().filter(|other| *other != host);
            let disputed = others.any(|other| held(world, other).any(|held| held == address));
            if asks != Some(host) && !disputed && self.truth.borrow().steady_since(host, at) {
                let what = format!("{host} took {address} at {at}, and the client does not know it");
                return Err(Violation::safety("taken-address-is-announced", what));
            }
        }
        Ok(())
    }
}
