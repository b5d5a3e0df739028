//! The operator's end of an ordinary command with `--host`: it prints for the node, and asks the node's questions.

use std::ffi::OsString;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use standin_recording::file::SIZE_MAX;

use super::protocol::{CONFIRMED, Channel, Event, FLAG, GREETING, Opening};
use super::{Destination, Draft, Login, LoginError, Program, SILENCE_MAX};
use crate::command::failure::{Failure, Outcome};
use crate::command::terminal::{self, Screen};
use crate::command::{table, wrap};
use crate::os::privileges;

/// A command that is running on a node.
pub(crate) struct Call<'a> {
    destination: &'a Destination,
    login: Login,
}

/// What a [`Call`] leaves to its user.
enum Progress {
    Delivered(Vec<u8>),
    Ended(u8),
}

impl<'a> Call<'a> {
    /// Starts the node's `standin` with these arguments. `file` is the configuration on this machine that they name.
    pub(crate) fn start(
        destination: &'a Destination,
        arguments: &[OsString],
        file: Option<&Path>,
    ) -> Outcome<Self> {
        Self::open(destination, arguments, file.map(Draft::read), &mut None)
            .map_err(|error| error.at(destination))
    }

    pub(super) fn open(
        destination: &'a Destination,
        arguments: &[OsString],
        draft: Option<Draft>,
        password: &mut Option<String>,
    ) -> Result<Self, LoginError> {
        privileges::forbid_core_dumps();
        let arguments = [&[FLAG.into()], arguments].concat();
        let program = Program {
            arguments: &arguments,
            greeting: GREETING,
            shares_password: false,
            survives_ctrl_c: false,
        };
        let login = Login::open(Some(destination), &program, password)?;

        let opening = Opening {
            destination: destination.to_string(),
            arrived_at: login.address(),
            screen: Screen::current(),
            draft,
        };
        login.send(&serde_json::to_string(&opening).expect("it has no map"));
        login.keep_alive().map_err(LoginError::Other)?;
        Ok(Self { destination, login })
    }

    /// Waits for the next data that the command [delivers](super::caller::Caller::deliver).
    pub(crate) fn delivery(&self) -> Outcome<Vec<u8>> {
        match self.follow()? {
            Progress::Delivered(bytes) => Ok(bytes),
            Progress::Ended(_) => Err(self.misunderstanding()),
        }
    }

    /// Waits for the command's end, and returns its exit status.
    pub(crate) fn finish(mut self) -> Outcome {
        match self.follow()? {
            Progress::Delivered(_) => Err(self.misunderstanding()),
            Progress::Ended(status) => {
                self.login.wait();
                Ok(status)
            }
        }
    }

    /// The node answers each keepalive, because ssh does not notice a silent loss on a connection that it shares.
    fn follow(&self) -> Outcome<Progress> {
        let mut delivery = Vec::new();
        while let Ok(line) = self.login.lines().recv_timeout(SILENCE_MAX) {
            if line.is_empty() {
                continue;
            }
            if !line.starts_with('{') && !line.starts_with('"') {
                // sudo or a crash has written to standard error.
                table::aside(&wrap::printable(&line));
                continue;
            }

            // Only the last line can be incomplete.
            let Ok(event) = serde_json::from_str(&line) else { break };
            match event {
                Event::Bytes(channel, encoded) => {
                    let bytes = STANDARD.decode(encoded).map_err(|_| self.misunderstanding())?;
                    match channel {
                        Channel::Stdout => table::relay_output(&bytes),
                        Channel::Stderr => table::relay_errors(&bytes),
                        Channel::Delivery if delivery.len() + bytes.len() <= SIZE_MAX => {
                            delivery.extend(bytes);
                        }
                        Channel::Delivery => return Err(self.misunderstanding()),
                    }
                }
                Event::Confirm { question, refused } => {
                    terminal::confirm(&question, &refused)?;
                    self.login.send(CONFIRMED);
                }
                Event::Delivered => return Ok(Progress::Delivered(delivery)),
                Event::Ended(status) => return Ok(Progress::Ended(status)),
                Event::Failed { status, what } => return Err(Failure { status, what }),
            }
        }
        Err(lost_connection(self.destination))
    }

    fn misunderstanding(&self) -> Failure {
        LoginError::OtherRelease.at(self.destination)
    }
}

impl Drop for Call<'_> {
    /// ssh may not have noticed that its connection is lost.
    fn drop(&mut self) {
        self.login.kill();
    }
}

pub(super) fn lost_connection(destination: &Destination) -> Failure {
    Failure::no_login(format!(
        "{destination}: the connection was lost before the command had ended, so its result is unknown"
    ))
}
