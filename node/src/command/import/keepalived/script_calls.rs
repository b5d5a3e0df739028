//! Which words of a shell command name something that it runs.

use std::mem::take;

/// Programs whose arguments are only text.
pub(super) const PRINTERS: &str =
    "echo printf print logger log mail mailx sendmail mutt wall curl wget mysql psql";
/// Other programs that never run an argument, although it may be the name of a script.
const FILE_TOOLS: &str = "[ [[ test for case cd cat cp mv rm ln ls mkdir chmod chown touch stat head tail tee diff wc \
    grep egrep sed awk rsync scp basename dirname readlink which ps pgrep pidof pkill killall systemctl service";
/// Without their versions.
const INTERPRETERS: &str = "source sh bash dash ash ksh zsh python perl ruby php node lua expect";

/// A program that runs the command which follows its own arguments.
struct Wrapper {
    names: &'static str,
    /// The letters of its options that take a value.
    options: &'static str,
    operand: Operand,
}

/// What stands between a wrapper's options and its command. Numbers need no entry.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Operand {
    None,
    /// A user or a host.
    Name,
    Path,
}

const WRAPPERS: [Wrapper; 8] = [
    Wrapper { names: "sudo doas", options: "ugCDpRrTtU", operand: Operand::None },
    Wrapper { names: "su runuser", options: "ugGsw", operand: Operand::Name },
    Wrapper { names: "ssh", options: "BbcDEeFIiJLlmOopRSWw", operand: Operand::Name },
    Wrapper { names: "flock chroot", options: "wE", operand: Operand::Path },
    Wrapper { names: "env timeout time", options: "uCskfo", operand: Operand::None },
    Wrapper { names: "xargs", options: "aIdE", operand: Operand::None },
    Wrapper { names: "systemd-run systemd-cat sshpass", options: "uptEf", operand: Operand::None },
    Wrapper {
        names: "exec eval trap command nohup setsid nice ionice chrt taskset numactl prlimit stdbuf nsenter unshare \
                busybox",
        options: "",
        operand: Operand::None,
    },
];

/// What a word is to its command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    /// It is run.
    Program,
    /// An interpreter reads it.
    Script,
    /// Any program may be a wrapper, so this is run if it looks like a program.
    Argument,
    /// It needs no reading.
    Other,
}

/// The role of each word of a command.
pub(super) fn roles<'a>(words: impl IntoIterator<Item = &'a str>) -> Vec<Role> {
    let mut command =
        Command { next: Role::Program, options: "", operand: Operand::None, awaits_value: false };
    words.into_iter().map(|word| command.role(word)).collect()
}

/// A command, as far as it has been read.
struct Command {
    /// The role of the next word that is no option, value or operand.
    next: Role,
    options: &'static str,
    operand: Operand,
    awaits_value: bool,
}

impl Command {
    fn role(&mut self, word: &str) -> Role {
        if self.next == Role::Other || word == "<" {
            return Role::Other;
        }
        if take(&mut self.awaits_value) {
            return Role::Argument;
        }
        // The word that ends a here-document is no script.
        if let Some(end) = word.strip_prefix("<<")
            && !end.starts_with('<')
        {
            self.awaits_value = end.is_empty() || end == "-";
            return Role::Other;
        }
        if let Some(option) = word.strip_prefix('-') {
            self.option(option);
            return Role::Argument;
        }

        let is_name = !word.contains(['/', ' ']);
        if self.operand == Operand::Path || (self.operand == Operand::Name && is_name) {
            self.operand = Operand::None;
            return Role::Argument;
        }
        if is_interpreter(word) || (word == "." && self.next == Role::Program) {
            self.next = Role::Script;
            self.options = "o";
            self.operand = Operand::None;
            return Role::Other;
        }

        let role = self.next;
        if role == Role::Program {
            if let Some(wrapper) = wrapper(word) {
                self.options = wrapper.options;
                self.operand = wrapper.operand;
                return Role::Other;
            }
            let is_number = is_name && word.starts_with(|first: char| first.is_ascii_digit());
            if is_number || assignment(word).is_some() {
                return Role::Argument;
            }
        }

        let name = base_name(word);
        let runs_nothing = role == Role::Program && (is_in(PRINTERS, name) || is_in(FILE_TOOLS, name));
        self.next = if runs_nothing { Role::Other } else { Role::Argument };
        self.options = "";
        self.operand = Operand::None;
        role
    }

    /// Reads an option without its first dash.
    fn option(&mut self, option: &str) {
        self.awaits_value = match option.strip_prefix('-') {
            Some(long) => is_in("user group identifier unit signal", long),
            None => {
                option.find(|letter| self.options.contains(letter)).is_some_and(|at| at + 1 == option.len())
            }
        };

        // `runuser` takes its user either from an option or from the operand.
        if is_in("u -user", option) {
            self.operand = Operand::None;
        }
    }
}

/// Whether a program is known to run a command that it is given.
pub(super) fn runs_commands(word: &str) -> bool {
    is_interpreter(word) || wrapper(word).is_some()
}

fn wrapper(word: &str) -> Option<&'static Wrapper> {
    WRAPPERS.iter().find(|wrapper| is_in(wrapper.names, base_name(word)) && is_installed(word))
}

fn is_interpreter(word: &str) -> bool {
    let name = base_name(word).trim_end_matches(|letter: char| letter.is_ascii_digit() || letter == '.');
    is_in(INTERPRETERS, name) && is_installed(word)
}

/// An operator's script may have the name of a well-known program, but is elsewhere.
fn is_installed(word: &str) -> bool {
    !word.contains(' ') && (!word.contains('/') || word.contains("bin/"))
}

/// The name and the value of `NAME=value` or `NAME+=value`.
pub(super) fn assignment(word: &str) -> Option<(&str, &str)> {
    let (name, value) = word.split_once('=')?;
    let name = name.trim_end_matches('+');
    name.chars().all(is_name).then_some((name, value))
}

/// Whether a word is in a list that spaces separate.
pub(super) fn is_in(list: &str, word: &str) -> bool {
    list.split(' ').any(|listed| listed == word)
}

/// Whether the name of a variable may have this character.
pub(super) fn is_name(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || letter == '_'
}

pub(super) fn base_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}
