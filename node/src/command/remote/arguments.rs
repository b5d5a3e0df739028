//! The node's command line, which is usually the operator's own without `--host`.

use std::env;
use std::ffi::OsString;
use std::path::Path;

use crate::os::instance;

/// The arguments of this process, for the node.
pub(crate) fn own_arguments() -> Vec<OsString> {
    without_host(env::args_os().skip(1))
}

/// The flags with which another `standin` reaches the daemon that this one is to use.
pub(crate) fn daemon_flags(socket: Option<&Path>) -> Vec<OsString> {
    let mut flags = Vec::new();
    if let Some(name) = instance::name() {
        flags.extend(["--instance".into(), name.into()]);
    }
    if let Some(socket) = socket {
        flags.extend(["--socket".into(), socket.into()]);
    }
    flags
}

/// The arguments have been parsed, so a word that looks like the flag is no other flag's value.
fn without_host(mut arguments: impl Iterator<Item = OsString>) -> Vec<OsString> {
    let mut kept = Vec::new();
    while let Some(argument) = arguments.next() {
        if argument == "--" {
            kept.push(argument);
            kept.extend(&mut arguments);
        } else if argument == "--host" {
            arguments.next();
        } else if !argument.as_encoded_bytes().starts_with(b"--host=") {
            kept.push(argument);
        }
    }
    kept
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_flag_and_its_value_are_removed() {
        for (typed, expected) in [
            ("--host web1 status --json", "status --json"),
            ("drain web1 --host=web1 --reason=--host", "drain web1 --reason=--host"),
            ("check --host web1 --no-host", "check --no-host"),
            ("--host web1 plan -- --host", "plan -- --host"),
        ] {
            let kept = without_host(typed.split(' ').map(OsString::from));

            assert_eq!(kept, Vec::from_iter(expected.split(' ')));
        }
    }
}
