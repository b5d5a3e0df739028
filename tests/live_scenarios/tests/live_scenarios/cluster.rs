//! The scenarios of `scenarios/cluster/live` on real daemons, one test for each. Needs root.

use std::fs;

use standin_testbed::{CommandOutput, assert_in_time, test_has, usable};

use crate::namespaces::{assert_refused, player, standind};

const DIRECTORY: &str = "scenarios/cluster/live";

/// The simulator checks the deadlines. Here a busy machine is no failure.
const TOLERANCE: &str = "20s";

macro_rules! scenarios {
    ($($name:ident,)*) => {
        const NAMES: &[&str] = &[$(stringify!($name)),*];
        $(
            #[test]
            fn $name() {
                passes(stringify!($name));
            }
        )*
    };
}

scenarios! {
    added_address_is_fenced,
    dead_port,
    deleted_address_is_restored,
    drain_outlasts_a_restart,
    dropped_announcements,
    failing_check_and_failback,
    guard_removes_the_address,
    leader_is_cut_off,
    lost_routes_cut_off_the_routed_client,
    lost_uplinks_cut_off_both_clients,
    no_majority_serves_nothing,
    one_interface_has_a_dead_port,
    pair_keeps_one_holder,
    split_pair_resets_no_client,
    stalled_holder_is_fenced,
    witness_decides,
}

fn passes(name: &str) {
    let index = NAMES.iter().position(|one| *one == name).unwrap();
    let Some(output) = run(&format!("{DIRECTORY}/{name}.scn"), &index.to_string(), TOLERANCE) else { return };
    eprintln!("{}{}", output.err, output.out);
    assert_in_time!(output.status != 2, "{name} missed a deadline");
    assert_eq!(output.status, 0, "{name}");
}

fn run(file: &str, id: &str, tolerance: &str) -> Option<CommandOutput> {
    if !test_has(usable().and(standind().map(drop))) {
        return None;
    }
    let name = format!("live-{}-{id}", std::process::id());
    let mut player = player();
    player.args([file, "--name", &name, "--tolerance", tolerance, "--path"]).arg(standind().unwrap());
    Some(player.output().unwrap().into())
}

#[test]
fn every_file_has_a_test() {
    for file in standin_sim::scenario::command::scenarios(&[xtask::root().join(DIRECTORY)]).unwrap() {
        assert!(NAMES.contains(&file.file_stem().unwrap().to_str().unwrap()), "{}", file.display());
    }
}

#[test]
fn a_missed_deadline_is_lateness_but_a_split_brain_is_not() {
    let split = "at 0s address-add all public 10.1.0.10";
    for (id, step, status) in [("late", "at 0s look", 2), ("split", split, 1)] {
        let file = format!("{}/{id}.scn", env!("CARGO_TARGET_TMPDIR"));
        let text =
            format!("protocol cluster; nodes 2; start none\n{step}\nexpect within 10ms all-served\nend 1s\n");
        fs::write(&file, text).unwrap();
        let Some(output) = run(&file, id, "0s") else { return };
        assert_eq!(output.status, status, "{output:?}");
    }
}

#[test]
fn unsupported_statements_are_refused_with_their_lines() {
    let lines = [
        ("set claims all", "`claims`"),
        ("set checks web tcp", "`tcp`"),
        ("at 1s crash n0 and kill-guard n1", "`kill-guard n1`"),
        ("at 2s hang leader", "`hang`"),
        ("at 3s reconfigure all port 4378", "`port`"),
        ("expect voters n0 3", "`voters n0 3`"),
    ];
    assert_refused("protocol cluster", &lines);
}
