//! The client of the control protocol: one line for a request, one for its response.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::time::Duration;

use standin_cluster::{Request, Response};

use super::liveness::{Answers, await_answer};
use super::{Backend, TIMEOUT, is_timeout, unreachable};
use crate::command::failure::Outcome;
use crate::control::lines::Command;

/// The timeout of a request that changes something: a little longer than the daemon's own.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(35);
const RELOAD_TIMEOUT: Duration = Duration::from_secs(85);
/// The longest response in bytes. The status of 250 nodes and 10,000 addresses has a tenth of it.
const RESPONSE_MAX: u64 = 128 << 20;

pub(super) struct Json {
    stream: BufReader<UnixStream>,
    socket: PathBuf,
    subscribed: bool,
}

impl Json {
    pub(super) fn new(stream: UnixStream, socket: PathBuf) -> Self {
        Self { stream: BufReader::new(stream), socket, subscribed: false }
    }

    /// An error shows when the response is read: a daemon that closes the connection may have said why.
    fn send(&mut self, command: &Command) {
        let _ = self.stream.get_mut().write_all(&command.encode());
    }

    fn receive(&mut self, answers: Answers, timeout: Duration) -> Outcome<Response> {
        let silent = || format!("the daemon has not answered for {} s", timeout.as_secs());
        if self.stream.buffer().is_empty() {
            let has_answered = await_answer(self.stream.get_ref(), answers, timeout);
            if !has_answered.map_err(|hung| unreachable(&self.socket, hung))? {
                return Err(unreachable(&self.socket, silent()));
            }
        }
        let mut line = Vec::new();
        let read = self.stream.get_ref().set_read_timeout(Some(timeout));
        let response =
            match read.and_then(|()| (&mut self.stream).take(RESPONSE_MAX).read_until(b'\n', &mut line)) {
                Ok(0) => Err("the daemon has closed the connection".to_owned()),
                Ok(_) => serde_json::from_slice(&line)
                    .map_err(|error| format!("cannot read the daemon's response: {error}")),
                Err(error) if is_timeout(&error) => Err(silent()),
                Err(error) => Err(format!("the daemon has closed the connection ({error})")),
            };
        response.map_err(|why| unreachable(&self.socket, why))
    }
}

impl Backend for Json {
    fn request(&mut self, request: &Request) -> Outcome<Response> {
        self.send(&Command::Request(request.clone()));
        match request.is_read_only() {
            true => self.receive(Answers::AtOnce, TIMEOUT),
            false if request.is_reload() => self.receive(Answers::Later, RELOAD_TIMEOUT),
            false => self.receive(Answers::Later, COMMAND_TIMEOUT),
        }
    }

    fn next_status(&mut self) -> Outcome<Response> {
        if std::mem::replace(&mut self.subscribed, true) {
            return self.receive(Answers::Later, TIMEOUT);
        }
        self.send(&Command::Watch);
        self.receive(Answers::AtOnce, TIMEOUT)
    }
}
