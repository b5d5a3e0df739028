//! Beacons say what is true, are sent when they are due, and not more often.

use std::net::IpAddr;

use standin_base::time::Duration;
use standin_cluster::Cluster;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

use super::wire::{PERIOD, REPEAT, RIVAL_SILENCE, SLACK, Wire, at_least, at_most, earlier};
use super::{ANSWERED, BOUNDED, BROADCAST, REGULAR, TRUE, require};
use crate::beacons::capture::{HEARS_PARTNER, LATE, MAJORITY, Mark, PAIRED, PING, REPLY, Round};
use crate::check::Verdict;
use crate::check::observe::client_link::{NOTICE, Passage};
use crate::check::observe::faults;
use crate::check::observe::observer::{Daemon, Holders};
use crate::daemon::{RunsCluster as _, Simulated, daemon};
use crate::provider;

/// The longest interval between heartbeats.
const HEARTBEAT: Duration = Duration::from_millis(115);
/// By then a burst of pings has ended.
const QUIET: Duration = Duration::from_millis(3_500);
/// For so long after its last beacon, a node of another cluster gets a copy of each broadcast.
const RIVAL_COPIES: Duration = Duration::from_secs(3);
/// A node that a burst leaves on the smaller side needs this much longer to repeat the bursts of its old losses.
const RECHECK: Duration = Duration::from_millis(1_500);

impl<M: Simulated> Wire<'_, M> {
    /// Checks the header of a steady daemon's round.
    pub(super) fn check_header(&self, host: HostId, it: &Round) -> Verdict {
        let (seen, at) = (self.seen, it.at);
        let says = |holds, field: &str| {
            require(holds, TRUE, host, format_args!("has sent a beacon with a wrong {field} at {at}"))
        };
        let Some(known) = seen.lists.of(host) else { return Ok(()) };
        says(it.sender == seen.layout.address(host), "node address")?;
        says(!it.has(LATE) || !self.is_steady(host, earlier(at, NOTICE.times(2))), "flag `late`")?;
        says(!it.has(PAIRED) || known.voters.len() == 2, "flag `in a pair`")?;
        says(!it.has(MAJORITY) || known.needs_majority() || !known.voters.contains(host), "flag `majority`")?;
        says(it.founded == known.list.founded().unwrap_or(0), "founding time")?;
        says(it.version == (known.list.version.term.number, known.list.version.number), "list version")?;
        let Some(other) = self.partner(host, it).filter(|_| !it.sections.is_empty()) else { return Ok(()) };
        let is_true = if it.has(HEARS_PARTNER) {
            let from = earlier(at, at_most(it.grant));
            let is_deaf = seen.hosts.get(other).daemon.was(Daemon::Down, from)
                || !faults::receives_beacons(self.world, host, self.interface(host, it.port));
            !(is_deaf && self.is_steady(host, from) && seen.client_link.is_prompt(from))
        } else {
            let from = earlier(at, at_least(it.grant));
            self.heard((other, from), (host, it.port, at), |one| one.list_name == it.list_name).is_none()
        };
        says(is_true, "flag `hears its partner`")?;
        // Every round also goes to the hardware address of a partner that is heard.
        let is_direct =
            || self.sent(host, at).any(|one| (one.at, one.port) == (at, it.port) && one.to.is_some());
        says(!it.has(HEARS_PARTNER) || is_direct(), "destination")
    }

    /// Each node replies to a ping, and a holder answers at once if its address is asked for.
    pub(super) fn check_answers(&self, host: HostId, it: &Round) -> Verdict {
        let (at, asks) = (it.at, it.marked(Mark::Asked).next().is_some());
        if !asks && !it.has(PING) {
            return Ok(());
        }
        for other in self.seen.hosts.running.without(host).iter() {
            let arrival =
                self.ports(other).find_map(|port| Some((port, self.read_by(host, it, other, port)?)));
            let Some((port, by)) = arrival else { continue };
            let answers = |by| self.sent(other, at).filter(move |one| one.port == port && one.at <= by);
            // Replies to one node are limited, but one goes to all every 50 ms.
            let has_replied = || {
                answers(by).any(|one| one.has(REPLY))
                    || self.sent(other, earlier(at, NOTICE)).any(|one| one.has(REPLY) && one.to.is_none())
            };
            let holds = !it.has(PING) || !self.share_list(host, other) || has_replied();
            require(holds, ANSWERED, other, format_args!("has not replied to the ping of {host} at {at}"))?;
            let mut served = self.served(other, at).filter(|one| it.marks(Mark::Asked, *one));
            if asks && let Some(address) = served.next() {
                let holds =
                    answers(by + REPEAT.times(2)).any(|one| one.to.is_none() && one.blocks(&[address]));
                let what = format_args!("has not answered {host}, which asked for {address} at {at}");
                require(holds, ANSWERED, other, what)?;
            }
        }
        Ok(())
    }

    /// The addresses that a host's kernel has had since `from`, and that are not leaving.
    fn served(&self, host: HostId, from: Moment) -> impl Iterator<Item = IpAddr> {
        let (world, mut assigned) = (self.world, None::<Vec<IpAddr>>);
        // An address that waits for its units to stop may be assigned again meanwhile.
        let applies = self.has_lease(host, from) && self.seen.hosts.unit_delay == Duration::ZERO;
        let held =
            self.seen.addresses(world).filter(move |(_, it)| applies && it.was(Holders::One(host), from));
        held.map(|(address, _)| address).filter(move |address| {
            let all =
                || world.host(host).cluster().into_iter().flat_map(Cluster::assigned_addresses).collect();
            assigned.get_or_insert_with(all).binary_search(address).is_ok()
                && !world.is_added_by_hand(host, *address)
                && self.logged[host.index()].acquiring <= Some(from)
        })
    }

    /// Checks the last second of a steady daemon's beacons on one port.
    pub(super) fn check_period(&self, host: HostId, port: usize) -> Verdict {
        let (seen, from) = (self.seen, self.ago(PERIOD));
        let mut own = self.sent(host, from).filter(|it| it.port == port && !it.has(REPLY));
        if self.only_votes(host) {
            return require(
                own.next().is_none(),
                BOUNDED,
                host,
                format_args!("only votes, but does not only reply"),
            );
        }
        let is_regular = own.any(|it| it.has(PING) && it.to.is_none());
        require(is_regular, REGULAR, host, format_args!("has broadcast no ping since {from}"))?;
        let last = self.listings(host, port, from).next();
        for address in self.served(host, from) {
            let is_listed = self.listings(host, port, from).any(|it| it.marks(Mark::Held, address));
            require(is_listed, TRUE, host, format_args!("serves {address}, but its beacons omit that"))?;
            let is_recent = last.is_none_or(|it| !it.has(PAIRED) || it.at >= self.ago(HEARTBEAT));
            require(
                is_recent,
                REGULAR,
                host,
                format_args!("holds {address} in a pair, and has skipped a beacon"),
            )?;
        }
        if let Some(last) = last {
            self.check_marks(host, last)?;
        }
        let reaches = |other| self.works(host, port) && seen.client_link.connects(host, other, from);
        let reaches_all = seen.hosts.running.without(host).iter().all(reaches);
        let quiet = self.ago(if reaches_all { QUIET } else { QUIET + RECHECK });
        if seen.changed.max(seen.stepped) <= quiet { self.check_rate(host, port) } else { Ok(()) }
    }

    fn check_marks(&self, host: HostId, it: &Round) -> Verdict {
        let (seen, at, from) = (self.seen, it.at, earlier(it.at, NOTICE.times(5)));
        if !self.is_steady(host, from) || !self.has_lease(host, from) {
            return Ok(());
        }
        let says = |holds, address: IpAddr, what: &str| {
            require(holds, TRUE, host, format_args!("has marked {address} {what} at {at}"))
        };
        let is_peer = |other: &HostId| {
            self.share_list(host, *other)
                && self.is_steady(*other, from)
                && (*other == host || seen.is_undisturbed(earlier(from, QUIET)))
        };
        if it.marked(Mark::Asked).next().is_some() {
            for address in
                seen.hosts.running.iter().filter(is_peer).flat_map(|other| self.served(other, from))
            {
                says(!it.marks(Mark::Asked, address), address, "as asked, although its cluster serves it,")?;
            }
        }
        let (here, Some(horizon)) = (seen.hosts.get(host), seen.horizon(at)) else { return Ok(()) };
        let is_plain = seen.changed <= from
            && !self.world.host(host).has_jobs()
            && seen.is_eligible(host, horizon)
            && provider::claimed(&here.file).next().is_none();
        for (mark, age, all) in &it.sections {
            for &address in all.iter().filter(|_| *mark == Mark::Held && is_plain) {
                // A node with kept sockets first asks its peers, for up to 0.1 s.
                let is_new = || {
                    let since = earlier(at, NOTICE + SLACK);
                    let last = self.sent(host, Moment::START).find(|old| old.at <= since);
                    age.0 == 0 && last.is_none_or(|old| !old.marks(Mark::Held, address))
                };
                says(
                    self.world.host(host).kernel.holds(address) || is_new(),
                    address,
                    "as held, which its kernel lacks,",
                )?;
                says(
                    daemon(self.world, host).is_none_or(|(_, uptime)| age.0 <= uptime.0),
                    address,
                    "as older than its daemon",
                )?;
            }
            if let Some(&address) = all.first().filter(|_| *mark == Mark::Held && is_plain && it.has(PAIRED))
            {
                let was_paired =
                    self.listings(host, it.port, earlier(from, HEARTBEAT)).all(|one| one.has(PAIRED));
                let is_aged =
                    !was_paired || seen.hosts.unit_delay > Duration::ZERO || *age + SLACK >= NOTICE.times(3);
                says(is_aged, address, "with too low an age")?;
            } else if let Some(&address) =
                all.first().filter(|_| *mark == Mark::Standby && self.is_steady(host, horizon))
            {
                says(
                    seen.obstacle(host, horizon).is_none(),
                    address,
                    "as standby, although it cannot serve,",
                )?;
            }
        }
        Ok(())
    }

    /// Whether the last beacon of a cluster that is gone may still have counted at `at`. Nodes ask again before it expires.
    fn may_miss_rival(&self, at: Moment) -> bool {
        let (seen, grant) = (self.seen, self.logged.iter().map(|it| it.grant).max().unwrap_or_default());
        let lists = self.world.members().map(|host| seen.lists.get(host).since);
        at <= lists.fold(seen.changed.max(seen.stepped), Moment::max) + at_most(grant + RIVAL_SILENCE)
    }

    /// While nothing happens, a node sends one broadcast a second and its replies, and in a pair a round with each heartbeat.
    fn check_rate(&self, host: HostId, port: usize) -> Verdict {
        let (seen, quiet, from) = (self.seen, self.ago(QUIET), self.ago(at_least(BROADCAST)));
        let is_calm = |other: HostId| {
            self.share_list(host, other)
                && self.has_lease(other, quiet)
                && self.is_steady(other, quiet)
                && self.logged[other.index()].acquiring <= Some(quiet)
                && !self.world.host(other).has_jobs()
                && seen.hosts.running.iter().all(|third| {
                    matches!(seen.client_link.passage(other, third).value, Passage::Clear | Passage::Closed)
                })
        };
        if !seen.hosts.are_well
            || !seen.client_link.is_prompt(quiet)
            || !seen.hosts.running.iter().all(is_calm)
        {
            return Ok(());
        }
        let mut listings = self.listings(host, port, self.ago(PERIOD.times(2)));
        let last = listings.next();
        if last.is_some_and(|it| it.marked(Mark::Asked).next().is_some()) && self.may_miss_rival(from) {
            return Ok(());
        }
        let is_like = |one: &Round, other: &Round| {
            // An address loses its age while its claim is repeated.
            let [one, other] = [one, other]
                .map(|round| round.sections.iter().map(|(mark, age, all)| (mark, age.0 > 0, all)));
            one.eq(other)
        };
        if last.is_some_and(|last| !listings.all(|it| is_like(it, last)))
            || seen.hosts.long_timing > Duration::ZERO
        {
            return Ok(());
        }
        let count =
            |kind: fn(&Round) -> bool| self.sent(host, from).filter(|it| it.port == port && kind(it)).count();
        let heard =
            seen.hosts.running.without(host).iter().flat_map(|other| self.sent(other, earlier(from, SLACK)));
        let heartbeats = (BROADCAST.0 / seen.hosts.get(host).file.timing.timing().heartbeat.0) as usize;
        let is_together = seen
            .hosts
            .running
            .without(host)
            .iter()
            .any(|other| seen.client_link.connects(host, other, quiet));
        let is_paired = count(|it| it.has(PAIRED)) > 0;
        let is_copy = |it: &&Round| {
            let was_heard =
                |other: HostId| it.at <= seen.hosts.get(other).daemon.since + at_most(RIVAL_COPIES);
            let stopped = seen.hosts.everyone().filter(|other| !seen.hosts.running.contains(other));
            it.port == port && it.to.is_some() && !it.has(REPLY) && stopped.iter().any(was_heard)
        };
        let copies = if is_paired { 0 } else { self.sent(host, from).filter(is_copy).count() };
        for (what, sent, limit) in [
            ("pings", count(|it| it.has(PING) && !it.has(REPLY)), 1),
            ("replies", count(|it| it.has(REPLY)), heard.filter(|it| it.has(PING)).count()),
            ("rounds", count(|it| !it.has(REPLY)) - copies, if is_paired { 2 * heartbeats + 2 } else { 2 }),
            (
                "broadcasts",
                if is_together && self.works(host, port) { count(|it| it.to.is_none()) } else { 0 },
                2,
            ),
        ] {
            require(
                sent <= limit,
                BOUNDED,
                host,
                format_args!("has sent {sent} {what} within a second of calm"),
            )?;
        }
        Ok(())
    }
}
