//! Jobs on addresses that have a part whose failure is only logged.

use std::cell::Cell;
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

use nix::libc;
use standin_cluster::Connection;
use standin_core::host::{AddressError, Placed};

use crate::net::{Net, Which};

const DROP_LOG_INTERVAL: Duration = Duration::from_secs(10);

/// Removes an address and destroys its connections, so that servers do not wait for answers that cannot come. Returns these.
pub(crate) async fn remove(net: &Net, placed: &Placed) -> Result<Vec<Connection>, AddressError> {
    net.drop(placed).await?;
    Ok(destroy_connections(net, placed, Which::All).await)
}

/// Destroys the connections of an address, and returns them.
pub(crate) async fn destroy_connections(net: &Net, placed: &Placed, which: Which) -> Vec<Connection> {
    let killed = net.destroy_connections(placed, which).await;
    if let Some(error) = killed.error {
        tracing::warn!(address = %placed.address, %error, "cannot reset the TCP connections of a released address");
    }
    killed.connections
}

/// Logs an announcement that has failed. Returns true if this host's own kernel has dropped the packets; the machine repeats
/// those, so that is logged only now and then.
pub(crate) fn log_announcement(interface: &str, address: IpAddr, result: std::io::Result<()>) -> bool {
    thread_local!(static DROP_LOGGED: Cell<Option<Instant>> = const { Cell::new(None) });
    let Err(error) = result else { return false };
    let is_dropped = error.raw_os_error() == Some(libc::ENOBUFS);
    if !is_dropped {
        tracing::warn!(%address, interface, %error, "cannot announce an address");
    } else if DROP_LOGGED.get().is_none_or(|at| at.elapsed() >= DROP_LOG_INTERVAL) {
        DROP_LOGGED.set(Some(Instant::now()));
        tracing::warn!(%address, interface, "cannot announce an address: a filter or a full queue here drops the packets");
    }
    is_dropped
}

pub(crate) async fn tickle(net: &Net, from: SocketAddr, to: SocketAddr) {
    if let Err(error) = net.tickle(from, to).await {
        tracing::warn!(%from, %to, %error, "cannot tickle a connection");
    }
}
