//! The limit of open files: raised as far as the host allows, and shared between clients and peers.
//!
//! A daemon without a free descriptor cannot save its state, connect or accept a peer. So clients get all
//! but a reserve, a quarter of the limit and `RESERVE_MAX` at most, and peers half of
//! that; files and dials have the rest.

use std::cell::Cell;
use std::io;
use std::os::fd::RawFd;
use std::time::Duration;

use nix::sys::resource::{Resource, getrlimit, rlim_t, setrlimit};
use tokio::time::Instant;

/// Enough for all that a machine lets in; a host may allow a billion, and a script that goes through
/// all that it could have open would never end.
const WANTED: rlim_t = 65_536;
/// Descriptors that clients leave alone.
const RESERVE_MAX: rlim_t = 256;
/// Shortest time between two lines about the same.
const LINE_INTERVAL: Duration = Duration::from_secs(1);

/// Which kind of program connects to a port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Caller {
    /// A client, or any program that is no node.
    Client,
    /// A node of the cluster, as far as it is known before it speaks.
    Peer,
}

/// Lets this process have as many descriptors as it may, and children of it.
///
/// # Errors
/// If the system refuses.
pub fn raise() -> io::Result<()> {
    let (soft, hard) = getrlimit(Resource::RLIMIT_NOFILE)?;
    let wanted = hard.min(WANTED);
    if soft < wanted {
        setrlimit(Resource::RLIMIT_NOFILE, wanted, hard)?;
    }
    Ok(())
}

/// Whether a stream that was just accepted takes what is kept from such callers.
#[must_use]
pub fn is_crowded(accepted: RawFd, caller: Caller) -> bool {
    // An operator may have changed it with `prlimit`.
    let limit = getrlimit(Resource::RLIMIT_NOFILE).map_or(rlim_t::MAX, |(soft, _)| soft);
    // The kernel gives the lowest that is free: all below are in use.
    rlim_t::try_from(accepted).is_ok_and(|below| below >= allowed(limit, caller))
}

/// Descriptors that may be in use when such a caller is let in.
const fn allowed(limit: rlim_t, caller: Caller) -> rlim_t {
    let reserve = if limit / 4 < RESERVE_MAX { limit / 4 } else { RESERVE_MAX };
    match caller {
        Caller::Client => limit - reserve,
        Caller::Peer => limit - reserve / 2,
    }
}

/// Limits log lines about events that a client can cause at any rate: counts them, and tells when the next
/// line is due.
#[derive(Debug)]
pub struct LogLimiter {
    every: Duration,
    said: Cell<Option<Instant>>,
    since: Cell<u64>,
}

impl Default for LogLimiter {
    fn default() -> Self {
        Self::every(LINE_INTERVAL)
    }
}

impl LogLimiter {
    /// One line in so long.
    #[must_use]
    pub const fn every(every: Duration) -> Self {
        Self { every, said: Cell::new(None), since: Cell::new(0) }
    }

    /// Counts an event. Returns the number since the last line if another line is due.
    pub fn count(&self) -> Option<u64> {
        self.since.set(self.since.get() + 1);
        let now = Instant::now();
        if self.said.get().is_some_and(|said| now.duration_since(said) < self.every) {
            return None;
        }
        self.said.set(Some(now));
        Some(self.since.take())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_leave_a_reserve_and_peers_half_of_it() {
        for (limit, clients, peers) in [(1024, 768, 896), (20_000, 19_744, 19_872), (64, 48, 56), (0, 0, 0)] {
            assert_eq!((allowed(limit, Caller::Client), allowed(limit, Caller::Peer)), (clients, peers));
        }
    }
}
