//! The cluster's seeds, hosts and checkers for a wrapper of its machine. Only a program that names a wrapper compiles
//! them a second time.

use std::marker::PhantomData;
use std::net::IpAddr;
use std::ops::Range;
use std::rc::Rc;

use standin_base::machine::Level;
use standin_base::rng::Rng;
use standin_base::text::{Piece, Problem};
use standin_base::time::Duration;
use standin_cluster::{Cluster, Notice};
use standin_sim_engine::check::{Checker, Promise};
use standin_sim_engine::kit::{ColumnMeaning, Duty, HolderChange, Kit, WrongSetting};
use standin_sim_engine::plan::{Family, Setup, Step};
use standin_sim_engine::scenario::names::{Name, Statement};
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;
use standin_sim_engine::world::{Translator, World};

use crate::daemon::Simulated;
use crate::{Action, ClusterKit, Fact, act, build, check, column, downtime, duties, names, remedy};

/// How a daemon wraps its cluster machine.
pub trait Wrapper {
    /// The result.
    type Machine: Simulated;

    /// A translator that wraps the machines that `inner` starts, and forwards all other calls. A generic one would conflict
    /// with the engine's blanket implementation.
    fn wrap(inner: Rc<dyn Translator<Cluster>>) -> Rc<dyn Translator<Self::Machine>>;
}

/// [`ClusterKit`] with a wrapped machine on every host.
#[derive(Debug)]
pub struct WrappedKit<W>(ClusterKit, PhantomData<W>);

impl<W: Wrapper> Kit for WrappedKit<W> {
    type Machine = W::Machine;
    type Action = Action;
    type Fact = Fact;

    const NAME: &'static str = ClusterKit::NAME;
    const VERBS: &'static [&'static str] = ClusterKit::VERBS;
    const FACTS: &'static [&'static str] = ClusterKit::FACTS;
    const EVENTS: &'static [&'static str] = ClusterKit::EVENTS;
    const SPARED: &'static [&'static str] = ClusterKit::SPARED;
    const SIZES: [u32; 8] = ClusterKit::SIZES;
    const ALWAYS_DENSE: bool = ClusterKit::ALWAYS_DENSE;
    const DENSE_LENGTH: (Duration, Duration) = ClusterKit::DENSE_LENGTH;
    const SEQUENCES: &'static [&'static str] = ClusterKit::SEQUENCES;
    const PROMISES: &'static [Promise] = ClusterKit::PROMISES;
    const CHECKED_SETTINGS: &'static [(&'static str, &'static str)] = ClusterKit::CHECKED_SETTINGS;
    const SPLIT_BRAIN: Option<&'static str> = ClusterKit::SPLIT_BRAIN;
    const ASSUMPTIONS: &'static [(&'static str, &'static str)] = ClusterKit::ASSUMPTIONS;
    const LEGEND: &'static [ColumnMeaning] = ClusterKit::LEGEND;
    const DESCRIBE_PLANT: fn(&str) -> Option<&'static str> = ClusterKit::DESCRIBE_PLANT;
    const FAULT_DESCRIPTIONS: &'static str = ClusterKit::FAULT_DESCRIPTIONS;
    const PLANTS: &'static [(&'static str, u64)] = ClusterKit::PLANTS;
    const RARE_PLANTS: &'static [&'static str] = ClusterKit::RARE_PLANTS;

    fn new(setup: &Setup) -> Result<Self, WrongSetting> {
        Ok(Self(ClusterKit::new(setup)?, PhantomData))
    }

    fn build(&self, setup: &Setup) -> World<W::Machine> {
        build(&self.0.layout, setup, W::wrap(self.0.layout.clone()))
    }

    fn locate_pages(text: &str) -> String {
        ClusterKit::locate_pages(text)
    }

    fn checkers(&self, _: &Setup) -> Vec<Box<dyn Checker<W::Machine>>> {
        check::all(&self.0.layout)
    }

    fn act(&mut self, world: &mut World<W::Machine>, action: &Action) {
        act::act(&self.0.layout, world, action);
    }

    fn heal(&mut self, world: &mut World<W::Machine>) {
        act::heal(&self.0.layout, world);
    }

    fn remedy(&mut self, world: &mut World<W::Machine>) -> Option<Action> {
        remedy::next(&self.0.layout, world)
    }

    fn undo(&self, action: &Action) -> Option<Action> {
        self.0.undo(action)
    }

    fn holds(&self, world: &World<W::Machine>, fact: &Fact, seen: &dyn Fn(HostId, &str) -> bool) -> bool {
        fact.holds(&self.0.layout, world, seen)
    }

    fn actual(
        &self,
        world: &World<W::Machine>,
        fact: &Fact,
        seen: &dyn Fn(HostId, &str) -> bool,
    ) -> Option<String> {
        Some(fact.actual(&self.0.layout, world, seen))
    }

    fn names_in(statement: Statement<'_, Action, Fact>) -> Vec<Name> {
        names::used(statement)
    }

    fn existing_names(&self, world: &World<W::Machine>) -> Vec<Name> {
        names::existing(world)
    }

    fn parse_action(words: &[Piece<'_>], hosts: u32) -> Result<Action, Problem> {
        ClusterKit::parse_action(words, hosts)
    }

    fn parse_fact(words: &[Piece<'_>], hosts: u32) -> Result<Fact, Problem> {
        ClusterKit::parse_fact(words, hosts)
    }

    fn families() -> &'static [Family<Action>] {
        ClusterKit::families()
    }

    fn omits_family(&self, family: &str) -> bool {
        self.0.omits_family(family)
    }

    fn draw_sequences(&self, rng: &mut Rng, wanted: &[&str], time: Range<Moment>) -> Vec<Step<Action>> {
        self.0.draw_sequences(rng, wanted, time)
    }

    fn cluster_size(&self, setup: &Setup) -> u32 {
        self.0.cluster_size(setup)
    }

    fn draw_dependent_settings(rng: &mut Rng, setup: &Setup) -> Vec<(String, String)> {
        ClusterKit::draw_dependent_settings(rng, setup)
    }

    fn settles_within(&self) -> Duration {
        self.0.settles_within()
    }

    fn holder_change(notice: &Notice) -> Option<HolderChange> {
        ClusterKit::holder_change(notice)
    }

    fn log_level(machine: &W::Machine, notice: &Notice) -> Level {
        ClusterKit::log_level(machine.cluster(), notice)
    }

    fn column(&self, world: &World<W::Machine>, host: HostId) -> char {
        column(world, host)
    }

    fn permits_split_brain(&self) -> Option<&'static str> {
        self.0.permits_split_brain()
    }

    fn downtime_causes(&self, world: &World<W::Machine>) -> Vec<(IpAddr, &'static str)> {
        downtime::causes(world)
    }

    fn duties(&self, world: &World<W::Machine>) -> Vec<Duty> {
        duties(world)
    }
}
