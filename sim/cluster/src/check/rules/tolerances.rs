//! A calm cluster, and its first fault. While it is calm, it keeps its leader and sends little. A stall, delay or loss that
//! its timing tolerates costs no lease, and a lost node fails over in the documented time.

use std::net::IpAddr;

use standin_base::time::Duration;
use standin_cluster::{Notice, Warning};
use standin_leases::Members;
use standin_leases::message::Message;
use standin_sim_engine::check::Violation;
use standin_sim_engine::world::World;
use standin_sim_engine::world::datagrams::DatagramFault;
use standin_sim_engine::world::ids::{HostId, Net};
use standin_sim_engine::world::network::Weather;
use standin_sim_engine::world::time::Moment;

use super::address_checks::Demands;
use crate::check::observe::assumptions::Assumption;
use crate::check::observe::calm::{Calm, Degree};
use crate::check::observe::host_set::HostSet;
use crate::check::observe::observer::{Holders, Link, Observer};
use crate::check::observe::times::{Times, with_margin};
use crate::check::observe::wire::{self, Sent};
use crate::check::{Rule, TICK, Verdict};
use crate::daemon::{RunsCluster as _, Simulated, daemon};

/// A round trip without faults takes less.
const ROUND_TRIP: Duration = Duration(500);
/// Beyond the grant: one repeated pre-vote and one repeated expiry query.
const CONFIRMATION: Duration = Duration::from_millis(55);
/// From then until the next holder begins to acquire an address.
const ASSIGNMENT: Duration = Duration::from_millis(50);
/// How late the copy of a duplicated datagram may be.
const LATE_COPY: Duration = Duration::from_secs(1);
/// Changes cause bursts of messages, which are over within so many ticks.
const BUSY_TICKS_MAX: u32 = 6;

/// A cluster whose voters all ran undisturbed, from `from` until the last tick before a fault.
struct Baseline {
    from: Moment,
    steps: u64,
    nodes: HostSet,
    /// Those of the node with the slowest fence.
    times: Times,
    /// For each node, what no tolerated fault changes.
    hosts: Vec<(u32, i32, bool)>,
    holders: Vec<(IpAddr, Holders)>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Fault {
    /// Daemons or links have stalled since then.
    Stall(Moment),
    /// The network delays or loses packets, within the tolerance.
    Delay,
    Loss,
    /// A tolerated fault has ended then.
    Over(Moment),
}

struct Failover {
    host: HostId,
    since: Moment,
    due: Moment,
    is_stopped: bool,
    is_cut_off: bool,
    has_expired: bool,
}

#[derive(Default)]
pub(super) struct Tolerances {
    calm: Option<Baseline>,
    fault: Option<Fault>,
    failover: Option<Failover>,
    /// The last stop of a daemon that has not been compared with its status yet.
    stall: Option<(HostId, Moment, Duration)>,
    /// When a lease or a leader last changed, or a node was excluded.
    unrest: Moment,
    /// The messages since the last tick, whether any was unusual, and how many ticks in a row have been busy.
    messages: u64,
    is_unusual: bool,
    busy_ticks: u32,
    looked: u64,
}

fn clock_and_fence(world: &World<impl Simulated>, host: HostId) -> (u32, i32, bool) {
    let there = world.host(host);
    (there.clock.jumps(), there.clock.drift_ppm(), there.fence_defeated)
}

/// The status of a calm node shows the documented tolerances, and its stalls of the last minute.
fn check_status(
    seen: &Observer,
    world: &World<impl Simulated>,
    host: HostId,
    stall: Option<(HostId, Moment, Duration)>,
) -> Verdict {
    let Some((daemon, now)) = daemon(world, host) else { return Ok(()) };
    let status = daemon.status(now);
    let (it, times, shown) = (seen.hosts.get(host), Times::of(daemon), status.timing.unwrap_or_default());
    let millis = |span: Duration| (span.0 / 1_000) as u32;
    let least = stall
        .filter(|(who, since, _)| {
            *who == host && it.started < *since && world.now().since(*since).as_secs() < 40
        })
        .map_or(0, |(.., length)| millis(length).saturating_sub(millis(times.longest_interval()) + 1));
    let most = if it.daemon.since == it.started { 1 } else { u32::MAX };
    let is_true = shown.lease_ms == millis(times.lease)
        && shown.tolerated_round_trip_ms == millis(times.tolerated_round_trip())
        && (it.has_kernel_fence || shown.tolerated_stall_ms == millis(times.tolerated_stall()))
        && !status.warnings.iter().any(|warning| matches!(warning, Warning::TimingPending { .. }))
        && (least..=most).contains(&shown.longest_stall_ms);
    if is_true {
        return Ok(());
    }
    let what = format!("the status of {host} does not match its timing or its stalls: {shown:?}");
    Err(Violation::safety("status-shows-timing", what))
}

impl Baseline {
    fn pairs(&self) -> impl Iterator<Item = (HostId, HostId)> {
        self.nodes.iter().flat_map(|one| self.nodes.without(one).iter().map(move |other| (one, other)))
    }

    /// Whether the daemons that still run are the same, with the same files, clocks and fences.
    fn is_intact(&self, seen: &Observer, world: &World<impl Simulated>) -> bool {
        let is_same =
            |host| seen.hosts.get(host).loaded <= self.from && seen.hosts.get(host).stopping.is_none();
        seen.hosts.running.iter().all(is_same)
            && seen.lists_changed <= self.from
            && self.nodes.iter().map(|host| clock_and_fence(world, host)).eq(self.hosts.iter().copied())
    }

    /// What is wrong now, if the timing may tolerate it.
    fn fault(&self, seen: &Observer, world: &World<impl Simulated>) -> Option<Fault> {
        (seen.hosts.running == self.nodes && self.nodes.iter().all(|host| world.host(host).awake()))
            .then_some(())?;
        let weather = || self.pairs().map(|(one, other)| world.network().weather(Net::Private, one, other));
        let is_sound = |host: HostId| {
            let there = world.host(host);
            there.brisk()
                && there.kernel.usable(seen.layout.address(host))
                && there.datagram_fault().is_none()
                && !there.drops_datagrams()
                && world.firewall(host).is_none()
        };
        if weather().all(|it| it == Weather::CALM) {
            let is_over = seen.hosts.are_well && self.nodes.iter().all(|host| world.host(host).caught_up());
            return Some(if is_over { Fault::Over(world.now()) } else { Fault::Stall(world.now()) });
        }
        let is_open = |(one, other)| world.network().open(Net::Private, one, other);
        (self.nodes.iter().all(is_sound) && self.pairs().all(is_open)).then_some(())?;
        let delay = weather().map(|it| it.latency + it.jitter).max()?;
        match weather().map(|it| it.loss_ppm).max()? {
            0 => (delay.times(2) + ROUND_TRIP <= self.times.tolerated_round_trip()).then_some(Fault::Delay),
            loss => {
                (delay == Duration::ZERO && loss <= self.times.harmless_loss_ppm()).then_some(Fault::Loss)
            }
        }
    }

    /// The failover that begins now, if one node has fallen silent and nothing else is wrong.
    fn failover(&self, seen: &Observer, world: &World<impl Simulated>) -> Option<Failover> {
        let is_lost = |host: HostId| {
            let (there, others) = (world.host(host), self.nodes.without(host));
            (!there.runs() || there.is_stopped() || self.is_cut_off(seen, host) && others.len() > 1)
                && (others - seen.hosts.steady(self.from)).is_empty()
                && self.pairs().all(|(one, other)| {
                    one == host || other == host || seen.hosts.link(one, other).was(Link::Clear, self.from)
                })
        };
        // With drift, the grants expire so far apart that an election can take another round.
        let host = self
            .nodes
            .iter()
            .find(|host| is_lost(*host))
            .filter(|_| self.hosts.iter().all(|it| it.1 == 0))?;
        // A pair counts from the last heartbeat that arrives, even if that renews no grant.
        let echoes = self.nodes.len() == 2 && world.host(host).datagram_fault() == Some(DatagramFault::Twice);
        let silent_from = world.now() + if echoes { LATE_COPY } else { Duration::ZERO };
        let due = silent_from + with_margin(self.times.requested) + CONFIRMATION;
        Some(Failover {
            host,
            since: world.now(),
            due,
            is_stopped: world.host(host).is_stopped(),
            is_cut_off: self.is_cut_off(seen, host),
            has_expired: false,
        })
    }

    fn is_cut_off(&self, seen: &Observer, host: HostId) -> bool {
        self.nodes.without(host).iter().all(|other| seen.hosts.link(host, other).value == Link::Severed)
    }

    fn tolerates(&self, stall: Duration) -> bool {
        stall + ROUND_TRIP + Duration(self.times.lease.0 / 100) <= self.times.tolerated_stall()
    }
}

impl Tolerances {
    fn find_calm(&self, seen: &Observer, world: &World<impl Simulated>) -> Option<Baseline> {
        let last = seen.stepped.max(seen.lists_changed).max(self.unrest);
        // A peer that has accepted a clone goes on denying grants to the original.
        let applies = wire::is_read(seen) && !seen.assumptions.broken.contains(&Assumption::Clone);
        let Calm { nodes, from, .. } =
            seen.calms.current(Degree::Agreed).filter(|calm| applies && last <= calm.from)?;
        (nodes.len() > 1 && nodes == seen.hosts.running && Some(nodes) == seen.membership.settled())
            .then_some(())?;
        let mut times = Times::default();
        for host in nodes.iter() {
            let (it, there) = (seen.hosts.get(host), world.host(host));
            let is_ready = it.loaded <= from && there.disk.works() && there.caught_up();
            let daemon = there.cluster().filter(|daemon| is_ready && daemon.lease_end().is_some())?;
            times = std::cmp::max_by_key(times, Times::of(daemon), |it| it.requested);
        }
        let hosts = nodes.iter().map(|host| clock_and_fence(world, host)).collect();
        let holders = seen.addresses(world).map(|(address, holders)| (address, holders.value)).collect();
        Some(Baseline { from, steps: seen.steps, nodes, times, hosts, holders })
    }

    fn follow_faults(&mut self, seen: &Observer, world: &World<impl Simulated>) {
        let Some(calm) = self.calm.as_mut() else { return };
        // An interface returns from a network restart without a step of the plan.
        let has_returned =
            self.failover.as_ref().is_some_and(|it| it.is_cut_off && !calm.is_cut_off(seen, it.host));
        if calm.steps == seen.steps && self.fault.is_none() && !has_returned {
            return;
        }
        let is_next = seen.steps == calm.steps + 1;
        let (now, is_new) = (world.now(), std::mem::replace(&mut calm.steps, seen.steps) != seen.steps);
        let is_first =
            self.fault.is_none() && self.failover.is_none() || self.fault == Some(Fault::Stall(now));
        if is_new {
            let stopped = self.failover.as_ref().filter(|it| it.is_stopped);
            self.stall =
                stopped.map(|it| (it.host, it.since, seen.stepped.since(it.since))).filter(|_| is_next);
            self.failover = (is_first && seen.stepped == now).then(|| calm.failover(seen, world)).flatten();
        } else if has_returned {
            self.failover = None;
        }
        self.fault = match (self.fault, calm.fault(seen, world)) {
            (_, next) if is_first => next.filter(|_| seen.stepped == now),
            (Some(Fault::Stall(since)), _) if !calm.tolerates(now.since(since)) => None,
            (Some(Fault::Stall(_)), Some(Fault::Stall(_))) | (Some(Fault::Over(_)), Some(Fault::Over(_))) => {
                self.fault
            }
            (Some(Fault::Stall(_) | Fault::Delay), next @ Some(Fault::Over(_))) => next,
            (known, next) => next.filter(|_| known == next),
        };
        self.looked += u64::from(is_new && self.fault.is_some());
        if self.fault.is_none() && self.failover.is_none() {
            self.calm = None;
        }
    }

    fn follow(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        self.follow_faults(seen, world);
        if self.calm.take_if(|calm| !calm.is_intact(seen, world)).is_some() {
            (self.fault, self.failover) = (None, None);
        }
        match self.failover {
            Some(Failover { host, since, due, has_expired: false, .. }) if world.now() > due => {
                let what = format!("{host} was lost at {since}, and its lease had not been revoked by {due}");
                Err(Violation::liveness("failover-is-timely", what))
            }
            _ => Ok(()),
        }
    }

    fn acquiring(&mut self, seen: &Observer, host: HostId, address: IpAddr) -> Verdict {
        let Some((calm, lost)) = self.calm.as_mut().zip(self.failover.as_ref()) else { return Ok(()) };
        let Some(place) = calm.holders.iter().position(|it| *it == (address, Holders::One(lost.host))) else {
            return Ok(());
        };
        calm.holders.swap_remove(place);
        let is_late = seen.hosts.now > lost.due + ASSIGNMENT
            && seen.is_eligible(host, calm.from)
            && Demands::of(seen, &seen.hosts.get(host).file, address).are_met(host, calm.from);
        if is_late {
            let what =
                format!("{} was lost at {}, and {host} acquires {address} only now", lost.host, lost.since);
            return Err(Violation::liveness("failover-is-timely", what));
        }
        Ok(())
    }
}

impl Rule for Tolerances {
    const NAME: &'static str = "tolerances";
    const PROMISE: &'static str =
        "A calm cluster is quiet, tolerates what its timing allows, and fails over in time.";
    const READS_WIRE: bool = true;

    fn changed(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        self.follow(seen, world)
    }

    fn sent(&mut self, _: &Observer, sent: &Sent<'_>) -> Verdict {
        let Some(calm) = self.calm.as_ref().filter(|calm| calm.nodes.contains(sent.to)) else {
            if matches!(sent.envelope.message, Message::Heartbeat { excluded: shuns, .. } if shuns != Members::default())
            {
                self.unrest = sent.at;
            }
            return Ok(());
        };
        self.messages += 1;
        self.is_unusual |= if let Message::Heartbeat { requested: asks, ref report, .. } =
            sent.envelope.message
        {
            report.lists.is_some() || asks != calm.times.requested && asks != Times::of(sent.daemon).requested
        } else {
            !matches!(sent.envelope.message, Message::Grant { number: 1.., .. })
        };
        Ok(())
    }

    fn notice(
        &mut self,
        seen: &Observer,
        world: &World<impl Simulated>,
        host: HostId,
        notice: &Notice,
    ) -> Verdict {
        self.busy_ticks = 0;
        if let Notice::Acquiring { address, .. } = notice {
            self.follow(seen, world)?;
            return self.acquiring(seen, host, *address);
        } else if matches!(notice, Notice::LeaseAcquired) {
            self.unrest = world.now();
        } else if let Notice::Releasing { address } = notice {
            self.follow_faults(seen, world);
            // An address that has left since the last tick does not fail over with its former holder.
            if let (Some(calm), None) = (&mut self.calm, &self.failover) {
                calm.holders.retain(|(one, _)| one != address);
            }
        }
        if !matches!(notice, Notice::LeaseLost | Notice::LeaseEnded { .. } | Notice::Elected) {
            return Ok(());
        }
        self.unrest = world.now();
        self.follow(seen, world)?;
        let is_needless = match (&mut self.failover, notice) {
            (Some(lost), Notice::LeaseEnded { at, .. }) if *at == seen.layout.address(lost.host) => {
                self.looked += 1;
                lost.has_expired = true;
                self.fault.is_some()
            }
            (Some(lost), _) => {
                self.fault.is_some() || host != lost.host && !matches!(notice, Notice::Elected)
            }
            // Heartbeats are not retried for a single peer, whose grant may therefore expire.
            _ if self.fault == Some(Fault::Loss) => matches!(notice, Notice::LeaseLost),
            _ => self.calm.is_some(),
        };
        if is_needless {
            let what =
                format!("{host} logs \"{notice}\", although no fault beyond the tolerances calls for that");
            return Err(Violation::safety("tolerated-fault-is-harmless", what));
        }
        Ok(())
    }

    fn tick(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        self.follow(seen, world)?;
        let (messages, is_unusual) =
            (std::mem::take(&mut self.messages), std::mem::take(&mut self.is_unusual));
        let Some(calm) = self.find_calm(seen, world) else {
            self.busy_ticks = 0;
            return Ok(());
        };
        let nodes = u64::from(calm.nodes.len());
        let usual = 2 * nodes * (nodes - 1) * (TICK.0 * 102 / 100 / calm.times.heartbeat.0 + 1);
        self.busy_ticks = if is_unusual || messages > usual { self.busy_ticks + 1 } else { 0 };
        if self.calm.is_none() || self.fault.is_some() {
            let stall = self.stall.take();
            calm.nodes.iter().try_for_each(|host| check_status(seen, world, host, stall))?;
        }
        (self.calm, self.fault, self.failover) = (Some(calm), None, None);
        if self.busy_ticks > BUSY_TICKS_MAX {
            let what = format!(
                "a calm cluster keeps sending more than its regular heartbeats and grants: {messages} messages in {TICK}"
            );
            return Err(Violation::safety("calm-cluster-is-quiet", what));
        }
        Ok(())
    }

    fn looked(&self) -> u64 {
        self.looked
    }
}
