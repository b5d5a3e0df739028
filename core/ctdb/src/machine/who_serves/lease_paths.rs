//! How what leases say reaches the other nodes: as datagrams, and where those do not pass by CTDB's own connections
//! too, on which one lost packet holds up all that follow.

use alloc::vec::Vec;
use core::cell::OnceCell;
use core::net::SocketAddr;

use standin_base::sorted::SortedMap;
use standin_base::time::{Duration, Instant};
use standin_leases::message::{Envelope, Message, Report, VERSION};

use super::super::super::keepalive::Keepalive;
use super::super::super::notice::Notice;
use super::super::super::types::{Pnn, SrvId};
use super::super::super::wire::MessageData;
use super::super::Daemon;
use super::super::between_daemons::Access;
use super::majority::Quorum;
use super::placement::member;

/// For so long counts what a node has said of the datagrams that it misses.
const WORD: Duration = Duration::from_secs(1);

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
    /// Nodes that know version 2 of what leases say, and the life that has said so; none of one that speaks version 1.
    versions: SortedMap<Pnn, Option<u64>>,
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

    /// Whether to take what a node says. A node says all by both versions until it knows that others know version 2.
    pub(in super::super) fn takes(&mut self, from: Pnn, said: &Envelope) -> bool {
        let Message::Heartbeat { report, .. } = &said.message else {
            return said.version == VERSION || !self.knows_version_2(from);
        };
        let known = self.versions.entry(from).or_default();
        if said.version == VERSION {
            *known = Some(report.life);
            return true;
        }
        // The node may have been started as an older one.
        *known = known.filter(|life| *life >= report.life);
        known.is_none()
    }

    /// Whether a node has said something by version 2.
    fn knows_version_2(&self, pnn: Pnn) -> bool {
        self.versions.get(&pnn).is_some_and(Option::is_some)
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
    /// What this node says, as it travels to nodes that know version 2.
    pub(super) fn datagram(&self, me: Pnn, message: &Message) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(USUAL_BYTES);
        message.encode(member(me), self.voters, &mut bytes);
        bytes
    }

    /// What this node says, as it travels to nodes that may know version 1 only.
    pub(super) fn old_datagram(&self, me: Pnn, message: &Message) -> Vec<u8> {
        let mut old = Vec::with_capacity(USUAL_BYTES);
        if let Message::Heartbeat { number, asks, term, report, shuns } = message
            && report.lists.is_none()
        {
            let report = Report { lists: Some(self.leases.lists()), ..report.clone() };
            let whole =
                Message::Heartbeat { number: *number, asks: *asks, term: *term, report, shuns: *shuns };
            whole.encode_version_1(member(me), self.voters, &mut old);
        } else {
            message.encode_version_1(member(me), self.voters, &mut old);
        }
        old
    }

    /// Sends what leases say to each of these nodes.
    pub(super) fn send(&self, via: &mut Access<'_>, message: &Message, to: impl Fn(Pnn) -> bool) {
        let (now, out, daemon) = (via.now, &mut *via.out, &mut *via.daemon);
        let Some(timing) = daemon.rules.timing() else { return };
        // Before a lease ends for want of datagrams.
        let soon = Duration(timing.lease.0 / 2);
        let me = daemon.state.own();
        // Lists may be long, and old nodes are rare.
        let (whole, old) = (OnceCell::new(), OnceCell::new());
        let short = message.without_lists();
        for pnn in daemon.state.all().filter(|pnn| to(*pnn)) {
            let Some(peer) = daemon.lease_peer(pnn) else { continue };
            let new = || match &short {
                None => self.datagram(me, message),
                Some((digest, short)) if self.leases.knows_lists(now, member(pnn), *digest) => {
                    self.datagram(me, short)
                }
                Some(_) => whole.get_or_init(|| self.datagram(me, message)).clone(),
            };
            let both = [
                (!daemon.config.leases_version_1).then(new),
                (!self.paths.knows_version_2(pnn) && message.has_version_1())
                    .then(|| old.get_or_init(|| self.old_datagram(me, message)).clone()),
            ];
            let misses = self.paths.silent.get(&pnn).is_some_and(|(since, _)| now.since(*since) >= soon);
            let is_missed = self.paths.missed.get(&pnn).is_some_and(|at| now.since(*at) < WORD);
            for bytes in both.into_iter().flatten() {
                if misses || is_missed {
                    let data = [&[u8::from(misses)], &*bytes].concat();
                    daemon.tell(out, pnn, &MessageData::Raw { srvid: SrvId::LEASES, data });
                }
                out.send_datagram(peer, bytes);
            }
        }
    }

    /// Notes the nodes that are connected while none of their datagrams comes, and names them after a while.
    pub(super) fn look_for_silent(&mut self, via: &mut Access<'_>) {
        let (now, Daemon { state, config, keepalive, lease_words, .. }) = (via.now, &*via.daemon);
        for pnn in state.all().filter(|pnn| !state.is_me(*pnn)) {
            if !state.is_connected(pnn) || !lease_words.knows_leases(pnn) {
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
