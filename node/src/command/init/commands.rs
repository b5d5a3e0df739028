//! The shell commands that finish the setup.
//!
//! The other hosts run `standin init` too, which protects their files and checks them. The key reaches them through a
//! pipe, so it appears in no command line or shell history. sudo could record what passes through that pipe, so
//! the command is for root, and a user of sudo is offered only `apply`, which encrypts the key.

use std::net::IpAddr;

use super::{COLUMNS, Init};
use crate::config::words::shell_word;
use crate::os::instance;

/// What is left of a line after the indentation of the whole command, and ` &&` at its end.
const ROOM: usize = COLUMNS - 5;

pub(super) struct Commands {
    /// Starts the daemon.
    pub(super) start: String,
    /// Sets up and starts another host, as root. It has several lines.
    pub(super) join: String,
    pub(super) status: String,
    /// Whether `init` itself was run with sudo.
    pub(super) uses_sudo: bool,
}

impl Commands {
    /// The commands for root, or for the user who has run this one with sudo.
    pub(super) fn new(arguments: &Init, own: IpAddr) -> Self {
        let uses_sudo = std::env::var_os("SUDO_USER").is_some_and(|user| !user.is_empty() && user != "root");
        let sudo = if uses_sudo { "sudo " } else { "" };

        let login = shell_word(format!("root@{own}"));
        let fetch = folded(format!("ssh {login}"), [format!("cat {}", instance::KEY)]);
        let flags = [
            flag("--nodes", &arguments.nodes),
            flag("--address", &arguments.address),
            flag("--interface", arguments.interface.as_slice()),
        ];
        let init = folded("  standin init --key-stdin".into(), flags.concat());
        let start = "systemctl enable --now standin";

        Self {
            join: format!("{fetch} |\n{init} &&\n  {start}"),
            start: format!("{sudo}{start}"),
            status: format!("{sudo}standin status"),
            uses_sudo,
        }
    }
}

/// A flag with its values, repeated for each if they do not fit on one line.
fn flag(name: &str, values: &[impl ToString]) -> Vec<String> {
    let values: Vec<_> = values.iter().map(|value| shell_word(value.to_string())).collect();
    // A leading hyphen would start another flag, also behind a quote.
    let with = |value: &String| {
        let separator = if value.trim_start_matches(['\'', '"']).starts_with('-') { '=' } else { ' ' };
        format!("{name}{separator}{value}")
    };
    let together = with(&values.join(","));
    if values.len() > 1 && together.len() + 4 <= ROOM {
        vec![together]
    } else {
        values.iter().map(with).collect()
    }
}

/// Appends arguments, on continuation lines where necessary.
fn folded(mut command: String, arguments: impl IntoIterator<Item = String>) -> String {
    for argument in arguments {
        let used = command.lines().next_back().map_or(0, str::len);
        command += if used + argument.len() < ROOM { " " } else { " \\\n    " };
        command += &argument;
    }
    command
}
