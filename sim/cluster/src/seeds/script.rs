//! The steps of sequences as they are written, and what the operator knows of the cluster meanwhile.

use std::fmt::Display;
use std::net::IpAddr;

use standin_base::rng::Rng;
use standin_base::text::{Piece, lines};
use standin_base::time::Duration;
use standin_cluster::{Config, Fence, TimingProfile};
use standin_sim_engine::kit::Kit as _;
use standin_sim_engine::plan::fault_families::{pick, spread};
use standin_sim_engine::plan::{Step, StepAction};
use standin_sim_engine::scenario::parse_fault;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

use super::super::settings::Layout;
use super::super::{Action, ClusterKit};

/// A step from its text.
///
/// # Panics
/// If the text is no step.
pub(super) fn step(text: &str, hosts: u32) -> StepAction<Action> {
    let words: Vec<_> = lines(text).flat_map(Piece::words).collect();
    let read = if parse_fault::VERBS.contains(&words[0].text) {
        parse_fault::read(&words, hosts).map(StepAction::Fault)
    } else {
        ClusterKit::parse_action(&words, hosts).map(StepAction::Protocol)
    };
    read.unwrap_or_else(|problem| panic!("a seed has drawn `{text}`: {problem}"))
}

/// Values with something between them, or `none`.
pub(super) fn joined(all: impl IntoIterator<Item = impl Display>, between: &str) -> String {
    let all: Vec<_> = all.into_iter().map(|one| one.to_string()).collect();
    if all.is_empty() { "none".to_owned() } else { all.join(between) }
}

/// So many of some values, or all, in random order.
pub(super) fn sample<T: Copy>(rng: &mut Rng, all: &[T], count: usize) -> Vec<T> {
    let mut left = all.to_vec();
    (0..count).map_while(|_| rng.index(left.len()).map(|at| left.swap_remove(at))).collect()
}

pub(super) fn without(all: &[HostId], left_out: &[HostId]) -> Vec<HostId> {
    all.iter().copied().filter(|host| !left_out.contains(host)).collect()
}

/// The hosts that the first file names.
pub(super) fn first_nodes(layout: &Layout) -> Vec<HostId> {
    let nodes: Vec<_> = layout.files[0].nodes.iter().filter_map(|node| layout.host_at(*node)).collect();
    if nodes.is_empty() { vec![HostId(0)] } else { nodes }
}

pub(super) struct Script<'l> {
    pub(super) layout: &'l Layout,
    pub(super) rng: Rng,
    pub(super) steps: Vec<Step<Action>>,
    pub(super) now: Moment,
    /// The nodes that the files ought to name by now, and those before the last change.
    pub(super) nodes: Vec<HostId>,
    pub(super) former_nodes: Vec<HostId>,
    pub(super) is_fast: bool,
    family: &'static str,
    drops_beacons: bool,
}

impl<'l> Script<'l> {
    pub(super) fn new(layout: &'l Layout, now: Moment) -> Self {
        let (nodes, is_fast) = (first_nodes(layout), layout.files[0].timing == TimingProfile::Fast);
        let former_nodes = nodes.clone();
        Self {
            layout,
            rng: Rng::new(0, 0),
            steps: Vec::new(),
            now,
            nodes,
            former_nodes,
            is_fast,
            family: "",
            drops_beacons: false,
        }
    }

    pub(super) fn begin(&mut self, family: &'static str, rng: Rng) {
        (self.family, self.rng) = (family, rng);
        self.wait(1, 1_000);
        self.drops_beacons = super::beacons::DROPPED_DURING.contains(&family)
            && Rng::new(self.rng.clone().bits(), 1).chance(700_000);
        if self.drops_beacons {
            self.say("beacons-drop all");
        }
    }

    /// Mostly the cluster gets time to recover before the next sequence.
    pub(super) fn end(&mut self) {
        if self.chance(70) {
            self.rest();
        } else {
            self.wait(50, 3_000);
        }
        if self.drops_beacons {
            self.say("beacons-pass all");
        }
        self.steps.push(Step { at: self.now, deed: StepAction::Look, family: None });
    }

    /// The file as the run begins.
    pub(super) fn config(&self) -> &'l Config {
        &self.layout.files[0]
    }

    pub(super) fn hosts(&self) -> Vec<HostId> {
        (0..self.layout.hosts.len() as u32).map(HostId).collect()
    }

    pub(super) fn spares(&self) -> Vec<HostId> {
        without(&self.hosts(), &self.nodes)
    }

    /// The nodes that are no witnesses.
    pub(super) fn servers(&self) -> Vec<HostId> {
        without(&self.nodes, &self.witnesses(&self.nodes))
    }

    /// The witnesses in a file that names these nodes. Two nodes at least remain to serve.
    fn witnesses(&self, nodes: &[HostId]) -> Vec<HostId> {
        let is_witness = |host: &HostId| self.config().witnesses.contains(&self.layout.address(*host));
        nodes.iter().copied().filter(is_witness).take(nodes.len().saturating_sub(2)).collect()
    }

    /// The addresses of the first group.
    pub(super) fn group(&self) -> Vec<IpAddr> {
        let all = &self.config().addresses;
        let first = all.iter().find_map(|one| one.group.as_ref());
        all.iter()
            .filter(|one| first.is_some() && one.group.as_ref() == first)
            .map(|one| one.address)
            .collect()
    }

    pub(super) fn chance(&mut self, percent: u32) -> bool {
        self.rng.chance(percent * 10_000)
    }

    pub(super) fn pick<T: Copy>(&mut self, all: &[T]) -> T {
        pick(&mut self.rng, all)
    }

    pub(super) fn node(&mut self) -> HostId {
        pick(&mut self.rng, &self.nodes)
    }

    /// Between `least` and `most` of some hosts, as far as there are so many.
    pub(super) fn some(&mut self, all: &[HostId], least: usize, most: usize) -> Vec<HostId> {
        let most = most.min(all.len());
        let count = self.rng.between(least.min(most) as u64, most as u64);
        sample(&mut self.rng, all, count as usize)
    }

    /// Lets between so many milliseconds pass.
    pub(super) fn wait(&mut self, least: u64, most: u64) {
        self.now += spread(&mut self.rng, Duration::from_millis(least), Duration::from_millis(most));
    }

    /// Lets so much time pass that an outage which lasts is a failure.
    pub(super) fn rest(&mut self) {
        self.wait(7_000, 13_000);
    }

    pub(super) fn say(&mut self, text: &str) {
        let deed = step(text, self.layout.hosts.len() as u32);
        self.steps.push(Step { at: self.now, deed, family: Some(self.family) });
    }

    /// Takes steps in the order of their times, which are milliseconds from now.
    pub(super) fn say_at(&mut self, mut steps: Vec<(u64, String)>) {
        steps.sort_by_key(|(at, _)| *at);
        let start = self.now;
        for (at, step) in steps {
            self.now = start + Duration::from_millis(at);
            self.say(&step);
        }
    }

    /// The same verb for several hosts at once.
    pub(super) fn each(&mut self, verb: &str, hosts: &[HostId]) {
        hosts.iter().for_each(|host| self.say(&format!("{verb} {host}")));
    }

    /// Injects a fault, waits, and undoes it.
    pub(super) fn during(&mut self, fault: &str, meanwhile: impl FnOnce(&mut Self)) {
        self.say(fault);
        let undoing = match self.steps.last().map(|step| &step.deed) {
            Some(StepAction::Fault(fault)) => fault.undo().map(StepAction::Fault),
            Some(StepAction::Protocol(action)) => action.undo().map(StepAction::Protocol),
            Some(StepAction::Look | StepAction::Joined(_) | StepAction::OnLeader(_)) | None => None,
        };
        meanwhile(self);
        self.steps.extend(undoing.map(|deed| Step { at: self.now, deed, family: None }));
    }

    /// Cuts these hosts off from all others for a while, if there are others.
    pub(super) fn apart(&mut self, side: &[HostId], meanwhile: impl FnOnce(&mut Self)) {
        let others = without(&self.hosts(), side);
        if side.is_empty() || others.is_empty() {
            return meanwhile(self);
        }
        let [private, public] = ["private", "public"]
            .map(|net| format!("cut {net} {} | {}", joined(side, " "), joined(&others, " ")));
        if self.has_second_path() {
            self.during(&public, |it| it.during(&private, meanwhile));
        } else {
            self.during(&private, meanwhile);
        }
    }

    /// Starts a daemon, whether its host has power or not.
    pub(super) fn boot(&mut self, host: HostId) {
        self.say(&format!("power-on {host}"));
        self.say(&format!("start {host}"));
    }

    /// The edits that make a file name these nodes. A valid file names no other host as a witness, or as preferred,
    /// and limits no address to such hosts.
    pub(super) fn naming(&self, nodes: &[HostId]) -> Vec<String> {
        let mut nodes = nodes.to_vec();
        nodes.sort_unstable();
        let mut edits = vec![format!("nodes {}", joined(&nodes, " "))];
        if !self.config().witnesses.is_empty() {
            edits.push(format!("witnesses {}", joined(self.witnesses(&nodes), ",")));
        }
        if self.config().addresses.iter().any(|one| !one.prefer.is_empty()) {
            let preferences = self.config().addresses.iter().filter_map(|one| {
                let hosts = one.prefer.iter().filter_map(|node| self.layout.host_at(*node));
                let hosts: Vec<_> = hosts.filter(|host| nodes.contains(host)).collect();
                (!hosts.is_empty()).then(|| format!("{}@{}", one.address, joined(hosts, "+")))
            });
            edits.push(format!("prefer {}", joined(preferences, ",")));
        }
        let stays = |node: &IpAddr| self.layout.host_at(*node).is_some_and(|host| nodes.contains(&host));
        if self.config().addresses.iter().any(|one| !one.nodes.is_empty() && !one.nodes.iter().any(stays)) {
            edits.push("address-nodes none".into());
        }
        edits
    }

    /// The step in which all hosts reload a file that names these nodes, and with which new ones can only join.
    pub(super) fn reload_naming(&self, nodes: &[HostId]) -> String {
        let edits = self.naming(nodes).into_iter().chain(["new-cluster false".to_owned()]);
        format!("{} and reload all", joined(edits.map(|edit| format!("edit all {edit}")), " and "))
    }

    /// Edits a host's file, and then perhaps does something to its daemon.
    pub(super) fn edit(&mut self, host: HostId, edits: &[String], then: Option<&str>) {
        let edits = edits.iter().map(|edit| format!("edit {host} {edit}"));
        self.say(&joined(edits.chain(then.map(|verb| format!("{verb} {host}"))), " and "));
    }

    /// Restarts all nodes with `fence = "kernel"`, whose grants last for seconds, unless the run began with it.
    pub(super) fn switch_to_kernel_fence(&mut self) {
        if self.config().fence != Some(Fence::Kernel) {
            self.say(&joined(self.hosts().iter().map(|host| format!("edit {host} fence kernel")), " and "));
            self.each("restart", &self.nodes.clone());
        }
    }

    /// Edits the files of some hosts and has them read: at once, as a tool does, or host by host.
    pub(super) fn roll_out(&mut self, hosts: &[HostId], edits: &[String]) {
        let (verb, least, most) = self.pick(&[
            ("reload", 0, 0),
            ("reload", 0, 0),
            ("sighup", 1, 100),
            ("reload", 100, 1_000),
            ("reload", 500, 5_000),
            ("restart-gracefully", 1_000, 3_000),
        ]);
        for (place, host) in sample(&mut self.rng, hosts, hosts.len()).into_iter().enumerate() {
            if place > 0 {
                self.wait(least, most);
            }
            self.edit(host, edits, Some(verb));
        }
    }
}
