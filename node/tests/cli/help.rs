//! What `--help` and the first error messages offer a new user.

#[path = "../../../tests/help_examples.rs"]
mod examples;

use std::process::Command;

use standin_node::{command, daemon};
use standin_testbed::CommandOutput;

use crate::common::folder::Folder;
use crate::{STANDIN, STANDIND};

#[test]
fn every_command_has_valid_examples() {
    examples::check(command::main::command());
    examples::check(daemon::main::command());
}

#[test]
fn a_command_does_not_offer_the_global_flags_that_it_refuses() {
    let run = |arguments: &[&str]| Command::new(STANDIN).args(arguments).output().unwrap();
    let help = |name| CommandOutput::from(run(&[name, "--help"])).out;
    for flag in ["--json", "--socket"] {
        assert!(help("status").contains(flag));
        assert!(!help("apply").contains(flag) && !help("demo").contains(flag), "{flag}");
    }
    assert!(help("apply").contains("--instance <NAME>") && !help("demo").contains("--instance"));
    for arguments in [["demo", "--json"], ["--json", "demo"]] {
        assert_eq!(run(&arguments).status.code(), Some(64));
    }
}

#[test]
fn only_the_long_help_has_the_description() {
    let help = |flag| CommandOutput::from(Command::new(STANDIN).args(["apply", flag]).output().unwrap()).out;
    let long = help("--help");
    assert!(long.contains("\nWhat is copied:\n") && !long.contains("]("), "{long}");
    assert!(long.contains("/usr/share/doc/standin/SECURITY.html"), "{long}");
    assert!(!help("-h").contains("What is copied"));
}

#[test]
fn the_help_of_the_daemon_starts_with_the_main_product() {
    let help = CommandOutput::from(Command::new(STANDIND).arg("--help").output().unwrap()).out;
    let (main, others) = help.split_once("\nReplacing ctdbd").expect(&help);
    assert!(main.contains("standin.toml") && main.contains("Options:\n      --config"), "{main}");
    assert!(!["ctdb", "redis", "gossip"].iter().any(|word| main.to_lowercase().contains(word)), "{main}");
    assert!(others.contains("\nRedis Cluster witness:\n      --gossip"), "{others}");
}

#[test]
fn only_a_missing_or_empty_configuration_points_to_init() {
    let directory = Folder::new("help-init");
    let expect_advice = |expected: bool| {
        for (program, arguments) in [(STANDIN, &["check", "--no-host"][..]), (STANDIND, &["--config"])] {
            let output =
                Command::new(program).args(arguments).arg(directory.file("standin.toml")).output().unwrap();
            let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
            assert_eq!(
                (output.status.code(), text.contains("`standin init`")),
                (Some(78), expected),
                "{text}"
            );
        }
    };
    expect_advice(true);
    for (text, expected) in [("", true), ("unknown = 1\n", false), ("\n  # nodes = []\n", true)] {
        directory.write("standin.toml", text);
        expect_advice(expected);
    }
    std::fs::create_dir(directory.file("standin.d")).unwrap();
    directory.write("standin.d/web.toml", "unknown = 1\n");
    expect_advice(false);
}
