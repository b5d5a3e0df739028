//! Which nodes do not reach each other although they run, in which direction, and by which protocol.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::{Duration, Instant};

use super::Overview;
use super::view::View;
use crate::api::status::{NodeName, NodeStatus, Problem, Status, Warning};
use crate::transport::Transport;
use crate::transport::peers::Peer;

/// A daemon that has accepted a connection has sent heartbeats by then.
const ANSWERED_WITHIN: Duration = Duration::from_secs(3);

/// Senders and receivers between which nothing passes, by number.
type Unheard = BTreeSet<(u32, u32)>;

impl Overview<'_> {
    /// Whether a peer uses another list only because the cluster's cannot reach it: its file has the same nodes.
    pub(super) fn cannot_receive_list(&self, at: IpAddr, peer: &Peer, transport: &Transport) -> bool {
        peer.alone_with_file == Some(self.own.state().file) && transport.streams().is_unreachable(at)
    }

    pub(super) fn add_connectivity(
        &self,
        now: Instant,
        status: &mut Status,
        views: &[View<'_>],
        transport: &Transport,
    ) {
        let (unheard, port) = (self.unheard(), self.settings.endpoint.port());
        let voters: Vec<u32> =
            status.nodes.iter().filter(|node| node.up && node.votes).map(|node| node.number).collect();
        // A pair needs no votes.
        for node in status.nodes.iter_mut().filter(|node| node.votes && status.pair != Some(true)) {
            let others = voters.iter().filter(|other| **other != node.number);
            if others.map(|other| unheard.contains(&(*other, node.number))).min() == Some(true) {
                node.problems.insert(0, Problem::CannotVote { port });
            }
        }
        // With a key, the datagrams of a node that hears nothing cannot be opened, although they arrive.
        status
            .warnings
            .retain(|one| !matches!(one, Warning::UdpBlocked { from, to, .. } if is_cut(&unheard, from, to)));
        status.warnings.extend(cuts(status, &unheard, port));
        status.warnings.extend(blocked_streams(views, &unheard, port));
        status.warnings.extend(self.stalled_streams(views, &unheard, transport));
        status.warnings.extend(self.running_but_silent(now, status, transport));
    }

    /// Corrects the nodes that were shut down by what has been seen of them since.
    pub(super) fn review_shutdowns(&self, now: Instant, status: &mut Status, transport: &Transport) {
        for index in 0..status.nodes.len() {
            let node = &status.nodes[index];
            if node.shut_down_unix_micros.is_none() {
                continue;
            }

            // Only a pair's beacons tell a running daemon from the last replies of one that has stopped.
            let sends_beacons = status.protected.is_some()
                && node.votes
                && status.beacons.iter().any(|link| link.reaches.contains(&node.number));
            let runs_again = status.has_wrong_key(node)
                || sends_beacons
                || accepts_connections(now, node.address, transport)
                || self.is_heard_elsewhere(node.address);

            let node = &mut status.nodes[index];
            if runs_again {
                node.shut_down_unix_micros = None;
            } else {
                node.back_without_daemon = transport.streams().is_back_without_daemon(node.address);
            }
        }
    }

    /// Whether another node still hears one that is silent here.
    fn is_heard_elsewhere(&self, at: IpAddr) -> bool {
        self.peers
            .get(at)
            .is_some_and(|silent| self.peers.iter().any(|(_, peer)| peer.up && peer.still_hears(silent)))
    }

    /// One warning for each node that gets nothing of others by TCP, although connections are open and heartbeats pass.
    fn stalled_streams(&self, views: &[View<'_>], unheard: &Unheard, transport: &Transport) -> Vec<Warning> {
        let of_peers = self.peers.iter().map(|(_, peer)| (peer.member, peer.stalled_to.as_slice()));
        let reported = of_peers.chain([(self.quorum.me(), transport.stalled_streams().all())]);
        let stalled: Unheard =
            reported.flat_map(|(from, all)| all.iter().map(move |to| (from.0, to.0))).collect();
        let is_stalled = |from: &NodeName, to: &NodeName| stalled.contains(&(from.number, to.number));
        by_receiver(views, unheard, is_stalled).map(|(from, to)| Warning::TcpStalled { from, to }).collect()
    }

    /// Among the nodes that are up. Heartbeats report only on voters.
    fn unheard(&self) -> Unheard {
        let up = || self.peers.iter().map(|(_, peer)| peer).filter(|peer| peer.up);
        let votes = |peer: &Peer| self.quorum.leases().voters().contains(&peer.member);
        let mut unheard = Unheard::new();
        for to in up() {
            let missed = up().filter(|from| from.member != to.member && to.misses(from) && votes(from));
            let missed = missed.map(|from| from.member).chain(to.is_deaf().then(|| self.quorum.me()));
            unheard.extend(missed.map(|from| (from.0, to.member.0)));
        }
        unheard
    }

    /// The signs that nodes run which seem lost here.
    fn running_but_silent(&self, now: Instant, status: &Status, transport: &Transport) -> Vec<Warning> {
        let (port, streams) = (self.settings.endpoint.port(), transport.streams());
        let is_lost = |node: &&NodeStatus| node.problems == [Problem::Lost] && !status.has_wrong_key(node);
        let lost: Vec<_> = status.nodes.iter().filter(is_lost).collect();
        if lost.len() + 1 == status.nodes.len() {
            let accepts = |at: &IpAddr| accepts_connections(now, *at, transport);
            let accepting: Vec<_> = lost.iter().map(|node| node.address).filter(accepts).collect();
            // The kernel of a frozen daemon accepts connections too, and keeps those that the daemon has dialled.
            let is_blocked = accepting.len() > 1 || accepting.iter().any(|at| !streams.has_incoming(*at));
            return is_blocked.then_some(Warning::NothingArrives { port }).into_iter().collect();
        }
        let heard_elsewhere = |node: &NodeStatus| {
            let nodes = [status.node(status.this_node)?.name(), node.name()];
            self.is_heard_elsewhere(node.address).then_some(Warning::Disconnected { nodes, port })
        };
        lost.into_iter().filter_map(heard_elsewhere).collect()
    }
}

/// Whether a connection to a node has been open for so long that its heartbeats should have arrived.
fn accepts_connections(now: Instant, at: IpAddr, transport: &Transport) -> bool {
    transport.streams().open_since(at).is_some_and(|since| now.since(since) >= ANSWERED_WITHIN)
}

fn is_cut(unheard: &Unheard, one: &NodeName, other: &NodeName) -> bool {
    unheard.contains(&(one.number, other.number)) || unheard.contains(&(other.number, one.number))
}

/// One warning for each two nodes without contact, but only one in all for a node that hears no other.
fn cuts(status: &Status, unheard: &Unheard, port: u16) -> Vec<Warning> {
    let is_deaf = |node: &NodeStatus| node.problems.contains(&Problem::CannotVote { port });
    let to_deaf = |to: &NodeStatus| {
        Some(Warning::Unheard { from: status.node(status.this_node)?.name(), to: to.name(), port })
    };
    let between = |&(from, to): &(u32, u32)| {
        let nodes = [status.node(from)?.name(), status.node(to).filter(|to| !is_deaf(to))?.name()];
        match unheard.contains(&(to, from)) {
            true => (from < to).then_some(Warning::Disconnected { nodes, port }),
            false => Some(Warning::Unheard { from: nodes[0], to: nodes[1], port }),
        }
    };
    status
        .nodes
        .iter()
        .filter(|node| is_deaf(node))
        .filter_map(to_deaf)
        .chain(unheard.iter().filter_map(between))
        .collect()
}

/// One warning for each node that others cannot connect to, although heartbeats pass in both directions.
fn blocked_streams(views: &[View<'_>], unheard: &Unheard, port: u16) -> Vec<Warning> {
    let reported = views.iter().filter_map(View::details).flat_map(|details| &details.blocked_streams);
    let blocked: BTreeSet<_> = reported.map(|stream| (stream.from, stream.to)).collect();
    let is_blocked = |from: &NodeName, to: &NodeName| blocked.contains(&(from.address, to.address));
    by_receiver(views, unheard, is_blocked).map(|(from, to)| Warning::TcpBlocked { from, to, port }).collect()
}

/// Each node with the others whose stream to it `fails`, if there are any and heartbeats pass.
fn by_receiver(
    views: &[View<'_>],
    unheard: &Unheard,
    fails: impl Fn(&NodeName, &NodeName) -> bool,
) -> impl Iterator<Item = (Vec<NodeName>, NodeName)> {
    let names = || views.iter().map(|view| view.name);
    let senders = move |to: NodeName| {
        (Vec::from_iter(names().filter(|from| fails(from, &to) && !is_cut(unheard, from, &to))), to)
    };
    names().map(senders).filter(|(from, _)| !from.is_empty())
}
