//! What the kernel knows of TCP data that does not arrive.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::os::fd::RawFd;

use nix::libc;

use super::fd_limit::LogLimiter;

/// After so many retransmissions, which take three seconds, a packet counts as one that never arrives.
const SWALLOWED_AFTER: u8 = 4;
/// One more, which takes twice as long, before the status says so: a lossy link should not get that far.
const STALLED_AFTER: u8 = 5;
/// A retransmission that is younger than this may yet be answered.
const ANSWER_MS: u32 = 500;

thread_local! {
    /// Connections on which large packets do not arrive.
    static SWALLOWED: LogLimiter = const { LogLimiter::every(std::time::Duration::from_secs(600)) };
    /// The sockets of all [`Dialled`] connections.
    static DIALLED: RefCell<BTreeMap<RawFd, SocketAddr>> = const { RefCell::new(BTreeMap::new()) };
}

/// Has a connection examined by [`stalled`] for as long as this value lives, which must not be longer than its socket.
#[derive(Debug)]
pub(super) struct Dialled(RawFd);

impl Dialled {
    pub(super) fn new(socket: RawFd, to: SocketAddr) -> Self {
        DIALLED.with_borrow_mut(|all| all.insert(socket, to));
        Self(socket)
    }
}

impl Drop for Dialled {
    fn drop(&mut self) {
        let _ = DIALLED.try_with(|all| all.borrow_mut().remove(&self.0));
    }
}

/// The peers of this thread's dialled connections that have not acknowledged data for seconds, each with the number of attempts.
pub(crate) fn stalled() -> Vec<(SocketAddr, u8)> {
    let attempts = |(&socket, &to): (&RawFd, &SocketAddr)| {
        let info = tcp_info(socket)?;
        warn_if_swallowed(&info, to);
        let retransmissions =
            info.tcpi_retransmits.saturating_sub((info.tcpi_last_data_sent < ANSWER_MS).into());
        // Data that the host's own firewall drops counts as unsent, and the kernel sends probes instead.
        let attempts = retransmissions.max(info.tcpi_probes.saturating_sub(1));
        (attempts >= STALLED_AFTER).then_some((to, attempts))
    };
    DIALLED.with_borrow(|all| all.iter().filter_map(attempts).collect())
}

/// Names the peer, now and then, if it gets small packets and no large ones.
pub(super) fn warn_of_swallowed(socket: RawFd, peer: SocketAddr) {
    tcp_info(socket).iter().for_each(|info| warn_if_swallowed(info, peer));
}

/// Such a peer acknowledges what comes behind a packet that it does not get, however often that is sent.
fn warn_if_swallowed(info: &libc::tcp_info, peer: SocketAddr) {
    if info.tcpi_sacked > 0
        && info.tcpi_retransmits >= SWALLOWED_AFTER
        && SWALLOWED.with(LogLimiter::count).is_some()
    {
        tracing::warn!(
            "{peer}: small packets arrive there, large ones do not; most likely the MTU of a switch or tunnel \
             on the way is less than that of this host's interface"
        );
    }
}

fn tcp_info(socket: RawFd) -> Option<libc::tcp_info> {
    // SAFETY: plain numbers, for which zero is a value.
    let mut info: libc::tcp_info = unsafe { std::mem::zeroed() };
    let mut length = size_of::<libc::tcp_info>() as libc::socklen_t;
    // SAFETY: the kernel writes at most `length` bytes, which `info` has.
    let result = unsafe {
        libc::getsockopt(socket, libc::IPPROTO_TCP, libc::TCP_INFO, (&raw mut info).cast(), &raw mut length)
    };
    (result == 0).then_some(info)
}
