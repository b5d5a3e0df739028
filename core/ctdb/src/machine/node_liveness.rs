//! Which nodes are there: links opened and lost, keepalives, death and return, and whether a node fits to us.

use core::net::SocketAddr;

use standin_base::bytes::DecodeError;
use standin_base::time::Instant;

use super::super::context::{Cx, Wake, cx};
use super::super::keepalive::{Keepalive, Tick};
use super::super::notice::{Cause, Notice, Oddity, Unanswered};
use super::super::plant::Plant;
use super::super::reported_troubles::Trouble;
use super::super::types::{NodeFlags, Pnn, RequestId};
use super::super::version_rules::Running;
use super::super::wire::{Body, Pdu};
use super::super::{node_links, wire};
use super::{Daemon, Out};

impl Daemon {
    pub(super) fn keepalive_tick(&mut self, now: Instant, out: Out<'_>) {
        self.timers.set(Wake::Keepalive, now + Keepalive::interval(&self.config));
        let itself = self.config.plants.has(Plant::KeepaliveToSelf);
        let Running { version, uptime } = self.running(now);
        let body = Body::Keepalive(wire::Keepalive { version, uptime });
        let limit = Keepalive::limit(&self.config);
        for pnn in self.state.all() {
            let peer = self.state.is_peer(pnn) || (itself && self.state.is_me(pnn));
            if !peer {
                continue;
            }
            if !self.state.is_connected(pnn) {
                let heard = self.keepalive.take_heard(pnn);
                if heard && !self.config.fixes.both_links {
                    self.node_connected(now, out, pnn);
                }
                let tunables = &self.config.tunables;
                let patience = tunables.keepalive_interval().times(tunables.keepalive_limit().into());
                if let Some((since, why)) = self.links.take_unreachable(pnn, now)
                    && let Some(address) = self.state.address(pnn)
                {
                    let at = SocketAddr::new(address, self.config.port);
                    out.notice(Notice::NodeUnreachable { pnn, at, since, why });
                }
                if self.config.fixes.redial_unanswered && self.links.is_unanswered(pnn, now, patience) {
                    self.node_dead(now, out, pnn, Cause::Silence);
                }
                continue;
            }
            match self.keepalive.tick(self.config.plants, limit, pnn) {
                Tick::Dead => {
                    self.node_dead(now, out, pnn, Cause::Silence);
                    continue;
                }
                // One silent interval is only two clocks' phase.
                Tick::Missed(missed) if missed > 1 => {
                    let limit = self.config.tunables.keepalive_limit();
                    out.notice(Notice::KeepaliveMissed { pnn, missed, limit });
                }
                Tick::Missed(_) | Tick::Alive => {}
            }
            if let Some(link) = self.links.outgoing(pnn) {
                let header = self.state.header(pnn, RequestId(0));
                let mut bytes = out.buffer();
                Pdu { header, body }.encode(&mut bytes);
                self.counters.keepalive_sent();
                out.send(link, bytes);
            }
        }
    }

    pub(super) fn running(&self, now: Instant) -> Running {
        let uptime = now.since(self.state.born).as_secs();
        Running { version: self.config.version, uptime: u32::try_from(uptime).unwrap_or(u32::MAX) }
    }

    pub(super) fn link_event(&mut self, now: Instant, out: Out<'_>, event: node_links::Event) {
        match event {
            node_links::Event::Nothing => {}
            node_links::Event::Both(pnn) => self.node_connected(now, out, pnn),
            node_links::Event::LostOut(pnn, why) => self.node_dead(now, out, pnn, Cause::LinkOut(why)),
            node_links::Event::LostIn(pnn, why) => self.node_dead(now, out, pnn, Cause::LinkIn(why)),
            node_links::Event::Stranger(from) => {
                if self.told.is_news(now, Trouble::Stranger(from)) {
                    out.notice(Notice::StrangerRefused { from });
                }
            }
            node_links::Event::Duplicate(pnn) => out.notice(Notice::DuplicateRefused { pnn }),
            node_links::Event::Unreachable(pnn, why) => out.notice(Notice::DialFailed { pnn, why }),
        }
    }

    fn node_connected(&mut self, now: Instant, out: Out<'_>, pnn: Pnn) {
        let Some(node) = self.state.node_mut(pnn) else { return };
        if !node.is_connected() {
            node.flags.remove(NodeFlags::DISCONNECTED);
            node.rejoined = node.lost.take().map(|_| now);
            self.rejoined = node.rejoined.or(self.rejoined);
            self.keepalive.forget(pnn);
            self.links.reached(pnn);
            out.notice(Notice::NodeConnected { pnn });
            self.send_announcement(now, out, pnn);
            self.changed = true;
            self.prompt();
            self.look_for_databases(now, out);
        }
    }

    /// A node's links are given up and dialled anew; if it counted as connected, it is dead.
    #[cold]
    pub(super) fn node_dead(&mut self, now: Instant, out: Out<'_>, pnn: Pnn, cause: Cause) {
        self.links.drop_peer(&mut cx!(self, now, out), pnn);
        self.forget_announcement(pnn);
        let me = self.state.is_me(pnn);
        let Some(node) = self.state.node_mut(pnn) else { return };
        if node.is_connected() && !me {
            node.flags |= NodeFlags::DISCONNECTED;
            if !self.config.plants.has(Plant::LostNodeStaysHealthy) {
                node.flags |= NodeFlags::UNHEALTHY;
            }
            node.lost = Some(now);
            self.keeper_lost(pnn);
            self.lost.push(pnn);
            self.keepalive.forget(pnn);
            out.notice(Notice::NodeDead { pnn, cause });
            if !self.config.plants.has(Plant::PendingNotFailed) {
                for lost in self.requests.take_to(pnn) {
                    self.unanswered(out, lost, Unanswered::Died);
                }
            }
            self.changed = true;
            self.prompt();
        }
        self.links.dial_again(&mut cx!(self, now, out), &self.state, pnn);
    }

    #[cold]
    pub(super) fn frame_refused(&mut self, now: Instant, out: Out<'_>, pnn: Pnn, error: DecodeError) {
        out.notice(Notice::FrameRefused { pnn, error });
        self.node_dead(now, out, pnn, Cause::BadFrame);
    }

    /// A node's packet claims to be another's: it goes by another nodes file.
    #[cold]
    pub(super) fn liar(&mut self, now: Instant, out: Out<'_>, pnn: Pnn, claims: Pnn) {
        out.notice(Notice::PacketRefused { pnn, why: Oddity::Liar { claims } });
        self.nodes_differ(now, out, pnn, Some(claims));
    }

    #[cold]
    pub(super) fn nodes_differ(&mut self, now: Instant, out: Out<'_>, pnn: Pnn, claims: Option<Pnn>) {
        if let Some(at) = self.state.address(pnn)
            && self.told.is_news(now, Trouble::OtherNodes(pnn))
        {
            out.notice(Notice::NodesDiffer { pnn, at, claims });
        }
    }
}
