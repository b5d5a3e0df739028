//! Connects the [pair rule](super::pair_rule) to the leases and to the partner's heartbeats.

use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::{Duration, Instant};
use standin_leases::membership::nodes_digest;
use standin_leases::message::Report;
use standin_leases::timing::with_drift;
use standin_leases::{Leases, Plant, Plants};

use super::Parts;
use super::demotions::Demotions;
use super::frame::{Header, Sender};
use super::lost_heartbeats::{RepeatedEcho, ShortMessages};
use super::pair_rule::{PairRule, Situation, Steps, Times};
use super::rivals::Rivals;
use crate::api::config::Fence;
use crate::api::host::Job;
use crate::api::notice::Notice;
use crate::context::{Context, Purpose};
use crate::quorum::Quorum;
use crate::transport::datagram;
use crate::transport::peers::Peer;

/// The tag of the heartbeat's field: the incarnation and number of the partner's newest heartbeat, as two u64, and a u8
/// that is 1 while the sender awaits consent.
const TAG: u8 = 10;
/// The tag of the field with the u64 by which the sender's beacons name its daemon.
const DAEMON_TAG: u8 = 11;
/// For so long after its last heartbeat or beacon, no node of another cluster can be taken for the partner.
const PRESENT_FOR: Duration = Duration::from_millis(1_500);
/// A heartbeat may wait 5 ms for the partner's, and a timer may be late without any stall.
const TIMER_SLACK: Duration = Duration::from_millis(15);
/// More than any timing, fence and number of addresses need.
pub(super) const GRANT_MAX: Duration = Duration::from_secs(10);

/// The other node of a pair.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Partner {
    pub(super) address: IpAddr,
    pub(super) rule: PairRule,
    /// The grant in its last heartbeat.
    grant: Option<Duration>,
    /// The incarnation, number and digest of that heartbeat.
    newest: (u64, u64, u64),
    /// When this node last sent an early heartbeat to ask for consent, or to give it again.
    asked: Instant,
    answered: Instant,
    /// That it serves without heartbeats has been logged.
    is_logged: bool,
    /// While it has a grant but echoes no recent heartbeat: until when it may only have read old ones from a queue.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) doubted_until: Option<Instant>,
    #[cfg_attr(feature = "serde", serde(default))]
    identity: Identity,
    /// The grant in its last beacon.
    #[cfg_attr(feature = "serde", serde(default))]
    stated_grant: Duration,
    /// The sender of that beacon.
    #[cfg_attr(feature = "serde", serde(default))]
    sender: Option<Sender>,
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) demotions: Demotions,
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) repeated_echo: RepeatedEcho,
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) short_messages: ShortMessages,
}

/// What tells the partner from other hosts with its node address.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Identity {
    /// [`Sender::pair`].
    pair: u32,
    present_until: Instant,
    /// When the cluster was founded of the last host with that address whose beacons listed one of this node's addresses.
    twin: u64,
    /// The daemon that has sent the newest heartbeat; 0 if that is unknown.
    daemon: u64,
    /// The last two daemons whose beacons have held an address.
    holders: [Holder; 2],
    /// Whether its last beacon was of another cluster.
    is_twin: bool,
}

#[derive(Clone, Copy, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Holder {
    daemon: u64,
    /// Until when its last such beacon counts.
    until: Instant,
}

impl Partner {
    pub(super) fn new(own: IpAddr, address: IpAddr, plants: Plants) -> Self {
        Self {
            address,
            rule: PairRule::new(own < address, plants),
            grant: None,
            newest: (0, 0, 0),
            asked: Instant::START,
            answered: Instant::START,
            is_logged: false,
            doubted_until: None,
            identity: Identity { pair: nodes_digest(&[own, address]), ..Identity::default() },
            stated_grant: Duration::ZERO,
            sender: None,
            demotions: Demotions::default(),
            repeated_echo: RepeatedEcho::default(),
            short_messages: ShortMessages::default(),
        }
    }

    pub(super) const fn pair_digest(&self) -> u32 {
        self.identity.pair
    }

    /// [`Sender::has_partner`].
    pub(super) fn is_present(&self, now: Instant) -> bool {
        now < self.identity.present_until
    }

    /// Whether a sender follows the rule of a pair together with this node.
    ///
    /// Other pairs may use the same node addresses on their own cables, so the cluster must be the same. But two nodes that have
    /// never exchanged heartbeats have each founded one. They share floating addresses, and neither has another partner.
    pub(super) fn is(&self, own: &Sender, sender: &Sender) -> bool {
        let is_twin = sender.founded == self.identity.twin && !own.has_partner && !sender.has_partner;
        // The two commit their first list one after the other.
        let both_know_cluster = sender.knows_cluster() && own.knows_cluster();
        let is_founding = !both_know_cluster && sender.daemon == self.identity.daemon;
        sender.is_paired
            && sender.address == self.address
            && sender.may_share_pair(own)
            && (sender.founded == own.founded || is_founding || is_twin)
    }

    /// A host with its node address lists one of this node's addresses.
    pub(super) const fn shares_addresses_with(&mut self, sender: &Sender) {
        self.identity.twin = sender.founded;
    }

    /// Takes in the header of its beacon, and whether that `holds` any address.
    pub(super) fn beacon(&mut self, now: Instant, own: &Sender, from: &Header<'_>, holds: bool) {
        let (Sender { founded, daemon, .. }, it) = (from.sender, &mut self.identity);
        self.stated_grant = from.grant;
        self.sender = Some(from.sender);
        self.demotions.hear(now, from);
        let both_know_cluster = from.sender.knows_cluster() && own.knows_cluster();
        it.is_twin = both_know_cluster && founded != own.founded;
        if both_know_cluster && founded == own.founded {
            it.present_until = now + PRESENT_FOR;
        }
        if holds {
            if it.holders[0].daemon != daemon {
                it.holders.swap(0, 1);
            }
            // A clone with a partner of its own sends this node only its broadcasts.
            let pause = if daemon == it.daemon { Duration::ZERO } else { PRESENT_FOR };
            it.holders[0] = Holder { daemon, until: now + from.grant + pause };
        }
    }

    /// The pair has ended. What only its beacons have blocked stays blocked: it may have stalled, and then cannot answer.
    pub(super) fn leave_blocks_to(&self, now: Instant, rivals: &mut Rivals) {
        if self.rule.has_claims(now) {
            return;
        }
        let Some(holder) = self.sender else { return };
        for (address, until) in self.rule.blocks(now) {
            rivals.wait_for(now, address, holder, until);
        }
    }

    /// Whether a node of another cluster has taken the place of a partner that was known. It may belong to another pair.
    pub(super) fn is_replaced(&self) -> bool {
        self.identity.is_twin && self.identity.present_until > Instant::START
    }

    /// Whether another daemon holds addresses than the one whose heartbeats arrive. Those may be a clone's, so they are no consent.
    pub(super) fn may_be_cloned(&self, now: Instant) -> bool {
        let Identity { daemon, holders, .. } = self.identity;
        daemon != 0 && holders.iter().any(|it| it.daemon != daemon && now < it.until)
    }

    /// The daemon that has sent the newest heartbeat holds nothing.
    fn forget_holder(&mut self) {
        let Identity { daemon, holders, .. } = &mut self.identity;
        holders.iter_mut().filter(|it| it.daemon == *daemon).for_each(|it| it.until = Instant::START);
    }

    /// For how long it may serve without sending anything; `assumed` until it has been heard.
    fn grant_or(&self, assumed: Duration) -> Duration {
        self.grant.unwrap_or(assumed).max(self.stated_grant)
    }

    /// For how long this node has to listen if it may have missed beacons.
    pub(super) fn listening_time(&self, parts: &Parts<'_>) -> Duration {
        // It has the same file, but its kernel may lack the packet fence.
        let config = &parts.settings.config;
        let assumed = config.lease_timing(self.address, Fence::Guard).grant();
        let own = config.lease_timing(parts.settings.endpoint.ip(), parts.pace.fence()).grant();
        self.grant_or(assumed).max(own)
    }

    /// This node has had no input for `gap`. Its own heartbeats wake it, so a longer gap than theirs is a stall. A paused
    /// machine loses the frames of that time.
    pub(super) fn record_gap(&mut self, now: Instant, gap: Duration, parts: &Parts<'_>) {
        if gap > parts.pace.timing().heartbeat + TIMER_SLACK {
            self.rule.listen_after_stall(now + self.listening_time(parts));
        }
    }

    pub(super) fn put_fields(&self, daemon: u64, fields: &mut Vec<u8>) {
        let mut value = [self.rule.is_waiting().into(); 17];
        value[..8].copy_from_slice(&self.newest.0.to_le_bytes());
        value[8..16].copy_from_slice(&self.newest.1.to_le_bytes());
        datagram::put_field(fields, TAG, &value);
        datagram::put_field(fields, DAEMON_TAG, &daemon.to_le_bytes());
    }

    /// Takes in its newest heartbeat, which `peer` has accepted.
    pub(super) fn heartbeat(
        &mut self,
        now: Instant,
        (number, report, fields): (u64, &Report, &[u8]),
        peer: &Peer,
        times: &Times,
        leases: &mut Leases,
    ) {
        let newest = (report.life, number, report.digest);
        if peer.lists_outdated || newest == self.newest {
            return;
        }
        let (echo, asks) = match datagram::field(fields, TAG).map(<[u8]>::as_chunks) {
            Some(([incarnation, number, ..], flags)) => {
                let [incarnation, number] = [*incarnation, *number].map(u64::from_le_bytes);
                let is_heard =
                    now < leases.apart_at() && !leases.plants().has(Plant::GrantsReplaceHeartbeats);
                if is_heard && self.repeated_echo.hear(now, number, times) {
                    leases.hasten_heartbeat(now);
                }
                let sent = leases.heartbeat_sent_at(number).filter(|_| incarnation == leases.incarnation());
                (sent.map(|sent| (number, sent)), flags.first() == Some(&1))
            }
            // A node that does not follow the rule obeys the leader, for as long as heartbeats pass.
            _ => ((now < leases.apart_at()).then_some((u64::MAX, now)), false),
        };
        let daemon = datagram::field(fields, DAEMON_TAG).and_then(<[u8]>::first_chunk);
        self.identity.daemon = daemon.map_or(0, |bytes| u64::from_le_bytes(*bytes));
        (self.identity.present_until, self.stated_grant) = (now + PRESENT_FOR, Duration::ZERO);
        if peer.lists.holds.is_empty() && peer.lists.leaving.is_empty() {
            self.forget_holder();
        }
        let echo = echo.filter(|_| !self.may_be_cloned(now));
        let before = core::mem::replace(&mut self.newest, newest);
        let lists = ((before.0, before.2) != (report.life, report.digest)).then_some(&*peer.lists);
        let grant = *self.grant.insert(with_drift(peer.requested.min(GRANT_MAX)));
        if self.rule.hear_heartbeat(now + grant, lists, echo)
            || asks && now.since(self.answered) >= times.repeat
        {
            self.answered = now;
            leases.hasten_heartbeat(now);
        }
    }

    pub(super) fn died(&mut self, incarnation: u64) {
        if incarnation == self.newest.0 {
            self.rule.partner_died();
            self.forget_holder();
        }
    }

    /// Has the rule decide, and carries out what concerns the leases.
    pub(super) fn poll(&mut self, cx: &mut Context<'_>, times: Times, quorum: &mut Quorum) -> Steps {
        let (now, was_waiting) = (cx.now, self.rule.is_waiting());
        let it = self.situation(now, times, quorum.leases());
        let is_live = quorum.leases().partner().is_some_and(|partner| quorum.leases().is_live(now, partner));
        let until = self.doubted_until.unwrap_or(now + self.grant_or(times.grant).max(times.grant).times(3));
        self.doubted_until = (is_live && !self.rule.is_echoed(now, &times)).then_some(until);
        let steps = self.rule.poll(now, &it);
        if steps.flush {
            cx.start(Purpose::FlushBeacons, Job::FlushBeacons);
        }
        if !steps.yielded.is_empty() {
            cx.notice(Notice::Yielding { addresses: steps.yielded.clone(), at: self.address });
        }
        quorum.admit(now, &steps.acquire, &steps.release);
        if !self.rule.is_waiting() || now >= it.apart_at {
            self.asked = Instant::NEVER;
        } else if !was_waiting || self.asked == Instant::NEVER {
            self.asked = now;
        } else if now.since(self.asked) >= times.repeat {
            self.asked = now;
            quorum.leases_mut().hasten_heartbeat(now);
        }
        // The last beacon of a host that has died may outlast its last heartbeat.
        let serves = |address: &IpAddr| {
            self.rule.partner_held(*address).is_some_and(|(_, end)| now + times.notice.times(2) < end)
        };
        self.is_logged &= now >= it.apart_at;
        if !self.is_logged
            && quorum.leases().is_active(now)
            && now >= it.apart_at.max(quorum.leases().apart_at())
            && steps.partner_changed.iter().any(serves)
        {
            self.is_logged = true;
            cx.notice(Notice::PartnerServes { at: self.address });
        }
        steps
    }

    pub(super) fn next_deadline(&self, repeat: Duration) -> Instant {
        self.rule.next_deadline().min(Instant(self.asked.0.saturating_add(repeat.0)))
    }

    pub(super) fn situation(&self, now: Instant, times: Times, leases: &Leases) -> Situation {
        // A node that will not acquire anything must not block its partner.
        let may_lead = leases.lease_end().is_some() && !leases.defers_to_foreign_list(now);
        let lost_at = if self.may_be_cloned(now) { Instant::START } else { leases.apart_at() };
        let apart_at = if may_lead { lost_at.max(leases.silence_end()) } else { Instant::NEVER };
        Situation { times, apart_at, assigned_after: leases.assigned_after() }
    }
}
