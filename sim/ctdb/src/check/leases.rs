//! By leases no address is on two hosts, whatever is broken, cut or asleep.
//!
//! What no lease can prevent is left out: clocks that run more than 1 % wrong or jump, a host that has just
//! woken with what it had, what operators put on by hand, and clusters of two without a majority.

use std::collections::BTreeSet;
use std::rc::Rc;

use standin_base::time::Duration;
use standin_ctdb::Ctdb;
use standin_ctdb::notice::Notice;
use standin_sim_engine::check::{Checker, Violation};
use standin_sim_engine::kit_helpers::name_and_promise;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;
use standin_sim_engine::world::{News, World};

use super::super::build::Cluster;
use super::view::listed;

/// By how much clocks may run wrong, in parts of a million.
const DRIFT_MAX: u32 = 10_000;
/// For how long what was promised by a wrong clock may count, and what was served by other rules may stay.
const AFTERMATH: Duration = Duration::from_secs(3);

/// The checker.
#[derive(Debug, Default)]
pub(super) struct OneHost {
    cluster: Rc<Cluster>,
    /// Each host's jumps of the clock, and whether it sleeps.
    clocks: Vec<(u32, bool)>,
    /// Until when wrong clocks and other rules excuse what happens.
    excused_until: Moment,
    /// Until when a host that has just woken may still have its addresses on.
    woke_until: Vec<Moment>,
    /// Hosts whose daemon went by CTDB's rules, until one of theirs has a lease: what it left is still there.
    by_ctdbs_rules: BTreeSet<HostId>,
    /// A node was without leases, or had a nodes file of two: others may remember it.
    was_mixed: bool,
    looked: u64,
}

impl OneHost {
    pub(super) fn new(cluster: Rc<Cluster>) -> Self {
        let members = cluster.members as usize;
        let (clocks, woke_until) = (vec![(0, false); members], vec![Moment::START; members]);
        Self { cluster, clocks, woke_until, ..Self::default() }
    }

    fn watch_clocks(&mut self, world: &World<Ctdb>) {
        let now = world.now();
        let fence = self.cluster.config.quorum.map_or(Duration::ZERO, |timing| timing.fence);
        for host in world.members() {
            let there = world.host(host);
            let (clock, sleeps) = (&there.clock, there.suspended.is_some());
            let (jumps, slept) = self.clocks[host.index()];
            if clock.drift_ppm().unsigned_abs() > DRIFT_MAX || clock.jumps() != jumps {
                self.excused_until = now + AFTERMATH;
            }
            if slept && !sleeps {
                self.woke_until[host.index()] = now + fence + Duration::from_millis(1);
            }
            self.clocks[host.index()] = (clock.jumps(), sleeps);
        }
    }

    fn is_excused(&self, world: &World<Ctdb>, holders: &[HostId]) -> bool {
        let now = world.now();
        let wrong = |host| world.host(host).clock.drift_ppm().unsigned_abs() > DRIFT_MAX;
        now <= self.excused_until
            || !self.by_ctdbs_rules.is_empty()
            || world.members().any(wrong)
            || holders.iter().any(|host| now <= self.woke_until[host.index()])
    }
}

impl Checker<Ctdb> for OneHost {
    name_and_promise!("leases", "By leases (`--set quorum=1`) no address is ever on two hosts.");

    fn news(&mut self, world: &World<Ctdb>, news: &News<Ctdb>) -> Result<(), Violation> {
        if let News::Notice(host, notice) = news {
            let lacks = |host| self.cluster.lacks_leases(host, &world.host(host).disk);
            let two = matches!(notice, Notice::NoMajorityPossible { .. });
            self.was_mixed |= two || world.members().any(lacks);
            // Forged packets speak for a daemon that hangs: as one that has not said that it knows leases.
            let hangs = world.members().any(|host| !world.host(host).brisk());
            if matches!(notice, Notice::LeasesOff { .. }) && !self.was_mixed && !hangs {
                let what = format!("{host} goes by CTDB's rules, and all nodes know leases");
                return Err(Violation::safety("leases-off-for-a-reason", what));
            }
            // Beside a node without leases, and by a nodes file of two, a daemon goes by CTDB's rules.
            if matches!(notice, Notice::NoMajorityPossible { .. } | Notice::LeasesOff { .. }) {
                self.by_ctdbs_rules.insert(*host);
            } else if matches!(notice, Notice::LeaseTaken) {
                self.by_ctdbs_rules.remove(host);
            } else if matches!(notice, Notice::LeasesOn) {
                // What two hosts had by CTDB's rules one of them gives up now.
                self.excused_until = world.now() + AFTERMATH;
            }
        }
        if !matches!(news, News::Changed) {
            return Ok(());
        }
        self.watch_clocks(world);
        for address in world.watched() {
            self.looked += 1;
            let by_hand = |host: &HostId| world.is_added_by_hand(*host, *address);
            let holders: Vec<_> = world.public_holders(*address).filter(|host| !by_hand(host)).collect();
            if holders.len() > 1 && !self.is_excused(world, &holders) {
                let what = format!("{address} is on {} at the same time", listed(&holders));
                return Err(Violation::safety("one-host-by-lease", what));
            }
        }
        Ok(())
    }
}
