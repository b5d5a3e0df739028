//! A burst: a few faults of the table, on a copy of a settled cluster with an open connection.

use std::cell::RefCell;

use standin_base::text::parse_duration;
use standin_base::time::Duration;
use standin_sim_engine::kit::WrongSetting;
use standin_sim_engine::kit_helpers::usual_address;
use standin_sim_engine::panics::guarded;
use standin_sim_engine::plan::{Setup, Step};
use standin_sim_engine::scenario::parse::parse;
use standin_sim_engine::world::fault::Target;
use standin_sim_engine::world::ids::{HostId, Net};
use standin_sim_engine::world::time::Moment;

use super::table::{self, CHECK, Kind};
use crate::oracle::{Finding, Harm, RECOVERY, patience};
use crate::player::Player;
use crate::{Action, ClusterKit, provider};

/// When the client connects, and when the faults may begin. A long `timing` adds to all these times.
const CONNECT: Duration = Duration::from_secs(4);
pub(super) const SETTLED: Moment = Moment(8_000_000);
/// How long a cluster is watched after a fault or a repair: longer than the oracle's budgets.
const OBSERVATION: Duration = Duration(RECOVERY.0 + 500_000);
/// With one of so many seeds, the status is awaited however long that takes.
const PATIENT_SEEDS: u64 = 10;
/// The same for the final power loss.
const FAILOVER: Duration = Duration::from_secs(2);
/// How often a run without repairs asks whether it may end.
const POLL: Duration = Duration::from_secs(2);
/// How many settled clusters a thread keeps. The pairs need fewer.
const SETTLED_MAX: usize = 80;

/// One fault, at its place and time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Fault {
    pub(super) kind: &'static Kind,
    pub(super) host: Target,
    pub(super) peer: HostId,
    pub(super) begin: Moment,
    pub(super) end: Option<Moment>,
}

impl Fault {
    /// One of its kind's steps as a line of a scenario.
    pub(super) fn line(&self, at: Moment, template: &str, nodes: u32) -> String {
        format!("at {} {}\n", Duration(at.0), self.action(template, nodes))
    }

    /// The same without its time.
    pub(super) fn action(&self, template: &str, nodes: u32) -> String {
        let mut action =
            template.replace("HOST", &self.host.to_string()).replace("PEER", &self.peer.to_string());
        if let Target::One(host) = self.host {
            let rest: Vec<_> =
                (0..nodes).filter(|other| *other != host.0).map(|other| format!("n{other}")).collect();
            action = action.replace("REST", &rest.join(" "));
            action = action.replace("OWN", &usual_address(Net::Public, false, host.0).to_string());
        }
        action
    }

    pub(super) fn strikes(&self, host: HostId) -> bool {
        self.host == Target::All || self.host == Target::One(host)
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Burst {
    pub(super) setup: Setup,
    pub(super) faults: Vec<Fault>,
    pub(super) end: Moment,
}

impl Burst {
    /// One without faults yet.
    pub(super) fn new(setup: Setup) -> Self {
        Self { end: settled_at(&setup), setup, faults: Vec::new() }
    }

    pub(super) fn has(&self, name: &str, value: &str) -> bool {
        self.setup.settings.iter().any(|setting| setting.0 == name && setting.1 == value)
    }

    pub(super) fn sets(&self, name: &str) -> bool {
        self.setup.settings.iter().any(|setting| setting.0 == name)
    }

    /// The same without the steps after a moment, at which it ends.
    pub(super) fn until(&self, end: Moment) -> Self {
        let begun = self.faults.iter().filter(|fault| fault.begin <= end);
        let faults = begun.map(|fault| Fault { end: fault.end.filter(|at| *at <= end), ..*fault });
        Self { setup: self.setup.clone(), faults: faults.collect(), end }
    }

    /// What the oracle finds, or the message of a crash.
    pub(super) fn run(&self) -> Result<Vec<Finding>, String> {
        let mut findings = Vec::new();
        guarded(|| findings = self.replay().findings())?;
        Ok(findings)
    }

    /// The same, after [making the burst longer](Self::wait_for_rest).
    pub(super) fn run_to_rest(&mut self) -> Result<Vec<Finding>, String> {
        let mut findings = Vec::new();
        guarded(|| {
            let mut player = self.replay();
            self.wait_for_rest(&mut player);
            findings = player.findings();
        })?;
        Ok(findings)
    }

    /// The cluster at its end.
    pub(super) fn replay(&self) -> Player {
        let mut player = settled(&self.setup).expect("its settings have been checked");
        // A scenario needs a step, but shrinking may have left none.
        if !self.faults.is_empty() {
            player.play(&steps(self.setup.nodes, &self.lines()));
        }
        player.run_until(self.end);
        player
    }

    /// Waits until the addresses are served steadily, or for so long that the oracle can tell a lasting outage.
    pub(super) fn wait_for_rest(&mut self, player: &mut Player) {
        let verdict_due = self.end + patience(player.layout()) + POLL;
        let calls = provider::recovery_time(&player.layout().files[0]);
        self.wait(player, OBSERVATION + long_timing(&self.setup).times(3) + calls);
        while self.end < verdict_due && !player.is_at_rest() {
            self.wait(player, POLL);
        }
    }

    /// When its faults begin, and when they are repaired.
    pub(super) fn steps(&self) -> impl Iterator<Item = Moment> {
        self.faults.iter().flat_map(|fault| [Some(fault.begin), fault.end]).flatten()
    }

    /// Whether its last fault is a power loss after all others have ended.
    pub(super) fn ends_with_failover(&self) -> bool {
        let Some((last, earlier)) = self.faults.split_last() else { return false };
        let has_ended =
            |fault: &Fault| fault.kind.end.is_none() || fault.end.is_some_and(|end| end < last.begin);
        last.kind.name == "power" && last.end.is_none() && earlier.iter().all(has_ended)
    }

    /// Adds a power loss of the host that serves now. It shows whether the repaired faults have left damage.
    pub(super) fn end_with_failover(&mut self, player: &mut Player) {
        let world = player.world();
        let holder = world.watched().first().and_then(|address| world.client_served_by(*address));
        let host = holder.unwrap_or(HostId(0));
        let kind = table::named("power").expect("it is in the table");
        self.begin(
            player,
            Fault { kind, host: Target::One(host), peer: host, begin: world.now(), end: None },
        );
        self.wait(player, FAILOVER + long_timing(&self.setup).times(2));
    }

    /// Waits until the oracle has judged what the last step has done. A status that may complain for much longer, as during a
    /// back-off, is awaited only in a sample of the clusters, since that takes several times as long.
    pub(super) fn observe(&mut self, player: &mut Player) {
        self.wait(player, OBSERVATION + long_timing(&self.setup).times(3));
        let is_patient = self.setup.seed.is_multiple_of(PATIENT_SEEDS);
        if let Some(due) = player.status_due().filter(|due| is_patient || *due <= self.end + OBSERVATION) {
            self.wait(player, due.since(self.end) + (OBSERVATION - RECOVERY));
        }
    }

    /// Adds a fault, and injects it.
    pub(super) fn begin(&mut self, player: &mut Player, fault: Fault) {
        self.faults.push(fault);
        self.apply(player, &fault, fault.kind.begin);
    }

    /// Repairs a fault now, unless it ends by itself.
    pub(super) fn repair(&mut self, player: &mut Player, index: usize) {
        let fault = self.faults[index];
        if let Some(template) = fault.kind.end {
            self.faults[index].end = Some(self.end);
            self.apply(player, &fault, template);
        }
    }

    /// Makes the burst longer.
    pub(super) fn wait(&mut self, player: &mut Player, span: Duration) {
        self.end = player.world().now() + span;
        player.run_until(self.end);
    }

    fn apply(&self, player: &mut Player, fault: &Fault, template: &str) {
        player.play(&steps(self.setup.nodes, &fault.line(self.end, template, self.setup.nodes)));
    }

    fn lines(&self) -> String {
        let mut lines = Vec::new();
        for fault in &self.faults {
            let steps = [(fault.begin, fault.kind.begin)].into_iter().chain(fault.end.zip(fault.kind.end));
            lines.extend(steps.map(|(at, template)| (at, fault.line(at, template, self.setup.nodes))));
        }
        lines.sort_by_key(|(at, _)| *at);
        lines.into_iter().map(|(_, line)| line).collect()
    }

    /// A scenario that runs in the same way, and fails if it does this harm.
    pub(super) fn scenario(&self, harm: Option<Harm>) -> String {
        let Setup { seed, nodes, settings, plant } = &self.setup;
        let mut text = format!("protocol cluster; nodes {nodes}; seed {seed}\n");
        text.extend(settings.iter().map(|(name, value)| format!("set {name} {value}\n")));
        text.extend(plant.iter().map(|plant| format!("plant {plant}\n")));
        text += &format!("set invariants false; set oracle {}\n", harm.map_or("false", Harm::invariant));
        format!("{text}{}{}end {}\n", connect(&self.setup), self.lines(), Duration(self.end.0))
    }
}

pub(super) fn steps(nodes: u32, lines: &str) -> Vec<Step<Action>> {
    parse::<ClusterKit>(&format!("nodes {nodes}\n{lines}")).expect("the table's steps are valid").steps
}

/// The `timing` of a setup, if that is a time.
pub(super) fn long_timing(setup: &Setup) -> Duration {
    let timing = setup.settings.iter().find(|(name, _)| name == "timing");
    timing.and_then(|(_, value)| parse_duration(value).ok()).unwrap_or_default()
}

fn connect(setup: &Setup) -> String {
    // Daemons that start together run their checks in step, which real hosts do not. The quickest check hardly notices.
    let is_slow = |(name, value): &(String, String)| name == CHECK.0 && !value.starts_with(CHECK.1);
    let restart = setup
        .settings
        .iter()
        .any(is_slow)
        .then(|| format!("at {}ms restart n1\n", 130 + setup.seed % 8 * 100));
    format!(
        "{}at {} clients-connect 10.1.0.10 1\n",
        restart.unwrap_or_default(),
        CONNECT + long_timing(setup).times(2)
    )
}

pub(super) fn settled_at(setup: &Setup) -> Moment {
    SETTLED + long_timing(setup).times(3)
}

/// A cluster that has settled. It depends only on the setup, so that a burst is the same alone and in any campaign.
pub(super) fn settled(setup: &Setup) -> Result<Player, WrongSetting> {
    thread_local! {
        static KNOWN: RefCell<Vec<(Setup, Player)>> = const { RefCell::new(Vec::new()) };
    }
    KNOWN.with_borrow_mut(|known| {
        if let Some((_, player)) = known.iter().find(|(other, _)| other == setup) {
            return Ok(player.clone());
        }
        let mut player = Player::start(setup)?.with_oracle();
        player.play(&steps(setup.nodes, &connect(setup)));
        player.run_until(settled_at(setup));
        known.truncate(SETTLED_MAX - 1);
        known.insert(0, (setup.clone(), player.clone()));
        Ok(player)
    })
}
