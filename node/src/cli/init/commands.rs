//! The shell commands that finish the setup.
//!
//! The other hosts run `standin init` too, which protects their files and checks them. The key reaches them through a
//! pipe, so it appears in no command line or shell history. Unlike with `apply`, sudo can record it there.

use std::net::IpAddr;

use super::{COLUMNS, Init};
use crate::cli::import::probe::word;
use crate::os::instance;

/// What is left of a line after the indentation of the whole command, and ` &&` at its end.
const ROOM: usize = COLUMNS - 5;

pub(super) struct Commands {
    /// Starts the daemon.
    pub(super) start: String,
    /// Sets up and starts another host. It has several lines.
    pub(super) join: String,
    pub(super) status: String,
}

impl Commands {
    /// The commands for root, or for the user who has run this one with sudo.
    pub(super) fn new(arguments: &Init, own: IpAddr) -> Self {
        let is_usable = |user: &String| !user.is_empty() && user != "root" && !user.starts_with('-');
        let user = std::env::var("SUDO_USER").ok().filter(is_usable);
        let sudo = if user.is_some() { "sudo " } else { "" };
        let login = word(&format!("{}@{own}", user.as_deref().unwrap_or("root")));
        let fetch = folded(format!("ssh {login}"), [format!("{sudo}cat {}", instance::KEY)]);
        let flags = [
            flag("--nodes", &arguments.nodes),
            flag("--address", &arguments.address),
            flag("--interface", arguments.interface.as_slice()),
        ];
        let init = folded(format!("  {sudo}standin init --key-stdin"), flags.concat());
        let start = format!("{sudo}systemctl enable --now standin");
        Self {
            join: format!("{fetch} |\n{init} &&\n  {start}"),
            start,
            status: format!("{sudo}standin status"),
        }
    }
}

/// A flag with its values, repeated for each if they do not fit on one line.
fn flag(name: &str, values: &[impl ToString]) -> Vec<String> {
    let with =
        |value: &String| format!("{name}{}{}", if value.starts_with('-') { '=' } else { ' ' }, word(value));
    let values: Vec<_> = values.iter().map(ToString::to_string).collect();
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
