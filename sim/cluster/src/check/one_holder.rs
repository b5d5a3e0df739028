//! No address is on two hosts.
//!
//! The exceptions are those of the manual: a node of a pair that is cut off; a second cluster, founded by hosts that have no
//! node list; a majority from before a forced quorum (each until one of the two holders can reach the other); wrong clocks;
//! a host that wakes without a packet fence;
//! a guard that is killed where the kernel does not fence; and a packet fence that was defeated so lately that the other nodes
//! do not wait for the guard yet. What an operator adds by hand is not the cluster's doing.

use std::net::IpAddr;

use standin_base::sorted::SortedSet;
use standin_base::time::Duration;
use standin_cluster::Fence;
use standin_leases::timing::Timing;
use standin_sim_engine::check::Violation;
use standin_sim_engine::kit_helpers::hosts_in_sentence;
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

use super::super::host;
use super::observer::{DRIFT_MAX, Daemon, Holders, Link, Observer};
use super::timeline::{Lingering, Since, before};
use super::{Rule, Verdict};
use crate::daemon::Simulated;

/// How long a wrong clock has effects: until the grants that it has measured are over.
const CLOCK_AFTERMATH: Duration = Duration::from_secs(4);
/// The time in which a daemon that runs finds its packet fence defeated.
const FENCE_CHECK: Duration = Duration::from_secs(1);
/// For how long after a daemon has changed its list, its disk may have the former one.
const LIST_WRITE: Duration = Duration::from_millis(250);
/// How long two nodes of a pair take to notice that both serve.
const REUNION: Duration = Duration::from_micros(333_334);

#[derive(Clone, Debug, Default)]
struct HostState {
    clock_jumps: u32,
    wrong_clock: Lingering,
    /// Its addresses may outlast its lease.
    unfenced: Lingering,
    fence_defeated: Since<bool>,
    /// Its daemon has had time to notice that.
    knows_of_defeat: bool,
    /// It may have a lease whose grants count on the defeated fence.
    trusts_defeated_fence: Lingering,
    /// For each other host, whether this one may serve alone and is cut off from it. Empty until it is in a pair.
    cut_off: Vec<Lingering>,
}

impl HostState {
    fn follow_fence(&mut self, seen: &Observer, host: HostId, is_defeated: bool) {
        let (now, it) = (seen.hosts.now, seen.hosts.get(host));
        self.knows_of_defeat &= !self.fence_defeated.set(now, is_defeated);
        if is_defeated || self.trusts_defeated_fence.applies(now) {
            self.knows_of_defeat |= before(now, FENCE_CHECK).is_some_and(|from| {
                self.fence_defeated.was(true, from) && it.daemon.was(Daemon::Running, from)
            });
            // It may be from an earlier file.
            let longest = Timing::NORMAL.requested() + seen.hosts.long_timing;
            let running_lease =
                it.file.lease_timing(seen.layout.address(host), Fence::Guard).requested().max(longest);
            self.trusts_defeated_fence.update(now, is_defeated && !self.knows_of_defeat, running_lease);
        }
    }
}

#[derive(Default)]
pub(super) struct OneHolder {
    hosts: Vec<HostState>,
    exceptions: SortedSet<&'static str>,
    looked: u64,
}

impl OneHolder {
    fn update_exceptions(&mut self, seen: &Observer, world: &World<impl Simulated>) {
        let (now, count) = (world.now(), seen.layout.hosts.len());
        let aftermath = CLOCK_AFTERMATH + seen.hosts.long_timing;
        self.hosts.resize(count, HostState::default());
        for (host, state) in world.members().zip(&mut self.hosts) {
            let there = world.host(host);
            let has_jumped =
                std::mem::replace(&mut state.clock_jumps, there.clock.jumps()) != there.clock.jumps();
            if has_jumped {
                state.wrong_clock.update(now, true, aftermath);
            }
            let drifts = there.powered && there.clock.drift_ppm().unsigned_abs() > DRIFT_MAX;
            state.wrong_clock.update(now, drifts, aftermath);

            let sleeps = there.suspended.is_some() && !there.has_packet_fence();
            let unguarded = world.is_guard_killed(host) && !there.has_kernel_fencing() && !there.brisk();
            if sleeps || unguarded || state.unfenced.applies(now) {
                let it = seen.hosts.get(host);
                let fence = if it.has_kernel_fence { Fence::Kernel } else { Fence::Guard };
                let late = it.file.lease_timing(seen.layout.address(host), fence).fence;
                state.unfenced.update(now, sleeps || unguarded, late + Duration::from_millis(1));
            }

            state.follow_fence(seen, host, there.fence_defeated);

            if !seen.membership.pair(host).is_empty() || !state.cut_off.is_empty() {
                state.cut_off.resize(count, Lingering::default());
                for (other, cut_off) in world.members().zip(&mut state.cut_off) {
                    let daemons = [host, other].map(|host| seen.hosts.get(host).daemon.value);
                    // A daemon that has ended cannot be told to release what it had.
                    let is_left_over = daemons.contains(&Daemon::Down) && cut_off.applies(now);
                    let is_apart = seen.hosts.link(host, other).value != Link::Clear
                        || daemons.contains(&Daemon::Unreliable);
                    cut_off.update(now, is_apart || is_left_over, REUNION);
                }
            }
        }
    }

    /// For reports: which exception applies to an address that is on several hosts, provided that one does.
    fn exception(&self, seen: &Observer, world: &World<impl Simulated>, address: IpAddr) -> &'static str {
        let (now, holders) = (world.now(), || world.public_holders(address));
        if holders().any(|host| world.is_added_by_hand(host, address)) {
            "an operator added the address to a second host by hand"
        } else if holders().any(|host| self.hosts[host.index()].unfenced.applies(now)) {
            "a host without the packet fence woke from suspend, or lost both its daemon and its guard"
        } else if holders().any(|one| holders().any(|other| seen.forced.divides(one, other, address))) {
            "a quorum was forced, and hosts with an earlier node list could not reach it"
        } else if holders().any(|host| !seen.membership.pair(host).is_empty()) {
            "the cluster had only two nodes, which could not reach each other"
        } else if seen.membership.has_rival() {
            "hosts without a stored node list founded a second cluster"
        } else {
            "a clock jumped or was more than 1% off"
        }
    }

    /// Whether `host` may serve as the survivor of a pair although `other` does.
    fn serves_alone(&self, seen: &Observer, host: HostId, other: HostId) -> bool {
        let (pair, now) = (seen.membership.pair(host), seen.hosts.now);
        let is_cut_off = |from: HostId| {
            self.hosts[host.index()].cut_off.get(from.index()).is_none_or(|it| it.applies(now))
        };
        // A replaced host knows only its former partner.
        let is_lost = |partner: HostId| {
            !seen.hosts.running.contains(partner)
                || is_cut_off(partner)
                || now.since(seen.hosts.get(partner).started) < seen.hosts.reaction()
        };
        !pair.is_empty()
            && (is_cut_off(other) || !pair.contains(other) && pair.without(host).iter().any(is_lost))
    }
}

/// Whether two hosts may follow different clusters, judged by their disks. Lists of one cluster compete only if a host that has
/// lost its own votes for an outdated one.
fn may_be_rivals(seen: &Observer, world: &World<impl Simulated>, hosts: [HostId; 2]) -> bool {
    let from = seen.horizon(world.now()).unwrap_or(Moment::START);
    let stored = |host: HostId| {
        host::stored_list(world, host).filter(|_| seen.hosts.get(host).disk_fails.was(false, from))
    };
    let [Some(one), Some(other)] = hosts.map(stored) else { return true };
    if !one.is_of_same_cluster(&other) || world.now().since(seen.lists_changed) < LIST_WRITE {
        return true;
    }
    // Only another list has another majority.
    let uses_stored = |host: &HostId| host::replaced_list(world, *host).is_none();
    let is_same = one.made == other.made && one.name() == other.name();
    if is_same && hosts.iter().all(uses_stored) && seen.lists_changed <= from {
        return false;
    }
    let later = if one.made > other.made { one } else { other };
    let voters = later
        .iter()
        .filter(|(_, entry)| entry.votes)
        .filter_map(|(_, entry)| seen.layout.host_at(entry.address));
    seen.membership.may_revive_before(voters.collect())
}

/// Whether one of two hosts has been sending heartbeats to the other for a while, during a conflict that began at `since`.
/// That ends every exception.
fn have_met(
    seen: &Observer,
    world: &World<impl Simulated>,
    [one, other]: [HostId; 2],
    since: Moment,
) -> bool {
    let Some(from) = seen.horizon(world.now()).filter(|from| since <= *from) else { return false };
    let names = |host: HostId, named: HostId| {
        let nodes = seen.hosts.get(host).nodes;
        nodes.since <= from
            && nodes.value.contains(named)
            && seen.hosts.get(host).disk_fails.was(false, from)
            && host::stored_list(world, host)
                .iter()
                .chain(host::replaced_list(world, host))
                .all(|list| list.find(seen.layout.address(named)).is_some())
    };
    let steady = seen.hosts.steady(from);
    steady.contains(one)
        && steady.contains(other)
        && seen.hosts.link(one, other).was(Link::Clear, from)
        && seen.lists_changed.max(seen.hosts.disturbed) <= from
        && (names(one, other) || names(other, one))
}

impl Rule for OneHolder {
    const NAME: &'static str = "one-holder";
    const PROMISE: &'static str = "No address is on two hosts at once, apart from the documented exceptions.";

    fn changed(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        self.update_exceptions(seen, world);
        self.looked += 1;
        let now = world.now();
        for (address, known) in seen.addresses(world).filter(|(_, holders)| holders.value == Holders::Several)
        {
            self.exceptions.insert(self.exception(seen, world, address));
            if self.hosts.iter().any(|host| host.wrong_clock.applies(now)) {
                break;
            }
            let counts = |host: &HostId| {
                let state = &self.hosts[host.index()];
                !world.is_added_by_hand(*host, address)
                    && !state.unfenced.applies(now)
                    && !state.trusts_defeated_fence.applies(now)
            };
            let holders: Vec<_> = world.public_holders(address).filter(counts).collect();
            for (at, &one) in holders.iter().enumerate() {
                let conflicts = |other: &&HostId| {
                    let is_excused = seen.membership.has_rival()
                        && may_be_rivals(seen, world, [one, **other])
                        || seen.forced.excuses(&seen.hosts, [one, **other], address)
                        || self.serves_alone(seen, one, **other)
                        || self.serves_alone(seen, **other, one);
                    !is_excused || have_met(seen, world, [one, **other], known.since)
                };
                if let Some(&other) = holders[at + 1..].iter().find(conflicts) {
                    let what =
                        format!("{address} is on {} at the same time", hosts_in_sentence(&[one, other]));
                    return Err(Violation::safety("no-split-brain", what));
                }
            }
        }
        Ok(())
    }

    fn tick(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        self.changed(seen, world)
    }

    fn looked(&self) -> u64 {
        self.looked
    }

    fn exceptions(&self) -> Vec<&'static str> {
        self.exceptions.iter().copied().collect()
    }
}
