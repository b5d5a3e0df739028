//! When the cluster was last calm, so that a rule can judge the fault that ended it.

use standin_sim_engine::world::time::Moment;

use super::host_set::HostSet;
use super::observer::Observer;

/// How little has happened during the cluster's reaction time.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Degree {
    /// The nodes have been an undisturbed majority with one file: see [`Observer::agreed`].
    Agreed,
    /// Also, none of them has started.
    Steady,
    /// Also, there was no fault, and no change of a host, an address or a node list.
    Still,
}

/// A calm period, as a tick has found it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Calm {
    pub(crate) nodes: HostSet,
    /// One reaction time before the tick.
    pub(crate) from: Moment,
    /// The time of the tick.
    pub(crate) until: Moment,
    /// The steps of the run until then.
    steps: u64,
}

impl Calm {
    /// Whether exactly one fault or action has followed it.
    pub(crate) const fn had_one_fault(&self, seen: &Observer) -> bool {
        seen.steps == self.steps + 1
    }
}

/// The last calm period of each [`Degree`].
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Calms {
    last: [Option<Calm>; 3],
    ticked: Moment,
}

impl Calms {
    /// The last one, however long ago.
    pub(crate) const fn last(&self, degree: Degree) -> Option<Calm> {
        self.last[degree as usize]
    }

    /// The one that lasted until the last tick.
    pub(crate) fn current(&self, degree: Degree) -> Option<Calm> {
        self.last(degree).filter(|calm| calm.until == self.ticked)
    }

    pub(super) fn after_tick(mut self, seen: &Observer) -> Self {
        self.ticked = seen.hosts.now;
        let Some(from) = seen.horizon(self.ticked) else { return self };
        let Some((nodes, _)) = seen.agreed(from) else { return self };
        let calm = Some(Calm { nodes, from, until: self.ticked, steps: seen.steps });
        self.last[Degree::Agreed as usize] = calm;
        if seen.hosts.steady(from) & nodes == nodes {
            self.last[Degree::Steady as usize] = calm;
        }
        if seen.changed.max(seen.stepped) <= from && seen.calm(from).is_some() {
            self.last[Degree::Still as usize] = calm;
        }
        self
    }
}
