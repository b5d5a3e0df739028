//! The faults of a dense seed: a short run, whose number of families and rate of faults the seed draws.

use standin_base::rng::Rng;
use standin_base::time::Duration;

use super::aim::{Aim, Trigger};
use super::fault_families::{general, pick, spread};
use super::{Overrides, Plan, Setup, Step, StepAction, keep_first, push_with_undoing, with_streams};
use crate::kit::Kit;
use crate::world::time::Moment;

/// Random streams, apart from those of the cluster and of the families.
const SHAPE: u64 = 1_004;
/// With these two, seed 42 of a cluster loses one host at a time, which makes it an easy first example.
const SHAPE_BESIDE_SEQUENCES: u64 = 1_030;
const SEQUENCES: u64 = 1_061;
const AIMS: u64 = 1_010;

/// The share of the families that is on, in millionths. Beside sequences it is lower: too many faults undo what those set up.
const SHARES: [u32; 4] = [80_000, 150_000, 250_000, 400_000];
const SHARES_BESIDE_SEQUENCES: [u32; 6] = [0, 0, 20_000, 50_000, 100_000, 200_000];
/// The least time that a fault lasts, if it lasts at all.
const SHORTEST: Duration = Duration::from_millis(20);

/// The plan for a cluster, and its faults that wait for their moment, in order of time.
pub(crate) fn expand<K: Kit>(kit: &K, setup: Setup, overrides: &Overrides) -> (Plan<K::Action>, Vec<Aim>) {
    let (seed, (shortest, longest)) = (setup.seed, K::DENSE_LENGTH);
    let mut shape = Rng::new(seed, if K::SEQUENCES.is_empty() { SHAPE } else { SHAPE_BESIDE_SEQUENCES });
    let length = Duration::from_secs(shape.between(shortest.as_secs(), longest.as_secs()));
    let has_sequences = shape.chance(750_000) && !K::SEQUENCES.is_empty();
    let share = pick(&mut shape, if has_sequences { &SHARES_BESIDE_SEQUENCES } else { &SHARES });
    // The mean time between two faults of one family.
    let apart = spread(&mut shape, Duration(length.0 / 16), length).max(SHORTEST);

    let opening = kit.opening().into_iter();
    let mut steps: Vec<_> = opening
        .map(|(after, action)| Step {
            at: Moment::START + after,
            deed: StepAction::Protocol(action),
            family: None,
        })
        .collect();
    let from = Moment::START + Duration(shortest.0 / 4);
    let mut until = overrides.hours.map_or(from + length, |hours| Moment::START + hours);

    let wanted: Vec<_> =
        K::SEQUENCES.iter().copied().filter(|name| overrides.is_on(name, has_sequences)).collect();
    let sequences = kit.draw_sequences(&mut Rng::new(seed, SEQUENCES), &wanted, from..until);
    if overrides.hours.is_none() {
        until = sequences.iter().map(|step| step.at).fold(until, Moment::max);
    }
    let mut families = wanted;
    families.retain(|name| sequences.iter().any(|step| step.family == Some(name)));
    steps.extend(sequences.into_iter().filter(|step| step.at < until && step.deed != StepAction::Look));

    let lasts_most = Duration(longest.0 / 3);
    let all = general();
    for (stream, family) in with_streams(&all, K::SPARED, K::families()) {
        let mut rng = Rng::new(seed, stream);
        if !overrides.is_on(family.name, rng.chance(share) && !kit.omits_family(family.name)) {
            continue;
        }
        families.push(family.name);
        let mut at = from + milliseconds_below(&mut rng, apart);
        while at < until {
            let lasts = spread(&mut rng, SHORTEST, family.lasts.1.min(lasts_most));
            let mut ends = at + lasts;
            if let Some(deed) = (family.draw)(&mut rng, &setup) {
                let step = Step { at, deed, family: Some(family.name) };
                ends = ends.max(push_with_undoing(&mut steps, step, lasts, until, |action| kit.undo(action)));
            }
            at = ends + milliseconds_below(&mut rng, apart.times(2));
        }
    }
    steps.sort_by_key(|step| step.at);

    let mut aims = Vec::new();
    for (stream, trigger) in (AIMS..).zip(Trigger::ALL) {
        let mut rng = Rng::new(seed, stream);
        if !overrides.is_on(trigger.family(), rng.chance(600_000) && share > 0) {
            continue;
        }
        families.push(trigger.family());
        // The start of the cluster is a good moment too, unless the kit has an opening to get through.
        let mut at = if steps.iter().all(|step| step.at >= from) && rng.chance(300_000) {
            Moment::START
        } else {
            from
        };
        while at < until {
            let aim = Aim::new(Rng::new(rng.bits(), stream), at, trigger, lasts_most, K::SPARED);
            // A blackout would undo what sequences have set up.
            aims.push(aim.with_blackouts(K::SEQUENCES.is_empty()));
            at += SHORTEST + milliseconds_below(&mut rng, apart);
        }
    }
    aims.sort_by_key(|aim| aim.from);
    if let Some(faults) = overrides.faults {
        keep_first(&mut steps, faults as usize);
        aims.truncate(faults as usize - steps.iter().filter(|step| step.family.is_some()).count());
    }
    (Plan { heal_at: super::heal_time(&steps, until), setup, steps, families }, aims)
}

fn milliseconds_below(rng: &mut Rng, limit: Duration) -> Duration {
    Duration::from_millis(rng.below(limit.0 / 1_000))
}
