//! The status shows what beacons reveal, and nothing else: reached nodes, silent links, unheard holders and other clusters.

use std::collections::BTreeMap;

use standin_cluster::{Status, Warning};
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

use super::wire::{PERIOD, RIVAL_SILENCE, Wire, at_least, at_most, earlier};
use super::{FAILS_OVER, SHOWN, STATUS_LAG, require};
use crate::beacons::capture::{KEPT, Mark, Round};
use crate::check::Verdict;
use crate::check::observe::client_link::{NOTICE, Passage};
use crate::check::observe::observer::{Daemon, Holders, Link};
use crate::daemon::Simulated;
use crate::host;
use crate::options::limits_nodes;

/// When the status of a host last showed that one of its ports reaches another host.
pub(super) type Reached = BTreeMap<(HostId, usize, HostId), Moment>;

fn shows(holds: bool, host: HostId, what: std::fmt::Arguments<'_>) -> Verdict {
    require(holds, SHOWN, host, format_args!("has a status that {what}"))
}

impl<M: Simulated> Wire<'_, M> {
    pub(super) fn check_status(&self, host: HostId, status: &Status, reached: &mut Reached) -> Verdict {
        self.check_reaches(host, status, reached)?;
        self.check_silence(host, status, reached)?;
        let last =
            self.ports(host).last().and_then(|port| self.listings(host, port, self.ago(PERIOD)).next());
        last.map_or(Ok(()), |last| self.check_holders(host, status, last))
    }

    /// Whether no ping on a port has had a reply from another host for as long as the status may lag.
    fn is_silent(&self, host: HostId, port: usize, other: HostId) -> bool {
        let (link, from) = (&self.seen.client_link, self.ago(STATUS_LAG));
        // A host without floating addresses counts as closed, but still replies if a node address of its own is on the link.
        let its_file = &self.seen.hosts.get(other).file;
        let may_reply = its_file.beacons && its_file.addresses.is_empty();
        let is_closed = link.passage(host, other).was(Passage::Closed, from)
            && !may_reply
            && self.seen.hosts.get(other).daemon.since <= from;
        (is_closed || !self.works(host, port) || self.seen.hosts.get(other).daemon.was(Daemon::Down, from))
            && self.is_steady(host, from)
            && link.is_prompt(from)
            && self.is_unique(other)
            && self.logged[other.index()].lagged < Some(from)
    }

    fn check_reaches(&self, host: HostId, status: &Status, reached: &mut Reached) -> Verdict {
        let (seen, from) = (self.seen, self.ago(PERIOD + NOTICE.times(5)));
        for port in self.ports(host).filter(|_| !self.only_votes(host)) {
            let name = self.interface(host, port);
            let Some(shown) = status.beacons.iter().find(|it| it.interface == *name && it.problem.is_none())
            else {
                return shows(false, host, format_args!("omits the beacons on {name}"));
            };
            for node in &status.nodes {
                let Some(other) = seen.layout.host_at(node.address) else { continue };
                if shown.reaches.contains(&node.number) {
                    let is_true = other != host && !self.is_silent(host, port, other);
                    shows(is_true, host, format_args!("says that beacons on {name} reach {other}"))?;
                    reached.insert((host, port, other), self.world.now());
                } else {
                    // A damaged heartbeat may say that its sender has no beacons.
                    let link = seen.hosts.link(host, other);
                    let passes = link.value != Link::Impaired
                        && link.since <= from
                        && seen.client_link.connects(host, other, from)
                        && [host, other].iter().all(|it| self.is_steady(*it, from))
                        && self.share_list(host, other)
                        && self.works(host, port)
                        && (node.up
                            || link.value == Link::Severed
                                && seen.client_link.is_prompt(from)
                                && self.has_lease(other, from)
                                && !self.only_votes(other)
                                && seen.hosts.longest_grant([host, other]) < PERIOD);
                    shows(!passes, host, format_args!("denies that beacons on {name} reach {other}"))?;
                }
            }
        }
        Ok(())
    }

    /// Every node warns of a link that has fallen silent between any two, unless one of them reports a problem with it.
    fn check_silence(&self, host: HostId, status: &Status, reached: &Reached) -> Verdict {
        let (seen, from) = (self.seen, self.ago(STATUS_LAG));
        let Some((nodes, file)) = seen.agreed(earlier(from, STATUS_LAG)) else { return Ok(()) };
        if !nodes.contains(host) || !nodes.iter().all(|it| self.is_steady(it, from)) {
            return Ok(());
        }
        let mut warns = false;
        for warning in &status.warnings {
            if let Warning::LinkSilent { node, interface } = warning
                && let Some(lost) = seen.layout.host_at(node.address)
            {
                warns = true;
                let reaches = |it| {
                    seen.client_link.connects(it, lost, from)
                        && self.ports(it).all(|port| self.works(it, port))
                };
                shows(
                    !nodes.without(lost).iter().all(reaches),
                    host,
                    format_args!("calls {lost} silent on {interface}"),
                )?;
            }
        }
        if !file.beacons || seen.layout.has_path_on_client_link(file) || limits_nodes(file) {
            return Ok(());
        }
        let problems = |host: HostId| {
            let node = status.nodes.iter().filter(move |it| it.address == seen.layout.address(host));
            node.flat_map(|it| &it.interfaces).filter(|it| !it.up || it.problem.is_some()).count()
        };
        for (&(one, port, other), &at) in reached {
            let has_run = |host: HostId| {
                let it = seen.hosts.get(host);
                // While a daemon has no interface, only its predecessor can have been reached.
                nodes.contains(host)
                    && it.daemon.since.max(it.loaded).max(seen.lists.get(host).since) < at
                    && it.eligibility.awaits_network.was(false, at)
                    && host::has_interface(&seen.layout, self.world, host)
            };
            if seen.hosts.link(one, other).since + PERIOD > at
                || !self.is_silent(one, port, other)
                || !has_run(one)
                || !has_run(other)
                || problems(one) + problems(other) > 0
            {
                continue;
            }
            let is_exact = |it: &Warning| {
                matches!(it, Warning::LinkSilent { node, interface }
                    if node.address == seen.layout.address(other) && interface == self.interface(host, port))
            };
            let warns = if one == host { status.warnings.iter().any(is_exact) } else { warns };
            shows(warns, host, format_args!("does not warn that {one} has lost the beacons of {other}"))?;
            let has_better = |better| self.works(one, better) && seen.client_link.connects(one, other, from);
            let is_cut_off = one == host
                && seen.layout.lacks_gateway
                && self.ports(one).any(has_better)
                && file.addresses.iter().any(|it| it.links.is_empty());
            require(
                !is_cut_off,
                FAILS_OVER,
                host,
                format_args!("does not prefer its interface that still reaches {other}"),
            )?;
        }
        Ok(())
    }

    /// Holders that are known only by their beacons: the partner, and the nodes of other clusters.
    fn check_holders(&self, host: HostId, status: &Status, own: &Round) -> Verdict {
        let (seen, now, from) = (self.seen, self.world.now(), self.ago(PERIOD));
        let partner =
            self.partner(host, own).filter(|it| seen.hosts.link(host, *it).was(Link::Severed, from));
        if let Some(other) =
            partner.filter(|_| seen.client_link.is_prompt(from) && self.is_steady(host, from))
            && let Some(node) =
                status.nodes.iter().find(|it| it.address == seen.layout.address(other) && !it.up)
            && let grant = seen.hosts.longest_grant([host, other])
            && seen.hosts.link(host, other).since + grant <= from
        {
            let recent =
                |it: &Round| !it.sections.is_empty() && it.at > self.ago(at_least(it.grant.min(own.grant)));
            let last = self.heard((other, from), (host, own.port, now), recent);
            for (address, holders) in
                seen.addresses(self.world).filter(|(one, _)| own.marks(Mark::Standby, *one))
            {
                let is_shown =
                    status.addresses.iter().any(|it| it.address == address && it.node == Some(node.number));
                let serves =
                    |it: &Round| it.sections.iter().any(|(_, age, all)| age.0 > 0 && all.contains(&address));
                let is_known = last.is_some_and(serves)
                    && holders.was(Holders::One(other), from)
                    && self.listings(other, own.port, from).all(serves)
                    && seen.hosts.get(other).stopping.is_none()
                    && seen.hosts.get(other).started + PERIOD < seen.hosts.link(host, other).since;
                shows(is_shown || !is_known, host, format_args!("omits that {other} serves {address}"))?;
            }
            let from = self.ago(at_most(grant.max(self.logged[other.index()].grant)));
            for one in status.addresses.iter().filter(|it| it.node == Some(node.number)) {
                let is_heard = seen.hosts.get(other).started >= from
                    || !self.is_steady(host, from)
                    || !seen.client_link.is_prompt(from)
                    || self.sent(other, from).any(|it| it.marks(Mark::Held, one.address));
                shows(is_heard, host, format_args!("has {} on {other}, whose beacons omit it", one.address))?;
            }
        }
        self.check_rivals(host, status, own)
    }

    fn check_rivals(&self, host: HostId, status: &Status, own: &Round) -> Verdict {
        let (seen, from, mut warns) = (self.seen, self.ago(KEPT), false);
        for warning in &status.warnings {
            let Warning::OtherCluster { holder, addresses } = warning else { continue };
            warns = true;
            let is_captured = |it: &HostId| {
                seen.hosts.get(*it).started < from
                    && self.is_unique(*it)
                    && seen.hosts.get(*it).longest_grant < STATUS_LAG
            };
            if let Some(other) = seen.layout.host_at(*holder).filter(is_captured)
                && seen.hosts.get(host).daemon.was(Daemon::Running, from)
                && seen.client_link.is_prompt(from)
            {
                let recent = || {
                    self.sent(other, from)
                        .filter(|it| it.at >= self.ago(at_most(it.grant + RIVAL_SILENCE + NOTICE)))
                };
                // A node of a pair lists an address as wanted while its units stop.
                let has_units = seen.hosts.get(other).file.addresses.iter().any(|one| !one.units.is_empty());
                let names =
                    |it: &Round, one| it.marks(Mark::Held, one) || has_units && it.marks(Mark::Wanted, one);
                let is_true = addresses.iter().all(|one| recent().any(|it| names(it, *one)));
                shows(is_true, host, format_args!("says that {other} still serves for another cluster"))?;
            }
        }
        let from = self.ago(PERIOD + NOTICE);
        if let Some(address) = own.marked(Mark::Asked).next()
            && status.majority == Some(true)
            && self.has_lease(host, from)
            && let Some(rival) = self.rival(host, own, address, from)
        {
            shows(
                warns,
                host,
                format_args!("omits that {} serves {address} for another cluster", rival.sender),
            )?;
            let is_logged = self.logged[host.index()].other_cluster >= Some(seen.hosts.get(host).started);
            require(is_logged, SHOWN, host, format_args!("has not logged the other cluster"))?;
        }
        Ok(())
    }
}
