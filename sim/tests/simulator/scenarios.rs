//! `scenario run`: several runs of one file, warnings, spellings, and what a failure shows.

use std::fs;
use std::process::Command;

use super::{root, temporary};

/// The exit status and all output.
fn run(text: &str, options: &[&str]) -> (i32, String) {
    let (_directory, [file]) = temporary(["0.scn"]);
    fs::write(&file, text).unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_standin-sim"));
    let output = command.args(["scenario", "run", "--no-trace", &file]).args(options).output().unwrap();
    (output.status.code().unwrap(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

#[track_caller]
fn expect(text: &str, options: &[&str], status: i32, parts: &[&str]) -> String {
    let (found, output) = run(text, options);
    assert!(
        found == status && parts.iter().all(|part| output.contains(part)),
        "{text}\nstatus {found}:\n{output}"
    );
    output
}

fn cluster(text: &str) -> String {
    format!("protocol cluster; set vips 1; set prefer 10.1.0.10@n0+n1\n{text}")
}

fn hash(output: &str) -> &str {
    output.lines().find(|line| line.starts_with("trace hash")).expect(output)
}

/// Runs the plain scenario in a report, which must fail with the same trace.
fn assert_repeats(report: &str) {
    let lines = report.split_once("repeats the first:\n").unwrap().1.lines();
    let plain: Vec<_> = lines.take_while(|line| line.starts_with("    ")).collect();
    assert_eq!(hash(&expect(&plain.join("\n"), &[], 1, &[])), hash(report));
}

#[test]
fn other_seeds_reveal_an_assumption_unless_it_is_stated() {
    let steps = "at 2s look\nexpect leader n1\nend 2s";
    assert_repeats(&expect(&cluster(steps), &["--seeds", "8"], 1, &["of 8 runs failed", "line 3:"]));
    for header in ["set first-leader n1", "seed 1 only"] {
        expect(&cluster(&format!("{header}\n{steps}")), &["--seeds", "8"], 0, &[": 8 runs"]);
    }
}

#[test]
fn a_swept_step_passes_other_steps_and_takes_its_followers_along() {
    let text =
        cluster("at 2s..4s every 500ms look\nat +100ms look\nexpect running n2\nat 3.05s crash n2\nend 5s");
    let order = "at 3s look\n    at 3.05s crash n2\n    at 3.1s look\n    expect running n2";
    assert_repeats(&expect(&text, &[], 1, &["3 of 5 runs failed", order, "line 4:"]));
    expect(
        &cluster("at 0s..2ms every 1ms look; at 0s..1ms every 1ms look; end 1s"),
        &[],
        0,
        &["all 6 runs passed"],
    );
}

#[test]
fn a_sweep_admits_the_excused_split_brain_of_any_run() {
    let text =
        cluster("nodes 2; set beacons false; at 3s cut n0 | n1; at 3s..5s every 2s mend n0 | n1; end 7s");
    expect(
        &text,
        &[],
        0,
        &["1 of 2 runs passed with split brain", "at 5s mend", "\npassed with split brain\n"],
    );
}

#[test]
fn an_invalid_sweep_or_action_is_refused_with_its_place() {
    for (steps, problem) in [
        ("at 2s..1s every 1s look", ":2:4: `2s..1s` ends before it begins"),
        ("at 1s..2s look", "every 50ms"),
        ("at 1s..2s every 0s look", "is no interval"),
        ("at 0s..1s every 10ms look; at 0s..1s every 10ms look", "a sweep of 10201 runs"),
        ("at 1s..3s every 1s look; at +1s look; end 3s", "`4s` or later"),
        ("at 1s..3s every 1s look; expect within 2s all-served; end 4s", "(3s + 2s)"),
        ("at 1s crash n0 and", "a verb is missing"),
        ("at 1s crash n0 and heal", "cannot be joined"),
        ("at 1s cut leader -> others", "`others` can only be one side of a `|`"),
        ("catches grant-shrinks no-split-brian; at 1s look", "did you mean `no-split-brain`"),
        ("at 1s slow leader soon", ":2:19:"),
        ("catches grant-shrink no-split-brain; at 1s look", "did you mean `grant-shrinks`"),
    ] {
        expect(&cluster(steps), &[], 65, &[problem]);
    }
    let (_directory, [page]) = temporary(["sweep.html"]);
    expect(&cluster("at 1s..2s every 1s look"), &["--html", &page], 65, &["is a sweep"]);
}

#[test]
fn a_step_without_a_leader_is_reported_from_any_run() {
    let sweep = cluster("at 3s..3.4s every 100ms crash leader; at 3.05s power-off all; end 4s");
    expect(&sweep, &[], 0, &["no host leads, in 4 of the runs"]);
    expect(&cluster("at 0s stop leader; end 1s"), &[], 0, &["no host leads"]);
}

const STALL: &str = "at 3s pause n0; at 4s resume n0; end 5s";

#[test]
fn a_scenario_fails_unless_it_catches_its_bug_by_the_named_invariant() {
    let catches = |what: &str, steps: &str| cluster(&format!("catches {what}\n{steps}"));
    expect(&catches("lease-revives no-split-brain", STALL), &[], 0, &["catches lease-revives: seed "]);
    expect(
        &catches("lease-revives no-split-brain", "at 1s look; end 1s"),
        &[],
        1,
        &["line 2:", "results: passed"],
    );
    expect(&catches("lease-revives address-stays", STALL), &[], 1, &["safety: no-split-brain"]);
}

#[test]
fn a_failure_shows_the_overlap_the_active_faults_and_the_actual_value() {
    let split =
        cluster(&format!("set keep-connections 0s; plant lease-revives; at 1s disk-full n2; {STALL}"));
    let faults = "active faults:\n      1.000000  disk-full n2\nthe last steps";
    expect(&split, &[], 1, &["; split brain from 4.", faults, " n1   "]);
    expect(&cluster("at 2s look; expect address 10.1.0.10 on n2"), &[], 1, &["false: 10.1.0.10 is on n0"]);
    expect("at 1s look; expect nodes n0 4", &[], 1, &["false: n0 knows 3", "read as `protocol ctdb`"]);
    expect("protocol gossip; at 1s look; expect slot 0 n2", &[], 1, &["slot 0: n0 (n0), n1 (n0)"]);
}

#[test]
fn a_name_that_never_exists_gets_a_warning() {
    for (statement, nearest) in [
        ("expect not address 10.0.1.10 twice", "10.1.0.10"),
        ("set no-preempt 10.1.0.19", "10.1.0.10"),
        ("at 1s check-fail leader wbe", "web"),
        ("expect not check n0 wbe down", "web"),
        ("at 1s crash n2 and unit n0 bd.service kill", "db.service"),
    ] {
        let text = cluster(&format!(
            "set checks web; set units 10.1.0.10 db.service\n{statement}\nat 2s look; end 2s"
        ));
        expect(&text, &[], 0, &["warning: line 3:", &format!("did you mean `{nearest}`?")]);
    }
    expect("at 1s script-hang n0 monitor 10.interfaec; end 1s", &[], 0, &["did you mean `10.interface`?"]);
    expect(&cluster("at 0s crash leader; end 1s"), &[], 0, &["line 2: the step does nothing: no host leads"]);
    let later = "expect not check n0 db down; at 1s edit all checks db; at 1s edit all original; end 2s";
    assert!(!expect(&cluster(later), &[], 0, &[]).contains("warning"));
}

#[test]
fn old_and_new_spellings_give_the_same_run() {
    for (header, old, new) in [
        ("protocol cluster", "set ipv6 1; set beacons false", "set ipv6 true; set beacons off"),
        ("protocol ctdb", "set failover off; set no-leader 0,1", "set failover false; set no-leader n0,n1"),
        (
            "protocol ctdb",
            "set KeepaliveInterval 1; set leader-timeout 2",
            "set KeepaliveInterval 1s; set leader-timeout 2s",
        ),
        ("protocol gossip", "set node-timeout 1500", "set node-timeout 1.5s"),
        (
            "protocol cluster; set first-leader n2",
            "at 2s cut n2 | n0 n1; at 2s slow n2 1ms",
            "at 2s cut leader | others and slow leader 1ms",
        ),
    ] {
        let [old, new] =
            [old, new].map(|text| expect(&format!("{header}; {text}; at 4s look; end 4s"), &[], 0, &[]));
        assert_eq!(hash(&old), hash(&new), "{new}");
    }
    for script in ["10.interface", "10.interface.script"] {
        expect(
            &format!("at 30s script-fail n0 monitor 1 {script}; expect within 20s unhealthy n0; end 50s"),
            &[],
            0,
            &[],
        );
    }
}

#[test]
fn the_examples_of_the_reference_pass() {
    let page = fs::read_to_string(root().join("scenarios/README.md")).unwrap();
    let blocks = page.split("```text\n").filter_map(|rest| rest.split("```").next());
    let examples: Vec<_> = blocks.filter(|block| block.contains("\nprotocol cluster\n")).collect();
    assert_eq!(examples.len(), 2);
    for example in examples {
        assert!(!expect(example, &[], 0, &[]).contains("warning"));
    }
}
