//! The harm that remains while faults last, and whether the ideal cluster would have avoided it.

use std::net::IpAddr;

use standin_base::time::Duration;
use standin_cluster::Cluster;
use standin_sim_engine::world::World;
use standin_sim_engine::world::availability::history::Sighting;
use standin_sim_engine::world::time::Moment;

use super::faults::{Faults, Trouble};
use super::ideal::Ideal;
use crate::host;
use crate::options::{is_for_addresses, members_of_group, names};
use crate::settings::Layout;

/// What clients suffer, the least first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Damage {
    /// Two hosts have answered, but no longer do.
    BriefSplitBrain,
    /// Only clients on the link get an answer.
    RoutedOutage,
    /// No client gets an answer.
    Outage,
    /// Two hosts answer.
    SplitBrain,
}

/// The harm to one address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LastingHarm {
    /// The ideal cluster would have spared its clients this.
    pub is_avoidable: bool,
    /// What they suffer.
    pub damage: Damage,
    /// The address.
    pub address: IpAddr,
}

/// The worst harm to any of these addresses, from `since` until now.
pub(crate) fn lasting_harm(
    layout: &Layout,
    world: &World<Cluster>,
    addresses: &[IpAddr],
    since: Moment,
) -> Option<LastingHarm> {
    let now = world.now();
    let half = Duration(now.since(since).0 / 2);
    let harm = |(address, history): (IpAddr, Vec<Sighting>)| {
        let last = history.last()?;
        let faults = faults_for(layout, world, address);
        let is_split = |seen: &Sighting| seen.answering.len() > 1;
        // An address that flaps counts as down, whether it answers at this moment or not.
        let downtime = time_with(&history, since + half, now, |seen| seen.by.is_none());
        let lacks_route = last.by.is_some_and(|host| faults.has(host, Trouble::ROUTE));
        let can_be_served = |minds| Ideal(layout).candidate(&faults, minds).is_some();
        let (damage, is_avoidable) = if is_split(last) {
            (Damage::SplitBrain, true)
        } else if downtime.times(2) > half {
            (Damage::Outage, can_be_served(Trouble::empty()))
        } else if lacks_route && address.is_ipv4() {
            (Damage::RoutedOutage, can_be_served(Trouble::ROUTE))
        } else if time_with(&history, since, now, is_split) > Duration::ZERO {
            (Damage::BriefSplitBrain, true)
        } else {
            return None;
        };
        Some(LastingHarm { is_avoidable, damage, address })
    };
    let histories = world.client_history().into_iter();
    histories.filter(|(address, _)| addresses.contains(address)).filter_map(harm).max()
}

/// The faults, without those of services that only other addresses need.
fn faults_for(layout: &Layout, world: &World<Cluster>, address: IpAddr) -> Faults {
    let config = &layout.files[0];
    let is_needed = |name: &String| {
        let is_of_hosts =
            config.all_checks().any(|check| check.name == *name) && !is_for_addresses(config, name);
        is_of_hosts
            || members_of_group(config, address).any(|one| names(one, name) || one.units.contains(name))
    };
    let mut faults = Faults::of(layout, world);
    for (host, trouble) in world.members().zip(&mut faults.hosts) {
        let own = host::faults(world, host);
        if !own.stopped.iter().chain(own.checks.keys()).chain(own.units.keys()).any(is_needed) {
            trouble.remove(Trouble::SERVICE | Trouble::UNIT);
        }
    }
    faults
}

/// For how long a condition held between two moments.
fn time_with(history: &[Sighting], from: Moment, to: Moment, holds: impl Fn(&Sighting) -> bool) -> Duration {
    let ends = history.iter().skip(1).map(|next| next.at).chain([to]);
    let stretches = history.iter().zip(ends).filter(|(seen, end)| *end > from && holds(seen));
    stretches.fold(Duration::ZERO, |sum, (seen, end)| sum + end.since(seen.at.max(from)))
}
