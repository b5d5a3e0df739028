//! Turns faults that wait for their moment into steps of the plan, while it runs.

use std::collections::VecDeque;

use super::Run;
use crate::kit::Kit;
use crate::plan::aim::{Aim, Strike, Trigger};
use crate::plan::{Plan, Step, StepAction, minority};
use crate::world::ids::HostId;
use crate::world::time::Moment;

/// The aimed faults of a run.
pub(super) struct Aims {
    /// In order of time.
    later: VecDeque<Aim>,
    event: Option<Aim>,
    write: Option<Aim>,
}

impl Aims {
    pub(super) fn new(aims: Vec<Aim>) -> Self {
        Self { later: aims.into(), event: None, write: None }
    }

    /// Lets time pass until step `next` is due, or the healing after the last step. A fault that finds its moment on the
    /// way may become that step.
    pub(super) fn run_to_step<K: Kit>(&mut self, run: &mut Run<K>, plan: &mut Plan<K::Action>, next: usize) {
        loop {
            while let Some(aim) = self.later.pop_front_if(|aim| aim.from <= run.world.now()) {
                match aim.trigger {
                    Trigger::Event => self.event = Some(aim),
                    Trigger::Write => self.write = Some(aim),
                }
            }
            (run.events, run.world.stops_at_writes) =
                (self.event.is_some().then(Vec::new), self.write.is_some());
            let due = plan.steps.get(next).map_or(plan.heal_at, |step| step.at);
            let until = self.later.front().map_or(due, |aim| aim.from.min(due));
            let mut found = None;
            run.until(until, |run| {
                found = self.find(run);
                found.is_none()
            });
            (run.events, run.world.stops_at_writes, run.world.write_begun) = (None, false, None);
            match found {
                Some((trigger, strike)) => add(plan, run.world.now(), trigger, strike),
                None if until == due || run.broken().is_some() => return,
                None => {}
            }
        }
    }

    /// The fault that what has just happened sets off.
    fn find<K: Kit>(&mut self, run: &mut Run<K>) -> Option<(Trigger, Strike)> {
        let events = run.events.as_mut().map(std::mem::take).unwrap_or_default();
        let hosts = run.setup.nodes - K::CLIENTS;
        let server = |host: HostId| HostId(host.0 % hosts);
        if let Some((host, takes)) = run.world.write_begun.take() {
            return Some((Trigger::Write, self.write.take()?.strike(server(host), hosts, Some(takes))?));
        }
        let aim = self.event.as_ref()?;
        let (host, _) = events.into_iter().find(|(_, kind)| aim.waits_for(*kind))?;
        Some((Trigger::Event, self.event.take()?.strike(server(host), hosts, None)?))
    }
}

/// Adds a fault and its undoing, as far as they come before the healing.
fn add<A>(plan: &mut Plan<A>, now: Moment, trigger: Trigger, Strike { fault, after, lasts }: Strike) {
    let undoing = fault.undo().map(|undoing| (now + after + lasts, undoing, None));
    for (at, fault, family) in [(now + after, fault, Some(trigger.family()))].into_iter().chain(undoing) {
        if at < minority::faults_end(plan) {
            let place = plan.steps.partition_point(|step| step.at <= at);
            plan.steps.insert(place, Step { at, deed: StepAction::Fault(fault), family });
        }
    }
}
