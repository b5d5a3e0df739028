//! Commands that need nothing from the operator's machine. They also work on a node with release 0.8.0, which has no
//! [`FLAG`](super::protocol::FLAG).

use std::ffi::OsString;
use std::io::{self, IsTerminal as _};
use std::net::IpAddr;
use std::path::Path;
use std::process::Stdio;

use serde::Deserialize;

use super::call::lost_connection;
use super::login::SSH_FAILED;
use super::ssh::{self, Streams};
use super::{Call, Destination, Login, LoginError, daemon_flags, own_arguments, refuse_virtual_ip};
use crate::command::failure::{NO_DAEMON, Outcome};

/// What a command does to the cluster.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Effect {
    Reads,
    /// An address may move afterwards.
    Changes,
}

/// The output of `standin addresses --json`.
#[derive(Deserialize)]
struct Addresses {
    addresses: Vec<Address>,
}

#[derive(Deserialize)]
struct Address {
    address: IpAddr,
}

/// Runs this process's command on a node, and returns its exit status.
pub(crate) fn forward(destination: &Destination, effect: Effect, socket: Option<&Path>) -> Outcome {
    let arguments = own_arguments();
    let mut password = None;
    let streams = match Call::open(destination, &arguments, None, &mut password) {
        Ok(call) => return call.finish(),
        Err(LoginError::UnknownCommand) if has_terminal() => Streams::Terminal,
        Err(LoginError::UnknownCommand) if password.is_none() => Streams::Separate,
        Err(error) => return Err(error.at(destination)),
    };

    if effect == Effect::Changes {
        refuse_listed_address(destination, socket, &mut password)?;
    }
    run_plainly(destination, &arguments, streams)
}

/// Whether all standard streams are a terminal.
pub(crate) fn has_terminal() -> bool {
    io::stdin().is_terminal() && io::stdout().is_terminal() && io::stderr().is_terminal()
}

/// Fails if the destination is a virtual IP. A later release checks that by itself.
fn refuse_listed_address(
    destination: &Destination,
    socket: Option<&Path>,
    password: &mut Option<String>,
) -> Outcome<()> {
    let arguments = [vec!["addresses".into(), "--json".into()], daemon_flags(socket)].concat();
    let command = ssh::remote(destination, &arguments, Streams::Merged);
    let mut login = Login::spawn(command).map_err(|error| error.at(destination))?;

    let listed: Addresses = match login.await_line("{\"addresses\"", destination.as_str(), password) {
        Ok(line) => serde_json::from_str(&line).map_err(|_| LoginError::OtherRelease.at(destination))?,
        // Without a daemon, the host has no virtual IP.
        Err(LoginError::Sudo(_) | LoginError::NeedsTerminal(_)) if login.wait() == Some(NO_DAEMON.into()) => {
            return Ok(());
        }
        Err(error) => return Err(error.at(destination)),
    };
    refuse_virtual_ip(destination, login.address(), listed.addresses.iter().map(|entry| entry.address))
}

/// sudo has just run the node's `standin`, so the exit status is not sudo's.
fn run_plainly(destination: &Destination, arguments: &[OsString], streams: Streams) -> Outcome {
    let mut command = ssh::remote(destination, arguments, streams);
    if streams != Streams::Terminal {
        command.stdin(Stdio::null());
    }

    let ended =
        command.status().map_err(|error| LoginError::not_started(&command, &error).at(destination))?;
    let status = ended.code().filter(|status| *status != SSH_FAILED);
    status.and_then(|status| u8::try_from(status).ok()).ok_or_else(|| lost_connection(destination))
}
