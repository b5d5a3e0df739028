//! After every fault has been healed, the cluster does what its files say.

use std::collections::BTreeMap;
use std::rc::Rc;

use standin_core::cluster::Cluster;

use super::super::facts::first_unserved;
use super::super::host;
use super::super::settings::Layout;
use crate::check::{Checker, Violation};
use crate::kit_helpers::{hosts_in_sentence, name_and_promise};
use crate::world::ids::HostId;
use crate::world::{News, World};

pub(super) struct Recovery {
    layout: Rc<Layout>,
    looked: u64,
}

impl Recovery {
    pub(super) const fn new(layout: Rc<Layout>) -> Self {
        Self { layout, looked: 0 }
    }

    /// The groups and routes of the addresses on a host.
    fn check_host(&mut self, world: &World<Cluster>, host: HostId) -> Result<(), Violation> {
        let mut groups = BTreeMap::new();
        for one in host::files(world, host).config.addresses_of(self.layout.address(host)) {
            self.looked += 1;
            let (address, is_here) = (one.address, world.host(host).answers_for(one.address));
            let first = one.group.as_ref().map(|group| *groups.entry(group).or_insert((address, is_here)));
            if let Some((first, _)) = first.filter(|(_, first_is_here)| *first_is_here != is_here) {
                let what = format!("{first} and {address} are a group, and only one of them is on {host}");
                return Err(Violation::liveness("group-on-one-node", what));
            }
            let wants_routes = !one.routes.is_empty() || !one.rules.is_empty();
            if is_here && wants_routes && !host::has_routes(world, host, address) {
                return Err(Violation::liveness(
                    "routes-follow-address",
                    format!("{host} has {address} without its routes"),
                ));
            }
        }
        let activity = host::activity(world, host).filter(|_| world.host(host).runs());
        match activity.and_then(|activity| activity.unanswered.first()) {
            Some(id) => Err(Violation::liveness(
                "request-is-answered",
                format!("{host} has not answered request {}", id.0),
            )),
            None => Ok(()),
        }
    }
}

impl Checker<Cluster> for Recovery {
    name_and_promise!("recovery", "After healing every address is served, with its group and its routes.");

    fn news(&mut self, _: &World<Cluster>, _: &News<Cluster>) -> Result<(), Violation> {
        Ok(())
    }

    fn end(&mut self, world: &World<Cluster>, settled: bool) -> Result<(), Violation> {
        if !settled {
            return Ok(());
        }
        if let Some(address) = first_unserved(&self.layout, world) {
            let holders: Vec<_> = world.public_holders(address).collect();
            let what = format!("{address} is served by {} after healing", hosts_in_sentence(&holders));
            return Err(Violation::liveness("served-after-heal", what));
        }
        world.members().try_for_each(|host| self.check_host(world, host))
    }
}
