//! How messages and silence change what is known of a peer.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::net::{IpAddr, SocketAddr};

use standin_base::time::{Duration, Instant};
use standin_leases::lists::Lists;
use standin_leases::message::{Message, Report};
use standin_leases::timing::peer_silence;
use standin_leases::{Leases, Member, Members};

use super::heartbeat::{Advertised, NodeState, Trailer};
use super::hook_progress::HookProgress;
use super::obsolete::{Sign, Signs};
use super::peers::{Peer, Peers, Update};
use super::wire::{AddressSerial, Details};
use crate::api::notice::Notice;
use crate::changes::Changed;
use crate::context::Context;

/// What [`Peers::find_silent`] has found.
pub(crate) struct Silence {
    /// The peers that are down now, each with whether it has stopped gracefully, and its last lists.
    pub(crate) lost: Vec<(IpAddr, Member, bool, Arc<Lists>)>,
    /// When the next peer counts as lost unless it is heard again.
    pub(crate) next_timeout: Instant,
    pub(crate) changed: Changed,
}

impl Peers {
    /// Whether a message is a heartbeat that is known to be stale. Nothing may act on its claims and offers.
    pub(crate) fn is_stale_heartbeat(
        &mut self,
        now: Instant,
        from: IpAddr,
        message: &Message,
        trailer: Option<Trailer>,
    ) -> bool {
        let Message::Heartbeat { report, .. } = message else { return false };
        self.get_mut(from).is_some_and(|peer| peer.is_stale(now, report.incarnation, trailer))
    }

    /// Takes in a heartbeat, unless it is outdated.
    pub(crate) fn accept_heartbeat(
        &mut self,
        now: Instant,
        at: IpAddr,
        number: u64,
        report: &Report,
        fields: &[u8],
    ) -> Option<(&Peer, Update, Changed)> {
        let peer = self.get_mut(at)?;
        let update = peer.heartbeat(now, number, report, fields)?;
        let stalled_to = super::stalled_streams::named_in(Trailer::tagged(fields));
        let hooks = HookProgress::of(Trailer::tagged(fields));
        let have_hooks_progressed = core::mem::replace(&mut peer.hooks, hooks) != peer.hooks;
        let is_news = (core::mem::replace(&mut peer.stalled_to, stalled_to) != peer.stalled_to)
            || have_hooks_progressed
            || update.returned
            || update.lease_changed
            || update.state_before != peer.state
            || update.lists_before.is_some();
        Some((peer, update, Changed::STATUS.when(is_news)))
    }

    /// Takes in whether a peer's newest heartbeat says that it hears this node. Only voters report on each other.
    pub(crate) fn hearing_reported(
        &mut self,
        now: Instant,
        from: IpAddr,
        report: &Report,
        me: Member,
        leases: &Leases,
    ) -> Changed {
        let Some(peer) = self.get_mut(from) else { return Changed::NOTHING };
        let is_deaf = !report.hears.contains(me) && me.0 < Members::MAX && leases.voters().contains(&me);
        let changed = Changed::STATUS.when(peer.hearing.report(now, report.hears) || peer.is_deaf());
        peer.deaf_since = peer.deaf_since.or(Some(now)).filter(|_| is_deaf);
        changed
    }

    pub(crate) fn details_received(&mut self, now: Instant, from: IpAddr, details: Details) -> Changed {
        let Some(peer) = self.get_mut(from) else { return Changed::NOTHING };
        peer.details = Some((details, now));
        Changed::STATUS
    }

    pub(crate) fn serials_received(&mut self, from: IpAddr, serials: Vec<AddressSerial>) -> Changed {
        let Some(peer) = self.get_mut(from) else { return Changed::NOTHING };
        peer.serials = serials.into_iter().map(|one| (one.address, one.serial)).collect();
        Changed::STATUS
    }

    pub(crate) fn heard_by_udp(&mut self, now: Instant, from: IpAddr) -> Changed {
        Changed::STATE.when(self.get_mut(from).is_some_and(|peer| peer.path.by_udp(now)))
    }

    pub(crate) fn heard_by_stream(
        &mut self,
        cx: &mut Context<'_>,
        at: SocketAddr,
        misses_udp: bool,
    ) -> Changed {
        let Some(peer) = self.get_mut(at.ip()) else { return Changed::NOTHING };
        let is_newly_blocked = peer.path.by_stream(cx.now, misses_udp);
        // With a key, the datagrams of a node that hears nothing cannot be opened, although they arrive.
        if is_newly_blocked && !peer.is_deaf() {
            cx.notice(Notice::HeartbeatsMissing { node: peer.member.0, at });
        }
        Changed::STATE.when(is_newly_blocked)
    }

    /// An intact lease message has arrived. Returns the sender's number, if it is a peer.
    pub(crate) fn message_heard(&mut self, from: IpAddr) -> Option<Member> {
        let peer = self.get_mut(from)?;
        peer.signs = None;
        Some(peer.member)
    }

    /// Records a sign. Returns whether its sender is a peer that is [unreadable](Peer::is_unreadable).
    pub(crate) fn sign_heard(&mut self, now: Instant, from: IpAddr, sign: Sign) -> bool {
        let Some(peer) = self.get_mut(from) else { return false };
        peer.signs = Some(Signs::add(peer.signs, now, sign));
        peer.is_unreadable(now)
    }

    /// Logs the peers that have turned out to run an obsolete release.
    pub(crate) fn report_obsolete(&mut self, cx: &mut Context<'_>) -> Changed {
        let mut has_changed = false;
        for (at, peer) in self.iter_mut() {
            let is_obsolete = peer.is_obsolete(cx.now);
            if is_obsolete && !peer.is_reported_obsolete {
                cx.notice(Notice::ObsoleteVersion { at });
            }
            has_changed |= is_obsolete != peer.is_reported_obsolete;
            peer.is_reported_obsolete = is_obsolete;
        }
        Changed::STATUS.when(has_changed)
    }

    pub(crate) fn other_list_heard(&mut self, now: Instant, from: IpAddr, message: &Message) -> Changed {
        let Some(peer) = self.get_mut(from) else { return Changed::NOTHING };
        let is_news = !peer.has_other_list(now);
        peer.other_list = Some(now);
        if let Message::Heartbeat { report, .. } = message {
            peer.alone_with_file =
                report.hears.is_empty().then(|| NodeState::decode(report.flags, None).file);
        }
        Changed::STATUS.when(is_news)
    }

    /// Takes in the grant length and the limit of a peer's newest heartbeat. Returns whether the limit has changed.
    pub(crate) fn timing_heard(&mut self, from: IpAddr, requested: Duration, limit: Advertised) -> bool {
        let Some(peer) = self.get_mut(from) else { return false };
        peer.requested = requested;
        core::mem::replace(&mut peer.grant_limit, limit) != limit
    }

    /// A peer has granted the heartbeat with this number.
    pub(crate) fn measure_round_trip(&mut self, now: Instant, from: IpAddr, number: u64, leases: &Leases) {
        let Some(peer) = self.get_mut(from) else { return };
        peer.has_answered = true;
        if let Some(sent) = leases.heartbeat_sent_at(number) {
            peer.answered(now, sent, leases.tolerated_round_trip());
        }
    }

    /// Returns whether the leases have accepted a death notice, and it is news.
    pub(crate) fn peer_died(
        &mut self,
        cx: &mut Context<'_>,
        of: Member,
        incarnation: u64,
        leases: &Leases,
    ) -> bool {
        let Some((at, peer)) = self.iter_mut().find(|(_, peer)| peer.member == of) else { return false };
        let is_news = leases.is_dead(of, incarnation) && peer.died(cx.now, incarnation);
        if is_news {
            cx.notice(Notice::DaemonDied { node: of.0, at });
        }
        is_news
    }

    /// Marks silent peers as down, none before `grace_ends`.
    pub(crate) fn find_silent(
        &mut self,
        cx: &mut Context<'_>,
        grace_ends: Instant,
        leases: &Leases,
    ) -> Silence {
        let (now, timeout) = (cx.now, leases.peer_timeout());
        let mut lost = Vec::new();
        let mut next_timeout = Instant::NEVER;
        for (at, peer) in self.iter_mut() {
            let timeout = peer_silence(timeout, peer.requested);
            match peer.heard.filter(|_| peer.up).map(|heard| (heard + timeout).max(grace_ends)) {
                Some(deadline) if now >= deadline || peer.is_dead() => {
                    lost.push((at, peer.member, peer.has_stopped(), peer.lose()));
                }
                Some(deadline) => next_timeout = next_timeout.min(deadline),
                None => {}
            }
        }
        let changed = Changed::STATUS.when(!lost.is_empty());
        Silence { lost, next_timeout, changed }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{host, second};

    #[test]
    fn another_node_list_changes_the_status_once() {
        let mut peers = Peers::for_test();
        assert_eq!(
            peers.other_list_heard(second(1), host(2), &Message::Revoked { incarnation: 1 }),
            Changed::STATUS
        );
        assert_eq!(
            peers.other_list_heard(second(1), host(2), &Message::Revoked { incarnation: 1 }),
            Changed::NOTHING
        );
    }

    #[test]
    fn details_count_only_from_a_peer() {
        let mut peers = Peers::for_test();
        assert_eq!(peers.details_received(second(1), host(9), Details::default()), Changed::NOTHING);
        assert_eq!(peers.details_received(second(1), host(2), Details::default()), Changed::STATUS);
    }
}
