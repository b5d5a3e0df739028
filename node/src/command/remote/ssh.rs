//! The command line that runs a host's `standin` as root.
//!
//! The login shell may be tcsh or fish, so it gets only words in single quotes, and these have nothing that any shell
//! interprets there: no line break, `!`, `'` or `\\`. `sh` decodes the arguments, and sudo sees them as they were typed.

use std::ffi::{OsStr, OsString};
use std::fmt::Write as _;
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;
use std::process::Command;

use super::Destination;

/// Begins the line that has ssh's `SSH_CONNECTION`. What comes before it is the output of login scripts.
pub(super) const CONNECTION: &str = "standin has logged in:";
/// sudo's prompt, which is a line of its own.
pub(super) const PASSWORD_PROMPT: &str = "standin needs a password";

/// Undoes [`encode`] for all arguments. The dot keeps line breaks at the end.
const DECODE: &str = r#"for a in "$@"; do shift; a=$(printf %b. "$a"); set -- "$@" "${a%.}"; done"#;

/// Who reads what the host prints.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Streams {
    /// This program, which gets both streams as one.
    Merged,
    /// The readers of this program's standard output and standard error.
    Separate,
    /// The user, who also answers sudo.
    Terminal,
}

/// Runs `standin` with these arguments at a destination.
pub(super) fn remote(destination: &Destination, arguments: &[OsString], streams: Streams) -> Command {
    let mut command = Command::new("ssh");
    if streams == Streams::Terminal {
        // ssh would say that the connection is closed.
        command.args(["-t", "-o", "LogLevel=ERROR"]);
    } else {
        command.arg("-T");
    }
    command.args(["-o", "ConnectTimeout=10", "-o", "ServerAliveInterval=5"]);

    // ssh before 7.6 refuses this option.
    if destination.ssh_settings().iter().any(|line| line.starts_with("remotecommand ")) {
        command.args(["-o", "RemoteCommand=none"]);
    }

    command.args(["--", destination.as_str(), &for_login_shell(&script(streams), arguments)]);
    command
}

/// Runs a program on this machine.
pub(super) fn local(program: &Path, arguments: &[OsString]) -> Command {
    let mut command = Command::new("sh");
    command.args(["-c", &script(Streams::Merged)]).arg(program);
    command.args(arguments.iter().map(|argument| encode(argument)));
    command
}

/// For `sh -c`. `$0` is the program, and the arguments are [encoded](encode).
fn script(streams: Streams) -> String {
    let mut steps = Vec::new();
    if streams == Streams::Merged {
        steps.push(format!(r#"exec 2>&1; echo; echo "{CONNECTION} $SSH_CONNECTION""#));
    }
    steps.extend([
        r#"p=$(command -v "$0") || exit 127"#.into(),
        DECODE.into(),
        r#"[ "$(id -u)" = 0 ] && exec "$p" "$@""#.into(),
        r"n=$(echo; echo .); n=${n%.}".into(),
        format!(r#"exec sudo -S -p "${{n}}{PASSWORD_PROMPT}${{n}}" -- "$p" "$@""#),
    ]);
    steps.join("; ")
}

fn for_login_shell(script: &str, arguments: &[OsString]) -> String {
    let mut line = format!("sh -c '{script}' standin");
    for argument in arguments {
        let _ = write!(line, " '{}'", encode(argument));
    }
    line
}

/// Replaces each byte that a shell might interpret between single quotes by an escape of `printf %b`.
fn encode(argument: &OsStr) -> String {
    let mut text = String::new();
    for &byte in argument.as_bytes() {
        if (b' '..=b'~').contains(&byte) && !br"'\!".contains(&byte) {
            text.push(byte.into());
        } else {
            let _ = write!(text, r"\0{byte:03o}");
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use std::os::unix::ffi::OsStringExt as _;

    use proptest::collection::vec;
    use proptest::prelude::*;
    use proptest::sample::select;
    use proptest::test_runner::RngSeed;

    use super::*;

    /// Those that are not installed are left out.
    const LOGIN_SHELLS: [&str; 5] = ["sh", "bash", "zsh", "tcsh", "fish"];

    fn argument() -> impl Strategy<Value = OsString> {
        let special = select(b"'\"\\!\n\r\t $`%*?~#&;|(){}[]-.07cn".to_vec());
        vec(prop_oneof![3 => special, 1 => 1..=u8::MAX], 0..12).prop_map(OsString::from_vec)
    }

    #[test]
    fn the_script_suits_every_login_shell() {
        for streams in [Streams::Merged, Streams::Separate, Streams::Terminal] {
            assert!(!script(streams).contains(['\n', '!', '\'', '\\']));
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig {
            cases: 24, rng_seed: RngSeed::Fixed(192), failure_persistence: None, ..ProptestConfig::default()
        })]

        #[test]
        fn an_encoded_argument_has_nothing_that_tcsh_or_fish_would_interpret(argument in argument()) {
            let encoded = encode(&argument).replace(r"\0", "");

            prop_assert!(encoded.is_ascii());
            prop_assert!(!encoded.contains(['\n', '\r', '!', '\'', '\\']));
        }

        #[test]
        fn any_arguments_arrive_unchanged(arguments in vec(argument(), 1..6)) {
            let line = for_login_shell(&format!(r#"{DECODE}; printf "%s\0" "$@""#), &arguments);
            let terminated = arguments.iter().map(|argument| [argument.as_bytes(), b"\0"].concat());
            let expected: Vec<u8> = terminated.flatten().collect();

            for shell in LOGIN_SHELLS.into_iter().filter(|shell| which::which(shell).is_ok()) {
                let output = Command::new(shell).args(["-c", &line]).output().unwrap();
                prop_assert_eq!(&output.stdout, &expected, "{}: {:?}", shell, output);
            }
        }
    }
}
