//! The faults of a dense seed for a protocol with long timeouts: a series of episodes, paced by its failover time.
//!
//! Faults at a high random rate rarely last until they are detected, and keep the cluster from recovering, so that most
//! invariants demand nothing. An episode has one to three faults, mostly long enough for a failover, and a pause to recover.

use standin_base::rng::Rng;
use standin_base::time::Duration;

use super::aim::{Aim, Trigger};
use super::fault_families::{general, pick, spread};
use super::{
    Family, Overrides, PEACE, Plan, Setup, Step, StepAction, keep_first, push_with_undoing, with_streams,
};
use crate::kit::Kit;
use crate::world::time::Moment;

/// Random streams, apart from those of other plans.
const CLUSTER: u64 = 1_070;
const EPISODES: u64 = 1_071;

/// `overrides` with the size and settings that the kit draws for a dense seed, where those are not given.
pub(crate) fn with_cluster<K: Kit>(seed: u64, overrides: &Overrides) -> Overrides {
    let mut drawn = K::draw_dense_cluster(&mut Rng::new(seed, CLUSTER));
    drawn.settings.retain(|(name, _)| {
        let is_given = overrides.settings.iter().any(|(given, _)| given.eq_ignore_ascii_case(name));
        let is_tuned = overrides.tuned && K::TUNING.iter().any(|(tunable, _)| tunable == name);
        !is_given && !is_tuned
    });
    let settings = [drawn.settings, overrides.settings.clone()].concat();
    Overrides { nodes: overrides.nodes.or(drawn.nodes), settings, ..overrides.clone() }
}

/// The plan for a cluster, and its faults that wait for their moment, in order of time.
pub(crate) fn expand<K: Kit>(
    kit: &K,
    setup: Setup,
    overrides: &Overrides,
    failover: Duration,
) -> (Plan<K::Action>, Vec<Aim>) {
    let rng = &mut Rng::new(setup.seed, EPISODES);
    let tenths = |tenths: u64| Duration(failover.0 * tenths / 10);
    let opening = kit.opening().into_iter();
    let mut steps: Vec<_> = opening
        .map(|(after, action)| Step {
            at: Moment::START + after,
            deed: StepAction::Protocol(action),
            family: None,
        })
        .collect();
    let mut at = Moment::START + if steps.is_empty() { tenths(15) } else { PEACE };
    // Every run ends with the time to settle, which finds few bugs: the faults must outweigh it.
    let length = milliseconds(rng, kit.settles_within(), kit.settles_within().times(3));
    let until = overrides.hours.map_or(at + length, |hours| Moment::START + hours);

    let all = general();
    let enabled = with_streams(&all, K::SPARED, K::families()).map(|(_, family)| family);
    let (workload, faults): (Vec<_>, Vec<_>) = enabled
        .filter(|family| overrides.is_on(family.name, weight::<K>(family) > 0))
        .partition(|family| K::WORKLOAD.contains(&family.name));
    let triggers: Vec<_> = Trigger::ALL.into_iter().filter(|it| overrides.is_on(it.family(), true)).collect();
    let names = workload.iter().chain(&faults).map(|family| family.name);
    let families = names.chain(triggers.iter().map(|trigger| trigger.family())).collect();
    // Each family as often as its weight says.
    let lots = faults.iter().flat_map(|&family| (0..weight::<K>(family).max(1)).map(move |_| family));
    let lots: Vec<_> = lots.collect();

    let mut aims = Vec::new();
    while at < until {
        let mut episode = workload.clone();
        for _ in 0..pick(rng, &[1, 2, 2, 3]) {
            let family = rng.index(lots.len()).map(|lot| lots[lot]);
            // Two faults of one family could undo each other.
            episode.extend(family.filter(|new| episode.iter().all(|old| old.name != new.name)));
        }
        if let Some(trigger) =
            rng.index(triggers.len()).filter(|_| rng.chance(250_000)).map(|it| triggers[it])
        {
            let aim = Aim::new(Rng::new(rng.bits(), EPISODES), at, trigger, tenths(20), K::SPARED);
            aims.push(aim.with_blackouts(true));
        }
        let mut ends = at;
        for family in episode {
            let lasts = match rng.below(10) {
                0..3 => spread(rng, Duration::from_millis(20), failover),
                3..9 => milliseconds(rng, failover, tenths(22)),
                _ => milliseconds(rng, tenths(22), tenths(60)),
            };
            let Some(deed) = (family.draw)(rng, &setup).filter(|_| at < until) else { continue };
            let step = Step { at, deed, family: Some(family.name) };
            let lasts = lasts.min(family.lasts.1);
            ends = ends.max(push_with_undoing(&mut steps, step, lasts, until, |action| kit.undo(action)));
            // The next fault comes at once, or while this one is being handled.
            let soon = pick(rng, &[0, 1, 10]);
            at += milliseconds(rng, Duration::from_millis(1), tenths(soon));
        }
        let pause = pick(rng, &[5, 10, 10, 25]);
        at = ends.max(at) + milliseconds(rng, tenths(2), tenths(pause)) + Duration::from_millis(1);
    }
    steps.sort_by_key(|step| step.at);
    if let Some(most) = overrides.faults {
        keep_first(&mut steps, most as usize);
        aims.truncate(most as usize - steps.iter().filter(|step| step.family.is_some()).count());
    }
    (Plan { heal_at: super::heal_time(&steps, until), setup, steps, families }, aims)
}

fn weight<K: Kit>(family: &Family<K::Action>) -> u64 {
    K::EPISODE_WEIGHTS.iter().find(|(name, _)| *name == family.name).map_or(1, |(_, weight)| *weight)
}

/// A time of whole milliseconds, at least `low`.
fn milliseconds(rng: &mut Rng, low: Duration, high: Duration) -> Duration {
    Duration::from_millis(rng.between(low.0 / 1_000, high.max(low).0 / 1_000))
}
