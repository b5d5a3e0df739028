//! Every invariant is seen to fail: by a scenario that `catches` a planted bug, or by a [`Proof`] in one of these files.

mod alarms;
mod beacons;
mod drills;
mod exceptions;
mod lists;
mod oracle;
mod outages;
mod placement;
mod protocol;
mod reloads;
mod reports;
mod services;
mod verdicts;

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use standin_cluster::{Config, Maintenance, Order, Request, RequestId};
use standin_sim_engine::kit::Kit;
use standin_sim_engine::kit_helpers::{pass, setup};
use standin_sim_engine::outcome::Verdict as Outcome;
use standin_sim_engine::plan::StepAction;
use standin_sim_engine::run::Run;
use standin_sim_engine::scenario::command::{FOLDER, Show, run_text, scenarios};
use standin_sim_engine::scenario::parse::parse;
use standin_sim_engine::world::fault::Fault;

use super::*;
use crate::verbs::Action;
use crate::{ClusterKit, host};

/// An invariant, and a run in which something is wrong. It returns the invariant that was reported.
type Proof = (&'static str, fn() -> Option<&'static str>);

/// Gives each file a test, so that a proof counts only if it is run.
macro_rules! proofs_in {
    ($($file:ident),* $(,)?) => {
        const ALL_PROOFS: &[&[Proof]] = &[$($file::PROOFS),*];
        $(
            #[test]
            fn $file() {
                run_proofs($file::PROOFS);
            }
        )*
    };
}

proofs_in!(
    alarms, beacons, drills, lists, oracle, outages, placement, protocol, reloads, reports, services,
    verdicts
);

fn run_proofs(proofs: &[Proof]) {
    let wrong = proofs.iter().enumerate().filter_map(|(index, (invariant, run))| {
        let reported = run();
        (reported != Some(invariant))
            .then(|| format!("PROOFS[{index}]: expected {invariant}, found {reported:?}\n"))
    });
    let wrong = String::from_iter(wrong);
    assert!(wrong.is_empty(), "{wrong}");
}

/// The invariants that the cluster's scenarios name in `catches`. The test of the snapshots runs the same files, and
/// fails unless each bug violates its invariant.
fn caught_by_scenarios() -> BTreeSet<String> {
    let mut caught = BTreeSet::new();
    for file in scenarios(&[Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(FOLDER)]).unwrap() {
        let snapshot = fs::read_to_string(file.with_extension("snap")).unwrap_or_default();
        if snapshot.contains(&format!("\n# {},", ClusterKit::NAME)) {
            let text = fs::read_to_string(file).unwrap();
            for statement in
                text.lines().flat_map(|line| line.split('#').next().unwrap_or_default().split(';'))
            {
                if let ["catches", _, invariant] = Vec::from_iter(statement.split_whitespace())[..] {
                    caught.insert(invariant.to_owned());
                }
            }
        }
    }
    caught
}

#[test]
fn every_invariant_is_seen_to_fail() {
    let (caught, proofs) = (caught_by_scenarios(), ALL_PROOFS.concat());
    let is_shown = |name: &&str| caught.contains(*name) || proofs.iter().any(|(proved, _)| proved == name);
    let unseen = Vec::from_iter(PROMISES.iter().map(|(name, ..)| *name).filter(|name| !is_shown(name)));
    assert!(unseen.is_empty(), "expected a proof, or a scenario with `catches`, for each of {unseen:?}");
}

/// The invariant that is violated in a scenario, without its own expectations.
fn broken_by(text: &str) -> Option<&'static str> {
    let text = text.lines().filter(|line| !line.starts_with("expect")).collect::<Vec<_>>().join("\n");
    let played = run_text::<ClusterKit>(&text, Show::Verdict);
    reported(played.unwrap_or_else(|why| panic!("{}", why.render("test", &text))).outcome.verdict)
}

fn reported(outcome: Outcome) -> Option<&'static str> {
    match outcome {
        Outcome::Passed => None,
        Outcome::Broken(violation) => Some(violation.checker),
        Outcome::Crash(crash) => panic!("{crash}"),
    }
}

/// Nodes that have run for ten seconds. The first address is on n0.
struct CalmCluster(Run<ClusterKit>);

impl CalmCluster {
    /// Three nodes.
    fn new(settings: &[(&str, &str)]) -> Self {
        Self::of(3, settings)
    }

    fn of(nodes: u32, settings: &[(&str, &str)]) -> Self {
        let setup = setup(
            1,
            nodes,
            &[&[("vips", "2"), ("prefer", "10.1.0.10@0,10.1.0.11@1")][..], settings].concat(),
        );
        let mut run = Run::new(ClusterKit::new(&setup).expect("valid settings"), &setup, false);
        run.start();
        let mut cluster = Self(run);
        assert_eq!(cluster.broken_within(10), None);
        cluster
    }

    /// A step of a scenario, without its time.
    fn action(&self, text: &str) -> StepAction<Action> {
        let text = format!("nodes {}\nat 0s {text}", self.0.world.members().count());
        parse::<ClusterKit>(&text).expect(&text).steps.remove(0).deed
    }

    fn act(&mut self, text: &str) {
        self.0.apply(&self.action(text));
    }

    /// Carries out one fault or some verbs, and lets time pass. The checkers get no news of either.
    fn act_secretly(&mut self, text: &str, millis: u64) {
        match self.action(text) {
            StepAction::Fault(fault) => self.0.world.inject(&fault),
            StepAction::Protocol(action) => self.0.kit.act(&mut self.0.world, &action),
            StepAction::Look | StepAction::Joined(_) | StepAction::OnLeader(_) => {
                panic!("cannot hide {text}")
            }
        }
        pass(&mut self.0.world, Duration::from_millis(millis));
    }

    fn inject(&mut self, fault: Fault) {
        self.0.apply(&StepAction::Fault(fault));
    }

    /// A request to n0 that the checkers do not learn of.
    fn ask_secretly(&mut self, request: Request) {
        self.ask_secretly_on(HostId(0), request);
    }

    fn ask_secretly_on(&mut self, host: HostId, request: Request) {
        host::activity_mut(&mut self.0.world, host).unanswered.insert(RequestId(1_000));
        self.0.world.order(host, Order::Request(RequestId(1_000), request));
    }

    /// Makes a daemon use another configuration than its file has.
    fn configure_secretly(&mut self, host: HostId, edit: impl FnOnce(&mut Config)) {
        let mut config = host::active_config(&self.0.world, host).clone();
        edit(&mut config);
        self.0.world.order(host, Order::Configure(config.into()));
    }

    /// Shows the checkers an event that the daemon has not logged.
    fn forge(&mut self, host: HostId, notice: Notice) {
        self.0.world.news.push(News::Notice(host, notice));
    }

    /// Lets time pass, and withholds the news from the checkers.
    fn pass_secretly(&mut self) {
        pass(&mut self.0.world, Duration::from_secs(3));
    }

    fn broken_within(&mut self, seconds: u64) -> Option<&'static str> {
        self.0.until(self.0.world.now() + Duration::from_secs(seconds), |_| true);
        self.0.broken().map(|violation| violation.checker)
    }

    fn broken_at_the_end(&mut self) -> Option<&'static str> {
        self.0.finish(true);
        self.0.broken().map(|violation| violation.checker)
    }
}

const DRAIN: Request =
    Request::Drain { node: 0, state: Maintenance::Drained, seconds: None, force: true, by: None };
