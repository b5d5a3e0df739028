//! The commands in `standin --help`, in groups. clap has only one heading for them.

use std::fmt::Write as _;

use clap::Command;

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

/// Replaces the list of commands in the program's help.
pub(super) fn with_groups(program: Command) -> Command {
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
