//! One login to a host, which lasts for the whole run: `standin apply-host` behind ssh and sudo.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, sync_channel};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use std::{env, thread};

use serde::de::DeserializeOwned;

use super::destinations::has_remote_command;
use super::protocol::{GREETING, KEEPALIVE_INTERVAL, Request};
use crate::command::interruption::is_interrupted;

/// The only command that a shell sees. `$0` is the program. sudo's prompt is a line of its own, and its messages come with it.
/// The login shell may be tcsh, which takes neither a line break nor `!` between quotes.
const BECOME_ROOT: &str = concat!(
    r#"exec 2>&1; p=$(command -v "$0") || exit 127; [ "$(id -u)" = 0 ] && exec "$p" apply-host; "#,
    r#"n=$(echo; echo .); n=${n%.}; exec sudo -S -p "${n}standin needs a password${n}" -- "$p" apply-host"#
);
const PASSWORD_PROMPT: &str = "standin needs a password";
/// Reads a line from the terminal without showing it. `$0` is the prompt.
const READ_PASSWORD: &str = r#"exec </dev/tty 3>/dev/tty; trap 'stty echo; echo >&3' EXIT; trap 'exit 1' INT
stty -echo; printf %s "$0" >&3; IFS= read -r line && printf %s "$line""#;

/// A login may include questions to the user. No request takes longer either.
const TIMEOUT: Duration = Duration::from_secs(180);
/// The longest line in bytes: two copies of the largest configuration, and a status.
const LINE_MAX: u64 = 256 << 20;

/// Accepts what ssh cannot take for an option, and a `ProxyCommand` cannot take for shell syntax.
pub(super) fn parse_destination(text: &str) -> Result<String, &'static str> {
    let is_plain = |letter: char| letter.is_alphanumeric() || "@._-:/[]+".contains(letter);
    let is_valid =
        text.chars().all(is_plain) && text.split('@').all(|part| !part.is_empty() && !part.starts_with('-'));
    is_valid.then(|| text.into()).ok_or("expected a name such as `admin`, `admin@web2` or `ssh://web2:2222`")
}

pub(super) struct Session {
    child: Child,
    /// Closing it ends the other side.
    input: Arc<Mutex<ChildStdin>>,
    lines: Receiver<String>,
}

impl Session {
    /// Logs in at an ssh destination, or without one on this host. `password` is the last one that was typed for sudo.
    pub(super) fn open(destination: Option<&str>, password: &mut Option<String>) -> Result<Self, String> {
        let mut command = Command::new(if destination.is_some() { "ssh" } else { "sh" });
        match destination {
            Some(destination) => {
                command.args(["-T", "-o", "ConnectTimeout=10", "-o", "ServerAliveInterval=5"]);
                if has_remote_command(destination) {
                    command.args(["-o", "RemoteCommand=none"]);
                }
                command.args(["--", destination]).arg(format!("sh -c '{BECOME_ROOT}' standin"))
            }
            None => {
                command.args(["-c", BECOME_ROOT]).arg(env::current_exe().map_err(|error| error.to_string())?)
            }
        };
        let spawned = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        let mut child =
            spawned.map_err(|error| format!("cannot run {}: {error}", command.get_program().display()))?;
        let (input, output) = child.stdin.take().zip(child.stdout.take()).expect("both are piped");
        let (sender, lines) = sync_channel(1);
        let read = move || {
            let (mut output, mut line) = (BufReader::new(output), Vec::new());
            while (&mut output).take(LINE_MAX).read_until(b'\n', &mut line).is_ok_and(|length| length > 0)
                && sender.send(String::from_utf8_lossy(&line).trim_end().to_owned()).is_ok()
            {
                line.clear();
            }
        };
        thread::Builder::new().spawn(read).map_err(|error| format!("cannot start a thread: {error}"))?;
        let mut session = Self { child, input: Arc::new(Mutex::new(input)), lines };
        session.log_in(destination.unwrap_or("this host"), password)?;
        let input = Arc::downgrade(&session.input);
        let keep_alive = move || {
            while input.upgrade().is_some_and(|input| write_line(&input, "")) {
                thread::sleep(KEEPALIVE_INTERVAL);
            }
        };
        thread::Builder::new()
            .spawn(keep_alive)
            .map_err(|error| format!("cannot start a thread: {error}"))?;
        Ok(session)
    }

    fn log_in(&mut self, place: &str, password: &mut Option<String>) -> Result<(), String> {
        let (mut last, mut has_tried) = (String::new(), false);
        while let Some(line) = self.next_line()? {
            if line == GREETING {
                return Ok(());
            } else if line.starts_with("standin apply-host ") {
                return Err("it runs another release: finish the upgrade first".into());
            } else if line == PASSWORD_PROMPT {
                if std::mem::replace(&mut has_tried, true) || password.is_none() {
                    *password = Some(ask_password(place)?);
                }
                write_line(&self.input, password.as_deref().unwrap_or_default());
            } else if !line.is_empty() {
                last = line;
            }
        }
        Err(match self.child.wait().ok().and_then(|status| status.code()) {
            Some(255) if env::var_os("SUDO_USER").is_some() => {
                "root's ssh cannot log in (without sudo, this command uses yours, and calls sudo itself)"
                    .into()
            }
            Some(255) => format!(
                "ssh cannot log in at {place} (`--ssh NODE=DESTINATION` or `--user NAME` chooses another login)"
            ),
            Some(127) if last.is_empty() => "Standin is not installed there".into(),
            Some(64) => "its Standin has no `standin apply`: upgrade it first".into(),
            _ if last.contains("tty") || last.contains("terminal") => format!(
                "sudo wants a terminal there ({last}): add `Defaults!/usr/bin/standin !requiretty` to its sudoers, or \
                 log in with `--user root`"
            ),
            _ => format!("cannot run standin as root there: {last}"),
        })
    }

    /// None at the end.
    fn next_line(&self) -> Result<Option<String>, String> {
        let start = Instant::now();
        loop {
            let received = self.lines.recv_timeout(Duration::from_millis(100));
            match received {
                _ if is_interrupted() => return Err("interrupted".into()),
                Ok(line) => return Ok(Some(line)),
                Err(RecvTimeoutError::Disconnected) => return Ok(None),
                Err(RecvTimeoutError::Timeout) if start.elapsed() < TIMEOUT => {}
                Err(RecvTimeoutError::Timeout) => {
                    return Err(format!("no answer within {} s", TIMEOUT.as_secs()));
                }
            }
        }
    }

    /// An error shows when the reply is read.
    pub(super) fn send(&mut self, request: &Request) {
        let line = serde_json::to_string(request).expect("a request has no map with other keys than text");
        write_line(&self.input, &line);
    }

    /// The outer error is the session's, and the inner one is the host's refusal of the request.
    pub(super) fn receive<T: DeserializeOwned>(&self) -> Result<Result<T, String>, String> {
        while let Some(line) = self.next_line()? {
            // Other lines are what the host has written to its standard error.
            if line.starts_with('{') {
                return serde_json::from_str(&line)
                    .map_err(|_| "its reply is that of another release".into());
            }
        }
        Err("the connection has been lost".into())
    }

    pub(super) fn ask<T: DeserializeOwned>(&mut self, request: &Request) -> Result<T, String> {
        self.send(request);
        self.receive()?
    }
}

/// Returns whether the other side still reads.
fn write_line(input: &Mutex<ChildStdin>, line: &str) -> bool {
    input.lock().is_ok_and(|mut input| writeln!(input, "{line}").is_ok())
}

fn ask_password(place: &str) -> Result<String, String> {
    let mut read = Command::new("sh");
    read.args([
        "-c",
        READ_PASSWORD,
        &format!("Password for sudo on {place} (sent to all hosts that ask for one): "),
    ]);
    let output = read.output().ok().filter(|output| output.status.success());
    let output = output.ok_or("sudo needs a password there, and none was typed on a terminal")?;
    Ok(String::from_utf8_lossy(&output.stdout).into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_remote_command_suits_every_login_shell() {
        assert!(!BECOME_ROOT.contains(['\n', '!', '\'', '\\']));
    }

    #[test]
    fn a_destination_is_neither_an_option_nor_shell_syntax() {
        for text in ["web2", "admin@fd00::2", "ssh://root@[fd00::2]:2222"] {
            assert_eq!(parse_destination(text).as_deref(), Ok(text));
        }
        for text in ["", "-oProxyCommand=x", "a@-b", "a b", "$(a)", "a;b", "a'b", "@a", "a\nb"] {
            assert!(parse_destination(text).is_err(), "{text}");
        }
    }
}
