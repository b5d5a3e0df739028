//! What a guard knows besides addresses and the lease: the packet fence, and the daemon's death notice.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use socket2::{Domain, SockRef, Socket, Type};

use crate::net::connections::priority::prioritise;
use crate::net::fence::packet_fence::FenceHandle;

/// So many changes fit into one message.
const CHANGES_MAX: usize = 16;

/// The daemon keeps what the guard is to know, and sends the changes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Instructions {
    /// None unless other nodes count on the packet fence.
    pub(crate) fence: Option<FenceHandle>,
    /// For how many microseconds addresses may stay behind that fence once it has closed. Unless this is zero, the guard
    /// reads the lease's end from the fence.
    pub(crate) keep: u64,
    /// The datagrams that tell the peers of the daemon's death: by destination, the source and the bytes.
    pub(crate) notice: BTreeMap<SocketAddr, (SocketAddr, Vec<u8>)>,
    /// A file that must not outlast the notice, because it lets the next daemon serve without asking.
    pub(crate) voided_by_notice: Option<PathBuf>,
}

#[derive(Serialize, Deserialize)]
enum Change {
    Fence(Option<FenceHandle>, u64),
    Notice(SocketAddr, Option<(SocketAddr, Vec<u8>)>),
    VoidedByNotice(Option<PathBuf>),
}

impl Instructions {
    /// The messages that turn the `known` instructions into these.
    pub(in crate::net) fn changes_since(&self, known: &Self) -> Vec<Vec<u8>> {
        let mut changes = Vec::new();
        if (self.fence, self.keep) != (known.fence, known.keep) {
            changes.push(Change::Fence(self.fence, self.keep));
        }
        if self.voided_by_notice != known.voided_by_notice {
            changes.push(Change::VoidedByNotice(self.voided_by_notice.clone()));
        }
        let gone = known.notice.keys().filter(|to| !self.notice.contains_key(to));
        changes.extend(gone.map(|to| Change::Notice(*to, None)));
        let new = self.notice.iter().filter(|(to, datagram)| known.notice.get(to) != Some(datagram));
        changes.extend(new.map(|(to, datagram)| Change::Notice(*to, Some(datagram.clone()))));
        changes
            .chunks(CHANGES_MAX)
            .map(|some| serde_json::to_vec(some).expect("these are plain data"))
            .collect()
    }

    /// Applies one of those messages.
    pub(in crate::net) fn apply(&mut self, message: &[u8]) -> io::Result<()> {
        for change in serde_json::from_slice::<Vec<Change>>(message)? {
            match change {
                Change::Fence(fence, keep) => (self.fence, self.keep) = (fence, keep),
                Change::VoidedByNotice(path) => self.voided_by_notice = path,
                Change::Notice(to, Some(datagram)) => _ = self.notice.insert(to, datagram),
                Change::Notice(to, None) => _ = self.notice.remove(&to),
            }
        }
        Ok(())
    }

    /// Sends the death notice once. If it is lost, the peers wait for the lease to expire.
    pub(in crate::net) fn send_notice(&self) {
        for (to, (from, bytes)) in &self.notice {
            let _ = send(*from, *to, bytes);
        }
    }
}

/// Removes [`Instructions::voided_by_notice`] for good, if it exists.
pub(in crate::net) fn remove_voided(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        result => result.and_then(|()| File::open(path.with_file_name("."))?.sync_all()),
    }
}

/// Uses the daemon's port, which firewalls know, and frees it at once for the next daemon.
fn send(from: SocketAddr, to: SocketAddr, bytes: &[u8]) -> io::Result<()> {
    let socket = Socket::new(Domain::for_address(from), Type::DGRAM.nonblocking(), None)?;
    socket.set_reuse_port(true)?;
    socket.bind(&from.into())?;
    prioritise(&SockRef::from(&socket), from.ip());
    socket.send_to(bytes, &to.into()).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_changes_are_sent_and_they_lead_to_the_same_instructions() {
        let with = |peers: std::ops::Range<u8>, keep| {
            let at = |host| SocketAddr::from(([10, 0, 0, host], 4379));
            let notice = peers.map(|peer| (at(peer), (at(0), vec![peer; 100]))).collect();
            Instructions { fence: None, keep, notice, voided_by_notice: Some("/file".into()) }
        };
        let mut known = Instructions::default();
        for (wanted, count) in [(with(1..41, 0), 3), (with(2..42, 9), 1), (with(2..42, 9), 0)] {
            let messages = wanted.changes_since(&known);
            messages.iter().for_each(|message| known.apply(message).unwrap());
            assert_eq!((&known, messages.len()), (&wanted, count));
        }
    }
}
