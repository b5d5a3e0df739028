//! Command lines, as a program takes them.

use std::collections::BTreeSet;

use clap::CommandFactory;
use clap::error::ErrorKind;

use super::campaign::Report;
use super::campaign_file::CampaignFile;
use super::program::Verbs;
use super::report::Paint;
use super::{Program, Protocol, Sim};
use crate::test_protocol::TickerKit;

const PROTOCOLS: &[Protocol] = &[Protocol::of::<TickerKit>().always_named()];
pub(super) const PROGRAM: Program<'static> = Program { name: "cargo xtask", protocols: PROTOCOLS };

fn parse(line: &str) -> Result<Verbs, clap::Error> {
    PROGRAM.parse(["standin-sim"].into_iter().chain(line.split_whitespace()))
}

pub(super) fn sim(line: &str) -> Sim {
    match parse(&format!("sim {line}")) {
        Ok(Verbs::Sim(args)) => *args,
        Ok(other) => panic!("{other:?}"),
        Err(why) => panic!("{why}"),
    }
}

#[test]
fn every_command_is_well_formed() {
    Verbs::command().debug_assert();
}

#[test]
fn an_option_out_of_range_names_its_range() {
    for (line, said) in [
        ("--nodes 251", "1 to 250"),
        ("--nodes 0", "1 to 250"),
        ("--nodes many", "1 to 250"),
        ("--hours 0", "more than 0, up to 10000"),
        ("--hours 10001", "more than 0, up to 10000"),
        ("--faults 100001", "0 to 100000"),
        ("--faults -1", "0 to 100000"),
        ("--seed -1", "unexpected argument '-1'"),
        ("--seed x", "not a whole number"),
        ("--seeds 0", "1 to 1000000000000"),
        ("--seeds 1 --jobs 0", "1 to 1024"),
        ("--seeds 1 --minutes 0", "more than 0, up to 100000"),
        ("--set Name", "NAME=VALUE"),
    ] {
        let why = parse(&format!("sim {line}")).expect_err(line);
        assert!(why.to_string().contains(said), "{line}: {why}");
        assert!(why.use_stderr(), "{line}");
    }
}

#[test]
fn conflicting_options_are_refused() {
    for line in [
        "--seed 1 --seeds 2",
        "--seeds 2 --trace",
        "--seeds 2 --plan",
        "--seeds 2 --trace-json f",
        "--plan --trace",
        "--seeds 2 --shrink",
        "--shrink --plan",
        "--plan --check-determinism",
        "--plan --json f",
        "--shrink --json f",
        "--state n1@5 --json f",
        "--state n1@5 --trace",
        "--seeds 2 --state n1@5",
        "--state n1@5 --plan",
        "--state n1@5 --shrink",
        "--state n1@5 --trace-json f",
        "--state n1@5 --check-determinism",
        "--seeds 4 --shard 1/2 --json f --plant panics",
        "--pairs --seed 4 --shard 1/2 --json f",
    ] {
        let why = parse(&format!("sim {line}")).expect_err(line);
        assert_eq!(why.kind(), ErrorKind::ArgumentConflict, "{line}: {why}");
    }
    for line in [
        "--from 2",
        "--jobs 2",
        "--minutes 2",
        "--shard 1/2",
        "--seeds 4 --shard 1/2",
        "--bursts --shard 1/2 --json f",
        "--trace-from 1s",
        "--only n1",
        "--hide input",
    ] {
        let why = parse(&format!("sim {line}")).expect_err(line);
        assert_eq!(why.kind(), ErrorKind::MissingRequiredArgument, "{line}: {why}");
    }
    assert!(parse("scenario").is_err() && parse("scenario run a.scn b.scn").is_ok());
    for option in ["--trace inputs", "--trace-from 1s", "--only n1", "--hide input", "--state n1@1s"] {
        let why = parse(&format!("scenario run --no-trace {option} a.scn")).expect_err(option);
        assert_eq!(why.kind(), ErrorKind::ArgumentConflict, "{option}: {why}");
    }
    let why = parse("scenario run --trace a.scn").expect_err("it takes the file for its value");
    assert!(why.to_string().contains("name the file first: a.scn --trace"), "{why}");
    assert!(parse("scenario accept").is_err(), "what is accepted is named");
}

#[test]
fn a_scenario_ends_with_its_verdict() {
    let temporary = tempfile::tempdir().unwrap();
    let root = temporary.path();
    let folder = root.join("scenarios");
    std::fs::create_dir_all(folder.join("links")).unwrap();
    let scenario = |word: &str, name: &str| {
        let line = format!("scenario {word} {}", folder.join(name).display());
        match parse(&line) {
            Ok(Verbs::Scenario(args)) => PROGRAM.scenario(&args).unwrap_or_else(|refusal| refusal.status),
            other => panic!("{line}: {other:?}"),
        }
    };
    for (name, text) in [
        ("kept.scn", "nodes 2; expect within 5s ticked n0 1; end 5s"),
        ("early.scn", "nodes 2; expect ticked n0 1; end 5s"),
        ("late.scn", "nodes 2; start none; expect within 5s ticked n0 1; end 5s"),
        ("bad.scn", "nodes 2; expect within 5s tiked n0 1; end 5s"),
        ("links/nested.scn", "nodes 2; expect within 5s ticked n0 1; end 5s"),
    ] {
        std::fs::write(folder.join(name), text).unwrap();
    }
    for (word, name, status) in [
        ("run", "kept.scn", 0),
        ("run --no-trace", "kept.scn", 0),
        ("run --trace inputs --trace-from 1s --only n1 --hide input", "kept.scn", 0),
        ("run --state n1@2s --state n0@99s", "kept.scn", 0),
        ("run --state n2@2s", "kept.scn", 64),
        ("run --only n2", "kept.scn", 64),
        ("run --hide imput", "kept.scn", 64),
        ("run --only n1", "late.scn", 2),
        ("run --only n1", "bad.scn", 65),
        ("run --only n1", "missing.scn", 65),
        ("run --only n1 other.scn", "kept.scn", 64),
        ("run --only n1", ".", 64),
        ("list", "kept.scn", 0),
        ("check", "kept.scn", 1),
        ("accept", "kept.scn", 0),
        ("check", "kept.scn", 0),
        ("run --shrink", "kept.scn", 0),
        ("run --shrink", "late.scn", 2),
        ("run --shrink", ".", 64),
        ("run", "early.scn", 1),
        ("run", "late.scn", 2),
        ("check", "late.scn", 2),
        ("accept", "late.scn", 2),
        ("run", "bad.scn", 65),
        ("check", "missing.scn", 65),
        ("run", "links/nested.scn", 0),
        ("run --only n1", "links/nested.scn", 0),
        ("list", "links/nested.scn", 0),
        ("accept", "links/nested.scn", 0),
        ("check", "links/nested.scn", 0),
        ("check", ".", 65),
    ] {
        assert_eq!(scenario(word, name), status, "{word} {name}");
    }
    assert!(!folder.join("late.snap").exists(), "a failing run is not accepted");
    assert!(folder.join("links/nested.snap").exists(), "a snapshot lies beside its scenario");
}

#[test]
fn help_and_version_are_no_failures() {
    for line in ["--help", "sim --help", "sim -h", "scenario check --help"] {
        assert!(!parse(line).expect_err(line).use_stderr(), "{line}");
    }
    let help = parse("sim --help").unwrap_err().to_string();
    for status in ["64", "65", "liveness"] {
        assert!(help.contains(status), "{help}");
    }
}

#[test]
fn the_run_again_command_repeats_every_option() {
    let given = "--seed 7 --nodes 5 --hours 0.5 --faults power,hang --set A=1 --set B= --plant panics \
                 --check-determinism --trace";
    assert_eq!(
        sim(given).again(PROGRAM, 7),
        "cargo xtask sim --seed 7 --nodes 5 --set 'A=1' --set 'B=' --plant panics --hours 0.5 \
         --faults 'power,hang' --trace --check-determinism"
    );
    let traced = "--trace inputs --trace-from 5.500000 --only n1,n2 --hide tick";
    assert_eq!(
        sim(&format!("{traced} --seed 7")).again(PROGRAM, 7),
        format!("cargo xtask sim --seed 7 {traced}")
    );
    assert_eq!(
        sim("--seeds 1_000 --jobs 2 --from 3 --json f").again(PROGRAM, 12),
        "cargo xtask sim --seed 12"
    );
    let mut args = sim("--seed 1");
    args.settings.push(("Name".into(), "it's".into()));
    assert!(args.again(PROGRAM, 1).ends_with(r#"--set "Name=it's""#), "{}", args.again(PROGRAM, 1));
}

#[test]
fn a_campaign_in_parts_leaves_the_same_file_as_in_one_piece() {
    let temporary = tempfile::tempdir().unwrap();
    let folder = temporary.path();
    let path = |name: &str| folder.join(name).display().to_string();
    let run = |line: &str| PROGRAM.sim(&sim(line)).unwrap_or_else(|refusal| refusal.status);
    let read = |name: &str| -> serde_json::Value {
        serde_json::from_slice(&std::fs::read(path(name)).unwrap()).unwrap()
    };
    let seeds = "--protocol ticker --hours 0.1 --from 3 --seeds 10";
    assert_eq!(run(&format!("{seeds} --json {}", path("whole"))), 0);
    for part in 1..=3 {
        assert_eq!(run(&format!("{seeds} --shard {part}/3 --json {}", path(&part.to_string()))), 0);
    }
    let [one, two, three] = ["1", "2", "3"].map(path);
    assert_eq!(run(&format!("merge {three} {one} {two} --json {}", path("merged"))), 0);
    let (whole, merged) = (read("whole"), read("merged"));
    for field in ["hash", "seeds", "from", "checks", "campaign", "options", "format"] {
        assert_eq!(whole[field], merged[field], "{field}");
    }
    assert_eq!(run(&format!("merge {three} {one}")), 65);
    assert_eq!(run(&format!("{seeds} --shard 1/11 --json {one}")), 64);
    assert_eq!(run(&format!("--protocol ticker --seed 7 --plant stalls --json {one}")), 2);
    let failure = &read("1")["failures"][0];
    assert_eq!(failure["again"], "cargo xtask sim --seed 7 --protocol ticker --plant stalls");
    assert!(failure["failed_at_us"].is_u64(), "{failure}");
}

#[test]
fn shards_shrink_their_failures_as_a_campaign_in_one_piece_does() {
    let temporary = tempfile::tempdir().unwrap();
    let folder = temporary.path();
    let [whole, one, two, merged] =
        ["whole", "1", "2", "merged"].map(|name| folder.join(name).display().to_string());
    let seeds = "--protocol ticker --set Panics=1 --nodes 2 --hours 0.2 --faults power --seeds 50";
    for line in [
        format!("{seeds} --json {whole}"),
        format!("{seeds} --shard 1/2 --json {one}"),
        format!("{seeds} --shard 2/2 --json {two}"),
        format!("merge {two} {one} --json {merged}"),
    ] {
        assert_eq!(PROGRAM.sim(&sim(&line)), Ok(3), "{line}");
    }
    let read =
        |path: &str| -> CampaignFile { serde_json::from_slice(&std::fs::read(path).unwrap()).unwrap() };
    let (whole, merged) = (read(&whole), read(&merged));
    let failures = &merged.protocols[0].failures;
    assert_eq!(*failures, whole.protocols[0].failures);
    let shrunk: Vec<_> = failures.iter().map_while(|entry| entry.shrunk.as_ref()).collect();
    assert!(shrunk.len() == 25 && failures.len() > 25, "{} of {}", shrunk.len(), failures.len());

    // A machine panics after its first start, or only after a later one.
    let report = Report { program: PROGRAM, paint: Paint::PLAIN, file: &merged, verbose: true };
    let report = report.protocol(&merged.protocols[0], &[]);
    let groups: BTreeSet<_> = shrunk.iter().map(|shrunk| &shrunk.faults).collect();
    assert!(groups.len() > 1 && report.contains(", shrunk to: no fault\n"), "{report}");
    assert_eq!(report.matches("\n  example: ").count(), groups.len(), "{report}");
    for faults in groups {
        let example = &shrunk.iter().find(|shrunk| shrunk.faults == *faults).unwrap().scenario;
        assert!(report.contains(example) && faults.iter().all(|verb| example.contains(verb)), "{report}");
        let file = folder.join("example.scn");
        std::fs::write(&file, example).unwrap();
        let Ok(Verbs::Scenario(args)) = parse(&format!("scenario run --no-trace {}", file.display())) else {
            panic!("{example}")
        };
        assert_eq!(PROGRAM.scenario(&args), Ok(3), "{example}");
    }
}

#[test]
fn an_unknown_name_is_refused_with_the_nearest_one() {
    for (line, said) in [
        ("--faults powr", "`power`"),
        ("--faults power,zzzzz", "expected one of: none, all, power"),
        ("--plant panic", "`panics`"),
        ("--set Evry=2", "`Every`"),
        ("--set Every=x", "seconds, 1 or more"),
        ("--seeds 3 --set Evry=2", "`Every`"),
        ("--check-determinism --trace inputs", "--check-determinism"),
        ("--nodes 2 --trace --only n2", "there is no n2: the hosts are n0 to n1"),
    ] {
        let line = format!("--protocol ticker --seed 1 {line}").replace("--seed 1 --seeds", "--seeds");
        let refused = PROGRAM.sim(&sim(&line)).expect_err(&line);
        assert_eq!(refused.status, 64, "{line}");
        assert!(refused.said.contains(said), "{line}: {refused}");
    }
    let refused = PROGRAM.sim(&sim("--protocol tikcer")).unwrap_err();
    assert_eq!(
        refused.to_string(),
        "error: --protocol: there is no protocol `tikcer`\n  did you mean `ticker`?"
    );
    let refused = PROGRAM.sim(&sim("--protocol ticker --trace-json /no/such/folder/f")).unwrap_err();
    assert_eq!(refused.status, 65);
}

#[test]
fn a_run_ends_with_its_verdict() {
    for (line, status) in [
        ("--seed 1", 0),
        ("--seed 1 --plan", 0),
        ("--plant list", 0),
        ("--seed 1 --plant stalls", 2),
        ("--seed 1 --plant stalls --shrink", 2),
        ("--seed 1 --shrink", 0),
        ("--seed 1 --plant forgets --check-determinism", 1),
        ("--seeds 20 --check-determinism --faults none", 0),
        ("--seeds 20 --plant panics --hours 0.5", 3),
    ] {
        let ended = PROGRAM.sim(&sim(&format!("--protocol ticker {line}")));
        assert_eq!(ended, Ok(status), "{line}");
    }
}
