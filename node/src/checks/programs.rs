//! Whether the command of a check, hook or claim could run on this host, found without running it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::Read as _;
use std::path::Path;
use std::process::{Command, Stdio};

use standin_cluster::{Probe, ProgramProbe};

use crate::config::file::check_commands::{of_probe, of_shell};
use crate::config::{Address, ClusterFile, Commands};

/// The shell knows its keywords, builtins and `PATH`, but accepts any path that exists.
const FIND_PROGRAM: &str = r#"case $1 in */*) test -f "$1" && test -x "$1" ;; *) command -v -- "$1" ;; esac"#;

/// Programs whose first argument other than a number is another program, or a script.
const LAUNCHERS: [&str; 10] =
    ["sh", "bash", "python", "python3", "perl", "env", "exec", "nice", "sudo", "timeout"];

/// Why a command cannot run as it is written. Blocks.
pub(crate) fn defect(command: &ProgramProbe) -> Option<String> {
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
    let script = words.into_iter().find(|word| !launches(word))?;
    (script.starts_with('/') && script.chars().all(is_plain) && !Path::new(script).exists())
        .then(|| format!("{script} is missing here (expected the path of a program or script)"))
}

/// The paths below a directory that a command names. Each comes with whether the command certainly runs it.
fn named_paths(command: &ProgramProbe, directory: &Path) -> Vec<(String, bool)> {
    fn words_of(text: &str) -> Vec<&str> {
        text.split(|letter| !is_plain(letter)).filter(|word| !word.is_empty()).collect()
    }
    // Each list of words, with whether it begins with a program.
    let mut lists = Vec::new();
    if !command.shell {
        lists.push((command.words.iter().map(String::as_str).collect(), true));
    }
    // An argument may be a text for a shell too.
    for text in command.words.iter().filter(|word| command.shell || !word.starts_with('/')) {
        for simple_command in text.split(['|', '&', ';', '(', '`', '\n']) {
            let (start, redirections) = simple_command.split_once(['<', '>']).unwrap_or((simple_command, ""));
            lists.extend([(words_of(start), command.shell), (words_of(redirections), false)]);
        }
    }
    let mut paths = Vec::new();
    for (words, is_command) in lists {
        let program = words.iter().position(|word| !launches(word) && ![".", "source"].contains(word));
        for (at, word) in words.iter().enumerate() {
            let is_below = Path::new(word).parent().is_some_and(|parent| parent.starts_with(directory));
            if is_below && word.split('/').skip(1).all(|part| !["", ".", ".."].contains(&part)) {
                paths.push(((*word).to_owned(), is_command && program == Some(at)));
            }
        }
    }
    paths
}

/// The words of a shell's text that begin with a directory, without quotes around them.
fn words_below<'a>(text: &'a str, directory: &Path) -> Vec<&'a str> {
    let word = |(start, _): (usize, &str)| {
        let (before, rest) = text.split_at(start);
        let mut quote = before.chars().next_back().filter(|letter| ['\'', '"'].contains(letter));
        let mut is_escaped = false;
        let end = rest.find(|letter: char| {
            if std::mem::replace(&mut is_escaped, letter == '\\') {
                return false;
            }
            quote.take_if(|quote| *quote == letter);
            quote.is_none() && (letter.is_whitespace() || "|&;()<>`".contains(letter))
        });
        (!before.ends_with(is_plain)).then(|| rest[..end.unwrap_or(rest.len())].trim_end_matches(['\'', '"']))
    };
    text.match_indices(&format!("{}/", directory.display())).filter_map(word).collect()
}

/// The paths below a directory that a check's command names.
pub(crate) fn paths_of_probe(probe: &Probe, directory: &Path) -> Vec<String> {
    let paths = of_probe(probe).map(|command| named_paths(&command, directory)).unwrap_or_default();
    paths.into_iter().map(|(path, _)| path).collect()
}

fn launches(word: &str) -> bool {
    LAUNCHERS.iter().any(|name| Path::new(word).ends_with(name)) || word.starts_with(char::is_numeric)
}

impl ClusterFile {
    /// The paths below a directory that checks, hooks and claims name. Each comes with whether one certainly runs it.
    pub(crate) fn named_paths(&self, directory: &Path) -> BTreeMap<String, bool> {
        let mut paths = BTreeMap::new();
        for (path, is_run) in self.all_commands().iter().flat_map(|command| named_paths(command, directory)) {
            *paths.entry(path).or_default() |= is_run;
        }
        paths
    }

    /// The paths below a directory that only a shell could resolve, as they are written. `exists` tests what was parsed instead.
    pub(crate) fn unresolved_paths(
        &self,
        directory: &Path,
        mut exists: impl FnMut(&str) -> bool,
    ) -> BTreeSet<String> {
        let commands = self.all_commands();
        let texts =
            commands.iter().flat_map(|it| it.words.iter().filter(|word| it.shell || !word.starts_with('/')));
        let words = texts.flat_map(|text| words_below(text, directory));
        let is_cut = |word: &&str| {
            word.split_once(|letter| !is_plain(letter)).is_some_and(|(parsed, _)| !exists(parsed))
        };
        words.filter(is_cut).map(String::from).collect()
    }

    fn all_commands(&self) -> Vec<ProgramProbe> {
        let hooks: BTreeSet<_> = self.hooks_of_host(false).into_iter().map(|(_, command)| command).collect();
        let config = self.to_config();
        let checks = config.checks.iter().chain(config.holder_checks.iter().map(|one| &one.check));
        let mut commands: Vec<_> = hooks.into_iter().map(|hook| of_shell(hook.clone())).collect();
        commands.extend(checks.filter_map(|check| of_probe(&check.probe)));
        commands.extend(self.addresses.iter().filter_map(|address| address.claim.clone()));
        commands
    }

    /// The hooks of a host, each after the name of its option. A witness runs only those that concern no address.
    pub(crate) fn hooks_of_host(&self, is_witness: bool) -> BTreeSet<(&'static str, &String)> {
        let Commands {
            address_up,
            address_down,
            start,
            unfit,
            fit,
            node_lost,
            check_down,
            check_up,
            verdict,
            ..
        } = &self.commands;
        let mut hooks =
            vec![("start", start.as_ref()), ("node-lost", node_lost.as_ref()), ("verdict", verdict.as_ref())];
        if !is_witness {
            hooks.extend([("fit", fit.as_ref()), ("unfit", unfit.as_ref())]);
            hooks.extend([("check-down", check_down.as_ref()), ("check-up", check_up.as_ref())]);
            hooks.extend([("address-up", address_up.as_ref()), ("address-down", address_down.as_ref())]);
            let own = self.addresses.iter().flat_map(Address::hooks);
            hooks.extend(own.map(|(name, command)| (name, Some(command))));
        }
        // A range repeats its commands thousands of times.
        hooks.into_iter().filter_map(|(name, command)| Some((name, command?))).collect()
    }

    /// The hooks that cannot run on this host. Blocks.
    pub(crate) fn hook_warnings(&self, is_witness: bool) -> Vec<String> {
        let warning = |(name, command): (&str, &String)| {
            let why = defect(&of_shell(command.clone()))?;
            Some(format!("hook {name} cannot run: {why}"))
        };
        self.hooks_of_host(is_witness).into_iter().filter_map(warning).collect()
    }
}

/// What follows `#!`. As for the kernel, a carriage return is part of the name.
pub(crate) fn interpreter(program: &str) -> Option<String> {
    let mut start = Vec::new();
    File::open(Some(program).filter(|path| path.starts_with('/'))?)
        .ok()?
        .take(256)
        .read_to_end(&mut start)
        .ok()?;
    let line = String::from_utf8_lossy(start.strip_prefix(b"#!")?);
    line.split('\n').next()?.split([' ', '\t']).find(|word| !word.is_empty()).map(str::to_owned)
}

pub(crate) fn is_runnable(program: &str) -> bool {
    shell_accepts(&["-c", FIND_PROGRAM, "sh", program])
}

pub(crate) fn is_plain(letter: char) -> bool {
    letter.is_alphanumeric() || "/._-+".contains(letter)
}

/// The program that a command begins with, unless only running the shell would tell.
pub(crate) fn program(command: &ProgramProbe) -> Option<&str> {
    let first = command.words.first()?;
    if !command.shell {
        return Some(first);
    }
    first.split_whitespace().next().filter(|word| word.chars().all(is_plain) && !first.contains("()"))
}

pub(crate) fn shell_accepts(arguments: &[&str]) -> bool {
    let mut shell = Command::new("/bin/sh");
    // As under systemd.
    shell.args(arguments).current_dir("/").stdin(Stdio::null());
    shell.output().map_or(true, |output| output.status.success())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_is_found_as_it_is_written() {
        for (text, expected) in [
            ("'/etc/standin/start app.sh' now", &["/etc/standin/start app.sh"][..]),
            ("/etc/standin/a@b;/etc/standin/$X.sh|cat", &["/etc/standin/a@b", "/etc/standin/$X.sh"]),
            (r"/etc/standin/ä\ b c", &[r"/etc/standin/ä\ b"]),
            ("sh -c 'test -e /etc/standin/off' /srv/etc/standin/a:b", &["/etc/standin/off"]),
        ] {
            assert_eq!(words_below(text, Path::new("/etc/standin")), expected);
        }
    }

    #[test]
    fn a_command_names_the_scripts_that_it_runs_and_other_files() {
        let named = |command: &ProgramProbe| {
            let paths = named_paths(command, Path::new("/s")).into_iter();
            paths
                .map(|(path, is_run)| if is_run { format!("run {path}") } else { path })
                .collect::<Vec<_>>()
                .join(", ")
        };
        for (text, expected) in [
            ("/s/check.sh --password-file=/s/password", "run /s/check.sh, /s/password"),
            ("test ! -e /s/off && timeout 2 sh '/s/d/check'", "/s/off, run /s/d/check"),
            (". /s/library; x=$(/s/role)", "run /s/library, run /s/role"),
            (": >/s/active; a 2>&1 >/s/log -p$(</s/password)", "/s/active, /s/log, /s/password"),
            ("/s/../etc/shadow /s /s/ /st/a /opt/s/a", ""),
        ] {
            assert_eq!(named(&of_shell(text.into())), expected, "{text}");
        }
        let program = ProgramProbe {
            words: vec!["/s/my check".into(), "--list=/s/list".into()],
            ..ProgramProbe::default()
        };
        assert_eq!(named(&program), "run /s/my check, /s/list");
    }
}
