//! A node waits for its partner and for other clusters as long as the manual says, and no longer.

use std::net::IpAddr;
use std::rc::Rc;

use standin_base::time::Duration;
use standin_leases::timing::Timing;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

use super::super::address_checks::Demands;
use super::wire::{PERIOD, REPEAT, SLACK, Wire, at_least, at_most, earlier};
use super::{RIVAL_WAITS, STAYS, TAKES_OVER, WAITS, require};
use crate::beacons::capture::{KEPT, Mark, PAIRED, Round};
use crate::check::Verdict;
use crate::check::observe::client_link::NOTICE;
use crate::check::observe::never_passed::must_wait;
use crate::check::observe::observer::{Daemon, Holders, Link};
use crate::daemon::Simulated;
use crate::options::group_of;
use crate::provider;

/// The time to assign an address that has become free, and to send the beacon that says so.
const TAKEOVER: Duration = Duration::from_millis(40);

impl<M: Simulated> Wire<'_, M> {
    /// A daemon begins to add an address.
    pub(super) fn check_acquisition(&self, host: HostId, address: IpAddr) -> Verdict {
        let (seen, now, here) = (self.seen, self.world.now(), self.seen.hosts.get(host));
        if here.loaded > here.started.max(self.ago(at_least(NOTICE)))
            && here.daemon.was(Daemon::Running, self.ago(PERIOD))
        {
            let is_new = here.previous_file.addresses.iter().all(|one| one.address != address)
                && seen
                    .addresses(self.world)
                    .any(|(one, it)| one == address && it.was(Holders::None, here.loaded))
                && self.logged.iter().all(|it| it.acquiring < Some(self.ago(PERIOD)));
            let asks = is_new && self.sent(host, here.loaded).any(|it| it.marks(Mark::Asked, address));
            require(
                !asks,
                RIVAL_WAITS,
                host,
                format_args!("acquires {address} before it has asked for {NOTICE}"),
            )?;
        }
        let Some(port) = self.ports(host).last().filter(|_| self.is_steady(host, self.ago(REPEAT))) else {
            return Ok(());
        };
        let before = || self.listings(host, port, self.ago(PERIOD)).filter(|it| it.at < now);
        let Some(last) = before().next().filter(|it| !it.marks(Mark::Held, address)) else { return Ok(()) };
        let waits = |holds, invariant, why: &str| {
            require(holds, invariant, host, format_args!("acquires {address} {why}"))
        };
        // Otherwise the leader may act on an offer that has been withdrawn.
        let is_prompt = |node| {
            self.is_steady(node, self.ago(PERIOD))
                && seen.hosts.link(host, node).was(Link::Clear, self.ago(PERIOD))
        };
        if last.marks(Mark::Asked, address)
            && seen.lists.of(host).is_some_and(|it| (it.nodes & seen.hosts.everyone()).iter().all(is_prompt))
        {
            let rival = self.rival(host, last, address, self.ago(NOTICE.times(3)));
            waits(rival.is_none(), RIVAL_WAITS, "too soon after another cluster's beacon")?;
        }
        let Some(other) = self.partner(host, last) else { return Ok(()) };
        let from = self.ago(here.longest_grant + REPEAT);
        let lacks_consent = seen.hosts.are_apart(host, other, from) && self.echoes(other)
            || seen.hosts.get(other).daemon.was(Daemon::Down, from);
        if !lacks_consent || before().any(|it| !it.has(PAIRED) || it.grant != last.grant) {
            return Ok(());
        }
        let lease = here.file.timing.timing().lease.min(last.grant);
        let listened = now.since(here.started.max(seen.client_link.carrier_since(host, port)));
        waits(listened >= at_least(lease), WAITS, "without having listened for one grant")?;

        let began = self.ago(at_least(NOTICE.min(Duration(NOTICE.0 * lease.0 / Timing::NORMAL.lease.0))));
        if self.is_steady(host, earlier(began, REPEAT)) && seen.hosts.long_timing == Duration::ZERO {
            // To hold an address is notice too: a node may get it back while it is still releasing it.
            let claims = |it: &&Round| it.marks(Mark::Wanted, address) || it.marks(Mark::Held, address);
            let wanted = || before().take_while(claims);
            waits(wanted().any(|it| it.at <= began), WAITS, "without consent or notice")?;
            let mut gaps = wanted().zip(wanted().skip(1)).map(|(next, it)| next.at.since(it.at));
            let repeats = gaps.any(|gap| gap <= at_most(REPEAT));
            waits(repeats, WAITS, "without having repeated its notice")?;
        }
        let group = group_of(&here.file, address);
        let blocks = |it: &Round| it.at > self.ago(at_least(it.grant.min(last.grant))) && it.blocks(&group);
        let block = self.heard((other, self.ago(last.grant)), (host, port, self.ago(REPEAT)), blocks);
        waits(block.is_none(), WAITS, "within a grant of its partner's beacon")
    }

    /// A node stops wanting an address when it hears a holder, or a want of a lower node address.
    pub(super) fn check_wants(&self, host: HostId, it: &Round) -> Verdict {
        let Some((&address, other)) =
            it.unassigned.first().and_then(|one| Some((one, self.partner(host, it)?)))
        else {
            return Ok(());
        };
        let objects = |one: &Round| {
            one.marks(Mark::Held, address) || one.sender < it.sender && one.marks(Mark::Wanted, address)
        };
        let from = earlier(it.at, Duration(it.grant.0 / 2));
        let defers = self.heard((other, from), (host, it.port, it.at), objects).is_none()
            || self.sent(host, earlier(from, PERIOD)).any(|one| !one.has(PAIRED) || one.grant != it.grant);
        require(
            defers,
            WAITS,
            host,
            format_args!("wants {address} at {}, although {other} has objected", it.at),
        )
    }

    /// If both nodes hold an address, the lower node address yields only to one that has held it for a grant longer.
    pub(super) fn check_yielding(&self, host: HostId, address: IpAddr) -> Verdict {
        let (seen, now) = (self.seen, self.world.now());
        let began = |it: &Round| {
            let (_, age, _) = it.sections.iter().find(|(_, age, all)| age.0 > 0 && all.contains(&address))?;
            Some(earlier(it.at, *age))
        };
        let Some((own, from)) =
            self.listings(host, 0, self.ago(PERIOD)).find(|it| it.at < now).zip(seen.horizon(now))
        else {
            return Ok(());
        };
        let Some((other, since)) = self.partner(host, own).zip(began(own)) else { return Ok(()) };
        let is_junior = |it: &Round| {
            own.sender < it.sender && began(it).is_some_and(|at| at + Duration(own.grant.0 / 2) > since)
        };
        let must_keep = self.listings(other, 0, from).map(is_junior).min() == Some(true)
            && [host, other].iter().all(|it| {
                seen.hosts.get(*it).daemon.was(Daemon::Running, from) && seen.is_eligible(*it, from)
            })
            && seen.client_link.is_prompt(from)
            && !seen.drills.may_yield(self.world, host, &[address], from)
            && group_of(&seen.hosts.get(host).file, address).len() == 1;
        require(
            !must_keep,
            STAYS,
            host,
            format_args!("yields {address} to {other}, which has not held it for longer"),
        )
    }

    /// Since when a host that is able to serve, and is not being removed, has had no heartbeat of its partner.
    fn alone_since(&self, host: HostId, other: HostId, from: Moment) -> Option<Moment> {
        let (seen, link) = (self.seen, self.seen.hosts.link(host, other));
        let (here, there) = (seen.hosts.get(host), seen.hosts.get(other));
        let since = match (link.value, there.daemon.value) {
            (Link::Clear, Daemon::Down) if link.since <= from => there.daemon.since,
            // Heartbeats may have been under way.
            (Link::Severed, _) => link.since + PERIOD,
            _ => return None,
        };
        // Until it stopped, any third daemon may have been serving under another node list.
        let was_down = |third: HostId| seen.hosts.get(third).daemon.was(Daemon::Down, from);
        let applies = self.is_steady(host, from)
            && here.nodes.value.contains(host)
            && self.has_lease(host, from)
            && seen.is_eligible(host, from)
            && seen.membership.is_one_cluster(from)
            && seen.hosts.everyone().without(host).without(other).iter().all(was_down)
            && seen.client_link.is_prompt(from)
            && !seen.may_be_paused(seen.hosts.everyone(), from)
            && Rc::ptr_eq(&here.file, &there.file)
            && there.loaded <= from
            && provider::claimed(&here.file).next().is_none();
        applies.then_some(since)
    }

    /// Without its partner's heartbeats, a node holds each address that no beacon blocks, and stands by for the others.
    pub(super) fn check_takeover(&self, host: HostId, it: &Round) -> Verdict {
        let (seen, file) = (self.seen, &self.seen.hosts.get(host).file);
        let Some((other, from)) = self.partner(host, it).zip(seen.horizon(it.at)) else { return Ok(()) };
        let Some(since) = self.alone_since(host, other, from) else { return Ok(()) };
        let longest = seen.hosts.longest_grant([host, other]);
        let stated = self.sent(other, Moment::START).map(|one| one.grant).max();
        let grant =
            stated.filter(|_| seen.client_link.has_carrier(other, 0)).unwrap_or(longest).max(it.grant);
        let free = earlier(it.at, at_most(grant) + TAKEOVER + SLACK);
        // After any reload a node asks for its open addresses again, and only then gives notice.
        let asks = self.logged[host.index()].reloaded > Some(earlier(it.at, NOTICE.times(3)));
        if asks || since > free || free < self.ago(KEPT) {
            return Ok(());
        }
        let unheld = file.addresses.iter().map(|one| one.address).filter(|one| !it.marks(Mark::Held, *one));
        for address in unheld.take(2).filter(|one| Demands::of(seen, file, *one).are_met(host, from)) {
            let group = group_of(file, address);
            let is_blocked = self.sent(other, free).any(|one| one.blocks(&group))
                || must_wait(seen, self.world, host, address, free);
            let is_ready = it.marks(Mark::Standby, address) || it.marks(Mark::Wanted, address);
            let what = if is_blocked { "stand by for" } else { "hold" };
            let what = format_args!("does not {what} {address} at {}, although it has lost {other}", it.at);
            require(is_blocked && is_ready, TAKES_OVER, host, what)?;
        }
        Ok(())
    }
}
