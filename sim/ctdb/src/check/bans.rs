//! Bans: only for what the protocol bans for, against whom the failure was, and they end in time.

use std::rc::Rc;

use standin_base::sorted::{SortedMap, SortedSet};
use standin_base::time::{Duration, Instant};
use standin_ctdb::Ctdb;
use standin_ctdb::notice::{BanCause, Credit, DatabaseStep, Notice, RecoveryStep};
use standin_ctdb::types::{Pnn, RunState};
use standin_sim_engine::check::{Checker, Violation};
use standin_sim_engine::kit_helpers::name_and_promise;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;
use standin_sim_engine::world::{News, World};

use super::super::build::Cluster;
use super::SLACK;
use super::operator_log::Hands;
use super::reachability::Shared;
use super::view::{host_of, node};

/// How often a recovery's databases have to fail at the same node.
const DATABASE_TIMES: u32 = 3;
/// The steps of a database's recovery that are a node's own part.
const OWN_PARTS: [DatabaseStep; 4] =
    [DatabaseStep::Name, DatabaseStep::Attach, DatabaseStep::Freeze, DatabaseStep::Pull];

/// The checker.
#[derive(Debug, Default)]
pub(super) struct Bans {
    cluster: Rc<Cluster>,
    truth: Shared,
    hands: Hands,
    /// How many bans each node has earned by credits and not served.
    earned: SortedMap<HostId, u32>,
    /// The node that each leader's last failed run was about, and when.
    failed: SortedMap<HostId, (Moment, Option<Pnn>)>,
    /// How often each leader's recovery under way has failed at a node's own part of a database.
    databases: SortedMap<HostId, SortedMap<Pnn, u32>>,
    /// The nodes that each leader has lost since its last recovery began: they may have started anew.
    away: SortedMap<HostId, SortedSet<Pnn>>,
    /// When each node last noticed something that it may ban itself for.
    ashamed: SortedMap<HostId, (Moment, BanCause)>,
    /// Until when each node is banned, by its own clock, and when to look whether it is over.
    banned: SortedMap<HostId, (Instant, Moment)>,
    looked: u64,
}

impl Bans {
    pub(super) fn new(cluster: Rc<Cluster>, truth: Shared) -> Self {
        Self { cluster, truth, ..Self::default() }
    }

    fn credited(
        &mut self,
        world: &World<Ctdb>,
        leader: HostId,
        pnn: Pnn,
        count: u32,
        credit: Credit,
    ) -> Result<(), Violation> {
        self.looked += 1;
        let Some((machine, _)) = node(world, leader) else { return Ok(()) };
        if credit == Credit::Takeover
            && let Some((at, failed)) = self.failed.get(&leader)
            && *at == world.now()
            && *failed != Some(pnn)
        {
            let what = format!("{leader} blames {pnn} for a takeover run that {failed:?} made fail");
            return Err(Violation::safety("failed-node-is-blamed", what));
        }
        if count >= 2 * machine.node_count() {
            self.earn_ban(world, leader, pnn);
        }
        Ok(())
    }

    /// A recovery failed at its databases: a node that made it fail thrice has earned a ban.
    fn data_failed(&mut self, world: &World<Ctdb>, leader: HostId, pnn: Option<Pnn>) {
        self.looked += 1;
        let times = self.databases.remove(&leader).unwrap_or_default();
        if let Some(pnn) = pnn.filter(|pnn| times.get(pnn).is_some_and(|times| *times >= DATABASE_TIMES)) {
            self.earn_ban(world, leader, pnn);
        }
    }

    /// The node that a leader knows by this number has earned a ban.
    fn earn_ban(&mut self, world: &World<Ctdb>, leader: HostId, pnn: Pnn) {
        let Some((_, own)) = node(world, leader) else { return };
        let culprit = if pnn == own { Some(leader) } else { host_of(world, &self.cluster, leader, pnn) };
        if let Some(culprit) = culprit {
            *self.earned.entry(culprit).or_default() += 1;
        }
    }

    fn banned(
        &mut self,
        world: &World<Ctdb>,
        host: HostId,
        seconds: u32,
        cause: BanCause,
    ) -> Result<(), Violation> {
        self.looked += 1;
        self.hands.watch(world);
        let period = self.cluster.tunables().recovery_ban_period().as_secs() == u64::from(seconds);
        let by_hand = self.hands.bans.contains(&(host, seconds));
        let right = match cause {
            BanCause::Told(_) if by_hand => true,
            BanCause::Told(_) => {
                let earned = self.earned.get_mut(&host).filter(|earned| **earned > 0);
                period && earned.map(|earned| *earned -= 1).is_some()
            }
            BanCause::Conflict | BanCause::ElectionLock | BanCause::RecoveryLock => {
                period && self.ashamed.get(&host) == Some(&(world.now(), cause))
            }
        };
        if !right {
            let what = format!("{host} is banned for {seconds} s without a cause ({cause:?})");
            return Err(Violation::safety("ban-has-a-reason", what));
        }
        let clock = &world.host(host).clock;
        let until = clock.read(world.now()) + Duration::from_secs(seconds.into());
        self.banned.insert(host, (until, clock.when(until + SLACK)));
        Ok(())
    }

    fn unbanned(&mut self, world: &World<Ctdb>, host: HostId) -> Result<(), Violation> {
        self.looked += 1;
        self.hands.watch(world);
        let Some((until, _)) = self.banned.remove(&host) else { return Ok(()) };
        let by_hand = self.hands.bans.contains(&(host, 0));
        if !by_hand && world.host(host).clock.read(world.now()) < until {
            let what = format!("{host} has ended its ban before its time");
            return Err(Violation::safety("ban-lasts-its-time", what));
        }
        Ok(())
    }
}

impl Checker<Ctdb> for Bans {
    name_and_promise!("bans", "Nodes are banned for the documented reasons only, and for the time given.");

    fn news(&mut self, world: &World<Ctdb>, news: &News<Ctdb>) -> Result<(), Violation> {
        if let News::Started(host) | News::Exited(host, _) | News::Notice(host, Notice::Stopping(_)) = news {
            self.banned.remove(host);
        }
        let &News::Notice(host, ref notice) = news else { return Ok(()) };
        let now = world.now();
        match *notice {
            Notice::Credited { pnn, count, credit } => self.credited(world, host, pnn, count, credit)?,
            Notice::Banned { seconds, cause } => self.banned(world, host, seconds, cause)?,
            Notice::Unbanned => self.unbanned(world, host)?,
            Notice::NodeDead { pnn, .. } => drop(self.away.entry(host).or_default().insert(pnn)),
            Notice::DatabaseFailed { pnn, step, .. } => {
                let away = self.away.get(&host).is_some_and(|away| away.contains(&pnn));
                if OWN_PARTS.contains(&step) && !away {
                    *self.databases.entry(host).or_default().entry(pnn).or_default() += 1;
                }
            }
            Notice::RecoveryFailed { step: RecoveryStep::Data, pnn } => self.data_failed(world, host, pnn),
            Notice::TakeoverFailed { pnn, .. } => drop(self.failed.insert(host, (now, pnn))),
            Notice::AddressConflict { .. } => drop(self.ashamed.insert(host, (now, BanCause::Conflict))),
            Notice::LockDenied(_) => drop(self.ashamed.insert(host, (now, BanCause::ElectionLock))),
            Notice::RecoveryStarted(_) => {
                self.databases.remove(&host);
                self.away.remove(&host);
                self.ashamed.insert(host, (now, BanCause::RecoveryLock));
            }
            _ => {}
        }
        Ok(())
    }

    fn due(&self) -> Option<Moment> {
        self.banned.values().map(|(_, look)| *look).min()
    }

    fn look(&mut self, world: &World<Ctdb>) -> Result<(), Violation> {
        let now = world.now();
        // A daemon that ends, perhaps banned while it was about to, waits for its last scripts only.
        let ends = |machine: &Ctdb| machine.runstate() == RunState::Shutdown;
        self.banned.retain(|host, _| world.host(*host).machine().is_some_and(|machine| !ends(machine)));
        for (host, (until, look)) in self.banned.iter_mut().filter(|(_, (_, look))| *look <= now) {
            let there = world.host(*host);
            let past = there.clock.read(now).since(*until);
            let lately = Moment(now.0.saturating_sub(2 * SLACK.0));
            if past >= SLACK && self.truth.borrow().steady_since(*host, lately) {
                let what = format!("{host}'s ban should have ended {past} ago");
                return Err(Violation::safety("ban-ends-in-time", what));
            }
            *look = now + SLACK.times(3);
        }
        Ok(())
    }
}
