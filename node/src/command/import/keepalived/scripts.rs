//! How keepalived runs a script: without a shell, and as which user.

use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use nix::unistd::User;

use super::super::notes::{Kind, Notes, Place, quoted};
use super::super::probe::Probe;
use super::blocks::Statement;
use super::escapes::Word;
use crate::checks::unsafe_files::{Caller, Executables, trusted_by_daemon};
use crate::config::words::shell_word;

/// keepalived runs scripts as this user if it exists and the file names no other.
const DEFAULT_USER: &str = "keepalived_script";

/// First words that only a shell can run.
const SHELL_WORDS: [&str; 13] =
    ["exit", "exec", "[[", "if", "for", "while", "until", "case", "cd", "!", ".", "source", ":"];

/// What `global_defs` specifies for all scripts.
#[derive(Clone, Debug, Default)]
pub(super) struct Defaults {
    /// `script_user`, as `NAME` or `NAME:GROUP`.
    pub(super) user: Option<String>,
    /// `enable_script_security`.
    pub(super) is_secure: bool,
}

impl Defaults {
    /// The user of a script that names this one or none; none for root.
    pub(super) fn user(&self, named: Option<String>, place: Place, notes: &mut Notes) -> Option<String> {
        let Some(user) = named.or_else(|| self.user.clone()) else {
            let found = exists(DEFAULT_USER);
            if self.is_secure && !found {
                let what = format!(
                    "no user is specified, and this machine has no user `{DEFAULT_USER}`: keepalived ignores the script, but \
                     Standin will run it as root. Set its `user`, or remove it"
                );
                notes.add(Kind::Different, place, what);
                return None;
            }
            let otherwise = if self.is_secure { "ignores it" } else { "runs it as root" };
            let here = if found { "does, so it runs as that user" } else { "does not, so it runs as root" };
            let what = format!(
                "no user is specified: keepalived runs the script as `{DEFAULT_USER}` if that user exists, and otherwise \
                 {otherwise}; on this machine it {here}"
            );
            notes.add(Kind::Needless, place, what);
            return found.then(|| DEFAULT_USER.to_owned());
        };
        let name = user.split(':').next().unwrap_or_default();
        if !exists(name) {
            let what = format!(
                "this machine has no user {}: on a host without it, keepalived ignores the script, while Standin \
                 reports an error",
                quoted(name)
            );
            notes.add(Kind::Different, place, what);
        }
        (user != "root" && user != "root:root").then_some(user)
    }

    /// The line of a hook for `KEYWORD SCRIPT [USER [GROUP]]`.
    pub(super) fn hook(&self, line: &Statement, notes: &mut Notes) -> Option<String> {
        let probe = program(line.first(), line.place, notes)?;
        report_if_not_runnable(&probe, line.place, notes);

        let user = match user(&line.words[2..]) {
            Some(named) if !exists(&named) => {
                let what = "the word after the script is its user, and this machine has no such user: keepalived ignores \
                            the script, while Standin's hook fails. If the word is an argument, put it in quotes together \
                            with the script, and import again";
                notes.add(Kind::Different, line.place, what);
                Some(named)
            }
            named => self.user(named, line.place, notes),
        };
        let Some(user) = user else {
            report_if_unsafe(&Caller::Hook(line.keyword().into()), &probe, line.place, notes);
            return Some(probe.shell_line());
        };
        let (name, group) =
            user.split_once(':').map_or((user.as_str(), None), |(name, group)| (name, Some(group)));
        let group = group.map_or(String::new(), |group| format!(" -g {}", shell_word(group)));
        let runuser = format!("runuser -u {}{group} --", shell_word(name));
        Some(if let Probe::Shell(text) = &probe {
            in_shell(&format!("{runuser} sh"), text)
        } else {
            format!("{runuser} {}", probe.shell_line())
        })
    }
}

/// A command that has `shell` run `text`. Text that searches for processes stays off the command line, or it would find itself.
fn in_shell(shell: &str, text: &str) -> String {
    if text.split(|c: char| !c.is_alphanumeric()).any(|word| ["pgrep", "pkill", "ps"].contains(&word)) {
        format!("SCRIPT={} {shell} -c 'eval \"$SCRIPT\"'", shell_word(text))
    } else {
        format!("{shell} -c {}", shell_word(text))
    }
}

/// `NAME [[:]GROUP]` as `NAME[:GROUP]`.
pub(super) fn user(words: &[String]) -> Option<String> {
    match words {
        [] => None,
        [name] => Some(name.clone()),
        [name, group, ..] => Some(format!("{name}:{}", group.trim_start_matches(':'))),
    }
}

/// Whether this machine has the user of `NAME[:GROUP]`.
fn exists(user: &str) -> bool {
    let name = user.split(':').next().unwrap_or_default();
    User::from_name(name).is_ok_and(|user| user.is_some())
}

/// What a script's text runs; none if it is empty. Text that is plainly written for a shell gets one, as it did in
/// keepalived 1.2.
pub(super) fn program(text: &str, place: Place, notes: &mut Notes) -> Option<Probe> {
    let (words, has_operators) = split(text);
    let words: Vec<_> = words.into_iter().map(|word| word.finish(place, notes)).collect();
    let first = words.first().filter(|first| !first.is_empty())?;
    let is_assignment = first.split('/').next().is_some_and(|start| start.contains('='));
    let needs_bash = text.contains("/dev/tcp/") || text.contains("[[");
    let difference = if first.starts_with('<') {
        needs_bash.then_some("keepalived uses /bin/sh, and the script always fails unless that is bash")
    } else if SHELL_WORDS.contains(&first.as_str()) || first.starts_with(['(', '{']) || is_assignment {
        Some("keepalived 2.2.7 finds no such program and ignores the script")
    } else if has_operators {
        Some("keepalived 2.2.7 passes characters like `|`, `;` and `>` to the program as arguments")
    } else {
        return Some(Probe::Program(words));
    };
    if let Some(difference) = difference {
        notes.add(
            Kind::Minor,
            place,
            format!("{}: Standin runs this in a shell; {difference}", quoted(text)),
        );
    }
    Some(Probe::Shell(if needs_bash { in_shell("bash", text) } else { text.to_owned() }))
}

/// keepalived drops a check whose program is missing, so such a configuration can seem to work for years.
pub(super) fn report_if_missing(probe: &Probe, place: Place, notes: &mut Notes) {
    let Probe::Program(words) = probe else { return };
    let program = quoted(&words[0]);
    let effect = "keepalived ignores the script, while Standin's check fails";
    match find_program(&words[0]) {
        Some(path) if is_executable(&path) => {}
        Some(_) => {
            notes.add(Kind::Different, place, format!("{program} is not executable: on such a host, {effect}"));
        }
        None => notes.missing_program(
            place,
            format!(
                "this machine has no program {program}, so the import cannot read it: on a host without it, {effect}"
            ),
        ),
    }
}

/// keepalived drops such a notify script too. A path that does not exist is reported when the scripts are read.
fn report_if_not_runnable(probe: &Probe, place: Place, notes: &mut Notes) {
    let Probe::Program(words) = probe else { return };
    let problem = match find_program(&words[0]) {
        Some(path) if !is_executable(&path) => "is not executable",
        None if !words[0].contains(['/', '.']) => "is no program of this machine",
        Some(_) | None => return,
    };
    let what = format!(
        "{} {problem}: on such a host, keepalived ignores the script, while Standin's hook fails",
        quoted(&words[0])
    );
    notes.add(Kind::Different, place, what);
}

/// Reports the scripts on this machine that Standin would refuse to run as root.
pub(super) fn report_if_unsafe(caller: &Caller, probe: &Probe, place: Place, notes: &mut Notes) {
    for finding in Executables::existing(caller, probe.shell_line()).findings(&trusted_by_daemon()) {
        notes.add(Kind::Different, place, format!("Standin does not start while {finding}"));
    }
}

/// The file of a program on this machine.
pub(super) fn find_program(name: &str) -> Option<PathBuf> {
    if name.contains('/') {
        return Some(PathBuf::from(name)).filter(|path| path.is_file());
    }
    which::which(name).ok()
}

pub(super) fn is_executable(path: &Path) -> bool {
    path.metadata().is_ok_and(|file| file.permissions().mode() & 0o111 != 0)
}

/// The arguments that keepalived makes of a text, and whether a shell would see operators in it.
fn split(text: &str) -> (Vec<Word>, bool) {
    let (mut words, mut word, mut quote, mut has_operators) = (Vec::new(), None::<Word>, None, false);
    let mut letters = text.chars();
    while let Some(letter) = letters.next() {
        match (quote, letter) {
            (Some(open), _) if open == letter => quote = None,
            (_, '\\') => word.get_or_insert_default().push_escape(&mut letters),
            (Some(_), _) => word.get_or_insert_default().push(letter),
            (None, '"' | '\'') => {
                quote = Some(letter);
                word.get_or_insert_default();
            }
            (None, _) if letter.is_ascii() && letter.is_whitespace() => words.extend(word.take()),
            (None, _) => {
                // A single `&` within a word belongs to a URL.
                has_operators |= "|;<>`".contains(letter)
                    || letter == '&' && (word.is_none() || letters.as_str().starts_with('&'))
                    || letter == '$' && letters.as_str().starts_with('(');
                word.get_or_insert_default().push(letter);
            }
        }
    }
    words.extend(word);
    (words, has_operators)
}
