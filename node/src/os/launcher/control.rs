//! The launcher's second socket, for requests that block: reading the configuration, and starting a guard.
//!
//! A request is one byte, and brings a socket for its answer. So the daemon chooses neither a path nor a program.

use std::ffi::OsString;
use std::io::{self, Write};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::thread;

use nix::sys::socket::MsgFlags;
use serde::Serialize;

use super::program::Program;
use super::spawn;
use crate::os::descriptors;
use crate::os::located_error::LocatedError;

/// The first message, sent before the daemon listens. It brings the main socket, and the [`Files`] of the start.
pub(super) const BEGIN: u8 = b'b';
/// Has two answers: the [`Files`], and their number once they are parsed. The daemon parses them meanwhile.
pub(super) const LOAD: u8 = b'l';
pub(super) const GUARD: u8 = b'g';

/// The paths and contents of a configuration's files, the main one first.
pub(crate) type Files = Vec<(OsString, Vec<u8>)>;

/// What a launcher may run for its daemon, which it does not trust.
pub(crate) trait Policy: Send + Sync {
    /// Reads the configuration. Blocks.
    fn read(&self) -> Result<Files, LocatedError>;
    /// Permits the commands of these files, until that number is settled.
    fn propose(&self, number: u64, files: Files) -> Result<(), LocatedError>;
    /// Keeps or forgets those commands.
    fn settle(&self, number: u64, is_activated: bool);
    /// Fails with the reason if a program must not run.
    fn check(&self, program: &Program) -> Result<(), String>;
    /// The command line that makes this program a guard.
    fn guard(&self) -> &[&str];
}

/// Waits for a request on standard input. None once the daemon is gone.
pub(super) fn next_request() -> Option<(u8, Vec<OwnedFd>)> {
    let mut kind = [0];
    let (length, attached) = descriptors::receive(&io::stdin(), &mut kind, MsgFlags::empty()).ok()?;
    (length > 0).then_some((kind[0], attached))
}

/// After a failure the daemon finds the request's socket closed.
pub(super) fn serve(policy: &Arc<dyn Policy>) {
    for (number, (kind, mut attached)) in (0..).zip(std::iter::from_fn(next_request)) {
        match (kind, attached.pop()) {
            (GUARD, Some(socket)) => drop(spawn::sibling(policy.guard(), &socket)),
            (LOAD, Some(socket)) => {
                let policy = Arc::clone(policy);
                let _ = thread::Builder::new().spawn(move || load(&*policy, number, &socket.into()));
            }
            _ => {}
        }
    }
}

fn load(policy: &dyn Policy, number: u64, socket: &UnixStream) -> io::Result<()> {
    let files = policy.read();
    write_json(socket, &files)?;
    let proposed = files.and_then(|files| policy.propose(number, files));
    write_json(socket, &proposed.map(|()| number)).inspect_err(|_| policy.settle(number, false))
}

pub(super) fn write_json(mut to: impl Write, message: &impl Serialize) -> io::Result<()> {
    to.write_all(&serde_json::to_vec(message)?)
}
