//! Runs the shell command of a hook, and describes how a command ended.

use std::io;

use standin_core::cluster::CommandEnd;
use standin_core::time::Duration;

use crate::runtime::jobs::scripts::{Outcome, run_command};

/// The most characters that are kept of a command's last line.
const LINE_MAX: usize = 400;

/// Runs a command with `/bin/sh -c`. Returns how it ended, and the last line that it printed.
pub(super) async fn run(
    command: &str,
    environment: &[(String, String)],
    timeout: Duration,
) -> (CommandEnd, String) {
    let environment: Vec<_> =
        environment.iter().map(|(name, value)| (name.as_str(), value.clone())).collect();
    let timeout = std::time::Duration::from_micros(timeout.as_micros());
    let (outcome, output) = run_command(command, &environment, timeout).await;
    describe(outcome, &output)
}

/// How a command ended, and the last line that it printed.
pub(super) fn describe(outcome: Outcome, output: &[u8]) -> (CommandEnd, String) {
    let end = match outcome {
        Outcome::Exited(status) => CommandEnd::Exited(status),
        Outcome::Signalled(signal) => CommandEnd::Signalled(signal.into()),
        Outcome::TimedOut => CommandEnd::TimedOut,
        Outcome::Disabled => CommandEnd::NotStarted("not executable".into()),
        Outcome::NotStarted(errno) => CommandEnd::NotStarted(io::Error::from_raw_os_error(errno).to_string()),
    };
    (end, last_line(output))
}

/// The last line that is not blank, shortened, with control characters escaped.
pub(super) fn last_line(output: &[u8]) -> String {
    let escape = |letter: char| match letter {
        '\'' | '"' | '\\' => letter.to_string(),
        _ => letter.escape_debug().to_string(),
    };
    let output = String::from_utf8_lossy(output);
    // Progress bars end their lines with a carriage return.
    let line = output.split(['\n', '\r']).rfind(|line| !line.trim().is_empty()).unwrap_or_default();
    let words: Vec<&str> = line.split_whitespace().collect();
    words.join(" ").chars().take(LINE_MAX).map(escape).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Hangs, lies about its end, shouts, leaves a child behind, or is no command at all.
    #[tokio::test]
    async fn a_command_that_misbehaves_has_failed_and_leaves_nothing() {
        // On a busy machine 300 ms may be over before a shell has begun.
        let hang = async |command: &str| {
            for limit in [300, 3_000, 30_000] {
                let (end, line) = run(command, &[], Duration::from_millis(limit)).await;
                if !line.is_empty() {
                    return (end, line);
                }
            }
            panic!("{command}: says nothing");
        };
        for (command, end, wanted) in [
            ("echo begun; sleep 600; exit 0", CommandEnd::TimedOut, "begun"),
            ("yes loud", CommandEnd::TimedOut, "l"),
            ("echo \"can't\u{7}\" >&2; exit 7", CommandEnd::Exited(7), "can't\\u{7}"),
            ("/no/such/program", CommandEnd::Exited(127), "/bin/sh"),
            ("kill -9 $$", CommandEnd::Signalled(9), ""),
            ("seq 999; printf 'no\\tdisk\\n\\n '; exit 1", CommandEnd::Exited(1), "no disk"),
            ("printf ' 10 %%\\r 20 %%\\r'; exit 1", CommandEnd::Exited(1), "20 %"),
            ("seq 99999 | tr -d '\\n'", CommandEnd::Exited(0), ""),
        ] {
            let (ended, line) = match end == CommandEnd::TimedOut {
                true => hang(command).await,
                false => run(command, &[], Duration::from_secs(60)).await,
            };
            assert_eq!(ended, end, "{command}");
            assert!(line.starts_with(wanted) && line.len() <= LINE_MAX, "{command}: {line}");
        }
        let mark = format!("6{}", std::process::id());
        // One in its group, one in a session of its own, and one that has lost its parent besides.
        let command =
            format!("sleep {mark} & (setsid sleep {mark} &); setsid sleep {mark} & echo begun; wait");
        assert_eq!(hang(&command).await.0, CommandEnd::TimedOut);
        let runs = || {
            let found = std::process::Command::new("pgrep").args(["-f", &format!("^sleep {mark}")]).output();
            !found.unwrap().stdout.is_empty()
        };
        let until = std::time::Instant::now() + std::time::Duration::from_secs(10);
        while runs() {
            assert!(std::time::Instant::now() < until, "its children run on");
            tokio::time::sleep(std::time::Duration::from_millis(50)).await;
        }
    }
}
