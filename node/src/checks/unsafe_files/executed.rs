//! The files that a command executes as the daemon's user, as far as it names them by absolute paths.

use std::path::{Path, PathBuf};

use standin_cluster::ProgramProbe;

use super::shell_text::simple_commands;

/// Deeper texts for `sh -c` are not read.
const DEPTH_MAX: usize = 8;
/// The shell's words that another command follows.
const KEYWORDS: [&str; 9] = ["!", "{", "if", "then", "elif", "else", "while", "until", "do"];

/// A program that runs what its arguments name.
struct Runner {
    /// Without a version at the end.
    names: &'static [&'static str],
    /// Its options whose value is the next word.
    valued_options: &'static [&'static str],
    runs: Runs,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Runs {
    /// A command, after so many other operands.
    Command(usize),
    /// A command, as root unless `-u` names a user.
    CommandAsUser,
    /// A script, or with `-c` a text for the shell.
    Shell,
    /// A script, unless an option has the program.
    Script,
}

const RUNNERS: [Runner; 10] = [
    Runner {
        names: &["sh", "ash", "bash", "dash", "ksh", "zsh"],
        valued_options: &["-o", "-O"],
        runs: Runs::Shell,
    },
    Runner {
        names: &[".", "source", "python", "perl", "ruby", "php"],
        valued_options: &[],
        runs: Runs::Script,
    },
    Runner {
        names: &["exec", "nohup", "setsid", "time", "busybox"],
        valued_options: &[],
        runs: Runs::Command(0),
    },
    Runner { names: &["env"], valued_options: &["-u", "-C", "--unset", "--chdir"], runs: Runs::Command(0) },
    Runner { names: &["nice", "ionice"], valued_options: &["-n", "-c"], runs: Runs::Command(0) },
    Runner { names: &["stdbuf"], valued_options: &["-i", "-o", "-e"], runs: Runs::Command(0) },
    Runner { names: &["chrt", "taskset"], valued_options: &[], runs: Runs::Command(1) },
    Runner {
        names: &["timeout"],
        valued_options: &["-s", "-k", "--signal", "--kill-after"],
        runs: Runs::Command(1),
    },
    Runner {
        names: &["flock"],
        valued_options: &["-w", "-E", "--timeout", "--wait"],
        runs: Runs::Command(1),
    },
    Runner {
        names: &["sudo", "runuser"],
        valued_options: &["-u", "-g", "--user", "--group"],
        runs: Runs::CommandAsUser,
    },
];

/// The programs and scripts of a command, whoever its option `user` names.
pub(super) fn paths(command: &ProgramProbe) -> Vec<PathBuf> {
    if command.shell { of_text(&command.words.concat(), 0) } else { of_words(&command.words, 0) }
}

fn of_text(text: &str, depth: usize) -> Vec<PathBuf> {
    if depth > DEPTH_MAX {
        return Vec::new();
    }
    simple_commands(text).iter().flat_map(|words| of_words(words, depth)).collect()
}

fn of_words(mut words: &[String], depth: usize) -> Vec<PathBuf> {
    let mut paths = Vec::new();
    while let [program, arguments @ ..] = words {
        if KEYWORDS.contains(&program.as_str()) || is_assignment(program) {
            words = arguments;
            continue;
        }
        paths.extend(absolute(program));

        let Some(runner) = runner(program) else { break };
        let (options, operands) = runner.split(arguments);
        let has_flag = |flags: &[char]| {
            options
                .iter()
                .any(|word| word.starts_with('-') && !word.starts_with("--") && word.contains(flags))
        };
        match (runner.runs, operands) {
            (Runs::Command(count), _) => words = operands.get(count..).unwrap_or_default(),
            (Runs::CommandAsUser, _) if !names_another_user(options) => words = operands,
            (Runs::Shell, [text, ..]) if has_flag(&['c']) => {
                return [paths, of_text(text, depth + 1)].concat();
            }
            (Runs::Script, _) if has_flag(&['c', 'e', 'm']) => break,
            (Runs::Shell | Runs::Script, [script, ..]) => {
                return paths.into_iter().chain(absolute(script)).collect();
            }
            _ => break,
        }

        // `flock FILE -c TEXT`
        if let [option, text, ..] = words
            && option == "-c"
        {
            return [paths, of_text(text, depth + 1)].concat();
        }
    }
    paths
}

impl Runner {
    /// Its options with their values, and the words after them.
    fn split<'a>(&self, arguments: &'a [String]) -> (&'a [String], &'a [String]) {
        let mut count = 0;
        while let Some(option) = arguments.get(count).filter(|word| word.starts_with('-')) {
            // The last of several letters may have a value, as in `bash -euo pipefail`.
            let last = format!("-{}", option.chars().next_back().unwrap_or_default());
            let name = if option.starts_with("--") { option } else { &last };
            count += if self.valued_options.contains(&name.as_str()) { 2 } else { 1 };
        }
        arguments.split_at(count.min(arguments.len()))
    }
}

fn runner(program: &str) -> Option<&'static Runner> {
    let name = program.rsplit('/').next()?;
    let name = name.find(|letter: char| letter.is_ascii_digit()).map_or(name, |version| {
        let is_version = name[version..].chars().all(|letter| letter.is_ascii_digit() || letter == '.');
        if is_version { &name[..version] } else { name }
    });
    RUNNERS.iter().find(|runner| runner.names.contains(&name))
}

/// Whether the options of `sudo` or `runuser` choose a user other than root.
fn names_another_user(options: &[String]) -> bool {
    let is_user_option = |word: &String| {
        word.starts_with("--user") || (word.starts_with('-') && !word.starts_with("--") && word.contains('u'))
    };
    let is_root = |word: &String| ["root", "-uroot", "--user=root"].contains(&word.as_str());
    let Some(at) = options.iter().position(is_user_option) else { return false };
    !options[at..].iter().take(2).any(is_root)
}

fn is_assignment(word: &str) -> bool {
    word.split_once('=')
        .is_some_and(|(name, _)| name.chars().all(|letter| letter.is_alphanumeric() || letter == '_'))
}

fn absolute(word: &str) -> Option<PathBuf> {
    Path::new(word).is_absolute().then(|| word.into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::file::check_commands::of_shell;
    use crate::config::words::joined;

    fn found(command: &ProgramProbe) -> String {
        joined(paths(command).iter().map(|path| path.display()), ", ")
    }

    #[test]
    fn programs_and_scripts_are_found() {
        for (text, expected) in [
            ("/a --file /data; /b && ! /c | /d &\n(/e)", "/a, /b, /c, /d, /e"),
            (r#"'/my app/a' x; "/b"/c; /d\ e"#, "/my app/a, /b/c, /d e"),
            ("if A=/data /a; then { /b; }; else exec /c; fi", "/a, /b, /c"),
            (r#"test "$(/a "x")" = `/b`/data; echo $(true)/data"#, "/a, /b"),
            ("2>/log /a >&2 </data; >&- /b", "/a, /b"),
            ("/bin/sh /a; bash -euo pipefail /b /data; . /c", "/bin/sh, /a, /b, /c"),
            ("python3.13 -u /a /data; perl -w /b", "/a, /b"),
            (r#"sh -ec '/a; bash -c "/b"' /name"#, "/a, /b"),
            ("timeout -s KILL 5s nice -n 3 env -C /data A=1 /a", "/a"),
            ("flock -w 1 /lock /a; flock /lock -c '/b /data'", "/a, /b"),
            ("sudo -n /a; runuser -u root -- /b", "/a, /b"),
            ("case $1 in up) /a ;; /data/*) /b ;; esac", "/a, /b"),
            ("cat <<END\n/data\nEND\n/a \\\n /data", "/a"),
        ] {
            assert_eq!(found(&of_shell(text.into())), expected, "{text}");
        }
    }

    #[test]
    fn data_and_the_commands_of_other_users_are_not() {
        for text in [
            "test -e /data && timeout 5 cat /data >/log 2>> /log",
            "echo 'a; /data' \"| /data\" # ; /data",
            "for file in /data /more; do cat $file; done",
            "runuser -u app -g root -- sh -c '/a; /b'",
            "sudo -iu app /a; sudo --user=app /a; sudo -uapp /a; su app -c /a",
            "perl -ne '/data/ and exit' /data; python3 -m json.tool /data",
            "sha256sum /data; $HOME/a",
        ] {
            assert_eq!(found(&of_shell(text.into())), "", "{text}");
        }
    }

    #[test]
    fn a_list_of_words_is_no_text_for_the_shell() {
        let command =
            ProgramProbe { words: vec!["/my app".into(), "a; /data".into()], ..ProgramProbe::default() };
        assert_eq!(found(&command), "/my app");
    }
}
