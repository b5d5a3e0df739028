//! Decides which node of a pair keeps an address that both hold when they meet again.
//!
//! In a *pair* either of the two voters is a quorum. Each node therefore keeps its lease when it loses contact with the
//! other, its *partner*, and leases cannot keep both from serving; only [admission](super::admission) can. The rules here end
//! such a split brain when the partition heals, preferably in favour of the node that has the clients:
//!
//! 1. A node that started later, and has never received anything from its partner, releases its addresses.
//! 2. Otherwise the node with the later term leads. It withdraws its revocation of the partner once the partner's heartbeat
//!    names that term.
//! 3. An address that both hold stays with the partner if the partner's claim is *senior*: it reported the address before
//!    the partition, in the same incarnation. Otherwise the address stays with the leader.
//! 4. Without admission, a node also releases its addresses to a leader that does not hear it.
//!
//! A heartbeat that a granted one has overtaken makes no node release anything.
//!
//! *Admission* means that the caller has to allow each assigned address before this node acquires it. An *incarnation* is
//! the number that a node increases whenever it starts or loses its lease. A node *revokes* its partner's incarnation when
//! it takes that for lost.
//!
//! This file owns [`Pair`]. In a pair, `heartbeat/answers.rs` calls `on_partner_heartbeat` for each heartbeat, and
//! `compare_claims` and `on_partner_report` if it grants that. It also carries out rule 2, by `spares_partner`. The leader's
//! placement in `core/cluster` applies rule 3, by `partner_keeps`.
//!
//! A condition `plants.has(…)` is a deliberate bug for the tests. It is always false in a daemon.

use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::{Duration, Instant};

use super::grants::HeartbeatId;
use super::message::{Addresses, Report};
use super::relative::Shift;
use super::{Effect, Leases, Member, Mode, Plant};

/// What a node of a pair knows of its contact with the other.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(default))]
pub(super) struct Pair {
    /// Whether a report of the partner has arrived since this node started. `ignore_start_order` sets it too, to skip rule 1.
    has_met: bool,
    /// When the partner's messages last began to arrive after a silence.
    resumed_at: Option<Instant>,
    /// While both nodes hold some of the same addresses: those that the partner has held since before they lost each other.
    senior: Addresses,
    /// What the partner has reported while this node had not granted any of its heartbeats.
    early_claims: EarlyClaims,
    /// The grant length that the partner's last heartbeat requested. `Leases::peer_timeout` allows for it.
    pub(super) partner_requests: Duration,
    /// Whether assigned addresses wait for the caller's [admission](super::admission). The next two fields stay unset without it.
    pub(super) requires_admission: bool,
    /// When the last heartbeat arrived that showed that the partner hears this node. The partner's death
    /// clears it, and `Leases::apart_at` counts the partner's timeout from it.
    pub(super) mutual_at: Option<Instant>,
    /// The number of this node's last heartbeat before an assignment added an address. `holdings.rs` sets it. The partner's
    /// consent counts only for a later heartbeat.
    pub(super) assigned_after: u64,
}

/// The addresses that one incarnation of the partner has reported as held before this node had them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct EarlyClaims {
    incarnation: u64,
    addresses: Addresses,
}

impl EarlyClaims {
    fn contains(&self, incarnation: u64, address: &IpAddr) -> bool {
        self.incarnation == incarnation && self.addresses.contains(address)
    }
}

/// What the rules need to know of a heartbeat from the partner.
pub(super) struct PartnerHeartbeat<'a> {
    pub(super) partner: Member,
    /// Its incarnation and number. The later of two heartbeats compares as greater.
    pub(super) id: HeartbeatId,
    /// The length of the grant that it requests.
    pub(super) requested: Duration,
    pub(super) report: &'a Report,
    /// Whether the partner has sent it as the leader of the current term.
    pub(super) partner_leads: bool,
    /// Whether it shows that the partner receives this node's messages.
    pub(super) partner_hears_me: bool,
}

impl Leases {
    /// Whether the partner keeps an address that both nodes hold, because it has served it since before the split.
    pub fn partner_keeps(&self, address: IpAddr) -> bool {
        self.pair.senior.contains(&address)
    }

    /// Keeps this node from releasing its addresses for having started after its partner. The caller knows that this node
    /// has the clients.
    pub const fn ignore_start_order(&mut self) {
        self.pair.has_met = true;
    }

    /// Whether a partner whose incarnation was revoked may go on with that incarnation (rule 2). It has held its lease
    /// throughout, since in a pair it needs no grant, and a new incarnation would end its clients' connections.
    pub(super) fn spares_partner(&self) -> bool {
        self.mode() == Mode::Pair && !self.plants.has(Plant::PairLeaderKeepsAll)
    }

    /// Records the contact with the partner, and releases this node's addresses if it has to yield. This comes before the
    /// decision on the heartbeat's grant, and also happens while this node grants nothing.
    pub(super) fn on_partner_heartbeat(
        &mut self,
        now: Instant,
        heartbeat: &PartnerHeartbeat<'_>,
        out: &mut Vec<Effect>,
    ) {
        let &PartnerHeartbeat { partner, id, .. } = heartbeat;

        // This node may have revoked its partner while they were apart. The leader of the current term overrules that.
        if heartbeat.partner_leads {
            self.grants.reinstate(partner);
        }

        // A late duplicate must not delay the takeover from a partner that has died since.
        let granted = self.grants.latest_granted(partner);
        let is_duplicate = id.incarnation == granted.incarnation && id.number <= granted.number;
        let is_voter_with_admission = self.partner().is_some();
        if heartbeat.partner_hears_me && is_voter_with_admission && !is_duplicate {
            self.pair.mutual_at = Some(now);
        }

        // An outdated heartbeat must neither shorten the wait for the partner nor make this node release anything.
        if !self.is_heartbeat_overtaken(now, partner, id) {
            self.pair.partner_requests = heartbeat.requested;
            self.note_early_claims(partner, heartbeat.report);
            self.yield_if_in_conflict(now, heartbeat, out);
        }
    }

    /// Works out which of the partner's claims are senior (rule 3), from a report that has been granted but not yet stored.
    /// `was_live` says whether the grant for the previous report was still running.
    pub(super) fn compare_claims(&mut self, partner: Member, was_live: bool, report: &Report) {
        // The nodes have not lost each other, and no earlier conflict is left to resolve.
        if was_live && self.pair.senior.is_empty() {
            return;
        }

        let early_claims = core::mem::take(&mut self.pair.early_claims);
        if !self.is_in_conflict_with(report) {
            self.pair.senior.clear();
            return;
        }

        let incarnation = report.incarnation;
        if let Some(previous) = self.report_of(partner)
            && previous.incarnation == incarnation
        {
            // Only when the conflict is first noticed is the stored report one from before the partition.
            if self.pair.senior.is_empty() {
                self.pair.senior = previous.lists().holds.clone();
            }
        } else if early_claims.incarnation == incarnation {
            // No report of this incarnation has been granted, but `note_early_claims` has seen one.
            self.pair.senior = early_claims.addresses;
        } else {
            // The partner has started a new incarnation, so its earlier claims no longer count.
            self.pair.senior.clear();
        }
    }

    /// Remembers the claims of a partner that has had no grant yet, for example during the start-up silence. Only granted
    /// reports are stored, but these too show who has served first.
    fn note_early_claims(&mut self, partner: Member, report: &Report) {
        if !self.pair.requires_admission || self.report_of(partner).is_some() {
            return;
        }

        // The partner was first if this node does not have the address, or did not when the partner first claimed it.
        let incarnation = report.incarnation;
        let held = report.lists().holds.iter().copied();
        let addresses = held
            .filter(|address| {
                !self.is_admitted(*address) || self.pair.early_claims.contains(incarnation, address)
            })
            .collect();
        self.pair.early_claims = EarlyClaims { incarnation, addresses };
    }

    /// Whether a later heartbeat of the partner has a running grant.
    ///
    /// A stream delivers what was sent during a partition long after datagrams have begun to pass again.
    fn is_heartbeat_overtaken(&self, now: Instant, partner: Member, heartbeat: HeartbeatId) -> bool {
        self.grants.is_active(now, partner) && heartbeat < self.grants.latest_granted(partner)
    }

    /// Releases all addresses if the partner holds some of them too, and this node has to yield (rules 1 and 4).
    fn yield_if_in_conflict(
        &mut self,
        now: Instant,
        heartbeat: &PartnerHeartbeat<'_>,
        out: &mut Vec<Effect>,
    ) {
        let is_first_meeting = !self.pair.has_met;
        self.pair.has_met = true;

        // Heartbeats are numbered from the start, so a partner with a higher number was serving when this node came up.
        let has_started_later = is_first_meeting
            && heartbeat.id.number > self.heartbeats.number()
            && !self.plants.has(Plant::BootingPartnerStays);
        let is_deaf_leader = heartbeat.partner_leads && !heartbeat.partner_hears_me;
        let must_yield = has_started_later || (is_deaf_leader && self.yields_to_deaf_leader(now));

        if must_yield && self.lease.is_held() && self.is_in_conflict_with(heartbeat.report) {
            // The new incarnation releases all addresses, and the partner should learn of that at once.
            self.start_incarnation(out);
            self.heartbeats.send_at(now);
        }
    }

    /// Whether the partner holds an address that is assigned to this node.
    fn is_in_conflict_with(&self, partner_report: &Report) -> bool {
        self.holdings.overlaps(&partner_report.lists().holds)
    }

    /// Whether this node gives way to a leader that does not hear it. In such an asymmetric partition the leader serves
    /// everything, and cannot be told otherwise.
    fn yields_to_deaf_leader(&self, now: Instant) -> bool {
        // With admission, the caller settles this by beacons, its own announcements on the addresses' link.
        if self.pair.requires_admission && !self.plants.has(Plant::HolderYieldsToDeafPartner) {
            return false;
        }

        // Right after a silence, the leader has merely not heard this node yet.
        let has_just_resumed =
            self.pair.resumed_at.is_some_and(|resumed_at| now.since(resumed_at) < self.timing.lease);
        !has_just_resumed || self.plants.has(Plant::BootingPartnerStays)
    }

    /// On the leader: discards a placement that was made without the partner's report, which has just arrived. That
    /// placement would take the partner's addresses from it. `is_first` says that this is its first report in this term.
    pub(super) fn on_partner_report(&mut self, partner: Member, is_first: bool) {
        let Some(leader) = self.election.as_leader_mut() else { return };

        // A report from before this term does not count, because it may have waited in a queue during a stall.
        if is_first || leader.unreachable().contains(&partner) {
            // The goal is the placement that the leader works towards. The counter makes the caller compute a new one.
            leader.clear_goal();
            self.offers_changed += 1;
        }
    }
}

impl Pair {
    /// Records that the partner's messages have begun to arrive after a silence.
    pub(super) const fn contact_resumed(&mut self, now: Instant) {
        self.resumed_at = Some(now);
    }

    /// Shifts the times for the model checker: see [`relative`](super::relative).
    pub(super) fn shift(&mut self, shift: &Shift) {
        let Some(resumed_at) = &mut self.resumed_at else { return };

        if shift.is_within(shift.lease, *resumed_at) {
            // This keeps its age, and counts it from the checker's fixed present.
            shift.moment(resumed_at);
        } else {
            // After the length of a lease, the resumption has no effect any more.
            self.resumed_at = None;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::message::Message;
    use crate::timing::Timing;
    use crate::{Config, Input, Members, Plants};

    const ME: Member = Member(0);
    const PARTNER: Member = Member(1);

    /// A node of a pair, with the shortest timing.
    fn node(me: Member) -> Leases {
        let config = Config {
            me,
            voters: [ME, PARTNER].into(),
            timing: Timing::for_failover(Timing::FAILOVER_MIN),
            incarnation: 1,
            two_node_rule: true,
            plants: Plants::default(),
        };
        Leases::new(config, Instant::START)
    }

    /// Delivers the partner's heartbeat with this number, and returns how long the node then waits for a silent partner.
    fn timeout_after_heartbeat(leases: &mut Leases, number: u64, requested: Duration) -> Duration {
        let now = Instant::START + Duration::from_secs(10);
        let report = Report { hears: Members::from_iter([ME]), ..node(PARTNER).report(now) };
        let heartbeat = Message::Heartbeat {
            number,
            requested,
            term: leases.term(),
            report,
            excluded: Members::default(),
        };

        leases.handle(now, Input::Received(PARTNER, heartbeat), &mut Vec::new());
        leases.peer_timeout()
    }

    /// Otherwise a node with a short timing would give up on a partner that has begun to send less often.
    #[test]
    fn an_overtaken_heartbeat_does_not_shorten_the_wait_for_the_partner() {
        let long_grant = Duration::from_millis(200);
        let short_grant = Duration::from_millis(30);
        let mut leases = node(ME);
        let long_timeout = timeout_after_heartbeat(&mut leases, 2, long_grant);

        let after_earlier = timeout_after_heartbeat(&mut leases, 1, short_grant);
        assert_eq!(after_earlier, long_timeout);

        let after_later = timeout_after_heartbeat(&mut leases, 3, short_grant);
        assert!(after_later < long_timeout);
    }
}
