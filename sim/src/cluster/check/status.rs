//! Once nothing has happened for a while, `standin status` shows each address where the kernels have it.
//!
//! A node is held only to what it can know: the addresses of itself, and of the nodes that it reports as up and is not
//! partitioned from.

use std::rc::Rc;

use standin_core::cluster::{Cluster, Status};
use standin_core::time::Duration;

use super::super::host;
use super::super::settings::Layout;
use super::is_partitioned;
use crate::check::{Checker, Violation};
use crate::kit_helpers::name_and_promise;
use crate::world::ids::HostId;
use crate::world::time::Moment;
use crate::world::{News, World};

/// After this time without a change every heartbeat has arrived, or its absence has been noticed.
const QUIET: Duration = Duration::from_secs(3);

pub(super) struct TrueStatus {
    layout: Rc<Layout>,
    due: Option<Moment>,
    looked: u64,
}

impl TrueStatus {
    pub(super) const fn new(layout: Rc<Layout>) -> Self {
        Self { layout, due: None, looked: 0 }
    }

    /// Compares the status of `at` with the kernel of `of`.
    fn compare(
        &mut self,
        world: &World<Cluster>,
        (at, status): (HostId, &Status),
        of: HostId,
    ) -> Result<(), String> {
        let Some(node) = status.nodes.iter().find(|node| node.address == self.layout.address(of)) else {
            return Ok(());
        };
        let there = world.host(of);
        if node.up && !there.runs() {
            return Err(format!("{of} as up, where no daemon runs"));
        }
        if !node.up || at != of && is_partitioned(&self.layout, world, at, of) {
            return Ok(());
        }
        for one in status.addresses.iter().filter(|one| !world.is_added_by_hand(of, one.address)) {
            self.looked += 1;
            let (address, is_shown) = (one.address, one.node == Some(node.number));
            if is_shown && !there.kernel.holds(address) {
                return Err(format!("{address} on {of}, whose kernel does not have it"));
            }
            if !is_shown && world.public_holders(address).eq([of]) {
                return Err(format!("{address} elsewhere or nowhere, and {of} serves it"));
            }
        }
        Ok(())
    }
}

impl Checker<Cluster> for TrueStatus {
    name_and_promise!(
        "status",
        "When the cluster is quiet, the status shows each address where the kernels have it."
    );

    fn news(&mut self, world: &World<Cluster>, news: &News<Cluster>) -> Result<(), Violation> {
        if matches!(news, News::Changed) {
            self.due = Some(world.now() + QUIET);
        }
        Ok(())
    }

    fn due(&self) -> Option<Moment> {
        self.due
    }

    fn look(&mut self, world: &World<Cluster>) -> Result<(), Violation> {
        self.due = None;
        for at in world.members().filter(|at| world.host(*at).caught_up()) {
            let Some(status) = host::status(world, at) else { continue };
            for of in world.members() {
                self.compare(world, (at, &status), of).map_err(|shown| {
                    Violation::safety("status-matches-kernels", format!("the status on {at} shows {shown}"))
                })?;
            }
        }
        Ok(())
    }
}
