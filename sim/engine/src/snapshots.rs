//! Any moment of a run, without playing it again from the start.

use standin_base::machine::Machine;
use standin_base::time::Duration;

use crate::kit::Kit;
use crate::panics::guarded;
use crate::plan::{Plan, Setup, Step, StepAction};
use crate::run::Run;
use crate::scenario::Scenario;
use crate::world::World;
use crate::world::fault::Fault;
use crate::world::time::Moment;

/// Inputs between two snapshots: some 20 ms of work.
const INPUTS_APART: u64 = 10_000;
/// How often it is looked whether so many have passed.
const LOOK: Duration = Duration::from_secs(1);

/// The worlds of a run, at its beginning, after each step and every so many inputs.
#[derive(Clone, Debug)]
pub struct Snapshots<M: Machine> {
    worlds: Vec<World<M>>,
    end: Moment,
}

impl<M: Machine> Snapshots<M> {
    /// Plays a plan as [`play`](crate::run::play) does, to its end or to where it fails.
    #[must_use]
    pub fn of<K: Kit<Machine = M>>(kit: K, plan: &Plan<K::Action>) -> Self {
        let heal = Step { at: plan.heal_at, deed: StepAction::Fault(Fault::Heal), family: None };
        let steps = plan.steps.iter().chain([&heal]);
        Self::played(kit, &plan.setup, true, steps, |kit| plan.heal_at + kit.settles_within())
    }

    /// Plays a scenario to its end, whatever it expects, or to where a check fails.
    #[must_use]
    pub fn of_scenario<K: Kit<Machine = M>>(kit: K, scenario: &Scenario<K::Action, K::Fact>) -> Self {
        Self::played(kit, &scenario.setup, scenario.starts, &scenario.steps, |_| scenario.end)
    }

    fn played<'s, K: Kit<Machine = M>>(
        kit: K,
        setup: &Setup,
        starts: bool,
        steps: impl IntoIterator<Item = &'s Step<K::Action>>,
        end: impl Fn(&K) -> Moment,
    ) -> Self {
        let mut run = Run::new(kit, setup, false);
        let mut worlds = vec![run.world.clone()];
        // Where a machine panics the snapshots end.
        let _ = guarded(|| {
            if starts {
                run.start();
                worlds.push(run.world.clone());
            }
            for step in steps {
                pass(&mut run, step.at, &mut worlds);
                if run.broken().is_some() {
                    return;
                }
                run.apply(&step.deed);
                worlds.push(run.world.clone());
            }
            let end = end(&run.kit);
            pass(&mut run, end, &mut worlds);
        });
        Self { worlds, end: run.world.now() }
    }

    /// When the run ended.
    #[must_use]
    pub const fn end(&self) -> Moment {
        self.end
    }

    /// The world at a moment, after all that happened then; at the end, if that was earlier.
    #[must_use]
    pub fn at(&self, moment: Moment) -> World<M> {
        let moment = moment.min(self.end);
        let next = self.worlds.partition_point(|world| world.now() <= moment);
        let mut world = self.worlds[next.saturating_sub(1)].clone();
        // Of a machine that panics at this very moment, the state before it is wanted.
        let _ = guarded(|| {
            while world.advance(moment) {
                world.news.clear();
            }
        });
        world
    }
}

fn pass<K: Kit>(run: &mut Run<K>, until: Moment, worlds: &mut Vec<World<K::Machine>>) {
    while run.broken().is_none() && run.world.now() < until {
        run.until(until.min(run.world.now() + LOOK), |_| true);
        let last = worlds.last().map_or(0, |world| world.counts.events);
        if run.world.counts.events >= last + INPUTS_APART {
            worlds.push(run.world.clone());
        }
    }
}
