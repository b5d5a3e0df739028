//! Completes the help that clap derives: it groups the commands, adds their descriptions, and hides refused flags.

mod descriptions;
#[cfg(test)]
mod reference_pages;

use std::fmt::Write as _;

use clap::{Arg, Command};

use super::wrap::{self, Break};

const GROUPS: [(&str, &[&str]); 5] = [
    ("Get started", &["demo", "init", "import"]),
    ("See what is going on", &["status", "addresses", "why", "watch"]),
    ("Change the configuration", &["apply", "check", "plan", "reload", "key"]),
    ("Maintain and repair", &["drain", "undrain", "move", "unpin", "pause", "resume", "force-quorum"]),
    ("Test and investigate", &["drill", "rehearse", "incident", "replay"]),
];
const COLUMNS: usize = 80;
/// The width of the longest name, and a gap.
const NAME_COLUMNS: usize = 14;

/// The global flags that a command refuses.
const REFUSED: [(&str, &[&str]); 5] = [
    ("apply", &["json", "socket"]),
    ("demo", &["host", "json", "socket", "instance"]),
    ("import", &["host"]),
    ("init", &["host"]),
    ("key", &["host"]),
];

/// Adds to the program's help what its derived definition lacks.
pub(super) fn complete(program: Command) -> Command {
    with_groups(hide_refused_flags(program).mut_subcommands(descriptions::add))
}

/// A command inherits a global flag only if it has none of that name, so a hidden copy keeps the flag out of its help.
/// The copy is still parsed, which lets the command explain its refusal.
fn hide_refused_flags(program: Command) -> Command {
    let globals: Vec<Arg> = program.get_arguments().filter(|flag| flag.is_global_set()).cloned().collect();
    program.mut_subcommands(|command| {
        let Some((_, refused)) = REFUSED.iter().find(|(name, _)| *name == command.get_name()) else {
            return command;
        };
        let copies = globals.iter().filter(|flag| refused.contains(&flag.get_id().as_str()));
        command.args(copies.map(|flag| flag.clone().hide(true)))
    })
}

/// Replaces the list of commands in the program's help, because clap has only one heading for them.
fn with_groups(program: Command) -> Command {
    let styles = program.get_styles();
    let (header, literal, mut list) = (styles.get_header(), styles.get_literal(), String::new());
    for (title, names) in GROUPS {
        let _ = writeln!(list, "{header}{title}:{header:#}");
        for name in names {
            let about = program.find_subcommand(name).and_then(Command::get_about).map(ToString::to_string);
            let lines = wrap::within(&about.unwrap_or_default(), COLUMNS - NAME_COLUMNS - 2, 0, Break::Word);
            let about = lines.join(&format!("\n  {:NAME_COLUMNS$}", ""));
            let _ = writeln!(list, "  {literal}{name:NAME_COLUMNS$}{literal:#}{about}");
        }
        list.push('\n');
    }
    let options = format!("{header}Options:{header:#}\n{{options}}{{after-help}}");
    program.help_template(format!("{{about-with-newline}}\n{{usage-heading}} {{usage}}\n\n{list}{options}"))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn every_visible_command_is_in_a_group() {
        let program = crate::command::main::command();
        let visible: BTreeSet<_> =
            program.get_subcommands().filter(|one| !one.is_hide_set()).map(Command::get_name).collect();
        assert_eq!(visible, GROUPS.iter().flat_map(|(_, names)| names.iter().copied()).collect());
    }
}
