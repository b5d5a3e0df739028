//! The hook `node-lost` runs on each survivor, once for each lease that another node has lost, and only when that node's
//! addresses are silent. It does not run for a graceful stop, in a pair, or on a node that is cut off.

use standin_base::time::Duration;
use standin_cluster::Notice;
use standin_sim_engine::check::Violation;
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

use crate::check::observe::calm::{Calm, Degree};
use crate::check::observe::host_set::HostSet;
use crate::check::observe::observer::{Daemon, Link, Observer};
use crate::check::observe::timeline::before;
use crate::check::{Rule, TICK, Verdict};
use crate::daemon::{RunsCluster as _, Simulated};
use crate::host;

/// How long a link must have worked for a heartbeat to arrive surely.
const DELIVERY: Duration = Duration::from_secs(1);

/// A lease of a node, from the log line with which it began.
#[derive(Clone, Copy, Debug, Default)]
struct Lease {
    /// The start of the daemon that has it.
    life: u32,
    is_lost: bool,
    /// When that daemon began a graceful stop, if it ran reliably then.
    stopped: Option<Moment>,
}

#[derive(Clone, Debug, Default)]
struct HostState {
    leases: Vec<Lease>,
    /// The host as whose clone it has had a lease.
    clone_of: Option<HostId>,
    /// Its time of day was changed, so its incarnations may be out of order.
    was_set_back: bool,
    /// How far its time of day is ahead of the run's.
    time_of_day: Option<i64>,
    /// The start of the daemon whose hooks are counted, and how many it has run.
    counted: (u32, usize),
    /// For each other host: how many of its leases are accounted for, and when the hook last ran for it.
    reported: Vec<(usize, Option<Moment>)>,
}

#[derive(Default)]
pub(super) struct Losses {
    hosts: Vec<HostState>,

    /// The calm whose end has not been judged yet.
    calm: Option<Calm>,
    looked: u64,
}

impl Losses {
    fn follow(&mut self, world: &World<impl Simulated>, count: usize) {
        self.hosts.resize_with(count, HostState::default);
        for (host, state) in world.members().zip(&mut self.hosts) {
            let there = world.host(host);
            let offset = there.time_of_day(Moment::START);
            state.was_set_back |= *state.time_of_day.get_or_insert(offset) != offset;
            if state.counted.0 != there.lives {
                (state.counted, state.reported) = ((there.lives, 0), vec![(0, None); count]);
            }
        }
    }

    /// Judges a run of the hook on `host`, which names `lost`.
    fn judge(
        &mut self,
        seen: &Observer,
        world: &World<impl Simulated>,
        host: HostId,
        lost: HostId,
    ) -> Verdict {
        self.looked += 1;
        let now = world.now();
        let wrong = |why: &str| {
            Err(Violation::safety(
                "lost-node-is-silent",
                format!("{host} has run `node-lost` for {lost}, {why}"),
            ))
        };
        let is_prompt = !seen.hosts.get(host).eligibility.had_slow_hooks;
        if let Some((from, voters)) = seen.horizon(now).zip(seen.membership.settled())
            && is_prompt
            && seen.lists_changed <= from
            && seen.membership.is_one_cluster(from)
            && seen.membership.counts(host)
            && seen.hosts.get(host).daemon.was(Daemon::Running, from)
        {
            let reached =
                voters.filter(|it| it == host || !seen.hosts.link(host, it).was(Link::Severed, from));
            if voters.len() <= 2 {
                return wrong("although the two are a pair");
            } else if !reached.is_majority_of(voters) {
                return wrong("although it is cut off from the majority itself");
            }
        }

        let (state, there) = (&self.hosts[lost.index()], world.host(lost));
        // A slow hook may have waited since any time.
        let from = seen.horizon(now).filter(|_| is_prompt).unwrap_or(Moment::START);
        let (own, its) = (seen.lists.of(host), seen.lists.served_under(lost));
        let is_excused = state.was_set_back
            || seen.assumptions.on(lost).is_unfenced(from)
            || seen.assumptions.on(lost).votes_twice.applies(from)
            || own.is_some_and(|own| {
                has_wrong_clock(seen, own.voters, from) || its.is_some_and(|its| !its.continues(own))
            });
        let answers = |address: &_| {
            world.public_holders(*address).any(|it| it == lost) && !world.is_added_by_hand(lost, *address)
        };
        let first = self.hosts[host.index()].reported[lost.index()].0;
        let mut why = "although no lease of that node has ended since the last run";
        for (at, lease) in state.leases.iter().enumerate().skip(first) {
            let is_current = at + 1 == state.leases.len() && !lease.is_lost && lease.life == there.lives;
            if lease.stopped.is_some_and(|stopped| has_heard(seen, host, lost, stopped)) {
                why = "which was stopped gracefully";
            } else if is_current && !is_excused && world.watched().iter().any(answers) {
                why = "which still answers for an address";
            } else {
                self.hosts[host.index()].reported[lost.index()] = (at + 1, Some(now));
                return Ok(());
            }
        }
        wrong(why)
    }

    /// Some of the `nodes` that were undisturbed at `calm` may have been lost just after that, and nothing else has happened.
    fn demand_hooks(&mut self, seen: &Observer, calm: Moment, nodes: HostSet) -> Verdict {
        let hosts = &seen.hosts;
        let is_lost = |host: HostId| {
            let it = hosts.get(host);
            let is_cut_off = |other| hosts.link(host, other).was(Link::Severed, calm + TICK);
            it.started <= calm
                && it.stopping.is_none()
                && (it.daemon.was(Daemon::Down, calm + TICK) || nodes.without(host).iter().all(is_cut_off))
        };
        let lost = nodes.filter(is_lost);
        let survivors = nodes - lost;
        let is_well = |host: HostId| {
            let it = hosts.get(host);
            let is_linked = |other| hosts.link(host, other).was(Link::Clear, calm);
            it.loaded <= calm
                && !it.eligibility.had_slow_hooks
                && survivors.without(host).iter().all(is_linked)
        };
        if has_wrong_clock(seen, nodes, calm)
            || lost.iter().any(|host| self.hosts[host.index()].was_set_back)
            || seen.lists_changed > calm
            || hosts.steady(calm) & survivors != survivors
            || !(hosts.running - nodes).is_empty()
            || !survivors.iter().all(is_well)
            || !seen.membership.settled().is_some_and(|it| it.len() > 2 && survivors.is_majority_of(it))
        {
            return Ok(());
        }
        for host in survivors.iter().filter(|host| hosts.get(*host).file.hooks.node_lost.is_some()) {
            for other in lost.iter() {
                self.looked += 1;
                if self.hosts[host.index()].reported[other.index()].1.is_none_or(|at| at < calm) {
                    let what =
                        format!("{other} was lost just after {calm}, and {host} has not run `node-lost`");
                    return Err(Violation::liveness("survivors-run-node-lost", what));
                }
            }
        }
        Ok(())
    }
}

fn has_wrong_clock(seen: &Observer, voters: HostSet, from: Moment) -> bool {
    (voters & seen.hosts.everyone()).iter().any(|voter| seen.assumptions.on(voter).has_wrong_clock(from))
}

/// Whether `host` has surely received what `other` sent at `sent`.
fn has_heard(seen: &Observer, host: HostId, other: HostId, sent: Moment) -> bool {
    before(sent, DELIVERY).is_some_and(|from| {
        seen.hosts.link(host, other).was(Link::Clear, from)
            && seen.hosts.get(host).daemon.was(Daemon::Running, from)
            && seen.lists_changed <= from
            && seen.membership.is_one_cluster(from)
    })
}

impl Rule for Losses {
    const NAME: &'static str = "losses";
    const PROMISE: &'static str =
        "Each survivor runs `node-lost` once for a lost node, after its addresses have fallen silent.";

    fn changed(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        self.follow(world, seen.layout.hosts.len());
        for host in world.members() {
            let Some(activity) = host::activity(world, host) else { continue };
            let first = std::mem::replace(&mut self.hosts[host.index()].counted.1, activity.lost_nodes.len());
            for lost in activity.lost_nodes.iter().skip(first).filter_map(|node| seen.layout.host_at(*node)) {
                // The hook names a node address, and the lease that has ended may be a clone's.
                let clone = world.members().find(|other| self.hosts[other.index()].clone_of == Some(lost));
                let verdict = self.judge(seen, world, host, lost);
                if verdict.is_err() && clone.is_none_or(|clone| self.judge(seen, world, host, clone).is_err())
                {
                    return verdict;
                }
            }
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
        self.hosts.resize_with(seen.layout.hosts.len(), HostState::default);
        let (leases, life) = (&mut self.hosts[host.index()].leases, world.host(host).lives);
        if matches!(notice, Notice::LeaseAcquired) {
            leases.push(Lease { life, ..Lease::default() });
            let node = world.host(host).cluster().and_then(|machine| seen.layout.host_at(machine.address()));
            if node != Some(host) {
                self.hosts[host.index()].clone_of = node;
            }
        } else if let Some(lease) = leases.last_mut().filter(|lease| lease.life == life && !lease.is_lost) {
            lease.is_lost = matches!(notice, Notice::LeaseLost);
            if matches!(notice, Notice::Stopping) && seen.hosts.get(host).daemon.value == Daemon::Running {
                lease.stopped.get_or_insert(world.now());
            }
        }
        Ok(())
    }

    fn tick(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        self.changed(seen, world)?;
        let Some(from) = seen.horizon(world.now()) else { return Ok(()) };
        if let Some(calm) = self.calm.filter(|calm| seen.hosts.disturbed > calm.until) {
            if calm.until + TICK > from {
                return Ok(());
            }
            self.demand_hooks(seen, calm.until, calm.nodes)?;
        }
        self.calm = seen.calms.current(Degree::Steady);
        Ok(())
    }

    fn looked(&self) -> u64 {
        self.looked
    }
}
