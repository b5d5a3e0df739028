//! What a daemon does with the cluster's key: only nodes that have it are heard.

use std::path::PathBuf;
use std::rc::Rc;
use std::time::Instant;

use standin_core::machine::{Datagram, Machine};

use super::peers::Peers;
use super::sealed_datagrams::SealedDatagrams;
use super::{ClusterKey, Keys};
use crate::os::run_files;
use crate::runtime::streams::Handshake;
use crate::runtime::streams::noise::End;

/// Stands between a daemon and the network.
#[derive(Debug)]
pub struct KeyGuard {
    key: ClusterKey,
    /// The keys that counted when they were last looked at.
    followed: Rc<Keys>,
    /// None before this node has an address.
    datagrams: Option<SealedDatagrams>,
    peers: Peers,
    /// Where [`Peers`] are written.
    run: PathBuf,
    /// `peers` has changed since it was last taken.
    changed: bool,
}

impl KeyGuard {
    /// Goes by these keys, and by those that replace them.
    #[must_use]
    pub fn new(key: ClusterKey, run: PathBuf) -> Self {
        Self { key, followed: Rc::default(), datagrams: None, peers: Peers::default(), run, changed: false }
    }

    /// How a connection with another node begins.
    #[must_use]
    pub fn handshake(&self, end: End) -> Handshake {
        Handshake::Node(self.key.clone(), end)
    }

    /// What travels of these datagrams of a machine.
    pub(crate) fn seal(&mut self, machine: &impl Machine, datagrams: Vec<Datagram>) -> Vec<Datagram> {
        self.follow(machine);
        let (now, keys, mut out) = (Instant::now(), self.key.get(), Vec::new());
        if let Some(sessions) = &mut self.datagrams {
            datagrams.into_iter().for_each(|datagram| sessions.seal(now, &keys, datagram, &mut out));
        }
        out
    }

    /// The same for datagrams that another process may send at any later time, as this one's last. They have to be sealed
    /// again after each [session change](Self::take_session_change).
    pub(crate) fn seal_in_advance(
        &mut self,
        machine: &impl Machine,
        datagrams: Vec<Datagram>,
    ) -> Vec<Datagram> {
        self.follow(machine);
        let Some(sessions) = &mut self.datagrams else { return Vec::new() };
        datagrams.into_iter().filter_map(|datagram| sessions.seal_in_advance(datagram)).collect()
    }

    /// Whether a session for sending has begun or ended since the last call.
    pub(crate) fn take_session_change(&mut self) -> bool {
        self.datagrams.as_mut().is_some_and(SealedDatagrams::take_session_change)
    }

    /// What the sender of a datagram to a machine meant, if that is a node.
    pub(crate) fn open(
        &mut self,
        machine: &impl Machine,
        datagram: Datagram,
        answers: &mut Vec<Datagram>,
    ) -> Option<Datagram> {
        self.follow(machine);
        let (keys, peer) = (self.key.get(), datagram.peer);
        let sessions = self.datagrams.as_mut()?;
        let (node, opened) =
            (sessions.node_at(peer), sessions.open(Instant::now(), &keys, datagram, answers));
        if opened.has.is_some_and(|has| self.peers.note(node, has)) {
            self.publish();
        }
        opened.bytes.map(|bytes| Datagram { peer, bytes })
    }

    /// Takes over addresses and keys that have changed.
    fn follow(&mut self, machine: &impl Machine) {
        let Some(own) = machine.datagrams_at().map(|own| own.ip()) else { return self.datagrams = None };
        if self.datagrams.as_ref().is_none_or(|sessions| sessions.own() != own) {
            self.datagrams = Some(SealedDatagrams::new(own));
        }
        self.datagrams.iter_mut().for_each(|sessions| sessions.set_paths(machine.datagram_paths()));
        let keys = self.key.get();
        if !Rc::ptr_eq(&self.followed, &keys) {
            self.followed = Rc::clone(&keys);
            self.datagrams.iter_mut().for_each(|sessions| sessions.follow(&keys));
            self.peers = Peers { key_file: keys.file.clone(), ..Peers::default() };
            self.publish();
        }
    }

    fn publish(&mut self) {
        let (peers, run) = (self.peers.clone(), self.run.clone());
        run_files::keep("keys", vec![run.join(super::peers::NAME)], move || peers.write(&run));
        self.changed = true;
    }

    /// What is known of the nodes' keys, if that has changed since the last call.
    pub(crate) fn take_change(&mut self) -> Option<&Peers> {
        std::mem::take(&mut self.changed).then_some(&self.peers)
    }
}
