//! When the two nodes of a pair meet again, both may be serving. The one that has the clients should keep them.
//!
//! When the partition heals, a node that started later and has never received anything from the other releases its
//! addresses. Otherwise the node with the later term leads, and withdraws its revocation once the other's heartbeat
//! names that term. An address that both hold stays with the other node if that one reported it before the partition,
//! in the same incarnation; else it stays with the leader. A heartbeat that a granted one has overtaken makes no node
//! release anything.

use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::{Duration, Instant};

use super::message::{Addresses, Report};
use super::relative::Shift;
use super::{Effect, Leases, Member, Mode, Plant};

/// What a node of a pair knows of its contact with the other.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(default))]
pub(super) struct Pair {
    /// Whether a report of the partner has arrived since this node started.
    has_met: bool,
    /// When the partner's messages last began to arrive after a silence.
    resumed_at: Option<Instant>,
    /// While both nodes hold some addresses: those that the partner has held since before they lost each other.
    senior: Addresses,
    /// Until a heartbeat of the partner is granted: its incarnation, and what it has reported before this node had it.
    early_claims: (u64, Addresses),
    /// The grant length in the partner's last heartbeat.
    pub(super) partner_requests: Duration,
    /// See [`admission`](super::admission). The next two fields stay unset without it.
    pub(super) requires_admission: bool,
    /// When the last heartbeat arrived whose sender heard this node.
    pub(super) mutual_at: Option<Instant>,
    /// The last heartbeat before an assignment added an address.
    pub(super) assigned_after: u64,
}

impl Leases {
    /// Whether the partner keeps an address that both nodes hold, because it has served it since before the split.
    pub fn partner_keeps(&self, address: IpAddr) -> bool {
        self.pair.senior.contains(&address)
    }

    /// This node has the clients, so it does not release its addresses for having started after its partner.
    pub const fn ignore_start_order(&mut self) {
        self.pair.has_met = true;
    }

    /// Whether a partner whose incarnation was revoked may go on with it. It has held its lease throughout, since in a
    /// pair it needs no grant, and a revocation would end its clients' connections.
    pub(super) fn spares_partner(&self, is_excluded: bool) -> bool {
        self.mode() == Mode::Pair && !is_excluded && !self.plants.has(Plant::PairLeaderKeepsAll)
    }

    /// Compares a granted report of the partner with the last one. `was_live`: the grant for that one had not expired.
    pub(super) fn compare_claims(&mut self, partner: Member, was_live: bool, report: &Report) {
        let is_contested = || self.holdings.overlaps(&report.lists().holds);
        if was_live && self.pair.senior.is_empty() {
            return;
        }
        let (incarnation, early) = core::mem::take(&mut self.pair.early_claims);
        match self.report_of(partner).filter(|last| last.life == report.life && is_contested()) {
            None if incarnation == report.life && is_contested() => self.pair.senior = early,
            None => self.pair.senior.clear(),
            Some(last) if !was_live && self.pair.senior.is_empty() => {
                self.pair.senior = last.lists().holds.clone();
            }
            Some(_) => {}
        }
    }

    /// Remembers the claims of a partner that has had no grant yet, for example during the start-up silence. Only granted
    /// reports are stored, but these too show who has served first.
    pub(super) fn note_early_claims(&mut self, partner: Member, report: &Report) {
        if self.pair.requires_admission && self.report_of(partner).is_none() {
            let (incarnation, known) = &self.pair.early_claims;
            let is_earlier = |address: &IpAddr| {
                !self.is_admitted(*address) || *incarnation == report.life && known.contains(address)
            };
            let claims = report.lists().holds.iter().copied().filter(is_earlier).collect();
            self.pair.early_claims = (report.life, claims);
        }
    }

    /// Whether a later heartbeat than this one has a running grant. A stream delivers what was sent during a partition long
    /// after datagrams have begun to pass again.
    pub(super) fn is_overtaken(&self, now: Instant, partner: Member, heartbeat: (u64, u64)) -> bool {
        self.grants.is_active(now, partner)
            && heartbeat < (self.grants.incarnation(partner), self.grants.number(partner))
    }

    /// Releases all addresses if the partner holds some of them too and has the better claim. `number` is that of its
    /// heartbeat; `deaf_leader` means that it leads and does not hear this node.
    pub(super) fn resolve_pair_conflict(
        &mut self,
        now: Instant,
        (number, report): (u64, &Report),
        deaf_leader: bool,
        out: &mut Vec<Effect>,
    ) {
        let planted = self.plants.has(Plant::BootingPartnerStays);
        // Heartbeats are numbered from the start: the partner was serving when this node came up without hearing it.
        let came_later = !core::mem::replace(&mut self.pair.has_met, true)
            && number > self.heartbeats.number()
            && !planted;
        // An asymmetric partition: the leader serves everything and cannot be told otherwise. Right after a silence it
        // has merely not heard this node yet.
        let is_one_way = deaf_leader
            && (!self.pair.requires_admission || self.plants.has(Plant::HolderYieldsToDeafPartner))
            && (planted || self.pair.resumed_at.is_none_or(|at| now.since(at) >= self.timing.lease));
        if (came_later || is_one_way) && self.lease.is_held() && self.holdings.overlaps(&report.lists().holds)
        {
            self.start_incarnation(out);
            self.heartbeats.send_at(now);
        }
    }

    /// A leader that has placed the addresses without its partner must not take them from it before it has placed again.
    /// The same goes for the partner's first report in this term: the one before may have waited in a queue during a stall.
    pub(super) fn partner_reported(&mut self, partner: Member, is_first: bool) {
        if let Some(leader) = self.election.as_leader_mut()
            && (is_first || leader.unreachable().contains(&partner))
        {
            leader.clear_goal();
            self.offers_changed += 1;
        }
    }
}

impl Pair {
    pub(super) const fn contact_resumed(&mut self, now: Instant) {
        self.resumed_at = Some(now);
    }

    /// For the model checker: see [`relative`](super::relative).
    pub(super) fn shift(&mut self, shift: &Shift) {
        self.resumed_at = self.resumed_at.filter(|at| shift.is_within(shift.lease, *at));
        self.resumed_at.iter_mut().for_each(|at| shift.moment(at));
    }
}

#[cfg(test)]
mod tests {
    use super::super::message::Message;
    use super::super::timing::Timing;
    use super::super::{Config, Input, Plants};
    use super::*;

    fn node(me: u32) -> Leases {
        let voters = [0, 1].map(Member).into();
        let config = Config {
            me: Member(me),
            voters,
            timing: Timing::for_failover(Timing::FAILOVER_MIN),
            life: 1,
            pairs: true,
            plants: Plants::default(),
        };
        Leases::new(config, Instant::START)
    }

    /// Otherwise a node with a short timing would give up on a partner that has begun to send less often.
    #[test]
    fn an_overtaken_heartbeat_does_not_shorten_the_wait_for_the_partner() {
        let now = Instant::START + Duration::from_secs(10);
        let mut report = node(1).reports(now).pop().unwrap().1;
        report.hears = [Member(0)].into_iter().collect();
        let mut leases = node(0);
        let mut timeout_after = |number, millis| {
            let asks = Duration::from_millis(millis);
            let heartbeat = Message::Heartbeat {
                number,
                asks,
                term: leases.term(),
                report: report.clone(),
                shuns: Default::default(),
            };
            leases.handle(now, Input::Heard(Member(1), heartbeat), &mut Vec::new());
            leases.peer_timeout()
        };
        let long = timeout_after(2, 200);
        assert_eq!(timeout_after(1, 30), long);
        assert!(timeout_after(3, 30) < long);
    }
}
