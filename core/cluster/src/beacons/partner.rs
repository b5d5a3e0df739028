//! The other node of a pair. This file connects the [pair rule](super::pair_rule) to the leases and to heartbeats.
//!
//! Each heartbeat *echoes* the number of the last one from the other node, and the rule takes a recent echo as consent to
//! acquire an address. That is safe only if the echo answers this incarnation, and comes from the daemon that could hold the
//! address. The submodule `identity` tells that daemon from other hosts with its node address, such as a *clone* on a copy
//! of its machine. `fields` encodes the echo.
//!
//! `following.rs` creates the `Partner`, `mod.rs` passes it heartbeats, `receiving.rs` passes it beacons, and `pairing.rs`
//! polls it. It uses:
//!
//! - `Times`: the `grant` (how long a node may serve without renewing its lease), the `notice` (how long beacons must want an
//!   address that has no consent), and `repeat`, the interval between retries.
//! - `Leases::apart_at`: when the nodes are *apart*, so that each leads itself, unless heartbeats pass in both directions
//!   before. `Situation::apart_at` is that time as `Partner::situation` adjusts it for the rule.
//! - `Leases::silence_end`: the end of the start-up silence, before which this node is not active.
//! - `Leases::hasten_heartbeat`: sends this node's next heartbeat early.
//! - `Sender` (`frame.rs`): how a beacon describes its node.
//! - `Peer`: what the partner's heartbeats have shown, such as its address `lists` and the grant that it has `requested`.
//!
//! A `Plant` is a bug that a test switches on. In production `plants.has(..)` is false.

mod fields;
mod identity;

use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::{Duration, Instant};
use standin_leases::message::Report;
use standin_leases::timing::with_drift;
use standin_leases::{Leases, Plant, Plants};

use self::fields::EchoField;
use self::identity::Identity;
use super::Parts;
use super::demotions::Demotions;
use super::frame::{Header, Sender};
use super::lost_heartbeats::{RepeatedEcho, ShortMessages, StreamNeed};
use super::pair_rule::{PairRule, Situation, Steps, Times};
use super::rivals::Rivals;
use crate::api::config::Fence;
use crate::api::host::Job;
use crate::api::notice::Notice;
use crate::context::{Context, Purpose};
use crate::quorum::Quorum;
use crate::transport::peers::Peer;

/// A heartbeat may wait 5 ms for the partner's, and a timer may be late without any stall.
const TIMER_SLACK: Duration = Duration::from_millis(15);
/// An echo with this number counts as consent to every assignment, since no heartbeat has a higher one.
const CONSENT_TO_ALL: u64 = u64::MAX;
/// The longest grant that this node accepts from another. It is more than any timing, fence and number of addresses need.
pub(super) const GRANT_MAX: Duration = Duration::from_secs(10);

/// The other node of a pair.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Partner {
    pub(super) address: IpAddr,
    pub(super) rule: PairRule,
    /// The grant in the partner's last heartbeat.
    grant: Option<Duration>,
    /// The partner's newest heartbeat, which this node echoes.
    newest: HeartbeatId,
    /// Since when this node has waited for consent without an early heartbeat; [`Instant::NEVER`] if it does not wait.
    #[cfg_attr(feature = "serde", serde(alias = "asked"))]
    asked_at: Instant,
    /// When this node last sent an early heartbeat to give consent.
    #[cfg_attr(feature = "serde", serde(alias = "answered"))]
    answered_at: Instant,
    /// This node has logged that the partner serves without heartbeats.
    is_logged: bool,
    /// While the partner has a grant but echoes no recent heartbeat: until when it may only be reading old ones from a queue.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) doubted_until: Option<Instant>,
    #[cfg_attr(feature = "serde", serde(default))]
    identity: Identity,
    /// The grant in the partner's last beacon, unless a heartbeat has followed.
    #[cfg_attr(feature = "serde", serde(default))]
    stated_grant: Duration,
    /// The sender of that beacon.
    #[cfg_attr(feature = "serde", serde(default))]
    sender: Option<Sender>,
    /// Whether either node is still taking a service out of its primary role.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) demotions: Demotions,
    /// Notices that this node's heartbeats are lost although its shorter messages pass.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) repeated_echo: RepeatedEcho,
    /// Notices the same of the partner's heartbeats.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) short_messages: ShortMessages,
}

/// A heartbeat that has arrived.
pub(super) struct Heartbeat<'a> {
    pub(super) number: u64,
    pub(super) report: &'a Report,
    /// Its tagged fields.
    pub(super) fields: &'a [u8],
}

/// Identifies a heartbeat of the partner.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct HeartbeatId {
    incarnation: u64,
    number: u64,
    /// The digest of its lists.
    digest: u64,
}

impl Partner {
    pub(super) fn new(own: IpAddr, address: IpAddr, plants: Plants) -> Self {
        Self {
            address,
            rule: PairRule::new(own < address, plants),
            grant: None,
            newest: HeartbeatId::default(),
            asked_at: Instant::START,
            answered_at: Instant::START,
            is_logged: false,
            doubted_until: None,
            identity: Identity::new(own, address),
            stated_grant: Duration::ZERO,
            sender: None,
            demotions: Demotions::default(),
            repeated_echo: RepeatedEcho::default(),
            short_messages: ShortMessages::default(),
        }
    }

    /// The digest of the two node addresses, by which beacons tell this pair from others.
    pub(super) const fn pair_digest(&self) -> u32 {
        self.identity.pair_digest()
    }

    /// Whether the partner has lately been heard as a node of this cluster. Beacons send this as [`Sender::has_partner`].
    pub(super) fn is_present(&self, now: Instant) -> bool {
        self.identity.is_present(now)
    }

    /// Whether the `sender` of a beacon is this partner, and so follows the pair rule together with this node.
    pub(super) fn is_sender(&self, own: &Sender, sender: &Sender) -> bool {
        sender.is_paired
            && sender.address == self.address
            && sender.may_share_pair(own)
            && self.identity.accepts_cluster_of(own, sender)
    }

    /// Notes that a host with the partner's node address lists one of this node's virtual IPs. It may then count as the
    /// partner even if it is in another cluster.
    pub(super) const fn record_possible_twin(&mut self, sender: &Sender) {
        self.identity.record_possible_twin(sender);
    }

    /// Takes in the header of the partner's beacon.
    pub(super) fn hear_beacon(&mut self, now: Instant, own: &Sender, from: &Header<'_>) {
        self.stated_grant = from.grant;
        self.sender = Some(from.sender);
        self.demotions.record_partner_flag(now, from);
        self.identity.record_beacon(now, own, &from.sender);
    }

    /// Notes which daemon has sent a beacon of the partner that holds an address, so that a clone is noticed.
    pub(super) fn record_holder(&mut self, now: Instant, from: &Header<'_>) {
        self.identity.record_holder(now, from.sender.daemon, from.grant);
    }

    /// The pair has ended. What only the partner's beacons have blocked stays blocked, because the partner may have stalled,
    /// and then cannot answer a request.
    pub(super) fn pass_blocks_on_to(&self, now: Instant, rivals: &mut Rivals) {
        // A recent heartbeat shows what the partner holds, so nothing rests on its beacons alone.
        if self.rule.has_recent_heartbeat(now) {
            return;
        }
        let Some(holder) = self.sender else { return };
        for block in self.rule.blocks(now) {
            rivals.inherit_block(now, block.address, holder, block.until);
        }
    }

    /// Whether a node of another cluster has taken the place of a partner that was known. It may belong to another pair.
    pub(super) fn is_replaced(&self) -> bool {
        self.identity.is_replaced()
    }

    /// For how long the partner may serve without sending anything; `assumed` until a heartbeat has arrived.
    fn grant_or(&self, assumed: Duration) -> Duration {
        self.grant.unwrap_or(assumed).max(self.stated_grant)
    }

    /// For how long this node has to listen if it may have missed beacons.
    pub(super) fn listening_time(&self, parts: &Parts<'_>) -> Duration {
        // The partner has the same configuration, but its kernel may lack the packet fence. It then relies on its guard
        // process, and its grant is computed for that.
        let config = &parts.settings.config;
        let assumed = config.lease_timing(self.address, Fence::Guard).grant();
        let own = config.lease_timing(parts.settings.endpoint.ip(), parts.pace.fence()).grant();
        self.grant_or(assumed).max(own)
    }

    /// This node has had no input for `gap`. Its own heartbeats wake it, so a longer gap than theirs is a stall. A paused
    /// machine loses the frames of that time.
    pub(super) fn listen_if_stalled(&mut self, now: Instant, gap: Duration, parts: &Parts<'_>) {
        if gap > parts.pace.timing().heartbeat + TIMER_SLACK {
            self.rule.listen_after_stall(now + self.listening_time(parts));
        }
    }

    /// Appends the echo, and the number of this node's `daemon`, to the fields of a heartbeat.
    pub(super) fn put_fields(&self, daemon: u64, fields: &mut Vec<u8>) {
        let echo = EchoField {
            incarnation: self.newest.incarnation,
            number: self.newest.number,
            awaits_consent: self.rule.has_unacquired_assignment(),
        };
        echo.put(fields);
        fields::put_daemon(fields, daemon);
    }

    /// Takes in the partner's newest heartbeat, which `peer` has accepted.
    pub(super) fn hear_heartbeat(
        &mut self,
        now: Instant,
        heartbeat: &Heartbeat<'_>,
        peer: &Peer,
        times: &Times,
        leases: &mut Leases,
    ) {
        // An echo is consent, so this node echoes only a heartbeat whose lists it knows.
        let report = heartbeat.report;
        let id =
            HeartbeatId { incarnation: report.incarnation, number: heartbeat.number, digest: report.digest };
        if peer.lists_outdated || id == self.newest {
            return;
        }

        let field = EchoField::find(heartbeat.fields);
        if let Some(field) = field {
            self.watch_for_lost_heartbeats(now, field.number, times, leases);
        }
        let mut echo = echoed_heartbeat(now, field, leases);

        // A clone cannot give consent for the daemon that holds the addresses.
        self.identify_sender(now, heartbeat, peer);
        if self.identity.may_be_cloned(now) {
            echo = None;
        }

        let has_new_lists = id.incarnation != self.newest.incarnation || id.digest != self.newest.digest;
        let new_lists = has_new_lists.then_some(&*peer.lists);
        // The partner's clock may run slower than this node's, so its lease may last longer than it has requested.
        let grant = with_drift(peer.requested.min(GRANT_MAX));
        self.newest = id;
        self.grant = Some(grant);
        self.stated_grant = Duration::ZERO;
        let blocks_until = now + grant;
        let names_new_address = self.rule.hear_heartbeat(blocks_until, new_lists, echo);

        // The partner waits for the echo, so this node sends it early, and again if it seems to be lost.
        let still_waits = field.is_some_and(|field| field.awaits_consent);
        if names_new_address || (still_waits && now.since(self.answered_at) >= times.repeat) {
            self.answered_at = now;
            leases.hasten_heartbeat(now);
        }
    }

    /// Sends a heartbeat at once, by TCP too, if the partner seems to hear this node but keeps echoing the same `number`.
    fn watch_for_lost_heartbeats(&mut self, now: Instant, number: u64, times: &Times, leases: &mut Leases) {
        if now >= leases.apart_at() || leases.plants().has(Plant::GrantsReplaceHeartbeats) {
            return;
        }

        let need = self.repeated_echo.record(now, number, times);
        if need == StreamNeed::New {
            leases.hasten_heartbeat(now);
        }
    }

    /// Notes which daemon has sent a heartbeat, and whether it holds nothing.
    fn identify_sender(&mut self, now: Instant, heartbeat: &Heartbeat<'_>, peer: &Peer) {
        self.identity.record_heartbeat(now, fields::find_daemon(heartbeat.fields));

        let holds_nothing = peer.lists.holds.is_empty() && peer.lists.leaving.is_empty();
        if holds_nothing {
            self.identity.forget_holder();
        }
    }

    /// Takes in a death notice. It counts only for the incarnation that has sent the newest heartbeat.
    pub(super) fn record_death(&mut self, incarnation: u64) {
        if incarnation == self.newest.incarnation {
            self.rule.partner_died();
            self.identity.forget_holder();
        }
    }

    /// Lets the rule decide, and carries out the steps that concern the leases.
    pub(super) fn poll(&mut self, cx: &mut Context<'_>, times: Times, quorum: &mut Quorum) -> Steps {
        let now = cx.now;
        let situation = self.situation(now, times, quorum.leases());
        self.follow_doubt(now, &times, quorum.leases());

        // The poll overwrites this.
        let was_waiting = self.rule.has_unacquired_assignment();
        let steps = self.rule.poll(now, &situation);
        if steps.flush {
            cx.start(Purpose::FlushBeacons, Job::FlushBeacons);
        }
        if !steps.yielded.is_empty() {
            cx.notice(Notice::Yielding { addresses: steps.yielded.clone(), at: self.address });
        }
        quorum.admit(now, &steps.acquire, &steps.release);

        self.ask_for_consent(now, was_waiting, &situation, quorum);
        self.log_partner_serves(cx, &steps.partner_changed, &situation, quorum.leases());
        steps
    }

    /// Starts or ends the time of [`doubted_until`](Self::doubted_until). While it runs, placement hands over no address by
    /// choice. It is limited to three grants, so that a partner that never echoes does not stop moves for good.
    fn follow_doubt(&mut self, now: Instant, times: &Times, leases: &Leases) {
        let partner_has_grant = leases.partner().is_some_and(|partner| leases.is_live(now, partner));
        if !partner_has_grant || self.rule.has_recent_echo(now, times) {
            self.doubted_until = None;
        } else if self.doubted_until.is_none() {
            let longer_grant = self.grant_or(times.grant).max(times.grant);
            self.doubted_until = Some(now + longer_grant.times(3));
        }
    }

    /// Sends heartbeats early while this node waits for consent, so that a lost one does not delay a move.
    fn ask_for_consent(
        &mut self,
        now: Instant,
        was_waiting: bool,
        situation: &Situation,
        quorum: &mut Quorum,
    ) {
        if !self.rule.has_unacquired_assignment() || now >= situation.apart_at {
            self.asked_at = Instant::NEVER;
        } else if !was_waiting || self.asked_at == Instant::NEVER {
            self.asked_at = now;
        } else if now.since(self.asked_at) >= situation.times.repeat {
            self.asked_at = now;
            quorum.leases_mut().hasten_heartbeat(now);
        }
    }

    /// Logs, once each time that the nodes are apart, that the partner serves one of the `changed` addresses.
    fn log_partner_serves(
        &mut self,
        cx: &mut Context<'_>,
        changed: &[IpAddr],
        situation: &Situation,
        leases: &Leases,
    ) {
        let now = cx.now;
        if now < situation.apart_at {
            self.is_logged = false;
            return;
        }
        if self.is_logged || !leases.is_active(now) || now < leases.apart_at() {
            return;
        }

        // The last beacon of a host that has died may outlast its last heartbeat, so a beacon must count for a while yet.
        let soon = now + situation.times.notice.times(2);
        let mut services = changed.iter().filter_map(|address| self.rule.partner_service(*address));
        if services.any(|service| soon < service.valid_until) {
            self.is_logged = true;
            cx.notice(Notice::PartnerServes { at: self.address });
        }
    }

    /// When the rule needs an input, or the request for consent has to be sent again after `repeat`.
    pub(super) fn next_deadline(&self, repeat: Duration) -> Instant {
        // The sum saturates because `asked_at` may be `Instant::NEVER`.
        let asks_again_at = Instant(self.asked_at.0.saturating_add(repeat.0));
        self.rule.next_deadline().min(asks_again_at)
    }

    /// What the rule needs to know of the leases.
    pub(super) fn situation(&self, now: Instant, times: Times, leases: &Leases) -> Situation {
        // A node stays silent while it knows that nodes with a foreign list of voters are serving.
        let may_lead = leases.lease_end().is_some() && !leases.defers_to_foreign_list(now);
        let apart_at = if !may_lead {
            // A node that will not acquire anything must not block its partner by giving notice.
            Instant::NEVER
        } else if self.identity.may_be_cloned(now) {
            // The heartbeats may be a clone's, so they do not keep the nodes together.
            leases.silence_end()
        } else {
            leases.apart_at().max(leases.silence_end())
        };
        Situation { times, apart_at, assigned_after: leases.assigned_after() }
    }
}

/// The heartbeat of this node to which the partner's `field` consents: its number, and when it was sent.
fn echoed_heartbeat(now: Instant, field: Option<EchoField>, leases: &Leases) -> Option<(u64, Instant)> {
    match field {
        Some(field) if field.incarnation == leases.incarnation() => {
            leases.heartbeat_sent_at(field.number).map(|sent_at| (field.number, sent_at))
        }
        // An echo of an earlier incarnation is no consent to what this one holds.
        Some(_) => None,
        // A node that sends no echo does not follow the rule. It obeys the leader, for as long as heartbeats pass.
        None => (now < leases.apart_at()).then_some((CONSENT_TO_ALL, now)),
    }
}
