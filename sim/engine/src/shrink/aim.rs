//! Moves faults whose timing matters.
//!
//! Such a fault hits a short window, say between an acknowledgement and its fsync. Dropping any earlier step moves the window,
//! so the fault has to follow it: it is placed as long after an event of the same kind as it was in the failing run.

use std::collections::BTreeSet;

use standin_base::rng::Rng;
use standin_base::time::Duration;

use super::{FEW_STEPS, RUNS_MAX, Shrinker, action};
use crate::kit::Kit;
use crate::panics::guarded;
use crate::plan::{Plan, Setup, Step, StepAction};
use crate::run::Run;
use crate::world::ids::HostId;
use crate::world::time::Moment;

/// How long before a fault an event may be to count as its trigger.
const TRIGGER_AGE: Duration = Duration::from_secs(1);
/// How far into a run without other faults a fault may be moved.
const EARLY: Duration = Duration::from_secs(60);
/// How long a moved fault lasts if nothing undid it.
const LASTS: Duration = Duration::from_secs(30);

/// A log event, or the start of a write to a disk.
#[derive(Clone, Copy)]
struct Event {
    at: Moment,
    host: HostId,
    /// None for a write.
    kind: Option<&'static str>,
    /// How many steps came before it.
    steps: usize,
}

/// Consecutive steps that move together. The first is aimed.
struct Group<A> {
    steps: Vec<Step<A>>,
    heal_at: Moment,
    /// The events that the first step may have to follow.
    triggers: Vec<Event>,
}

impl<K: Kit> Shrinker<'_, K> {
    /// The last resort, once no step can simply be dropped.
    pub(super) fn aim(&mut self) -> bool {
        if self.plan.steps.is_empty() || self.runs >= RUNS_MAX {
            false
        } else if self.timing_matters() {
            self.isolate(32, 8) || self.drop_and_aim(6)
        } else {
            self.isolate(FEW_STEPS, 1)
        }
    }

    /// Moves one of the last `faults` to the start of the run, alone or with the steps after it, and drops all others.
    pub(super) fn isolate(&mut self, faults: usize, tries: usize) -> bool {
        let (plan, mut places) = (self.plan.clone(), self.faults());
        places.truncate(faults);
        let Some(&last) = places.first() else { return false };
        let events = self.events(&plan.steps[..last], plan.steps[last].at);
        let mut calm = self.events(&[], plan.steps[last].at.min(Moment::START + EARLY));
        calm.retain(|event| event.at > Moment::START);
        for (width, everywhere) in
            [(1, false), (1, true), (2, false), (3, false), (5, false), (usize::MAX, false)]
        {
            for &place in &places {
                let mut group = Group::new::<K>(&plan, place, width, &events);
                if everywhere {
                    // One fault on all hosts may replace the same fault on several.
                    let all = rename::<K>(&group.steps[0].deed, plan.setup.nodes, |_| "all".to_owned());
                    let Some(all) = all.filter(|_| plan.steps.len() > 1) else { continue };
                    group.steps[0].deed = all;
                }
                if self.try_group(&[], &group, &calm, tries) {
                    return true;
                }
            }
        }
        false
    }

    /// Drops one step, and aims a later one again at about its present time.
    fn drop_and_aim(&mut self, tries: usize) -> bool {
        let plan = self.plan.clone();
        let Some(last) = plan.steps.last().filter(|_| plan.steps.len() <= FEW_STEPS) else { return false };
        let events = self.events(&plan.steps, last.at);
        self.faults().into_iter().any(|place| {
            let group = Group::new::<K>(&plan, place, usize::MAX, &events);
            (0..place).any(|dropped| {
                let mut before = plan.steps[..place].to_vec();
                before.remove(dropped);
                let mut targets = self.events(&before, plan.steps[place].at + TRIGGER_AGE);
                targets.retain(|event| event.steps == before.len());
                targets.reverse();
                self.try_group(&before, &group, &targets, tries)
            })
        })
    }

    /// Tries a group after the steps `before`, aimed at some of `targets`. Those at the front of that list are preferred.
    fn try_group(
        &mut self,
        before: &[Step<K::Action>],
        group: &Group<K::Action>,
        targets: &[Event],
        tries: usize,
    ) -> bool {
        let (from, was) = (before.last().map_or(Moment::START, |step| step.at), group.steps[0].at);
        let mut rng = Rng::new(was.0, 0);
        (0..tries).any(|attempt| {
            let trigger = group.triggers.get(attempt % group.triggers.len().max(1));
            let aimed = trigger.and_then(|trigger| {
                let alike = targets.iter().filter(|event| event.kind == trigger.kind);
                let alike: Vec<_> = alike.take(8 << attempt).collect();
                let target = alike[rng.index(alike.len())?];
                Some((target.at + was.since(trigger.at), (trigger.host, target.host)))
            });
            let (at, hosts) = aimed.unwrap_or_else(|| {
                let wait = was.since(from).min(EARLY);
                (from + rng.span(Duration(wait.0 / 4), wait), (HostId(0), HostId(0)))
            });
            let is_smaller = before.len() + group.steps.len() < self.plan.steps.len() || at.0 < was.0 / 2;
            is_smaller && group.moved::<K>(&self.plan, before, at, hosts).is_some_and(|plan| self.take(plan))
        })
    }

    /// The places of the steps before the failure that undo no other step, the latest first.
    fn faults(&self) -> Vec<usize> {
        let (steps, failed_at) = (&self.plan.steps, self.outcome.failed_at.unwrap_or(Moment::NEVER));
        let undoings = undoings::<K>(&self.plan);
        let is_fault = |&place: &usize| {
            let step = &steps[place];
            let undoes =
                step.family.is_none() && undoings[..place].iter().flatten().any(|it| *it == step.deed);
            step.at <= failed_at && !undoes
        };
        (0..steps.len()).rev().filter(is_fault).collect()
    }

    /// Runs some steps, and lists what happens until a moment.
    fn events(&mut self, steps: &[Step<K::Action>], until: Moment) -> Vec<Event> {
        self.runs += 1;
        observe::<K>(&self.plan.setup, steps, until).unwrap_or_default()
    }
}

impl<A: Clone + PartialEq + std::fmt::Display> Group<A> {
    /// Up to `width` steps from `place` on. `events` are those of the plan's run.
    fn new<K: Kit<Action = A>>(plan: &Plan<A>, place: usize, width: usize, events: &[Event]) -> Self {
        let end = place.saturating_add(width).min(plan.steps.len());
        let (steps, later) = (&plan.steps[place..end], &plan.steps[end..]);
        let undoing = undoings::<K>(plan).swap_remove(place);
        let heal_at = match later.iter().find(|step| Some(&step.deed) == undoing.as_ref()) {
            Some(step) => step.at,
            None if later.is_empty() => plan.heal_at,
            None => plan.heal_at.min(plan.steps[end - 1].at + LASTS),
        };
        let Step { at, deed, .. } = &steps[0];
        let recent = events.iter().rev().skip_while(|event| event.steps > place || event.at > *at);
        let recent = recent.take_while(|event| at.since(event.at) <= TRIGGER_AGE);
        let victim = deed.to_string().split(' ').find_map(host_named);
        let on_victim = recent.clone().filter(|event| Some(event.host) == victim);
        let mut kinds = BTreeSet::new();
        let mut triggers: Vec<_> =
            on_victim.filter(|event| kinds.insert(event.kind)).take(2).copied().collect();
        triggers.extend(recent.filter(|event| kinds.insert(event.kind)).take(3 - triggers.len()));
        Self { steps: steps.to_vec(), heal_at, triggers }
    }

    /// A plan like `plan` with the steps `before`, then this group from `at` on, in which two hosts swap roles.
    fn moved<K: Kit<Action = A>>(
        &self,
        plan: &Plan<A>,
        before: &[Step<A>],
        at: Moment,
        (one, other): (HostId, HostId),
    ) -> Option<Plan<A>> {
        let shifted = |moment: Moment| at + moment.since(self.steps[0].at);
        let swapped = |host| {
            if host == one {
                other
            } else if host == other {
                one
            } else {
                host
            }
            .to_string()
        };
        let mut steps = before.to_vec();
        for step in &self.steps {
            let deed = if one == other {
                step.deed.clone()
            } else {
                rename::<K>(&step.deed, plan.setup.nodes, swapped)?
            };
            steps.push(Step { at: shifted(step.at), deed, family: step.family });
        }
        let (setup, families) = (plan.setup.clone(), plan.families.clone());
        Some(Plan { setup, steps, families, heal_at: shifted(self.heal_at) })
    }
}

fn observe<K: Kit>(setup: &Setup, steps: &[Step<K::Action>], until: Moment) -> Option<Vec<Event>> {
    let mut run = Run::new(K::new(setup).ok()?, setup, false);
    (run.events, run.world.stops_at_writes) = (Some(Vec::new()), true);
    let mut seen = Vec::new();
    let mut note = |run: &mut Run<K>, steps: usize| {
        let at = run.world.now();
        let logged = run.events.replace(Vec::new()).unwrap_or_default();
        seen.extend(logged.into_iter().map(|(host, kind)| (at, host, Some(kind), steps)));
        seen.extend(run.world.write_begun.take().map(|(host, _)| (at, host, None, steps)));
        true
    };
    // What happened before a crash is still of use.
    let _ = guarded(|| {
        run.start();
        for (place, step) in steps.iter().enumerate() {
            note(&mut run, place);
            run.until(step.at, |run| note(run, place));
            if run.broken().is_some() {
                return;
            }
            run.apply(&step.deed);
        }
        note(&mut run, steps.len());
        run.until(until, |run| note(run, steps.len()));
    });
    // The number of a kind may differ between runs.
    let kinds = run.outcome(None).kinds;
    let name = |kind: usize| kinds.get(kind).map_or("", |(name, _)| *name);
    Some(
        seen.into_iter()
            .map(|(at, host, kind, steps)| Event { at, host, kind: kind.map(name), steps })
            .collect(),
    )
}

/// For each step, what undoes it.
fn undoings<K: Kit>(plan: &Plan<K::Action>) -> Vec<Option<StepAction<K::Action>>> {
    let kit = K::new(&plan.setup).ok();
    let undo = |step: &Step<K::Action>| match &step.deed {
        StepAction::Fault(fault) => fault.undo().map(StepAction::Fault),
        StepAction::Protocol(action) => kit.as_ref()?.undo(action).map(StepAction::Protocol),
        StepAction::Look | StepAction::Joined(_) | StepAction::OnLeader(_) => None,
    };
    plan.steps.iter().map(undo).collect()
}

/// An action with other words for its hosts, if that is one.
fn rename<K: Kit>(
    deed: &StepAction<K::Action>,
    nodes: u32,
    name: impl Fn(HostId) -> String,
) -> Option<StepAction<K::Action>> {
    let text = deed.to_string();
    let words: Vec<_> =
        text.split(' ').map(|word| host_named(word).map_or_else(|| word.to_owned(), &name)).collect();
    action::<K>(&words.join(" "), nodes)
}

fn host_named(word: &str) -> Option<HostId> {
    word.strip_prefix('n')?.parse().ok().map(HostId)
}
