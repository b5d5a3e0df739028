//! The last phase of a dense seed: all faults are healed, but a minority of the hosts stays broken.

use standin_base::rng::Rng;
use standin_base::time::Duration;

use super::{Overrides, Plan, Step, StepAction};
use crate::kit::Kit;
use crate::world::fault::{CutScope, Fault, Target};
use crate::world::ids::{HostId, Net};
use crate::world::time::Moment;

/// As `--faults` takes it.
pub(crate) const FAMILY: &str = "minority";
const STREAM: u64 = 1_090;

/// Appends the phase to half of the plans of a protocol that promises to recover.
pub(crate) fn append<K: Kit>(plan: &mut Plan<K::Action>, overrides: &Overrides) {
    let Some(recovery) = K::RECOVERS_WITHIN else { return };
    let (mut rng, servers) = (Rng::new(plan.setup.seed, STREAM), plan.setup.nodes - K::CLIENTS);
    if !overrides.is_on(FAMILY, rng.chance(500_000)) || overrides.faults.is_some() || servers < 3 {
        return;
    }
    let mut others: Vec<_> = (0..servers).map(HostId).collect();
    let mut faults = vec![Fault::Heal];
    for _ in 0..rng.between(1, u64::from(servers - 1) / 2) {
        let host = others.remove(rng.below(others.len() as u64) as usize);
        let (who, cut) = (Target::One(host), |ways| Fault::Cut(Net::Private, ways));
        let mut ways = vec![
            ("power", vec![Fault::PowerOff(who)]),
            ("crash", vec![Fault::Crash(who)]),
            ("pause", vec![Fault::Pause(who)]),
            ("partition", vec![cut(CutScope::Sides(vec![vec![host], others.clone()]))]),
            ("one-way", others.iter().map(|other| cut(CutScope::OneWay(*other, host))).collect()),
            ("one-way", others.iter().map(|other| cut(CutScope::OneWay(host, *other))).collect()),
        ];
        ways.retain(|(family, _)| !K::SPARED.contains(family));
        let Some(way) = rng.index(ways.len()) else { return };
        faults.append(&mut ways[way].1);
    }
    let at = plan.heal_at;
    let step = |fault| Step { at, deed: StepAction::Fault(fault), family: Some(FAMILY) };
    plan.steps.extend(faults.into_iter().map(step));
    plan.families.push(FAMILY);
    plan.heal_at = at + recovery + Duration::from_secs(1);
}

/// When a plan's other faults end.
pub(crate) fn faults_end<A>(plan: &Plan<A>) -> Moment {
    plan.steps.iter().find(|step| step.family == Some(FAMILY)).map_or(plan.heal_at, |step| step.at)
}
