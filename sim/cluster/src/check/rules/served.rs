//! While faults last: where a majority has run and been connected for a few seconds, every address that one of its nodes
//! can serve is served. What happens to the other hosts meanwhile is no excuse. Each cluster is judged by its own voters and
//! addresses. It may wait only for a rival that is active, and that it can hear.

use std::net::IpAddr;

use standin_base::time::Duration;
use standin_sim_engine::check::Violation;
use standin_sim_engine::kit_helpers::hosts_in_sentence;
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

use super::address_checks::Demands;
use crate::check::observe::client_link::NOTICE;
use crate::check::observe::founding::may_wait_for_founders;
use crate::check::observe::host_set::HostSet;
use crate::check::observe::lists::share_addresses;
use crate::check::observe::never_passed::must_wait;
use crate::check::observe::observer::{Daemon, Holders, Link, Observer};
use crate::options::group_of;

use crate::check::observe::timeline::before;
use crate::check::{Coverage, Rule, Verdict};
use crate::daemon::Simulated;

/// Beyond the usual reaction: the time to exclude a node that only some can reach.
const EXCLUSION: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct Served {
    coverage: Coverage,
    looked: u64,
}

/// The hosts among `steady` with which `server` has been a quorum since `from`. `pair` is the voters, if they are known.
fn quorum_of(
    seen: &Observer,
    server: HostId,
    (steady, from): (HostSet, Moment),
    pair: Option<HostSet>,
    is_majority: impl Fn(HostSet) -> bool,
) -> Option<HostSet> {
    if !steady.contains(server) {
        return None;
    }
    // The last beacon of a partner that was about to acquire an address blocks it for one grant.
    let has_just_died = |partner: HostId| {
        let it = seen.hosts.get(partner);
        it.file.beacons
            && it.daemon.value == Daemon::Down
            && seen.hosts.now < it.daemon.since + it.longest_grant + NOTICE
    };
    let is_gone = |partner: HostId| {
        partner.index() >= seen.layout.hosts.len()
            || seen.hosts.get(partner).daemon.was(Daemon::Down, from)
            || seen.hosts.are_apart(server, partner, from) && !has_just_died(partner)
    };
    let is_survivor = pair.is_some_and(|pair| {
        pair.len() == 2
            && seen.lists.of(server).is_some_and(|own| own.voters != pair || own.list.is_pair())
            && seen.hosts.get(server).nodes.was(pair, from)
            && pair.without(server).iter().all(is_gone)
    });
    let alone = is_survivor.then(|| HostSet::default().with(server));
    let linked = steady.filter(|host| seen.hosts.are_linked(server, host, from));
    alone.or_else(|| {
        linked
            .iter()
            .map(|second| seen.hosts.clique(second, linked, from))
            .find(|clique| is_majority(*clique))
    })
}

/// A quorum of the voters that the files call for, whichever lists the daemons use.
fn quorum_by_files(seen: &Observer, server: HostId, steady: HostSet, from: Moment) -> Option<HostSet> {
    let membership = &seen.membership;
    (membership.is_one_cluster(from) && membership.stays(server)).then_some(())?;
    let steady = steady.filter(|host| membership.adds_to_majority(host));
    quorum_of(seen, server, (steady, from), membership.settled(), |hosts| membership.is_majority(hosts))
}

/// A quorum of the list that `server` uses. That covers forced quorums, changes under way, and second clusters.
fn quorum_by_list(seen: &Observer, server: HostId, steady: HostSet, from: Moment) -> Option<HostSet> {
    let own = seen.lists.of(server)?;
    own.list.get(own.list.find(seen.layout.address(server))?).filter(|entry| entry.votes && entry.stays)?;
    let takes_part = |host: HostId| {
        let (it, state) = (seen.hosts.get(host), seen.lists.get(host));
        let founds =
            || it.file.new_cluster != Some(false) && it.loaded <= from && it.nodes.value.contains(host);
        state.voters_since <= from
            && !state.has_left
            && seen.lists.of(host).is_some_and(|its| {
                let has_joined = its.list.is_committed() && state.blank_until <= from;
                its.voters == own.voters && its.continues(own) && (has_joined || founds())
            })
    };
    quorum_of(seen, server, (steady.filter(takes_part), from), Some(own.voters), |hosts| {
        hosts.is_majority_of(own.voters)
    })
}

/// The hosts that may have been waiting for another cluster since `from`: for a rival, or without a list for any node of
/// their file.
fn waiting(seen: &Observer, steady: HostSet, from: Moment) -> HostSet {
    steady.filter(|host| {
        let (it, Some(own)) = (seen.hosts.get(host), seen.lists.of(host)) else { return false };
        let was_blank = !own.list.is_committed() || seen.lists.get(host).blank_until > from;
        let former = seen.lists.formerly_active(from).filter(|(other, its)| {
            was_blank && it.nodes.value.contains(*other) || seen.lists.is_rival(its, &it.file)
        });
        seen.lists.active(from).chain(former).any(|(other, its)| {
            !its.continues(own)
                && (own.nodes.contains(other) || its.nodes.contains(host))
                && !seen.hosts.link(host, other).was(Link::Severed, from)
                && (seen.lists.get(host).since > from
                    || !own.list.is_committed()
                    || share_addresses(&it.file, &seen.hosts.get(other).file))
        })
    })
}

/// Whether a partner with another file may have held a part of an address's group since `from`.
/// Without heartbeats that blocks all of it.
fn is_left_to_partner(
    seen: &Observer,
    world: &World<impl Simulated>,
    server: HostId,
    address: IpAddr,
    from: Moment,
) -> bool {
    let file = &seen.hosts.get(server).file;
    (seen.membership.pair(server).without(server) & seen.hosts.everyone()).iter().any(|other| {
        let group = group_of(file, address);
        seen.hosts.are_apart(server, other, world.now())
            && (seen.hosts.get(other).loaded > from
                || group != group_of(&seen.hosts.get(other).file, address))
            && seen
                .addresses(world)
                .any(|(one, it)| group.contains(&one) && (it.value == Holders::One(other) || it.since > from))
    })
}

impl Rule for Served {
    const NAME: &'static str = "availability";
    const PROMISE: &'static str = "A connected majority serves every address it can, within seconds.";

    fn tick(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        let allowance = seen.hosts.reaction() + EXCLUSION;
        let Some(from) = before(world.now(), allowance) else { return Ok(()) };
        // A node cannot vote during its start-up silence.
        let silence = seen.hosts.grant_extension();
        let connected = seen.hosts.steady(from).filter(|host| seen.hosts.get(host).started + silence <= from);
        let waiting = waiting(seen, connected, from);
        // A node that waits passes that on to the others with its list.
        let voters = |host: HostId| seen.lists.of(host).map(|known| known.voters);
        let is_warned = |host: HostId, by: HostId| {
            voters(by) == voters(host) && !seen.hosts.link(host, by).was(Link::Severed, from)
        };
        let steady = connected.filter(|host| !waiting.iter().any(|by| is_warned(host, by)));
        let steady = steady.filter(|host| !may_wait_for_founders(seen, host, from));
        let quorum = |server: HostId| {
            seen.hosts.get(server).nodes.value.contains(server).then_some(())?;
            quorum_by_files(seen, server, steady, from).or_else(|| quorum_by_list(seen, server, steady, from))
        };
        // The share that is checked is measured against the plainest reading: a connected majority of some file's nodes.
        let has_majority = |host: HostId| {
            let nodes = seen.hosts.get(host).nodes.value;
            let readers = connected.filter(|other| seen.hosts.get(other).nodes.was(nodes, from));
            quorum_of(seen, host, (readers, from), None, |hosts| hosts.is_majority_of(nodes)).is_some()
        };
        // An unrelated cluster is checked too, but does not count.
        let is_main =
            |host: HostId| share_addresses(&seen.hosts.get(host).file, &seen.layout.files[host.index()]);
        let is_checked = steady.filter(is_main).iter().any(|server| quorum(server).is_some());
        if is_checked || connected.filter(is_main).iter().any(has_majority) {
            self.coverage.count(is_checked);
        }
        self.looked += u64::from(is_checked);
        let unserved = || seen.addresses(world).filter(|(_, holders)| holders.was(Holders::None, from));
        if unserved().next().is_none() {
            return Ok(());
        }
        for server in steady.iter().filter(|host| seen.can_serve(*host, from)) {
            let (it, Some(quorum)) = (seen.hosts.get(server), quorum(server)) else { continue };
            let can_serve = |address| {
                it.file.addresses.iter().any(|one| one.address == address)
                    && Demands::of(seen, &it.file, address).permit(server, from)
                    && !is_left_to_partner(seen, world, server, address, from)
                    && !must_wait(seen, world, server, address, from)
            };
            if let Some((address, _)) = unserved().find(|(address, _)| can_serve(*address)) {
                let quorum = hosts_in_sentence(&quorum.iter().collect::<Vec<_>>());
                let what = format!(
                    "{address} has been on no host for {allowance}, although {server} can serve it and has a quorum: {quorum}"
                );
                return Err(Violation::liveness("served-by-majority", what));
            }
        }
        Ok(())
    }

    fn looked(&self) -> u64 {
        self.looked
    }

    fn coverage(&self) -> Option<(&'static str, Coverage)> {
        Some(("served-by-majority", self.coverage))
    }
}
