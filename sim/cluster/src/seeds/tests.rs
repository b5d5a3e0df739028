use std::collections::BTreeSet;

use standin_base::time::Duration;
use standin_sim_engine::campaign::prepare;
use standin_sim_engine::plan::{Overrides, Plan};
use standin_sim_engine::scenario::parse::parse;

use super::super::{ClusterKit, verbs};
use super::*;

/// A seed's plan with all of this kit's families, which needs no run.
fn plan(seed: u64, nodes: Option<u32>) -> Plan<Action> {
    let families =
        FAMILIES.iter().map(|family| family.name).chain(SEQUENCE_NAMES).map(str::to_owned).collect();
    let overrides = Overrides { nodes, families: Some(families), ..Overrides::default() };
    prepare::<ClusterKit>(seed, &overrides).unwrap_or_else(|wrong| panic!("seed {seed}: {wrong}")).1
}

#[test]
fn every_family_and_verb_is_drawn_and_reads_back_as_a_scenario() {
    let (mut families, mut words) = (BTreeSet::new(), BTreeSet::new());
    let mixed = (0..150).map(|seed| (seed, [None, None, None, Some(1), Some(9)][seed as usize % 5]));
    // Three hosts are often a pair with a spare.
    for (seed, hosts) in mixed.chain((270..=280).map(|seed| (seed, Some(3)))) {
        let plan = plan(seed, hosts);
        let text = plan.to_string();
        let read = parse::<ClusterKit>(&text).unwrap_or_else(|why| panic!("{}", why.render("plan", &text)));
        assert!(
            plan.steps
                .iter()
                .zip(&read.steps)
                .all(|(one, other)| (one.at, &one.deed) == (other.at, &other.deed))
        );
        families.extend(plan.steps.iter().filter_map(|step| step.family));
        words.extend(text.split_whitespace().map(str::to_owned));
    }
    // A rare sequence is drawn by itself, and so are those with a rare verb.
    for name in SEQUENCE_NAMES {
        let rare_verb = match name {
            "replace-disk" => Some("copy-node-list"),
            "change-pair" => Some("removals-refuse"),
            "awkward-requests" => Some("list-connections"),
            "found-cluster" => Some("mark-founder"),
            "late-network" => Some("interface-rename"),
            "lasting-fault" => Some("default-route-del"),
            "failed-drill" => Some("drill-pass"),
            "lost-router" => Some("gateway-stale"),
            _ => None,
        };
        let alone = Overrides { families: Some(vec![name.to_owned()]), ..Overrides::default() };
        for seed in 0..50 {
            if families.contains(name) && rare_verb.is_none_or(|verb| words.contains(verb)) {
                break;
            }
            let (_, plan) =
                prepare::<ClusterKit>(seed, &alone).unwrap_or_else(|wrong| panic!("{name}: {wrong}"));
            families.extend(plan.steps.iter().filter_map(|step| step.family));
            words.extend(plan.to_string().split_whitespace().map(str::to_owned));
        }
    }
    assert_eq!(families.len(), FAMILIES.len() + SEQUENCES.len(), "{families:?}");
    let missing: Vec<_> = verbs::VERBS.iter().filter(|verb| !words.contains(**verb)).collect();
    // To a daemon, `service-hang` is `check-hang` or nothing.
    assert_eq!(missing, [&"service-hang"]);
}

#[test]
fn what_is_given_is_not_drawn() {
    let given = [("nodes", "n0 n1 n2"), ("vips", "2"), ("timing", "normal")];
    let settings = given.map(|(name, value)| (name.to_owned(), value.to_owned())).to_vec();
    let hours = Some(Duration::from_secs(20));
    let overrides = Overrides { nodes: Some(4), settings, hours, faults: Some(0), ..Overrides::default() };
    for seed in 0..50 {
        let (_, plan) = prepare::<ClusterKit>(seed, &overrides).expect("it can be set");
        let of_given =
            plan.setup.settings.iter().filter(|(name, _)| given.iter().any(|(one, _)| one == name));
        assert!(of_given.eq(&overrides.settings), "{plan}");
        assert_eq!(plan.heal_at, Moment(20_000_000));
        assert!(plan.steps.iter().all(|step| step.family.is_none()), "{plan}");
    }
}

/// A test of the daemon checks that this table has every option.
#[test]
fn seeds_draw_the_options_that_the_table_lists() {
    let calm = Overrides { families: Some(Vec::new()), ..Overrides::default() };
    let plan = |seed| prepare::<ClusterKit>(seed, &calm).expect("a seed's settings are valid").1.to_string();
    let drawn: String = (0..300).map(plan).collect();
    let (_, manual) = include_str!("options.md")
        .split_once("| options of `standin.toml` |")
        .expect("the file has the table");
    let rows: Vec<_> = manual.lines().skip(2).take_while(|line| line.starts_with('|')).collect();
    assert!(!rows.is_empty());
    assert!(drawn.contains("set omit-interface") && drawn.contains("set interface-names"));
    for row in rows.into_iter().filter(|row| !row.contains("| not drawn: ")) {
        let cells = row.split('|').skip(1).take(2);
        let cells: Vec<Vec<_>> = cells.map(|cell| cell.split('`').skip(1).step_by(2).collect()).collect();
        assert_eq!(cells[0].len(), cells[1].len(), "{row}");
        for (option, words) in cells[0].iter().zip(&cells[1]) {
            assert!(drawn.contains(words), "no seed draws `{option}` as `{words}`");
        }
    }
}
