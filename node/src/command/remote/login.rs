//! One login to a host, where a `standin` that runs as root exchanges lines with this process.

use std::ffi::OsString;
use std::io::{self, BufRead as _, BufReader, Read, Write as _};
use std::net::IpAddr;
use std::os::unix::process::CommandExt as _;
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, sync_channel};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use std::{env, fmt, thread};

use nix::sys::prctl::set_pdeathsig;
use nix::sys::signal::{SigHandler, Signal, signal};

use super::Destination;
use super::ssh::{self, CONNECTION, PASSWORD_PROMPT, Streams};
use crate::command::failure::{Failure, USAGE};
use crate::command::interruption::is_interrupted;

/// [`Login::keep_alive`] sends an empty line this often.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(5);
/// A host gives up after a longer silence, since the other end may have lost power.
pub(crate) const SILENCE_MAX: Duration = Duration::from_secs(30);

/// The exit status of ssh for its own failures.
pub(super) const SSH_FAILED: i32 = 255;
/// The exit status of a shell that does not find a program.
const NOT_FOUND: i32 = 127;

/// A login may include questions to the user. No request takes longer either.
const TIMEOUT: Duration = Duration::from_secs(180);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The longest line in bytes: two copies of the largest configuration, and a status.
const LINE_MAX: u64 = 256 << 20;

/// Reads a line from the terminal without showing it. `$0` is the prompt.
const READ_PASSWORD: &str = r#"exec </dev/tty 3>/dev/tty; trap 'stty echo; echo >&3' EXIT; trap 'exit 1' INT
stty -echo; printf %s "$0" >&3; IFS= read -r line && printf %s "$line""#;

/// What to run on the host.
pub(crate) struct Program<'a> {
    /// The arguments of its `standin`.
    pub(crate) arguments: &'a [OsString],
    /// The first line that it prints. The last word is the version of its protocol.
    pub(crate) greeting: &'a str,
    /// Whether a password that is typed for this host also goes to others.
    pub(crate) shares_password: bool,
    /// Whether ssh ignores the terminal's signals, so that the host can still answer after an interruption.
    pub(crate) survives_ctrl_c: bool,
}

/// A running [`Program`]. Dropping it closes the program's input.
pub(crate) struct Login {
    child: Child,
    input: Arc<Mutex<Option<ChildStdin>>>,
    lines: Receiver<String>,
    address: Option<IpAddr>,
}

/// Why a program has not greeted.
#[derive(Debug)]
pub(crate) enum LoginError {
    /// ssh has printed the reason.
    Ssh,
    NotInstalled,
    /// The host's `standin` does not know the arguments.
    UnknownCommand,
    /// The greeting has another version.
    OtherRelease,
    /// sudoers has `requiretty`. This is sudo's last line.
    NeedsTerminal(String),
    /// Another refusal, with sudo's last line.
    Sudo(String),
    Other(String),
}

impl Login {
    /// Logs in at a destination, or without one on this machine. `password` is the last one that was typed for sudo.
    pub(crate) fn open(
        destination: Option<&Destination>,
        program: &Program<'_>,
        password: &mut Option<String>,
    ) -> Result<Self, LoginError> {
        let mut command = match destination {
            Some(destination) => ssh::remote(destination, program.arguments, Streams::Merged),
            None => {
                let own = env::current_exe().map_err(|error| LoginError::Other(error.to_string()))?;
                ssh::local(&own, program.arguments)
            }
        };
        if program.survives_ctrl_c {
            ignore_terminal_signals(&mut command);
        }

        let mut login = Self::spawn(command)?;
        let place = destination.map_or("this host", Destination::as_str);
        let note = if program.shares_password { " (sent to all hosts that ask for one)" } else { "" };
        let name = program.greeting.trim_end_matches(|letter| letter != ' ');
        if login.await_line(name, &format!("{place}{note}"), password)? != program.greeting {
            return Err(LoginError::OtherRelease);
        }

        if destination.is_none() {
            // That would be the login of this process's user.
            login.address = None;
        }
        Ok(login)
    }

    /// Starts any command, and expects no greeting.
    pub(crate) fn spawn(mut command: Command) -> Result<Self, LoginError> {
        let spawned = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        let mut child = spawned.map_err(|error| LoginError::not_started(&command, &error))?;

        let input = Arc::new(Mutex::new(child.stdin.take()));
        let lines = read_lines(child.stdout.take().expect("it is piped")).map_err(LoginError::Other)?;
        Ok(Self { child, input, lines, address: None })
    }

    /// Answers sudo until a line has this beginning, and returns that line. The prompt for a password names `place`.
    pub(super) fn await_line(
        &mut self,
        beginning: &str,
        place: &str,
        password: &mut Option<String>,
    ) -> Result<String, LoginError> {
        let mut last = String::new();
        let mut has_tried = false;
        while let Some(line) = self.next_line().map_err(LoginError::Other)? {
            if line.starts_with(beginning) {
                return Ok(line);
            } else if let Some(connection) = line.strip_prefix(CONNECTION) {
                self.address = server_address(connection);
                last.clear();
            } else if line == PASSWORD_PROMPT {
                if has_tried || password.is_none() {
                    *password = Some(ask_password(place)?);
                }
                has_tried = true;
                self.send(password.as_deref().unwrap_or_default());
            } else if !line.is_empty() {
                last = line;
            }
        }

        Err(match self.wait() {
            Some(SSH_FAILED) => LoginError::Ssh,
            Some(NOT_FOUND) if last.is_empty() => LoginError::NotInstalled,
            Some(status) if status == i32::from(USAGE) => LoginError::UnknownCommand,
            _ if last.contains("tty") || last.contains("terminal") => LoginError::NeedsTerminal(last),
            _ => LoginError::Sudo(last),
        })
    }

    /// The host's address at which ssh has arrived, whatever the destination calls it.
    pub(crate) const fn address(&self) -> Option<IpAddr> {
        self.address
    }

    /// From now on, sends an empty line every few seconds.
    pub(crate) fn keep_alive(&self) -> Result<(), String> {
        let input = Arc::downgrade(&self.input);
        start_thread(move || {
            while input.upgrade().is_some_and(|input| write_line(&input, "")) {
                thread::sleep(KEEPALIVE_INTERVAL);
            }
        })
    }

    /// An error shows when the reply is read.
    pub(crate) fn send(&self, line: &str) {
        write_line(&self.input, line);
    }

    /// What the program prints on either stream. The channel is disconnected at the end.
    pub(crate) const fn lines(&self) -> &Receiver<String> {
        &self.lines
    }

    /// The next of these lines, or none at the end. Fails after an interruption, or a long silence.
    pub(crate) fn next_line(&self) -> Result<Option<String>, String> {
        let start = Instant::now();
        loop {
            let received = self.lines.recv_timeout(POLL_INTERVAL);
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

    /// The program reads the end of its input. Its lines can still be read.
    pub(crate) fn close_input(&self) {
        if let Ok(mut input) = self.input.lock() {
            *input = None;
        }
    }

    /// Closes the input, and returns the exit status. Lines that have not been read are lost.
    pub(crate) fn wait(&mut self) -> Option<i32> {
        self.close_input();
        // A program that waits for its reader would never end.
        self.lines = sync_channel(0).1;
        self.child.wait().ok()?.code()
    }

    /// Ends ssh without waiting for the host.
    pub(super) fn kill(&mut self) {
        let _ = self.child.kill();
        self.wait();
    }
}

impl LoginError {
    pub(super) fn not_started(command: &Command, error: &io::Error) -> Self {
        Self::Other(format!("cannot run {}: {error}", command.get_program().display()))
    }

    /// The failure of a command with `--host`.
    pub(crate) fn at(&self, destination: &Destination) -> Failure {
        Failure::no_login(format!("{destination}: {self}"))
    }
}

impl fmt::Display for LoginError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ssh => f.write_str("ssh cannot log in"),
            Self::NotInstalled => f.write_str("Standin is not installed there"),
            Self::UnknownCommand => f.write_str("its Standin is too old for this command: upgrade it first"),
            Self::OtherRelease => f.write_str("it runs another release: finish the upgrade first"),
            Self::NeedsTerminal(said) => write!(
                f,
                "sudo wants a terminal there ({said}): add `Defaults!/usr/bin/standin !requiretty` to its \
                 sudoers, or log in as root"
            ),
            Self::Sudo(said) if said.is_empty() => f.write_str("cannot run standin as root there"),
            Self::Sudo(said) => write!(f, "cannot run standin as root there: {said}"),
            Self::Other(why) => f.write_str(why),
        }
    }
}

/// Reads lines on a thread of its own, and removes the white space at their ends.
pub(super) fn read_lines(stream: impl Read + Send + 'static) -> Result<Receiver<String>, String> {
    let (sender, lines) = sync_channel(1);
    start_thread(move || {
        let mut stream = BufReader::new(stream);
        let mut line = Vec::new();
        while (&mut stream).take(LINE_MAX).read_until(b'\n', &mut line).is_ok_and(|length| length > 0)
            && sender.send(String::from_utf8_lossy(&line).trim_end().to_owned()).is_ok()
        {
            line.clear();
        }
    })?;
    Ok(lines)
}

pub(super) fn start_thread(work: impl FnOnce() + Send + 'static) -> Result<(), String> {
    thread::Builder::new().spawn(work).map(drop).map_err(|error| format!("cannot start a thread: {error}"))
}

/// Returns whether the other side still reads.
fn write_line(input: &Mutex<Option<ChildStdin>>, line: &str) -> bool {
    input.lock().is_ok_and(|mut input| input.as_mut().is_some_and(|input| writeln!(input, "{line}").is_ok()))
}

/// ssh leaves a signal ignored if it starts that way. It ends with this process instead.
fn ignore_terminal_signals(command: &mut Command) {
    // SAFETY: between fork and exec, the closure only makes system calls. It installs no handler.
    unsafe {
        command.pre_exec(|| {
            for ignored in [Signal::SIGINT, Signal::SIGQUIT, Signal::SIGHUP, Signal::SIGTSTP] {
                signal(ignored, SigHandler::SigIgn)?;
            }
            Ok(set_pdeathsig(Signal::SIGTERM)?)
        });
    }
}

/// `SSH_CONNECTION` has the client's address and port, and then the server's.
fn server_address(connection: &str) -> Option<IpAddr> {
    let address = connection.split_whitespace().nth(2)?;
    address.split('%').next()?.parse().ok()
}

fn ask_password(place: &str) -> Result<String, LoginError> {
    let prompt = format!("Password for sudo on {place}: ");
    match Command::new("sh").args(["-c", READ_PASSWORD, &prompt]).output() {
        Ok(output) if output.status.success() => Ok(String::from_utf8_lossy_owned(output.stdout)),
        _ => Err(LoginError::Other("sudo needs a password there, and none was typed on a terminal".into())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_third_word_of_a_connection_is_the_servers_address() {
        assert_eq!(server_address(" 192.0.2.7 40000 192.0.2.10 22"), "192.0.2.10".parse().ok());
        assert_eq!(server_address(" fe80::7%eth0 40000 fe80::10%eth0 22"), "fe80::10".parse().ok());
        assert_eq!(server_address(""), None);
    }
}
