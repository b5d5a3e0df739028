//! What follows when heartbeat paths are configured, fail or return.

use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::sorted::SortedSet;
use standin_leases::membership::Membership;

use super::Transport;
use super::paths::Path;
use super::peers::{Peer, Peers};
use super::wire::{Details, SilentPath};
use crate::api::notice::Notice;
use crate::api::status::{NodeStatus, PathStatus, Status, Warning};
use crate::changes::Changed;
use crate::context::Context;
use crate::settings::Settings;

impl Transport {
    /// Follows the addresses of the file's `nodes`, and the committed list.
    pub(crate) fn update_paths(
        &mut self,
        cx: &mut Context<'_>,
        settings: &Settings,
        membership: &Membership,
        peers: &Peers,
    ) {
        let members: Vec<IpAddr> = membership.list().iter().map(|(_, one)| one.address).collect();
        self.paths.configure(cx.now, settings.endpoint.ip(), &settings.config, &members);
        let own: SortedSet<IpAddr> = self.paths.additional().iter().map(|path| path.local).collect();
        self.listeners.set_additional(cx, &Vec::from_iter(own));

        self.paths_revision += 1;
        let ends = |peer| {
            let additional = self.paths.additional_to(peer).iter().map(|path| (path.local, path.remote));
            (peer, [(settings.endpoint.ip(), peer)].into_iter().chain(additional).collect())
        };
        let peers = peers.iter().map(|(address, _)| ends(address));
        self.streams.set_peers(cx, &peers.collect());
    }

    /// A lease message of `node` has arrived from its address `remote`.
    pub(crate) fn path_delivered(
        &mut self,
        cx: &mut Context<'_>,
        node: IpAddr,
        remote: IpAddr,
        peers: &Peers,
    ) -> Changed {
        if self.paths.to(node).is_empty() {
            return Changed::NOTHING;
        }
        let Some(number) = peers.get(node).map(|peer| peer.member.0) else { return Changed::NOTHING };
        let mut changed = Changed::NOTHING;
        for Path { local, remote, down, .. } in self.paths.heard(cx.now, remote) {
            if down {
                cx.notice(Notice::PathDown { node: number, at: node, local, remote });
                self.streams.path_lost(cx, node, remote);
            } else {
                cx.notice(Notice::PathUp { node: number, at: node, local, remote });
                self.streams.peer_returned(cx.now, node);
            }
            changed = Changed::STATE;
        }
        changed
    }

    /// Whether heartbeats pass in both directions on a path to a running peer whose local address `is_meant`; none without
    /// such a path.
    pub(crate) fn path_works(
        &self,
        (at, peer): (IpAddr, &Peer),
        is_meant: impl Fn(IpAddr) -> bool,
        settings: &Settings,
    ) -> Option<bool> {
        let silent = peer.details.as_ref().map_or(&[][..], |(details, _)| &details.silent_paths);
        let works = |path: &Path| !path.down && silent.iter().all(|it| it.remote != path.local);
        match self.paths.to(at) {
            [] => is_meant(settings.endpoint.ip()).then_some(peer.deaf_since.is_none()),
            paths => paths.iter().filter(|path| is_meant(path.local)).map(works).max(),
        }
    }

    /// The paths on which nothing arrives, although others work.
    pub(crate) fn silent_paths(&self, peers: &Peers) -> Vec<SilentPath> {
        let of_peer = |(node, _)| {
            let down = self.paths.to(node).iter().filter(|path| path.down);
            down.map(move |path| SilentPath { node, local: path.local, remote: path.remote })
        };
        peers.iter().flat_map(of_peer).collect()
    }

    /// Adds the paths to a status, given the details of each node that is up. A path works only if both of its ends say so.
    pub(crate) fn add_paths<'a>(
        &self,
        status: &mut Status,
        details: impl Iterator<Item = (IpAddr, &'a Details)>,
        settings: &Settings,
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
                port: settings.endpoint.port(),
                nodes: [name(one)?, name(other)?],
                addresses: [one_address, other_address],
            })
        };
        let warnings: Vec<Warning> = down.iter().filter_map(warning).collect();
        status.warnings.extend(warnings);
        for node in &mut status.nodes {
            let state = |path: &Path| {
                let (near, far) = ((settings.endpoint.ip(), path.local), (node.address, path.remote));
                let up = node.up && !down.contains(&(near.min(far), near.max(far)));
                PathStatus { local: path.local, remote: path.remote, up }
            };
            node.paths = self.paths.to(node.address).iter().map(state).collect();
        }
    }
}
