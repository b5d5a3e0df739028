//! While faults last: where a majority has run and been connected for a few seconds, every address that one of its nodes
//! can serve is served. What happens to the other hosts meanwhile is no excuse. A forced quorum counts as a majority while
//! all other hosts are out of its reach.

use standin_base::time::Duration;
use standin_sim_engine::check::Violation;
use standin_sim_engine::kit_helpers::hosts_in_sentence;
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

use super::address_checks::Demands;
use super::host_set::HostSet;
use super::observer::{Daemon, Holders, Link, Observer};
use super::timeline::before;
use super::{Rule, Verdict};
use crate::daemon::Simulated;

/// Beyond the usual reaction: the time to exclude a node that only some can reach.
const EXCLUSION: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct Served {
    looked: u64,
}

/// The hosts with which `server` has been a quorum since `from`.
fn quorum_of(seen: &Observer, server: HostId, steady: HostSet, from: Moment) -> Option<HostSet> {
    let cliques = steady.iter().filter(|second| seen.hosts.are_linked(server, *second, from)).map(|second| {
        let linked = steady.filter(|host| seen.hosts.are_linked(server, host, from));
        seen.hosts.clique(second, linked, from)
    });
    let is_gone = |partner: HostId| {
        partner.index() >= seen.layout.hosts.len()
            || seen.hosts.get(partner).daemon.was(Daemon::Down, from)
            || seen.hosts.link(server, partner).was(Link::Severed, from)
    };
    let is_survivor = seen.membership.settled().is_some_and(|pair| {
        pair.len() == 2
            && seen.hosts.get(server).nodes.was(pair, from)
            && pair.without(server).iter().all(is_gone)
    });
    let alone = is_survivor.then(|| HostSet::default().with(server));
    alone.or_else(|| cliques.into_iter().find(|clique| seen.membership.is_majority(*clique)))
}

impl Rule for Served {
    const NAME: &'static str = "availability";
    const PROMISE: &'static str = "A connected majority serves every address it can, within seconds.";

    fn tick(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        let patience = seen.hosts.reaction() + EXCLUSION;
        let Some(from) = before(world.now(), patience) else { return Ok(()) };
        let forced = seen.forced.quorum(&seen.hosts, from);
        if forced.is_none() && !seen.membership.is_one_cluster(from) {
            return Ok(());
        }
        self.looked += 1;
        let unserved = || seen.addresses(world).filter(|(_, holders)| holders.was(Holders::None, from));
        if unserved().next().is_none() {
            return Ok(());
        }
        let steady = seen.hosts.steady(from).filter(|host| seen.membership.adds_to_majority(host));
        let servers = forced.unwrap_or_else(|| steady.filter(|host| seen.membership.stays(host)));
        for server in servers.iter().filter(|host| seen.can_serve(*host, from)) {
            let it = seen.hosts.get(server);
            let Some(quorum) = forced
                .or_else(|| quorum_of(seen, server, steady, from))
                .filter(|_| it.nodes.value.contains(server))
            else {
                continue;
            };
            let can_serve = |address| {
                it.file.addresses.iter().any(|one| one.address == address)
                    && Demands::of(seen, &it.file, address).permit(server, from)
            };
            if let Some((address, _)) = unserved().find(|(address, _)| can_serve(*address)) {
                let quorum = hosts_in_sentence(&quorum.iter().collect::<Vec<_>>());
                let what = format!(
                    "{address} has been on no host for {patience}, although {server} can serve it and has a quorum: {quorum}"
                );
                return Err(Violation::liveness("served-by-majority", what));
            }
        }
        Ok(())
    }

    fn looked(&self) -> u64 {
        self.looked
    }
}
