//! Shards of a campaign in real processes: their identity, resuming, GNU parallel and Slurm.

use std::fs;
use std::io::Write;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::{Command, Stdio};
use std::thread::sleep;
use std::time::Duration;

use serde_json::Value;

use super::{output, root, take, temporary};

const SIMULATOR: &str = env!("CARGO_BIN_EXE_standin-sim");

fn json(file: &str) -> Value {
    serde_json::from_str(&take(file)).unwrap()
}

#[test]
fn a_killed_shard_resumes_and_merges_to_the_same_campaign() {
    let (_directory, [part, merged, whole]) = temporary(["killed.json", "resumed.json", "whole.json"]);
    let campaign = "sim --protocol both --seeds 8 --nodes 2 --hours 0.01 --jobs 1";
    let shard = format!("{campaign} --shard 1/1 --json {part}");
    let mut child = Command::new(SIMULATOR).args(shard.split(' ')).stdout(Stdio::null()).spawn().unwrap();
    while !Path::new(&part).exists() && child.try_wait().unwrap().is_none() {
        sleep(Duration::from_millis(10));
    }
    child.kill().unwrap();
    child.wait().unwrap();
    let report = output(&shard);
    assert!(report.contains("\nresuming after ") && report.ends_with("  8 of 8 seeds\n"), "{report}");
    assert!(output(&shard).contains("\nresuming after 8 of 8 seeds\n"));

    let hashes = |report: &str| report.lines().filter(|line| line.contains("hash")).collect::<String>();
    assert_eq!(hashes(&output(&format!("{campaign} --json {whole}"))), hashes(&report));
    output(&format!("sim merge {part} --json {merged}"));
    let (merged, whole) = (json(&merged), json(&whole));
    for field in
        ["hash", "seeds", "sizes", "kinds", "checks", "faults", "counts", "never_noticed", "addresses"]
    {
        assert_eq!(merged["protocols"][0][field], whole["protocols"][0][field], "{field}");
    }

    let other = output(&shard.replace("--seeds 8", "--seeds 1"));
    assert!(!other.contains("resuming"), "{other}");
    assert_eq!(json(&part)["campaign"]["seeds"], 1);
}

#[test]
fn parts_of_different_programs_are_refused() {
    let (_directory, [program, one, two]) = temporary(["other-program", "one.json", "two.json"]);
    // Copied by another process: a file that this one has open for writing could be inherited by a child of another test.
    let mut copy = Command::new("sh");
    copy.args(["-c", r#"cp "$0" "$1" && cat >>"$1""#, SIMULATOR, &program]).stdin(Stdio::piped());
    let mut copy = copy.spawn().unwrap();
    copy.stdin.take().unwrap().write_all(b"another build").unwrap();
    assert!(copy.wait().unwrap().success());

    let shard = "sim --protocol ctdb --seeds 2 --nodes 2 --hours 0.003 --shard";
    output(&format!("{shard} 1/2 --json {one}"));
    let ran = Command::new(&program).args(format!("{shard} 2/2 --json {two}").split(' ')).output().unwrap();
    assert!(ran.status.success(), "{ran:?}");
    let refused = Command::new(SIMULATOR).args(["sim", "merge", &one, &two]).output().unwrap();
    assert_eq!(refused.status.code(), Some(65));
    assert!(String::from_utf8_lossy(&refused.stderr).contains("`program` is "), "{refused:?}");
    assert!(output(&format!("sim merge {one} {two} --any-build")).ends_with("  2 of 2 seeds\n"));
}

#[test]
fn the_guides_commands_for_gnu_parallel_give_the_campaign_in_one_piece() {
    let guide = fs::read_to_string(root().join("docs/simulator/guide.md")).unwrap();
    let mut blocks = guide.split("```sh\n").skip(1).filter_map(|rest| rest.split("```").next());
    let commands = blocks.find(|block| block.contains("| parallel ")).expect("the guide uses GNU parallel");
    let home = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let directory = home.path();
    symlink(SIMULATOR, directory.join("standin-sim")).unwrap();
    // Only this machine, which needs no ssh.
    fs::write(directory.join("machines"), ":\n").unwrap();
    let mut shell = Command::new("bash");
    shell.args(["-ec", commands]).current_dir(directory).env("HOME", directory).env("runs", "32");
    let ran = shell.output().unwrap();
    assert!(ran.status.success(), "it needs GNU parallel: {ran:?}");
    let printed = String::from_utf8(ran.stdout).unwrap();
    let (_, merged) = printed.split_once("cluster bursts 1 to 32, merged from 8 parts\n").expect(&printed);

    let (_directory, [file]) = temporary(["unsplit.json"]);
    let whole = output(&format!("sim --bursts --seeds 32 --json {file}"));
    let (counts, rest) = whole.split_once('\n').unwrap().1.split_once("\ntotals\n").expect(&whole);
    assert!(counts.contains("runs with accepted limits"), "{whole}");
    assert_eq!(merged, format!("{counts}{}", &rest[rest.find("\ncampaign hash ").expect(&whole)..]));
    assert_eq!(fs::read_to_string(directory.join("campaign.json")).unwrap(), take(&file));
}

#[test]
#[ignore = "slow: starts a Slurm cluster, and waits for a requeued job"]
fn slow_a_campaign_on_slurm_survives_a_kill_and_a_requeue() {
    let mut test = Command::new("bash");
    test.args(["sim/tests/simulator/slurm.sh", SIMULATOR, "docs/schedulers/slurm.sbatch"])
        .current_dir(root());
    assert!(test.status().unwrap().success(), "it needs root, slurmctld, slurmd, slurm-client and munge");
}
