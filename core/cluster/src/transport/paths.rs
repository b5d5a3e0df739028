//! The heartbeat paths to other nodes: which there are, which work, and which copy of a message is the first.
//!
//! Path *n* between two nodes joins the *n*th address of each. Every message travels on all paths, so nothing has to
//! switch over when one fails. Peers with a single path have no state here.
//!
//! Addresses beyond the first come from each node's own file, and are in no message or stored list. A node that the
//! file no longer names keeps its paths until it has been removed.
//!
//! - Each datagram is sent on every path. An additional address accepts datagrams only from the other ends of its
//!   paths. The receiver drops a datagram that equals one of the peer's last 64 and has come another way.
//! - With a key each copy is sealed separately, but in one session between the two identities, so all paths share a
//!   replay window.
//! - Each path has its own streams. Every message but a lease datagram is wrapped in a numbered *copy*, and written to
//!   all of them.
//! - A path is down after 1 s without a lease message, while another delivers. The node then resets that path's
//!   streams, and lists the path in its details.

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::machine::DatagramPath;
use standin_base::sorted::SortedMap;
use standin_base::time::{Duration, Instant};

use super::datagram::digest;
use crate::api::config::{Config, PATHS_MAX};

/// A path is down when it has been silent for this long while another has delivered.
const DOWN_AFTER: Duration = Duration::from_secs(1);
/// A silence of all paths that lasts this long is the peer's, and counts against none of them.
const PEER_SILENCE: Duration = Duration::from_millis(500);
/// How many messages of a peer are remembered. A copy that comes later is handled again, which the leases tolerate.
const REMEMBERED: usize = 64;

/// One path to a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Path {
    pub(crate) local: IpAddr,
    pub(crate) remote: IpAddr,
    pub(crate) down: bool,
    /// When a message last arrived on it, or else when the wait for one began.
    heard: Instant,
}

#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct PeerPaths {
    /// The first joins the two nodes' identities.
    paths: Vec<Path>,
    /// The digests of the latest messages, each with a bit for every path and transport that has delivered it.
    recent: VecDeque<(u64, u8)>,
}

const _: () = assert!(PATHS_MAX * 2 <= u8::BITS as usize);

/// The paths to all nodes that have more than one.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Paths {
    peers: SortedMap<IpAddr, PeerPaths>,
    /// All but the first of each peer, ordered by `remote`.
    additional: Vec<DatagramPath>,
}

impl Paths {
    /// Follows the file. `members` are the nodes of the committed list: one that the file no longer names keeps its paths
    /// until it has been removed.
    pub(crate) fn configure(&mut self, now: Instant, own: IpAddr, config: &Config, members: &[IpAddr]) {
        let before = core::mem::take(&mut self.peers);
        let is_leaving = |node: IpAddr| members.contains(&node) && !config.nodes.contains(&node);
        for (node, known) in before.iter().filter(|(node, _)| is_leaving(**node) || is_leaving(own)) {
            // The file may have given one of its addresses to its successor.
            let is_reused = |path: &Path| {
                let mut others = config.additional_addresses.iter().filter(|(other, _)| *other != node);
                others.any(|(_, addresses)| addresses.contains(&path.remote))
            };
            if !known.paths[1..].iter().any(is_reused) {
                self.peers.insert(*node, known.clone());
            }
        }
        for &node in config.nodes.iter().filter(|node| **node != own) {
            let known = before.get(&node).map_or(&[][..], |known| &known.paths);
            let path = |(local, remote)| {
                let same = known.iter().find(|path| (path.local, path.remote) == (local, remote));
                same.copied().unwrap_or(Path { local, remote, down: false, heard: now })
            };
            // An address by which the list still knows a node stands for that node.
            let ends = config.paths_between(own, node).filter(|(_, to)| *to == node || !members.contains(to));
            let paths: Vec<Path> = ends.map(path).collect();
            if paths.len() > 1 {
                self.peers.insert(node, PeerPaths { paths, ..PeerPaths::default() });
            }
        }
        let additional = self.peers.iter().flat_map(|(node, peer)| {
            peer.paths[1..].iter().map(|path| DatagramPath::new(path.local, path.remote, *node))
        });
        self.additional = additional.collect();
        self.additional.sort_by_key(|path| path.remote);
    }

    /// The paths to a node; none if there is only one.
    pub(crate) fn to(&self, node: IpAddr) -> &[Path] {
        self.peers.get(&node).map_or(&[], |peer| &peer.paths)
    }

    /// The paths to a node other than the first.
    pub(super) fn additional_to(&self, node: IpAddr) -> &[Path] {
        self.to(node).get(1..).unwrap_or_default()
    }

    /// The same for all nodes.
    pub(crate) fn additional(&self) -> &[DatagramPath] {
        &self.additional
    }

    /// The node that has this address.
    #[inline]
    pub(crate) fn node_at(&self, remote: IpAddr) -> IpAddr {
        let found = self.additional.binary_search_by_key(&remote, |path| path.remote);
        found.map_or(remote, |at| self.additional[at].peer)
    }

    /// A message has arrived from `remote`. Returns the paths to its node that have gone down, or come up.
    pub(crate) fn heard(&mut self, now: Instant, remote: IpAddr) -> Vec<Path> {
        let Some(peer) = self.peers.get_mut(&self.node_at(remote)) else { return Vec::new() };
        let was_silent = peer.paths.iter().all(|path| now.since(path.heard) >= PEER_SILENCE);
        let mut changed = Vec::new();
        for path in &mut peer.paths {
            if path.remote == remote || was_silent && !path.down {
                path.heard = now;
            }
            let down = now.since(path.heard) >= DOWN_AFTER;
            if core::mem::replace(&mut path.down, down) != down {
                changed.push(*path);
            }
        }
        changed
    }

    /// Whether a message from `remote` has arrived before by another path or transport. One that arrives twice the same
    /// way is a retransmission, and no copy.
    pub(crate) fn is_copy(&mut self, remote: IpAddr, by_stream: bool, message: &[u8]) -> bool {
        if self.peers.is_empty() {
            return false;
        }
        let Some(peer) = self.peers.get_mut(&self.node_at(remote)) else { return false };
        let index = peer.paths.iter().position(|path| path.remote == remote).unwrap_or_default();
        let (digest, way) = (digest(message), 1 << (2 * index + usize::from(by_stream)));
        if let Some((_, ways)) = peer.recent.iter_mut().find(|(known, _)| *known == digest) {
            let is_copy = *ways & way == 0;
            *ways = if is_copy { *ways | way } else { way };
            return is_copy;
        }
        peer.recent.truncate(REMEMBERED - 1);
        peer.recent.push_front((digest, way));
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The address of a host on a network.
    fn at(network: u8, host: u8) -> IpAddr {
        IpAddr::from([10, network, 0, host])
    }

    /// Hosts 1 and 2 have two addresses, host 3 has one.
    fn config() -> Config {
        let additional_addresses = [1, 2].map(|host| (at(0, host), [at(1, host)].into())).into();
        Config { nodes: [1, 2, 3].map(|host| at(0, host)).into(), additional_addresses, ..Config::default() }
    }

    fn paths() -> Paths {
        let mut paths = Paths::default();
        paths.configure(Instant::START, at(0, 1), &config(), &config().nodes);
        paths
    }

    #[test]
    fn a_removed_node_keeps_its_paths_until_it_has_left_the_list() {
        let (mut paths, second) = (paths(), [DatagramPath::new(at(1, 1), at(1, 2), at(0, 2))]);
        assert_eq!((paths.additional(), paths.to(at(0, 3))), (&second[..], &[][..]));
        let without = Config { nodes: [at(0, 1), at(0, 3)].into(), ..config() };
        paths.configure(Instant::START, at(0, 1), &without, &config().nodes);
        assert_eq!(paths.additional(), second);
        paths.configure(Instant::START, at(0, 1), &without, &without.nodes);
        assert_eq!(paths.additional(), []);
    }

    #[test]
    fn a_path_is_down_only_while_another_delivers() {
        let mut paths = paths();
        let mut heard = |network, millis: u64| -> Vec<_> {
            let changed = paths.heard(Instant(millis * 1_000), at(network, 2));
            changed.iter().map(|path| (path.remote, path.down)).collect()
        };
        // The peer starts late.
        for millis in (5_000..6_000).step_by(100) {
            assert_eq!(heard(1, millis), []);
        }
        assert_eq!(heard(1, 6_000), [(at(0, 2), true)]);
        assert_eq!(heard(1, 9_000), []);
        assert_eq!(heard(0, 9_100), [(at(0, 2), false)]);
    }

    #[test]
    fn a_copy_is_dropped_and_a_retransmission_is_not() {
        let mut paths = paths();
        let ways = [(0, false), (1, false), (1, true), (1, false), (0, false), (0, false)];
        let copies = ways.map(|(network, by_stream)| paths.is_copy(at(network, 2), by_stream, b"same"));
        assert_eq!(copies, [false, true, true, false, true, false]);
        assert!(!paths.is_copy(at(1, 2), false, b"other"));
    }
}
