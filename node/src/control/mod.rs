//! The server of the control protocol, which `docs/reference/control-protocol.md` specifies.
//!
//! Sockets, parsing and serialising have a thread of their own ([`server`]), so that no client delays a heartbeat. The
//! machine's thread only sees typed requests, and hands back typed responses.

pub(crate) mod lines;
mod server;
#[cfg(test)]
mod tests;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use standin_cluster::{Request, RequestId, Response};
use tokio::sync::{mpsc, oneshot, watch};

use crate::os::daemon::remove_at_exit;

/// The name of the socket that accepts every request.
pub(crate) const SOCKET: &str = "control.socket";
/// The name of the socket that accepts only requests that change nothing.
pub(crate) const READ_ONLY_SOCKET: &str = "control-read-only.socket";

/// The machine's side of the server. Dropping it closes all connections and removes the sockets.
#[derive(Debug)]
pub(crate) struct Control {
    run_dir: PathBuf,
    pending: Rc<RefCell<BTreeMap<RequestId, oneshot::Sender<Response>>>>,
    changes: watch::Sender<()>,
    _server: oneshot::Sender<()>,
}

impl Control {
    /// Listens on both sockets in `run_dir`, at first for this user alone. `submit` is called on this thread for each
    /// request, with ids that count up from 1.
    ///
    /// # Errors
    /// If a socket cannot be opened, or another daemon listens on it.
    ///
    /// # Panics
    /// Outside of a [`tokio::task::LocalSet`].
    pub(crate) fn open(run_dir: &Path, submit: impl Fn(RequestId, Request) + 'static) -> io::Result<Self> {
        // Each client has at most one request in this channel.
        let (requests, mut received) = mpsc::unbounded_channel();
        let changes = watch::Sender::new(());
        let server = server::start(run_dir, server::Machine { requests, changes: changes.subscribe() })?;
        let control = Self { run_dir: run_dir.to_owned(), pending: Rc::default(), changes, _server: server };
        let pending = Rc::clone(&control.pending);
        tokio::task::spawn_local(async move {
            for id in (1..).map(RequestId) {
                let Some((request, reply)) = received.recv().await else { break };
                pending.borrow_mut().retain(|_, reply| !reply.is_closed());
                pending.borrow_mut().insert(id, reply);
                submit(id, request);
            }
        });
        Ok(control)
    }

    /// Answers a request. The response is dropped if its client no longer waits.
    pub(crate) fn respond(&self, id: RequestId, response: Response) {
        if let Some(reply) = self.take_reply(id) {
            let _ = reply.send(response);
        }
    }

    /// The channel for a request's response, to send it later.
    pub(crate) fn take_reply(&self, id: RequestId) -> Option<oneshot::Sender<Response>> {
        self.pending.borrow_mut().remove(&id)
    }

    /// Tells subscribers that the status may have changed.
    pub(crate) fn status_changed(&self) {
        self.changes.send_replace(());
    }

    /// The path of the read-only socket, for the caller to open it to `status-group`.
    pub(crate) fn read_only_socket(&self) -> PathBuf {
        self.run_dir.join(READ_ONLY_SOCKET)
    }
}

impl Drop for Control {
    fn drop(&mut self) {
        remove_at_exit([SOCKET, READ_ONLY_SOCKET].map(|name| self.run_dir.join(name)));
    }
}
