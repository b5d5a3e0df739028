//! A pair's heartbeats can be lost while its shorter messages pass, as behind a filter on the size of datagrams.
//!
//! Only the receiver would then count the pair as apart. The sender would see that it is heard, and wait for consent and
//! assignments that never come. So the sender uses TCP too. If that does not help, the receiver ignores the short messages,
//! and both see an ordinary cut in one direction.
//!
//! The sender notices the loss by the *echo*: each heartbeat states the number of the last one from the other node.
//!
//! `Partner` owns both states. `partner.rs` feeds `RepeatedEcho` with each heartbeat, and `pairing.rs` asks both on behalf of
//! the node's sending and receiving. Of the pair rule's `Times`, `consent` is how long an echo counts, and `grant` is how
//! long a node may serve without renewing its lease. The pair is *apart* once heartbeats have failed for a grant.

use standin_base::time::{Duration, Instant};
use standin_leases::message::Message;

use super::pair_rule::Times;

/// The sender's side: a partner that says it hears this node, but keeps echoing the same heartbeat.
#[derive(Clone, Copy, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct RepeatedEcho {
    /// The number that the partner has echoed last.
    number: u64,
    /// When the partner first repeated that number.
    since: Option<Instant>,
    /// Until when lease messages go by TCP too.
    stream_until: Instant,
}

/// Whether an echo has just shown that lease messages have to go by TCP too.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum StreamNeed {
    New,
    /// TCP is not needed, or is in use already.
    NotNew,
}

impl RepeatedEcho {
    /// Takes in the number that such a partner echoes.
    pub(super) fn record(&mut self, now: Instant, number: u64, times: &Times) -> StreamNeed {
        if number != self.number {
            self.number = number;
            self.since = None;
            return StreamNeed::NotNew;
        }

        // This is longer than the interval between heartbeats, and leaves time for one before the partner gives up.
        let tolerated = Duration(times.consent.0 / 2);
        let since = *self.since.get_or_insert(now);
        if now.since(since) < tolerated {
            return StreamNeed::NotNew;
        }

        let is_new = !self.needs_stream(now);
        // Echoes do not show which way a heartbeat has come, so only trying without TCP shows a repair.
        self.stream_until = now + times.grant.times(2);
        if is_new { StreamNeed::New } else { StreamNeed::NotNew }
    }

    /// Whether lease messages go by TCP too.
    pub(super) fn needs_stream(&self, now: Instant) -> bool {
        now < self.stream_until
    }
}

/// The receiver's side: the messages that have arrived without a break since the partner's last heartbeat.
#[derive(Clone, Copy, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct ShortMessages {
    /// When the first of these messages arrived.
    first: Option<Instant>,
    /// When the last one arrived.
    last: Instant,
}

/// What to do with a message of the partner.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Handling {
    Process,
    Ignore,
}

impl ShortMessages {
    /// Notes a message of the partner, whose heartbeats are at most `timeout` apart.
    pub(super) fn record(&mut self, now: Instant, message: &Message, timeout: Duration) -> Handling {
        if matches!(message, Message::Heartbeat { .. }) {
            self.first = None;
            return Handling::Process;
        }

        // After a silence, a short message may simply be the first to arrive.
        if now.since(self.last) >= timeout {
            self.first = None;
        }
        self.last = now;
        let first = *self.first.get_or_insert(now);

        let has_lost_heartbeats = now.since(first) >= timeout;
        if has_lost_heartbeats && !always_counts(message) { Handling::Ignore } else { Handling::Process }
    }
}

/// Whether a message counts from any node, since it reports a death, warns of other holders, or concerns the node list.
fn always_counts(message: &Message) -> bool {
    message.as_death_notice().is_some()
        || matches!(
            message,
            Message::ServedElsewhere { .. } | Message::NodeList { .. } | Message::ListStored { .. }
        )
}
