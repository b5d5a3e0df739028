//! Jobs on addresses that have a part whose failure is only logged.

use std::net::{IpAddr, SocketAddr};

use standin_core::host::{AddressError, Placed};

use crate::net::Net;

/// Removes an address and destroys its connections, so that servers do not wait for answers that cannot come.
pub(crate) async fn remove(net: &Net, placed: &Placed) -> Result<(), AddressError> {
    net.drop(placed).await?;
    if let Err(error) = net.kill_connections(placed.address).await {
        tracing::warn!(address = %placed.address, %error, "cannot reset the TCP connections of a released address");
    }
    Ok(())
}

pub(crate) async fn announce(net: &Net, interface: &str, address: IpAddr) {
    if let Err(error) = net.announce(interface, address).await {
        tracing::warn!(%address, interface, %error, "cannot announce an address");
    }
}

pub(crate) async fn tickle(net: &Net, from: SocketAddr, to: SocketAddr) {
    if let Err(error) = net.tickle(from, to).await {
        tracing::warn!(%from, %to, %error, "cannot tickle a connection");
    }
}
