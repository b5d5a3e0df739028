//! A program's commands, flags, their fixed values and its positional arguments, as entries:
//! `drain`, `drain --force`, `drain --for=VALUE`, `drain <1>`, `--log=json`.
//!
//! They are read from `--help`. What the help does not show (hidden flags, aliases) is added to the list by hand, and
//! is then tried on the program.

use std::process::Command;

use super::{Entries, List, verify};

/// Ends every command line that is tried, so that the program refuses it and does nothing.
const UNKNOWN: &str = "--no-such-flag";

/// Compares a program with the list `NAME.commands`.
pub(crate) fn check(name: &str, program: impl Fn() -> Command) {
    let run = |command: &str, arguments: &[&str]| {
        let mut program = program();
        program.args(command.split_whitespace()).args(arguments).env("NO_COLOR", "1").env("COLUMNS", "100");
        let output = program.output().expect("the program starts");
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        (output.status.success(), text)
    };
    let list = List::open(&format!("{name}.commands"));
    let mut commands: Entries = list.entries.iter().map(|entry| split(entry).0.to_owned()).collect();
    commands.insert(String::new());
    let (mut found, mut helps) = (Entries::new(), std::collections::BTreeMap::new());
    // A command sorts before its subcommands.
    while let Some(command) = commands.pop_first() {
        let (exists, help) = run(&command, &["--help"]);
        // A word that is taken for a positional argument gets the help of the command before it.
        let parent = command.rsplit_once(' ').map_or("", |(parent, _)| parent);
        if exists && helps.get(parent) != Some(&help) {
            let within = |word: &String| format!("{command} {word}").trim().to_owned();
            let (subcommands, arguments) = read_help(&help);
            commands.extend(subcommands.iter().map(within));
            found.extend(arguments.iter().map(within).chain([command.clone()]));
            helps.insert(command, help);
        }
    }
    found.remove("");

    let accepts = |command: &str, flag: &str| {
        let (name, value) = flag.split_once('=').unwrap_or((flag, "VALUE"));
        let (_, error) = run(command, &[flag, UNKNOWN]);
        !error.contains(&format!("unexpected argument '{name}"))
            && !error.contains(&format!("unexpected value '{value}'"))
            && (value == "VALUE" || !error.contains(&format!("invalid value '{value}'")))
    };
    verify([list.probe(&found, |entry| {
        let (command, flag) = split(entry);
        let is_hidden_flag = || flag.starts_with('-') && accepts(command, flag) && !accepts(command, UNKNOWN);
        found.contains(entry) || helps.contains_key(command) && is_hidden_flag()
    })]);
}

/// The command of an entry, and its flag or argument.
fn split(entry: &str) -> (&str, &str) {
    let (command, last) = entry.rsplit_once(' ').unwrap_or(("", entry));
    if last.starts_with(['-', '<']) { (command, last) } else { (entry, "") }
}

/// The subcommands and the arguments in a help text.
fn read_help(help: &str) -> (Vec<String>, Vec<String>) {
    // Each item with its section; the lines of its description are joined to it.
    let mut items: Vec<(&str, &str, String)> = Vec::new();
    let mut section = "";
    for line in help.lines().filter(|line| !line.trim().is_empty()) {
        let text = line.trim_start();
        match (line.len() - text.len(), items.last_mut()) {
            (0, _) => section = text,
            (indent, _) if indent == 2 || indent == 6 && text.starts_with("--") => {
                let (head, description) = text.split_once("  ").unwrap_or((text, ""));
                items.push((section, head, description.trim().to_owned()));
            }
            (_, Some((_, _, description))) => *description += &format!("\n{text}"),
            (_, None) => {}
        }
    }
    let (mut subcommands, mut arguments, mut positionals) = (Vec::new(), Vec::new(), 0);
    for (section, head, description) in items {
        // Commands may be grouped under any heading. A word that is none is dropped when it is tried.
        let is_word =
            !head.starts_with('-') && head.chars().all(|one| one.is_ascii_lowercase() || one == '-');
        if (section == "Commands:" || is_word) && head != "help" {
            subcommands.push(head.to_owned());
        } else if section == "Arguments:" {
            positionals += 1;
            arguments.push(format!("<{positionals}>"));
        } else if head.starts_with('-') && section.ends_with(':') && section != "Examples:" {
            let words = head.split([' ', ',', '[', '=']);
            for flag in words.filter(|word| word.starts_with('-')).map(|flag| flag.trim_end_matches('.')) {
                let takes_value = head.contains('<');
                // Brackets inside a value's name, as in `<[ADDRESS:]PORT>`, do not make the value optional.
                let is_optional = head.split('<').next().is_some_and(|before| before.contains('['));
                arguments.extend((!takes_value || is_optional).then(|| flag.to_owned()));
                arguments.extend(takes_value.then(|| format!("{flag}=VALUE")));
                arguments.extend(possible_values(&description).iter().map(|value| format!("{flag}={value}")));
            }
        }
    }
    (subcommands, arguments)
}

fn possible_values(description: &str) -> Vec<String> {
    if let Some((_, table)) = description.split_once("Possible values:") {
        let rows = table.lines().filter_map(|line| line.strip_prefix("- ")?.split(':').next());
        return rows.map(str::to_owned).collect();
    }
    let text = description.replace('\n', " ");
    let values = text.split_once("[possible values:").and_then(|(_, rest)| rest.split(']').next());
    values.into_iter().flat_map(|values| values.split(',')).map(|value| value.trim().to_owned()).collect()
}
