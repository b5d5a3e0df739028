//! The hook `verdict` reports every lasting outage and its end, and none that no node has seen.

use std::collections::VecDeque;
use std::net::IpAddr;

use standin_base::time::Duration;
use standin_cluster::Level;
use standin_sim_engine::check::Violation;
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

use crate::check::observe::host_set::HostSet;
use crate::check::observe::observer::{Daemon, Holders, Link, Observer};
use crate::check::observe::timeline::{Since, before};
use crate::check::{Rule, Verdict, counted};
use crate::daemon::{RunsCluster as _, Simulated};
use crate::host;
use crate::host::verdicts::{Message, delivered, messages};

/// The time in which an outage is reported if the first sender works.
const REPORTED_WITHIN: Duration = Duration::from_secs(10);
/// What each other sender that does not work may add.
const TURN: Duration = Duration::from_secs(15);
/// What a node adds that believes others to have a quorum: it says UNKNOWN, which waits like a risk.
const UNKNOWN_AFTER: Duration = Duration::from_secs(30);
/// The time in which an improvement is reported if the first sender knows of the outage.
const END_REPORTED_WITHIN: Duration = Duration::from_secs(40);
/// An outage counts as lasting from this age of the daemon on, and so is due a minute after its start.
const YOUNG: Duration = Duration::from_secs(55);
/// A hook that takes longer counts as one that does not work.
const PROMPT: Duration = Duration::from_secs(1);
/// An outage that is reported after 5 s was seen between so long ago, and so long ago. Nodes notice its ends a second late.
const SEEN_BETWEEN: [Duration; 2] = [Duration::from_secs(7), Duration::from_millis(2_500)];
/// After this long without a fault, all nodes that hear each other know the same messages.
const SPREAD: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(super) struct Verdicts {
    hosts: Vec<Watched>,
    /// The ticks of the last seconds at which a node's status showed an outage.
    outages_seen: VecDeque<Moment>,
    /// The hosts that may have held up a turn during the present outage.
    unreliable: HostSet,
    /// A node has been at UNKNOWN during it.
    was_unknown: bool,
    /// Every running daemon can send, and shows a healthy status.
    are_healthy: Since<bool>,
    /// How many messages have been judged.
    judged: usize,
    looked: u64,
}

#[derive(Clone, Default)]
struct Watched {
    /// Its daemon runs reliably with the hook, and belongs to a cluster.
    can_send: Since<bool>,
    /// When the last message was sent that has ended an outage, among those that this host must know of.
    all_clear: Option<Moment>,
    /// The revision of its status, if that was healthy. A status is costly, and such a one need not be built again.
    healthy_at: Option<(Moment, u64)>,
}

impl Verdicts {
    fn follow_hosts(&mut self, seen: &Observer, world: &World<impl Simulated>) {
        let now = world.now();
        self.hosts.resize(seen.layout.hosts.len(), Watched::default());
        self.outages_seen.retain(|at| now.since(*at) <= SEEN_BETWEEN[0].times(2));

        for (at, watched) in world.members().zip(&mut self.hosts) {
            let it = seen.hosts.get(at);
            let daemon = world.host(at).cluster();
            let is_member = daemon.and_then(|daemon| daemon.node_list()?.find(daemon.address())).is_some();
            let is_reliable = it.daemon.value == Daemon::Running && it.stopping.is_none();
            watched.can_send.set(now, is_member && is_reliable && it.file.hooks.verdict.is_some());

            let revision = daemon.map(|daemon| (it.started, daemon.status_revision()));
            if revision == watched.healthy_at {
                continue;
            }
            let level = host::status(world, at).map(|status| status.level());
            watched.healthy_at = if level == Some(Level::Healthy) { revision } else { None };
            self.was_unknown |= level == Some(Level::Unknown);
            if level == Some(Level::Outage) {
                self.outages_seen.push_back(now);
            }
        }
    }

    fn check_was_seen(&self, seen: &Observer, message: &Message) -> Verdict {
        let [earliest, latest] = SEEN_BETWEEN.map(|ago| before(message.at, ago).unwrap_or_default());
        let has_exact_clock = seen.hosts.get(message.host).daemon.was(Daemon::Running, earliest);
        if !has_exact_clock || self.outages_seen.iter().any(|at| (earliest..=latest).contains(at)) {
            return Ok(());
        }

        let what = format!("{} reports an outage that no node saw {} earlier", message.host, SEEN_BETWEEN[1]);
        Err(Violation::safety("reported-outage-was-seen", what))
    }

    /// Notes who must know of the last message, if that was no alarm. Those nodes have to report the next outage anew.
    fn follow_all_clear(&mut self, seen: &Observer, world: &World<impl Simulated>) {
        let Some(last) = delivered(world).next_back().filter(|last| !is_alarm(last)) else { return };
        let is_calm = seen.hosts.are_well && seen.stepped.max(seen.hosts.disturbed) + SPREAD < last.at;
        if !is_calm || world.now() < last.at + last.takes + PROMPT.times(2) {
            return;
        }

        for at in last.heard.iter().filter_map(|address| seen.layout.host_at(*address)) {
            self.hosts[at.index()].all_clear = Some(last.at);
        }
    }

    fn check_is_reported(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        let Some((address, since)) = oldest_outage(seen, world) else {
            self.unreliable = HostSet::default();
            self.was_unknown = false;
            return Ok(());
        };
        for at in world.members() {
            if self.may_hold_up_turn(seen, world, at, since) {
                self.unreliable = self.unreliable.with(at);
            }
        }

        let last_alarm = delivered(world).rfind(|message| is_alarm(message)).map(|message| message.at);
        for (at, watched) in world.members().zip(&self.hosts) {
            if !watched.can_send.value || has_faulty_hook(world, at) {
                continue;
            }

            let it = seen.hosts.get(at);
            let from = since.max(watched.can_send.since).max(it.daemon.since).max(it.started + YOUNG);
            let turns = TURN.times(self.unreliable.without(at).iter().count() as u64);
            let unknown = if self.was_unknown { UNKNOWN_AFTER } else { Duration::ZERO };
            let limit = REPORTED_WITHIN + seen.hosts.grant_extension() + turns + unknown;
            if world.now() < from.max(it.loaded) + limit {
                continue;
            }

            self.looked += 1;
            if last_alarm <= watched.all_clear {
                let what = format!(
                    "no host has answered for {address} for {}, and {at} runs, but no message says so",
                    world.now().since(since)
                );
                return Err(Violation::liveness("outage-is-reported", what));
            }
        }
        Ok(())
    }

    /// An alarm must not stay the last word: it would also cover the next outage.
    fn check_end_is_reported(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        let is_ready = |at: HostId| {
            let watched = &self.hosts[at.index()];
            watched.can_send.value && watched.healthy_at.is_some() && !has_faulty_hook(world, at)
        };
        let are_healthy = seen.hosts.are_well && seen.hosts.running.iter().all(is_ready);
        self.are_healthy.set(world.now(), are_healthy);

        let Some(alarm) = delivered(world).next_back().filter(|last| is_alarm(last)) else { return Ok(()) };
        // The nodes keep the last message in memory only.
        let is_remembered = self.hosts[alarm.host.index()].can_send.was(true, alarm.at)
            && seen.hosts.get(alarm.host).daemon.was(Daemon::Running, alarm.at);
        if !are_healthy || !is_remembered || may_be_superseded(seen, world, alarm) {
            return Ok(());
        }

        let others = seen.hosts.running.without(alarm.host).iter().count() as u64;
        let since = self.are_healthy.since.max(seen.stepped).max(alarm.at);
        if world.now() < since + END_REPORTED_WITHIN + TURN.times(others) {
            return Ok(());
        }

        let what = format!(
            "all nodes have been healthy for {}, but the last message is the alarm of {}",
            world.now().since(since),
            alarm.host
        );
        Err(Violation::liveness("outage-end-is-reported", what))
    }

    /// Whether other nodes may wait for a host in vain, during an outage that began at `since`.
    fn may_hold_up_turn(
        &self,
        seen: &Observer,
        world: &World<impl Simulated>,
        at: HostId,
        since: Moment,
    ) -> bool {
        let it = seen.hosts.get(at);
        if it.daemon.value == Daemon::Down {
            return it.daemon.since > since;
        }

        let is_half_heard = |other| other != at && seen.hosts.link(at, other).value == Link::Impaired;
        !self.hosts[at.index()].can_send.was(true, since)
            || has_faulty_hook(world, at)
            || seen.hosts.running.iter().any(is_half_heard)
    }
}

/// The address that no host has answered for since the longest time, among those that all running daemons have.
fn oldest_outage(seen: &Observer, world: &World<impl Simulated>) -> Option<(IpAddr, Moment)> {
    let is_configured = |address: IpAddr| {
        let mut files = seen.hosts.running.iter().map(|at| &seen.hosts.get(at).file);
        files.all(|file| file.addresses.iter().any(|entry| entry.address == address))
    };
    let loaded = seen.hosts.running.iter().map(|at| seen.hosts.get(at).loaded).max()?;

    let unserved = seen.addresses(world).filter(|(_, holders)| holders.value == Holders::None);
    let outages = unserved.filter(|(address, _)| is_configured(*address));
    outages.map(|(address, holders)| (address, holders.since.max(loaded))).min_by_key(|(_, since)| *since)
}

/// Whether the alarm's sender may have missed the last HEALTHY. Only the time of day orders such messages, and it may be wrong.
fn may_be_superseded(seen: &Observer, world: &World<impl Simulated>, alarm: &Message) -> bool {
    let healthy = delivered(world).rfind(|message| message.level == Level::Healthy);
    healthy.is_some_and(|healthy| {
        !healthy.heard.contains(&seen.layout.address(alarm.host))
            || healthy.at + healthy.takes + PROMPT.times(2) > alarm.at
    })
}

/// A node that cannot tell whether others serve says UNKNOWN.
fn is_alarm(message: &Message) -> bool {
    message.level >= Level::Unknown
}

/// Whether a host's last call has failed or been slow, so that it may still run, or wait for its retry.
fn has_faulty_hook(world: &World<impl Simulated>, at: HostId) -> bool {
    let last = messages(world).iter().rfind(|message| message.host == at);
    last.is_some_and(|last| !last.is_delivered || last.takes > PROMPT)
}

impl Rule for Verdicts {
    const NAME: &'static str = "verdicts";
    const PROMISE: &'static str =
        "The hook `verdict` reports each lasting outage and its end, and none that no node saw.";

    fn tick(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        let has_hook = world.members().any(|at| seen.hosts.get(at).file.hooks.verdict.is_some());
        if !has_hook && self.hosts.is_empty() {
            return Ok(());
        }
        self.follow_hosts(seen, world);

        let new = &messages(world)[self.judged..];
        self.judged += new.len();
        for message in new.iter().filter(|message| message.level == Level::Outage) {
            self.looked += 1;
            counted(seen, self.check_was_seen(seen, message))?;
        }

        self.follow_all_clear(seen, world);
        counted(seen, self.check_end_is_reported(seen, world))?;
        self.check_is_reported(seen, world)
    }

    fn looked(&self) -> u64 {
        self.looked
    }
}
