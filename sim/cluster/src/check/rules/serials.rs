//! Each acquisition of an address gets a higher serial than the last, and its routes get the matching metric.
//!
//! The exceptions are those of the manual: a split brain or a second cluster; wrong clocks; a restart with a stored serial that
//! is behind because the disk has failed; and the nodes of a pair that serve in turn without meeting. An exception lasts until
//! all nodes have run together again.

use std::collections::BTreeMap;
use std::net::IpAddr;

use standin_base::time::Duration;
use standin_cluster::{Cluster, Notice};
use standin_sim_engine::check::Violation;
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

use crate::check::observe::observer::{Daemon, Holders, Observer};
use crate::check::observe::timeline::Lingering;
use crate::check::{Rule, Verdict};
use crate::daemon::{RunsCluster as _, Simulated};
use crate::host;

/// How many numbers a stored serial covers.
const RESERVE: u64 = 100;
/// How many numbers the survivor of a lost majority may have missed.
const MISSED_MAX: u64 = 100_000;
/// The metric of serial 0.
const METRIC_MAX: u64 = 4_278_190_079;
/// The observer needs this long to notice a second cluster.
const VERDICT_DELAY: Duration = Duration::from_millis(500);

/// A serial, the daemon that has used it, and when.
#[derive(Clone, Copy, Debug)]
struct Use {
    serial: u64,
    host: HostId,
    started: Moment,
    at: Moment,
}

#[derive(Clone, Debug, Default)]
struct HostState {
    life: u32,

    list_replacements: u32,
    /// Its disk has failed since all nodes last ran together.
    disk_failed: bool,
    /// The serials of its present daemon.
    serials: BTreeMap<IpAddr, u64>,
}

#[derive(Default)]
pub(super) struct Serials {
    hosts: Vec<HostState>,
    last: BTreeMap<IpAddr, Use>,
    highest: u64,
    forces: u32,
    /// A node has restarted with a failed disk, which covers no more than this.
    covered: Option<u64>,
    exception: Lingering,
    /// What the survivors of the last forced quorum must exceed, until a daemon starts.
    before_force: Option<u64>,
    /// When all nodes last ran together.
    met: Option<Moment>,
    /// The node of a pair that has seen its partner go since then, which has not started again.
    survivor: Option<HostId>,
    /// The partner, if it has then started after the survivor's end, and no daemon has started since.
    successor: Option<HostId>,
    /// Serials that have not risen, each with its predecessor.
    suspects: Vec<(IpAddr, Use, Use)>,
    /// The last change after which the serials of all holders were checked.
    inspected: Moment,
    looked: u64,
}

impl Serials {
    /// Follows a host, and returns whether it causes an exception.
    fn follow(&mut self, seen: &Observer, world: &World<impl Simulated>, host: HostId) -> bool {
        let (there, pair) = (world.host(host), seen.membership.pair(host));
        let state = &mut self.hosts[host.index()];
        state.disk_failed |= !there.disk.works();
        let votes = seen.lists.of(host).is_some_and(|known| known.voters.contains(host));
        let mut is_exception =
            votes && (seen.assumptions.on(host).has_wrong_clock(world.now()) || there.suspended.is_some());
        if there.runs() && !pair.is_empty() {
            is_exception |= seen.membership.settled() != Some(pair)
                || (pair & seen.hosts.running).len() > 1 && !seen.hosts.are_well;
        }
        if std::mem::replace(&mut state.life, there.lives) == there.lives {
            return is_exception;
        }
        state.serials.clear();
        self.before_force = None;
        let files = host::files(world, host);
        let stored = there.disk.read(host::SERIAL).ok().map(String::from_utf8_lossy);
        let is_behind = state.disk_failed || stored.as_deref() != files.serial_written.as_deref();
        if is_behind {
            let stored = stored.and_then(|text| text.split_whitespace().next()?.parse::<u64>().ok());
            let covered = stored.map_or(0, |stored| stored.saturating_add(RESERVE));
            self.covered = Some(self.covered.map_or(covered, |known| known.min(covered)));
        }
        let has_other_list = std::mem::replace(&mut state.list_replacements, files.list_replacements)
            != files.list_replacements;
        self.successor = None;
        if let Some(survivor) = self.survivor.take_if(|survivor| *survivor != host) {
            self.successor = (!world.host(survivor).runs()).then_some(host);
        }
        is_exception
            || (is_behind || has_other_list) && (!pair.is_empty() || !seen.membership.has_never_changed())
    }

    /// Whether a node of a pair may not know a serial of its partner, which has restarted since they last met.
    fn took_turns(&self, seen: &Observer, before: Use, host: HostId) -> bool {
        !seen.membership.pair(host).is_empty()
            && before.host != host
            && Some(before.started) > self.met
            && self.successor != Some(host)
    }

    fn follow_meetings(&mut self, seen: &Observer, from: Moment) {
        let Some(voters) = seen.membership.settled() else { return };
        let is_sound = |host: HostId| {
            let it = seen.hosts.get(host);
            it.daemon.was(Daemon::Running, from) && it.disk_fails.was(false, from)
        };
        let running = voters & seen.hosts.running;
        if !running.iter().all(is_sound) {
            return;
        }
        if running == voters && seen.agreed(from).is_some() {
            (self.met, self.covered, self.survivor, self.successor) =
                (Some(seen.hosts.now), None, None, None);
            self.exception.update(seen.hosts.now, false, Duration::ZERO);
            voters.iter().for_each(|host| self.hosts[host.index()].disk_failed = false);
        } else if let (2, 1, Some(host)) = (voters.len(), running.len(), running.iter().next())
            && Some(seen.hosts.get(host).started) <= self.met
        {
            let has_gone = |other: HostId| {
                let it = seen.hosts.get(other);
                Some(it.started) <= self.met && it.daemon.was(Daemon::Down, from)
            };
            self.survivor = voters.without(host).iter().all(has_gone).then_some(host);
        }
    }

    /// In a quiet cluster every served address has a serial, which its routes and its holder's status agree with.
    fn inspect(&mut self, seen: &Observer, world: &World<impl Simulated>, from: Moment) -> Verdict {
        if seen.changed > from || std::mem::replace(&mut self.inspected, seen.changed) == seen.changed {
            return Ok(());
        }
        let Some((nodes, _)) = seen.agreed(from) else { return Ok(()) };
        for (address, holders) in seen.addresses(world) {
            let Holders::One(host) = holders.value else { continue };
            let holds = |machine: &Cluster| machine.held_addresses().any(|place| place.address == address);
            if !nodes.contains(host) || world.is_added_by_hand(host, address) {
                continue;
            }
            let Some(serial) = self.hosts[host.index()].serials.get(&address) else {
                if world.host(host).cluster().is_some_and(holds) {
                    let what =
                        format!("{host} has served {address} since {} without a serial", holders.since);
                    return Err(Violation::liveness("holder-has-serial", what));
                }
                continue;
            };
            let routes = host::activity(world, host).into_iter().flat_map(|it| &it.routes);
            let mut metrics = routes.filter(|set| set.address == address).filter_map(|set| set.metric);
            if let Some(metric) = metrics.find(|metric| u64::from(*metric) + serial != METRIC_MAX) {
                let what =
                    format!("{host} has {address} with serial {serial}, and a route with metric {metric}");
                return Err(Violation::safety("holder-has-serial", what));
            }
        }
        Ok(())
    }
}

impl Rule for Serials {
    const NAME: &'static str = "serials";
    const PROMISE: &'static str =
        "The serial of an address rises with every move, apart from the documented exceptions.";

    fn changed(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        self.hosts.resize(seen.layout.hosts.len(), HostState::default());
        let mut is_exception = seen.membership.has_rival();
        for host in world.members() {
            is_exception |=
                self.follow(seen, world, host) || seen.assumptions.on(host).votes_twice.applies(world.now());
        }
        if is_exception || self.covered.is_some_and(|covered| self.highest > covered) {
            self.exception.update(world.now(), true, Duration::ZERO);
        }
        Ok(())
    }

    fn notice(
        &mut self,
        seen: &Observer,
        world: &World<impl Simulated>,
        host: HostId,
        notice: &Notice,
    ) -> Verdict {
        if matches!(notice, Notice::QuorumForced { .. }) {
            self.before_force = (self.forces == 0).then_some(self.highest.min(MISSED_MAX));
            self.forces += 1;
        }
        let Notice::SerialIssued { addresses, serial } = notice else { return Ok(()) };
        self.highest = self.highest.max(*serial);
        self.changed(seen, world)?;
        let list = world.host(host).cluster().and_then(Cluster::node_list);
        if let Some(before) = self.before_force.filter(|before| serial <= before)
            && list.is_some_and(|list| list.generation() > 0)
        {
            let what = format!("{host} got serial {serial} under a forced quorum, after {before} was used");
            return Err(Violation::safety("serial-rises", what));
        }
        let this = Use { serial: *serial, host, started: seen.hosts.get(host).started, at: world.now() };
        for &address in addresses {
            self.hosts[host.index()].serials.insert(address, *serial);
            let Some(before) = self.last.insert(address, this) else { continue };
            self.looked += u64::from(!self.exception.applies(before.at));
            if this.serial <= before.serial && !self.took_turns(seen, before, host) {
                self.suspects.push((address, before, this));
            }
        }
        Ok(())
    }

    fn tick(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        let from = seen.horizon(world.now());
        if let Some(from) = from {
            self.hosts.resize(seen.layout.hosts.len(), HostState::default());
            self.follow_meetings(seen, from);
        }
        self.changed(seen, world)?;
        let is_due = |(.., this): &mut (IpAddr, Use, Use)| world.now().since(this.at) >= VERDICT_DELAY;
        for (address, before, this) in self.suspects.extract_if(.., is_due) {
            if !self.exception.applies(before.at) && seen.membership.is_one_cluster(before.at) {
                let what = format!(
                    "{} got serial {} for {address} at {}, after {} had used {}",
                    this.host, this.serial, this.at, before.host, before.serial
                );
                return Err(Violation::safety("serial-rises", what));
            }
        }
        from.map_or(Ok(()), |from| self.inspect(seen, world, from))
    }

    fn looked(&self) -> u64 {
        self.looked
    }
}
