//! One login to a host, which lasts for the whole run: requests to its `standin apply-host`, and the replies.

use serde::de::DeserializeOwned;

use super::protocol::{GREETING, Request};
use crate::command::remote::{Destination, Login, LoginError, Program};

/// Dropping it ends the other side.
pub(super) struct Session {
    pub(super) login: Login,
}

impl Session {
    /// Logs in at an ssh destination, or without one on this host. `password` is the last one that was typed for sudo.
    pub(super) fn open(
        destination: Option<&Destination>,
        password: &mut Option<String>,
    ) -> Result<Self, LoginError> {
        let program = Program {
            arguments: &["apply-host".into()],
            greeting: GREETING,
            survives_ctrl_c: false,
            shares_password: true,
        };
        let login = Login::open(destination, &program, password)?;
        login.keep_alive().map_err(LoginError::Other)?;
        Ok(Self { login })
    }

    /// An error shows when the reply is read.
    pub(super) fn send(&mut self, request: &Request) {
        let line = serde_json::to_string(request).expect("a request has no map with other keys than text");
        self.login.send(&line);
    }

    /// The outer error is the session's, and the inner one is the host's refusal of the request.
    pub(super) fn receive<T: DeserializeOwned>(&self) -> Result<Result<T, String>, String> {
        while let Some(line) = self.login.next_line()? {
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
