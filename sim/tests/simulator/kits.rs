//! What the built-in kits draw from a seed.

use standin_core::rng::Rng;
use standin_core::text::{Piece, lines};
use standin_core::time::Duration;
use standin_sim::campaign::{draw_as, prepare};
use standin_sim::kit::Kit;
use standin_sim::plan::{Overrides, Plan, Setup, StepAction, general_names};
use standin_sim::scenario::parse::parse;
use standin_sim_ctdb::CtdbKit;
use standin_sim_gossip::GossipKit;

/// Of each seed's families, `idle` at most may have nothing to do.
fn round_trip<K: Kit>(nodes: u32, idle: usize) {
    for seed in 0..200 {
        let mut rng = Rng::new(seed, 7);
        let mut settings = K::draw_settings(&mut rng);
        settings.extend(K::draw_later_settings(&mut rng));
        let mut setup = Setup { seed, nodes, settings, plant: None };
        let dependent = K::draw_dependent_settings(&mut rng, &setup);
        setup.settings.extend(dependent);
        let kit = K::new(&setup).unwrap_or_else(|wrong| panic!("{}", wrong.what));
        let mut drawn = 0;
        for family in K::families() {
            let Some(StepAction::Protocol(action)) = (family.draw)(&mut rng, &setup) else { continue };
            drawn += 1;
            for action in kit.undo(&action).into_iter().chain([action]) {
                let text = action.to_string();
                let words: Vec<_> = lines(&text).flat_map(Piece::words).collect();
                assert_eq!(K::parse_action(&words, nodes), Ok(action), "{}: {text}", family.name);
            }
        }
        assert!(drawn + idle >= K::families().len(), "seed {seed}: {drawn}");
    }
}

#[test]
fn drawn_actions_and_their_undo_round_trip_as_text() {
    // Without public addresses, or databases, a few families have nothing to do.
    round_trip::<CtdbKit>(3, 5);
    // Two clusters are not told of each other.
    round_trip::<GossipKit>(6, 2);
}

#[test]
fn every_setting_takes_the_same_draws_whatever_comes_of_them() {
    for draw_settings in [CtdbKit::draw_settings, GossipKit::draw_settings] {
        let draws = |seed| {
            let (mut drawn, mut same) = (Rng::new(seed, 1), Rng::new(seed, 1));
            draw_settings(&mut drawn);
            let after = drawn.bits();
            (0..1_000).find(|_| same.bits() == after).expect("the same stream")
        };
        let all: Vec<u64> = (0..50).map(draws).collect();
        assert!(all.iter().all(|draws| *draws == all[0]), "{all:?}");
    }
}

fn draws_valid_plans<K: Kit>() {
    let known: Vec<_> =
        general_names().into_iter().chain(K::families().iter().map(|family| family.name)).collect();
    for name in K::EPISODE_WEIGHTS.iter().map(|(name, _)| name).chain(K::WORKLOAD) {
        assert!(known.contains(name), "there is no family {name}");
    }
    for seed in 0..10 {
        let (_, plan, _) = draw_as::<K>(seed, &Overrides::default(), true).unwrap();
        parse::<K>(&plan.to_string()).unwrap_or_else(|why| panic!("seed {seed}: {why}"));
    }
}

#[test]
fn episodes_name_real_families_and_print_as_scenarios() {
    draws_valid_plans::<CtdbKit>();
    draws_valid_plans::<GossipKit>();
}

#[test]
fn a_run_that_is_shorter_than_the_opening_heals_after_it() {
    for dense in [false, true] {
        let settings = vec![("start".to_owned(), "fresh".to_owned())];
        let (hours, families) = (Some(Duration::from_secs(18)), Some(Vec::new()));
        let short = Overrides { hours, families, settings, dense, ..Overrides::default() };
        let (_, plan) = prepare::<GossipKit>(1, &short).unwrap();
        assert_eq!(plan.steps.last().map(|step| step.at), Some(plan.heal_at), "{plan}");
    }
}

fn tunes<K: Kit>() {
    for &(name, values) in K::TUNING {
        for &value in values {
            let settings = vec![(name.to_owned(), value.to_owned())];
            let kit = K::new(&Setup { seed: 1, nodes: 6, settings, plant: None });
            assert!(kit.is_ok(), "{name} cannot be {value}");
        }
    }
    let (overridden, _) = K::TUNING[0];
    let settings = vec![(overridden.to_owned(), K::TUNING[0].1[0].to_owned())];
    for seed in 0..50 {
        let plan = |tuned| {
            let overrides = Overrides {
                tuned,
                settings: settings.clone(),
                hours: Some(Duration::from_secs(600)),
                ..Overrides::default()
            };
            prepare::<K>(seed, &overrides).unwrap_or_else(|wrong| panic!("{}", wrong.what)).1
        };
        let (tuned, plain) = (plan(true), plan(false));
        let count = |name| tuned.setup.settings.iter().filter(|(one, _)| one == name).count();
        let known = K::TUNING.iter().map(|(name, _)| count(name));
        assert!(known.clone().all(|times| times <= 1), "each once: {:?}", tuned.setup.settings);
        assert!((2..).contains(&known.sum::<usize>()), "{:?}", tuned.setup.settings);
        assert!(tuned.setup.settings.contains(&settings[0]), "what is wished for is not drawn");
        let rest = |plan: &Plan<K::Action>| {
            let tunable = |name: &str| K::TUNING.iter().any(|(one, _)| *one == name);
            let settings = plan.setup.settings.iter().filter(|(name, _)| !tunable(name));
            (plan.setup.nodes, settings.cloned().collect::<Vec<_>>())
        };
        assert_eq!(rest(&tuned), rest(&plain), "what else is drawn is as without");
    }
}

#[test]
fn tunables_are_drawn_beside_what_a_seed_draws_anyway() {
    tunes::<CtdbKit>();
    tunes::<GossipKit>();
}
