//! Connects the [pair rule](super::pair_rule) to the leases and to the partner's heartbeats.

use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::{Duration, Instant};
use standin_leases::message::Report;
use standin_leases::timing::with_drift;
use standin_leases::{Leases, Plants};

use super::pair_rule::{PairRule, Situation, Steps, Times};
use crate::api::host::Job;
use crate::api::notice::Notice;
use crate::context::{Context, Purpose};
use crate::quorum::Quorum;
use crate::transport::datagram;
use crate::transport::peers::Peer;

/// The tag of the heartbeat's field: the incarnation and number of the partner's newest heartbeat, as two u64, and a u8
/// that is 1 while the sender awaits consent.
const TAG: u8 = 10;
/// More than any timing, fence and number of addresses need.
const GRANT_MAX: Duration = Duration::from_secs(10);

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
        }
    }

    /// For how long it may serve without sending anything; `assumed` until it has been heard.
    pub(super) fn grant_or(&self, assumed: Duration) -> Duration {
        self.grant.unwrap_or(assumed)
    }

    pub(super) fn put_echo(&self, fields: &mut Vec<u8>) {
        let mut value = [self.rule.is_waiting().into(); 17];
        value[..8].copy_from_slice(&self.newest.0.to_le_bytes());
        value[8..16].copy_from_slice(&self.newest.1.to_le_bytes());
        datagram::put_field(fields, TAG, &value);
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
                let sent = leases.heartbeat_sent_at(number).filter(|_| incarnation == leases.incarnation());
                (sent.map(|sent| (number, sent)), flags.first() == Some(&1))
            }
            // A node that does not follow the rule obeys the leader, for as long as heartbeats pass.
            _ => ((now < leases.apart_at()).then_some((u64::MAX, now)), false),
        };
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
        }
    }

    /// Has the rule decide, and carries out what concerns the leases.
    pub(super) fn poll(&mut self, cx: &mut Context<'_>, times: Times, quorum: &mut Quorum) -> Steps {
        let (now, was_waiting) = (cx.now, self.rule.is_waiting());
        let it = situation(now, times, quorum.leases());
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
            && now >= it.apart_at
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
}

pub(super) fn situation(now: Instant, times: Times, leases: &Leases) -> Situation {
    // A node that will not acquire anything must not block its partner.
    let may_lead = leases.lease_end().is_some() && !leases.defers_to_foreign_list(now);
    let apart_at = if may_lead { leases.apart_at().max(leases.silence_end()) } else { Instant::NEVER };
    Situation { times, apart_at, assigned_after: leases.assigned_after() }
}
