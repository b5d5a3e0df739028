//! One address, one host: two that serve the same may do so only for as long as CTDB's rules need to
//! find out, or cannot.
//!
//! Only a lease could rule it out, and the protocol has none. So each time is put down to the rule that
//! allows it, and where none does, a promise breaks after [`PATIENCE`].

use std::net::IpAddr;
use std::rc::Rc;

use standin_base::sorted::SortedMap;
use standin_base::time::Duration;
use standin_ctdb::Ctdb;
use standin_ctdb::types::RecoveryMode;
use standin_sim_engine::check::{Checker, Violation};
use standin_sim_engine::kit_helpers::name_and_promise;
use standin_sim_engine::world::ids::{HostId, Net};
use standin_sim_engine::world::time::Moment;
use standin_sim_engine::world::{News, World};

use super::super::build::Cluster;
use super::super::facts::counts_connected;
use super::busy_leaders::Busy;
use super::operator_log::Hands;
use super::reachability::Shared;
use super::view::{is_active, leads, listed, node, node_is};

/// How long an address may be on two hosts by no rule, where rounds are a second apart: the holders notice in
/// their next round, the leader looks in its own, and the run takes its time.
const PATIENCE: Duration = Duration::from_secs(5);
/// How often an address on two hosts is looked at.
const LOOK: Duration = Duration::from_secs(1);

/// What allows an address to be on two hosts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Rule {
    /// One of the hosts has no daemon any more.
    LeftBehind,
    /// The hosts cannot talk to each other, or one of them stands still.
    Apart,
    /// A node cannot hear another at once, or could not lately, or stood still.
    OutOfTouch,
    /// An operator moves addresses, or did lately.
    Operator,
    /// No leader is followed by all.
    Leaderless,
    /// A recovery is under way, or a node takes no part.
    Recovery,
    /// The leader is in the middle of a recovery or a takeover run, which may wait for scripts.
    Busy,
    /// Takeover runs are off.
    RunsOff,
    /// A script is busy with an address.
    Script,
    /// A holder's list does not have the address: CTDB does not look there.
    Unlisted,
    /// None: the next run will see to it.
    Nothing,
}

impl Rule {
    const ALL: [(Self, &str); 11] = [
        (Self::Apart, "served twice in a partition"),
        (Self::LeftBehind, "served twice, left behind by a dead daemon"),
        (Self::OutOfTouch, "served twice after a partition, a hang or a loss"),
        (Self::Operator, "served twice while an operator moves addresses"),
        (Self::Leaderless, "served twice without a leader of all"),
        (Self::Recovery, "served twice in a recovery"),
        (Self::Busy, "served twice while the leader is busy"),
        (Self::RunsOff, "served twice while takeover runs are off"),
        (Self::Script, "served twice while a script is busy with it"),
        (Self::Unlisted, "served twice, put by hand on a host that does not list it"),
        (Self::Nothing, "served twice until the next takeover run"),
    ];
}

/// An address on two hosts.
#[derive(Clone, Copy, Debug)]
struct Double {
    /// The rule that allows it, and since when.
    rule: Rule,
    since: Moment,
    /// Since when no rule has allowed it.
    unexcused: Moment,
}

/// The checker.
#[derive(Debug, Default)]
pub(super) struct Twice {
    cluster: Rc<Cluster>,
    truth: Shared,
    hands: Hands,
    busy: Busy,
    open: SortedMap<IpAddr, Double>,
    lasted: SortedMap<Rule, Vec<u64>>,
    next: Option<Moment>,
    looked: u64,
}

impl Twice {
    pub(super) fn new(cluster: Rc<Cluster>, truth: Shared) -> Self {
        Self { cluster, truth, ..Self::default() }
    }

    /// What allows `address` to be on all of `holders`; `since` is how long nothing may have been wrong.
    fn rule(&self, world: &World<Ctdb>, address: IpAddr, holders: &[HostId], since: Moment) -> Rule {
        let runs = |host: &HostId| world.host(*host).runs();
        let there = |host: HostId| {
            world.host(host).brisk() && world.host(host).kernel.usable(self.cluster.address(host))
        };
        let talk = |one: HostId, other: HostId| {
            one == other || (there(one) && there(other) && world.network().open(Net::Private, one, other))
        };
        if !holders.iter().all(runs) {
            return Rule::LeftBehind;
        }
        if !holders.iter().all(|one| holders.iter().all(|other| talk(*one, *other))) {
            return Rule::Apart;
        }
        let truth = self.truth.borrow();
        let running: Vec<_> = world.members().filter(runs).collect();
        let hears = |one: &HostId, other: &HostId| {
            one == other
                || (truth.in_touch_since(*one, *other, since)
                    && counts_connected(&self.cluster, world, *one, *other))
        };
        // A round waits for all that count as connected, a host without power too.
        let well = |one: &HostId| {
            truth.steady_since(*one, since)
                && truth.hears_all_since(world, *one, since)
                && running.iter().all(|it| hears(one, it))
        };
        if !running.iter().all(well) {
            return Rule::OutOfTouch;
        }
        if !self.hands.off_addresses(world.now()) {
            return Rule::Operator;
        }
        let leaders: Vec<_> = running.iter().copied().filter(|host| leads(world, *host)).collect();
        let [leader] = leaders[..] else { return Rule::Leaderless };
        let machines = || running.iter().filter_map(|host| Some((*host, node(world, *host)?.0)));
        if machines().any(|(_, machine)| machine.is_electing()) {
            return Rule::Leaderless;
        }
        if machines().any(|(host, it)| it.recovery_mode() != RecoveryMode::Normal || !is_active(world, host))
        {
            return Rule::Recovery;
        }
        if self.busy.is(leader) {
            return Rule::Busy;
        }
        if machines().any(|(host, it)| host == leader && it.takeover_runs_off().is_some()) {
            return Rule::RunsOff;
        }
        if machines().any(|(_, it)| it.public_addresses().any(|public| it.is_changing(public.address))) {
            return Rule::Script;
        }
        let lists = |host: &HostId| node_is(world, *host, |it| it.knows_public_address(address));
        if holders.iter().all(lists) { Rule::Nothing } else { Rule::Unlisted }
    }

    fn look_at(&mut self, world: &World<Ctdb>, address: IpAddr) -> Result<(), Violation> {
        let now = world.now();
        self.looked += 1;
        let holders: Vec<_> = world.public_holders(address).collect();
        if holders.len() < 2 {
            if let Some(Double { rule, since, .. }) = self.open.remove(&address) {
                self.lasted.entry(rule).or_default().push(now.since(since).0);
            }
            return Ok(());
        }
        self.next.get_or_insert(now + LOOK);
        let before = self.open.get(&address).copied();
        let rule = self.rule(world, address, &holders, before.map_or(now, |before| before.unexcused));
        let mut double = before.unwrap_or(Double { rule, since: now, unexcused: now });
        if double.rule != rule {
            self.lasted.entry(double.rule).or_default().push(now.since(double.since).0);
            (double.rule, double.since) = (rule, now);
        }
        if rule != Rule::Nothing {
            double.unexcused = now;
        }
        self.open.insert(address, double);
        let strict = !self.cluster.config.fixes.run_after_change;
        if strict || now.since(double.unexcused) < PATIENCE + self.cluster.rounds_later().times(3) {
            return Ok(());
        }
        let what = format!(
            "{address} is on {} for {}, and nothing keeps the leader from ending it",
            listed(&holders),
            now.since(double.unexcused)
        );
        Err(Violation::safety("one-host-per-address", what))
    }
}

impl Checker<Ctdb> for Twice {
    name_and_promise!(
        "duplicate-addresses",
        "Two hosts serve one address only while a rule of CTDB allows it."
    );

    fn news(&mut self, world: &World<Ctdb>, news: &News<Ctdb>) -> Result<(), Violation> {
        self.busy.watch(news);
        match news {
            News::Changed | News::Started(_) | News::Exited(..) => {
                self.hands.watch(world);
                world.watched().iter().try_for_each(|address| self.look_at(world, *address))
            }
            News::Notice(..) | News::Meddled(..) | News::Spins(..) => Ok(()),
        }
    }

    fn due(&self) -> Option<Moment> {
        self.next
    }

    fn look(&mut self, world: &World<Ctdb>) -> Result<(), Violation> {
        self.next = None;
        self.hands.watch(world);
        let open: Vec<_> = self.open.keys().copied().collect();
        open.into_iter().try_for_each(|address| self.look_at(world, address))
    }

    fn end(&mut self, world: &World<Ctdb>, _: bool) -> Result<(), Violation> {
        for (_, Double { rule, since, .. }) in core::mem::take(&mut self.open) {
            self.lasted.entry(rule).or_default().push(world.now().since(since).0);
        }
        Ok(())
    }

    fn figures(&self) -> Vec<(&'static str, Vec<u64>)> {
        let of = |rule| self.lasted.get(&rule).cloned().unwrap_or_default();
        Rule::ALL.map(|(rule, name)| (name, of(rule))).into()
    }
}
