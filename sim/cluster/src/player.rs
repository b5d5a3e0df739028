//! A run without checkers or a trace. It can be cloned, so that many short runs share one start-up.

use std::rc::Rc;

use standin_cluster::Cluster;
use standin_sim_engine::kit::WrongSetting;
use standin_sim_engine::plan::{Setup, Step, StepAction};
use standin_sim_engine::world::World;
use standin_sim_engine::world::fault::Fault;
use standin_sim_engine::world::time::Moment;

use crate::settings::Layout;
use crate::{Action, act, host};

/// A simulated cluster that behaves exactly as in a scenario with the same steps.
#[derive(Clone, Debug)]
pub struct Player {
    layout: Rc<Layout>,
    world: World<Cluster>,
}

impl Player {
    /// Starts all daemons.
    ///
    /// # Errors
    ///
    /// A setting is invalid.
    pub fn start(setup: &Setup) -> Result<Self, WrongSetting> {
        let layout = Rc::new(Layout::new(setup)?);
        let mut world = crate::build(&layout, setup, layout.clone());
        world.keep_client_history();
        for host in world.members() {
            world.start(host);
        }
        Ok(Self { layout, world })
    }

    /// Applies each step at its time.
    ///
    /// # Panics
    ///
    /// If a step says `leader` instead of naming a host.
    pub fn play(&mut self, steps: &[Step<Action>]) {
        for step in steps {
            self.run_until(step.at);
            self.apply(&step.deed);
        }
    }

    /// Lets time pass.
    pub fn run_until(&mut self, until: Moment) {
        while self.world.advance(until) {
            self.world.news.clear();
        }
    }

    fn apply(&mut self, action: &StepAction<Action>) {
        match action {
            StepAction::Fault(Fault::Heal) => act::heal(&self.layout, &mut self.world),
            StepAction::Fault(fault) => self.world.inject(fault),
            StepAction::Protocol(action) => act::act(&self.layout, &mut self.world, action),
            StepAction::Joined(all) => all.iter().for_each(|one| self.apply(one)),
            StepAction::Look => {}
            StepAction::OnLeader(_) => panic!("`{action}` must name its host"),
        }
    }

    /// The hosts, and the client with its history.
    #[must_use]
    pub const fn world(&self) -> &World<Cluster> {
        &self.world
    }

    /// How many of the clients' connections work.
    #[must_use]
    pub fn working_connections(&self) -> usize {
        host::clients(&self.world).connected(&self.world)
    }

    /// How many do not work, although their clients were not reset.
    #[must_use]
    pub fn hung_connections(&self) -> usize {
        host::clients(&self.world).waiting(&self.world).count()
    }

    /// How often any host has started a unit or an `address-up` hook.
    #[must_use]
    pub fn service_starts(&self) -> u32 {
        self.world.members().map(|host| host::systemd::service_starts(&self.world, host)).sum()
    }
}
