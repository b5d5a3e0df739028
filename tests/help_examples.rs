//! Checks the examples in a program's `--help`.
//!
//! They are the lines between `Examples:` and the next blank line. Each is a `# comment`, or a command without shell
//! quoting, which may begin with `sudo` and may be continued with a backslash.

use clap::Command;

/// Every visible command must have an example of itself, and all examples must parse and fit 80 columns.
pub(crate) fn check(mut program: Command) {
    program.build();
    check_command(&program, &program, &[]);
}

fn check_command(program: &Command, command: &Command, parents: &[&str]) {
    let path = [parents, &[command.get_name()]].concat();
    let name = path.join(" ");
    let help = command.get_after_long_help().or(command.get_after_help());
    let help = help.map(ToString::to_string).unwrap_or_default();
    let examples = help.split("\n\n").find_map(|part| part.strip_prefix("Examples:\n")).unwrap_or_default();
    for line in examples.lines() {
        assert!(line.chars().count() <= 80, "`{name} --help` exceeds 80 columns:\n{line}");
    }
    let mut has_example = false;
    for line in examples.replace("\\\n", "").lines().filter(|line| !line.starts_with("  # ")) {
        // Every second part is between single quotes, and is one word.
        let words = line.split('\'').enumerate().flat_map(|(at, part)| match at % 2 {
            0 => part.split_whitespace().collect(),
            _ => vec![part],
        });
        let words: Vec<_> = words.skip_while(|word| *word == "sudo").collect();
        assert_eq!(words.first(), path.first(), "`{name} --help` shows another program:\n{line}");
        if let Err(error) = program.clone().try_get_matches_from(&words) {
            panic!("`{name} --help` has an invalid example:\n{line}\n{error}");
        }
        has_example |= words.starts_with(&path);
    }
    assert!(has_example, "`{name} --help` has no example of this command under `Examples:`");
    for subcommand in command.get_subcommands().filter(|one| !one.is_hide_set() && one.get_name() != "help") {
        check_command(program, subcommand, &path);
    }
}
