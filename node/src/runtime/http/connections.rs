//! The bound on a port's connections, which no single client can use up.

use std::collections::{BTreeMap, VecDeque};
use std::net::{IpAddr, Ipv6Addr};

use tokio::task::{AbortHandle, spawn_local};

/// The tasks of the open connections, oldest first. They are reset when this is dropped.
pub(super) struct Connections {
    open: VecDeque<(IpAddr, AbortHandle)>,
    limit: usize,
}

impl Connections {
    pub(super) const fn new(limit: usize) -> Self {
        Self { open: VecDeque::new(), limit }
    }

    /// Runs a connection. At the limit, the client with the most connections loses its oldest. Refusing the new one instead would
    /// let silent connections shut out everybody else, also those who share their proxy's address.
    pub(super) fn spawn(&mut self, peer: IpAddr, connection: impl Future<Output = ()> + 'static) {
        self.open.retain(|(_, task)| !task.is_finished());
        if self.open.len() >= self.limit {
            let mut counts = BTreeMap::<IpAddr, usize>::new();
            self.open.iter().for_each(|(client, _)| *counts.entry(*client).or_default() += 1);
            let most = counts.values().max();
            let oldest = self.open.iter().position(|(client, _)| counts.get(client) == most);
            if let Some((_, task)) = oldest.and_then(|at| self.open.remove(at)) {
                task.abort();
            }
        }
        self.open.push_back((client_of(peer), spawn_local(connection).abort_handle()));
    }
}

impl Drop for Connections {
    fn drop(&mut self) {
        self.open.iter().for_each(|(_, task)| task.abort());
    }
}

/// One IPv6 host can use any address of its /64.
fn client_of(peer: IpAddr) -> IpAddr {
    match peer.to_canonical() {
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64).into(),
        address @ IpAddr::V4(_) => address,
    }
}
