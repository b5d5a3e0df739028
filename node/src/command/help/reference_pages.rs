//! Generates the manual's page of commands.

use clap::{Arg, Command};

use super::GROUPS;
use super::descriptions::{self, ROOT};
use crate::reference_pages::{compare, link_pages};

#[test]
fn the_commands_are_current() {
    let mut program = crate::command::main::command();
    program.build();
    let command = |name: &str| program.find_subcommand(name).unwrap();

    let introduction = program.get_long_about().unwrap().to_string();
    let mut text = format!("\n{}\n", introduction.split_once("\n\n").unwrap().1);
    for (title, names) in GROUPS {
        text += &format!("\n| {title} | |\n|---|---|\n");
        for name in names {
            text += &format!("| [`{name}`](#{name}) | {} |\n", command(name).get_about().unwrap());
        }
    }
    text += "\n## Common flags\n";
    text += &arguments(program.get_arguments().filter(|one| one.is_global_set()));
    for name in GROUPS.iter().flat_map(|(_, names)| *names) {
        text += &describe(command(name), "##", name);
    }
    text += "\n## Exit status\n\nA command's own section names any further statuses.\n";
    text += "\n| status | meaning |\n|---|---|\n";
    for line in after_help(&program, "Exit status:\n") {
        let (status, meaning) = line.split_once(' ').unwrap();
        text += &format!("| {status} | {} |\n", meaning.trim());
    }
    compare("docs/reference/standin-command.md", "commands", &text);
}

fn describe(command: &Command, level: &str, name: &str) -> String {
    let usage = command.clone().render_usage();
    let examples = after_help(command, "Examples:\n").join("\n");
    let summary = command.get_about().unwrap();
    let mut text = format!("\n{level} `{name}`\n\n{summary}.\n\n```text\n{usage}\n\n{examples}\n```\n");

    let is_own = |one: &&Arg| !one.is_global_set() && !one.is_hide_set() && one.get_id() != "help";
    text += &arguments(command.get_arguments().filter(is_own));
    let refused = command.get_arguments().filter(|one| one.is_global_set() && one.is_hide_set());
    let refused: Vec<_> = refused.filter_map(Arg::get_long).map(|flag| format!("`--{flag}`")).collect();
    if !refused.is_empty() {
        text += &format!("\nThese common flags do not apply: {}.\n", refused.join(", "));
    }
    if let Some(description) = descriptions::markdown(name) {
        text += "\n";
        text += &description.replace(&format!("{ROOT}docs/"), "](../").replace(ROOT, "](../../");
    }
    for inner in command.get_subcommands().filter(|one| one.get_name() != "help") {
        text += &describe(inner, "###", &format!("{name} {}", inner.get_name()));
    }
    text
}

/// A table of flags and positional arguments, or nothing if there are none.
fn arguments<'a>(all: impl Iterator<Item = &'a Arg>) -> String {
    let mut rows = String::new();
    for one in all {
        let short = one.get_short().map_or_default(|letter| format!("`-{letter}`, "));
        let default = one.get_default_values().first().filter(|_| one.get_action().takes_values());
        let default = default.map_or_default(|value| format!(" [default: {}]", value.display()));
        rows += &format!("| {short}`{one}` | {}{default} |\n", one.get_help().unwrap());
    }
    if rows.is_empty() { rows } else { format!("\n| argument | meaning |\n|---|---|\n{}", link_pages(&rows)) }
}

/// The lines under a heading in the text that follows the flags.
fn after_help(command: &Command, heading: &str) -> Vec<String> {
    let text = command.get_after_help().unwrap().to_string();
    let part = text.split("\n\n").find_map(|part| part.strip_prefix(heading)).expect(heading);
    part.lines().map(|line| line.trim().to_owned()).collect()
}
