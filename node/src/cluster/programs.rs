//! Whether the command of a check, hook or claim could run on this host, found without running it.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::Read as _;
use std::path::Path;
use std::process::{Command, Stdio};

use standin_core::cluster::ProgramProbe;

use super::file::check_commands::of_shell;
use super::{ClusterFile, Commands};

/// The shell knows its keywords, builtins and `PATH`, but accepts any path that exists.
const FIND_PROGRAM: &str = r#"case $1 in */*) test -f "$1" && test -x "$1" ;; *) command -v -- "$1" ;; esac"#;

/// Programs whose first argument other than a number is another program, or a script.
const LAUNCHERS: [&str; 10] =
    ["sh", "bash", "python", "python3", "perl", "env", "exec", "nice", "sudo", "timeout"];

/// Why a command cannot run as it is written. Blocks.
pub(super) fn defect(command: &ProgramProbe) -> Option<String> {
    if command.shell && !shell_accepts(&["-n", "-c", &command.words.concat()]) {
        return Some("it has a syntax error (expected a command for /bin/sh)".into());
    }
    let program = program(command)?;
    if !is_runnable(program) {
        return Some(format!(
            "{program} is missing here or not executable (expected the absolute path of a program)"
        ));
    }
    if let Some(interpreter) = interpreter(program).filter(|one| !is_runnable(one)) {
        return Some(format!(
            "the interpreter of {program} is missing here (expected {interpreter:?} to exist)"
        ));
    }
    let words: Vec<_> = match command.shell {
        true => command.words.first()?.split_whitespace().collect(),
        false => command.words.iter().map(String::as_str).collect(),
    };
    let launches = |word: &str| {
        LAUNCHERS.iter().any(|name| Path::new(word).ends_with(name)) || word.starts_with(char::is_numeric)
    };
    let script = words.into_iter().find(|word| !launches(word))?;
    (script.starts_with('/') && script.chars().all(is_plain) && !Path::new(script).exists())
        .then(|| format!("{script} is missing here (expected the path of a program or script)"))
}

impl ClusterFile {
    /// The hooks that cannot run on this host. A witness runs only those that concern no address. Blocks.
    pub(crate) fn hook_warnings(&self, is_witness: bool) -> Vec<String> {
        let Commands { address_up, address_down, start, unfit, fit, node_lost, own_up, own_down, .. } =
            &self.commands;
        let mut hooks = vec![("start", start.as_ref()), ("node-lost", node_lost.as_ref())];
        if !is_witness {
            hooks.extend([("fit", fit.as_ref()), ("unfit", unfit.as_ref())]);
            hooks.extend([("address-up", address_up.as_ref()), ("address-down", address_down.as_ref())]);
            for address in self.addresses.iter().map(|one| &one.public.address) {
                hooks.extend([("address-up", own_up.get(address)), ("address-down", own_down.get(address))]);
            }
        }
        // A range repeats its commands thousands of times.
        let hooks: BTreeSet<_> =
            hooks.into_iter().filter_map(|(name, command)| Some((name, command?))).collect();
        let warning = |(name, command): (&str, &String)| {
            let why = defect(&of_shell(command.clone()))?;
            Some(format!("hook {name} cannot run: {why}"))
        };
        hooks.into_iter().filter_map(warning).collect()
    }
}

/// What follows `#!`. As for the kernel, a carriage return is part of the name.
fn interpreter(program: &str) -> Option<String> {
    let mut start = Vec::new();
    File::open(Some(program).filter(|path| path.starts_with('/'))?)
        .ok()?
        .take(256)
        .read_to_end(&mut start)
        .ok()?;
    let line = String::from_utf8_lossy(start.strip_prefix(b"#!")?);
    line.split('\n').next()?.split([' ', '\t']).find(|word| !word.is_empty()).map(str::to_owned)
}

pub(super) fn is_runnable(program: &str) -> bool {
    shell_accepts(&["-c", FIND_PROGRAM, "sh", program])
}

fn is_plain(letter: char) -> bool {
    letter.is_alphanumeric() || "/._-+".contains(letter)
}

/// The program that a command begins with, unless only running the shell would tell.
pub(super) fn program(command: &ProgramProbe) -> Option<&str> {
    let first = command.words.first()?;
    if !command.shell {
        return Some(first);
    }
    first.split_whitespace().next().filter(|word| word.chars().all(is_plain) && !first.contains("()"))
}

pub(super) fn shell_accepts(arguments: &[&str]) -> bool {
    let mut shell = Command::new("/bin/sh");
    // As under systemd.
    shell.args(arguments).current_dir("/").stdin(Stdio::null());
    shell.output().map_or(true, |output| output.status.success())
}
