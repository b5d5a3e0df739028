//! `standin-sim` keeps its released commands, flags, JSON fields and scenario language.

#[path = "../../../tests/frozen/surface/mod.rs"]
mod surface;

use std::fs;
use std::process::Command;

use standin_sim::kit::Kit;
use standin_sim::rehearsal::Rehearsal;
use standin_sim::rehearsal::deep::Deep;
use standin_sim::scenario::parse::{parse, protocol};
use standin_sim::scenario::parse_fault;
use standin_sim_cluster::ClusterKit;
use standin_sim_ctdb::CtdbKit;
use standin_sim_gossip::GossipKit;

use self::surface::{Entries, List, json, verify};

fn simulator() -> Command {
    Command::new(env!("CARGO_BIN_EXE_standin-sim"))
}

#[test]
fn commands_and_flags_stay() {
    surface::commands::check("standin-sim", simulator);
}

#[test]
fn exit_statuses_stay() {
    surface::exit_statuses::check_offline("simulator", env!("CARGO_BIN_EXE_standin-sim"));
}

/// Runs command lines in a directory with these files, and compares the fields of their output with a list. A line's
/// output is the `.json` file that it ends with, or else its standard output.
fn check_json(list: &str, files: &[(&str, &str)], lines: &[(&str, &str)]) {
    let temporary = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let directory = temporary.path();
    files.iter().for_each(|(name, text)| fs::write(directory.join(name), text).unwrap());
    let mut found = Entries::new();
    for (name, line) in lines {
        let mut command = simulator();
        command.args(line.split(' ')).current_dir(directory).env("STANDIN_COMMIT", "0123abcd");
        let output = command.output().unwrap();
        let text = match line.rsplit(' ').next().filter(|last| last.ends_with(".json")) {
            Some(file) => fs::read_to_string(directory.join(file)).unwrap_or_default(),
            None => String::from_utf8_lossy(&output.stdout).into_owned(),
        };
        assert!(!text.is_empty(), "standin-sim {line}: {output:?}");
        for value in json::values(&text) {
            json::add_fields(
                &mut found,
                name,
                &value,
                &["kinds", "faults", "figures_us", "broken", "coverage", "exceptions"],
            );
        }
    }
    // What a shard keeps for `sim merge` is documented as internal.
    found.retain(|entry| !entry.contains(".merge."));
    verify([List::open(list).compare(&found)]);
}

#[test]
fn json_fields_of_campaigns_stay() {
    let (plant, _) = CtdbKit::PLANTS.iter().min_by_key(|(_, seeds)| seeds).expect("there are planted bugs");
    let failing =
        format!("sim --seeds 200 --nodes 3 --hours 0.05 --jobs 1 --plant {plant} --json failed.json");
    check_json(
        "standin-sim.campaign.json",
        &[],
        &[
            ("campaign", &failing),
            (
                "campaign",
                "sim --protocol ctdb --seed 1 --nodes 3 --hours 0.1 --faults partition --json one.json",
            ),
            (
                "campaign",
                "sim --seed 1 --nodes 3 --hours 0.01 --faults 1 --protocol gossip --json gossip.json",
            ),
            ("campaign", "sim --seeds 1 --nodes 2 --hours 0.01 --protocol ctdb --shard 1/1 --json part.json"),
            (
                "campaign",
                "sim --seed 1 --nodes 3 --hours 0.003 --faults none --protocol cluster --json cluster.json",
            ),
            ("campaign", "sim merge part.json --json merged.json"),
            (
                "bursts",
                "sim --bursts --from 20 --seeds 500 --plant unreachable-address-is-kept --json planted.json",
            ),
            ("bursts", "sim --bursts --from 29 --seeds 12 --shard 1/1 --json bursts.json"),
            ("trace", "sim --protocol ctdb --seed 1 --nodes 2 --hours 0.01 --trace-json trace.json"),
        ],
    );
}

#[test]
fn json_fields_of_scenarios_and_rehearsals_stay() {
    let cluster = "protocol cluster\nnodes 1\nset vips 1\nset checks web\n";
    let question = "protocol cluster\nnodes 2\nset vips 2\nat 60s power-off n0\nend 70s\n";
    let scenario = "# Title.\nnodes 2\nset public 1\nat 20s crash n0\nexpect within 5s dead n0\nend 30s\n";
    let problem = include_str!("../../../tests/captures/ipalloc/x.001.json");
    check_json(
        "standin-sim.scenario.json",
        &[("cluster", cluster), ("question", question), ("a.scn", scenario), ("problem", problem)],
        &[
            ("rehearse", "rehearse cluster --json"),
            ("rehearse-question", "rehearse question --json"),
            ("tell", "scenario tell a.scn"),
            ("allocate", "allocate problem"),
        ],
    );
}

/// The field `pairs` of `rehearse --deep --json`, for one first fault.
#[test]
fn json_fields_of_a_deep_rehearsal_stay() {
    let (rehearsal, _) = Rehearsal::read("protocol cluster\nnodes 2\nset vips 1\n").unwrap();
    let deep = Deep::search_within(&rehearsal, 2, false, |name| name == "kernel refuses addresses", u64::MAX);
    let mut fields = Entries::new();
    json::add_fields(&mut fields, "pairs", &deep.json(), &[]);
    verify([List::open("standin-sim.pairs.json").compare(&fields)]);
}

/// `--figures`, `--allocation` and `--gossip packets,large,thousand` are left out: they compute for too long.
#[test]
fn json_fields_of_benchmarks_stay() {
    check_json(
        "standin-sim.bench.json",
        &[],
        &[
            ("speed", "bench --nodes 3 --hours 0.01 --json speed.json"),
            ("membership", "bench --membership 3 --json membership.json"),
            ("gossip", "bench --gossip rest,deaths --nodes 3 --seeds 1 --json gossip.json"),
        ],
    );
}

/// What the parser objects to in a scenario.
fn problems<K: Kit>(text: &str) -> Vec<standin_core::text::Problem> {
    parse::<K>(text).err().iter().flat_map(|problems| problems.iter().cloned()).collect()
}

/// A protocol's verbs, facts and settings. The parser names the settings when it meets an unknown one.
fn words<K: Kit>() -> Entries {
    let unknown = problems::<K>("set no-such-setting 1");
    let settings = unknown[0].expected.split(", ").map(|name| name.trim_start_matches("or "));
    let settings = settings.filter(|name| !name.contains(' ')).map(|name| format!("set {name}"));
    let verbs = parse_fault::VERBS.iter().chain(K::VERBS).map(|verb| format!("at 1s {verb}"));
    let facts = K::FACTS.iter().map(|fact| format!("expect {fact}"));
    settings.chain(verbs).chain(facts).map(|words| format!("protocol {}; {words}", K::NAME)).collect()
}

/// Both lists have one-line scenarios. `words` has each verb, fact and setting without its arguments; `statements` has
/// them in every form that the scenarios of a release used.
#[test]
fn the_scenario_language_stays() {
    let problems = |text: &str| match protocol(text) {
        Some(GossipKit::NAME) => problems::<GossipKit>(text),
        Some(ClusterKit::NAME) => problems::<ClusterKit>(text),
        _ => problems::<CtdbKit>(text),
    };
    let is_known = |entry: &str| {
        let unknown = ["is not a verb", "is not a fact", "there is no setting"];
        let problems = problems(&format!("{entry} 1"));
        !problems.iter().any(|problem| unknown.iter().any(|words| problem.what.contains(words)))
    };
    for statement in ["at 1s no-such-verb", "expect no-such-fact", "set no-such-setting"] {
        assert!(!is_known(statement) && !is_known(&format!("protocol gossip; {statement}")), "{statement}");
    }
    let found =
        [words::<ClusterKit>(), words::<CtdbKit>(), words::<GossipKit>()].into_iter().flatten().collect();
    verify([
        List::open("scenario.words").probe(&found, is_known),
        List::open("scenario.statements").probe(&Entries::new(), |entry| problems(entry).is_empty()),
    ]);
}

#[test]
fn campaign_files_of_earlier_releases_are_merged() {
    for (release, hash) in [("55affbe2", "8b8cccb89a110934"), ("6d48baaa", "f33d2277b46e186f")] {
        let report = super::output(&format!("sim merge tests/frozen/files/{release}/campaign.json"));
        assert!(report.contains(hash), "{report}");
    }
}

#[test]
fn the_shards_of_a_campaign_of_0_8_0_are_merged() {
    let shards = [1, 2].map(|part| format!("tests/frozen/files/aa9f721d/bursts-{part}-of-2.json"));
    let report = super::output(&format!("sim merge {}", shards.join(" ")));
    for part in ["6df0258386544592", "40 passed", "divided-pair", "pair-without-beacons"] {
        assert!(report.contains(part), "no {part:?} in\n{report}");
    }
    assert!(!report.contains("delays"), "0.8.0 did not count them:\n{report}");
}

/// Such a scenario may reach either kit, depending on its header and its directory.
#[test]
fn a_scenario_with_leases_only_is_refused_with_its_line_and_the_upgrade_step() {
    let temporary = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let directory = temporary.path();

    for header in ["", "protocol ctdb", "protocol cluster"] {
        let scenario = format!("{header}\nnodes 3\nset leases-only 1\nset public 3\nat 5s disable n0\n");
        fs::write(directory.join("old.scn"), scenario).unwrap();
        let output =
            simulator().args(["scenario", "run", "old.scn"]).current_dir(directory).output().unwrap();

        let report = String::from_utf8_lossy(&output.stdout);
        let expected =
            "old.scn:3:5: `leases-only` was removed: write `protocol cluster`, and replace the aliases";
        assert!(report.contains(expected), "{header}: {output:?}");
        assert_eq!(output.status.code(), Some(65));
    }
}
