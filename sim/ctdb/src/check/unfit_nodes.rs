//! Nodes that are not fit: one that takes no part is in recovery mode and gives its addresses up,
//! so does one that has been in recovery for too long, and a takeover run leaves nothing on a node
//! that was unfit when it began. A node is unhealthy once its monitor scripts say so.

use std::rc::Rc;

use standin_base::sorted::{SortedMap, SortedSet};
use standin_base::time::Duration;
use standin_ctdb::Ctdb;
use standin_ctdb::notice::Notice;
use standin_ctdb::types::{NodeFlags, Pnn, RecoveryMode, RunState};
use standin_sim_engine::check::{Checker, Violation};
use standin_sim_engine::kit_helpers::name_and_promise;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;
use standin_sim_engine::world::{News, World};

use super::super::build::Cluster;
use super::super::facts::{counts_connected, own_flags};
use super::SLACK;
use super::busy_leaders::Busy;
use super::operator_log::Hands;
use super::reachability::Shared;
use super::takeover_plans::SETTLING;
use super::view::{held, is_inactive, node, node_is, stretched};

/// How long an inactive node may be in normal mode where rounds are a second apart.
const NORMAL_MAX: Duration = Duration::from_millis(2_500);

/// The checker.
#[derive(Debug, Default)]
pub(super) struct Unfit {
    cluster: Rc<Cluster>,
    truth: Shared,
    hands: Hands,
    /// Nodes that have a flag of their own, since when.
    unfit: SortedMap<HostId, Moment>,
    /// Nodes that have just stopped taking part and have not said that they drop their addresses.
    dropping: SortedMap<HostId, Moment>,
    /// Nodes that take no part and are in normal mode, since when.
    normal: SortedMap<HostId, Moment>,
    /// Nodes whose recovery mode is not timed, as in ctdbd: it came with no longer taking part, or its time
    /// has been up.
    untimed: SortedSet<HostId>,
    /// Nodes that serve and are in recovery mode, since when.
    recovering: SortedMap<HostId, Moment>,
    /// Takeover runs under way, by leader.
    runs: SortedMap<HostId, Run>,
    /// When each host last found each node.
    connected: SortedMap<(HostId, Pnn), Moment>,
    busy: Busy,
    looked: u64,
}

/// A takeover run under way.
#[derive(Debug)]
struct Run {
    since: Moment,
    /// Nodes that its leader has met since, or of whose flags it cannot be sure.
    met: Vec<Pnn>,
    /// Another leader has had a run meanwhile.
    disputed: bool,
}

impl Unfit {
    pub(super) fn new(cluster: Rc<Cluster>, truth: Shared) -> Self {
        Self { cluster, truth, ..Self::default() }
    }

    fn gone(&mut self, host: HostId) {
        for watched in [&mut self.unfit, &mut self.dropping, &mut self.normal, &mut self.recovering] {
            watched.remove(&host);
        }
        self.untimed.remove(&host);
        self.runs.remove(&host);
    }

    fn normal_max(&self) -> Duration {
        NORMAL_MAX + self.cluster.rounds_later()
    }

    fn recovering_max(&self) -> Duration {
        stretched(self.cluster.tunables().recovery_drop_all_ips()) + SLACK
    }

    /// A host's flags or mode may not be what they were.
    fn observe(&mut self, world: &World<Ctdb>, host: HostId) {
        let now = world.now();
        let Some((machine, _)) = node(world, host) else { return self.gone(host) };
        let active_mode = machine.recovery_mode() == RecoveryMode::Active;
        let inactive = is_inactive(world, host);
        let unfit = own_flags(world, host).is_some_and(|flags| !flags.is_empty());
        let ends = machine.runstate() == RunState::Shutdown;
        // With a cluster lock the end of a recovery stops the clock even if it fails, as in ctdbd.
        let timed = self.cluster.config.cluster_lock.is_none() && !self.untimed.contains(&host);
        let serves = machine.runstate() == RunState::Running && !inactive && timed;
        for (watched, is) in [
            (&mut self.unfit, unfit),
            (&mut self.normal, inactive && !active_mode && !ends),
            (&mut self.recovering, serves && active_mode),
        ] {
            if is {
                watched.entry(host).or_insert(now);
            } else {
                watched.remove(&host);
            }
        }
    }

    /// After a split a leader leaves a node its addresses until it knows why that node offers none.
    fn just_met(&self, world: &World<Ctdb>, leader: HostId) -> Vec<Pnn> {
        let waits =
            |at: &Moment| self.cluster.config.fixes.offer_when_ready && world.now().since(*at) < SETTLING;
        let met = self.connected.iter().filter(|((by, _), at)| *by == leader && waits(at));
        met.map(|((_, pnn), _)| *pnn).collect()
    }

    fn run_over(&mut self, world: &World<Ctdb>, leader: HostId) -> Result<(), Violation> {
        let run = self.runs.remove(&leader).filter(|run| !run.disputed);
        let Some(Run { since: began, met, .. }) = run else { return Ok(()) };
        self.hands.watch(world);
        if self.cluster.config.failover_disabled || !self.hands.off_addresses(world.now()) {
            return Ok(());
        }
        for (&host, &since) in &self.unfit {
            self.looked += 1;
            let Some((_, own)) = node(world, host) else { continue };
            let there =
                host == leader || counts_connected(&self.cluster, world, leader, host) && !met.contains(&own);
            let steady = self.truth.borrow().steady_since(host, began);
            if since >= began || !there || !steady || !world.host(host).caught_up() {
                continue;
            }
            if let Some(kept) = held(world, host).next() {
                let flags = own_flags(world, host).unwrap_or_default();
                let what =
                    format!("a takeover run of {leader}'s is over, and {host}, {flags}, has {kept} still");
                return Err(Violation::safety("inactive-node-serves-nothing", what));
            }
        }
        Ok(())
    }
}

impl Checker<Ctdb> for Unfit {
    name_and_promise!("unfit-nodes", "A banned, stopped or long recovering node gives its addresses up.");

    fn news(&mut self, world: &World<Ctdb>, news: &News<Ctdb>) -> Result<(), Violation> {
        self.busy.watch(news);
        match news {
            News::Started(host) | News::Exited(host, _) => self.gone(*host),
            News::Changed => {
                world.members().filter(|host| !world.host(*host).runs()).for_each(|host| self.gone(host));
            }
            _ => {}
        }
        let &News::Notice(host, ref notice) = news else { return Ok(()) };
        match notice {
            Notice::FlagsChanged { pnn, from, to, .. }
                if node(world, host).is_some_and(|(_, own)| own == *pnn) =>
            {
                self.observe(world, host);
                let stops = !from.is_inactive() && to.is_inactive();
                let ends = node_is(world, host, |it| it.runstate() == RunState::Shutdown);
                if stops && !ends && !self.cluster.config.failover_disabled {
                    self.dropping.insert(host, world.now());
                }
            }
            // Until now the node may have waited for an answer, or for the end of an election.
            Notice::ElectionStarted | Notice::LeaderChanged { .. } | Notice::NodeDead { .. } => {
                self.normal.entry(host).and_modify(|since| *since = world.now());
            }
            Notice::DroppingAll { .. } => {
                self.dropping.remove(&host);
                self.recovering.remove(&host);
                self.untimed.insert(host);
            }
            Notice::RecoveryModeChanged { .. } => {
                if is_inactive(world, host) {
                    self.untimed.insert(host);
                } else {
                    self.untimed.remove(&host);
                }
                self.observe(world, host);
            }
            Notice::RunStateReached { .. } | Notice::Listening { .. } | Notice::Stopping(_) => {
                self.observe(world, host);
                if matches!(notice, Notice::Stopping(_)) {
                    self.dropping.remove(&host);
                }
            }
            Notice::TakeoverStarted => {
                self.runs.remove(&host);
                self.runs.values_mut().for_each(|run| run.disputed = true);
                let (since, disputed) = (world.now(), !self.runs.is_empty());
                self.runs.insert(host, Run { since, met: self.just_met(world, host), disputed });
            }
            Notice::NodeConnected { pnn } => {
                self.connected.insert((host, *pnn), world.now());
                if let Some(run) = self.runs.get_mut(&host) {
                    run.met.push(*pnn);
                }
            }
            Notice::TakeoverFailed { .. } => {
                self.runs.remove(&host);
            }
            Notice::TakeoverFinished { .. } => return self.run_over(world, host),
            Notice::ScriptFailed { event: "monitor", .. } => {
                self.looked += 1;
                let well = own_flags(world, host).is_some_and(|flags| !flags.contains(NodeFlags::UNHEALTHY));
                let runs = node_is(world, host, |it| it.runstate() == RunState::Running);
                if well && runs {
                    let what = format!("{host}'s monitor event failed and it counts as healthy");
                    return Err(Violation::safety("failed-monitor-is-unhealthy", what));
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn due(&self) -> Option<Moment> {
        let dropped = self.dropping.values().map(|since| *since + Duration(1));
        let normal = self.normal.values().map(|since| *since + self.normal_max());
        let recovered = self.recovering.values().map(|since| *since + self.recovering_max());
        dropped.chain(normal).chain(recovered).min()
    }

    fn look(&mut self, world: &World<Ctdb>) -> Result<(), Violation> {
        let now = world.now();
        let (normal_max, recovering_max) = (self.normal_max(), self.recovering_max());
        if let Some((host, since)) = self.dropping.iter().find(|(_, since)| **since < now) {
            let what = format!("{host} takes no part since {since} and does not drop its addresses");
            return Err(Violation::safety("inactive-node-releases-all", what));
        }
        let recovers = "is in recovery mode and has not dropped its addresses";
        for (watched, most, seen_by_itself, what) in [
            (&mut self.normal, normal_max, true, "takes no part and is in normal mode"),
            (&mut self.recovering, recovering_max, false, recovers),
        ] {
            for (host, since) in watched {
                if now.since(*since) < most {
                    continue;
                }
                let serves = held(world, *host).next().is_some();
                // Amid an election no node looks.
                let looks = !node_is(world, *host, Ctdb::is_electing)
                    && !self.busy.is(*host)
                    && self.truth.borrow().hears_all_since(world, *host, *since);
                let counts = if seen_by_itself { looks } else { serves };
                if counts && self.truth.borrow().steady_since(*host, *since) {
                    let what = format!("{host} {what} for {}", now.since(*since));
                    return Err(Violation::safety("inactive-node-releases-all", what));
                }
                *since = now;
            }
        }
        Ok(())
    }
}
