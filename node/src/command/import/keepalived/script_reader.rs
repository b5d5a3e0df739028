//! Reads a command and the scripts that it calls, without running anything.
//!
//! This is a heuristic. Every language is split like a shell's, which also finds the commands in the strings of Python
//! or Perl. Findings never quote a script, because it may contain passwords.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, Read as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use nix::fcntl::OFlag;
use standin_core::time::Duration;

use super::super::probe::Effects;
use super::scripts::{find_program, is_executable};
use super::values::seconds;

/// Limits for one command, with all that it calls.
const BYTES_MAX: u64 = 1 << 20;
const FILES_MAX: usize = 100;
const DEPTH_MAX: usize = 32;
/// Longer variables are not expanded.
const VALUE_MAX: usize = 256;

/// Words that are followed by a command.
const PREFIXES: &str = "if then elif else while until do ! { export local readonly declare";
/// Programs that run one of their arguments.
const WRAPPERS: &str = "sudo doas su runuser env exec eval command nohup setsid nice ionice timeout time flock xargs \
                        stdbuf busybox systemd-run";
/// Without their versions.
const INTERPRETERS: &str = "source sh bash dash ash ksh zsh python perl ruby php node lua expect";
/// Programs whose arguments are only text.
const PRINTERS: &str = "echo printf print logger log mail mailx sendmail mutt wall curl wget mysql psql";
const QUERIES: &str = "ps pgrep pidof pidofproc grep egrep awk systemctl service status";
const VERBS: &str = "kill killall pkill killproc stop start restart reload disable mask down";
/// The distribution's programs call much that is optional or computed, which is not worth a note.
const SYSTEM: [&str; 7] = ["/bin", "/sbin", "/usr/bin", "/usr/sbin", "/lib/lsb", "/etc/init.d", "/etc/rc.d"];

/// What was found. Places are phrases for a note.
#[derive(Debug, Default)]
pub(super) struct Findings {
    /// The first place that stops, starts or signals keepalived.
    pub(super) controls: Option<String>,
    /// The first place that otherwise names its process or its files.
    pub(super) mentions: Option<String>,
    /// Each file that could not be read, with the cause.
    pub(super) unread: BTreeMap<String, String>,
    /// The first place that signals `$PPID`.
    pub(super) signals_parent: Option<String>,
    pub(super) effects: Effects,
    pub(super) names_conntrackd: bool,
    /// The first place that names an interface as `use_vmac` does by default.
    pub(super) names_virtual_mac: Option<String>,
    /// The longest `sleep`.
    pub(super) sleep: Option<(Duration, String)>,
}

/// Reads a command of `keepalived.conf`.
pub(super) fn read(command: &str) -> Findings {
    let mut reader = Reader::default();
    reader.line(command, At { is_shell: true, ..At::default() });
    if reader.has_own_script || !reader.found.unread.is_empty() {
        reader.found.effects = reader.found.effects.max(Effects::Possible);
    }
    reader.found
}

fn has_script_suffix(word: &str) -> bool {
    word.rsplit_once('.').is_some_and(|(_, end)| is_in("sh bash py pl rb", end))
}

fn looks_like_a_program(word: &str) -> bool {
    // It may be a quoted command with its arguments.
    let word = word.split(' ').next().unwrap_or(word);
    let path = Path::new(word);
    word.contains('/') && path.is_file() && is_executable(path)
        || has_script_suffix(word) && !word.contains(':')
}

#[derive(Default)]
struct Reader {
    found: Findings,
    variables: BTreeMap<String, String>,
    files: BTreeSet<PathBuf>,
    bytes: u64,
    has_own_script: bool,
    /// The script that the configuration names, while it is being read.
    outermost: PathBuf,
}

/// Where the reader is.
#[derive(Clone, Copy, Default)]
struct At<'a> {
    /// None in the configuration's own command.
    file: Option<&'a Path>,
    line: usize,
    depth: usize,
    is_shell: bool,
    is_system: bool,
    /// The line has one of [`VERBS`].
    has_verb: bool,
    /// It has one of [`QUERIES`].
    has_query: bool,
}

impl Reader {
    fn line(&mut self, text: &str, mut at: At<'_>) {
        at.depth += 1;
        if at.depth > DEPTH_MAX {
            self.found.unread.insert(self.place(at), "it is nested too deeply".to_owned());
            return;
        }
        let (commands, substitutions) = split(text);
        let mut words = commands.iter().flatten().flat_map(|word| word.split(|c: char| !c.is_alphanumeric()));
        at.has_query |= words.clone().any(|word| is_in(QUERIES, word));
        at.has_verb |= words.any(|word| is_in(VERBS, word));
        substitutions.iter().for_each(|inner| self.line(inner, at));
        commands.iter().for_each(|words| self.command(words, at));
    }

    fn command(&mut self, mut written: &[String], at: At<'_>) {
        while let [first, rest @ ..] = written {
            match first.split_once('=').filter(|(name, _)| name.chars().all(is_name)) {
                Some((name, value)) => drop(self.variables.insert(name.to_owned(), self.expanded(value))),
                None if is_in(PREFIXES, first) => {}
                None => break,
            }
            written = rest;
        }
        let expanded: Vec<String> = written.iter().map(|word| self.expanded(word)).collect();
        let mut words: Vec<&str> = expanded.iter().flat_map(|word| word.split_whitespace()).collect();
        let Some(program) = words.first().copied().map(base_name) else { return };
        if is_in(PRINTERS, program) {
            return;
        }
        // The identifier for the journal is only text, but a command may follow it.
        if let ("systemd-cat", [_, "-t" | "--identifier", _, ..]) = (program, &words[..]) {
            words.drain(1..3);
        }
        let has_verb = at.has_verb || words.iter().any(|word| is_in(VERBS, base_name(word)));
        // Signal 0 only asks whether the process exists.
        let only_asks = program.contains("kill")
            && (words.contains(&"-0") || words.windows(2).any(|two| two == ["-s", "0"]));
        if has_verb && !only_asks && !at.is_system {
            self.found.effects = Effects::Known;
            if words.contains(&"$PPID") {
                self.found.signals_parent = Some(self.place(at));
            }
        }
        self.found.names_conntrackd |= words.iter().any(|word| word.contains("conntrackd"));
        // The lines of `keepalived.conf` itself have a note of their own.
        let is_virtual_mac =
            |name: &str| name.strip_prefix("vrrp.").is_some_and(|id| id.parse::<u8>().is_ok());
        if at.file.is_some() && words.iter().flat_map(|word| word.split(['/', '='])).any(is_virtual_mac) {
            let place = self.place(at);
            self.found.names_virtual_mac.get_or_insert(place);
        }
        // Elsewhere the bare name is part of a message.
        let is_meant = |word: &str| has_verb || at.has_query || word.contains(['/', '.', '$']);
        if words.iter().any(|word| names_keepalived(word, has_verb) && is_meant(word)) {
            let place = self.place(at);
            let found =
                if has_verb && !only_asks { &mut self.found.controls } else { &mut self.found.mentions };
            found.get_or_insert(place);
        }
        if let ("sleep", [_, time], false) = (program, &words[..], at.is_system) {
            let sleep = seconds(time.trim_end_matches('s')).map(|time| (time, self.place(at)));
            self.found.sleep = self.found.sleep.take().max(sleep);
        }
        // After a wrapper, any word may be the program.
        let (is_wrapped, mut is_interpreted) = (is_in(WRAPPERS, program) || !at.is_shell, false);
        let mut is_argument = false;
        for (at_word, (written, word)) in written.iter().zip(&expanded).enumerate() {
            let name = base_name(word).trim_end_matches(|c: char| c.is_ascii_digit() || c == '.');
            let is_installed = !word.contains(' ') && (!word.contains('/') || word.contains("bin/"));
            if word.starts_with('-') || is_in("pipefail <", word) {
                continue;
            } else if word == "." || is_in(INTERPRETERS, name) && is_installed {
                is_interpreted = true;
                continue;
            } else if is_argument && !is_interpreted && !looks_like_a_program(word) {
                continue;
            } else if Path::new(word).is_file() || !written.contains([' ', ';', '|', '&', '(']) {
                let first = word.split(' ').next().filter(|_| !Path::new(word).is_file());
                self.follow(first.unwrap_or(word).trim_matches(['[', ']']), is_interpreted, at);
            } else {
                self.line(written, at);
            }
            if is_interpreted || !is_wrapped {
                break;
            }
            // A tool's arguments are mostly data, such as `/dev/null`, but `taskset` or `ssh` runs one. A user may have the name
            // of a program.
            let is_user =
                at_word > 0 && is_in("-u -g --user - -l su runuser", base_name(&expanded[at_word - 1]));
            let is_tool =
                || find_program(word).is_some_and(|path| SYSTEM.iter().any(|it| path.starts_with(it)));
            is_argument |= at.is_shell
                && !is_user
                && !is_in(WRAPPERS, base_name(word))
                && (is_in(PRINTERS, base_name(word)) || is_tool());
        }
    }

    /// Reads the file that a word names, if that is a script.
    fn follow(&mut self, word: &str, is_interpreted: bool, at: At<'_>) {
        let is_script = has_script_suffix(word);
        // A computed directory is nearly always the script's own.
        let computed = word.rsplit_once('$').and_then(|(_, rest)| rest.split_once('/'));
        let directory = at.file.and_then(Path::parent).unwrap_or(Path::new("/"));
        let beside = directory.join(computed.map_or(word, |(_, rest)| rest));
        let path = match (!word.contains('/')).then(|| find_program(word)) {
            Some(Some(path)) => path,
            Some(None) if !(is_script || is_interpreted && at.is_shell) => return,
            Some(None) | None => beside,
        };
        let is_data = path.is_file() && !is_executable(&path);
        let is_called = is_interpreted || is_script || at.is_shell && !word.contains(['=', ':', '<']);
        if is_data && !is_interpreted && at.file.is_some() {
            return;
        }
        if let Err(why) = self.file(&path, at)
            && is_called
            && !at.is_system
        {
            let caller = at.file.map_or(String::new(), |_| format!(", called in {},", self.place(at)));
            let why = if word.contains('$') { "its name is computed".to_owned() } else { why.to_string() };
            self.found.unread.insert(shown(Path::new(word)) + &caller, why);
        }
    }

    fn file(&mut self, path: &Path, at: At<'_>) -> io::Result<()> {
        if !self.files.insert(path.canonicalize()?) {
            return Ok(());
        }
        // Opening a device can have effects, and opening a FIFO blocks.
        let metadata = path.metadata()?;
        if !metadata.is_file() {
            return Err(io::Error::other("it is not a regular file"));
        }
        let file = File::options().read(true).custom_flags(OFlag::O_NONBLOCK.bits()).open(path)?;
        let (mut file, mut bytes) = (file.take(metadata.len()), Vec::new());
        file.by_ref().take(64).read_to_end(&mut bytes)?;
        let is_system = at.is_system
            || SYSTEM.iter().any(|directory| path.starts_with(directory)) && path.extension().is_none();
        if bytes.contains(&0) {
            let is_tool = is_system || at.file.is_some();
            return if is_tool { Ok(()) } else { Err(io::Error::other("it is a binary file")) };
        }
        if self.bytes + metadata.len() > BYTES_MAX || self.files.len() > FILES_MAX {
            return Err(io::Error::other("at most 1 MiB and 100 files are read for a command"));
        }
        self.bytes += metadata.len();
        self.has_own_script |= !is_system;
        file.read_to_end(&mut bytes)?;
        if at.file.is_none() {
            path.clone_into(&mut self.outermost);
        }
        let text = String::from_utf8_lossy(&bytes);
        let is_shell = match text.lines().next().filter(|first| first.starts_with("#!")) {
            Some(first) => first.contains("sh"),
            None => path.extension().is_none_or(|end| !is_in("py pl rb", &end.to_string_lossy())),
        };
        let mut whole = String::new();
        for (part, line) in text.lines().chain([""]).zip(1..) {
            whole += part.trim_end_matches('\\');
            if !part.ends_with('\\') || part.trim_start().starts_with('#') {
                let at = At { file: Some(path), line, depth: at.depth, is_shell, is_system, ..At::default() };
                self.line(&std::mem::take(&mut whole), at);
            }
        }
        Ok(())
    }

    /// A word with the variables that are known so far.
    fn expanded(&self, word: &str) -> String {
        let mut parts = word.split('$');
        let mut text = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            let braced = part.strip_prefix('{').and_then(|part| part.split_once('}'));
            let (name, rest) =
                braced.unwrap_or(part.split_at(part.find(|c| !is_name(c)).unwrap_or(part.len())));
            let (name, default) = name.split_once(":-").map_or((name, None), |(name, it)| (name, Some(it)));
            match self.variables.get(name).map(String::as_str).or(default) {
                Some(value) if text.len() + value.len() <= VALUE_MAX => text.extend([value, rest]),
                _ => text.extend(["$", part]),
            }
        }
        text
    }

    fn place(&self, at: At<'_>) -> String {
        match at.file {
            None => "this command".to_owned(),
            Some(file) if file == self.outermost => format!("line {} of {}", at.line, shown(file)),
            Some(file) => format!("line {} of {} (used by {})", at.line, shown(file), shown(&self.outermost)),
        }
    }
}

/// Whether a word stands for keepalived's process, unit or own files. Its directories, and logs or scripts that are
/// named after it, do not count.
fn names_keepalived(word: &str, has_verb: bool) -> bool {
    let word = word.to_lowercase().replace(['[', ']', '{', '}'], "");
    word.split(|c: char| !is_name(c) && !"/.-$".contains(c)).any(|path| {
        let (directory, name) = path.trim_matches('/').rsplit_once('/').unwrap_or(("", path));
        match name.trim_end_matches('.').rsplit_once('.') {
            _ if has_verb && path.contains("run/keepalived/") => true,
            Some((stem, "pid")) => path.contains("keepalived") || stem == "vrrp",
            Some((stem, end)) => {
                stem.contains("keepalived") && is_in("service conf data stats json vrrp1", end)
            }
            None if !directory.is_empty() => {
                name == "keepalived" && is_in("bin sbin init.d rc.d service", base_name(directory))
            }
            // keepalived is the parent of its scripts.
            None => name.contains("keepalived") || has_verb && is_in("keepalive $ppid", name),
        }
    })
}

/// The words of each command of a line, without comments and redirections, and the texts of its substitutions.
fn split(line: &str) -> (Vec<Vec<String>>, Vec<String>) {
    let (mut commands, mut words, mut substitutions) = (Vec::new(), Vec::new(), Vec::new());
    let (mut word, mut quote, mut is_output) = (String::new(), None, false);
    let mut letters = line.chars().peekable();
    while let Some(letter) = letters.next() {
        match (quote, letter) {
            (Some(open), _) if open == letter => quote = None,
            (Some('\''), _) => word.push(letter),
            (_, '\\') => word.extend(letters.next()),
            (_, '`' | '$') if letter == '`' || letters.next_if_eq(&'(').is_some() => {
                let mut depth = 1;
                let inner = letters.by_ref().take_while(|next| {
                    depth += i32::from(*next == '(') - i32::from(*next == ')');
                    if letter == '`' { *next != '`' } else { depth > 0 }
                });
                let inner: String = inner.collect();
                // The output may be a process ID that is killed later.
                word += if names_keepalived(&inner, false) { "$keepalived" } else { "$_" };
                substitutions.extend((!inner.starts_with('(')).then_some(inner));
            }
            (None, '"' | '\'') => quote = Some(letter),
            (None, '#') if word.is_empty() => break,
            (None, _) if letter.is_whitespace() || ";|&()>,".contains(letter) => {
                let ended = std::mem::take(&mut word);
                if !ended.is_empty() && !std::mem::take(&mut is_output) {
                    words.push(ended);
                }
                is_output |= letter == '>';
                if ";|&()".contains(letter) {
                    commands.push(std::mem::take(&mut words));
                }
            }
            _ => word.push(letter),
        }
    }
    words.extend((!word.is_empty() && !is_output).then_some(word));
    commands.push(words);
    (commands, substitutions)
}

fn is_in(list: &str, word: &str) -> bool {
    list.split(' ').any(|one| one == word)
}

fn is_name(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || letter == '_'
}

fn base_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

fn shown(path: &Path) -> String {
    format!("`{:.200}`", path.to_string_lossy().replace(char::is_control, "?"))
}
