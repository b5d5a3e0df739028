//! The node's end of an ordinary command with `--host`. The command runs as usual, but its output, its questions and
//! its files are those of a [`Caller`].

use std::io::{self, Write};
use std::net::IpAddr;
use std::process::exit;
use std::sync::mpsc::{Receiver, channel};
use std::sync::{Mutex, OnceLock};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::login::{read_lines, start_thread};
pub(crate) use super::protocol::Channel;
use super::protocol::{CONFIRMED, Event, GREETING, Opening};
use super::{Destination, Draft, SILENCE_MAX};
use crate::command::failure::{Failure, NO_LOGIN, Outcome, WELL};
use crate::command::terminal::Screen;

/// The most bytes in one event.
const CHUNK_MAX: usize = 48 << 10;

static CALLER: OnceLock<Caller> = OnceLock::new();

/// The `standin --host` on another machine for which this process works.
pub(crate) struct Caller {
    destination: Destination,
    arrived_at: Option<IpAddr>,
    pub(crate) screen: Screen,
    draft: Option<Draft>,
    /// Disconnected when the caller has gone.
    confirmations: Mutex<Receiver<()>>,
}

/// What a command does when its caller has gone.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum OnHangUp {
    Exit,
    /// It completes its change, but takes no question for confirmed.
    Finish,
}

/// This process's caller, if it has one.
pub(crate) fn get() -> Option<&'static Caller> {
    CALLER.get()
}

/// The caller's configuration, if the command line names a file. That path then means nothing on this host.
pub(crate) fn draft() -> Option<&'static Draft> {
    get()?.draft.as_ref()
}

/// Runs a command for the caller on the standard streams, and sends it the outcome.
pub(crate) fn serve(on_hang_up: OnHangUp, command: impl FnOnce(&Caller) -> Outcome) -> Outcome {
    // A login script may have left its last line unfinished.
    let _ = writeln!(io::stdout(), "\n{GREETING}");

    let outcome = Caller::accept(on_hang_up).and_then(|caller| command(CALLER.get_or_init(|| caller)));
    let _ = send(&match outcome {
        Ok(status) => Event::Ended(status),
        Err(Failure { status, what }) => Event::Failed { status, what },
    });
    Ok(WELL)
}

impl Caller {
    fn accept(on_hang_up: OnHangUp) -> Outcome<Self> {
        let lines = read_lines(io::stdin()).map_err(Failure::no_login)?;
        let first = lines.recv_timeout(SILENCE_MAX).unwrap_or_default();
        let Opening { destination, arrived_at, screen, draft } =
            serde_json::from_str(&first).map_err(|error| {
                Failure::no_login(format!("the node cannot read the request of `standin --host`: {error}"))
            })?;
        let destination = Destination::parse(&destination).map_err(Failure::usage)?;

        let (confirm, confirmations) = channel();
        let listen = move || {
            while let Ok(line) = lines.recv_timeout(SILENCE_MAX) {
                if line == CONFIRMED {
                    let _ = confirm.send(());
                } else {
                    // This shows the caller that the connection still works.
                    let _ = writeln!(io::stdout());
                }
            }
            if on_hang_up == OnHangUp::Exit {
                exit(NO_LOGIN.into());
            }
        };
        start_thread(listen).map_err(Failure::no_login)?;

        Ok(Self { destination, arrived_at, screen, draft, confirmations: Mutex::new(confirmations) })
    }

    /// Fails if the caller has logged in at one of these addresses.
    pub(crate) fn refuse_virtual_ip(&self, virtual_ips: impl IntoIterator<Item = IpAddr>) -> Outcome<()> {
        super::refuse_virtual_ip(&self.destination, self.arrived_at, virtual_ips)
    }

    /// Has the caller [ask its user](crate::command::terminal::confirm).
    pub(crate) fn confirm(&self, question: &str, refused: &str) -> Outcome<()> {
        let _ = send(&Event::Confirm { question: question.into(), refused: refused.into() });

        let is_confirmed = self.confirmations.lock().is_ok_and(|answers| answers.recv().is_ok());
        is_confirmed.ok_or_else(|| Failure::refused(format!("{refused}: not confirmed")))
    }

    /// Sends data that the caller [waits for](super::Call::delivery).
    pub(crate) fn deliver(&self, bytes: &[u8]) -> Outcome<()> {
        Channel::Delivery.write_all(bytes).and_then(|()| send(&Event::Delivered)).map_err(Failure::no_login)
    }
}

impl Write for Channel {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let chunk = &bytes[..bytes.len().min(CHUNK_MAX)];
        send(&Event::Bytes(*self, STANDARD.encode(chunk)))?;
        Ok(chunk.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn send(event: &Event) -> io::Result<()> {
    let line = serde_json::to_string(event)? + "\n";
    io::stdout().write_all(line.as_bytes())
}
