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
