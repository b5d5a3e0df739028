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
use super::script_calls::{PRINTERS, Role, assignment, base_name, is_in, is_name, roles, runs_commands};
use super::script_paths::{
    has_script_suffix, is_no_file, is_own_program, is_shell_setup, is_system_file, is_tool_path,
    may_be_operators_program,
};
use super::script_variables::{OUTPUT, Variables};
use super::scripts::{find_program, is_executable};
use super::values::seconds;

/// Limits for one command, with all that it calls.
const BYTES_MAX: u64 = 1 << 20;
const FILES_MAX: usize = 100;
const DEPTH_MAX: usize = 32;
/// So many commands with a variable target are traced one by one.
const TRACED_MAX: usize = 100;

/// Words that are followed by a command.
const PREFIXES: &str = "if then elif else while until do ! { export local readonly declare";
/// Programs that control or find a service or a process by its name.
const MANAGERS: &str = "systemctl service rc-service invoke-rc.d initctl supervisorctl sv svc monit start-stop-daemon \
                        docker podman killall pkill killproc pidof pgrep";
const QUERIES: &str = "ps pgrep pidof pidofproc grep egrep awk systemctl service status";
const VERBS: &str = "kill killall pkill killproc stop start restart reload disable mask down freeze";
/// Parts of the names that scripts give to functions which print a message.
const MESSAGES: &str = "log writelog logging msg message info warn warning error debug alert";
/// A word with one of these is a command of its own.
const SEPARATORS: [char; 5] = [' ', ';', '|', '&', '('];

/// What was found. Places are phrases for a note.
#[derive(Debug, Default)]
pub(super) struct Findings {
    /// The first place that stops, starts or signals keepalived.
    pub(super) controls: Option<String>,
    /// The first place that otherwise names its process or its files.
    pub(super) mentions: Option<String>,
    /// The files that could not be read, by name.
    pub(super) unread: BTreeMap<String, UnreadFile>,
    /// The first place that stops something whose name is known only at run time.
    pub(super) stops_unknown: Option<String>,
    /// The first place that runs a command which is known only at run time.
    pub(super) runs_unknown: Option<String>,
    /// Programs that a script calls, which this machine lacks, and whose paths are those of installed software.
    pub(super) absent_tools: BTreeSet<String>,
    /// Files that this machine lacks, and that a script tests for before it runs them.
    pub(super) absent_optional: BTreeSet<String>,
    /// The first place that signals `$PPID`.
    pub(super) signals_parent: Option<String>,
    pub(super) effects: Effects,
    pub(super) names_conntrackd: bool,
    /// The first place that names an interface as `use_vmac` does by default.
    pub(super) names_virtual_mac: Option<String>,
    /// Each word that follows `dev` in a script, with its first place.
    pub(super) devices: BTreeMap<String, String>,
    /// The longest `sleep`.
    pub(super) sleep: Option<(Duration, String)>,
}

#[derive(Debug)]
pub(super) struct UnreadFile {
    pub(super) cause: String,
    /// The first place that calls it, unless `keepalived.conf` does.
    pub(super) caller: Option<String>,
}

/// Reads a command of `keepalived.conf`.
pub(super) fn read(command: &str) -> Findings {
    let mut reader = Reader::default();
    reader.line(command, At { is_shell: true, ..At::default() });
    reader.trace_targets();
    reader.trace_programs();
    if reader.has_own_script || !reader.found.unread.is_empty() {
        reader.found.effects = reader.found.effects.max(Effects::Possible);
    }
    reader.found
}

#[derive(Default)]
struct Reader {
    found: Findings,
    variables: Variables,
    targets: Vec<Target>,
    passed: Passed,
    /// The variables that are run as commands, each with its first place.
    programs: BTreeMap<String, String>,
    files: BTreeSet<PathBuf>,
    /// The paths that a script has tested so far, as with `[ -f PATH ]`.
    tested: BTreeSet<String>,
    bytes: u64,
    has_own_script: bool,
    /// The script that the configuration names, while it is being read.
    outermost: PathBuf,
}

/// A command that controls or finds something whose name is not written in it.
struct Target {
    place: String,
    /// Its words. None if the name comes from its input, or from a variable of another language than the shell's.
    written: Option<String>,
    has_verb: bool,
    /// Its program is one of [`MANAGERS`], or an init script.
    is_manager: bool,
}

/// How keepalived's name is given to any script or function, from where it can reach a [`Target`].
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Passed {
    #[default]
    Never,
    /// In a message or a list.
    AmongWords,
    Alone,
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
    /// It has a command that runs its input, so what it prints is more than text.
    runs_input: bool,
    /// It is in a here-document that no shell gets.
    is_text: bool,
    /// It has a shell's test or arithmetic, whose parts look like commands.
    has_expression: bool,
    /// In another language than the shell's, its strings are not all that it passes.
    has_variable: bool,
}

impl At<'_> {
    /// Whether only what plainly names keepalived is worth a note here.
    fn is_quiet(self) -> bool {
        self.is_system || self.is_text
    }
}

impl Reader {
    fn line(&mut self, text: &str, mut at: At<'_>) {
        at.depth += 1;
        if at.depth > DEPTH_MAX {
            let unread = UnreadFile { cause: "it is nested too deeply".to_owned(), caller: None };
            self.found.unread.insert(self.place(at), unread);
            return;
        }
        let (commands, substitutions) = split(text);
        let mut words = commands.iter().flatten().flat_map(|word| word.split(|c: char| !c.is_alphanumeric()));
        at.has_query |= words.clone().any(|word| is_in(QUERIES, word) || is_in(MANAGERS, word));
        at.has_expression |= text.contains("[[") || text.contains("((");
        at.has_verb |= words.any(|word| is_in(VERBS, word));
        at.runs_input |= at.is_shell && commands.iter().skip(1).any(|words| runs_input(words));
        substitutions.iter().for_each(|inner| self.line(inner, at));
        commands.iter().for_each(|words| self.command(words, at));
    }

    fn command(&mut self, written: &[String], at: At<'_>) {
        let continues_test = at.has_expression && continues_test(written);
        let written = self.assignments(written, at);
        let expanded: Vec<String> = written.iter().map(|word| self.variables.expanded(word)).collect();
        let mut words: Vec<&str> = expanded.iter().flat_map(|word| word.split_whitespace()).collect();
        let Some(program) = words.first().copied().map(base_name) else { return };
        if is_in(PRINTERS, program) {
            if at.runs_input {
                self.line(&words[1..].join(" "), At { runs_input: false, ..at });
            }
            return;
        }
        if program == "cat" && at.runs_input {
            for word in &words[1..] {
                self.argument(word, at);
            }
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
            if words.iter().any(|word| is_in("$PPID ${PPID} ppid= os.getppid", word)) {
                self.found.signals_parent = Some(self.place(at));
            }
        }
        self.found.names_conntrackd |= words.iter().any(|word| word.contains("conntrackd"));
        // The lines of `keepalived.conf` itself have a note of their own.
        if at.file.is_some() {
            self.note_interfaces(&words, at);
        }
        // Elsewhere the bare name is part of a message.
        let is_meant = |word: &str| has_verb || at.has_query || word.contains(['/', '.', '$']);
        if !is_message(&expanded)
            && words.iter().any(|word| names_keepalived(word, has_verb) && is_meant(word))
        {
            let place = self.place(at);
            let found =
                if has_verb && !only_asks { &mut self.found.controls } else { &mut self.found.mentions };
            found.get_or_insert(place);
        }
        if let ("sleep", [_, time], false) = (program, &words[..], at.is_system) {
            let sleep = seconds(time.trim_end_matches('s')).map(|time| (time, self.place(at)));
            self.found.sleep = self.found.sleep.take().max(sleep);
        }
        if !at.is_quiet() {
            self.note_target(written, &words, At { has_verb: has_verb && !only_asks, ..at });
            if at.is_shell && program != "systemd-cat" {
                self.note_passed(&expanded);
            }
        }

        if continues_test || is_in("[ [[ test", program) {
            self.tested.extend(words.iter().filter(|word| word.contains('/')).map(|&path| path.to_owned()));
        }
        if !continues_test {
            self.calls(written, at);
        }
    }

    /// Reads what a command assigns. Returns its words from the program on.
    fn assignments<'a>(&mut self, mut written: &'a [String], at: At<'_>) -> &'a [String] {
        while let [first, rest @ ..] = written {
            if let Some((name, value)) = assignment(first) {
                self.variables.assign(name, value);
                // Only the last value is expanded, but an earlier one may be run too.
                let value = self.variables.expanded(value);
                if value.contains('/') && !at.is_system && is_own_program(&value) {
                    self.follow(&value, Role::Argument, at);
                }
            } else if !is_in(PREFIXES, first) && !first.starts_with('-') {
                break;
            }
            written = rest;
        }

        match written {
            [keyword, name, _, values @ ..] if keyword == "for" => {
                self.variables.assign(name, &values.join(" "));
            }
            [keyword, names @ ..] if keyword == "read" => {
                for name in names {
                    self.variables.assign(name, OUTPUT);
                }
            }
            _ => {}
        }
        written
    }

    /// Remembers the interfaces of a command that keepalived may have created.
    fn note_interfaces(&mut self, words: &[&str], at: At<'_>) {
        let is_virtual_mac =
            |name: &str| name.strip_prefix("vrrp.").is_some_and(|id| id.parse::<u8>().is_ok());
        if words.iter().flat_map(|word| word.split(['/', '='])).any(is_virtual_mac) {
            let place = self.place(at);
            self.found.names_virtual_mac.get_or_insert(place);
        }

        for &[keyword, name] in words.array_windows() {
            if keyword == "dev" {
                let place = self.place(at);
                self.found.devices.entry(name.to_owned()).or_insert(place);
            }
        }
    }

    /// Remembers a command whose target may turn out to be keepalived.
    fn note_target(&mut self, written: &[String], words: &[&str], at: At<'_>) {
        let is_manager = words.iter().any(|word| {
            is_in(MANAGERS, base_name(word).trim_matches(['[', ']'])) || word.contains("init.d/")
        });
        let written = if at.is_shell && !words.contains(&"xargs") { Some(written.join(" ")) } else { None };
        let is_open = match &written {
            Some(text) => text.contains('$') && (at.has_verb || is_manager),
            None => at.has_verb && (at.is_shell || (is_manager && at.has_variable)),
        };
        if is_open {
            self.targets.push(Target { place: self.place(at), written, has_verb: at.has_verb, is_manager });
        }
    }

    fn note_passed(&mut self, expanded: &[String]) {
        for word in expanded.iter().filter(|word| is_service_name(word)) {
            let passed = if word.contains(' ') { Passed::AmongWords } else { Passed::Alone };
            self.passed = self.passed.max(passed);
        }
    }

    /// Decides on each [`Target`], now that all assignments and calls are known.
    fn trace_targets(&mut self) {
        let mut visited = BTreeSet::new();
        for (count, target) in self.targets.iter().enumerate() {
            // Beyond the limit no variable is followed twice, which keeps the time linear.
            if count < TRACED_MAX {
                visited.clear();
            }
            let origins = self.variables.origins(target.written.as_deref().unwrap_or("$@"), &mut visited);

            let is_open = origins.has_argument || origins.has_unknown;
            let is_keepalived = origins.values.iter().any(|value| is_service_name(value))
                || (is_open && self.passed == Passed::Alone);
            let is_uncertain = origins.has_unknown || (is_open && self.passed == Passed::AmongWords);
            let finding = match (is_keepalived, target.has_verb) {
                (true, true) => &mut self.found.controls,
                (true, false) => &mut self.found.mentions,
                (false, true) if is_uncertain && target.is_manager => &mut self.found.stops_unknown,
                (false, _) => continue,
            };
            finding.get_or_insert_with(|| target.place.clone());
        }
    }

    fn trace_programs(&mut self) {
        // What two programs share is followed for the first, and one finding is enough.
        let mut visited = BTreeSet::new();
        let unknown =
            self.programs.iter().find(|(word, _)| self.variables.origins(word, &mut visited).has_unknown);
        self.found.runs_unknown = unknown.map(|(_, place)| place.clone());
    }

    /// Reads the scripts and the quoted commands that a command runs.
    fn calls(&mut self, written: &[String], at: At<'_>) {
        let mut words = Vec::new();
        for word in written {
            let word = if at.is_shell { word } else { word.trim_matches(['[', ']']) };
            let expanded = self.variables.expanded(word);
            if Path::new(&expanded).is_file() {
                words.push(expanded);
            } else if word.contains(SEPARATORS) {
                words.push(word.to_owned());
            } else {
                words.extend(expanded.split_whitespace().map(str::to_owned));
            }
        }

        let mut runs_directory = false;
        for (word, role) in words.iter().zip(roles(words.iter().map(String::as_str))) {
            let is_command = word.contains(SEPARATORS) && !Path::new(word).is_file();
            match role {
                Role::Other => {}
                Role::Program | Role::Script if is_command => self.line(word, at),
                Role::Program if word.starts_with('$') && !word.contains('/') && !has_script_suffix(word) => {
                    if at.is_shell && !at.is_quiet() && !at.has_expression {
                        let place = self.place(at);
                        self.programs.entry(word.clone()).or_insert(place);
                    }
                }
                Role::Program | Role::Script => self.follow(word, role, at),
                Role::Argument if at.is_system => {}
                Role::Argument if runs_directory && word.starts_with(['/', '$']) => {
                    self.follow(&format!("{word}/*"), Role::Program, at);
                }
                Role::Argument => self.argument(word, at),
            }
            runs_directory |= base_name(word) == "run-parts";
        }
    }

    /// Reads an argument if it looks like a program or a command.
    fn argument(&mut self, word: &str, at: At<'_>) {
        // It may be the value of an option.
        let word =
            word.strip_prefix('-').and_then(|option| option.split_once('=')).map_or(word, |(_, value)| value);
        let first = word.split(SEPARATORS).next().unwrap_or(word);
        let is_script = (has_script_suffix(first) || may_be_operators_program(first, at.file))
            && first.contains('/')
            && !first.contains([':', '=']);

        if is_own_program(word) || (is_script && first == word) {
            self.follow(word, Role::Argument, at);
        } else if first != word && (is_script || runs_commands(first) || is_own_program(first)) {
            self.line(word, at);
        }
    }

    /// Reads the file that a word names, if that is a script.
    fn follow(&mut self, word: &str, role: Role, at: At<'_>) {
        if is_no_file(word) {
            return;
        }

        let is_interpreted = role == Role::Script;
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
        let is_called = is_interpreted
            || is_script
            || (role == Role::Argument && may_be_operators_program(word, at.file))
            || (role == Role::Program && at.is_shell && !word.contains(['=', ':', '<']));

        // `service` has a loop over all init scripts.
        let paths = if at.is_quiet() { vec![path] } else { matching_files(path) };
        for path in paths {
            let is_data = path.is_file() && !is_executable(&path);
            if is_data && !is_interpreted && at.file.is_some() {
                continue;
            }
            let Err(error) = self.file(&path, at) else { continue };
            let is_unreadable_program =
                error.kind() == io::ErrorKind::PermissionDenied && is_own_program(word);
            let is_absent = error.kind() == io::ErrorKind::NotFound;
            let is_harmless = at.is_quiet() || (is_absent && is_shell_setup(&path));
            // keepalived's own files have been reported as such.
            if !(is_called || is_unreadable_program) || is_harmless || names_keepalived(word, false) {
                continue;
            }

            let is_computed = word.contains('$') || word.starts_with('~');
            let name = shown(Path::new(word));
            if is_absent && at.file.is_some() && !is_interpreted && is_tool_path(word) {
                self.found.absent_tools.insert(name);
            } else if is_absent && word.starts_with('/') && !is_computed && self.tested.contains(word) {
                self.found.absent_optional.insert(name);
            } else {
                let cause = if is_computed { "its name is computed".to_owned() } else { error.to_string() };
                let caller = at.file.is_some().then(|| self.place(at));
                self.found.unread.entry(name).or_insert(UnreadFile { cause, caller });
            }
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
        let is_system = at.is_system || is_system_file(path);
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

        // The distribution's scripts have variables of their own.
        let callers = (is_system && !at.is_system).then(|| std::mem::take(&mut self.variables));
        self.lines(&text, At { file: Some(path), depth: at.depth, is_shell, is_system, ..At::default() });
        if let Some(callers) = callers {
            self.variables = callers;
        }
        Ok(())
    }

    fn lines(&mut self, text: &str, start: At<'_>) {
        let mut whole = String::new();
        let mut text_ends_at = None;
        for (part, line) in text.lines().chain([""]).zip(1..) {
            whole += part.trim_end_matches('\\');
            if part.ends_with('\\') && !part.trim_start().starts_with('#') {
                continue;
            }

            let whole = std::mem::take(&mut whole);
            let mut at = At { line, is_text: text_ends_at.is_some(), ..start };
            if !at.is_shell {
                at.has_variable = has_variable(&whole);
                // Outside a shell, a name can reach a variable only from a string.
                let mut strings = whole.split(['"', '\'']).skip(1).step_by(2);
                if strings.any(|string| !string.contains(' ') && is_service_name(string)) {
                    self.passed = Passed::Alone;
                }
            } else if at.is_text {
                text_ends_at.take_if(|end| end == whole.trim());
            } else {
                text_ends_at = end_of_text(&whole);
            }
            self.line(&whole, at);
        }
    }

    fn place(&self, at: At<'_>) -> String {
        match at.file {
            None => "this command".to_owned(),
            Some(file) if file == self.outermost => format!("line {} of {}", at.line, shown(file)),
            Some(file) => format!("line {} of {} (used by {})", at.line, shown(file), shown(&self.outermost)),
        }
    }
}

/// Whether these words follow `&&` or `||` within `[[ … ]]`.
fn continues_test(words: &[String]) -> bool {
    let first = words.iter().find(|word| *word != "!");
    first.is_some_and(|word| word.starts_with('-')) || words.last().is_some_and(|word| word == "]]")
}

/// Whether a command gives a sentence to a function such as `write_log`, and nothing that could be run.
fn is_message(words: &[String]) -> bool {
    let [program, .., text] = words else { return false };
    let is_logger = program.to_lowercase().split('_').any(|part| is_in(MESSAGES, part));

    let mut parts = words.iter().flat_map(|word| word.split_whitespace());
    let has_command = parts.any(|part| part.contains(['/', '$']) || part == "kill" || is_in(MANAGERS, part));
    is_logger && text.contains(' ') && !has_command
}

/// Whether a line of Python or Perl has more than constant strings, from its first string on.
fn has_variable(line: &str) -> bool {
    let mut between = line.split(['"', '\'']).step_by(2).skip(1).flat_map(|code| code.split(','));
    line.contains(['{', '%', '$'])
        || between.any(|code| code.contains(char::is_alphabetic) && !code.contains('='))
}

/// The last line of the here-document that a line begins, unless a shell may get that.
fn end_of_text(line: &str) -> Option<String> {
    let (before, after) = line.split_once("<<")?;
    let end = after.trim_start_matches(['-', ' ', '"', '\'']).split(|letter| !is_name(letter)).next()?;
    let is_run = line.split([' ', '|', '\t']).any(runs_commands);
    let is_document = end.starts_with(char::is_alphabetic) && !before.contains(['#', '(']);
    (is_document && !is_run).then(|| end.to_owned())
}

/// Whether a command runs what it reads, or makes arguments of it.
fn runs_input(words: &[String]) -> bool {
    let mut names =
        words.iter().map(|word| base_name(word)).filter(|name| !name.starts_with('-') && *name != "sudo");
    if matches!(names.next(), Some("xargs" | "at" | "batch" | "ssh")) {
        return true;
    }

    // In `sudo tee` or `sh script`, the input is only data. A number is what remains of a redirection.
    let mut with_roles = words.iter().zip(roles(words.iter().map(String::as_str)));
    let runs_another = with_roles
        .any(|(word, role)| matches!(role, Role::Program | Role::Script) && word.parse::<u8>().is_err());
    !runs_another && words.iter().any(|word| runs_commands(word))
}

/// The files that a path with `*` in its last part stands for. Any other path stands for itself.
fn matching_files(path: PathBuf) -> Vec<PathBuf> {
    let text = path.to_string_lossy();
    if !base_name(&text).contains('*') || !path.parent().is_some_and(Path::is_dir) {
        return vec![path];
    }

    let found = glob::glob(&text.replace("**", "*")).into_iter().flatten().flatten();
    // One more than the limit, so that it is reported.
    found.filter(|path| path.is_file()).take(FILES_MAX + 1).collect()
}

/// Whether a value has keepalived's name, as a service manager or `pkill` takes it.
fn is_service_name(value: &str) -> bool {
    value.split([' ', '=', ',']).any(|word| is_in("keepalived keepalived.service $keepalived", word))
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
            None if has_verb && name == "$ppid" => true,
            // `pkill` and `systemctl` take patterns.
            None if has_verb && name.len() >= 5 && "keepalived".starts_with(name) => true,
            None => name.contains("keepalived"),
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
                word += if names_keepalived(&inner, false) {
                    "$keepalived"
                } else {
                    inner.strip_prefix("which ").or(inner.strip_prefix("command -v ")).unwrap_or(OUTPUT)
                };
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

fn shown(path: &Path) -> String {
    format!("`{:.200}`", path.to_string_lossy().replace(char::is_control, "?"))
}
