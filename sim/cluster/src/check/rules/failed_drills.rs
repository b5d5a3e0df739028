//! A host that has failed a drill does not get that address while a better host could take it, and the status names it.
//!
//! The other rules make no exception for its duties. It must still serve as the last resort (`served-by-majority`), keep what
//! it has (`address-stays`), accept a move (`move-arrives`), and relieve a holder whose check is down (`required-check-is-up`).

use std::collections::BTreeMap;
use std::net::IpAddr;

use standin_base::time::Duration;
use standin_cluster::{Level, Risk};
use standin_sim_engine::check::Violation;
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

use super::address_checks::Demands;
use super::status::RECONNECTED;
use crate::check::observe::calm::{Calm, Degree};
use crate::check::observe::host_set::HostSet;
use crate::check::observe::observer::{Daemon, Holders, Link, Observer};
use crate::check::observe::timeline::before;
use crate::check::{Rule, Verdict};
use crate::daemon::Simulated;
use crate::options::group_of;
use crate::{host, provider};

/// How often the statuses are read.
const EVERY: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct FailedDrills {
    /// The hosts that have last answered for each address.
    last_holders: BTreeMap<IpAddr, Holders>,
    due: Moment,
    looked: u64,
}

impl Rule for FailedDrills {
    const NAME: &'static str = "failed-drills";
    const PROMISE: &'static str =
        "A host that has failed a drill is the last choice, and the status says so.";

    fn changed(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        if seen.drills.is_empty() {
            return Ok(());
        }

        for (address, holders) in seen.addresses(world).filter(|(_, holders)| holders.value != Holders::None)
        {
            let previous = self.last_holders.insert(address, holders.value);
            if let (Some(Holders::One(previous)), Holders::One(host)) = (previous, holders.value)
                && host != previous
                && !world.is_added_by_hand(previous, address)
                && !world.is_added_by_hand(host, address)
            {
                self.check_new_holder(seen, world, host, address)?;
            }
        }
        Ok(())
    }

    fn tick(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        if seen.drills.is_empty() || world.now() < self.due {
            return Ok(());
        }
        self.due = world.now() + EVERY;

        let Some(from) = seen.horizon(world.now()) else { return Ok(()) };
        let Some(connected) = before(from, RECONNECTED) else { return Ok(()) };
        let Some((nodes, _)) = seen.agreed(connected) else { return Ok(()) };
        let nodes = nodes & seen.hosts.steady(connected);
        nodes.iter().try_for_each(|at| self.check_status(seen, world, at, nodes, from))
    }

    fn looked(&self) -> u64 {
        self.looked
    }
}

impl FailedDrills {
    /// An address has just come to `host` from another.
    fn check_new_holder(
        &mut self,
        seen: &Observer,
        world: &World<impl Simulated>,
        host: HostId,
        address: IpAddr,
    ) -> Verdict {
        let Some(calm) = seen.calms.last(Degree::Steady) else { return Ok(()) };
        let from = calm.from;
        let file = &seen.hosts.get(host).file;
        let group = group_of(file, address);
        if !seen.drills.has_failed(host, &group, from)
            || seen.requests.pins.may_be_pinned_on(host, &group, from)
        {
            return Ok(());
        }
        let Some(survivors) = survivors(seen, world, host, calm) else { return Ok(()) };
        self.looked += 1;

        let demands = Demands::of(seen, file, address);
        let is_better = |other: &HostId| {
            seen.is_eligible(*other, from)
                && demands.are_met(*other, from)
                && demands.passes_weighted_checks(*other, from)
                && !seen.drills.may_have_failed(*other, &group, from)
                && !provider::may_lack_answer(world, *other, from)
        };
        let Some(better) = survivors.iter().find(is_better) else { return Ok(()) };

        let what =
            format!("{address} has gone to {host}, where it failed a drill, although {better} can serve it");
        Err(Violation::safety("failed-drill-is-avoided", what))
    }

    /// The status of `at` names what these `nodes` have remembered since `from`.
    fn check_status(
        &mut self,
        seen: &Observer,
        world: &World<impl Simulated>,
        at: HostId,
        nodes: HostSet,
        from: Moment,
    ) -> Verdict {
        let Some(status) = host::status(world, at) else { return Ok(()) };
        let risks = status.risks();

        for host in nodes.iter() {
            for address in seen.drills.failures(host, from) {
                self.looked += 1;
                let is_named = risks.iter().any(|risk| {
                    matches!(risk, Risk::FailedDrill { node, addresses, .. }
                        if node.address == seen.layout.address(host) && addresses.contains(&address))
                });
                if !is_named || status.level() == Level::Healthy {
                    let what =
                        format!("{address} has failed a drill on {host}, but the status on {at} hides that");
                    return Err(Violation::safety("failed-drill-is-a-risk", what));
                }
            }
        }
        Ok(())
    }
}

/// The majority around `host` that has run undisturbed since a `calm` began, if any leader must have heard all of it.
fn survivors(seen: &Observer, world: &World<impl Simulated>, host: HostId, calm: Calm) -> Option<HostSet> {
    let from = calm.from;
    let voters = seen.membership.settled()?;
    let steady = calm.nodes & seen.hosts.steady(from);
    let survivors = seen.hosts.clique(host, steady, from);
    let others = (calm.nodes | (voters & seen.hosts.running)) - survivors;

    let is_intact = |node: HostId| {
        let is_connected = |other| seen.hosts.link(node, other).was(Link::Clear, from);
        steady.contains(node) && seen.hosts.get(node).loaded <= from && survivors.iter().all(is_connected)
    };
    // A leader that is slow, or hears only some of them, may know of no better host.
    let is_lost_to_all = |node: HostId| {
        let daemon = seen.hosts.get(node).daemon.value;
        let are_links =
            |link, since| survivors.iter().all(|other| seen.hosts.link(node, other).was(link, since));
        if calm.had_one_fault(seen) {
            let is_slow = daemon == Daemon::Unreliable && !world.host(node).is_stopped();
            !is_slow && (are_links(Link::Clear, from) || are_links(Link::Severed, world.now()))
        } else {
            daemon == Daemon::Down && are_links(Link::Clear, from)
        }
    };

    let applies = survivors.is_majority_of(voters)
        && seen.membership.is_one_cluster(from)
        && seen.lists_changed <= from
        && survivors.iter().all(is_intact)
        && others.iter().all(is_lost_to_all);
    applies.then_some(survivors)
}
