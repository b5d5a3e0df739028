//! How what leases say reaches the other nodes: as datagrams, and where those do not pass by CTDB's own connections
//! too, on which one lost packet holds up all that follow.

use alloc::vec::Vec;
use core::cell::OnceCell;
use core::net::SocketAddr;

use standin_base::sorted::SortedMap;
use standin_base::time::{Duration, Instant};
use standin_leases::message::Message;

use super::super::super::keepalive::Keepalive;
use super::super::super::notice::Notice;
use super::super::super::types::{Pnn, SrvId};
use super::super::super::wire::MessageData;
use super::super::Daemon;
use super::super::between_daemons::Access;
use super::majority::Quorum;
use super::placement::member;
use super::releases::Releasing;

/// For so long counts what a node has said of the datagrams that it misses.
const WORD: Duration = Duration::from_secs(1);

/// A node of 0.8.0 may send each heartbeat in both versions. After so many of version 1 in a row, loss is an unlikely reason
/// why the others are missing, and after so many it is none.
const OBSOLETE_SUSPECTED: u32 = 3;
const OBSOLETE_CERTAIN: u32 = 40;

/// Room for a heartbeat with short lists.
const USUAL_BYTES: usize = 320;

/// Where datagrams do not pass.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(in super::super) struct LeasePaths {
    /// Since when none has come from nodes that are connected, and whether that was logged.
    silent: SortedMap<Pnn, (Instant, bool)>,
    /// When each node last said that it misses ours.
    missed: SortedMap<Pnn, Instant>,
    /// How many heartbeats of version 1 each node has sent since its last message that could be decoded.
    obsolete_heartbeats: SortedMap<Pnn, u32>,
}

impl LeasePaths {
    /// A datagram has come.
    pub(in super::super) fn heard(&mut self, from: Pnn) {
        self.silent.remove(&from);
    }

    /// The nodes that are connected, and whose datagrams do not arrive.
    pub(in super::super) fn unheard(&self) -> impl Iterator<Item = Pnn> {
        self.silent.iter().filter(|(_, (_, logged))| *logged).map(|(pnn, _)| *pnn)
    }

    /// A message of a node has been decoded.
    pub(super) fn decoded(&mut self, from: Pnn) {
        self.obsolete_heartbeats.remove(&from);
    }

    /// Counts a heartbeat of version 1. Returns true once, when it is certain that its sender is of an obsolete release.
    pub(super) fn count_obsolete(&mut self, from: Pnn) -> bool {
        let count = self.obsolete_heartbeats.entry(from).or_default();
        *count = count.saturating_add(1);
        *count == OBSOLETE_CERTAIN
    }

    /// Whether a node is probably of an obsolete release, so that the leases know nothing of what it serves.
    pub(super) fn seems_obsolete(&self, pnn: Pnn) -> bool {
        self.obsolete_heartbeats.get(&pnn).is_some_and(|count| *count >= OBSOLETE_SUSPECTED)
    }

    /// A node says whether it misses ours.
    pub(in super::super) fn told(&mut self, now: Instant, from: Pnn, misses: bool) {
        if misses {
            self.missed.insert(from, now);
        } else {
            self.missed.remove(&from);
        }
    }
}

impl Daemon {
    /// Where another node receives datagrams.
    pub(in super::super) fn lease_peer(&self, pnn: Pnn) -> Option<SocketAddr> {
        let address = self.state.address(pnn).filter(|_| !self.state.is_me(pnn))?;
        Some(SocketAddr::new(address, self.config.port))
    }
}

impl Quorum {
    /// Encodes a message of this node.
    pub(super) fn datagram(&self, me: Pnn, message: &Message) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(USUAL_BYTES);
        message.encode(member(me), self.voters, &mut bytes);
        bytes
    }

    /// Sends what leases say to each of these nodes.
    pub(super) fn send(&self, via: &mut Access<'_>, message: &Message, to: impl Fn(Pnn) -> bool) {
        let (now, out, daemon) = (via.now, &mut *via.out, &mut *via.daemon);
        let Some(timing) = daemon.rules.timing() else { return };
        // Before a lease ends for want of datagrams.
        let soon = Duration(timing.lease.0 / 2);
        let me = daemon.state.own();
        // Lists may be long, so they are encoded only once.
        let whole = OnceCell::new();
        let short = message.without_lists();
        let is_heartbeat = matches!(message, Message::Heartbeat { .. });
        let releasing =
            if is_heartbeat { Releasing::encode(&daemon.pending_releases().collect()) } else { Vec::new() };
        for pnn in daemon.state.all().filter(|pnn| to(*pnn)) {
            let Some(peer) = daemon.lease_peer(pnn) else { continue };
            let mut bytes = match &short {
                None => self.datagram(me, message),
                Some((digest, short)) if self.leases.knows_lists(now, member(pnn), *digest) => {
                    self.datagram(me, short)
                }
                Some(_) => whole.get_or_init(|| self.datagram(me, message)).clone(),
            };
            bytes.extend(&releasing);
            let misses = self.paths.silent.get(&pnn).is_some_and(|(since, _)| now.since(*since) >= soon);
            let is_missed = self.paths.missed.get(&pnn).is_some_and(|at| now.since(*at) < WORD);
            if misses || is_missed {
                let data = [&[u8::from(misses)], &*bytes].concat();
                daemon.tell(out, pnn, &MessageData::Raw { srvid: SrvId::LEASES, data });
            }
            out.send_datagram(peer, bytes);
        }
    }

    /// Notes the nodes that are connected while none of their datagrams comes, and names them after a while.
    pub(super) fn look_for_silent(&mut self, via: &mut Access<'_>) {
        let (now, Daemon { state, config, keepalive, lease_announcements, .. }) = (via.now, &*via.daemon);
        for pnn in state.all().filter(|pnn| !state.is_me(*pnn)) {
            if !state.is_connected(pnn) || !lease_announcements.knows_leases(pnn) {
                self.paths.silent.remove(&pnn);
                continue;
            }
            let (since, logged) = self.paths.silent.entry(pnn).or_insert((now, false));
            // What is noted of a node is at most one interval old: it has spoken since.
            let speaks = now.since(*since) > Keepalive::interval(config) && keepalive.has_heard(pnn);
            if speaks
                && !core::mem::replace(logged, true)
                && let Some(at) = via.daemon.lease_peer(pnn)
            {
                via.out.notice(Notice::HeartbeatsMissing { pnn, at });
            }
        }
    }
}
