//! What follows when heartbeat paths are configured, fail or return.

use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::machine::DatagramPath;
use standin_base::sorted::SortedSet;

use super::Node;
use crate::context::Context;
use crate::notice::Notice;
use crate::paths::Path;
use crate::status::{NodeStatus, PathStatus, Status, Warning};
use crate::wire::{Details, SilentPath};

impl Node {
    /// Follows the addresses of the file's `nodes`, and the committed list.
    pub(super) fn update_paths(&mut self, cx: &mut Context<'_>) {
        let members: Vec<IpAddr> = self.quorum.membership.list().iter().map(|(_, one)| one.address).collect();
        self.paths.configure(cx.now, self.endpoint.ip(), &self.config, &members);
        let own: SortedSet<IpAddr> = self.paths.additional().iter().map(|path| path.local).collect();
        self.listeners.set_additional(cx, &Vec::from_iter(own));
        self.update_streams(cx);
    }

    pub(crate) fn additional_paths(&self) -> &[DatagramPath] {
        self.paths.additional()
    }

    /// A lease message of `node` has arrived from its address `remote`.
    pub(super) fn path_delivered(&mut self, cx: &mut Context<'_>, node: IpAddr, remote: IpAddr) {
        if self.paths.to(node).is_empty() {
            return;
        }
        let Some(number) = self.peers.get(node).map(|peer| peer.member.0) else { return };
        for Path { local, remote, down, .. } in self.paths.heard(cx.now, remote) {
            if down {
                cx.notice(Notice::PathDown { node: number, at: node, local, remote });
                self.streams.path_lost(cx, node, remote);
            } else {
                cx.notice(Notice::PathUp { node: number, at: node, local, remote });
                self.streams.peer_returned(cx.now, node);
            }
            self.own.mark();
        }
    }

    /// The paths on which nothing arrives, although others work.
    pub(super) fn silent_paths(&self) -> Vec<SilentPath> {
        let of_peer = |(node, _)| {
            let down = self.paths.to(node).iter().filter(|path| path.down);
            down.map(move |path| SilentPath { node, local: path.local, remote: path.remote })
        };
        self.peers.iter().flat_map(of_peer).collect()
    }

    /// Adds the paths to a status, given the details of each node that is up. A path works only if both of its ends say so.
    pub(super) fn add_paths<'a>(
        &self,
        status: &mut Status,
        details: impl Iterator<Item = (IpAddr, &'a Details)>,
    ) {
        let name =
            |address| status.nodes.iter().find(|one| one.up && one.address == address).map(NodeStatus::name);
        // Each path once, the lower identity first.
        let mut down = SortedSet::new();
        for (reporter, details) in details {
            for path in &details.silent_paths {
                let (near, far) = ((reporter, path.local), (path.node, path.remote));
                down.insert((near.min(far), near.max(far)));
            }
        }
        let warning = |&((one, one_address), (other, other_address)): &_| {
            Some(Warning::PathDown {
                port: self.endpoint.port(),
                nodes: [name(one)?, name(other)?],
                addresses: [one_address, other_address],
            })
        };
        let warnings: Vec<Warning> = down.iter().filter_map(warning).collect();
        status.warnings.extend(warnings);
        for node in &mut status.nodes {
            let state = |path: &Path| {
                let (near, far) = ((self.endpoint.ip(), path.local), (node.address, path.remote));
                let up = node.up && !down.contains(&(near.min(far), near.max(far)));
                PathStatus { local: path.local, remote: path.remote, up }
            };
            node.paths = self.paths.to(node.address).iter().map(state).collect();
        }
    }
}
