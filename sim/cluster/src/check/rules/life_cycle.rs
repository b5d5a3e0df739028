//! Permits, fence, heartbeats, beacons, lifetimes, removals and `holder-endpoint` agree with the table in `core/cluster/src/addresses/life_cycle.rs`.
//!
//! The daemon says in which state an address is, and this compares that with what its host does. The rows of units, hooks and
//! sockets have their own rules, in the files of those names.

use std::collections::BTreeMap;
use std::net::IpAddr;

use standin_base::time::Duration;
use standin_cluster::{AddressState, Cluster, Fence, HolderAnswer, Notice};
use standin_sim_engine::check::Violation;
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

use crate::beacons::capture::{FOLLOWED, Mark, PAIRED, REPLY};
use crate::check::observe::observer::{Daemon, Observer};
use crate::check::observe::timeline::{Since, before};
use crate::check::{Rule, Verdict};
use crate::daemon::{Simulated, daemon, reported_leases};
use crate::host;

/// The time in which a daemon that runs has finished the job that was under way.
const JOB_ENDS: Duration = Duration::from_secs(1);
/// The longest interval between heartbeats.
const HEARTBEAT: Duration = Duration::from_millis(115);
/// Another holder's last beacon counts for no longer than this: the longest grant, and two seconds.
const CONTEST_LASTS: Duration = Duration::from_secs(12);
/// The lifetime of an address with `fence = "kernel"`, and how much of it is left at least while it is renewed.
const LIFETIME: Duration = Duration::from_secs(1);
const LIFETIME_LEFT: Duration = Duration::from_millis(100);

#[derive(Default)]
pub(super) struct LifeCycle {
    known: BTreeMap<(HostId, IpAddr), Known>,
    /// When each daemon's beacons could last hold an address.
    last_held: BTreeMap<(HostId, IpAddr), Moment>,
    looked: u64,
}

/// What has been seen of one address on one host.
struct Known {
    /// How many daemons the host had started.
    life: u32,
    state: Since<AddressState>,
    /// When the daemon last began to remove it, since it was Open.
    removal: Option<Moment>,
    /// When another host last had it open while this one had it too.
    shared: Option<Moment>,
    /// What `holder-endpoint` answers. Like the daemon, this asks the machine only when its revision has changed.
    endpoint: Option<(u64, HolderAnswer)>,
}

/// One address on one host, now.
struct Case<'a, M: Simulated> {
    seen: &'a Observer,
    world: &'a World<M>,
    host: HostId,
    machine: &'a Cluster,
    has_lease: bool,
    address: IpAddr,
    known: &'a Known,
}

impl<M: Simulated> Case<'_, M> {
    /// What the host does against the table.
    fn mismatch(&self) -> Option<&'static str> {
        self.permit()
            .or_else(|| self.fence())
            .or_else(|| self.heartbeat())
            .or_else(|| self.beacon())
            .or_else(|| self.lifetime())
            .or_else(|| self.removal())
            .or_else(|| self.endpoint())
    }

    fn endpoint(&self) -> Option<&'static str> {
        let is_200 = self.known.endpoint?.1 == HolderAnswer::Serving;
        if !self.has_lease {
            None
        } else if is_200 && self.known.state.value != AddressState::Open {
            Some("its `holder-endpoint` answers 200")
        } else {
            (is_200 != (self.machine.holder_answer(self.address) == HolderAnswer::Serving))
                .then_some("its `holder-endpoint` has an outdated answer")
        }
    }

    /// This includes the addresses that a pair or a single node had when it began to need a majority.
    fn permit(&self) -> Option<&'static str> {
        let may_answer = matches!(self.known.state.value, AddressState::Open | AddressState::Leaving);
        (may_answer && !self.machine.has_permit(self.address)?).then_some("it has no permit")
    }

    fn fence(&self) -> Option<&'static str> {
        let there = self.world.host(self.host);
        if !self.has_lease || !there.has_packet_fence() || self.machine.fence() != Some(Fence::Packets) {
            return None;
        }
        let is_blocked = there.drops_packets_of(self.address);
        match self.known.state.value {
            AddressState::Absent | AddressState::Wanted | AddressState::Open | AddressState::Leaving => {
                (is_blocked && !self.machine.keeps_sockets_of(self.address)).then_some("the fence blocks it")
            }
            AddressState::Suspended | AddressState::Leftover => {
                let is_manual = self.world.is_added_by_hand(self.host, self.address);
                (there.answers_for(self.address) && !is_manual).then_some("it answers")
            }
        }
    }

    fn heartbeat(&self) -> Option<&'static str> {
        let lists = reported_leases(self.machine)?.lists();
        let [holds, coming, leaving] =
            [&lists.holds, &lists.coming, &lists.leaving].map(|list| list.contains(&self.address));
        // The observer learns of a reload only from its notice, which follows this check.
        let file = host::active_config(self.world, self.host);
        let is_configured =
            || file.addresses_for(self.machine.address()).any(|one| one.address == self.address);
        let is_right = match self.known.state.value {
            // The leader has yet to withdraw the assignment of an address that a reload has removed.
            AddressState::Absent => !leaving && !holds || !is_configured(),
            AddressState::Wanted => holds && coming,
            AddressState::Open => holds,
            AddressState::Leaving => holds || leaving,
            AddressState::Suspended => holds || leaving || !self.has_lease,
            // It may be omitted once the fence has acted.
            AddressState::Leftover => true,
        };
        (!is_right).then_some("its heartbeats say otherwise")
    }

    fn beacon(&self) -> Option<&'static str> {
        let leases = reported_leases(self.machine)?;
        let rounds = &host::activity(self.world, self.host)?.beacons.rounds;
        // Pings and replies do not list the sender's addresses.
        let round = rounds.iter().find(|it| it.port == 0 && !it.has(REPLY) && !it.sections.is_empty())?;
        // Beacons follow the lists, which the next heartbeat brings up to date.
        if round.at <= self.known.state.since + HEARTBEAT {
            return None;
        }
        // An assignment can come and go without any news for the checkers. A beacon in between describes that other state.
        if !round.states.contains(&(self.address, self.known.state.value)) {
            return None;
        }
        let is_held = round.marks(Mark::Held, self.address);
        let interface = &host::interfaces(&self.seen.layout, self.world, self.host)[0];
        let is_on_link = || {
            self.world
                .host(self.host)
                .kernel
                .addresses()
                .any(|it| it.address == self.address && it.interface == *interface)
        };
        match self.known.state.value {
            AddressState::Open => (!is_held && is_on_link()).then_some("its beacons do not hold it"),
            AddressState::Leaving => {
                let is_contested = self.known.shared.is_some_and(|at| round.at.since(at) < CONTEST_LASTS);
                (!is_held && is_on_link() && !is_contested).then_some("its beacons do not hold it")
            }
            AddressState::Absent
            | AddressState::Wanted
            | AddressState::Suspended
            | AddressState::Leftover => {
                let is_admitted_again = round.has(PAIRED) && leases.is_admitted(self.address);
                (is_held && !is_admitted_again).then_some("its beacons hold it")
            }
        }
    }

    fn lifetime(&self) -> Option<&'static str> {
        let expiry = self.world.host(self.host).kernel.expiry_of(self.address)?;
        let Known { state, removal, .. } = *self.known;
        let renewed_until = match state.value {
            AddressState::Open => None,
            AddressState::Leaving => removal,
            // A job that was under way may add it afterwards.
            AddressState::Absent
            | AddressState::Wanted
            | AddressState::Suspended
            | AddressState::Leftover => Some(removal.unwrap_or(Moment::NEVER).max(state.since)),
        };
        if let Some(until) = renewed_until {
            let last_renewal = Moment(expiry.0.saturating_sub(LIFETIME.0));
            return (last_renewal > until).then_some("its lifetime is renewed");
        }
        let from = before(self.world.now(), LIFETIME)?;
        let is_calm = self.has_lease && self.seen.is_undisturbed(from);
        (is_calm && expiry < self.world.now() + LIFETIME_LEFT).then_some("its lifetime is not renewed")
    }

    /// The removal of a leftover does not wait for units.
    fn removal(&self) -> Option<&'static str> {
        let from = before(self.world.now(), JOB_ENDS)?;
        let is_due = self.known.state.was(AddressState::Leftover, from)
            && self.seen.hosts.get(self.host).daemon.was(Daemon::Running, from);
        (is_due && self.known.removal.is_none()).then_some("its removal has not begun")
    }
}

impl LifeCycle {
    fn check(&mut self, seen: &Observer, world: &World<impl Simulated>, host: HostId) -> Verdict {
        let Some((machine, clock)) = daemon(world, host) else { return Ok(()) };
        let (now, life) = (world.now(), world.host(host).lives);
        let has_lease = machine.lease_end() > Some(clock);
        for &address in world.watched().iter().take(FOLLOWED) {
            self.looked += 1;
            let state = machine.address_state(address);
            let new = || Known {
                life,
                state: Since { value: state, since: now },
                removal: None,
                shared: None,
                endpoint: None,
            };
            let known = self.known.entry((host, address)).or_insert_with(new);
            if known.life != life {
                *known = new();
            }
            known.state.set(now, state);
            if known.endpoint.is_none_or(|(revision, _)| revision != machine.holder_revision()) {
                known.endpoint = Some((machine.holder_revision(), machine.holder_answer(address)));
            }
            if state == AddressState::Open {
                known.removal = None;
            }
            let contests = |other| match daemon(world, other) {
                Some((it, _)) => it.address_state(address) == AddressState::Open,
                // Its last beacon counts, since no later one withdraws it.
                None => self
                    .last_held
                    .get(&(other, address))
                    .is_some_and(|at| now.since(*at) <= seen.hosts.longest_grant([host, other])),
            };
            if matches!(state, AddressState::Open | AddressState::Leaving) {
                if world.members().any(|other| other != host && contests(other)) {
                    known.shared = Some(now);
                }
                self.last_held.insert((host, address), now);
            }
            if let Some(wrong) = (Case { seen, world, host, machine, has_lease, address, known }).mismatch() {
                let what = format!("{address} is {state:?} on {host}, but {wrong}");
                return Err(Violation::safety("life-cycle-holds", what));
            }
        }
        Ok(())
    }
}

impl Rule for LifeCycle {
    const NAME: &'static str = "life-cycle";
    const PROMISE: &'static str = "All parts of a host agree on whether an address may answer there.";

    fn changed(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        world.members().try_for_each(|host| self.check(seen, world, host))
    }

    fn notice(
        &mut self,
        seen: &Observer,
        world: &World<impl Simulated>,
        host: HostId,
        notice: &Notice,
    ) -> Verdict {
        self.check(seen, world, host)?;
        if let Notice::Releasing { address } = notice
            && let Some(known) = self.known.get_mut(&(host, *address))
        {
            known.removal = Some(world.now());
        }
        Ok(())
    }

    fn tick(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        self.changed(seen, world)
    }

    fn looked(&self) -> u64 {
        self.looked
    }
}
